"""Runs docker-compose.yml on an engine of its own, and breaks it under load: nothing is lost or doubled.

Needs root and Debian's mirror, but no image registry. QM_COMPOSE names the Compose to use.
"""

import argparse
import base64
import http.client
import json
import os
import random
import ssl
import threading
import time
import urllib.request
from collections.abc import Callable
from datetime import datetime
from typing import Any

from packages import boards, engine, stack
from packages.stack import NODES, Problem, compose, containers, run, say, wait_for

SLAVE = "00000000-0000-4000-8000-00000000CAFE"
MOST_REPORTS = 100_000


def expect(holds: object, what: str) -> None:
    if not holds:
        raise Problem(f"not true: {what}")


class Cluster:
    """The nodes, through their published ports."""

    def __init__(self) -> None:
        found = containers()
        self.urls = {name: stack.url(found[name]) for name in NODES}
        self.prometheus = stack.url(found["prometheus"])
        tls = ssl.create_default_context(cadata=stack.setup_file(found["n1"], "operator/ca.pem"))
        self.opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=tls))
        login = base64.b64encode(f"admin:{stack.setup_file(found['n1'], 'admin.password').strip()}".encode()).decode()
        self.headers = {"Authorization": f"Basic {login}", "Content-Type": "application/json"}

    def ask(self, path: str, body: object = None, nodes: tuple[str, ...] = NODES) -> Any:
        """Sends the same request until one of the nodes answers it."""
        data, end = None if body is None else json.dumps(body).encode(), time.monotonic() + stack.PATIENCE
        while True:
            request = urllib.request.Request(f"{self.urls[random.choice(nodes)]}/api/v1/{path}", data, self.headers)
            try:
                with self.opener.open(request, timeout=2) as answer:
                    return json.load(answer)
            except (OSError, http.client.HTTPException) as error:
                expect(time.monotonic() < end, f"{path} is answered: {error}")
                time.sleep(0.1)

    def leader(self) -> str:
        for _ in range(100):
            for member in self.ask("cluster")["members"]:
                if member["role"] == "leader":
                    return str(member["name"])
            time.sleep(0.2)
        raise Problem("no node leads")


class Load(threading.Thread):
    """One slave, in a pool of its own, that repeats each report until it is acknowledged."""

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(daemon=True)
        self.cluster, self.sending, self.ended = cluster, threading.Lock(), threading.Event()
        self.reports = self.bytes = self.repeated = 0

    def run(self) -> None:
        while self.reports < MOST_REPORTS and not self.ended.wait(0.05):
            with self.sending:
                size = random.randint(1, 10_000)
                report = {"slave": SLAVE, "sequence": self.reports + 1, "rows": [{"bytes": size}]}
                [result] = self.cluster.ask("usage", report)["results"]
                expect(result["status"] in ("accepted", "duplicate"), f"a report counts: {result}")
                self.reports, self.bytes = self.reports + 1, self.bytes + size
                self.repeated += result["status"] == "duplicate"

    def goes_on(self) -> None:
        goal = self.reports + 10
        wait_for("acknowledged reports", lambda: [] if self.reports >= goal else ["there are too few"])

    def is_counted(self, when: str) -> None:
        stack.wait_until_serving()
        self.goes_on()
        with self.sending:
            for name in NODES:
                used = self.cluster.ask("pools/campaign", nodes=(name,))["used_bytes"]
                expect(used == self.bytes, f"{when}: {name} counts {self.bytes} bytes; it says {used}")
            say(f"{when}: every node counts exactly the {self.reports} reports; {self.repeated} arrived twice")


def panel_shows(cluster: Cluster, title: str, value: float) -> None:
    [query] = next(panel for panel in boards.panels() if panel.title == title).query.values()
    wait_for(f"{title} = {value}", lambda: [] if (shown := boards.ask(cluster.prometheus, query)) == [value] else [str(shown)])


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
    say(f"`docker stop` ended {name} in {datetime.fromisoformat(ended['FinishedAt']).timestamp() - began:.2f} s")
    load.goes_on()
    compose("start", name)


