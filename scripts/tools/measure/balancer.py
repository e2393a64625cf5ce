"""Runs packaging/haproxy.cfg in front of three nodes, which are killed and stopped while reports come through it."""

import argparse
import os
import signal
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from threading import Event
from typing import Any

from nodes import ROOT, Daemon, Problem, local, say

# The balancer calls from 127.0.0.1, its clients from here.
CLIENT = "127.0.0.9"


def configuration(folder: Path, port: int, cluster: Any) -> Path:
    """The packaged file, with this cluster's names and paths. The balancer borrows a node's certificate."""
    identity = Path(cluster["nodes"][0]["data_dir"], "identity")
    (folder / "quartermaster.pem").write_bytes(b"".join((identity / name).read_bytes() for name in ("api.pem", "api-key.pem")))
    text = (ROOT / "packaging/haproxy.cfg").read_text(encoding="utf-8").replace("bind :8089", f"bind 127.0.0.1:{port}")
    text = text.replace("/etc/haproxy/ca.pem", cluster["ca_file"]).replace("/etc/haproxy", str(folder))
    for node in cluster["nodes"]:
        host = f"{node['name']}.example"
        text = text.replace(f"{host}:8089", node["api"].removeprefix("https://")).replace(host, "localhost")
    (folder / "haproxy.cfg").write_text(text, encoding="utf-8")
    return folder / "haproxy.cfg"


def report(api: Any, stop: Event, failures: list[str]) -> int:
    """Reports single bytes, each on a new connection and until it is counted; how many."""
    sequence = 0
    while True:
        try:
            api.post("usage", {"slave": "web-1", "sequence": sequence, "rows": [{"bytes": 1}]})
            sequence += 1
            if stop.is_set():
                return sequence
        except local.Refused as refused:
            failures.append(str(refused))
            if len(failures) > 1_000:
                raise
            time.sleep(0.05)
        api.close()


def disturb(cluster: Any, failures: list[str]) -> None:
    for number, name in ((signal.SIGTERM, "stopped"), (signal.SIGKILL, "killed")):
        before = len(failures)
        for node in cluster["nodes"]:
            local.send(node["pid"], number)
            time.sleep(5)
            local.reap()
            local.wait_ready(node, local.start(node))
            time.sleep(2)
        print(f"each node {name} once: {len(failures) - before} requests had to be sent again")


def check_address(api: Any) -> None:
    api.raw("GET", "/readyz")
    api.connection.close()
    api.connection.source_address = (CLIENT, 0)
    api.post("pools", {"name": "web", "stack": "enterprise", "quota": 1})
    [record] = api.get("journal?kind=create_pool")["records"]
    if record["origin"]["address"] != CLIENT:
        raise Problem(f"the journal has {record['origin']['address']}, and not the client's address")


def campaign(folder: Path) -> None:
    builder = local.Builder(folder, 3, False, os.environ["QUARTERMASTER_BIN"])
    builder.more = ["--trusted-proxy", "127.0.0.1", "--shutdown-delay-ms", "3000"]
    cluster, [port], stop = builder.up(), local.free_ports(1), Event()
    balancer = Daemon(["haproxy", "-db", "-f", configuration(folder, port, cluster)], folder / "haproxy.log", None)
    try:
        time.sleep(1)
        if balancer.process.poll() is not None:
            raise Problem(f"HAProxy has ended:\n{balancer.last_words()}")
        api = local.login(f"https://127.0.0.1:{port}", cluster["ca_file"], cluster["admin"])
        check_address(api)
        failures: list[str] = []
        with ThreadPoolExecutor(1) as pool:
            sent = pool.submit(report, api, stop, failures)
            try:
                disturb(cluster, failures)
            finally:
                stop.set()
        counted = sum(day["bytes"] for day in api.get("usage/days?by=pool")["days"])
        if counted != sent.result():
            raise Problem(f"{sent.result()} reports were sent, and {counted} counted")
        say(f"{counted} reports were counted once, and the journal has the client's address")
    finally:
        balancer.kill()
        local.stop_all(cluster["nodes"])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("kind", choices=["balancer"])
    parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="quartermaster-balancer-") as folder:
        try:
            campaign(Path(folder))
        except (Problem, local.Problem) as problem:
            sys.exit(f"error: {problem}")


if __name__ == "__main__":
    main()
