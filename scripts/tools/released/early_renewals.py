"""Licenses that expire soon, and whose renewals have already begun (since 0.10).

`make` runs the release, and `check` a later build.
"""

from testkit.checks import expect_equal
from testkit.client import Client

from released.history import DAY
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
    expect_equal(expiring(client), [ENOUGH, SHORT], "the expiry warnings after early renewals")


def check(expect: Expect, client: Client) -> None:
    expect("the warnings about early renewals", [ENOUGH, SHORT], expiring(client))
    splunk = client.call(200, "GET", "/services/licenser/messages?output_mode=json&count=0")["entry"]
    expect("Splunk's message about an early renewal", True, f"license {UNREPORTED} old (" in str(splunk))

    client.command(0, "license", "accept-expiry", f"{ENOUGH} old")
    expect("the warnings after accepting one expiry", [SHORT], expiring(client))
