"""An agent whose `slave` setting was changed while it had unsent usage (since 0.7).

`check` runs a later build, and the other functions run the release.
"""

import json
from pathlib import Path

from testkit.checks import expect_equal, wait_until
from testkit.client import Client
from testkit.process import Daemon

from released import user_files
from released.user_files import Expect

BYTES = {"former-id": 300, "current-id": 40}
TRANSIENT_PREFIX = "qm-transient:"
CONFIG = """\
state_dir = "state"
slave = "{slave}"
host = "reassigned"
addr = ["{api}"]
user = "admin"
password_file = "../../admin.password"
ephemeral = false

[[watch]]
path = "/proc/self/cwd/app.log"
existing = "count"
"""


def configure(client: Client, slave: str) -> Path:
    """Writes the agent's settings, and returns its directory."""
    folder = client.home / user_files.FOLDER / "reassigned"
    folder.mkdir(exist_ok=True)
    (folder / "agent.toml").write_text(CONFIG.format(slave=slave, api=client.node.api), encoding="utf-8")
    return folder


def measure(client: Client, slave: str) -> None:
    folder = configure(client, slave)
    with open(folder / "app.log", "a", encoding="utf-8") as log:
        log.write(slave[0] * BYTES[slave])

    def is_in_spool() -> bool:
        status = json.loads(user_files.command(client, "agent", "status", "--state-dir", folder / "state", "-o", "json"))
        return bool(status["pending_bytes"] == (folder / "app.log").stat().st_size)

    command = [client.node.binary, "agent", "--config", "agent.toml"]
    with Daemon(*command, log=client.home / "reassigned.log", clock=client.clock, cwd=folder) as agent:
        wait_until("the agent has a state directory", (folder / "state" / "identity").exists)
        wait_until(f"the usage of {slave} is in the spool", is_in_spool)
        expect_equal(agent.stop(), 0, "the agent's exit code")


def outage(client: Client) -> None:
    """Measures some usage under each id while the node is down."""
    for slave in BYTES:
        measure(client, slave)


def check(expect: Expect, client: Client, release: tuple[int, ...]) -> None:
    last = client.call(200, "GET", "/api/v1/cluster")["applied_seq"]
    for _ in range(2):
        user_files.command(client, "agent", "--config", "agent.toml", "--once", folder=configure(client, "current-id"))

    used = {slave: client.call(200, "GET", f"/api/v1/slaves/{slave}").get("used_bytes") for slave in BYTES}
    expect("the bytes of an agent's two ids", BYTES, used)

    # An agent retires an id with a last report that makes its slave transient.
    records = client.call(200, "GET", f"/api/v1/journal?after={last}&kind=report_usage")["records"]
    events = [event for record in records for event in record["events"]]
    retired = [event["slave"] for event in events if event.get("epoch", "").startswith(TRANSIENT_PREFIX)]
    expect("the ids that the agent has retired", ["former-id"], retired)

    records = client.call(200, "GET", f"/api/v1/journal?after={last}&kind=report_notices")["records"]
    sent = [(event["slave"], event["bytes"]) for record in records for event in record["events"]]
    # Since 0.13, an epoch's name shows that the slave's other epoch has not measured the same files.
    stored = [("former-id", BYTES["former-id"])] if release < (0, 13) else []
    expect("the release's unsent notice about existing content", (True, stored), (bool(records), sent))
