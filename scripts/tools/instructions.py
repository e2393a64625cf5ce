"""Compares the instructions that two binaries need for writes and reads, counted by valgrind in a single node.

Requests come one after the other, so both binaries do the same work. What an idle node does in the same time is
subtracted. The run is too short for a checkpoint.
"""

import argparse
import os
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from itertools import count
from pathlib import Path
from typing import Any

from nodes import Daemon, Problem, local, say

SLAVES = 1_000
IDLE_SECONDS = 5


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


def dump(node: Daemon, folder: Path) -> tuple[int, float]:
    """The instructions since the last call, and the time."""
    subprocess.run(["callgrind_control", "--dump", str(node.process.pid)], check=True, capture_output=True)
    newest = max(folder.glob("counts.*"), key=lambda file: int(file.suffix[1:]))
    return int(newest.read_text(encoding="utf-8", errors="replace").split("\nsummary:")[1].split()[0]), time.monotonic()


def measure(binary: str, folder: Path, requests: int) -> dict[str, float]:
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
    daemon = Daemon([*valgrind, *node["start"], "--request-timeout-ms", 60_000], Path(node["log_file"]), None)

    def counted(work: Callable[[], object], times: int) -> tuple[int, float]:
        _, begun = dump(daemon, folder)
        for _ in range(times):
            work()
        instructions, ended = dump(daemon, folder)
        return instructions, ended - begun

    try:
        local.wait_ready(node, daemon.process, seconds=300)
        idle, idle_seconds = counted(lambda: time.sleep(1), IDLE_SECONDS)
        results = {}
        for name, request in workloads(api).items():
            for _ in range(SLAVES // 50):
                request()
            instructions, seconds = counted(request, requests)
            results[name] = (instructions - idle * seconds / idle_seconds) / requests
        return results
    finally:
        daemon.kill()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("kind", choices=["instructions"])
    parser.add_argument("--old", required=True, type=Path, help="the binary to compare with, built in the same way")
    parser.add_argument("--requests", type=int, default=1_000, help="requests of each kind (default: 1000)")
    options = parser.parse_args()
    if options.requests < 1 or not options.old.is_file():
        parser.error("--old is a file, and --requests at least 1")
    if not shutil.which("valgrind"):
        sys.exit("error: valgrind is missing: apt-get install --no-install-recommends valgrind")
    with tempfile.TemporaryDirectory(prefix="quartermaster-instructions-") as folder:
        try:
            old = measure(str(options.old.resolve()), Path(folder, "old"), options.requests)
            new = measure(os.environ["QUARTERMASTER_BIN"], Path(folder, "new"), options.requests)
        except (Problem, local.Problem) as problem:
            sys.exit(f"error: {problem}")
    print(f"{'instructions for a':24} {'old':>12} {'new':>12}   change")
    for name in old:
        print(f"{name:24} {old[name]:12,.0f} {new[name]:12,.0f} {new[name] / old[name] - 1:+8.1%}")


if __name__ == "__main__":
    main()
