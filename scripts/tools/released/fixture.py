"""Runs a released build, and archives the data of its node and agent as a fixture for later builds."""

import json
import time
from datetime import timedelta
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from testkit.checks import Problem, say, wait_until
from testkit.client import PASSWORD, Client
from testkit.clock import CLOCK_FORMAT, Clock, parse_clock
from testkit.node import Node, is_at_least, is_first_release
from testkit.process import Daemon, run

from released import (
    backlog_agent,
    former_id,
    history,
    identities,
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
    user_files,
)

BEGIN = parse_clock("2026-03-26 10:00:00")
"""The start of the history. It is chosen to include the day that has only 23 hours in Europe/Berlin."""
NODE_FILES = ("node", "operator", "issuer", "licenses", "admin.password", "credentials.json")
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
"""
SERVE_RULES_6 = """\
backup_folder = "{home}/backups"
trusted_proxy = ["192.0.2.0/24"]
peer_address = []
"""
"""The settings that version 0.2 added."""
SERVE_PREPARED = 'prepared = "{home}/prepared.node"\n'
"""The setting that version 0.3 added. As with the packaged service, the file need not be there."""
SERVE_RULES_8 = f"drop_when_full = true\ninitial_retention_bytes = 8589934592\n{identities.JOBS_PROVIDER}"
"""The settings that version 0.4 added."""
SERVE_RULES_9 = 'machine = "rack-1"\n'
"""The setting that version 0.5 added."""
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
    with TemporaryDirectory(prefix="quartermaster-released-") as folder:
        home = Path(folder)
        is_first, has_user_files = is_first_release(binary), is_at_least(binary, (0, 3))
        clock = Clock(home / "clock", BEGIN if is_first else prelude.BEGIN)
        (home / "backups").mkdir()
        flags = ["--plain-peers"] if is_first else ["--plain-peers", f"--backup-folder={home}/backups"]
        has_rules_8 = is_at_least(binary, (0, 4))
        if has_rules_8:
            flags.append(f"--config={identities.configure(home)}")
            pair.make(binary, home)
            pack(out / "pair.tar.gz", home, (pair.FOLDER,))

        node = Node(binary, home / "node", home / "node.log", clock, flags)
        client = Client(node, home)
        requests = run_history(client, is_first, has_user_files, has_rules_8)

        settings = SERVE + ("" if is_first else SERVE_RULES_6) + (SERVE_PREPARED if has_user_files else "")
        if is_at_least(binary, (0, 5)):
            settings += SERVE_RULES_9
        provider_files = []
        if has_rules_8:
            settings += SERVE_RULES_8
            provider_files.append(identities.FOLDER)
        (out / "serve.toml").write_text(settings, encoding="utf-8")

        pack(out / "node.tar.gz", home, NODE_FILES if is_first else (*NODE_FILES, "signed", *provider_files))
        pack(out / "agent.tar.gz", home, ("agent",))
        if has_user_files:
            pack(out / "user.tar.gz", home, (user_files.FOLDER,))

        kill(client)
        pack(out / "killed.tar.gz", home, ("node", "credentials.json", "killed.json", *provider_files))
        (out / "clock").write_text(f"{clock.now() + timedelta(minutes=1):{CLOCK_FORMAT}}\n", encoding="utf-8")
        if client.failures:
            raise Problem("\n".join(["not as expected:", *client.failures]))
    return requests


def run_history(client: Client, is_first: bool, has_user_files: bool, has_rules_8: bool) -> list[questions.Question]:
    """Creates a cluster, runs it through the history, and stops it. Returns the requests to record."""
    node, home, clock = client.node, client.home, client.clock
    client.password_file.write_text(f"{PASSWORD}\n", encoding="utf-8")
    begin = ["cluster", "init", "--data-dir", node.data, "--operator-dir", home / "operator", "--name", "released"]
    begin += ["--zone", "Europe/Berlin", "--peer", node.peer, "--api", node.api, "--host", "127.0.0.1"]
    client.offline(0, *begin, "--admin-password-file", client.password_file)

    has_rules_9 = is_at_least(node.binary, (0, 5))
    has_rules_10 = is_at_least(node.binary, (0, 6))
    has_rules_11 = is_at_least(node.binary, (0, 7))
    has_rules_12 = is_at_least(node.binary, (0, 8))
    has_rules_13 = is_at_least(node.binary, (0, 9))
    has_rules_14 = is_at_least(node.binary, (0, 10))
    has_rules_15 = is_at_least(node.binary, (0, 11))
    has_rules_16 = is_at_least(node.binary, (0, 12))
    agent = None
    try:
        node.start()
        if not is_first:
            prelude.live(client)
        if has_rules_9:
            rules_9.begin(client)
        if has_rules_12:
            rules_12.begin(client)

        for number, day in enumerate(history.DAYS):
            say(f"license day {number + 1} of {len(history.DAYS)}")
            day_start = BEGIN + timedelta(days=number)
            clock.set(day_start)
            client.wait_for_field("/api/v1/cluster", "day", f"{day_start:%Y-%m-%d}")
            day(client)
            if has_user_files:
                user_files.watch(client, number)
            if has_rules_8:
                rules_8.live(client, number)
            if has_rules_9:
                rules_9.live(client, number)
            if has_rules_10:
                rules_10.live(client, number)
            if has_rules_11:
                rules_11.live(client, number)
            if has_rules_12:
                rules_12.live(client, number)
            if has_rules_13:
                rules_13.live(client, number)
            if has_rules_14:
                rules_14.live(client, number)
            if has_rules_15:
                rules_15.live(client, number)
            if has_rules_16:
                rules_16.live(client, number)
            if number in (2, len(history.DAYS) - 1):
                pass_an_hour(node, clock, client)

        history.last_hour(client)
        agent = start_agent(node.binary, home / "agent", clock, node.api)
        client.wait_for_field("/api/v1/slaves/AGENT-1", "used_bytes", watched_bytes(home / "agent"))

        # `rules_8.finish` writes the last checkpoint, which must include the state of all later rules.
        requests = rules_13.finish(client) if has_rules_13 else []
        requests += rules_14.finish(client) if has_rules_14 else []
        requests += rules_15.finish(client) if has_rules_15 else []
        requests += rules_16.finish(client) if has_rules_16 else []
        requests += rules_12.finish(client) if has_rules_12 else []
        requests += rules_11.finish(client) if has_rules_11 else []
        requests += rules_10.finish(client) if has_rules_10 else []
        requests += rules_9.finish(client) if has_rules_9 else []
        requests += rules_8.finish(client) if has_rules_8 else []
        if not is_first:
            prelude.sign(client)
        requests += user_files.make(client) if has_user_files else []
        requests += ([] if is_first else prelude.questions()) + questions.all_requests(client)
        (home / "credentials.json").write_text(json.dumps(client.credentials, indent=1) + "\n", encoding="utf-8")
        print_coverage(client)

        node.stop()
        outage(agent, home / "agent")
        if has_user_files:
            user_files.outage(client)
        if has_rules_10:
            backlog_agent.outage(client)
        if has_rules_11:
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
