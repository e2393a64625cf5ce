"""Holds a seat, and prints what happens. The first argument has the options of `Seat` as JSON.

With the extra option `checks`, the program calls `check` instead of passing `on_lost`, and with `adopts`, it is a subreaper.
With `has_worker`, it starts a process before it takes the seat, and with `crashes`, it dies as soon as it has the seat.

The second argument names a file in which the test leaves commands. This runs on every Python that the library supports.
"""

import ctypes
import json
import logging
import os
import signal
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import date
from pathlib import Path

from quartermaster_seat import Seat, SeatError

START_DIRECTORY = Path.cwd()
PR_SET_CHILD_SUBREAPER = 36


def report(text: str) -> None:
    os.write(1, f"{text}\n".encode())


def shift_wall_clock(seconds: float) -> None:
    real = time.time
    time.time = lambda: real() + seconds


def compute(seat: Seat, threads: int, steps: int, seconds: float) -> None:
    def work(_: int) -> None:
        for _ in range(steps):
            # Unlike `CDLL`, this holds the interpreter lock during the call, as a solver's extension does.
            ctypes.PyDLL(None).usleep(int(seconds * 1e6))
            seat.check()

    with ThreadPoolExecutor(threads) as pool:
        list(pool.map(work, range(threads)))
    report("computed")


def spawn() -> None:
    report(f"spawned {subprocess.Popen(['sleep', '600']).pid}")


def error_of_check(seat: Seat) -> str:
    try:
        seat.check()
    except (RuntimeError, SeatError) as error:
        return type(error).__name__
    return "none"


def obey(seat: Seat, mailbox: Path, checks: bool) -> None:
    while True:
        while not mailbox.exists():
            if checks:
                seat.check()
            time.sleep(0.2)
        command, _, argument = mailbox.read_text(encoding="utf-8").partition(" ")
        mailbox.unlink()

        if command == "leave":
            return
        if command == "raise":
            raise KeyError
        if command == "shift":
            shift_wall_clock(float(argument))
        if command == "compute":
            threads, steps, seconds = argument.split()
            compute(seat, int(threads), int(steps), float(seconds))
        if command == "borrow":
            report(f"borrowed for {round((seat.borrow(float(argument)).timestamp() - time.time()) / 3600)} hours")
        if command == "nest":
            # The paths in the environment are relative to the directory in which the program started.
            os.chdir(START_DIRECTORY)
            with Seat(argument, wait=3600):
                report("nested")
        if command == "hold":
            os.chdir(START_DIRECTORY)
            Seat(argument).__enter__()
            report("holding")
        if command == "spawn":
            spawn()
        if command == "fork":
            if os.fork() == 0:
                # The child has no thread that could renew the seat, so it must not wait for one.
                shift_wall_clock(3600)
                seat.check()
                sys.exit()
            report(f"child exited with {os.wait()[1]}")


def main() -> None:
    logging.basicConfig(level=logging.INFO, format="%(levelname)s %(name)s: %(message)s")
    options = json.loads(sys.argv[1])
    checks = options.pop("checks", False)
    crashes = options.pop("crashes", False)
    if options.pop("has_worker", False):
        spawn()
    if options.pop("adopts", False):
        ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    if "released" in options:
        options["released"] = date.fromisoformat(options["released"])

    def on_lost(error: SeatError) -> None:
        assert error_of_check(seat) == "SeatLost"
        report(f"on_lost {error.code}")

    # A shell starts background jobs with this signal ignored.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    handlers = [*map(signal.getsignal, signal.Signals)]
    try:
        seat = Seat(**options, on_lost=None if checks else on_lost)
        assert error_of_check(seat) == "RuntimeError"
        with seat:
            assert handlers == [*map(signal.getsignal, signal.Signals)]
            os.chdir("/")
            report(f"entered {seat.owner} {sorted(seat.features)} {seat.expires}")
            if crashes:
                os.kill(os.getpid(), signal.SIGKILL)
            obey(seat, Path(sys.argv[2]), checks)
        assert error_of_check(seat) == "RuntimeError"
        report("result: left")
    except SeatError as error:
        report(f"{error}\nresult: {'lost ' if type(error).__name__ == 'SeatLost' else ''}{error.code}")
    except (KeyboardInterrupt, KeyError, ValueError) as error:
        report(f"result: {type(error).__name__}")


if __name__ == "__main__":
    main()
