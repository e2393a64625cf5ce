"""A voter and its standby, and copies of them after a rescue (since 0.15). `make` runs the release, and `check` a later build.

| directory | content |
|---|---|
| n1, n2 | the voter and the standby, which know of no rescue |
| rescued | the standby after `cluster rescue`, with rescued.toml |
| given-up | the voter after it has met that node, with given-up.toml |
| ignoring | the same after `cluster ignore-rescue`, with ignored-rescues.toml |
"""

import shutil
from contextlib import closing
from pathlib import Path

from testkit.checks import wait_until
from testkit.clock import Clock, parse_clock
from testkit.cluster import LARGE_LICENSE, STANDBY_HOST, Cluster, Member
from testkit.legacy import local
from testkit.process import run

from released.user_files import Expect

FOLDER = "standby"


def create_cluster(binary: Path, home: Path, time: str) -> Cluster[Member]:
    return Cluster(Member, binary, home / FOLDER, clock=Clock(home / "standby.clock", parse_clock(time)), uses_tls=True)


def replicate(voter: Member, standby: Member, slave: str) -> None:
    voter.request("POST", "usage", {"slave": slave, "sequence": 1, "rows": [{"bytes": 1}]})
    wait_until("the standby has the report", lambda: standby.request("GET", f"slaves/{slave}?consistency=stale").status == 200)


def switch_to_copy(node: Member, name: str) -> None:
    node.stop()
    node.data = shutil.copytree(node.data, node.data.with_name(name))


def is_given_up(node: Member) -> bool:
    """Starts a node, waits until it exits, and returns true if it names a rescue as the reason."""
    node.log.unlink(missing_ok=True)
    node.spawn()
    wait_until(f"{node.data.name} exits", lambda: node.daemon and node.daemon.process.poll())
    node.kill()
    return "was given up" in node.log.read_text(encoding="utf-8")


def make(binary: Path, home: Path) -> None:
    with closing(create_cluster(binary, home, "2026-03-10 10:00:00")) as cluster:
        cluster.form(1)
        cluster.install_licenses(LARGE_LICENSE)
        [voter] = cluster.members
        standby = cluster.add_standby(local.free_ports(3))
        replicate(voter, standby, "before")

        switch_to_copy(standby, "rescued")
        switch_to_copy(voter, "given-up")
        rescue = ["cluster", "rescue", "--yes", "--data-dir", standby.data, "--operator-dir", cluster.ca.parent]
        run(binary, *rescue, clock=cluster.clock)
        standby.start()
        is_given_up(voter)

        switch_to_copy(voter, "ignoring")
        rescued_id = standby.request("GET", "cluster").json()["cluster_id"]
        run(binary, "cluster", "ignore-rescue", rescued_id, "--yes", "--data-dir", voter.data, clock=cluster.clock)
        standby.stop()

    for member in cluster.members:
        member.log.unlink()


def check(expect: Expect, binary: Path, home: Path) -> None:
    with closing(create_cluster(binary, home, "2026-03-10 10:10:00")) as cluster:
        voter, standby = cluster.new_member(), cluster.new_member()
        standby.listen_on(STANDBY_HOST, local.free_ports(3))
        voter.flags = tuple(f"--peer-address={node.id}={node.peer}" for node in cluster.members)
        # Any other learner with a prepared file would promote itself.
        standby.flags = (*voter.flags, "--prepared", cluster.home / "nodes" / f"{STANDBY_HOST}.node")

        cluster.start_all()
        replicate(voter, standby, "after")
        roles = [(member["role"], member.get("standby")) for member in voter.request("GET", "cluster").json()["members"]]
        expect("the roles of the release's voter and standby", [("leader", None), ("learner", True)], roles)
        cluster.close()

        voter.data = cluster.home / "given-up"
        expect("a node with given-up.toml stays down, although no rescued node runs", True, is_given_up(voter))

        standby.data = cluster.home / "rescued"
        standby.start()
        voter.data = cluster.home / "n1"
        expect("the notice in rescued.toml stops an old node", True, is_given_up(voter))

        voter.data = cluster.home / "ignoring"
        voter.start()
        expect("a write to a node with ignored-rescues.toml, beside the rescued one", 200, voter.write())
