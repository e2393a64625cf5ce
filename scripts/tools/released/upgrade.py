"""Upgrades a cluster from a released build to this one, node by node and under load.

Clients report continuously through all three voters, and retry until each report is counted. After each step, every node must
have counted exactly what was acknowledged, and all must agree on the journal. Nodes are also rolled back while that is possible.
While both builds run, each transfers leadership to the other and is elected with the other's vote. Then the upgrade is finalized
while a node is killed, and the released build must refuse to start. Since 0.6, its `backup save` must still keep a backup,
and its `report verify` must accept a true-up report.

Each release is upgraded directly. Since 0.3, so is a cluster that has formed from prepared files. As soon as the cluster has
rules 9, every step also uses gates, adjustments, bound seats and the other writes of those rules. Rules 10 add backlogs and
short leases, rules 11 a fair queue with limits, and notices, and rules 12 levels, unused seats and repeated revocations.
Rules 13 add replaced renewals, and borrowed seats that end early. Under rules 14, those stay borrowed, and slaves with
and without levels send duplicates. Rules 15 add accepted expiries, and rules 16 corrections of slaves.
Since 0.5, each build also catches up from an incremental snapshot of the other.

With --brief, only the first node is rolled back, and the leader is killed once while both builds run. That leaves out the
transfers, the chosen elections and the snapshots, and so every check that depends on the machine's speed.

Without --old, scripts/soak uses the binaries in the directory QM_RELEASES, and builds those that are missing.
"""

import argparse
import json
import random
import re
import subprocess
import threading
import time
from collections.abc import Callable
from contextlib import closing
from functools import partial
from pathlib import Path
from typing import Any

from testkit import ROOT
from testkit.checks import Problem, expect, expect_equal, say, wait_until
from testkit.client import PASSWORD
from testkit.cluster import LARGE_LICENSE, Cluster, Member
from testkit.legacy import local, script
from testkit.node import current_binary, is_at_least, version
from testkit.process import Daemon, run
from testkit.tool import run_main, temp_dir
from testkit.web import request

from released.workload import Workload

demo, usage = script("demo"), script("usage")

CLIENTS = 4
LOAD_SECONDS = 1.0
"""How long the clients report before and after the action of each step."""
AIM_SECONDS = 1.0
"""A step is marked as long if a retrying client has to wait longer than this."""
HAND_OVER_TRIES = 3
"""On a busy machine, an election can interrupt a transfer of leadership."""
FINALIZE_SECONDS = 90.0
REFUSE_SECONDS = 30.0
VICTIMS = ("follower", "leader")
FORMED_BY = {"both": (False, True), "tickets": (False,), "prepared": (True,)}
"""For each choice of --formed-by, whether its clusters form from prepared files."""
LARGE_ROWS = [{"bytes": 1, "source": f"/{number:0240}", "host": f"{number:0240}"} for number in range(400)]
CATCH_UP_SECONDS = 240.0
ADMIN = {"username": "admin", "password": PASSWORD}


def describe(cluster: Cluster[Member]) -> dict[str, Any]:
    """Returns the cluster in the format that the load generator in scripts/py expects."""
    nodes = [{"name": node.name, "api": node.api, "metrics": node.metrics, "log_file": node.log} for node in cluster.members]
    return {"nodes": nodes, "admin": ADMIN, "ca_file": cluster.ca}


def cluster_view(node: Member) -> Any:
    """Logs in, which is a write, and returns the node's view of the cluster."""
    with closing(local.login(node.api, node.ca, ADMIN)) as api:
        return api.get("cluster")


def raft_index(node: Member, name: str) -> float:
    found = re.search(rf"(?m)^quartermaster_raft_{name}_index\S* (\S+)", request(node.metrics, "GET", "/metrics").text)
    return float(found[1]) if found else 0


def restart(node: Member, binary: Path) -> None:
    node.stop()
    node.binary = binary
    node.start()


