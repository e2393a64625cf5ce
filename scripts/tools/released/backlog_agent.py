"""An agent that is named after its host, and has a backlog for final days (since 0.6).

`check` runs a later build, and the other functions run the release.
"""

import json
import os
from collections.abc import Callable
from pathlib import Path
from typing import Any

from testkit.checks import expect_equal, wait_until
from testkit.client import PASSWORD, Client
from testkit.clock import parse_clock
from testkit.process import Daemon

from released import user_files
from released.user_files import Expect
from released.versions import Version

HOST = "away"
BACKLOG_BYTES = 50_000
OLD_BYTES = {"first.old": 300, "second.old": 4_000}
"""The files whose content predates their watch, and belongs to a final day."""
CONFIG = """\
state_dir = "state"
host = "{host}"
addr = ["{api}"]
user = "{user}"
password_file = "../../admin.password"
ephemeral = false

[gate]
file = "/proc/self/cwd/gate.csv"

[[watch]]
path = "/proc/self/cwd/app.log"
"""
WATCH = """
[[watch]]
path = "/proc/self/cwd/{name}"
"""


def folder_of(client: Client) -> Path:
    return client.home / user_files.FOLDER / HOST


def configure(client: Client, user: str) -> None:
    folder = folder_of(client)
    watches = [WATCH.format(name=name) for name in OLD_BYTES if (folder / name).exists()]
    config = CONFIG.format(host=HOST, api=client.node.api, user=user) + "".join(watches)
    (folder / "agent.toml").write_text(config, encoding="utf-8")


def run_once(client: Client) -> None:
    configure(client, HOST)
    user_files.command(client, "agent", "--config", "agent.toml", "--once", folder=folder_of(client))


def run_until(client: Client, user: str, what: str, condition: Callable[[], object]) -> None:
    configure(client, user)
    command = [client.node.binary, "agent", "--config", "agent.toml"]
    with Daemon(*command, log=client.home / f"{HOST}.log", clock=client.clock, cwd=folder_of(client)) as agent:
        wait_until(what, condition)
        expect_equal(agent.stop(), 0, "the agent's exit code")


def status(client: Client) -> Any:
    return json.loads(user_files.command(client, "agent", "status", "--state-dir", folder_of(client) / "state", "-o", "json"))


def write_old_file(client: Client, name: str) -> None:
    file = folder_of(client) / name
    file.write_text(name[0] * OLD_BYTES[name], encoding="utf-8")
    modified = parse_clock("2026-03-15 12:00:00").timestamp()
    os.utime(file, (modified, modified))


def statement(client: Client) -> Any:
    return client.call(200, "GET", "/api/v1/statement?from=2026-03-14&to=2026-03-31")


def refusals(client: Client) -> list[Any]:
    """Returns the refusals without a pool, which is how a report from the wrong account is listed."""
    return [entry for entry in statement(client).get("excluded_adjustments", []) if entry["pool"] is None]


def make(client: Client) -> None:
    """Runs the agent once on the first day of the history. It then stays away until the last one."""
    client.call(201, "POST", "/api/v1/pools", {"name": HOST, "stack": "enterprise", "quota": "1MB", "slaves": [HOST]})
    for user, slave in ((HOST, HOST), ("misconfigured", "elsewhere")):
        client.call(201, "POST", "/api/v1/users", {"name": user, "password": PASSWORD, "roles": ["reporter"], "slave": slave})

    folder_of(client).mkdir(parents=True)
    (folder_of(client) / "app.log").touch()
    write_old_file(client, "first.old")
    run_once(client)


def finish(client: Client) -> None:
    """Has the agent send its backlog with the wrong account, so that the reports stay in its spool after an attempt."""
    (folder_of(client) / "app.log").write_text("a" * BACKLOG_BYTES, encoding="utf-8")
    attempts = "/api/v1/journal?after=0&kind=report_late_usage&actor=misconfigured"
    run_until(client, "misconfigured", "the agent's backlog is refused", lambda: client.call(200, "GET", attempts)["records"])


def outage(client: Client) -> None:
    """Adds a watch while the node is down, so that the spool has a report that is marked as old content."""
    write_old_file(client, "second.old")
    pending = BACKLOG_BYTES + OLD_BYTES["second.old"]
    run_until(client, HOST, "the old content is in the spool", lambda: status(client)["pending_bytes"] == pending)


def check(expect: Expect, client: Client, release: Version) -> None:
    # Since rules 11, a report from the wrong account leaves no trace in the statement.
    expect("the agent's backlog is listed as refused", release == (0, 6), bool(refusals(client)))
    for _ in range(2):
        run_once(client)

    bill = statement(client)
    billed = [pool["used_bytes"] for pool in bill["pools"] if pool["name"] == HOST]
    late_days = [entry["day"] for entry in bill["adjustments"] if entry["pool"] == HOST and entry.get("late")]
    expect("the bytes of the agent's backlog", [BACKLOG_BYTES], billed)
    expect("the final days of the agent's backlog", ["2026-03-26", "2026-03-27"], late_days)
    expect("the refusals after the backlog is counted", [], refusals(client))
    expect("the old content that the agent left out", sum(OLD_BYTES.values()), status(client)["left_out_bytes"])

    released_id = (folder_of(client) / "state" / "id").read_text(encoding="utf-8")
    agents = client.call(200, "GET", "/api/v1/agents")["items"]
    expect("the ids under which the agent has checked in", [released_id], [one["id"] for one in agents if one["host"] == HOST])
