"""Runs `bench fleet` against three nodes with TLS and default settings, next to a real `seat run`."""

import argparse
import contextlib
import json
import os
import signal
import statistics
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from testkit.checks import expect, expect_equal, say, wait_until
from testkit.client import PASSWORD
from testkit.cluster import LARGE_LICENSE, Cluster, Member, start_cluster
from testkit.haproxy import start_haproxy
from testkit.legacy import local
from testkit.node import current_binary
from testkit.process import Daemon, run
from testkit.tool import run_main, temp_dir

from measure.balancer import configuration

# The generator starts its clients over this time, which is also the default report interval.
WARM_UP_SECONDS = 60
# A generator has one thread, and needs an open file for each connected client. With too many clients, its requests time
# out although the nodes still serve other generators.
MAX_JOBS_PER_GENERATOR = 12_000
MAX_AGENTS_PER_GENERATOR = 10_000


class Site:
    """A cluster with unprivileged accounts for jobs and agents, and the generators that run against it."""

    def __init__(self, cluster: Cluster[Member], options: argparse.Namespace, stack: contextlib.ExitStack) -> None:
        self.cluster = cluster
        self.stack = stack
        self.scale: float = options.scale
        self.seconds = int(options.minutes * 60)
        self.addresses = ",".join(member.api for member in cluster.members)
        self.generators: list[tuple[Daemon, Path]] = []
        self.real_job: Daemon | None = None

        cluster.install_licenses(LARGE_LICENSE, {"label": "CAD", "seats": [{"type": "cad", "count": 1}]})
        self.call("PATCH", "seats/cad", {"lease_ms": 60_000})
        for user, role in (("batch", "seat_holder"), ("agent", "reporter")):
            self.add_user(user, role)
            local.write_secret(cluster.home / user, self.call("POST", "tokens", {"user": user, "label": "fleet"})["token"])

    def call(self, method: str, path: str, body: object = None) -> Any:
        response = self.cluster.running()[0].request(method, path, body)
        expect(200 <= response.status < 300, f"{method} {path} succeeds: {response.text}")
        return response.json()

    def add_user(self, name: str, role: str) -> None:
        self.call("POST", "users", {"name": name, "password": PASSWORD, "roles": [role]})

    def scaled(self, count: int) -> int:
        return max(1, int(count * self.scale))

    def login(self, user: str) -> list[object]:
        return ["--addr", self.addresses, "--ca", self.cluster.ca, "--token-file", self.cluster.home / user]

    def password_login(self, user: str, role: str, accounts: int) -> list[object]:
        for number in range(accounts):
            self.add_user(f"{user}-{number}", role)
        password = ["--user", user, "--password-file", self.cluster.password_file, "--accounts", accounts]
        return ["--addr", self.addresses, "--ca", self.cluster.ca, *password]

    def generate(self, *arguments: object) -> None:
        number = len(self.generators) + 1
        log = self.cluster.home / f"generator-{number}.log"
        watched = [f"--watch={member.daemon.process.pid}" for member in self.cluster.members if member.daemon]
        common = ["--run", number, "--measure", f"{self.seconds}s", "-o", "json", *watched]
        daemon = Daemon(self.cluster.binary, "bench", "fleet", *common, *arguments, log=log)
        self.generators.append((self.stack.enter_context(daemon), log))

    def add_seats(self, count: int) -> None:
        self.cluster.install_licenses({"label": "Bench", "seats": [{"type": "bench", "count": self.scaled(count)}]})

    def start_jobs(self, running: int, waiting: int, *arguments: object) -> None:
        self.add_seats(running)
        command = ["seat", "run", "cad", *self.login("batch"), "--", "sleep", "infinity"]
        self.real_job = self.stack.enter_context(Daemon(current_binary(), *command, log=self.cluster.home / "job.log"))

        total = self.scaled(running) + self.scaled(waiting)
        for first in range(0, total, MAX_JOBS_PER_GENERATOR):
            self.generate("--jobs", min(MAX_JOBS_PER_GENERATOR, total - first), *self.login("batch"), *arguments)

    def start_agents(self, count: int) -> None:
        total = self.scaled(count)
        for first in range(0, total, MAX_AGENTS_PER_GENERATOR):
            self.generate("--agents", min(MAX_AGENTS_PER_GENERATOR, total - first), "--addresses", 200, *self.login("agent"))

    def watch_status(self, seconds: float) -> bool:
        """Checks that `status` keeps responding. Returns whether it reported overload."""
        end = time.monotonic() + seconds
        slowest = 0.0
        was_overloaded = False
        while (started := time.monotonic()) < end:
            done = run(current_binary(), "status", *self.login("token"), check=False)
            expect(done.stdout, f"status responds: {done.stderr}")
            slowest = max(slowest, time.monotonic() - started)
            was_overloaded |= "overloaded" in done.stdout
            time.sleep(max(0.0, min(10.0, end - time.monotonic())))
        say(f"status took at most {slowest:.1f} s, and reported {'' if was_overloaded else 'no '}overload")
        return was_overloaded

    def kill_leader_halfway(self) -> None:
        end = time.monotonic() + WARM_UP_SECONDS + self.seconds
        self.watch_status(WARM_UP_SECONDS + self.seconds / 2)
        self.cluster.leader_first()[0].kill()
        self.watch_status(self.seconds / 4)
        self.cluster.start_all()
        self.watch_status(end - time.monotonic() - 15)
        say(self.cluster.command("seat", "list"))

    def finish(self) -> None:
        reported = 0
        for daemon, log in self.generators:
            code = daemon.process.wait(self.seconds + 5 * WARM_UP_SECONDS)
            say(" ".join(log.read_text(encoding="utf-8").split()))
            expect_equal(code, 0, "the generator's exit code")
            reported += json.loads(log.read_text(encoding="utf-8"))["reported_bytes"]
        if self.real_job:
            self.real_job.expect_running()

        counted = sum(day["bytes"] for day in self.call("GET", "usage/days?by=pool")["days"])
        expect_equal(counted, reported, "the counted bytes", show=True)
        say(f"{max(member['applied_seq'] for member in self.call('GET', 'cluster')['members'])} records")
        for member in self.cluster.members:
            journal = sum(file.stat().st_size for file in (member.data / "state").glob("*.sst"))
            say(f"{member.name}: peak memory {member.peak_megabytes()} MB, journal {journal} bytes")


