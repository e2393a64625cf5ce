"""Derives tests for Helm releases under the Prometheus Operator from alert tests with a static `cluster` label.

By default, the Operator gives a ServiceMonitor's targets `job`, `namespace`, `service`, `pod`, `container`, `endpoint`
and `instance`, which is the pod's address. Each cluster of a test becomes a release in a namespace of the same name.
"""

import re
import zlib
from dataclasses import dataclass
from typing import Any

from packages.promql import Labels, parse_series, series

Json = dict[str, Any]
Input = tuple[str, Labels, str]
"""The name, labels and values of an input series."""
SECONDS = {"s": 1, "m": 60, "h": 3600, "d": 86400}


@dataclass(frozen=True)
class Release:
    namespace_suffix: str = ""
    service: str = "qm-peers"

    def labels(self, static: Labels, is_aggregated: bool = False) -> Labels:
        """Translates the labels of a static target. Series of other jobs stay as they are."""
        if "cluster" not in static:
            return static
        labels = dict(static)
        labels |= {"namespace": labels.pop("cluster") + self.namespace_suffix, "service": self.service}
        # A metric's own `cluster` label is only renamed if it collides with the target's.
        if "exported_cluster" in labels:
            labels["cluster"] = labels.pop("exported_cluster")
        if pod := labels.get("instance"):
            number = zlib.crc32(f"{labels['namespace']}/{self.service}/{pod}".encode())
            labels |= {"pod": pod, "instance": "10.{}.{}.{}:8091".format(*number.to_bytes(4, "big"))}
            labels |= {} if is_aggregated else {"container": "quartermaster", "endpoint": "metrics"}
        return labels

    def inputs(self, static: list[Input]) -> list[Json]:
        own = [one for one in static if "cluster" in one[1] or self == MAIN]
        return [{"series": series(name, self.labels(labels)), "values": values} for name, labels, values in own]

    def alert(self, static: Json, rule: Json) -> Json:
        labels = {label: str(value) for label, value in static["exp_labels"].items()}
        own = self.labels(labels, is_aggregated=bool(re.search(r"by \([^)]*instance", rule["expr"])))
        annotations = static.get("exp_annotations", {})
        if "cluster" in labels and "$labels.cluster" in str(rule["annotations"]):
            name = f"{own['namespace']}/{own['service']}"
            annotations = {key: re.sub(rf"\b{labels['cluster']}\b", name, text) for key, text in annotations.items()}
        return {"exp_labels": own, "exp_annotations": annotations}

    def sample(self, static: Json) -> Json:
        name, labels = parse_series(static["labels"])
        return static | {"labels": series(name, self.labels(labels))}


MAIN = Release()


def neighbors(name: str) -> list[Release]:
    """One release with the same name in another namespace, and one with another name in the same namespace."""
    return [Release(namespace_suffix=f"-{name}"), Release(service=f"{name}-peers")]


def inputs_of(test: Json) -> list[Input]:
    return [(*parse_series(one["series"]), str(one["values"])) for one in test["input_series"]]


def steps(test: Json, duration: str) -> int:
    def seconds(text: str) -> int:
        return sum(int(number) * SECONDS[unit] for number, unit in re.findall(r"(\d+)([smhd])", text))

    return seconds(duration) // seconds(test["interval"])


def length(test: Json) -> int:
    return max(steps(test, check["eval_time"]) for check in test.get("alert_rule_test", []) + test.get("promql_expr_test", []))


def as_releases(test: Json, rules: dict[str, Json], releases: list[Release], title: str) -> Json:
    """Every release has the test's series, and must get its own copy of each result."""

    def alerts(check: Json) -> Json:
        rule = rules[check["alertname"]]
        return check | {"exp_alerts": [release.alert(one, rule) for one in check.get("exp_alerts", []) for release in releases]}

    def samples(check: Json) -> Json:
        return check | {"exp_samples": [release.sample(one) for one in check.get("exp_samples", []) for release in releases]}

    def is_by_cluster(check: Json) -> bool:
        return "cluster=" not in check["expr"] and all("cluster=" in one["labels"] for one in check.get("exp_samples", []))

    return test | {
        "name": f"{test['name']} ({title})",
        "input_series": [one for release in releases for one in release.inputs(inputs_of(test))],
        "alert_rule_test": [alerts(check) for check in test.get("alert_rule_test", [])],
        "promql_expr_test": [samples(check) for check in test.get("promql_expr_test", []) if is_by_cluster(check)],
    }


