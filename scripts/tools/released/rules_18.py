"""The state and the decisions of version 0.14. `check` runs a later build, and the other functions run the release."""

from datetime import timedelta
from typing import Any

from testkit.checks import expect_equal, wait_until
from testkit.client import Client
from testkit.compat import parse_time

from released import reviewed_days, takeovers
from released.history import DAY
from released.questions import Question
from released.user_files import Expect

RENEWING = "renewing"
"""A program whose token was created on the first day with a lifetime of three days, and has been used daily."""
LIFETIME_MS = 3 * DAY
SUPERSEDED = "elastic-superseded"
"""An Elasticsearch license that is valid, but was installed before the copy that is in force."""


def live(client: Client, day: int) -> None:
    """Adds to one day of the history."""
    reviewed_days.live(client, day)

    if day == 0:
        client.command(0, "user", "create", RENEWING, "--role", "viewer", "--no-password")
        request = {"user": RENEWING, "renewing": True, "restricted": True, "ttl_ms": LIFETIME_MS}
        client.add_token(RENEWING, client.call(201, "POST", "/api/v1/tokens", request)["token"])
    else:
        renew_token(client)


def token(client: Client) -> dict[str, Any]:
    [found] = client.call(200, "GET", f"/api/v1/tokens?user={RENEWING}")["items"]
    return dict(found)


def renew_token(client: Client) -> None:
    """Uses the token, and waits for the record of that use, which a node writes in the background once an hour."""
    earliest = client.clock.now() + timedelta(milliseconds=LIFETIME_MS, hours=-1, minutes=-1)
    client.call(200, "GET", "/api/v1/whoami", who=RENEWING)
    wait_until("the token is renewed", lambda: parse_time(token(client)["expires"]) >= earliest)


def remove_license_in_force(client: Client) -> str:
    """Removes the Elasticsearch license in force, and returns its text."""
    licenses = client.call(200, "GET", "/api/v1/licenses?state=valid&limit=1000")["items"]
    [license_id] = [one["id"] for one in licenses if one["format"] == "elastic"]
    text = client.request("GET", f"/api/v1/licenses/{license_id}/text").text
    client.call(204, "DELETE", f"/api/v1/licenses/{license_id}")
    return text


def has_superseded_license(client: Client) -> bool:
    licenses = client.call(200, "GET", "/api/v1/licenses?state=superseded&limit=1000")["items"]
    return any(one["format"] == "elastic" for one in licenses)


def finish(client: Client) -> list[Question]:
    """Adds what must still be fresh when the fixture is opened, and returns the requests to record."""
    copy = remove_license_in_force(client)
    takeovers.install_elastic(client, SUPERSEDED, "2026-02-01T00:00:00Z", "2028-06-01T00:00:00Z", "second")
    client.call(201, "POST", "/api/v1/licenses", copy)
    expect_equal(has_superseded_license(client), True, "a superseded license")
    return reviewed_days.finish(client)


def check(expect: Expect, client: Client) -> None:
    """Checks that the release's state still determines the outcome of new requests."""
    reviewed_days.check(expect, client)

    expect("the release's superseded license", True, has_superseded_license(client))
    copy = remove_license_in_force(client)
    expect("the license in force after its successor was removed", SUPERSEDED, takeovers.in_force(client)[0])
    client.call(201, "POST", "/api/v1/licenses", copy)
    expect("requests that depend on the state of rules 18", [], client.failures)


def check_later(expect: Expect, client: Client) -> None:
    """Checks that the token outlasts its lifetime again. This moves the clock, so no other check may follow."""
    expect("the lifetime of the release's renewing token", LIFETIME_MS, token(client)["renews_for_ms"])
    for _ in range(2):
        client.clock.set(client.clock.now() + timedelta(days=2))
        client.wait_for_clock()
        renew_token(client)
    expect("requests with the release's renewing token", [], client.failures)
