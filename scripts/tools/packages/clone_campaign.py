"""`docker compose up` in a fresh clone, with Docker alone: the Dockerfile compiles the program.

Needs root and Debian's mirror, but no image registry. QM_PROFILE selects the build, as it does for Compose.
"""

import argparse
import json
import os
import re
import time
from pathlib import Path

from testkit import ROOT
from testkit.checks import Pending, expect, say, wait_until
from testkit.legacy import local
from testkit.process import system
from testkit.tool import run_main

from packages import engine, stack
from packages.stack import STEP_SECONDS, compose
from packages.stack_campaign import published


def rebuild(clone: Path) -> None:
    """After a change to the sources, the slow layers come from the cache."""
    with (clone / "src/main.rs").open("a", encoding="utf-8") as source:
        source.write("// changed\n")
    began = time.monotonic()
    output = system("sh", "-c", f"docker build --build-arg QM_PROFILE={os.environ.get('QM_PROFILE', 'quick')} '{clone}' 2>&1")
    expect("compiling RocksDB" not in output and "Compiling tokio " not in output, "the second build uses the cache")
    say(f"after a change, `docker build .` took {time.monotonic() - began:.0f} s")


def wait_for_log(container: str, words: str) -> None:
    def is_logged() -> bool | Pending:
        log = system("sh", "-c", f"docker logs {container} 2>&1")
        return words in log or Pending(log)

    wait_until(f"the log contains {words!r}", is_logged, STEP_SECONDS)


def single_node() -> None:
    """The manual's one line, also under a user that the image does not know."""
    serve = ["serve", "--dev", *local.thread_flags("dev")]
    for user in ([], ["--user", "1000:0"]):
        name = system("docker", "run", "--detach", *user, "--publish", "127.0.0.1:8089:8089", "quartermaster:local", *serve)
        wait_for_log(name.strip(), "password")
        system("docker", "rm", "--force", "--volumes", name.strip())
    say("`docker run … serve --dev` gives a single node")


def campaign(folder: Path) -> None:
    engine.toolchain_stand_in(folder)
    clone = folder / "clone"
    # Git converts line endings by default on Windows.
    system("sh", "-c", 'umask 077; git clone --quiet --config core.autocrlf=true "$0" "$1"', ROOT, clone)
    # Compose 1 shuffles the services when it merges files, and would pull the image for n2 before it has built it for n1.
    order = {"services": {node: {"depends_on": ["n1"]} for node in ("n2", "n3")}}
    (folder / "order.yml").write_text(json.dumps(order), encoding="utf-8")
    os.environ["COMPOSE_FILE"] = f"{clone}/docker-compose.yml:{folder}/override.yml:{folder}/order.yml"
    began = time.monotonic()
    compose("up", "--build", "--detach", show=True)
    say(f"`docker compose up` took {time.monotonic() - began:.0f} s")
    stack.wait_until_serving()
    wait_until("the log shows the password", lambda: "sign in as" in compose("logs", "demo"), STEP_SECONDS)
    [password] = re.findall(r"with the password (\w+)", compose("logs", "--no-color", "demo"))[:1]
    expect(published().request("login", {"username": "admin", "password": password})["token"], "the log's password signs in")
    compose("down", "--volumes")
    for kind in (["container", "ls", "--all"], ["volume", "ls"]):
        expect(not system("docker", *kind, "--quiet"), f"`down -v` leaves no {kind[0]}")
    say("the stack serves, its log says how to sign in, and `down -v` leaves nothing")
    single_node()
    rebuild(clone)


def main() -> None:
    argparse.ArgumentParser(prog="scripts/soak clone", description=__doc__).parse_args()
    folder = engine.isolate(engine.fetch_toolchain)
    with engine.running(folder):
        campaign(folder)


if __name__ == "__main__":
    run_main(main)
