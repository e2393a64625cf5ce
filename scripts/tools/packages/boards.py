"""Makes Grafana's dashboards from grafana/boards.toml.

boards.py write    writes grafana/dashboards
boards.py check    they are up to date, promtool reads each query, what they name exists, and none of them
                   reads another cluster or turns missing data into a result
"""

import argparse
import json
import re
import urllib.parse
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from testkit import ROOT
from testkit.checks import expect
from testkit.compat import parse_toml
from testkit.tool import run_main
from testkit.web import request

from packages import manual
from packages.promql import IDENTITY, promtool, selectors, series

FOLDER = ROOT / "grafana/dashboards"
SOURCE = {"type": "prometheus", "uid": "${datasource}"}
CLUSTER = ",".join(f'{label}="${label}"' for label in IDENTITY)
"""Grafana leaves a variable empty if no series has its label, and an empty value matches a missing label."""
NOTHING = -1
"""The value that a panel shows as its `empty` text."""
LEADER = "(qm_raft_is_leader{S} == 1 and qm_raft_has_leader{S} == 1)"
"""A leader that was cut off still says that it leads."""
UNAVAILABLE = (
    "((leader(qm_seats_limit{S} - qm_seats_available{S} by product)"
    " or leader(qm_seats_in_use{S} + qm_seats_outside{S} by product) or leader(qm_seats_in_use{S} by product))"
    " / (leader(qm_seats_limit{S} by product) > 0) unless leader(qm_seats_reading_stale{S} by product) == 1)"
)
"""Nodes before 0.6 do not export the available seats, so their history is based on the seats in use."""
CONSOLE = {"type": "link", "title": "Console", "url": "${console:raw}/", "targetBlank": True}
COLUMNS, HEIGHT = 24, 7
SAMPLES = {"$instance": ".+", "$product": ".+", "$__interval": "15m", "$__rate_interval": "20s", "$__range": "1h"}
"""What Grafana would put into the queries."""
DEMO = {"job": "quartermaster", "cluster": "demo"}
RELEASE = {"job": "quartermaster", "namespace": "prod", "service": "qm-peers"}

Json = dict[str, Any]
LAST = {"reduceOptions": {"calcs": ["lastNotNull"], "fields": "", "values": False}}
LEGEND = {"showLegend": True, "displayMode": "list", "placement": "bottom", "calcs": []}
OPTIONS: dict[str, Json] = {
    "stat": {**LAST, "colorMode": "value", "graphMode": "none"},
    "gauge": {**LAST, "showThresholdMarkers": True},
    "bargauge": {**LAST, "displayMode": "basic", "orientation": "horizontal"},
    "table": {"showHeader": True},
    "timeseries": {"legend": LEGEND, "tooltip": {"mode": "multi", "sort": "desc"}},
    "state-timeline": {"legend": {**LEGEND, "showLegend": False}, "mergeValues": True},
}
STYLES: dict[str, Json] = {
    "lines": {"drawStyle": "line", "fillOpacity": 0},
    "stacked": {"drawStyle": "line", "fillOpacity": 30, "stacking": {"mode": "normal", "group": "A"}},
    "bars": {"drawStyle": "bars", "fillOpacity": 60},
}


@dataclass
class Panel:
    """A row of the table, whose first lines explain the fields."""

    title: str
    kind: str
    unit: str
    about: str
    manual: str
    query: dict[str, str]
    width: int = 8
    steps: list[str | float] = field(default_factory=list)
    words: list[str] = field(default_factory=list)
    style: str = "lines"
    interval: str = ""
    points: int = 0
    empty: str = ""
    known: str = "LEADER"
    unknown: str = "unknown"
    history: int = 0
    span: str = ""
    whole: bool = False
    optional: bool = False

    def __post_init__(self) -> None:
        # A graph cannot show a value as text, so it cannot tell the two cases apart.
        if self.empty and self.kind in ("timeseries", "state-timeline"):
            self.unknown, self.empty = f"unknown, or {self.empty}", ""


def boards() -> dict[str, Json]:
    table = parse_toml((ROOT / "grafana/boards.toml").read_text(encoding="utf-8"))
    first = table.pop("first")
    return {name: {**board, "panel": [Panel(**row) for row in [first, *board["panel"]]]} for name, board in table.items()}


