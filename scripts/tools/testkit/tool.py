"""Error handling and cleanup for a tool's entry point."""

import contextlib
import os
import signal
import sys
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path

from testkit.checks import SKIP_VARIABLES, Problem, say
from testkit.process import SCRIPT_VARIABLES, environment, tail

MAX_LOGS_SHOWN = 8


def exit_on_signal(number: int, _: object) -> None:
    """Unwinds the stack, which stops the processes that the tool has started."""
    # `timeout` signals both the process and its group, and the second signal must not interrupt the cleanup.
    signal.signal(number, lambda *_: None)
    sys.exit(128 + number)


def run_main(main: Callable[[], object]) -> None:
    """Calls `main`, and reports a `Problem` without a stack trace."""
    signal.signal(signal.SIGTERM, exit_on_signal)
    try:
        main()
    except Problem as problem:
        sys.exit(f"error: {problem}")
    except KeyboardInterrupt:
        sys.exit(128 + signal.SIGINT)


def clean_own_environment() -> None:
    """Replaces this process's environment. Tools that use scripts/py need this, because it passes the environment on."""
    kept = {name: os.environ[name] for name in (*SCRIPT_VARIABLES, *SKIP_VARIABLES) if name in os.environ}
    clean = environment(env=kept)
    os.environ.clear()
    os.environ.update(clean)


@contextlib.contextmanager
def temp_dir() -> Iterator[Path]:
    """Provides a temporary directory. After a failure, it prints the end of the newest logs before removing them."""
    with tempfile.TemporaryDirectory(prefix="qm-") as name:
        folder = Path(name)
        try:
            yield folder
        except Exception:
            for log in sorted(folder.glob("*.log"), key=lambda log: log.stat().st_mtime)[-MAX_LOGS_SHOWN:]:
                say(f"{log.name}:\n{tail(log, 5)}")
            raise
