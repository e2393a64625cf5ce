"""A second cluster of two nodes (since 0.4). `make` runs the release, and `check` a later build.

It has what the main fixture cannot have, because that is a single node whose journal must stay complete: days beyond the
retention, saved peer addresses, and a data directory that a peer has rejected.
"""

import json
import re
import shutil
from contextlib import ExitStack
from pathlib import Path

from testkit.checks import Problem, wait_until
from testkit.client import PASSWORD, Client
from testkit.clock import Clock, parse_clock
from testkit.legacy import local
from testkit.node import Node
from testkit.process import run

from released import prelude, rules_9
from released.answers import view_differences
from released.user_files import Expect
from released.versions import Version

FOLDER = "pair"
STATEMENT = "/api/v1/statement?from=2026-03-10&to=2026-03-10&cost=100"
STATEMENTS = {"statement.json": STATEMENT, "indexes.json": f"{STATEMENT}&by=index"}
"""The request for each saved statement. Usage by index is archived since version 0.5."""
FAILING_RESOLVER = """\
#include <netdb.h>
int getaddrinfo(const char *host, const char *port, const struct addrinfo *hints, struct addrinfo **found) { return EAI_AGAIN; }
"""


def create_node(stack: ExitStack, binary: Path, data: Path, clock: Clock) -> Node:
    node = Node(binary, data, data.parent.with_name(f"{data.name}.log"), clock)
    stack.callback(node.stop)
    return node


def peer_name(node: Node) -> str:
    return f"localhost:{node.peer_port}"


def member_flags(node: Node) -> list[object]:
    return ["--data-dir", node.data, "--node-name", node.data.name, "--peer", peer_name(node), "--api", node.api]


def archive_a_day(client: Client) -> None:
    """Uses two pools, deletes one, lets the day's retention end, and saves the statement for that day."""
    client.call(201, "POST", "/api/v1/keys", {"public_key": client.new_issuer("first")})
    client.call(200, "PATCH", "/api/v1/settings", {"retention_days": 4})
    client.install(201, "volume", {"quota": "1GB"})
    for name, size in (("kept", 3000), ("deleted", 1000)):
        client.call(201, "POST", "/api/v1/pools", {"name": name, "stack": "enterprise", "quota": 2000, "slaves": [name]})
        client.report(name, 1, size)

    # The pools keep their shares of the cost.
    rules_9.adjust(client, 204, "2026-03-10", "kept", -300, "main")
    rules_9.adjust(client, 204, "2026-03-10", "deleted", -100, "main")

    prelude.go_to(client, "2026-03-11 10:00:00")
    client.call(204, "DELETE", "/api/v1/pools/deleted")
    # The retention counts closed days, so one jump of the clock would not end it.
    for day in range(12, 18):
        prelude.go_to(client, f"2026-03-{day} 08:00:00")
        client.report("kept", day, 1)
    prelude.write_checkpoint(client)
    for name, path in STATEMENTS.items():
        (client.home / name).write_text(json.dumps(client.call(200, "GET", path)), encoding="utf-8")


def wait_for_file(file: Path) -> None:
    wait_until(f"{file.name} is written", file.exists)


def break_resolver(clock: Clock, home: Path) -> None:
    """Makes every name lookup fail in the processes that start with this clock from now on."""
    library = home / "resolver.so"
    run("cc", "-shared", "-fPIC", "-xc", "-o", library, "-", stdin=FAILING_RESOLVER)
    clock.environment["LD_PRELOAD"] += f":{library}"


def announce_moves(client: Client, nodes: list[Node]) -> None:
    """Announces addresses to which the nodes never move, so that only peers.toml has the ones that work (since 0.7)."""
    break_resolver(client.clock, client.home.parent)
    for node in nodes:
        node.stop()
        node.start()
    for number in range(1, len(nodes) + 1):
        client.command(0, "cluster", "update", number, "--peer", f"n{number}.invalid:8090")