def panels() -> list[Panel]:
    return [panel for board in boards().values() for panel in board["panel"]]


def expanded(query: str) -> str:
    query = re.sub(r"UNAVAILABLE({\w})", lambda found: UNAVAILABLE.replace("{S}", found[1]), query)
    query = query.replace("{T", '{S,product=~"$product"')
    query = re.sub(r"leader\((.+?) by ([\w, ]*)\)", r"max by (\2) (\1 and on (instance) LEADER)", query)
    query = query.replace("LEADER", LEADER).replace("{N", '{S,instance=~"$instance"')
    query = query.replace("by (instance", "by (pod, instance")
    return query.replace("{S", "{" + CLUSTER).replace("qm_", "quartermaster_")


def filled(query: str, cluster: dict[str, str] = DEMO) -> str:
    values = SAMPLES | {f"${label}": cluster.get(label, "") for label in IDENTITY}
    # `$1` belongs to `label_replace`, and is not a variable.
    return re.sub(r"\$(?!\d)\w+", lambda found: values[found[0]], expanded(query))


def queries(panel: Panel) -> dict[str, str]:
    """The panel's queries by legend. With `empty`, they tell a result that is known to be empty from missing data."""
    if not panel.empty:
        return panel.query
    made = {}
    for legend, query in panel.query.items():
        nothing = f"{NOTHING} * group({panel.known})"
        for label in re.findall(r"{{(\w+)}}", legend):
            nothing = f'label_replace({nothing}, "{label}", " ", "", "")'
        made[legend] = f"({query}) or on () {nothing}"
    return made


def link(page: str) -> Json:
    return {"title": "Manual", "url": "${console:raw}/manual/" + page, "targetBlank": True}


def field_config(panel: Panel) -> Json:
    steps = [None, *(panel.steps or ["blue"])]
    colors = [{"value": value, "color": color} for value, color in zip(steps[::2], steps[1::2], strict=True)]
    defaults: Json = {"unit": panel.unit, "thresholds": {"mode": "absolute", "steps": colors}, "color": {"mode": "thresholds"}}
    overrides = []
    defaults["noValue"] = panel.unknown
    mappings: list[Json] = []
    if panel.kind in ("stat", "gauge", "bargauge"):
        # The text would otherwise get the color of the lowest threshold, which is usually green.
        mappings.append({"type": "special", "options": {"match": "null+nan", "result": {"text": panel.unknown, "color": "text"}}})
    if panel.empty:
        mappings.append({"type": "value", "options": {str(NOTHING): {"text": panel.empty, "color": "text"}}})
    if panel.whole:
        defaults["decimals"] = 0
    if panel.words:
        words = {str(value): {"text": word, "color": colors[value]["color"]} for value, word in enumerate(panel.words)}
        mappings.append({"type": "value", "options": words})
    if mappings:
        defaults["mappings"] = mappings
    if panel.kind in ("gauge", "bargauge"):
        # Without a display name, a single series has no label.
        defaults |= {"min": 0, "max": 1, "displayName": re.sub(r"{{(\w+)}}", r"${__field.labels.\1}", next(iter(panel.query)))}
    elif panel.kind == "state-timeline":
        # With thresholds it would show their ranges instead of the words.
        defaults["color"] = {"mode": "palette-classic"}
    elif panel.kind == "timeseries":
        custom = {**STYLES[panel.style], "axisSoftMin": 0, "thresholdsStyle": {"mode": "dashed" if panel.steps else "off"}}
        if panel.unit == "percentunit":
            # Values that are all 0 would get an axis to 100, which is 10000 %.
            custom["axisSoftMax"] = 0.05
        defaults |= {"color": {"mode": "palette-classic"}, "custom": custom}
        limit = {"color": {"mode": "fixed", "fixedColor": "text"}, "custom.lineStyle": {"fill": "dash", "dash": [10, 10]}}
        if any(legend.endswith((" limit", " quota")) for legend in panel.query):
            properties = [{"id": name, "value": setting} for name, setting in limit.items()]
            overrides.append({"matcher": {"id": "byRegexp", "options": ".* (limit|quota)"}, "properties": properties})
    elif panel.kind == "table":
        # Labels stay text, also those that look like numbers.
        defaults["unit"] = "string"
        # With the default of 150 pixels, the last column, which has the value, would be out of view on a laptop.
        defaults["custom"] = {"minWidth": 50}
        value = {"unit": panel.unit, "displayName": next(iter(panel.query)), "custom.cellOptions": {"type": "color-text"}}
        properties = [{"id": name, "value": setting} for name, setting in value.items()]
        overrides.append({"matcher": {"id": "byType", "options": "number"}, "properties": properties})
        # A row without a label, such as a license without an owner, is not unknown.
        overrides.append({"matcher": {"id": "byType", "options": "string"}, "properties": [{"id": "noValue", "value": "-"}]})
    return {"defaults": defaults, "overrides": overrides}