def jobs(site: Site) -> None:
    """2,000 running and 20,000 waiting jobs, through a killed leader"""
    site.start_jobs(2_000, 20_000, "--addresses", 200, "--job-time", "30m")
    site.kill_leader_halfway()


def nat(site: Site) -> None:
    """5,000 jobs behind one address, through a killed leader"""
    site.start_jobs(500, 4_500, "--job-time", "30m")
    site.kill_leader_halfway()


def haproxy(site: Site) -> None:
    """5,000 jobs behind packaging/haproxy.cfg, through a killed leader"""
    [port] = local.free_ports(1)
    site.stack.enter_context(start_haproxy(configuration(site.cluster.home, port, site.cluster)))
    site.addresses = f"https://127.0.0.1:{port}"
    wait_until("HAProxy responds", lambda: run(current_binary(), "status", *site.login("token"), check=False).stdout)
    nat(site)


def agents(site: Site) -> None:
    """100,000 agents"""
    site.start_agents(100_000)
    site.watch_status(WARM_UP_SECONDS + site.seconds)


def restart(site: Site) -> None:
    """all nodes restart under 20,000 agents with tokens, 1,000 with their own passwords, and 2,000 jobs"""
    agent_login = site.password_login("host", "reporter", site.scaled(1_000))
    site.generate("--agents", site.scaled(1_000), *agent_login)
    site.start_agents(20_000)
    site.start_jobs(500, 500)
    site.generate("--jobs", site.scaled(1_000), *site.password_login("team", "seat_holder", 5))

    site.watch_status(WARM_UP_SECONDS)
    site.cluster.close()
    time.sleep(15)
    site.cluster.start_all()
    site.watch_status(site.seconds - 15)


