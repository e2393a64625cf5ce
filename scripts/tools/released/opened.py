"""Runs a node on a temporary copy of a release's fixture."""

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


class RunningFixture(NamedTuple):
    """A running node, and the directory into which its fixture was unpacked."""

    binary: Path
    node: Node
    home: Path
    clock: Clock

    def credentials(self) -> dict[str, dict[str, str]]:
        """Returns the HTTP headers of each named credential."""
        return dict(json.loads((self.home / "credentials.json").read_text(encoding="utf-8")))

    def responses(self, requests: list[questions.Question]) -> list[Response]:
        credentials = self.credentials()
        return [questions.send(question, self.node.api, self.node.metrics, credentials) for question in requests]

    def agent_status(self) -> dict[str, Any]:
        """Returns the output of `agent status` for the fixture's agent."""
        state = self.home / "agent" / "state"
        return dict(json.loads(run(self.binary, "agent", "status", "--state-dir", state, "-o", "json", clock=self.clock).stdout))


def unpack(archive: Path, folder: Path, *names: str) -> None:
    run("tar", "-xzf", archive, "-C", folder, "--no-same-owner", *names)


@contextmanager
def open_fixture(
    binary: Path, fixtures: Path, delay: float = 0, archives: tuple[str, ...] = ("node", "agent")
) -> Iterator[RunningFixture]:
    """Starts a node on a temporary copy of the archives, `delay` seconds after the fixture's clock."""
    begin = parse_clock((fixtures / "clock").read_text(encoding="utf-8")) + timedelta(seconds=delay)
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
            yield RunningFixture(binary, node, home, clock)
        finally:
            node.stop()