def with_pod(legend: str) -> str:
    """On Kubernetes, `instance` is only the pod's current address."""
    return legend.replace("{{instance}}", "{{pod}} {{instance}}")


def panel_json(panel: Panel) -> Json:
    over_time = panel.kind in ("timeseries", "state-timeline")
    target = {"datasource": SOURCE, "range": over_time, "instant": not over_time}
    target["format"] = "table" if panel.kind == "table" else "time_series"
    made: Json = {
        "title": panel.title,
        "type": panel.kind,
        "description": panel.about,
        "links": [link(panel.manual)],
        "datasource": SOURCE,
        "targets": [
            {"refId": chr(ord("A") + number), "expr": expanded(query), "legendFormat": with_pod(legend), **target}
            for number, (legend, query) in enumerate(queries(panel).items())
        ],
        "fieldConfig": field_config(panel),
        "options": dict(OPTIONS[panel.kind]),
    }
    if panel.kind == "stat":
        made["options"]["textMode"] = "value_and_name" if "{{" in "".join(panel.query) else "value"
    if panel.kind == "table":
        made["transformations"] = [{"id": "organize", "options": {"excludeByName": {"Time": True}}}]
    if panel.span:
        made["timeFrom"] = panel.span
    if panel.words and panel.kind == "stat":
        made["options"]["text"] = {"valueSize": 24}
    if panel.interval:
        made["interval"] = panel.interval
    if panel.points:
        made["maxDataPoints"] = panel.points
    return made


def variables(panels_text: str) -> list[Json]:
    def label(name: str, title: str, selector: str) -> Json:
        query = f"label_values(up{{{selector}}}, {name})"
        return {"type": "query", "name": name, "label": title, "datasource": SOURCE, "query": query, "refresh": 2, "sort": 1}

    every = {"multi": True, "includeAll": True, "allValue": ".+", "current": {"text": "All", "value": "$__all"}}
    seat_types = {"query": f"label_values(quartermaster_seats_limit{{{CLUSTER}}}, product)"}
    return [
        {"type": "datasource", "name": "datasource", "label": "Data source", "query": "prometheus", "refresh": 1},
        label("job", "Job", "") | {"query": "label_values(quartermaster_build_info, job)"},
        *(label(name, name.title(), ",".join(CLUSTER.split(",")[:at])) for at, name in enumerate(IDENTITY) if at),
        *([label("instance", "Node", CLUSTER) | every] if "$instance" in panels_text else []),
        *([label("product", "Seat type", CLUSTER) | seat_types | every] if "$product" in panels_text else []),
        {"type": "textbox", "name": "console", "label": "Console", "query": "https://127.0.0.1:8089/ui"},
    ]


def board_text(name: str, board: Json) -> str:
    placed, taken = [], 0
    for number, panel in enumerate(board["panel"], 1):
        row, column = divmod(taken, COLUMNS)
        if column + panel.width > COLUMNS:
            raise SystemExit(f"error: {panel.title} does not fit into its row")
        place = {"x": column, "y": row * HEIGHT, "w": panel.width, "h": HEIGHT}
        placed.append({"id": number, **panel_json(panel), "gridPos": place})
        taken += panel.width
    made = {
        "uid": f"quartermaster-{name}",
        "title": board["title"],
        "description": board["about"],
        "tags": ["quartermaster"],
        "schemaVersion": 39,
        "graphTooltip": 1,
        "refresh": "30s",
        "time": {"from": f"now-{board['range']}", "to": "now"},
        "links": [{"type": "dashboards", "title": "Quartermaster", "tags": ["quartermaster"], "includeVars": True}, CONSOLE],
        "templating": {"list": variables(json.dumps(placed))},
        "panels": placed,
    }
    return json.dumps(made, indent=1) + "\n"


