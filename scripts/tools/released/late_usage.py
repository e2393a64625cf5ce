"""Usage that was reported for final days, and the sequence numbers that the cluster has discarded (since 0.6).

`check` runs a later build, and the other functions run the release.
"""

from typing import Any

from testkit.client import PASSWORD, Client

from released import rules_9
from released.user_files import Expect

FIRST_DAY = "2026-03-26"
SECOND_DAY = "2026-03-27"
"""These two days of the history are final on its last day."""
RECENT = "2026-03-30T09:00:00Z"
MAX_OPEN_EPOCHS = 16
MAX_CLOSED_EPOCHS = 64


def report(slave: str, sequence: int, size: int, time: str | None, index: str = "main", epoch: str = "") -> dict[str, Any]:
    return {"slave": slave, "epoch": epoch, "sequence": sequence, "time": time, "rows": [{"bytes": size, "index": index}]}


def send(client: Client, expected: list[str], *reports: object, is_unsent: bool = False, who: str = "admin") -> None:
    """Sends a backlog. `expected` has the status of each report, or the reason if it must be refused."""
    unsent_at = client.call(200, "POST", "/api/v1/headroom", {"slaves": []})["late_usage"]["unsent_at"] if is_unsent else None
    backlog = {"reports": [{"report": one, "unsent_at": unsent_at} for one in reports]}
    results = client.call(200, "POST", "/api/v1/usage/late", backlog, who).get("results", [])

    found = [result.get("reason") or result["status"] for result in results]
    if found != expected:
        client.failures.append(f"the backlog {reports}: expected {expected}, found {found}")


def doubtful(slave: str, sequence: int, size: int) -> dict[str, Any]:
    """Returns a report that may have been sent before its slave was removed."""
    return report(slave, sequence, size, f"{FIRST_DAY}T10:00:00Z")


def live(client: Client, day: int) -> None:
    """Adds to one day of the history."""
    if day == 0:
        for name in ("late", "settled"):
            pool = {"name": name, "stack": "enterprise", "quota": 10_000, "slaves": [f"{name}-*"]}
            client.call(201, "POST", "/api/v1/pools", pool)
        for slave in ("late-1", "late-removed", "settled-removed"):
            client.report(slave, 1, 1)
    if day == 1:
        for slave in ("late-removed", "settled-removed"):
            client.call(204, "DELETE", f"/api/v1/slaves/{slave}")
    if day == 4:
        send(client, ["accepted"], report("late-recent", 1, 5, RECENT))


def count_reports(client: Client) -> None:
    """Leaves 300 late bytes on the first day, and 400 of another index on the second."""
    backlog = [
        report("late-1", 2, 100, f"{FIRST_DAY}T12:00:00Z"),
        report("late-1", 3, 200, f"{FIRST_DAY}T13:00:00Z"),
        report("late-1", 4, 400, f"{SECOND_DAY}T12:00:00Z", index="web"),
        report("late-1", 5, 7, RECENT),
        report("late-1", 6, 9, None),
    ]
    send(client, ["late", "late", "late", "late", "accepted"], *backlog)
    send(client, ["duplicate"], backlog[0])


def refuse_reports(client: Client) -> None:
    """Leaves one refusal of 30 bytes. Of the others, one is counted after all, and an operator settles two."""
    send(client, ["too_old"], report("late-1", 7, 1, "2026-01-01T12:00:00Z"))
    send(client, ["forgotten", "forgotten"], doubtful("late-removed", 2, 20), doubtful("late-removed", 3, 30))
    send(client, ["late"], doubtful("late-removed", 2, 20), is_unsent=True)

    client.call(201, "POST", "/api/v1/users", {"name": "late", "password": PASSWORD, "roles": ["reporter"], "slave": "late-1"})
    client.add_password("late", PASSWORD)
    send(client, ["not_your_slave"], doubtful("settled-removed", 2, 40), who="late")
    send(client, ["forgotten"], doubtful("settled-removed", 2, 50))
    rules_9.adjust(client, 204, FIRST_DAY, None, 0)
    rules_9.adjust(client, 204, FIRST_DAY, "settled", 50)


def discard_sequence_numbers(client: Client) -> None:
    """Removes a slave whose days are not final yet, and has another one displace the oldest of its closed epochs."""
    client.call(204, "DELETE", "/api/v1/slaves/late-recent")

    count = MAX_OPEN_EPOCHS + MAX_CLOSED_EPOCHS + 1
    send(client, ["accepted"] * count, *(report("late-shared", 1, 1, None, epoch=f"{number:02}") for number in range(count)))


def finish(client: Client) -> None:
    count_reports(client)
    refuse_reports(client)
    discard_sequence_numbers(client)


def first_day(client: Client) -> tuple[int, list[int]]:
    """Returns the bytes that the pool `late` is billed for the first day, and the sizes of its refusals."""
    statement = client.call(200, "GET", f"/api/v1/statement?from={FIRST_DAY}&to={FIRST_DAY}")
    billed = sum(pool["used_bytes"] for pool in statement["pools"] if pool["name"] == "late")
    return billed, [entry["bytes"] for entry in statement.get("excluded_adjustments", []) if entry["pool"] == "late"]


def check(expect: Expect, client: Client) -> None:
    expect("the release's late and refused usage", (2 + 300 + 20, [30]), first_day(client))

    send(client, ["duplicate"], report("late-1", 2, 100, f"{FIRST_DAY}T12:00:00Z"))
    send(client, ["duplicate"], report("late-recent", 1, 5, RECENT))
    send(client, ["forgotten"], doubtful("late-removed", 3, 30))
    expect("the usage after repeated reports", (322, [30]), first_day(client))

    send(client, ["late"], doubtful("late-removed", 3, 30), is_unsent=True)
    send(client, ["late"], report("late-1", 7, 1000, f"{FIRST_DAY}T14:00:00Z"))
    expect("the usage after the refused report is counted", (322 + 30 + 1000, []), first_day(client))

    oldest_open = f"{MAX_CLOSED_EPOCHS + 1:02}"
    send(client, ["accepted"], report("late-shared", 2, 1, None, epoch=oldest_open))
    send(client, ["forgotten"], report("late-shared", 2, 1, f"{SECOND_DAY}T12:00:00Z", epoch="00"))
