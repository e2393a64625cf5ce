"""A cluster of real nodes on loopback, for the soak tests."""

import itertools
import json
import subprocess
from collections.abc import Iterable
from pathlib import Path
from typing import Any, Generic, TypeVar

from author import PASSWORD
from nodes import START_SECONDS, Answer, Node, Problem, ask, basic, local, run

TOKEN_MS = 7 * 86_400_000


class Member(Node):
    """A node of a cluster. Its requests and commands are the administrator's."""

    def __init__(self, cluster: "Cluster[Any]", number: int) -> None:
        self.cluster, self.id, self.name = cluster, number, f"n{number}"
        super().__init__(cluster.binary, cluster.home / self.name, cluster.home / f"{self.name}.log", None, cluster.settings)

    def ask(self, method: str, path: str, body: object = None) -> Answer:
        headers = {"Authorization": self.cluster.authorization, "Content-Type": "application/json"}
        return ask(self.api, method, f"/api/v1/{path}", None if body is None else json.dumps(body), headers)

    def new_token(self) -> tuple[str | None, str]:
        answer = self.ask("POST", "tokens", {"ttl_ms": TOKEN_MS})
        return answer.json().get("token"), answer.text

    def write(self, rows: Iterable[object] = ({"bytes": 1},)) -> int:
        """Sends a new report; returns the status of the response."""
        return self.ask("POST", "usage", {"slave": self.name, "sequence": next(self.cluster.sequences), "rows": [*rows]}).status

    def command(self, *arguments: object, then: Iterable["Member"] = ()) -> subprocess.CompletedProcess[str]:
        """Runs a command that tries this node first."""
        addresses = ",".join(member.api for member in (self, *then))
        return run(self.cluster.binary, [*arguments, "--addr", addresses, "--token-file", self.cluster.home / "token"])


M = TypeVar("M", bound=Member)


class Cluster(Generic[M]):
    """Has no members until it is formed. `settings` are further arguments of `serve`."""

    def __init__(self, member_type: type[M], binary: Path, home: Path, settings: Iterable[object] = ()) -> None:
        self.member_type, self.binary, self.home, self.settings = member_type, binary, home, tuple(settings)
        self.members: list[M] = []
        self.authorization = basic("admin", PASSWORD)
        self.sequences = itertools.count(1)

    def form(self, size: int) -> None:
        for _ in range(size):
            self.add_voter()

    def add_voter(self, seconds: float = START_SECONDS) -> M:
        """Starts one more node. The first one creates the cluster."""
        member = self.member_type(self, len(self.members) + 1)
        self.members.append(member)
        first = self.members[0]
        operator = ["--operator-dir", self.home / "operator", "--host", "127.0.0.1"]
        where = ["--data-dir", member.data, "--peer", member.peer, "--api", member.api, "--node-name", member.name]
        if member is first:
            password = self.home / "admin.password"
            password.write_text(PASSWORD, encoding="utf-8")
            done(run(self.binary, ["cluster", "init", *where, *operator, "--name", "soak", "--admin-password-file", password]))
            member.start(seconds)
            self.sign_in()
        else:
            ticket = self.home / f"{member.name}.ticket"
            done(first.command("cluster", "ticket", *operator, "--out", ticket))
            done(run(self.binary, ["cluster", "join", *where, "--ticket", ticket]))
            member.start(seconds)
            done(first.command("cluster", "promote", member.id))
        return member

    def sign_in(self) -> None:
        token = local.wait_for("a token is issued", START_SECONDS, self.members[0].new_token)
        local.write_secret(self.home / "token", token)
        self.authorization = f"Bearer {token}"

    def running(self) -> list[M]:
        return [member for member in self.members if member.daemon]

    def by_rank(self) -> list[M]:
        """Returns the members, beginning with the leader."""

        def known() -> tuple[int | None, str]:
            return self.running()[0].ask("GET", "cluster?consistency=stale").json().get("leader"), "none is named"

        leader = local.wait_for("there is a leader", START_SECONDS, known)
        return sorted(self.members, key=lambda member: member.id != leader)

    def close(self) -> None:
        for member in self.members:
            member.kill()


def done(command: subprocess.CompletedProcess[str]) -> None:
    if command.returncode != 0:
        raise Problem(f"quartermaster {' '.join(command.args[1:3])} exited with {command.returncode}: {command.stderr.strip()}")
