"""The fixture of a released build, opened: a node and an agent run on copies of what it left."""

import json
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import timedelta
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, NamedTuple

from testkit.clock import Clock, parse_clock
from testkit.node import Node
from testkit.process import run
from testkit.web import Response

from released import questions


class Opened(NamedTuple):
    """A node that serves, and the directory in which everything lies."""

    binary: Path
    node: Node
    home: Path
    clock: Clock

    def who(self) -> dict[str, dict[str, str]]:
        """Headers by who asks."""
        return dict(json.loads((self.home / "credentials.json").read_text(encoding="utf-8")))

    def responses(self, asked: list[questions.Question]) -> list[Response]:
        who = self.who()
        return [questions.put(one, self.node.api, self.node.metrics, who) for one in asked]

    def agent_status(self) -> dict[str, Any]:
        """What the agent's state directory holds."""
        state = self.home / "agent" / "state"
        return dict(json.loads(run(self.binary, "agent", "status", "--state-dir", state, "-o", "json", clock=self.clock).stdout))


def unpack(archive: Path, folder: Path, *names: str) -> None:
    run("tar", "-xzf", archive, "-C", folder, "--no-same-owner", *names)


@contextmanager
def opened(binary: Path, fixtures: Path, late: float = 0, archives: tuple[str, ...] = ("node", "agent")) -> Iterator[Opened]:
    """Starts the binary on a copy, at the fixture's clock or so many seconds later. Nothing of it stays."""
    begin = parse_clock((fixtures / "clock").read_text(encoding="utf-8")) + timedelta(seconds=late)
    with TemporaryDirectory(prefix="quartermaster-released-") as folder:
        home = Path(folder)
        for name in archives:
            unpack(fixtures / f"{name}.tar.gz", home)
        for name in ("licenses", "backups"):
            (home / name).mkdir(exist_ok=True)
        settings = (fixtures / "serve.toml").read_text(encoding="utf-8")
        (home / "serve.toml").write_text(settings.replace("{home}", folder), encoding="utf-8")
        clock = Clock(home / "clock", begin)
        node = Node(binary, home / "node", home / "node.log", clock, ["--config", home / "serve.toml"])
        try:
            node.start()
            yield Opened(binary, node, home, clock)
        finally:
            node.stop()
