"""Addresses, TLS, proxies and failing nodes."""

import codecs
import contextlib
import json
import re
import signal
import time
from collections.abc import Callable, Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread

from measure import balancer
from testkit import ROOT
from testkit.checks import expect, expect_equal, wait_until
from testkit.cluster import start_cluster
from testkit.haproxy import start_haproxy
from testkit.legacy import local
from testkit.process import run
from testkit.web import NoResponse, Response, free_address, mock_server, request

from library.customer import HOUR, PUBLIC_KEY, Customer, Program, sign, suspended


@contextlib.contextmanager
def raw_server(respond: Callable[[BaseHTTPRequestHandler, str], None]) -> Iterator[str]:
    """Unlike `mock_server`, this lets a test see the headers of a checkout, and respond with any bytes."""

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            with contextlib.suppress(OSError):
                respond(self, self.rfile.read(int(self.headers["Content-Length"])).decode())

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


def test_1_a_refusal_from_a_proxy_is_repeated_with_the_same_key(customer: Customer) -> None:
    forwarded = []

    def forward_and_refuse(handler: BaseHTTPRequestHandler, body: str) -> None:
        forwarded.append(request(customer.node.api, "POST", handler.path, body, dict(handler.headers), tls=customer.node.tls()))
        handler.wfile.write(b'HTTP/1.0 409 Conflict\r\n\r\n{"error": {"code": "no_seat_left", "message": "no"}}')

    customer.license(count=2, lease=None)
    with raw_server(forward_and_refuse) as proxy, mock_server(lambda _: Response(200, "text/html", "Sign in")) as portal:
        program = customer.program(addresses=[portal.url, proxy, customer.node.api]).wait_for("entered")
        expect_equal(customer.session()["seat"], forwarded[0].json()["seat"], "the only seat")
        program.leave()
        expect_equal(len(portal.requests), 1, "the requests to the first address")


def test_endless_responses_are_cut_off(customer: Customer) -> None:
    def flood(handler: BaseHTTPRequestHandler, _: str) -> None:
        handler.wfile.write(b"HTTP/1.0 200 OK\r\n\r\n")
        while True:
            handler.wfile.write(b" " * 65536)

    def trickle(handler: BaseHTTPRequestHandler, _: str) -> None:
        handler.wfile.write(b"HTTP/1.0 200 OK\r\nServer: ")
        while True:
            handler.wfile.write(b"x")
            time.sleep(0.5)

    with raw_server(flood) as large, raw_server(trickle) as slow:
        customer.job(addresses=[large, slow]).wait_for("too large").wait_for("timed out").ends_with("unavailable")


def test_a_token_goes_only_to_a_trusted_server(customer: Customer) -> None:
    customer.license(lease=None)
    with mock_server({}) as mock:
        # This address would lead to the mock, but is not a loopback address.
        customer.job(addresses=mock.url.replace("127.0.0.1", "0.0.0.0")).wait_for("without TLS").ends_with("configuration")
        expect_equal(mock.requests, [], "the requests")

    customer.job({"QUARTERMASTER_CA": ""}).wait_for("cannot trust").ends_with("configuration")
    customer.job({"QUARTERMASTER_TLS_SERVER_NAME": "other.example"}).wait_for("mismatch").ends_with("configuration")
    variables = {"QUARTERMASTER_TLS_SERVER_NAME": "localhost", "QUARTERMASTER_CA": "none", "QUARTERMASTER_TOKEN_FILE": "none"}
    customer.job(variables, ca=customer.cluster.ca, token_file=customer.token_file).leave()


def test_a_token_file_may_have_any_byte_order_mark(customer: Customer) -> None:
    customer.license(lease=None)
    line = customer.token_file.read_text(encoding="utf-8").replace("\n", "\r\n")
    # The first is what `>` writes in Windows PowerShell.
    for mark, encoding in ((codecs.BOM_UTF16_LE, "utf-16-le"), (codecs.BOM_UTF16_BE, "utf-16-be"), (codecs.BOM_UTF8, "utf-8")):
        customer.token_file.write_bytes(mark + line.encode(encoding))
        customer.job().leave()

    customer.token_file.write_bytes(codecs.BOM_UTF16_LE + line.encode("utf-16-le")[:-1])
    customer.job().wait_for("does not contain a token").ends_with("configuration")


def test_a_wait_warns_once_of_a_wrong_address_but_not_of_a_queue(customer: Customer) -> None:
    with mock_server(lambda _: Response(404, "text/html", "Not found")) as other_server:
        job = customer.job(addresses=other_server.url, wait=HOUR).wait_for("INFO quartermaster_seat: waiting for the cluster")
        expect_equal(job.output().count("WARNING quartermaster_seat: waiting for the cluster"), 1, "the warnings")
        job.kill()

    customer.license(lease=None)
    customer.occupy()
    job = customer.job(wait=HOUR).wait_for("position 1")
    expect("WARNING" not in job.output(), f"a queue causes no warning:\n{job.output()}")


