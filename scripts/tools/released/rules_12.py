"""The state and the decisions of version 0.8. `check` runs a later build, and the other functions run the release."""

from testkit.checks import expect_equal
from testkit.client import Client

from released import failing_counter, gates, levels, unused_seats
from released.history import SERIES_PREFIX
from released.questions import Question, question
from released.user_files import Expect

SWEPT_SLAVE = "swept@agentless"


def begin(client: Client) -> None:
    """Reports for a transient slave without an agent, early enough for a daily sweep to remove it."""
    client.report(SWEPT_SLAVE, 1, 1, epoch=gates.TRANSIENT)


def live(client: Client, day: int) -> None:
    """Adds to one day of the history."""
    failing_counter.live(client, day)
    if day == 4:
        levels.make(client)
        unused_seats.make(client)
        reinstall_distrusted_license(client)


def reinstall_distrusted_license(client: Client) -> None:
    """Signs a Splunk license again after its key is distrusted, and replaces the original with the copy."""
    old_key = client.call(201, "POST", "/api/v1/keys", {"public_key": client.new_issuer("retired"), "label": "retired issuer"})
    claims = {"guid": f"{SERIES_PREFIX}20", "label": "Signed twice", "quota": "1MB", "creation_time": 1_772_323_200}
    installed = client.install(201, "signed-once", claims, "splunk", "retired")
    client.call(204, "DELETE", f"/api/v1/keys/{old_key['id']}")

    copy = client.sign("signed-again", claims, "splunk")
    client.call(201, "POST", f"/api/v1/licenses/{installed}/replace", copy)


def report_prefixed_sourcetype(client: Client) -> None:
    """Uses a license for the sourcetype `itsi_*`, which is a prefix."""
    client.install(201, "prefixed", {"label": "Prefixed", "stack": "prefixed", "quota": "1MB", "sourcetypes": ["itsi_*"]})
    [pool] = client.call(200, "GET", "/api/v1/stacks/prefixed")["pools"]
    client.call(200, "PATCH", f"/api/v1/pools/{pool}", {"slaves": ["prefixed-1"]})

    client.report("prefixed-1", 1, 300, sourcetype="itsi_notable")
    client.report("prefixed-1", 2, 20, sourcetype="itsi_*")
    slave = client.call(200, "GET", "/api/v1/slaves/prefixed-1")
    expect_equal((slave["used_bytes"], slave["disallowed_bytes"]), (320, 0), "the used and the disallowed bytes")


def revoke_with_key(client: Client, license_id: str) -> None:
    """Revokes a license, or repeats that request, and then reuses its idempotency key with another query."""
    for status, series in ((204, "false"), (422, "true")):
        client.call(status, "POST", f"/api/v1/licenses/{license_id}/revoke?series={series}", idempotency_key=license_id)


def finish(client: Client) -> list[Question]:
    """Adds what must still be fresh when the fixture is opened, and returns the requests to record."""
    levels.finish(client)
    unused_seats.finish(client)
    failing_counter.finish(client)
    report_prefixed_sourcetype(client)
    client.call(404, "GET", f"/api/v1/slaves/{SWEPT_SLAVE}")

    revoked = client.install(201, "keyed", {"label": "Revoked with a key", "quota": "1MB"})
    revoke_with_key(client, revoked)
    (client.home / "licenses" / "keyed.id").write_text(revoked, encoding="utf-8")

    [prefixed] = client.call(200, "GET", "/api/v1/stacks/prefixed")["licenses"]
    return [question("/api/v1/license-use"), question(f"/api/v1/license-use?license={prefixed}")]


def check(expect: Expect, client: Client) -> None:
    """Checks that the release's state still determines the outcome of new requests."""
    levels.check(expect, client)
    unused_seats.check(expect, client)
    failing_counter.check(expect, client)
    revoke_with_key(client, (client.home / "licenses" / "keyed.id").read_text(encoding="utf-8"))
    expect("requests that depend on the state of rules 12", [], client.failures)
