"""Kills the three voters of a cluster, and times the takeover by its standby, as in docs/operate/site-loss.md."""

import argparse
import contextlib
import statistics
import time
from collections.abc import Callable
from pathlib import Path

from testkit.checks import expect, expect_equal, say, wait_until
from testkit.cluster import LARGE_LICENSE, Cluster, Member
from testkit.legacy import local
from testkit.node import current_binary
from testkit.process import run
from testkit.tool import run_main, temp_dir

BATCH = 100


def report(node: Member, slaves: int) -> None:
    """Reports one byte for each slave."""
    for first in range(0, slaves, BATCH):
        numbers = range(first, min(first + BATCH, slaves))
        reports = [{"slave": f"slave-{number}", "sequence": 1, "rows": [{"bytes": 1}]} for number in numbers]
        expect_equal(node.request("POST", "usage", {"reports": reports}).status, 200, "the status of the reports")


def used_bytes(node: Member) -> object:
    return node.request("GET", "pools/auto_generated_pool_enterprise").json().get("used_bytes")


def take_over(cluster: Cluster[Member], standby: Member) -> dict[str, float]:
    """Runs the page's commands, and returns the seconds that each takes. The last ends with an acknowledged write."""

    def start() -> None:
        standby.start()
        wait_until("a write is acknowledged", lambda: standby.write() == 200, interval=0.02)

    rescue = ["cluster", "rescue", "--yes", "--data-dir", standby.data, "--operator-dir", cluster.ca.parent]
    commands: dict[str, Callable[[], object]] = {
        "stop": standby.stop,
        "rescue": lambda: run(cluster.binary, *rescue),
        "start": start,
    }

    seconds = {}
    for name, command in commands.items():
        started = time.monotonic()
        command()
        seconds[name] = time.monotonic() - started
    return seconds


def expect_old_nodes_to_stop(voters: list[Member]) -> None:
    for voter in voters:
        voter.spawn()
    wait_until("the old nodes exit", lambda: all(voter.daemon and voter.daemon.process.poll() for voter in voters))
    for voter in voters:
        expect("was given up" in voter.log.read_text(encoding="utf-8"), f"{voter.name} says why it has stopped")


def measure(home: Path, slaves: int) -> dict[str, float]:
    with contextlib.closing(Cluster(Member, current_binary(), home, uses_tls=True, is_benchmark=True)) as cluster:
        ports = local.free_ports(3)
        cluster.prepare(ports[0], ports[1])
        cluster.form_prepared(ports)
        cluster.install_licenses(LARGE_LICENSE)
        voters = [*cluster.members]
        standby = cluster.add_standby(ports)

        report(voters[0], slaves)
        wait_until("the standby has all reports", lambda: used_bytes(standby) == slaves)
        for voter in voters:
            voter.kill()

        seconds = take_over(cluster, standby)
        expect_equal(used_bytes(standby), slaves + 1, "the bytes in the rescued cluster")
        expect_old_nodes_to_stop(voters)
        return seconds


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/soak takeover", description=__doc__)
    parser.add_argument("--count", type=int, default=5, help="number of takeovers, each in a new cluster (default: 5)")
    parser.add_argument("--slaves", type=int, default=10_000, help="number of slaves that have reported (default: 10000)")
    options = parser.parse_args()
    expect(options.count > 0, "--count is positive")

    totals = []
    for _ in range(options.count):
        with temp_dir() as home:
            seconds = measure(home, options.slaves)
        totals.append(sum(seconds.values()))
        steps = ", ".join(f"{name} {took:.1f} s" for name, took in seconds.items())
        say(f"{len(seconds)} commands in {totals[-1]:.1f} s: {steps}")
    say(f"a takeover takes {statistics.median(totals):.1f} s at the median, and at most {max(totals):.1f} s")


if __name__ == "__main__":
    run_main(main)
