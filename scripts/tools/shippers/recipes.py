"""Runs the recipes in examples/budgets at their default intervals.

Each pool's usage must equal the size of its store from the first line on, through idle periods and orderly restarts.
One team is then closed and opened again. Fluent Bit takes part if it is installed or named by QM_FLUENT_BIT.
"""

import argparse
import contextlib
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import yaml
from packages.debian import unpack_packages
from testkit.checks import Pending, Problem, expect, expect_equal, say, skip, wait_until
from testkit.cluster import LARGE_LICENSE, Cluster, start_cluster
from testkit.node import current_binary
from testkit.process import run
from testkit.tool import run_main, temp_dir
from testkit.web import NoResponse, Request, Response, mock_server, request

from shippers.pipeline import GATE_SECONDS, PACKAGES, RECIPES, FluentBit, Pipeline, SyslogNg

TEAMS = ("web", "shop")
# syslog-ng closes a file and hides its counter after a minute without messages.
IDLE_SECONDS = 85
# The most that Fluent Bit's encoding may add to a line.
MAX_RECORD_OVERHEAD = 40


class Sidecar(Pipeline):
    """Starts the agent with the manifest's arguments, and rsyslog once the manifest's startup probe has passed."""

    pod = yaml.safe_load((RECIPES / "kubernetes.yaml").read_text(encoding="utf-8"))["spec"]["template"]["spec"]
    [container] = pod["initContainers"]

    def agent_command(self) -> list[object]:
        [variable] = self.container["env"]
        arguments = [word.replace(f"$({variable['name']})", self.name) for word in self.container["args"]]
        return [current_binary(), *map(self.localize, arguments)]

    def wait_for_agent(self) -> None:
        url, path = f"http://127.0.0.1:{self.probe_port}", self.container["startupProbe"]["httpGet"]["path"]
        wait_until("the startup probe passes", lambda: request(url, "GET", path).status == 200, ignore=(NoResponse,))


class SyslogNgStatistics(SyslogNg):
    """Counts syslog-ng's own statistics instead of mtail's. They omit idle files, and have no start time."""

    uses_mtail = False

    def serve_statistics(self, stack: contextlib.ExitStack) -> None:
        settings = self.home / "agent.toml"
        url = stack.enter_context(mock_server(self.statistics)).url
        text = settings.read_text(encoding="utf-8").replace(f"http://127.0.0.1:{self.metrics_port}", url)
        text = text.replace("log_bytes_total", "syslogng_output_event_bytes_total")
        text = text.replace('"team"', '"filename"\nmatch.filename = ["web", "shop", "first"]')
        settings.write_text(text, encoding="utf-8")

    def statistics(self, _: Request) -> Response:
        result = run(*self.program("syslog-ng-ctl"), "stats", "prometheus", f"--control={self.home}/control", check=False)
        text = result.stdout.replace(f"{self.home}/logs/store/", "").replace('.log"', '"')
        return Response(200 if result.returncode == 0 else 503, "text/plain", text)

    def start_all(self) -> None:
        super().start_all()
        # Without a start time, an empty response is no baseline. Another team's line makes web and shop count from zero.
        self.send("first", 1)
        wait_until("the agent has a baseline", lambda: self.status()["counters"][0]["series"])


KINDS = {
    "rsyslog": Pipeline,
    "syslog-ng": SyslogNg,
    "syslog-ng-statistics": SyslogNgStatistics,
    "sidecar": Sidecar,
    "fluent-bit": FluentBit,
}


def get(cluster: Cluster[Any], path: str) -> Any:
    return cluster.members[0].request("GET", path).json()


def send(pipeline: Pipeline, lines: int) -> None:
    for team in TEAMS:
        pipeline.send(team, lines)
    wait_until("all lines are stored", lambda: all(len(pipeline.numbers(team, "store")) == pipeline.sent[team] for team in TEAMS))


