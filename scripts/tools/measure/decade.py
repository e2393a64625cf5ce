"""Installs a site with the manual's commands, and lets it run for ten years without an administrator.

The site has three nodes with TLS and scheduled backups, an agent, a job, a scraper and a check. All of them read one
simulated clock, which moves by a day at first, and then in long steps. After each step, some part of the site is restarted, and
every program does its work once. The test keeps a ledger of that work, and compares it with each year's statement.
"""

import argparse
import contextlib
import json
import os
import re
import subprocess
import time
from collections import Counter
from datetime import date, datetime, timedelta
from pathlib import Path
from typing import Any

from testkit import manual
from testkit.checks import Pending, Problem, expect, expect_equal, say, wait_until
from testkit.clock import Clock
from testkit.cluster import PREPARED_HOSTS, Cluster, Member
from testkit.compat import UTC
from testkit.legacy import local
from testkit.node import SLOW_ELECTIONS, current_binary
from testkit.process import Daemon, run
from testkit.tool import run_main, temp_dir

# The clock starts in the future, so that the CA's end needs the form of dates that certificates have from 2050 on.
FIRST_DAY = datetime(2031, 1, 5, 11, tzinfo=UTC)
# This is within the 40 days by which a cluster follows its nodes' clocks on its own.
LONG_STEP_DAYS = 35
ALL_NODES_RESTART_EVERY = 10


