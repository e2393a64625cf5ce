import sys
from datetime import date
from threading import Event

from quartermaster_seat import Seat, SeatError

KEY = "-----BEGIN PUBLIC KEY-----\nMCowBQYDK2VwAyEAfbjh64NZhYM27koVa6W36sQUKBY9U+SgUfkPrFoT2zY=\n-----END PUBLIC KEY-----"
models = sys.argv[1:]
lost = Event()  # on_lost runs in another thread, so it only tells the loop to stop
try:
    with Seat("solver", issuers=[KEY], released=date(2027, 3, 1), on_lost=lambda error: lost.set()) as seat:
        while models and not lost.wait(1):  # this second stands in for one step of your work
            print(f"solved {models.pop(0)} for {seat.owner} on the {'GPU' if 'gpu' in seat.features else 'CPU'}")
except SeatError as error:
    sys.exit(f"error: {error}")
