"""A cluster and an agent as a released build left them: made once, opened by every later build."""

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

from released import backlog_agent, history, identities, pair, prelude, questions, rules_8, rules_9, rules_10, user_files

BEGIN = parse_clock("2026-03-26 10:00:00")
"""With this the license days of Europe/Berlin hold the one that has 23 hours."""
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
SERVE_LATER = """\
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
    """Sparse files stay small, and the same files give the same archive."""
    same = [
        "--exclude=LOG",
        "--exclude=LOG.old.*",
        "--sort=name",
        "--mtime=@0",
        "--owner=0",
        "--group=0",
        "--numeric-owner",
        "--sparse",
    ]
    command = ["tar", *same, "--use-compress-program=gzip -n9", "-cf", str(archive), "-C", str(folder), *names]
    run(*command)


def make(binary: Path, out: Path) -> list[questions.Question]:
    """The archives and the moment at which they are to be opened; what can be asked then."""
    out.mkdir(parents=True, exist_ok=True)
    with TemporaryDirectory(prefix="quartermaster-released-") as folder:
        home = Path(folder)
        first, has_user_files = is_first_release(binary), is_at_least(binary, (0, 3))
        clock = Clock(home / "clock", BEGIN if first else prelude.BEGIN)
        (home / "backups").mkdir()
        flags = ["--plain-peers"] if first else ["--plain-peers", f"--backup-folder={home}/backups"]
        has_rules_8 = is_at_least(binary, (0, 4))
        if has_rules_8:
            flags.append(f"--config={identities.configure(home)}")
            pair.make(binary, home)
            pack(out / "pair.tar.gz", home, (pair.FOLDER,))
        node = Node(binary, home / "node", home / "node.log", clock, flags)
        client = Client(node, home)
        asked = live(client, first, has_user_files, has_rules_8)
        settings = SERVE + ("" if first else SERVE_LATER) + (SERVE_PREPARED if has_user_files else "")
        if is_at_least(binary, (0, 5)):
            settings += SERVE_RULES_9
        provider_files = []
        if has_rules_8:
            settings += SERVE_RULES_8
            provider_files.append(identities.FOLDER)
        (out / "serve.toml").write_text(settings, encoding="utf-8")
        pack(out / "node.tar.gz", home, NODE_FILES if first else (*NODE_FILES, "signed", *provider_files))
        pack(out / "agent.tar.gz", home, ("agent",))
        if has_user_files:
            pack(out / "user.tar.gz", home, (user_files.FOLDER,))
        kill(client)
        pack(out / "killed.tar.gz", home, ("node", "credentials.json", "killed.json", *provider_files))
        (out / "clock").write_text(f"{clock.now() + timedelta(minutes=1):{CLOCK_FORMAT}}\n", encoding="utf-8")
        if client.failures:
            raise Problem("\n".join(["not as expected:", *client.failures]))
    return asked


def live(client: Client, first: bool, has_user_files: bool, has_rules_8: bool) -> list[questions.Question]:
    """Lets a cluster live through its days and stops it; what can be asked about it."""
    node, home, clock = client.node, client.home, client.clock
    client.password_file.write_text(f"{PASSWORD}\n", encoding="utf-8")
    begin = ["cluster", "init", "--data-dir", node.data, "--operator-dir", home / "operator", "--name", "released"]
    begin += ["--zone", "Europe/Berlin", "--peer", node.peer, "--api", node.api, "--host", "127.0.0.1"]
    client.offline(0, *begin, "--admin-password-file", client.password_file)
    has_rules_9 = is_at_least(node.binary, (0, 5))
    has_rules_10 = is_at_least(node.binary, (0, 6))
    agent = None
    try:
        node.start()
        if not first:
            prelude.live(client)
        if has_rules_9:
            rules_9.begin(client)
        for number, day in enumerate(history.DAYS):
            say(f"license day {number + 1} of {len(history.DAYS)}")
            begun = BEGIN + timedelta(days=number)
            clock.set(begun)
            client.wait_for_field("/api/v1/cluster", "day", f"{begun:%Y-%m-%d}")
            day(client)
            if has_user_files:
                user_files.watch(client, number)
            if has_rules_8:
                rules_8.live(client, number)
            if has_rules_9:
                rules_9.live(client, number)
            if has_rules_10:
                rules_10.live(client, number)
            if number in (2, len(history.DAYS) - 1):
                an_hour(node, clock, client)
        history.last_hour(client)
        agent = measure(node.binary, home / "agent", clock, node.api)
        client.wait_for_field("/api/v1/slaves/AGENT-1", "used_bytes", written(home / "agent"))
        # `rules_8.finish` writes the last checkpoint, which must include the state of all later rules.
        asked = rules_10.finish(client) if has_rules_10 else []
        asked += rules_9.finish(client) if has_rules_9 else []
        asked += rules_8.finish(client) if has_rules_8 else []
        if not first:
            prelude.sign(client)
        asked += user_files.make(client) if has_user_files else []
        asked += ([] if first else prelude.questions()) + questions.everything(client)
        (home / "credentials.json").write_text(json.dumps(client.credentials, indent=1) + "\n", encoding="utf-8")
        tell(client)
        node.stop()
        outage(agent, home / "agent")
        if has_user_files:
            user_files.outage(client)
        if has_rules_10:
            backlog_agent.outage(client)
    finally:
        node.stop()
        if agent:
            agent.stop()
    return asked


def kill(client: Client) -> None:
    """Kills the node while it has records that its database has not: what it had acknowledged goes to a file."""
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


def an_hour(node: Node, clock: Clock, client: Client) -> None:
    """An hour passes for the node alone: it has its state's digest recorded."""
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


