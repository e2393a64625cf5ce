"""Gate settings, agents that check in, and an agent's memory of its series (since 0.5).

`check` runs a later build, and the other functions run the release.
"""

from typing import Any

from testkit.client import PASSWORD, Client

from released import budgets, tunnel, user_files
from released.user_files import Expect

MAX_AUDITED_CHANGES = 20
TRANSIENT = "qm-transient:1"
CONFIG = """\
state_dir = "state"
host = "relay"
addr = ["{api}"]
user = "relays"
password_file = "../../admin.password"
ephemeral = false

[gate]
file = "/proc/self/cwd/gate.csv"

[[counter]]
url = "{url}/metrics"
metric = "log_bytes_total"
match = {{ sink = {{ not = ["archive"] }} }}
resets_when_missing = false
slave_label = "team"
"""


def scrape(client: Client, **totals: int) -> dict[str, str]:
    """Runs an agent without thresholds of its own once, and returns the state of each team's gate."""
    folder = client.home / user_files.FOLDER / "relay"
    folder.mkdir(parents=True, exist_ok=True)
    with tunnel.serving({"/metrics": budgets.counters(totals)}, client.home, client.clock) as connection:
        (folder / "agent.toml").write_text(CONFIG.format(api=client.node.api, url=tunnel.URL) + connection, encoding="utf-8")
        user_files.command(client, "agent", "--config", "agent.toml", "--once", folder=folder)

    rows = [line.split(",") for line in (folder / "gate.csv").read_text(encoding="utf-8").splitlines()]
    return {team: state for team, state, _ in rows if team in totals}


def check_in(client: Client, host: str, state: str | None = None, status: int = 204, **fields: object) -> None:
    """Reports as an agent that enforces this state for the pool `flapping`."""
    gates = []
    if state:
        until = client.call(200, "GET", "/api/v1/cluster")["day_ends"]
        gates.append({"pool": "flapping", "slave": "flapping@relay", "state": state, "until": until})
    client.call(status, "POST", "/api/v1/agents", {"host": host, "id": host, "gates": gates, **fields}, "relays")


def create_pool(client: Client, status: int, name: str, **fields: object) -> Any:
    pool = {"name": name, "stack": "enterprise", "quota": 1000, "slaves": [f"{name}@relay"], **fields}
    return client.call(status, "POST", "/api/v1/pools", pool)


def configure(client: Client) -> None:
    """Leaves a pool with low thresholds, one that only warns, and one that an operator has opened."""
    create_pool(client, 201, "strict", near_at="25%", close_at="60%", owner="web-team")
    create_pool(client, 201, "lenient", warn_only=True)
    create_pool(client, 201, "opened", close_at="50%")
    create_pool(client, 409, "opened", near_at="50%")
    create_pool(client, 400, "inverted", near_at="80%", close_at="50%")

    etag = create_pool(client, 201, "flapping", warn_only=True)["etag"]
    client.call(200, "PATCH", "/api/v1/pools/flapping", {"warn_only": False, "owner": "web-team"}, if_match=etag)
    client.call(412, "PATCH", "/api/v1/pools/flapping", {"warn_only": True}, if_match=etag)
    client.call(200, "PATCH", "/api/v1/pools/flapping", {"near_at": "70%", "owner": None, "quota": 2000})
    client.call(200, "PATCH", "/api/v1/pools/strict", {"close_at": "50.5%"})
    client.call(400, "PATCH", "/api/v1/pools/strict", {"close_at": "0.5%"})
    client.call(404, "PATCH", "/api/v1/pools/nothing", {"warn_only": True})

    client.call(200, "PUT", "/api/v1/pools/opened/opening", {"until": "30d"}, quartermaster_reason="incident 7")
    client.call(200, "PUT", "/api/v1/pools/flapping/opening", {})
    client.call(200, "PUT", "/api/v1/pools/strict/opening", {"until": "30d"})
    client.call(204, "DELETE", "/api/v1/pools/strict/opening")
    client.call(400, "PUT", "/api/v1/pools/strict/opening", {"until": "32d"})
    client.call(404, "PUT", "/api/v1/pools/nothing/opening", {})

    create_pool(client, 201, "dissolved", warn_only=True)
    client.call(200, "PUT", "/api/v1/pools/dissolved/opening", {"until": "30d"})
    client.call(204, "DELETE", "/api/v1/pools/dissolved")


def make(client: Client) -> None:
    configure(client)
    client.call(201, "POST", "/api/v1/users", {"name": "relays", "password": PASSWORD, "roles": ["reporter"]})
    client.add_password("relays", PASSWORD)

    check_in(client, "silent", "closed")
    check_in(client, "expires", "near", ephemeral=True)
    check_in(client, "leaves", "closed", ephemeral=True)
    check_in(client, "leaves", ephemeral=True, leaving=True)
    check_in(client, "forgotten", "closed")
    client.call(204, "DELETE", "/api/v1/agents/forgotten")
    check_in(client, "verbose", status=400, gate_problem="x" * 301)

    # By the last day, the agent has forgotten this team, but not its series.
    scrape(client, hidden=500)
    scrape(client, hidden=600)


def is_change_audited(client: Client, state: str) -> bool:
    last = client.call(200, "GET", "/api/v1/cluster")["applied_seq"]
    check_in(client, "flaps", state)
    # The change gets a record of its own, at the latest before the next write.
    check_in(client, "flaps", state)
    return bool(client.call(200, "GET", f"/api/v1/journal?after={last}&kind=change_gate&object=flapping")["records"])


def finish(client: Client) -> None:
    scrape(client, strict=0, lenient=0, opened=0)
    scrape(client, strict=300, lenient=2000, opened=2000)
    check_in(client, "failing", counter_problem="connection refused", gate_problem="permission denied")

    audited = sum(is_change_audited(client, state) for state in ("near", "closed") * (MAX_AUDITED_CHANGES // 2 + 1))
    if audited != MAX_AUDITED_CHANGES:
        client.failures.append(f"{audited} changes of a gate are audit records")


def check(expect: Expect, client: Client) -> None:
    expect("a gate's change beyond the release's daily count is audited", False, is_change_audited(client, "near"))

    states = scrape(client, strict=505, lenient=2000, opened=2000, hidden=607)
    expect("the gates", {"strict": "closed", "lenient": "near", "opened": "open", "hidden": "open"}, states)
    expect("the bytes of a series that returns", 7, client.call(200, "GET", "/api/v1/slaves/hidden@relay").get("used_bytes"))
