"""Three pipelines of Debian's rsyslog and mtail serve two teams, with the recipe in examples/budgets.

Agents and the leader are killed, and each pool's usage must still equal the size of its output files. One team's gate
must close within the documented overshoot while the other team loses no line, and must reopen at midnight, also when
the cluster is down. All intervals have their default values, so a run takes about six minutes.
"""

import argparse
import contextlib
import random
import time
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any

from packages.debian import unpack_packages
from shippers.pipeline import GATE_SECONDS, PACKAGES, Pipeline
from testkit.checks import Pending, Problem, expect, say, wait_until
from testkit.clock import Clock
from testkit.cluster import LARGE_LICENSE, start_cluster
from testkit.compat import UTC
from testkit.tool import run_main, temp_dir

TEAMS = ["web", "shop"]
# The sum of the delays under "Overshoot" in the guide.
DELAY_SECONDS = 26


class Site:
    """A cluster and three pipelines under one clock."""

    def __init__(self, work: Path, quota: int, stack: contextlib.ExitStack) -> None:
        self.quota = quota
        self.close_at = quota * 98 // 100
        self.midnight = datetime.now(UTC).replace(hour=0, minute=0, second=0, microsecond=0) + timedelta(days=2)
        self.clock = Clock(work / "clock", self.midnight - timedelta(hours=12))

        self.cluster = stack.enter_context(start_cluster(work, clock=self.clock))
        self.cluster.install_licenses(LARGE_LICENSE)
        for team in TEAMS:
            self.cluster.command("pool", "create", team, "--quota", f"{quota}B", "--slave", f"{team}@*")
        self.cluster.command("user", "create", "shippers", "--role", "reporter", "--no-password")
        self.cluster.command("token", "create", "--of", "shippers", "--out", work / "shippers.token")
        self.pipelines = [Pipeline(work, self.cluster, f"host{number}", self.clock) for number in range(3)]
        for pipeline in self.pipelines:
            stack.callback(pipeline.close)
            pipeline.start_all()

    def get(self, path: str) -> Any:
        return self.cluster.running()[0].request("GET", path).json()

    def used(self, team: str) -> int:
        """Returns the sum of all days, because an increase that spans midnight is divided between two."""
        return sum(day["bytes"] for day in self.get(f"usage/days?pool={team}").get("days", []))

    def stored(self, team: str) -> int:
        return sum(pipeline.size("store", team) for pipeline in self.pipelines)

    def gates(self, team: str) -> list[str]:
        return [pipeline.gate(team) for pipeline in self.pipelines]

    def routes(self, team: str) -> list[str]:
        return [pipeline.route(team) for pipeline in self.pipelines]

    def send(self, web: int, shop: int) -> None:
        for pipeline in self.pipelines:
            pipeline.send("web", web)
            pipeline.send("shop", shop)

    def check_usage(self) -> None:
        time.sleep(2)
        stored = {team: self.stored(team) for team in TEAMS}

        def is_counted() -> bool | Pending:
            used = {team: self.used(team) for team in TEAMS}
            return used == stored or Pending(used)

        wait_until(f"the pools have used {stored}", is_counted, GATE_SECONDS)
        say(f"each pool's usage equals the size of its output files: {stored}")

    def pass_midnight(self) -> None:
        """Moves the clock to ten seconds before midnight, and waits until midnight has passed."""
        self.clock.set(self.midnight - timedelta(seconds=10))
        time.sleep(4)
        expect(self.routes("web") == ["archive"] * 3, "web is still closed just before midnight", show=True)
        time.sleep((self.midnight - self.clock.now()).total_seconds() + 3)
        self.midnight += timedelta(days=1)


