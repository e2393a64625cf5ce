"""Notices of every kind, and a slave that was moved while it did not report (since 0.7).

`check` runs a later build, and the other functions run the release.
"""

from typing import Any

from testkit.client import Client

from released import rules_9
from released.user_files import Expect

POOL = "noticed"
SLAVE = "noticed-1"
STATEMENT = "/api/v1/statement?from=2026-03-26&to=2026-03-31"


def notice(kind: str, subject: str, day: int, **more: object) -> dict[str, Any]:
    """Returns a notice about the morning of a day in March."""
    times = {"from": f"2026-03-{day}T06:00:00Z", "to": f"2026-03-{day}T11:00:00Z"}
    return {"slave": SLAVE, "kind": kind, "subject": subject, **times, **more}


SETTLED_GAP = notice("gap", "/var/log/settled.log", 27)
GAP = notice("gap", "/var/log/lost.log", 28, detail="its archive was deleted")
UNREADABLE = notice("unreadable", "/var/log/private.log", 29, detail="permission denied")


def send(client: Client, *notices: object) -> None:
    client.call(200, "POST", "/api/v1/notices", {"notices": notices})


def live(client: Client, day: int) -> None:
    """Adds to one day of the history."""
    if day == 0:
        for name in (POOL, "destination"):
            pool = {"name": name, "stack": "enterprise", "quota": 10_000, "slaves": [f"{name}-*"]}
            client.call(201, "POST", "/api/v1/pools", pool)
        client.report("noticed-moved", 1, 1)
    if day == 2:
        client.call(200, "POST", "/api/v1/pools/destination/slaves", {"slaves": ["noticed-moved"]})
    client.report(SLAVE, day + 1, 100, epoch="first")


def finish(client: Client) -> None:
    repaired = notice("unreadable", "/var/log/repaired.log", 29)
    send(client, SETTLED_GAP, GAP, UNREADABLE, repaired, notice("host_name", "destination-1", 31))
    send(client, {**repaired, "withdrawn": True})
    rules_9.adjust(client, 204, "2026-03-27", POOL, 0)

    client.report(SLAVE, 1, 60, epoch="second", time="2026-03-30T11:00:00Z")
    send(client, notice("existing_content", "second", 30, bytes=60))


def missing_paths(client: Client, slave: str) -> list[str]:
    entries = client.call(200, "GET", STATEMENT).get("missing_data", [])
    return sorted(entry["path"] for entry in entries if entry["slave"] == slave)


def check(expect: Expect, client: Client) -> None:
    expect("the release's missing data", [GAP["subject"], UNREADABLE["subject"]], missing_paths(client, SLAVE))
    overlaps = client.call(200, "GET", STATEMENT).get("possible_overlaps", [])
    expect("the usage that may have been counted twice", [60], [one["bytes"] for one in overlaps if one["slave"] == SLAVE])

    send(client, SETTLED_GAP, GAP, {**UNREADABLE, "withdrawn": True})
    expect("the missing data after notices are repeated or withdrawn", [GAP["subject"]], missing_paths(client, SLAVE))
    rules_9.adjust(client, 204, "2026-03-28", POOL, 0)
    expect("the missing data after its day is settled", [], missing_paths(client, SLAVE))

    client.report("noticed-moved", 2, 7, time="2026-03-29T11:00:00Z")
    billed = [pool["used_bytes"] for pool in client.call(200, "GET", STATEMENT)["pools"] if pool["name"] == "destination"]
    expect("the backlog of a slave that was moved while it did not report", [7], billed)
