"""A program that uses the public interface of version 0.15's Python library. It must keep working.

The arguments are a seat type and the file with its issuer's public key. The license has one seat, which may be borrowed, the
owner Acme and the feature gpu. It expires on 2099-12-31, and covers the releases of 2027. The environment names the nodes, the
CA and the token. Whenever the program prints "waiting for an operator", an operator must release its seat.
"""

import logging
import os
import pickle
import signal
import socket
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import date, datetime, timedelta, timezone
from pathlib import Path

from quartermaster_seat import Seat, SeatError, SeatLost
from quartermaster_seat.verify_proof import verify

SEAT_TYPE = sys.argv[1]
KEY = Path(sys.argv[2]).read_text(encoding="utf-8")
RELEASED = date(2027, 3, 1)
LAST_SECOND = datetime(2099, 12, 31, 23, 59, 59, tzinfo=timezone.utc)
HOUR = 3600


def error_of(**options):
    try:
        with Seat(SEAT_TYPE, **options):
            pass
    except SeatError as error:
        return error
    raise AssertionError(f"took a seat with {options}")


def raised_by(function):
    try:
        function()
    except BaseException as error:
        return error
    raise AssertionError(f"{function} has succeeded")


def hold(**options):
    with Seat(seat_type=SEAT_TYPE, **options) as seat:
        return seat.owner


class QueueWatcher(logging.Handler):
    def __init__(self):
        super().__init__()
        self.has_message = threading.Event()

    def emit(self, record):
        self.has_message.set()


def queue(pool):
    with Seat(SEAT_TYPE) as seat:
        assert (seat.features, seat.owner, seat.expires) == (frozenset(), None, None)
        refusal = error_of()
        assert refusal.code == "no_seat_left" and str(refusal) and not isinstance(refusal, SeatLost)
        assert pickle.loads(pickle.dumps(refusal)).code == "no_seat_left"
        assert error_of(wait=0.5).code == "timed_out"

        # The library logs the position of a program that has joined the queue.
        watcher = QueueWatcher()
        logger = logging.getLogger("quartermaster_seat")
        logger.setLevel(logging.INFO)
        logger.addHandler(watcher)
        waiting = pool.submit(hold, wait=HOUR, issuers=[KEY], released=RELEASED)
        watcher.has_message.wait()
        assert not waiting.done()
    assert waiting.result() == "Acme"


def check_only_within_block():
    seat = Seat(SEAT_TYPE)
    assert isinstance(raised_by(seat.check), RuntimeError)
    with seat:
        assert seat.check() is None
    assert isinstance(raised_by(seat.check), RuntimeError)


def read_powershell_token():
    token = Path(os.environ["QUARTERMASTER_TOKEN_FILE"]).read_text(encoding="utf-8").strip()
    for encoding in ("utf-16-le", "utf-16-be"):
        Path("powershell.token").write_bytes(f"\ufeff{token}\r\n".encode(encoding))
        with Seat(SEAT_TYPE, token_file="powershell.token") as seat:
            seat.check()


def terminate():
    """Leaves the block as the release's example does. The next step needs the seat that this returns."""

    def block():
        with Seat(SEAT_TYPE):
            signal.raise_signal(signal.SIGTERM)

    signal.signal(signal.SIGTERM, lambda *_: (signal.signal(signal.SIGTERM, signal.SIG_IGN), sys.exit(143)))
    assert raised_by(block).code == 143


def compute(seat):
    while True:
        seat.check()
        time.sleep(0.1)


def lose_while_computing():
    errors = []

    def block():
        with Seat(SEAT_TYPE) as seat, ThreadPoolExecutor() as pool:
            workers = [pool.submit(compute, seat) for _ in range(2)]
            print("computing, and waiting for an operator", flush=True)
            errors.extend(worker.exception() for worker in workers)

    # Every thread that checks learns of the loss, and so does the end of the block.
    errors.append(raised_by(block))
    assert [(type(error), error.code) for error in errors] == [(SeatLost, "released")] * 3, errors