class Clients:
    """Clients that report without pause through all nodes while a step lasts, and remember the longest wait."""

    def __init__(self, cluster: Cluster[Member]) -> None:
        self.cluster = describe(cluster)
        self.fleet = usage.Fleet(usage.measured_files(ROOT))
        demo.make_pools(self.cluster, self.fleet)

        self.reporters = [usage.Reporter(self.cluster, first=index, timeout=1.5) for index in range(CLIENTS)]
        self.waits: list[tuple[float, str]] = []
        self.workload = Workload(cluster) if is_at_least(cluster.binary, (0, 5)) else None

    def during(self, description: str, action: Callable[[], None]) -> None:
        """Runs an action under load, and then checks that every node has counted exactly the acknowledged usage."""
        stop, problems = threading.Event(), list[Exception]()
        for index, reporter in enumerate(self.reporters):
            reporter.turn, reporter.apis = index, [None] * len(reporter.apis)
        threads = demo.load(self.cluster, self.fleet, stop, self.reporters, problems)
        try:
            if self.workload:
                self.workload.run_round()
            time.sleep(LOAD_SECONDS)
            for reporter in self.reporters:
                reporter.longest_gap = 0.0
            action()
            time.sleep(LOAD_SECONDS)
        finally:
            stop.set()
            for thread in threads:
                thread.join(timeout=90)

        if problems:
            raise problems[0]
        self.waits.append((max(reporter.longest_gap for reporter in self.reporters), description))
        demo.check(self.cluster, self.fleet, f"{description}, longest wait {self.waits[-1][0]:.2f} s")

    def summary(self) -> str:
        counted = sum(reporter.acknowledged for reporter in self.reporters)
        again = sum(reporter.duplicates for reporter in self.reporters)
        return f"reports acknowledged: {counted}, sent again and counted once: {again}, lost or doubled: 0"


