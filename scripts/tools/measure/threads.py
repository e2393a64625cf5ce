"""Compares a node that has three request threads with one that has none, in alternation.

Each is a single node with a pool for every 100 slaves. The first rows show its CPU time for a request. The others show the
median latency of single reports, while `wrk` requests one list on eight connections.
"""

import argparse
import contextlib
import functools
import itertools
import json
import random
import time
from collections.abc import Callable, Iterator
from statistics import median

from testkit.checks import expect, say
from testkit.node import current_binary, version
from testkit.process import Daemon, run
from testkit.tool import run_main

from measure.vendors import ADMIN, POOL_SIZE, Site, slave_name, start_site

REQUEST_THREADS = (3, 0)
BATCH_SIZE = 100
LIST_CLIENTS = 8
SAMPLE_SECONDS = 1.5
# This lets wrk connect before a sample, and the node finish wrk's last requests after it.
SETTLE_SECONDS = 0.4
LISTS = (
    "/api/v1/attention",
    "/api/v1/usage/days?by=slave",
    "/api/v1/statement",
    "/services/licenser/pools?count=0",
    "/services/licenser/slaves?count=0",
    "/services/licenser/slaves?sort_key=label",
)

# The slaves have already used sequence number 1.
SEQUENCES = itertools.count(2)
RUNS = itertools.count(1)


def send_reports(site: Site, count: int) -> float:
    """Sends one request with the reports of random slaves, and returns its latency in seconds."""
    sequence = next(SEQUENCES)
    names = map(slave_name, random.sample(range(site.slaves), count))
    body = json.dumps({"reports": [{"slave": name, "sequence": sequence, "rows": [{"bytes": 1}]} for name in names]})

    started = time.perf_counter()
    site.send(200, "POST", "/api/v1/usage", body)
    return time.perf_counter() - started


def repeat_reports(site: Site, count: int) -> Iterator[float]:
    deadline = time.monotonic() + SAMPLE_SECONDS
    with contextlib.closing(site.connection):
        while time.monotonic() < deadline:
            yield send_reports(site, count)


def concurrent_cpu_ms(work: str, site: Site) -> float:
    """Returns the node's CPU time for each request of `quartermaster bench`, which has 64 connections."""
    assert site.node.daemon
    command: list[object] = ["chrt", "--batch", 0, current_binary(), "bench", work, "--url", site.node.api, "--fill"]
    command += ["--token-file", site.node.cluster.token_file, "--measure", f"{SAMPLE_SECONDS * 1_000:.0f}ms"]
    result = run(*command, "--run", next(RUNS), "--watch", site.node.daemon.process.pid, "-o", "json")
    return float(json.loads(result.stdout)["cpu_us"][0]) / 1_000


def batch_cpu_ms(site: Site) -> float:
    before = site.cpu_seconds()
    batches = len(list(repeat_reports(site, BATCH_SIZE)))
    return (site.cpu_seconds() - before) * 1_000 / batches


def report_latency_ms(path: str, site: Site) -> float:
    with contextlib.closing(site.connection):
        expect(site.send(200, "GET", path), f"{path} returns a list")

    options = ["-t1", f"-c{LIST_CLIENTS}", "-d1m", "--timeout", "1m", "-H", f"Authorization: {ADMIN['Authorization']}"]
    with Daemon("wrk", *options, site.node.api + path, log=site.node.data.with_name("wrk.log")) as wrk:
        time.sleep(SETTLE_SECONDS)
        latency = median(repeat_reports(site, 1))
        wrk.expect_running()

    time.sleep(SETTLE_SECONDS)
    return latency * 1_000


MEASUREMENTS: dict[str, Callable[[Site], float]] = {
    f"CPU time of a batch of {BATCH_SIZE} reports, one at a time": batch_cpu_ms,
    "CPU time of a single report, 64 at once": functools.partial(concurrent_cpu_ms, "report"),
    "CPU time of a read, 64 at once": functools.partial(concurrent_cpu_ms, "read"),
    **{f"latency of a report beside `{path}`": functools.partial(report_latency_ms, path) for path in LISTS},
}


def measure_row(name: str, sites: list[Site], rounds: int) -> str:
    say(name)
    samples = []
    for number in range(rounds):
        times = {site: MEASUREMENTS[name](site) for site in (sites[::-1] if number % 2 else sites)}
        samples.append([times[site] for site in sites])

    medians = " | ".join(f"{median(times):.3g}" for times in zip(*samples, strict=True))
    ratios = [several / none for several, none in samples]
    return f"| {name} | {medians} | {median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f}) |"


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/bench threads", description=__doc__)
    parser.add_argument("--slaves", type=int, default=50_000, help="number of slaves (default: 50000)")
    parser.add_argument("--rounds", type=int, default=3, help="number of measurements for each figure (default: 3)")
    parser.add_argument("--only", default="", metavar="TEXT", help="measure only the rows that contain this text")
    options = parser.parse_args()

    names = [name for name in MEASUREMENTS if options.only in name]
    if not names:
        parser.error(f"no row contains {options.only}")
    if options.rounds < 1:
        parser.error("--rounds must be at least 1")
    if options.slaves < POOL_SIZE or options.slaves % POOL_SIZE:
        parser.error(f"--slaves must be a multiple of {POOL_SIZE}")

    with contextlib.ExitStack() as stack:
        nodes = [start_site(current_binary(), options.slaves, "--request-threads", count) for count in REQUEST_THREADS]
        sites = [stack.enter_context(node) for node in nodes]
        rows = [measure_row(name, sites, options.rounds) for name in names]

    print(f"Medians in ms, Quartermaster {version(current_binary())} with {options.slaves:,} slaves:\n")
    print("| figure | three request threads | none | ratio (range) |\n|---|---|---|---|", *rows, sep="\n")


if __name__ == "__main__":
    run_main(main)