def make(binary: Path, home: Path) -> None:
    folder = home / FOLDER
    folder.mkdir()
    clock = Clock(home / "pair.clock", parse_clock("2026-03-10 10:00:00"))
    operator = ["--operator-dir", folder / "operator", "--host", "127.0.0.1"]

    with ExitStack() as stack:
        first = create_node(stack, binary, folder / "n1", clock)
        client = Client(first, folder)
        client.password_file.write_text(PASSWORD, encoding="utf-8")
        settings = ["--name", "pair", "--zone", "UTC", "--admin-password-file", client.password_file]
        client.offline(0, "cluster", "init", *member_flags(first), *operator, *settings)
        first.start()
        archive_a_day(client)

        first.stop()
        shutil.copytree(first.data, folder / "rejected")
        first.start()

        second = create_node(stack, binary, folder / "n2", clock)
        client.command(0, "cluster", "ticket", *operator, "--out", home / "n2.ticket")
        client.offline(0, "cluster", "join", *member_flags(second), "--ticket", home / "n2.ticket")
        second.start()
        client.command(0, "cluster", "promote", 2)
        for node in (first, second):
            wait_for_file(node.data / "addresses.toml")

        announce_moves(client, [first, second])

        # Roll the first node's disk back to the time when it was the only voter.
        first.stop()
        first.data = folder / "rejected"
        first.spawn()
        wait_for_file(first.data / "conflict")

    if client.failures:
        raise Problem("\n".join(client.failures))


def check_conflict(expect: Expect, node: Node) -> None:
    file = node.data / "conflict"
    reason = file.read_text(encoding="utf-8")
    result = run(node.binary, *node.command_line()[1:], clock=node.clock, check=False)
    expect("a rejected node exits with the release's reason", (1, True), (result.returncode, reason in result.stderr))

    file.unlink()
    node.start()
    node.stop()


def check_statement(expect: Expect, client: Client) -> None:
    for file in client.home.glob("*.json"):
        released = json.loads(file.read_text(encoding="utf-8"))
        current = client.call(200, "GET", STATEMENTS[file.name])
        expect(f"changes in {file.name} of an archived day", [], list(view_differences(released, current)))

    statement = client.call(200, "GET", STATEMENT)
    costs = {pool["name"]: pool["cost_cents"] for pool in statement["pools"] if pool["used_bytes"]}
    expect("the costs of an archived day", {"kept": 7500, "deleted": 2500}, costs)


def move_saved_port(node: Node, peer: Node) -> None:
    """Replaces the peer's port in the release's peers.toml with the one on which it listens now."""
    file = node.data / "peers.toml"
    file.write_text(re.sub(r"localhost:\d+", peer_name(peer), file.read_text(encoding="utf-8")), encoding="utf-8")


def check(expect: Expect, binary: Path, home: Path, release: Version) -> None:
    folder = home / FOLDER
    clock = Clock(home / "pair.clock", parse_clock("2026-03-17 08:05:00"))
    break_resolver(clock, home)

    with ExitStack() as stack:
        check_conflict(expect, create_node(stack, binary, folder / "rejected", clock))

        # Every lookup fails, so the nodes only get a quorum if they read the release's addresses.toml.
        nodes = [create_node(stack, binary, folder / name, clock) for name in ("n1", "n2")]
        # Neither node listens yet, so ports that are chosen separately could be the same.
        ports = local.free_ports(6)
        nodes[0].listen_on("127.0.0.1", ports[:3])
        nodes[1].listen_on("127.0.0.1", ports[3:])
        for node, other in zip(nodes, reversed(nodes), strict=True):
            if release >= (0, 7):
                move_saved_port(node, other)
            else:
                node.flags = tuple(f"--peer-address={number}={peer_name(peer)}" for number, peer in enumerate(nodes, 1))
            node.spawn()
        for node in nodes:
            node.wait_until_ready()
            check_statement(expect, Client(node, folder))
