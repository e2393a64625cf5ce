"""Three pipelines of Debian's rsyslog and mtail serve two teams, with the configuration from docs/budgets.md.

Agents and the leader are killed, and each pool's usage must still equal the size of its output files. One team's gate
must close within the documented overshoot while the other team loses no line, and must reopen at midnight, also when
the cluster is down. All intervals have their default values, so a run takes about six minutes.
"""

import argparse
import contextlib
import json
import os
import random
import re
import signal
import socket
import subprocess
import tempfile
import time
from collections import Counter
from collections.abc import Callable, Mapping
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any

from author import Author
from compat import UTC
from harness import Cluster, Member, done
from nodes import ROOT, Clock, Daemon, Problem, ended, local, run, say

from measure.lists import install_license

PACKAGES = ["rsyslog", "mtail", "libestr0", "libfastjson4", "liblognorm5"]
TEAMS = ["web", "shop"]
QUOTA = 50_000_000
CLOSE_AT = QUOTA * 98 // 100
# The sum of the delays under "Overshoot" in the guide.
DELAY_SECONDS = 26
# Long enough for web to get from near to closed.
PATIENCE_SECONDS = 150
GUIDE = (ROOT / "docs" / "budgets.md").read_text(encoding="utf-8")


def from_guide(language: str, replacements: Mapping[str, object]) -> str:
    """Returns the guide's first code block in a language, with local paths and ports."""
    text = str(re.findall(rf"^```{language}\n(.*?)^```", GUIDE, re.DOTALL | re.MULTILINE)[0])
    for old, new in replacements.items():
        if old not in text:
            raise Problem(f"the guide's {language} block no longer contains {old}")
        text = text.replace(old, str(new))
    return text


def unpack(folder: Path) -> None:
    """Unpacks the packages instead of installing them, which would start their services."""
    folder.mkdir()
    download = ["apt-get", "-qq", "-o", "APT::Sandbox::User=root", "download", *PACKAGES]
    if subprocess.run(download, cwd=folder, check=False).returncode != 0:
        raise Problem("cannot download rsyslog and mtail: run apt-get update")
    for package in list(folder.glob("*.deb")):
        subprocess.run(["dpkg-deb", "--extract", package, folder], check=True)


def wait(what: str, value: Callable[[], object], wanted: object, meanwhile: Callable[[], None] = lambda: None) -> None:
    def check() -> tuple[bool, str]:
        meanwhile()
        time.sleep(0.2)
        found = value()
        return found == wanted, f"found {found}, expected {wanted}"

    local.wait_for(what, PATIENCE_SECONDS, check)


def expect(holds: bool, what: str) -> None:
    if not holds:
        raise Problem(f"not true: {what}")
    say(what)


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
        self.daemons[program] = Daemon(commands[program], home / f"{program}.log", clock)

    def kill(self, program: str) -> None:
        if daemon := self.daemons.pop(program, None):
            daemon.kill()

    def start_all(self) -> None:
        self.start("mtail")
        self.start("agent")
        wait("the agent has a baseline", self.has_scraped, True)
        self.start("rsyslog")
        wait("rsyslog has started", (self.home / "rsyslog.pid").exists, True)
        time.sleep(1)
        self.connection = socket.create_connection(("127.0.0.1", self.port))

    def has_scraped(self) -> bool:
        status = run(self.site.binary, ["agent", "status", "-o", "json", "--state-dir", self.home / "state"])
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

        def grown() -> tuple[str | None, str]:
            return next((place for place, size in before.items() if self.size(place, team) > size), None), "it is lost"

        return str(local.wait_for("a line arrives", PATIENCE_SECONDS, grown))


class Site:
    """A cluster and three pipelines under one clock."""

    def __init__(self, work: Path, binary: Path, stack: contextlib.ExitStack) -> None:
        self.work, self.binary = work, binary
        self.midnight = datetime.now(UTC).replace(hour=0, minute=0, second=0, microsecond=0) + timedelta(days=2)
        self.clock = clock = Clock(work / "clock", self.midnight - timedelta(hours=12))

        class ClockedMember(Member):
            def spawn(self) -> None:
                self.clock = clock
                super().spawn()

        self.cluster = Cluster(ClockedMember, binary, work)
        stack.callback(self.cluster.close)
        self.cluster.form(3)
        self.addresses = [member.api for member in self.cluster.members]
        by = Author(self.cluster.members[0], clock, work)
        install_license(by)
        if by.surprises:
            raise Problem("\n".join(by.surprises))
        for team in TEAMS:
            self.command("pool", "create", team, "--quota", QUOTA, "--slave", f"{team}@*")
        self.command("user", "create", "shippers", "--role", "reporter", "--new-password-file", work / "admin.password")
        self.pipelines = [Pipeline(self, f"host{number}") for number in range(3)]
        for pipeline in self.pipelines:
            for program in ("agent", "mtail", "rsyslog"):
                stack.callback(pipeline.kill, program)
            pipeline.start_all()
        # The bytes that each team stored on earlier days.
        self.earlier: Counter[str] = Counter()

    def command(self, *arguments: object) -> None:
        first, *others = self.cluster.running()
        done(first.command(*arguments, then=others))

    def get(self, path: str) -> Any:
        return self.cluster.running()[0].ask("GET", path).json()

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
        wait("usage equals output", lambda: {team: self.get(f"pools/{team}").get("used_bytes") for team in TEAMS}, stored)
        say(f"each pool's usage equals the size of its output files: {stored}")

    def pass_midnight(self) -> None:
        """Moves the clock to ten seconds before midnight, and waits until midnight has passed."""
        self.earlier = Counter({team: self.stored(team) for team in TEAMS})
        self.clock.set(self.midnight - timedelta(seconds=10))
        time.sleep(4)
        expect(self.routes("web") == ["archive"] * 3, "web is still closed just before midnight")
        time.sleep((self.midnight - self.clock.now()).total_seconds() + 3)
        self.midnight += timedelta(days=1)


