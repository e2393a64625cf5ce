"""Clusters of three nodes that form from the files of `cluster prepare`, which version 0.3 added."""

from pathlib import Path
from typing import Any

from testkit.legacy import local

HOSTS = ("127.0.0.1", "127.0.0.2", "127.0.0.3")
"""Prepared nodes share their ports, so each has an address of its own."""


def prepare(builder: Any, api: int, peer: int) -> None:
    """Writes the operator's directory and the nodes' files below the folder of a `local.Builder`."""
    local.write_secret(builder.password_file, f"{builder.admin['password']}\n")
    places = ["--operator-dir", builder.operator, "--out-dir", builder.folder / "nodes"]
    cluster = ["--name", builder.name, "--zone", builder.zone, "--admin-password-file", builder.password_file]
    builder.run("cluster", "prepare", *places, *cluster, "--api-port", api, "--peer-port", peer, *HOSTS)


def form(builder: Any, api: int, peer: int, metrics: int) -> None:
    """Starts a node for each file, and waits until all vote. They keep `--prepared`, as the packaged service does."""
    folder: Path = builder.folder
    for number, host in enumerate(HOSTS, 1):
        data, file = folder / f"n{number}", folder / "nodes" / f"{host}.node"
        start = [builder.binary, "serve", "--data-dir", str(data), "--prepared", str(file), "--listen", f"{host}:{api}"]
        start += ["--peer-listen", f"{host}:{peer}", "--metrics-listen", f"{host}:{metrics}"]
        node = {"name": host, "id": number, "pid": None, "start": start, "env": builder.env}
        node |= {"api": f"https://{host}:{api}", "peer": f"{host}:{peer}", "metrics": f"http://{host}:{metrics}"}
        builder.nodes.append({**node, "data_dir": str(data), "log_file": f"{data}.log"})
    try:
        processes = [local.start(node) for node in builder.nodes]
        for node, process in zip(builder.nodes, processes, strict=True):
            local.wait_ready(node, process)
        local.wait_alike(builder.description({}))
    except BaseException:
        local.stop_all(builder.nodes)
        raise


def up(builder: Any) -> dict[str, Any]:
    """Like `builder.up()`, but from prepared files."""
    api, peer, metrics = local.free_ports(3)
    prepare(builder, api, peer)
    form(builder, api, peer, metrics)
    try:
        keys = builder.issuers()
        builder.license(keys["ed25519"])
    except BaseException:
        local.stop_all(builder.nodes)
        raise
    return dict(builder.description(keys))
