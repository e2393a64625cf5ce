"""The state and the decisions of version 0.12. `check` runs a later build, and the other functions run the release."""

from testkit.checks import expect_equal
from testkit.client import Client

from released import acceptances, corrected_slaves
from released.early_renewals import PERIODS
from released.history import DAY
from released.questions import Question
from released.user_files import Expect

ENLARGED = "enlarged"
"""A seat type whose accepted license was replaced with a larger one."""


def live(client: Client, day: int) -> None:
    """Adds to one day of the history."""
    corrected_slaves.live(client, day)


def is_accepted(client: Client) -> bool:
    return "acceptance" in client.call(200, "GET", f"/api/v1/licenses/{acceptances.id_of(client, ENLARGED)}")


def enlarge_accepted_license(client: Client) -> None:
    """Replaces an accepted license with a larger one, which only inherits the acceptance before rules 16."""
    pilot = acceptances.install(client, ENLARGED, "pilot", 5, **PERIODS["old"])
    client.call(200, "POST", f"/api/v1/licenses/{pilot}/accept-expiry")
    client.call(201, "POST", f"/api/v1/licenses/{pilot}/replace", client.sign(ENLARGED, acceptances.claims(ENLARGED, "old", 500)))
    expect_equal(is_accepted(client), False, "the acceptance of a larger replacement")


def beat_during_job(client: Client) -> None:
    """Sends a heartbeat for a session whose job outlasts a lease. Before rules 16, that shortens the session."""
    client.call(200, "PATCH", "/api/v1/seats/workstation", {"lease_ms": DAY // 24})
    session = min(client.call(200, "GET", "/api/v1/sessions?type=workstation")["items"], key=lambda one: one["seat"])
    renewed = client.call(200, "POST", f"/api/v1/sessions/{session['seat']}/beat", {}, "ned")
    expect_equal(renewed["ends"], session["ends"], "the end of a session with a job after a heartbeat")
    client.call(200, "PATCH", "/api/v1/seats/workstation", {"lease_ms": 30 * DAY})


def finish(client: Client) -> list[Question]:
    """Adds what must still be fresh when the fixture is opened, and returns the requests to record."""
    enlarge_accepted_license(client)
    beat_during_job(client)
    return corrected_slaves.finish(client)


def check(expect: Expect, client: Client) -> None:
    """Checks that the release's state still determines the outcome of new requests."""
    corrected_slaves.check(expect, client)
    expect("the acceptance of the release's larger replacement", False, is_accepted(client))
    expect("requests that depend on the state of rules 16", [], client.failures)
