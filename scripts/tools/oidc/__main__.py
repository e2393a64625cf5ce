"""Signs in through real providers: a browser through npm's oidc-provider, and pods through Kubernetes' API server."""

import argparse
import contextlib

from testkit.checks import say
from testkit.node import current_binary
from testkit.tool import run_main, temp_dir

from oidc.site import Site

PARTS = ("people", "rotation", "crowd")


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/soak oidc", description=__doc__)
    parser.add_argument("--only", choices=PARTS, help="runs one part")
    parser.add_argument("--agents", type=int, default=2_000, help="the number of agent processes in `crowd` (2,000)")
    options = parser.parse_args()

    # Imported late, so that --help works without Selenium.
    from oidc import people, pods

    checks = {"people": people.check, "rotation": pods.check_rotation, "crowd": pods.check_crowd}
    for name in [options.only] if options.only else PARTS:
        say(name)
        with temp_dir() as home, contextlib.ExitStack() as stack:
            checks[name](Site(current_binary(), home, stack, options.agents))
    print("oidc: passed")


if __name__ == "__main__":
    run_main(main)
