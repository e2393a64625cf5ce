"""Corrections of slaves, and the warnings that they withdraw (since 0.12).

`check` runs a later build, and the other functions run the release. Each case has a pool and a slave of its own name.
"""

from testkit.checks import expect_equal
from testkit.client import Client

from released import gates
from released.questions import Question, question
from released.rules_8 import PERIOD
from released.user_files import Expect

WITHDRAWN = "corrected-withdrawn"
"""It has five overages. One figure was set within the quota, which has ended the violation, and another one above it."""
AVOIDED = "corrected-avoided"
"""Its only overage was corrected before the day ended."""
UNDONE = "corrected-undone"
"""The correction of its only overage was undone, so the warning has returned."""
MOVED = "corrected-moved"
"""Three of its five days are billed to the pool `HEIR`, and one of those was also set."""
HEIR = "corrected-heir"
SLAVES = (WITHDRAWN, AVOIDED, UNDONE, MOVED)
POOLS = (*SLAVES, HEIR)
FIRST, SECOND, THIRD, YESTERDAY = "2026-03-26", "2026-03-27", "2026-03-28", "2026-03-30"
EXCESS = 3000
"""More bytes than a pool's quota."""
BILLS = [100 + 2500 + 3 * EXCESS, 200, EXCESS, 2 * 10, 2 * 10 + 40]
"""The corrected bytes of each pool over five days."""
WARNINGS = [4, 0, 1, 0]
"""The warnings of each slave."""


def correct(client: Client, status: int, slave: str, first: str, last: str | None = None, **fields: object) -> list[str | None]:
    """Corrects a slave, and returns what has become of its pool's warning on each day."""
    body = {"slaves": [slave], "from": first, "to": last or first, **fields}
    result = client.call(status, "PUT", "/api/v1/usage/adjustments/slaves", body, quartermaster_reason="wrong unit")
    return [day.get("warning") for day in result.get("days", [])]


def live(client: Client, day: int) -> None:
    """Adds to one day of the history."""
    if day == 0:
        for name in POOLS:
            gates.create_pool(client, 201, name, slaves=[name])
        client.report(UNDONE, 1, EXCESS)
    if day == 1:
        client.report(AVOIDED, 1, EXCESS)
        expect_equal(correct(client, 200, AVOIDED, SECOND, set_bytes=200, index="main"), ["avoided"], "today's warning")
        expect_equal(correct(client, 200, UNDONE, FIRST, set_bytes=300, index="main"), ["withdrawn"], "yesterday's warning")
    if day < 5:
        client.report(WITHDRAWN, day + 1, EXCESS)
        client.report(MOVED, day + 1, 10)


def bills(client: Client) -> list[int]:
    pools = client.call(200, "GET", f"/api/v1/statement?{PERIOD}")["pools"]
    return [sum(pool["used_bytes"] for pool in pools if pool["name"] == name) for name in POOLS]


def warnings(client: Client) -> list[int]:
    return [client.call(200, "GET", f"/api/v1/slaves/{slave}")["warning_count"] for slave in SLAVES]


def finish(client: Client) -> list[Question]:
    """Corrects final days and recent ones, and returns the requests to record."""
    expect_equal(warnings(client), [5, 0, 0, 0], "the warnings before the corrections")
    expect_equal(correct(client, 200, WITHDRAWN, FIRST, set_bytes=2500, index="main"), ["stands"], "a warning above the quota")
    expect_equal(correct(client, 200, WITHDRAWN, YESTERDAY, set_bytes=100, index="main"), ["withdrawn"], "a wrong warning")
    correct(client, 200, UNDONE, FIRST, undo=True)
    correct(client, 200, f"{MOVED}*", FIRST, THIRD, move_to=HEIR)
    correct(client, 200, MOVED, SECOND, set_bytes=40, index="main")
    correct(client, 404, MOVED, FIRST, move_to="nothing")

    expect_equal(warnings(client), WARNINGS, "the warnings after the corrections")
    expect_equal(bills(client), BILLS, "the corrected bills")
    paths = [f"attention?name={pool}" for pool in POOLS]
    paths += [f"usage/days?{PERIOD}&by=slave&pool={pool}" for pool in POOLS]
    paths += ["journal?after=0&limit=7&kind=correct_usage"]
    return [question(f"/api/v1/{path}") for path in paths]


def check(expect: Expect, client: Client) -> None:
    expect("the release's corrected bills", BILLS, bills(client))
    expect("the warnings beside the release's withdrawals", WARNINGS, warnings(client))

    # The release has stored the reported figures and their pools.
    correct(client, 200, WITHDRAWN, YESTERDAY, undo=True)
    correct(client, 200, MOVED, SECOND, undo=True)
    expect("a warning that the release's correction had kept", ["withdrawn"], correct(client, 200, WITHDRAWN, FIRST, set_bytes=7))
    correct(client, 200, AVOIDED, SECOND, undo=True)
    expect("the bills after more corrections", [7 + 4 * EXCESS, EXCESS, EXCESS, 3 * 10, 2 * 10], bills(client))
    expect("the warnings after more corrections", [4, 1, 1, 0], warnings(client))
