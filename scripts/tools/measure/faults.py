"""A cluster of real nodes with default settings, whose links and disks can fail."""

import itertools
import json
import subprocess
from collections.abc import Iterable
from pathlib import Path

from author import PASSWORD
from nodes import Answer, Daemon, Problem, ask, basic, local, run

from measure.proxy import Link, Proxy, source_of

# The milliseconds of a sync that hangs.
HANGS = 86_400_000
START_SECONDS = 60


def build_shim(folder: Path) -> Path:
    """Compiles the library that slows down a node's syncs."""
    shim = folder / "faults.so"
    subprocess.run(["cc", "-shared", "-fPIC", "-O1", "-o", shim, Path(__file__).with_suffix(".c"), "-ldl"], check=True)
    return shim


class Member:
    """One node, behind the proxy."""

    def __init__(self, cluster: "Cluster", number: int) -> None:
        self.cluster, self.id, self.name = cluster, number, f"n{number}"
        self.data, self.sync_file = cluster.home / self.name, cluster.home / f"{self.name}.sync"
        self.ports = local.free_ports(3)
        self.api, self.metrics = (f"http://127.0.0.1:{port}" for port in self.ports[:2])
        self.peer = cluster.proxy.attach(number, self.ports[2])
        self.daemon: Daemon | None = None

    def start(self) -> None:
        shim = [f"LD_PRELOAD={self.cluster.shim}", f"FAULTS_SYNC_FILE={self.sync_file}", f"FAULTS_SOURCE={source_of(self.id)}"]
        flags = ["--listen", "--metrics-listen", "--peer-listen"]
        listen = [f"{flag}=127.0.0.1:{port}" for flag, port in zip(flags, self.ports, strict=True)]
        command = ["env", *shim, self.cluster.binary, "serve", "--data-dir", self.data, "--plain-http", *listen]
        self.daemon = Daemon(command, self.cluster.home / f"{self.name}.log", None)

    def kill(self) -> None:
        daemon, self.daemon = self.daemon, None
        if daemon:
            daemon.kill()

    def set_sync_ms(self, ms: int) -> None:
        fresh = self.sync_file.with_suffix(".new")
        fresh.write_text(f"{ms}\n", encoding="utf-8")
        fresh.replace(self.sync_file)

    def is_ready(self) -> bool:
        if self.daemon and self.daemon.process.poll() is not None:
            raise Problem(f"{self.name} has ended:\n{self.daemon.last_words()}")
        try:
            return ask(self.metrics, "GET", "/readyz").status == 200
        except Problem:
            return False

    def wait_until_ready(self, seconds: float = START_SECONDS) -> None:
        local.wait_for(f"{self.name} is ready", seconds, lambda: (self.is_ready(), "/readyz says no"))

    def ask(self, method: str, path: str, body: object = None) -> Answer:
        headers = {"Authorization": self.cluster.authorization, "Content-Type": "application/json"}
        return ask(self.api, method, f"/api/v1/{path}", None if body is None else json.dumps(body), headers)

    def new_token(self) -> tuple[str | None, str]:
        answer = self.ask("POST", "tokens", {"ttl_ms": 3_600_000})
        return answer.json().get("token"), answer.text

    def write(self, rows: Iterable[object] = ({"bytes": 1},)) -> int:
        """Sends a new report; the answer's status."""
        return self.ask("POST", "usage", {"slave": self.name, "sequence": next(self.cluster.sequences), "rows": [*rows]}).status

    def command(self, *arguments: object, then: Iterable["Member"] = ()) -> subprocess.CompletedProcess[str]:
        """Runs a command that asks this node first."""
        addresses = ",".join(member.api for member in (self, *then))
        return run(self.cluster.binary, [*arguments, "--addr", addresses, "--token-file", self.cluster.home / "token"])


class Cluster:
    """Has no members until it is formed."""

    def __init__(self, binary: Path, shim: Path, home: Path) -> None:
        self.binary, self.shim, self.home = binary, shim, home
        self.proxy = Proxy()
        self.members: list[Member] = []
        self.authorization = basic("admin", PASSWORD)
        self.sequences = itertools.count(1)

    def form(self, size: int) -> None:
        operator, password = ["--operator-dir", self.home / "operator", "--host", "127.0.0.1"], self.home / "password"
        password.write_text(PASSWORD, encoding="utf-8")
        for number in range(1, size + 1):
            member, ticket = Member(self, number), self.home / f"n{number}.ticket"
            self.members.append(member)
            first = self.members[0]
            where = ["--data-dir", member.data, "--peer", member.peer, "--api", member.api, "--node-name", member.name]
            if member is first:
                done(
                    run(
                        self.binary, ["cluster", "init", *where, *operator, "--name", "faults", "--admin-password-file", password]
                    )
                )
            else:
                done(first.command("cluster", "ticket", *operator, "--out", ticket))
                done(run(self.binary, ["cluster", "join", *where, "--ticket", ticket]))
            member.start()
            member.wait_until_ready()
            if member is first:
                token = local.wait_for("there is a token", START_SECONDS, first.new_token)
                local.write_secret(self.home / "token", token)
                self.authorization = f"Bearer {token}"
            else:
                done(first.command("cluster", "promote", number))

    def running(self) -> list[Member]:
        return [member for member in self.members if member.daemon]

    def by_rank(self) -> list[Member]:
        """The members, beginning with the leader."""

        def known() -> tuple[int | None, str]:
            return self.running()[0].ask("GET", "cluster?consistency=stale").json().get("leader"), "none is named"

        leader = local.wait_for("there is a leader", START_SECONDS, known)
        return sorted(self.members, key=lambda member: member.id != leader)

    def links(self, one: Iterable[Member], other: Iterable[Member]) -> list[Link]:
        """Both directions between two groups."""
        return [self.proxy.links[way] for a, b in itertools.product(one, other) for way in ((a.id, b.id), (b.id, a.id))]

    def cut(self, one: Iterable[Member], other: Iterable[Member]) -> None:
        for link in self.links(one, other):
            link.is_cut = True

    def slow_down(self, round_trip_ms: int, sync_ms: int) -> None:
        for link in self.links(self.members, self.members):
            link.delay = round_trip_ms / 2000
        for member in self.members:
            member.set_sync_ms(sync_ms)

    def heal(self) -> None:
        self.slow_down(0, 0)
        for link in self.links(self.members, self.members):
            link.is_cut, link.bits_per_second = False, None
        for member in self.members:
            if not member.daemon:
                member.start()

    def close(self) -> None:
        for member in self.members:
            member.kill()
        self.proxy.close()


def done(command: subprocess.CompletedProcess[str]) -> None:
    if command.returncode != 0:
        raise Problem(f"quartermaster {' '.join(command.args[1:3])} ended with {command.returncode}: {command.stderr.strip()}")