def with_other_values(test: Json, rules: dict[str, Json]) -> Json:
    """Neighbors whose series are all 0 or all 1 must neither cause nor hide a result. Their own alerts are ignored."""
    made = as_releases(test, rules, [MAIN], "next to releases with other values")
    for value in "01":
        constant = [(name, labels, f"{value}x{length(test)}") for name, labels, _ in inputs_of(test)]
        made["input_series"] += [one for release in neighbors(f"all{value}") for one in release.inputs(constant)]
    own = f'service="{MAIN.service}",namespace!~".*-all[01]"'
    checks = [check | {"expr": f"({check['expr']}) and on (namespace, service) {{{own}}}"} for check in made["promql_expr_test"]]
    for check in made.pop("alert_rule_test"):
        firing = {"alertname": check["alertname"], "alertstate": "firing"}
        expected = [{"labels": series("ALERTS", firing | one["exp_labels"]), "value": 1} for one in check["exp_alerts"]]
        query = f"{series('ALERTS', firing)} and ALERTS{{{own}}}"
        checks.append({"expr": query, "eval_time": check["eval_time"], "exp_samples": expected})
    return made | {"promql_expr_test": checks}


def expand(values: str) -> list[str]:
    """Expands the repetitions in the values of `up`."""
    words = [word.partition("x") for word in values.split()]
    return [value for value, _, count in words for _ in range(int(count or 0) + (value != "_" or not count))]


def without_targets(test: Json) -> Json:
    """Nodes that are down are not targets at all, and one more pod disappears after its first scrape."""
    inputs, end = inputs_of(test), length(test)
    has_up = any(name == "up" for name, _, _ in inputs)
    made = [one for one in inputs if one[0] != "up" or "cluster" not in one[1]]
    is_up: dict[str, dict[str, list[bool]]] = {}
    for cluster in sorted({labels["cluster"] for _, labels, _ in inputs if "cluster" in labels}):
        own = [one for one in inputs if one[1].get("cluster") == cluster]
        pods = is_up[cluster] = {labels["instance"]: [True] * (end + 1) for _, labels, _ in own}
        pods |= {labels["instance"]: [one == "1" for one in expand(values)] for name, labels, values in own if name == "up"}
        added = {"up": 1}
        if not any(name == "quartermaster_raft_voters" for name, _, _ in own):
            # The pod that disappears is a voter, unless the test is about the number of members.
            added["quartermaster_raft_voters"] = len(pods) + (not has_up)
        for pod, states in (pods | {"gone": [True, False]}).items():
            target = {"job": "quartermaster", "cluster": cluster, "instance": pod}
            made += [(name, target, " ".join(str(added[name]) if up else "stale" for up in states)) for name in added]
        for name, labels, values in own:
            if name != "up" and labels["instance"] == min(pods) and (first := re.match(r"-?[\d.]+", values)):
                made.append((name, labels | {"instance": "gone"}, f"{first[0]} stale"))

    def member_down(check: Json) -> Json:
        """Without a target there is no `instance`, so one alert counts the missing voters, if any node can tell."""
        at, alerts = steps(test, check["eval_time"]), check.get("exp_alerts", [])
        kept = [one for one in alerts if is_up[one["exp_labels"]["cluster"]][one["exp_labels"]["instance"]][at]]
        for cluster, pods in is_up.items():
            gone = [one for one in alerts if one["exp_labels"]["cluster"] == cluster and one not in kept]
            if 0 < len(gone) < len(pods):
                labels = {label: value for label, value in gone[0]["exp_labels"].items() if label != "instance"}
                summary = {"summary": f"Prometheus has no target for {len(gone)} of the voters"}
                kept.append({"exp_labels": labels, "exp_annotations": gone[0]["exp_annotations"] | summary})
        return check | {"exp_alerts": kept}

    return test | {
        "input_series": [{"series": series(name, labels), "values": values} for name, labels, values in made],
        "alert_rule_test": [
            member_down(one) if one["alertname"] == "MemberDown" else one for one in test.get("alert_rule_test", [])
        ],
    }


def variants(test: Json, rules: dict[str, Json]) -> list[Json]:
    """Returns the derived tests. There are none if the test has no cluster or already uses the Operator's labels."""
    labels = {label for _, labels, _ in inputs_of(test) for label in labels}
    if "cluster" not in labels or "service" in labels:
        return []
    three = [MAIN, *neighbors("twin")]
    return [
        as_releases(test, rules, three, "in three releases"),
        with_other_values(test, rules),
        as_releases(without_targets(test), rules, three, "with pods that are not targets"),
    ]
