"""scripts/soak lists: how long pages of /api/v1 and of the console take on one node with many slaves, pools and days.

Each slave is named by a pool. Every tenth pool is over its quota each day. One slave of each pool reports on the closed
days, and all of them on the last. The node's clock is moved by libfaketime.
"""

import argparse
import random
import statistics
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime, timedelta

from testkit.checks import say
from testkit.client import Client
from testkit.clock import Clock
from testkit.cluster import LARGE_LICENSE, start_cluster
from testkit.compat import UTC
from testkit.tool import run_main, temp_dir

BEGIN = datetime(2026, 3, 1, 12, tzinfo=UTC)
BATCH = 1_000
ROUNDS = 9
REST = "auto_generated_pool_enterprise"
DIMENSIONS = ("pool", "stack", "slave", "host")
PAGES = [
    *(f"pools?limit=50&{query}" for query in ("after=pool-5", "search=nothing", "stack=nothing", "sort=fullest")),
    *(f"slaves?limit=50&{query}" for query in ("after=8", "search=absent", "pool=pool-1", f"pool={REST}")),
    *(f"slaves?limit=50&state={state}" for state in ("active", "silent", "orphan", "violating")),
    *(f"messages?limit=50&{query}" for query in ("severity=WARN", "category=license_expired", "sort=severity")),
    *(f"usage/days?limit=10&from={BEGIN:%Y-%m-%d}&by={dimension}" for dimension in DIMENSIONS),
    *(f"usage/changes?by={dimension}" for dimension in DIMENSIONS),
    *(f"usage/top?by={dimension}" for dimension in DIMENSIONS),
    *(f"usage/top?pool=pool-1&by={dimension}" for dimension in ("slave", "sourcetype")),
    *(f"slaves?limit=50&sort={sort}" for sort in ("-used", "label", "-warnings")),
    *("attention", "usage/hours", "stacks", "pools/pool-1", "forecast"),
    *(f"journal?limit=50&before={2**63}&audit=true&{query}" for query in (f"to={BEGIN:%Y-%m-%d}", "object=nothing")),
]
SCREENS = f"""/ /messages /licenses /pools /pools?search=nothing /pools?slaves.state=violating
/pool?name={REST} /pool?name=pool-1 /usage /usage?by=slave /usage?by=host /seats /journal /journal?bulk=true
/journal?journal.object=nothing /cluster /people /settings /do/create-pool /do/delete-pool?name=pool-1""".split()


def fill(client: Client, slaves: int, pools: int, days: int) -> None:
    draw = random.Random(1)
    guids = [str(uuid.UUID(int=draw.getrandbits(128))).upper() for _ in range(slaves)]
    own = pools - client.call(200, "GET", "/api/v1/pools")["total"]

    def create(number: int) -> None:
        pool = {"name": f"pool-{number}", "stack": "enterprise", "quota": 100_000 if number % 10 else 1}
        client.call(201, "POST", "/api/v1/pools", {**pool, "slaves": guids[number::own]})

    say(f"{pools} pools")
    with ThreadPoolExecutor(8) as threads:
        list(threads.map(create, range(own)))
    say(f"{days} days")
    for day in range(days):
        now = BEGIN + timedelta(days=day)
        client.clock.set(max(now, client.clock.now()))
        client.wait_for_field("/api/v1/cluster", "day", f"{now:%Y-%m-%d}")
        reports = [
            {"slave": guid, "sequence": day + 1, "rows": [{"bytes": draw.randrange(2, 5_000), "host": guid}]}
            for guid in (guids if day == days - 1 else guids[:own])
        ]
        for first in range(0, len(reports), BATCH):
            client.call(200, "POST", "/api/v1/usage", {"reports": reports[first : first + BATCH]})


def measure(client: Client, method: str, path: str, who: str = "admin") -> None:
    times = []
    for _ in range(ROUNDS):
        begun = time.perf_counter()
        client.call(200, method, path, who=who)
        times.append((time.perf_counter() - begun) * 1_000)
    print(f"{statistics.median(times):9.1f} {max(times):9.1f}  {method} {path}", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/soak lists", description=__doc__)
    parser.add_argument("--slaves", type=int, default=100_000)
    parser.add_argument("--pools", type=int, default=10_000)
    parser.add_argument("--days", type=int, default=30)
    options = parser.parse_args()
    with temp_dir() as home, start_cluster(home, 1, clock=Clock(home / "clock", BEGIN)) as cluster:
        cluster.install_licenses(LARGE_LICENSE)
        client = cluster.client()
        fill(client, options.slaves, options.pools, options.days)

        print("median ms    max ms  request")
        for path in PAGES:
            measure(client, "GET", f"/api/v1/{path}")
        measure(client, "DELETE", "/api/v1/dry-run/pools/pool-1?changes=true")
        measure(client, "DELETE", "/api/v1/dry-run/pools/pool-1?replay=30d")
        for path in SCREENS:
            measure(client, "GET", f"/ui{path}", "browser")
        client.check()


if __name__ == "__main__":
    run_main(main)
