"""Crosses the shapes that a job can have with the events that can befall it, and checks which processes run afterwards.

Usage: scripts/tool checks.seat_jobs BINARY [NAME…]

A case is named `SYSTEM: SHAPE: EVENT`, and a NAME selects the cases that contain it. The systems called `portable` have
neither /proc nor subreapers, like macOS; see seat_jobs.c. The events called `reads` count a job's read calls beside
a crowd of unrelated processes. They run after the others, because the crowd would slow down the portable systems.
"""

import contextlib
import json
import os
import select
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from signal import SIGCONT, SIGHUP, SIGKILL, SIGSTOP, SIGTERM
from typing import Any

from testkit.checks import Pending, Problem, expect, expect_equal, wait_until
from testkit.cluster import Cluster, Member, start_cluster
from testkit.process import compile_library, environment, run
from testkit.tool import run_main, temp_dir

from checks.seat_differential import Gate, reset_signals, stat

TIMEOUT_SECONDS = 25.0
LEASE_MS = 6000
CONCURRENT_CASES = 24
TYPES_PER_LICENSE = 32
NO_SEAT = 75
UNRELATED_PROCESSES = 400

PROGRAMS = {
    # Runs until the test lets it finish.
    "main": "echo $$ >main.pid; read line <fifo",
    "idle": 'echo $$ >"$1.pid"; exec sleep 600',
    "wrapper": 'echo $$ >wrapper.pid; exec qm seat run "$@" 2>errors',
}


@dataclass(frozen=True)
class System:
    name: str
    is_portable: bool
    has_terminal: bool


@dataclass(frozen=True)
class Shape:
    """A job's script. Each process in `members` and `daemons` writes its id to a file of that name."""

    name: str
    script: str
    members: tuple[str, ...] = ("main",)
    daemons: tuple[str, ...] = ()
    # The members that become daemons when the program exits by itself.
    detaching: tuple[str, ...] = ()
    options: str = ""


@dataclass(frozen=True)
class Event:
    name: str
    happen: Callable[["Job"], None]
    needs_terminal: bool = False
    is_bound: bool = False
    prefix: str = ""
    options: str = ""
    lease_ms: int = LEASE_MS


@dataclass(frozen=True)
class Case:
    system: System
    shape: Shape
    event: Event

    def __str__(self) -> str:
        return f"{self.system.name}: {self.shape.name}: {self.event.name}"


class Process:
    """A process that cannot be confused with a later one that has the same id."""

    def __init__(self, pid: int) -> None:
        self.pid = pid
        self.handle = os.pidfd_open(pid)

    def state(self) -> str:
        with contextlib.suppress(OSError, IndexError):
            if not select.select([self.handle], [], [], 0)[0]:
                return "stopped" if stat(self.pid)[0] == "T" else "running"
        return "gone"

    def signal(self, number: int) -> None:
        with contextlib.suppress(ProcessLookupError):
            signal.pidfd_send_signal(self.handle, number)


