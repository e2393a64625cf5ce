"""Levels that slaves report, whose use is shown since 0.8.

The checks run a later build, and the other functions run the release.
"""

from typing import Any

from testkit.checks import expect_equal
from testkit.client import Client

from released.user_files import Expect


def report(client: Client, slave: str, sequence: int, **levels: int) -> None:
    response = client.call(200, "POST", "/api/v1/usage", {"slave": slave, "sequence": sequence, "rows": [], "levels": levels})
    expect_equal(response["results"][0]["status"], "accepted", f"the status of report {sequence} of {slave}")


def used(client: Client, level: str) -> Any:
    items = client.call(200, "GET", "/api/v1/license-use")["items"]
    [item] = [item for item in items if (item["kind"], item["name"]) == ("level", level)]
    return item["used"]


def make(client: Client) -> None:
    """Reports a level, early enough for it to lapse."""
    report(client, "levels-lapsed", 1, nodes=7)


def finish(client: Client) -> None:
    """Leaves a current level, and two outdated ones that do not count."""
    report(client, "levels-reordered", 3, flash_shards=9)
    report(client, "levels-reordered", 2, flash_shards=2)
    expect_equal(used(client, "flash_shards"), 9, "the level after a report with a lower sequence")

    expect_equal(used(client, "nodes"), None, "a level that has lapsed")
    client.report("levels-lapsed", 2, 10)
    expect_equal(used(client, "nodes"), None, "a lapsed level after its slave has sent bytes")

    client.command(0, "usage", "report", "--slave", "levels-current", "--sequence", 1, "--level", "flash_shards=4")


def check_outdated(expect: Expect, client: Client) -> None:
    report(client, "levels-reordered", 1, flash_shards=1)
    expect("the levels after a report that is older than the release's", 13, used(client, "flash_shards"))
    client.report("levels-lapsed", 3, 10)
    expect("a level that had lapsed in the release", None, used(client, "nodes"))


def check(expect: Expect, client: Client) -> None:
    report(client, "levels-reordered", 4, flash_shards=10)
    expect("the sum of a new level and one of the release", 14, used(client, "flash_shards"))
