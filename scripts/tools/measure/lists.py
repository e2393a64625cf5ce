"""scripts/soak lists: how long pages of /api/v1 and of the console take on one node with many slaves, pools and days.

Each slave is named by a pool. Every tenth pool is over its quota each day. One slave of each pool reports on the closed
days, and all of them on the last. The node's clock is moved by libfaketime.
"""

import argparse
import os
import random
import statistics
import sys
import tempfile
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime, timedelta
from pathlib import Path

from author import PASSWORD, Author
from compat import UTC
from nodes import Clock, Node, Problem, say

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
    *(f"usage/days?limit=10&from={BEGIN:%Y-%m-%d}&by={by}" for by in DIMENSIONS),
    *(f"usage/changes?by={by}" for by in DIMENSIONS),
    *(f"usage/top?by={by}" for by in DIMENSIONS),
    *(f"usage/top?pool=pool-1&by={by}" for by in ("slave", "sourcetype")),
    *(f"slaves?limit=50&sort={sort}" for sort in ("-used", "label", "-warnings")),
    *("attention", "usage/hours", "stacks", "pools/pool-1", "forecast"),
    *(f"journal?limit=50&before={2**63}&audit=true&{query}" for query in (f"to={BEGIN:%Y-%m-%d}", "object=nothing")),
]
SCREENS = f"""/ /messages /licenses /pools /pools?slaves.search=nobody&pools.search=nothing /pools?slaves.state=violating
/pool?name={REST} /pool?name=pool-1 /usage /usage?by=slave /usage?by=host /seats /journal /journal?bulk=true
/journal?journal.object=nothing /cluster /people /settings /do/create-pool /do/delete-pool?name=pool-1""".split()


def begin(by: Author) -> None:
    """Starts a cluster of one node, with a license."""
    node = by.node
    by.password_file.write_text(PASSWORD, encoding="utf-8")
    places = ["--data-dir", node.data, "--operator-dir", by.home / "operator", "--peer", node.peer, "--api", node.api]
    names = ["--name", "lists", "--zone", "UTC", "--host", "127.0.0.1"]
    by.offline(0, "cluster", "init", *places, *names, "--admin-password-file", by.password_file)
    node.start()
    install_license(by)


def install_license(by: Author) -> None:
    """Signs in, trusts a new issuer, and installs a large quota."""
    token = by.do(201, "POST", "/api/v1/tokens", {"label": "lists"})["token"]
    by.token("admin", token)
    by.who["browser"] = {"Cookie": f"qm={token}"}
    by.do(201, "POST", "/api/v1/keys", {"public_key": by.issuer("first"), "label": "first"})
    by.install(201, "large", {"label": "Large", "quota": "1TB"})


def fill(by: Author, slaves: int, pools: int, days: int) -> None:
    draw = random.Random(1)
    guids = [str(uuid.UUID(int=draw.getrandbits(128))).upper() for _ in range(slaves)]
    own = pools - by.do(200, "GET", "/api/v1/pools")["total"]

    def create(number: int) -> None:
        pool = {"name": f"pool-{number}", "stack": "enterprise", "quota": 100_000 if number % 10 else 1}
        by.do(201, "POST", "/api/v1/pools", {**pool, "slaves": guids[number::own]})

    say(f"{pools} pools")
    with ThreadPoolExecutor(8) as threads:
        list(threads.map(create, range(own)))
    say(f"{days} days")
    for day in range(days):
        now = BEGIN + timedelta(days=day)
        by.clock.set(max(now, by.clock.now()))
        by.wait("/api/v1/cluster", "day", f"{now:%Y-%m-%d}")
        reports = [
            {"slave": guid, "sequence": day + 1, "rows": [{"bytes": draw.randrange(2, 5_000), "host": guid}]}
            for guid in (guids if day == days - 1 else guids[:own])
        ]
        for first in range(0, len(reports), BATCH):
            by.do(200, "POST", "/api/v1/usage", {"reports": reports[first : first + BATCH]})


def measure(by: Author, method: str, path: str, who: str = "admin") -> None:
    times = []
    for _ in range(ROUNDS):
        begun = time.perf_counter()
        by.do(200, method, path, who=who)
        times.append((time.perf_counter() - begun) * 1_000)
    print(f"{statistics.median(times):9.1f} {max(times):9.1f}  {method} {path}", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/soak", description=__doc__)
    parser.add_argument("kind", choices=["lists"])
    parser.add_argument("--slaves", type=int, default=100_000)
    parser.add_argument("--pools", type=int, default=10_000)
    parser.add_argument("--days", type=int, default=30)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        home = Path(folder)
        clock = Clock(home / "clock", BEGIN)
        by = Author(Node(Path(os.environ["QUARTERMASTER_BIN"]), home / "node", home / "log", clock), clock, home)
        try:
            begin(by)
            fill(by, options.slaves, options.pools, options.days)
            print("median ms    max ms  request")
            for path in PAGES:
                measure(by, "GET", f"/api/v1/{path}")
            measure(by, "DELETE", "/api/v1/dry-run/pools/pool-1?changes=true")
            measure(by, "DELETE", "/api/v1/dry-run/pools/pool-1?replay=30d")
            for path in SCREENS:
                measure(by, "GET", f"/ui{path}", "browser")
        finally:
            by.node.stop()
        if by.surprises:
            raise Problem("\n".join(["not as expected:", *by.surprises[:10]]))


if __name__ == "__main__":
    try:
        main()
    except Problem as problem:
        sys.exit(str(problem))
