"""Measures what an agent or a job costs a node, for a released binary and for this build.

Each row comes from a new cluster with TLS and default settings, and is the average of its nodes. Each binary also
simulates its own clients. Disk bytes and CPU time include what a node needs anyway, and memory is the growth since before
the clients' accounts were created, which includes caches.
"""

import argparse
import contextlib
import json
import math
import os
import random
import secrets
import statistics
import time
from pathlib import Path
from typing import NamedTuple

from testkit.checks import expect_equal, say
from testkit.cluster import Member, start_cluster
from testkit.legacy import local
from testkit.node import current_binary
from testkit.tool import run_main, temp_dir

from measure.fleet import WARM_UP_SECONDS, Site

KINDS = {"agent": "agent", "gate": "agent with a gate", "running": "running job", "waiting": "waiting job"}
# Each agent has an account, and a cluster has at most 10,000.
MAX_CLIENTS = 9_900
# After this time, every agent has checked in, and reports at the moment that the cluster has assigned to it.
SETTLING_SECONDS = 90
# With the default lease, a running job sends a heartbeat every 3.5 to 5 minutes. The jobs start together, so only a
# measurement over whole intervals sees the average rate.
HEARTBEAT_MINUTES = 4.25
# The generator must outlast the measurement.
MARGIN_SECONDS = 5
# `user create --no-password` sends this prefix. Hashing thousands of passwords would take longer than the measurement.
NO_PASSWORD = "quartermaster-no-password-"


class Usage(NamedTuple):
    disk_bytes: float
    cpu_ms: float
    memory_kb: float


def usage_of(member: Member) -> Usage:
    assert member.daemon
    process = Path(f"/proc/{member.daemon.process.pid}")
    user_ticks, system_ticks = (process / "stat").read_text(encoding="utf-8").rpartition(")")[2].split()[11:13]
    cpu_ms = 1_000 * (int(user_ticks) + int(system_ticks)) / os.sysconf("SC_CLK_TCK")
    memory_kb = int((process / "status").read_text(encoding="utf-8").split("VmRSS:")[1].split()[0])

    # While tables are merged, their rows are briefly on disk twice.
    sizes: list[int] = []
    while len(sizes) < 5:
        with contextlib.suppress(FileNotFoundError):
            sizes.append(sum(table.stat().st_size for table in (member.data / "state").glob("*.sst")))
        time.sleep(0.1)
    return Usage(statistics.median(sizes), cpu_ms, memory_kb)


def average_usage(site: Site) -> Usage:
    return Usage(*map(statistics.fmean, zip(*map(usage_of, site.cluster.members), strict=True)))


def add_hosts(site: Site, count: int, has_gates: bool) -> Path:
    """Creates an account for each host, and returns the file for `bench fleet --hosts`."""
    api = site.cluster.members[0].connect()
    if has_gates:
        for team in ("web", "shop"):
            api.post("pools", {"name": team, "stack": "enterprise", "quota": "4TB", "slaves": [f"{team}@*"]})

    names = random.Random(1)
    lines = []
    for number in range(count):
        user = f"{names.choice(['web', 'app', 'db', 'cache', 'batch'])}-{number}"
        host = f"{user}.{names.choice(['fra', 'iad', 'sin'])}.example.com"
        # An agent with a gate reports for several teams, so its account cannot be restricted to one slave.
        scope = {} if has_gates else {"slave": host}
        api.post("users", {"name": user, "password": NO_PASSWORD + secrets.token_hex(), "roles": ["reporter"], **scope})
        lines.append(f"{host} {api.post('tokens', {'user': user, 'label': 'agent'})['token']}")

    file = site.cluster.home / "hosts"
    local.write_secret(file, "\n".join(lines))
    return file


def start_clients(site: Site, kind: str, count: int) -> None:
    if kind in ("running", "waiting"):
        site.add_seats(count if kind == "running" else 1)
        site.generate("--jobs", count, "--addresses", 200, *site.login("batch"))
        return

    hosts = add_hosts(site, count, kind == "gate")
    flags = ["--gates"] if kind == "gate" else []
    site.generate("--agents", count, "--hosts", hosts, "--addresses", 200, *flags, *site.login("agent"))


def measure(kind: str, is_old: bool, options: argparse.Namespace) -> Usage:
    """Returns the disk bytes and CPU time per client and minute, and the memory per client."""
    binary = options.old if is_old else current_binary()
    minutes = options.minutes
    if kind == "running":
        minutes = HEARTBEAT_MINUTES * math.ceil(minutes / HEARTBEAT_MINUTES)
    load = argparse.Namespace(scale=1, minutes=minutes + (SETTLING_SECONDS + MARGIN_SECONDS) / 60)

    with temp_dir() as home, start_cluster(home, options.size, binary=binary, tls=True, is_benchmark=True) as cluster:
        with contextlib.ExitStack() as stack:
            site = Site(cluster, load, stack)
            empty = average_usage(site)
            start_clients(site, kind, options.clients)
            time.sleep(WARM_UP_SECONDS + SETTLING_SECONDS)

            say(f"measuring: {KINDS[kind]}, {binary}")
            end = time.monotonic() + 60 * minutes
            before = average_usage(site)
            time.sleep(max(0.0, end - time.monotonic()))
            after = average_usage(site)

            # A node that sheds load would look cheap.
            expect_equal(site.watch_status(0.1), False, "overload (use fewer --clients)")
            site.finish()
            outcome = json.loads(site.generators[0][1].read_text(encoding="utf-8"))
            expect_equal(outcome["failed_checks"] + outcome["resent_reports"], 0, "the number of failed requests")

    client_minutes = options.clients * minutes
    return Usage(
        (after.disk_bytes - before.disk_bytes) / client_minutes,
        (after.cpu_ms - before.cpu_ms) / client_minutes,
        (after.memory_kb - empty.memory_kb) / options.clients,
    )


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/soak cost", description=__doc__)
    parser.add_argument("--old", type=Path, required=True, help="a released binary; scripts/soak provides the latest by default")
    parser.add_argument("--kind", action="append", choices=KINDS, help="the clients to measure (repeatable; default: all)")
    parser.add_argument("--clients", type=int, default=6_000, help="number of agents or jobs (default: 6000)")
    parser.add_argument("--minutes", type=float, default=3, help="minimum duration of each measurement (default: 3)")
    parser.add_argument("--size", type=int, choices=(1, 3), default=3, help="number of nodes (default: 3)")
    options = parser.parse_args()
    if not 1 <= options.clients <= MAX_CLIENTS or options.minutes <= 0:
        parser.error(f"expected 1 to {MAX_CLIENTS} clients and a positive duration")

    table = ["| client | binary | disk bytes per minute | CPU time per minute | memory |", "|---|---|---|---|---|"]
    for kind in options.kind or KINDS:
        for label in ("old", "new"):
            cost = measure(kind, label == "old", options)
            table.append(f"| {KINDS[kind]} | {label} | {cost.disk_bytes:.0f} | {cost.cpu_ms:.2f} ms | {cost.memory_kb:.1f} KB |")
            say(table[-1])
    say("\n".join([f"per node and client, with {options.clients} clients:", *table]))


if __name__ == "__main__":
    run_main(main)
