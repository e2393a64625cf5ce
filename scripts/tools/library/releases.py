"""The programs in tests/released, which were written against the library of a release."""

from testkit import ROOT
from testkit.checks import expect_equal

from library.customer import PUBLIC_KEY, Customer


def test_the_program_of_0_10_runs(customer: Customer) -> None:
    customer.license()
    customer.set_rules(borrow_seats=1)
    source = ROOT / "tests/released/0.10/program.py"
    program = customer.spawn("proofs", customer.home / "program.log", source, customer.name, PUBLIC_KEY)

    program.wait_for("waiting for an operator")
    customer.call("POST", f"sessions/{customer.session()['seat']}/release", {})
    program.ends_with("done")
    expect_equal((customer.session()["client"], customer.session()["state"]), ("laptop", "borrowed"), "the remaining session")


def test_the_program_of_0_11_runs(customer: Customer) -> None:
    customer.license()
    source = ROOT / "tests/released/0.11/program.py"
    program = customer.spawn("plain", customer.home / "program.log", source, customer.name)

    program.wait_for("waiting for an operator")
    customer.call("POST", f"sessions/{customer.session()['seat']}/release", {})
    program.ends_with("done")
    expect_equal(customer.sessions(), [], "the remaining sessions")
