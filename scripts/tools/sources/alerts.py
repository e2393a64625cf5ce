"""Healthy license servers raise no alert, and each unhealthy one raises exactly one.

Debian's Prometheus evaluates the shipped rules, without their waiting times, on a node that an agent reports to.
"""

import argparse
import contextlib
import shutil
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from measure.sources import edit
from packages.debian import unpack_packages
from testkit import ROOT
from testkit.checks import Pending, expect, say, wait_until
from testkit.clock import NOON_OFFSET_HOURS
from testkit.cluster import start_cluster
from testkit.node import current_binary
from testkit.process import Daemon, run
from testkit.tool import run_main, temp_dir
from testkit.web import NoResponse, Routes, free_address, mock_server, request

from sources.mocks import elastic, redis, splunk, splunk_license, table

SIX = ["master"] * 3 + ["data_hot ingest"] * 3
FORBIDDEN = {f"/services/licenser/{route}": 403 for route in ["localpeer", "peers", "messages"]}
RESET = splunk_license(1 / 1_024, -20, -5, label="Splunk Enterprise Reset Warnings")


def trial(expires: int) -> Routes:
    terms = splunk_license(0.5, -2_000, expires, type="download-trial", stack_id="download-trial")
    return splunk(0.3, [terms], stack="download-trial")


# The first word of a name is the source's kind.
HEALTHY = {
    "splunk-10": splunk(),
    "splunk-8": splunk(version=8),
    "splunk-few-warnings": splunk(warnings=2, message=("license_window", "WARN")),
    "splunk-restricted-user": splunk() | FORBIDDEN,
    "splunk-reset": splunk(40, [splunk_license(), RESET]),
    "splunk-renewed-early": splunk(40, [splunk_license(100, -367, -2), splunk_license(150, -16, 349)]),
    "splunk-renewing-early": splunk(40, [splunk_license(100, -355, 10), splunk_license(150, -4, 361)]),
    "splunk-trial-a": trial(55),
    "splunk-trial-b": trial(55),
    "elastic-free-roles": elastic("roles", [*SIX, "", "", "ingest"]),
    "elastic-shared-a": elastic("fits", SIX, limit=12),
    "elastic-shared-b": elastic("fits", SIX, limit=12),
    "elastic-enterprise": elastic("units", SIX, "enterprise"),
    "elastic-restricted-user": elastic("restricted", SIX, "enterprise") | {"/_nodes/stats/os": 403},
    "elastic-serverless": elastic("serverless", [], "enterprise") | {"/_nodes/_all/http": 410, "/_nodes/stats/os": 410},
    "redis-7": redis(6),
    "redis-7-same-name": redis(6),
    "redis-6": redis(8, version=6),
    "redis-6-restricted-user": redis(version=6) | {"/v1/bdbs": 403},
}
# Each source with its alert. Of two that share a license, only the first has one.
UNHEALTHY: dict[str, tuple[Routes, str | None]] = {
    "splunk-near": (splunk(95), "SourceNearLimit"),
    "splunk-over": (splunk(130, message=("pool_over_quota", "ERROR")), "SourceOverLimit"),
    "splunk-last-warning": (splunk(warnings=4, message=("pool_warning_count", "WARN")), "SourceWarningsNearLimit"),
    "splunk-8-last-warning": (splunk(warnings=4, version=8), "SourceWarningsNearLimit"),
    "splunk-locked": (
        splunk(130, warnings=5, search="DISABLED_DUE_TO_VIOLATION", message=("pool_violated_peer_count", "ERROR")),
        "SourceInViolation",
    ),
    "splunk-orphan": (splunk(message=("orphan_peer", "WARN")), "SourceNeedsAttention"),
    "splunk-wrong-zone": (splunk(offset=NOON_OFFSET_HOURS + 1), "SourceNeedsAttention"),
    "splunk-expiring": (splunk(40, [splunk_license(expires=10)]), "SourceLicenseExpiresSoon"),
    "splunk-expired": (splunk(40, [splunk_license(expires=-3)], warnings=5), "SourceLicenseExpired"),
    "splunk-no-license": (splunk(0, []), "SourceUnlicensed"),
    "splunk-indexer": (splunk(0, [splunk_license(0.5, -760, -700)], manager="https://lm.example:8089"), "SourceNotRead"),
    "elastic-over": (elastic("over", [*SIX, "ml"]), "SourceOverLimit"),
    "elastic-expired": (elastic("expired", SIX, expires=-3) | {"/_nodes/_all/http": 403}, "SourceLicenseExpired"),
    "elastic-estimate": (elastic("estimate", SIX, "enterprise", 4), "SourceEstimateOverLimit"),
    "elastic-sum-a": (elastic("sum", [*SIX, "data"], limit=10), "SourceSharedLicenseOverLimit"),
    "elastic-sum-b": (elastic("sum", SIX, limit=10), None),
    "elastic-shared-expiring-a": (elastic("expiring", SIX, limit=12, expires=10), "SourceLicenseExpiresSoon"),
    "elastic-shared-expiring-b": (elastic("expiring", SIX, limit=12, expires=10), None),
    "elastic-opensearch": ({"/_license": 400}, "SourceNotRead"),
    "redis-7-over": (redis(10), "SourceOverLimit"),
    "redis-6-over": (redis(10, version=6), "SourceOverLimit"),
    "redis-expired": (redis(expires=-3), "SourceLicenseExpired"),
}
ALL = HEALTHY | {name: routes for name, (routes, _) in UNHEALTHY.items()}


