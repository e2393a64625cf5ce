"""The state in which the dashboards are checked."""

from datetime import timedelta

from testkit.client import Client
from testkit.cluster import Cluster, Member
from testkit.compat import parse_time

GB = 1 << 30
HOUR_MS = 3_600_000
READING_INTERVAL_MS = 180_000

AVAILABLE = {
    "review": 5,  # 10 licensed, 3 held and 2 reserved
    "solver": 0,  # 10 licensed, but one session holds all 4 workers
    "sim": 0,  # 10 issued, all held by desktops
    "cad": 4,  # 10 issued, 3 held by desktops, 2 held by a job, and 1 spare
    "unread": 0,  # bound to a feature that the source does not list
}
"""The number of seats of each type that a new job could get."""
ALERTS = {"SeatsNearlyGone": {"sim", "solver"}, "SeatReadingStale": {"unread"}, "PoolGateClosed": {"web"}}
"""The seat types or pools for which each of these alerts is pending or firing."""


def populate(cluster: Cluster[Member]) -> None:
    client = cluster.client()
    status = client.call(200, "GET", "/api/v1/cluster")
    soon, later = (f"{parse_time(status['time']) + timedelta(days=days):%Y-%m-%dT%H:%M:%SZ}" for days in (20, 400))

    cluster.install_licenses(
        {"label": "This year", "quota": "100GB", "expires": soon},
        {"label": "Early renewal", "quota": "100GB", "starts": soon, "expires": later},
        {"label": "Seats", "seats": [{"type": "review", "count": 10}, {"type": "solver", "count": 10, "workers": 4}]},
    )
    use_licensed_seats(client)
    use_bound_seats(client, later)
    close_gate(client, status["day_ends"])
    client.check()
    cluster.command("backup", "save", cluster.home / "first.backup")


def use_licensed_seats(client: Client) -> None:
    client.call(200, "PUT", "/api/v1/seats/review/reservations/group:lab", {"seats": 2})
    for _ in range(3):
        client.call(201, "POST", "/api/v1/sessions", {"type": "review"})
    client.call(201, "POST", "/api/v1/sessions", {"type": "solver", "workers": 4})


def use_bound_seats(client: Client, expires: str) -> None:
    for name, spare in (("sim", 0), ("cad", 1), ("unread", 0)):
        client.call(200, "PUT", f"/api/v1/seats/{name}/binding", {"source": "eda", "feature": name, "spare": spare})

    desktops = {"sim": 10, "cad": 3}
    grant = {"id": "1", "label": "Simulator", "kind": "feature", "meter": "sim", "amount": 10, "unit": "seats"}
    reading = {
        "kind": "flexnet",
        "licenses": [grant | {"expires": expires}],
        "meters": [{"name": name, "unit": "seats", "daily": False, "limit": 10, "used": used} for name, used in desktops.items()],
        "holders": {"interval_ms": READING_INTERVAL_MS, "hosts": {}},
        "survey": {
            "holders": {name: [{"state": "checked_out", "name": "desk", "seats": used}] for name, used in desktops.items()}
        },
    }
    client.call(204, "POST", "/api/v1/sources/eda/readings", reading)

    client.call(201, "POST", "/api/v1/sessions", {"type": "cad", "workers": 2, "client": "ci-1"})
    # The waiting jobs send no heartbeats.
    client.call(200, "PATCH", "/api/v1/seats/sim", {"place_ms": HOUR_MS})
    for _ in range(3):
        client.call(202, "POST", "/api/v1/sessions", {"type": "sim", "queue": True})


def close_gate(client: Client, until: str) -> None:
    """Fills two pools equally, and closes the gate of one, so that only the other is forecast to run out."""
    for pool in ("web", "shop"):
        client.call(201, "POST", "/api/v1/pools", {"name": pool, "stack": "enterprise", "quota": GB, "slaves": [f"{pool}@*"]})
        client.report(f"{pool}@a", 1, GB * 99 // 100)

    gate = {"pool": "web", "slave": "web@a", "state": "closed", "until": until}
    client.call(204, "POST", "/api/v1/agents", {"host": "a", "id": "A", "gates": [gate]})
