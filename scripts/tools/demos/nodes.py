"""The demo's nodes: their ports, and killing the leader. `scripts/tool demos.nodes DIR` is the demo's `kill-leader`."""

import os
import signal
import socket
import sys
from typing import Any

from testkit.checks import Problem, wait_until
from testkit.legacy import local

README_PORTS = [(8089, 8091), (8189, 8191), (8289, 8291)]
"""The ports of each node's API and metrics in the README's example."""
PORTS_VARIABLE = "QM_DEMO_PORTS"
"""Lets a test supply ports that it has reserved: those of the API, the peers and the metrics, for each node in turn."""


def is_free(port: int) -> bool:
    with socket.socket() as probe:
        # A node also sets this, so the closed connections of an earlier demo do not stop it.
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind(("127.0.0.1", port))
        except OSError:
            return False
    return True


class ReadmeBuilder(local.Builder):  # type: ignore[misc]
    """Builds a cluster on the README's ports if all of them are free, and on random ports otherwise."""

    def plan(self) -> None:
        super().plan()
        if reserved := os.environ.get(PORTS_VARIABLE, "").split():
            for index, node in enumerate(self.nodes):
                api, peer, metrics = map(int, reserved[3 * index : 3 * index + 3])
                node["peer"] = listen(node, "--peer-listen", peer)
                serve_at(node, api, metrics)
        elif all(is_free(port) for ports in README_PORTS for port in ports):
            for node, (api, metrics) in zip(self.nodes, README_PORTS, strict=True):
                serve_at(node, api, metrics)


def serve_at(node: dict[str, Any], api: int, metrics: int) -> None:
    node["api"] = f"http://{listen(node, '--listen', api)}"
    node["metrics"] = f"http://{listen(node, '--metrics-listen', metrics)}"


def listen(node: dict[str, Any], flag: str, port: int) -> str:
    """Changes the port of a flag in the node's command line, and returns the new address."""
    address = f"127.0.0.1:{port}"
    node["start"][node["start"].index(flag) + 1] = address
    return address


def kill_leader(cluster: dict[str, Any]) -> dict[str, Any]:
    """Kills the first node while it is the leader, and returns it.

    The README and the demo's requests use the third node afterwards, so the first one is made the leader if it is not.
    """
    for node in cluster["nodes"]:
        if not local.processes(node):
            raise Problem(f"{node['name']} is already down, and the cluster needs two nodes; run ./restart first")

    first: dict[str, Any] = cluster["nodes"][0]
    api = local.login(first["api"], cluster["ca_file"], cluster["admin"])
    if api.get("cluster")["leader"] != first["id"]:
        api.post("cluster/leader", {"node": first["id"]})
        print(f"made {first['name']} the leader")
    api.close()

    for pid in local.processes(first):
        local.send(pid, signal.SIGKILL)
    wait_until(f"{first['name']} has ended", lambda: not local.processes(first))
    local.reap()
    print(f"killed the leader, {first['name']}, at {first['api']}", flush=True)
    return first


if __name__ == "__main__":
    try:
        kill_leader(local.load(sys.argv[1]))
    except Problem as problem:
        sys.exit(f"error: {problem}")
    print("run ./restart to start it again")
