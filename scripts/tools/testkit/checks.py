"""Checking a condition, waiting for one, and skipping a check."""

import os
import sys
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING, TypeVar

from testkit.legacy import local

TIMEOUT_SECONDS = 60.0
SKIP_VARIABLES = ("CI", "QM_ALLOW_SKIP", "QM_SKIP_LOG")

T = TypeVar("T")

if TYPE_CHECKING:

    class Problem(Exception):
        """A failure that is reported without a stack trace."""
else:
    # Sharing the class with scripts/py lets one `except` clause catch the failures of both.
    Problem = local.Problem


def say(text: str) -> None:
    print(f"==> {text}", file=sys.stderr, flush=True)


def expect(condition: object, what: str, *, show: bool = False) -> None:
    """Fails unless the condition is true. `what` describes the expected state, and `show` also prints it on success."""
    if not condition:
        raise Problem(f"check failed: {what}")
    if show:
        say(what)


def expect_equal(actual: object, expected: object, what: str, *, show: bool = False) -> None:
    expect(actual == expected, f"{what}: expected {expected}, found {actual}")
    if show:
        say(f"{what}: {actual}")


@dataclass
class Pending:
    """The result of a condition that does not hold yet. `wait_until` reports the last `state` if it times out."""

    state: object


def wait_until(
    what: str,
    condition: Callable[[], T | Pending | None],
    seconds: float = TIMEOUT_SECONDS,
    *,
    interval: float | None = None,
    ignore: tuple[type[Exception], ...] = (),
) -> T:
    """Polls until the condition returns a true value other than `Pending`, and returns that value.

    The exceptions in `ignore` count as `Pending`. Without an `interval`, polling slows down as the wait gets longer.
    """
    started = time.monotonic()
    while True:
        try:
            result = condition()
        except ignore as error:
            result = Pending(error)
        if result and not isinstance(result, Pending):
            return result

        elapsed = time.monotonic() - started
        if elapsed > seconds:
            state = f": {result.state}" if isinstance(result, Pending) else ""
            raise Problem(f"timed out after {seconds:g} s waiting until {what}{state}")
        time.sleep(interval or min(0.02 + elapsed / 50, 1))


def skip(name: str, reason: str) -> None:
    """Records that a check cannot run on this machine. In CI, this fails unless QM_ALLOW_SKIP lists `name`."""
    if os.environ.get("CI") and name not in os.environ.get("QM_ALLOW_SKIP", "").split(","):
        raise Problem(f"{reason}; to skip this check in CI, add {name} to QM_ALLOW_SKIP")

    say(f"skipped {name}: {reason}")
    if log := os.environ.get("QM_SKIP_LOG"):
        with open(log, "a", encoding="utf-8") as file:
            file.write(f"{name}: {reason}\n")