def test_programs_queue_and_renew_through_haproxy(customer: Customer) -> None:
    customer.license()
    [port] = local.free_ports(1)
    url = f"https://127.0.0.1:{port}"
    customer.enter_context(start_haproxy(balancer.configuration(customer.home, port, customer.cluster)))
    tls = customer.node.tls()
    wait_until("HAProxy is ready", lambda: request(url, "GET", "/readyz", tls=tls).status == 200, ignore=(NoResponse,))

    first = customer.program(addresses=url).wait_for("entered")
    customer.job(addresses=url).ends_with("no_seat_left")
    second = customer.program(addresses=url, wait=HOUR).wait_for("position 1")
    first.leave()
    second.wait_for("entered")
    customer.wait_for_heartbeat(customer.session())
    second.leave()
    expect_equal(customer.sessions(), [], "the sessions")


def test_the_example_runs_with_a_dev_node_and_stops_at_a_signal_or_a_loss(customer: Customer) -> None:
    binary = customer.cluster.binary
    home = customer.home
    address = free_address()
    listen = ["--listen", address, "--peer-listen", free_address(), "--metrics-listen", free_address()]
    node = customer.enter_context(Program(binary, "serve", "--dev", *listen, *local.thread_flags("dev"), log=home / "dev.log"))
    local.write_secret(home / "password", re.findall(r", password (\w+)", node.wait_for("sign more licenses").output())[0])
    variables = {"QUARTERMASTER_ADDR": f"http://{address}", "QUARTERMASTER_TOKEN_FILE": home / "dev.token"}
    login = ["--addr", f"http://{address}", "--user", "admin", "--password-file", home / "password", "--timeout", "1m"]
    run(binary, "token", "create", "--out", home / "dev.token", *login)

    def command(*arguments: object) -> str:
        return run(binary, *arguments, env=variables).stdout.strip()

    command("key", "trust", PUBLIC_KEY, "--label", "vendor")
    command("license", "add", sign(binary, home, command("cluster", "site"), "solver", 1))
    command("seat", "rules", "solver", "--lease", "30s")

    def start_example(log: str) -> Program:
        example = customer.spawn("proofs", home / log, ROOT / "examples/solver.py", *range(HOUR), env=variables)
        return example.wait_for("solved 0 for Acme on the GPU")

    def seats() -> list[int]:
        return [session["seat"] for session in json.loads(command("seat", "sessions", "-o", "json"))["items"]]

    example = start_example("terminated.log")
    example.process.send_signal(signal.SIGTERM)
    expect_equal(wait_until("the example has exited", example.process.poll), 143, "the exit code after SIGTERM")
    expect_equal(seats(), [], "the seats after SIGTERM")

    example = start_example("terminated-repeatedly.log")

    def terminate() -> object:
        example.process.send_signal(signal.SIGTERM)
        return example.process.poll()

    expect_equal(wait_until("the example has exited", terminate, interval=0.0002), 143, "the exit code after many signals")
    expect_equal(seats(), [], "the seats after many signals")

    example = start_example("released.log")
    command("seat", "release", *seats())
    example.wait_for("error: the seat is lost: an operator has released")
    expect_equal(wait_until("the example has exited", example.process.poll), 1, "the exit code")


def test_a_restore_that_reuses_the_ids_ends_no_seat(neighbor: Customer) -> None:
    cluster = neighbor.enter_context(start_cluster(neighbor.home / "restored", 1, tls=True))
    customer = neighbor.enter_context(Customer(cluster, "", neighbor.python))
    cluster.command("license", "issue", "--seats", f"{customer.name}=3")
    cluster.command("backup", "save", customer.home / "backup")
    leaving, *staying = (customer.job().wait_for("entered") for _ in range(3))

    node = customer.node
    node.kill()
    node.data = customer.home / "data"
    run(cluster.binary, "cluster", "restore", customer.home / "backup", *node.setup_flags(), *cluster.operator_flags)
    node.start()

    # The first id now belongs to another job of the same account, the second has ended, and the third is unknown.
    customer.job(client="newcomer").leave()
    customer.call("DELETE", customer.occupy())
    leaving.leave()
    for job in reversed(staying):
        # A heartbeat is then due, but the lease has not expired.
        job.tell("shift 400").wait_for("continuing with seat").leave()
    expect_equal(customer.session()["client"], "newcomer", "the remaining session")


def check_failing_nodes(customers: list[Customer]) -> None:
    """Freezes the leader, and then kills the next one. Each is the node that the programs are using."""
    cluster = customers[0].cluster
    for customer in customers:
        customer.license(lease=30)

    for fault in ("freeze", "kill"):
        leader, *others = cluster.leader_first()
        assert leader.daemon
        programs = [customer.program(addresses=[node.api for node in (leader, *others)]) for customer in customers]
        for customer, program in zip(customers, programs, strict=True):
            customer.node = others[0]
            program.wait_for("entered")
        seats = [customer.session()["seat"] for customer in customers]

        if fault == "kill":
            leader.kill()
        with suspended(leader.daemon) if leader.daemon else contextlib.nullcontext():
            sessions = [customer.session() for customer in customers]
            for customer, program, session, seat in zip(customers, programs, sessions, seats, strict=True):
                expect_equal(customer.wait_for_heartbeat(session)["seat"], seat, f"the seat after the {fault}")
                program.leave()
                expect(not customer.sessions(), f"the seat is returned after the {fault}")
        for node in cluster.running():
            node.wait_until_ready()
