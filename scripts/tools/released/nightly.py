"""Slaves that report each day after it has ended, with their overages and their pools' adjustments (since 0.11).

`check` runs a later build, and the other functions run the release. Each case has a pool and a slave of its own name.
"""

from testkit.checks import expect_equal
from testkit.client import Client

from released import gates, rules_9
from released.questions import Question, question
from released.rules_8 import PERIOD
from released.user_files import Expect

OVER = "nightly-over"
"""A pool that has exceeded its quota yesterday."""
ADJUSTED = "nightly-adjusted"
"""A pool that has exceeded its quota on every day. Its bill is adjusted, but its warnings stay."""
DISSOLVED = "nightly-dissolved"
"""A pool that was deleted, so that its slave has moved to the pool `HEIR`."""
HEIR = "nightly-heir"
POOLS = (OVER, ADJUSTED, HEIR)
YESTERDAY = "2026-03-30"
"""The day before the one on which the fixture is opened."""
EXCESS = 3000
"""More bytes than a pool's quota."""
BILLS = [4 * 100 + EXCESS, 5 * EXCESS - 2900 - 2800, 3 * 10 + 50]
"""The bytes of each pool over five days, after the adjustments. `HEIR` has the day of the deletion and the two after it."""


def report(client: Client, slave: str, sequence: int, day: str, size: int) -> None:
    status = client.report(slave, sequence, size, time=f"{day}T12:00:00Z")
    expect_equal(status, "late", f"the status of the report of {slave} for {day}")


def live(client: Client, number: int) -> None:
    """Adds to one day of the history."""
    if number == 0:
        for name in (OVER, ADJUSTED, DISSOLVED):
            gates.create_pool(client, 201, name, slaves=[name])
        gates.create_pool(client, 201, HEIR, slaves=["nightly-*"])
        return

    day = f"2026-03-{25 + number}"
    report(client, OVER, number, day, EXCESS if day == YESTERDAY else 100)
    report(client, ADJUSTED, number, day, EXCESS)
    report(client, DISSOLVED, number, day, 10)
    if number == 2:
        client.call(204, "DELETE", f"/api/v1/pools/{DISSOLVED}")


def overages(client: Client) -> list[str]:
    """Returns the pools about whose last closed day there is a warning."""
    items = {pool: client.call(200, "GET", f"/api/v1/attention?name={pool}")["items"] for pool in POOLS}
    return [pool for pool in POOLS if any(item["kind"] == "pool_over_quota" for item in items[pool])]


def bills(client: Client) -> list[int]:
    """Returns the bytes that each pool is billed for the whole history."""
    pools = client.call(200, "GET", f"/api/v1/statement?{PERIOD}")["pools"]
    return [sum(pool["used_bytes"] for pool in pools if pool["name"] == name) for name in POOLS]


def finish(client: Client) -> list[Question]:
    """Adjusts a final day and a recent one, and returns the requests to record."""
    rules_9.adjust(client, 204, "2026-03-26", ADJUSTED, -2900)
    rules_9.adjust(client, 204, YESTERDAY, ADJUSTED, -2800, "main")
    rules_9.adjust(client, 204, YESTERDAY, HEIR, 50)

    expect_equal(overages(client), [OVER, ADJUSTED], "the pools with an overage")
    expect_equal(bills(client), BILLS, "the adjusted bills")
    paths = [f"attention?name={pool}" for pool in POOLS]
    paths += [f"usage/days?{PERIOD}&by=slave&pool={pool}" for pool in POOLS]
    return [question(f"/api/v1/{path}") for path in paths]


def check(expect: Expect, client: Client) -> None:
    expect("the release's overages", [OVER, ADJUSTED], overages(client))
    expect("the release's adjusted bills", BILLS, bills(client))

    # An adjustment replaces the release's, and the release has recorded in which pool the slave was yesterday.
    rules_9.adjust(client, 204, YESTERDAY, ADJUSTED, -2000, "main")
    report(client, DISSOLVED, 6, YESTERDAY, EXCESS)
    expect("the overages after more usage", [OVER, ADJUSTED, HEIR], overages(client))
    expect("the bills after more usage and another adjustment", [BILLS[0], BILLS[1] + 800, BILLS[2] + EXCESS], bills(client))
