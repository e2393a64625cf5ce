"""Sends many large requests at once to a node with TLS and default settings, and measures its memory.

Each load gets a new node for each protocol and number of request threads. The node must stay below 600 MB, count
every report exactly, and serve an agent and a job as usual. The clients retry as docs/reference/reporting.md says.
"""

import argparse
import contextlib
import itertools
import json
import random
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from testkit.checks import expect, expect_equal, say, wait_until
from testkit.cluster import LARGE_LICENSE, Cluster, Member, start_cluster
from testkit.process import Daemon, run
from testkit.tool import run_main, temp_dir
from testkit.upload import PROTOCOLS, Reply, begin, connect, tls_context

MAX_MEGABYTES = 600
BATCH_REPORTS = 2_500
# This makes a batch just under 1 MB.
PADDING = b" " * 320
STREAM_LINES = 240_000
RETRIED_STATUSES = (0, 408, 502, 503, 504)
USAGE = "/api/v1/usage"
AGENT = "ordinary"


def reports(slave: str, sequences: range) -> Iterator[bytes]:
    return (b'{"slave":"%s","sequence":%d,"rows":[{"bytes":1}]}' % (slave.encode(), sequence) for sequence in sequences)


class Clients:
    """Clients that each have their own address, and count the responses that they get."""

    def __init__(self, cluster: Cluster[Member], protocol: str, scale: float) -> None:
        self.port = cluster.members[0].api_port
        self.tls = tls_context(cluster.ca, protocol)
        self.scale = scale
        self.login = {"authorization": f"Bearer {cluster.token}"}
        self.statuses: list[int | str] = []
        self.counted: list[int] = []

    def all_at_once(self, count: int, client: Callable[[int, threading.Barrier], None]) -> None:
        count = max(1, round(count * self.scale))
        start = threading.Barrier(count)
        with ThreadPoolExecutor(count) as pool:
            list(pool.map(client, range(count), itertools.repeat(start)))

    def post(self, number: int, path: str, headers: dict[str, str], body: bytes, missing: int = 0, pause: float = 0) -> Reply:
        """Sends a body, except for its `missing` last bytes, and reads after a pause. Status 0 is a failed connection."""
        source = f"127.1.{number // 250}.{number % 250 + 1}"
        try:
            with connect(self.tls, self.port, source) as connection:
                upload = begin(connection, path, {**headers, "content-length": str(len(body) + missing)})
                upload.send(body, is_complete=not missing)
                time.sleep(pause)
                reply = upload.read()
        except OSError:
            reply = Reply(0, 0, b"")
        self.statuses.append(reply.status)
        return reply

    def batches(self, count: int) -> None:
        template = b'{"reports":[%s]}' % (b"," + PADDING).join(reports("SLAVE", range(1, BATCH_REPORTS + 1)))

        def send(number: int, start: threading.Barrier) -> None:
            body = template.replace(b"SLAVE", b"b%d" % number)
            start.wait()
            for attempt in range(20):
                reply = self.post(number, USAGE, self.login, body)
                if reply.status not in RETRIED_STATUSES:
                    break
                time.sleep(max(reply.retry_after, random.uniform(0.5, 1) * min(30, 2**attempt)))
            expect_equal(reply.status, 200, "the last response to a batch")
            self.counted.append(BATCH_REPORTS)

        self.all_at_once(count, send)

    def stalled(self, path: str, headers: dict[str, str], expected: set[int]) -> None:
        body = b" " * 1_000_000

        def send(number: int, start: threading.Barrier) -> None:
            start.wait()
            status = self.post(number, path, headers, body, missing=1).status
            expect(status in expected, f"a stalled body gets one of {expected}, not {status}")

        self.all_at_once(600, send)

    def streams(self, count: int, lines: int, pause: float) -> None:
        """Sends streams that are read only afterwards, and resends the reports that have no result."""
        template = [*reports("SLAVE", range(1, lines + 1))]
        headers = {**self.login, "content-type": "application/x-ndjson"}

        def send(number: int, start: threading.Barrier) -> None:
            done = 0
            start.wait()
            for attempt in range(100):
                body = b"\n".join(template[done:]).replace(b"SLAVE", b"s%d" % number)
                reply = self.post(number, USAGE, headers, body, pause=0 if attempt else pause)
                expect_equal(reply.status, 200, "the status of a stream")
                done += reply.body.count(b"\n") - 1
                error = json.loads(reply.body.rsplit(b"\n", 2)[-2]).get("error")
                if not error:
                    break
                self.statuses.append(error["code"])
                expect(
                    error["code"] == "overloaded" and count > 1, f"only one of several streams ends, for lack of room: {error}"
                )
                time.sleep(error["numbers"]["retry_after_s"] * random.uniform(1, 1 + attempt))
            expect_equal(done, lines, "the results of a stream")
            self.counted.append(lines)

        self.all_at_once(count, send)


