"""Commands that cause each of the exit codes."""

import json
import os
import signal
import time
from pathlib import Path

from testkit.clock import Clock
from testkit.legacy import local
from testkit.process import Daemon, run
from testkit.web import Response, mock_server

CASES = [
    (0, "version"),
    (0, "pool list -o json {client}"),
    (0, "status {client}"),
    (0, "health readyz {client}"),
    (1, "serve --data-dir {home}/node"),
    (2, "pool list --colour red"),
    (2, "license sign --key {home}/nothing.pem --claims {home}/nothing.json"),
    (2, "serve --data-dir {home}/licenses"),
    (3, "pool list --addr {closed} --user admin --password-file {home}/admin.password --timeout 1s"),
    (4, "pool list --addr {api} --user admin --password-file {home}/licenses/enterprise.json"),
    (4, "pool create x --quota 1B --addr {api} --user idx1 --password-file {home}/admin.password"),
    (5, "pool list --addr {ailing} --user admin --password-file {home}/admin.password --timeout 1s"),
    (6, "pool create web --quota 1B {client}"),
    (6, "license add {home}/licenses/expired.license {client}"),
    (7, "pool show nothing {client}"),
    (7, "user delete nothing {client}"),
    (130, "journal tail --follow {client}"),
]
"""Each expected exit code, with a command that causes it."""
SIGNED_FILE_CASES = [
    (0, "license inspect {home}/licenses/enterprise.license --key {home}/issuer/first.pub"),
    (0, "backup verify {home}/signed/cluster.backup --ca {ca}"),
    (0, "report verify {home}/signed/report.tar --ca {ca} --checkpoint {home}/signed/position.txt"),
    (0, "journal verify --ca {ca} --checkpoint {home}/signed/position.txt {client}"),
    (0, "seat verify {home}/signed/borrow.proof --ca {ca}"),
    (6, "report verify {home}/signed/cluster.backup --ca {ca}"),
    (6, "backup verify {home}/signed/report.tar --ca {ca}"),
]
"""Further cases for signed files, which are checked with the files of every release since 0.2."""


NO_QUORUM = {"error": {"code": "unavailable", "message": "no quorum", "numbers": {}, "hint": "", "done": "no"}}


def interrupt(binary: Path, arguments: list[str], clock: Clock) -> int:
    """Interrupts a waiting command, and returns its exit code."""
    with Daemon(binary, *arguments, log=Path(os.devnull), clock=clock) as command:
        time.sleep(0.5)
        command.process.send_signal(signal.SIGINT)
        return command.process.wait(10)


def exit_codes(binary: Path, api: str, home: Path, clock: Clock, commands: list[str]) -> list[int]:
    """Fills in the placeholders of each command, runs it, and returns the exit codes."""
    [closed] = local.free_ports(1)
    places = {"api": api, "home": str(home), "ca": f"{home}/operator/ca.pem", "closed": f"http://127.0.0.1:{closed}"}
    places["client"] = f"--addr {api} --user admin --password-file {home}/admin.password"
    codes = []
    with mock_server(lambda _: Response(503, "application/json", json.dumps(NO_QUORUM))) as server:
        for command in commands:
            arguments = command.format(**places, ailing=server.url).split()
            if "--follow" in arguments:
                codes.append(interrupt(binary, arguments, clock))
            else:
                codes.append(run(binary, *arguments, clock=clock, check=False).returncode)
    return codes
