"""A real node on loopback, and the binary that it runs."""

import os
import re
import ssl
from collections.abc import Iterable
from pathlib import Path

from testkit.checks import TIMEOUT_SECONDS, Pending, Problem, wait_until
from testkit.clock import Clock
from testkit.legacy import local
from testkit.process import Daemon, peak_megabytes, run
from testkit.web import NoResponse, request

# These flags keep a busy machine from causing elections that the test did not ask for.
SLOW_ELECTIONS = ("--heartbeat-ms", 150, "--election-min-ms", 1000, "--election-max-ms", 2000)


def current_binary() -> Path:
    """Returns the binary under test."""
    if not os.environ.get("QUARTERMASTER_BIN"):
        raise Problem("QUARTERMASTER_BIN is not set")
    return Path(os.environ["QUARTERMASTER_BIN"]).resolve()


def version(binary: Path) -> str:
    return run(binary, "--version").stdout.split()[1]


def names_request_threads(flags: Iterable[object]) -> bool:
    """Returns true if these flags of `serve`, or the configuration file among them, set the request threads."""
    words = [word for flag in flags for word in str(flag).split("=", 1)]
    if "--config" in words:
        file = Path(words[words.index("--config") + 1])
        if file.is_file() and re.search(rb"^request_threads\b", file.read_bytes(), re.MULTILINE):
            return True
    return "--request-threads" in words


class Node:
    """Serves an existing data directory on free ports. The API uses TLS if `ca` is given, and plain HTTP otherwise."""

    def __init__(
        self, binary: Path, data: Path, log: Path, clock: Clock | None, flags: Iterable[object] = (), ca: Path | None = None
    ) -> None:
        self.binary = binary
        self.data = data
        self.log = log
        self.clock = clock
        self.flags = tuple(flags)
        self.ca = ca
        # A command that the node runs under, such as `env` or `valgrind` with their arguments.
        self.wrapper: list[object] = []
        self.daemon: Daemon | None = None
        # A benchmark keeps the product's default for the request threads, unless a value is forced.
        self.is_benchmark = False

        self.listen_on("127.0.0.1", local.free_ports(3))

    def listen_on(self, ip: str, ports: Iterable[int]) -> None:
        """Sets the address and the API, peer and metrics ports for the next start."""
        self.ip = ip
        self.api_port, self.peer_port, self.metrics_port = ports
        self.api = f"{'https' if self.ca else 'http'}://{ip}:{self.api_port}"
        self.peer = f"{ip}:{self.peer_port}"
        self.metrics = f"http://{ip}:{self.metrics_port}"

    def tls(self) -> ssl.SSLContext | None:
        return ssl.create_default_context(cafile=self.ca) if self.ca else None

    def ca_flags(self) -> list[object]:
        return ["--ca", self.ca] if self.ca else []

    def thread_flags(self) -> list[object]:
        # Our flag would take precedence over a file, such as the configuration of a release.
        if names_request_threads(self.flags):
            return []
        return [*local.thread_flags(self.data.name, is_test=not self.is_benchmark)]

    def command_line(self) -> list[object]:
        ports = {"--listen": self.api_port, "--peer-listen": self.peer_port, "--metrics-listen": self.metrics_port}
        listen = [f"{flag}={self.ip}:{port}" for flag, port in ports.items()]
        if not self.ca:
            listen.append("--plain-http")
        return [*self.wrapper, self.binary, "serve", "--data-dir", self.data, *listen, *self.thread_flags(), *self.flags]

    def spawn(self) -> None:
        """Starts the node without waiting for it."""
        self.daemon = Daemon(*self.command_line(), log=self.log, clock=self.clock)

    def start(self, seconds: float = TIMEOUT_SECONDS) -> None:
        self.spawn()
        self.wait_until_ready(seconds)

    def readiness(self) -> bool | Pending:
        """Returns true, or the reason why the node is not ready. Fails if its process has exited."""
        if self.daemon:
            self.daemon.expect_running()
        try:
            response = request(self.metrics, "GET", "/readyz?verbose")
        except NoResponse as error:
            return Pending(error)
        return response.status == 200 or Pending(response.text)

    def is_ready(self) -> bool:
        return self.readiness() is True

    def wait_until_ready(self, seconds: float = TIMEOUT_SECONDS) -> None:
        wait_until(f"{self.data.name} is ready", self.readiness, seconds)

    def peak_megabytes(self) -> int:
        assert self.daemon
        return peak_megabytes(self.daemon.process.pid)

    def stop(self) -> int:
        """Stops the node and returns its exit code, or 0 if it was not running."""
        code = self.daemon.stop() if self.daemon else 0
        self.daemon = None
        return code

    def kill(self) -> None:
        if self.daemon:
            self.daemon.kill()
        self.daemon = None
