"""Nodes upgrade, restart and catch up on disks that are 85% full, with power cuts during the transfer. Needs root.

The nodes have default settings and use TLS. A follower first misses days for which it has to make room, and then days that
the leader has already dropped.
"""

import argparse
import base64
import contextlib
import os
import random
import shutil
import time
from datetime import datetime, timedelta
from pathlib import Path

from testkit.checks import expect, expect_equal, say, wait_until
from testkit.clock import Clock
from testkit.cluster import LARGE_LICENSE, Cluster, Member, start_cluster
from testkit.compat import UTC
from testkit.node import current_binary
from testkit.process import run
from testkit.tool import run_main, temp_dir
from testkit.web import request

from measure.disks import KINDS, Disk, Mains

MB = 1 << 20
FULL_PERCENT = 85
ROWS = 400
NAME_BYTES = 240
REPORTS_PER_DAY = 110
DAY_BYTES = REPORTS_PER_DAY * ROWS * 2 * NAME_BYTES
# The leader purges its log at 128 MB, so a follower that misses this many days needs a snapshot.
MISSED_DAYS = 7
CATCH_UP_SECONDS = 240


class Site:
    def __init__(self, cluster: Cluster[Member], disks: dict[str, Disk], mains: Mains) -> None:
        self.cluster = cluster
        self.disks = disks
        self.mains = mains

    def name(self) -> str:
        """Returns a name that the journal cannot compress."""
        return base64.urlsafe_b64encode(self.mains.rng.randbytes(NAME_BYTES * 3 // 4)).decode()

    def write_day(self) -> None:
        node = self.cluster.leader_first()[0]
        rows = [{"bytes": 1, "source": self.name(), "host": self.name()} for _ in range(ROWS)]
        for _ in range(REPORTS_PER_DAY):
            wait_until("a report is accepted", lambda: node.write(rows) == 200)

        def day() -> object:
            return node.request("GET", "cluster?consistency=stale").json()["day"]

        today = day()
        assert node.clock
        node.clock.set(node.clock.now() + timedelta(days=1))
        wait_until("the next day begins", lambda: day() != today)

    def fill(self, member: Member) -> None:
        """Resizes another file so that the disk is `FULL_PERCENT` full."""
        path = self.disks[member.name].path
        with open(path / "other", "ab") as file:
            usage = shutil.disk_usage(path)
            surplus = usage.free - usage.total * (100 - FULL_PERCENT) // 100
            if surplus > 0:
                os.posix_fallocate(file.fileno(), file.tell(), surplus)
            else:
                file.truncate(file.tell() + surplus)
            os.fsync(file.fileno())

    def upgrade(self) -> None:
        for member in self.cluster.members:
            self.fill(member)
            expect_equal(member.stop(), 0, "the old version's exit code")
            member.binary = self.mains.binary
            member.start()

        first = self.cluster.members[0]
        finalize = ("cluster", "upgrade", "--finalize", "--yes")
        wait_until("the upgrade is finalized", lambda: first.command(*finalize, check=False).returncode == 0)

    def miss_days(self) -> tuple[Member, int]:
        """Returns a follower that is down, and a usage record that it has missed."""
        leader, *_, follower = self.cluster.leader_first()
        follower.stop()
        self.fill(follower)

        missed = leader.request("GET", "cluster").json()["applied_seq"] + REPORTS_PER_DAY // 2
        for _ in range(MISSED_DAYS):
            self.write_day()
        return follower, missed

    def cut_power(self, follower: Member, while_installing: bool) -> None:
        known_log = follower.log.stat().st_size
        received = follower.data / "snapshots/received"
        started = time.time()
        follower.spawn()

        def has_reached_the_step() -> bool:
            if b"installing a snapshot" in follower.log.read_bytes()[known_log:]:
                return True
            with contextlib.suppress(FileNotFoundError):
                return not while_installing and any(file.stat().st_mtime > started for file in received.glob("*/*.sst"))
            return False

        wait_until("the transfer is under way", has_reached_the_step, CATCH_UP_SECONDS)
        assert follower.daemon
        self.mains.cut([follower.daemon], [self.disks[follower.name]])
        run(follower.binary, "journal", "verify", "--data-dir", follower.data)

    def catch_up(self, follower: Member) -> None:
        follower.start(CATCH_UP_SECONDS)
        lines = request(follower.metrics, "GET", "/metrics").text.splitlines()
        received = sum(float(line.split()[-1]) for line in lines if line.startswith("quartermaster_raft_peer_received_bytes"))
        missed = MISSED_DAYS * DAY_BYTES
        expect(received < 2 * missed, f"{follower.name} received {received / MB:.0f} MB for {missed // MB} MB missed", show=True)

        follower.stop()
        run(follower.binary, "journal", "verify", "--data-dir", follower.data)
        follower.start()
        self.cluster.command("journal", "verify")
        totals = [member.request("GET", "usage/days?by=slave").json()["days"] for member in self.cluster.members]
        expect(totals[0] and totals.count(totals[0]) == len(totals), "all nodes report the same usage", show=True)

    def run(self) -> None:
        self.cluster.install_licenses(LARGE_LICENSE)
        for _ in range(MISSED_DAYS + 3):
            self.write_day()
        self.upgrade()
        say(f"upgraded on disks that are {FULL_PERCENT}% full")

        follower, _ = self.miss_days()
        for _ in range(3):
            self.cut_power(follower, while_installing=False)
        self.catch_up(follower)

        self.cluster.command("settings", "set", "--retention-days", MISSED_DAYS - 2, "--yes")
        follower, missed = self.miss_days()

        def has_dropped(node: Member) -> bool:
            return node.request("GET", f"journal/{missed}").status in (404, 410)

        wait_until("a missed day is dropped", lambda: all(map(has_dropped, self.cluster.running())), CATCH_UP_SECONDS)
        self.cut_power(follower, while_installing=True)
        self.catch_up(follower)


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/soak catch-up", description=__doc__)
    parser.add_argument("--old", type=Path, required=True, help="the binary to upgrade from (default: the latest release)")
    parser.add_argument("--seed", type=int, default=1, help="seed of the data and the power cuts (default: 1)")
    arguments = parser.parse_args()

    with temp_dir() as home, contextlib.ExitStack() as cleanup:
        disks = {}
        for number, kind in enumerate(KINDS, start=1):
            disks[f"n{number}"] = cleanup.enter_context(contextlib.closing(Disk(home / f"n{number}", kind)))

        mains = Mains(current_binary(), home, random.Random(arguments.seed))
        clock = Clock(home / "clock", datetime.now(UTC).replace(hour=12))
        with start_cluster(home, binary=arguments.old.resolve(), clock=clock, tls=True) as cluster:
            Site(cluster, disks, mains).run()
    say(f"the follower caught up after each of {mains.cuts} power cuts")


if __name__ == "__main__":
    run_main(main)
