"""Accepted losses of single slaves, estimates that need a review, and removed slaves (since 0.14).

`check` runs a later build, and the other functions run the release. Each case has a pool and a slave of its own name.
"""

import hashlib
import itertools
from typing import Any

from testkit.checks import expect_equal
from testkit.client import Client

from released import gates, late_usage, notices
from released.corrected_slaves import correct
from released.questions import Question, question
from released.rules_8 import PERIOD
from released.settled_days import DAYS, deliver
from released.user_files import Expect

ACCEPTED = "reviewed-accepted"
"""Its gap of three days was accepted, and the last of them was reopened."""
REPLACED = "reviewed-replaced"
"""Two of its days were raised, and reports have replaced a part of each estimate. The rest of the second was dropped."""
REMOVED = "reviewed-removed"
"""It has reported on the first day, and was removed on the second."""
SLAVES = (ACCEPTED, REPLACED, REMOVED)
BILLS = [5 * 10, 3 * 10 + 500 + (10 + 200), 10]
"""The bytes of each pool over five days."""
ENTRIES = {
    "accepted_losses": [(ACCEPTED, DAYS[1], DAYS[2])],
    "missing_data": [(ACCEPTED, DAYS[3], DAYS[3])],
    "open_estimates": [(REPLACED, DAYS[1], DAYS[1])],
}
"""The slave, the first day and the last day of the entries in each list of a statement."""


def decide(client: Client, slave: str, first: str, last: str, decision: str) -> None:
    """Accepts a slave's loss if `decision` is "settle", and takes that back if it is "reopen"."""
    body = {"slave": slave, "day": first, "to": last, "bytes": 0, decision: True}
    client.call(204, "PUT", "/api/v1/usage/adjustments", body, quartermaster_reason="the disk was lost")


def twin_of(slave: str) -> str:
    """Returns another name with the same short hash, by which releases before 0.14 have recorded a removal."""

    def short_hash(name: str) -> bytes:
        return hashlib.sha256(name.encode()).digest()[6:8]

    return next(name for number in itertools.count() if short_hash(name := f"twin-{number}") == short_hash(slave))


def live(client: Client, day: int) -> None:
    """Adds to one day of the history."""
    if day == 0:
        for name in SLAVES:
            gates.create_pool(client, 201, name, slaves=[name])
        client.report(REMOVED, 1, 10)
    if day == 1:
        client.call(204, "DELETE", f"/api/v1/slaves/{REMOVED}")

    for name in (ACCEPTED, REPLACED):
        client.report(name, day + 1, 10)


def statement(client: Client) -> dict[str, Any]:
    return dict(client.call(200, "GET", f"/api/v1/statement?{PERIOD}"))


def bills(client: Client) -> list[int]:
    pools = statement(client)["pools"]
    return [sum(pool["used_bytes"] for pool in pools if pool["name"] == name) for name in SLAVES]


def entries(client: Client) -> dict[str, list[tuple[str, str, str]]]:
    found = statement(client)
    return {
        name: [(one["slave"], one["from"], one["to"]) for one in found.get(name, []) if one["slave"] in (ACCEPTED, REPLACED)]
        for name in ENTRIES
    }


def finish(client: Client) -> list[Question]:
    """Accepts a loss and estimates two days, and returns the requests to record."""
    notices.send(client, notices.notice("gap", "/var/log/reviewed.log", 27, slave=ACCEPTED, to=f"{DAYS[3]}T11:00:00Z"))
    decide(client, ACCEPTED, DAYS[1], DAYS[3], "settle")
    decide(client, ACCEPTED, DAYS[3], DAYS[3], "reopen")

    correct(client, 200, REPLACED, DAYS[1], DAYS[2], set_bytes=500, index="main")
    deliver(client, REPLACED, 7, DAYS[1], 100)
    deliver(client, REPLACED, 8, DAYS[2], 200)
    correct(client, 200, REPLACED, DAYS[2], drop_estimate=True)

    expect_equal(bills(client), BILLS, "the bills with a partly replaced estimate")
    expect_equal(entries(client), ENTRIES, "the accepted and the open entries")
    return [question(f"/api/v1/usage/days?{PERIOD}&by=slave&pool={pool}") for pool in SLAVES]


def check(expect: Expect, client: Client) -> None:
    expect("the release's bills with a partly replaced estimate", BILLS, bills(client))
    expect("the release's accepted and open entries", ENTRIES, entries(client))

    # The release has stored that 390 bytes are left of the first estimate, and nothing of the second.
    deliver(client, REPLACED, 9, DAYS[1], 400)
    deliver(client, REPLACED, 10, DAYS[2], 5)
    decide(client, ACCEPTED, DAYS[1], DAYS[2], "reopen")
    expect("the bills after the rest of the backlog", [BILLS[0], BILLS[1] + 10 + 5, BILLS[2]], bills(client))
    reopened = {"accepted_losses": [], "missing_data": [(ACCEPTED, DAYS[1], DAYS[3])], "open_estimates": []}
    expect("the entries after the backlog and the reopening", reopened, entries(client))

    late_usage.send(client, ["forgotten"], late_usage.doubtful(REMOVED, 2, 20))
    late_usage.send(client, ["late"], late_usage.doubtful(twin_of(REMOVED), 2, 20))
