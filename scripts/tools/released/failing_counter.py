"""An agent that remembers the outage of a counter (since 0.8).

`check` runs a later build, and the other functions run the release.
"""

from testkit.checks import expect_equal
from testkit.client import Client
from testkit.process import run

from released import budgets, notices, tunnel, user_files
from released.user_files import Expect

SLAVE = "search@outage"
ERROR_PAGE = "<html>down for maintenance</html>\n"
CONFIG = """\
state_dir = "state"
host = "outage"
addr = ["{api}"]
user = "admin"
password_file = "../../admin.password"
ephemeral = false

[[counter]]
url = "{url}/metrics"
metric = "log_bytes_total"
slave_label = "team"
"""


def scrape(client: Client, page: str) -> None:
    folder = client.home / user_files.FOLDER / "outage"
    folder.mkdir(parents=True, exist_ok=True)
    with tunnel.serving({"/metrics": page}, client.home, client.clock) as connection:
        (folder / "agent.toml").write_text(CONFIG.format(api=client.node.api, url=tunnel.URL) + connection, encoding="utf-8")
        result = run(client.node.binary, "agent", "--config", "agent.toml", "--once", clock=client.clock, cwd=folder, check=False)
    expect_equal(result.returncode, 1 if page == ERROR_PAGE else 0, f"the agent's exit code ({result.stderr.strip()})")


def missing_data(client: Client) -> list[tuple[str, str]]:
    """Returns the reason and the first day of each entry about the counter's team."""
    entries = client.call(200, "GET", notices.STATEMENT).get("missing_data", [])
    return [(entry["reason"], entry["from"]) for entry in entries if entry["slave"] == SLAVE]


def live(client: Client, day: int) -> None:
    """Adds to one day of the history."""
    if day == 2:
        scrape(client, budgets.counters({"search": 500}))
        scrape(client, budgets.counters({"search": 600}))
    if day > 2:
        scrape(client, ERROR_PAGE)


def finish(client: Client) -> None:
    scrape(client, ERROR_PAGE)
    expect_equal(missing_data(client), [("unreadable", "2026-03-28")], "the missing data of a failing counter")


def check(expect: Expect, client: Client) -> None:
    # The restart is only a gap if the agent's state says that the counter kept failing before it.
    scrape(client, budgets.counters({"search": 30}))
    expect("the missing data after a failing counter has restarted", [("gap", "2026-03-28")], missing_data(client))
