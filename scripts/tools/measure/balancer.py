"""Sends reads and writes of the five vendors' APIs through HAProxy with packaging/haproxy.cfg, while the leader fails.

Each node has its own network namespace. A rolling restart must fail no request. The other faults may fail a write, but no
read. No write may be applied twice, no session may be lost, and no request may wait for over 30 seconds. Meanwhile, one job
runs through HAProxy, and another through a DNS name whose first address is the failing node.

All of this runs with the system's HAProxy and with Debian's newest, under a name that only HAProxy's own certificate has.
"""

import argparse
import contextlib
import os
import re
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
from testkit.haproxy import start_haproxy
from testkit.node import current_binary
from testkit.process import Daemon, run
from testkit.tool import run_main, temp_dir
from testkit.web import NoResponse, Response, mock_server, request

from measure.balancer_setup import CompanyCa, cron_mail, haproxy_commands
from measure.machines import BALANCER_NAME, OWN_IP, SHARED_NAME, SUBNET, Machine, publish_names, start_machines
from measure.vendor_traffic import MAX_WAIT_SECONDS, NUIX_LOGIN, TIMEOUT_SECONDS, Call, Outcome, prepare_calls, traffic

SAMPLE = ROOT / "packaging/haproxy.cfg"
CLIENT_IP = "127.0.0.1"
URL = f"https://{BALANCER_NAME}:8089"
# The sample's addresses are this prefix followed by the node's number.
SAMPLE_IP_PREFIX = "192.0.2.1"
# Makes any HAProxy send the request's host as the TLS server name, which is the default since 3.3.
AUTOMATIC_SNI = "default-server sni req.hdr(host),field(1,:)"
# A fault outlasts the requests' timeout and the jobs' lease, so that its end rescues neither.
FAULT_SECONDS = TIMEOUT_SECONDS + 3
LEASE = "30s"
SETTLE_SECONDS = 3
# This exceeds the sample's timeout for the vendors' APIs.
LONG_POLL_SECONDS = 25


def node_certificate(cluster: Cluster[Any]) -> bytes:
    """Returns the first node's certificate followed by its key."""
    identity = cluster.members[0].data / "identity"
    return b"".join((identity / name).read_bytes() for name in ("api.pem", "api-key.pem"))


def write_configuration(folder: Path, cluster: Cluster[Any], text: str, certificate: bytes) -> Path:
    """Saves the balancer's certificate, and a configuration with this cluster's paths."""
    (folder / "quartermaster.pem").write_bytes(certificate)
    text = text.replace("/etc/haproxy/ca.pem", str(cluster.ca)).replace("/etc/haproxy", str(folder))
    (folder / "haproxy.cfg").write_text(text, encoding="utf-8")
    return folder / "haproxy.cfg"


def on_loopback(text: str, port: int, urls: list[str]) -> str:
    """Replaces the sample's port and the addresses of its first servers, and removes the other servers."""
    for number, url in enumerate(urls, 1):
        text = text.replace(f"{SAMPLE_IP_PREFIX}{number}:8089", url.removeprefix("https://"))
        text = text.replace(f"n{number}.example", "localhost")
    text = "".join(line for line in text.splitlines(keepends=True) if SAMPLE_IP_PREFIX not in line)
    return text.replace("bind :8089", f"bind 127.0.0.1:{port}")


def in_namespaces(text: str) -> str:
    """Replaces the addresses of the sample's servers with those of the machines."""
    return text.replace(SAMPLE_IP_PREFIX, f"{SUBNET}.")


def with_automatic_sni(text: str) -> str:
    """Makes an older HAProxy choose the TLS server name as 3.3 would with this configuration."""
    if re.search(r"^ *default-server .*no-sni-auto", text, re.MULTILINE):
        return text
    return text.replace("\nbackend nodes", f"\nbackend nodes\n    {AUTOMATIC_SNI}")


def configuration(folder: Path, port: int, cluster: Cluster[Any]) -> Path:
    """Saves the sample for a cluster on loopback. The balancer borrows a node's certificate."""
    text = on_loopback(SAMPLE.read_text(encoding="utf-8"), port, [node.api for node in cluster.members])
    return write_configuration(folder, cluster, text, node_certificate(cluster))


