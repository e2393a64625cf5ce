"""Three pipelines of Debian's rsyslog and mtail serve two teams, with the configuration from docs/budgets.md.

Agents and the leader are killed, and each pool's usage must still equal the size of its output files. One team's gate
must close within the documented overshoot while the other team loses no line, and must reopen at midnight, also when
the cluster is down. All intervals have their default values, so a run takes about six minutes.
"""

import argparse
import contextlib
import json
import random
import re
import socket
import time
from collections import Counter
from collections.abc import Mapping
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any

from compat import UTC
from packages.debian import unpack_packages
from testkit import ROOT
from testkit.checks import Pending, Problem, expect, say, wait_until
from testkit.clock import Clock
from testkit.cluster import LARGE_LICENSE, start_cluster
from testkit.legacy import local
from testkit.node import current_binary
from testkit.process import Daemon, run
from testkit.tool import run_main, temp_dir

PACKAGES = ["rsyslog", "mtail", "libestr0", "libfastjson4", "liblognorm5"]
TEAMS = ["web", "shop"]
# The sum of the delays under "Overshoot" in the guide.
DELAY_SECONDS = 26
# Long enough for web to get from near to closed.
GATE_SECONDS = 150
GUIDE = (ROOT / "docs" / "budgets.md").read_text(encoding="utf-8")


def from_guide(language: str, replacements: Mapping[str, object]) -> str:
    """Returns the guide's first code block in a language, with local paths and ports."""
    text = str(re.findall(rf"^```{language}\n(.*?)^```", GUIDE, re.DOTALL | re.MULTILINE)[0])
    for old, new in replacements.items():
        if old not in text:
            raise Problem(f"the guide's {language} block no longer contains {old}")
        text = text.replace(old, str(new))
    return text


class Pipeline:
    """One machine with rsyslog, mtail and an agent."""

    def __init__(self, site: "Site", name: str) -> None:
        self.site, self.home = site, site.work / name
        self.port, self.metrics_port = local.free_ports(2)
        self.daemons: dict[str, Daemon] = {}
        self.sent: Counter[str] = Counter()
        for folder in ("gate", "logs", "mtail"):
            (self.home / folder).mkdir(parents=True)
        (self.home / "logs/sizes.log").touch()
        gate = {"/var/lib/quartermaster-gate": self.home / "gate"}
        rsyslog = from_guide("rsyslog", {"5140": self.port, "/var/log/teams": self.home / "logs", **gate})
        agent = from_guide(
            "toml",
            {
                "3903": self.metrics_port,
                "/var/lib/quartermaster-agent": self.home / "state",
                re.findall(r"^addr = .*\nca = .*", GUIDE, re.MULTILINE)[0]: f"addr = {site.addresses}\nhost = '{name}'",
                "/etc/quartermaster/shippers.password": site.work / "admin.password",
                **gate,
            },
        )
        # The command stands in for the guide's systemd path unit.
        reload = ["/bin/sh", "-c", 'kill -HUP "$(cat "$0")"', str(self.home / "rsyslog.pid")]
        (self.home / "agent.toml").write_text(f"{agent}command = {json.dumps(reload)}\n", encoding="utf-8")
        (self.home / "rsyslog.conf").write_text(rsyslog, encoding="utf-8")
        (self.home / "mtail/teams.mtail").write_text(from_guide("mtail", {}), encoding="utf-8")

    def start(self, program: str) -> None:
        """Starts a program, and kills it first if it is running."""
        self.kill(program)
        usr, home = self.site.work / "debian/usr", self.home
        [modules] = usr.glob("lib/*/rsyslog")
        commands: dict[str, list[object]] = {
            "agent": [self.site.binary, "agent", "--config", home / "agent.toml"],
            "mtail": [usr / "bin/mtail", "--progs", home / "mtail", "--logs", home / "logs/sizes.log", "--logtostderr"]
            + ["--address", "127.0.0.1", "--port", self.metrics_port],
            "rsyslog": ["env", f"LD_LIBRARY_PATH={modules.parent}", usr / "sbin/rsyslogd", "-n", "-M", modules]
            + ["-f", home / "rsyslog.conf", "-i", home / "rsyslog.pid"],
        }
        clock = None if program == "mtail" else self.site.clock
        self.daemons[program] = Daemon(*commands[program], log=home / f"{program}.log", clock=clock)

    def kill(self, program: str) -> None:
        if daemon := self.daemons.pop(program, None):
            daemon.kill()

    def start_all(self) -> None:
        self.start("mtail")
        self.start("agent")
        wait_until("the agent has a baseline", self.has_scraped)
        self.start("rsyslog")
        wait_until("rsyslog has started", (self.home / "rsyslog.pid").exists)
        time.sleep(1)
        self.connection = socket.create_connection(("127.0.0.1", self.port))

    def has_scraped(self) -> bool:
        status = run(self.site.binary, "agent", "status", "-o", "json", "--state-dir", self.home / "state", check=False)
        return status.returncode == 0 and any(counter["scraped"] for counter in json.loads(status.stdout)["counters"])

    def send(self, team: str, lines: int) -> None:
        """Sends numbered lines of about 1,000 bytes, which include text that is not valid UTF-8."""
        for _ in range(lines):
            self.sent[team] += 1
            head = f"<14>Jan  1 00:00:00 app {team}-test: #{self.sent[team]}# é".encode()
            self.connection.sendall(head + b"\xff" + b"x" * random.randrange(900, 1_000) + b"\n")

    def output(self, place: str, team: str) -> bytes:
        file = self.home / "logs" / place / f"{team}.log"
        return file.read_bytes() if file.exists() else b""

    def size(self, place: str, team: str) -> int:
        file = self.home / "logs" / place / f"{team}.log"
        return file.stat().st_size if file.exists() else 0

    def numbers(self, team: str, *places: str) -> list[int]:
        return sorted(int(number) for place in places for number in re.findall(rb"#(\d+)#", self.output(place, team)))

    def gate(self, team: str) -> str:
        table = json.loads((self.home / "gate/teams.json").read_text(encoding="utf-8"))
        return str(next((row["value"] for row in table["table"] if row["index"] == team), table["nomatch"]).split()[0])

    def route(self, team: str) -> str:
        """Sends a line, and returns where rsyslog put it."""
        before = {place: self.size(place, team) for place in ("store", "archive")}
        self.send(team, 1)

        def grown() -> str | None:
            return next((place for place, size in before.items() if self.size(place, team) > size), None)

        return str(wait_until("a line arrives", grown, GATE_SECONDS))


