"""Running programs without the caller's settings, saved logins, proxies, locale and time zone."""

import contextlib
import functools
import os
import shlex
import subprocess
import tempfile
from collections.abc import Mapping
from pathlib import Path

from testkit import ROOT
from testkit.checks import TIMEOUT_SECONDS, Problem
from testkit.clock import Clock
from testkit.legacy import local

STOP_SECONDS = 20.0
INHERITED_VARIABLES = ("PATH", "TMPDIR", local.THREADS_VARIABLE)
# These share the prefix of the product's settings, but only the scripts read them.
SCRIPT_VARIABLES = ("QUARTERMASTER_BIN", "QUARTERMASTER_CACHE", "QUARTERMASTER_REVISION")

Variables = Mapping[str, object]


@functools.cache
def empty_home() -> "tempfile.TemporaryDirectory[str]":
    """Returns a directory that is removed when this process exits."""
    return tempfile.TemporaryDirectory(prefix="qm-home-")


def environment(clock: Clock | None = None, env: Variables | None = None) -> dict[str, str]:
    """Returns a clean environment, plus the clock and the variables in `env`."""
    variables = {name: os.environ[name] for name in INHERITED_VARIABLES if name in os.environ}
    variables |= {"HOME": empty_home().name, "LANG": "C.UTF-8", "TZ": "UTC"}
    if clock:
        variables |= clock.environment
    return variables | {name: str(value) for name, value in (env or {}).items()}


def host_environment() -> dict[str, str]:
    """Returns this process's environment without the product's settings."""
    return {
        name: value for name, value in os.environ.items() if name in SCRIPT_VARIABLES or not name.startswith("QUARTERMASTER_")
    }


def run(
    *command: object,
    check: bool = True,
    clock: Clock | None = None,
    env: Variables | None = None,
    cwd: Path | None = None,
    stdin: str = "",
    timeout: float | None = TIMEOUT_SECONDS,
    show: bool = False,
) -> subprocess.CompletedProcess[str]:
    """Runs a command in a clean environment. With `check`, it must succeed. With `show`, its output is not captured."""
    words = [str(word) for word in command]
    try:
        result = subprocess.run(
            words,
            env=environment(clock, env),
            cwd=cwd,
            input=stdin,
            timeout=timeout,
            capture_output=not show,
            encoding="utf-8",
            errors="replace",
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        raise Problem(f"cannot run {words[0]}: {error}") from error

    if check and result.returncode != 0:
        output = "" if show else result.stdout[-2000:] + result.stderr
        raise Problem(f"{shlex.join(words)} exited with {result.returncode}\n{output}".strip())
    return result


def system(*command: object, cwd: Path = ROOT, show: bool = False) -> str:
    """Runs a tool that needs this machine's configuration, such as apt, cargo or docker, and returns its output."""
    return run(*command, env=host_environment(), cwd=cwd, timeout=None, show=show).stdout or ""


def compile_library(source: Path, folder: Path) -> Path:
    """Compiles a C file into a library for LD_PRELOAD."""
    library = folder / f"{source.stem}.so"
    run("cc", "-shared", "-fPIC", "-O2", "-o", library, source, "-ldl")
    return library


class Daemon:
    """A background process with a clean environment. Its output is appended to `log`, and a `with` block stops it."""

    def __init__(
        self, *command: object, log: Path, clock: Clock | None = None, env: Variables | None = None, cwd: Path | None = None
    ) -> None:
        self.log = log
        with open(log, "ab") as output:
            self.process = subprocess.Popen(
                [*map(str, command)], env=environment(clock, env), cwd=cwd, stdin=subprocess.DEVNULL, stdout=output, stderr=output
            )

    def __enter__(self) -> "Daemon":
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def log_tail(self, lines: int = 5) -> str:
        return tail(self.log, lines)

    def expect_running(self) -> None:
        if self.process.poll() is not None:
            raise Problem(f"{self.log.stem} exited with {self.process.returncode}:\n{self.log_tail(15)}")

    def stop(self) -> int:
        """Terminates the process, kills it if that takes too long, and returns its exit code."""
        self.process.terminate()
        with contextlib.suppress(subprocess.TimeoutExpired):
            return self.process.wait(STOP_SECONDS)
        return self.kill()

    def kill(self) -> int:
        self.process.kill()
        return self.process.wait()


def peak_megabytes(pid: int) -> int:
    """Returns the most resident memory that a running process has had."""
    status = Path(f"/proc/{pid}/status").read_text(encoding="utf-8")
    return int(status.split("VmHWM:")[1].split()[0]) >> 10


def tail(file: Path, lines: int) -> str:
    return "\n".join(file.read_text(encoding="utf-8", errors="replace").splitlines()[-lines:])