class Site:
    """The cluster as its clients see it."""

    def __init__(self, cluster: Cluster[Machine], haproxy_command: list[object]) -> None:
        self.cluster = cluster
        self.haproxy_command = haproxy_command
        self.company = CompanyCa(cluster.home)
        self.tls = ssl.create_default_context(cafile=self.company.certificate)
        self.both_cas = cluster.home / "both-cas.pem"
        self.both_cas.write_bytes(self.company.certificate.read_bytes() + cluster.ca.read_bytes())

    def send(self, method: str, path: str, body: object = None, session: str = "") -> Response:
        headers = {"nuix-auth-token": session} if session else self.cluster.headers()
        return request(URL, method, path, body, headers, tls=self.tls, timeout=60)

    def command(self, url: str, *arguments: object) -> list[object]:
        return [self.cluster.binary, "--addr", url, "--ca", self.both_cas, "--token-file", self.cluster.token_file, *arguments]

    @contextlib.contextmanager
    def haproxy(self, text: str, certificate_days: int = 30) -> Iterator[Daemon]:
        home = self.cluster.home
        certificate = self.company.issue(BALANCER_NAME, certificate_days)
        file = write_configuration(home, self.cluster, in_namespaces(text), certificate)
        file.with_suffix(".log").unlink(missing_ok=True)
        own_hosts = [host for machine in self.cluster.members for host in (machine.ip, machine.host)]
        with start_haproxy(file, own_hosts, self.haproxy_command) as daemon:

            def response() -> Response:
                daemon.expect_running()
                return self.send("GET", "/readyz")

            wait_until("HAProxy responds", response, ignore=(NoResponse,))
            yield daemon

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


def kill(_site: Site, leader: Machine) -> None:
    leader.kill()
    time.sleep(FAULT_SECONDS)
    leader.start()


def rolling_restart(_site: Site, leader: Machine) -> None:
    for node in leader.cluster.leader_first():
        expect_equal(node.stop(), 0, f"the exit code of {node.name}")
        node.start()


def freeze(_site: Site, leader: Machine) -> None:
    assert leader.daemon
    leader.daemon.process.send_signal(signal.SIGSTOP)
    time.sleep(FAULT_SECONDS)
    leader.daemon.process.send_signal(signal.SIGCONT)


def vanish(site: Site, leader: Machine) -> None:
    """Also follows the journal, because only TCP's timeouts end a request of the native API in time."""
    newest = leader.request("GET", "cluster").json()["applied_seq"]
    feeds = [Call("native", "GET", f"/api/v1/journal?after={newest}&kind=create_pool&wait_ms=1000")] * 3
    with traffic(leader.cluster, URL, site.tls, feeds) as outcomes:
        time.sleep(SETTLE_SECONDS)
        with leader.unplugged():
            leader.kill()
            time.sleep(FAULT_SECONDS)
    leader.start()

    longest = max(outcome.seconds for outcome in outcomes)
    expect(longest <= MAX_WAIT_SECONDS, f"live feeds leave a vanished machine in time: {longest:.0f} s", show=True)


def cut_off(_site: Site, leader: Machine) -> None:
    with leader.cut_off_from_peers():
        time.sleep(FAULT_SECONDS)