class Job:
    """One run of a case, with its own directory, shell, connection to the node, and seat type of one seat."""

    def __init__(self, cluster: Cluster[Member], case: Case, seat_type: str) -> None:
        self.case = case
        self.shape = case.shape
        self.seat_type = seat_type
        self.node = cluster.members[0]
        self.processes: dict[str, Process] = {}

        self.folder = cluster.home / seat_type
        self.folder.mkdir()
        (self.folder / "job").write_text(f"echo $PPID >supervisor.pid\n{case.shape.script}\n")
        os.mkfifo(self.folder / "fifo")
        self.fifo = os.open(self.folder / "fifo", os.O_RDWR)
        self.network = Gate(self.node.api, b"")
        self.network.opened.set()

        variables = {
            "PATH": f"{cluster.home}/bin:{os.environ['PATH']}",
            "LD_PRELOAD": cluster.home / "seat_jobs.so" if case.system.is_portable else "",
            "QUARTERMASTER_ADDR": self.network.url,
            "QUARTERMASTER_DISCOVERY": "off",
            "QUARTERMASTER_TOKEN_FILE": cluster.token_file,
        }
        # Like tcsh, and unlike bash, dash leaves it to the kernel to hang up its stopped jobs.
        if case.system.has_terminal:
            self.keyboard, remote = os.openpty()
            shell = ["setsid", "--ctty", "dash", "-i"]
        else:
            remote, self.keyboard = os.pipe()
            shell = ["setsid", "dash"]
        output = remote if case.system.has_terminal else subprocess.DEVNULL
        self.shell = subprocess.Popen(
            shell, stdin=remote, stdout=output, stderr=output, cwd=self.folder, env=environment(env=variables)
        )
        os.close(remote)

    def start(self) -> None:
        own_group = "" if self.case.system.has_terminal else "setsid"
        wrapper = f"wrapper {self.seat_type} --wait 1h {self.shape.options} {self.case.event.options}"
        self.type(f"{own_group} {self.case.event.prefix} {wrapper} -- sh job; echo $? >status\n")
        for name in ("wrapper", "supervisor", *self.shape.members, *self.shape.daemons):
            self.processes[name] = Process(self.read_number(f"{name}.pid"))

        supervisor = self.processes["supervisor"].pid
        wait_until("the supervisor has its own group", lambda: os.getpgid(supervisor) == supervisor, TIMEOUT_SECONDS)
        if self.case.system.is_portable:
            self.wait_for_message("cannot adopt orphans")

    def close(self) -> None:
        for process in self.processes.values():
            process.signal(SIGKILL)
            os.close(process.handle)
        self.shell.kill()
        self.shell.wait()
        self.network.opened.set()
        self.hang_up()
        os.close(self.fifo)

    def type(self, text: str) -> None:
        os.write(self.keyboard, text.encode())

    def hang_up(self) -> None:
        if self.keyboard >= 0:
            os.close(self.keyboard)
        self.keyboard = -1

    def let_main_finish(self) -> None:
        os.write(self.fifo, b"\n")

    def call(self, method: str, path: str, body: object = None) -> Any:
        return self.node.connect().call(method, path, body)

    def seats(self) -> list[Any]:
        return list(self.call("GET", f"sessions?type={self.seat_type}")["items"])

    def read_number(self, file: str) -> int:
        def read_line() -> str | None:
            text = (self.folder / file).read_text()
            return text if text.endswith("\n") else None

        return int(wait_until(f"{file} is written", read_line, TIMEOUT_SECONDS, ignore=(FileNotFoundError,)))

    def messages(self) -> str:
        file = self.folder / "errors"
        return file.read_text() if file.exists() else ""

    def wait_for_message(self, text: str) -> None:
        wait_until(f"seat run says {text!r}", lambda: text in self.messages(), TIMEOUT_SECONDS)

    def wait_for_renewals(self) -> None:
        """Waits for two heartbeats. By then, the supervisor has also looked at the job's processes."""
        beats = set()

        def has_renewed() -> bool:
            seats = self.seats()
            expect(seats, "the job keeps its seat")
            beats.add(seats[0]["last_beat"])
            return len(beats) > 2

        wait_until("the seat is renewed", has_renewed, TIMEOUT_SECONDS, interval=0.3)

    def wait_until_seat_is_free(self) -> None:
        wait_until("the seat is free", lambda: not self.seats(), TIMEOUT_SECONDS, interval=0.3)

    def differences(self, members: str, detached: tuple[str, ...] = ()) -> dict[str, str]:
        """Returns the members that are not in the given state, and the daemons that are not running."""
        expected = dict.fromkeys(self.shape.members, members) | dict.fromkeys(self.shape.daemons + detached, "running")
        actual = {name: self.processes[name].state() for name in expected}
        return {name: state for name, state in actual.items() if state != expected[name]}

    def wait_until_members_are(self, state: str) -> None:
        wait_until(f"the job is {state}", lambda: not (wrong := self.differences(state)) or Pending(wrong), TIMEOUT_SECONDS)

    def expect_end(self, status: int | None = None, detached: tuple[str, ...] = ()) -> None:
        """Checks that the seat becomes free, that the whole job has ended by then, and that the daemons are spared."""
        self.wait_until_seat_is_free()
        expect_equal(self.differences("gone", detached), {}, "processes in the wrong state when the seat is free")

        wait_until("seat run has exited", lambda: self.processes["wrapper"].state() == "gone", TIMEOUT_SECONDS)
        expect_equal(self.differences("gone", detached), {}, "processes in the wrong state after seat run")
        if status is not None:
            expect_equal(self.read_number("status"), status, "exit code")


