"""scripts/soak upgrade: a cluster of a released build becomes one of this build, node by node, under load.

Three voters, and clients that report all the time through all of them and try again until each report is counted. After each
step every node must have counted exactly what was acknowledged, and all must agree on the journal. Nodes go back to the released
build while they can. While both builds run, each hands leadership to the other and is elected with the other's vote. Then the
upgrade is finalized while a node is killed, and the released build must refuse to start.

Each release is upgraded directly; since 0.3 also a cluster that has formed from prepared files.

Without --old, scripts/soak uses the binaries in the directory QM_RELEASES, and builds those that are missing.
"""

import argparse
import random
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

from testkit import ROOT
from testkit.checks import Problem, expect, say, wait_until
from testkit.legacy import local, script
from testkit.node import current_binary, is_at_least, version
from testkit.process import Daemon, run
from testkit.tool import clean_own_environment, run_main

from released import prepared

demo, usage = script("demo"), script("usage")

CLIENTS = 4
LOAD_SECONDS = 1.0
"""Load before and after whatever happens in a step."""
AIM_SECONDS = 1.0
"""What a client that tries again should wait at most."""
HAND_OVER_TRIES = 3
"""On a busy machine, an election may get in between."""
FINALIZE_SECONDS = 90.0
REFUSE_SECONDS = 30.0
REFUSALS = ("needs_a_quartermaster_that_knows_rules", "install the newer build")
"""What version 0.1 and later ones say about a directory with newer rules."""
VICTIMS = ("follower", "leader")
FORMED_BY = {"both": (False, True), "tickets": (False,), "prepared": (True,)}
"""For each choice of --formed-by, whether its clusters form from prepared files."""

Node = dict[str, Any]


class Clients:
    """Clients that report without pause through all nodes while a step lasts, and remember the longest wait."""

    def __init__(self, cluster: dict[str, Any], fleet: Any) -> None:
        self.cluster, self.fleet = cluster, fleet
        self.reporters = [usage.Reporter(cluster, first=index, timeout=1.5) for index in range(CLIENTS)]
        self.waits: list[tuple[float, str]] = []

    def during(self, what: str, act: Callable[[], None]) -> None:
        """Reports while something happens; afterwards every node must have counted what was acknowledged."""
        stop, problems = threading.Event(), list[Exception]()
        for index, reporter in enumerate(self.reporters):
            reporter.turn, reporter.apis = index, [None] * len(reporter.apis)
        threads = demo.load(self.cluster, self.fleet, stop, self.reporters, problems)
        try:
            time.sleep(LOAD_SECONDS)
            for reporter in self.reporters:
                reporter.longest_gap = 0.0
            act()
            time.sleep(LOAD_SECONDS)
        finally:
            stop.set()
            for thread in threads:
                thread.join(timeout=90)
        if problems:
            raise problems[0]
        self.waits.append((max(reporter.longest_gap for reporter in self.reporters), what))
        demo.check(self.cluster, self.fleet, f"{what}, longest wait {self.waits[-1][0]:.2f} s")

    def told(self) -> str:
        counted = sum(reporter.acknowledged for reporter in self.reporters)
        again = sum(reporter.duplicates for reporter in self.reporters)
        return f"reports acknowledged: {counted}, sent again and counted once: {again}, lost or doubled: 0"


