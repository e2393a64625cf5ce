"""Takes three nodes through many flushes with reports, seats, logins, elections and restarts, and prints what has grown.
Then a node joins by snapshot, and a backup, a restore and a true-up report must be exact.
"""

import argparse
import csv
import io
import os
import tarfile
import time
from pathlib import Path

from testkit.checks import Problem, expect, say, wait_until
from testkit.client import PASSWORD, Client
from testkit.cluster import LARGE_LICENSE, Cluster, Member, start_cluster
from testkit.node import SLOW_ELECTIONS, Node, current_binary
from testkit.process import compile_library, run
from testkit.tool import run_main, temp_dir
from testkit.web import request

SLAVES = 20
# The most files that released versions accept in a snapshot.
RELEASED_FILES = 10_000
MAX_TABLES = 300
FLUSHES = "quartermaster_db_flush_duration_seconds"


def metric(node: Node, name: str) -> float:
    lines = request(node.metrics, "GET", "/metrics").text.splitlines()
    return sum(float(line.split()[-1]) for line in lines if line.startswith((f"{name} ", f"{name}{{")))


def tables(node: Node) -> int:
    return sum(name.endswith(".sst") for name in os.listdir(node.data / "state"))


def wait_until_merged(node: Node) -> None:
    wait_until("its tables are merged", lambda: tables(node) < MAX_TABLES, 300)


