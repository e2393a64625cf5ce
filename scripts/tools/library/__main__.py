"""Installs the Python library for each interpreter, and tests it against three nodes with TLS."""

import argparse
import contextlib
import sys
import traceback
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from testkit.checks import expect
from testkit.cluster import start_cluster
from testkit.node import SLOW_ELECTIONS
from testkit.process import run
from testkit.tool import run_main, temp_dir

from library import guard, install, long_call, outages, releases, rules, steps, transport
from library.customer import PUBLIC_KEY, Customer, Python

# The tests mostly wait for leases.
MAX_PARALLEL_TESTS = 16
MODULES = (steps, outages, guard, long_call, releases, transport, rules)
TESTS = [test for module in MODULES for name, test in vars(module).items() if name.startswith("test_")]


def passes(name: str, test: Callable[[], None]) -> bool:
    try:
        test()
    except Exception:
        print(f"FAILED {name}\n{traceback.format_exc(chain=False)}")
        return False
    print(f"ok     {name}")
    return True


def prepare(work: Path, program: Path) -> Python:
    folder = work / run(program, "--version").stdout.split()[1]
    folder.mkdir()
    install.install_wheel(program, folder)
    return Python(program, folder)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("pythons", type=Path, nargs="*", default=[Path(sys.executable)], help="the interpreters")
    parser.add_argument("--only", action="append", help="run only the tests whose names contain this text; can be repeated")
    options = parser.parse_args()

    def is_selected(name: str) -> bool:
        return not options.only or any(part in name for part in options.only)

    with contextlib.ExitStack() as stack:
        work = stack.enter_context(temp_dir())
        with ThreadPoolExecutor() as pool:
            installations = pool.map(partial(prepare, work), options.pythons)
            cluster = stack.enter_context(start_cluster(work, flags=SLOW_ELECTIONS, tls=True))
            pythons = list(installations)
        cluster.command("key", "trust", PUBLIC_KEY, "--label", "vendor")
        site = cluster.command("cluster", "site").strip()

        def run_test(test: Callable[[Customer], None], python: Python) -> None:
            with Customer(cluster, site, python) as customer:
                test(customer)

        tests: dict[str, Callable[[], None]] = {"examples": install.check_examples}
        tests["sources"] = partial(install.check_sources, *pythons[0])
        tests |= {
            f"{test.__name__} ({python.folder.name})": partial(run_test, test, python) for test in TESTS for python in pythons
        }
        with ThreadPoolExecutor(MAX_PARALLEL_TESTS) as pool:
            results = list(pool.map(lambda name: passes(name, tests[name]), filter(is_selected, tests)))

        # An outage extends all leases, so this cannot run beside the other tests.
        if is_selected("failing_nodes"):
            customers = [stack.enter_context(Customer(cluster, site, python)) for python in pythons]
            results.append(passes("failing_nodes", partial(transport.check_failing_nodes, customers)))

        print(f"test result: {results.count(True)} passed; {results.count(False)} failed")
        expect(results and all(results), "all tests of the Python library pass")


if __name__ == "__main__":
    run_main(main)
