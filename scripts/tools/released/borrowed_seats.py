"""Borrowed seats of a site-bound license, which cannot end early (in the fixtures since 0.9).

`check` runs a later build, and the other functions run the release.
"""

import json
from typing import Any

from testkit.checks import expect_equal
from testkit.client import Client

from released import user_files
from released.history import DAY
from released.user_files import Expect

SEAT_TYPE = "portable"
BORROW_PROOF = f"{user_files.FOLDER}/portable.proof"
RETURNED_TYPE = "returned"
RETURNED_PROOF = f"{user_files.FOLDER}/returned.proof"


def install(client: Client, seat_type: str) -> None:
    site = client.command(0, "cluster", "site").strip()
    claims = {"label": seat_type, "sites": [site], "borrow_for": "7d", "seats": [{"type": seat_type, "count": 6}]}
    client.install(201, seat_type, claims)
    client.call(200, "PATCH", f"/api/v1/seats/{seat_type}", {"lease_ms": DAY, "borrow_seats": 6})


def borrow(client: Client, seat: object, days: int) -> None:
    client.call(200, "POST", f"/api/v1/sessions/{seat}/borrow", {"for_ms": days * DAY})


def sessions(client: Client, seat_type: str) -> Any:
    return client.call(200, "GET", f"/api/v1/sessions?type={seat_type}")["items"]


def try_to_end_early(client: Client, seat_type: str) -> None:
    """Checks that a return, a release, a shorter borrow and a logout leave the end of a new borrowed seat unchanged."""
    install(client, seat_type)
    taken = client.call(201, "POST", "/api/v1/sessions", {"type": seat_type, "client": "shortened", "token": True})
    seat = taken["seat"]
    borrow(client, seat, days=6)
    [before] = sessions(client, seat_type)

    client.call(204, "DELETE", f"/api/v1/sessions/{seat}")
    client.call(409, "POST", f"/api/v1/sessions/{seat}/release", {"even_borrowed": True})
    borrow(client, seat, days=2)
    client.call(200, "DELETE", "/svc/authenticatedUsers/admin", who="nobody", nuix_auth_token=taken["token"])
    expect_equal([one["ends"] for one in sessions(client, seat_type)], [before["ends"]], "the end of a seat that stays borrowed")


def make(client: Client) -> None:
    try_to_end_early(client, SEAT_TYPE)
    client.call(201, "POST", "/api/v1/sessions", {"type": SEAT_TYPE, "client": "travelling"})
    client.command(0, "seat", "borrow", "travelling", "--for", "5d", "--out", client.home / BORROW_PROOF)


def check(expect: Expect, client: Client) -> None:
    expect("the release's borrowed seats", ["shortened", "travelling"], [one["client"] for one in sessions(client, SEAT_TYPE)])
    client.offline(0, "seat", "verify", client.home / BORROW_PROOF, "--ca", client.home / "operator" / "ca.pem")

    proof = client.home / "travelling.proof"
    client.command(0, "seat", "proof", "travelling", "--out", proof)
    program = ["--issuer", client.home / "issuer" / "first.pub", "--released", "2026-03-01", "--type", SEAT_TYPE]
    verified = json.loads(user_files.command(client, "seat", "verify", proof, *program, "--client", "travelling", "-o", "json"))
    expect("a new proof of the release's borrowed seat", "valid", verified["verdict"])


def make_returned(client: Client) -> None:
    """Saves the file of a borrowed seat, which has both kinds of proof since 0.10, and then returns the seat."""
    install(client, RETURNED_TYPE)
    client.command(0, "seat", "take", RETURNED_TYPE, "--client", "came-back")
    client.command(0, "seat", "borrow", "came-back", "--for", "5d", "--out", client.home / RETURNED_PROOF)
    client.command(0, "seat", "return", "came-back")


def check_returned(expect: Expect, client: Client) -> None:
    seats = client.call(200, "GET", f"/api/v1/seats/{RETURNED_TYPE}")
    expect("the borrowed and the available seats after a return", (1, 5), (seats["borrowed"], seats["available"]))
    for session in sessions(client, RETURNED_TYPE):
        client.call(409, "POST", f"/api/v1/sessions/{session['seat']}/release", {"even_borrowed": True})

    proof = client.home / RETURNED_PROOF
    client.offline(0, "seat", "verify", proof, "--ca", client.home / "operator" / "ca.pem")
    program = ["--issuer", client.home / "issuer" / "first.pub", "--released", "2026-03-01", "--type", RETURNED_TYPE]
    verified = json.loads(user_files.command(client, "seat", "verify", proof, *program, "--client", "came-back", "-o", "json"))
    expect("the release's file of a borrowed seat, as a vendor's program verifies it", "valid", verified["verdict"])
