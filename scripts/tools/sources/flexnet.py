"""Jobs compete for the 20 seats of a simulated FlexNet server, which refuses the 21st checkout.

The same jobs run against four such servers at once: through `seat run` and through a script that polls `lmstat`, each
with and without desktop users. The leader is killed and restarted meanwhile. By default, time runs 30 times faster than
usual. With `--speed 1`, the agent and the leases have their default intervals, and a job takes about four minutes.
"""

import argparse
import contextlib
import random
import subprocess
import threading
import time
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

from testkit.checks import Pending, Problem, say, wait_until
from testkit.cluster import Cluster, Member, start_cluster
from testkit.process import Daemon, run
from testkit.tool import run_main, temp_dir

from sources.flexnet_server import FEATURE, REFUSED, Server, write_scripts

SEATS = 20
# The defaults. Like all times here, they are divided by the speed.
INTERVAL_SECONDS = 30
LEASE_SECONDS = 900
# The number of jobs that run or wait at a time, and the number of machines that they share.
RUNNERS, HOSTS = 30, 8
# On average, desktops want this many seats, each for this long.
DESKTOP_SEATS, DESKTOP_SECONDS = 6, 1_800
# The exit code of a job that fails for its own reasons.
BROKEN = 3
MAX_REFUSED_SHARE, MIN_BUSY_SHARE = 0.01, 0.8


class Job(NamedTuple):
    host: str
    seats: int
    seconds_before_checkout: float
    seconds_of_work: float
    is_broken: bool


def new_job(rng: random.Random, speed: int) -> Job:
    """One job in five checks out late, as after a compile step. One in twenty needs several seats, and as many fail at once."""
    delay = rng.uniform(30, 90) if rng.random() < 0.2 else rng.uniform(1.5, 9)
    seats = rng.randint(2, 4) if rng.random() < 0.05 else 1
    work = rng.uniform(120, 360)
    return Job(f"ci-{rng.randrange(HOSTS)}", seats, round(delay / speed, 2), round(work / speed, 2), rng.random() < 0.05)


class Trial:
    """One server, and one way of starting jobs."""

    def __init__(self, cluster: Cluster[Member], uses_queue: bool, has_desktops: bool, speed: int) -> None:
        self.speed = speed
        self.cluster, self.uses_queue, self.has_desktops = cluster, uses_queue, has_desktops
        self.name = f"{'queue' if uses_queue else 'polling'}-{'desktops' if has_desktops else 'alone'}"
        self.server, self.spare = Server(SEATS), int(has_desktops)
        self.exits: list[int] = []
        self.busy_share = 0.0
        self.stopping = threading.Event()

    def source(self) -> str:
        return (
            f"[[source]]\nname = '{self.name}'\nkind = 'flexnet'\nprogram = '{self.cluster.home / 'lmutil'}'\n"
            f"server = '{self.server.port}@127.0.0.1'\ninterval_ms = {INTERVAL_SECONDS * 1000 // self.speed}\n"
        )

    def command(self, job: Job) -> list[object]:
        home, port = self.cluster.home, self.server.port
        program: list[object] = [home / "job", port, f"{job.host.upper()}.example.com", *job[1:4]]
        if job.is_broken:
            program = ["sh", "-c", f"exit {BROKEN}"]
        if not self.uses_queue:
            return [home / "poll", port, job.seats + self.spare, INTERVAL_SECONDS / self.speed, *program]
        login = ["--addr", ",".join(member.api for member in self.cluster.members), "--token-file", home / "token"]
        options = ["--wait", "1h", "--requeue-on", REFUSED, "--workers", job.seats, "--client", job.host]
        return [self.cluster.binary, "seat", "run", self.name, *login, *options, "--", *program]

    def run_job(self, job: Job) -> None:
        daemon = Daemon(*self.command(job), log=self.cluster.home / f"{self.name}.log")
        while not self.stopping.is_set():
            with contextlib.suppress(subprocess.TimeoutExpired):
                self.exits.append(daemon.process.wait(1))
                return
        daemon.stop()

    def desktop(self, number: int, seconds: float) -> None:
        if self.server.check_out(number, "engineer", f"desk-{number}", 1):
            self.stopping.wait(seconds)
            self.server.check_in(number)

    def desktops(self, rng: random.Random) -> None:
        """Desktops check out directly, at random times. One that is refused gives up."""
        number = 0
        seconds = DESKTOP_SECONDS / self.speed
        while not self.stopping.wait(rng.expovariate(DESKTOP_SEATS / seconds) if number >= DESKTOP_SEATS else 0):
            threading.Thread(target=self.desktop, args=(number, rng.expovariate(1 / seconds)), daemon=True).start()
            number += 1

    def run(self, jobs: list[Job]) -> None:
        began, busy_before = time.monotonic(), self.server.busy_seconds()
        with ThreadPoolExecutor(RUNNERS) as runners:
            results = runners.map(lambda job: None if self.stopping.is_set() else self.run_job(job), jobs)
            # Seats are only expected to be busy while jobs are waiting for them.
            while len(self.exits) < len(jobs) - RUNNERS and not self.stopping.wait(0.2):
                pass
            self.busy_share = (self.server.busy_seconds() - busy_before) / (time.monotonic() - began)
            list(results)
        self.stopping.set()

    def summary(self) -> str:
        refused, desktops = self.server.checkouts["build", False], self.server.checkouts
        turned_away, tried = desktops["engineer", False], desktops["engineer", False] + desktops["engineer", True]
        return (
            f"{self.name:17} {refused:3} starts refused, {self.exits.count(REFUSED)} of {len(self.exits)} jobs failed for it, "
            f"{self.busy_share:.1%} of seats busy, {turned_away} of {tried} desktops refused"
        )

    def problems(self, checks_shares: bool) -> list[str]:
        refused = self.server.checkouts["build", False]
        failed = Counter(code for code in self.exits if code not in (0, REFUSED, BROKEN))
        checks = [
            (not failed, f"jobs failed with these exit codes: {dict(failed)}"),
            (self.exits.count(REFUSED) == (0 if self.uses_queue else refused), "the wrong number of jobs got no license"),
        ]
        if self.uses_queue:
            checks.append((self.has_desktops or refused == 0, "a job was refused although only the queue uses the server"))
        if self.uses_queue and checks_shares:
            checks += [
                (refused < MAX_REFUSED_SHARE * len(self.exits), f"{MAX_REFUSED_SHARE:.0%} of jobs or more were refused"),
                (self.busy_share > MIN_BUSY_SHARE, f"at most {MIN_BUSY_SHARE:.0%} of seats were busy"),
            ]
        return [f"{self.name}: {text}" for holds, text in checks if not holds]