def count_through_kills(site: Site) -> None:
    """Fills 95% of web's quota."""
    rounds = 0
    while site.stored("web") < QUOTA * 95 // 100:
        site.send(web=100, shop=20)
        time.sleep(0.4)
        rounds += 1
        if rounds % 4 == 0:
            random.choice(site.pipelines).start("agent")
        if rounds % 40 == 0:
            leader = site.cluster.by_rank()[0]
            leader.kill()
            site.send(web=10, shop=10)
            time.sleep(2)
            leader.start()
    say(f"killed {rounds // 4} agents and {rounds // 40} leaders")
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
    wait("web is near", lambda: site.gates("web"), ["near"] * 3)
    began, lines = time.monotonic(), sum(pipeline.sent["web"] for pipeline in site.pipelines)

    def diverted() -> list[bool]:
        return [pipeline.size("archive", "web") > 0 for pipeline in site.pipelines]

    wait("web is diverted", diverted, [True] * 3, meanwhile=lambda: site.send(web=2, shop=1))
    lines = sum(pipeline.sent["web"] for pipeline in site.pipelines) - lines
    line_bytes = site.stored("web") / sum(len(pipeline.numbers("web", "store")) for pipeline in site.pipelines)
    rate = lines * line_bytes / (time.monotonic() - began)
    site.check_usage()
    overshoot = site.stored("web") - CLOSE_AT
    expect(
        0 <= overshoot <= rate * DELAY_SECONDS,
        f"at {rate:.0f} B/s, the overshoot of {overshoot} B ({overshoot / rate:.1f} s) is within {DELAY_SECONDS} s",
    )
    expect(site.gates("shop") == ["open"] * 3, "shop is open")


def reopen_with_the_cluster(site: Site) -> None:
    site.pass_midnight()
    expect(site.gates("web") == ["open"] * 3 and site.routes("web") == ["store"] * 3, "web reopened at midnight")
    pool = site.get("pools/web")
    expect(pool["used_bytes"] < CLOSE_AT and pool["warning_count"] == 0, "the day closed without a warning for web")


def reopen_without_the_cluster(site: Site) -> None:
    site.command("pool", "edit", "web", "--quota", 100_000)
    site.send(web=50, shop=5)
    wait("web is closed again", lambda: site.routes("web"), ["archive"] * 3)
    site.check_usage()
    site.cluster.close()
    running, restarted, stopped = site.pipelines
    restarted.start("agent")
    stopped.kill("agent")
    site.pass_midnight()
    expect(site.gates("web") == ["open", "open", "closed"], "a running and a restarted agent reopened without the cluster")
    expect(site.routes("web") == ["store"] * 3, "rsyslog reopened, also where the agent is stopped")
    site.send(web=5, shop=5)
    stopped.start("agent")
    for member in site.cluster.members:
        member.spawn()
    for member in site.cluster.members:
        member.wait_until_ready()
    site.check_usage()


def check_lines(site: Site) -> None:
    for team, places in (("shop", ["store"]), ("web", ["store", "archive"])):
        is_complete = all(one.numbers(team, *places) == list(range(1, one.sent[team] + 1)) for one in site.pipelines)
        lines = sum(pipeline.sent[team] for pipeline in site.pipelines)
        expect(is_complete, f"each of {team}'s {lines} lines is in the {' or '.join(places)} exactly once")


def soak(work: Path, binary: Path) -> None:
    unpack(work / "debian")
    with contextlib.ExitStack() as stack:
        site = Site(work, binary, stack)
        try:
            for phase in (count_through_kills, close_one_team, reopen_with_the_cluster, reopen_without_the_cluster):
                phase(site)
            check_lines(site)
        except (Problem, local.Problem):
            for program, daemon in site.pipelines[0].daemons.items():
                say(f"{program}:\n{daemon.last_words(15)}")
            raise


if __name__ == "__main__":
    parser = argparse.ArgumentParser(prog="scripts/soak budgets", description=__doc__)
    parser.add_argument("kind", help=argparse.SUPPRESS)
    parser.parse_args()
    signal.signal(signal.SIGTERM, ended)
    with tempfile.TemporaryDirectory(prefix="quartermaster-budgets-") as folder:
        try:
            soak(Path(folder), Path(os.environ["QUARTERMASTER_BIN"]).resolve())
        except (Problem, local.Problem) as problem:
            raise SystemExit(f"error: {problem}") from None
