"""Holds a seat of a Quartermaster license server while a block of code runs. See `Seat`.

To verify a proof without holding a seat, use `quartermaster_seat.verify_proof.verify`.
"""

from ._errors import SeatError, SeatLost
from ._seat import Seat

__all__ = ["Seat", "SeatError", "SeatLost"]