def written(agent: Path) -> int:
    """Bytes of the files that an agent measures."""
    return sum(path.stat().st_size for path in (agent / "logs").iterdir())


def measure(binary: Path, agent: Path, clock: Clock, api: str) -> Daemon:
    """An agent that measures a few files."""
    (agent / "logs").mkdir(parents=True)
    (agent / "agent.toml").write_text(AGENT, encoding="utf-8")
    (agent / "password").write_text(f"{PASSWORD}\n", encoding="utf-8")
    for name in ("app.log", "access.log", "worker.log"):
        (agent / "logs" / name).write_text(f"a line of {name}\n" * 300, encoding="utf-8")
    return Daemon(
        binary, "agent", "--config", "agent.toml", "--addr", api, log=agent.parent / "agent.log", clock=clock, cwd=agent
    )


def outage(daemon: Daemon, agent: Path) -> None:
    """Files grow and turn over while no node answers; then the agent stops with all of it in its spool."""
    logs = agent / "logs"
    with open(logs / "app.log", "a", encoding="utf-8") as file:
        file.write("written while no node answered\n" * 200)
    (logs / "worker.log").rename(logs / "worker.log.1")
    (logs / "worker.log").write_text("the next file\n" * 100, encoding="utf-8")
    time.sleep(1)
    if daemon.stop() != 0:
        raise Problem(f"the agent did not stop well:\n{daemon.log_tail()}")


def tell(client: Client) -> None:
    """Says which kinds of records and refusals the journal has, for whoever changes the history."""
    records = [one for after in range(0, 10_000, 1_000) for one in journal(client, after)]
    kinds = {record["command"] for record in records}
    codes = {record["refusal"]["code"] for record in records if "refusal" in record} | client.error_codes
    say(f"{len(records)} records of {len(kinds)} kinds: {' '.join(sorted(kinds))}")
    say(f"{len(codes)} kinds of refusals: {' '.join(sorted(codes))}")


def journal(client: Client, after: int) -> list[dict[str, Any]]:
    return list(client.call(200, "GET", f"/api/v1/journal?after={after}&limit=1000")["records"])
