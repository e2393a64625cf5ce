"""What all parts of the test share."""

import contextlib
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from harness import Cluster, Member, done
from nodes import Daemon, Problem, local, say


@dataclass
class Site:
    binary: Path
    home: Path
    stack: contextlib.ExitStack
    agents: int

    def start(self, name: str, *command: object) -> Daemon:
        """Starts a process that ends with the test."""
        daemon = Daemon(command, self.home / f"{name}.log", None, self.home)
        self.stack.callback(daemon.kill)
        return daemon

    def cluster(self, size: int = 3) -> Cluster[Member]:
        """Forms a cluster without providers."""
        (self.home / "node.toml").touch()
        # All agents connect from the same address here.
        options = ["--config", self.home / "node.toml", "--connections-per-address", 4_096]
        cluster = Cluster(Member, self.binary, self.home, options)
        self.stack.callback(cluster.close)
        cluster.form(size)
        return cluster

    def configure(self, cluster: Cluster[Member], **provider: object) -> None:
        """Gives the nodes one provider, and restarts them one at a time."""
        table = "".join(f"{key} = '{value}'\n" for key, value in provider.items())
        (self.home / "node.toml").write_text(f"[[oidc]]\n{table}", encoding="utf-8")
        for member in cluster.members:
            member.stop()
            member.start()


def administer(cluster: Cluster[Member], line: str) -> str:
    result = cluster.members[0].command(*line.split(), then=cluster.members[1:])
    done(result)
    return result.stdout


def items(cluster: Cluster[Member], path: str) -> list[Any]:
    """Retries, because a node that has to share two cores with a hundred starting agents is briefly unavailable."""

    def attempt() -> tuple[Any, str]:
        answer = cluster.members[0].ask("GET", path)
        return answer.status == 200 and answer.json(), answer.text

    return list(local.wait_for(f"GET {path} succeeds", 60, attempt)["records" if path.startswith("journal") else "items"])


def expect(holds: object, what: str) -> None:
    if not holds:
        raise Problem(f"not true: {what}")
    say(what)


def until(what: str, seconds: float, holds: Callable[[], object]) -> None:
    local.wait_for(what, seconds, lambda: (holds(), "it did not happen"))
    say(what)
