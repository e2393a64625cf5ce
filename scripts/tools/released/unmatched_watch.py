"""An agent that remembers since when its watch has matched no file (since 0.9).

`check` runs a later build, and the other functions run the release.
"""

from testkit.checks import expect_equal
from testkit.client import Client

from released import notices, user_files
from released.user_files import Expect

SLAVE = "unmatched"
FOLDER = f"{user_files.FOLDER}/unmatched"
MISSING_DATA = [("its watches", "2026-03-28")]
CONFIG = f"""\
slave = "{SLAVE}"
host = "{SLAVE}"
state_dir = "state"

[[watch]]
path = "/proc/self/cwd/*.log"
"""


def scan(client: Client) -> list[tuple[str, str]]:
    """Runs the agent once, and returns the subject and the first day of each entry about its missing data."""
    user_files.command(client, "agent", "--config", "agent.toml", "--once", *client.login_flags(), folder=client.home / FOLDER)
    entries = client.call(200, "GET", notices.STATEMENT).get("missing_data", [])
    return [(entry["path"], entry["from"]) for entry in entries if entry["slave"] == SLAVE]


def make(client: Client) -> None:
    (client.home / FOLDER).mkdir(parents=True)
    (client.home / FOLDER / "agent.toml").write_text(CONFIG, encoding="utf-8")
    expect_equal(scan(client), [], "the missing data of a new agent without files")


def finish(client: Client) -> None:
    expect_equal(scan(client), MISSING_DATA, "the missing data after days without files")


def check(expect: Expect, client: Client) -> None:
    # An agent that had lost the time of its first scan would withdraw the notice.
    expect("the missing data of a watch that still matches nothing", MISSING_DATA, scan(client))
    (client.home / FOLDER / "app.log").write_text("the first line\n", encoding="utf-8")
    expect("the missing data once the watch matches a file", [], scan(client))
