"""Measures the time from the failure of a leader to the next acknowledged write, for Quartermaster and for etcd.

Both clusters have three nodes, their default timeouts and no other load. The leader is either killed, which closes its
connections, or frozen, which leaves them open as a dead machine would. The same client then posts JSON to a follower until a
write succeeds. It abandons an attempt after 100 ms, so that it does not wait for a server's own request timeout.
"""

import argparse
import base64
import itertools
import os
import random
import signal
import time
from collections import defaultdict
from collections.abc import Callable
from functools import partial
from statistics import median
from typing import Any

from testkit.checks import Pending, say, wait_until
from testkit.cluster import LARGE_LICENSE, Cluster, Member, start_cluster
from testkit.legacy import local, script
from testkit.node import version
from testkit.tool import clean_own_environment, run_main, temp_dir
from testkit.web import NoResponse, request

from measure.cross_check import REPORT, start_etcd

FAULTS = {"killed": signal.SIGKILL, "frozen": signal.SIGSTOP}
ATTEMPT_SECONDS = 0.1
RETRY_SECONDS = 0.005
# The pause is random so that faults occur at any point between two heartbeats.
SETTLE_SECONDS = (1.5, 1.7)

Write = Callable[[str], bool | Pending]


def write_ours(cluster: Cluster[Member], url: str) -> bool | Pending:
    headers = cluster.headers() | {"Content-Type": "application/json"}
    response = request(url, "POST", "/api/v1/usage", REPORT % (0, 0, next(cluster.sequences)), headers, timeout=ATTEMPT_SECONDS)
    return (response.status == 200 and response.json()["results"][0]["status"] == "accepted") or Pending(response.text)


def write_etcd(url: str) -> bool | Pending:
    put = {"key": base64.b64encode(b"report").decode(), "value": base64.b64encode((REPORT % (0, 0, 0)).encode()).decode()}
    response = request(url, "POST", "/v3/kv/put", put, timeout=ATTEMPT_SECONDS)
    return (response.status == 200 and "revision" in response.json()["header"]) or Pending(response.text)


def wait_for_write(write: Write, url: str) -> None:
    wait_until(f"{url} acknowledges a write", lambda: write(url), interval=RETRY_SECONDS, ignore=(NoResponse,))


def outage_ms(write: Write, leader_pid: int, follower_url: str, fault: signal.Signals) -> float:
    started = time.monotonic()
    os.kill(leader_pid, fault)
    # Signals are asynchronous, and the old leader must not acknowledge the write.
    os.waitid(os.P_PID, leader_pid, os.WEXITED | os.WSTOPPED | os.WNOWAIT)
    wait_for_write(write, follower_url)
    return (time.monotonic() - started) * 1_000


def settle(write: Write, urls: list[str]) -> None:
    for url in urls:
        wait_for_write(write, url)
    time.sleep(random.uniform(*SETTLE_SECONDS))


def measure_ours(cluster: Cluster[Member], fault: signal.Signals) -> float:
    write = partial(write_ours, cluster)
    settle(write, [member.api for member in cluster.members])

    leader, *followers = cluster.leader_first()
    assert leader.daemon
    outage = outage_ms(write, leader.daemon.process.pid, random.choice(followers).api, fault)

    leader.kill()
    leader.start()
    return outage


def measure_etcd(etcd: Any, fault: signal.Signals) -> float:
    settle(write_etcd, [node["api"] for node in etcd.nodes])

    leader, *followers = etcd.ordered()
    outage = outage_ms(write_etcd, leader["pid"], random.choice(followers)["api"], fault)

    local.send(leader["pid"], signal.SIGKILL)
    local.start(leader)
    wait_for_write(write_etcd, leader["api"])
    return outage


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/bench failover", description=__doc__)
    parser.add_argument("--etcd", default="etcd", metavar="BINARY", help="another etcd than the downloaded one")
    parser.add_argument("--rounds", type=int, default=9, help="number of measurements for each figure (default: 9)")
    options = parser.parse_args()
    if options.rounds < 1:
        parser.error("--rounds must be at least 1")

    # Variables such as ETCD_ELECTION_TIMEOUT would override etcd's defaults.
    clean_own_environment()
    rows = defaultdict(list)
    with temp_dir() as folder, start_cluster(folder, is_benchmark=True) as cluster, start_etcd(options.etcd) as etcd:
        cluster.install_licenses(LARGE_LICENSE)
        for number, (name, fault) in itertools.product(range(options.rounds), FAULTS.items()):
            ours = measure_ours(cluster, fault)
            theirs = measure_etcd(etcd, fault)
            rows[name].append((ours, theirs))
            say(f"round {number + 1} of {options.rounds}, {name}: Quartermaster {ours:,.0f} ms, etcd {theirs:,.0f} ms")

    systems = (f"Quartermaster {version(cluster.binary)}", f"etcd {script('etcd').version(options.etcd)}")
    print(f"| the leader is | {' | '.join(f'{system}, median (maximum)' for system in systems)} |")
    print("|---|---|---|")
    for name, pairs in rows.items():
        cells = [f"{median(times):,.0f} ms ({max(times):,.0f})" for times in zip(*pairs, strict=True)]
        print(f"| {name} | {' | '.join(cells)} |")


if __name__ == "__main__":
    run_main(main)
