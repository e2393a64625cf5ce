"""Runs the manual's recipe for one long call with every start method."""

import contextlib
import os
import re
import signal
from pathlib import Path

from testkit import ROOT
from testkit.checks import expect, expect_equal, wait_until

from library.customer import Customer, Program

START_METHODS = ("fork", "forkserver", "spawn")
# The module that the recipe imports. Its long call holds the interpreter lock, and signals do not interrupt it.
SIMULATOR = """
import ctypes, multiprocessing, os

multiprocessing.set_start_method(os.environ["START_METHOD"], force=True)

def simulate(model):
    if model == "long":
        libc = ctypes.PyDLL(None)
        mutex = ctypes.create_string_buffer(128)
        libc.pthread_mutex_lock(mutex)
        print(f"child {os.getpid()} computes")
        libc.pthread_mutex_lock(mutex)
    return f"solved {model}"
"""


def start_recipe(customer: Customer, method: str, model: str) -> Program:
    page = (ROOT / "docs/reference/proofs.md").read_text(encoding="utf-8")
    [recipe] = [block for block in re.findall(r"```python\n(.*?)```", page, re.DOTALL) if "ProcessPoolExecutor" in block]
    (customer.home / "recipe.py").write_text(recipe.replace('"sim"', f'"{customer.name}"'), encoding="utf-8")
    (customer.home / "simulator.py").write_text(SIMULATOR, encoding="utf-8")

    log = customer.home / f"{method}.log"
    log.unlink(missing_ok=True)
    return customer.spawn("plain", log, "recipe.py", model, env={"START_METHOD": method, "PYTHONUNBUFFERED": "1"})


def is_running(pid: int) -> bool:
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        return ") Z " not in Path(f"/proc/{pid}/stat").read_text(encoding="utf-8")
    return False


def check_sigterm(customer: Customer, method: str, signals_child: bool) -> None:
    program = start_recipe(customer, method, "long").wait_for("computes")
    [child] = map(int, re.findall(r"child (\d+)", program.output()))
    try:
        customer.session()
        program.process.send_signal(signal.SIGTERM)
        if signals_child:
            with contextlib.suppress(ProcessLookupError):
                os.kill(child, signal.SIGTERM)

        expect_equal(wait_until("the recipe has exited", program.process.poll), 143, f"the exit code with {method}")
        expect_equal(customer.sessions(), [], f"the seats after SIGTERM with {method}")
        wait_until("the child has ended", lambda: not is_running(child))
    finally:
        if is_running(child):
            os.kill(child, signal.SIGKILL)


def test_a_long_call_needs_one_seat_with_every_start_method(customer: Customer) -> None:
    customer.license(lease=None)
    for method in START_METHODS:
        program = start_recipe(customer, method, "wing").wait_for("solved wing")
        customer.wait_for_states()
        expect(program.process.wait() == 0, f"the recipe succeeds with {method}:\n{program.output()}")


def test_sigterm_ends_a_long_call_and_returns_its_seat(customer: Customer) -> None:
    customer.license(lease=None)
    for method in START_METHODS:
        # `kill` signals only the parent, and a scheduler signals every process of the job.
        for signals_child in (False, True):
            check_sigterm(customer, method, signals_child)
