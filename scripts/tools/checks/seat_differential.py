"""Runs the same shell scenarios bare and under `seat run`, and compares output, exit status and received signals.

Usage: scripts/tool checks.seat_differential BINARY [NAME…]

A scenario runs on a pseudo-terminal and without one. In its script, `$RUN` is either empty or a `seat run` command.
Output lines that start with `#` only synchronize the test, and are not compared.
"""

import contextlib
import os
import re
import resource
import select
import signal
import socket
import subprocess
import sys
import tempfile
import termios
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from signal import SIGALRM, SIGCONT, SIGHUP, SIGINT, SIGKILL, SIGQUIT, SIGSTOP, SIGTERM, SIGUSR1, SIGUSR2, SIGWINCH
from typing import Any

from testkit.checks import Problem, expect, wait_until
from testkit.cluster import Cluster, Member, start_cluster
from testkit.process import environment, run
from testkit.tool import exit_on_signal, run_main, temp_dir

TIMEOUT_SECONDS = 20.0
SEATS = {"sim": 100, "full": 1, "short": 10, "short-single": 1, "a": 1, "b": 1}
# Messages of `seat run`, and a shell's reports about its jobs.
NOT_COMPARED = re.compile(r"^(#|quartermaster: |$)|Terminated|Killed|Hangup|Quit|Alarm clock|Stopped")

PROGRAMS = {
    # Prints every delivery of a signal, and exits at SIGUSR2 or SIGHUP.
    "probe": f"""#!{sys.executable} -SE
import _signal, os
signals, wakeup = os.pipe()
os.set_blocking(wakeup, False)
_signal.set_wakeup_fd(wakeup)
for number in {[int(number) for number in (SIGHUP, SIGINT, SIGQUIT, SIGUSR1, SIGUSR2, SIGALRM, SIGTERM, SIGWINCH)]}:
    _signal.signal(number, lambda *_: None)
os.write(1, b"# job %d\\n" % os.getpid())
while (number := os.read(signals, 1)[0]) not in (_signal.SIGUSR2, _signal.SIGHUP):
    os.write(1, b"got %d\\n" % number)
os._exit(7)
""",
    # Runs until the test calls `proceed`.
    "work": '#!/bin/sh\necho "# job $$"\nread line <fifo\necho finished\n',
    # Exits, and leaves a child that needs a moment after `proceed` to print its last line.
    "spawner": """#!/bin/sh
(while [ -e /proc/$$ ]; do sleep 0.01; done; echo "# waiting"; read line <fifo; sleep 0.3; echo last line) &
""",
    "no-shebang": 'echo "ran with $1"\nexit 4\n',
    # Bare stand-ins for the phases in which the script is waiting, but its program is not running.
    "idle-before": '#!/bin/sh\necho "# waiting"\nexec sleep 600\n',
    "idle-after": '#!/bin/sh\n"$@" >/dev/null\necho "# waiting"\nexec sleep 600\n',
}


def stat(pid: int) -> list[str]:
    """Returns a process's state, parent, group and session."""
    return Path(f"/proc/{pid}/stat").read_text(errors="replace").rpartition(")")[2].split()[:4]


def install_seats(cluster: Cluster[Member]) -> None:
    """Installs the seat types of `SEATS`, and takes the only seat of the type `full`."""
    site = run(cluster.binary, "cluster", "site", cluster.ca).stdout.strip()
    seats = [{"type": name, "count": count} for name, count in SEATS.items()]
    cluster.install_licenses({"label": "seats", "sites": [site], "seats": seats})

    api = cluster.members[0].connect()
    for name in ("short", "short-single"):
        api.call("PATCH", f"seats/{name}", {"lease_ms": 5000})
    api.post("sessions", {"type": "full"})


