"""Upgrades clusters of released builds to this one, under load.

Clients report continuously through all nodes, and retry until each report is counted. After each step, every node must
have counted exactly what was acknowledged. The scenarios are:

  rolling      The latest release (--old) is upgraded node by node, and nodes are rolled back while that is possible. Every step
               also sends the other kinds of writes. While both builds run, each transfers leadership to the other, is elected
               with the other's vote, and catches up from the other's snapshot. Then the upgrade is finalized while a node is
               killed. The release must then refuse to start, but still save a backup and verify a true-up report.
  standby      The same with a standby, which is also upgraded and rolled back. Finalizing must wait for it.
  unfinalized  The same without one, but the release before (--older) has formed the cluster, which still has its rules.
  mixed        That older release is upgraded node by node. Upgraded nodes refuse writes until no old one is left, but can lead.
  stopped      All nodes of the first release (--oldest) start on this build, after one has fallen behind and one was killed.

With --brief, only the first node is rolled back instead of all, and the leader is killed once while both builds run. That
leaves out the transfers, the chosen elections and the snapshots, and so every check that depends on the machine's speed.

By default, scripts/soak uses the binaries in the directory QM_RELEASES, and builds those that are missing.
"""

import argparse
import itertools
import json
import random
import re
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from functools import partial
from pathlib import Path
from typing import Any

from testkit.checks import Problem, expect, expect_equal, say, wait_until
from testkit.cluster import Cluster, Member
from testkit.legacy import local
from testkit.node import current_binary, version
from testkit.process import Daemon, run
from testkit.tool import run_main, temp_dir
from testkit.web import request

from released import older
from released.load import ADMIN, Load
from released.workload import Workload

SCENARIOS = {"rolling": ["old"], "standby": ["old"], "unfinalized": ["old", "older"], "mixed": ["older"], "stopped": ["oldest"]}
"""The options that name the binaries of each scenario."""
VOTERS = 3
HAND_OVER_TRIES = 3
"""On a busy machine, an election can interrupt a transfer of leadership."""
FINALIZE_SECONDS = 90.0
REFUSE_SECONDS = 30.0
VICTIMS = ("follower", "leader")
FORMED_BY = {"both": (False, True), "tickets": (False,), "prepared": (True,)}
"""For each choice of --formed-by, whether its clusters form from prepared files."""
LARGE_ROWS = [{"bytes": 1, "source": f"/{number:0240}", "host": f"{number:0240}"} for number in range(400)]
CATCH_UP_SECONDS = 240.0


def cluster_view(node: Member) -> Any:
    """Logs in, which is a write, and returns the node's view of the cluster."""
    with closing(local.login(node.api, node.ca, ADMIN)) as api:
        return api.get("cluster")


def raft_index(node: Member, name: str) -> float:
    found = re.search(rf"(?m)^quartermaster_raft_{name}_index\S* (\S+)", request(node.metrics, "GET", "/metrics").text)
    return float(found[1]) if found else 0


def restart(node: Member, binary: Path) -> None:
    older.replace(node, binary)
    node.wait_until_ready()


