"""A journal that two releases wrote (since 0.15): the previous one's fixture, which the release has opened and finalized."""

import json
from datetime import timedelta

from testkit.client import Client
from testkit.node import Node

from released import prelude, rules_19, user_files
from released.opened import RunningFixture

DELAY_SECONDS = 26 * 3600
"""The time from the fixture's clock until a later build opens the archive. The release has closed a day by then."""


def change_standby(client: Client) -> None:
    """Adds, promotes and removes a standby. That needs TLS between the nodes, which the main history does not use."""
    client.node.stop()
    client.node.flags = ()
    client.node.start()
    client.command(0, "cluster", "update", 1, "--peer", client.node.peer, "--api", client.node.api)

    flags = ["--prepared", client.home / "127.0.0.1.node"]
    node = Node(client.node.binary, client.home / "standby", client.home / "standby.log", client.clock, flags)
    folders = ["--operator-dir", client.home / "operator", "--out-dir", client.home]
    ports = ["--api-port", node.api_port, "--peer-port", node.peer_port]
    client.command(0, "cluster", "prepare", "--standby", node.ip, *folders, *ports)
    try:
        node.start()
        client.command(0, "cluster", "promote", node.ip)
        client.command(0, "cluster", "remove", node.ip, "--yes")
    finally:
        node.stop()


def write(fixture: RunningFixture) -> None:
    """Writes under the old rules and the new ones, and saves the digest of all records."""
    client = Client(fixture.node, fixture.home)
    client.wait_for_clock()
    client.report("upgraded", 1, 1000)
    client.call(200, "PATCH", "/api/v1/pools/web", {"description": "edited before finalizing"})

    client.command(0, "cluster", "upgrade", "--finalize", "--yes")
    (fixture.home / user_files.FOLDER).mkdir()
    change_standby(client)
    rules_19.finish(client)

    fixture.clock.set(fixture.clock.now() + timedelta(days=1))
    client.wait_for_clock()
    client.report("upgraded", 2, 1000)
    prelude.write_checkpoint(client)

    last = client.call(200, "GET", "/api/v1/cluster")["applied_seq"]
    digest = client.call(200, "GET", f"/api/v1/journal/digest?seq={last}")
    (fixture.home / "upgraded.json").write_text(json.dumps(digest) + "\n", encoding="utf-8")
    client.check()
