"""Verify a Quartermaster seat proof. Needs Python 3.9+ and `cryptography` 38+.

Run it as a command, or copy it and call `verify`. The numbers are the checks in docs/reference/proofs.md, "Verify a proof".
"""

from __future__ import annotations

import argparse
import json
import math
import re
import sys
import time
from base64 import b64decode
from collections.abc import Sequence
from contextlib import suppress
from datetime import date, datetime, timedelta, timezone
from hashlib import sha256
from pathlib import Path
from typing import Any, TypeVar

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed25519

HEADER = "quartermaster seat proof 1\n"
MAX_LEASE_MS = 15 * 60 * 1000
DAY_MS = 24 * 60 * 60 * 1000
T = TypeVar("T")


class Refused(Exception):
    """A check failed. The message is the reason."""


def require(condition: bool, reason: str) -> None:
    if not condition:
        raise Refused(reason)


def typed(value: Any, kind: type[T]) -> T:
    """Return a JSON value if it has the expected type. Negative numbers are rejected."""
    if type(value) is not kind or (isinstance(value, int) and value < 0):
        raise Refused("malformed")
    return value


def strings(value: Any) -> list[str]:
    return [typed(item, str) for item in typed(value, list)]


def millis(text: str) -> int:
    """Parse an RFC 3339 time, ignoring fractions of a second."""
    return int(datetime.strptime(re.sub(r"\.\d+", "", text), "%Y-%m-%dT%H:%M:%S%z").timestamp()) * 1000


def last_second(end_ms: float) -> str | None:
    """Format the second before an end, which may be infinite."""
    try:
        return f"{datetime(1970, 1, 1) + timedelta(milliseconds=end_ms - 1000):%Y-%m-%dT%H:%M:%SZ}"
    except OverflowError:
        return None


class License:
    """One of the proof's licenses, with its seats of one type. Trust it only if `signed` is true."""

    def __init__(self, entry: Any, keys: Sequence[ed25519.Ed25519PublicKey], seat_type: str) -> None:
        payload, signature = b64decode(entry["payload"], validate=True), b64decode(entry["signature"], validate=True)
        self.id = sha256(payload).hexdigest()
        self.signed = False
        for key in keys:
            with suppress(InvalidSignature):
                key.verify(signature, payload)
                self.signed = True
        claims = json.loads(payload)
        self.owner = typed(claims.get("owner", ""), str)
        self.sites = strings(claims.get("sites", []))
        self.features = set(strings(claims.get("features", [])))
        self.starts = millis(claims["starts"])
        self.ends = millis(claims["expires"]) + 1000 if "expires" in claims else math.inf
        self.releases_until = millis(claims["releases_until"]) if "releases_until" in claims else math.inf
        self.grace = typed(claims.get("grace", 0), int) * 1000
        self.borrow_for = typed(claims.get("borrow_for", 0), int) * 1000
        seats = [seat for seat in typed(claims["seats"], list) if seat["type"] == seat_type]
        self.count = sum(typed(seat["count"], int) for seat in seats)
        self.workers = sum(typed(seat["workers"], int) for seat in seats)


def is_short(licenses: Sequence[License], at: float, workers: int, features: set[str]) -> bool:
    """Return whether the licenses that are valid at a moment lack these workers or one of these features."""
    valid = [lic for lic in licenses if lic.starts <= at < lic.ends]
    granted = {feature for lic in valid for feature in lic.features}
    return workers > max(sum(lic.workers for lic in valid), 1) or not features <= granted


def signed_by(signer: x509.Certificate, signature: bytes, data: bytes) -> bool:
    try:
        key = signer.public_key()
        if not isinstance(key, ec.EllipticCurvePublicKey) or not isinstance(key.curve, ec.SECP256R1):
            return False
        key.verify(signature, data, ec.ECDSA(hashes.SHA256()))
    except (InvalidSignature, UnsupportedAlgorithm, ValueError):
        return False
    return True


