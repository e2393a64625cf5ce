"""Moves the clocks of a released node and a new one by days, and checks that the first reports count at the new time."""

import argparse
import os
import sys
import tempfile
from datetime import datetime, timedelta
from pathlib import Path

from author import PASSWORD, Author
from compat import UTC, parse_time
from nodes import Clock, Node, Problem, local, say

TIMERS = ["--heartbeat-ms", 150, "--election-min-ms", 1000, "--election-max-ms", 2000]


def form(old: Author, new: Author) -> None:
    """Makes the released node voter 1 and the new one voter 2."""
    operator, ticket = ["--operator-dir", old.home / "operator", "--host", "127.0.0.1"], old.home / "ticket"
    first, second = (["--data-dir", by.node.data, "--peer", by.node.peer, "--api", by.node.api] for by in (old, new))
    old.password_file.write_text(PASSWORD, encoding="utf-8")
    old.offline(0, "cluster", "init", *first, *operator, "--name", "outage", "--admin-password-file", old.password_file)
    old.node.start()
    old.command(0, "cluster", "ticket", *operator, "--out", ticket)
    new.offline(0, "cluster", "join", *second, "--ticket", ticket, "--node-name", "n2")
    new.node.start()
    old.command(0, "cluster", "promote", 2)


def outage(by: Author, leader: int, days: int) -> None:
    """Asks one node right after the clocks have jumped. A step of over 40 days waits for the administrator."""
    by.do(200, "POST", "/api/v1/cluster/leader", {"node": leader})
    by.token("expired", by.do(201, "POST", "/api/v1/tokens", {"ttl_ms": 3_600_000})["token"])
    waits = days > 40 and by.do(200, "GET", "/api/v1/cluster")["rules"] >= 6
    by.clock.set(by.clock.now() + timedelta(days=days))
    slave = f"{by.clock.now():%Y-%m-%d}"
    report = {"slave": slave, "sequence": 1, "rows": [{"bytes": 1}]}
    if waits:
        by.do(503, "POST", "/api/v1/usage", report)
        by.do(200, "POST", "/api/v1/login", {"username": "admin", "password": PASSWORD}, "nobody")
        by.command(0, "cluster", "time", "--accept", "--yes")
    local.wait_for("a report counts", 30, lambda: (by.ask("POST", "/api/v1/usage", report).status == 200, "not yet"))
    by.do(401, "GET", "/api/v1/pools", who="expired")
    counted = parse_time(by.do(200, "GET", f"/api/v1/slaves/{slave}")["first_report"])
    if by.clock.now() - counted > timedelta(hours=1):
        by.surprises.append(f"a report of {slave} counted at {counted}")


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/soak outage", description=__doc__)
    parser.add_argument("kind", choices=["outage"], help=argparse.SUPPRESS)
    parser.add_argument("--old", type=Path, required=True, help="a released binary")
    binaries = {"old": parser.parse_args().old, "new": Path(os.environ["QUARTERMASTER_BIN"])}
    with tempfile.TemporaryDirectory() as folder:
        home = Path(folder)
        clock = Clock(home / "clock", datetime.now(UTC))
        clock.environment["FAKETIME_NO_CACHE"] = "1"
        nodes = [Node(binary, home / name, home / f"{name}.log", clock, TIMERS) for name, binary in binaries.items()]
        old, new = (Author(node, clock, home) for node in nodes)
        try:
            form(old, new)
            for what, by, leader in [("a new follower", new, 1), ("an old follower", old, 2), ("a new leader", new, 2)]:
                for days in (2, 50):
                    say(f"{what}, {days} days later")
                    outage(by, leader, days)
                    if old.surprises or new.surprises:
                        raise Problem("\n".join(old.surprises + new.surprises))
        finally:
            for node in nodes:
                node.kill()
    say("no report counted at the old time")


if __name__ == "__main__":
    try:
        main()
    except Problem as problem:
        sys.exit(str(problem))
