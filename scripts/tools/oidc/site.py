"""What all parts of the test share."""

import contextlib
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from testkit.checks import Pending, wait_until
from testkit.cluster import Cluster, Member, start_cluster
from testkit.process import Daemon


@dataclass
class Site:
    binary: Path
    home: Path
    stack: contextlib.ExitStack
    agents: int

    def start(self, name: str, *command: object) -> Daemon:
        """Starts a process that ends with the test."""
        daemon = Daemon(*command, log=self.home / f"{name}.log", cwd=self.home)
        self.stack.callback(daemon.kill)
        return daemon

    def cluster(self, size: int = 3) -> Cluster[Member]:
        """Forms a cluster without providers."""
        (self.home / "node.toml").touch()
        # All agents connect from the same address here.
        options = ["--config", self.home / "node.toml", "--connections-per-address", 4_096]
        return self.stack.enter_context(start_cluster(self.home, size, flags=options))

    def configure(self, cluster: Cluster[Member], **provider: object) -> None:
        """Gives the nodes one provider, and restarts them one at a time."""
        table = "".join(f"{key} = '{value}'\n" for key, value in provider.items())
        (self.home / "node.toml").write_text(f"[[oidc]]\n{table}", encoding="utf-8")
        for member in cluster.members:
            member.stop()
            member.start()


def items(cluster: Cluster[Member], path: str) -> list[Any]:
    """Retries, because a node that has to share two cores with a hundred starting agents is briefly unavailable."""

    def attempt() -> Any:
        response = cluster.members[0].request("GET", path)
        return response.json() if response.status == 200 else Pending(response.text)

    return list(wait_until(f"GET {path} succeeds", attempt)["records" if path.startswith("journal") else "items"])
