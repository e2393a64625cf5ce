"""scripts/demo: three nodes with licenses, a month of sample data and real agents; --once checks itself and ends."""

import argparse
import os
import shutil
import signal
import sys
import tempfile
import threading
import time
from pathlib import Path

import agents
import local
import usage

PROJECT = Path(__file__).resolve().parents[2]
LOAD_SECONDS = 3.0
AGENTS = 6  # of the slaves; the others report what this script measured


def quiet_zone():
    """A zone in which it is morning: the license day does not end while the numbers are checked."""
    ahead = 8 - time.gmtime().tm_hour
    ahead += 24 if ahead < -12 else 0
    return f"Etc/GMT{-ahead:+d}" if ahead else "UTC"


def make_pools(cluster, fleet):
    api = local.login(cluster["nodes"][0]["api"], cluster["ca_file"], cluster["admin"])
    # the automatic pool takes the whole stack: pools beside it are allowed, for their quotas fit into the stack's
    for name, quota, _ in usage.POOLS:
        wish = {"name": name, "stack": "enterprise", "quota": quota, "slaves": fleet.members(name)}
        api.post("pools", {**wish, "description": f"demo: the {name} indexers"})
    api.close()


class Agents:
    """Slaves that real agents report for: logs that grow and turn over, and files that lie still."""

    def __init__(self, cluster, fleet, folder, hurry):
        # the self-check wants many rotations soon; a demo that stays open must leave the machine alone
        self.pause, scan_ms = (0.02, 200) if hurry else (2.0, 5_000)
        agents.report_often(cluster)
        self.slaves, self.all = fleet.hand_over(AGENTS), []
        for number, slave in enumerate(self.slaves):
            where = Path(folder) / "agents" / slave.host
            tree = agents.make_tree(where / "files")
            self.all.append(agents.Agent(cluster, where, slave.guid, slave.host, [tree], scan_ms, seed=number))
            self.all[-1].start()
        self.write()

    def write(self):
        for agent in self.all:
            agent.logs.start(self.pause)

    def settle(self):
        """Stops the writing, and waits until every byte of every agent's files is counted."""
        for agent in self.all:
            agent.logs.stop()
        for agent in self.all:
            agent.settled()
        self.note()
        turns = sum(sum(agent.logs.turns.values()) for agent in self.all)
        local.say(f"{len(self.all)} agents: every byte of their files is counted, after {turns} rotations")

    def note(self):
        """What each has had counted, for the sums."""
        for slave, agent in zip(self.slaves, self.all):
            slave.bytes = (agent.status() or {}).get("counted_bytes", 0)

    def kill_one(self):
        victim = self.all[0]
        victim.kill()
        local.say(f"killed the agent of {victim.host} with -9; it starts again")
        victim.start()

    def stop(self):
        for agent in self.all:
            agent.logs.stop()
        for agent in self.all:
            agent.stop()

    def end(self):
        """Whatever happened: nothing of them runs afterwards."""
        for agent in self.all:
            agent.logs.stop()
            agent.kill()


def check(cluster, fleet, when):
    """Every node's pool numbers against the measured bytes, and all digests against each other."""
    seq, digest = local.wait_alike(cluster)
    wrong = usage.differences(cluster, fleet)
    if wrong:
        raise local.Problem(f"{when}: " + "; ".join(wrong))
    total = sum(fleet.expected().values())
    local.say(f"{when}: every node counts {total} bytes, as reported; journal {seq} has digest {digest[:16]} everywhere")


def load(cluster, fleet, stop, reporters, problems):
    """Threads that report without pause, each for its own slaves."""

    def work(index, reporter):
        mine = fleet.slaves[index :: len(reporters)]
        try:
            while not stop.is_set():
                for slave in mine:
                    reporter.send([fleet.next_report(slave, rows=20)])
        except Exception as problem:  # whatever it is, the check at the end must fail
            problems.append(problem)

    threads = [threading.Thread(target=work, args=pair, daemon=True) for pair in enumerate(reporters)]
    for thread in threads:
        thread.start()
    return threads


