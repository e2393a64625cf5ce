"""The features of 0.3, and the files that its users keep. `make` and `watch` run the release, and `check` a later build."""

import json
import re
import secrets
import shutil
import time
from collections.abc import Callable
from contextlib import closing
from pathlib import Path
from typing import Any

from testkit.checks import Problem, wait_until
from testkit.client import PASSWORD, Client
from testkit.cluster import Cluster, Member
from testkit.compat import parse_toml
from testkit.legacy import local
from testkit.process import Daemon, run

from released.history import DAY, SLAVES
from released.questions import Question, question

FOLDER = "user"
"""The directory of these files within the fixture."""
NONCE = "0123456789abcdef" * 2
CONTRACT = "0b6f3c1e-5a52-4c0e-9d57-6f1f4c2a7e10"
INDEXERS = [f"1D0E2A0C-5F0E-4B1B-9C3E-{number:012}" for number in (1, 2)]
CONFIG = """\
keys = ["../issuer/first.pub"]
licenses = ["../licenses/enterprise.license"]

[settings]
zone = "Europe/Berlin"
retention_days = 90
lockout = "10m"

[roles.pool-admin]
rights = ["view", "edit_pools"]

[users.ops]
roles = ["pool-admin"]
password_file = "../admin.password"

[user_groups.operators]
members = ["ops"]

[pools.configured]
stack = "enterprise"
quota = "4MB"
slaves = ["conf-1", "conf-2"]
"""
WATCHER = """\
state_dir = "state"
scan_interval_ms = 200
user = "watcher"
password_file = "../../admin.password"

[[watch]]
path = "/proc/self/cwd/license_usage.log"
format = "splunk_license_usage"
existing = "recent"
"""
SOURCE = """
[[source]]
name = "{kind}-1"
kind = "{kind}"
url = "{api}"
user = "admin"
password_file = "../../admin.password"
"""
SOURCES = ("splunk", "elastic", "redis")

Expect = Callable[[str, object, object], None]
"""Takes what is checked, the value that it should have, and the value that it has."""


def command(client: Client, *arguments: object, folder: Path | None = None) -> str:
    """Runs a command with the fixture's saved logins, and returns its output. The command must succeed."""
    env = {"XDG_CONFIG_HOME": client.home / FOLDER / "config"}
    return run(client.node.binary, *arguments, clock=client.clock, env=env, cwd=folder).stdout


def watcher(client: Client) -> Path:
    """Configures an agent that reads a usage log, and polls the node as a source of each kind. Returns its directory."""
    folder = client.home / FOLDER / "watcher"
    folder.mkdir(parents=True, exist_ok=True)
    sources = [SOURCE.format(kind=kind, api=client.node.api) for kind in SOURCES]
    settings = f'addr = ["{client.node.api}"]\n{WATCHER}{sources[0]}zone = "Europe/Berlin"\n{"".join(sources[1:])}'
    (folder / "agent.toml").write_text(settings, encoding="utf-8")
    return folder


def log_usage(client: Client, size: int) -> None:
    """Appends a line for each indexer."""
    now = client.clock.now()
    head = f"{now:%m-%d-%Y %H:%M:%S}.{now.microsecond // 1000:03} +0000 INFO  LicenseUsage - type=Usage"
    with open(watcher(client) / "license_usage.log", "a", encoding="utf-8") as log:
        for indexer in INDEXERS:
            log.write(f'{head} s="/var/log/a.log" st="syslog" h="web" o="" idx="main" i="{indexer}" pool="auto" b={size}\n')


def run_agent(client: Client) -> None:
    command(client, "agent", "--config", "agent.toml", "--once", folder=watcher(client))


def watch(client: Client, day: int) -> None:
    """Sends one day's readings, so that the sources get a history."""
    terms = {"id": "AB12", "label": "Example", "kind": "enterprise", "expires": "2026-04-20T10:00:00Z", "amount": 1000}
    meter = {"name": "stack enterprise", "unit": "bytes", "daily": True, "limit": 1000, "used": 900 + day}
    reading = {"kind": "splunk", "day": f"{client.clock.now():%Y-%m-%d}", "meters": [meter]}
    reading["licenses"] = [{**terms, "meter": "stack enterprise", "unit": "bytes"}]
    client.call(204, "POST", "/api/v1/sources/daily/readings", reading)
    if day == 0:
        for name in ("failing", "forgotten"):
            client.call(204, "POST", f"/api/v1/sources/{name}/readings", reading)
    if day == 1:
        client.call(204, "POST", "/api/v1/sources/failing/readings", {"kind": "splunk", "problem": "unauthorized"})
        client.call(204, "DELETE", "/api/v1/sources/forgotten")
        client.call(404, "DELETE", "/api/v1/sources/forgotten")


