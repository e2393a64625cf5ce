"""Runs the latest release, and archives the data of its node and agent as a fixture for later builds."""

import json
import time
from datetime import timedelta
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from testkit.checks import Problem, say, wait_until
from testkit.client import PASSWORD, Client
from testkit.clock import CLOCK_FORMAT, Clock, parse_clock
from testkit.node import Node
from testkit.process import Daemon, run

from released import (
    backlog_agent,
    former_id,
    history,
    identities,
    learner,
    pair,
    prelude,
    questions,
    rules_8,
    rules_9,
    rules_10,
    rules_11,
    rules_12,
    rules_13,
    rules_14,
    rules_15,
    rules_16,
    rules_17,
    rules_18,
    rules_19,
    standby,
    upgraded,
    user_files,
)
from released.opened import open_fixture
from released.versions import FIXTURES, version_of

BEGIN = parse_clock("2026-03-26 10:00:00")
"""The start of the history. It is chosen to include the day that has only 23 hours in Europe/Berlin."""
ADDITIONS = (rules_8, rules_9, rules_10, rules_11, rules_12, rules_13, rules_14, rules_15, rules_16, rules_17, rules_18)
"""The modules that add to each day of the history."""
NODE_FILES = ("node", "operator", "issuer", "licenses", "admin.password", "credentials.json", "signed", identities.FOLDER)
SERVE = """\
# Every setting that can stand beside the others; {home} is where the fixture was unpacked.
listen = "127.0.0.1:8089"
extra_listen = []
peer_listen = "127.0.0.1:8090"
metrics_listen = "127.0.0.1:8091"
plain_http = true
plain_peers = true
license_folder = "{home}/licenses"
connections = 4096
connections_per_address = 1024
request_threads = 0
request_timeout_ms = 5000
heartbeat_ms = 50
election_min_ms = 150
election_max_ms = 300
shutdown_delay_ms = 0
drain_timeout_ms = 10000
log = "info,openraft=error"
log_format = "json"
backup_folder = "{home}/backups"
trusted_proxy = ["192.0.2.0/24"]
peer_address = []
prepared = "{home}/prepared.node"
machine = "rack-1"
drop_when_full = true
initial_retention_bytes = 8589934592
"""
"""A node's settings. As with the packaged service, the prepared file need not be there."""
AGENT = """\
# The agent runs in this file's directory, wherever that is: watched paths must be absolute.
slave = "AGENT-1"
state_dir = "state"
host = "measured"
index = "main"
pool = "web"
scan_interval_ms = 200
spool_bytes = 67108864
log = "info"
log_format = "json"
addr = ["http://127.0.0.1:8089"]
user = "agent"
password_file = "password"

[[watch]]
path = "/proc/self/cwd/logs/*.log*"
sourcetype = "log"
sourcetypes = { "access*" = "access" }
host = "web-1"
index = "web"
exclude = ["*.gz"]
existing = "count"
"""


def pack(archive: Path, folder: Path, names: tuple[str, ...]) -> None:
    """Writes a reproducible archive, in which sparse files stay small."""
    options = [
        "--exclude=LOG",
        "--exclude=LOG.old.*",
        "--sort=name",
        "--mtime=@0",
        "--owner=0",
        "--group=0",
        "--numeric-owner",
        "--sparse",
    ]
    command = ["tar", *options, "--use-compress-program=gzip -n9", "-cf", str(archive), "-C", str(folder), *names]
    run(*command)


def make(binary: Path, out: Path) -> list[questions.Question]:
    """Writes the archives and the time at which to open them. Returns the requests to record."""
    out.mkdir(parents=True, exist_ok=True)
    previous = [directory for directory in FIXTURES if version_of(directory) < version_of(out)][-1]
    with open_fixture(binary, previous, archives=("node",)) as fixture:
        upgraded.write(fixture)
        fixture.node.stop()
        pack(out / "upgraded.tar.gz", fixture.home, (*NODE_FILES, "upgraded.json"))

    with TemporaryDirectory(prefix="quartermaster-released-") as folder:
        home = Path(folder)
        clock = Clock(home / "clock", prelude.BEGIN)
        (home / "backups").mkdir()
        flags = ["--plain-peers", f"--backup-folder={home}/backups", f"--config={identities.configure(home)}"]
        pair.make(binary, home)
        pack(out / "pair.tar.gz", home, (pair.FOLDER,))
        learner.make(binary, home)
        pack(out / "learner.tar.gz", home, (learner.FOLDER,))
        standby.make(binary, home)
        pack(out / "standby.tar.gz", home, (standby.FOLDER,))

        node = Node(binary, home / "node", home / "node.log", clock, flags)
        client = Client(node, home)
        requests = run_history(client)

        (out / "serve.toml").write_text(SERVE + identities.JOBS_PROVIDER, encoding="utf-8")
        pack(out / "node.tar.gz", home, NODE_FILES)
        pack(out / "agent.tar.gz", home, ("agent",))
        pack(out / "user.tar.gz", home, (user_files.FOLDER,))

        kill(client)
        pack(out / "killed.tar.gz", home, ("node", "credentials.json", "killed.json", identities.FOLDER))
        (out / "clock").write_text(f"{clock.now() + timedelta(minutes=1):{CLOCK_FORMAT}}\n", encoding="utf-8")
        if client.failures:
            raise Problem("\n".join(["not as expected:", *client.failures]))
    return requests


