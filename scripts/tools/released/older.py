"""Upgrades from releases before the latest one, whose rules this build does not serve under."""

from pathlib import Path

from testkit.checks import Pending, expect, expect_equal, say, wait_until
from testkit.cluster import Cluster, Member
from testkit.web import NoResponse

from released.load import Load

OLDEST_SERVED_RULES = 19
MISSED_REPORTS = 200


def rules(cluster: Cluster[Member]) -> set[int]:
    """Returns the active rules versions that the nodes report."""
    return {node.request("GET", "cluster").json()["rules"] for node in cluster.members}


def replace(node: Member, binary: Path) -> None:
    """Restarts a node with another binary, without waiting for it."""
    node.stop()
    node.binary = binary
    node.spawn()


def start_all_with(cluster: Cluster[Member], binary: Path) -> None:
    """Stops all nodes, and only then starts them with another binary."""
    for node in cluster.members:
        node.stop()
        node.binary = binary
    cluster.start_all()


def finish(load: Load) -> None:
    load.check_serving()
    expect_equal(rules(load.cluster), {OLDEST_SERVED_RULES}, "the rules that the cluster has adopted", show=True)
    load.finish()


def upgrade_at_once(cluster: Cluster[Member], new: Path) -> None:
    """Starts all nodes on the new build, after one has fallen behind and the leader was killed."""
    load = Load(cluster)
    leader, _, lagging = cluster.leader_first()

    with load.step("all nodes were stopped, and run the new build"):
        lagging.stop()
        enough = load.acknowledged() + MISSED_REPORTS
        wait_until(f"{lagging.name} has missed reports", lambda: load.acknowledged() >= enough)

        # The leader's last writes are then only in its log, so the new build decides them again under the old rules.
        leader.kill()
        start_all_with(cluster, new)

    finish(load)


def write(node: Member) -> tuple[int, str]:
    """Sends a write that does not change the usage, and returns the status and the text of the response."""
    response = node.request("POST", "tokens", {"label": "upgrade"})
    return response.status, response.text


def check_waiting(cluster: Cluster[Member], node: Member, old: list[Member]) -> None:
    """Checks that an upgraded node reads, but refuses writes and is not ready, and that it names the old nodes."""
    wait_until(f"{node.name} reads", lambda: node.request("GET", "pools").status == 200, ignore=(NoResponse,))

    def names_old_nodes() -> bool | Pending:
        status, text = write(node)
        expect_equal(status, 503, f"the status of a write to {node.name}")
        # A node that has just started may not have heard from every member yet.
        return [member for member in cluster.members if member.name in text] == old or Pending(text)

    wait_until(f"{node.name} names the nodes to upgrade", names_old_nodes)

    readiness = node.readiness()
    is_explained = isinstance(readiness, Pending) and all(member.name in str(readiness.state) for member in old)
    expect(is_explained, f"{node.name} is not ready, and names the nodes to upgrade: {readiness}")


def check_leading(leader: Member, old: list[Member]) -> None:
    """Makes an upgraded node the leader, and checks that it commits the writes that the old nodes forward."""
    old[0].command("cluster", "transfer", leader.id)
    for node in old:
        status, text = write(node)
        expect(status == 201, f"{leader.name} commits a write that {node.name} forwards: {status} {text}")
    expect_equal(old[0].request("GET", "cluster").json()["leader"], leader.id, "the leader after these writes")


def upgrade_one_by_one(cluster: Cluster[Member], new: Path) -> None:
    """Upgrades one node at a time, which the manual does not ask for. The first node also goes back once."""
    load = Load(cluster)
    old_binary = cluster.binary
    old_rules = rules(cluster)
    first, second, last = cluster.members

    def upgrade(node: Member, old: list[Member]) -> None:
        with load.step(f"{node.name} runs the new build, and leads"):
            replace(node, new)
            check_waiting(cluster, node, old)
            check_leading(node, old)
            check_waiting(cluster, node, old)
        say(f"{node.name} refuses a write: {write(node)[1].strip()}")
        expect_equal(rules(cluster), old_rules, f"the rules while {last.name} runs the old build")

    upgrade(first, [second, last])
    with load.step(f"{first.name} runs the old build again"):
        replace(first, old_binary)
        first.wait_until_ready()
    load.check_serving()

    upgrade(first, [second, last])
    upgrade(second, [last])
    with load.step(f"{last.name} runs the new build"):
        replace(last, new)
        cluster.start_all()

    finish(load)
