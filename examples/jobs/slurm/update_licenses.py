#!/usr/bin/env python3
"""Tells Slurm how many seats of each type its jobs can get, through the remote license TYPE@quartermaster.

The cluster's address and a token are taken from the QUARTERMASTER_ variables. See "Under Slurm" in docs/guides/schedulers.md.
"""

import argparse
import json
import subprocess
import sys
from typing import Any, NamedTuple

SERVER = "quartermaster"
MAX_COMMAND_SECONDS = 30
# The exit codes of `quartermaster` which show that a job would get no seat either.
UNREACHABLE = 3
UNHEALTHY = 5
NOT_FOUND = 7


class Failure(Exception):
    def __init__(self, message: str, exit_code: int = 1) -> None:
        super().__init__(message)
        self.exit_code = exit_code


class License(NamedTuple):
    """A remote license as Slurm's controller sees it.

    A job starts if its request + used + deficit <= total. Slurm sets the deficit to lastconsumed - used when the license
    is updated, and keeps it until the next update. `lastconsumed` must therefore include Slurm's own jobs.
    """

    name: str
    total: int
    used: int
    deficit: int


def run(*command: str) -> str:
    try:
        result = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=MAX_COMMAND_SECONDS)
    except (OSError, subprocess.TimeoutExpired) as error:
        raise Failure(f"cannot run {command[0]}: {error}") from error

    if result.returncode != 0:
        raise Failure(f"{command[0]} failed: {(result.stderr or result.stdout).strip()}", result.returncode)
    return result.stdout


def read_license(seat_type: str) -> License:
    # Slurm's database stores names in lowercase.
    name = seat_type.lower()
    for line in run("scontrol", "--oneliner", "show", "licenses").splitlines():
        fields = dict(word.split("=", 1) for word in line.split() if "=" in word)
        if fields.get("LicenseName") != f"{name}@{SERVER}":
            continue
        if "LastDeficit" not in fields:
            raise Failure("Slurm 23.02 or newer is required")
        return License(name, int(fields["Total"]), int(fields["Used"]), int(fields["LastDeficit"]))

    raise Failure(f"license {name}@{SERVER} not found; create it with `sacctmgr add resource`")


def write_license(current: License, total: int, consumed: int) -> None:
    # Every update adds a row to Slurm's table of transactions.
    if total == current.total and max(consumed - current.used, 0) == current.deficit:
        return

    where = ["where", f"name={current.name}", f"server={SERVER}"]
    run("sacctmgr", "--immediate", "modify", "resource", *where, "set", f"count={total}", f"lastconsumed={consumed}")


def keep_jobs_pending(seat_type: str) -> None:
    current = read_license(seat_type)
    # If only the total were consumed, each job that ends would let another one start.
    write_license(current, current.total, current.total + current.used)


def available_seats(seats: dict[str, Any], reservations: list[str]) -> int:
    """Returns the number of seats that new jobs would get at once. It is negative if jobs must end first to cover a shortage."""
    ours: int = sum(max(entry["seats"] - entry["used"], 0) for entry in seats["reservations"] if entry["for"] in reservations)
    if seats["available"]:
        return int(seats["available"]) + ours

    # The field `available` stops at 0, which hides the size of a shortage.
    free: int = seats["count"] - seats["used"]
    if binding := seats.get("binding"):
        free -= binding["outside"] + binding["spare"] + binding.get("withheld", 0)

    available: int = min(free - seats["kept"], 0) + ours
    if seats["waiting"]:
        # A new job passes waiting clients only to take seats that are reserved for it.
        available = min(available, 0) - seats["waiting"]

    return max(available, min(ours, free)) if ours else available


def update(seat_type: str, reservations: list[str]) -> None:
    try:
        seats = json.loads(run("quartermaster", "seat", "show", seat_type, "-o", "json"))
    except Failure as failure:
        # Any other failure, such as this program's expired token, says nothing about the seats.
        if failure.exit_code not in (UNREACHABLE, UNHEALTHY, NOT_FOUND):
            raise
        keep_jobs_pending(seat_type)
        raise Failure(f"jobs stay pending, because {failure}") from failure

    if "binding" in seats and seats["binding"]["stale"]:
        keep_jobs_pending(seat_type)
        raise Failure("jobs stay pending, because the license server has no recent reading")

    current = read_license(seat_type)
    # Slurm rejects a job that asks for more than the total, so seats that are missing for a while count as consumed.
    total = max(current.total, seats["count"])
    write_license(current, total, total - available_seats(seats, reservations))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("types", nargs="+", metavar="TYPE", help="a bound or licensed seat type")
    parser.add_argument(
        "--reservation",
        action="append",
        default=[],
        metavar="FOR",
        help="a reservation that all of Slurm's jobs can use, such as group:hpc; can be repeated",
    )
    arguments = parser.parse_args()

    exit_code = 0
    for seat_type in arguments.types:
        try:
            update(seat_type, arguments.reservation)
        except Failure as failure:
            print(f"{seat_type}: {failure}", file=sys.stderr)
            exit_code = 1
    return exit_code


if __name__ == "__main__":
    sys.exit(main())
