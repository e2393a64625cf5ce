"""A machine that runs a recipe from examples/budgets, with local paths and ports."""

import json
import os
import random
import re
import shutil
import socket
import time
from collections import Counter
from pathlib import Path
from typing import Any

from testkit import ROOT
from testkit.checks import expect, wait_until
from testkit.clock import Clock
from testkit.cluster import Cluster
from testkit.legacy import local
from testkit.node import current_binary
from testkit.process import Daemon, run

RECIPES = ROOT / "examples/budgets"
PACKAGES = ["rsyslog", "mtail", "libestr0", "libfastjson4", "liblognorm5"]
# Long enough for a report at the default interval, and for the gate to react to it.
GATE_SECONDS = 180


def connect(port: int) -> socket.socket:
    connection: socket.socket = wait_until(
        f"port {port} is open", lambda: socket.create_connection(("127.0.0.1", port)), ignore=(OSError,)
    )
    return connection


class Pipeline:
    """rsyslog, mtail and an agent. `work` must have `PACKAGES` unpacked in `debian`, and the cluster a user `shippers`."""

    recipe = "rsyslog"
    uses_mtail = True

    def __init__(self, work: Path, cluster: Cluster[Any], name: str, clock: Clock | None = None) -> None:
        self.usr, self.home, self.name, self.clock = work / "debian/usr", work / name, name, clock
        self.port, self.metrics_port, self.probe_port = local.free_ports(3)
        self.daemons: dict[str, Daemon] = {}
        self.sent: Counter[str] = Counter()
        for folder in ("gate", "logs", "containers"):
            (self.home / folder).mkdir(parents=True)
        (self.home / "logs/sizes.log").touch()

        self.local_values = {
            "5140": self.port,
            "3903|2020": self.metrics_port,
            "0.0.0.0:8092": f"127.0.0.1:{self.probe_port}",
            "/etc/shipper": self.home,
            "/etc/quartermaster/shippers.token": work / "shippers.token",
            "/var/lib/quartermaster-agent": self.home / "state",
            "/var/lib/quartermaster-gate": self.home / "gate",
            "/var/log/containers": self.home / "containers",
            "/var/log/teams": self.home / "logs",
            "addr = .*\nca = .*": f"addr = {[member.api for member in cluster.members]}",
        }
        for file in (RECIPES / self.recipe).iterdir():
            (self.home / file.name).write_text(self.localize(file.read_text(encoding="utf-8")), encoding="utf-8")

        if (self.home / "quartermaster-gate.service").exists():
            # The gate's command stands in for the systemd unit.
            reload = ["/bin/sh", "-c", 'kill -HUP "$(cat "$0")"', str(self.home / "shipper.pid")]
            with (self.home / "agent.toml").open("a", encoding="utf-8") as settings:
                settings.write(f"command = {json.dumps(reload)}\n")

    def localize(self, text: str) -> str:
        values = list(self.local_values.values())
        pattern = "|".join(f"({old})" for old in self.local_values)
        text = re.sub(pattern, lambda found: str(values[(found.lastindex or 0) - 1]), text)
        expect(".example" not in text, f"no address of the recipe {self.recipe} is left")
        return text

    def agent_command(self) -> list[object]:
        return [current_binary(), "agent", "--config", self.home / "agent.toml", "--host", self.name]

    def mtail_command(self) -> list[object]:
        files = ["--progs", RECIPES / "teams.mtail", "--logs", self.home / "logs/sizes.log"]
        return [self.usr / "bin/mtail", *files, "--logtostderr", "--address", "127.0.0.1", "--port", self.metrics_port]

    def shipper_command(self) -> list[object]:
        [modules] = self.usr.glob("lib/*/rsyslog")
        files = ["-M", modules, "-f", self.home / "teams.conf", "-i", self.home / "shipper.pid"]
        return ["env", f"LD_LIBRARY_PATH={modules.parent}", self.usr / "sbin/rsyslogd", "-n", *files]

    def start(self, program: str) -> None:
        """Starts a program, and kills it first if it is running."""
        self.kill(program)
        command = {"agent": self.agent_command, "mtail": self.mtail_command, "shipper": self.shipper_command}[program]()
        clock = None if program == "mtail" else self.clock
        self.daemons[program] = Daemon(*command, log=self.home / f"{program}.log", clock=clock)
        if program == "shipper":
            self.wait_for_shipper()

    def kill(self, program: str) -> None:
        if daemon := self.daemons.pop(program, None):
            daemon.kill()

    def close(self) -> None:
        for program in list(self.daemons):
            self.kill(program)

    def start_all(self) -> None:
        """Starts the agent first, so that it needs no baseline."""
        self.start("agent")
        self.wait_for_agent()
        if self.uses_mtail:
            self.start("mtail")
            connect(self.metrics_port).close()
            # mtail does not say when it has opened its log.
            time.sleep(2)
        self.start("shipper")

    def wait_for_agent(self) -> None:
        wait_until("the agent has tried to scrape", lambda: self.status().get("counters"))

    def wait_for_shipper(self) -> None:
        self.connection = connect(self.port)

    def status(self) -> Any:
        status = run(current_binary(), "agent", "status", "-o", "json", "--state-dir", self.home / "state", check=False)
        return json.loads(status.stdout or "{}")

    def send(self, team: str, lines: int) -> None:
        """Sends numbered lines of about 1,000 bytes, which include text that is not valid UTF-8."""
        for _ in range(lines):
            self.sent[team] += 1
            head = f"<14>Jan  1 00:00:00 app {team}-test: #{self.sent[team]}# é".encode()
            self.write(team, head + b"\xff" + b"x" * random.randrange(900, 1_000) + b"\n")

    def write(self, team: str, line: bytes) -> None:
        self.connection.sendall(line)

    def file(self, place: str, team: str) -> Path:
        return self.home / "logs" / place / f"{team}.log"

    def output(self, place: str, team: str) -> bytes:
        file = self.file(place, team)
        return file.read_bytes() if file.exists() else b""

    def size(self, place: str, team: str) -> int:
        file = self.file(place, team)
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