def cut_off(load: Load, name: str) -> None:
    """From its peers only: clients and Prometheus still reach it."""
    inside = ["nsenter", "--net", "--target", containers()[name]["State"]["Pid"], "iptables"]
    rule = ["INPUT", "-p", "tcp", "-m", "multiport", "--ports", "8090", "-j", "DROP"]
    run(*inside, "-A", *rule)
    load.goes_on()
    panel_shows(load.cluster, "Nodes that may still be lost", 0)
    panel_shows(load.cluster, "Takes writes", 1)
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
    panel_shows(load.cluster, "Takes writes", 0)
    for other in reversed(others):
        compose("start", other)


def lose_disk(name: str, other: str) -> None:
    """As the manual says."""
    [volume] = [mount["Name"] for mount in containers()[name]["Mounts"] if mount["Destination"] == "/data"]
    compose("rm", "--stop", "--force", name)
    run("docker", "volume", "rm", volume)
    compose("up", "--detach", name)
    wait_for("the refusal", lambda: [] if b"was formed before" in compose("logs", name) else ["the log has none"])
    compose("exec", "-T", other, "quartermaster", "cluster", "remove", name, "--yes")
    compose("restart", name)


def delete_all() -> None:
    run("scripts/stack", "down", "-v")
    for kind in (["container", "ls", "--all"], ["volume", "ls"], ["network", "ls", "--filter", "type=custom"]):
        expect(not run("docker", *kind, "--quiet"), f"`down -v` leaves no {kind[0]}")


def campaign() -> None:
    # There it is early in the day: the license day does not end while bytes are compared.
    os.environ["QM_ZONE"] = f"Etc/GMT{(time.gmtime().tm_hour + 8) % 24 - 12:+d}"
    say(f"Compose {compose('version', '--short').decode().strip()}")
    run("scripts/stack", "up", shown=True)
    cluster = Cluster()
    wait_for("data on every panel", lambda: boards.empty_panels(cluster.prometheus))
    expect(boards.ask(cluster.prometheus, "up") == [1] * len(NODES), "every target is up")
    expect(boards.get(f"{cluster.prometheus}/api/v1/rules")["data"]["groups"], "Prometheus has the rules")
    for command in ("pool edit web --quota 249GB", f"pool create campaign --quota 1GB --slave {SLAVE}"):
        compose("exec", "-T", "n1", "quartermaster", *command.split())
    load = Load(cluster)
    load.start()
    faults: list[Callable[[Load, str], None]] = [killed, stopped, cut_off, recreated, left_alone]
    for fault in faults:
        fault(load, cluster.leader())
        load.is_counted(f"leader {fault.__name__.replace('_', ' ')}")
    lose_disk("n1", "n2")
    load.is_counted("first node refused with an empty disk, and replaced")

    def kept() -> object:
        licenses = [one["id"] for one in cluster.ask("licenses")["items"]]
        return cluster.ask("cluster")["cluster_id"], licenses, boards.ask(cluster.prometheus, f"count(up @ {moment})")

    moment = int(time.time()) - 30
    before = kept()
    run("scripts/stack", "down")
    run("scripts/stack", "up", "--no-build")
    load.is_counted("down and up")
    expect(kept() == before, "`down` and `up` keep the cluster, its licenses and Prometheus' history")
    load.ended.set()
    load.join()
    compose("exec", "-T", "n1", "quartermaster", "journal", "verify")
    wait_for("data on every panel", lambda: boards.empty_panels(cluster.prometheus, minutes=1))
    delete_all()
    say("the journals agree, the panels have data, and `down -v` leaves nothing")


def main() -> None:
    argparse.ArgumentParser(prog="scripts/campaign stack", description=__doc__).parse_args()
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
