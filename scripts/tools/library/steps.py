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
    other.license(count=5)

    job, finishing = customer.job(checks=True), other.job(checks=True)
    program, notified = other.program(checks=True), other.job()
    patient, impatient = other.program(checks=True, wait=HOUR), other.program(checks=True, wait=2)
    for holder in (job, finishing, program, notified, patient, impatient):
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
    impatient.ends_with("lost unavailable")
    finishing.ends_with("left")

    restarted = time.time()
    customer.node.start()
    customer.wait_for_heartbeat_after(restarted, seat)
    expect("entered" not in waiting.output(), "the second job still waits")
    job.leave()
    waiting.leave()
    patient.leave()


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


def test_check_blocks_while_an_expired_seat_queues(customer: Customer) -> None:
    customer.license(count=2)
    holders = [customer.job(checks=True, wait=HOUR), customer.program(checks=True, wait=HOUR)]
    with suspended(*(holder.wait_for("entered") for holder in holders)):
        customer.wait_for_states()
        rivals = [customer.job().wait_for("entered") for _ in holders]

    for holder in holders:
        holder.wait_for("waiting in the queue").tell("compute 1 1 0")
    # The proof of the old seat ends meanwhile.
    time.sleep(LEASE_SECONDS)
    expect(all("computed" not in holder.output() for holder in holders), "no step has ended without a seat")

    for rival in rivals:
        rival.leave()
    for holder in holders:
        holder.wait_for("computed").leave()


def test_the_wait_for_a_replacement_ends_and_needs_a_program_that_checks(customer: Customer) -> None:
    customer.license(count=3)
    short, cancelled = customer.job(checks=True, wait=3), customer.job(checks=True, wait=HOUR)
    notified = customer.job(wait=HOUR)
    with suspended(*(holder.wait_for("entered") for holder in (short, cancelled, notified))):
        customer.wait_for_states()
        customer.set_rules(lease_ms=HOUR * 1000)
        for _ in range(3):
            customer.occupy()

    notified.loses("no_seat_left")
    short.ends_with("lost timed_out")
    cancelled.wait_for("waiting in the queue")
    customer.cluster.command("seat", "cancel", customer.name)
    cancelled.ends_with("lost released")


def test_a_seat_inside_another_warns_only_if_it_waits(customer: Customer) -> None:
    customer.license(count=2, lease=None)
    job = customer.job().wait_for("entered").tell(f"nest {customer.name}").wait_for("nested")
    expect("WARNING" not in job.output(), "a free seat causes no warning")

    customer.wait_for_states("held")
    other = customer.occupy()
    job.tell(f"nest {customer.name}").wait_for("may be waiting for itself")
    customer.call("DELETE", other)
    job.leave()
