"""Cuts the power of real nodes and an agent, whose files are on ext4 and xfs in loop devices. Needs root.

A cut shuts the file system down without a flush of its journal. Afterwards everything must start without a repair, and the
totals must be exact. The case `no-syncs` shows that a loss would be seen. The loss of a disk's own write cache
cannot be simulated.
"""

import argparse
import contextlib
import itertools
import json
import os
import random
import shutil
import sys
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from pathlib import Path

from testkit.checks import TIMEOUT_SECONDS, Pending, Problem, say, wait_until
from testkit.cluster import PREPARED_HOSTS
from testkit.legacy import local
from testkit.node import current_binary
from testkit.process import Daemon, run
from testkit.tool import run_main, temp_dir
from testkit.web import NoResponse, Response, request

from measure.disks import ALL_SYNCS, KINDS, NO_SYNCS, Disk, Mains, reaches_its_sync
from measure.faults import FaultyCluster, FaultyMember

# Longer than the minute in which any node may repeat its join.
BOOT_SECONDS = 90
# About so many syncs a node takes to start.
START_SYNCS = 80
# A command is cut at one of so many syncs.
SYNC_STEP = 5


class Site:
    """What one case has made; all of it ends with the case."""

    def __init__(self, mains: Mains, home: Path, cleanup: contextlib.ExitStack, count: int) -> None:
        self.mains, self.rng, self.home, self.cleanup, self.count = mains, mains.rng, home, cleanup, count
        self.disks: dict[str, Disk] = {}
        self.cluster = FaultyCluster(mains.binary, mains.shim, home)

    def disk(self, name: str, kind: str | None = None) -> Disk:
        disk = self.disks[name] = Disk(self.home / name, kind or [*KINDS][len(self.disks) % len(KINDS)])
        self.cleanup.callback(disk.close)
        return disk

    def start(self, name: str, arguments: Sequence[object], stops_at: int = ALL_SYNCS) -> Daemon:
        daemon = self.mains.start(arguments, self.home / f"{name}.log", stops_at)
        self.cleanup.callback(daemon.kill)
        return daemon

    def form(self, size: int) -> list[FaultyMember]:
        for number in range(1, size + 1):
            self.disk(f"n{number}")
        self.cleanup.callback(self.cluster.close)
        self.cluster.form(size)
        return self.cluster.members

    def cut(self, members: Sequence[FaultyMember], at_random: bool = True) -> None:
        daemons = [member.daemon for member in members if member.daemon]
        self.mains.cut(daemons, [self.disks[member.name] for member in members], at_random)

    def boot(self, members: Sequence[FaultyMember]) -> None:
        for member in members:
            member.spawn()
        for member in self.cluster.members:
            member.wait_until_ready()

    def counted(self, member: FaultyMember) -> int:
        """Returns the total usage of all days, from a linearizable read."""

        def read() -> Response | Pending:
            response = member.request("GET", "usage/days?by=slave")
            return response if response.status == 200 else Pending(response.text)

        days = wait_until(f"{member.name} responds", read).json()["days"]
        return sum(row["used_bytes"] for day in days for row in day["rows"])

    def expect_total(self, total: int) -> None:
        """Every node must have counted these bytes, and have the same, intact journal."""
        for member in self.cluster.members:
            if (counted := self.counted(member)) != total:
                raise Problem(f"{member.name} has counted {counted:,} bytes instead of {total:,}")
        self.cluster.members[0].command("journal", "verify")


