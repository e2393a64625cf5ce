"""A third cluster, of a voter and a learner that was killed (since 0.14). `make` runs the release, and `check` a later build."""

from contextlib import ExitStack
from pathlib import Path

from testkit.checks import wait_until
from testkit.client import PASSWORD, Client
from testkit.clock import Clock, parse_clock
from testkit.legacy import local
from testkit.node import Node

from released.pair import create_node, member_flags, peer_name
from released.user_files import Expect

FOLDER = "learner"
SLAVE = "replicated"
REPORTS = 50


def used_bytes(node: Node, folder: Path) -> int | None:
    """Returns the slave's usage in a node's own copy of the state."""
    slave: dict[str, int] = Client(node, folder).request("GET", f"/api/v1/slaves/{SLAVE}?consistency=stale").json()
    return slave.get("used_bytes")


def roles(client: Client) -> list[str]:
    return [member["role"] for member in client.call(200, "GET", "/api/v1/cluster")["members"]]


def make(binary: Path, home: Path) -> None:
    folder = home / FOLDER
    folder.mkdir()
    clock = Clock(home / "learner.clock", parse_clock("2026-03-10 10:00:00"))
    operator = ["--operator-dir", folder / "operator", "--host", "127.0.0.1"]

    with ExitStack() as stack:
        voter = create_node(stack, binary, folder / "n1", clock)
        client = Client(voter, folder)
        client.password_file.write_text(PASSWORD, encoding="utf-8")
        settings = ["--name", "learner", "--zone", "UTC", "--admin-password-file", client.password_file]
        client.offline(0, "cluster", "init", *member_flags(voter), *operator, *settings)
        voter.start()

        learner = create_node(stack, binary, folder / "n2", clock)
        client.command(0, "cluster", "ticket", *operator, "--out", home / "learner.ticket")
        client.offline(0, "cluster", "join", *member_flags(learner), "--ticket", home / "learner.ticket")
        learner.start()

        # The learner misses the last report.
        for sequence in range(1, REPORTS):
            client.report(SLAVE, sequence, 1)
        wait_until("the learner has the reports", lambda: used_bytes(learner, folder) == REPORTS - 1)
        learner.kill()
        client.report(SLAVE, REPORTS, 1)
        client.check()


def check(expect: Expect, binary: Path, home: Path) -> None:
    folder = home / FOLDER
    clock = Clock(home / "learner.clock", parse_clock("2026-03-10 10:10:00"))

    with ExitStack() as stack:
        nodes = [create_node(stack, binary, folder / name, clock) for name in ("n1", "n2")]
        # Neither node listens yet, so ports that are chosen separately could be the same.
        ports = local.free_ports(6)
        nodes[0].listen_on("127.0.0.1", ports[:3])
        nodes[1].listen_on("127.0.0.1", ports[3:])
        for node in nodes:
            node.flags = tuple(f"--peer-address={number}={peer_name(peer)}" for number, peer in enumerate(nodes, 1))
            node.start()

        client = Client(nodes[0], folder)
        client.report(SLAVE, REPORTS + 1, 1)
        wait_until("the learner has all reports", lambda: used_bytes(nodes[1], folder) == REPORTS + 1)
        expect("the roles of the release's members", ["leader", "learner"], roles(client))

        client.command(0, "cluster", "promote", 2)
        expect("the roles after a promotion", ["leader", "follower"], roles(client))
        expect("requests to the cluster with a learner", [], client.failures)
