"""Holders of features, and jobs that take several seats of a bound type (since 0.5).

`check` runs a later build, and the other functions run the release.
"""

import time
from typing import Any

from testkit.client import Client

from released.history import DAY
from released.user_files import Expect

RESERVATION = "HOST_GROUP cluster"
BINDING = {"source": "cae", "feature": "hpc", "spare": 1, "reservations": [RESERVATION]}
HOLDERS: list[dict[str, Any]] = [
    {"state": "checked_out", "seats": 12, "name": "ci-1", "user": "ci", "since": "Thu 3/26 11:00"},
    {"state": "checked_out", "seats": 3, "name": "desk-9"},
    {"state": "reserved", "seats": 4, "name": RESERVATION},
    {"state": "reserved", "seats": 2, "name": "GROUP lab"},
    {"state": "queued", "seats": 1, "name": "desk-7", "user": "dora"},
]
FREE_SEATS = 11
"""Of 30 seats, the queue's job holds 12, 6 are outside, and 1 is spare."""


def read_server(client: Client, mesh_seats: int | None = 5, **survey: object) -> None:
    """Reports the feature `hpc`, and the unbound feature `mesh` unless it is missing from the reading."""
    meters = [{"name": "hpc", "unit": "seats", "daily": False, "limit": 30, "used": 15}]
    holders = {"hpc": HOLDERS}
    licenses = []
    if mesh_seats:
        meters.append({"name": "mesh", "unit": "seats", "daily": False, "limit": mesh_seats, "used": 1})
        holders["mesh"] = [{"state": "checked_out", "seats": 1, "name": f"desk-{mesh_seats}"}]
        terms = {"meter": "mesh", "unit": "seats", "amount": mesh_seats, "expires": "2026-12-31T00:00:00Z"}
        licenses.append({"id": f"mesh {mesh_seats}", "label": "mesh", "kind": "feature", **terms})

    reading = {
        "kind": "flexnet",
        "licenses": licenses,
        "meters": meters,
        "holders": {"interval_ms": 180_000, "hosts": {}},
        "survey": {"holders": holders, **survey},
    }
    # A reading is only evidence about the jobs that ended before it began.
    time.sleep(0.05)
    client.call(204, "POST", "/api/v1/sources/cae/readings", reading)


def start_job(client: Client, status: int, host: str, seats: int, who: str = "admin") -> Any:
    """Returns the id of the session (status 201) or of the queue entry (status 202)."""
    request = {"type": "hpc", "workers": seats, "client": host, "queue": True}
    return client.call(status, "POST", "/api/v1/sessions", request, who).get("seat")


def end_job(client: Client, session: int, ending: str, status: int = 204) -> None:
    client.call(status, "DELETE", f"/api/v1/sessions/{session}", quartermaster_job=ending)


def bind(client: Client) -> None:
    client.call(200, "PUT", "/api/v1/seats/hpc/binding", BINDING)
    client.call(200, "PATCH", "/api/v1/seats/hpc", {"lease_ms": 30 * DAY, "place_ms": 30 * DAY})
    read_server(client)


def make(client: Client) -> None:
    """Leaves a job of 12 seats, some of which are reserved for its user and for that user's group."""
    bind(client)
    client.call(200, "PUT", "/api/v1/seats/hpc/binding", {**BINDING, "reservations": []})
    client.call(200, "PUT", "/api/v1/seats/hpc/binding", {**BINDING, "spare": 0})
    client.call(409, "PUT", "/api/v1/seats/review/binding", {**BINDING, "feature": "mesh"})
    read_server(client)
    for principal in ("user:ann", "group:lab"):
        client.call(200, "PUT", f"/api/v1/seats/hpc/reservations/{principal}", {"seats": 2})
    start_job(client, 201, "ci-1", 12, "ann")
    client.call(200, "PUT", "/api/v1/seats/hpc/binding", BINDING)

    read_server(client, age_ms=60_000)
    read_server(client, None, partial=True)
    read_server(client, 6, lacks_dates=True)
    read_server(client, 7)
    start_job(client, 409, "ci-2", 30)
    end_job(client, 999_999, "succeeded", 404)


def run_jobs(client: Client) -> None:
    """Ends a job in each way. The one that the server refuses returns to its place."""
    read_server(client)
    first = start_job(client, 201, "ci-2", FREE_SEATS)
    second = start_job(client, 202, "ci-3", FREE_SEATS)
    end_job(client, first, "refused")
    first = start_job(client, 202, "ci-2", FREE_SEATS)

    read_server(client)
    client.wait_for_field(f"/api/v1/sessions/{first}", "state", "held")
    end_job(client, first, "succeeded")
    # Only a reading shows that a job's seats are free again.
    read_server(client)
    client.wait_for_field(f"/api/v1/sessions/{second}", "state", "held")
    client.call(204, "DELETE", f"/api/v1/sessions/{second}")


def finish(client: Client) -> None:
    """Leaves withheld seats, a requeued job that waits for them, and the place of an earlier job that has yet to return."""
    read_server(client)
    for session in [start_job(client, 201, host, 5) for host in ("ci-4", "ci-5")]:
        end_job(client, session, "refused")
    start_job(client, 202, "ci-5", 5)


def check(expect: Expect, client: Client) -> None:
    start_job(client, 202, "ci-4", FREE_SEATS)
    read_server(client)
    sessions = client.call(200, "GET", "/api/v1/sessions?type=hpc&state=held")["items"]
    held = {session["client"]: session["workers"] for session in sessions}
    expect("a job that the release saw refused keeps its place", {"ci-1": 12, "ci-4": FREE_SEATS}, held)
