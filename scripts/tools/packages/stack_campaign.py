"""Runs docker-compose.yml on an engine of its own, and breaks it under load: nothing is lost or doubled.

Needs root and Debian's mirror, but no image registry. QM_COMPOSE names the Compose to use.
"""

import argparse
import os
import time
from collections.abc import Callable

from compat import parse_time
from nodes import Problem, say

from packages import boards, engine, stack
from packages.load import CREATE_POOL, Api, Load, early_zone, expect
from packages.stack import NODES, compose, containers, run, wait_for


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
    wait_for(f"{title} = {value}", lambda: [] if (shown := boards.ask(prometheus(), query)) == [value] else [str(shown)])


def killed(load: Load, name: str) -> None:
    compose("kill", name)
    load.goes_on()
    compose("start", name)


def stopped(load: Load, name: str) -> None:
    container = containers()[name]["Id"]
    began = time.time()
    run("docker", "stop", container)
    ended = containers()[name]["State"]
    expect(ended["ExitCode"] == 0, f"SIGTERM ends a node cleanly: {ended}")
    say(f"`docker stop` ended {name} in {parse_time(ended['FinishedAt']).timestamp() - began:.2f} s")
    load.goes_on()
    compose("start", name)


def cut_off(load: Load, name: str) -> None:
    """From its peers only: clients and Prometheus still reach it."""
    inside = ["nsenter", "--net", "--target", containers()[name]["State"]["Pid"], "iptables"]
    rule = ["INPUT", "-p", "tcp", "-m", "multiport", "--ports", "8090", "-j", "DROP"]
    run(*inside, "-A", *rule)
    load.goes_on()
    panel_shows("Node failures tolerated", 0)
    panel_shows("Accepting writes", 1)
    wait_for(f"{name} to be unhealthy", lambda: [] if stack.state(containers()[name]) == "unhealthy" else ["it is not"])
    run(*inside, "-D", *rule)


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
    run("docker", "volume", "rm", volume)
    compose("up", "--detach", name)
    wait_for("the refusal", lambda: [] if b"was set up before" in compose("logs", name) else ["the log has none"])
    compose("exec", "-T", other, "quartermaster", "cluster", "remove", name, "--yes")
    compose("restart", name)


def delete_all() -> None:
    run("scripts/stack", "down", "-v")
    for kind in (["container", "ls", "--all"], ["volume", "ls"], ["network", "ls", "--filter", "type=custom"]):
        expect(not run("docker", *kind, "--quiet"), f"`down -v` leaves no {kind[0]}")


def campaign() -> None:
    os.environ["QM_ZONE"] = early_zone()
    say(f"Compose {compose('version', '--short').decode().strip()}")
    run("scripts/stack", "up", shown=True)
    cluster = published()
    wait_for("data on every panel", lambda: boards.empty_panels(prometheus()))
    expect(boards.ask(prometheus(), "up") == [1] * len(NODES), "every target is up")
    expect(boards.get(f"{prometheus()}/api/v1/rules")["data"]["groups"], "Prometheus has the rules")
    for command in ("pool edit web --quota 249GB", CREATE_POOL):
        compose("exec", "-T", "n1", "quartermaster", *command.split())
    load = Load(cluster)
    load.start()
    faults: list[Callable[[Load, str], None]] = [killed, stopped, cut_off, recreated, left_alone]
    for fault in faults:
        fault(load, cluster.leader())
        is_counted(load, f"leader {fault.__name__.replace('_', ' ')}")
    lose_disk("n1", "n2")
    is_counted(load, "first node refused with an empty disk, and replaced")

    def kept() -> object:
        licenses = [one["id"] for one in cluster.ask("licenses")["items"]]
        return cluster.ask("cluster")["cluster_id"], licenses, boards.ask(prometheus(), f"count(up @ {moment})")

    moment = int(time.time()) - 30
    before = kept()
    run("scripts/stack", "down")
    run("scripts/stack", "up", "--no-build")
    is_counted(load, "down and up")
    expect(kept() == before, "`down` and `up` keep the cluster, its licenses and Prometheus' history")
    load.ended.set()
    load.join()
    compose("exec", "-T", "n1", "quartermaster", "journal", "verify")
    wait_for("data on every panel", lambda: boards.empty_panels(prometheus(), minutes=1))
    delete_all()
    say("the journals agree, the panels have data, and `down -v` leaves nothing")


def main() -> None:
    argparse.ArgumentParser(prog="scripts/soak stack", description=__doc__).parse_args()
    with engine.running(engine.isolate()):
        try:
            campaign()
        except Problem:
            compose("logs", "--no-color", "--tail", "15", shown=True)
            raise


if __name__ == "__main__":
    try:
        main()
    except Problem as problem:
        raise SystemExit(f"error: {problem}") from None
    except KeyboardInterrupt:
        raise SystemExit(130) from None
