"""Licenses that expire soon, and whose renewals have already begun (since 0.10).

`make` runs the release. Version 0.10 warns only of the one whose use needs both licenses, and later ones of all three.
"""

import re
from typing import Any

from testkit.checks import expect_equal
from testkit.client import Client
from testkit.node import is_at_least

from released.history import DAY
from released.questions import Question
from released.user_files import Expect

ENOUGH = "early-enough"
"""A seat type whose use fits into the renewal alone."""
SHORT = "early-short"
"""A seat type whose use needs both licenses."""
UNREPORTED = "early-unreported"
"""A stack for which no slave has ever reported."""
SEATS = 2
PERIODS = {
    "old": {"starts": "2025-04-16T00:00:00Z", "expires": "2026-04-15T23:59:59Z"},
    "new": {"starts": "2026-03-16T00:00:00Z", "expires": "2027-04-15T23:59:59Z"},
}
HIDDEN_DROPS = {ENOUGH: {"before": 2 * SEATS, "after": SEATS}, UNREPORTED: {"before": 2 << 20, "after": 1 << 20}}
"""The drops that version 0.10 took for the end of an overlap, and did not show."""
HIDDEN_WARNING = re.compile(rf"[Ll]icense ({ENOUGH}|{UNREPORTED}) old \(")


def take(client: Client, seat_type: str, count: int) -> None:
    for _ in range(count):
        client.call(201, "POST", "/api/v1/sessions", {"type": seat_type})


def expiring(client: Client) -> list[str]:
    """Returns those of the two seat types about which there is an expiry warning."""
    messages = client.call(200, "GET", "/api/v1/messages?category=license_expiring")["items"]
    return [name for name in (ENOUGH, SHORT) if any(name in message["text"] for message in messages)]


def make(client: Client) -> None:
    terms: dict[str, dict[str, object]] = {name: {"seats": [{"type": name, "count": SEATS}]} for name in (ENOUGH, SHORT)}
    terms[UNREPORTED] = {"stack": UNREPORTED, "quota": "1MB"}
    for name, claims in terms.items():
        for age, period in PERIODS.items():
            client.install(201, f"{name}-{age}", {"label": f"{name} {age}", **claims, **period})

    for seat_type, count in ((ENOUGH, SEATS), (SHORT, SEATS + 1)):
        client.call(200, "PATCH", f"/api/v1/seats/{seat_type}", {"lease_ms": DAY})
        take(client, seat_type, count)
    expected = [ENOUGH, SHORT] if is_at_least(client.node.binary, (0, 11)) else [SHORT]
    expect_equal(expiring(client), expected, "the expiry warnings after early renewals")


def check(expect: Expect, client: Client) -> None:
    expect("the warnings about early renewals", [ENOUGH, SHORT], expiring(client))
    splunk = client.call(200, "GET", "/services/licenser/messages?output_mode=json&count=0")["entry"]
    expect("Splunk's message about an early renewal", True, f"license {UNREPORTED} old (" in str(splunk))

    is_finalized = client.call(200, "GET", "/api/v1/cluster")["rules"] >= 15
    client.command(0 if is_finalized else 6, "license", "accept-expiry", f"{ENOUGH} old")
    expect("the warnings after accepting one expiry", [SHORT] if is_finalized else [ENOUGH, SHORT], expiring(client))


def correct(recorded: Question) -> None:
    """Adds the hidden drops to the views that list every drop."""
    path, view = recorded["path"], recorded["answer"]
    if recorded["status"] != 200:
        return

    if path == "/api/v1/license-use":
        for row in view["items"]:
            if row["name"] in HIDDEN_DROPS and row["next_expiry"]:
                row["next_expiry"] = PERIODS["old"]["expires"].replace("Z", ".000Z")
    elif path.startswith("/api/v1/renewals?") and isinstance(view, list):
        # These rows said that nothing is lost.
        recorded["answer"] = [row for row in view if not re.search(rf'"({ENOUGH}|{UNREPORTED}) old","\w+","?"?,', row)]
    elif path.startswith("/api/v1/renewals?"):
        for expiry in view["licenses"]:
            if not expiry["sources"] and expiry["label"].removesuffix(" old") in HIDDEN_DROPS:
                expiry["losses"] = [HIDDEN_DROPS[expiry["label"].removesuffix(" old")]]


def without_restored_warnings(response: Any) -> Any:
    """Removes the warnings about the hidden drops from a later build's list. `check` expects them."""
    if isinstance(response, list):
        parts = re.split(r"(  <entry>.*?</entry>\n)", "\n".join(response), flags=re.DOTALL)
        feed = "".join(part for part in parts if not HIDDEN_WARNING.search(part))
        removed = sum(bool(HIDDEN_WARNING.search(part)) for part in parts)
        return re.sub(r"(?<=<opensearch:totalResults>)\d+", lambda total: str(int(total[0]) - removed), feed).splitlines()

    for field in {"items", "entry"} & response.keys():
        kept = [item for item in response[field] if not HIDDEN_WARNING.search(str(item))]
        if "paging" in response:
            response["paging"]["total"] -= len(response[field]) - len(kept)
        response[field] = kept
    return response
