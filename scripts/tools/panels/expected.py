"""What each panel must show, according to the API."""

import math
import time
from collections import Counter
from collections.abc import Mapping
from typing import Any, NamedTuple

from testkit.checks import expect_equal
from testkit.cluster import Member
from testkit.compat import parse_time

from panels.scenario import AVAILABLE

MAX_TIME_DIFFERENCE_SECONDS = 30
"""The API and Prometheus are not asked at the same moment."""
DAY_SECONDS = 86_400
DOWN = 2
"""The value that the panel "Leader" shows as "down"."""

NOT_IN_THE_API = {
    *("Firing alerts", "Current usage rate", "Change from last week", "Usage reports by outcome", "Refused reports"),
    *("How long seats are held", "Denials per five minutes, by reason", "Ended sessions by reason"),
    *("Leader changes per day", "Committed, not applied", "Write latency", "Writes by outcome"),
    *("Clock skew", "Log sync p99", "Apply p99", "Disk full in", "Databases", "Age of the newest checkpoint", "Memory", "CPU"),
    *("Certificates expire in", "Free disk space", "Requests", "Error rate", "Response time p99", "Authentication failures"),
}
"""Panels with rates, or with measurements of a machine. Their queries only have to run."""
HISTORICAL = {"Daily peak", "Peak seats in use", "Time with no available seats"}
"""Panels about a period, which may still have values while there is no leader."""
ROW_LABELS = {
    "Runs out in": "{{kind}} {{name}}",
    "Warnings left before a violation": "{{pool}}",
    "Licenses expire in": "{{label}}",
    "Monitored licenses expire in": "{{label}}",
    "Licensed use": "{{licensed}}: {{used}}",
    "Versions": "{{version}}",
}
"""The labels that identify a row of each table. Other panels have a legend."""


class Between(NamedTuple):
    low: float
    high: float


Series = Mapping[str, float | Between]
"""A panel's values by legend. NaN stands for a value that is shown as unknown."""


def get(node: Member, path: str) -> Any:
    response = node.request("GET", f"{path}?consistency=stale")
    expect_equal(response.status, 200, f"status of {path}")
    return response.json().get("items", response.json())


def seconds_from_now(moment: str) -> Between:
    seconds = abs(parse_time(moment).timestamp() - time.time())
    return Between(seconds - MAX_TIME_DIFFERENCE_SECONDS, seconds + MAX_TIME_DIFFERENCE_SECONDS)


def in_days(seconds: Between) -> Between:
    return Between(seconds.low / DAY_SECONDS, seconds.high / DAY_SECONDS)


def fields(objects: Mapping[str, Any], legends: Mapping[str, str]) -> Series:
    """Returns a series for each object and field. `legends` maps a field to the words after the object's name."""
    return {f"{name} {words}".strip(): one[field] for name, one in objects.items() for field, words in legends.items()}


def volume_panels(node: Member) -> dict[str, Series]:
    stacks = {stack["id"]: stack for stack in get(node, "stacks")}
    pools = {pool["name"]: pool for pool in get(node, "pools")}
    slaves = Counter(slave["state"] for slave in get(node, "slaves"))
    troubled = {state: slaves[state] for state in ("silent", "orphan", "violating")}
    with_quota = fields(stacks, {"used_bytes": "used", "quota_bytes": "quota"})

    return {
        "Quota used today": {name: stack["used_bytes"] / stack["quota_bytes"] for name, stack in stacks.items()},
        "Used today": fields(stacks, {"used_bytes": ""}),
        "Daily peak": fields(stacks, {"used_bytes": ""}),
        "Usage and quota": with_quota,
        "Today's usage and quota": with_quota,
        "Fullest pools": {name: pool["used_bytes"] / pool["effective_quota_bytes"] for name, pool in pools.items()},
        "Warnings left before a violation": {
            name: stacks[pool["stack"]]["max_violations"] - pool["warning_count"] for name, pool in pools.items()
        },
        "Slaves that need attention": troubled,
        "Slaves by state": troubled | {"active": slaves["active"]},
    }