class Site:
    """A cluster and three pipelines under one clock."""

    def __init__(self, work: Path, quota: int, stack: contextlib.ExitStack) -> None:
        self.work = work
        self.binary = current_binary()
        self.quota = quota
        self.close_at = quota * 98 // 100
        self.midnight = datetime.now(UTC).replace(hour=0, minute=0, second=0, microsecond=0) + timedelta(days=2)
        self.clock = Clock(work / "clock", self.midnight - timedelta(hours=12))

        self.cluster = stack.enter_context(start_cluster(work, clock=self.clock))
        self.addresses = [member.api for member in self.cluster.members]
        self.cluster.install_licenses(LARGE_LICENSE)
        for team in TEAMS:
            self.cluster.command("pool", "create", team, "--quota", quota, "--slave", f"{team}@*")
        self.cluster.command("user", "create", "shippers", "--role", "reporter", "--new-password-file", work / "admin.password")
        self.pipelines = [Pipeline(self, f"host{number}") for number in range(3)]
        for pipeline in self.pipelines:
            for program in ("agent", "mtail", "rsyslog"):
                stack.callback(pipeline.kill, program)
            pipeline.start_all()
        # The bytes that each team stored on earlier days.
        self.earlier: Counter[str] = Counter()

    def get(self, path: str) -> Any:
        return self.cluster.running()[0].request("GET", path).json()

    def stored(self, team: str) -> int:
        return sum(pipeline.size("store", team) for pipeline in self.pipelines)

    def gates(self, team: str) -> list[str]:
        return [pipeline.gate(team) for pipeline in self.pipelines]

    def routes(self, team: str) -> list[str]:
        return [pipeline.route(team) for pipeline in self.pipelines]

    def send(self, web: int, shop: int) -> None:
        for pipeline in self.pipelines:
            pipeline.send("web", web)
            pipeline.send("shop", shop)

    def check_usage(self) -> None:
        time.sleep(2)
        stored = {team: self.stored(team) - self.earlier[team] for team in TEAMS}

        def is_counted() -> bool | Pending:
            used = {team: self.get(f"pools/{team}").get("used_bytes") for team in TEAMS}
            return used == stored or Pending(used)

        wait_until(f"the pools have used {stored}", is_counted, GATE_SECONDS)
        say(f"each pool's usage equals the size of its output files: {stored}")

    def pass_midnight(self) -> None:
        """Moves the clock to ten seconds before midnight, and waits until midnight has passed."""
        self.earlier = Counter({team: self.stored(team) for team in TEAMS})
        self.clock.set(self.midnight - timedelta(seconds=10))
        time.sleep(4)
        expect(self.routes("web") == ["archive"] * 3, "web is still closed just before midnight", show=True)
        time.sleep((self.midnight - self.clock.now()).total_seconds() + 3)
        self.midnight += timedelta(days=1)


