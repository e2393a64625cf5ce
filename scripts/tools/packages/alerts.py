"""Checks that the alert rules tell clusters apart and advise no unsafe command, and runs their tests.

The tests in prometheus/alerts.test.yml use a static configuration's `cluster` label. Each of them also runs in the
variants of packages.alert_variants, so a new rule only needs one test in which it fires. Needs promtool and PyYAML.
"""

import json
import os
import re
import tempfile
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import yaml
from testkit import ROOT
from testkit.tool import run_main

from packages.alert_variants import variants
from packages.promql import IDENTITY, promtool
from packages.runbooks import UNSAFE, unsafe_commands

FOLDER = ROOT / "prometheus"
AGGREGATIONS = "sum|min|max|avg|group|stddev|stdvar|count|count_values|bottomk|topk|quantile|limitk|limit_ratio"
EXEMPT = (
    # A Service is the same cluster with or without a `cluster` label.
    'unless on (job, namespace, service) up{job="quartermaster",service!=""}',
    # Without any target, there is no cluster to name.
    'absent_over_time(up{job="quartermaster"}[1d])',
)
REFUSED = (
    "sum(a)",
    "max by (job, cluster, stack) (a)",
    "max by (job, cluster, namespace, service, instance) (a)",
    "max without (namespace) (a)",
    "a and on (instance) b",
    "a / ignoring (service) b",
    "a > scalar(b)",
    "absent(a)",
)
"""Expressions that `dropped_labels` must object to."""

Json = dict[str, Any]


def dropped_labels(expression: str) -> Iterator[str]:
    """Describes each aggregation or join that would mix clusters."""
    for exempt in EXEMPT:
        expression = expression.replace(exempt, "")
    for name in re.findall(rf"(?<![\w:])({AGGREGATIONS}|scalar|absent|absent_over_time)\s*\(", expression):
        yield f"`{name}(…)` does not keep {', '.join(IDENTITY)}"
    for keyword, listed in re.findall(r"\b(by|on|without|ignoring)\s*\(([^)]*)\)", expression):
        labels = re.findall(r"\w+", listed)
        needed = [*IDENTITY, "pod"] if keyword == "by" and "instance" in labels else IDENTITY
        if dropped := [label for label in needed if (label in labels) != (keyword in ("by", "on"))]:
            yield f"`{keyword} ({listed})` drops {', '.join(dropped)}"


def mistakes(rule: Json) -> Iterator[str]:
    yield from dropped_labels(rule["expr"])
    for template in rule.get("annotations", {}).values():
        for name, matchers in re.findall(r"(quartermaster[_:][\w:]+)({[^}]*})?", template):
            if dropped := [label for label in IDENTITY if f"{label}=%q" not in matchers]:
                yield f"an annotation reads {name} without selecting {', '.join(dropped)}"


def untested(rules: dict[str, Json], tests: list[Json]) -> list[str]:
    """Returns the rules for which no test expects a result, directly or through another rule."""
    alerts = [check["alertname"] for test in tests for check in test.get("alert_rule_test", []) if check.get("exp_alerts")]
    queries = [check["expr"] for test in tests for check in test.get("promql_expr_test", []) if check.get("exp_samples")]
    used = set(re.findall(r"[\w:]+", " ".join([*queries, *(rule["expr"] for rule in rules.values())])))
    return [name for name, rule in rules.items() if name not in (alerts if "alert" in rule else used)]


def name_of(rule: Json) -> str:
    return str(rule.get("alert") or rule["record"])


def needed(test: Json, rules: dict[str, Json]) -> set[str]:
    """Returns the rules whose results a test looks at, and the recording rules that those read."""
    queries = [check["expr"] for check in test.get("promql_expr_test", [])]
    if any("ALERTS" in query and "alertname=" not in query for query in queries):
        return set(rules)
    names: set[str] = set()
    texts = [*queries, *(check["alertname"] for check in test.get("alert_rule_test", []))]
    while found := set(re.findall(r"[\w:]+", " ".join(texts))) & rules.keys() - names:
        names |= found
        texts = [str(rules[name]) for name in found]
    return names


def run_test(file: Json, test: Json, groups: list[Json], rules: dict[str, Json]) -> list[str]:
    """Runs a test and its variants. Leaving out unrelated rules makes this several times faster."""
    names = needed(test, rules)
    own = [group | {"rules": [rule for rule in group["rules"] if name_of(rule) in names]} for group in groups]
    with tempfile.NamedTemporaryFile("w", encoding="utf-8") as rule_file:
        json.dump({"groups": own}, rule_file)
        rule_file.flush()
        return promtool(file | {"rule_files": [rule_file.name], "tests": [test, *variants(test, rules)]})


def main() -> None:
    groups = yaml.safe_load((FOLDER / "alerts.rules.yml").read_text(encoding="utf-8"))["groups"]
    listed = [rule for group in groups for rule in group["rules"]]
    wrong = [f"the check accepts {text}" for text in UNSAFE if not any(unsafe_commands(text))]
    for rule in listed:
        texts = "\n".join(rule.get("annotations", {}).values())
        wrong += [f"{name_of(rule)}: `{command}` needs placeholders, such as POOL" for command in unsafe_commands(texts)]
        # promtool compares all annotations, so every test would have to repeat this constant text.
        rule.get("annotations", {}).pop("runbook_text", None)
    rules = {name_of(rule): rule for rule in listed}
    file = yaml.safe_load((FOLDER / "alerts.test.yml").read_text(encoding="utf-8"))

    wrong += [f"the check accepts {expression}" for expression in REFUSED if not any(dropped_labels(expression))]
    wrong += [f"{name_of(rule)}: {mistake}" for rule in listed for mistake in mistakes(rule)]
    with_variants = [test for test in file["tests"] if variants(test, rules)]
    wrong += [f"{name} has no result in any test that uses the `cluster` label" for name in untested(rules, with_variants)]
    with ThreadPoolExecutor(os.cpu_count()) as pool:
        for output in pool.map(lambda test: run_test(file, test, groups, rules), file["tests"]):
            wrong += output
    if wrong:
        raise SystemExit("\n".join(f"error: {one}" for one in wrong))


if __name__ == "__main__":
    run_main(main)
