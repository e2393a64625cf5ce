"""The state and the decisions of version 0.9. `check` runs a later build, and the other functions run the release."""

import json

from testkit.checks import expect_equal
from testkit.client import Client

from released import borrowed_seats, copies, levels, unmatched_watch
from released.questions import Question, question
from released.user_files import Expect

REPEATING_SLAVE = "repeating"


def live(client: Client, day: int) -> None:
    """Adds to one day of the history."""
    if day == 2:
        unmatched_watch.make(client)
        client.report(REPEATING_SLAVE, 1, 10)
        replace_renewal(client, "postponed")


def replace_renewal(client: Client, name: str) -> None:
    """Replaces a license that has not begun with another one that has not begun either."""
    claims = {"label": name, "starts": "2090-01-01T00:00:00Z"}
    renewal = client.install(201, name, {**claims, "quota": "1MB"})
    client.call(201, "POST", f"/api/v1/licenses/{renewal}/replace", client.sign(f"{name}-larger", {**claims, "quota": "2MB"}))


def is_silent(client: Client, slave: str) -> bool:
    return any(item["slave"] == slave for item in client.call(200, "GET", "/api/v1/slaves?state=silent&limit=1000")["items"])


def repeat_report(client: Client) -> None:
    """Sends a duplicate for a silent slave without levels, which is no sign of life."""
    expect_equal(is_silent(client, REPEATING_SLAVE), True, "the silence of a slave before its duplicate")
    expect_equal(client.report(REPEATING_SLAVE, 1, 10), "duplicate", "the status of a repeated report")
    expect_equal(is_silent(client, REPEATING_SLAVE), True, "the silence of a slave after its duplicate")


def finish(client: Client) -> list[Question]:
    """Adds what must still be fresh when the fixture is opened, and returns the requests to record."""
    copies.make(client)
    borrowed_seats.make(client)
    unmatched_watch.finish(client)
    repeat_report(client)

    body = json.dumps({"licenses": [{"document": client.sign("planned", {"label": "Planned", "quota": "1MB"})}]})
    warnings = question("/api/v1/license-warnings", method="POST", body=body, headers={"content-type": "application/json"})
    return [warnings, question("/api/v1/attention?name=web&per_kind=1")]


def check(expect: Expect, client: Client) -> None:
    """Checks that the release's state still determines the outcome of new requests. Run it before `rules_12.check`."""
    levels.check_outdated(expect, client)
    copies.check(expect, client)
    borrowed_seats.check(expect, client)
    unmatched_watch.check(expect, client)

    client.report("prefixed-1", 3, 4000, sourcetype="itsi_summary")
    client.report("prefixed-1", 4, 5, sourcetype="itsi")
    slave = client.call(200, "GET", "/api/v1/slaves/prefixed-1")
    expect(
        "the used and the disallowed bytes of a license for itsi_*", (4325, 5), (slave["used_bytes"], slave["disallowed_bytes"])
    )
    expect("requests that depend on the state of rules 13", [], client.failures)
