"""Ships audit records to Debian's rsyslog with the audit guide's service, through restarts, an election and a restore.

The test runs the unit's command with the unit's variables, and stops it as systemd does. With `--export`, it measures
the time and memory of exporting many records instead.
"""

import argparse
import contextlib
import json
import os
import re
import shlex
import signal
import socket
import subprocess
import time
from collections import Counter
from pathlib import Path
from typing import Any

from packages.debian import unpack_packages
from testkit import manual
from testkit.checks import Pending, expect, expect_equal, say, wait_until
from testkit.cluster import LARGE_LICENSE, Cluster, Member
from testkit.legacy import local
from testkit.node import current_binary
from testkit.process import Daemon, environment, peak_megabytes, run
from testkit.tool import run_main, temp_dir

PAGE = "guides/audit.md"
PACKAGES = ["rsyslog", "libestr0", "libfastjson4", "liblognorm5"]


class Site:
    """A cluster, rsyslog and the service."""

    def __init__(self, home: Path, cluster: Cluster[Member]) -> None:
        self.home = home
        self.cluster = cluster
        [self.port] = local.free_ports(1)
        self.rsyslog: Daemon | None = None
        self.service: subprocess.Popen[bytes] | None = None
        self.changes = 0

    def localize(self, text: str) -> str:
        """Replaces the manual's addresses and directories, and systemd's specifiers."""
        for number, member in enumerate(self.cluster.members, 1):
            text = text.replace(f"https://n{number}.example:8089", member.api)
        return re.sub("%d|%S|/var/log", str(self.home), text).replace("5140", str(self.port))

    def install(self) -> None:
        unpack_packages(self.home / "debian", *PACKAGES)
        (self.home / "rsyslog.conf").write_text(self.localize(manual.block(PAGE, "maxMessageSize")), encoding="utf-8")
        (self.home / "quartermaster").symlink_to(self.cluster.binary)
        (self.home / "ca.pem").symlink_to(self.cluster.ca)
        (self.home / "quartermaster-audit").mkdir()
        for line in manual.commands(PAGE, "user create siem").splitlines():
            self.cluster.command(*line.replace("siem.token", f"{self.home}/siem.token").split()[1:])

    def start_rsyslog(self) -> None:
        usr = self.home / "debian/usr"
        [modules] = usr.glob("lib/*/rsyslog")
        files = ["-M", modules, "-f", self.home / "rsyslog.conf", "-i", self.home / "rsyslog.pid"]
        env = {"LD_LIBRARY_PATH": modules.parent}
        self.rsyslog = Daemon(usr / "sbin/rsyslogd", "-n", *files, log=self.home / "rsyslog.log", env=env)
        wait_until("rsyslog listens", lambda: socket.create_connection(("127.0.0.1", self.port)), ignore=(OSError,)).close()

    def start_service(self) -> None:
        unit = self.localize(manual.block(PAGE, "[Service]")).replace("\\\n", " ")
        variables = dict(re.findall(r"(QUARTERMASTER_\w+)=(\S+)", unit))
        [command] = re.findall(r"^ExecStart=(.*)$", unit, re.MULTILINE)
        env = environment(env={**variables, "PATH": f"{self.home}:{os.environ['PATH']}"})
        with open(self.home / "service.log", "ab") as log:
            words = shlex.split(command)
            self.service = subprocess.Popen(words, env=env, stdout=subprocess.PIPE, stderr=log, start_new_session=True)

    def stop_service(self, stop: signal.Signals = signal.SIGTERM) -> None:
        """Signals all processes of the service. `logger` is the last one, and its end closes the pipe that is read here."""
        if self.service:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(self.service.pid, stop)
            self.service.communicate(timeout=60)
            self.service = None

    def close(self) -> None:
        self.stop_service(signal.SIGKILL)
        if self.rsyslog:
            self.rsyslog.stop()

    def change(self, count: int = 3) -> None:
        for _ in range(count):
            self.changes += 1
            self.cluster.command("role", "put", f"role-{self.changes}", "--right", "view")

    def received(self) -> list[Any]:
        log = self.home / "quartermaster-audit.log"
        lines = log.read_text(encoding="utf-8").splitlines(keepends=True) if log.exists() else []
        return [json.loads(line[line.index("{") :]) for line in lines if line.endswith("\n")]

    def expect_all(self, when: str, may_repeat: bool = False) -> None:
        """Compares what has arrived with the API's list of audit records."""
        self.change()
        expected = self.cluster.running()[0].request("GET", "journal?audit=true&limit=0").json()["records"]

        def have_arrived() -> bool | Pending:
            arrived = {record["digest"]: record.get("events") for record in self.received()}
            missing = [record["seq"] for record in expected if arrived.get(record["digest"], "missing") != record.get("events")]
            return not missing or Pending(missing)

        wait_until(f"all audit records have arrived {when}", have_arrived)
        repeated = [digest for digest, count in Counter(record["digest"] for record in self.received()).items() if count > 1]
        expect(may_repeat or not repeated, f"no record is repeated {when}: {repeated}")
        say(f"all {len(expected)} audit records have arrived {when}")

    def restore(self, backup: Path) -> None:
        """Replaces the cluster with one node, at the first node's address."""
        self.cluster.close()
        first = self.cluster.members[0]
        first.data.rename(self.home / "lost")
        run(self.cluster.binary, "cluster", "restore", backup, *first.setup_flags(), *self.cluster.operator_flags)
        first.start()


