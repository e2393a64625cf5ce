"""Keeps a seat in the background. One thread renews it, and another watches the clocks, so no request can delay a loss."""

from __future__ import annotations

import os
import time
from collections.abc import Callable
from threading import Event, Lock, Thread, current_thread

from ._clock import TICK_SECONDS, Stopwatch
from ._errors import RejectedProof, SeatError, SeatLost, Unserved, log
from ._lease import Lease
from ._session import MAX_CLEANUP_SECONDS
from ._term import REASONS, Term

MIN_PAUSE_SECONDS = 0.25
# If a tick takes this long, the process has been suspended.
MIN_SLEEP_SECONDS = 5.0


class Keeper:
    def __init__(self, lease: Lease, term: Term, on_lost: Callable[[SeatLost], object] | None) -> None:
        self.lease = lease
        self.term = term
        self.on_lost = on_lost
        self.pid = os.getpid()

        # Why the last attempt to renew the term has failed.
        self.failure: SeatError | None = None
        self.loss: SeatLost | None = None
        # A loss and the end of the block both set `stopped`. The lock decides which of them came first.
        self.stopped = Event()
        self.lock = Lock()

        self.renewer = Thread(target=self.renew, name="quartermaster-renew", daemon=True)
        self.watcher = Thread(target=self.watch, name="quartermaster-watch", daemon=True)
        # Python waits for this thread before it exits, so a callback can finish saving the user's work.
        self.notifier = Thread(target=self.notify, name="quartermaster-on-lost", daemon=False)

    def start(self) -> None:
        self.watcher.start()
        self.renewer.start()

    def close(self) -> None:
        with self.lock:
            self.stopped.set()

        try:
            for thread in (self.notifier, self.renewer):
                if thread.is_alive() and thread is not current_thread():
                    thread.join(MAX_CLEANUP_SECONDS)
        finally:
            # Even a lost seat is only returned now, because its work may have continued for a moment.
            self.lease.give_back()

    def renew(self) -> None:
        pause = 0.0
        while self.wait(max(self.term.due - self.term.age.elapsed(), pause, MIN_PAUSE_SECONDS)):
            try:
                self.term = self.lease.renew(self.term, self.stopped) or self.term
                self.failure = None
                pause = 0
            except SeatLost as error:
                self.lose(error)
            except SeatError as error:
                if self.failure is None:
                    log.warning("cannot renew the seat, and will keep trying: %s", error)
                self.failure = error

                # The pause grows during an outage, but always leaves room for several attempts.
                wanted = max(pause + TICK_SECONDS, error.retry_after if isinstance(error, Unserved) else 0)
                pause = min(wanted, self.term.recovery / 10)

    def wait(self, seconds: float) -> bool:
        """Return True after this time, or False as soon as the keeper has stopped."""
        age = Stopwatch()
        while (left := seconds - age.elapsed()) > 0:
            if self.stopped.wait(min(left, TICK_SECONDS)):
                break
        return not self.stopped.is_set()

    def watch(self) -> None:
        """Report a loss when the term has ended, unless a sleep has left the other thread no time to renew it."""
        term = self.term
        age = 0.0
        # The time for which the process has been awake since the renewal was due.
        tried = 0.0
        while not self.stopped.wait(TICK_SECONDS):
            previous_age = age
            if self.term is not term:
                term = self.term
                previous_age = tried = 0
            age = term.age.elapsed()

            # Only a sleep that began within the term earns a new recovery, so sleeping often cannot extend the term.
            if age - previous_age >= MIN_SLEEP_SECONDS and previous_age < term.length:
                tried = 0
            elif age >= term.due:
                tried += TICK_SECONDS

            if age >= term.length and (tried >= term.recovery or isinstance(self.failure, RejectedProof)):
                self.lose(self.cause_of_loss())

    def cause_of_loss(self) -> SeatError:
        expires = self.term.expires
        # A term ends a moment before its license does, when no proof has been rejected yet.
        if expires and expires.timestamp() <= time.time() + TICK_SECONDS:
            return SeatError("expired", REASONS["expired"])
        return self.failure or SeatError("unavailable", "no node has renewed it in time")

    def lose(self, cause: SeatError) -> None:
        with self.lock:
            if self.stopped.is_set():
                return
            self.stopped.set()
            self.loss = SeatLost(cause.code, f"the seat is lost: {cause}")
            self.notifier.start()

    def notify(self) -> None:
        log.warning("%s", self.loss)
        try:
            if self.on_lost and self.loss:
                self.on_lost(self.loss)
        except Exception:
            log.exception("on_lost has failed")
