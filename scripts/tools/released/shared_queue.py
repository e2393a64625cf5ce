"""A queue with the fair order and limits, and a seat that outlasts a change of password (since 0.7).

`make` and `finish` run the release, and `check` a later build.
"""

from typing import Any

from testkit.checks import wait_until
from testkit.client import PASSWORD, Client

from released.history import DAY
from released.user_files import Expect

TYPE = "/api/v1/seats/shared"
USERS = ("amy", "ben", "cat", "dan", "eli")


def user_of(job: str) -> str:
    """Returns the user after whom a job such as `amy-1` is named."""
    return job.partition("-")[0]


def start_job(client: Client, status: int, name: str) -> Any:
    request = {"type": "shared", "client": name, "queue": True}
    return client.call(status, "POST", "/api/v1/sessions", request, user_of(name)).get("seat")


def jobs(client: Client, state: str) -> dict[str, Any]:
    return {job["client"]: job for job in client.call(200, "GET", f"/api/v1/sessions?type=shared&state={state}")["items"]}


def pass_seat_on(client: Client, name: str, **headers: str) -> str:
    """Ends a running job, and returns the name of the job that gets its seat."""
    before = jobs(client, "held")
    client.call(204, "DELETE", f"/api/v1/sessions/{before[name]['seat']}", None, user_of(name), **headers)
    wait_until(f"a job gets the seat of {name}", lambda: jobs(client, "held").keys() - before.keys())
    [successor] = jobs(client, "held").keys() - before.keys()
    return successor


def make(client: Client) -> None:
    """Creates a type with two seats, of which cat and dan together may hold one."""
    client.install(201, "shared", {"label": "Shared", "seats": [{"type": "shared", "count": 2}]})
    for user in USERS:
        client.call(201, "POST", "/api/v1/users", {"name": user, "password": PASSWORD, "roles": ["seat_holder"]})
        client.add_password(user, PASSWORD)
        client.add_token(user, client.call(201, "POST", "/api/v1/tokens", {"label": "jobs"}, user)["token"])
    client.call(200, "PUT", "/api/v1/user-groups/interns", {"members": ["cat", "dan"]})

    client.call(200, "PATCH", TYPE, {"order": "fair", "lease_ms": 30 * DAY, "place_ms": 30 * DAY})
    for principal, tokens in (("group:interns", 1), ("user:amy", 1), ("user:ben", 1), ("user:ben", 0)):
        client.call(200, "PUT", f"{TYPE}/limits/{principal}", {"tokens": tokens})


def dismiss_jobs(client: Client) -> None:
    """Ends one waiting job by cancelling it, and another by denying its user."""
    start_job(client, 202, "eli-1")
    client.call(200, "POST", "/api/v1/users/eli/cancel-waiting", {})
    start_job(client, 202, "eli-2")
    client.call(200, "PATCH", TYPE, {"deny": ["user:eli"]})


def finish(client: Client) -> None:
    """Leaves a queue in which it is ben's turn, although amy and dan have older jobs. The place of `ben-1` is kept."""
    seat = start_job(client, 201, "cat-1")
    client.call(201, "POST", f"/api/v1/sessions/{seat}/claim", who="cat")
    client.call(409, "POST", "/api/v1/sessions", {"type": "shared"}, "dan")

    start_job(client, 201, "ben-1")
    for name in ("dan-1", "amy-1", "amy-2", "amy-3", "ben-2", "ben-3"):
        start_job(client, 202, name)
    dismiss_jobs(client)
    pass_seat_on(client, "ben-1", quartermaster_job="refused", quartermaster_seat="unused")


def clear(client: Client) -> None:
    """Ends all jobs and admits every user, so that `finish` can be repeated."""
    for state in ("waiting", "held"):
        for job in jobs(client, state).values():
            client.call(204, "DELETE", f"/api/v1/sessions/{job['seat']}", who=job["user"])
    client.call(200, "PATCH", TYPE, {"deny": []})


def check_order(expect: Expect, client: Client) -> None:
    waiting = jobs(client, "waiting")
    limits = {name: job["limit_of"] for name, job in waiting.items() if job["reason"] == "limit"}
    expect("the jobs that wait for a limit", {"dan-1": "group:interns", "amy-2": "user:amy", "amy-3": "user:amy"}, limits)

    order = [pass_seat_on(client, "amy-1")]
    # This job returns to the place that the release has kept for it, ahead of ben-3.
    start_job(client, 202, "ben-1")
    for _ in range(3):
        order.append(pass_seat_on(client, order[-1]))
    expect("the order in which the jobs run", ["ben-2", "amy-2", "ben-1", "amy-3"], order)


def check(expect: Expect, client: Client) -> None:
    check_order(expect, client)

    # The seat only stays if the state remembers that an API token has obtained its seat token.
    client.add_password("cat", PASSWORD)
    client.call(204, "PUT", "/api/v1/users/cat/password", {"password": "cat's second password", "end_tokens": False}, "cat")
    expect("the running jobs after a change of password", ["amy-3", "cat-1"], sorted(jobs(client, "held")))