def check_usage(cluster: Cluster[Any], pipeline: Pipeline, when: str) -> None:
    overhead = MAX_RECORD_OVERHEAD if isinstance(pipeline, FluentBit) else 0

    def is_counted() -> bool | Pending:
        for team in TEAMS:
            used, stored = get(cluster, f"pools/{team}-{pipeline.name}")["used_bytes"], pipeline.size("store", team)
            if not stored <= used <= stored + overhead * pipeline.sent[team]:
                return Pending(f"{team} has used {used} bytes, and stored {stored}")
        return True

    wait_until(f"{pipeline.name} is counted {when}", is_counted, GATE_SECONDS, interval=1)
    say(f"{pipeline.name}: the usage matches the store {when} ({pipeline.size('store', 'web')} bytes of web)")


def check_counting(cluster: Cluster[Any], pipeline: Pipeline, pauses: int) -> None:
    send(pipeline, 400)
    for _ in range(pauses):
        time.sleep(IDLE_SECONDS)
        if isinstance(pipeline, SyslogNgStatistics):
            wait_until("the idle counters are hidden", lambda: pipeline.status()["counters"][0]["series"] == 0, interval=2)
        send(pipeline, 1)
    check_usage(cluster, pipeline, f"after {pauses} idle periods")

    for program in ("shipper", "agent"):
        # Only mtail keeps the bytes that the shipper sent just before it stopped.
        send(pipeline, 50 if pipeline.uses_mtail else 0)
        expect_equal(pipeline.daemons[program].stop(), 0, f"the exit code of the {program}")
        pipeline.start(program)
        send(pipeline, 100)
    check_usage(cluster, pipeline, "after restarts")


def check_gate(cluster: Cluster[Any], pipeline: Pipeline) -> None:
    pool = f"web-{pipeline.name}"
    cluster.command("pool", "edit", pool, "--quota", f"{pipeline.size('store', 'web')}B")
    wait_until("the pool is closed", lambda: get(cluster, f"pools/{pool}")["gate"].get("state") == "closed", interval=1)
    wait_until("web is diverted", lambda: pipeline.route("web") == "archive", interval=1)
    expect_equal(pipeline.route("shop"), "store", "the route of shop")

    cluster.command("pool", "open", pool)
    wait_until("web is stored again", lambda: pipeline.route("web") == "store", interval=1)
    check_usage(cluster, pipeline, "after closing and opening")


def check_recipe(work: Path, cluster: Cluster[Any], name: str, pauses: int) -> None:
    for team in TEAMS:
        cluster.command("pool", "create", f"{team}-{name}", "--quota", "5MB", "--slave", f"{team}@{name}")

    with contextlib.ExitStack() as stack:
        pipeline = stack.enter_context(contextlib.closing(KINDS[name](work, cluster, name)))
        if isinstance(pipeline, SyslogNgStatistics):
            pipeline.serve_statistics(stack)
        try:
            pipeline.start_all()
            check_counting(cluster, pipeline, pauses)
            check_gate(cluster, pipeline)
        except Problem:
            for program, daemon in pipeline.daemons.items():
                say(f"{name}, {program}:\n{daemon.log_tail(15)}")
            raise

        pipeline.daemons["agent"].stop()
        has_left = all(agent["host"] != name for agent in get(cluster, "agents")["items"])
        expect(has_left == isinstance(pipeline, Sidecar), "only the sidecar leaves the list of agents when it stops")


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/soak recipes", description=__doc__)
    parser.add_argument("--recipe", action="append", choices=KINDS, help="run only this recipe (repeatable)")
    parser.add_argument("--pauses", type=int, default=2, help="number of idle periods (default: %(default)s)")
    options = parser.parse_args()

    names = options.recipe or list(KINDS)
    if "fluent-bit" in names and not FluentBit.program:
        expect(not options.recipe, "Fluent Bit is installed, or named by QM_FLUENT_BIT")
        skip("fluent-bit", "Fluent Bit is neither installed nor named by QM_FLUENT_BIT")
        names.remove("fluent-bit")

    with temp_dir() as work, start_cluster(work, 1) as cluster, ThreadPoolExecutor(len(names)) as threads:
        unpack_packages(work / "debian", *PACKAGES)
        cluster.install_licenses(LARGE_LICENSE)
        cluster.command("user", "create", "shippers", "--role", "reporter", "--no-password")
        cluster.command("token", "create", "--of", "shippers", "--out", work / "shippers.token")
        list(threads.map(lambda name: check_recipe(work, cluster, name, options.pauses), names))


if __name__ == "__main__":
    run_main(main)
