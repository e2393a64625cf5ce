"""Jobs that ask for a short lease on a bound seat (since 0.6).

`check` runs a later build, and the other functions run the release.
"""

import time
from typing import Any

from testkit.client import Client
from testkit.compat import parse_time

from released.history import DAY
from released.user_files import Expect

SHORT_MINUTES = 2
DEFAULT_MINUTES = 15
SEATS = 2


def read_server(client: Client, is_full: bool) -> None:
    """Reports the feature `burst`, whose seats are either all free or all in use outside the queue."""
    holders = [{"state": "checked_out", "seats": SEATS, "name": "desk-1"}] if is_full else []
    reading = {
        "kind": "flexnet",
        "licenses": [],
        "meters": [{"name": "burst", "unit": "seats", "daily": False, "limit": SEATS, "used": SEATS if is_full else 0}],
        "holders": {"interval_ms": 180_000, "hosts": {}},
        "survey": {"holders": {"burst": holders}},
    }
    # A reading is only evidence about the jobs that ended before it began.
    time.sleep(0.05)
    client.call(204, "POST", "/api/v1/sources/farm/readings", reading)


def bind(client: Client) -> None:
    """Creates a bound type that keeps the default lease, because any other one would also replace the short lease."""
    client.call(200, "PUT", "/api/v1/seats/burst/binding", {"source": "farm", "feature": "burst", "spare": 0})
    client.call(200, "PATCH", "/api/v1/seats/burst", {"place_ms": 30 * DAY})


def start_job(client: Client, status: int, host: str, **headers: str) -> Any:
    request = {"type": "burst", "client": host, "queue": True}
    return client.call(status, "POST", "/api/v1/sessions", request, "admin", **headers).get("seat")


def make(client: Client) -> None:
    """Runs a job with a short lease. A session would expire while responses are compared, so none is left."""
    bind(client)
    read_server(client, is_full=False)
    session = start_job(client, 201, "ci-6", quartermaster_lease="short")
    client.call(200, "POST", f"/api/v1/sessions/{session}/beat", {})
    client.call(204, "DELETE", f"/api/v1/sessions/{session}")


def queue_jobs(client: Client) -> None:
    """Leaves two waiting jobs, of which only the first has asked for a short lease."""
    read_server(client, is_full=True)
    start_job(client, 202, "ci-7", quartermaster_lease="short")
    start_job(client, 202, "ci-8")


def check(expect: Expect, client: Client) -> None:
    """Lets the waiting jobs run, and ends them."""
    read_server(client, is_full=False)

    minutes = {}
    for entry in client.call(200, "GET", "/api/v1/sessions?type=burst")["items"]:
        path = f"/api/v1/sessions/{entry['seat']}"
        client.wait_for_field(path, "state", "held")
        session = client.call(200, "POST", f"{path}/beat", {})
        minutes[session["client"]] = round((parse_time(session["ends"]) - parse_time(session["last_beat"])).total_seconds() / 60)
        client.call(204, "DELETE", path)
    expect("the leases of the jobs that have waited", {"ci-7": SHORT_MINUTES, "ci-8": DEFAULT_MINUTES}, minutes)
