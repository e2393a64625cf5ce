"""After many short-lived teams, a new team is counted and closed, and only its owner is notified.

Debian's Prometheus and Alertmanager use the shipped rules with their real waiting times. The clock of the node and the
agent skips ahead, so that the short-lived teams are overdue.
"""

import argparse
import contextlib
import json
import shutil
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any

from measure.sources import edit
from packages.debian import unpack_packages
from testkit import ROOT
from testkit.checks import Pending, expect, expect_equal, say, wait_until
from testkit.clock import Clock
from testkit.cluster import LARGE_LICENSE, Cluster, start_cluster
from testkit.compat import UTC
from testkit.node import current_binary
from testkit.process import Daemon
from testkit.tool import run_main, temp_dir
from testkit.web import MockServer, Request, Response, free_address, mock_server, request

TEAMS = ("pay", "shop")
QUOTA = 1_000_000
NAMES_PER_SCRAPE = 1_000
WAIT_SECONDS = 300
# The header, the slaves of one request for headroom, and the teams with a pattern.
MAX_GATE_LINES = 1 + 2_000 + len(TEAMS)


class Exporter:
    """Shows each short-lived team in exactly one response, after one for the baseline."""

    def __init__(self, names: int) -> None:
        self.batches = iter([range(0), *(range(names)[at : at + NAMES_PER_SCRAPE] for at in range(0, names, NAMES_PER_SCRAPE))])
        # The agent does not take an empty response as its baseline.
        self.totals = {"idle": 0}
        self.status = 200

    def __call__(self, _: Request) -> Response:
        totals = {f"pr-{number}": 100 for number in next(self.batches, range(0))} | self.totals
        return Response(self.status, "text/plain", "".join(f'bytes{{team="{team}"}} {total}\n' for team, total in totals.items()))


def start_monitoring(work: Path, metrics_port: int, webhook: str, stack: contextlib.ExitStack) -> str:
    """Routes alerts by their owner, and returns the URL of Prometheus."""
    unpack_packages(work / "debian", "prometheus", "prometheus-alertmanager")
    shutil.copytree(ROOT / "prometheus", work, dirs_exist_ok=True)
    manager, prometheus = free_address(), free_address()
    edit(work / "prometheus.yml", (r'"n1:8091.*8091"', f'"127.0.0.1:{metrics_port}"'), ("alertmanager:9093", manager))

    routes = [{"matchers": [f'owner="{team}"'], "receiver": team} for team in TEAMS]
    receivers = [{"name": name, "webhook_configs": [{"url": f"{webhook}/{name}"}]} for name in (*TEAMS, "operator")]
    settings = {"route": {"receiver": "operator", "group_by": ["alertname"], "routes": routes}, "receivers": receivers}
    (work / "routes.yml").write_text(json.dumps(settings), encoding="utf-8")

    # Debian's build reads its default templates from a fixed place.
    script = (
        "mount --bind debian/usr/share /usr/share && exec debian/usr/bin/prometheus-alertmanager"
        f" --cluster.listen-address= --config.file=routes.yml --storage.path=alerts --web.listen-address={manager}"
    )
    stack.enter_context(Daemon("unshare", "--mount", "--map-root-user", "sh", "-c", script, log=work / "manager.log", cwd=work))
    flags = f"--config.file=prometheus.yml --storage.tsdb.path=series --web.listen-address={prometheus}"
    stack.enter_context(Daemon("debian/usr/bin/prometheus", *flags.split(), log=work / "prometheus.log", cwd=work))
    return f"http://{prometheus}"


def start_agent(work: Path, api: str, exporter: str, clock: Clock) -> Daemon:
    settings = (
        f'state_dir = "agent"\naddr = ["{api}"]\ntoken_file = "token"\nhost = "node1"\ngate.file = "{work}/teams.csv"\n'
        f'[[counter]]\nurl = "{exporter}"\nmetric = "bytes"\nslave_label = "team"\n'
    )
    (work / "agent.toml").write_text(settings, encoding="utf-8")
    return Daemon(current_binary(), "agent", "--config", "agent.toml", log=work / "agent.log", clock=clock, cwd=work)


def is_about_budgets(alert: Any) -> bool:
    """Leaves out the alerts about the test's own cluster, which has one node and no backups."""
    return bool(alert["labels"]["alertname"].startswith(("Pool", "Slaves", "Agent", "Stack")))


def check_notifications(exporter: Exporter, webhook: MockServer) -> None:
    def notifications() -> list[tuple[str, str]]:
        alerts = [(sent.path, alert) for sent in webhook.requests for alert in json.loads(sent.body)["alerts"]]
        return [(to, one["labels"]["alertname"]) for to, one in alerts if one["status"] == "firing" and is_about_budgets(one)]

    expected = []
    for percent, alert in ((91, "PoolGateNear"), (99, "PoolGateClosed")):
        exporter.totals = {"pay": QUOTA * percent // 100, "shop": QUOTA // 2}
        expected.append(("/pay", alert))
        wait_until(f"{alert} is sent", lambda: len(notifications()) >= len(expected), WAIT_SECONDS, interval=1)
        expect_equal(notifications(), expected, f"only pay is notified at {percent}%", show=True)


def check_other_alerts(exporter: Exporter, prometheus: str) -> None:
    def active() -> set[tuple[str, str]]:
        alerts = filter(is_about_budgets, request(prometheus, "GET", "/api/v1/alerts").json()["data"]["alerts"])
        return {(one["labels"]["alertname"], one["labels"].get("host", "")) for one in alerts}

    expect_equal(active(), {("PoolGateClosed", "")}, "no alert is pending or firing for the short-lived teams", show=True)
    exporter.status = 500
    wait_until("an alert names the failing host", lambda: ("AgentFailing", "node1") in active(), WAIT_SECONDS, interval=1)


def wait_for_usage(cluster: Cluster[Any], expected: int) -> None:
    def is_counted() -> bool | Pending:
        used = cluster.members[0].request("GET", "stacks/enterprise").json()["used_bytes"]
        return bool(used == expected) or Pending(used)

    wait_until(f"{expected} bytes are counted", is_counted, 3 * WAIT_SECONDS, interval=2)


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/soak gate-alerts", description=__doc__)
    parser.add_argument("--names", type=int, default=20_000, help="number of short-lived teams (default: %(default)s)")
    names = parser.parse_args().names

    with temp_dir() as work, contextlib.ExitStack() as stack:
        clock = Clock(work / "clock", datetime.now(UTC).replace(hour=12) + timedelta(days=1))
        cluster = stack.enter_context(start_cluster(work, 1, clock=clock))
        [node] = cluster.members
        cluster.install_licenses(LARGE_LICENSE)
        for team in TEAMS:
            cluster.command("user-group", "put", team)
            cluster.command("pool", "create", team, "--quota", f"{QUOTA}B", "--slave", f"{team}@*", "--owner", team)

        exporter, webhook = Exporter(names), stack.enter_context(mock_server(lambda _: 200))
        prometheus = start_monitoring(work, node.metrics_port, webhook.url, stack)
        stack.enter_context(start_agent(work, node.api, stack.enter_context(mock_server(exporter)).url, clock))
        wait_for_usage(cluster, 100 * names)
        say(f"{names} short-lived teams were counted")

        clock.set(clock.now() + timedelta(hours=1))
        check_notifications(exporter, webhook)
        check_other_alerts(exporter, prometheus)
        gate = (work / "teams.csv").read_text(encoding="utf-8")
        expect("pay,closed," in gate and gate.count("\n") <= MAX_GATE_LINES, "a bounded file closes pay", show=True)


if __name__ == "__main__":
    run_main(main)
