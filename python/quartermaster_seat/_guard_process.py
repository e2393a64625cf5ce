"""The guard, which `_guard` starts.

The program sends a message after each renewal. If half of a lease passes without one while the program runs, the guard
renews the seat. When the program dies, the guard waits for the descendants that it has seen, because a solver among them
may still compute. It then returns the seats.
"""

from __future__ import annotations

import json
import os
import select
import socket
import time
from contextlib import suppress
from pathlib import Path
from threading import Event, Thread
from typing import Any, NamedTuple

from ._clock import TICK_SECONDS, Stopwatch
from ._errors import SeatError
from ._nodes import Nodes
from ._session import Session

MAX_MESSAGE_BYTES = 1 << 20
MAX_RETRY_PAUSE_SECONDS = 10.0
# A program closes its connection just before it exits, and whoever waits for its processes should not have to wait long.
EXIT_POLL_SECONDS = 0.1


class Process(NamedTuple):
    pid: int
    # This tells it apart from a later process with the same id.
    started: bytes

    @staticmethod
    def find(pid: int) -> Process | None:
        fields = read_stat(pid)
        return Process(pid, fields[19]) if fields else None

    def is_alive(self) -> bool:
        return Process.find(self.pid) == self

    def is_running(self) -> bool:
        fields = read_stat(self.pid)
        return bool(fields) and fields[19] == self.started and fields[0] not in b"Tt"

    def children(self) -> set[Process]:
        pids: list[bytes] = []
        with suppress(OSError):
            # A child is listed under the thread that has started it.
            for thread in Path(f"/proc/{self.pid}/task").iterdir():
                with suppress(OSError):
                    pids += (thread / "children").read_bytes().split()
        return {child for pid in pids if (child := Process.find(int(pid)))}


def read_stat(pid: int) -> list[bytes]:
    """Return the fields of a process from its state on, or none if it has ended."""
    try:
        fields = Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()
    except OSError:
        return []
    # A process whose first thread has ended is shown as a zombie, although its other threads may compute.
    return [] if not fields or (fields[0] == b"Z" and fields[17] == b"1") else fields


def with_descendants(processes: set[Process]) -> set[Process]:
    """Return those of these processes that are alive, and their descendants other than the guard."""
    found: set[Process] = set()
    generation = {process for process in processes if process.is_alive()}
    while generation:
        found |= generation
        generation = {child for process in generation for child in process.children() if child.pid != os.getpid()} - found
    return found


class GuardedSeat:
    def __init__(self, message: Any) -> None:
        addresses, ca, token_file, server_name = message["nodes"]
        nodes = Nodes(addresses, ca and Path(ca), token_file and Path(token_file), server_name)
        self.session: Session | None = Session(nodes, Stopwatch(), message["session"])
        self.is_shared = bool(message["is_shared"])
        self.last_attempt = Stopwatch()

    def renew_if_due(self, program: Process) -> None:
        session = self.session
        if not session or session.age.elapsed() < session.lease / 2:
            return
        if self.last_attempt.elapsed() < min(session.lease / 10, MAX_RETRY_PAUSE_SECONDS) or not program.is_running():
            return

        try:
            self.session = session.beat()
        except SeatError as error:
            self.session = None if error.code == "released" else session
        self.last_attempt = Stopwatch()


def main(pid: int) -> None:
    program = Process.find(pid)
    if not program:
        return
    family = with_descendants({program})

    # The program waits for this process, so it cannot begin its work and crash before the guard has seen it. The fork keeps
    # the guard from being the program's child, which `os.wait` would wait for.
    if os.fork():
        os._exit(0)

    seats: dict[int, GuardedSeat] = {}
    disconnected = Event()

    # Requests have their own thread, so that an outage does not keep the guard from seeing new descendants.
    def renew() -> None:
        while not disconnected.wait(TICK_SECONDS):
            for seat in list(seats.values()):
                seat.renew_if_due(program)

    Thread(target=renew, daemon=True).start()

    # The program's children may hold the connection open, so its end does not show that the program has died.
    connection = socket.socket(fileno=0)
    while program in (family := with_descendants(family)):
        if disconnected.is_set():
            time.sleep(EXIT_POLL_SECONDS)
        elif not receive(connection, seats, TICK_SECONDS):
            disconnected.set()
    disconnected.set()
    receive(connection, seats, 0)

    # Other processes may still use a shared seat. Without the kernel's lists of children, so may unknown descendants.
    sessions = [seat.session for seat in seats.values() if seat.session and not seat.is_shared]
    if not Path("/proc/thread-self/children").exists():
        return
    while family := with_descendants(family):
        if all(session.age.elapsed() >= session.lease for session in sessions):
            return
        time.sleep(TICK_SECONDS)
    for session in sessions:
        session.give_back()


def receive(connection: socket.socket, seats: dict[int, GuardedSeat], timeout: float) -> bool:
    """Wait for a message, and apply all that have arrived. Return False if the program has closed the connection."""
    while select.select([connection], [], [], timeout)[0]:
        data = connection.recv(MAX_MESSAGE_BYTES)
        if not data:
            return False

        message = json.loads(data)
        if "session" in message:
            seats[message["key"]] = GuardedSeat(message)
        else:
            seats.pop(message["key"], None)
        timeout = 0
    return True