def query_values(prometheus: str, query: str) -> list[float]:
    """Returns the current values of a query, except for NaN."""
    response = request(prometheus, "GET", f"/api/v1/query?{urllib.parse.urlencode({'query': filled(query)})}")
    expect(response.status == 200, f"Prometheus evaluates {query}: {response.text}")
    series = response.json()["data"]["result"]
    return [float(one["value"][1]) for one in series if one["value"][1] != "NaN"]


def empty_panels(prometheus: str, minutes: int = 0) -> list[str]:
    """Returns the panels that have no data, although they should after the given number of minutes."""
    empty = [panel for panel in panels() for query in panel.query.values() if not query_values(prometheus, query)]
    return sorted({panel.title for panel in empty if panel.history <= minutes and not panel.optional})


def mistakes(panel: Panel, metrics: str) -> list[str]:
    page, _, anchor = panel.manual.partition("#")
    anchors = ["", *manual.anchors(ROOT / "docs" / page)]
    wrong = [] if anchor in anchors else [f"the manual has no {panel.manual}"]
    for name, selector in selectors(expanded(" ".join(queries(panel).values()))):
        if name.startswith("quartermaster_") and f'"{name.removesuffix("_bucket")}"' not in metrics:
            wrong.append(f"there is no metric {name}")
        if CLUSTER not in selector:
            wrong.append(f"{name} is read of all clusters")
    return [f"{panel.title}: {one}" for one in wrong]


def missing_data_tests() -> list[Json]:
    """Tests for promtool, in which one release has little or no data, and its neighbors have every metric."""
    every = [query for panel in panels() for query in queries(panel).values()]
    names = {name for query in every for name, _ in selectors(expanded(query))}
    neighbors = [RELEASE | {"namespace": "staging"}, RELEASE | {"service": "other-peers"}, RELEASE | {"job": "other"}, DEMO]
    node = {"instance": "n1", "alertstate": "firing"}
    others = [{"series": series(name, labels | node), "values": "1x10"} for name in sorted(names) for labels in neighbors]

    def test(title: str, own: dict[str, int], expected: dict[str, list[Json]]) -> Json:
        inputs = [{"series": series(name, RELEASE | {"instance": "n1"}), "values": f"{own[name]}x10"} for name in own]
        checks = [{"expr": filled(query, RELEASE), "eval_time": "5m", "exp_samples": expected[query]} for query in expected]
        return {"name": title, "interval": "1m", "input_series": others + inputs, "promql_expr_test": checks}

    of_leader = [query for panel in panels() if panel.empty and panel.known == "LEADER" for query in queries(panel).values()]
    cut_off = {"quartermaster_raft_is_leader": 1, "quartermaster_raft_has_leader": 0}
    nothing: list[Json] = [{"labels": "{}", "value": NOTHING}]
    return [
        test("without data, every panel is unknown", {}, dict.fromkeys(every, [])),
        test("without a leader, nothing is known to be empty", cut_off, dict.fromkeys(of_leader, [])),
        test("with a leader, it is", dict.fromkeys(cut_off, 1), {f"sum({query})": nothing for query in of_leader}),
    ]


def check(texts: dict[Path, str]) -> None:
    metrics = (ROOT / "crates/replica/src/metrics.rs").read_text(encoding="utf-8")
    wrong = [one for panel in panels() for one in mistakes(panel, metrics)]
    if texts != {path: path.read_text(encoding="utf-8") for path in FOLDER.iterdir()}:
        wrong.append("grafana/dashboards is out of date: run scripts/tool packages.boards write")
    wrong += promtool({"tests": missing_data_tests()})
    if wrong:
        raise SystemExit("\n".join(f"error: {one}" for one in wrong))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("command", choices=["write", "check"])
    texts = {FOLDER / f"{name}.json": board_text(name, board) for name, board in boards().items()}
    if parser.parse_args().command == "check":
        check(texts)
    else:
        for path, text in texts.items():
            path.write_text(text, encoding="utf-8")


if __name__ == "__main__":
    run_main(main)