def count_through_kills(site: Site) -> None:
    """Fills 95% of web's quota."""
    rounds = 0
    rounds_per_leader = max(10, site.quota // 1_250_000)
    while (missing := site.quota * 95 // 100 - site.stored("web")) > 0:
        # The last round is smaller, so that it does not close the gate.
        site.send(web=min(100, missing // 3_000 + 1), shop=20)
        time.sleep(0.4)
        rounds += 1
        if rounds % 4 == 0:
            random.choice(site.pipelines).start("agent")
        if rounds % rounds_per_leader == 0:
            leader = site.cluster.leader_first()[0]
            leader.kill()
            site.send(web=10, shop=10)
            time.sleep(2)
            leader.start()
    say(f"killed {rounds // 4} agents and {rounds // rounds_per_leader} leaders")
    site.check_usage()


def close_one_team(site: Site) -> None:
    # After this restart, only the start time shows that shop's counter was reset: its next value is the higher one.
    restarted = site.pipelines[0]
    restarted.kill("agent")
    restarted.start("mtail")
    time.sleep(2)
    restarted.send("shop", restarted.sent["shop"] + 100)
    time.sleep(2)
    restarted.start("agent")
    wait_until("web is near", lambda: site.gates("web") == ["near"] * 3, GATE_SECONDS, interval=0.25)
    began, lines = time.monotonic(), sum(pipeline.sent["web"] for pipeline in site.pipelines)

    def send_and_check() -> bool:
        site.send(web=2, shop=1)
        return all(pipeline.size("archive", "web") > 0 for pipeline in site.pipelines)

    # The rate is proportional to the quota, so that the overshoot fits into its last 2%.
    wait_until("web is diverted", send_and_check, GATE_SECONDS, interval=12_500_000 / site.quota)
    lines = sum(pipeline.sent["web"] for pipeline in site.pipelines) - lines
    line_bytes = site.stored("web") / sum(len(pipeline.numbers("web", "store")) for pipeline in site.pipelines)
    rate = lines * line_bytes / (time.monotonic() - began)
    site.check_usage()
    overshoot = site.stored("web") - site.close_at
    expect(
        0 <= overshoot <= rate * DELAY_SECONDS,
        f"at {rate:.0f} B/s, the overshoot of {overshoot} B ({overshoot / rate:.1f} s) is within {DELAY_SECONDS} s",
        show=True,
    )
    expect(site.gates("shop") == ["open"] * 3, "shop is open", show=True)


def reopen_with_the_cluster(site: Site) -> None:
    site.pass_midnight()
    expect(site.gates("web") == ["open"] * 3 and site.routes("web") == ["store"] * 3, "web reopened at midnight", show=True)
    pool = site.get("pools/web")
    expect(
        pool["used_bytes"] < site.close_at and pool["warning_count"] == 0, "the day closed without a warning for web", show=True
    )


def reopen_without_the_cluster(site: Site) -> None:
    site.cluster.command("pool", "edit", "web", "--quota", 100_000)
    site.send(web=50, shop=5)
    wait_until("web is closed again", lambda: site.routes("web") == ["archive"] * 3, GATE_SECONDS, interval=0.25)
    site.check_usage()
    site.cluster.close()
    running, restarted, stopped = site.pipelines
    restarted.start("agent")
    stopped.kill("agent")
    site.pass_midnight()
    expect(
        site.gates("web") == ["open", "open", "closed"], "a running and a restarted agent reopened without the cluster", show=True
    )
    expect(site.routes("web") == ["store"] * 3, "rsyslog reopened, also where the agent is stopped", show=True)
    site.send(web=5, shop=5)
    stopped.start("agent")
    site.cluster.start_all()
    site.check_usage()


def check_lines(site: Site) -> None:
    for team, places in (("shop", ["store"]), ("web", ["store", "archive"])):
        is_complete = all(one.numbers(team, *places) == list(range(1, one.sent[team] + 1)) for one in site.pipelines)
        lines = sum(pipeline.sent[team] for pipeline in site.pipelines)
        expect(is_complete, f"each of {team}'s {lines} lines is in the {' or '.join(places)} exactly once", show=True)


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/soak budgets", description=__doc__)
    parser.add_argument("--quota", type=int, default=50, metavar="MB", help="each team's quota (default: %(default)s)")
    options = parser.parse_args()

    with temp_dir() as work, contextlib.ExitStack() as stack:
        unpack_packages(work / "debian", *PACKAGES)
        site = Site(work, options.quota * 1_000_000, stack)
        try:
            for phase in (count_through_kills, close_one_team, reopen_with_the_cluster, reopen_without_the_cluster):
                phase(site)
            check_lines(site)
        except Problem:
            for program, daemon in site.pipelines[0].daemons.items():
                say(f"{program}:\n{daemon.log_tail(15)}")
            raise


if __name__ == "__main__":
    run_main(main)