def ship(site: Site) -> None:
    cluster = site.cluster
    site.install()
    site.start_rsyslog()
    site.start_service()

    slaves = [f"{number:08}-0000-4000-8000-000000000000" for number in range(10_000)]
    pool = {"name": "large", "stack": "enterprise", "quota": "1GB", "slaves": slaves}
    expect_equal(cluster.members[0].request("POST", "pools", pool).status, 201, "the status of a large pool")
    site.expect_all("at the start, including one of 400 kB")

    for member in cluster.members:
        member.stop()
        site.change()
        member.start()
    site.expect_all("after a rolling restart")

    leader = cluster.leader_first()[0]
    leader.kill()
    site.expect_all("after the leader was killed")
    leader.start()

    # systemd stops the service before rsyslog, which it is bound to.
    site.change()
    site.stop_service()
    site.close()
    site.change()
    site.start_rsyslog()
    site.start_service()
    site.expect_all("after a stop of rsyslog")

    cluster.command("backup", "save", site.home / "old.backup")
    site.expect_all("that the restore will lose")
    site.restore(site.home / "old.backup")
    site.expect_all("after a restore")
    expect_equal(len({record["cluster_id"] for record in site.received()}), 2, "the clusters that the records name")

    site.stop_service(signal.SIGKILL)
    site.change()
    site.start_service()
    site.expect_all("after the service was killed", may_repeat=True)


def export(cluster: Cluster[Member], records: int) -> None:
    """Fills the journal with single reports, and exports ever more of them."""
    [node] = cluster.members
    login = ["--addr", node.api, "--token-file", cluster.token_file, *node.ca_flags()]
    print(f"{'records':>10} {'seconds':>8} {'µs each':>8} {'memory MB':>10}")
    for size in (records // 1000, records // 10, records):
        while node.request("GET", "cluster").json()["applied_seq"] <= size:
            load = ["--url", node.api, "--connections", 64, "--warm-up", "1ms", "--measure", "1s"]
            node.command("bench", "report", *load, "--run", next(cluster.sequences))

        command = [cluster.binary, "journal", "tail", "--from", "2020-01-01", "--before", size + 1, "-o", "json", *login]
        started, lines, peak = time.monotonic(), 0, 0
        with subprocess.Popen([*map(str, command)], env=environment(), stdout=subprocess.PIPE) as process:
            for lines, _ in enumerate(process.stdout or (), 1):
                # The command is still running then, because its remaining lines do not fit into the pipe.
                if lines == size - 500:
                    peak = peak_megabytes(process.pid)
        seconds = time.monotonic() - started
        expect_equal(lines, size, "the exported records")
        print(f"{size:10} {seconds:8.2f} {seconds / size * 1e6:8.1f} {peak:10}", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--export", type=int, metavar="RECORDS", help="measure an export of this many records")
    options = parser.parse_args()

    with temp_dir() as home, contextlib.closing(Cluster(Member, current_binary(), home, uses_tls=not options.export)) as cluster:
        cluster.form(1 if options.export else 3)
        cluster.install_licenses(LARGE_LICENSE)
        if options.export:
            export(cluster, options.export)
            return
        with contextlib.closing(Site(home, cluster)) as site:
            ship(site)


if __name__ == "__main__":
    run_main(main)