class Upgrade:
    """The rolling upgrade of one cluster from the latest release to the new build."""

    def __init__(self, cluster: Cluster[Member], new: Path) -> None:
        self.cluster = cluster
        self.nodes = cluster.members[:VOTERS]
        self.standbys = cluster.members[VOTERS:]
        self.old = self.nodes[0].binary
        self.new = new
        self.load = Load(cluster)
        self.workload = Workload(cluster)

        addresses = ",".join(node.api for node in self.nodes)
        self.login_flags = ["--addr", addresses, "--ca", cluster.ca, "--user", "admin", "--password-file", cluster.password_file]

    def during(self, description: str, action: Callable[[], None]) -> None:
        """Runs a round of the workload and then an action under load. Afterwards, every node must serve."""
        with self.load.step(description, self.workload.run_round):
            action()
        self.load.check_serving()

    def step(self, node: Member, binary: Path) -> None:
        role = "the leader" if self.cluster.leader_first()[0] is node else "a follower" if node in self.nodes else "a standby"
        build = "the new build" if binary == self.new else "the old build"
        self.during(f"{node.name}, {role}, runs {build}", lambda: restart(node, binary))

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
            self.during(f"{first} hands over to {second}", partial(self.hand_over, one, other))
            self.during(f"two nodes die, and {second} elects {first}", partial(self.elect, one, other))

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
        self.during(f"{self.named(follower)} has a snapshot from {self.named(leader)}", lambda: None)

    def roll(self) -> None:
        """Upgrades all nodes one at a time, and rolls them back. Then upgrades all voters but the last again."""
        for binary in (self.new, self.old):
            for node in (*self.standbys, *self.nodes):
                self.step(node, binary)

        for node in self.nodes[:-1]:
            self.step(node, self.new)
            self.change_leaders(node, self.nodes[-1])
        self.catch_up(self.nodes[0], self.nodes[-1])
        self.catch_up(self.nodes[-1], self.nodes[0])
        self.check_versions()

    def roll_briefly(self) -> None:
        first, second, _ = self.nodes
        for binary in (self.new, self.old):
            for node in (*self.standbys, first):
                self.step(node, binary)
        self.step(first, self.new)

        leader = self.cluster.leader_first()[0]
        self.during(f"the leader {self.named(leader)} is killed", partial(self.crash, leader))
        self.step(second, self.new)

    def crash(self, leader: Member) -> None:
        """Kills the leader, and restarts it once the others accept writes again."""
        leader.kill()
        self.leadership(self.cluster.running()[0])  # This logs in, which is a write.
        leader.start()

    def check_versions(self) -> None:
        """Checks that `status` of both builds has the version of every node, whichever build leads."""
        expected = {node.name: version(node.binary) for node in self.cluster.members}
        for leader in (self.nodes[0], self.nodes[-1]):
            self.transfer(leader)
            for binary in (self.old, self.new):
                status = json.loads(run(binary, "status", "-o", "json", *self.login_flags).stdout)
                found = {member["name"]: member["version"] for member in status["cluster"]["members"]}
                expect_equal(found, expected, f"the status of {version(binary)} while {self.named(leader)} leads", show=True)

    def too_early(self, old: Member) -> None:
        """Checks that finalizing fails while a node runs the old build, and that the error names that node."""
        listed = self.command("cluster", "upgrade")
        missing = [node.name for node in self.cluster.members if node.name not in listed.stdout]
        if listed.returncode or missing:
            raise Problem(f"cluster upgrade ended with {listed.returncode} and does not list {missing}: {listed.stderr}")
        for member in self.members():
            if not member.get("version") or not member.get("newest_rules"):
                raise Problem(f"a member's version or newest rules are missing: {member}")

        result = self.command("cluster", "upgrade", "--finalize", "--yes")
        if result.returncode == 0 or old.name not in result.stdout + result.stderr:
            raise Problem(
                f"finalizing with {old.name} on the old build ended with {result.returncode}: {result.stdout}{result.stderr}"
            )
        say(f"finalizing too early is refused: {result.stderr.strip()}")

    def members(self) -> list[dict[str, Any]]:
        """Returns the members as a node of the new build sees them."""
        return sorted(cluster_view(self.nodes[0])["members"], key=lambda member: str(member["name"]))

    def finalize(self, victim: str) -> None:
        """Kills and restarts a node during finalization, and repeats the command until it succeeds."""
        leader, follower, *_ = self.cluster.leader_first()
        killed = leader if victim == "leader" else follower
        command = [self.new, "cluster", "upgrade", "--finalize", "--yes", *self.login_flags]

        with Daemon(*command, log=self.cluster.home / "finalize.log") as first:
            time.sleep(random.uniform(0, 0.1))
            killed.kill()
            first.process.wait(FINALIZE_SECONDS)

        killed.spawn()
        wait_until("the upgrade is finalized", lambda: run(*command), FINALIZE_SECONDS, interval=0.5, ignore=(Problem,))
        killed.wait_until_ready()
        records = killed.request("GET", "journal?kind=adopt_rules&actor=admin").json()["records"]
        if not records:
            raise Problem("the journal does not say who has finalized the upgrade")
        say(f"finalized while the {victim} {killed.name} was killed and restarted")

    def refuse(self, node: Member) -> None:
        """Checks that the old build refuses a node's directory and says why, and that the new build still opens it."""
        node.stop()
        node.binary = self.old
        result = run(*node.command_line(), check=False, timeout=REFUSE_SECONDS)

        output = result.stdout + result.stderr
        if result.returncode == 0 or "install the newer build" not in output:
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

    def run(self, finalize: bool, victim: str, is_brief: bool) -> None:
        self.during("all run the old build", lambda: None)
        roll = self.roll_briefly if is_brief else self.roll
        roll()
        for node in (self.nodes[-1], *self.standbys):
            if finalize:
                self.too_early(node)
            self.step(node, self.new)

        if finalize:
            newest = self.members()[0]["newest_rules"]
            expect_equal(older.rules(self.cluster), {newest - 1}, "the rules before finalizing", show=True)
            self.during("finalized", lambda: self.finalize(victim))
            expect_equal(older.rules(self.cluster), {newest}, "the rules after finalizing", show=True)

            self.during("the old build was refused", lambda: self.refuse(self.nodes[1]))
            self.save_backup()
            self.verify_report()
        self.load.finish()


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="scripts/soak upgrade", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--only", action="append", choices=SCENARIOS, help="run only this scenario; may be repeated")
    parser.add_argument("--old", type=Path, metavar="BINARY", help="the latest release")
    parser.add_argument("--older", type=Path, metavar="BINARY", help="the release before it")
    parser.add_argument("--oldest", type=Path, metavar="BINARY", help="the first release")
    parser.add_argument("--no-finalize", action="store_true", help="upgrade the nodes, but do not finalize")
    parser.add_argument("--brief", action="store_true", help="the smallest size, which `scripts/test upgrade` runs")
    parser.add_argument("--formed-by", choices=FORMED_BY, default="both", help="how the clusters of a rolling upgrade form")
    parser.add_argument("--victim", choices=VICTIMS, help="the node to kill while finalizing (default: one run for each)")
    options = parser.parse_args()

    options.only = options.only or list(SCENARIOS)
    for scenario in options.only:
        for name in SCENARIOS[scenario]:
            binary = getattr(options, name)
            if not binary or not binary.is_file():
                parser.error(f"the scenario {scenario} needs a binary as --{name}")
    return options


