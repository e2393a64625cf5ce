"""Programs that compute, and call `check` between their steps."""

import signal
import time

from testkit.checks import expect, expect_equal
from testkit.cluster import start_cluster

from library.customer import HOUR, LEASE_SECONDS, PUBLIC_KEY, Customer, suspended


def test_an_outage_ends_only_the_seats_of_programs_with_a_deadline(neighbor: Customer) -> None:
    cluster = neighbor.enter_context(start_cluster(neighbor.home / "outage", 1, tls=True))
    cluster.command("key", "trust", PUBLIC_KEY, "--label", "vendor")
    site = cluster.command("cluster", "site").strip()
    customer, other = (neighbor.enter_context(Customer(cluster, site, neighbor.python)) for _ in range(2))
    customer.license()
    other.license(count=3)

    job, finishing = customer.job(checks=True), other.job(checks=True)
    program, notified = other.program(checks=True), other.job()
    for holder in (job, finishing, program, notified):
        holder.wait_for("entered")
    waiting = customer.job(wait=HOUR).wait_for("position 1")
    seat = customer.sessions()[0]["seat"]

    # A node that hangs makes each attempt last for seconds, so the steps would take most of an hour if all of them waited.
    assert customer.node.daemon
    customer.node.daemon.process.send_signal(signal.SIGSTOP)
    began = time.monotonic()
    job.wait_for("will keep trying").tell("compute 1 500 0.002").wait_for("computed")

    # The requests that the node has not read must not renew the seat later.
    customer.node.kill()
    time.sleep(max(began + LEASE_SECONDS + 2 - time.monotonic(), 0))
    finishing.tell("leave")
    notified.loses("unavailable")
    program.ends_with("lost unavailable")
    finishing.ends_with("left")

    restarted = time.time()
    customer.node.start()
    customer.wait_for_heartbeat_after(restarted, seat)
    expect("entered" not in waiting.output(), "the second job still waits")
    job.leave()
    waiting.leave()


def test_work_that_holds_the_interpreter_lock_keeps_its_seat(customer: Customer) -> None:
    customer.license(count=3)
    # Each of these works for longer than the lease.
    programs = {
        "compute 1 6 4": customer.program(checks=True),
        "compute 2 6 2": customer.program(),
        "compute 1 8 3": customer.job(checks=True),
    }
    for command, program in programs.items():
        program.wait_for("entered").tell(command)
    seats = [session["seat"] for session in customer.sessions()]

    for program in programs.values():
        program.wait_for("computed")
    expect_equal([session["seat"] for session in customer.sessions()], seats, "the seats")
    for program in programs.values():
        program.leave()


def test_check_raises_a_refused_token(customer: Customer) -> None:
    customer.license()
    job = customer.job(checks=True).wait_for("entered")
    customer.call("DELETE", f"tokens/{customer.token_id}")
    job.ends_with("lost wrong_credentials")


def test_check_raises_a_seat_that_cannot_be_replaced(customer: Customer) -> None:
    customer.license()
    job = customer.job(checks=True).wait_for("entered")
    with suspended(job):
        customer.wait_for_states()
        customer.occupy()
    job.ends_with("lost no_seat_left")


def test_check_raises_a_release(customer: Customer) -> None:
    customer.license(lease=None)
    job = customer.job(checks=True).wait_for("entered")
    customer.call("POST", f"sessions/{customer.session()['seat']}/release")
    # A heartbeat is then due, but the lease has not expired.
    job.tell("shift 400").ends_with("lost released")
