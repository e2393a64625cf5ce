"""The process that keeps a program's seats during a long call, and returns them after a crash."""

import contextlib
import os
import re
import signal
import time
from functools import partial
from pathlib import Path

from testkit.checks import expect, expect_equal, wait_until

from library.customer import LEASE_SECONDS, Customer, Program


def guards_of(program: Program) -> list[Path]:
    """Returns the directories in /proc of the guards of a program."""
    guards = []
    for file in Path("/proc").glob("[0-9]*/cmdline"):
        with contextlib.suppress(OSError):
            if file.read_bytes().endswith(f"\0quartermaster_seat\0{program.process.pid}\0".encode()):
                guards.append(file.parent)
    return guards


def has_no_guard(program: Program) -> bool:
    return not guards_of(program)


def test_one_call_of_two_leases_keeps_its_seat(customer: Customer) -> None:
    customer.license(count=2)
    programs = [customer.program(checks=True).wait_for("entered"), customer.job(checks=True).wait_for("entered")]
    seats = [session["seat"] for session in customer.sessions()]
    for program in programs:
        program.tell(f"compute 1 1 {2 * LEASE_SECONDS}")

    time.sleep(2 * LEASE_SECONDS)
    for program in programs:
        program.wait_for("computed")
    expect_equal([session["seat"] for session in customer.sessions()], seats, "the seats")
    for program in programs:
        program.leave()


def test_a_program_that_dies_frees_its_seats(customer: Customer) -> None:
    customer.license(count=2, lease=None)
    for number in (signal.SIGKILL, signal.SIGTERM):
        job = customer.job().wait_for("entered").tell(f"hold {customer.name}").wait_for("holding")
        [guard] = guards_of(job)
        expect(f"PPid:\t{job.process.pid}\n" not in (guard / "status").read_text(), "the guard is not the program's child")
        groups, sessions = ({get(pid) for pid in (int(guard.name), job.process.pid)} for get in (os.getpgid, os.getsid))
        expect_equal((len(groups), len(sessions)), (2, 1), "the process groups and the sessions of the program and its guard")
        files = {str(link.readlink()) for link in (guard / "fd").iterdir() if int(link.name) <= 2}
        expect(str(job.log) not in files, f"the guard has none of the program's files: {files}")

        # A scheduler signals every process of the job.
        os.kill(int(guard.name), signal.SIGTERM)
        job.process.send_signal(number)
        customer.wait_for_states()
        wait_until("the guard has exited", partial(has_no_guard, job))


def test_a_program_that_crashes_at_once_frees_its_seat(customer: Customer) -> None:
    customer.license(lease=None)
    job = customer.job(crashes=True).wait_for("entered")
    expect_equal(job.process.wait(), -signal.SIGKILL, "the exit status")
    customer.wait_for_states()


def test_a_worker_that_survives_an_early_crash_keeps_the_seat(customer: Customer) -> None:
    customer.license(lease=None)
    job = customer.job(has_worker=True, crashes=True).wait_for("entered")
    [worker] = map(int, re.findall(r"spawned (\d+)", job.output()))
    try:
        time.sleep(5)
        customer.session()
    finally:
        os.kill(worker, signal.SIGKILL)
    customer.wait_for_states()


def test_a_solver_that_survives_its_program_keeps_the_seat(customer: Customer) -> None:
    customer.license(lease=None)
    job = customer.job().wait_for("entered").tell("spawn").wait_for("spawned")
    [solver] = map(int, re.findall(r"spawned (\d+)", job.output()))
    try:
        # The guard looks once a second.
        time.sleep(5)
        job.process.kill()
        time.sleep(5)
        customer.session()
    finally:
        os.kill(solver, signal.SIGKILL)
    customer.wait_for_states()


def test_a_program_that_adopts_orphans_has_no_guard(customer: Customer) -> None:
    customer.license(lease=None)
    job = customer.job(adopts=True).wait_for("entered")
    expect_equal(guards_of(job), [], "the guards")
    job.leave()