def count_through_kills(site: Site) -> None:
    """Fills 95% of web's quota."""
    rounds = 0
    rounds_per_leader = max(10, site.quota // 1_250_000)
    while (missing := site.quota * 95 // 100 - site.stored("web")) > 0:
        # The last round is smaller, so that it does not close the gate.
        site.send(web=min(100, missing // 3_000 + 1), shop=20)
        time.sleep(0.4)
        rounds += 1
        if rounds % 4 == 0:
            random.choice(site.pipelines).start("agent")
        if rounds % rounds_per_leader == 0:
            leader = site.cluster.leader_first()[0]
            leader.kill()
            site.send(web=10, shop=10)
            time.sleep(2)
            leader.start()
    say(f"killed {rounds // 4} agents and {rounds // rounds_per_leader} leaders")
    site.check_usage()


def close_one_team(site: Site) -> None:
    # After this restart, only the start time shows that shop's counter was reset: its next value is the higher one.
    restarted = site.pipelines[0]
    restarted.kill("agent")
    restarted.start("mtail")
    time.sleep(2)
    restarted.send("shop", restarted.sent["shop"] + 100)
    time.sleep(2)
    restarted.start("agent")
    wait_until("web is near", lambda: site.gates("web") == ["near"] * 3, GATE_SECONDS, interval=0.25)
    began, lines = time.monotonic(), sum(pipeline.sent["web"] for pipeline in site.pipelines)

    def send_and_check() -> bool:
        site.send(web=2, shop=1)
        return all(pipeline.size("archive", "web") > 0 for pipeline in site.pipelines)

    # The rate is proportional to the quota, so that the overshoot fits into its last 2%.
    wait_until("web is diverted", send_and_check, GATE_SECONDS, interval=12_500_000 / site.quota)
    lines = sum(pipeline.sent["web"] for pipeline in site.pipelines) - lines
    line_bytes = site.stored("web") / sum(len(pipeline.numbers("web", "store")) for pipeline in site.pipelines)
    rate = lines * line_bytes / (time.monotonic() - began)
    site.check_usage()
    overshoot = site.stored("web") - site.close_at
    expect(
        0 <= overshoot <= rate * DELAY_SECONDS,
        f"at {rate:.0f} B/s, the overshoot of {overshoot} B ({overshoot / rate:.1f} s) is within {DELAY_SECONDS} s",
        show=True,
    )
    expect(site.gates("shop") == ["open"] * 3, "shop is open", show=True)


def reopen_with_the_cluster(site: Site) -> None:
    site.pass_midnight()
    expect(site.gates("web") == ["open"] * 3 and site.routes("web") == ["store"] * 3, "web reopened at midnight", show=True)
    pool = site.get("pools/web")
    expect(
        pool["used_bytes"] < site.close_at and pool["warning_count"] == 0, "the day closed without a warning for web", show=True
    )


def reopen_without_the_cluster(site: Site) -> None:
    site.cluster.command("pool", "edit", "web", "--quota", "100000B")
    site.send(web=50, shop=5)
    wait_until("web is closed again", lambda: site.routes("web") == ["archive"] * 3, GATE_SECONDS, interval=0.25)
    site.check_usage()
    site.cluster.close()
    running, restarted, stopped = site.pipelines
    restarted.start("agent")
    stopped.kill("agent")
    site.pass_midnight()
    expect(
        site.gates("web") == ["open", "open", "closed"], "a running and a restarted agent reopened without the cluster", show=True
    )
    expect(site.routes("web") == ["store"] * 3, "rsyslog reopened, also where the agent is stopped", show=True)
    site.send(web=5, shop=5)
    stopped.start("agent")
    site.cluster.start_all()
    site.check_usage()


def check_lines(site: Site) -> None:
    for team, places in (("shop", ["store"]), ("web", ["store", "archive"])):
        is_complete = all(one.numbers(team, *places) == list(range(1, one.sent[team] + 1)) for one in site.pipelines)
        lines = sum(pipeline.sent[team] for pipeline in site.pipelines)
        expect(is_complete, f"each of {team}'s {lines} lines is in the {' or '.join(places)} exactly once", show=True)


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/soak budgets", description=__doc__)
    parser.add_argument("--quota", type=int, default=50, metavar="MB", help="each team's quota (default: %(default)s)")
    options = parser.parse_args()

    with temp_dir() as work, contextlib.ExitStack() as stack:
        unpack_packages(work / "debian", *PACKAGES)
        site = Site(work, options.quota * 1_000_000, stack)
        try:
            for phase in (count_through_kills, close_one_team, reopen_with_the_cluster, reopen_without_the_cluster):
                phase(site)
            check_lines(site)
        except Problem:
            for program, daemon in site.pipelines[0].daemons.items():
                say(f"{program}:\n{daemon.log_tail(15)}")
            raise


if __name__ == "__main__":
    run_main(main)
