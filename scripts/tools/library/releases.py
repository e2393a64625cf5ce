"""The program in tests/released, which was written against the library of the latest release."""

from testkit import ROOT
from testkit.checks import expect_equal

from library.customer import PUBLIC_KEY, Customer


def test_the_program_of_the_latest_release_runs(customer: Customer) -> None:
    customer.license()
    customer.set_rules(borrow_seats=1)
    source = ROOT / "tests/released/0.15/program.py"
    program = customer.spawn("proofs", customer.home / "program.log", source, customer.name, PUBLIC_KEY)

    for activity in ("computing", "idle"):
        program.wait_for(f"{activity}, and waiting for an operator")
        customer.call("POST", f"sessions/{customer.session()['seat']}/release", {})
    program.ends_with("done")
    expect_equal((customer.session()["client"], customer.session()["state"]), ("laptop", "borrowed"), "the remaining session")
