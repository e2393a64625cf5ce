"""Programs whose requests do not reach the cluster for a while."""

import time

from checks.seat_differential import Gate
from testkit.checks import expect

from library.customer import HOUR, LEASE_SECONDS, Customer


def test_a_program_that_has_started_goes_first_after_an_outage(customer: Customer) -> None:
    customer.license()
    customer.set_rules(place_ms=10_000)
    network = Gate(customer.node.api, b"")
    network.opened.set()
    address = network.url.replace("http:", "https:")

    program = customer.program(checks=True, wait=HOUR, addresses=address).wait_for("entered")
    waiting = customer.job(wait=HOUR, addresses=address).wait_for("position 1")
    network.opened.clear()
    customer.wait_for_states()

    # The proof has ended, so the step must not.
    time.sleep(LEASE_SECONDS / 2)
    program.tell("compute 1 1 0")
    time.sleep(2)
    expect("computed" not in program.output(), "no step has ended without a proof")

    network.opened.set()
    waiting.wait_for("waiting for paused jobs")
    program.wait_for("computed")
    expect("entered" not in waiting.output(), "the second job still waits")
    program.leave()
    waiting.leave()