class Upgrade:
    """The upgrade of one cluster from the old build to the new one."""

    def __init__(self, cluster: Cluster[Member], new: Path) -> None:
        self.cluster = cluster
        self.nodes = cluster.members
        self.old = cluster.binary
        self.new = new
        self.clients = Clients(cluster)

        addresses = ",".join(node.api for node in self.nodes)
        self.login_flags = ["--addr", addresses, "--ca", cluster.ca, "--user", "admin", "--password-file", cluster.password_file]

    def step(self, node: Member, binary: Path) -> None:
        role = "the leader" if self.cluster.leader_first()[0] is node else "a follower"
        build = "the new build" if binary == self.new else "the old build"
        self.clients.during(f"{node.name}, {role}, runs {build}", lambda: restart(node, binary))

    def command(self, *words: str) -> subprocess.CompletedProcess[str]:
        """Runs a command of the new build as the administrator."""
        return run(self.new, *words, *self.login_flags, check=False)

    def named(self, node: Member) -> str:
        return f"{node.name} ({'new' if node.binary == self.new else 'old'})"

    def leadership(self, node: Member) -> tuple[int | None, int]:
        """Returns the leader's id and the term, as a node knows them."""
        view = cluster_view(node)
        return view["leader"], view["term"]

    def transfer(self, node: Member) -> None:
        result = self.command("cluster", "transfer", str(node.id))
        if result.returncode or self.leadership(node)[0] != node.id:
            raise Problem(f"{self.named(node)} does not take over: {result.stdout}{result.stderr}")

    def hand_over(self, leader: Member, successor: Member) -> None:
        """Checks that a transfer takes one term. It would take more if a message were lost and an election followed."""
        for _ in range(HAND_OVER_TRIES):
            self.transfer(leader)
            _, term = self.leadership(leader)
            self.transfer(successor)
            if self.leadership(successor) == (successor.id, term + 1):
                return
        raise Problem(f"each hand-over from {self.named(leader)} to {self.named(successor)} took several terms")

    def elect(self, winner: Member, voter: Member) -> None:
        """Kills the leader while only `winner` has its last entries, so `winner` needs the pre-vote and vote of `voter`."""
        leader = next(node for node in self.nodes if node is not winner and node is not voter)
        self.transfer(leader)
        voter.kill()
        self.leadership(winner)  # This logs in, which is a write that `voter` misses.
        leader.kill()
        voter.start()
        if (elected := self.leadership(winner)[0]) != winner.id:
            raise Problem(f"node {elected} leads, not {self.named(winner)}")
        leader.start()

    def change_leaders(self, new: Member, old: Member) -> None:
        """Checks transfers and elections between a node of each build, in both directions."""
        for one, other in ((new, old), (old, new)):
            first, second = self.named(one), self.named(other)
            self.clients.during(f"{first} hands over to {second}", partial(self.hand_over, one, other))
            self.clients.during(f"two nodes die, and {second} elects {first}", partial(self.elect, one, other))

    def catch_up(self, follower: Member, leader: Member) -> None:
        """Keeps a follower down until the leader has purged the entries that it needs."""
        self.transfer(leader)
        follower.stop()
        known_log = follower.log.stat().st_size
        last_received = raft_index(leader, "last_log")

        def write_until_purged() -> bool:
            for _ in range(20):
                # This slave is in a pool of the workload, so it does not affect the clients' totals.
                report = {"slave": "lenient@relay", "sequence": next(self.cluster.sequences), "rows": LARGE_ROWS}
                leader.request("POST", "usage", report)
            return raft_index(leader, "purged") > last_received

        wait_until("the leader purges its log", write_until_purged, CATCH_UP_SECONDS)
        self.transfer(leader)
        follower.start(CATCH_UP_SECONDS)
        is_incremental = re.search(rb"incremental\W+true", follower.log.read_bytes()[known_log:])
        expect(is_incremental, f"{follower.name} has received an incremental snapshot")
        self.clients.during(f"{self.named(follower)} has a snapshot from {self.named(leader)}", lambda: None)

    def roll(self, before_last: Callable[[], None]) -> None:
        """Upgrades one node at a time. Each node except the last is also rolled back once."""
        self.clients.during("all run the old build", lambda: None)
        for node in self.nodes[:-1]:
            self.step(node, self.new)
            self.step(node, self.old)
            self.step(node, self.new)
            self.change_leaders(node, self.nodes[-1])
        if is_at_least(self.old, (0, 5)):
            self.catch_up(self.nodes[0], self.nodes[-1])
            self.catch_up(self.nodes[-1], self.nodes[0])
        if is_at_least(self.old, (0, 9)):
            self.check_versions()
        before_last()
        self.step(self.nodes[-1], self.new)

    def roll_briefly(self, before_last: Callable[[], None]) -> None:
        first, second, last = self.nodes
        self.clients.during("all run the old build", lambda: None)
        for node, binary in ((first, self.new), (first, self.old), (first, self.new)):
            self.step(node, binary)

        leader = self.cluster.leader_first()[0]
        self.clients.during(f"the leader {self.named(leader)} is killed", partial(self.crash, leader))
        self.step(second, self.new)
        before_last()
        self.step(last, self.new)

    def crash(self, leader: Member) -> None:
        """Kills the leader, and restarts it once the others accept writes again."""
        leader.kill()
        self.leadership(self.cluster.running()[0])  # This logs in, which is a write.
        leader.start()

    def check_versions(self) -> None:
        """Checks that `status` of both builds has the version of every node, whichever build leads."""
        expected = {node.name: version(node.binary) for node in self.nodes}
        for leader in (self.nodes[0], self.nodes[-1]):
            self.transfer(leader)
            for binary in (self.old, self.new):
                status = json.loads(run(binary, "status", "-o", "json", *self.login_flags).stdout)
                found = {member["name"]: member["version"] for member in status["cluster"]["members"]}
                expect_equal(found, expected, f"the status of {version(binary)} while {self.named(leader)} leads", show=True)

    def too_early(self) -> None:
        """Checks that finalizing fails while a node runs the old build, and that the error names that node."""
        listed = self.command("cluster", "upgrade")
        missing = [node.name for node in self.nodes if node.name not in listed.stdout]
        if listed.returncode or missing:
            raise Problem(f"cluster upgrade ended with {listed.returncode} and does not list {missing}: {listed.stderr}")
        for member in self.members()[:-1]:
            if not member.get("version") or not member.get("newest_rules"):
                raise Problem(f"a member's version or newest rules are missing: {member}")

        result = self.command("cluster", "upgrade", "--finalize", "--yes")
        last = self.nodes[-1].name
        if result.returncode == 0 or last not in result.stdout + result.stderr:
            raise Problem(
                f"finalizing with {last} on the old build ended with {result.returncode}: {result.stdout}{result.stderr}"
            )
        say(f"finalizing too early is refused: {result.stderr.strip()}")

        day = cluster_view(self.nodes[0])["day"]
        correction = ["usage", "adjust", "--slave", "any*", "--day", day, "--undo", "--reason", "too early"]
        for node in (self.nodes[0], self.nodes[-1]):
            result = run(self.new, *correction, "--addr", node.api, *self.login_flags[2:], check=False)
            is_explained = result.returncode != 0 and "upgrade" in result.stderr
            expect(is_explained, f"{self.named(node)} refuses a correction, and names the upgrade: {result.stderr}")
            say(f"{self.named(node)} refuses a correction: {result.stderr.strip()}")

    def members(self) -> list[dict[str, Any]]:
        """Returns the members as a node of the new build sees them."""
        return sorted(cluster_view(self.nodes[0])["members"], key=lambda member: str(member["name"]))

    def finalize(self, victim: str) -> None:
        """Kills and restarts a node during finalization, and repeats the command until it succeeds."""
        leader, follower, _ = self.cluster.leader_first()
        killed = leader if victim == "leader" else follower
        command = [self.new, "cluster", "upgrade", "--finalize", "--yes", *self.login_flags]

        with Daemon(*command, log=self.cluster.home / "finalize.log") as first:
            time.sleep(random.uniform(0, 0.1))
            killed.kill()
            first.process.wait(FINALIZE_SECONDS)

        killed.spawn()
        wait_until("the upgrade is finalized", lambda: run(*command), FINALIZE_SECONDS, interval=0.5, ignore=(Problem,))
        killed.wait_until_ready()
        say(f"finalized while the {victim} {killed.name} was killed and restarted")

    def rules(self) -> set[int]:
        """Returns the active rules versions that the nodes report."""
        return {cluster_view(node)["rules"] for node in self.nodes}

    def refuse(self, node: Member) -> None:
        """Checks that the old build refuses a node's directory and says why, and that the new build still opens it."""
        node.stop()
        node.binary = self.old
        result = run(*node.command_line(), check=False, timeout=REFUSE_SECONDS)

        output = result.stdout + result.stderr
        refusal = "install the newer build" if is_at_least(self.old, (0, 2)) else "needs_a_quartermaster_that_knows_rules"
        if result.returncode == 0 or refusal not in output:
            raise Problem(f"the old build exited with {result.returncode} and does not say why: {output}")
        say(f"the old build refuses {node.name}'s directory: {output.strip().splitlines()[-1]}")

        restart(node, self.new)

    def save_backup(self) -> None:
        """Checks that the old build's `backup save` keeps a backup of the new rules, which the new build can load."""
        file = self.cluster.home / "finalized.backup"
        result = run(self.old, "backup", "save", file, *self.login_flags)
        expect("could not be recorded" not in result.stderr, "the cluster has recorded the backup")
        run(self.new, "backup", "verify", file, "--ca", self.cluster.ca)
        say(f"the old build keeps a backup: {result.stdout.strip()}")

    def verify_report(self) -> None:
        """Checks that the old build verifies a true-up report with a withdrawn warning."""
        file = self.cluster.home / "finalized.tar"
        run(self.new, "report", "make", "--period", "recent", "--out", file, *self.login_flags)
        result = run(self.old, "report", "verify", file, "--ca", self.cluster.ca)
        expect("was withdrawn by a correction" in result.stdout + result.stderr, "the old build shows the withdrawal")
        say("the old build verifies a report with a withdrawn warning")

    def verify(self) -> None:
        """Verifies the journal by comparing the nodes, and then by recomputing it from each directory."""
        run(self.new, "journal", "verify", *self.login_flags)
        for node in self.nodes:
            node.stop()
            run(self.new, "journal", "verify", "--data-dir", node.data)

    def run(self, finalize: bool, victim: str, is_brief: bool) -> None:
        roll = self.roll_briefly if is_brief else self.roll
        roll(self.too_early if finalize else lambda: None)
        if finalize:
            before = self.rules()
            self.clients.during("finalized", lambda: self.finalize(victim))
            after, newest = self.rules(), self.members()[0]["newest_rules"]
            if len(before) != 1 or after != {newest} or newest <= max(before):
                raise Problem(f"the rules were {before} before finalizing, and are {after} now")
            say(f"rules {max(before)} became rules {newest}")
            self.clients.workload = self.clients.workload or Workload(self.cluster)
            self.clients.during("the old build was refused", lambda: self.refuse(self.nodes[1]))
            if is_at_least(self.old, (0, 6)):
                self.save_backup()
                self.verify_report()
        self.verify()


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="scripts/soak upgrade", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--old", type=Path, nargs="+", action="extend", required=True, help="the released builds")
    parser.add_argument("--no-finalize", action="store_true", help="upgrade the nodes, but do not finalize")
    parser.add_argument("--brief", action="store_true", help="the smallest size, which `scripts/test upgrade` runs")
    parser.add_argument("--formed-by", choices=FORMED_BY, default="both", help="how the released clusters form")
    parser.add_argument("--victim", choices=VICTIMS, help="the node to kill while finalizing (default: one run for each)")
    return parser.parse_args()