def leader_of(cluster):
    api = local.login(cluster["nodes"][0]["api"], cluster["ca_file"], cluster["admin"])
    leader = api.get("cluster")["leader"]
    api.close()
    return next(node for node in cluster["nodes"] if node["id"] == leader)


def kill_leader_under_load(cluster, fleet, crew):
    crew.write()
    stop, problems = threading.Event(), []
    reporters = [usage.Reporter(cluster, first=index) for index in range(6)]
    threads = load(cluster, fleet, stop, reporters, problems)
    time.sleep(LOAD_SECONDS)
    victim = leader_of(cluster)
    for reporter in reporters:
        reporter.longest_gap = 0.0
    for pid in local.processes(victim):
        local.send(pid, signal.SIGKILL)
    local.reap()
    local.say(f"killed the leader, {victim['name']}, with -9 while {len(threads)} clients report")
    time.sleep(LOAD_SECONDS)
    crew.kill_one()
    local.say(f"{victim['name']} starts again")
    local.wait_ready(victim, local.start(victim))
    time.sleep(LOAD_SECONDS)
    stop.set()
    for thread in threads:
        thread.join(timeout=90)
    if problems or any(thread.is_alive() for thread in threads):
        raise problems[0] if problems else local.Problem("a client still waits for an answer")
    crew.settle()
    counted = sum(reporter.acknowledged for reporter in reporters)
    again = sum(reporter.duplicates for reporter in reporters)
    gap = max(reporter.longest_gap for reporter in reporters)
    local.say(f"{counted} reports acknowledged, {again} of them sent twice and counted once, longest wait {gap:.2f} s")


def run_until_stopped(cluster, fleet):
    """Slaves report every few seconds until somebody stops it."""
    stop = threading.Event()
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda *_: stop.set())
    reporter = usage.Reporter(cluster)
    while not stop.is_set():
        for slave in fleet.slaves:
            if stop.wait(0.25):
                break
            try:
                reporter.turn += 1
                reporter.send([fleet.next_report(slave, rows=20)])
            except local.Problem as problem:
                print(f"    {problem}", file=sys.stderr)
        local.reap()


def main(Sample, Tour):
    parser = argparse.ArgumentParser(prog="scripts/demo", description=__doc__)
    parser.add_argument("--once", action="store_true", help="write through each API, kill the leader, check the results, and end")
    parser.add_argument("--dir", help="where the cluster lies (default: a new directory, removed at the end)")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    folder = options.dir or tempfile.mkdtemp(prefix="quartermaster-demo-")
    cluster = crew = None
    try:
        local.say("2/4  starting three nodes, with licenses, pools and usage")
        sample = Sample(Path(folder), os.environ["QUARTERMASTER_BIN"])
        cluster, fleet = sample.up(lambda text: print(f"    {text}", file=sys.stderr, flush=True)), sample.fleet
        local.say("3/4  starting agents that measure real files")
        crew = Agents(cluster, fleet, folder, hurry=options.once)
        local.say("4/4  checking")
        try:
            crew.settle()
            check(cluster, fleet, "after the first reports")
        except local.Problem as problem:
            if options.once:
                raise
            print(f"warning: the self-check failed, and the demo goes on: {problem}", file=sys.stderr)
        tour = Tour(sample, cluster)
        if options.once:
            tour.check_failover()
            kill_leader_under_load(cluster, fleet, crew)
            check(cluster, fleet, "after the leader was killed and came back")
            crew.stop()
        else:
            tour.show()
            crew.write()
            run_until_stopped(cluster, fleet)
    except local.Problem as problem:
        print(f"error: {problem}", file=sys.stderr)
        keep = cluster["nodes"] if cluster else []
        for node in keep:
            print(f"--- {node['name']}\n{local.last_words(node, 8)}", file=sys.stderr)
        raise SystemExit(1) from None
    except KeyboardInterrupt:
        raise SystemExit(130) from None
    finally:
        if crew:
            crew.end()
        if cluster:
            local.say("stopping")
            local.stop_all(cluster["nodes"])
        if not options.dir:
            shutil.rmtree(folder, ignore_errors=True)
    local.say("done")
