"""Real nodes and commands of one binary on loopback, under a clock of their own."""

import base64
import contextlib
import http.client
import importlib
import json
import os
import subprocess
import sys
import time
from collections.abc import Iterable, Mapping
from datetime import datetime
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import urlsplit

from compat import UTC

ROOT = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "scripts" / "py"))


def script(name: str) -> Any:
    """One of the scripts in scripts/py, which say nothing about types."""
    return importlib.import_module(name)


local = script("local")

START_SECONDS = 60.0
STOP_SECONDS = 20.0
CLOCK_FORMAT = "%Y-%m-%d %H:%M:%S"


class Problem(Exception):
    """Something a person should read, without a stack trace."""


def say(text: str) -> None:
    print(f"==> {text}", file=sys.stderr, flush=True)


def moment(text: str) -> datetime:
    """A moment as the file `clock` writes it, in UTC."""
    return datetime.strptime(text.strip(), CLOCK_FORMAT).replace(tzinfo=UTC)


class Clock:
    """A clock that processes read from a file (libfaketime); what measures durations goes on undisturbed."""

    def __init__(self, file: Path, now: datetime) -> None:
        found = sorted(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"))
        if not found:
            raise Problem("libfaketime is missing: apt-get install --no-install-recommends libfaketime")
        self.file = file
        self.offset = 0
        self.set(now)
        self.environment = {
            "LD_PRELOAD": str(found[0]),
            "FAKETIME_TIMESTAMP_FILE": str(file),
            "FAKETIME_CACHE_DURATION": "1",
            "FAKETIME_DONT_FAKE_MONOTONIC": "1",
        }

    def set(self, now: datetime) -> None:
        """Puts the clock to this moment. Processes that run notice within a second or two."""
        self.offset = round(now.timestamp() - time.time())
        fresh = self.file.with_suffix(".new")
        fresh.write_text(f"{self.offset:+d}\n", encoding="utf-8")
        fresh.replace(self.file)

    def now(self) -> datetime:
        return datetime.fromtimestamp(time.time() + self.offset, UTC)


def environment(clock: Clock | None) -> dict[str, str]:
    """This process's environment without settings of the program, and with the clock."""
    clean = {name: value for name, value in os.environ.items() if not name.startswith("QUARTERMASTER_")}
    return {**clean, **(clock.environment if clock else {})}


class Answer(NamedTuple):
    """What a node answered."""

    status: int
    kind: str
    text: str

    def json(self) -> Any:
        try:
            return json.loads(self.text)
        except ValueError:
            return None


def ask(url: str, method: str, path: str, body: str | None = None, headers: Mapping[str, str] | None = None) -> Answer:
    """One request on a connection of its own."""
    parts = urlsplit(url)
    connection = http.client.HTTPConnection(parts.hostname or "", parts.port, timeout=30)
    try:
        connection.request(method, path, None if body is None else body.encode(), dict(headers or {}))
        answer = connection.getresponse()
        return Answer(answer.status, answer.headers.get("content-type") or "", answer.read().decode(errors="replace"))
    except (OSError, http.client.HTTPException) as error:
        raise Problem(f"{method} {path} at {url}: {error or type(error).__name__}") from error
    finally:
        connection.close()


def basic(user: str, password: str) -> str:
    return "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()


def run(binary: Path, arguments: Iterable[object], clock: Clock | None = None, **more: Any) -> subprocess.CompletedProcess[str]:
    """Runs one command to its end, whatever its exit code."""
    command = [str(binary), *map(str, arguments)]
    settings: dict[str, Any] = {"stdin": subprocess.DEVNULL, "timeout": 60, **more}
    if "input" in settings:
        del settings["stdin"]
    return subprocess.run(command, env=environment(clock), capture_output=True, text=True, check=False, **settings)


def version(binary: Path) -> str:
    return run(binary, ["--version"]).stdout.split()[1]


def is_at_least(binary: Path, release: tuple[int, int]) -> bool:
    return tuple(map(int, version(binary).split(".")[:2])) >= release


def is_first_release(binary: Path) -> bool:
    return version(binary) == "0.1.0"


class Daemon:
    """A process that runs until it is stopped; its words go to a file."""

    def __init__(self, command: Iterable[object], log: Path, clock: Clock | None, folder: Path | None = None) -> None:
        self.log = log
        with open(log, "ab") as words:
            self.process = subprocess.Popen(
                [*map(str, command)], env=environment(clock), stdin=subprocess.DEVNULL, stdout=words, stderr=words, cwd=folder
            )

    def last_words(self, lines: int = 5) -> str:
        return "\n".join(self.log.read_text(encoding="utf-8", errors="replace").splitlines()[-lines:])

    def stop(self) -> int:
        """Asks it to end, and kills it when it does not; its exit code."""
        if self.process.poll() is None:
            self.process.terminate()
        with contextlib.suppress(subprocess.TimeoutExpired):
            return self.process.wait(STOP_SECONDS)
        return self.kill()

    def kill(self) -> int:
        if self.process.poll() is None:
            self.process.kill()
        return self.process.wait()


class Node:
    """One node with plain HTTP, on ports that are free when it is made."""

    def __init__(self, binary: Path, data: Path, log: Path, clock: Clock | None, more: Iterable[object] = ()) -> None:
        self.binary, self.data, self.log, self.clock, self.more = binary, data, log, clock, tuple(more)
        api, self.peer_port, metrics = local.free_ports(3)
        self.api, self.peer, self.metrics = (
            f"http://127.0.0.1:{api}",
            f"127.0.0.1:{self.peer_port}",
            f"http://127.0.0.1:{metrics}",
        )
        self.daemon: Daemon | None = None

    def command_line(self) -> list[object]:
        listen = ["--listen", self.api.removeprefix("http://"), "--metrics-listen", self.metrics.removeprefix("http://")]
        listen += ["--peer-listen", f"127.0.0.1:{self.peer_port}"]
        return [self.binary, "serve", "--data-dir", self.data, *listen, "--plain-http", *self.more]

    def spawn(self) -> None:
        """Starts the node without waiting for it."""
        self.daemon = Daemon(self.command_line(), self.log, self.clock)

    def start(self, seconds: float = START_SECONDS) -> None:
        self.spawn()
        self.wait_until_ready(seconds)

    def readiness(self) -> tuple[bool, str]:
        """Returns whether the node is ready, and the reason. Fails if its process has exited."""
        if self.daemon and self.daemon.process.poll() is not None:
            raise Problem(f"{self.data.name} exited with {self.daemon.process.returncode}:\n{self.daemon.last_words()}")
        try:
            answer = ask(self.metrics, "GET", "/readyz?verbose")
        except Problem as problem:
            return False, str(problem)
        return answer.status == 200, answer.text

    def is_ready(self) -> bool:
        return self.readiness()[0]

    def wait_until_ready(self, seconds: float = START_SECONDS) -> None:
        local.wait_for(f"{self.data.name} is ready", seconds, self.readiness)

    def stop(self) -> int:
        """Its exit code; 0 if it does not run."""
        daemon, self.daemon = self.daemon, None
        return daemon.stop() if daemon else 0

    def kill(self) -> None:
        daemon, self.daemon = self.daemon, None
        if daemon:
            daemon.kill()


def ended(*_: Any) -> None:
    """Lets everything that was started be stopped."""
    raise SystemExit(143)