FAULTS: dict[str, Callable[[Site, Machine], None]] = {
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
        with traffic(cluster, URL, site.tls, calls) as outcomes:
            time.sleep(SETTLE_SECONDS)
            try:
                FAULTS[fault](site, machines[0])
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


def check_names(site: Site, text: str) -> None:
    """Checks that HAProxy verifies each node by the name in its `server` line, whichever name the client has used."""
    nodes = {"n1", "n2", "n3"}
    cases: list[tuple[str, str, set[str]]] = [
        ("the sample", with_automatic_sni(text), set()),
        ("`sni` as in the sample of 0.10", re.sub(r"verifyhost (\S+)", r"verifyhost \1 sni str(\1)", text), set()),
        ("host names as addresses", re.sub(r"server (n\d) \S+", r"server \1 ipv4@\1.example:8089", text), set()),
        ("localhost as the nodes' name", re.sub(r"n\d\.example", "localhost", text), set()),
        # Whichever name in a line is wrong, the health checks must notice it.
        ("a wrong name at the end of one line", "n1.example".join(text.rsplit("n2.example", 1)), {"n2"}),
        ("a name that the certificates lack", re.sub(r"n\d\.example", "other.example", text), nodes),
        ("another CA", text.replace("/etc/haproxy/ca.pem", str(site.company.certificate)), nodes),
    ]
    for name, variant, rejected in cases:
        with site.haproxy(variant) as haproxy:
            # Requests and health checks verify a node separately, so ask both before and after the first checks.
            statuses = {site.send("GET", "/_license").status for _ in site.cluster.members}
            time.sleep(SETTLE_SECONDS)
            statuses |= {site.send("GET", "/_license").status for _ in site.cluster.members}
            expect_equal(statuses, {503 if rejected == nodes else 200}, f"the statuses with {name}", show=True)

            # The manual tells the operator to look for these lines.
            down = set(re.findall(r"Server nodes/(\w+) is DOWN", haproxy.log_tail(100)))
            expect_equal(down, rejected, f"the servers that HAProxy logs as down with {name}", show=True)


def check_monitoring(site: Site, text: str) -> None:
    """Checks that the manual's cron jobs are silent unless something is wrong."""
    down = f"{BALANCER_NAME} does not reach all nodes"
    expiring = f"the certificate of {BALANCER_NAME} expires soon, or cannot be read"
    ca = site.company.certificate

    with site.haproxy(text):
        expect_equal(cron_mail(ca), "", "the mail about a healthy URL", show=True)
    with site.haproxy(text, certificate_days=13):
        expect_equal(cron_mail(ca), expiring, "the mail about an expiring certificate", show=True)
    with site.haproxy(text.replace("/etc/haproxy/ca.pem", str(ca))):
        expect_equal(cron_mail(ca), down, "the mail when HAProxy has no servers", show=True)
    expect_equal(cron_mail(ca).splitlines(), [down, expiring], "the mail when HAProxy is stopped", show=True)


def check_slow_requests(site: Site) -> None:
    """Checks that the timeouts spare requests that are slow for a good reason."""
    login = site.send("PUT", "/svc/authenticatedUsers/login", NUIX_LOGIN)
    expect(login.status in (200, 201), f"a Nuix login succeeds: {login}")
    session = login.json()["authToken"]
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
    """Counts how often a request reaches mock nodes that return 503."""
    certificate = site.cluster.home / "mock.pem"
    certificate.write_bytes(node_certificate(site.cluster))
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(certificate)
    cases = [("GET", "/_license", 3), ("GET", "/api/v1/pools", 1), ("POST", "/api/v1/usage", 1)]
    cases += [(method, "/_license", 1) for method in ("POST", "PUT", "DELETE")]

    with (
        mock_server(lambda received: 200 if received.path == "/readyz" else 503, tls) as mock,
        site.haproxy(on_loopback(text, 8089, [mock.url] * 2)),
    ):
        for method, path, expected in cases:
            mock.requests.clear()
            response = site.send(method, path)
            expect_equal((response.status, response.text), (503, "{}"), f"the response to {method} {path}")
            count = sum(received.path == path for received in mock.requests)
            expect_equal(count, expected, f"attempts of {method} {path}", show=True)


def soak(site: Site, text: str, faults: list[str]) -> None:
    cluster = site.cluster
    calls = prepare_calls(cluster)
    for seats in ("solver=20", "single=1"):
        cluster.command("license", "issue", "--seats", seats)
    cluster.command("seat", "rules", "solver", "--lease", LEASE)

    check_names(site, text)
    check_monitoring(site, text)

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
    commands = haproxy_commands()
    parser = argparse.ArgumentParser(prog="scripts/soak balancer", description=__doc__)
    parser.add_argument("--case", action="append", choices=FAULTS, help="run only this fault; may be given several times")
    parser.add_argument("--config", type=Path, default=SAMPLE, metavar="FILE", help="a variant of the sample to test instead")
    parser.add_argument("--haproxy", choices=commands, help="test only this version of HAProxy")
    parser.add_argument("--isolated", action="store_true", help=argparse.SUPPRESS)
    options = parser.parse_args()
    if not options.isolated:
        env = {"QUARTERMASTER_BIN": current_binary(), "QM_HAPROXY": os.environ.get("QM_HAPROXY", "")}
        versions = [options.haproxy] if options.haproxy else list(commands)
        exit_codes = [rerun_isolated(*sys.argv[1:], "--haproxy", version, "--isolated", env=env) for version in versions]
        sys.exit(1 if any(exit_codes) else 0)

    command = commands[options.haproxy]
    say(run(*command, "-v").stdout.splitlines()[0])
    text = options.config.read_text(encoding="utf-8")
    flags = ["--trusted-proxy", OWN_IP, "--shutdown-delay-ms", 3000]
    with temp_dir() as home, start_machines(home, flags) as cluster:
        soak(Site(cluster, command), text, options.case or list(FAULTS))


if __name__ == "__main__":
    run_main(main)
