"""Measures the CPU time of every read at a usual site, and at sites that are ten times as large in one respect.

The reads are the routes, the console's screens and the commands. A command's time includes the node's. The output lists
the costliest reads, those that grow the most, and those that were refused at the usual site, which are not measured.
"""

import argparse
import contextlib
import functools
import resource

from testkit.checks import expect, say
from testkit.node import current_binary, version
from testkit.tool import run_main
from testkit.web import request

from measure.vendors import Site, mean_cpu_ms
from measure.wide_reads import Read, all_reads
from measure.wide_site import Size, start_wide_site

USUAL = Size()
LARGE = {
    # A cost that is the product of two of these grows a hundredfold.
    "estate": Size(slaves=10 * USUAL.slaves, silent=10 * USUAL.silent, licenses=10 * USUAL.licenses),
    "silent": Size(silent=10 * USUAL.silent),
    "licenses": Size(licenses=10 * USUAL.licenses),
    "days": Size(days=10 * USUAL.days),
    "records": Size(records=10 * USUAL.records),
}
SAMPLE_SECONDS = 0.02
SAMPLES = 2
# A read that is faster than this at the large site is left out of the list by growth, because that would be noise.
MIN_MS = 1

Costs = dict[str, float]


def send(site: Site, read: Read) -> bool:
    """Sends a read, and returns whether it was answered."""
    cluster = site.node.cluster
    if read.command:
        file = cluster.home / "saved"
        result = site.node.command(*read.command.format(file=file).split(), check=False)
        file.unlink(missing_ok=True)
        return result.returncode == 0 or bool(result.stdout)
    if read.path == "/metrics":
        return request(site.node.metrics, "GET", read.path).status == 200

    headers = {"Cookie": f"qm={cluster.token}"} if read.path.startswith("/ui/") else cluster.headers()
    site.connection.request("GET", read.path, headers=headers)
    response = site.connection.getresponse()
    response.read()
    return response.status == 200


def cpu_seconds(site: Site) -> float:
    commands = resource.getrusage(resource.RUSAGE_CHILDREN)
    return site.cpu_seconds() + commands.ru_utime + commands.ru_stime


def measure(size: Size, only: str) -> tuple[Costs, list[str]]:
    """Returns the cost of each read that the site answers, and the names of the others."""
    say(f"a site of {size}")
    costs: Costs = {}
    refused = []
    with start_wide_site(size) as site:
        for name, read in all_reads(site.node.cluster.client()).items():
            if only not in name:
                continue
            with contextlib.closing(site.connection):
                if not send(site, read):
                    refused.append(name)
                    continue
                # The lowest sample is the least likely to include the node's background work.
                sample = functools.partial(mean_cpu_ms, functools.partial(send, site, read), functools.partial(cpu_seconds, site))
                costs[name] = min(sample(SAMPLE_SECONDS) for _ in range(SAMPLES))
    return costs, refused


def print_table(title: str, rows: list[tuple[str, str, float, float]]) -> None:
    print(f"\n{title}:\n\n| read | ten times the | usual | large | growth |\n|---|---|---|---|---|")
    for name, respect, usual, large in rows:
        print(f"| `{name}` | {respect} | {usual:,.1f} | {large:,.1f} | {large / usual:.1f} |")


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/bench wide", description=__doc__)
    parser.add_argument("--only", default="", metavar="TEXT", help="measure only the reads that contain this text")
    parser.add_argument("--vary", action="append", choices=LARGE, help="what is ten times as large (repeatable; default: each)")
    parser.add_argument("--rows", type=int, default=15, help="number of reads in each list (default: 15)")
    options = parser.parse_args()

    usual, unmeasured = measure(USUAL, options.only)
    expect(usual, f"a read contains {options.only}")
    large = {respect: measure(LARGE[respect], options.only) for respect in options.vary or LARGE}

    # Each read is listed with the site at which it costs the most.
    rows = []
    for name, usual_ms in usual.items():
        large_ms, respect = max((costs.get(name, 0), respect) for respect, (costs, _) in large.items())
        rows.append((name, respect, usual_ms, large_ms))

    print(f"CPU time in ms of {len(rows)} reads, Quartermaster {version(current_binary())}")
    print_table("By cost", sorted(rows, key=lambda row: -row[3])[: options.rows])
    noticeable = [row for row in rows if row[3] >= MIN_MS]
    print_table("By growth", sorted(noticeable, key=lambda row: -row[3] / row[2])[: options.rows])
    print("\nNot measured, mostly because they need more arguments:", ", ".join(unmeasured))

    failed = [f"{name} ({respect})" for respect, (_, refused) in large.items() for name in refused if name in usual]
    expect(not failed, f"the large sites answer every read, but not {', '.join(failed)}")


if __name__ == "__main__":
    run_main(main)
