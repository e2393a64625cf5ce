"""The life of a seat. The numbers are those of the rules in docs/reference/proofs.md."""

import re
import signal
import socket
import time

from testkit.checks import expect, expect_equal
from testkit.compat import parse_time
from testkit.web import mock_server

from library.customer import HOUR, Customer, suspended


def test_1_a_replaced_token_keeps_the_seat_and_the_place(customer: Customer) -> None:
    customer.license()
    program = customer.program().wait_for("entered")
    job = customer.job(wait=HOUR).wait_for("position 1")
    place = customer.sessions()[1]["seat"]

    customer.new_token()
    customer.call("DELETE", f"tokens/{customer.token_id}")
    program.leave()
    job.wait_for("entered")
    expect_equal(customer.wait_for_heartbeat(customer.session())["seat"], place, "the job's seat")
    job.leave()


def test_2_the_holder_has_a_name_and_only_its_process_returns_the_seat(customer: Customer) -> None:
    customer.license(lease=None)
    program = customer.program().wait_for("entered Acme ['gpu'] 2099-12-31 23:59:59+00:00")
    program.tell("fork").wait_for("child exited with 0")

    name = customer.session()["client"]
    expect(re.fullmatch(re.escape(f"batch@{socket.gethostname()}"[:67]) + " [0-9a-f]{32}", name), f"{name} names the holder")
    customer.job().ends_with("no_seat_left")
    program.leave()
    expect_equal(customer.sessions(), [], "the sessions")


def test_2_under_a_scheduler_the_holder_is_named_after_its_job(customer: Customer) -> None:
    customer.license(lease=None)
    job = customer.job(env={"SLURM_JOB_ID": "17"}).wait_for("entered")
    name = customer.session()["client"]
    start = f"{socket.gethostname()} job 17 (batch)"[:67]
    expect(re.fullmatch(re.escape(start) + " [0-9a-f]{32}", name), f"{name} names the job")
    job.leave()


def test_3_a_rejected_first_proof_returns_the_seat(customer: Customer) -> None:
    customer.license(lease=None)
    for client in (None, "desk"):
        customer.program(released="2028-03-01", client=client).ends_with("newer_release")
        expect_equal(customer.sessions(), [], "the sessions")
    customer.program(issuers=[]).ends_with("ValueError")


def test_3_a_wait_that_ends_leaves_the_queue(customer: Customer) -> None:
    customer.license(lease=None)
    customer.occupy()
    customer.job(wait=2).ends_with("timed_out")

    job = customer.job(wait=HOUR).wait_for("position 1")
    job.process.send_signal(signal.SIGINT)
    job.ends_with("KeyboardInterrupt")
    expect_equal(customer.session()["client"], "other", "the remaining session")

    job = customer.job(wait=HOUR).wait_for("position 1")
    customer.cluster.command("seat", "cancel", customer.name)
    job.ends_with("released")


def test_4_a_sleep_that_only_the_wall_clock_shows_causes_a_renewal(customer: Customer) -> None:
    customer.license(lease=None)
    program = customer.program().wait_for("entered")
    before = customer.session()
    program.tell(f"shift {HOUR}")
    customer.wait_for_heartbeat(before)
    program.leave()


def test_4_a_clock_that_is_set_back_does_not_delay_a_loss(customer: Customer) -> None:
    customer.license()
    job = customer.job().wait_for("entered")
    customer.token_file.unlink()
    job.tell(f"shift -{HOUR}").loses("configuration")


def test_5_a_sleep_past_the_lease_takes_a_new_seat(customer: Customer) -> None:
    customer.license(count=4)
    programs = [customer.program(), customer.job(), customer.program(client="desk"), customer.program(client="desk")]
    with suspended(*(program.wait_for("entered") for program in programs)):
        customer.wait_for_states()

    for program in programs:
        program.wait_for("continuing with seat")
    expect_equal(len(customer.sessions()), 3, "the number of seats, of which one is shared")
    for program in programs:
        program.leave()
    expect_equal(customer.session()["client"], "desk", "the remaining session")


def test_5_a_seat_that_was_taken_during_a_sleep_is_lost(customer: Customer) -> None:
    customer.license(grace="4h")
    program = customer.program().wait_for("entered")
    with suspended(program):
        customer.wait_for_states()
        customer.occupy()
    program.loses("no_seat_left")


def test_5_a_new_seat_with_a_rejected_proof_is_returned(customer: Customer) -> None:
    customer.license(grace="4h")
    program = customer.program().wait_for("entered")
    with suspended(program):
        customer.license(issue=2, releases_until="2026-12-31")
        customer.wait_for_states()
    program.loses("newer_release")
    expect_equal(customer.sessions(), [], "the sessions")


def test_5_a_released_seat_is_not_taken_again(customer: Customer) -> None:
    customer.license(count=2, lease=45, grace="4h")
    program = customer.program().wait_for("entered")
    failing = customer.job().wait_for("entered")
    for session in customer.sessions():
        customer.call("POST", f"sessions/{session['seat']}/release")

    program.wait_for("on_lost released")
    failing.wait_for("on_lost released")
    expect_equal(customer.sessions(), [], "the sessions")
    program.loses("released")
    failing.tell("raise").ends_with("KeyError", losses=1)


def test_6_a_rejected_renewal_is_retried_until_the_last_proof_ends(customer: Customer) -> None:
    customer.license()
    program = customer.program().wait_for("entered")
    customer.license(issue=2, releases_until="2026-12-31")
    program.wait_for("will keep trying").loses("newer_release")
    expect_equal(customer.sessions(), [], "the sessions")


def test_6_the_grace_period_outlasts_the_lease(customer: Customer) -> None:
    customer.license(grace="4h")
    program = customer.program().wait_for("entered")
    customer.token_file.unlink()
    customer.wait_for_states()
    customer.new_token()
    program.wait_for("continuing with seat").leave()


