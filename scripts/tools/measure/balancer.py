"""Sends reads and writes of the five vendors' APIs through HAProxy with packaging/haproxy.cfg, while the leader fails.

Each node has its own network namespace. A rolling restart must fail no request. The other faults may fail a write, but no
read. No write may be applied twice, no session may be lost, and no request may wait for over 30 seconds. Meanwhile, one job
runs through HAProxy, and another through a DNS name whose first address is the failing node.
"""

import argparse
import contextlib
import signal
import ssl
import sys
import time
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from threading import Event
from typing import Any

from packages.namespaces import rerun_isolated
from testkit import ROOT
from testkit.checks import Problem, expect, expect_equal, say, wait_until
from testkit.cluster import Cluster
from testkit.node import current_binary
from testkit.process import Daemon, run
from testkit.tool import run_main, temp_dir
from testkit.web import NoResponse, Response, mock_server, request

from measure.machines import OWN_IP, SHARED_NAME, Machine, publish_names, start_machines
from measure.vendor_traffic import MAX_WAIT_SECONDS, NUIX_LOGIN, TIMEOUT_SECONDS, Call, Outcome, prepare_calls, traffic

SAMPLE = ROOT / "packaging/haproxy.cfg"
CLIENT_IP = "127.0.0.1"
URL = f"https://{CLIENT_IP}:8089"
# A fault outlasts the requests' timeout and the jobs' lease, so that its end rescues neither.
FAULT_SECONDS = TIMEOUT_SECONDS + 3
LEASE = "30s"
SETTLE_SECONDS = 3
# This exceeds the sample's timeout for the vendors' APIs.
LONG_POLL_SECONDS = 25


def write_configuration(folder: Path, cluster: Cluster[Any], text: str) -> Path:
    """Saves a configuration with this cluster's paths. The balancer borrows a node's certificate."""
    identity = cluster.members[0].data / "identity"
    (folder / "quartermaster.pem").write_bytes(b"".join((identity / name).read_bytes() for name in ("api.pem", "api-key.pem")))
    text = text.replace("/etc/haproxy/ca.pem", str(cluster.ca)).replace("/etc/haproxy", str(folder))
    (folder / "haproxy.cfg").write_text(text, encoding="utf-8")
    return folder / "haproxy.cfg"


def on_loopback(text: str, port: int, urls: list[str]) -> str:
    """Replaces the sample's port, and the addresses of its first servers."""
    for number, url in enumerate(urls, 1):
        host = f"n{number}.example"
        text = text.replace(f"{host}:8089", url.removeprefix("https://")).replace(host, "localhost")
    return text.replace("bind :8089", f"bind 127.0.0.1:{port}")


def configuration(folder: Path, port: int, cluster: Cluster[Any]) -> Path:
    """Saves the sample for a cluster on loopback."""
    text = on_loopback(SAMPLE.read_text(encoding="utf-8"), port, [node.api for node in cluster.members])
    return write_configuration(folder, cluster, text)


class Site:
    """The cluster as its clients see it."""

    def __init__(self, cluster: Cluster[Machine]) -> None:
        self.cluster = cluster
        self.tls = cluster.members[0].tls()

    def send(self, method: str, path: str, body: object = None, session: str = "") -> Response:
        headers = {"nuix-auth-token": session} if session else self.cluster.headers()
        return request(URL, method, path, body, headers, tls=self.tls, timeout=60)

    def command(self, url: str, *arguments: object) -> list[object]:
        return [self.cluster.binary, "--addr", url, "--ca", self.cluster.ca, "--token-file", self.cluster.token_file, *arguments]

    @contextlib.contextmanager
    def haproxy(self, text: str) -> Iterator[None]:
        home = self.cluster.home
        with Daemon("haproxy", "-db", "-f", write_configuration(home, self.cluster, text), log=home / "haproxy.log") as daemon:

            def is_ready() -> bool:
                daemon.expect_running()
                return self.send("GET", "/readyz").status == 200

            wait_until("HAProxy responds", is_ready, ignore=(NoResponse,))
            yield

    @contextlib.contextmanager
    def job(self, url: str, seat_type: str) -> Iterator[Daemon]:
        log = self.cluster.home / f"job-{next(self.cluster.sequences)}.log"
        with Daemon(*self.command(url, "seat", "run", seat_type, "--", "sh", "-c", "echo solving; sleep 1h"), log=log) as job:
            wait_until("the job runs", lambda: "solving" in job.log_tail())
            yield job

    @contextlib.contextmanager
    def reporter(self) -> Iterator[None]:
        """Reports single bytes, and repeats each report until it succeeds. Checks the total on exit."""
        stop = Event()

        def is_accepted(sequence: int) -> bool:
            body = {"slave": "web-1", "sequence": sequence, "rows": [{"bytes": 1}]}
            return request(URL, "POST", "/api/v1/usage", body, self.cluster.headers(), tls=self.tls, timeout=5).status == 200

        def report() -> int:
            count = 0
            while not stop.wait(0.2):
                wait_until("a report is accepted", partial(is_accepted, count), ignore=(NoResponse,))
                count += 1
            return count

        with ThreadPoolExecutor(1) as pool:
            sent = pool.submit(report)
            try:
                yield
            finally:
                stop.set()
        days = self.send("GET", "/api/v1/usage/days?by=pool").json()["days"]
        expect_equal(sum(day["bytes"] for day in days), sent.result(), "usage reports that were counted once", show=True)

    def origins(self) -> Iterator[dict[str, str]]:
        """Yields the origin of each journal record that has one.

        A node proposes a write again if its leader fails. The cluster then records it as `repeated`, and does not apply it.
        A write that the balancer sends again has no idempotency key, so it would not get that outcome.
        """
        after = 0
        while records := self.send("GET", f"/api/v1/journal?after={after}").json()["records"]:
            yield from (record["origin"] for record in records if "origin" in record and record["outcome"] != "repeated")
            after = records[-1]["seq"]