class Gate:
    """Relays connections to the node, but holds back requests that start with `prefix` until it is opened."""

    def __init__(self, url: str, prefix: bytes) -> None:
        self.port, self.prefix = int(url.rpartition(":")[2]), prefix
        self.reached, self.opened = threading.Event(), threading.Event()
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.url = f"http://127.0.0.1:{self.listener.getsockname()[1]}"
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self) -> None:
        while True:
            client, node = self.listener.accept()[0], socket.create_connection(("127.0.0.1", self.port))
            for pair in ((client, node), (node, client)):
                threading.Thread(target=self.copy, args=pair, daemon=True).start()

    def copy(self, source: socket.socket, target: socket.socket) -> None:
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                if data.startswith(self.prefix):
                    self.reached.set()
                    self.opened.wait()
                target.sendall(data)
            target.shutdown(socket.SHUT_WR)


@dataclass
class Scenario:
    name: str
    script: str
    drive: Callable[["Session"], object] = lambda _: None
    terminals: tuple[bool, ...] = (False, True)
    seats: str = "sim"
    bare_prefix: str = ""
    gate: bytes = b""
    # The output of a scenario that has no bare counterpart.
    expected: list[str] | None = None


class Session:
    """One run of a scenario's script, in a session of its own."""

    def __init__(self, cluster: Cluster[Member], scenario: Scenario, on_terminal: bool, wrapped: bool) -> None:
        self.node, self.on_terminal, self.wrapped = cluster.members[0], on_terminal, wrapped
        self.folder = Path(tempfile.mkdtemp(dir=cluster.home))
        self.gate = Gate(self.node.api, scenario.gate) if scenario.gate and wrapped else None
        self.output, self.position, self.job = "", 0, 0
        os.mkfifo(self.folder / "fifo")
        self.fifo = os.open(self.folder / "fifo", os.O_RDWR)
        if on_terminal:
            self.fd, remote = os.openpty()
            settings = termios.tcgetattr(remote)
            settings[3] = settings[3] & ~termios.ECHO | termios.NOFLSH
            termios.tcsetattr(remote, termios.TCSANOW, settings)
        else:
            self.fd, remote = (end.detach() for end in socket.socketpair())
        variables = {
            "PATH": f"{cluster.home}/bin:{os.environ['PATH']}",
            "HOME": str(self.folder),
            "QUARTERMASTER_ADDR": self.gate.url if self.gate else self.node.api,
            "QUARTERMASTER_TOKEN_FILE": cluster.token_file,
            "CLIENT": self.folder.name,
            "RUN": f"qm seat run {scenario.seats} --client {self.folder.name} --" if wrapped else scenario.bare_prefix,
        }
        command = ["setsid", *(["--ctty"] if on_terminal else []), "bash", "--norc", "-c", scenario.script]
        self.shell = subprocess.Popen(
            command, stdin=remote, stdout=remote, stderr=remote, cwd=self.folder, env=environment(env=variables)
        )
        os.close(remote)

    def read(self, seconds: float) -> bool:
        data = b""
        with contextlib.suppress(OSError):
            if self.fd >= 0 and select.select([self.fd], [], [], seconds)[0]:
                data = os.read(self.fd, 65536)
        self.output += data.decode(errors="replace").replace("\r", "")
        return bool(data)

    def read_until(self, pattern: str) -> re.Match[str]:
        while not (found := re.compile(pattern).search(self.output, self.position)):
            if not self.read(TIMEOUT_SECONDS):
                raise Problem(f"no output matches {pattern!r}")
        self.position = found.end()
        return found

    def running(self) -> int:
        """Waits for the program to start. Returns the id of the process that the script has started."""
        self.job = int(self.read_until(r"# job (\d+)\n")[1])
        if not self.wrapped:
            return self.job
        supervisor = self.job
        while not Path(f"/proc/{supervisor}/cmdline").read_bytes().startswith(b"seat-supervisor"):
            supervisor = int(stat(supervisor)[1])
        wait_until("the supervisor has its own group", lambda: os.getpgid(supervisor) == supervisor, TIMEOUT_SECONDS)
        return int(stat(supervisor)[1])

    def waiting(self) -> None:
        """Waits for the phase that the scenario is about, in which the program is not running."""
        if not self.gate:
            self.read_until("# waiting|waiting in the queue")
        elif not self.gate.reached.wait(TIMEOUT_SECONDS):
            raise Problem("no request reached the gate")

    def proceed(self) -> None:
        os.write(self.fifo, b"\n")

    def type(self, text: str) -> None:
        os.write(self.fd, text.encode())

    def interrupt(self) -> None:
        # A program can print before its shell has begun to wait for it. Until then, bash dies of SIGINT at once.
        wait_until("the shell waits", lambda: stat(self.shell.pid)[0] == "S", TIMEOUT_SECONDS)
        if self.on_terminal:
            self.type("\x03")
        else:
            os.killpg(self.shell.pid, SIGINT)

    def processes(self) -> Iterator[int]:
        for pid in sorted(int(name) for name in os.listdir("/proc") if name.isdigit()):
            with contextlib.suppress(OSError):
                if os.getsid(pid) == self.shell.pid:
                    yield pid

    def signal_all(self, number: int) -> None:
        """Signals every process of the session, as systemd and Slurm do with a control group."""
        for pid in list(self.processes()):
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, number)

    def seats(self) -> list[Any]:
        sessions = self.node.connect().call("GET", "sessions")["items"]
        return [seat for seat in sessions if seat["client"].startswith(self.folder.name)]

    def result(self) -> list[str]:
        try:
            status = self.shell.wait(TIMEOUT_SECONDS)
        except subprocess.TimeoutExpired as error:
            raise Problem("the script did not end") from error
        while self.read(0):
            pass
        if self.wrapped and status == -SIGKILL:
            wait_until("the seat is returned", lambda: not self.seats(), TIMEOUT_SECONDS)
        elif self.wrapped and self.seats():
            raise Problem("a seat or a position in the queue was not returned")
        return [line for line in self.output.split("\n") if not NOT_COMPARED.search(line)] + [f"exit {status}"]

    def close(self) -> None:
        self.signal_all(SIGKILL)
        self.shell.wait()
        for fd in {self.fd, self.fifo} - {-1}:
            os.close(fd)