def make(client: Client) -> list[Question]:
    """Uses each feature once, and returns the requests to record."""
    folder = client.home / FOLDER
    client.call(201, "POST", "/api/v1/users", {"name": "watcher", "password": PASSWORD, "roles": ["reporter"]})
    log_usage(client, 1)
    run_agent(client)
    conditions(client)
    proofs(client, folder)
    (folder / "written.toml").write_text(CONFIG, encoding="utf-8")
    client.command(0, "config", "apply", folder / "written.toml")
    (folder / "exported.toml").write_text(client.command(0, "config", "export"), encoding="utf-8")
    client.command(0, "cluster", "prepare", "n1", "--operator-dir", client.home / "operator", "--out-dir", folder / "renewal")
    prepare_and_log_in(client, folder)

    paths = ["sources", "sources?limit=2", "source-licenses", "sources/daily/days?from=2026-03-25&to=2026-03-31"]
    paths += [f"sources/{name}" for name in ("daily", "failing", "forgotten", *(f"{kind}-1" for kind in SOURCES))]
    paths += ["usage/top?by=slave&day=2026-03-30", "usage/top?by=sourcetype&pool=web", "usage/changes?pool=web&by=slave"]
    paths += ["usage/days?from=2026-03-26&to=2026-03-31&pool=web&by=slave"]
    return [question(f"/api/v1/{path}") for path in paths]


def conditions(client: Client) -> None:
    """Makes conditional writes, and moves a slave to another pool."""
    etag = client.call(200, "GET", "/api/v1/pools/databases")["etag"]
    client.call(200, "PATCH", "/api/v1/pools/databases", {"description": "edited once"}, if_match=etag)
    client.call(412, "PATCH", "/api/v1/pools/databases", {"description": "edited twice"}, if_match=etag)
    client.call(412, "PUT", "/api/v1/roles/keeper", {"rights": ["view"]}, if_none_match="*")
    client.call(200, "POST", "/api/v1/pools/databases/slaves", {"slaves": [SLAVES[3]]})


def proofs(client: Client, folder: Path) -> None:
    """Installs two issues of a vendor's license, and saves the proofs of a held seat and a borrowed one."""
    claims = {"id": CONTRACT, "label": "Solver", "sites": [client.command(0, "cluster", "site").strip()], "features": ["gpu"]}
    claims |= {"grace": "4h", "borrow_for": "7d", "releases_until": "2026-12-31"}
    for issue in (1, 2):
        client.install(201, f"solver-{issue}", {**claims, "issue": issue, "seats": [{"type": "solver", "count": 2 + issue}]})
    client.call(200, "PATCH", "/api/v1/seats/solver", {"lease_ms": DAY, "borrow_seats": 1})
    for name in ("live", "borrowed"):
        client.command(0, "seat", "take", "solver", "--client", name)
    client.command(0, "seat", "proof", "live", "--nonce", NONCE, "--out", folder / "live.proof")
    client.command(0, "seat", "borrow", "borrowed", "--for", "48h")
    client.command(0, "seat", "proof", "borrowed", "--out", folder / "borrowed.proof")


def second_cluster(client: Client) -> Cluster[Member]:
    """Returns a cluster that is yet to form from prepared files."""
    cluster = Cluster(Member, client.node.binary, client.home / FOLDER / "prepared", clock=client.clock, uses_tls=True)
    cluster.name = "prepared"
    cluster.zone = "Europe/Berlin"
    return cluster


def prepare_and_log_in(client: Client, folder: Path) -> None:
    """Prepares a second cluster. Saves a context without a token for it, and one with a token for the first cluster."""
    ports = local.free_ports(3)
    with closing(second_cluster(client)) as second:
        second.prepare(*ports[:2])
        second.form_prepared(ports)
        addresses = ",".join(member.api for member in second.members)
        credentials = ["--user", "admin", "--password-file", second.password_file]
        command(client, "login", "--addr", addresses, "--ca", second.ca, *credentials)
        command(client, "logout")

    second.token_file.unlink()
    for member in second.members:
        shutil.rmtree(member.data)
        member.log.unlink()

    command(client, "login", "--addr", client.node.api, "--user", "admin", "--password-file", client.password_file)
    used = [*ports[:2], int(client.node.api.rpartition(":")[2])]
    (folder / "ports.json").write_text(json.dumps(used) + "\n", encoding="utf-8")


def outage(client: Client) -> None:
    """Leaves some lines in the agent's spool while the node is down, and unread ones on both sides of a rotation."""
    folder = watcher(client)
    log_usage(client, 10)
    agent = Daemon(
        client.node.binary, "agent", "--config", "agent.toml", log=client.home / "watcher.log", clock=client.clock, cwd=folder
    )
    time.sleep(3)
    if agent.stop() != 0:
        raise Problem(f"the agent did not exit cleanly:\n{agent.log_tail()}")
    log_usage(client, 100)
    (folder / "license_usage.log").rename(folder / "license_usage.log.1")
    time.sleep(0.1)
    log_usage(client, 1000)


