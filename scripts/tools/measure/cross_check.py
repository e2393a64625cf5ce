"""Repeats the main rows of scripts/bench with independent load generators: wrk for Quartermaster, and h2load for etcd.

h2load can only repeat one request, so etcd overwrites the same keys, while every report is a new one. Both systems read
a single key. Each row is measured under the kernel's default scheduling policy, in which a generator can preempt the
servers, and under the batch policy that scripts/bench uses.
"""

import argparse
import contextlib
import itertools
import json
import re
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path
from statistics import median
from typing import Any, NamedTuple

from testkit.checks import expect, say
from testkit.cluster import LARGE_LICENSE, Cluster, Member, start_cluster
from testkit.legacy import script
from testkit.process import run
from testkit.tool import run_main, temp_dir

REPORT_BYTES = 1_234
SLAVE = "00000000-%04d-4000-8000-%012d"
REPORT = (
    f'{{"slave":"{SLAVE}","sequence":%d,"rows":[{{"bytes":{REPORT_BYTES},"sourcetype":"access_combined",'
    '"host":"web-001","source":"/var/log/nginx/access-01.log","index":"main"}]}'
)
POLICIES = ("other", "batch")
RUN_NUMBERS = itertools.count(1)


class Workload(NamedTuple):
    name: str
    writes: int
    concurrency: int
    etcd_method: str


class Result(NamedTuple):
    per_second: float
    requests: int


WORKLOADS = (Workload("reports", 1, 64, "Put"), Workload("batches", 100, 16, "Txn"), Workload("reads", 0, 64, "Range"))


def field(number: int, value: bytes) -> bytes:
    """Encodes a protocol buffers field of less than 16 KiB."""
    high, low = divmod(len(value), 128)
    length = [low | 128, high] if high else [low]
    return bytes([number << 3 | 2, *length]) + value


def etcd_request(workload: Workload) -> bytes:
    def key(slave: int) -> bytes:
        return field(1, (SLAVE % (0, slave)).encode())

    puts = [key(slave) + field(2, (REPORT % (0, slave, 0)).encode()) for slave in range(workload.writes)]
    if workload.etcd_method == "Txn":
        message = b"".join(field(2, field(2, put)) for put in puts)
    else:
        message = puts[0] if puts else key(0)
    return b"\0" + len(message).to_bytes(4, "big") + message


def generate(policy: str, command: list[object], rate_pattern: str, count_pattern: str) -> Result:
    output = run("chrt", f"--{policy}", 0, *command, timeout=None).stdout
    expect(not re.search(r"Non-2xx|Socket errors|[1-9]\d* failed", output), f"all requests succeed:\n{output}")

    requests = int(re.findall(count_pattern, output)[0])
    return Result(float(re.findall(rate_pattern, output)[0]), requests)


def measure_ours(cluster: Cluster[Member], workload: Workload, policy: str, seconds: int) -> Result:
    leader = cluster.leader_first()[0]
    command: list[object] = ["wrk", "--threads", 1, "--connections", workload.concurrency, "--duration", seconds]
    command += ["--header", f"Authorization: Bearer {cluster.token}", "--header", "Content-Type: application/json"]
    if workload.writes:
        # With fewer slaves, two reports of one slave could overtake each other.
        slaves = max(1_000, 2 * workload.writes * workload.concurrency)
        command += ["--script", Path(__file__).with_suffix(".lua"), f"{leader.api}/api/v1/usage"]
        command += ["--", workload.writes, slaves, next(RUN_NUMBERS), REPORT]
    else:
        command.append(f"{leader.api}/api/v1/slaves/{SLAVE % (0, 0)}")

    def counted_reports() -> int:
        return int(leader.request("GET", "stacks/enterprise").json()["used_bytes"]) // REPORT_BYTES

    before = counted_reports()
    result = generate(policy, command, r"Requests/sec: +([\d.]+)", r"(\d+) requests in")
    expect(counted_reports() - before >= result.requests * workload.writes, "every acknowledged report is counted")
    return result


@contextlib.contextmanager
def start_etcd(binary: str) -> Iterator[Any]:
    with temp_dir() as folder:
        etcd = script("etcd").Etcd(folder / "etcd", False, binary, lambda port: f"127.0.0.1:{port}")
        try:
            etcd.up()
            yield etcd
        finally:
            etcd.down()


def measure_etcd(etcd: Any, workload: Workload, policy: str, seconds: int) -> Result:
    """Returns the better result of one and of eight connections."""
    etcd.ctl("put", SLAVE % (0, 0), REPORT % (0, 0, 0))
    body = etcd.folder / "request"
    body.write_bytes(etcd_request(workload))

    results = []
    for connections in (1, 8):
        command: list[object] = ["h2load", "--duration", seconds, "--data", body, "--clients", connections]
        command += ["--max-concurrent-streams", workload.concurrency // connections]
        command += ["--header", "content-type: application/grpc", "--header", "te: trailers"]
        command.append(f"{etcd.ordered()[0]['api']}/etcdserverpb.KV/{workload.etcd_method}")
        results.append(generate(policy, command, r"([\d.]+) req/s", r"(\d+) succeeded"))

    # h2load does not see gRPC's errors, which have the HTTP status 200.
    if workload.writes:
        revision = json.loads(etcd.ctl("get", "missing", "--write-out", "json"))["header"]["revision"]
        expect(revision >= sum(result.requests for result in results), "etcd stores every acknowledged write")
    return max(results)


def print_table(rows: dict[tuple[Workload, str], list[tuple[Result, Result]]]) -> None:
    print("| workload | policy | requests per second, ours / etcd | ratio (range) |")
    print("|---|---|---|---|")
    for (workload, policy), pairs in rows.items():
        ratios = [ours.per_second / theirs.per_second for ours, theirs in pairs]
        rates = " / ".join(f"{median(pair[side].per_second for pair in pairs):,.0f}" for side in (0, 1))
        print(f"| {workload.name} | {policy} | {rates} | {median(ratios):.1f} ({min(ratios):.1f} to {max(ratios):.1f}) |")


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/bench cross-check", description=__doc__)
    parser.add_argument("--etcd", default="etcd", metavar="BINARY", help="another etcd than the downloaded one")
    parser.add_argument("--rounds", type=int, default=3, help="number of measurements for each row (default: 3)")
    parser.add_argument("--seconds", type=int, default=2, help="duration of each measurement (default: 2)")
    options = parser.parse_args()
    if min(options.rounds, options.seconds) < 1:
        parser.error("--rounds and --seconds must be at least 1")

    with temp_dir() as folder, start_cluster(folder, flags=["--plain-peers"], is_benchmark=True) as cluster:
        cluster.install_licenses(LARGE_LICENSE)
        cluster.members[0].request("POST", "usage", json.loads(REPORT % (0, 0, 0)))

        rows = defaultdict(list)
        for number in range(options.rounds):
            say(f"round {number + 1} of {options.rounds}")
            for workload, policy in itertools.product(WORKLOADS, POLICIES):
                ours = measure_ours(cluster, workload, policy, options.seconds)
                with start_etcd(options.etcd) as etcd:
                    rows[workload, policy].append((ours, measure_etcd(etcd, workload, policy, options.seconds)))
        print_table(rows)


if __name__ == "__main__":
    run_main(main)