def campaign(options: argparse.Namespace, old: Path, victim: str, is_prepared: bool) -> None:
    """Forms a cluster of the old build, and upgrades it."""
    with temp_dir() as home, closing(Cluster(Member, old, home, uses_tls=True)) as cluster:
        if is_prepared:
            ports = local.free_ports(3)
            cluster.prepare(*ports[:2])
            cluster.form_prepared(ports)
        else:
            cluster.form(3)
        cluster.install_licenses({**LARGE_LICENSE, "stack": "enterprise"})

        upgrade = Upgrade(cluster, current_binary())
        upgrade.run(not options.no_finalize, victim, options.brief)

    print(upgrade.clients.summary())
    for wait, description in upgrade.clients.waits:
        print(f"{wait:5.2f} s {'    ' if wait <= AIM_SECONDS else 'LONG'} {description}")


def main() -> None:
    options = arguments()
    for old in options.old:
        expect(old.is_file(), f"{old} is a file")

    victims = [options.victim] if options.victim else list(VICTIMS)
    for old in map(Path.resolve, options.old):
        for is_prepared in FORMED_BY[options.formed_by]:
            if is_prepared and not is_at_least(old, (0, 3)):
                expect(options.formed_by == "both", f"version {version(old)} supports prepared files")
                continue
            print(f"from version {version(old)}, formed by {'prepared files' if is_prepared else 'tickets'}", flush=True)
            for victim in victims[:1] if options.no_finalize else victims:
                campaign(options, old, victim, is_prepared)


if __name__ == "__main__":
    run_main(main)
