"""Checks out a seat.

The first request returns a seat or a queue entry. Heartbeats keep that entry until it turns into a seat, and one more gives
the seat its full lease. A *shared* seat has a fixed client name, and belongs to all processes that use that name.
"""

from __future__ import annotations

import random
import time
from contextlib import suppress

from ._clock import TICK_SECONDS, Stopwatch
from ._errors import BadCredential, SeatError, Unserved, log
from ._nodes import MAX_REQUEST_SECONDS, Nodes
from ._session import MAX_CLEANUP_SECONDS, MAX_RETRY_SECONDS, Session, find_session, new_key

MAX_LONG_POLL_SECONDS = 20.0
# Further back in the queue, a client waits without a connection.
MAX_CONNECTED_POSITION = 250
# The longest pause between checkouts that are refused. The journal keeps every refusal forever.
MAX_BACKOFF_SECONDS = 300.0
# A wait that is interrupted this early was probably not wanted, and does not count as a denial.
MAX_WITHDRAWAL_SECONDS = 300.0
# After an outage of this length, a program without a place holds back, so that those which have started come first.
MIN_OUTAGE_SECONDS = 60.0
HOLD_BACK_SECONDS = 15.0
# The part of a wait in which it no longer holds back, so that it has time for its checkout.
CHECKOUT_SECONDS = 5.0
# These obstacles have no queue, so a waiting client asks again.
LIMIT_CODES = ("seats_per_user", "seats_per_address", "concurrent_users", "too_many", "account_limit", "overcommitted")