def expect_few_reads(job: Job, keep_state: Callable[[], object] = lambda: None) -> None:
    """Checks that no scan reads the unrelated processes. Each scan makes the witness echo a byte, which marks its end."""
    supervisor = job.processes["supervisor"].pid
    children = Path(f"/proc/{supervisor}/task/{supervisor}/children").read_text().split()
    witness = next(int(child) for child in children if Path(f"/proc/{child}/comm").read_text() == "cat\n")

    def count(pid: int, field: str) -> int:
        return int(dict(line.split(": ") for line in Path(f"/proc/{pid}/io").read_text().splitlines())[field])

    def wait_for_scans(scans: int) -> None:
        def has_scanned() -> bool:
            keep_state()
            return count(witness, "wchar") >= before + scans

        before = count(witness, "wchar")
        wait_until("the supervisor scans the job", has_scanned, TIMEOUT_SECONDS, interval=0.2)

    # A change of state may need the list of all processes once.
    wait_for_scans(2)
    reads, scans = count(supervisor, "syscr"), count(witness, "wchar")
    wait_for_scans(2)
    reads, scans = count(supervisor, "syscr") - reads, count(witness, "wchar") - scans
    expect(reads < scans * UNRELATED_PROCESSES / 2, f"{scans} scans read no unrelated process, but made {reads} reads")


def read_after_ctrl_z(job: Job) -> None:
    press_ctrl_z(job)
    expect_few_reads(job)


def read_after_sigstop(job: Job) -> None:
    os.killpg(job.processes["wrapper"].pid, SIGSTOP)
    job.wait_for_renewals()
    expect_few_reads(job)


def read_while_stopping(job: Job) -> None:
    job.let_main_finish()
    job.wait_for_message("outlived the program")
    expect_few_reads(job)


def read_while_paused(job: Job) -> None:
    rival = pause(job)
    expect_few_reads(job, lambda: job.call("POST", f"sessions/{rival}/beat", {}))


def exit_by_itself(job: Job) -> None:
    job.wait_for_renewals()
    expect_equal(job.differences("running"), {}, "processes that do not run")
    job.let_main_finish()
    job.expect_end(0, job.shape.detaching)

    if job.shape is SCRIPT:
        job.wait_for_message("outlived the program (sleep); use --linger forever")
    if (job.shape.daemons or job.shape.detaching) and not job.case.system.is_portable:
        job.wait_for_message("keep running without a seat (sleep)")


def release(job: Job) -> None:
    job.call("POST", f"sessions/{job.seats()[0]['seat']}/release", {})
    job.wait_until_members_are("gone")
    job.expect_end(NO_SEAT)


def end_lease(job: Job) -> None:
    job.network.opened.clear()
    job.wait_until_members_are("stopped")
    job.wait_until_seat_is_free()
    job.network.opened.set()
    job.wait_until_members_are("running")
    expect_equal([seat["state"] for seat in job.seats()], ["held"], "the job's seats")


def end_lease_and_stop(job: Job) -> None:
    job.network.opened.clear()
    job.wait_until_members_are("gone")
    job.network.opened.set()
    job.expect_end(NO_SEAT)


def end_bound_lease(job: Job) -> None:
    job.network.opened.clear()
    job.wait_until_seat_is_free()
    job.network.opened.set()
    job.wait_for_message("keeps running outside the queue")
    expect_equal(job.differences("running"), {}, "processes that do not run")

    job.let_main_finish()
    expect_equal(job.read_number("status"), 0, "exit code")


def pause(job: Job) -> int:
    """Freezes the supervisor past its lease, as a closed lid does, while a rival takes the seat. Returns the rival's id."""
    job.processes["supervisor"].signal(SIGSTOP)
    job.wait_until_seat_is_free()
    rival = job.call("POST", "sessions", {"type": job.seat_type})["seat"]
    job.processes["supervisor"].signal(SIGCONT)

    def is_paused() -> bool | Pending:
        job.call("POST", f"sessions/{rival}/beat", {})
        return not (wrong := job.differences("stopped")) or Pending(wrong)

    wait_until("the job is paused", is_paused, TIMEOUT_SECONDS, interval=0.3)
    return int(rival)


def suspend(job: Job) -> None:
    job.call("DELETE", f"sessions/{pause(job)}")
    job.wait_until_members_are("running")
    expect_equal([seat["state"] for seat in job.seats()], ["held"], "the job's seats")


