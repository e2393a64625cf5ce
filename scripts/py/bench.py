"""scripts/bench: our three nodes and etcd's, in alternation, under the same load generator; ratios with their spread.

The generator is `quartermaster bench`: one process with one thread. It asks us over HTTP/1.1, with one request under
way on each connection. It asks etcd over gRPC, with calls that share connections as those of etcd's client do; the best
of 1, 8 and 64 connections counts. Both get a new cluster for each row. Batches of 100 reports stand against transactions of
100 puts with the same content. A site's batches come from 50,000 slaves with their own hosts, which 500 pools list by
GUID. The generator takes no core from a server that runs (the kernel's batch policy), as
clients on machines of their own do not. Our requests carry a bearer token and are checked as always; etcd runs without
authentication. Both sides sync before they acknowledge.

`scripts/bench cross-check` repeats the main rows with wrk and h2load.
`scripts/bench failover` measures how long both systems take to replace a killed or frozen leader.
`scripts/bench threads` compares a node that has request threads with one that has none.
`scripts/bench vendors` measures the CPU time of the requests of the five vendors' APIs.
`scripts/bench wide` measures the CPU time of every read, at a usual size and at ten times that.
"""

import argparse
import collections
import json
import os
import re
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import demo
import etcd
import local

REPORT_BYTES = 1_234  # what the generator's reports carry
POOLS = 256  # one for each connection that edits
SEATS = 1_000  # more than connections: what is measured is taking and giving back, not being refused
BATCH = 100
BATCHES = ("batch", "site-batch", "native-txn")
SITE_SLAVES, SITE_POOLS = 50_000, 500

# name, our work, etcd's work, the node (0 is the leader, 1 a follower), requests under way
PAIRS = [
    ("report, leader", "report", "native-put", 0, 64),
    ("report, follower", "report", "native-put", 1, 64),
    ("report, leader", "report", "native-put", 0, 1),
    ("batch of a site, leader", "site-batch", "native-txn", 0, 16),
    ("batch of 100, leader", "batch", "native-txn", 0, 16),
    ("read, leader", "read", "native-range", 0, 64),
    ("read, follower", "read", "native-range", 1, 64),
]
# Measured only with --only.
MORE_PAIRS = [("pool edit, leader", "edit", "native-put", 0, 64), ("login and logout, leader", "seat", "native-put", 0, 64)]
MORE_PAIRS += [("new connection, leader", "connect", "native-connect", 0, 64)]
MORE_PAIRS += [("handover, leader", "handover", "native-lock", 0, 1_001)]
ETCD_CONNECTIONS = [1, 8, 64]
# Lets one side finish its writing before the other is measured.
SETTLE_SECONDS = 0.3
READ_BYTES = 771  # of an answer to a read
BARE_ROUNDS = 3


def arguments():
    parser = argparse.ArgumentParser(prog="scripts/bench", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)  # fmt: skip
    parser.add_argument("--quick", action="store_true", help="one round of short goes")
    parser.add_argument("--tls", action="store_true", help="TLS on every connection of both, instead of none")
    parser.add_argument("--delay", type=float, default=0, metavar="MS", help="a round trip between the nodes of both, by a proxy")
    parser.add_argument("--etcd", default="etcd", metavar="BINARY", help="another etcd than the downloaded one")
    parser.add_argument("--old", metavar="BINARY", help="compare with another build of ours instead of etcd")
    parser.add_argument("--rounds", type=int, help="how often everything is measured (default: 3; quick: 1)")
    parser.add_argument("--seconds", type=float, help="that each go is measured (default: 2; quick: 1)")
    parser.add_argument("--connections", help="requests under way for every pair, such as 1,16,64,256")
    parser.add_argument("--only", help="pairs whose name contains this word, such as report, read, edit, login, connection or handover")
    parser.add_argument("--no-etcd", action="store_true", help="only our side: to try something out")
    parser.add_argument("--no-checks", action="store_true", help="skip the strace step and the server that does nothing")
    parser.add_argument("--slaves", type=int, default=1_000, help="that the requests are spread over (default: 1000)")
    parser.add_argument("--profile", metavar="FILE", help="perf's samples of our leader, while the first pair runs last")
    options = parser.parse_args()
    options.rounds = options.rounds or (1 if options.quick else 3)
    options.seconds = options.seconds or (1.0 if options.quick else 2.0)
    options.no_etcd |= bool(options.old)
    for binary in [options.old or os.environ["QUARTERMASTER_BIN"], *([] if options.no_etcd else [options.etcd])]:
        if not shutil.which(binary):
            parser.error(f"{binary} is no program")
    if not pairs_of(options):
        parser.error(f"no pair has {options.only} in its name")
    return options


