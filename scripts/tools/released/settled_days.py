"""Estimates, settled days, missed days and a forgotten slave (since 0.13).

`check` runs a later build, and the other functions run the release. Each case has a pool and a slave of its own name.
"""

from datetime import date

from testkit.checks import expect_equal
from testkit.client import Client

from released import gates, late_usage, notices
from released.corrected_slaves import correct
from released.questions import Question, question
from released.rules_8 import PERIOD
from released.user_files import Expect
from released.versions import Version

ESTIMATED = "settled-estimated"
"""Three of its silent days are estimated. Reports have since replaced all of the first estimate, and a part of the second."""
RAISED = "settled-raised"
"""A day with some usage was set higher. Later reports count on top, unless 0.14 or a later release has set it."""
ACCEPTED = "settled-accepted"
"""It has a gap of three days, of which two are settled without an amount. So is one day of its silence."""
FORGOTTEN = "settled-forgotten"
"""It fell silent, and was forgotten."""
MISSED = "settled-missed"
"""Its daily script has skipped two days, of which one is settled."""
SLAVES = (ESTIMATED, RAISED, ACCEPTED, FORGOTTEN, MISSED)
DAYS = [f"2026-03-{day}" for day in range(26, 32)]
FIRST_NUMBER = (date.fromisoformat(DAYS[0]) - date(1970, 1, 1)).days
"""The sequence number that a daily script gives the first day."""
BILLS = [10 + 700 + 500 + 500, 900 + 4 * 10, 10, 10, 3 * 10]
"""The bytes of each pool over five days."""
ENTRIES = {
    ACCEPTED: [("gap", DAYS[3], DAYS[3]), ("silent", DAYS[0], DAYS[0]), ("silent", DAYS[3], DAYS[4])],
    FORGOTTEN: [("forgotten", DAYS[0], DAYS[3])],
    MISSED: [("missed", DAYS[2], DAYS[2])],
}
"""The reason, the first day and the last day of each entry about missing data."""


def settle(client: Client, pool: str, first: str, last: str) -> None:
    client.command(0, "usage", "adjust", "--from", first, "--to", last, "--pool", pool, "--add", "0B", "--reason", "accepted")


def deliver(client: Client, slave: str, sequence: int, day: str, size: int) -> None:
    late_usage.send(client, ["late"], late_usage.report(slave, sequence, size, f"{day}T12:00:00Z"))


def live(client: Client, day: int) -> None:
    """Adds to one day of the history."""
    if day == 0:
        for name in SLAVES:
            gates.create_pool(client, 201, name, slaves=[name])
        for name in (ESTIMATED, ACCEPTED, FORGOTTEN):
            client.report(name, 1, 10)
        for sequence in range(FIRST_NUMBER - 6, FIRST_NUMBER):
            client.report(MISSED, sequence, 0)
    if day == 4:
        client.call(204, "DELETE", f"/api/v1/slaves/{FORGOTTEN}")

    client.report(RAISED, day + 1, 10)
    if day not in (1, 2):
        client.report(MISSED, FIRST_NUMBER + day, 10)


def bills(client: Client) -> list[int]:
    pools = client.call(200, "GET", f"/api/v1/statement?{PERIOD}")["pools"]
    return [sum(pool["used_bytes"] for pool in pools if pool["name"] == name) for name in SLAVES]


def entries(client: Client) -> dict[str, list[tuple[str, str, str]]]:
    listed = client.call(200, "GET", f"/api/v1/statement?{PERIOD}")["missing_data"]
    return {name: sorted((one["reason"], one["from"], one["to"]) for one in listed if one["slave"] == name) for name in ENTRIES}


def finish(client: Client) -> list[Question]:
    """Estimates and settles days, and returns the requests to record."""
    correct(client, 200, ESTIMATED, DAYS[1], DAYS[3], set_bytes=500, index="main")
    deliver(client, ESTIMATED, 2, DAYS[1], 700)
    deliver(client, ESTIMATED, 3, DAYS[2], 200)
    correct(client, 200, RAISED, DAYS[1], set_bytes=900, index="main")

    gap = notices.notice("gap", "/var/log/accepted.log", 27, slave=ACCEPTED, to=f"{DAYS[3]}T11:00:00Z")
    notices.send(client, gap)
    settle(client, ACCEPTED, DAYS[1], DAYS[2])
    settle(client, MISSED, DAYS[1], DAYS[1])

    expect_equal(bills(client), BILLS, "the bills with estimates")
    expect_equal(entries(client), ENTRIES, "the entries that are not settled")
    paths = [f"usage/days?{PERIOD}&by=slave&pool={pool}" for pool in SLAVES]
    return [question(f"/api/v1/{path}") for path in paths]


def check(expect: Expect, client: Client, release: Version) -> None:
    expect("the release's bills with estimates", BILLS, bills(client))
    expect("the entries beside the release's settled days", ENTRIES, entries(client))

    # The release has stored what is left of each estimate, and whether the raised figure is one.
    deliver(client, ESTIMATED, 4, DAYS[2], 400)
    deliver(client, RAISED, 7, DAYS[1], 50)
    deliver(client, MISSED, FIRST_NUMBER + 2, DAYS[2], 10)
    on_top = 50 if release < (0, 14) else 0
    expect("the bills after more reports", [BILLS[0] + 100, BILLS[1] + on_top, 10, 10, BILLS[4] + 10], bills(client))
    expect("the missed days after their report", [], entries(client)[MISSED])
