"""The state, decisions and files of version 0.15. `check` runs a later build, and the other functions run the release."""

import json
from datetime import timedelta

from testkit.checks import expect_equal
from testkit.client import Client

from released import user_files
from released.history import DAY
from released.questions import Question, question
from released.user_files import FOLDER, Expect

SAVER = "backup-saver"
"""An account and a role with no other permission than `save_backups`."""
STACK = "mirrored"
POOLS = {"imported-web": "7C1B52E0-0000-4000-8000-000000000001", "imported-mail": "7C1B52E0-0000-4000-8000-000000000002"}
"""The imported pools, and the indexer of each."""
LMUTIL = """\
#!/bin/sh
[ "$2" = -i ] && exec printf 'Feature Version #licenses Vendor Expires\\nrouter 1.0 20 acme 31-dec-2027\\n'
echo 'Users of router: (Total of 20 licenses issued; Total of 5 licenses in use)'
echo ' ann desk7 :0 (v1.0) (lic-a/27000 1), start Tue 3/31 9:00, 3 licenses'
echo ' bob desk8 :0 (v1.0) (lic-a/27000 2) queued for 1 license'
echo ' 2 RESERVATIONs for GROUP layout (lic-a/27000)'
"""
SOURCE = """\
state_dir = "state"

[[source]]
name = "layout"
kind = "flexnet"
program = "/proc/self/cwd/lmutil"
server = "27000@lic-a"
user_names = true
"""
HOLDERS = [("checked_out", 3, "desk7"), ("queued", 1, "desk8"), ("reserved", 2, "GROUP layout")]


def change_key(client: Client, stack: str, number: int, key: str) -> str:
    """Installs a license, and replaces it with the same one that a new key has signed. Returns its id."""
    claims = {"label": "Mirrored", "stack_id": stack, "quota": 1_000_000, "guid": f"7C1B52E0-0000-4000-8000-{number:012X}"}
    claims |= {"creation_time": "2026-01-01T00:00:00Z", "expiration_time": "2030-01-01T00:00:00Z"}
    license_id = client.install(201, STACK, claims, "splunk")

    client.call(201, "POST", "/api/v1/keys", {"public_key": client.new_issuer(key)})
    text = client.sign(STACK, claims, "splunk", key)
    expect_equal(client.call(201, "POST", f"/api/v1/licenses/{license_id}/replace", text).get("id"), license_id, "the new id")
    return license_id


def save_lists(client: Client) -> None:
    """Saves Splunk's lists of pools and indexers."""
    lists = {
        "pools": [{"name": pool, "content": {"stack_id": STACK, "quota": 5000, "peers": [guid]}} for pool, guid in POOLS.items()],
        "peers": [{"name": guid, "content": {"label": f"idx-{pool}", "pool_ids": [pool]}} for pool, guid in POOLS.items()],
    }
    for name, entries in lists.items():
        (client.home / FOLDER / f"{name}.json").write_text(json.dumps({"entry": entries}), encoding="utf-8")


def import_pools(client: Client) -> None:
    client.command(0, "pool", "import", *(client.home / FOLDER / name for name in ("pools.json", "peers.json")))


def mirror_splunk(client: Client) -> None:
    """Imports pools into a new stack, and reports usage for the day before that stack existed."""
    client.call(204, "DELETE", f"/api/v1/pools/auto_generated_pool_{STACK}")
    save_lists(client)
    import_pools(client)

    yesterday = f"{client.clock.now() - timedelta(days=1):%Y-%m-%d}T12:00:00Z"
    for guid in POOLS.values():
        expect_equal(client.report(guid, 1, 1000, time=yesterday), "late", "a report for the day before the stack")
        client.report(guid, 2, 100)
    # An indexer only gets its label once it has reported.
    import_pools(client)


def read_flexnet(client: Client) -> None:
    login = client.login_flags()
    user_files.command(client, "agent", "--config", "agent.toml", "--once", *login, folder=client.home / FOLDER / "flexnet")


def watch_flexnet(client: Client) -> None:
    """Has an agent read a license server, and binds a seat type to its feature."""
    folder = client.home / FOLDER / "flexnet"
    folder.mkdir()
    (folder / "agent.toml").write_text(SOURCE, encoding="utf-8")
    (folder / "lmutil").write_text(LMUTIL, encoding="utf-8")
    (folder / "lmutil").chmod(0o755)
    client.call(200, "PUT", "/api/v1/seats/router/binding", {"source": "layout", "feature": "router"})
    read_flexnet(client)


def tail(client: Client) -> list[int]:
    """Returns the positions of the audit records after the cursor, and advances it."""
    lines = client.command(0, "journal", "tail", "--audit", "-o", "json", "--cursor-file", client.home / FOLDER / "cursor")
    return [json.loads(line)["seq"] for line in lines.splitlines()]


def finish(client: Client) -> list[Question]:
    """Uses each addition once, and returns the requests to record."""
    client.call(200, "PUT", f"/api/v1/roles/{SAVER}", {"rights": ["save_backups"]})
    client.command(0, "user", "create", SAVER, "--role", SAVER, "--no-password")
    client.add_token(SAVER, client.call(201, "POST", "/api/v1/tokens", {"user": SAVER, "restricted": True})["token"])
    # The ticket puts the mark of a standby into the checkpoint.
    client.call(201, "POST", "/api/v1/cluster/tickets", {"secret_hash": "19" * 32, "ttl_ms": 6 * DAY, "standby": True})

    license_id = change_key(client, STACK, 255, "successor")
    mirror_splunk(client)
    watch_flexnet(client)
    (client.home / FOLDER / "last-printed").write_text(str(tail(client)[-1]), encoding="utf-8")

    paths = [f"licenses/{license_id}", f"stacks/{STACK}", "sources/layout", "source-holders?source=layout", "seats/router"]
    paths += [*(f"pools/{pool}" for pool in POOLS), *(f"slaves/{guid}" for guid in POOLS.values())]
    return [question(f"/api/v1/{path}") for path in paths]


def check(expect: Expect, client: Client) -> None:
    """Checks that the release's state and files still determine the outcome of new requests."""
    printed = (client.home / FOLDER / "last-printed").read_text(encoding="utf-8")
    unread = client.call(200, "GET", f"/api/v1/journal?after={printed}&audit=true&limit=10")["records"]
    expect("the first records after the release's cursor", [record["seq"] for record in unread], tail(client)[:10])

    before = [client.call(200, "GET", f"/api/v1/pools/{pool}")["etag"] for pool in POOLS]
    import_pools(client)
    for (pool, guid), etag in zip(POOLS.items(), before, strict=True):
        client.report(guid, 3, 10)
        found = client.call(200, "GET", f"/api/v1/pools/{pool}")
        expect(f"the etag and the usage of {pool} after another import", (etag, 110), (found["etag"], found["used_bytes"]))

    for reader in ("the release", "this build"):
        holders = client.call(200, "GET", "/api/v1/source-holders?source=layout")["items"]
        expect(
            f"the holders that {reader} has read", HOLDERS, sorted((one["state"], one["seats"], one["name"]) for one in holders)
        )
        binding = client.call(200, "GET", "/api/v1/seats/router")["binding"]
        expect(f"the seats that these holders take, as {reader} has read them", 6, binding["outside"])
        read_flexnet(client)

    client.call(200, "GET", "/api/v1/backup", who=SAVER)
    client.call(403, "GET", "/api/v1/pools", who=SAVER)
    expect("requests that depend on the state of rules 19", [], client.failures)