def signed_by_node(statement: bytes, signature: bytes, node: x509.Certificate, ca: x509.Certificate, time_ms: int) -> bool:
    if hasattr(node, "not_valid_before_utc"):
        first, last = node.not_valid_before_utc, node.not_valid_after_utc
    else:  # before cryptography 42
        first, last = (moment.replace(tzinfo=timezone.utc) for moment in (node.not_valid_before, node.not_valid_after))
    signed = signed_by(node, signature, statement) and signed_by(ca, node.signature, node.tbs_certificate_bytes)
    return signed and bool(first.timestamp() <= time_ms // 1000 <= last.timestamp())


def verify(
    proof: str | bytes,
    *,
    issuers: Sequence[bytes],
    released: date,
    seat_type: str,
    client: str,
    nonce: str | None,
    renewal: bool = False,
    now_ms: int | None = None,
) -> dict[str, Any]:
    """Return "verdict": "valid" with the seat's terms, or {"verdict": reason}.

    The terms are `seat`, `owner`, `features`, `expires`, `valid_for_ms` and `next_proof_in_ms`. `expires` is the last
    licensed second in RFC 3339 format, or None if the licenses never expire.

    `issuers` are your public keys as PEM. `nonce` is None for a saved proof. `renewal`: not the seat's first proof.
    Count `valid_for_ms` from your request, and check yourself that a renewal has the same `seat`.
    An invalid proof never raises an exception. An invalid key or nonce argument raises ValueError.
    """
    keys = [key for key in map(serialization.load_pem_public_key, issuers) if isinstance(key, ed25519.Ed25519PublicKey)]
    if not keys or len(keys) != len(issuers):
        raise ValueError("each issuer must be an Ed25519 public key")
    if nonce is not None and not re.fullmatch(r"[0-9a-fA-F]{32,128}", nonce):
        raise ValueError("the nonce must be 32 to 128 hex digits")
    saved = nonce is None
    clock = time.time_ns() // 1_000_000 if now_ms is None else now_ms
    released_ms = (released - date(1970, 1, 1)).days * DAY_MS

    try:  # 1
        parts = json.loads(proof)
        require(parts["statement"].startswith(HEADER), "malformed")
        statement, signature = parts["statement"].encode(), b64decode(parts["signature"], validate=True)
        seat = json.loads(parts["statement"].removeprefix(HEADER))
        its_nonce, its_type, its_client = (typed(seat[name], str) for name in ("nonce", "type", "client"))
        time_ms, ends_ms, count = (typed(seat[name], int) for name in ("time_ms", "ends_ms", "count"))
        held, held_workers, workers = (typed(seat[name], int) for name in ("held", "held_workers", "workers"))
        number, borrowed, ids = typed(seat["seat"], int), typed(seat["borrowed"], bool), strings(seat["licenses"])
        until_ms = typed(seat["until_ms"], int) if "until_ms" in seat else math.inf
        node, ca = (x509.load_pem_x509_certificate(parts[name].encode()) for name in ("certificate", "authority"))
        ca_key = ca.public_key().public_bytes(serialization.Encoding.DER, serialization.PublicFormat.SubjectPublicKeyInfo)
        licenses = [License(entry, keys, seat_type) for entry in typed(parts["licenses"], list)]
    except Exception:  # the parsers raise many different exception types
        return {"verdict": "malformed"}
    site, now = sha256(ca_key).hexdigest(), max(clock, time_ms)
    ours = {lic.id: lic for lic in licenses if lic.signed and lic.sites}

    try:
        require(signed_by_node(statement, signature, node, ca, time_ms), "bad_signature")  # 2
        require(saved or its_nonce == nonce, "replayed")  # 3
        require(its_type == seat_type and its_client == client, "other_holder")  # 4
        require(len(ids) > 0, "no_license")  # 5
        named: list[License] = []
        for license_id in ids:
            require(ids.count(license_id) == 1 and license_id in ours, "foreign_license")  # 6
            lic = ours[license_id]
            require(site in lic.sites, "other_site")  # 7
            require(lic.releases_until >= released_ms, "newer_release")  # 8
            require(lic.ends > time_ms, "expired")  # 9
            require(lic.starts <= time_ms and lic.count > 0, "malformed")  # 10
            named.append(lic)
        require(sum(lic.count for lic in named) >= count, "malformed")  # 11
        most_workers = max(sum(lic.workers for lic in named), held)
        kept = renewal and ends_ms > time_ms
        require(kept or (held <= count and max(held_workers, workers) <= most_workers), "overused")  # 12

        features = set.intersection(*(lic.features for lic in named))
        usable = [lic for lic in ours.values() if site in lic.sites and lic.releases_until >= released_ms and lic.count > 0]
        licensed_until = max(lic.ends for lic in named)
        for lic in sorted(usable, key=lambda lic: lic.starts):  # by start, so that renewals form a chain
            if lic.starts <= licensed_until:
                licensed_until = max(licensed_until, lic.ends)
        shortages = [lic.ends for lic in usable if saved and lic.ends > time_ms and is_short(usable, lic.ends, workers, features)]
        licensed_until = min(licensed_until, until_ms, *shortages)
        require(licensed_until > now, "expired")  # 13

        borrow_for = min(lic.borrow_for for lic in named)
        require(not saved or (borrowed and borrow_for > 0), "not_borrowed")  # 14
        require((time_ms - clock if saved else abs(clock - time_ms)) <= DAY_MS, "wrong_clock")  # 15
        lease = min(ends_ms, time_ms + borrow_for) - now if saved else min(ends_ms - time_ms, MAX_LEASE_MS)
        require(lease > 0, "seat_ended")  # 16
    except Refused as refusal:
        return {"verdict": str(refusal)}

    grace = 0 if saved else min(lic.grace for lic in named)
    end = min(now + lease + grace, licensed_until)
    times = {"expires": last_second(licensed_until), "valid_for_ms": end - now, "next_proof_in_ms": lease // 3}
    return {"verdict": "valid", "seat": number, "owner": named[0].owner, "features": sorted(features), **times}


def main() -> int:
    parser = argparse.ArgumentParser(description="Verify a Quartermaster seat proof.")
    parser.add_argument("proof", type=Path, help="the proof file")
    parser.add_argument("--issuer", type=Path, action="append", required=True, help="your public key file; can be repeated")
    parser.add_argument("--released", type=date.fromisoformat, required=True, help="your release date, YYYY-MM-DD")
    parser.add_argument("--type", required=True, help="your seat type")
    parser.add_argument("--client", required=True, help="the client that took the seat")
    parser.add_argument("--nonce", help="the nonce of your request; omit it for a saved proof")
    parser.add_argument("--renewal", action="store_true", help="an earlier proof for this seat was verified")
    parser.add_argument("--now-ms", type=int, help="use this time instead of the system clock")
    args = parser.parse_args()
    try:
        result = verify(
            args.proof.read_bytes(),
            issuers=[path.read_bytes() for path in args.issuer],
            released=args.released,
            seat_type=args.type,
            client=args.client,
            nonce=args.nonce,
            renewal=args.renewal,
            now_ms=args.now_ms,
        )
    except (OSError, ValueError) as error:
        parser.error(str(error))
    print(json.dumps(result))
    return 0 if result["verdict"] == "valid" else 1


if __name__ == "__main__":
    sys.exit(main())