class SyslogNg(Pipeline):
    """Runs the syslog-ng below the directory QM_SYSLOG_NG, which is / for an installed one."""

    recipe = "syslog-ng"

    def program(self, name: str) -> list[object]:
        usr = Path(os.environ["QM_SYSLOG_NG"]) / "usr"
        loader = min(usr.glob("lib/*/ld-linux*"))
        return [loader, "--library-path", f"{loader.parent}:{usr}/lib/syslog-ng", usr / "sbin" / name]

    def shipper_command(self) -> list[object]:
        main = f'@version: 4.8\noptions {{ stats(level(1)); use-dns(no); }};\n@include "{self.home}/teams.conf"\n'
        (self.home / "main.conf").write_text(main, encoding="utf-8")

        [modules] = Path(os.environ["QM_SYSLOG_NG"]).glob("usr/lib/syslog-ng/[0-9]*")
        files = {"cfgfile": "main.conf", "pidfile": "shipper.pid", "persist-file": "persist", "control": "control"}
        flags = [f"--{flag}={self.home / name}" for flag, name in files.items()]
        return [*self.program("syslog-ng"), "--foreground", "--stderr", "--no-caps", f"--module-path={modules}", *flags]


class FluentBit(Pipeline):
    """Runs the program QM_FLUENT_BIT, or an installed one."""

    recipe = "fluent-bit"
    uses_mtail = False
    program = os.environ.get("QM_FLUENT_BIT") or shutil.which("fluent-bit")

    def shipper_command(self) -> list[object]:
        for team in ("web", "shop"):
            self.write(team, b"")
        return [self.program, f"--config={self.home}/fluent-bit.conf"]

    def wait_for_shipper(self) -> None:
        connect(self.metrics_port).close()

    def write(self, team: str, line: bytes) -> None:
        with (self.home / f"containers/pod_{team}_app.log").open("ab") as log:
            log.write(line)

    def file(self, place: str, team: str) -> Path:
        return super().file(place, "all" if place == "archive" else team)