def license_panels(node: Member) -> dict[str, Series]:
    forecast = {(item["kind"], item["name"]): seconds_from_now(item["runs_out_at"]) for item in get(node, "forecast")}
    source = get(node, "sources/eda")

    return {
        "Runs out in": {f"{kind} {name}": left for (kind, name), left in forecast.items() if kind != "license"},
        "Licenses expire in": {name: in_days(left) for (kind, name), left in forecast.items() if kind == "license"},
        "Invalid licenses": {"licenses": sum(one["state"] in ("expired", "untrusted") for one in get(node, "licenses"))},
        "Monitored licenses expire in": {one["label"]: in_days(seconds_from_now(one["expires"])) for one in source["licenses"]},
        "Monitored servers closest to a limit": {f"eda {one['name']}": one["used"] / one["limit"] for one in source["meters"]},
    }


def seat_panels(node: Member) -> dict[str, Series]:
    # The API's own figure is compared with the scenario's separately, so that a node without it can be checked too.
    types = {one["type"]: one | {"available": AVAILABLE[one["type"]]} for one in get(node, "seats")}
    known = {name: one for name, one in types.items() if not one.get("binding", {}).get("stale")}
    bindings = {name: one["binding"] for name, one in known.items() if "binding" in one}
    with_workers = {name: one for name, one in types.items() if one["workers"] and "binding" not in one}
    unavailable = {name: 1 - one["available"] / one["count"] for name, one in known.items()}
    counts = {"used": "in use", "available": "available", "waiting": "queued", "count": "limit"}
    licensed = {f"native seats {name}: {one['used']}": one["count"] for name, one in types.items() if "binding" not in one}
    licensed |= {f"native workers {name}: {one['used_workers']}": one["workers"] for name, one in with_workers.items()}

    return {
        "Licensed use": licensed,
        "Unavailable seats": dict.fromkeys(types, math.nan) | unavailable,
        "Time with no available seats": {name: float(one["available"] == 0) for name, one in known.items()},
        "In use, queued and licensed": fields(types, counts),
        "Peak seats in use": {name: one["used"] + bindings.get(name, {}).get("outside", 0) for name, one in types.items()},
        "Workers": {name: one["used_workers"] / one["workers"] for name, one in with_workers.items()},
        "Queue length": fields(types, {"waiting": ""}),
        "Age of the last reading": {name: seconds_from_now(binding["read_at"]) for name, binding in bindings.items()},
        "Seats on other license servers": fields(bindings, {"outside": "outside", "unmatched": "unmatched"}),
        "Reserved and borrowed": fields(types, {"kept": "reserved", "borrowed": "borrowed"}),
    }


def all_panels(node: Member) -> dict[str, Series]:
    """Returns the series of every panel that has a counterpart in the API, by title."""
    status = get(node, "cluster")
    running = {member.id: member for member in node.cluster.running()}
    has_leader = status["leader"] is not None and status.get("quorum_lost_ms") is None
    followers = [member["id"] for member in status["members"] if member["id"] != status["leader"]]

    panels = volume_panels(node) | license_panels(node) | seat_panels(node)
    panels["Replication lag"] = {f"node {peer}": 0 if peer in running else Between(1, math.inf) for peer in followers}
    if not has_leader:
        panels = {title: {} for title in panels}

    return panels | {
        "Accepting writes": {"writes": float(has_leader)},
        "Node failures tolerated": {"nodes": max(len(running) - len(status["members"]) // 2 - 1, 0)},
        "Leader": {one.name: float(one.id == status["leader"]) if one.id in running else DOWN for one in node.cluster.members},
        "Time since the last quorum": {one.name: 0 if has_leader else Between(1, math.inf) for one in running.values()},
        "Versions": Counter(member.get("version") for member in status["members"] if member["id"] in running),
        "Age of the last backup": {"age": seconds_from_now(status["backups"]["last_good"]["ended"])},
    }