def send_signals(target: str, numbers: tuple[int, ...]) -> Callable[[Session], None]:
    def drive(session: Session) -> None:
        command = session.running()
        for number in numbers:
            if target == "command":
                os.kill(command, number)
            elif target == "group":
                os.killpg(os.getpgid(command), number)
            elif target == "keyboard":
                session.type("\x03" if number == SIGINT else "\x1c")
            elif target == "shell":
                os.kill(session.shell.pid, number)
            else:
                session.signal_all(number)
            session.read_until(f"got {number:d}\n")
            # Signals are forwarded in order, so a duplicate would arrive before this one.
            os.kill(command, SIGUSR1)
            session.read_until(f"got {SIGUSR1:d}\n")
        os.kill(command, SIGUSR2)

    return drive


def interrupt_program(session: Session) -> None:
    session.running()
    session.interrupt()


def interrupt_and_proceed(session: Session) -> None:
    interrupt_program(session)
    session.read_until("# interrupted")
    session.proceed()


def signal_while_waiting(number: int) -> Callable[[Session], None]:
    def drive(session: Session) -> None:
        session.waiting()
        if number == SIGINT:
            session.interrupt()
        else:
            os.killpg(session.shell.pid, number)
        if session.gate and session.gate.prefix == b"DELETE":
            # The terminal sends its signal asynchronously.
            session.read_until("# interrupted")
            session.gate.opened.set()

    return drive


def let_child_finish(session: Session) -> None:
    session.waiting()
    session.proceed()


def let_work_finish(session: Session) -> None:
    session.running()
    session.proceed()


def stop_and_continue(session: Session) -> None:
    session.running()
    session.type("\x1a")
    session.read_until("stopped")
    session.type("\n")
    session.proceed()


def ignore_ctrl_z(session: Session) -> None:
    session.running()
    session.type("\x1a")
    session.type("line\n")


