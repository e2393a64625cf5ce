"""scripts/soak report: the time and the memory of a true-up report on a long journal.

One node gets seat sessions and refused checkouts, and is restarted, so that its peak memory is that of the report.
"""

import argparse
import os
import socket
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime
from pathlib import Path
from urllib.parse import urlsplit

from author import PASSWORD, Author
from compat import UTC
from nodes import Clock, Node, Problem, basic, say

from measure.lists import begin

CONNECTIONS = 16
PER_ACCOUNT = 3_000
PIPELINED = 100
SESSIONS = 100


def fill(by: Author, refusals: int) -> None:
    by.install(201, "seats", {"label": "Seats", "seats": [{"type": "review", "count": SESSIONS}]})
    by.do(200, "PATCH", "/api/v1/seats/review", {"lease_ms": 86_400_000})
    for _ in range(SESSIONS):
        by.do(201, "POST", "/api/v1/sessions", {})

    def refused(first: int) -> int:
        """Each account asks for other seat types, because repeated refusals would not be audit records."""
        name = f"user-{first}"
        by.do(201, "POST", "/api/v1/users", {"name": name, "password": PASSWORD, "roles": ["seat_holder"]})
        head = f"POST /api/v1/sessions HTTP/1.1\r\nHost: q\r\nAuthorization: {basic(name, PASSWORD)}\r\n"
        count = 0
        for number in range(first, min(first + PER_ACCOUNT, refusals), PIPELINED):
            body = f'{{"type": "absent-{number}"}}'
            rest = f"Content-Type: application/json\r\nContent-Length: {len(body)}\r\n\r\n{body}"
            with socket.create_connection(("127.0.0.1", urlsplit(by.node.api).port or 0)) as connection:
                connection.sendall(((head + rest) * (PIPELINED - 1) + head + "Connection: close\r\n" + rest).encode())
                count += connection.makefile("rb").read().count(b"HTTP/1.1 404")
        return count

    with ThreadPoolExecutor(CONNECTIONS) as threads:
        say(f"{sum(threads.map(refused, range(0, refusals, PER_ACCOUNT)))} refusals")


def command(binary: Path, *arguments: object) -> None:
    """Runs a command, and prints its time and its peak memory."""
    began = time.monotonic()
    _, status, used = os.wait4(os.posix_spawn(binary, [str(binary), *map(str, arguments)], {}), 0)
    if status:
        raise Problem(f"{arguments[0]} {arguments[1]} failed")
    times = f"{time.monotonic() - began:.1f} s, {used.ru_utime + used.ru_stime:.1f} s of its own CPU time"
    say(f"{arguments[0]} {arguments[1]}: {times}, {used.ru_maxrss >> 10} MB")


def measure(node: Node, home: Path) -> None:
    def peak() -> int:
        assert node.daemon
        return int(Path(f"/proc/{node.daemon.process.pid}/status").read_text().split("VmHWM:")[1].split()[0]) >> 10

    before, file = peak(), home / "report.tar"
    client = ["--addr", node.api, "--user", "admin", "--password-file", home / "admin.password"]
    command(node.binary, "report", "make", "--out", file, *client)
    say(f"the node's peak memory: {before} MB before, {peak()} MB after")
    command(node.binary, "report", "verify", file, "--ca", home / "operator" / "ca.pem")


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/soak report", description=__doc__)
    parser.add_argument("kind", choices=["report"], help=argparse.SUPPRESS)
    parser.add_argument("--refusals", type=int, default=300_000)
    refusals = parser.parse_args().refusals
    with tempfile.TemporaryDirectory(prefix="quartermaster-report-") as folder:
        home = Path(folder)
        node = Node(Path(os.environ["QUARTERMASTER_BIN"]).resolve(), home / "data", home / "node.log", None)
        by = Author(node, Clock(home / "clock", datetime.now(UTC)), home)
        try:
            begin(by)
            fill(by, refusals)
            if by.surprises:
                raise Problem("\n".join(by.surprises))
            node.stop()
            node.start(600)
            measure(node, home)
        except Problem as problem:
            sys.exit(f"error: {problem}")
        finally:
            node.stop()


if __name__ == "__main__":
    main()
