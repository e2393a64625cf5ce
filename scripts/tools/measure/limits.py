"""scripts/soak limits: one hostile reporter among honest ones, on a node with a limited address space.

The honest slaves send ten times a usual hour's load. The hostile one goes past each limit of its account, until the
node takes nothing more from it. Only that account may be refused, and the honest totals must be exact.
"""

import argparse
import os
import resource
import sys
import tempfile
import time
from collections import Counter
from datetime import datetime
from pathlib import Path
from typing import Any

from author import PASSWORD, Author
from compat import UTC
from nodes import Clock, Node, Problem, say

from measure.lists import begin

BATCH = 2_500
IDS_PER_SLAVE = 36_000
JOURNAL_BYTES = 4 << 30
USAGE = "/api/v1/usage"


def expect(what: str, found: object, wanted: object) -> None:
    if found != wanted:
        raise Problem(f"{what}: {found} instead of {wanted}")
    say(f"{what}: {found}")


def send(by: Author, who: str, reports: list[dict[str, Any]]) -> Counter[str]:
    """Returns how many reports had each status, or each reason if they were refused."""
    results: Counter[str] = Counter()
    for start in range(0, len(reports), BATCH):
        answer = by.do(200, "POST", USAGE, {"reports": reports[start : start + BATCH]}, who)
        results.update(result["reason"] or result["status"] for result in answer["results"])
    return results


def with_ids(slave: str, count: int, tag: str) -> list[dict[str, Any]]:
    now = datetime.now(UTC).isoformat()
    return [{"slave": slave, "report_id": f"{tag}{at}", "time": now, "rows": [{"bytes": 1}]} for at in range(count)]


def reading(licenses: int, label: str) -> dict[str, Any]:
    one = {"label": label, "kind": "gold", "expires": "2099-01-01T00:00:00Z", "meter": "m", "amount": 1, "unit": "nodes"}
    meters = [{"name": "m", "unit": "nodes", "daily": False, "used": 1}]
    return {"kind": "elastic", "licenses": [{**one, "id": f"{at:0100}"} for at in range(licenses)], "meters": meters}


def honest(by: Author, slaves: int, turn: int) -> int:
    """Sends half of the honest load, and returns its bytes."""
    fleet = [{"slave": f"s{at}", "sequence": turn, "rows": [{"bytes": 3}]} for at in range(slaves)]
    results = send(by, "fleet", fleet) + send(by, "idx1", with_ids("idx1", 300, f"{turn}-"))
    expect("honest reports", dict(results), {"accepted": slaves + 300})
    for at in range(9):
        by.do(204, "POST", f"/api/v1/sources/lm{at}/readings", reading(999, f"turn {turn}"), "fleet")
    return 3 * slaves + 300


def hostile(by: Author) -> None:
    # Report ids are counted by the hour.
    if (left := 3_600 - time.time() % 3_600) < 60:
        time.sleep(left + 1)
    ids = send(by, "idx7", with_ids("idx7", IDS_PER_SLAVE + BATCH, ""))
    expect("hostile report ids", dict(ids), {"accepted": IDS_PER_SLAVE, "too_many_report_ids": BATCH})
    sizes = enumerate([2**53 - IDS_PER_SLAVE, 1, 2**53])
    huge = send(by, "idx7", [{"slave": "idx7", "sequence": at, "rows": [{"bytes": size}]} for at, size in sizes])
    expect("hostile bytes", dict(huge), {"accepted": 1, "too_many_bytes": 2})
    for turn in range(100):
        by.do(204, "POST", "/api/v1/sources/idx7/readings", reading(1_000, f"{turn:0200}"), "idx7")
    for session in range(1_000):
        by.do(403, "DELETE", f"/api/v1/sessions/{session}", None, "idx7")
    for kind, kept in (("describe_source", 4), ("return_seat", 100)):
        page = by.do(200, "GET", f"/api/v1/journal?kind={kind}&actor=idx7&limit=1000&brief=true")
        expect(f"audit records of {kind}", len(page["records"]), kept)


