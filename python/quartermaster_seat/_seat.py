"""The public interface."""

from __future__ import annotations

import os
from collections.abc import Callable, Sequence
from datetime import date, datetime
from functools import partial
from pathlib import Path
from threading import Thread, current_thread
from types import TracebackType

from ._errors import SeatLost
from ._keeper import Keeper
from ._lease import Lease
from ._nodes import Nodes
from ._term import Program

# The seats whose blocks are running.
ENTERED: set[Seat] = set()


def absolute(path: str | os.PathLike[str] | None) -> Path | None:
    """The files are read again later, when the program may have changed its directory."""
    return Path(path).absolute() if path else None


class Seat:
    """Holds a seat of `seat_type` during a `with` block, and renews it in the background.

    Entering the block raises `SeatError` if no seat can be had. If the seat is lost later, `check` raises `SeatLost`. So
    does the end of the block, unless the block has raised an exception itself. With neither `issuers` nor `on_lost`, a
    cluster that cannot be reached causes no loss.

    Args:
        issuers: Your public keys in PEM format. The seat must then belong to a license that one of them has signed.
        released: The release date of this version of your program. It is required with `issuers`.
        wait: The maximum time to wait in the queue, in seconds. Without `on_lost`, the program also waits this long
            for the end of an outage, and for the replacement of an expired seat. `check` blocks meanwhile. With `issuers`,
            so does the end of the block.
        on_lost: Called once, in another thread, if the seat is lost. It must tell your work to stop. `sys.exit` would only
            end that thread.
        client: A fixed client name. All processes of an account with this name share one seat, which is never returned,
            but expires one lease after the last of them has ended.
        saved: The file for the proof of a borrowed seat. It requires `issuers` and `client`.
        addresses: The nodes' URLs, as a list or separated by commas. The default is QUARTERMASTER_ADDR.
        ca: The file with the CA certificate. The default is QUARTERMASTER_CA, or else the system's CAs.
        token_file: The file with the token. The default is QUARTERMASTER_TOKEN_FILE.
    """

    def __init__(
        self,
        seat_type: str,
        *,
        issuers: Sequence[str | bytes] | None = None,
        released: date | None = None,
        wait: float = 0,
        on_lost: Callable[[SeatLost], object] | None = None,
        client: str | None = None,
        saved: str | os.PathLike[str] | None = None,
        addresses: str | Sequence[str] | None = None,
        ca: str | os.PathLike[str] | None = None,
        token_file: str | os.PathLike[str] | None = None,
    ) -> None:
        if not seat_type or client == "":
            raise ValueError("the seat type and the client must not be empty")
        if not wait >= 0:
            raise ValueError("wait must be zero or more seconds")
        if isinstance(issuers, (str, bytes)):
            raise ValueError("issuers must be a list of keys")
        if (issuers is None) != (released is None):
            raise ValueError("issuers and released require each other")
        if saved is not None and (issuers is None or client is None):
            raise ValueError("saved requires issuers and client")

        if addresses is None:
            addresses = os.environ.get("QUARTERMASTER_ADDR", "")
        nodes = Nodes(
            addresses.split(",") if isinstance(addresses, str) else addresses,
            absolute(ca or os.environ.get("QUARTERMASTER_CA")),
            absolute(token_file or os.environ.get("QUARTERMASTER_TOKEN_FILE")),
            os.environ.get("QUARTERMASTER_TLS_SERVER_NAME"),
        )
        program = None if issuers is None or released is None else Program(issuers, released, seat_type)

        self._new_lease = partial(Lease, nodes, seat_type, client, program, absolute(saved))
        self._seat_type = seat_type
        self._wait = wait
        self._thread: Thread | None = None
        self._on_lost = on_lost
        self._keeper: Keeper | None = None
        self._is_entered = False

    def __enter__(self) -> Seat:
        if self._is_entered:
            raise RuntimeError("this Seat is already in use")

        self._is_entered = True
        lease = self._new_lease()
        try:
            self._thread = current_thread()
            is_nested = any((seat._thread, seat._seat_type) == (self._thread, self._seat_type) for seat in list(ENTERED))
            self._keeper = Keeper(lease, lease.take(self._wait, is_nested), self._on_lost, self._wait)
            self._keeper.start()
        except BaseException:
            self._is_entered = False
            if self._keeper and self._keeper.lease is lease:
                self._keeper.close()
            raise

        ENTERED.add(self)
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None) -> None:
        keeper = self._taken()
        self._is_entered = False
        ENTERED.discard(self)
        # A forked child also leaves the block, while its parent still needs the seat.
        if keeper.pid != os.getpid():
            return

        try:
            # A vendor's program must not keep results that it has computed without a seat.
            if kind is None and keeper.lease.program:
                keeper.wait_for_replacement()
        finally:
            keeper.close()
        if keeper.loss and kind is None:
            raise keeper.loss

    @property
    def features(self) -> frozenset[str]:
        """The licensed features, according to the last valid proof. Empty without `issuers`."""
        return self._taken().term.features

    @property
    def owner(self) -> str | None:
        """The licensee, according to the last valid proof. None without `issuers`."""
        return self._taken().term.owner

    @property
    def expires(self) -> datetime | None:
        """The last licensed second, in UTC. None if the license never expires, and without `issuers`."""
        return self._taken().term.expires

    def check(self) -> None:
        """Raise `SeatLost` if the seat is lost. Call this between the steps of your work, in every thread that computes.

        It returns at once, unless a renewal is due. It then waits for that renewal, which C code that holds the global
        interpreter lock would prevent. During an outage, it only waits now and then. It also waits while an expired
        seat queues for its replacement. In a forked child, it does nothing.
        """
        keeper = self._taken()
        if keeper.pid != os.getpid():
            return

        keeper.wait_for_renewal()
        if not keeper.stopped.is_set():
            return
        if keeper.loss:
            # Threads that raised the same object would mix their tracebacks.
            raise SeatLost(*keeper.loss.args)
        raise RuntimeError("a seat can only be checked within its `with` block")

    def borrow(self, seconds: float) -> datetime:
        """Borrow the seat for offline use, and write its proof to `saved`. The seat cannot be returned early.

        Return the end of the period, which is earlier than requested if the license expires first.
        """
        keeper = self._taken()
        if keeper.stopped.is_set():
            raise keeper.loss or RuntimeError("a seat can only be borrowed within its `with` block")
        return keeper.lease.borrow(seconds)

    def _taken(self) -> Keeper:
        if self._keeper is None:
            raise RuntimeError("the seat has not been taken: use it in a `with` statement")
        return self._keeper
