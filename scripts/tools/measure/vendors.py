"""Measures a node's CPU time for the documented requests of the five vendors' APIs, at 3,000 and 30,000 slaves.

A single node has a license in each vendor's format, and a pool for every 100 slaves. Requests are sent one at a time on one
connection without TLS, and with Basic authentication. A response with an unexpected status or content ends the run.
"""

import argparse
import contextlib
import http.client
import itertools
import json
import time
from collections.abc import Callable, Iterator
from datetime import date, timedelta
from pathlib import Path
from statistics import median
from typing import Any

from testkit.checks import expect, say
from testkit.client import PASSWORD, Client
from testkit.cluster import Member, start_cluster
from testkit.node import current_binary, version
from testkit.tool import run_main, temp_dir
from testkit.web import basic_auth

SIZES = (3_000, 30_000)
POOL_SIZE = 100
PAGE_SIZE = 30
SAMPLE_SECONDS = 0.15
SLAVE = "p1-77"
LICENSER = "/services/licenser"
ADMIN = {"Authorization": basic_auth("admin", PASSWORD)}
EXPIRY = str(date.today() + timedelta(days=730))
LICENSES: dict[str, dict[str, Any]] = {
    "splunk": {"label": "Benchmark", "quota": "10TB", "expiration_time": EXPIRY},
    "elastic": {"type": "platinum", "issued_to": "Benchmark", "issuer": "bench", "max_nodes": 20, "expiry_date": EXPIRY},
    "redis": {"owner": "Benchmark", "shards_limit": 48, "expiration_date": EXPIRY},
    "immuta": {"seats": 5_000, "expires": EXPIRY},
    "nuix": {"shortname": "review", "count": 5, "workers": 10, "expiry": EXPIRY},
}


class Site:
    """A node with `slaves` slaves, and a connection to it."""

    def __init__(self, node: Member, slaves: int) -> None:
        self.node = node
        self.slaves = slaves
        self.connection = http.client.HTTPConnection(node.ip, node.api_port, timeout=60)
        self.quotas = itertools.count(1_000_001)

    def send(self, status: int, method: str, path: str, body: str | None = None, headers: dict[str, str] = ADMIN) -> bytes:
        self.connection.request(method, path, body, headers)
        response = self.connection.getresponse()
        content = response.read()
        expect(response.status == status, f"{method} {path} returns {status}, and not {response.status}: {content[:300]!r}")
        return content

    def get(self, path: str) -> Any:
        return json.loads(self.send(200, "GET", path))

    def has_entries(self, path: str, count: int, text: str = "") -> bool:
        feed = self.send(200, "GET", f"{LICENSER}/{path}")
        return feed.count(b"</entry>") == count and text.encode() in feed

    def edit_pool(self) -> bool:
        quota = next(self.quotas)
        return f">{quota}<".encode() in self.send(200, "POST", f"{LICENSER}/pools/p1", f"quota={quota}")

    def log_in_and_out(self) -> bool:
        """There are only five seats, so logins would soon fail if a logout did not release its seat."""
        login = json.dumps({"username": "admin", "password": PASSWORD, "licenseShortName": "review"})
        session = json.loads(self.send(201, "PUT", "/svc/authenticatedUsers/login", login, {"Content-Type": "application/json"}))
        self.send(200, "DELETE", "/svc/authenticatedUsers/admin", headers={"nuix-auth-token": session["authToken"]})
        return bool(session["workersGranted"] == 1)

    def cpu_seconds(self) -> float:
        assert self.node.daemon
        # This is Linux's clock_getcpuclockid(3), which Python lacks. Unlike schedstat, it includes threads that have ended.
        return time.clock_gettime(~self.node.daemon.process.pid << 3 | 2)


# Each function sends its request, and returns whether the response has the expected content.
REQUESTS: dict[str, Callable[[Site], bool]] = {
    "Elasticsearch: the license": lambda site: site.get("/_license")["license"]["max_nodes"] == 20,
    "Redis Enterprise: the license": lambda site: site.get("/v1/license")["shards_limit"] == 48,
    "Immuta: the license status": lambda site: site.get("/admin/license/licenseStatus")["licenseSeats"] == 5_000,
    "Nuix: the licenses": lambda site: any(kind["shortname"] == "review" for kind in site.get("/svc/licenses")),
    "Nuix: a login and a logout": Site.log_in_and_out,
    "Splunk: one slave": lambda site: site.has_entries(f"slaves/{SLAVE}", 1, SLAVE),
    "Splunk: one pool": lambda site: site.has_entries("pools/p1", 1, SLAVE),
    "Splunk: the stacks": lambda site: f">{10 << 40}<".encode() in site.send(200, "GET", f"{LICENSER}/stacks"),
    "Splunk: the licenses": lambda site: b">Benchmark<" in site.send(200, "GET", f"{LICENSER}/licenses"),
    "Splunk: `localslave`": lambda site: site.has_entries("localslave", 1),
    "Splunk: a pool edit": Site.edit_pool,
    "Splunk: a page of 30 pools": lambda site: site.has_entries("pools", PAGE_SIZE),
    "Splunk: a page of 30 slaves": lambda site: site.has_entries("slaves", PAGE_SIZE),
    # The master lists itself as a slave.
    "Splunk: all slaves": lambda site: site.has_entries("slaves?count=0", site.slaves + 1),
    "Splunk: `slaves?sort_key=label`": lambda site: site.has_entries("slaves?sort_key=label", PAGE_SIZE),
    f"Splunk: `slaves?search={SLAVE}`": lambda site: site.has_entries(f"slaves?search={SLAVE}", 1, SLAVE),
}


