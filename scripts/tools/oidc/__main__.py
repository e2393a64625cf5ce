"""Signs in through real providers: a browser through npm's oidc-provider, and pods through Kubernetes' API server."""

import argparse
import contextlib
import os
import signal
import sys
import tempfile
from pathlib import Path

from nodes import Problem, ended, local, say

from oidc import people, pods
from oidc.site import Site

PARTS = {"people": people.check, "rotation": pods.check_rotation, "crowd": pods.check_crowd}


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/soak oidc", description=__doc__)
    parser.add_argument("kind", choices=["oidc"], help=argparse.SUPPRESS)
    parser.add_argument("--only", choices=PARTS, help="runs one part")
    parser.add_argument("--agents", type=int, default=2_000, help="the number of agent processes in `crowd` (2,000)")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, ended)
    binary = Path(os.environ["QUARTERMASTER_BIN"]).resolve()
    for name in [options.only] if options.only else PARTS:
        say(name)
        with tempfile.TemporaryDirectory(prefix="quartermaster-oidc-") as folder, contextlib.ExitStack() as stack:
            try:
                PARTS[name](Site(binary, Path(folder), stack, options.agents))
            except (Problem, local.Problem) as problem:
                logs = sorted(Path(folder).glob("*.log"), key=lambda log: log.stat().st_mtime)[-10:]
                tails = [f"{log.name}: {line}" for log in logs for line in log.read_text(encoding="utf-8").splitlines()[-4:]]
                sys.exit("\n".join([*tails, f"error: {problem}"]))
    print("oidc: passed")


if __name__ == "__main__":
    main()
