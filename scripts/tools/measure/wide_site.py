"""A site of a given size for `scripts/bench wide`: that of the vendors' benchmark, with accounts, seats and a past."""

import contextlib
import itertools
import secrets
from collections.abc import Iterator
from datetime import date, datetime, timedelta
from typing import NamedTuple

from testkit.checks import Pending, wait_until
from testkit.client import Client
from testkit.clock import Clock
from testkit.cluster import start_cluster
from testkit.compat import UTC
from testkit.node import current_binary
from testkit.process import run
from testkit.tool import temp_dir

from measure.cost import NO_PASSWORD
from measure.vendors import POOL_SIZE, Site, fill, slave_name

BATCH_SIZE = 1_000
SLAVES_PER_USER = 25
SLAVES_PER_JOB = 60
# The licenses expire at even intervals within this time.
EXPIRY_DAYS = 730


class Size(NamedTuple):
    slaves: int = 5_000
    """Pools, users, tokens and jobs grow with this."""
    silent: int = 400
    """The number of slaves that report only on the first day."""
    licenses: int = 30
    days: int = 4
    records: int = 20_000
    """The minimum length of the journal."""


def add_objects(client: Client, size: Size) -> None:
    for number in range(size.licenses):
        expiry = date.today() + timedelta(days=2 + number * EXPIRY_DAYS // size.licenses)
        client.install(
            201, "more", {"label": f"more-{number}", "quota": "1GB", "expiration_time": str(expiry)}, "splunk", "ed25519"
        )

    users = [f"user-{number}" for number in range(size.slaves // SLAVES_PER_USER)]
    for user in users:
        client.call(201, "POST", "/api/v1/users", {"name": user, "password": NO_PASSWORD + secrets.token_hex(), "roles": []})
        client.call(201, "POST", "/api/v1/tokens", {"user": user, "label": "agent"})
    client.call(200, "PUT", "/api/v1/user-groups/team", {"roles": ["viewer"], "members": users[:500]})

    for pool in range(size.slaves // POOL_SIZE):
        client.call(200, "PATCH", f"/api/v1/pools/p{pool}", {"slaves": [f"p{pool}-*"]})


def live_day(client: Client, size: Size, sequence: int) -> None:
    """Begins the next day, on which all slaves report except the silent ones. Those are the last."""
    today = client.call(200, "GET", "/api/v1/cluster")["day"]
    client.clock.set(client.clock.now() + timedelta(days=1))
    wait_until("the day closes", lambda: client.call(200, "GET", "/api/v1/cluster")["day"] != today or Pending(today))

    for first in range(0, size.slaves - size.silent, BATCH_SIZE):
        reports = []
        for number in range(first, min(first + BATCH_SIZE, size.slaves - size.silent)):
            row = {"bytes": 1_234, "sourcetype": f"type-{number % 20}", "host": f"host-{number}", "index": f"index-{number % 7}"}
            reports.append({"slave": slave_name(number), "sequence": sequence, "rows": [row]})
        client.call(200, "POST", "/api/v1/usage", {"reports": reports})


def add_current_state(client: Client, size: Size) -> None:
    """Adds what would not last through the days: jobs, and the reading of a source."""
    jobs = size.slaves // SLAVES_PER_JOB
    client.install(201, "seats", {"label": "seats", "seats": [{"type": "sim", "count": jobs // 2}]}, key="ed25519")
    for number in range(jobs):
        client.request("POST", "/api/v1/sessions", {"type": "sim", "queue": True, "client": f"job-{number}"})

    reading = {
        "kind": "flexnet",
        "licenses": [],
        "meters": [{"name": "sim", "unit": "seats", "daily": False, "limit": jobs, "used": jobs}],
        "holders": {"interval_ms": 180_000, "hosts": {}},
        "survey": {
            "holders": {"sim": [{"state": "checked_out", "name": f"desk-{number}", "seats": 1} for number in range(jobs)]}
        },
    }
    client.call(204, "POST", "/api/v1/sources/eda/readings", reading)


@contextlib.contextmanager
def start_wide_site(size: Size) -> Iterator[Site]:
    with temp_dir() as home:
        clock = Clock(home / "clock", datetime.now(UTC).replace(hour=6) - timedelta(days=size.days))
        with start_cluster(home, 1, clock=clock, is_benchmark=True) as cluster:
            client = cluster.client()
            fill(client, size.slaves)
            add_objects(client, size)
            for sequence in range(2, size.days + 2):
                live_day(client, size, sequence)

            load = ["bench", "report", "--url", client.node.api, "--token-file", cluster.token_file, "--slaves", 64]
            for number in itertools.count(1):
                if client.call(200, "GET", "/api/v1/cluster")["applied_seq"] >= size.records:
                    break
                run(current_binary(), *load, "--run", number, "--warm-up", "1ms", "--measure", "200ms")

            add_current_state(client, size)
            client.check()
            yield Site(cluster.members[0], size.slaves)
