"""Runs real nodes on slow, cut and throttled links, on slow and hanging disks, and with dead name servers.

Each case checks that /readyz and `status` agree within 5 s with what a write gets, and that the cluster heals.
"""

import argparse
import contextlib
import json
import os
import secrets
import sys
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import NamedTuple

from testkit.checks import Pending, Problem, say, skip, wait_until
from testkit.legacy import local
from testkit.node import current_binary
from testkit.process import compile_library, run
from testkit.tool import run_main, temp_dir

from measure.faults import HANGS, FaultyCluster, FaultyMember
from measure.names import NamedCluster, SlowlyNamedCluster

AGREES_SECONDS = 5.0
SERVES_SECONDS = 4.0
# Extra time allowed on slow links or disks, in round trips and syncs.
SLOW_ROUNDS = 16
# Extra time allowed for detecting a hung disk.
HANG_NOTICED_SECONDS = 2.0
# What does not happen within this time counts as never.
NEVER_SECONDS = 30.0
AT_ONCE_SECONDS = 1.0
BACKLOG_BYTES = 4_000_000
THROTTLED_BITS_PER_SECOND = 1_000_000
WRITERS_PER_NODE = 6
KILLS = 20
FORWARDED_WRITES = 160
POLL_SECONDS = 0.1
UNHEALTHY = 5
# How long a node takes to start, and to find its peers.
RESTART_SECONDS = 6.0
# How long the system's resolver waits for a dead name server.
RESOLVER_SECONDS = 5.0


class Health(NamedTuple):
    """The state that /readyz and `status` report for a node."""

    is_ready: bool
    has_quorum: bool
    exit_code: int

    @staticmethod
    def of(member: FaultyMember) -> "Health":
        is_ready, status = member.is_ready(), member.command("status", "-o", "json", "--timeout", "3s", check=False)
        cluster = json.loads(status.stdout)["cluster"] if status.stdout else {}
        return Health(is_ready, cluster.get("leader") is not None and cluster.get("quorum_lost_ms") is None, status.returncode)


class Trial:
    """Runs one case on its own cluster. It continues after a failed check, so that all failures are shown."""

    def __init__(self, cluster: FaultyCluster) -> None:
        self.cluster = cluster
        self.misses: list[str] = []
        self.since = time.monotonic()

    def record(self, holds: bool, what: str) -> None:
        print(f"    {'ok  ' if holds else 'MISS'} {what}", flush=True)
        if not holds:
            self.misses.append(what)

    def begin(self, what: str) -> None:
        """Marks the moment of a change; times count from it."""
        print(f"  {what}", flush=True)
        self.since = time.monotonic()

    def elapsed(self) -> float:
        return time.monotonic() - self.since

    def serve(self, members: Sequence[FaultyMember], seconds: float = SERVES_SECONDS) -> None:
        """Each of these nodes must take a write in time."""

        def takes_write(member: FaultyMember) -> bool:
            while self.elapsed() < NEVER_SECONDS:
                if member.is_ready() and member.write() == 200:
                    return True
                time.sleep(POLL_SECONDS)
            return False

        with ThreadPoolExecutor(len(members)) as pool:
            do_all = all(list(pool.map(takes_write, members)))
        names, took = ", ".join(member.name for member in members), self.elapsed()
        self.record(do_all and took <= seconds, f"{names}: {'' if do_all else 'no '}writes after {took:.1f} s, of {seconds:.1f}")

    def agree(self, healthy: bool | None = None, writes: bool | None = None) -> None:
        """Waits, without a write, until the change is 5 s old. Then compares each node's health with the result of a write.

        `status` must not say healthy while any node takes no write. Beyond that, a case may say what it expects.
        """
        members, changed = self.cluster.running(), dict[str, float]()
        was = [member.is_ready() for member in members]
        while self.elapsed() < AGREES_SECONDS:
            time.sleep(POLL_SECONDS)
            now = [member.is_ready() for member in members]
            changed |= {member.name: self.elapsed() for member, a, b in zip(members, was, now, strict=True) if a != b}
            was = now
        with ThreadPoolExecutor(len(members)) as pool:
            before, responses, after = (
                list(pool.map(Health.of, members)),
                list(pool.map(FaultyMember.write, members)),
                list(pool.map(Health.of, members)),
            )
        if any(response != 200 for response in responses):
            healthy = False
        for member, first, response, last in zip(members, before, responses, after, strict=True):
            is_taken = response == 200
            # A node may recover while the write waits. What is wrong must have been said before it.
            health = last if is_taken and not (first.is_ready and first.has_quorum) else first
            fits = health.is_ready == health.has_quorum == is_taken and writes in (None, is_taken)
            fits &= healthy is None or health.exit_code == (0 if healthy else UNHEALTHY)
            when = f" from {changed[member.name]:.1f} s" if member.name in changed else ""
            ready, quorum = "ready" if health.is_ready else "not ready", "a quorum" if health.has_quorum else "no quorum"
            self.record(
                fits, f"{member.name}: write {response}; {ready}{when}; status exits with {health.exit_code}, sees {quorum}"
            )

    def heal(self) -> None:
        self.cluster.heal()
        self.begin("healed")
        self.serve(self.cluster.members, SERVES_SECONDS + AGREES_SECONDS)
        self.begin("a quiet spell")
        self.agree(healthy=True, writes=True)
        self.record(
            self.cluster.members[0].command("journal", "verify", check=False).returncode == 0, "all nodes have the same journal"
        )