def test_6_the_grace_period_does_not_outlast_the_license(customer: Customer) -> None:
    customer.license(grace="4h")
    program = customer.program().wait_for("entered")
    expires = int(time.time()) + 25
    customer.license(issue=2, grace="4h", expires=time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(expires)))
    program.loses("expired")
    expect(time.time() >= expires, "the program has run until the license expired")


def test_7_windows_and_restarts_share_a_seat(customer: Customer) -> None:
    customer.license(count=3, lease=None)
    # Neither the same name in another account nor a longer name in this one is the program's session.
    customer.cluster.command("user", "edit", customer.name, "--role", "viewer", "--append")
    customer.occupy("R&D desk")
    customer.job(client="R&D desk 2").leave()

    first, second = (customer.program(client="R&D desk") for _ in range(2))
    second.wait_for("entered")
    first.leave()
    second.kill()
    seats = [session["seat"] for session in customer.sessions()]
    expect_equal(len(seats), 3, "the number of seats")

    customer.program(client="R&D desk", released="2028-03-01").ends_with("newer_release")
    customer.program(client="R&D desk").leave()
    expect_equal([session["seat"] for session in customer.sessions()], seats, "the seats")


def test_8_a_saved_proof_needs_no_request(customer: Customer) -> None:
    customer.license(lease=None)
    customer.set_rules(borrow_seats=1)
    customer.program(client="laptop", saved="missing/proof").tell(f"borrow {HOUR}").ends_with("configuration")
    expect_equal(customer.session()["state"], "held", "the seat whose proof cannot be saved")

    saved = customer.home / "proof"
    saved.write_text("damaged", encoding="utf-8")
    program = customer.program(client="laptop", saved=saved).wait_for("WARNING quartermaster_seat: cannot use the saved proof")
    program.tell(f"borrow {48 * HOUR}").wait_for("borrowed for 48 hours").leave()
    expect_equal(customer.session()["state"], "borrowed", "the seat")

    with mock_server({}) as mock:
        customer.program(client="laptop", saved=saved, addresses=mock.url).wait_for("entered Acme ['gpu']").leave()
        expect_equal(mock.requests, [], "the requests")
    customer.program(client="other", saved=saved).ends_with("no_seat_left")


def test_8_the_command_and_the_library_read_the_files_of_each_other(customer: Customer) -> None:
    customer.license(count=2, lease=None)
    customer.set_rules(borrow_seats=2)
    customer.occupy(customer.name)
    customer.cluster.command("seat", "borrow", customer.name, "--for", "48h", "--out", customer.home / "command.proof")
    customer.program(client=customer.name, saved="command.proof", addresses=[]).leave()

    customer.program(client="laptop", saved="library.proof").tell(f"borrow {HOUR}").leave()
    customer.cluster.command("seat", "verify", customer.home / "library.proof")


def test_8_the_end_of_a_saved_proof_stops_only_an_offline_program(customer: Customer) -> None:
    customer.license()
    customer.set_rules(borrow_seats=1)
    online = customer.program(client="laptop", saved="proof").tell("borrow 25").wait_for("borrowed")
    customer.program(client="laptop", saved="proof", addresses=[]).loses("configuration")
    offline = customer.program(client="laptop", saved="proof", addresses=[])
    online.wait_for("continuing with seat").leave()
    offline.wait_for("the saved proof is not valid, because the seat has ended").ends_with("configuration")
    expect("WARNING quartermaster_seat: cannot use" not in online.output(), "a missing or ended proof causes no warning")
    expect_equal(customer.session()["state"], "held", "the new seat")


def test_a_job_queues_again_after_a_sleep_and_gets_a_full_lease(customer: Customer) -> None:
    customer.license(lease=None)
    customer.set_rules(place_ms=15_000)
    other = customer.occupy()
    job = customer.job(wait=HOUR).wait_for("position 1")
    with suspended(job):
        customer.wait_for_states("held")
    customer.wait_for_states("held", "waiting")

    customer.call("DELETE", other)
    job.wait_for("entered None [] None")
    session = customer.session()
    expect_equal((parse_time(session["ends"]) - parse_time(session["last_beat"])).total_seconds(), 900, "the lease")
    job.leave()


def test_a_job_waits_outside_the_queue_at_a_limit(customer: Customer) -> None:
    customer.license(count=2, lease=None)
    customer.set_rules(per_user=1)
    first = customer.job().wait_for("entered")
    second = customer.job(wait=HOUR).wait_for("waiting: ")
    first.leave()
    second.leave()


def test_a_job_does_not_start_on_an_overcommitted_seat(customer: Customer) -> None:
    def report(used: int) -> None:
        meter = {"name": "sim", "unit": "seats", "daily": False, "limit": 1, "used": used}
        survey = {"holders": {"sim": [{"state": "checked_out", "name": "desk", "seats": used}] if used else []}}
        holders = {"interval_ms": 180_000, "hosts": {}}
        reading = {"kind": "flexnet", "licenses": [], "meters": [meter], "holders": holders, "survey": survey}
        customer.call("POST", f"sources/{customer.name}/readings", reading)

    customer.call("PUT", f"seats/{customer.name}/binding", {"source": customer.name, "feature": "sim", "spare": 0})
    report(used=1)
    job = customer.job(wait=HOUR).wait_for("position 1")
    with suspended(job):
        report(used=0)
        customer.wait_for_states("held")
        report(used=1)
        expect(customer.session().get("overcommitted"), "the seat is overcommitted")

    customer.wait_for_states("waiting")
    expect("entered" not in job.output(), "the job has not started")
    report(used=0)
    job.leave()