def check_refusal(home: Path) -> None:
    """Proves that the simulated server grants the last seat to a real job, and refuses the next one."""
    with Server(SEATS) as server:
        for held, expected in ((SEATS - 1, 0), (SEATS, REFUSED)):
            server.holders["others"] = ("engineer", "desk", held)
            job = [str(home / "job"), str(server.port), "ci-0", "1", "0", "0"]
            if run(*job, check=False).returncode != expected:
                raise Problem(f"the simulated server handled checkout {held + 1} incorrectly")
        server.shutdown()


def start_agent(cluster: Cluster[Member], trials: list[Trial]) -> Daemon:
    home = cluster.home
    head = (
        f"state_dir = '{home / 'agent'}'\naddr = {[member.api for member in cluster.members]}\ntoken_file = '{home / 'token'}'\n"
    )
    (home / "agent.toml").write_text(head + "".join(trial.source() for trial in trials), encoding="utf-8")
    return Daemon(cluster.binary, "agent", "--config", home / "agent.toml", log=home / "agent.log")


def kill_leader(cluster: Cluster[Member], is_due: Callable[[], bool]) -> None:
    wait_until("a third of the jobs have ended", is_due, 7_200)
    leader = cluster.leader_first()[0]
    leader.kill()
    say(f"killed the leader, {leader.name}")
    time.sleep(10)
    leader.start()


def soak(home: Path, count: int, seed: int, speed: int, checks_shares: bool) -> None:
    write_scripts(home)
    check_refusal(home)
    rng = random.Random(seed)
    jobs = [new_job(rng, speed) for _ in range(count)]
    with start_cluster(home) as cluster, contextlib.ExitStack() as stack:
        trials = [
            Trial(cluster, uses_queue, has_desktops, speed) for has_desktops in (False, True) for uses_queue in (True, False)
        ]
        queues = [trial for trial in trials if trial.uses_queue]
        for trial in trials:
            stack.callback(trial.stopping.set)
            if trial.has_desktops:
                threading.Thread(target=trial.desktops, args=(random.Random(seed),), daemon=True).start()
        stack.callback(start_agent(cluster, queues).stop)
        for trial in queues:
            binding = ["--source", trial.name, "--feature", FEATURE, "--spare", trial.spare]
            cluster.members[0].command("seat", "bind", trial.name, *binding)
            # The default lease at this speed. It frees a seat that could not be returned during the election.
            cluster.members[0].command("seat", "rules", trial.name, "--lease", f"{LEASE_SECONDS // speed}s")
        say(f"running {count} jobs against each server, with seed {seed}")
        runs = [threading.Thread(target=trial.run, args=(jobs,)) for trial in trials]
        for thread in runs:
            thread.start()
        kill_leader(cluster, lambda: len(queues[0].exits) >= count // 3)
        for thread in runs:
            thread.join()
        print("\n".join(trial.summary() for trial in trials))
        problems = [problem for trial in trials for problem in trial.problems(checks_shares)]
        for trial in queues:
            lines = (home / f"{trial.name}.log").read_text(encoding="utf-8").splitlines()
            for line in [line for line in lines if "warning" in line or "error" in line][:5]:
                say(f"{trial.name}: {line}")
        leader = cluster.leader_first()[0]
        wait_until(
            "no session is left",
            lambda: not (left := leader.request("GET", "sessions")).json()["items"] or Pending(left.text),
            2 * LEASE_SECONDS / speed,
        )
        if problems:
            raise Problem("\n".join(problems))


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/soak flexnet", description=__doc__)
    parser.add_argument("--jobs", type=int, default=500, help="number of jobs for each server (default: 500)")
    parser.add_argument("--seed", type=int, default=random.randrange(10_000), help="seed of the jobs and desktops")
    parser.add_argument("--speed", type=int, default=30, choices=range(1, 31), metavar="N", help="speed of time (default: 30)")
    parser.add_argument("--ignore-shares", action="store_true", help="accept any share of refused jobs and busy seats")
    options = parser.parse_args()
    if options.jobs < 3 * RUNNERS:
        parser.error(f"--jobs must be at least {3 * RUNNERS}")
    with temp_dir() as home:
        soak(home, options.jobs, options.seed, options.speed, not options.ignore_shares)


if __name__ == "__main__":
    run_main(main)