def slave_name(number: int) -> str:
    return f"p{number // POOL_SIZE}-{number % POOL_SIZE}"


def fill(client: Client, slaves: int) -> None:
    for algorithm in ("ed25519", "rsa"):
        client.call(201, "POST", "/api/v1/keys", {"public_key": client.new_issuer(algorithm, algorithm), "label": algorithm})
    for form, claims in LICENSES.items():
        client.install(201, form, claims, form, "rsa" if form == "elastic" else "ed25519")

    for pool in range(slaves // POOL_SIZE):
        names = [slave_name(pool * POOL_SIZE + number) for number in range(POOL_SIZE)]
        client.call(201, "POST", "/api/v1/pools", {"name": f"p{pool}", "stack": "enterprise", "quota": 10**6, "slaves": names})
        reports = [{"slave": name, "sequence": 1, "rows": [{"bytes": 1_234}]} for name in names]
        client.call(200, "POST", "/api/v1/usage", {"reports": reports})
    client.check()


@contextlib.contextmanager
def start_site(binary: Path, slaves: int, *flags: object) -> Iterator[Site]:
    with temp_dir() as folder, start_cluster(folder, 1, binary=binary, flags=flags, is_benchmark=True) as cluster:
        fill(cluster.client(), slaves)
        yield Site(cluster.members[0], slaves)


def mean_cpu_ms(send: Callable[[], object], cpu_seconds: Callable[[], float], seconds: float) -> float:
    """Repeats a request for `seconds`, and returns its mean CPU time."""
    # The first request opens the connection, and may have to hash the password.
    send()

    count = 0
    before = cpu_seconds()
    deadline = time.monotonic() + seconds
    while count == 0 or time.monotonic() < deadline:
        send()
        count += 1
    return (cpu_seconds() - before) * 1_000 / count


def sample_ms(site: Site, name: str) -> float:
    def send() -> None:
        expect(REQUESTS[name](site), f"the response has the expected content: {name}")

    with contextlib.closing(site.connection):
        return mean_cpu_ms(send, site.cpu_seconds, SAMPLE_SECONDS)


def format_cell(rounds: list[list[float]]) -> str:
    """Formats the median of each binary and, if there are two, the median of the rounds' ratios."""
    medians = [median(times) for times in zip(*rounds, strict=True)]
    cell = " / ".join(f"{ms:.2f}" if ms < 10 else f"{ms:,.0f}" for ms in medians)
    return cell if len(medians) == 1 else f"{cell} ({median(new / old for new, old in rounds):.2f})"


def measure_column(binaries: list[Path], slaves: int, rounds: int) -> dict[str, str]:
    with contextlib.ExitStack() as stack:
        sites = [stack.enter_context(start_site(binary, slaves)) for binary in binaries]

        samples: dict[str, list[list[float]]] = {name: [] for name in REQUESTS}
        for number in range(rounds):
            say(f"{slaves:,} slaves, round {number + 1} of {rounds}")
            for name in REQUESTS:
                times = {site: sample_ms(site, name) for site in (sites[::-1] if number % 2 else sites)}
                samples[name].append([times[site] for site in sites])

        column = {name: format_cell(samples[name]) for name in REQUESTS}
        return column | {"the node's peak memory": " / ".join(f"{site.node.peak_megabytes()} MB" for site in sites)}


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/bench vendors", description=__doc__)
    parser.add_argument("--old", type=Path, metavar="BINARY", help="another build to alternate with")
    parser.add_argument("--rounds", type=int, default=5, help="number of measurements for each figure (default: 5)")
    options = parser.parse_args()
    if options.rounds < 1:
        parser.error("--rounds must be at least 1")

    binaries = [current_binary(), *([options.old.resolve()] if options.old else [])]
    versions = " / old ".join(map(version, binaries))
    columns = [measure_column(binaries, slaves, options.rounds) for slaves in SIZES]

    print(f"Median CPU time per request in ms, Quartermaster {versions}{' (ratio)' if options.old else ''}:\n")
    print(f"| request | {' | '.join(f'{slaves:,} slaves' for slaves in SIZES)} |")
    print("|---" * (len(SIZES) + 1) + "|")
    for name in columns[0]:
        print(f"| {name} | {' | '.join(column[name] for column in columns)} |")


if __name__ == "__main__":
    run_main(main)
