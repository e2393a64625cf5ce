"""Runs the query of every dashboard panel in a Prometheus that scrapes real nodes, and compares the results with the API.

It does so with three, two and one of three nodes running, and also checks how Grafana would display the results.
`prometheus` and `promtool` must be on the PATH.
"""

import argparse
import contextlib
import json
import math
import re
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

from packages import boards
from testkit import ROOT
from testkit.checks import Problem, expect, expect_equal, say, wait_until
from testkit.cluster import Member, start_cluster
from testkit.legacy import local
from testkit.node import SLOW_ELECTIONS
from testkit.process import Daemon
from testkit.tool import run_main, temp_dir
from testkit.web import NoResponse, request

from panels import display, expected, scenario

MAX_SETTLE_SECONDS = 10
"""How long a change may take to reach the metrics, the scrapes and the rules."""
RENAMED = {
    "Seats in use": "Unavailable seats",
    "Time with no free seats": "Time with no available seats",
    "Needs attention": "Firing alerts",
}
"""Maps the titles of released dashboards to the current ones, so that those dashboards can be checked too."""

Json = dict[str, Any]


@contextlib.contextmanager
def start_prometheus(work: Path, nodes: list[Member]) -> Iterator[str]:
    """Runs a Prometheus with the alert rules, and provides its URL once it has scraped every node."""
    targets = [{"targets": [f"{node.ip}:{node.metrics_port}"], "labels": boards.DEMO | {"instance": node.name}} for node in nodes]
    # A group's own interval would override the short one below.
    rules = (ROOT / "prometheus/alerts.rules.yml").read_text(encoding="utf-8")
    (work / "rules.yml").write_text(re.sub(r"(?m)^ +interval: .*\n", "", rules), encoding="utf-8")

    config = {
        "global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
        "rule_files": [str(work / "rules.yml")],
        "scrape_configs": [{"job_name": "quartermaster", "static_configs": targets}],
    }
    (work / "prometheus.yml").write_text(json.dumps(config), encoding="utf-8")

    address = f"127.0.0.1:{local.free_ports(1)[0]}"
    flags = [f"--config.file={work}/prometheus.yml", f"--storage.tsdb.path={work}/tsdb", f"--web.listen-address={address}"]
    with Daemon("prometheus", *flags, log=work / "prometheus.log"):
        url = f"http://{address}"
        wait_until("all nodes are scraped", lambda: len(evaluate(url, "up == 1")) == len(nodes), ignore=(NoResponse, Problem))
        yield url


def evaluate(prometheus: str, query: str) -> list[Json]:
    # A subquery takes its samples at whole minutes. At the next one, it sees the latest scrape.
    at = math.ceil(time.time() / 60) * 60 if ":1m]" in query else time.time()
    response = request(prometheus, "GET", f"/api/v1/query?{urlencode({'query': boards.filled(query), 'time': at})}")
    expect(response.status == 200, f"Prometheus evaluates {query}: {response.text}")
    return list(response.json()["data"]["result"])


def legend(template: str, labels: dict[str, str]) -> str:
    return re.sub(r"{{(\w+)}}", lambda found: labels.get(found[1], ""), template).strip()


def shown(prometheus: str, panel: Json) -> dict[str, float]:
    """Returns a panel's current values by legend."""
    values = {}
    for target in panel["targets"]:
        template = expected.ROW_LABELS.get(panel["title"], target["legendFormat"])
        for series in evaluate(prometheus, target["expr"]):
            values[legend(template, series["metric"])] = float(series["value"][1])
    return values


def agrees(found: float | None, wanted: float | expected.Between | None) -> bool:
    if found is None or wanted is None:
        return False
    if isinstance(wanted, expected.Between):
        return wanted.low <= found <= wanted.high
    return math.isclose(found, wanted) or (math.isnan(found) and math.isnan(wanted))


def panel_differences(prometheus: str, node: Member, panels: list[Json]) -> Iterator[str]:
    wanted = expected.all_panels(node)
    titles = [RENAMED.get(panel["title"]) or str(panel["title"]) for panel in panels]
    for title in sorted(set(titles) ^ (wanted.keys() | expected.NOT_IN_THE_API)):
        yield f"{title}: the panel must be both on a dashboard and in expected.py"

    for title, panel in zip(titles, panels, strict=True):
        found = shown(prometheus, panel)
        # Whether a period has a sample from before an outage depends on the second in which the test started.
        if title not in wanted or (title in expected.HISTORICAL and len(node.cluster.running()) == 1):
            continue
        for name in sorted(found.keys() | wanted[title].keys()):
            if not agrees(found.get(name), wanted[title].get(name)):
                yield f"{panel['title']}: {name} shows {found.get(name, 'nothing')}, not {wanted[title].get(name, 'nothing')}"


def scenario_differences(prometheus: str, node: Member) -> Iterator[str]:
    available = {one["type"]: one.get("available") for one in expected.get(node, "seats")}
    if available != scenario.AVAILABLE:
        yield f"the API reports the available seats {available}, not {scenario.AVAILABLE}"

    for alert, wanted in scenario.ALERTS.items():
        active = evaluate(prometheus, f'ALERTS{{alertname="{alert}"}}')
        found = {legend("{{product}}{{pool}}", series["metric"]) for series in active}
        if found != wanted:
            yield f"{alert} is active for {sorted(found)}, not {sorted(wanted)}"


def compare(prometheus: str, node: Member, panels: list[Json]) -> list[str]:
    """Waits until Prometheus agrees with the API. If it never does, returns the differences."""
    running = len(node.cluster.running())
    differences: list[str] = []

    def all_agree() -> bool:
        differences[:] = panel_differences(prometheus, node, panels)
        if running == len(node.cluster.members):
            differences.extend(scenario_differences(prometheus, node))
        return not differences

    try:
        wait_until("the panels agree with the API", all_agree, MAX_SETTLE_SECONDS, interval=1)
    except Problem:
        if not differences:
            raise
    say(f"nodes running: {running}, panels: {len(panels)}, differences: {len(differences)}")
    return differences


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--binary", type=Path, required=True, help="the program that the nodes run")
    parser.add_argument("--dashboards", type=Path, default=boards.FOLDER, help="the directory with the dashboards' JSON files")
    options = parser.parse_args()

    files = sorted(options.dashboards.glob("*.json"))
    expect(files, f"{options.dashboards} contains dashboards")
    panels = [panel for file in files for panel in json.loads(file.read_text(encoding="utf-8"))["panels"]]
    if mistakes := display.mistakes(panels):
        raise Problem("\n  ".join(["the dashboards would display wrong figures:", *mistakes]))

    with temp_dir() as work, start_cluster(work, binary=options.binary.resolve(), flags=SLOW_ELECTIONS) as cluster:
        scenario.populate(cluster)
        with start_prometheus(work, cluster.members) as prometheus:
            leader, second, third = cluster.leader_first()
            differences = compare(prometheus, leader, panels)

            third.kill()
            expect_equal(leader.request("PATCH", "pools/web", {"description": "missed"}).status, 200, "status of a write")
            differences += compare(prometheus, leader, panels)

            second.kill()
            wait_until("the majority is lost", lambda: expected.get(leader, "cluster").get("quorum_lost_ms"))
            differences += compare(prometheus, leader, panels)

    if differences:
        raise Problem("\n  ".join(["the dashboards disagree with the API:", *dict.fromkeys(differences)]))


if __name__ == "__main__":
    run_main(main)