class Site:
    """The nodes and their programs. All commands run in one directory."""

    def __init__(self, home: Path, cluster: Cluster[Member], clock: Clock) -> None:
        self.home = home
        self.cluster = cluster
        self.clock = clock
        self.agent: Daemon | None = None
        self.bytes_by_year: Counter[int] = Counter()
        self.jobs_by_year: Counter[int] = Counter()
        self.start_seconds = 0.0

    def shell(self, script: str, user: str = "nobody", check: bool = True) -> subprocess.CompletedProcess[str]:
        """Runs commands of the manual. Only the user `admin` has a saved login."""
        env = {"HOME": self.home / f"home-{user}", "PATH": f"{self.home}:{os.environ['PATH']}"}
        return run("sh", "-ec", self.localize(script), clock=self.clock, env=env, cwd=self.home, check=check)

    def localize(self, text: str) -> str:
        """Replaces the manual's addresses and directories."""
        for number, member in enumerate(self.cluster.members, 1):
            text = re.sub(rf"https://n{number}(\.example)?:8089", member.api, text)
        return re.sub(r"/etc/quartermaster(-check)?|/var/lib(?=/quartermaster-agent)|/var/log", str(self.home), text)

    def install(self) -> None:
        (self.home / "quartermaster").symlink_to(self.cluster.binary)
        ports = local.free_ports(3)
        prepare = manual.commands("operate/install.md", "cluster prepare --name").split(" n1.example")[0]
        self.shell(f"{prepare} --api-port {ports[0]} --peer-port {ports[1]} {' '.join(PREPARED_HOSTS)}; cp operator/ca.pem .")

        for host in PREPARED_HOSTS:
            member = self.cluster.new_member()
            backups = self.home / f"backups-{member.id}"
            backups.mkdir()
            member.flags += ("--prepared", self.home / f"nodes/{host}.node", "--backup-folder", backups)
            member.listen_on(host, ports)
        self.cluster.start_all()

        self.shell(manual.commands("operate/install.md", "quartermaster login").removesuffix("quartermaster status"), "admin")
        wait_until("all nodes vote", lambda: "3 of 3 up" in self.shell("quartermaster status", "admin", check=False).stdout)
        self.shell("quartermaster license issue --quota 100GB", "admin")
        for page, words in [
            ("guides/seats.md", "--seats review=2"),
            ("guides/seats.md", "user create batch"),
            ("guides/agent.md", "user create web"),
            ("operate/monitoring.md", "user create prometheus"),
            ("operate/monitoring.md", "user create monitor"),
            ("operate/backup.md", "settings set --backup-every"),
        ]:
            self.shell(manual.commands(page, words), "admin")

        tokens = "for name in unused revoked; do quartermaster token create --of monitor --label $name --out $name.token; done"
        self.shell(f"{tokens}; quartermaster token revoke revoked", "admin")

        (self.home / "check_quartermaster").write_text(self.localize(manual.block("operate/monitoring.md", "exec quartermaster")))
        (self.home / "check_quartermaster").chmod(0o755)
        (self.home / "nginx").mkdir()
        # The agent's timers run in real time. These two settings spare each step a wait of a minute.
        self.shell("quartermaster settings set --report-interval 1s", "admin")
        settings = 'host = "web-1"\nscan_interval_ms = 200\n' + manual.block("guides/agent.md", "/var/log/nginx")
        (self.home / "agent.toml").write_text(self.localize(settings), encoding="utf-8")
        self.shell("quartermaster agent --config agent.toml --once")
        self.restart_agent()

    def restart_agent(self) -> None:
        self.stop_agent()
        command = (self.cluster.binary, "agent", "--config", self.home / "agent.toml")
        self.agent = Daemon(*command, log=self.home / "agent.log", clock=self.clock, env={"FAKETIME_NO_CACHE": 1})

    def stop_agent(self) -> None:
        if self.agent:
            self.agent.stop()

    def curl(self, token: str, url: str, check: bool = True) -> subprocess.CompletedProcess[str]:
        return self.shell(f'curl -fsS --cacert ca.pem -H "Authorization: Bearer $(cat {token}.token)" "{url}"', check=check)

    def read(self, path: str) -> Any:
        """Reads from the API with the check's token."""
        return json.loads(self.curl("monitor", f"https://n1:8089/api/v1/{path}").stdout)

    def step(self, number: int, days: int) -> None:
        """Moves the clock, and restarts the nodes, one of them, or the agent."""
        members = self.cluster.members
        if number % ALL_NODES_RESTART_EVERY == 0:
            self.cluster.close()
        elif number % 4 == 0:
            members[number % len(members)].stop()
        elif number % 7 == 0:
            self.restart_agent()

        self.clock.set(self.clock.now() + timedelta(days=days))
        started = time.monotonic()
        self.cluster.start_all()
        if number % ALL_NODES_RESTART_EVERY == 0:
            self.start_seconds = time.monotonic() - started

        # The agent spreads new bytes over the time since its last scan, so that scan must follow the step.
        soon = f"{self.clock.now() + timedelta(seconds=1):%FT%T}"
        wait_until(f"the agent reports after {soon}", lambda: self.read("slaves/web-1")["last_report"] > soon, ignore=(Problem,))

    def work(self, number: int) -> None:
        """Lets the agent, the job and the scraper do their work."""
        year = self.clock.now().year
        size = 1_000_000 + number
        log = self.home / "nginx/access.log"
        if log.exists():
            log.replace(log.with_suffix(".log.1"))
        log.write_bytes(os.urandom(size).hex()[: size - 1].encode() + b"\n")
        # The kernel dates files by the real clock.
        os.utime(log, (self.clock.now().timestamp(),) * 2)
        self.bytes_by_year[year] += size

        job = self.shell(manual.block("guides/seats.md", "export QUARTERMASTER_ADDR").replace("./solve input", "echo solved"))
        expect_equal((job.stdout, job.stderr), ("solved\n", ""), "the output of the job")
        self.jobs_by_year[year] += 1

        for member in self.cluster.members:
            expect("quartermaster_build_info" in self.curl("prometheus", f"{member.api}/metrics").stdout, "a scrape has metrics")

        def is_counted() -> bool | Pending:
            assert self.agent
            self.agent.expect_running()
            used = self.read("pools/web")["used_bytes"]
            return used == size or Pending(f"{used} of {size} bytes")

        wait_until("the agent has reported today's log", is_counted)

    def wait_for_quiet_check(self) -> None:
        """A step makes every backup old and every slave silent. Those warnings must end, and no other may appear."""

        def is_quiet() -> bool | Pending:
            # The free space of this machine is not part of the site.
            check = self.shell("check_quartermaster --ignore disk_nearly_full", check=False)
            return check.returncode == 0 or Pending(check.stdout + check.stderr)

        def has_backup() -> bool | Pending:
            backups = self.read("cluster")["backups"]
            return (backups["last_good"] or {}).get("ended", "").startswith(today) or Pending(backups)

        today = f"{self.clock.now():%F}"
        wait_until(f"there is a backup of {today}", has_backup)
        wait_until(f"the check is quiet on {today}", is_quiet)

    def compare_with_ledger(self, year: int) -> None:
        last_day = min(date(year, 12, 31), self.clock.now().date())
        period = f"from={year}-01-01&to={last_day}"
        expect_equal(self.read(f"statement?{period}")["used_bytes"], self.bytes_by_year[year], f"the bytes of {year}")
        checkouts = sum(day["granted"] for day in self.read(f"seats/review/history?{period}")["items"])
        expect_equal(checkouts, self.jobs_by_year[year], f"the jobs of {year}")

    def print_sizes(self) -> None:
        def megabytes(folder: Path) -> float:
            return int(run("du", "-sk", folder, check=False).stdout.split()[0]) / 1024

        members = self.cluster.members
        disk = max(megabytes(member.data) for member in members)
        backup = max(file.stat().st_size for file in self.home.glob("backups-*/*.backup")) / 2**20
        memory = max(member.peak_megabytes() for member in members)
        agent = megabytes(self.home / "quartermaster-agent")
        figures = f"{disk:9.1f} {backup:9.2f} {memory:9} {self.start_seconds:9.1f} {agent:9.2f}"
        print(f"{self.clock.now():%F} {figures}", flush=True)

    def check_at_the_end(self) -> None:
        for token in ("unused", "revoked"):
            refusal = self.curl(token, "https://n1:8089/api/v1/whoami", check=False)
            expect("401" in refusal.stderr, f"the {token} token has ended", show=True)
        expect(self.shell("quartermaster whoami", "admin", check=False).returncode != 0, "the administrator's login has ended")

        # The administrator returns, with nothing but the operator directory.
        self.shell(manual.commands("operate/install.md", "quartermaster login"), "admin")
        self.shell("quartermaster journal verify", "admin")
        newest = max(self.home.glob("backups-*/*.backup"), key=lambda file: file.stat().st_mtime)
        self.shell(f"quartermaster backup verify {newest} --ca ca.pem")
        made = json.loads(self.shell(f"quartermaster backup inspect {newest} -o json").stdout)["time"]
        expect_equal(made[:10], self.clock.now().date().isoformat(), "the day of the newest backup, which verifies", show=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--days", type=int, default=3653, help="length of the run (default: ten years)")
    parser.add_argument("--daily", type=int, default=40, help="number of steps of one day (default: 40)")
    options = parser.parse_args()
    steps = [1] * options.daily + [LONG_STEP_DAYS] * -((options.daily - options.days) // LONG_STEP_DAYS)

    with temp_dir() as home, contextlib.ExitStack() as stack:
        clock = Clock(home / "clock", FIRST_DAY)
        cluster = stack.enter_context(contextlib.closing(Cluster(Member, current_binary(), home, SLOW_ELECTIONS, clock, True)))
        site = Site(home, cluster, clock)
        stack.callback(site.stop_agent)
        site.install()
        site.work(0)
        site.wait_for_quiet_check()

        print(f"{'day':10} {'disk MB':>9} {'backup MB':>9} {'memory MB':>9} {'start s':>9} {'agent MB':>9}")
        for number, days in enumerate(steps, 1):
            year = clock.now().year
            site.step(number, days)
            site.work(number)
            site.wait_for_quiet_check()
            if clock.now().year > year or number == len(steps):
                site.compare_with_ledger(year)
                site.print_sizes()

        site.check_at_the_end()
        say(f"the site has worked for {sum(steps)} days, and each year's totals have equalled the ledger")


if __name__ == "__main__":
    run_main(main)