class Site:
    """A temporary node, and the settings of an agent that reports all mocks to it."""

    def __init__(self, stack: contextlib.ExitStack, work: Path, binary: Path, mocks: str) -> None:
        self.work = Path(tempfile.mkdtemp(dir=work))
        [self.node] = stack.enter_context(start_cluster(self.work, 1, binary=binary)).members
        settings = f'state_dir = "agent"\naddr = ["{self.node.api}"]\ntoken_file = "token"\n'
        settings += "".join(table(name, name.split("-")[0], f"{mocks}/{name}") for name in ALL)
        (self.work / "agent.toml").write_text(settings, encoding="utf-8")

    def poll(self, agent: Path) -> dict[str, Any]:
        """Runs an agent once, and returns the sources by name."""
        result = run(agent, "agent", "--config", "agent.toml", "--once", cwd=self.work, check=False)
        listed = self.node.request("GET", "sources?all=true")
        sources = {one["name"]: one for one in listed.json()["items"]}
        expect(sources.keys() == ALL.keys(), f"every source was reported: {result.stderr}")
        return sources


@contextlib.contextmanager
def prometheus(work: Path, metrics: str) -> Iterator[str]:
    unpack_packages(work / "debian", "prometheus")
    shutil.copytree(ROOT / "prometheus", work, dirs_exist_ok=True)
    edit(work / "alerts.rules.yml", (r"for: \w+", "for: 0s"), ("interval: 30s", "interval: 1s"))
    edit(
        work / "prometheus.yml",
        (r'"n1:8091.*8091"', f'"{metrics}"'),
        ('"alertmanager:9093"', ""),
        (r"interval: \w+", "interval: 2s"),
    )
    address = free_address()
    # By default, Debian's build stores its data under /var/lib, where one run would see the series of another.
    flags = f"--config.file=prometheus.yml --storage.tsdb.path=data --web.listen-address={address}"
    with Daemon("debian/usr/bin/prometheus", *flags.split(), log=work / "prometheus.log", cwd=work):
        yield f"http://{address}"


def check_alerts(url: str) -> None:
    """Waits until the expected alerts, and no others, have been firing for several evaluations."""
    expected = {(name, alert) for name, (_, alert) in UNHEALTHY.items() if alert}
    matches = 0

    def is_stable() -> bool | Pending:
        nonlocal matches
        response = request(url, "GET", "/api/v1/alerts")
        if response.status != 200:
            return Pending(response.text)

        alerts = response.json()["data"]["alerts"]
        found = [(one["labels"]["source"], one["labels"]["alertname"]) for one in alerts if "source" in one["labels"]]
        matches = matches + 1 if sorted(found) == sorted(expected) else 0
        return matches > 4 or Pending(
            f"{len(found)} alerts; missing: {expected - set(found)}; unexpected: {set(found) - expected}"
        )

    wait_until("exactly the expected alerts fire", is_stable, 180, interval=2, ignore=(NoResponse,))
    say(f"{len(HEALTHY)} healthy sources raised no alert, and {len(expected)} faults raised one each")


def check_transient_errors(site: Site, binary: Path, routes: Routes) -> None:
    """Makes each route fail in turn, which must not change what the cluster believes about any source."""

    def beliefs(sources: dict[str, Any]) -> dict[str, Any]:
        def belief(one: dict[str, Any]) -> object:
            verdict = {key: value for key, value in one.get("verdict", {}).items() if value and key != "messages"}
            return one["licenses"], verdict, [(meter["name"], meter["used"], meter["limit"]) for meter in one["meters"]]

        return {name: belief(one) for name, one in sources.items()}

    before, healthy = beliefs(site.poll(binary)), dict(routes)
    paths = sorted({path for served in ALL.values() for path in served})
    for path in paths:
        routes.update({f"/{name}{path}": 503 for name in ALL if path in ALL[name]})
        changed = [name for name, belief in beliefs(site.poll(binary)).items() if belief != before[name]]
        expect(not changed, f"an error on {path} changes nothing: {changed}")
        routes.update(healthy)
    say(f"a 503 on each of {len(paths)} routes changed no license, meter or verdict")


def campaign(work: Path, binary: Path) -> None:
    routes = {f"/{name}{path}": body for name, served in ALL.items() for path, body in served.items()}
    with contextlib.ExitStack() as stack:
        mocks = stack.enter_context(mock_server(routes)).url
        site = Site(stack, work, binary, mocks)
        sources = site.poll(binary)
        expect(all(sources[name]["state"] == "ok" for name in HEALTHY), "healthy sources are ok")
        with prometheus(work, f"127.0.0.1:{site.node.metrics_port}") as url:
            check_alerts(url)
        check_transient_errors(site, binary, routes)


def main() -> None:
    argparse.ArgumentParser(prog="scripts/soak source-alerts", description=__doc__).parse_args()
    with temp_dir() as work:
        campaign(work, current_binary())


if __name__ == "__main__":
    run_main(main)
