"""The cluster state that version 0.5 added. `check` runs a later build, and the other functions run the release."""

from testkit.client import Client

from released import access, gates, surveys
from released.questions import Question, question
from released.rules_8 import PERIOD
from released.user_files import Expect

LAPSED_TOKENS = ("lapsed", "lapsed seat")


def begin(client: Client) -> None:
    """Reports for a transient slave, early enough that it would expire during the history without its agent."""
    client.report("expired@relay", 1, 1, epoch=gates.TRANSIENT)


def live(client: Client, day: int) -> None:
    """Adds to one day of the history."""
    if day == 0:
        gates.make(client)
        surveys.make(client)
        access.make(client)
        replace_licenses(client)
    if day == 2:
        adjust_closed_days(client)
    surveys.run_jobs(client)


def replace_licenses(client: Client) -> None:
    """Replaces two licenses with one that adds workers, while a client is waiting for a seat."""
    seats = {"type": "render", "count": 1}
    old = [client.install(201, f"render-{number}", {"label": f"Render {number}", "seats": [seats]}) for number in (1, 2)]
    for status in (201, 201, 202, 202):
        client.call(status, "POST", "/api/v1/sessions", {"type": "render", "queue": True})

    text = client.sign("render", {"label": "Render", "seats": [{**seats, "count": 3, "workers": 6}]})
    client.call(404, "POST", f"/api/v1/licenses/{'0' * len(old[0])}/replace", text)
    client.call(201, "POST", f"/api/v1/licenses/{','.join(old)}/replace", text)
    # Their short leases would otherwise end while responses are compared.
    for session in client.call(200, "GET", "/api/v1/sessions?type=render")["items"]:
        surveys.end_job(client, session["seat"], "succeeded")


def adjust(client: Client, status: int, day: str, pool: str | None, size: int, index: str | None = None) -> None:
    adjustment = {"day": day, "pool": pool, "index": index, "bytes": size}
    client.call(status, "PUT", "/api/v1/usage/adjustments", adjustment, quartermaster_reason="the meter was wrong")


def adjust_closed_days(client: Client) -> None:
    adjust(client, 204, "2026-03-26", "web", -1000)
    adjust(client, 204, "2026-03-26", "web", -2000)
    adjust(client, 204, "2026-03-27", "web", -500, "main")
    adjust(client, 204, "2026-03-27", None, 70)
    # The history deletes this pool later.
    adjust(client, 204, "2026-03-27", "batch", 300)
    adjust(client, 204, "2026-03-27", "databases", 40)
    adjust(client, 204, "2026-03-27", "databases", 0)

    adjust(client, 400, "2026-03-27", "web", 1)
    adjust(client, 400, "2026-03-27", "databases", -(1 << 40))
    adjust(client, 400, "2026-04-27", "web", 1)
    adjust(client, 404, "2026-03-27", "nothing", 1)


def finish(client: Client) -> list[Question]:
    """Adds what must still be fresh when the fixture is opened, and returns the requests to record."""
    gates.finish(client)
    surveys.finish(client)
    adjust(client, 204, "2026-03-31", "lenient", -100)
    # A slave does not expire while its agent is silent.
    client.call(200, "GET", "/api/v1/slaves/expired@relay")
    # Even a rejected use of a token is recorded once an hour, which must not happen while responses are compared.
    for who in LAPSED_TOKENS:
        client.call(401, "GET", "/api/v1/seats", who=who)

    paths = ["agents", "source-features", "source-holders", "sources/cae", f"sources/cae/days?{PERIOD}"]
    paths += [f"statement?{PERIOD}&{more}" for more in ("by=index", "type=hpc&cost=120", "group=lab")]
    paths += [f"usage/days?period=last-7-days&by={by}" for by in ("pool", "index")]
    requests = [question(f"/api/v1/{path}") for path in paths]
    requests += [question("/api/v1/seats", who) for who in LAPSED_TOKENS]
    return [*requests, question(f"/api/v1/statement?{PERIOD}", "person")]


def check(expect: Expect, client: Client) -> None:
    """Checks that the release's state still determines the outcome of new requests."""
    surveys.check(expect, client)
    gates.check(expect, client)
    access.check(expect, client)

    # The release's adjustment of that day names an index, so others must too until it is removed.
    adjust(client, 400, "2026-03-27", "web", 1)
    adjust(client, 204, "2026-03-27", "web", 0, "main")
    adjust(client, 204, "2026-03-27", "web", 1)
    expect("requests that depend on the state of rules 9", [], client.failures)