def slow(trial: Trial, round_trip_ms: int, sync_ms: int) -> None:
    trial.cluster.slow_down(round_trip_ms, sync_ms)
    trial.begin(f"a round trip of {round_trip_ms} ms, syncs of {sync_ms} ms, and no writes")
    trial.agree(healthy=True, writes=True)
    leader, *followers = trial.cluster.leader_first()
    leader.kill()
    trial.begin(f"the leader {leader.name} is killed")
    trial.serve(followers, SERVES_SECONDS + SLOW_ROUNDS * (round_trip_ms + sync_ms) / 1000)
    trial.agree(healthy=False, writes=True)


def busy_slow_disks(trial: Trial) -> None:
    """No node's writes starve while the others keep the disks busy."""
    trial.cluster.slow_down(0, 500)
    trial.begin(f"syncs of 500 ms, and {WRITERS_PER_NODE} writers at each node")

    def refused(member: FaultyMember) -> int:
        count = 0
        while trial.elapsed() < NEVER_SECONDS:
            count += member.write() != 200
            time.sleep(secrets.randbelow(500) / 1000)
        return count

    writers = trial.cluster.members * WRITERS_PER_NODE
    with ThreadPoolExecutor(len(writers)) as pool:
        count = sum(pool.map(refused, writers))
    trial.record(count == 0, f"{count} writes were not taken")


def cancelled_writes(trial: Trial) -> None:
    """The leader must not keep the places of writes whose follower has gone."""
    _leader, follower, _other = trial.cluster.leader_first()
    trial.begin(f"syncs of 500 ms, and {follower.name} is killed {KILLS} times while it forwards writes")

    def write(number: int) -> None:
        # Spread out, so that they are forwarded in many batches.
        time.sleep(number * 0.025)
        with contextlib.suppress(Problem):
            follower.write()

    for _ in range(KILLS):
        trial.cluster.slow_down(0, 500)
        with ThreadPoolExecutor(FORWARDED_WRITES) as pool:
            pool.map(write, range(FORWARDED_WRITES))
            time.sleep(FORWARDED_WRITES * 0.025)
            follower.kill()
        trial.cluster.heal()
        follower.wait_until_ready()
    trial.begin("the disks are fast again")
    trial.agree(healthy=True, writes=True)


def hanging_followers(trial: Trial) -> None:
    _leader, *followers = trial.cluster.leader_first()
    for follower in followers:
        follower.set_sync_ms(HANGS)
    trial.begin("the disks of both followers hang")
    trial.agree(writes=False)