def kill(leader: Machine) -> None:
    leader.kill()
    time.sleep(FAULT_SECONDS)
    leader.start()


def rolling_restart(leader: Machine) -> None:
    for node in leader.cluster.leader_first():
        expect_equal(node.stop(), 0, f"the exit code of {node.name}")
        node.start()


def freeze(leader: Machine) -> None:
    assert leader.daemon
    leader.daemon.process.send_signal(signal.SIGSTOP)
    time.sleep(FAULT_SECONDS)
    leader.daemon.process.send_signal(signal.SIGCONT)


def vanish(leader: Machine) -> None:
    """Also follows the journal, because only TCP's timeouts end a request of the native API in time."""
    newest = leader.request("GET", "cluster").json()["applied_seq"]
    feeds = [Call("native", "GET", f"/api/v1/journal?after={newest}&kind=create_pool&wait_ms=1000")] * 3
    with traffic(leader.cluster, URL, feeds) as outcomes:
        time.sleep(SETTLE_SECONDS)
        with leader.unplugged():
            leader.kill()
            time.sleep(FAULT_SECONDS)
    leader.start()

    longest = max(outcome.seconds for outcome in outcomes)
    expect(longest <= MAX_WAIT_SECONDS, f"live feeds leave a vanished machine in time: {longest:.0f} s", show=True)


def cut_off(leader: Machine) -> None:
    with leader.cut_off_from_peers():
        time.sleep(FAULT_SECONDS)


FAULTS: dict[str, Callable[[Machine], None]] = {
    "kill": kill,
    "rolling-restart": rolling_restart,
    "freeze": freeze,
    "vanish": vanish,
    "cut-off": cut_off,
}


def violations(site: Site, fault: str, outcomes: list[Outcome]) -> Iterator[str]:
    # Even a write that changes nothing leaves a record. The address must be the client's, and not the balancer's.
    records = Counter(origin.get("client") for origin in site.origins() if origin.get("address") == CLIENT_IP)
    for outcome in outcomes:
        call, tag, response, seconds = outcome
        what = f"{call.method} {call.path}"
        may_fail = outcome.is_write and fault != "rolling-restart" and response.status in (0, 502, 503, 504)
        if seconds > MAX_WAIT_SECONDS:
            yield f"{what} waited for over {MAX_WAIT_SECONDS} s"
        elif outcome.has_failed and not may_fail:
            yield f"{what} failed with {response.status}: {response.text[:200]!r}"

        if outcome.is_write and records[tag] not in ((0, 1) if outcome.has_failed else (1,)):
            yield f"{what} returned {response.status}, and has {records[tag]} journal records from the client's address"
        if call.body is NUIX_LOGIN and not outcome.has_failed:
            status = site.send("GET", "/svc/asyncFunctions", session=response.json()["authToken"]).status
            if status != 200:
                yield f"a Nuix session was lost: {status}"


def run_fault(site: Site, fault: str, calls: list[Call]) -> tuple[list[Outcome], list[str]]:
    """Returns the outcomes of the requests, and the broken promises."""
    say(fault)
    cluster = site.cluster
    machines = cluster.leader_first()
    publish_names(cluster.home, machines)

    broken = []
    with site.job(URL, "solver") as balanced, site.job(f"https://{SHARED_NAME}:8089", "solver") as direct:
        with traffic(cluster, URL, calls) as outcomes:
            time.sleep(SETTLE_SECONDS)
            try:
                FAULTS[fault](machines[0])
            except Problem as problem:
                broken.append(str(problem))
            cluster.start_all()
            time.sleep(SETTLE_SECONDS)

        jobs = {"HAProxy": balanced, "the DNS name": direct}
        broken += [
            f"the job behind {way} ended: {job.log_tail(2)}" for way, job in jobs.items() if job.process.poll() is not None
        ]
    return outcomes, [*broken, *violations(site, fault, outcomes)]


