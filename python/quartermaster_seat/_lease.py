"""Takes, renews, replaces, borrows and returns the seat of one `with` block."""

from __future__ import annotations

import getpass
import json
import os
import socket
from contextlib import suppress
from datetime import datetime, timedelta, timezone
from operator import itemgetter
from pathlib import Path
from threading import Event
from uuid import uuid4

from ._checkout import Checkout
from ._errors import SeatError, SeatLost, Unserved, log
from ._nodes import Nodes
from ._session import MAX_RETRY_SECONDS, Session, new_key, with_retries
from ._term import Program, Term, fetch_proof, term_of

# Leaves room for the random id within the 100 characters of a client name.
MAX_NAME_CHARS = 67
# Heartbeats also reveal the release of a borrowed seat, which would not need any.
MAX_BEAT_INTERVAL_SECONDS = 300.0
# The variables in which schedulers and CI systems pass a job's id.
JOB_ID_VARIABLES = ("SLURM_JOB_ID", "PBS_JOBID", "LSB_JOBID", "CI_JOB_ID", "GITHUB_RUN_ID", "BUILD_TAG")


def unique_client() -> str:
    """Return a name by which operators recognize the holder, and whose proofs are valid for no other process."""
    try:
        user = getpass.getuser()
    except (ImportError, KeyError, OSError):
        # The user of a container often has no name.
        user = "unknown"

    # A scheduler's epilog finds the seats of a job by the name that `seat run` gives them.
    job = next(filter(None, map(os.environ.get, JOB_ID_VARIABLES)), None)
    name = f"{socket.gethostname()} job {job} ({user})" if job else f"{user}@{socket.gethostname()}"
    return f"{name[:MAX_NAME_CHARS]} {uuid4().hex}"


class Lease:
    def __init__(self, nodes: Nodes, seat_type: str, client: str | None, program: Program | None, saved: Path | None) -> None:
        self.nodes = nodes
        self.seat_type = seat_type
        self.client = client or unique_client()
        self.is_shared = client is not None
        self.program = program
        self.saved = saved

        # There is no session while the program runs on a saved proof, or replaces an expired seat.
        self.session: Session | None = None
        self.replacement: Checkout | None = None
        self.is_bound = False

    @property
    def is_queued(self) -> bool:
        """True while the seat has expired, and its replacement has to wait for others."""
        replacement = self.replacement
        return replacement is not None and replacement.has_waited

    def take(self, wait: float, is_nested: bool) -> Term:
        if term := self.read_saved():
            return term

        checkout = self.checkout(wait)
        if is_nested:
            checkout.warning = f"waiting for another seat of {self.seat_type}, so this thread may be waiting for itself"
        try:
            session = checkout.run()
            term = with_retries(lambda: self.prove(session), max(checkout.time_left(), MAX_RETRY_SECONDS))
        except BaseException as error:
            checkout.abandon()
            self.explain(error)
            raise

        self.session = session
        self.is_bound = session.is_bound
        return term

    def explain(self, error: BaseException) -> None:
        """Add to an error why the saved proof does not do. Offline, that is the actual cause."""
        fault = self.program and self.program.saved_fault
        if fault and isinstance(error, SeatError) and error.code in ("unavailable", "configuration"):
            error.args = (error.code, f"the saved proof is not valid, because {fault}; {error}")

    def renew(self, last: Term, stopped: Event, wait: float) -> Term | None:
        """Make one attempt to begin a new term. Raise `SeatLost` if further attempts are pointless."""
        # The seat may have been borrowed meanwhile, also by another process.
        if (term := self.read_saved()) and term.due > 0:
            self.session = None
            self.leave_queue()
            return term

        if self.session:
            try:
                self.session = self.session.beat()
            except SeatError as error:
                if error.code == "released":
                    raise SeatLost(error.code, str(error)) from None
                raise

        if self.session:
            return self.prove(self.session, last.seat)
        return None if stopped.is_set() else self.replace(last, wait)

    def replace(self, last: Term, wait: float) -> Term | None:
        """Take the next step towards another seat, for which the program waits up to `wait`."""
        # The checkout outlives a failed attempt, whose request may have taken a seat. The program of a bound type still holds
        # the other server's license, so it could be waiting for itself.
        checkout = self.replacement = self.replacement or self.checkout(0 if self.is_bound else wait)
        try:
            session = checkout.step()
            if not session:
                return None
            term = self.prove(session)
        except SeatError as error:
            if isinstance(error, Unserved) and (checkout.time_left() or not checkout.has_waited):
                raise
            checkout.abandon()
            if self.read_saved():
                raise
            raise SeatLost(error.code, f"it has expired, and cannot be replaced: {error}") from None

        log.info("continuing with seat %d after seat %d", term.seat, last.seat)
        self.session = session
        self.replacement = None
        return term

    def borrow(self, seconds: float) -> datetime:
        if not self.program or not self.saved:
            raise ValueError("borrowing requires issuers, client and saved")
        body = {"for_ms": int(float(seconds) * 1000)}

        # A borrow cannot be undone, so make sure first that its proof can be saved.
        temporary = self.saved.with_name(f"{self.saved.name}.{uuid4().hex}")
        try:
            if self.saved.is_dir():
                raise IsADirectoryError("it is a directory")
            with temporary.open("xb") as file:
                # This finds the shared seat, even if the program has started on a saved proof.
                session = self.checkout().run()
                key = new_key()
                attachment = with_retries(
                    lambda: self.nodes.send("POST", f"{session.path}/borrow", itemgetter("proof"), body, key)
                )
                proof = with_retries(lambda: fetch_proof(session))
                verified = self.program.check(proof, self.client, None)

                # `seat verify --ca` reads the extra field.
                file.write(json.dumps({**json.loads(proof), "borrow": attachment}).encode())
                file.flush()
                os.fsync(file.fileno())
            temporary.replace(self.saved)
        except OSError as error:
            raise SeatError("configuration", f"cannot write {self.saved}: {error}") from None
        finally:
            with suppress(OSError):
                temporary.unlink()
        return datetime.now(timezone.utc) + timedelta(milliseconds=verified["valid_for_ms"])

    def give_back(self) -> None:
        self.leave_queue()
        # Other processes may still use a shared seat. It expires after the last heartbeat of any of them.
        if self.is_shared:
            return
        if replacement := self.replacement:
            replacement.abandon()
        if session := self.session:
            session.give_back()

    def leave_queue(self) -> None:
        if (replacement := self.replacement) and replacement.has_waited:
            self.replacement = None
            replacement.abandon()

    def checkout(self, wait: float = 0) -> Checkout:
        return Checkout(self.nodes, self.seat_type, self.client, self.is_shared, wait)

    def prove(self, session: Session, proved_seat: int | None = None) -> Term:
        if self.program:
            return self.program.prove(session, self.client, proved_seat)
        return term_of(session, session.age, session.lease, MAX_BEAT_INTERVAL_SECONDS)

    def read_saved(self) -> Term | None:
        return self.program.read_saved(self.saved, self.client) if self.program and self.saved else None