def hanging_leader(trial: Trial) -> None:
    leader, one, other = trial.cluster.leader_first()
    leader.set_sync_ms(HANGS)
    trial.begin(f"the disk of the leader {leader.name} hangs")

    def is_replaced() -> bool:
        return one.request("GET", "cluster?consistency=stale").json().get("leader") in (one.id, other.id)

    try:
        wait_until("another node leads", is_replaced, SERVES_SECONDS + HANG_NOTICED_SECONDS)
        # Until now, the old leader took writes through the disks of the others.
        trial.begin(f"another node leads after {trial.elapsed():.1f} s")
    except Problem as problem:
        trial.record(False, str(problem))
    trial.agree(healthy=False)
    trial.record("can lose 0" in one.command("status", check=False).stdout, "status says that no node can be lost")
    other.kill()
    trial.begin(f"{other.name} is killed, too")
    trial.agree(writes=False)


def hanging_leader_cut(trial: Trial) -> None:
    leader, one, other = trial.cluster.leader_first()
    leader.set_sync_ms(HANGS)
    trial.cluster.cut([leader], [other])
    trial.begin(f"the disk of the leader {leader.name} hangs, and it does not reach {other.name}")
    trial.serve([one, other], SERVES_SECONDS + HANG_NOTICED_SECONDS)
    trial.agree(healthy=False)


def throttled(trial: Trial) -> None:
    leader, other, away = trial.cluster.leader_first()
    away.kill()
    sent = trial.cluster.links([leader], [other])
    while sum(link.carried_bytes for link in sent) < BACKLOG_BYTES:
        leader.write({"bytes": 1, "source": secrets.token_hex(100)} for _ in range(100))
    for link in trial.cluster.links([away], [leader, other]):
        link.bits_per_second = THROTTLED_BITS_PER_SECOND
    away.spawn()
    trial.begin(f"{away.name} comes back over 1 Mbit/s, {BACKLOG_BYTES / 1e6:.0f} MB of log behind")
    trial.agree()
    least = 8 * BACKLOG_BYTES / THROTTLED_BITS_PER_SECOND
    away.wait_until_ready(2 * least)
    trial.record(trial.elapsed() <= 2 * least, f"it is ready after {trial.elapsed():.1f} s; the bytes alone take {least:.0f} s")
    trial.begin("it has caught up")
    trial.agree(healthy=True, writes=True)


def leader_reaches_one(trial: Trial) -> None:
    leader, near, dead, *far = trial.cluster.leader_first()
    dead.kill()
    trial.cluster.cut([leader], far)
    trial.begin(f"{dead.name} is killed, and the leader {leader.name} of five reaches only {near.name}")
    trial.serve([near, *far])
    trial.agree(healthy=False)


def cut_off(trial: Trial) -> None:
    leader, *rest = trial.cluster.leader_first()
    trial.cluster.cut([leader], rest)
    trial.begin(f"the leader {leader.name} is cut off")
    trial.serve(rest)
    trial.agree(healthy=False)
    requests: dict[str, Callable[[], int]] = {"write": leader.write, "read": lambda: leader.request("GET", "pools").status}
    for what, request in requests.items():
        trial.begin(f"a {what} at {leader.name}")
        status = request()
        trial.record(status == 503 and trial.elapsed() <= AT_ONCE_SECONDS, f"{status} after {trial.elapsed():.2f} s")
    trial.begin(f"commands that ask {leader.name} first")
    listed = leader.command("pool", "list", "--timeout", "5s", then=rest, check=False)
    trial.record(listed.returncode == 0, f"pool list --timeout 5s exits with {listed.returncode} after {trial.elapsed():.1f} s")
    trial.record(leader.request("GET", "pools?consistency=stale").status == 200, "a stale read is answered")
    saved = leader.command("backup", "save", "--stale", trial.cluster.home / "stale.backup", check=False)
    trial.record(saved.returncode == 0, f"backup save --stale exits with {saved.returncode}")