class Builder(local.Builder):
    """Nodes that reach each other under the addresses that `advertise` gives for their ports."""

    def plan(self):
        super().plan()
        for node in self.nodes:
            node["peer"] = self.advertise(int(node["peer"].rpartition(":")[2]))


class Ours:
    """Our cluster, and what was acknowledged by it."""

    def __init__(self, folder, tls, binary, advertise):
        builder = Builder(folder, 3, not tls, binary, name="bench", zone=demo.quiet_zone())
        builder.more, builder.advertise = [] if tls else ["--plain-peers"], advertise
        self.cluster = builder.up()
        self.ca_file = self.cluster["ca_file"]
        self.token_file = Path(folder) / "token"
        api = self.api(self.cluster["nodes"][0])
        local.write_secret(self.token_file, api.token + "\n")
        self.pools = 0
        api.close()
        builder.seats("bench", SEATS)
        builder.seats("bench-handover", 1)
        self.bytes = 0

    def need_pools(self):
        api = self.api(self.cluster["nodes"][0])
        for number in range(self.pools, POOLS):
            api.post("pools", {"name": f"bench-{number}", "stack": "enterprise", "quota": 1_000_000})
        self.pools = POOLS
        api.close()

    def list_site(self, run):
        """Lists each slave of a run in a pool, under the GUID that the generator gives it."""
        api = self.api(self.cluster["nodes"][0])
        for pool in range(SITE_POOLS):
            slaves = [guid(run, slave) for slave in range(pool, SITE_SLAVES, SITE_POOLS)]
            api.post("pools", {"name": f"site-{run}-{pool}", "stack": "enterprise", "quota": 1_000_000, "slaves": slaves})
        api.close()

    def check_site(self):
        api = self.api(self.cluster["nodes"][0])
        unlisted = api.get("pools/auto_generated_pool_enterprise")["used_bytes"]
        api.close()
        if unlisted:
            raise local.Problem("the pools do not list the generator's slaves")

    def api(self, node):
        return local.login(node["api"], self.cluster["ca_file"], self.cluster["admin"])

    def ordered(self):
        leader = demo.leader_of(self.cluster)
        return sorted(self.cluster["nodes"], key=lambda node: node["id"] != leader["id"])

    def down(self):
        local.stop_all(self.cluster["nodes"])


def guid(run, slave):
    mixed = (slave + (run << 40)) * 0x9E37_79B9_7F4A_7C15 % 2**64
    return f"{mixed >> 32:08X}-{run & 0xFFFF:04X}-4000-8000-{slave:012X}"


class Bare:
    """A server that answers whatever it reads with the same bytes (bare.c)."""

    def __init__(self, folder):
        binary = folder / "bare"
        subprocess.run(["gcc", "-O2", "-o", binary, Path(__file__).with_name("bare.c")], check=True)
        self.process = subprocess.Popen([binary, str(READ_BYTES)], stdout=subprocess.PIPE, text=True)
        self.api = f"http://127.0.0.1:{int(self.process.stdout.readline())}"

    def ordered(self):
        return [{"api": self.api, "pid": self.process.pid}]

    def down(self):
        self.process.terminate()
        self.process.wait()


def pairs_of(options):
    pairs = [pair for pair in PAIRS + MORE_PAIRS if options.only in pair[0]] if options.only else PAIRS
    if options.connections:
        pairs = [(*pair[:4], int(count)) for count in options.connections.split(",") for pair in pairs]
    return list(dict.fromkeys(pairs))