def terminate_stopped_job(session: Session) -> None:
    command = session.running()
    os.killpg(os.getpgid(command), SIGSTOP)
    wait_until("the program is stopped", lambda: stat(session.job)[0] == "T", TIMEOUT_SECONDS)
    for number in (SIGTERM, SIGCONT):
        os.killpg(os.getpgid(command), number)
    session.read_until("got")
    os.kill(command, SIGUSR2)


def suspend_beyond_lease(session: Session, lose_seat: bool = False) -> None:
    session.running()
    session.signal_all(SIGSTOP)
    if session.wrapped:
        wait_until("the lease expires", lambda: not session.seats(), TIMEOUT_SECONDS, interval=0.2)
    if lose_seat:
        session.node.connect().call("POST", "sessions", {"type": "short-single"})
    session.signal_all(SIGCONT)
    if session.wrapped:
        session.read_until("quartermaster: ")
    if not lose_seat:
        session.proceed()


def hang_up(session: Session) -> None:
    session.running()
    fd, session.fd = session.fd, -1
    os.close(fd)


def release_seat(session: Session) -> None:
    session.running()
    session.node.connect().call("POST", f"sessions/{session.seats()[0]['seat']}/release", {})
    if session.on_terminal:
        session.read_until("quartermaster: error")


def free_both_types(session: Session) -> None:
    taken = [session.node.connect().call("POST", "sessions", {"type": name})["seat"] for name in "ab"]
    session.proceed()
    session.read_until("waiting in the queue")
    session.read_until("waiting in the queue")
    for seat in taken:
        session.node.connect().call("DELETE", f"sessions/{seat}")