class Workload:
    """One client of a cluster, with the totals that were acknowledged to it."""

    def __init__(self, cluster: Cluster[Member]) -> None:
        self.cluster, self.home, self.nodes = cluster, cluster.home, cluster.members
        self.client = cluster.client()
        self.hurry = compile_library(Path(__file__).with_name("hurry.c"), self.home)
        self.reports = self.used = self.sessions = self.most_tables = 0
        cluster.install_licenses(LARGE_LICENSE, {"label": "Seats", "seats": [{"type": "review", "count": 5}]})

    def restart(self, node: Node, hurried: bool) -> float:
        """Kills and restarts a node, and returns the seconds until it is ready."""
        node.kill()
        node.wrapper = ["env", f"LD_PRELOAD={self.hurry}"] if hurried else []
        began = time.monotonic()
        node.start(300)
        return time.monotonic() - began

    def report(self, rows: list[dict[str, object]]) -> None:
        body = {"slave": f"s{self.reports % SLAVES}", "sequence": self.reports // SLAVES + 1, "rows": rows}
        wait_until("a report counts", lambda: self.client.request("POST", "/api/v1/usage", body).status == 200, 300)
        self.reports += 1
        self.used += sum(int(str(row["bytes"])) for row in rows)

    def step(self) -> None:
        """A report, and now and then a seat or a login."""
        self.report([{"bytes": 1 + self.reports % 1000, "sourcetype": "syslog"}])
        if self.reports % 4 == 0:
            session = self.client.call(201, "POST", "/api/v1/sessions", {})
            self.client.call(204, "DELETE", f"/api/v1/sessions/{session.get('seat')}")
            self.sessions += 1
        if self.reports % 200 == 0:
            self.client.call(200, "POST", "/api/v1/login", {"username": "admin", "password": PASSWORD}, "nobody")
        self.client.check()

    def trickle(self, seconds: float) -> None:
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            self.step()
            self.most_tables = max(self.most_tables, *map(tables, self.nodes))
            time.sleep(2)

    def age(self, flushes: int, election: int) -> None:
        """Goes on until each node has flushed so often; begins with restarts and a hand-over."""
        for node in self.nodes:
            self.restart(node, hurried=True)
        self.client.command(0, "cluster", "transfer", 1 + election % 3)
        while min(metric(node, f"{FLUSHES}_count") for node in self.nodes) < flushes:
            for _ in range(100):
                self.step()
                time.sleep(0.002)
            self.most_tables = max(self.most_tables, *map(tables, self.nodes))

    def measure(self, when: str, seconds: int) -> None:
        """Prints the figures of the first node. Times are taken with the real clock."""
        node = self.nodes[0]
        memory, descriptors = metric(node, "process_resident_memory_bytes"), metric(node, "process_open_fds")
        restart = [self.restart(each, hurried=False) for each in reversed(self.nodes)][-1]
        self.trickle(seconds)
        flush = metric(node, f"{FLUSHES}_sum") / metric(node, f"{FLUSHES}_count")
        sizes = [file.stat().st_size for file in (node.data / "state").iterdir() if file.exists()]
        files = sum(len(names) for _, _, names in os.walk(node.data))
        print(
            f"{when}: {files} files, {self.most_tables} tables at most, state/ {sum(sizes) / 1e6:.1f} MB, "
            f"memory {memory / 1e6:.0f} MB, {descriptors:.0f} descriptors, "
            f"a flush {flush * 1e3:.1f} ms, a restart {restart:.1f} s",
            flush=True,
        )

    def purge(self) -> None:
        """Fills the log with large reports until every running node has purged what it has now."""
        running = [node for node in self.nodes if node.daemon]
        last = metric(running[0], "quartermaster_raft_last_log_index") + 100
        while min(metric(node, "quartermaster_raft_purged_index") for node in running) < last:
            for _ in range(5):
                self.report([{"bytes": 1, "source": f"{row:0200}"} for row in range(4_000)])

    def check_use(self, node: Node) -> None:
        """A node's true-up report must have what was acknowledged."""
        client, report = Client(node, self.home), self.home / f"{node.data.name}.report"
        client.failures = self.client.failures
        client.command(0, "report", "make", "--out", report)
        client.offline(0, "report", "verify", report, "--ca", self.home / "operator" / "ca.pem")
        self.client.check()
        found = column_sum(report, "stack-days.csv", "used_bytes"), column_sum(report, "seat-days.csv", "granted")
        if found != (self.used, self.sessions):
            raise Problem(f"{node.data.name} reports {found} bytes and sessions, not {self.used} and {self.sessions}")

    def join_by_snapshot(self) -> None:
        node = self.cluster.add_voter(300)
        if "snapshot installed" not in node.log.read_text(encoding="utf-8"):
            raise Problem("the new node got no snapshot")
        self.check_use(node)
        self.client.command(0, "journal", "verify")
        self.client.check()
        say(f"a node joined by snapshot, with {tables(node)} tables")

    def restore(self) -> None:
        backup = self.home / "backup.tar"
        self.client.command(0, "backup", "save", backup)
        for old in self.nodes:
            old.stop()
        node = self.cluster.new_member()
        self.client.offline(0, "cluster", "restore", backup, *node.setup_flags(), *self.cluster.operator_flags)
        self.client.check()
        node.start(300)
        self.check_use(node)
        say(f"backup, restore and report are exact: {self.reports} reports, {self.used} bytes, {self.sessions} sessions")


def column_sum(report: Path, table: str, column: str) -> int:
    with tarfile.open(report) as archive:
        file = archive.extractfile(next(name for name in archive.getnames() if name.endswith(table)))
        assert file
        return sum(int(row[column]) for row in csv.DictReader(io.TextIOWrapper(file, encoding="utf-8-sig")))


def grow_old(workload: Workload, flushes: int, rounds: int, sample_seconds: int) -> None:
    for number in range(1, rounds + 1):
        workload.age(flushes // rounds, number)
        say(f"{number * flushes // rounds} flushes")
        if number in (1, rounds):
            workload.measure(f"after {number * flushes // rounds} flushes", sample_seconds)
    workload.purge()
    workload.join_by_snapshot()
    workload.restore()


def upgrade(workload: Workload, new: Path) -> None:
    """A released cluster gets too many tables for a snapshot, which strands its third voter. Then it is upgraded."""
    first, second, stranded = workload.nodes
    stranded.stop()
    for node in (first, second):
        workload.restart(node, hurried=True)
    while min(tables(first), tables(second)) <= RELEASED_FILES + 500:
        for _ in range(200):
            workload.step()
            time.sleep(0.002)
    for node in (first, second):
        workload.restart(node, hurried=False)
    workload.purge()
    try:
        stranded.start(15)
    except Problem:
        assert stranded.daemon
        stranded.daemon.expect_running()
        say(f"the nodes have {tables(first)} and {tables(second)} tables")
    if "too many files" not in stranded.log.read_text(encoding="utf-8"):
        raise Problem(f"the third voter is not stranded:\n{stranded.log.read_text(encoding='utf-8')[-500:]}")
    leads = workload.client.call(200, "GET", "/api/v1/cluster")["leader"] == 1
    for node in (stranded, second, first) if leads else (stranded, first, second):
        node.stop()
        node.binary, began = new, time.monotonic()
        node.start(300)
        ready = time.monotonic() - began
        wait_until_merged(node)
        merged = time.monotonic() - began
        say(f"{node.data.name} was ready after {ready:.0f} s, and had {tables(node)} tables after {merged:.0f} s")
    workload.cluster.binary = new
    login = workload.client.login_flags()
    wait_until(
        "it is finalized", lambda: run(new, "cluster", "upgrade", "--finalize", "--yes", *login, check=False).returncode == 0, 300
    )
    workload.join_by_snapshot()
    workload.restore()


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/soak age", description=__doc__)
    choice = parser.add_mutually_exclusive_group()
    choice.add_argument("--flushes", type=int, default=100_000, help="how often each node flushes (default: %(default)s)")
    choice.add_argument("--minutes", type=int, help="instead: a report every two seconds, in real time")
    choice.add_argument("--old", type=Path, help="instead: upgrade an aged cluster of this binary, with a stranded voter")
    parser.add_argument("--rounds", type=int, default=10, help="rounds of restarts and elections (default: %(default)s)")
    parser.add_argument(
        "--sample", type=int, default=30, metavar="SECONDS", help="length of a measurement (default: %(default)s)"
    )
    options = parser.parse_args()

    binary = options.old.resolve() if options.old else current_binary()
    with temp_dir() as home, start_cluster(home, binary=binary, flags=() if options.minutes else SLOW_ELECTIONS) as cluster:
        workload = Workload(cluster)
        if options.old:
            upgrade(workload, current_binary())
        elif options.minutes:
            workload.trickle(60 * options.minutes)
            workload.check_use(workload.client.node)
            workload.measure(f"after {options.minutes} minutes", options.sample)
        else:
            grow_old(workload, options.flushes, options.rounds, options.sample)
        expect(workload.most_tables <= MAX_TABLES, f"no node had more than {MAX_TABLES} tables: {workload.most_tables}")


if __name__ == "__main__":
    run_main(main)