def one_link(trial: Trial) -> None:
    leader, far, near = trial.cluster.leader_first()
    trial.cluster.cut([leader], [far])
    trial.begin(f"the leader {leader.name} does not reach {far.name}")
    trial.serve([leader, near])
    trial.agree()
    far.kill()
    trial.begin(f"{far.name} is killed")
    verified = near.command("journal", "verify", check=False)
    has_compared = leader.name in verified.stdout and near.name in verified.stdout
    said = verified.stderr.partition("\n")[0]
    trial.record(has_compared and far.name in said, f"journal verify {'compares the rest and ' * has_compared}says: {said}")


def named(trial: Trial) -> NamedCluster:
    assert isinstance(trial.cluster, NamedCluster)
    return trial.cluster


def expect_lookup_warning(trial: Trial, words: str) -> None:
    """Each node's log and `status` must name the lookup of a peer's name, while the cluster stays healthy."""
    if trial.misses:
        return
    cluster = named(trial)

    def is_said() -> bool | Pending:
        items = cluster.members[0].request("GET", "attention?consistency=stale").json().get("items", [])
        texts = [item["text"] for item in items if item["kind"] == "name_lookup" and words in item["text"]]
        logs = [member.log.read_text(encoding="utf-8") for member in cluster.named]
        return (len(texts) == len(logs) and all(words in log for log in logs)) or Pending(items)

    wait_until(f"status and all logs say `{words}`", is_said, 2 * NEVER_SECONDS)
    # The command is a new process, which needs one name server.
    cluster.servers[1].is_dead = False
    status = cluster.members[0].command("status", check=False)
    trial.record(status.returncode == 0 and "name server" in status.stdout, f"status warns, and exits with {status.returncode}")


def dns_failover(trial: Trial) -> None:
    leader, *followers = trial.cluster.leader_first()
    named(trial).servers[0].is_dead = True
    leader.kill()
    trial.begin(f"the first name server is dead, and the leader {leader.name} is killed")
    trial.serve(followers)
    leader.spawn()
    trial.begin(f"{leader.name} starts again")
    trial.serve(trial.cluster.members, RESTART_SECONDS)
    expect_lookup_warning(trial, "takes more than")


def dns_restart(trial: Trial) -> None:
    trial.begin("a quiet spell")
    trial.agree(healthy=True, writes=True)
    for server in named(trial).servers:
        server.is_dead = True
    for member in trial.cluster.members:
        member.kill()
    for member in trial.cluster.members:
        member.spawn()
    trial.begin("both name servers are dead, and all nodes start again")
    trial.serve(trial.cluster.members, RESTART_SECONDS)
    expect_lookup_warning(trial, "Temporary failure in name resolution")


def dns_moved(trial: Trial) -> None:
    cluster = named(trial)
    cluster.servers[0].is_dead = True
    for member in cluster.named:
        member.kill()
    for member in cluster.named:
        member.move_to(100 + member.id)
    for member in cluster.named:
        member.spawn()
    trial.begin("the first name server is dead, and all nodes start at new addresses")
    trial.serve(cluster.members, RESTART_SECONDS + RESOLVER_SECONDS)


def dns_forming(trial: Trial) -> None:
    trial.begin("the cluster was formed while the first name server was dead")
    trial.serve(trial.cluster.members)