def scenarios() -> Iterator[Scenario]:
    terminal, pipe = (True,), (False,)
    status = '; echo "status $?"'
    loop = 'for i in 1 2; do echo "round $i"; $RUN {}; done'

    # These wait for a lease or a heartbeat, so they start first.
    yield Scenario("suspended: beyond the lease", "$RUN work" + status, suspend_beyond_lease, seats="short")
    licensed = "short --issuer ../issuer/first.pub --released 2020-01-01"
    yield Scenario("suspended: beyond the proof", "$RUN work" + status, suspend_beyond_lease, pipe, licensed)
    yield Scenario(
        "suspended: seat is taken meanwhile",
        "$RUN work" + status,
        lambda session: suspend_beyond_lease(session, lose_seat=True),
        pipe,
        "short-single",
        expected=["status 75", "exit 0"],
    )
    lost = ["status 75", "exit 0"]
    script = "stty tostop; set -m; $RUN work"
    yield Scenario("running: seat lost with tostop", script + status, release_seat, terminal, "short", expected=lost)
    # The reader of the pipe starts only after the program has been stopped.
    script = """$RUN sh -c 'trap "echo >fifo; exit" TERM; echo "# job $$"; cat /dev/zero >&2 & wait' 2> >(read <fifo; wc >&-)"""
    yield Scenario(
        "running: seat lost with a full pipe", f"{{ {script}; }} 2>&-" + status, release_seat, pipe, "short", expected=lost
    )
    # If the first child got its signal before the script, the script would go on while the others get theirs.
    script = """$RUN sh -c 'trap "echo saved; exit" TERM; sleep 600 & first=$!
        for i in $(seq 200); do sleep 600 & done; echo "# job $$"; wait $first; echo "went on"'"""
    yield Scenario("running: seat lost during wait", script + status, release_seat, pipe, "short", expected=["saved", *lost])
    yield Scenario(
        "suspended: Ctrl-Z and fg", 'set -m; $RUN work; echo "stopped $?"; read; fg >/dev/null', stop_and_continue, terminal
    )
    yield Scenario("suspended: Ctrl-Z without a shell", """exec $RUN sh -c 'echo "# job $$"; head -1'""", ignore_ctrl_z, terminal)
    # The subshell exits, so no shell can bring its job to the foreground. A bare program would get an error from `read`.
    script = """set -m; ( ($RUN sh -c 'work; read line </dev/tty'; echo "status $?"; echo >end) & )
        until [ -e end ]; do sleep 0.1; done"""
    stopped = ["finished", "status 143", "exit 0"]
    yield Scenario("suspended: terminal input without a shell", script, let_work_finish, terminal, expected=stopped)
    yield Scenario("suspended: TERM and CONT", "exec $RUN probe", terminate_stopped_job)

    for phase, seats, gate in (("queued", "full --wait 1h", b""), ("starting", "sim", b"GET /api/v1/whoami")):
        for number in (SIGINT, SIGTERM, SIGHUP):
            script = "trap : TERM HUP; " + (loop.format("echo started") if number == SIGINT else "$RUN echo started" + status)
            drive = signal_while_waiting(number)
            yield Scenario(f"{phase}: {number.name}", script, drive, seats=seats, bare_prefix="idle-before", gate=gate)
    yield Scenario("starting: no #! line", "$RUN no-shebang 'a b'" + status)
    yield Scenario("starting: no such program", "for p in ./none ./fifo; do $RUN $p 2>/dev/null; echo $?; done", terminals=pipe)
    script = "trap '' HUP INT QUIT USR1 USR2 ALRM TERM; $RUN sed -En 's/^Sig(Ign|Blk).*(.{7})$/\\1 \\2/p' /proc/self/status"
    yield Scenario("starting: ignored signals", script)
    script = """echo in | $RUN sh -c 'cat; ls /proc/$$/fd; test -t 1; echo "$? $0" >&2; exit 3' 'a  b' 5</dev/null"""
    yield Scenario("starting: streams and arguments", script + status)
    script = """qm login --context test >/dev/null 2>&1; $RUN true; show='printenv QUARTERMASTER_CONTEXT'
        QUARTERMASTER_CONTEXT=test $RUN $show; qm seat run sim --context test -- $show"""
    yield Scenario("starting: context", script, terminals=pipe, expected=["test", "test", "exit 0"])
    script = """read <fifo; for types in 'a b' 'b a'; do
        qm seat run $types --wait 1h --client $CLIENT -- sh -c 'set $QUARTERMASTER_SEAT; echo "$# seats"' & done; wait"""
    yield Scenario("queued: two types in both orders", script, free_both_types, pipe, expected=["2 seats", "2 seats", "exit 0"])

    yield Scenario("running: signals to the command", "exec $RUN probe", send_signals("command", (SIGTERM, SIGINT, SIGWINCH)))
    yield Scenario("running: signals to the group", "exec $RUN probe", send_signals("group", (SIGTERM, SIGQUIT, SIGALRM)))
    # Each signal follows a forwarded one at once, so some kill the witness just before the supervisor reaps its children.
    yield Scenario("running: many signals to the group", "exec $RUN probe", send_signals("group", (SIGTERM,) * 20))
    yield Scenario("running: TERM to every process", "exec $RUN probe", send_signals("all", (SIGTERM, SIGTERM)))
    yield Scenario("running: keyboard", "exec $RUN probe", send_signals("keyboard", (SIGINT, SIGQUIT, SIGINT)), terminal)
    yield Scenario("running: handler for an ignored signal", "trap '' INT; exec $RUN probe", send_signals("command", (SIGINT,)))
    # A bare program gets one or two, depending on when `timeout` is preempted.
    once = [f"got {SIGTERM:d}", f"got {SIGUSR1:d}", "exit 7"]
    yield Scenario("running: under timeout", "exec timeout 600 $RUN probe", send_signals("shell", (SIGTERM,)), expected=once)
    script = """exec $RUN bash -c 'trap "echo >fifo" TERM; (echo "# job $$"; read <fifo; echo child lives) & wait; wait'"""
    yield Scenario("running: TERM spares children", script, lambda session: os.kill(session.running(), SIGTERM))
    yield Scenario("running: Ctrl-C ends a loop", loop.format("work"), interrupt_program)
    script = """$RUN sh -c 'trap "exit 130" INT; work; exit'"""
    yield Scenario("running: Ctrl-C is handled", script + status, interrupt_program)
    script = """trap 'echo "# interrupted"' INT; sh -c '$RUN work; echo "status $?"' & until wait; do :; done"""
    yield Scenario("running: Ctrl-C spares the background", script, interrupt_and_proceed)
    script = (
        f"""exec $RUN {sys.executable} -SEc 'import os; os.getpgrp() == os.getpid() or os.setpgrp(); os.execlp("work", "work")'"""
    )
    yield Scenario("running: Ctrl-C for a program with its own group", script, interrupt_program)
    yield Scenario("running: hangup", "exec $RUN probe", hang_up, terminal)
    yield Scenario(
        "running: KILL to the group", "$RUN work; :", lambda session: os.killpg(os.getpgid(session.running()), SIGKILL)
    )
    yield Scenario(
        "running: program kills itself", 'for s in INT KILL; do $RUN sh -c "kill -$s \\$\\$"; echo $?; done', terminals=pipe
    )

    yield Scenario("cleaning up: last output", '$RUN spawner | cat; echo "status ${PIPESTATUS[0]}"', let_child_finish)
    yield Scenario("cleaning up: Ctrl-C", loop.format("spawner"), signal_while_waiting(SIGINT), bare_prefix="idle-after")

    # The subshell shows when the signal has been sent.
    script = (
        """(exec env --default-signal sh -c 'trap "echo \\"# interrupted\\"" INT; echo >fifo; sleep 600 & wait') & read <fifo; """
    )
    drive = signal_while_waiting(SIGINT)
    yield Scenario("releasing: Ctrl-C", script + loop.format("true"), drive, bare_prefix="idle-after", gate=b"DELETE")