def check(expect: Expect, client: Client, fixtures: Path) -> None:
    """Checks that every file still works. The node must have unchanged data."""
    folder, ports = client.home / FOLDER, local.free_ports(3)
    move_ports(folder, [*ports[:2], int(client.node.api.rpartition(":")[2])])
    contexts = json.loads(command(client, "context", "list", "-o", "json"))["items"]
    expect("the stored contexts", ["prepared", "released"], sorted(context["name"] for context in contexts))
    for file in ("written.toml", "exported.toml"):
        command(client, "config", "apply", folder / file, "--check")
    check_proofs(expect, client, folder)

    status = json.loads(command(client, "agent", "status", "--state-dir", folder / "watcher" / "state", "-o", "json"))
    expect("bytes in the spool of a usage log's agent", 10 * len(INDEXERS), status["pending_bytes"])
    for _ in range(2):
        run_agent(client)
        used = [client.call(200, "GET", f"/api/v1/slaves/{indexer}").get("used_bytes") for indexer in INDEXERS]
        expect("bytes of a license usage log", [1111] * len(INDEXERS), used)

    for kind in SOURCES:
        source = client.call(200, "GET", f"/api/v1/sources/{kind}-1")
        recorded = json.loads((fixtures / "answers.json").read_text(encoding="utf-8"))
        before = next(one["answer"] for one in recorded if one["path"] == f"/api/v1/sources/{kind}-1")
        found = (source.get("problem"), source["tried_at"] > before["tried_at"])
        expect(f"the source {kind}-1 is read again", (None, True), found)

    check_renewal(expect, client, folder / "renewal" / "n1.node")
    check_forming(expect, client, ports)
    expect("requests about the user's files", [], client.failures)


def move_ports(folder: Path, ports: list[int]) -> None:
    """Replaces the ports in the files with ones that are free now."""
    old = json.loads((folder / "ports.json").read_text(encoding="utf-8"))
    moved = {f':{before}"': f':{after}"' for before, after in zip(old, ports, strict=True)}
    for file in [folder / "config" / "quartermaster" / "contexts.toml", *(folder / "prepared" / "nodes").iterdir()]:
        text = re.sub("|".join(moved), lambda port: moved[port[0]], file.read_text(encoding="utf-8"))
        file.write_text(text, encoding="utf-8")


def check_proofs(expect: Expect, client: Client, folder: Path) -> None:
    """Checks that the release's proofs are valid, and so is a new proof for a seat that the release granted."""
    program = ["--issuer", client.home / "issuer" / "first.pub", "--released", "2026-03-01", "--type", "solver", "-o", "json"]
    nonce = secrets.token_hex(16)
    command(client, "seat", "proof", "live", "--nonce", nonce, "--out", folder / "new.proof")
    cases = {"live": ["live", "--nonce", NONCE], "borrowed": ["borrowed"], "new": ["live", "--nonce", nonce]}
    for name, holder in cases.items():
        verified = json.loads(command(client, "seat", "verify", folder / f"{name}.proof", *program, "--client", *holder))
        expect(f"the {name} proof", ("valid", ["gpu"]), (verified["verdict"], verified["features"]))


def check_renewal(expect: Expect, client: Client, file: Path) -> None:
    """Checks that the node installs the certificates from a file that the release prepared."""

    def certificates() -> set[str]:
        return {path.read_text(encoding="utf-8") for path in (client.node.data / "identity").glob("*.pem")}

    def texts(table: dict[str, Any]) -> set[str]:
        return {text for value in table.values() for text in (texts(value) if isinstance(value, dict) else [str(value)])}

    renewed = {text for text in texts(parse_toml(file.read_text(encoding="utf-8"))) if text.startswith("-----BEGIN")}
    expect("a renewal's file has new certificates", True, bool(renewed - certificates()))
    client.node.stop()
    settings, client.node.flags = client.node.flags, (*client.node.flags, "--prepared", file)
    client.node.start()
    client.node.flags = settings
    wait_until("the node takes the renewed certificates", lambda: renewed <= certificates(), 20)


def check_forming(expect: Expect, client: Client, ports: list[int]) -> None:
    """Forms a cluster from the release's prepared files, signs in with its context, and applies its configuration."""
    with closing(second_cluster(client)) as second:
        second.form_prepared(ports)
        context = ["--context", "prepared"]
        command(client, "login", *context, "--password-file", client.password_file)
        command(client, "config", "apply", client.home / FOLDER / "written.toml", *context)
        pool = json.loads(command(client, "pool", "show", "configured", "-o", "json", *context))
        expect("a pool of the configuration file", (4 << 20, ["conf-1", "conf-2"]), (pool["quota_bytes"], pool["slaves"]))
        cluster = second.members[0].request("GET", "cluster").json()
        newest = cluster["members"][0]["newest_rules"]
        expect("a cluster from prepared files", ("prepared", newest), (cluster["name"], cluster["rules"]))