class Upgrade:
    """One cluster on its way from the old build to the new one."""

    def __init__(self, folder: Path, old: Path, new: Path, is_prepared: bool) -> None:
        self.old, self.new = old, new
        self.builder = local.Builder(folder, 3, False, str(old), name="upgrade", zone=demo.quiet_zone())
        self.cluster: dict[str, Any] = prepared.up(self.builder) if is_prepared else self.builder.up()
        self.nodes: list[Node] = self.cluster["nodes"]
        fleet = usage.Fleet(usage.measured_files(ROOT))
        demo.make_pools(self.cluster, fleet)
        self.clients = Clients(self.cluster, fleet)

    def replace(self, node: Node, binary: Path) -> None:
        """Stops a node and starts it with a binary."""
        local.stop_all([node])
        node["start"][0] = str(binary)
        local.wait_ready(node, local.start(node))

    def step(self, node: Node, binary: Path) -> None:
        role = "the leader" if demo.leader_of(self.cluster) is node else "a follower"
        build = "the new build" if binary == self.new else "the old build"
        self.clients.during(f"{node['name']}, {role}, runs {build}", lambda: self.replace(node, binary))

    def command(self, *words: str) -> subprocess.CompletedProcess[str]:
        """Runs a command of the new build as the administrator."""
        return run(self.new, *words, *self.builder.client(), check=False)

    def named(self, node: Node) -> str:
        return f"{node['name']} ({'new' if node['start'][0] == str(self.new) else 'old'})"

    def kill(self, node: Node) -> None:
        for pid in local.processes(node):
            local.send(pid, signal.SIGKILL)
        local.reap()

    def leadership(self, node: Node) -> tuple[int | None, int]:
        """The leader's id and the term, as a node knows them."""
        api = self.builder.api(node)
        cluster = api.get("cluster")
        api.close()
        return cluster["leader"], cluster["term"]

    def transfer(self, node: Node) -> None:
        result = self.command("cluster", "transfer", str(node["id"]))
        if result.returncode or self.leadership(node)[0] != node["id"]:
            raise Problem(f"{self.named(node)} does not take over: {result.stdout}{result.stderr}")

    def hand_over(self, leader: Node, successor: Node) -> None:
        """A hand-over takes one term. It would take more if a message were lost and an election followed."""
        for _ in range(HAND_OVER_TRIES):
            self.transfer(leader)
            _, term = self.leadership(leader)
            self.transfer(successor)
            if self.leadership(successor) == (successor["id"], term + 1):
                return
        raise Problem(f"each hand-over from {self.named(leader)} to {self.named(successor)} took several terms")

    def elect(self, winner: Node, voter: Node) -> None:
        """The leader dies. Only `winner` has its last entries, and it needs the pre-vote and the vote of `voter`."""
        leader = next(node for node in self.nodes if node is not winner and node is not voter)
        self.transfer(leader)
        self.kill(voter)
        self.leadership(winner)  # its login is a write
        self.kill(leader)
        local.wait_ready(voter, local.start(voter))
        if (elected := self.leadership(winner)[0]) != winner["id"]:
            raise Problem(f"node {elected} leads, not {self.named(winner)}")
        local.wait_ready(leader, local.start(leader))

    def change_leaders(self, new: Node, old: Node) -> None:
        """Hand-overs and elections between a node of each build, in both directions."""
        for one, other in ((new, old), (old, new)):
            first, second = self.named(one), self.named(other)
            self.clients.during(f"{first} hands over to {second}", partial(self.hand_over, one, other))
            self.clients.during(f"two nodes die, and {second} elects {first}", partial(self.elect, one, other))

    def roll(self, before_last: Callable[[], None]) -> None:
        """Every node gets the new build; after each but the last it goes back once."""
        self.clients.during("all run the old build", lambda: None)
        for node in self.nodes[:-1]:
            self.step(node, self.new)
            self.step(node, self.old)
            self.step(node, self.new)
            self.change_leaders(node, self.nodes[-1])
        before_last()
        self.step(self.nodes[-1], self.new)

    def too_early(self) -> None:
        """With one node on the old build, finalizing is refused, and says which."""
        listed = self.command("cluster", "upgrade")
        missing = [node["name"] for node in self.nodes if node["name"] not in listed.stdout]
        if listed.returncode or missing:
            raise Problem(f"cluster upgrade ended with {listed.returncode} and does not list {missing}: {listed.stderr}")
        for member in self.members()[:-1]:
            if not member.get("version") or not member.get("newest_rules"):
                raise Problem(f"a member's version or newest rules are not told: {member}")
        result = self.command("cluster", "upgrade", "--finalize", "--yes")
        last = self.nodes[-1]["name"]
        if result.returncode == 0 or last not in result.stdout + result.stderr:
            raise Problem(
                f"finalizing with {last} on the old build ended with {result.returncode}: {result.stdout}{result.stderr}"
            )
        say(f"finalizing too early is refused: {result.stderr.strip()}")

    def members(self) -> list[dict[str, Any]]:
        """The cluster's members as a node of the new build sees them."""
        api = self.builder.api(self.nodes[0])
        members = sorted(api.get("cluster")["members"], key=lambda member: str(member["name"]))
        api.close()
        return members

    def finalize(self, victim: str) -> None:
        """Finalizes while a node is killed and comes back, again and again until it succeeds."""
        leader = demo.leader_of(self.cluster)
        killed = leader if victim == "leader" else next(node for node in self.nodes if node is not leader)
        command = [self.new, "cluster", "upgrade", "--finalize", "--yes", *self.builder.client()]
        first = Daemon(*command, log=self.builder.folder / "finalize.log")
        time.sleep(random.uniform(0, 0.1))
        for pid in local.processes(killed):
            local.send(pid, signal.SIGKILL)
        first.process.wait(FINALIZE_SECONDS)
        local.reap()
        process = local.start(killed)
        wait_until("the upgrade is finalized", lambda: run(*command), FINALIZE_SECONDS, interval=0.5, ignore=(Problem,))
        local.wait_ready(killed, process)
        who = f"{killed['name']}, {'the' if victim == 'leader' else 'a'} {victim},"
        say(f"finalized while {who} was killed and came back")

    def rules(self) -> set[int]:
        """The rules that decide, by each node's own word."""
        found = set()
        for node in self.nodes:
            api = self.builder.api(node)
            found.add(int(api.get("cluster")["rules"]))
            api.close()
        return found

    def refuse(self, node: Node) -> None:
        """The old build must not start on a node's directory any more, and must say why; then the new one serves again."""
        local.stop_all([node])
        told = Path(node["log_file"]).stat().st_size
        node["start"][0] = str(self.old)
        process = local.start(node)
        try:
            code = process.wait(REFUSE_SECONDS)
        except subprocess.TimeoutExpired:
            raise Problem(f"the old build still runs on {node['name']}'s directory") from None
        words = Path(node["log_file"]).read_bytes()[told:].decode(errors="replace")
        if code == 0 or not any(refusal in words for refusal in REFUSALS):
            raise Problem(f"the old build ended with {code} and does not say why: {words}")
        say(f"the old build refuses {node['name']}'s directory: {words.strip().splitlines()[-1]}")
        node["start"][0] = str(self.new)
        local.wait_ready(node, local.start(node))

    def verify(self) -> None:
        """The journal, by comparing nodes and by computing it again from each directory."""
        checked = [self.command("journal", "verify")]
        local.stop_all(self.nodes)
        checked += [run(self.new, "journal", "verify", "--data-dir", node["data_dir"], check=False) for node in self.nodes]
        wrong = [result.stderr for result in checked if result.returncode]
        if wrong:
            raise Problem(f"journal verify: {wrong}")

    def run(self, finalize: bool, victim: str) -> None:
        self.roll(self.too_early if finalize else lambda: None)
        if finalize:
            before = self.rules()
            self.clients.during("finalized", lambda: self.finalize(victim))
            after, newest = self.rules(), self.members()[0]["newest_rules"]
            if len(before) != 1 or after != {newest} or newest <= max(before):
                raise Problem(f"rules {before} decided before finalizing, {after} decide now")
            say(f"rules {max(before)} became rules {newest}")
            self.clients.during("the old build was refused", lambda: self.refuse(self.nodes[1]))
        self.verify()


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="scripts/soak upgrade", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--old", type=Path, nargs="+", action="extend", required=True, help="the released builds")
    parser.add_argument("--no-finalize", action="store_true", help="only replace nodes: all of it can be taken back")
    parser.add_argument("--formed-by", choices=FORMED_BY, default="both", help="how the released clusters form")
    parser.add_argument("--victim", choices=VICTIMS, help="the node to kill while finalizing (default: one run for each)")
    return parser.parse_args()


def campaign(options: argparse.Namespace, old: Path, victim: str, is_prepared: bool) -> None:
    """One cluster, from its beginning to its end."""
    folder = Path(tempfile.mkdtemp(prefix="quartermaster-upgrade-"))
    upgrade = None
    try:
        upgrade = Upgrade(folder, old, current_binary(), is_prepared)
        upgrade.run(not options.no_finalize, victim)
        print(upgrade.clients.told())
        for wait, what in upgrade.clients.waits:
            print(f"{wait:5.2f} s {'    ' if wait <= AIM_SECONDS else 'LONG'} {what}")
    except BaseException:
        for node in upgrade.nodes if upgrade else []:
            print(f"--- {node['name']}\n{local.last_words(node, 8)}", file=sys.stderr)
        raise
    finally:
        if upgrade:
            local.stop_all(upgrade.nodes)
        shutil.rmtree(folder, ignore_errors=True)


def main() -> None:
    options = arguments()
    clean_own_environment()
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