class Load:
    """A slave for each node. It repeats a report until that is acknowledged, and never afterwards."""

    def __init__(self, members: Sequence[FaultyMember], rng: random.Random) -> None:
        self.acknowledged: list[int] = []
        self.is_ending, self.is_aborted = threading.Event(), threading.Event()
        self.threads = [threading.Thread(target=self.report, args=(one, random.Random(rng.random()))) for one in members]
        for thread in self.threads:
            thread.start()

    def report(self, member: FaultyMember, rng: random.Random) -> None:
        for sequence in itertools.takewhile(lambda _: not self.is_ending.is_set(), itertools.count(1)):
            sizes = [rng.randrange(1, 100) for _ in range(rng.randrange(1, 20))]
            rows = [{"bytes": size, "source": f"source {rng.randrange(100)}"} for size in sizes]
            while not self.is_aborted.wait(0.01):
                with contextlib.suppress(Problem):
                    response = member.request("POST", "usage", {"slave": member.name, "sequence": sequence, "rows": rows})
                    if response.status == 200 and response.json()["results"][0]["status"] in ("accepted", "duplicate"):
                        self.acknowledged.append(sum(sizes))
                        break

    def wait_for_more(self, reports: int) -> None:
        wanted = len(self.acknowledged) + reports
        wait_until("reports are acknowledged", lambda: len(self.acknowledged) >= wanted)

    def finish(self, seconds: float = TIMEOUT_SECONDS) -> int:
        """Ends when the reports under way are acknowledged, or after this time; the acknowledged bytes."""
        self.is_ending.set()
        end = time.monotonic() + seconds
        for thread in self.threads:
            thread.join(max(0, end - time.monotonic()))
        self.is_aborted.set()
        for thread in self.threads:
            thread.join()
        return sum(self.acknowledged)


# A case yields when its machines are to stay off for minutes, and ends by yielding its result.
Case = Iterator[str | None]


def nodes(site: Site) -> Case:
    """Under load: the leader, a follower, two nodes or all three, and sometimes again while they start."""
    members, rng = site.form(3), site.rng
    load = Load(members, rng)
    site.cleanup.callback(load.finish, 0)
    for number in range(site.count):
        load.wait_for_more(rng.randrange(5, 100))
        ranked = site.cluster.leader_first()
        victims = [ranked, ranked[:1], ranked, ranked[-1:], ranked[:2]][number % 5]
        site.cut(victims)
        if number % 3 == 0:
            starting = rng.choice(victims)
            starting.sync_file.write_text(f"{rng.randrange(1, START_SYNCS)}\n", encoding="utf-8")
            for member in victims:
                member.spawn()
            assert starting.daemon
            reaches_its_sync(starting.daemon)
            starting.sync_file.unlink()
            site.cut([starting])
            victims = [starting]
        site.boot(victims)
    total = load.finish()
    site.expect_total(total)
    yield f"{len(load.acknowledged):,} reports with {total:,} bytes acknowledged, and counted once on every node"


def has_reloaded(member: FaultyMember) -> bool:
    return "reloaded" in member.log.read_text(encoding="utf-8")


def copied_files(site: Site) -> Case:
    """Right after the nodes have taken copied certificates, and after one has started in a copied data directory."""
    members = site.form(3)
    for member in members:
        new = site.home / f"{member.name}.certs"
        renewal = ["--operator-dir", site.home / "operator", "--node", member.id, "--out-dir", new, "--host", "127.0.0.1"]
        run(site.mains.binary, "cluster", "cert", *renewal)
        run("install", "-m", "600", *new.iterdir(), member.data / "identity")
        wait_until("the node reloads its certificates", partial(has_reloaded, member))
        site.disks[member.name].commit_journal()
        site.cut([member], at_random=False)
        site.boot([member])
        if (member.data / "identity/node.pem").read_bytes() != (new / "node.pem").read_bytes():
            raise Problem(f"{member.name} has its old certificate again")
    load = Load(members, site.rng)
    site.cleanup.callback(load.finish, 0)
    for member in members:
        load.wait_for_more(20)
        member.kill()
        copy = site.home / f"{member.name}.copy"
        copy.mkdir()
        for source, target in [(member.data, copy), (copy, member.data)]:
            for path in [*source.iterdir()]:
                shutil.move(path, target)
        site.boot([member])
        site.cut([member], at_random=False)
        site.boot([member])
    site.expect_total(load.finish())
    yield "every node started with its new certificates, and from its moved data"


