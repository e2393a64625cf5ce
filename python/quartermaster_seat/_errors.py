"""The library's errors and its logger."""

from __future__ import annotations

import logging

log = logging.getLogger("quartermaster_seat")


class SeatError(Exception):
    """A seat cannot be taken, kept or borrowed. `code` is the server's code, a proof's reason, or one of the library's."""

    def __init__(self, code: str, message: str) -> None:
        # Passing both arguments lets a process pool pickle the error.
        super().__init__(code, message)
        self.code = code

    def __str__(self) -> str:
        # The message may quote a server, and usually ends up in a terminal.
        return "".join(character if character.isprintable() else " " for character in self.args[1])


class SeatLost(SeatError):
    """The seat was lost while the block ran, so its work must stop."""


class Unserved(SeatError):
    """No node has decided a request. It may have been applied, and may succeed when it is repeated."""

    retry_after = 0


class BadCredential(Unserved):
    """The token or the CA does not work. A running program retries, since somebody may be about to replace it."""


class RejectedProof(SeatError):
    """A proof has failed one of its checks."""
