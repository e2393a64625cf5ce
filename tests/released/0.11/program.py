"""A program that uses what version 0.11 added to the Python library. It must keep working with every later one.

The argument is a seat type with one seat. The environment names the nodes, the CA and the token. When the program prints
"waiting for an operator", an operator must release its seat.
"""

import os
import signal
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from quartermaster_seat import Seat, SeatLost

SEAT_TYPE = sys.argv[1]


def error_of(function):
    try:
        function()
    except BaseException as error:
        return error
    raise AssertionError(f"{function} has succeeded")


def check_only_within_block():
    seat = Seat(SEAT_TYPE)
    assert isinstance(error_of(seat.check), RuntimeError)
    with seat:
        assert seat.check() is None
    assert isinstance(error_of(seat.check), RuntimeError)


def read_powershell_token():
    token = Path(os.environ["QUARTERMASTER_TOKEN_FILE"]).read_text(encoding="utf-8").strip()
    for encoding in ("utf-16-le", "utf-16-be"):
        Path("powershell.token").write_bytes(f"\ufeff{token}\r\n".encode(encoding))
        with Seat(SEAT_TYPE, token_file="powershell.token") as seat:
            seat.check()


def terminate():
    """Leaves the block as the release's example does. The next step needs the seat that this returns."""

    def hold():
        with Seat(SEAT_TYPE):
            signal.raise_signal(signal.SIGTERM)

    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    assert error_of(hold).code == 143


def compute(seat):
    while True:
        seat.check()
        time.sleep(0.1)


def lose():
    errors = []

    def hold():
        with Seat(SEAT_TYPE) as seat, ThreadPoolExecutor() as pool:
            workers = [pool.submit(compute, seat) for _ in range(2)]
            print("waiting for an operator", flush=True)
            errors.extend(worker.exception() for worker in workers)

    # Every thread that checks learns of the loss, and so does the end of the block.
    errors.append(error_of(hold))
    assert [(type(error), error.code) for error in errors] == [(SeatLost, "released")] * 3, errors


def main():
    check_only_within_block()
    read_powershell_token()
    terminate()
    lose()
    print("result: done")


if __name__ == "__main__":
    main()