def kill_wrapper(job: Job) -> None:
    job.processes["wrapper"].signal(SIGKILL)
    job.expect_end()


def kill_supervisor(job: Job) -> None:
    job.processes["supervisor"].signal(SIGKILL)
    job.expect_end(128 + SIGKILL)


def terminate_wrapper(job: Job) -> None:
    job.processes["wrapper"].signal(SIGTERM)
    job.expect_end(128 + SIGTERM)


def terminate_group(job: Job) -> None:
    job.wait_for_renewals()
    os.killpg(job.processes["wrapper"].pid, SIGTERM)
    job.expect_end(128 + SIGTERM)


def hang_up(job: Job) -> None:
    job.wait_for_renewals()
    job.hang_up()
    job.expect_end()


def hang_up_under_nohup(job: Job) -> None:
    os.killpg(job.processes["wrapper"].pid, SIGHUP)
    exit_by_itself(job)


def press_ctrl_z(job: Job) -> None:
    job.type("\x1a")
    wait_until("the program is stopped", lambda: job.processes["main"].state() == "stopped", TIMEOUT_SECONDS)
    job.wait_for_renewals()
    expect_equal(job.processes["main"].state(), "stopped", "the program after Ctrl-Z")


def press_ctrl_z_and_hang_up(job: Job) -> None:
    press_ctrl_z(job)
    job.hang_up()
    job.expect_end()


def press_ctrl_z_and_release(job: Job) -> None:
    press_ctrl_z(job)
    job.call("POST", f"sessions/{job.seats()[0]['seat']}/release", {})
    job.wait_until_members_are("gone")


LINUX = System("linux", is_portable=False, has_terminal=True)
SYSTEMS = (
    LINUX,
    System("portable in a terminal", is_portable=True, has_terminal=True),
    System("portable without a terminal", is_portable=True, has_terminal=False),
)

PLAIN = Shape("plain child", "exec main")
SCRIPT = Shape("script", "(trap '' TERM; idle child) & main; true", ("main", "child"), options="--linger 1s")
SESSION = Shape("child in its own session", "setsid idle rank & main", ("main", "rank"), (), ("rank",), "--linger 1s")
LAUNCHER = Shape("launcher", "nohup main >/dev/null &", options="--linger forever")
DAEMON = Shape("daemon with workers", "setsid -f sh -c 'idle worker & exec idle daemon'; main", daemons=("daemon", "worker"))
SHAPES = (PLAIN, SCRIPT, SESSION, LAUNCHER, DAEMON)

# The slowest events start first.
EVENTS = (
    Event("suspension", suspend),
    Event("exit", exit_by_itself),
    Event("Ctrl-Z and hang-up", press_ctrl_z_and_hang_up, needs_terminal=True),
    Event("hang-up", hang_up, needs_terminal=True),
    Event("lease ends", end_lease),
    Event("lease ends with --on-loss stop", end_lease_and_stop, options="--on-loss stop"),
    # A job that hears of a release only after its lease has run out takes it for an expiry, so this leaves more time.
    Event("release", release, lease_ms=2 * LEASE_MS),
    Event("killed wrapper", kill_wrapper),
)
# Variants of those events, which are only tried with the most difficult shape.
VARIANTS = (
    Event("bound lease ends", end_bound_lease, is_bound=True),
    Event("HUP under nohup", hang_up_under_nohup, prefix="nohup"),
    Event("Ctrl-Z and release", press_ctrl_z_and_release, needs_terminal=True, lease_ms=2 * LEASE_MS),
    Event("TERM to the group", terminate_group),
    Event("TERM to the wrapper", terminate_wrapper),
)
NO_TERMINAL = System("linux without a terminal", is_portable=False, has_terminal=False)
READ_CASES = (
    Case(LINUX, DAEMON, Event("reads while running", expect_few_reads)),
    Case(LINUX, SESSION, Event("reads after Ctrl-Z", read_after_ctrl_z)),
    Case(NO_TERMINAL, SESSION, Event("reads after SIGSTOP", read_after_sigstop)),
    Case(LINUX, SESSION, Event("reads while paused", read_while_paused)),
    Case(LINUX, SCRIPT, Event("reads while stopping", read_while_stopping, lease_ms=10 * LEASE_MS)),
)


