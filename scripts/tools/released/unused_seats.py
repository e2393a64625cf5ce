"""Jobs that the history of seats leaves out, and the choice of a type with workers (since 0.8).

`check` runs a later build, and the other functions run the release.
"""

from typing import Any

from testkit.checks import expect_equal
from testkit.client import Client

from released.history import DAY
from released.user_files import Expect

PLAIN = "annotate"
WITH_WORKERS = "assemble"
"""These two types are the first by name, which is the order in which a checkout without a type tries them."""


def make(client: Client) -> None:
    seats = [{"type": PLAIN, "count": 1}, {"type": WITH_WORKERS, "count": 1, "workers": 2}]
    client.install(201, "pipeline", {"label": "Pipeline", "seats": seats})
    client.call(200, "PATCH", f"/api/v1/seats/{PLAIN}", {"lease_ms": 30 * DAY, "place_ms": 30 * DAY})


def start_job(client: Client, status: int, name: str) -> Any:
    return client.call(status, "POST", "/api/v1/sessions", {"type": PLAIN, "client": name, "queue": True}).get("seat")


def withdraw(client: Client, seat: object) -> None:
    client.call(204, "DELETE", f"/api/v1/sessions/{seat}", quartermaster_job="refused", quartermaster_seat="unused")


def todays_counts(client: Client) -> list[int]:
    """Returns the numbers of granted, queued and truly denied checkouts."""
    today = client.call(200, "GET", "/api/v1/cluster")["day"]
    [day] = client.call(200, "GET", f"/api/v1/seats/{PLAIN}/history?from={today}&to={today}")["items"]
    return [day["granted"], day["queued"], day["true_denials"]]


def run_jobs(client: Client) -> None:
    """Asks for workers of any type, cancels a waiting job, and withdraws a waiting and a granted request."""
    session = client.call(201, "POST", "/api/v1/sessions", {"workers": 1})
    expect_equal(session.get("type"), WITH_WORKERS, "the type of a checkout that only asks for workers")
    client.call(204, "DELETE", f"/api/v1/sessions/{session['seat']}")

    unused = start_job(client, 201, "unused")
    cancelled = start_job(client, 202, "cancelled")
    client.call(204, "POST", f"/api/v1/sessions/{cancelled}/release", {})
    withdraw(client, start_job(client, 202, "withdrawn"))
    withdraw(client, unused)


def finish(client: Client) -> None:
    """Leaves a seat whose job has not started yet."""
    run_jobs(client)
    start_job(client, 201, "starting")
    expect_equal(todays_counts(client), [1, 1, 0], "the checkouts in the history")


def check(expect: Expect, client: Client) -> None:
    [session] = client.call(200, "GET", f"/api/v1/sessions?type={PLAIN}")["items"]
    withdraw(client, session["seat"])
    expect("the checkouts after the release's seat is returned unused", [0, 1, 0], todays_counts(client))
