"""Accepted expiries, and a removed license that explains another one's expiry (since 0.11).

`check` runs a later build, and the other functions run the release. Each case has a seat type of its own name.
"""

from testkit.checks import expect_equal
from testkit.client import Client

from released.early_renewals import PERIODS
from released.questions import Question, question
from released.user_files import Expect

OVERLAP = "accepted-overlap"
"""Its renewal has begun early."""
INHERITED = "accepted-inherited"
"""Another license has replaced the accepted one, and has kept its acceptance. In the fixture of 0.11, it is larger."""
OUTDATED = "accepted-outdated"
"""Its renewal was removed after the acceptance, so less would remain."""
WITHDRAWN = "accepted-withdrawn"
"""Its acceptance was withdrawn."""
LAPSED = "accepted-lapsed"
"""It has expired during the history, and nothing remains."""
NEIGHBOR = "unrenewed-neighbor"
"""It has expired just after another license, which was renewed and then removed."""
CASES = (OVERLAP, INHERITED, OUTDATED, WITHDRAWN, LAPSED, NEIGHBOR)


def claims(case: str, age: str, count: int, **period: str) -> dict[str, object]:
    return {"label": f"{case} {age}", "seats": [{"type": case, "count": count}], **PERIODS.get(age, {}), **period}


def install(client: Client, case: str, age: str, count: int = 2, **period: str) -> str:
    return client.install(201, f"{case}-{age}", claims(case, age, count, **period))


def id_of(client: Client, case: str, age: str = "old") -> str:
    licenses = client.call(200, "GET", "/api/v1/licenses?limit=1000")["items"]
    [found] = [one["id"] for one in licenses if one["label"] == f"{case} {age}"]
    return str(found)


def accept(client: Client, case: str, *flags: str) -> None:
    client.command(0, "license", "accept-expiry", f"{case} old", *flags)


def accepted(client: Client) -> list[str]:
    """Returns the cases whose acceptance holds."""
    return [case for case in CASES if "acceptance" in client.call(200, "GET", f"/api/v1/licenses/{id_of(client, case)}")]


def warned(client: Client) -> list[str]:
    """Returns the cases about whose expiry there is a message."""
    messages = client.call(200, "GET", "/api/v1/messages?limit=1000")["items"]
    return [case for case in CASES if any(f"{case} old" in message["text"] for message in messages)]


def live(client: Client, day: int) -> None:
    """Adds to one day of the history."""
    if day == 0:
        install(client, LAPSED, "old", expires="2026-03-28T23:59:59Z")
        accept(client, LAPSED)

        install(client, NEIGHBOR, "removed", expires="2026-03-28T11:59:59Z")
        install(client, NEIGHBOR, "new", starts="2026-03-28T12:00:00Z")
        install(client, NEIGHBOR, "old", expires="2026-03-29T05:59:59Z")
    if day == 4:
        client.call(204, "DELETE", f"/api/v1/licenses/{id_of(client, NEIGHBOR, 'removed')}")


def finish(client: Client) -> list[Question]:
    """Adds the licenses that have not expired yet, and returns the requests to record."""
    for case in (OVERLAP, OUTDATED, WITHDRAWN):
        install(client, case, "old")
        install(client, case, "new")
        accept(client, case)
    client.call(204, "DELETE", f"/api/v1/licenses/{id_of(client, OUTDATED, 'new')}")
    accept(client, WITHDRAWN, "--undo")

    pilot = install(client, INHERITED, "pilot", 5, **PERIODS["old"])
    client.call(404, "POST", f"/api/v1/licenses/{pilot},{'0' * len(pilot)}/accept-expiry")
    client.call(200, "POST", f"/api/v1/licenses/{pilot}/accept-expiry")
    client.call(201, "POST", f"/api/v1/licenses/{pilot}/replace", client.sign(INHERITED, claims(INHERITED, "old", 5)))

    expect_equal(accepted(client), [OVERLAP, INHERITED, LAPSED], "the acceptances that hold")
    expect_equal(warned(client), [OUTDATED, WITHDRAWN, NEIGHBOR], "the warnings about expiries")
    ids = [id_of(client, case) for case in CASES]
    return [question(f"/api/v1/{path}") for one in ids for path in (f"licenses/{one}", f"attention?name={one}")]


def check(expect: Expect, client: Client) -> None:
    expect("the release's acceptances", [OVERLAP, INHERITED, LAPSED], accepted(client))
    expect("the warnings beside the release's acceptances", [OUTDATED, WITHDRAWN, NEIGHBOR], warned(client))

    # The release has stored the amounts that must remain.
    client.call(204, "DELETE", f"/api/v1/licenses/{id_of(client, OVERLAP, 'new')}")
    install(client, OUTDATED, "new")
    accept(client, INHERITED, "--undo")
    expect("the acceptances after the renewals have changed", [OUTDATED, LAPSED], accepted(client))
    expect("the warnings after the renewals have changed", [OVERLAP, INHERITED, WITHDRAWN, NEIGHBOR], warned(client))