def print_table(results: dict[str, list[Outcome]], apis: list[str]) -> None:
    print("Failed reads / failed writes, and the longest wait:\n")
    print(f"| fault | requests | {' | '.join(apis)} |")
    print("|---" * (len(apis) + 2) + "|")
    for fault, outcomes in results.items():
        cells = []
        for api in apis:
            own = [outcome for outcome in outcomes if outcome.call.api == api]
            failed = Counter(outcome.is_write for outcome in own if outcome.has_failed)
            cells.append(f"{failed[False]} / {failed[True]}, {max(outcome.seconds for outcome in own):.1f} s")
        print(f"| {fault} | {len(outcomes)} | {' | '.join(cells)} |", flush=True)


def check_slow_requests(site: Site) -> None:
    """Checks that the timeouts spare requests that are slow for a good reason."""
    session = site.send("PUT", "/svc/authenticatedUsers/login", NUIX_LOGIN).json()["authToken"]
    site.send("POST", "/svc/functions", {"runMs": 60_000}, session)
    newest = site.send("GET", "/api/v1/cluster").json()["applied_seq"]

    def expect_slow_success(seconds: int, method: str, path: str, session: str = "") -> None:
        started = time.monotonic()
        status = site.send(method, path, session=session).status
        elapsed = time.monotonic() - started
        expect(status == 200 and elapsed > seconds - 1, f"{method} {path} returns {status} after {elapsed:.0f} s", show=True)

    with ThreadPoolExecutor() as pool:
        with site.job(URL, "single"):
            waiting = pool.submit(run, *site.command(URL, "seat", "run", "single", "--wait", "1m", "--", "true"))
            logout = pool.submit(
                expect_slow_success, 15, "DELETE", "/svc/authenticatedUsers/admin?forceSynchronous=true", session
            )
            feed = f"/api/v1/journal?after={newest}&kind=create_pool&wait_ms={LONG_POLL_SECONDS * 1000}"
            expect_slow_success(LONG_POLL_SECONDS, "GET", feed)
            expect(not waiting.done(), "the second job is still waiting")
        logout.result()
        waiting.result()

    run(*site.command(URL, "backup", "save", site.cluster.home / "test.backup"))
    say("a waiting job got its seat, and a backup was saved")


def check_repetitions(site: Site, text: str) -> None:
    """Counts how often a request reaches mock nodes that return 503. The name of the third node does not resolve."""
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(site.cluster.home / "quartermaster.pem")
    cases = [("GET", "/_license", 3), ("GET", "/api/v1/pools", 1), ("POST", "/api/v1/usage", 1)]
    cases += [(method, "/_license", 1) for method in ("POST", "PUT", "DELETE")]

    with (
        mock_server(lambda received: 200 if received.path == "/readyz" else 503, tls) as mock,
        site.haproxy(on_loopback(text, 8089, [mock.url] * 2).replace("n3.example", "gone.example")),
    ):
        for method, path, expected in cases:
            mock.requests.clear()
            response = site.send(method, path)
            expect_equal((response.status, response.text), (503, "{}"), f"the response to {method} {path}")
            count = sum(received.path == path for received in mock.requests)
            expect_equal(count, expected, f"attempts of {method} {path}", show=True)


def soak(cluster: Cluster[Machine], text: str, faults: list[str]) -> None:
    site = Site(cluster)
    calls = prepare_calls(cluster)
    for seats in ("solver=20", "single=1"):
        cluster.command("license", "issue", "--seats", seats)
    cluster.command("seat", "rules", "solver", "--lease", LEASE)

    results = {}
    problems: Counter[str] = Counter()
    with site.haproxy(text):
        check_slow_requests(site)
        with site.reporter():
            for fault in faults:
                results[fault], broken = run_fault(site, fault, calls)
                problems.update(f"{fault}: {problem}" for problem in broken)
            print_table(results, list(dict.fromkeys(call.api for call in calls)))

    if problems:
        raise Problem("\n".join(f"{problem} ({count}x)" for problem, count in problems.items()))
    say("no write was applied twice, and no session or job was lost")
    check_repetitions(site, text)


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/soak balancer", description=__doc__)
    parser.add_argument("--case", action="append", choices=FAULTS, help="run only this fault; may be given several times")
    parser.add_argument("--config", type=Path, default=SAMPLE, metavar="FILE", help="a variant of the sample to test instead")
    parser.add_argument("--isolated", action="store_true", help=argparse.SUPPRESS)
    options = parser.parse_args()
    if not options.isolated:
        sys.exit(rerun_isolated(*sys.argv[1:], "--isolated", env={"QUARTERMASTER_BIN": current_binary()}))

    text = options.config.read_text(encoding="utf-8")
    flags = ["--trusted-proxy", OWN_IP, "--shutdown-delay-ms", 3000]
    with temp_dir() as home, start_machines(home, flags) as cluster:
        soak(cluster, text, options.case or list(FAULTS))


if __name__ == "__main__":
    run_main(main)