LOADS: dict[str, Callable[[Clients], None]] = {
    "20-batches": lambda clients: clients.batches(20),
    "400-batches": lambda clients: clients.batches(400),
    "1000-batches": lambda clients: clients.batches(1_000),
    "stalled": lambda clients: clients.stalled(USAGE, clients.login, {408, 503}),
    "anonymous": lambda clients: clients.stalled("/ui/", {"sec-fetch-site": "same-origin"}, {408, 413}),
    "1-stream": lambda clients: clients.streams(1, 250_000, pause=0),
    "30-streams": lambda clients: clients.streams(30, STREAM_LINES, pause=5),
}


@contextlib.contextmanager
def ordinary_clients(cluster: Cluster[Member]) -> Iterator[None]:
    """Runs an agent and a job during a load. Afterwards the agent's total must be exact, and neither may have complained."""
    [node], home = cluster.members, cluster.home
    log, stop = home / "app.log", home / "stop"
    log.touch()
    login = ["--addr", node.api, "--token-file", cluster.token_file, *node.ca_flags()]
    agent = ["agent", "--slave", AGENT, "--state-dir", home / "agent", "--watch", log, "--scan-interval-ms", 200, *login]
    work = f"until [ -e {stop} ]; do date >>{log}; sleep 0.2; done"
    job = [cluster.binary, "seat", "run", "sim", *login, "--", "sh", "-c", work]

    run(cluster.binary, *agent, "--once")
    with Daemon(cluster.binary, *agent, log=home / "agent.log") as watching, Daemon(*job, log=home / "job.log") as running:
        wait_until("the job runs", lambda: log.stat().st_size)
        wait_until("the agent runs", lambda: "agent started" in watching.log_tail())
        before = [daemon.log.stat().st_size for daemon in (watching, running)]
        yield

        said = [daemon.log.read_bytes()[size:] for daemon, size in zip((watching, running), before, strict=True)]
        expect_equal(said, [b"", b""], "the messages of the agent and the job")
        stop.touch()
        expect_equal(running.process.wait(60), 0, "the exit code of the job")

    run(cluster.binary, *agent, "--once")
    expect_equal(node.request("GET", f"slaves/{AGENT}").json()["used_bytes"], log.stat().st_size, "the agent's total")


def measure(home: Path, load: str, protocol: str, threads: int, scale: float) -> None:
    with start_cluster(home, 1, flags=["--request-threads", threads], tls=True, is_benchmark=True) as cluster:
        [node] = cluster.members
        cluster.install_licenses({**LARGE_LICENSE, "seats": [{"type": "sim", "count": 1}]})
        # By default, the agent would not report at all during a short load.
        expect_equal(node.request("PATCH", "settings", {"report_interval_ms": 1_000}).status, 200, "a change of the settings")
        clients = Clients(cluster, protocol, scale)

        with ordinary_clients(cluster):
            started = time.monotonic()
            LOADS[load](clients)
            seconds = time.monotonic() - started

        peak = node.peak_megabytes()
        responses = ", ".join(f"{count} × {status}" for status, count in Counter(clients.statuses).most_common())
        say(f"{load:12} {protocol:8} {threads} request threads {peak:4} MB {seconds:6.2f} s  {responses}")
        expect(peak < MAX_MEGABYTES, f"the node stays below {MAX_MEGABYTES} MB")
        slaves = node.request("GET", "slaves?limit=10000").json()["items"]
        total = sum(slave["used_bytes"] for slave in slaves if slave["slave"] != AGENT)
        expect_equal(total, sum(clients.counted), "the total of the load")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--load", action="append", choices=LOADS, help="send only this load; can be repeated")
    parser.add_argument("--protocol", action="append", choices=PROTOCOLS, help="use only this protocol")
    parser.add_argument("--threads", action="append", type=int, help="the request threads (default: 0, and then 3)")
    parser.add_argument("--scale", type=float, default=1, help="multiplies the number of clients")
    options = parser.parse_args()

    for load, protocol, threads in itertools.product(
        options.load or LOADS, options.protocol or PROTOCOLS, options.threads or (0, 3)
    ):
        with temp_dir() as home:
            measure(home, load, protocol, threads, options.scale)


if __name__ == "__main__":
    run_main(main)
