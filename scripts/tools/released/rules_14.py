"""The state and the decisions of version 0.10. `check` runs a later build, and the other functions run the release."""

import json

from testkit.checks import expect_equal, wait_until
from testkit.client import Client

from released import borrowed_seats, console_copies, corrected_watch, early_renewals, late_usage, user_files
from released.late_usage import FIRST_DAY
from released.questions import Question, question
from released.user_files import Expect

BACKLOG_POOL = "delivered"
BACKLOG_SLAVE = "delivered-1"
BACKLOG_FILE = f"{user_files.FOLDER}/backlog.ndjson"


def live(client: Client, day: int) -> None:
    """Adds to one day of the history."""
    if day == 0:
        pool = {"name": BACKLOG_POOL, "stack": "enterprise", "quota": 10_000, "slaves": [BACKLOG_SLAVE]}
        client.call(201, "POST", "/api/v1/pools", pool)
        client.report(BACKLOG_SLAVE, 1, 1)
    if day == 2:
        corrected_watch.make(client)


def deliver_backlog(client: Client, sequence: int, size: int) -> int:
    """Appends a report for a final day to the backlog, sends all of it, and returns the bytes billed for that day."""
    report = late_usage.report(BACKLOG_SLAVE, sequence, size, f"{FIRST_DAY}T15:00:00Z")
    with open(client.home / BACKLOG_FILE, "a", encoding="utf-8") as file:
        file.write(json.dumps(report) + "\n")
    client.command(0, "usage", "report", "--late", "--file", client.home / BACKLOG_FILE)

    pools = client.call(200, "GET", f"/api/v1/statement?from={FIRST_DAY}&to={FIRST_DAY}")["pools"]
    return sum(pool["used_bytes"] for pool in pools if pool["name"] == BACKLOG_POOL)


def repeat_reports(client: Client, plain: str, with_levels: str) -> None:
    """Sends a report and its duplicate for two new slaves. Only the duplicate of the one with levels is a sign of life."""

    def report_both() -> list[str]:
        client.report(plain, 1, 10)
        client.report(with_levels, 1, 10, levels={"heartbeats": 1})
        return [client.call(200, "GET", f"/api/v1/slaves/{slave}")["last_report"] for slave in (plain, with_levels)]

    first = report_both()
    wait_until("a duplicate with levels is a sign of life", lambda: report_both()[1] > first[1])
    expect_equal(report_both()[0], first[0], "the last report of a slave that sends only duplicates")


def finish(client: Client) -> list[Question]:
    """Adds what must still be fresh when the fixture is opened, and returns the requests to record."""
    console_copies.make(client)
    early_renewals.make(client)
    borrowed_seats.make_returned(client)
    corrected_watch.finish(client)
    repeat_reports(client, "repeating-bytes", "repeating-levels")
    expect_equal(deliver_backlog(client, 2, 20), 21, "the bytes of a final day after a backlog")

    # The first license has a key that the cluster does not know yet, and the second one is no license at all.
    key = client.new_issuer("assumed")
    documents = [client.sign("assumed", {"label": "Assumed", "quota": "1MB"}, key="assumed"), "nothing that was signed"]
    body = json.dumps({"licenses": [{"document": document} for document in documents], "assumed_keys": [key]})
    warnings = question("/api/v1/license-warnings", method="POST", body=body, headers={"content-type": "application/json"})
    paths = ["messages?category=license_expiring", f"statement?from={FIRST_DAY}&to=2026-03-30&stack=enterprise"]
    return [warnings, *(question(f"/api/v1/{path}") for path in paths)]


def check(expect: Expect, client: Client) -> None:
    """Checks that the release's state still determines the outcome of new requests."""
    console_copies.check(expect, client)
    early_renewals.check(expect, client)
    borrowed_seats.check_returned(expect, client)
    corrected_watch.check(expect, client)
    expect("the bytes of a final day after the backlog has grown", 321, deliver_backlog(client, 3, 300))
    expect("requests that depend on the state of rules 14", [], client.failures)