def all_cases() -> Iterator[Case]:
    for system in SYSTEMS:
        cases = [Case(system, SESSION, event) for event in VARIANTS]
        cases += [Case(system, shape, event) for event in EVENTS for shape in SHAPES]
        yield from (case for case in cases if system.has_terminal or not case.event.needs_terminal)

    # Only a subreaper inherits the job from a dead supervisor.
    yield from (Case(LINUX, shape, Event("killed supervisor", kill_supervisor)) for shape in (SESSION, DAEMON))
    yield Case(LINUX, LAUNCHER, Event("TERM to the wrapper", terminate_wrapper))

    # Both files depend on options of the kernel.
    if Path("/proc/thread-self/children").exists() and Path("/proc/self/io").exists():
        yield from READ_CASES


def install_programs(folder: Path, binary: Path) -> None:
    compile_library(Path(__file__).with_suffix(".c"), folder)
    (folder / "bin").mkdir()
    (folder / "bin/qm").symlink_to(binary)
    for name, script in PROGRAMS.items():
        (folder / "bin" / name).write_text(f"#!/bin/sh\n{script}\n")
        (folder / "bin" / name).chmod(0o755)


def install_seat_types(cluster: Cluster[Member], cases: dict[str, Case]) -> None:
    bound = [name for name, case in cases.items() if case.event.is_bound]
    seats = [{"type": name, "count": 1} for name in cases if name not in bound]
    for first in range(0, len(seats), TYPES_PER_LICENSE):
        cluster.install_licenses({"label": f"seats {first}", "seats": seats[first : first + TYPES_PER_LICENSE]})

    for name in bound:
        cluster.command("seat", "bind", name, "--source", "eda", "--feature", name)
    status = json.dumps({"features": [{"name": name, "issued": 1, "used": 0} for name in bound]})
    config = cluster.home / "agent.toml"
    config.write_text(
        f"state_dir = '{cluster.home}/agent'\naddr = ['{cluster.members[0].api}']\ntoken_file = '{cluster.token_file}'\n"
        f"[[source]]\nname = 'eda'\nkind = 'command'\nprogram = '/bin/echo'\nargs = ['{status}']\ninterval_ms = 180000\n"
    )
    if bound:
        run(cluster.binary, "agent", "--config", config, "--once")

    api = cluster.members[0].connect()
    for name, case in cases.items():
        api.call("PATCH", f"seats/{name}", {"lease_ms": case.event.lease_ms})


def check(cluster: Cluster[Member], case: Case, seat_type: str) -> str | None:
    """Returns a description of the failure, if there is one."""
    with contextlib.closing(Job(cluster, case, seat_type)) as job:
        try:
            job.start()
            case.event.happen(job)
        except (Problem, OSError) as error:
            return f"{case}: {error}; messages: {job.messages()!r}"
    return None


def check_all(cluster: Cluster[Member], cases: dict[str, Case]) -> list[str]:
    with ThreadPoolExecutor(max_workers=CONCURRENT_CASES) as pool:
        return [text for text in pool.map(lambda name: check(cluster, cases[name], name), cases) if text]


@contextlib.contextmanager
def unrelated_processes() -> Iterator[None]:
    # They all end when the pipe is closed, even if this program is killed.
    reader, writer = os.pipe()
    crowd = [subprocess.Popen(["cat"], stdin=reader) for _ in range(UNRELATED_PROCESSES)]
    os.close(reader)
    try:
        yield
    finally:
        os.close(writer)
        for process in crowd:
            process.wait()


def main(binary: Path, names: list[str]) -> None:
    reset_signals()
    selected = [case for case in all_cases() if not names or any(name in str(case) for name in names)]
    cases = {f"case{number}": case for number, case in enumerate(selected)}

    with temp_dir() as folder, start_cluster(folder, 1, binary=binary) as cluster:
        install_programs(folder, binary)
        install_seat_types(cluster, cases)
        failures = check_all(cluster, {name: case for name, case in cases.items() if case not in READ_CASES})
        with unrelated_processes():
            failures += check_all(cluster, {name: case for name, case in cases.items() if case in READ_CASES})

    print(*failures, f"{len(cases) - len(failures)} of {len(cases)} cases pass", sep="\n")
    expect(cases and not failures, "there are cases, and all of them pass")


if __name__ == "__main__":
    run_main(lambda: main(Path(sys.argv[1]).resolve(), sys.argv[2:]))
