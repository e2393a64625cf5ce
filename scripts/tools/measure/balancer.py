"""Runs packaging/haproxy.cfg in front of three nodes, which are killed and stopped while reports come through it."""

import argparse
import signal
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from threading import Event
from typing import Any

from testkit import ROOT
from testkit.checks import Problem, say, wait_until
from testkit.client import PASSWORD
from testkit.cluster import LARGE_LICENSE, Cluster, Member, start_cluster
from testkit.legacy import local
from testkit.process import Daemon
from testkit.tool import run_main, temp_dir

# The balancer calls from 127.0.0.1, its clients from here.
CLIENT = "127.0.0.9"


def configuration(folder: Path, port: int, cluster: Cluster[Member]) -> Path:
    """The packaged file, with this cluster's names and paths. The balancer borrows a node's certificate."""
    identity = cluster.members[0].data / "identity"
    (folder / "quartermaster.pem").write_bytes(b"".join((identity / name).read_bytes() for name in ("api.pem", "api-key.pem")))
    text = (ROOT / "packaging/haproxy.cfg").read_text(encoding="utf-8").replace("bind :8089", f"bind 127.0.0.1:{port}")
    text = text.replace("/etc/haproxy/ca.pem", str(cluster.ca)).replace("/etc/haproxy", str(folder))
    for node in cluster.members:
        host = f"{node.name}.example"
        text = text.replace(f"{host}:8089", node.api.removeprefix("https://")).replace(host, "localhost")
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


def disturb(cluster: Cluster[Member], failures: list[str]) -> None:
    for number, name in ((signal.SIGTERM, "stopped"), (signal.SIGKILL, "killed")):
        before = len(failures)
        for node in cluster.members:
            assert node.daemon
            node.daemon.process.send_signal(number)
            time.sleep(5)
            node.daemon.process.wait(30)
            node.start()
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


def soak(cluster: Cluster[Member]) -> None:
    cluster.install_licenses(LARGE_LICENSE)
    [port] = local.free_ports(1)
    stop = Event()
    with Daemon("haproxy", "-db", "-f", configuration(cluster.home, port, cluster), log=cluster.home / "haproxy.log"):
        admin = {"username": "admin", "password": PASSWORD}
        login = partial(local.login, f"https://127.0.0.1:{port}", cluster.ca, admin)
        api = wait_until("a login through HAProxy succeeds", login, ignore=(local.Refused,))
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


def main() -> None:
    argparse.ArgumentParser(prog="scripts/soak balancer", description=__doc__).parse_args()
    flags = ["--trusted-proxy", "127.0.0.1", "--shutdown-delay-ms", 3000]
    with temp_dir() as home, start_cluster(home, flags=flags, tls=True) as cluster:
        soak(cluster)


if __name__ == "__main__":
    run_main(main)
