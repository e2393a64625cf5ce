"""Holds a seat, and prints what happens. The first argument has the options of `Seat` as JSON.

The second names a file in which the test leaves commands. This runs on every Python that the library supports.
"""

import json
import logging
import os
import signal
import sys
import time
from datetime import date
from pathlib import Path

from quartermaster_seat import Seat, SeatError


def report(text: str) -> None:
    os.write(1, f"{text}\n".encode())


def shift_wall_clock(seconds: float) -> None:
    real = time.time
    time.time = lambda: real() + seconds


def obey(seat: Seat, mailbox: Path) -> None:
    while True:
        while not mailbox.exists():
            time.sleep(0.2)
        command, _, argument = mailbox.read_text(encoding="utf-8").partition(" ")
        mailbox.unlink()

        if command == "leave":
            return
        if command == "raise":
            raise KeyError
        if command == "shift":
            shift_wall_clock(float(argument))
        if command == "borrow":
            report(f"borrowed for {round((seat.borrow(float(argument)).timestamp() - time.time()) / 3600)} hours")
        if command == "fork":
            if os.fork() == 0:
                sys.exit()
            report(f"child exited with {os.wait()[1]}")


def main() -> None:
    logging.basicConfig(level=logging.INFO, format="%(levelname)s %(name)s: %(message)s")
    options = json.loads(sys.argv[1])
    if "released" in options:
        options["released"] = date.fromisoformat(options["released"])

    # A shell starts background jobs with this signal ignored.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    handlers = [*map(signal.getsignal, signal.Signals)]
    try:
        with Seat(**options, on_lost=lambda error: report(f"on_lost {error.code}")) as seat:
            assert handlers == [*map(signal.getsignal, signal.Signals)]
            os.chdir("/")
            report(f"entered {seat.owner} {sorted(seat.features)} {seat.expires}")
            obey(seat, Path(sys.argv[2]))
        report("result: left")
    except SeatError as error:
        report(f"{error}\nresult: {'lost ' if type(error).__name__ == 'SeatLost' else ''}{error.code}")
    except (KeyboardInterrupt, KeyError, ValueError) as error:
        report(f"result: {type(error).__name__}")


if __name__ == "__main__":
    main()
