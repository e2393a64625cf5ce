"""Moves the clocks of a released node and a new one by days, and checks that the first reports count at the new time."""

import argparse
from datetime import datetime, timedelta
from functools import partial
from pathlib import Path

from testkit.checks import Problem, say, wait_until
from testkit.client import PASSWORD, Client
from testkit.clock import Clock
from testkit.cluster import start_cluster
from testkit.compat import UTC, parse_time
from testkit.node import SLOW_ELECTIONS, current_binary
from testkit.process import run
from testkit.tool import run_main, temp_dir


def outage(client: Client, leader: int, days: int) -> None:
    """Reports right after the clocks have jumped. The administrator must accept a jump of more than 40 days."""
    client.call(200, "POST", "/api/v1/cluster/leader", {"node": leader})
    client.add_token("expired", client.call(201, "POST", "/api/v1/tokens", {"ttl_ms": 3_600_000})["token"])
    client.clock.set(client.clock.now() + timedelta(days=days))
    slave = f"{client.clock.now():%Y-%m-%d}"
    report = {"slave": slave, "sequence": 1, "rows": [{"bytes": 1}]}
    if days > 40:
        client.call(503, "POST", "/api/v1/usage", report)
        client.call(200, "POST", "/api/v1/login", {"username": "admin", "password": PASSWORD}, "nobody")
        # The command is refused until the leader has polled the other node's clock again.
        accept = partial(run, client.node.binary, "cluster", "time", "--accept", "--yes", *client.login_flags())
        wait_until("the new time is accepted", accept, 30, ignore=(Problem,))
    wait_until("a report counts", lambda: client.request("POST", "/api/v1/usage", report).status == 200, 30)
    client.call(401, "GET", "/api/v1/pools", who="expired")
    counted = parse_time(client.call(200, "GET", f"/api/v1/slaves/{slave}")["first_report"])
    if client.clock.now() - counted > timedelta(hours=1):
        client.failures.append(f"a report of {slave} counted at {counted}")


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/soak outage", description=__doc__)
    parser.add_argument("--old", type=Path, required=True, help="a released binary; scripts/soak provides the latest by default")
    options = parser.parse_args()

    with temp_dir() as home:
        clock = Clock(home / "clock", datetime.now(UTC).replace(hour=12))
        clock.environment["FAKETIME_NO_CACHE"] = "1"
        with start_cluster(home, 1, binary=options.old.resolve(), flags=SLOW_ELECTIONS, clock=clock) as cluster:
            cluster.binary = current_binary()
            cluster.add_voter()
            old, new = (Client(member, home) for member in cluster.members)
            for what, client, leader in [("a new follower", new, 1), ("an old follower", old, 2), ("a new leader", new, 2)]:
                for days in (2, 50):
                    say(f"{what}, {days} days later")
                    outage(client, leader, days)
                    client.check()
    say("no report counted at the old time")


if __name__ == "__main__":
    run_main(main)
