"""Derives from a session or a proof how long work may continue."""

from __future__ import annotations

import json
from collections.abc import Sequence
from datetime import date, datetime
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple
from uuid import uuid4

from ._clock import TICK_SECONDS, Stopwatch
from ._errors import RejectedProof, SeatError, log
from ._nodes import MAX_RESPONSE_BYTES
from ._session import Session, parse_time

# How long a program that wakes up after the end of its term may try to renew it. The network needs a moment to return.
MAX_RECOVERY_SECONDS = 60.0
# A borrowed seat cannot be replaced before it has ended, so that takes a moment beyond its term.
MIN_BORROWED_RECOVERY_SECONDS = 10.0

REASONS = {
    "malformed": "the proof cannot be parsed",
    "bad_signature": "the proof's signature is not valid",
    "replayed": "the proof was issued for a different request",
    "other_holder": "the proof is for a different client or seat type",
    "no_license": "no valid license has seats of this type",
    "foreign_license": "a license for these seats is not a site license from this program's vendor",
    "other_site": "the license is for another site",
    "newer_release": "the license covers only older versions of this program",
    "expired": "the license has expired",
    "overused": "more seats or workers are held or borrowed than the licenses grant",
    "not_borrowed": "the seat is not borrowed",
    "wrong_clock": "the clocks of this machine and the license server differ by more than a day",
    "seat_ended": "the seat has ended",
}


class Term(NamedTuple):
    """The result of a renewal. Work may continue until `age` reaches `length`, and the next renewal begins at `due`."""

    age: Stopwatch
    length: float
    due: float
    # How long that renewal is tried at least. Normally this time has passed long before the term ends.
    recovery: float
    seat: int
    features: frozenset[str] = frozenset()
    owner: str | None = None
    expires: datetime | None = None


def term_of(session: Session, age: Stopwatch, length: float, interval: float) -> Term:
    recovery = min(length / 2, MAX_RECOVERY_SECONDS)
    if session.is_borrowed:
        recovery = max(recovery, MIN_BORROWED_RECOVERY_SECONDS)

    # The margin allows for clock drift and a late timer.
    margin = min(length / 20, TICK_SECONDS)
    return Term(age, length - margin, min(session.interval, interval, length / 3), recovery, session.id)


def with_license(term: Term, verified: dict[str, Any]) -> Term:
    expires = parse_time(verified["expires"]) if verified["expires"] else None
    return term._replace(
        seat=verified["seat"], features=frozenset(verified["features"]), owner=verified["owner"], expires=expires
    )


def fetch_proof(session: Session, nonce: str = "") -> bytes:
    def encode(proof: Any) -> bytes:
        if "statement" not in proof:
            raise ValueError("not a proof")
        return json.dumps(proof).encode()

    return session.nodes.send("GET", f"{session.path}/proof?nonce={nonce}", encode, timeout=session.timeout)


class Program:
    """A vendor's program, whose terms come from proofs."""

    def __init__(self, issuers: Sequence[str | bytes], released: date, seat_type: str) -> None:
        try:
            from .verify_proof import verify
        except ImportError as error:
            raise ImportError("verifying proofs requires the package cryptography") from error

        keys = [key.encode() if isinstance(key, str) else key for key in issuers]
        self.verify = partial(verify, issuers=keys, released=released, seat_type=seat_type)
        self.has_warned = False
        # Why the last saved proof was rejected.
        self.saved_fault: SeatError | None = None
        # This raises ValueError for an invalid key, before any seat is taken.
        self.verify(b"", client="", nonce=None)

    def check(self, proof: bytes, client: str, nonce: str | None, renewal: bool = False) -> dict[str, Any]:
        verified = self.verify(proof, client=client, nonce=nonce, renewal=renewal)
        if verified["verdict"] != "valid":
            raise RejectedProof(verified["verdict"], REASONS[verified["verdict"]])
        return verified

    def prove(self, session: Session, client: str, proved_seat: int | None) -> Term:
        """Fetch and verify a proof. `proved_seat` comes from the session's previous proof, if it has had one."""
        age = Stopwatch()
        nonce = uuid4().hex
        verified = self.check(fetch_proof(session, nonce), client, nonce, renewal=proved_seat is not None)

        # Only a seat's first proof shows that the licenses had room for it.
        if proved_seat not in (None, verified["seat"]):
            raise RejectedProof("other_holder", REASONS["other_holder"])
        return with_license(term_of(session, age, verified["valid_for_ms"] / 1000, verified["next_proof_in_ms"] / 1000), verified)

    def read_saved(self, path: Path, client: str) -> Term | None:
        """Return the term of a saved proof, if it is valid. Shortly before its end, the program turns to the cluster."""
        age = Stopwatch()
        self.saved_fault = None
        try:
            with path.open("rb") as file:
                verified = self.check(file.read(MAX_RESPONSE_BYTES), client, None)
        except (OSError, SeatError) as error:
            # A missing or ended proof is normal. Any other fault would only be noticed offline, when it is too late.
            is_normal = isinstance(error, FileNotFoundError) or getattr(error, "code", None) in ("seat_ended", "expired")
            report = log.info if is_normal or self.has_warned else log.warning
            report("cannot use the saved proof %s: %s", path, error)
            self.has_warned |= not is_normal
            self.saved_fault = error if isinstance(error, SeatError) else None
            return None

        length = verified["valid_for_ms"] / 1000
        recovery = min(length, MAX_RECOVERY_SECONDS)
        return with_license(Term(age, length, length - recovery, recovery, verified["seat"]), verified)