def dns_clients(trial: Trial) -> None:
    cluster = named(trial)
    down, *rest = cluster.named
    local.write_secret(cluster.home / "agent.password", secrets.token_hex(16))
    user = ["--role", "reporter", "--role", "viewer", "--new-password-file", cluster.home / "agent.password"]
    trial.record(down.command("user", "create", "agent", *user, check=False).returncode == 0, "the agent has a user")
    down.kill()
    trial.begin(f"{down.name} is killed")
    trial.serve(rest)
    cluster.servers[0].is_dead = True
    trial.begin("the first name server is dead")
    listed = down.command("pool", "list", then=rest, check=False)
    trial.record(listed.returncode == 0, f"pool list exits with {listed.returncode} after {trial.elapsed():.1f} s")
    login = f'ca = "{cluster.ca}"\nuser = "agent"\npassword_file = "{cluster.home}/agent.password"\n'
    settings = cluster.home / "agent.toml"
    settings.write_text(
        f'state_dir = "{cluster.home}/agent"\naddr = ["{rest[0].api}"]\n{login}'
        f'[[source]]\nname = "other"\nkind = "splunk"\nzone = "UTC"\nurl = "{rest[1].api}"\n{login}',
        encoding="utf-8",
    )
    watched = cluster.home / "watched.log"
    for text in ("", "a line\n"):
        watched.write_text(text, encoding="utf-8")
        trial.begin(f"an agent measures {len(text)} bytes, and reads a source")
        agent = run(
            cluster.binary, "agent", "--config", settings, "--watch", watched, "--sourcetype", "log", "--once", check=False
        )
        trial.record(agent.returncode == 0, f"it exits with {agent.returncode} after {trial.elapsed():.1f} s")
    states = [source["state"] for source in rest[0].request("GET", "sources").json()["items"]]
    # The source is this cluster, which has no license. One that could not be read would be `failing`.
    trial.record(states == ["unlicensed"], f"the cluster knows sources that are {states}")
    slaves = [slave["used_bytes"] for slave in rest[0].request("GET", "slaves").json()["items"]]
    trial.record(len("a line\n") in slaves, f"its slaves have used {slaves} bytes")


CASES: dict[str, tuple[int, Callable[[Trial], None]]] = {
    "distance-70": (3, partial(slow, round_trip_ms=70, sync_ms=0)),
    "distance-300": (3, partial(slow, round_trip_ms=300, sync_ms=0)),
    "syncs-60": (3, partial(slow, round_trip_ms=0, sync_ms=60)),
    "syncs-500": (3, partial(slow, round_trip_ms=0, sync_ms=500)),
    "syncs-busy": (3, busy_slow_disks),
    "distance-and-syncs": (3, partial(slow, round_trip_ms=300, sync_ms=500)),
    "cancelled-writes": (3, cancelled_writes),
    "hanging-followers": (3, hanging_followers),
    "hanging-leader": (3, hanging_leader),
    "hanging-leader-cut": (3, hanging_leader_cut),
    "throttled": (3, throttled),
    "reaches-one": (5, leader_reaches_one),
    "cut-off": (3, cut_off),
    "one-link": (3, one_link),
    "dns-failover": (3, dns_failover),
    "dns-restart": (3, dns_restart),
    "dns-moved": (3, dns_moved),
    "dns-forming": (3, dns_forming),
    "dns-clients": (3, dns_clients),
}


def passes(name: str, binary: Path, shim: Path, home: Path) -> bool:
    say(name)
    if name.startswith("dns-") and (os.geteuid() != 0 or run("unshare", "--mount", "true", check=False).returncode != 0):
        skip("root", f"the network case {name} needs root, for port 53 and mount namespaces")
        return True

    size, case = CASES[name]
    kind = SlowlyNamedCluster if name == "dns-forming" else NamedCluster if name.startswith("dns-") else FaultyCluster
    trial = Trial(kind(binary, shim, home))
    try:
        trial.cluster.form(size)
        case(trial)
        trial.heal()
    except Problem as problem:
        trial.record(False, str(problem))
    finally:
        trial.cluster.close()
    return not trial.misses


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/soak network", description=__doc__)
    parser.add_argument("--case", action="append", choices=CASES, help="run only this case; may be given several times")
    parser.add_argument("--keep", type=Path, metavar="DIR", help="a new directory that keeps the nodes' data and logs")
    arguments, binary = parser.parse_args(), current_binary()
    with temp_dir() as folder:
        home = arguments.keep or folder
        home.mkdir(exist_ok=not arguments.keep)
        shim = compile_library(Path(__file__).with_name("faults.c"), folder)
        failed = [name for name in arguments.case or CASES if not passes(name, binary, shim, home / name)]
    if failed:
        sys.exit(f"failed: {', '.join(failed)}")
    say("every node told the truth, and every cluster healed")


if __name__ == "__main__":
    run_main(main)
