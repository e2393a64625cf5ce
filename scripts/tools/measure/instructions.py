"""Compares the instructions that two binaries need for writes and reads, counted by valgrind in a single node.

Requests come one after the other, in short rounds on a connection each. Valgrind counts from the connection's accept to
its shutdown. Timers, flushes and checkpoints only ever add to a round, so the cheapest round counts. Use optimized
builds; a binary compared with itself shows the noise.
"""

import argparse
import random
import re
import time
import uuid
from collections.abc import Callable
from itertools import count
from pathlib import Path
from typing import Any

from testkit.checks import say, wait_until
from testkit.cluster import LARGE_LICENSE, start_cluster
from testkit.node import current_binary
from testkit.tool import run_main, temp_dir

SLAVES = 1_000
SITE_SLAVES, SITE_POOLS = 50_000, 500
# Lets the node finish what the last round left.
SETTLE_SECONDS = 0.1


def workloads(api: Any) -> dict[str, Callable[[], object]]:
    """One request of each kind. The batches come first, and make all slaves known."""
    numbers = count()

    def report() -> dict[str, object]:
        sequence, slave = divmod(next(numbers), SLAVES)
        row = {"bytes": 1_000, "sourcetype": "syslog", "host": f"host{slave % 10}", "source": "messages", "index": "main"}
        return {"slave": f"slave-{slave}", "sequence": sequence, "rows": [row]}

    return {
        "batch of 100 reports": lambda: api.post("usage", {"reports": [report() for _ in range(100)]}),
        "single report": lambda: api.post("usage", report()),
        "read of a slave": lambda: api.get("slaves/slave-1"),
        "seat taken and returned": lambda: api.call("DELETE", f"sessions/{api.post('sessions', {'type': 'review'})['seat']}"),
    }


def site_workloads(api: Any) -> dict[str, Callable[[], object]]:
    """Creates a site whose pools list its slaves by GUID, and lets each slave report once, with its own host."""
    numbers, source = count(), random.Random(1)
    guids = [str(uuid.UUID(int=source.getrandbits(128))).upper() for _ in range(SITE_SLAVES)]
    for pool in range(SITE_POOLS):
        api.post("pools", {"name": f"site-{pool}", "stack": "enterprise", "quota": "1GB", "slaves": guids[pool::SITE_POOLS]})

    def report() -> dict[str, object]:
        # A step that has no factor in common with the number of slaves visits them all, in a scattered order.
        number = next(numbers)
        slave = number * 7_919 % SITE_SLAVES
        row = {"bytes": 1_000, "sourcetype": "syslog", "host": f"host{slave}", "source": "messages", "index": "main"}
        return {"slave": guids[slave], "sequence": number // SITE_SLAVES, "rows": [row]}

    def batch(size: int) -> object:
        return api.post("usage", {"reports": [report() for _ in range(size)]})

    for _ in range(SITE_SLAVES // 1_000):
        batch(1_000)
    return {"batch of a site": lambda: batch(100)}


def round_of(request: Callable[[], object], api: Any, folder: Path, requests: int) -> int:
    """Returns the number of instructions in one round."""
    time.sleep(SETTLE_SECONDS)
    for file in folder.glob("counts.*"):
        file.unlink()
    for _ in range(requests):
        request()
    api.close()

    def totals() -> list[bytes]:
        return [found for file in folder.glob("counts.*") for found in re.findall(rb"\ntotals: (\d+)\n", file.read_bytes())]

    wait_until("valgrind writes its counts", totals)
    return max(map(int, totals()))


def measure(binary: Path, rounds: int, requests: int) -> dict[str, float]:
    """Returns the number of instructions for one request of each kind."""
    say(f"counting {binary}")
    with (
        temp_dir() as folder,
        start_cluster(folder, 1, binary=binary, flags=["--request-timeout-ms", 60_000], is_benchmark=True) as cluster,
    ):
        cluster.install_licenses(LARGE_LICENSE, {"label": "Seats", "seats": [{"type": "review", "count": 10}]})
        [node] = cluster.members
        node.stop()
        node.wrapper = ["valgrind", "--tool=callgrind", f"--callgrind-out-file={folder}/counts"]
        node.wrapper += ["--zero-before=accept4", "--dump-before=shutdown"]
        node.start(300)

        api = node.connect()
        results = {}
        # The site comes last, because its pools would make the other reports dearer.
        for create in (workloads, site_workloads):
            for name, request in create(api).items():
                round_of(request, api, folder, requests)  # warms up
                results[name] = min(round_of(request, api, folder, requests) for _ in range(rounds)) / requests
        return results


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/soak instructions", description=__doc__)
    parser.add_argument("--old", type=Path, help="the binary to compare with, built in the same way (default: this build)")
    parser.add_argument("--rounds", type=int, default=40, help="rounds for each kind of request (default: 40)")
    parser.add_argument("--requests", type=int, default=20, help="requests in each round (default: 20)")
    options = parser.parse_args()
    if min(options.rounds, options.requests) < 1 or (options.old and not options.old.is_file()):
        parser.error("--old must be a file, and the counts at least 1")

    new = measure(current_binary(), options.rounds, options.requests)
    old = measure(options.old.resolve() if options.old else current_binary(), options.rounds, options.requests)
    print(f"{'instructions for a':24} {'old':>12} {'new':>12}   change")
    for name in old:
        print(f"{name:24} {old[name]:12,.0f} {new[name]:12,.0f} {new[name] / old[name] - 1:+8.1%}")


if __name__ == "__main__":
    run_main(main)
