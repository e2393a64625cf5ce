"""scripts/soak report: the time and the memory of a true-up report on a long journal.

One node gets seat sessions and refused checkouts, and is restarted, so that its peak memory is that of the report.
"""

import argparse
import os
import socket
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from testkit.checks import Problem, say
from testkit.client import PASSWORD, Client
from testkit.cluster import LARGE_LICENSE, start_cluster
from testkit.node import Node
from testkit.process import environment
from testkit.tool import run_main, temp_dir
from testkit.web import basic_auth

CONNECTIONS = 16
PER_ACCOUNT = 3_000
PIPELINED = 100
SESSIONS = 100


def fill(client: Client, refusals: int) -> None:
    client.install(201, "seats", {"label": "Seats", "seats": [{"type": "review", "count": SESSIONS}]})
    client.call(200, "PATCH", "/api/v1/seats/review", {"lease_ms": 86_400_000})
    for _ in range(SESSIONS):
        client.call(201, "POST", "/api/v1/sessions", {})

    def refused(first: int) -> int:
        """Each account asks for other seat types, because repeated refusals would not be audit records."""
        name = f"user-{first}"
        client.call(201, "POST", "/api/v1/users", {"name": name, "password": PASSWORD, "roles": ["seat_holder"]})
        head = f"POST /api/v1/sessions HTTP/1.1\r\nHost: q\r\nAuthorization: {basic_auth(name, PASSWORD)}\r\n"
        count = 0
        for number in range(first, min(first + PER_ACCOUNT, refusals), PIPELINED):
            body = f'{{"type": "absent-{number}"}}'
            rest = f"Content-Type: application/json\r\nContent-Length: {len(body)}\r\n\r\n{body}"
            with socket.create_connection(("127.0.0.1", client.node.api_port)) as connection:
                connection.sendall(((head + rest) * (PIPELINED - 1) + head + "Connection: close\r\n" + rest).encode())
                count += connection.makefile("rb").read().count(b"HTTP/1.1 404")
        return count

    with ThreadPoolExecutor(CONNECTIONS) as threads:
        say(f"{sum(threads.map(refused, range(0, refusals, PER_ACCOUNT)))} refusals")


def command(binary: Path, *arguments: object) -> None:
    """Runs a command, and prints its time and its peak memory."""
    began = time.monotonic()
    _, status, used = os.wait4(os.posix_spawn(binary, [str(binary), *map(str, arguments)], environment()), 0)
    if status:
        raise Problem(f"{arguments[0]} {arguments[1]} failed")
    times = f"{time.monotonic() - began:.1f} s, {used.ru_utime + used.ru_stime:.1f} s of its own CPU time"
    say(f"{arguments[0]} {arguments[1]}: {times}, {used.ru_maxrss >> 10} MB")


def measure(node: Node, home: Path) -> None:

    before, file = node.peak_megabytes(), home / "report.tar"
    client = ["--addr", node.api, "--user", "admin", "--password-file", home / "admin.password"]
    command(node.binary, "report", "make", "--out", file, *client)
    say(f"the node's peak memory: {before} MB before, {node.peak_megabytes()} MB after")
    command(node.binary, "report", "verify", file, "--ca", home / "operator" / "ca.pem")


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/soak report", description=__doc__)
    parser.add_argument("--refusals", type=int, default=300_000)
    refusals = parser.parse_args().refusals
    with temp_dir() as home, start_cluster(home, 1) as cluster:
        cluster.install_licenses(LARGE_LICENSE)
        client = cluster.client()
        fill(client, refusals)
        client.check()

        client.node.stop()
        client.node.start(600)
        measure(client.node, home)


if __name__ == "__main__":
    run_main(main)
