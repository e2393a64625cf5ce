"""An agent whose watch matched no file for days, and was then corrected (since 0.10).

`check` runs a later build, and the other functions run the release.
"""

from testkit.checks import expect_equal
from testkit.client import Client

from released import unmatched_watch
from released.unmatched_watch import MISSING_DATA
from released.user_files import Expect

SLAVE = "corrected"


def make(client: Client) -> None:
    unmatched_watch.make(client, SLAVE)


def finish(client: Client) -> None:
    unmatched_watch.finish(client, SLAVE)

    folder = unmatched_watch.folder_of(client, SLAVE)
    (folder / "app.txt").write_text("the first line\n", encoding="utf-8")
    config = folder / "agent.toml"
    config.write_text(config.read_text(encoding="utf-8").replace("*.log", "*.txt"), encoding="utf-8")
    expect_equal(unmatched_watch.scan(client, SLAVE), MISSING_DATA, "the missing data after a watch is corrected")


def check(expect: Expect, client: Client) -> None:
    # An agent that had lost the notice's `is_permanent` would withdraw it, because the watch matches now.
    expect("the missing data from before a watch was corrected", MISSING_DATA, unmatched_watch.scan(client, SLAVE))