def flood(by: Author) -> None:
    """Sends the largest reports until the account's share of the journal is used up."""
    rows = [{"bytes": 0, "host": f"{at:04000}"} for at in range(250)]
    for sent in range(2 * JOURNAL_BYTES // 1_000_000):
        if by.ask("POST", USAGE, {"slave": "idx7", "sequence": 10 + sent, "rows": rows}, "idx7").status == 429:
            break
    expect("GiB until the journal's limit, rounded", round(sent * 1_000_000 / 2**30), JOURNAL_BYTES >> 30)
    before = by.do(200, "GET", "/api/v1/journal/digest")["seq"]
    for _ in range(100):
        by.do(429, "DELETE", "/api/v1/sessions/1", None, "idx7")
    by.do(429, "POST", "/api/v1/login", {"username": "idx7", "password": PASSWORD})
    expect("its records after that", by.do(200, "GET", f"/api/v1/journal?after={before}&actor=idx7")["records"], [])


def check(by: Author, slaves: int, floods: bool) -> None:
    for name, slave in (("idx1", "idx1"), ("idx7", "idx7"), ("fleet", None)):
        by.do(201, "POST", "/api/v1/users", {"name": name, "password": PASSWORD, "roles": ["reporter"], "slave": slave})
        by.know(name, PASSWORD)
    by.do(201, "POST", "/api/v1/pools", {"name": "idx7", "stack": "enterprise", "quota": 1, "slaves": ["idx7"]})
    total = honest(by, slaves, 1)
    hostile(by)
    if floods:
        flood(by)
    total += honest(by, slaves, 2)
    expect("honest bytes", by.do(200, "GET", "/api/v1/pools/auto_generated_pool_enterprise")["used_bytes"], total)
    items = by.do(200, "GET", "/api/v1/attention")["items"]
    expect("limited accounts", [item["text"].split()[1] for item in items if item["kind"] == "account_limited"], ["idx7"])
    for path in ("/ui/pools", "/ui/sources", "/ui/journal", "/api/v1/attention", "/api/v1/journal?limit=0"):
        began = time.monotonic()
        answer = by.ask("GET", path, None, "browser" if path.startswith("/ui") else "admin")
        expect(f"{path}, {len(answer.text) >> 10} KiB in {time.monotonic() - began:.2f} s", answer.status, 200)


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/soak limits", description=__doc__)
    parser.add_argument("kind", choices=["limits"], help=argparse.SUPPRESS)
    parser.add_argument("--slaves", type=int, default=100_000, help="honest slaves of one unbound account")
    parser.add_argument("--address-space", type=int, default=4, metavar="GIB", help="as `ulimit -v`")
    parser.add_argument("--no-flood", action="store_true", help="leave out the 4 GiB that fill the journal's limit")
    options = parser.parse_args()
    resource.setrlimit(resource.RLIMIT_AS, (options.address_space << 30,) * 2)
    with tempfile.TemporaryDirectory(prefix="quartermaster-limits-") as folder:
        home = Path(folder)
        node = Node(Path(os.environ["QUARTERMASTER_BIN"]).resolve(), home / "data", home / "node.log", None)
        by = Author(node, Clock(home / "clock", datetime.now(UTC)), home)
        try:
            begin(by)
            check(by, options.slaves, not options.no_flood)
            if by.surprises:
                raise Problem("\n".join(by.surprises[:10]))
            assert node.daemon
            status = Path(f"/proc/{node.daemon.process.pid}/status").read_text()
            say(f"the node's peak memory: {int(status.split('VmHWM:')[1].split()[0]) >> 10} MB")
        except Problem as problem:
            sys.exit(f"error: {problem}")
        finally:
            node.kill()


if __name__ == "__main__":
    main()
