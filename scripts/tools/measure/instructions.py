"""Compares the instructions that two binaries need for writes and reads, counted by valgrind in a single node.

Requests come one after the other, in short rounds on a connection each. Valgrind counts from the connection's accept to
its shutdown. Timers, flushes and checkpoints only ever add to a round, so the cheapest round counts. Use optimized
builds; a binary compared with itself shows the noise.
"""

import argparse
import os
import re
import shutil
import sys
import tempfile
import time
from collections.abc import Callable
from itertools import count
from pathlib import Path
from typing import Any

from nodes import Daemon, Problem, local, say

SLAVES = 1_000
ROUND = 20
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


def round_of(request: Callable[[], object], api: Any, folder: Path) -> int:
    """The instructions of one round."""
    time.sleep(SETTLE_SECONDS)
    for file in folder.glob("counts.*"):
        file.unlink()
    for _ in range(ROUND):
        request()
    api.close()

    def totals() -> list[bytes]:
        return [found for file in folder.glob("counts.*") for found in re.findall(rb"\ntotals: (\d+)\n", file.read_bytes())]

    local.wait_for("valgrind writes its counts", 60, lambda: (bool(totals()), "it has not"))
    return max(map(int, totals()))


def measure(binary: str, folder: Path, rounds: int) -> dict[str, float]:
    """Instructions for one request of each kind."""
    say(f"counting {binary}")
    builder = local.Builder(folder, 1, True, binary)
    try:
        node = builder.up()["nodes"][0]
        builder.seats("review", 10)
        api = local.Api(node["api"], None, builder.api(node).token, timeout=120)
    finally:
        local.stop_all(builder.nodes)
    valgrind = ["valgrind", "--tool=callgrind", f"--callgrind-out-file={folder}/counts"]
    valgrind += ["--zero-before=accept4", "--dump-before=shutdown"]
    daemon = Daemon([*valgrind, *node["start"], "--request-timeout-ms", 60_000], Path(node["log_file"]), None)
    try:
        local.wait_ready(node, daemon.process, seconds=300)
        results = {}
        for name, request in workloads(api).items():
            round_of(request, api, folder)  # warms up
            results[name] = min(round_of(request, api, folder) for _ in range(rounds)) / ROUND
        return results
    finally:
        daemon.kill()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("kind", choices=["instructions"])
    parser.add_argument("--old", required=True, type=Path, help="the binary to compare with, built in the same way")
    parser.add_argument("--rounds", type=int, default=40, help=f"rounds of {ROUND} requests of each kind (default: 40)")
    options = parser.parse_args()
    if options.rounds < 1 or not options.old.is_file():
        parser.error("--old is a file, and --rounds at least 1")
    if not shutil.which("valgrind"):
        sys.exit("error: valgrind is missing: apt-get install --no-install-recommends valgrind")
    with tempfile.TemporaryDirectory(prefix="quartermaster-instructions-") as folder:
        try:
            old = measure(str(options.old.resolve()), Path(folder, "old"), options.rounds)
            new = measure(os.environ["QUARTERMASTER_BIN"], Path(folder, "new"), options.rounds)
        except (Problem, local.Problem) as problem:
            sys.exit(f"error: {problem}")
    print(f"{'instructions for a':24} {'old':>12} {'new':>12}   change")
    for name in old:
        print(f"{name:24} {old[name]:12,.0f} {new[name]:12,.0f} {new[name] / old[name] - 1:+8.1%}")


if __name__ == "__main__":
    main()