def observe(cluster: Cluster[Member], scenario: Scenario, on_terminal: bool, wrapped: bool) -> list[str]:
    with contextlib.closing(Session(cluster, scenario, on_terminal, wrapped)) as session:
        try:
            scenario.drive(session)
            return session.result()
        except (Problem, OSError) as error:
            raise Problem(f"{'under seat run' if wrapped else 'bare'}: {error}; output: {session.output!r}") from error


def compare(cluster: Cluster[Member], scenario: Scenario, on_terminal: bool) -> str | None:
    """Returns a description of the difference, if there is one."""
    name = f"{scenario.name} ({'terminal' if on_terminal else 'no terminal'})"
    try:
        expected = scenario.expected or observe(cluster, scenario, on_terminal, wrapped=False)
        actual = observe(cluster, scenario, on_terminal, wrapped=True)
    except Problem as problem:
        return f"{name}: {problem}"
    return None if actual == expected else f"{name}: expected {expected}, got {actual}"


def reset_signals() -> None:
    """Keeps child processes from inheriting signals that are ignored, as in a background job."""
    for number in (SIGHUP, SIGINT, SIGQUIT, SIGTERM):
        signal.signal(number, exit_on_signal)
    for number in (signal.SIGTSTP, signal.SIGTTIN, signal.SIGTTOU):
        signal.signal(number, signal.SIG_DFL)


def main(binary: Path, names: list[str]) -> None:
    reset_signals()
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    selected = [scenario for scenario in scenarios() if not names or any(name in scenario.name for name in names)]
    cases = [(scenario, on_terminal) for scenario in selected for on_terminal in scenario.terminals]
    with temp_dir() as folder, start_cluster(folder, 1, binary=binary) as cluster:
        (folder / "bin").mkdir()
        (folder / "bin/qm").symlink_to(binary)
        for program, text in PROGRAMS.items():
            (folder / "bin" / program).write_text(text)
            (folder / "bin" / program).chmod(0o755)
        install_seats(cluster)
        with ThreadPoolExecutor(max_workers=12) as pool:
            differences = [text for text in pool.map(lambda case: compare(cluster, *case), cases) if text]
    print(*differences, f"{len(cases) - len(differences)} of {len(cases)} cases match", sep="\n")
    expect(cases and not differences, "there are cases, and all of them match")


if __name__ == "__main__":
    run_main(lambda: main(Path(sys.argv[1]).resolve(), sys.argv[2:]))
