"""The clients that report during an upgrade, and the checks that the cluster has kept all of their reports."""

import contextlib
import threading
import time
from collections.abc import Callable, Iterator
from typing import Any

from testkit import ROOT
from testkit.checks import expect
from testkit.client import PASSWORD
from testkit.cluster import LARGE_LICENSE, Cluster, Member
from testkit.legacy import script
from testkit.process import run

demo, usage = script("demo"), script("usage")

CLIENTS = 4
LOAD_SECONDS = 1.0
"""How long the clients report before and after the action of each step."""
AIM_SECONDS = 1.0
"""A step is marked as long if a retrying client has to wait longer than this."""
ADMIN = {"username": "admin", "password": PASSWORD}


def describe(cluster: Cluster[Member], admin: dict[str, str]) -> dict[str, Any]:
    """Returns the cluster in the format that the load generator in scripts/py expects."""
    nodes = [{"name": node.name, "api": node.api, "metrics": node.metrics, "log_file": node.log} for node in cluster.members]
    return {"nodes": nodes, "admin": admin, "ca_file": cluster.ca}


class Load:
    """Clients that report without pause through all nodes while a step lasts, and retry until each report is counted."""

    def __init__(self, cluster: Cluster[Member]) -> None:
        self.cluster = cluster
        self.site = describe(cluster, ADMIN)
        self.fleet = usage.Fleet(usage.measured_files(ROOT))
        self.reporters = [usage.Reporter(self.site, first=index, timeout=1.5) for index in range(CLIENTS)]
        self.waits: list[tuple[float, str]] = []

        cluster.install_licenses({**LARGE_LICENSE, "stack": "enterprise"})
        demo.make_pools(self.site, self.fleet)

    @contextlib.contextmanager
    def step(self, description: str, prepare: Callable[[], None] = lambda: None) -> Iterator[None]:
        """Runs `prepare` and a block under load, and then checks that every node has counted exactly the acknowledged usage."""
        stop, problems = threading.Event(), list[Exception]()
        for index, reporter in enumerate(self.reporters):
            reporter.turn, reporter.apis = index, [None] * len(reporter.apis)
        threads = demo.load(self.site, self.fleet, stop, self.reporters, problems)
        try:
            prepare()
            time.sleep(LOAD_SECONDS)
            for reporter in self.reporters:
                reporter.longest_gap = 0.0
            yield
            time.sleep(LOAD_SECONDS)
        finally:
            stop.set()
            for thread in threads:
                thread.join(timeout=90)

        if problems:
            raise problems[0]
        self.waits.append((max(reporter.longest_gap for reporter in self.reporters), description))

        # This uses the token, because a login is a write, which a node may refuse.
        wrong = usage.differences(describe(self.cluster, {"token": self.cluster.token}), self.fleet)
        expect(not wrong, f"{description}: every node counts what was acknowledged: {wrong}")

    def acknowledged(self) -> int:
        return sum(reporter.acknowledged for reporter in self.reporters)

    def check_serving(self) -> None:
        """Checks that all nodes are ready, accept a login, and agree on the journal."""
        wait, description = self.waits[-1]
        demo.check(self.site, self.fleet, f"{description}, longest wait {wait:.2f} s")

    def finish(self) -> None:
        """Verifies the journal by comparing the nodes, and then by recomputing it from each directory. Prints the waits."""
        self.cluster.command("journal", "verify")
        for node in self.cluster.members:
            node.stop()
            run(node.binary, "journal", "verify", "--data-dir", node.data)

        again = sum(reporter.duplicates for reporter in self.reporters)
        print(f"reports acknowledged: {self.acknowledged()}, sent again and counted once: {again}, lost or doubled: 0")
        for wait, description in self.waits:
            print(f"{wait:5.2f} s {'    ' if wait <= AIM_SECONDS else 'LONG'} {description}")
