"""A session or queue entry, and the requests about it."""

from __future__ import annotations

import math
import time
from collections.abc import Callable
from datetime import datetime
from typing import Any, TypeVar
from urllib.parse import quote, urlencode
from uuid import uuid4

from ._clock import TICK_SECONDS, Stopwatch
from ._errors import BadCredential, SeatError, Unserved, log
from ._nodes import MAX_REQUEST_SECONDS, Nodes

# How long to repeat a request while the program waits for it. This is long enough for an election.
MAX_RETRY_SECONDS = 15.0
# The same for the return of a seat, which would otherwise just expire.
MAX_CLEANUP_SECONDS = 5.0
# The `Date` header is rounded down to a second, and cached for another.
DATE_PRECISION_SECONDS = 2
# The last two occur after a restore from a backup that lacks the session.
ENDED_CODES = ("seat_ended", "no_such_seat", "not_your_seat")

T = TypeVar("T")


def new_key() -> dict[str, str]:
    return {"Idempotency-Key": uuid4().hex}


def parse_time(text: str) -> datetime:
    return datetime.strptime(text, "%Y-%m-%dT%H:%M:%S.%f%z" if "." in text else "%Y-%m-%dT%H:%M:%S%z")


def with_retries(request: Callable[[], T], seconds: float = MAX_RETRY_SECONDS) -> T:
    age = Stopwatch()
    while True:
        try:
            return request()
        except Unserved as error:
            if isinstance(error, BadCredential) or age.elapsed() >= seconds:
                raise
        time.sleep(TICK_SECONDS)


class Session:
    """A node's description of a session. `age` began before the request, so a slow response cannot extend the lease."""

    def __init__(self, nodes: Nodes, age: Stopwatch, fields: Any) -> None:
        self.nodes = nodes
        self.age = age
        self.fields = fields
        self.cluster = nodes.cluster

        self.id = int(fields["seat"])
        self.path = f"sessions/{self.id}"
        self.holder = (str(fields["type"]), str(fields["client"]))
        self.is_waiting = bool(fields["state"] == "waiting")
        self.is_borrowed = bool(fields["state"] == "borrowed")
        self.is_bound = bool(fields.get("bound"))
        self.is_overcommitted = bool(fields.get("overcommitted"))
        self.position = int(fields.get("position") or 0)

        self.ends = parse_time(fields["ends"]).timestamp() if fields.get("ends") else math.inf
        self.interval = float(fields.get("next_beat_in_ms") or math.inf) / 1000
        if self.is_waiting:
            # A queue entry lasts at least this long.
            self.lease = 2 * self.interval
        elif self.is_borrowed:
            self.lease = self.ends - (nodes.time or time.time())
        else:
            self.lease = self.ends - parse_time(fields["last_beat"]).timestamp()

        # A node that hangs must leave enough time to try the others.
        self.timeout = min(max(self.lease / 5, TICK_SECONDS), MAX_REQUEST_SECONDS)

    def beat(self, wait: float = 0) -> Session | None:
        """Renew the lease. Return None if it has expired, and raise `released` if somebody has ended it."""
        age = Stopwatch()
        body = {"wait_ms": int(wait * 1000)}
        try:
            renewed = self.nodes.send(
                "POST", f"{self.path}/beat", lambda fields: Session(self.nodes, age, fields), body, timeout=wait + self.timeout
            )
        except SeatError as error:
            if error.code not in ENDED_CODES:
                raise
            if error.code == "seat_ended" and not self.may_have_expired():
                raise SeatError("released", "an operator has released the seat, or removed it from the queue") from None
            return None

        # After a restore, the id may belong to another program of the same account.
        return renewed if renewed.holder == self.holder else None

    def may_have_expired(self) -> bool:
        """Infer why the session has ended, which nodes do not say."""
        # Both local clocks can stand still while a virtual machine is paused.
        is_due_on_node = self.nodes.time is not None and self.nodes.time + DATE_PRECISION_SECONDS >= self.ends
        is_restored = self.nodes.cluster != self.cluster
        return is_due_on_node or is_restored or self.age.elapsed() >= self.lease - TICK_SECONDS

    def give_back(self, *, unused: bool = False) -> None:
        """Return the seat or leave the queue. A failure is only logged, because the lease then expires."""
        headers = new_key() | ({"Quartermaster-Seat": "unused"} if unused else {})
        timeout = min(self.timeout, MAX_CLEANUP_SECONDS)

        def attempt() -> None:
            # As in `beat`, the id alone does not show that the session is still this program's.
            found = self.nodes.send("GET", self.path, lambda fields: Session(self.nodes, self.age, fields), timeout=timeout)
            if found.holder == self.holder:
                self.nodes.send("DELETE", self.path, lambda _: None, headers=headers, timeout=timeout)

        try:
            with_retries(attempt, MAX_CLEANUP_SECONDS)
        except Unserved as error:
            log.warning("cannot return seat %d, which stays in use until its lease expires: %s", self.id, error)
        except SeatError as error:
            log.debug("seat %d was not returned: %s", self.id, error)


def find_session(nodes: Nodes, seat_type: str, client: str) -> Session | None:
    """Return the account's session with this client name. If there are several, every caller chooses the same one."""
    # An account with the `view` permission also sees the sessions of others.
    user = nodes.send("GET", "whoami", lambda identity: str(identity["username"]))
    query = urlencode({"type": seat_type, "user": user, "search": client, "all": "true"}, quote_via=quote)
    age = Stopwatch()
    listed = nodes.send("GET", f"sessions?{query}", lambda page: [Session(nodes, age, fields) for fields in page["items"]])

    own = [session for session in listed if session.holder == (seat_type, client) and not session.is_waiting]
    return min(own, key=lambda session: (not session.is_borrowed, session.id), default=None)