class Checkout:
    def __init__(self, nodes: Nodes, seat_type: str, client: str, is_shared: bool, wait: float = 0) -> None:
        self.nodes = nodes
        self.seat_type = seat_type
        self.client = client
        self.is_shared = is_shared
        self.wait = wait

        self.age = Stopwatch()
        # The idempotency key of a request that may have been applied. Sending it again returns the same seat.
        self.key: dict[str, str] | None = None
        # The seat or queue entry that this checkout has created, as opposed to a shared one that it has found.
        self.created: Session | None = None
        # True once the cluster has made it wait, in the queue or at a limit.
        self.has_waited = False
        # Logged when that begins.
        self.warning = ""
        self.backoff = TICK_SECONDS

    def time_left(self) -> float:
        return max(self.wait - self.age.elapsed(), 0)

    def run(self) -> Session:
        """Wait for a seat on which work may start. After any exception, the caller must call `abandon`."""
        # Python prints warnings by default, so a wrong address does not look like a long queue.
        report = log.warning
        # The time since the first of the requests that have gone unanswered in a row.
        silence: Stopwatch | None = None
        while True:
            attempt = Stopwatch()
            try:
                session = self.step_after(silence) if silence else self.step()
                silence = None
                if session and session.is_overcommitted:
                    # The other license server would refuse the job. An unused seat keeps its place in the queue.
                    self.give_back(unused=True)
                    self.wait_at_limit(SeatError("overcommitted", f"the license server of {self.seat_type} has no seat left"))
                elif session:
                    return session
            except Unserved as error:
                # A token that has worked before is probably being replaced.
                is_misconfigured = isinstance(error, BadCredential) and not self.created
                if is_misconfigured or self.age.elapsed() >= max(self.wait, MAX_RETRY_SECONDS):
                    raise
                silence = silence or attempt
                report("waiting for the cluster: %s", error)
                report = log.info
                time.sleep(max(error.retry_after, TICK_SECONDS))

    def step_after(self, silence: Stopwatch) -> Session | None:
        """Take the next step after requests have gone unanswered. Hold back if that was long, or has cost the place."""
        had_place = self.created is not None
        if not had_place and silence.elapsed() >= MIN_OUTAGE_SECONDS:
            self.hold_back()

        session = self.step()
        if had_place and not session and not self.created:
            self.hold_back()
        return session

    def hold_back(self) -> None:
        """Wait for a while after a node has answered. A read shows that, because a checkout would already take the seat."""
        if self.time_left() <= CHECKOUT_SECONDS:
            return

        self.nodes.send("GET", "whoami", lambda _: None)
        log.info("waiting for paused jobs to take their seats again after the outage")
        time.sleep(min(HOLD_BACK_SECONDS, max(self.time_left() - CHECKOUT_SECONDS, 0)))

    def step(self) -> Session | None:
        """Take the next step, or pause at a limit. Return the seat once it has its full lease."""
        try:
            session = self.advance()
        except Unserved:
            raise
        except SeatError as error:
            self.wait_at_limit(error)
            return None

        if self.created and self.created.is_waiting:
            self.begin_waiting()
        return session

    def wait_at_limit(self, error: SeatError) -> None:
        """Pause before the next request, or raise the error if waiting cannot help."""
        if error.code not in LIMIT_CODES or not self.time_left():
            raise error

        self.begin_waiting()
        log.info("waiting: %s", error)
        self.backoff = min(self.backoff * 1.5, MAX_BACKOFF_SECONDS)
        time.sleep(min(self.backoff * random.SystemRandom().uniform(0.75, 1), self.time_left()))

    def begin_waiting(self) -> None:
        if self.warning and not self.has_waited:
            log.warning("%s", self.warning)
        self.has_waited = True

    def advance(self) -> Session | None:
        if not self.key and (shared := self.find_shared()):
            return shared

        if self.created and self.created.is_waiting:
            self.wait_in_queue(self.created)
            return None
        if self.created:
            self.created = self.created.beat()
            return self.created

        # Two processes that start or wake up together both find no shared seat, so each looks again after its request.
        try:
            session = self.request()
        except Unserved:
            raise
        except SeatError:
            if shared := self.find_shared():
                return shared
            raise
        return None if session.is_waiting else self.find_shared() or session

    def find_shared(self) -> Session | None:
        """Return the shared seat if another process has taken it, and give up what this checkout has created."""
        found = find_session(self.nodes, self.seat_type, self.client) if self.is_shared else None
        if not found or (self.created and self.created.id == found.id):
            return None

        self.give_back(unused=True)
        return found.beat()

    def request(self, timeout: float = MAX_REQUEST_SECONDS) -> Session:
        self.key = self.key or new_key()
        body = {"type": self.seat_type, "client": self.client, "queue": self.wait > 0}
        age = Stopwatch()
        try:
            session = self.nodes.send(
                "POST", "sessions", lambda fields: Session(self.nodes, age, fields), body, self.key, timeout
            )
        except Unserved:
            raise
        except SeatError as error:
            # The cluster would answer the same key with the same refusal.
            self.key = None
            if error.code == "seat_ended":
                raise Unserved("unavailable", "the seat expired before the license server's response arrived") from None
            raise

        self.created = session
        self.key = None
        return session

    def wait_in_queue(self, entry: Session) -> None:
        if not self.time_left():
            raise SeatError("timed_out", f"timed out waiting for a seat of {self.seat_type}, at position {entry.position}")
        log.info("waiting in the queue at position %d", entry.position)

        interval = min(entry.interval, MAX_LONG_POLL_SECONDS)
        is_near = entry.position <= MAX_CONNECTED_POSITION
        # Even a client near the front pauses, because an overloaded node ends long polls early.
        pause = TICK_SECONDS if is_near else interval * random.SystemRandom().uniform(0.75, 1)
        time.sleep(min(max(pause - entry.age.elapsed(), 0), self.time_left()))
        self.created = entry.beat(min(interval, self.time_left()) if is_near else 0)

    def abandon(self) -> None:
        """Leave no seat or queue entry behind."""
        if self.key:
            # Only a repetition can tell whether the last request has taken a seat.
            with suppress(SeatError):
                self.request(MAX_CLEANUP_SECONDS)

        is_early = self.age.elapsed() < min(self.wait, MAX_WITHDRAWAL_SECONDS)
        self.give_back(unused=is_early and self.created is not None and self.created.is_waiting)

    def give_back(self, *, unused: bool) -> None:
        if self.created:
            self.created.give_back(unused=unused)
        self.created = None
