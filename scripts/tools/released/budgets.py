"""An agent's counters and gate (since 0.4). `make` runs the release, and `check` a later build."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from testkit.checks import Pending, wait_until
from testkit.client import PASSWORD, Client
from testkit.process import Daemon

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


def folder_of(client: Client) -> Path:
    return client.home / user_files.FOLDER / "shipper"


def counters(totals: dict[str, int]) -> str:
    return "".join(f'log_bytes_total{{sink="store",team="{team}"}} {total}\n' for team, total in totals.items())


@contextmanager
def shipper(client: Client, gate_format: str, **totals: int) -> Iterator[None]:
    """Serves a counter for each team, and configures the agent to scrape it."""
    with tunnel.serving({"/metrics": counters(totals)}, client.home, client.clock) as connection:
        settings = CONFIG.format(api=client.node.api, format=gate_format, url=tunnel.URL) + connection
        (folder_of(client) / "agent.toml").write_text(settings, encoding="utf-8")
        yield


def scrape(client: Client, gate_format: str, **totals: int) -> str:
    """Runs the agent once, and returns the content of the gate's file."""
    with shipper(client, gate_format, **totals):
        user_files.command(client, "agent", "--config", "agent.toml", "--once", folder=folder_of(client))
    return (folder_of(client) / f"gate.{gate_format}").read_text(encoding="utf-8")


def make(client: Client) -> None:
    """Leaves the gate of `web` closed, and that of `shop` open."""
    client.call(201, "POST", "/api/v1/users", {"name": "shippers", "password": PASSWORD, "roles": ["reporter"]})
    folder_of(client).mkdir(parents=True)
    scrape(client, "csv", web=100, shop=100)
    for gate_format in FORMATS:
        if "closed" not in scrape(client, gate_format, web=20_100, shop=150):
            client.failures.append(f"no gate is closed in the {gate_format} file")


def check_stored_gate(expect: Expect, client: Client, gate_format: str) -> None:
    file = folder_of(client) / f"gate.{gate_format}"
    released = file.read_text(encoding="utf-8")
    file.unlink()

    with shipper(client, gate_format, web=20_100, shop=150):
        agent = Daemon(
            client.node.binary,
            "agent",
            "--config",
            "agent.toml",
            log=client.home / "shipper.log",
            clock=client.clock,
            cwd=file.parent,
        )
        try:
            wait_until("the agent writes the gate's file", lambda: file.exists() or Pending(agent.log_tail()))
        finally:
            agent.kill()
    expect(f"the gate's {gate_format} file during an outage", released, file.read_text(encoding="utf-8"))


def check(expect: Expect, client: Client) -> None:
    # Without a node, only the release's state can tell the agent that a gate is closed.
    client.node.stop()
    for gate_format in FORMATS:
        check_stored_gate(expect, client, gate_format)
    client.node.start()

    client.call(200, "PATCH", "/api/v1/pools/team-web", {"quota": "1MB"})
    gate = scrape(client, "csv", web=20_600, shop=175)
    expect("the gate after its quota was raised", "name,state,until\nshop,open,0\nweb,open,0\n", gate)
    used = [client.call(200, "GET", f"/api/v1/slaves/{team}@shipper").get("used_bytes") for team in ("web", "shop")]
    expect("the bytes since the release's baseline", [20_500, 75], used)