def licensed(connection):
    seat = Seat(SEAT_TYPE, issuers=(KEY.encode(),), released=RELEASED, **connection)
    for _ in range(2):
        with seat as entered:
            assert entered is seat
            assert (seat.features, seat.owner, seat.expires) == (frozenset({"gpu"}), "Acme", LAST_SECOND)

    # An exception passes through the block, and returns the seat.
    try:
        with seat:
            raise KeyError
    except KeyError:
        pass

    as_list = {**connection, "addresses": connection["addresses"].split(","), "ca": Path(connection["ca"])}
    assert error_of(issuers=[KEY], released=date(2028, 3, 1), **as_list).code == "newer_release"
    assert error_of(**{**connection, "token_file": "missing"}).code == "configuration"

    for options in ({"issuers": [KEY]}, {"saved": "seat.proof"}, {"wait": -1}):
        try:
            Seat(SEAT_TYPE, **options, **connection)
        except ValueError:
            continue
        raise AssertionError(f"accepted {options}")


def lose(connection):
    losses = []
    lost = threading.Event()

    def on_lost(error):
        losses.append((error, threading.current_thread()))
        lost.set()

    try:
        with Seat(SEAT_TYPE, on_lost=on_lost, **connection):
            print("idle, and waiting for an operator", flush=True)
            lost.wait()
    except SeatLost as error:
        assert isinstance(error, SeatError) and error.code == "released"
    else:
        raise AssertionError("the block has ended without SeatLost")

    [(error, thread)] = losses
    assert isinstance(error, SeatLost) and error.code == "released" and thread is not threading.current_thread()


def borrow(connection, offline):
    saved = Path("laptop.proof")
    options = {"issuers": [KEY], "released": RELEASED, "client": "laptop", "saved": saved}
    with Seat(SEAT_TYPE, **options, **connection) as seat:
        assert hold(client="laptop", **connection) is None, "a second window shares the only seat"
        until = seat.borrow(48 * HOUR)
    assert timedelta(hours=47) < until - datetime.now(timezone.utc) < timedelta(hours=49)

    with Seat(SEAT_TYPE, **{**options, "saved": str(saved)}, **offline) as seat:
        assert (seat.features, seat.owner) == ({"gpu"}, "Acme")

    expected = {"issuers": [KEY.encode()], "released": RELEASED, "seat_type": SEAT_TYPE, "client": "laptop", "nonce": None}
    result = verify(saved.read_bytes(), **expected)
    terms = [result[name] for name in ("verdict", "owner", "features", "expires")]
    assert terms == ["valid", "Acme", ["gpu"], "2099-12-31T23:59:59Z"], result
    assert result["seat"] > 0 and 0 < result["next_proof_in_ms"] < result["valid_for_ms"] <= 48 * HOUR * 1000, result

    too_late = int(until.timestamp() + HOUR) * 1000
    assert verify(saved.read_text(encoding="utf-8"), **expected, renewal=True, now_ms=too_late) == {"verdict": "seat_ended"}
    assert verify(saved.read_bytes(), **{**expected, "client": "desk"}) == {"verdict": "other_holder"}
    assert verify("{}", **expected) == {"verdict": "malformed"}


def main():
    variables = {"addresses": "QUARTERMASTER_ADDR", "ca": "QUARTERMASTER_CA", "token_file": "QUARTERMASTER_TOKEN_FILE"}
    connection = {option: os.environ[name] for option, name in variables.items()}

    with socket.socket() as closed, ThreadPoolExecutor() as pool:
        # This port refuses connections, because the socket does not listen.
        closed.bind(("127.0.0.1", 0))
        offline = {**connection, "addresses": f"https://127.0.0.1:{closed.getsockname()[1]}"}

        queue(pool)
        check_only_within_block()
        read_powershell_token()
        terminate()
        lose_while_computing()
        # From here on, only the arguments say where the cluster is.
        for name in variables.values():
            del os.environ[name]

        # The library retries for a while, so this runs beside the other steps.
        unreachable = pool.submit(error_of, **offline)
        licensed(connection)
        lose(connection)
        borrow(connection, offline)
        assert unreachable.result().code == "unavailable"
    print("result: done")


if __name__ == "__main__":
    main()