def run_history(client: Client) -> list[questions.Question]:
    """Creates a cluster, runs it through the history, and stops it. Returns the requests to record."""
    node, home, clock = client.node, client.home, client.clock
    client.password_file.write_text(f"{PASSWORD}\n", encoding="utf-8")
    begin = ["cluster", "init", "--data-dir", node.data, "--operator-dir", home / "operator", "--name", "released"]
    begin += ["--zone", "Europe/Berlin", "--peer", node.peer, "--api", node.api, "--host", "127.0.0.1"]
    client.offline(0, *begin, "--admin-password-file", client.password_file)

    agent = None
    try:
        node.start()
        prelude.live(client)
        rules_9.begin(client)
        rules_12.begin(client)

        for number, day in enumerate(history.DAYS):
            say(f"license day {number + 1} of {len(history.DAYS)}")
            day_start = BEGIN + timedelta(days=number)
            clock.set(day_start)
            client.wait_for_field("/api/v1/cluster", "day", f"{day_start:%Y-%m-%d}")
            day(client)
            user_files.watch(client, number)
            for rules in ADDITIONS:
                rules.live(client, number)
            if number in (2, len(history.DAYS) - 1):
                pass_an_hour(node, clock, client)

        history.last_hour(client)
        agent = start_agent(node.binary, home / "agent", clock, node.api)
        client.wait_for_field("/api/v1/slaves/AGENT-1", "used_bytes", watched_bytes(home / "agent"))

        # `rules_8.finish` writes the last checkpoint, which must include the state of all later rules.
        requests = rules_13.finish(client)
        requests += rules_14.finish(client)
        requests += rules_15.finish(client)
        requests += rules_16.finish(client)
        requests += rules_17.finish(client)
        requests += rules_18.finish(client)
        requests += rules_19.finish(client)
        requests += rules_12.finish(client)
        requests += rules_11.finish(client)
        requests += rules_10.finish(client)
        requests += rules_9.finish(client)
        requests += rules_8.finish(client)
        prelude.sign(client)
        requests += user_files.make(client)
        requests += prelude.questions() + questions.all_requests(client)
        (home / "credentials.json").write_text(json.dumps(client.credentials, indent=1) + "\n", encoding="utf-8")
        print_coverage(client)

        node.stop()
        outage(agent, home / "agent")
        user_files.outage(client)
        backlog_agent.outage(client)
        former_id.outage(client)
    finally:
        node.stop()
        if agent:
            agent.stop()
    return requests


def kill(client: Client) -> None:
    """Kills the node while some records are only in its log, and saves the digest of the acknowledged records."""
    client.node.start()
    try:
        for sequence in range(1, 201):
            client.report("killed", sequence, sequence)
        client.call(200, "PATCH", "/api/v1/pools/web", {"description": "edited before the node was killed"})
        last = client.call(200, "GET", "/api/v1/cluster")["applied_seq"]
        digest = client.call(200, "GET", f"/api/v1/journal/digest?seq={last}")
    finally:
        client.node.kill()
    (client.home / "killed.json").write_text(json.dumps(digest) + "\n", encoding="utf-8")


def pass_an_hour(node: Node, clock: Clock, client: Client) -> None:
    """Advances the node's clocks by an hour, so that it records the digest of its state."""
    last = client.call(200, "GET", "/api/v1/cluster")["applied_seq"]
    node.stop()

    steady = clock.environment.pop("FAKETIME_DONT_FAKE_MONOTONIC")
    node.start()
    clock.set(clock.now() + timedelta(minutes=61))

    marks = f"/api/v1/journal?after={last}&limit=1&kind=mark"
    # A request that is in progress when the clock jumps can fail.
    wait_until("the hourly digest is recorded", lambda: client.request("GET", marks).json().get("records"), 20, interval=0.2)
    time.sleep(1)
    node.stop()
    clock.environment["FAKETIME_DONT_FAKE_MONOTONIC"] = steady
    node.start()


def watched_bytes(agent: Path) -> int:
    """Returns the total size of the files that the agent watches."""
    return sum(path.stat().st_size for path in (agent / "logs").iterdir())


def start_agent(binary: Path, agent: Path, clock: Clock, api: str) -> Daemon:
    """Writes a few log files, and starts an agent that watches them."""
    (agent / "logs").mkdir(parents=True)
    (agent / "agent.toml").write_text(AGENT, encoding="utf-8")
    (agent / "password").write_text(f"{PASSWORD}\n", encoding="utf-8")
    for name in ("app.log", "access.log", "worker.log"):
        (agent / "logs" / name).write_text(f"a line of {name}\n" * 300, encoding="utf-8")
    return Daemon(
        binary, "agent", "--config", "agent.toml", "--addr", api, log=agent.parent / "agent.log", clock=clock, cwd=agent
    )


def outage(daemon: Daemon, agent: Path) -> None:
    """Grows and rotates files while the node is down, and stops the agent with that usage in its spool."""
    logs = agent / "logs"
    with open(logs / "app.log", "a", encoding="utf-8") as file:
        file.write("written while no node answered\n" * 200)
    (logs / "worker.log").rename(logs / "worker.log.1")
    (logs / "worker.log").write_text("the next file\n" * 100, encoding="utf-8")
    time.sleep(1)
    if daemon.stop() != 0:
        raise Problem(f"the agent did not exit cleanly:\n{daemon.log_tail()}")


def print_coverage(client: Client) -> None:
    """Prints the kinds of records and refusals in the journal, which shows what the history covers."""
    records = [record for after in range(0, 10_000, 1_000) for record in journal(client, after)]
    kinds = {record["command"] for record in records}
    codes = {record["refusal"]["code"] for record in records if "refusal" in record} | client.error_codes
    say(f"{len(records)} records of {len(kinds)} kinds: {' '.join(sorted(kinds))}")
    say(f"{len(codes)} kinds of refusals: {' '.join(sorted(codes))}")


def journal(client: Client, after: int) -> list[dict[str, Any]]:
    return list(client.call(200, "GET", f"/api/v1/journal?after={after}&limit=1000")["records"])
