import signal
import sys
from datetime import date

from quartermaster_seat import Seat, SeatError

KEY = "-----BEGIN PUBLIC KEY-----\nMCowBQYDK2VwAyEAfbjh64NZhYM27koVa6W36sQUKBY9U+SgUfkPrFoT2zY=\n-----END PUBLIC KEY-----"
# SIGTERM leaves the block, which returns the seat. A second one must not interrupt that.
signal.signal(signal.SIGTERM, lambda *_: (signal.signal(signal.SIGTERM, signal.SIG_IGN), sys.exit(143)))
try:
    with Seat("solver", issuers=[KEY], released=date(2027, 3, 1)) as seat:
        for model in sys.argv[1:]:
            seat.check()  # lets a due renewal finish, and raises SeatLost if the seat is lost
            sum(range(10_000_000))  # stands in for one step of your work
            print(f"solved {model} for {seat.owner} on the {'GPU' if 'gpu' in seat.features else 'CPU'}")
except SeatError as error:
    sys.exit(f"error: {error}")
