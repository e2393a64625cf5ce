"""An agent that remembers since when its watch has matched no file (since 0.9).

`check` runs a later build, and the other functions run the release.
"""

from pathlib import Path

from testkit.checks import expect_equal
from testkit.client import Client

from released import notices, user_files
from released.user_files import Expect

SLAVE = "unmatched"
MISSING_DATA = [("its watches", "2026-03-28")]
CONFIG = """\
slave = "{slave}"
host = "{slave}"
state_dir = "state"

[[watch]]
path = "/proc/self/cwd/*.log"
"""


def folder_of(client: Client, slave: str) -> Path:
    return client.home / user_files.FOLDER / slave


def scan(client: Client, slave: str = SLAVE) -> list[tuple[str, str]]:
    """Runs the agent once, and returns the subject and the first day of each entry about its missing data."""
    user_files.command(
        client, "agent", "--config", "agent.toml", "--once", *client.login_flags(), folder=folder_of(client, slave)
    )
    entries = client.call(200, "GET", notices.STATEMENT).get("missing_data", [])
    return [(entry["path"], entry["from"]) for entry in entries if entry["slave"] == slave]


def make(client: Client, slave: str = SLAVE) -> None:
    folder_of(client, slave).mkdir(parents=True)
    (folder_of(client, slave) / "agent.toml").write_text(CONFIG.format(slave=slave), encoding="utf-8")
    expect_equal(scan(client, slave), [], "the missing data of a new agent without files")


def finish(client: Client, slave: str = SLAVE) -> None:
    expect_equal(scan(client, slave), MISSING_DATA, "the missing data after days without files")


def check(expect: Expect, client: Client) -> None:
    # An agent that had lost the time of its first scan would withdraw the notice.
    expect("the missing data of a watch that still matches nothing", MISSING_DATA, scan(client))
    (folder_of(client, SLAVE) / "app.log").write_text("the first line\n", encoding="utf-8")
    expect("the missing data once the watch matches a file", [], scan(client))
