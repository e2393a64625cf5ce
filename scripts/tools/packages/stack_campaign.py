"""Runs docker-compose.yml on an engine of its own, and breaks it under load: nothing is lost or doubled.

Needs root and Debian's mirror, but no image registry. QM_COMPOSE names the Compose to use.
"""

import argparse
import os
import time

from testkit.checks import Pending, Problem, expect, say, wait_until
from testkit.clock import NOON_ZONE
from testkit.compat import parse_time
from testkit.process import system
from testkit.tool import run_main
from testkit.web import request

from packages import boards, engine, stack
from packages.load import CREATE_POOL, Api, Load
from packages.stack import NODES, STEP_SECONDS, compose, containers


def published() -> Api:
    """The nodes, through their published ports."""
    found = containers()
    ca, password = (stack.setup_file(found["n1"], name) for name in ("operator/ca.pem", "admin.password"))
    return Api({name: stack.url(found[name]) for name in NODES}, ca, password)


def prometheus() -> str:
    return stack.url(containers()["prometheus"])


def is_counted(load: Load, when: str) -> None:
    stack.wait_until_serving()
    load.is_counted(when)


def panel_shows(title: str, value: float) -> None:
    [query] = next(panel for panel in boards.panels() if panel.title == title).query.values()
    wait_until(
        f"{title} = {value}",
        lambda: (shown := boards.query_values(prometheus(), query)) == [value] or Pending(shown),
        STEP_SECONDS,
        interval=2,
        ignore=(Problem,),
    )


def killed(load: Load, name: str) -> None:
    compose("kill", name)
    load.goes_on()
    compose("start", name)


def stopped(load: Load, name: str) -> None:
    container = containers()[name]["Id"]
    began = time.time()
    system("docker", "stop", container)
    ended = containers()[name]["State"]
    expect(ended["ExitCode"] == 0, f"SIGTERM ends a node cleanly: {ended}")
    say(f"`docker stop` ended {name} in {parse_time(ended['FinishedAt']).timestamp() - began:.2f} s")
    load.goes_on()
    compose("start", name)


def cut_off(load: Load, name: str) -> None:
    """From its peers only: clients and Prometheus still reach it."""
    inside = ["nsenter", "--net", "--target", containers()[name]["State"]["Pid"], "iptables"]
    rule = ["INPUT", "-p", "tcp", "-m", "multiport", "--ports", "8090", "-j", "DROP"]
    system(*inside, "-A", *rule)
    load.goes_on()
    panel_shows("Node failures tolerated", 0)
    panel_shows("Accepting writes", 1)
    wait_until(f"{name} is unhealthy", lambda: stack.state(containers()[name]) == "unhealthy", STEP_SECONDS)
    system(*inside, "-D", *rule)


def recreated(load: Load, name: str) -> None:
    compose("up", "--detach", "--force-recreate", name)


def left_alone(load: Load, name: str) -> None:
    """The others come back with each other's addresses."""
    found = containers()
    [network] = found[name]["NetworkSettings"]["Networks"]
    others = sorted(set(NODES) - {name}, key=lambda other: found[other]["NetworkSettings"]["Networks"][network]["IPAddress"])
    compose("kill", *others)
    panel_shows("Accepting writes", 0)
    for other in reversed(others):
        compose("start", other)


def lose_disk(name: str, other: str) -> None:
    """As the manual says."""
    [volume] = [mount["Name"] for mount in containers()[name]["Mounts"] if mount["Destination"] == "/data"]
    compose("rm", "--stop", "--force", name)
    system("docker", "volume", "rm", volume)
    compose("up", "--detach", name)
    wait_until("the node refuses to start", lambda: "was set up before" in compose("logs", name), STEP_SECONDS)
    compose("exec", "-T", other, "quartermaster", "cluster", "remove", name, "--yes")
    compose("restart", name)


def delete_all() -> None:
    system("scripts/stack", "down", "-v")
    for kind in (["container", "ls", "--all"], ["volume", "ls"], ["network", "ls", "--filter", "type=custom"]):
        expect(not system("docker", *kind, "--quiet"), f"`down -v` leaves no {kind[0]}")


FAULTS = {fault.__name__.replace("_", "-"): fault for fault in (killed, stopped, cut_off, recreated, left_alone)}


def campaign(faults: list[str]) -> None:
    os.environ["QM_ZONE"] = NOON_ZONE
    say(f"Compose {compose('version', '--short').strip()}")
    system("scripts/stack", "up", show=True)
    cluster = published()
    stack.wait_for_panels(prometheus())
    expect(boards.query_values(prometheus(), "up") == [1] * len(NODES), "every target is up")
    expect(request(prometheus(), "GET", "/api/v1/rules").json()["data"]["groups"], "Prometheus has the rules")
    for command in ("pool edit web --quota 249GB", CREATE_POOL):
        compose("exec", "-T", "n1", "quartermaster", *command.split())
    load = Load(cluster)
    load.start()
    for fault in faults:
        FAULTS[fault](load, cluster.leader())
        is_counted(load, f"leader {fault.replace('-', ' ')}")
    lose_disk("n1", "n2")
    is_counted(load, "first node refused with an empty disk, and replaced")

    def kept() -> object:
        licenses = [one["id"] for one in cluster.request("licenses")["items"]]
        return cluster.request("cluster")["cluster_id"], licenses, boards.query_values(prometheus(), f"count(up @ {moment})")

    moment = int(time.time()) - 30
    before = kept()
    system("scripts/stack", "down")
    system("scripts/stack", "up", "--no-build")
    is_counted(load, "down and up")
    expect(kept() == before, "`down` and `up` keep the cluster, its licenses and Prometheus' history")
    load.ended.set()
    load.join()
    compose("exec", "-T", "n1", "quartermaster", "journal", "verify")
    stack.wait_for_panels(prometheus(), minutes=1)
    delete_all()
    say("the journals agree, the panels have data, and `down -v` leaves nothing")


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/soak stack", description=__doc__)
    parser.add_argument("--fault", action="append", choices=FAULTS, help="inject only this fault; may be repeated")
    options = parser.parse_args()

    with engine.running(engine.isolate()):
        try:
            campaign(options.fault or list(FAULTS))
        except Problem:
            compose("logs", "--no-color", "--tail", "15", show=True)
            raise


if __name__ == "__main__":
    run_main(main)
