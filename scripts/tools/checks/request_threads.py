"""Checks that the request threads which the test kit chooses reach the nodes, although it clears the environment."""

import argparse
import os
import re
from pathlib import Path

from testkit.checks import expect, expect_equal, say, wait_until
from testkit.cluster import start_cluster
from testkit.legacy import local
from testkit.node import Node, current_binary
from testkit.tool import clean_own_environment, run_main, temp_dir


def force(value: str) -> None:
    """Sets the variable as the caller of a soak test would, which then cleans its environment."""
    os.environ[local.THREADS_VARIABLE] = value
    clean_own_environment()


def logged_threads(log: Path) -> int:
    return int(
        wait_until("the node listens", lambda: re.findall(r"request_threads\W+(\d+)", log.read_text(encoding="utf-8")))[-1]
    )


def after_restart(node: Node, *flags: object) -> int:
    node.kill()
    node.log.unlink()
    node.flags = flags
    node.spawn()
    return logged_threads(node.log)


def check_cluster(home: Path) -> None:
    force("")
    with start_cluster(home, 2) as cluster:
        first, second = cluster.members
        expect_equal([logged_threads(first.log), logged_threads(second.log)], [3, 0], "the threads of a test cluster")

        force("0")
        expect_equal(after_restart(first), 0, "the first node's forced threads")
        force("3")
        expect_equal(after_restart(second), 3, "the second node's forced threads")

        config = home / "serve.toml"
        config.write_text("connections = 100\n", encoding="utf-8")
        expect_equal(after_restart(second, "--config", config), 3, "the threads beside a file that names none")
        config.write_text("request_threads = 1\n", encoding="utf-8")
        expect_equal(after_restart(second, f"--config={config}"), 1, "the threads that a file names")
        expect_equal(after_restart(second, "--request-threads", 2), 2, "the threads that a test names")


def check_benchmark(home: Path) -> None:
    force("")
    with start_cluster(home, 1, is_benchmark=True) as cluster:
        [node] = cluster.members
        expect("--request-threads" not in node.command_line(), "a benchmark keeps the product's default")

        # No machine has this default.
        force("1")
        expect_equal(after_restart(node), 1, "a benchmark's forced threads")


def check_builder(home: Path) -> None:
    """Checks the clusters of scripts/py, which the demo, scripts/bench and some soak tests use."""

    def planned(forced: str, is_test: bool) -> list[list[str]]:
        force(forced)
        builder = local.Builder(home, 2, True, str(current_binary()), is_test=is_test)
        builder.plan()
        return [re.findall(r"--request-threads (\d+)", " ".join(node["start"])) for node in builder.nodes]

    expect_equal(planned("", is_test=True), [["3"], ["0"]], "the threads of a soak test")
    expect_equal(planned("0", is_test=True), [["0"], ["0"]], "the forced threads of a soak test")
    expect_equal(planned("", is_test=False), [[], []], "the threads of the demo")
    expect_equal(planned("3", is_test=False), [["3"], ["3"]], "the forced threads of the demo")


def main() -> None:
    argparse.ArgumentParser(description=__doc__).parse_args()
    for check in (check_cluster, check_benchmark, check_builder):
        with temp_dir() as home:
            check(home)

    say("the request threads reach the nodes")


if __name__ == "__main__":
    run_main(main)
