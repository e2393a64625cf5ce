"""An agent's counters and gate (since 0.4). `make` runs the release, and `check` a later build."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from author import PASSWORD, Author
from nodes import Daemon, local

from released import tunnel, user_files
from released.user_files import Expect

FORMATS = ("csv", "rsyslog")
CONFIG = """\
state_dir = "state"
host = "shipper"
scan_interval_ms = 200
addr = ["{api}"]
user = "shippers"
password_file = "../../admin.password"

[gate]
file = "/proc/self/cwd/gate.{format}"
format = "{format}"
close_at = "98%"
near_at = "50%"
check_interval_ms = 1000

[[counter]]
url = "{url}/metrics"
metric = "log_bytes_total"
match = {{ sink = "store" }}
slave_label = "team"
"""


def folder_of(by: Author) -> Path:
    return by.home / user_files.FOLDER / "shipper"


@contextmanager
def shipper(by: Author, gate_format: str, **totals: int) -> Iterator[None]:
    """Serves a counter for each team, and configures the agent to scrape it."""
    metrics = "".join(f'log_bytes_total{{sink="store",team="{team}"}} {total}\n' for team, total in totals.items())
    with tunnel.serving({"/metrics": metrics}, by.home, by.clock) as connection:
        settings = CONFIG.format(api=by.node.api, format=gate_format, url=tunnel.URL) + connection
        (folder_of(by) / "agent.toml").write_text(settings, encoding="utf-8")
        yield


def scrape(by: Author, gate_format: str, **totals: int) -> str:
    """Runs the agent once, and returns the content of the gate's file."""
    with shipper(by, gate_format, **totals):
        user_files.command(by, "agent", "--config", "agent.toml", "--once", folder=folder_of(by))
    return (folder_of(by) / f"gate.{gate_format}").read_text(encoding="utf-8")


def make(by: Author) -> None:
    """Leaves the gate of `web` closed, and that of `shop` open."""
    by.do(201, "POST", "/api/v1/users", {"name": "shippers", "password": PASSWORD, "roles": ["reporter"]})
    folder_of(by).mkdir(parents=True)
    scrape(by, "csv", web=100, shop=100)
    for gate_format in FORMATS:
        if "closed" not in scrape(by, gate_format, web=20_100, shop=150):
            by.surprises.append(f"no gate is closed in the {gate_format} file")


def check_stored_gate(expect: Expect, by: Author, gate_format: str) -> None:
    file = folder_of(by) / f"gate.{gate_format}"
    released = file.read_text(encoding="utf-8")
    file.unlink()

    with shipper(by, gate_format, web=20_100, shop=150):
        agent = Daemon([by.node.binary, "agent", "--config", "agent.toml"], by.home / "shipper.log", by.clock, file.parent)
        try:
            local.wait_for("the agent writes the gate's file", 60, lambda: (file.exists(), agent.last_words()))
        finally:
            agent.kill()
    expect(f"the gate's {gate_format} file during an outage", released, file.read_text(encoding="utf-8"))


def check(expect: Expect, by: Author) -> None:
    # Without a node, only the release's state can tell the agent that a gate is closed.
    by.node.stop()
    for gate_format in FORMATS:
        check_stored_gate(expect, by, gate_format)
    by.node.start()

    by.do(200, "PATCH", "/api/v1/pools/team-web", {"quota": "1MB"})
    gate = scrape(by, "csv", web=20_600, shop=175)
    expect("the gate after its quota was raised", "name,state,until\nshop,open,0\nweb,open,0\n", gate)
    used = [by.do(200, "GET", f"/api/v1/slaves/{team}@shipper").get("used_bytes") for team in ("web", "shop")]
    expect("the bytes since the release's baseline", [20_500, 75], used)
