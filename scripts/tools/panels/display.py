"""Checks what Grafana makes of correct values: the units that it formats them in, and the times at which it draws them."""

import re
from collections.abc import Iterator
from typing import Any

from packages import boards
from packages.promql import promtool, series

Json = dict[str, Any]

DAY_MINUTES = 1_440
MINUTES_PER_UNIT = {"m": 1, "h": 60, "d": DAY_MINUTES}
ABBREVIATING_UNITS = {"short", "sishort"}
"""These show both 1,500 and 2,400 as "2 K"."""
DAYS_UNIT = "suffix:days"
"""Grafana's own units of time show 59 days as "1 month", and 700 as "1 year"."""
NARROW_PANEL_PIXELS = 400
"""Grafana asks for one point per pixel, unless the panel sets another number."""
BROWSER_OFFSETS_MINUTES = (-600, -210, 0, 60, 345, 840)
"""Time zones from Honolulu to Kiritimati. The cluster is in UTC."""
BYTES_PER_MINUTE = (100, 10, 10, 100, 100)
"""The usage on each day from Friday to Tuesday."""
EXPIRY_DAYS = 59


def unit(panel: Json) -> str:
    """Returns the unit of a panel's numbers, which a table sets in an override."""
    config = panel["fieldConfig"]
    overridden = [one["value"] for override in config["overrides"] for one in override["properties"] if one["id"] == "unit"]
    return str(overridden[0] if overridden else config["defaults"]["unit"])


def is_about_expiry(panel: Json) -> bool:
    return any("_expiry_timestamp_seconds" in target["expr"] for target in panel["targets"])


def unit_mistakes(panel: Json) -> Iterator[str]:
    if unit(panel) in ABBREVIATING_UNITS:
        yield f"{panel['title']}: the unit {unit(panel)} rounds counts; use locale"
    if is_about_expiry(panel) and unit(panel) != DAYS_UNIT:
        yield f"{panel['title']}: the unit {unit(panel)} does not show days; use {DAYS_UNIT}"


def minutes(duration: str) -> int:
    return int(duration[:-1]) * MINUTES_PER_UNIT[duration[-1]]


def step_minutes(panel: Json) -> int:
    by_width = minutes(panel["timeFrom"]) // int(panel.get("maxDataPoints", NARROW_PANEL_PIXELS))
    return max(by_width, minutes(panel.get("interval", "1m")))


def leader_series(values: dict[str, str], days: int) -> list[Json]:
    """Returns promtool's input for a leader that exports these values, one per minute."""
    leading = f"1x{days * DAY_MINUTES}"
    every = {"raft_is_leader": leading, "raft_has_leader": leading} | values
    labels = boards.DEMO | {"instance": "n1", "stack": "enterprise"}
    return [{"series": series(f"quartermaster_{name}", labels), "values": text} for name, text in every.items()]


def expectation(query: str, minute: int, value: int) -> Json:
    return {"expr": f"sum({query})", "eval_time": f"{minute}m", "exp_samples": [{"labels": "{}", "value": value}]}


def daily_peak_test(panel: Json, offset_minutes: int) -> Json:
    """Returns a test that each day's total is drawn when that day ends, and that the next day does not show it."""
    step = step_minutes(panel)
    query = boards.filled(panel["targets"][0]["expr"].replace("$__interval", f"{step}m"))

    def last_point_until(minute: int) -> int:
        return minute - (minute + offset_minutes) % step

    expectations = []
    # The first day is only history, so that no point is before the start of the test.
    for day, rate in list(enumerate(BYTES_PER_MINUTE))[1:]:
        start = day * DAY_MINUTES
        noon = last_point_until(start + DAY_MINUTES // 2)
        expectations.append(expectation(query, noon, rate * max(noon - start, 0)))
        expectations.append(expectation(query, last_point_until(start + DAY_MINUTES), rate * (DAY_MINUTES - 1)))

    usage = " ".join(f"0+{rate}x{DAY_MINUTES - 1}" for rate in BYTES_PER_MINUTE) + " 0"
    return {
        "name": f"{panel['title']}, {offset_minutes} minutes from UTC",
        "interval": "1m",
        "input_series": leader_series({"stack_used_bytes": usage}, len(BYTES_PER_MINUTE)),
        "promql_expr_test": expectations,
    }


def expiry_test(panel: Json) -> Json:
    query = boards.filled(panel["targets"][0]["expr"])
    names = re.findall(r"quartermaster_(\w+_expiry_timestamp_seconds)", query)
    values = dict.fromkeys(names, str(EXPIRY_DAYS * DAY_MINUTES * 60)) | {"license_info": "1"}
    return {
        "name": panel["title"],
        "interval": "1m",
        "input_series": leader_series(values, days=1),
        "promql_expr_test": [expectation(query, 0, EXPIRY_DAYS)],
    }


def license_name_tests(panel: Json) -> Iterator[Json]:
    """Yields tests that a license is shown with its display name, or with its label if the leader exports none."""
    query = boards.filled(panel["targets"][0]["expr"])
    expiry = leader_series({"license_expiry_timestamp_seconds": "1"}, days=1)
    leader = boards.DEMO | {"instance": "n1"}
    label = {"series": series("quartermaster_license_info", leader | {"label": "Acme"}), "values": "1"}
    name = {"series": series("quartermaster_license_name_info", leader | {"name": "Splunk Acme"}), "values": "1"}

    for exported, shown in (([label], "Acme"), ([label, name], "Splunk Acme")):
        check = {"expr": f"count by (label) ({query})", "exp_samples": [{"labels": f'{{label="{shown}"}}', "value": 1}]}
        yield {"name": panel["title"], "interval": "1m", "input_series": expiry + exported, "promql_expr_test": [check]}


def licensed_use_tests(panel: Json) -> Iterator[Json]:
    """Yields tests that an absent use is shown as unknown, and an absent limit as infinite."""
    query = boards.filled(panel["targets"][0]["expr"])
    for values, used, limit in (({"licensed_limit": "24"}, "unknown", "24"), ({"licensed_in_use": "23"}, "23", "Inf")):
        check = {"expr": f"count by (used) (({query}) == {limit})", "exp_samples": [{"labels": f'{{used="{used}"}}', "value": 1}]}
        yield {"name": panel["title"], "interval": "1m", "input_series": leader_series(values, 1), "promql_expr_test": [check]}


def mistakes(panels: list[Json]) -> list[str]:
    (daily_peak,) = (panel for panel in panels if panel["title"] == "Daily peak")
    tests = [daily_peak_test(daily_peak, offset) for offset in BROWSER_OFFSETS_MINUTES]
    tests += [expiry_test(panel) for panel in panels if is_about_expiry(panel)]
    tests += [test for panel in panels if panel["title"] == "Licensed use" for test in licensed_use_tests(panel)]
    tests += [test for panel in panels if panel["title"] == "Licenses expire in" for test in license_name_tests(panel)]
    return [mistake for panel in panels for mistake in unit_mistakes(panel)] + promtool({"tests": tests})
