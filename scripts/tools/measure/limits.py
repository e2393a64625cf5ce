"""scripts/soak limits: one hostile reporter among honest ones, on a node with a limited address space.

The honest slaves send ten times a usual hour's load. The hostile one goes past each limit of its account, until the
node takes nothing more from it. Only that account may be refused, and the honest totals must be exact.
"""

import argparse
import resource
import time
from collections import Counter
from datetime import datetime
from typing import Any

from testkit.checks import expect_equal, say
from testkit.client import PASSWORD, Client
from testkit.clock import Clock
from testkit.cluster import LARGE_LICENSE, start_cluster
from testkit.compat import UTC
from testkit.tool import run_main, temp_dir

BATCH = 2_500
IDS_PER_SLAVE = 36_000
JOURNAL_BYTES = 4 << 30
USAGE = "/api/v1/usage"


def send(client: Client, who: str, reports: list[dict[str, Any]]) -> Counter[str]:
    """Returns how many reports had each status, or each reason if they were refused."""
    results: Counter[str] = Counter()
    for start in range(0, len(reports), BATCH):
        response = client.call(200, "POST", USAGE, {"reports": reports[start : start + BATCH]}, who)
        results.update(result["reason"] or result["status"] for result in response["results"])
    return results


def with_ids(client: Client, slave: str, count: int, tag: str) -> list[dict[str, Any]]:
    now = client.clock.now().isoformat()
    return [{"slave": slave, "report_id": f"{tag}{at}", "time": now, "rows": [{"bytes": 1}]} for at in range(count)]


def reading(licenses: int, label: str) -> dict[str, Any]:
    one = {"label": label, "kind": "gold", "expires": "2099-01-01T00:00:00Z", "meter": "m", "amount": 1, "unit": "nodes"}
    meters = [{"name": "m", "unit": "nodes", "daily": False, "used": 1}]
    return {"kind": "elastic", "licenses": [{**one, "id": f"{at:0100}"} for at in range(licenses)], "meters": meters}


def honest(client: Client, slaves: int, turn: int) -> int:
    """Sends half of the honest load, and returns its bytes."""
    fleet = [{"slave": f"s{at}", "sequence": turn, "rows": [{"bytes": 3}]} for at in range(slaves)]
    results = send(client, "fleet", fleet) + send(client, "idx1", with_ids(client, "idx1", 300, f"{turn}-"))
    expect_equal(dict(results), {"accepted": slaves + 300}, "honest reports", show=True)
    for at in range(9):
        client.call(204, "POST", f"/api/v1/sources/lm{at}/readings", reading(999, f"turn {turn}"), "fleet")
    return 3 * slaves + 300


def hostile(client: Client) -> None:
    ids = send(client, "idx7", with_ids(client, "idx7", IDS_PER_SLAVE + BATCH, ""))
    expect_equal(dict(ids), {"accepted": IDS_PER_SLAVE, "too_many_report_ids": BATCH}, "hostile report ids", show=True)
    sizes = enumerate([2**53 - IDS_PER_SLAVE, 1, 2**53])
    huge = send(client, "idx7", [{"slave": "idx7", "sequence": at, "rows": [{"bytes": size}]} for at, size in sizes])
    expect_equal(dict(huge), {"accepted": 1, "too_many_bytes": 2}, "hostile bytes", show=True)
    for turn in range(100):
        client.call(204, "POST", "/api/v1/sources/idx7/readings", reading(1_000, f"{turn:0200}"), "idx7")
    for session in range(1_000):
        client.call(403, "DELETE", f"/api/v1/sessions/{session}", None, "idx7")
    for kind, kept in (("describe_source", 4), ("return_seat", 100)):
        page = client.call(200, "GET", f"/api/v1/journal?kind={kind}&actor=idx7&limit=1000&brief=true")
        expect_equal(len(page["records"]), kept, f"audit records of {kind}", show=True)


def flood(client: Client) -> None:
    """Sends the largest reports until the account's share of the journal is used up."""
    rows = [{"bytes": 0, "host": f"{at:04000}"} for at in range(250)]
    for sent in range(2 * JOURNAL_BYTES // 1_000_000):
        if client.request("POST", USAGE, {"slave": "idx7", "sequence": 10 + sent, "rows": rows}, "idx7").status == 429:
            break
    expect_equal(round(sent * 1_000_000 / 2**30), JOURNAL_BYTES >> 30, "GiB until the journal's limit, rounded", show=True)
    before = client.call(200, "GET", "/api/v1/journal/digest")["seq"]
    for _ in range(100):
        client.call(429, "DELETE", "/api/v1/sessions/1", None, "idx7")
    client.call(429, "POST", "/api/v1/login", {"username": "idx7", "password": PASSWORD})
    expect_equal(
        client.call(200, "GET", f"/api/v1/journal?after={before}&actor=idx7")["records"], [], "its records after that", show=True
    )


def check(client: Client, slaves: int, floods: bool) -> None:
    for name, slave in (("idx1", "idx1"), ("idx7", "idx7"), ("fleet", None)):
        client.call(201, "POST", "/api/v1/users", {"name": name, "password": PASSWORD, "roles": ["reporter"], "slave": slave})
        client.add_password(name, PASSWORD)
    client.call(201, "POST", "/api/v1/pools", {"name": "idx7", "stack": "enterprise", "quota": 1, "slaves": ["idx7"]})
    total = honest(client, slaves, 1)
    hostile(client)
    if floods:
        flood(client)
    total += honest(client, slaves, 2)
    expect_equal(
        client.call(200, "GET", "/api/v1/pools/auto_generated_pool_enterprise")["used_bytes"], total, "honest bytes", show=True
    )
    items = client.call(200, "GET", "/api/v1/attention")["items"]
    expect_equal(
        [item["text"].split()[1] for item in items if item["kind"] == "account_limited"], ["idx7"], "limited accounts", show=True
    )
    for path in ("/ui/pools", "/ui/sources", "/ui/journal", "/api/v1/attention", "/api/v1/journal?limit=0"):
        began = time.monotonic()
        response = client.request("GET", path, None, "browser" if path.startswith("/ui") else "admin")
        expect_equal(
            response.status, 200, f"{path}, {len(response.text) >> 10} KiB in {time.monotonic() - began:.2f} s", show=True
        )


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/soak limits", description=__doc__)
    parser.add_argument("--slaves", type=int, default=100_000, help="honest slaves of one unbound account")
    parser.add_argument("--address-space", type=int, default=4, metavar="GIB", help="as `ulimit -v`")
    parser.add_argument("--no-flood", action="store_true", help="leave out the 4 GiB that fill the journal's limit")
    options = parser.parse_args()
    resource.setrlimit(resource.RLIMIT_AS, (options.address_space << 30,) * 2)
    with temp_dir() as home:
        # Limits are counted by the hour and by the day, so the test starts at the beginning of an hour.
        clock = Clock(home / "clock", datetime.now(UTC).replace(hour=12, minute=1))
        with start_cluster(home, 1, clock=clock) as cluster:
            cluster.install_licenses(LARGE_LICENSE)
            client = cluster.client()
            check(client, options.slaves, not options.no_flood)
            client.check()
            say(f"the node's peak memory: {client.node.peak_megabytes()} MB")


if __name__ == "__main__":
    run_main(main)