class Bench:
    """Both clusters, and every go with the generator."""

    def __init__(self, options, folder):
        self.options, self.folder = options, Path(folder)
        self.binary = os.environ["QUARTERMASTER_BIN"]
        self.run = self.checked_bytes = 0
        self.is_site = False
        self.ours = self.old = self.etcd = self.bare = self.proxy = None
        self.found = collections.defaultdict(list)

    def advertise(self, port):
        return self.proxy.attach(port, port) if self.proxy else f"127.0.0.1:{port}"

    def up(self):
        options = self.options
        local.say(f"three nodes of ours{'' if options.no_etcd else f' and of etcd {etcd.version(options.etcd)}'} in {self.folder}")
        if options.delay:
            self.proxy = options.new_proxy(options.delay)
        if not options.no_etcd:
            self.etcd = etcd.Etcd(self.folder / "etcd", options.tls, shutil.which(options.etcd), self.advertise)
            self.etcd.up()

    def renew(self, side):
        """Replaces one of our clusters with an empty one, which then has only the slaves of the next go."""
        used = getattr(self, side)
        if used:
            if side == "ours":
                check_sums(self)
            used.down()
            setattr(self, side, None)
            shutil.rmtree(self.folder / side)
        binary = self.binary if side == "ours" else shutil.which(self.options.old)
        setattr(self, side, Ours(self.folder / side, self.options.tls, binary, self.advertise))

    def down(self):
        for system in (self.ours, self.old, self.etcd, self.bare):
            if system:
                system.down()
        if self.proxy:
            self.proxy.close()

    def load(self, side, work, place, connections, *more, seconds=None):
        """One go; the generator's own words."""
        self.run += 1
        system, is_ours = getattr(self, side), side in ("ours", "old")
        if work == "edit":
            system.need_pools()
        if work == "site-batch":
            system.list_site(self.run)
        time.sleep(SETTLE_SECONDS)
        nodes = system.ordered()
        slaves = max(self.options.slaves, connections * (BATCH if work in BATCHES else 1))
        slaves = SITE_SLAVES if self.is_site else slaves
        command = ["chrt", "--batch", "0", self.binary, "bench", work, "--url", nodes[place]["api"], "-o", "json"]
        command += ["--fill"] if is_ours or work == "native-range" else []
        command += ["--connections", str(connections), "--measure", f"{(seconds or self.options.seconds) * 1000:.0f}ms"]
        command += ["--run", str(self.run), "--slaves", str(slaves)]
        # All clients must have joined the queue before the measurement starts.
        command += ["--warm-up", "4s"] if work in ("handover", "native-lock") else []
        for node in nodes:
            command += ["--watch", str(node["pid"])]
        command += ["--token-file", str(system.token_file)] if is_ours else []
        command += ["--ca", system.ca_file] if self.options.tls else []
        done = subprocess.run([*command, *more], capture_output=True, text=True, check=False, timeout=300)
        if done.returncode != 0:
            raise local.Problem(f"{side} {work} at {connections}: {done.stderr.strip()}")
        said = json.loads(done.stdout)
        if is_ours:
            system.bytes += said["acknowledged_bytes"]
        if work == "site-batch":
            system.check_site()
        return said

    def best_of_etcd(self, work, place, under_way):
        self.etcd.renew()
        goes = []
        for sockets in sorted({min(count, under_way) for count in ETCD_CONNECTIONS}):
            said = self.load("etcd", work, place, under_way, "--multiplex", str(-(-under_way // sockets)))
            goes.append({**said, "sockets": sockets})
        return max(goes, key=unit)

    def other(self, work, their_work, place, under_way):
        if self.options.old:
            self.renew("old")
            return self.load("old", work, place, under_way)
        return self.best_of_etcd(their_work, place, under_way) if self.etcd else None

    def round(self, number):
        for name, work, their_work, place, under_way in pairs_of(self.options):
            self.is_site = work == "site-batch"
            other = self.other(work, their_work, place, under_way) if number % 2 else None
            self.renew("ours")
            ours = self.load("ours", work, place, under_way)
            other = other or self.other(work, their_work, place, under_way)
            self.found[(name, under_way)].append((ours, other))
            print(line(name, under_way, ours, other), file=sys.stderr, flush=True)


def unit(said):
    return said["per_second"] * (BATCH if said["work"] in BATCHES else 1)


def line(name, connections, ours, other):
    text = f"    {name:<24}{connections:>5}  {unit(ours):>9.0f}/s  p99 {ours['latency_us']['p99']:>7.0f} us"
    text += "  cpu " + " ".join(f"{cpu:.1f}" for cpu in ours["cpu_us"]) + f" gen {ours['own_cpu_us']:.1f}"
    if other:
        text += f"  other {unit(other):>7.0f}/s on {other.get('sockets', connections)} p99 {other['latency_us']['p99']:>7.0f}"
        text += f"  ratio {unit(ours) / unit(other):.2f}"
    return text


def middle(values):
    return statistics.median(values)


def table(bench):
    """Markdown: a line for each pair. Cells with two figures have ours first."""
    lines = [f"| work | under way | ours/s | {'old' if bench.old else 'etcd'}/s | ratio [spread] | p50 ms | p99 ms | "
             "CPU µs of leader and followers | of the generator |", "|---|---|---|---|---|---|---|---|---|"]  # fmt: skip
    for (name, under_way), goes in bench.found.items():
        sides = [side for side in zip(*goes) if side[0]]
        ratios = [unit(one) / unit(other) for one, other in goes if other]
        shown = f"**{middle(ratios):.2f}** [{min(ratios):.2f}..{max(ratios):.2f}]" if ratios else "–"
        rates = [f"{middle([unit(one) for one in side]):,.0f}" for side in sides] + ["–"]

        def both(figure, digits):
            return " / ".join(f"{middle([figure(one) for one in side]):.{digits}f}" for side in sides)

        cpu = " / ".join(", ".join(f"{middle(node):.0f}" for node in zip(*(one["cpu_us"] for one in side))) for side in sides)
        cells = [name, under_way, *rates[:2], shown, both(lambda one: one["latency_us"]["p50"] / 1000, 1)]
        cells += [both(lambda one: one["latency_us"]["p99"] / 1000, 1), cpu, both(lambda one: one["own_cpu_us"], 0)]
        lines.append(f"| {' | '.join(map(str, cells))} |")
    return lines


def cpu_table(bench):
    """Compares the median CPU time per request of two builds, summed over the three nodes."""
    lines = ["", "| work | under way | CPU µs per request on all nodes, ours / old | ratio [spread] |", "|---|---|---|---|"]
    for (name, under_way), goes in bench.found.items():
        totals = [(sum(ours["cpu_us"]), sum(old["cpu_us"])) for ours, old in goes]
        ratios = [ours / old for ours, old in totals]
        medians = " / ".join(f"{middle(side):.1f}" for side in zip(*totals))
        lines.append(f"| {name} | {under_way} | {medians} | **{middle(ratios):.2f}** [{min(ratios):.2f}..{max(ratios):.2f}] |")
    return lines


# --- checks ----------------------------------------------------------------------------------------------------------


def check_sums(bench):
    """Every node has counted exactly what was acknowledged, and all agree."""
    local.wait_alike(bench.ours.cluster)
    for node in bench.ours.cluster["nodes"]:
        api = bench.ours.api(node)
        used = api.get("stacks/enterprise")["used_bytes"]
        api.close()
        if used != bench.ours.bytes:
            raise local.Problem(f"{node['name']} counted {used} bytes, acknowledged were {bench.ours.bytes}")
    bench.checked_bytes += bench.ours.bytes
    return f"sums: every node counted the {bench.checked_bytes // REPORT_BYTES:,} acknowledged reports, no more and no less"


def syncs(path):
    """When each sync began and ended, in microseconds of the wall clock, as strace saw it."""
    begun, found = {}, []
    for text in Path(path).read_text(encoding="utf-8", errors="replace").splitlines():
        match = re.match(r"(?:\[pid +)?(\d+)\]? +(\d+\.\d+) (.*)", text)
        if not match:
            continue
        thread, at, what = match.group(1), round(float(match.group(2)) * 1e6), match.group(3)
        took = re.search(r"= 0 <(\d+\.\d+)>", what)
        if "unfinished" in what:
            begun[thread] = at
        elif "resumed" in what and took and thread in begun:
            found.append((begun.pop(thread), at))
        elif took and re.match(r"f(data)?sync\(", what):
            found.append((at, at + round(float(took.group(1)) * 1e6)))
    return found


def check_syncs(bench):
    """One report at a time, under strace: between its sending and its acknowledgement a majority began and ended a sync."""
    tracers, files = [], []
    nodes = bench.ours.ordered()
    for node in nodes:
        file = bench.folder / f"{node['name']}.strace"
        files.append(file)
        command = ["strace", "-f", "-ttt", "-T", "-e", "trace=fdatasync,fsync", "-o", str(file), "-p", str(node["pid"])]
        tracers.append(subprocess.Popen(command, stderr=subprocess.DEVNULL))
    trace = bench.folder / "requests"
    try:
        time.sleep(1.0)
        bench.load("ours", "report", 0, 1, "--trace", str(trace), seconds=1.0)
    finally:
        for tracer in tracers:
            tracer.terminate()
            tracer.wait()
    requests = [tuple(map(int, text.split())) for text in trace.read_text(encoding="utf-8").splitlines()]
    seen = [syncs(file) for file in files]
    counted, without = [0] * len(seen), 0
    for begin, end in requests:
        within = [any(begin <= first and last <= end + 1 for first, last in node) for node in seen]
        counted = [count + one for count, one in zip(counted, within)]
        without += sum(within) < 2
    if without or not requests:
        raise local.Problem(f"{without} of {len(requests)} acknowledgements came without a majority's sync")
    return f"syncs: {len(requests):,} acknowledgements one by one, each after a sync on a majority " \
           f"(leader {counted[0]:,}, followers {counted[1]:,} and {counted[2]:,} within the request)"


def check_bare(bench):
    """Reads of a server that does nothing, beside etcd's: what the kernel and the generator leave to any server with one thread."""
    bench.bare = Bare(bench.folder)
    goes = [(bench.load("bare", "read", 0, 64), bench.best_of_etcd("native-range", 0, 64)) for _ in range(BARE_ROUNDS)]
    ratios = [bare["per_second"] / theirs["per_second"] for bare, theirs in goes]
    own, generator = (middle(list(cpu)) for cpu in zip(*((bare["cpu_us"][0], bare["own_cpu_us"]) for bare, _ in goes)))
    return f"a server that does nothing, reads on 64 connections: {middle(ratios):.1f} times etcd " \
           f"[{min(ratios):.1f}..{max(ratios):.1f}], {own:.1f} µs of CPU for each, the generator {generator:.1f}"


def profile(bench):
    """Where the leader's time goes while the first pair's work comes on 64 connections."""
    work = pairs_of(bench.options)[0][1]
    leader = bench.ours.ordered()[0]
    command = ["perf", "record", "-e", "cpu-clock", "-F", "999", "-g", "-p", str(leader["pid"]), "-o", bench.options.profile]
    recorder = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    try:
        bench.load("ours", work, 0, 64, seconds=6.0)
    finally:
        recorder.terminate()
        recorder.wait()


def measure(bench):
    options = bench.options
    for number in range(options.rounds):
        local.say(f"round {number + 1} of {options.rounds}")
        bench.round(number)
    checks = []
    if options.profile:
        profile(bench)
    if not options.no_checks:
        local.say("checks")
        checks.append(check_syncs(bench))
        checks += [check_bare(bench)] if bench.etcd and not options.tls and not options.delay else []
    checks.append(check_sums(bench))
    print("\n".join([*table(bench), *(cpu_table(bench) if bench.old else []), "", *(f"- {check}" for check in checks)]))


def main(new_proxy):
    options = arguments()
    options.new_proxy = new_proxy
    folder = tempfile.mkdtemp(prefix="quartermaster-bench-")
    bench = Bench(options, folder)
    try:
        bench.up()
        measure(bench)
    except local.Problem as problem:
        print(f"error: {problem}", file=sys.stderr)
        raise SystemExit(1) from None
    except KeyboardInterrupt:
        raise SystemExit(130) from None
    finally:
        bench.down()
        shutil.rmtree(folder, ignore_errors=True)
