"""Starts the *guard*, and tells it about the program's seats.

The guard is a process that renews the seats while the program holds the interpreter lock, and returns them if the program
dies. Its own code is in `_guard_process`. A program must work without it, so every failure here is ignored.
"""

from __future__ import annotations

import atexit
import json
import os
import re
import socket
import subprocess
import sys
from contextlib import suppress
from pathlib import Path
from threading import Lock

from ._errors import log
from ._session import Session

PACKAGE = Path(__file__).absolute().parent
# The guard must outlive a signal to the program's whole group. It stays in the program's session, or an outer `seat run`
# would take it for a daemon.
STARTER = """\
import importlib, os, signal, sys
signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())
os.setpgid(0, 0)
sys.path.append(sys.argv[1])
importlib.import_module(sys.argv[2] + "._guard_process").main(int(sys.argv[3]))
"""
PR_GET_CHILD_SUBREAPER = 37


def is_real_interpreter() -> bool:
    """Ask the kernel what runs, because `sys.executable` of an embedded or frozen Python can be any application."""
    return bool(re.fullmatch(r"python[\d.]*t?", Path("/proc/self/exe").readlink().name)) and not hasattr(sys, "frozen")


def adopts_orphans() -> bool:
    """Return True if the guard would become this process's child after all."""
    import ctypes  # Some builds of Python lack this module.

    is_subreaper = ctypes.c_int()
    has_failed = ctypes.CDLL(None).prctl(PR_GET_CHILD_SUBREAPER, ctypes.byref(is_subreaper), 0, 0, 0)
    return bool(has_failed or is_subreaper.value or os.getpid() == 1)


def start() -> socket.socket | None:
    """Start a guard if that is safe, wait until it has seen this program, and return the connection to it."""
    if sys.platform != "linux" or not is_real_interpreter() or adopts_orphans():
        return None

    ours, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
    atexit.register(ours.close)
    interpreter = Path("/proc/self/exe")
    command = [str(interpreter.readlink()), "-ISBc", STARTER, str(PACKAGE.parent), PACKAGE.name, str(os.getpid())]

    with theirs:
        nowhere = subprocess.DEVNULL
        subprocess.run(command, executable=interpreter, stdin=theirs.fileno(), stdout=nowhere, stderr=nowhere, cwd="/")
    return ours


class Guard:
    """The program's side of its one guard, which is started for the first seat."""

    def __init__(self) -> None:
        self.lock = Lock()
        self.is_started = False
        self.connection: socket.socket | None = None

    def leave_to_parent(self) -> None:
        """Forget the guard after a fork. A child that takes seats gets its own."""
        if self.connection:
            self.connection.close()
        self.lock = Lock()
        self.is_started = False
        self.connection = None

    def watch(self, key: int, session: Session | None, is_shared: bool) -> None:
        """Say that a seat has just been taken or renewed. Without a session, the guard forgets the seat with this key."""
        if session is None or session.is_borrowed:
            self.send({"key": key})
            return

        with self.lock:
            if not self.is_started:
                self.is_started = True
                try:
                    self.connection = start()
                except (ImportError, OSError, RuntimeError) as error:
                    log.debug("cannot start the guard: %s", error)

        nodes = session.nodes
        settings = [nodes.addresses, nodes.ca, nodes.token_file, nodes.server_name]
        self.send({"key": key, "nodes": settings, "session": session.fields, "is_shared": is_shared})

    def send(self, message: object) -> None:
        if connection := self.connection:
            with suppress(OSError):
                connection.send(json.dumps(message, default=str).encode(), socket.MSG_DONTWAIT | socket.MSG_NOSIGNAL)


GUARD = Guard()
if sys.platform == "linux":
    os.register_at_fork(after_in_child=GUARD.leave_to_parent)