def throttle(pid: int, stop: threading.Event) -> None:
    """Lets a process use one core for a quarter of the time. The generators could not otherwise outpace it."""
    for thread in Path(f"/proc/{pid}/task").iterdir():
        with contextlib.suppress(ProcessLookupError):
            os.sched_setaffinity(int(thread.name), {min(os.sched_getaffinity(0))})
    while not stop.wait(0.01):
        os.kill(pid, signal.SIGSTOP)
        time.sleep(0.03)
        os.kill(pid, signal.SIGCONT)


def overload(site: Site) -> None:
    """jobs and 50,000 agents on one node with a quarter of a core; raise --scale if the node keeps up"""
    site.start_jobs(500, 500)
    [node] = [member.daemon for member in site.cluster.members if member.daemon]
    stop = threading.Event()
    site.stack.enter_context(ThreadPoolExecutor(1)).submit(throttle, node.process.pid, stop)
    site.stack.callback(stop.set)

    site.start_agents(50_000)
    expect(site.watch_status(WARM_UP_SECONDS + site.seconds), "status reports overload")
    stop.set()


def handover(site: Site) -> None:
    """the CPU time of one node with 3,000 waiting jobs, and the time to pass a seat on"""
    site.add_seats(1)
    site.generate("--jobs", site.scaled(3_000), "--addresses", 200, *site.password_login("team", "seat_holder", 5))
    time.sleep(WARM_UP_SECONDS)

    holder = site.cluster.members[0].connect()
    waiter = site.cluster.members[0].connect()

    def wait_for_seat(seat: int) -> float:
        expect_equal(waiter.post(f"sessions/{seat}/beat", {"wait_ms": 20_000})["state"], "held", "the next client's state")
        return time.monotonic()

    writes = []
    handovers = []
    held = holder.post("sessions", {"type": "cad"})["seat"]
    with ThreadPoolExecutor(1) as pool:
        for _ in range(50):
            started = time.monotonic()
            queued = waiter.post("sessions", {"type": "cad", "queue": True})["seat"]
            writes.append(time.monotonic() - started)
            granted = pool.submit(wait_for_seat, queued)
            time.sleep(0.1)

            started = time.monotonic()
            holder.call("DELETE", f"sessions/{held}")
            handovers.append(granted.result() - started)
            held = queued
    say(f"medians: write {1_000 * statistics.median(writes):.1f} ms, handover {1_000 * statistics.median(handovers):.1f} ms")


SCENARIOS: dict[str, Callable[[Site], None]] = {
    scenario.__name__: scenario for scenario in (jobs, nat, haproxy, agents, restart, overload, handover)
}


@contextlib.contextmanager
def start_site(scenario: str, options: argparse.Namespace) -> Iterator[Site]:
    size = 1 if scenario in ("overload", "handover") else 3
    flags = ["--trusted-proxy", "127.0.0.1"] if scenario == "haproxy" else []
    with temp_dir() as home, start_cluster(home, size, binary=options.nodes, flags=flags, tls=True) as cluster:
        with contextlib.ExitStack() as stack:
            yield Site(cluster, options, stack)


def main() -> None:
    parser = argparse.ArgumentParser(
        prog="scripts/soak fleet",
        description=__doc__,
        epilog="\n".join(f"{name:10}{scenario.__doc__}" for name, scenario in SCENARIOS.items()),
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("scenarios", nargs="*", metavar="SCENARIO", help="default: all")
    parser.add_argument("--minutes", type=float, default=10, help="duration after the clients have started (default: 10)")
    parser.add_argument("--scale", type=float, default=1, help="factor for the number of clients")
    parser.add_argument("--nodes", type=Path, metavar="BINARY", help="run the nodes with another version, for comparison")
    options = parser.parse_args()
    if unknown := set(options.scenarios) - set(SCENARIOS):
        parser.error(f"unknown scenario: {', '.join(sorted(unknown))}")

    for name in options.scenarios or SCENARIOS:
        say(f"{name}: {SCENARIOS[name].__doc__}")
        with start_site(name, options) as site:
            SCENARIOS[name](site)
            site.finish()


if __name__ == "__main__":
    run_main(main)