@contextmanager
def released_cluster(binary: Path, is_prepared: bool = False) -> Iterator[Cluster[Member]]:
    print(f"version {version(binary.resolve())}, formed by {'prepared files' if is_prepared else 'tickets'}")
    with temp_dir() as home, closing(Cluster(Member, binary.resolve(), home, uses_tls=True)) as cluster:
        if is_prepared:
            ports = local.free_ports(3)
            cluster.prepare(*ports[:2])
            cluster.form_prepared(ports)
        else:
            cluster.form(VOTERS)
        yield cluster


def main() -> None:
    options = arguments()
    new = current_binary()
    victims = [options.victim] if options.victim else list(VICTIMS)
    variants = list(itertools.product(FORMED_BY[options.formed_by], victims[:1] if options.no_finalize else victims))

    if "rolling" in options.only:
        for is_prepared, victim in variants:
            with released_cluster(options.old, is_prepared) as cluster:
                Upgrade(cluster, new).run(not options.no_finalize, victim, options.brief)

    if "standby" in options.only:
        is_prepared, victim = variants[-1]
        with released_cluster(options.old, is_prepared) as cluster:
            cluster.add_standby(local.free_ports(3))
            Upgrade(cluster, new).run(not options.no_finalize, victim, options.brief)

    if "unfinalized" in options.only:
        is_prepared, victim = variants[-1]
        with released_cluster(options.older, is_prepared) as cluster:
            older.start_all_with(cluster, options.old.resolve())
            expect_equal(older.rules(cluster), {older.OLDEST_SERVED_RULES - 1}, "the rules under the latest release", show=True)
            Upgrade(cluster, new).run(not options.no_finalize, victim, options.brief)

    if "mixed" in options.only:
        with released_cluster(options.older) as cluster:
            older.upgrade_one_by_one(cluster, new)

    if "stopped" in options.only:
        with released_cluster(options.oldest) as cluster:
            older.upgrade_at_once(cluster, new)


if __name__ == "__main__":
    run_main(main)
