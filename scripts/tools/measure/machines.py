"""A cluster with a network namespace for each node, so that faults happen below TCP. Use it after `rerun_isolated`."""

import contextlib
from collections.abc import Iterable, Iterator
from pathlib import Path

from testkit.cluster import Cluster, Member
from testkit.node import current_binary
from testkit.process import run

SUBNET = "192.0.2"
# The address from which the nodes see this process and its children.
OWN_IP = f"{SUBNET}.254"
# A name with a record for each node.
SHARED_NAME = "one.example"
# The name of a load balancer on loopback, which no node's certificate has.
BALANCER_NAME = "licenses.example"
PORTS = (8089, 8090, 8091)


def ip(line: str) -> None:
    run("ip", *line.split())


class Machine(Member):
    """A node on a bridge. Its namespace and its port of the bridge are both named after it."""

    def __init__(self, cluster: "Cluster[Machine]", number: int) -> None:
        super().__init__(cluster, number)
        self.host = f"{self.name}.example"
        self.listen_on(f"{SUBNET}.{number}", PORTS)
        self.api = f"https://{self.host}:{self.api_port}"
        self.flags += ("--prepared", cluster.home / "nodes" / f"{self.name}.node")
        self.wrapper = ["ip", "netns", "exec", self.name]

        ip(f"netns add {self.name}")
        ip(f"link add {self.name} type veth peer name eth0 netns {self.name}")
        ip(f"link set {self.name} master lan up")
        for line in (f"address add {self.ip}/24 dev eth0", "link set eth0 up", "link set lo up"):
            ip(f"-n {self.name} {line}")

    @contextlib.contextmanager
    def unplugged(self) -> Iterator[None]:
        ip(f"link set {self.name} nomaster")
        yield
        ip(f"link set {self.name} master lan")

    @contextlib.contextmanager
    def cut_off_from_peers(self) -> Iterator[None]:
        """Sends the packets between this node and its peers to a hardware address that nobody has."""
        peers = [peer for peer in self.cluster.members if peer is not self]
        directions = [(self, peer) for peer in peers] + [(peer, self) for peer in peers]
        for sender, receiver in directions:
            ip(f"-n {sender.name} neighbor replace {receiver.ip} dev eth0 lladdr 02:00:00:00:00:00")
        yield
        for sender, receiver in directions:
            ip(f"-n {sender.name} neighbor delete {receiver.ip} dev eth0")


def publish_names(home: Path, machines: Iterable[Machine]) -> None:
    """Makes the machines' names resolve, and gives `SHARED_NAME` their addresses in this order."""
    lines = [f"{machine.ip} {machine.host} {SHARED_NAME}\n" for machine in machines]
    (home / "hosts").write_text("".join([f"127.0.0.1 localhost {BALANCER_NAME}\n", *lines]), encoding="utf-8")


@contextlib.contextmanager
def start_machines(home: Path, flags: Iterable[object]) -> Iterator[Cluster[Machine]]:
    """Runs three prepared nodes with TLS, which have the host names and ports that the manual uses."""
    # `ip netns` keeps its names below /run.
    run("mount", "-t", "tmpfs", "tmpfs", "/run")
    # Without its own hardware address, a bridge borrows that of a port, and changes it when that port is unplugged.
    ip("link add lan address 02:00:00:00:00:01 type bridge")
    for line in (f"address add {OWN_IP}/24 dev lan", "link set lan up", "link set lo up"):
        ip(line)

    with contextlib.closing(Cluster(Machine, current_binary(), home, flags, uses_tls=True)) as cluster:
        machines = [cluster.new_member() for _ in range(3)]
        publish_names(home, machines)
        run("mount", "--bind", home / "hosts", "/etc/hosts")

        cluster.prepare(PORTS[0], PORTS[1], ["--host", SHARED_NAME, *(machine.host for machine in machines)])
        cluster.start_prepared()
        yield cluster
