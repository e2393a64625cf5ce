"""Keeps a seat in the background. One thread renews it, and another watches the clocks, so no request can delay a loss."""

from __future__ import annotations

import os
import time
from collections.abc import Callable
from threading import Event, Lock, Thread, current_thread

from ._clock import TICK_SECONDS, Stopwatch
from ._errors import BadCredential, RejectedProof, SeatError, SeatLost, Unserved, log
from ._guard import GUARD
from ._lease import Lease
from ._session import MAX_CLEANUP_SECONDS, MAX_RETRY_SECONDS
from ._term import REASONS, Term

MIN_PAUSE_SECONDS = 0.25
# If a tick takes this long, the process has been suspended.
MIN_SLEEP_SECONDS = 5.0
# How often a program that waits for a renewal looks at its result.
POLL_SECONDS = 0.02
# After it has waited in vain, a program works this many times as long before it waits again.
WORK_PER_WAIT = 9


def is_silence(failure: SeatError) -> bool:
    return isinstance(failure, Unserved) and not isinstance(failure, BadCredential)


class Keeper:
    def __init__(self, lease: Lease, term: Term, on_lost: Callable[[SeatLost], object] | None, wait: float) -> None:
        self.lease = lease
        self.term = term
        self.on_lost = on_lost
        # A program with a callback calls no `check`, so nothing would hold it back while it queues.
        self.replacement_wait = 0 if on_lost else wait
        # True while the program waits for a replacement. It is only cleared once `term` is that of the new seat.
        self.is_queued = False
        self.pid = os.getpid()

        # Why the last attempt to renew the term has failed.
        self.failure: SeatError | None = None
        # How many attempts have begun, and the number of the last one that has failed.
        self.attempts = 0
        self.failed_attempt = 0
        # Ends the renewer's pause.
        self.wakeup = Event()
        # Until this monotonic time, the program does not wait for a renewal.
        self.work_until = 0.0

        self.loss: SeatLost | None = None
        # A loss and the end of the block both set `stopped`. The lock decides which of them came first.
        self.stopped = Event()
        self.lock = Lock()

        self.renewer = Thread(target=self.renew, name="quartermaster-renew", daemon=True)
        self.watcher = Thread(target=self.watch, name="quartermaster-watch", daemon=True)
        # Python waits for this thread before it exits, so a callback can finish saving the user's work.
        self.notifier = Thread(target=self.notify, name="quartermaster-on-lost", daemon=False)

    def start(self) -> None:
        self.tell_guard()
        self.watcher.start()
        self.renewer.start()

    def tell_guard(self) -> None:
        """Let the guard keep the current seat, unless the keeper has stopped. The lock keeps the messages in order."""
        with self.lock:
            GUARD.watch(id(self), None if self.stopped.is_set() else self.lease.session, self.lease.is_shared)

    def close(self) -> None:
        with self.lock:
            self.stopped.set()
        self.wakeup.set()

        try:
            for thread in (self.notifier, self.renewer):
                if thread.is_alive() and thread is not current_thread():
                    thread.join(MAX_CLEANUP_SECONDS)
        finally:
            # Even a lost seat is only returned now, because its work may have continued for a moment.
            self.lease.give_back()
            self.tell_guard()

    def wait_for_renewal(self) -> None:
        """Hold the calling thread while a renewal is due.

        A request needs the interpreter lock many times, so it times out if it has to wait for a long call each time.
        """
        waited = 0.0
        # An attempt that has already begun may fail only because the program has held the lock.
        first_fair_attempt = None
        while self.must_wait():
            if first_fair_attempt is None:
                first_fair_attempt = self.attempts + 1
                self.wakeup.set()

            age = Stopwatch()
            time.sleep(POLL_SECONDS)
            elapsed = age.elapsed()
            waited += min(elapsed, TICK_SECONDS)

            if self.is_due() and waited >= MAX_RETRY_SECONDS:
                self.postpone_waiting(waited)
            elif elapsed >= TICK_SECONDS:
                # Another thread of the program has held the lock, and is probably about to wait too.
                first_fair_attempt = None
            elif self.failed_attempt >= first_fair_attempt:
                self.postpone_waiting(waited)

    def wait_for_replacement(self) -> None:
        """Hold the calling thread until it is known whether the program still has a seat, and while it queues for one."""
        if self.replacement_wait and (self.is_queued or self.term.age.elapsed() >= self.term.length):
            self.wait_for_renewal()

    def must_wait(self) -> bool:
        if self.stopped.is_set() or not (self.is_queued or self.is_due()):
            return False

        # After a deadline, the program waits for a renewal or the loss. Its calls would otherwise delay the watcher too.
        term = self.term
        is_overdue = term.age.elapsed() >= term.length and not self.is_excused()
        return self.is_queued or is_overdue or time.monotonic() >= self.work_until

    def postpone_waiting(self, waited: float) -> None:
        """Let the program work during an outage, but not for so long that its seat could expire after the outage."""
        wanted = max(waited * WORK_PER_WAIT, self.term.recovery / 10)
        self.work_until = time.monotonic() + min(wanted, self.term.length / 3)

    def is_due(self) -> bool:
        term = self.term
        return term.age.elapsed() >= term.due

    def is_excused(self) -> bool:
        """Return True if nothing but silence has prevented the renewal, and the program has no deadline to keep.

        Such a program usually works on, and the cluster keeps its seat during an outage. Giving up would leave it uncounted.
        """
        failure = self.failure
        return (failure is None or is_silence(failure)) and self.on_lost is None and self.lease.program is None

    def renew(self) -> None:
        pause = 0.0
        while self.wait(max(self.term.due - self.term.age.elapsed(), pause, MIN_PAUSE_SECONDS)):
            # The program may have asked for the renewal that has just succeeded.
            if not self.is_queued and not self.is_due():
                continue

            self.attempts += 1
            try:
                self.term = self.lease.renew(self.term, self.stopped, self.replacement_wait) or self.term
                self.is_queued = self.lease.is_queued
                self.failure = None
                self.work_until = 0
                pause = 0
                self.tell_guard()
            except SeatLost as error:
                self.lose(error)
            except SeatError as error:
                self.lease.explain(error)
                if self.failure is None:
                    log.warning("cannot renew the seat, and will keep trying: %s", error)
                self.failure = error
                self.failed_attempt = self.attempts

                # The pause grows during an outage, but always leaves room for several attempts.
                wanted = max(pause + TICK_SECONDS, error.retry_after if isinstance(error, Unserved) else 0)
                pause = min(wanted, self.term.recovery / 10)

    def wait(self, seconds: float) -> bool:
        """Return True after this time or a wakeup, or False as soon as the keeper has stopped."""
        age = Stopwatch()
        while (left := seconds - age.elapsed()) > 0:
            if self.wakeup.wait(min(left, TICK_SECONDS)):
                break
        self.wakeup.clear()
        return not self.stopped.is_set()

    def watch(self) -> None:
        """Report a loss when the term has ended, unless a sleep has left the other thread no time to renew it."""
        term = self.term
        age = 0.0
        # The time for which the process has been awake since the renewal was due.
        tried = 0.0
        # The same since the term has ended.
        overdue = 0.0
        while not self.stopped.wait(TICK_SECONDS):
            previous_age = age
            if self.term is not term:
                term = self.term
                previous_age = tried = overdue = 0
            age = term.age.elapsed()
            if self.is_queued or self.is_excused() or self.term is not term:
                continue

            # Only a sleep that began within the term earns a new recovery, so sleeping often cannot extend the term.
            if age - previous_age >= MIN_SLEEP_SECONDS and previous_age < term.length:
                tried = 0
            elif age >= term.due:
                tried += TICK_SECONDS

            if age >= term.length and (tried >= term.recovery or isinstance(self.failure, RejectedProof)):
                cause = self.cause_of_loss()
                # A program with `wait` stands in `check` meanwhile, so it can wait for an answer.
                if not is_silence(cause) or overdue >= self.replacement_wait:
                    self.lose(cause)
            if age >= term.length:
                overdue += TICK_SECONDS

    def cause_of_loss(self) -> SeatError:
        expires = self.term.expires
        # A term ends a moment before its license does, when no proof has been rejected yet.
        if expires and expires.timestamp() <= time.time() + TICK_SECONDS:
            return SeatError("expired", REASONS["expired"])
        return self.failure or Unserved("unavailable", "no node has renewed it in time")

    def lose(self, cause: SeatError) -> None:
        with self.lock:
            if self.stopped.is_set():
                return
            # Whoever sees `stopped` must also see the loss.
            self.loss = SeatLost(cause.code, f"the seat is lost: {cause}")
            self.stopped.set()
            self.wakeup.set()
            self.notifier.start()
        self.tell_guard()

    def notify(self) -> None:
        log.warning("%s", self.loss)
        try:
            if self.on_lost and self.loss:
                self.on_lost(self.loss)
        except Exception:
            log.exception("on_lost has failed")