class Logs:
    """A long log that is rotated, a short one, and many that grow at once. Nothing syncs them."""

    def __init__(self, folder: Path, rng: random.Random) -> None:
        self.folder, self.rng, self.written, self.rotations = folder, rng, 0, itertools.count(1)
        folder.mkdir()
        self.append("long.log", 2_000_000)
        # Only its beginning is old enough to be on disk.
        run("sync", "--file-system", folder)

    def append(self, name: str, size: int) -> None:
        with open(self.folder / name, "ab") as log:
            self.written += log.write(self.rng.randbytes(size // 2).hex("\n", 40).encode() + b"\n")

    def grow(self, seconds: float, many: bool = False) -> None:
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            self.append("long.log", self.rng.randrange(100, 20_000))
            self.append("short.log", self.rng.randrange(20, 100))
            for number in range(50 if many else 0):
                self.append(f"{number}.log", 100)
            if self.rng.random() < 0.005:
                (self.folder / "long.log").rename(self.folder / f"long.log.{next(self.rotations)}")
            time.sleep(0.02)

    def contents(self) -> Iterator[tuple[Path, bytes]]:
        return ((path, path.read_bytes()) for path in self.folder.iterdir())

    def kept(self) -> int:
        """The written bytes that the files still have."""
        return sum(len(content) - content.count(0) for _, content in self.contents())

    def zeros(self) -> int:
        """The bytes that a cut has replaced with zeros, as ext4 does within a file's last block."""
        return sum(content.count(0) for _, content in self.contents())

    def drop_zeros(self) -> None:
        for path, content in self.contents():
            if 0 in content:
                os.truncate(path, content.index(0))


def cut_agent(site: Site, kind: str, cuts: int, syncs: int = ALL_SYNCS, keeps_zeros: bool = False) -> Logs:
    """Runs an agent on a disk of its own, cuts it again and again, and lets it report the rest."""
    name = f"agent-{len(site.disks)}"
    member, disk = site.cluster.members[0], site.disk(name, kind)
    member.command("settings", "set", "--report-interval", "1s")
    logs, state = Logs(disk.path / "logs", site.rng), disk.path / "state"
    agent = ["agent", "--slave", name, "--state-dir", state, "--watch", logs.folder, "--scan-interval-ms", 100]
    agent += ["--addr", member.api, "--token-file", site.home / "token"]
    for number in range(cuts):
        before, daemon = site.counted(member), site.start(name, agent, syncs)
        end = time.monotonic() + TIMEOUT_SECONDS
        while site.counted(member) == before:
            if time.monotonic() > end or daemon.process.poll() is not None:
                raise Problem(f"the agent reports nothing:\n{daemon.log_tail()}")
            logs.grow(0.2)
        logs.grow(site.rng.uniform(0.1, 1.2), many=number % 3 == 2)
        site.mains.cut([daemon], [disk], at_random=syncs == ALL_SYNCS)
        if not keeps_zeros:
            logs.drop_zeros()
        # After a boot, programs may write before the agent looks.
        logs.grow(site.rng.choice([0, 0.2]))
    run(site.mains.binary, *agent, "--once")
    return logs


def agent(site: Site) -> Case:
    """While it measures growing logs, on the disk that also has its state."""
    (member,), cuts = site.form(1), max(1, site.count // 4)
    all_logs = [cut_agent(site, kind, cuts) for kind in ("ext4", "xfs")]
    written, kept = sum(logs.written for logs in all_logs), sum(logs.kept() for logs in all_logs)
    site.expect_total(kept)
    # The agent cannot tell all zeros that stand for lost bytes from data, so there its total is only within bounds.
    logs = cut_agent(site, "ext4", cuts, keeps_zeros=True)
    counted_zeros = site.counted(member) - kept - logs.kept()
    if not 0 <= counted_zeros <= logs.zeros():
        raise Problem(f"with {logs.zeros():,} zeros in its logs, the agent is off by {counted_zeros:,} bytes")
    yield (
        f"{written:,} bytes written, {written - kept:,} lost in the cuts, exactly the other {kept:,} counted; "
        f"where zeros stayed in place of lost bytes, {counted_zeros:,} of {logs.zeros():,} counted, too"
    )


def no_syncs(site: Site) -> Case:
    """The same for an agent and a node whose syncs do nothing: their totals must be wrong."""
    (member,) = site.form(1)
    kept = cut_agent(site, "ext4", 2, NO_SYNCS).kept()
    by_agent = site.counted(member)
    if by_agent == kept:
        raise Problem("an agent that never syncs was exact: the cuts lose nothing")
    member.kill()
    member.sync_file.write_text(f"{NO_SYNCS}\n", encoding="utf-8")
    site.boot([member])
    load = Load([member], site.rng)
    site.cleanup.callback(load.finish, 0)
    load.wait_for_more(50)
    total = load.finish()
    site.cut([member], at_random=False)
    member.sync_file.unlink()
    try:
        site.boot([member])
    except Problem:
        if not member.daemon or member.daemon.process.poll() is None:
            raise
        found = "refuses to start"
    else:
        lost = by_agent + total - site.counted(member)
        if lost <= 0:
            raise Problem("a node that never syncs lost nothing: the cuts lose nothing")
        found = f"lost {lost:,} of {total:,} bytes"
    yield f"the agent counted {by_agent:,} bytes instead of {kept:,}; the node {found}"


def interrupt(site: Site, disk: Disk, data: Path, command: Sequence[object]) -> Iterator[Daemon]:
    """Starts a command again and again, each time to be cut at a later sync, until the data directory is complete."""
    for sync in itertools.count(site.rng.randint(1, SYNC_STEP), SYNC_STEP):
        if (data / "node.toml").exists():
            return
        daemon = site.start(disk.path.name, command, sync)
        if reaches_its_sync(daemon):
            yield daemon


def has_begun(data: Path) -> bool:
    """Whether a joining node writes its data directory, so that the cluster has accepted it."""
    return (data / "state").exists()


def commands(site: Site) -> Case:
    """During `cluster init` and `cluster join`, which are then repeated."""
    cluster = site.cluster
    first, second = site.disk("n1"), site.disk("n2")
    site.cleanup.callback(cluster.close)
    one, two = FaultyMember(cluster, 1), FaultyMember(cluster, 2)
    one.data, two.data = first.path / "data", second.path / "data"
    operator = ["--operator-dir", first.path / "operator", "--host", "127.0.0.1"]

    init = ["cluster", "init", *one.setup_flags(), *operator, "--name", "power", "--admin-password-file", cluster.password_file]
    for daemon in interrupt(site, first, one.data, init):
        site.mains.cut([daemon], [first])
    cluster.members.append(one)
    site.boot([one])
    cluster.sign_in()
    one.command("cluster", "ticket", *operator, "--out", site.home / "ticket")
    # Copied as an operator would, without a sync.
    ticket = shutil.copy(site.home / "ticket", second.path)
    has_waited = False
    for daemon in interrupt(site, second, two.data, ["cluster", "join", *two.setup_flags(), "--ticket", ticket]):
        waits = has_begun(two.data) and not has_waited
        site.mains.cut([daemon], [second])
        if waits:
            site.cut([one])
            has_waited = True
            yield None
            site.boot([one])
        elif not has_waited:
            # The cut may have come before the command had synced it.
            shutil.copy(site.home / "ticket", ticket)
    cluster.members.append(two)
    site.boot([two])
    one.command("cluster", "promote", two.id)
    site.expect_total(0)
    yield f"both went on, the join also after {BOOT_SECONDS} s, and made a cluster of two voters"


def prepared(site: Site) -> Case:
    """During the first start of each of three prepared nodes."""
    api, peer, metrics = local.free_ports(3)
    operator, disks = site.home / "operator", [site.disk(f"n{number}") for number in (1, 2, 3)]
    ports = ["--api-port", api, "--peer-port", peer]
    run(site.mains.binary, "cluster", "prepare", *PREPARED_HOSTS, "--operator-dir", operator, "--out-dir", site.home, *ports)
    listen = {"--listen": api, "--peer-listen": peer, "--metrics-listen": metrics}
    serve = [
        ["serve", "--data-dir", disk.path, "--prepared", site.home / f"{host}.node", *local.thread_flags(host)]
        + [f"{flag}={host}:{port}" for flag, port in listen.items()]
        for host, disk in zip(PREPARED_HOSTS, disks, strict=True)
    ]

    def start(indexes: Sequence[int]) -> list[Daemon]:
        return [site.start(disks[index].path.name, serve[index]) for index in indexes]

    # The first founds the cluster only while the others say that they are empty.
    running, has_waited = start([1, 2]), False
    for index, disk in enumerate(disks):
        for daemon in interrupt(site, disk, disk.path, serve[index]):
            waits = index == 2 and has_begun(disk.path) and not has_waited
            site.mains.cut([daemon], [disk])
            if waits:
                site.mains.cut(running, disks[:2])
                has_waited = True
                yield None
                running = start([0, 1])
        if index == 0:
            site.mains.cut(running, disks[1:])
            running = []
        running += start([index])
    login = ["--ca", operator / "ca.pem", "--user", "admin", "--password-file", operator / "admin.password"]
    login += ["--addr", f"https://{PREPARED_HOSTS[0]}:{api}"]

    def all_vote() -> bool | Pending:
        if any(request(f"http://{host}:{metrics}", "GET", "/readyz").status != 200 for host in PREPARED_HOSTS):
            return Pending(running[-1].log_tail())
        status = run(site.mains.binary, "cluster", "members", "-o", "json", *login, check=False)
        members = json.loads(status.stdout or "{}").get("items", [])
        return [member["id"] for member in members if member["role"] != "learner"] == [1, 2, 3] or Pending(status)

    wait_until("the nodes 1, 2 and 3 vote", all_vote, ignore=(NoResponse,))
    run(site.mains.binary, "journal", "verify", *login)
    yield f"all went on, the last also after {BOOT_SECONDS} s, and made a cluster of three voters"


# Those that wait come first: the others run meanwhile.
CASES: dict[str, Callable[[Site], Case]] = {
    "commands": commands,
    "prepared": prepared,
    "nodes": nodes,
    "agent": agent,
    "copied-files": copied_files,
    "no-syncs": no_syncs,
}


def run_cases(names: Sequence[str], mains: Mains, home: Path, count: int) -> list[str]:
    """The names of those that have failed."""
    failed, cuts = [], dict.fromkeys(names, 0)
    with contextlib.ExitStack() as everything:
        queue = []
        for name in names:
            cleanup = everything.enter_context(contextlib.ExitStack())
            queue.append((name, CASES[name](Site(mains, home / name, cleanup, count)), cleanup, 0.0))
        while queue:
            name, case, cleanup, due = queue.pop(0)
            say(f"{name}: {'the power is back' if due else CASES[name].__doc__}")
            time.sleep(max(0, due - time.monotonic()))
            before, begun = mains.cuts, time.monotonic()
            try:
                result = next(case)
            except Problem as problem:
                result = f"FAILED: {problem}"
                failed.append(name)
            cuts[name] += mains.cuts - before
            print(f"    {cuts[name]} cuts, {time.monotonic() - begun:.0f} s: {result or 'the power stays off'}", flush=True)
            if result is None:
                queue.append((name, case, cleanup, time.monotonic() + BOOT_SECONDS))
            else:
                cleanup.close()
    return failed


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/soak power", description=__doc__)
    parser.add_argument("--case", action="append", choices=CASES, help="run only this case; may be given several times")
    parser.add_argument("--count", type=int, default=30, help="rounds of `nodes`; `agent` has three quarters (default: 30)")
    parser.add_argument("--seed", type=int, default=int(time.time()), help="of what is random (default: the time)")
    parser.add_argument("--keep", type=Path, metavar="DIR", help="a new directory that keeps the disks' images and the logs")
    arguments, binary = parser.parse_args(), current_binary()
    begun = time.monotonic()
    with temp_dir() as folder:
        home = (arguments.keep or folder).resolve()
        home.mkdir(exist_ok=not arguments.keep)
        mains = Mains(binary, folder, random.Random(arguments.seed))
        failed = run_cases([name for name in CASES if name in (arguments.case or CASES)], mains, home, arguments.count)
    if failed:
        sys.exit(f"failed with seed {arguments.seed}: {', '.join(failed)}")
    say(f"{mains.cuts} cuts in {time.monotonic() - begun:.0f} s, and every case passed; seed {arguments.seed}")


if __name__ == "__main__":
    run_main(main)
