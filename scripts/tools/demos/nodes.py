"""The demo's nodes: their ports, and killing the leader. `scripts/tool demos.nodes DIR` is the demo's `kill-leader`."""

import signal
import socket
import sys
from typing import Any

from testkit.checks import Problem, wait_until
from testkit.legacy import local

README_PORTS = [(8089, 8091), (8189, 8191), (8289, 8291)]
"""The ports of each node's API and metrics in the README's example."""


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
        if not all(is_free(port) for ports in README_PORTS for port in ports):
            return

        for node, (api, metrics) in zip(self.nodes, README_PORTS, strict=True):
            for name, flag, port in (("api", "--listen", api), ("metrics", "--metrics-listen", metrics)):
                node[name] = f"http://127.0.0.1:{port}"
                node["start"][node["start"].index(flag) + 1] = f"127.0.0.1:{port}"


def kill_leader(cluster: dict[str, Any]) -> dict[str, Any]:
    """Kills the first node while it is the leader, and returns it.

    The README reads from the third node afterwards, so the first one is made the leader if it is not.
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
