"""The state and the decisions of version 0.13. `check` runs a later build, and the other functions run the release."""

from testkit.client import PASSWORD, Client

from released import settled_days, takeovers
from released.history import DAY
from released.questions import Question
from released.user_files import Expect
from released.versions import Version

CONFLICTING = "conflicting"
"""A slave whose script has sent different usage under one number."""
ROTATED = "rotated"
"""A user whose new password has ended their API token."""


def live(client: Client, day: int) -> None:
    """Adds to one day of the history."""
    settled_days.live(client, day)
    takeovers.live(client, day)


def repeat_report(client: Client) -> list[str]:
    """Sends the same usage, and then different usage, under one number."""
    return [client.report(CONFLICTING, 1, size) for size in (10, 11)]


def end_tokens(client: Client) -> None:
    client.call(201, "POST", "/api/v1/users", {"name": ROTATED, "password": PASSWORD, "roles": ["viewer"]})
    client.add_token(ROTATED, client.call(201, "POST", "/api/v1/tokens", {"user": ROTATED, "ttl_ms": 100 * DAY})["token"])
    client.call(204, "PUT", f"/api/v1/users/{ROTATED}/password", {"password": f"{PASSWORD} again", "end_tokens": True})


def finish(client: Client) -> list[Question]:
    """Adds what must still be fresh when the fixture is opened, and returns the requests to record."""
    repeat_report(client)
    end_tokens(client)
    takeovers.finish(client)
    return settled_days.finish(client)


def check(expect: Expect, client: Client, release: Version) -> None:
    """Checks that the release's state still determines the outcome of new requests."""
    settled_days.check(expect, client, release)
    takeovers.check(expect, client)
    expect("repeats of a report that the release has counted", ["duplicate", "refused"], repeat_report(client))
    client.call(401, "GET", "/api/v1/whoami", who=ROTATED)
    expect("requests that depend on the state of rules 17", [], client.failures)
