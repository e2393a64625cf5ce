"""Opens a release's fixture with a later build, and checks its data. The latest release's interfaces must also still work."""

import json
import multiprocessing
import os
import re
import shutil
from collections.abc import Iterable
from datetime import timedelta
from itertools import islice
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from testkit.checks import Problem, wait_until
from testkit.client import Client
from testkit.compat import parse_toml
from testkit.legacy import local
from testkit.process import Daemon, run

from released import (
    breaks,
    exits,
    learner,
    pair,
    rules_8,
    rules_9,
    rules_10,
    rules_11,
    rules_12,
    rules_13,
    rules_14,
    rules_15,
    rules_16,
    rules_17,
    rules_18,
    rules_19,
    standby,
    surface,
    upgraded,
    user_files,
)
from released.answers import response_differences
from released.compare import differences
from released.opened import RunningFixture, open_fixture, unpack
from released.record import read_surface, recorded_requests
from released.versions import FIXTURES, version_of

MAX_DIFFERENCES_SHOWN = 5
RELEASES_PER_CORE = 2
"""The number of releases that are checked at once. A check spends much of its time waiting for nodes."""
SETTLE_SECONDS = 20


class Verdict:
    """Counts the checks that pass, and collects those that fail."""

    def __init__(self) -> None:
        self.subject = ""
        self.passed = 0
        self.failures: list[str] = []
        self.used_breaks: set[breaks.Break] = set()

    def judge(self, description: str, problems: Iterable[object]) -> None:
        """Records a check, which passes if there are no problems."""
        first_problems = list(islice(problems, MAX_DIFFERENCES_SHOWN))
        if first_problems:
            self.failures.append("\n".join([self.subject + description, *(f"    {problem}" for problem in first_problems)]))
        else:
            self.passed += 1

    def expect(self, description: str, expected: object, found: object) -> None:
        self.judge(description, [] if expected == found else [f"{found!r}, not {expected!r}"])

    def compare(self, description: str, differences: Iterable[object]) -> None:
        """Records a check of a response or an interface, which passes if each difference is a listed break."""
        problems = []
        for difference in differences:
            if listed := breaks.find(f"{description}: {difference}"):
                self.used_breaks.add(listed)
            else:
                problems.append(difference)
        self.judge(description, problems)


def check(verdict: Verdict, binary: Path, directory: Path) -> None:
    """Opens all of a release's archives, and compares its responses and interfaces."""
    release = version_of(directory)
    requests = recorded_requests(directory)

    with open_fixture(binary, directory) as fixture:
        Client(fixture.node, fixture.home).wait_for_clock()
        for recorded, response in zip(requests, fixture.responses(requests), strict=True):
            description = f"{recorded['method']} {recorded['path']} as {recorded['as']}"
            verdict.compare(description, response_differences(recorded, response))

        if release == version_of(FIXTURES[-1]):
            promised = json.loads((directory / "surface.json").read_text(encoding="utf-8"))
            check_exit_codes(verdict, promised["exit_codes"], fixture)
            check_surface(verdict, promised, read_surface(fixture))
        elif release >= (0, 2):
            check_exit_codes(verdict, {command: code for code, command in exits.SIGNED_FILE_CASES}, fixture)

        check_writes(verdict, fixture)
        check_finalizing(verdict, fixture)
        if release >= (0, 2):
            check_restore(verdict, fixture)

    if release == version_of(FIXTURES[-1]):
        with open_fixture(binary, directory) as fixture:
            check_seventh_day(verdict, fixture)

    if release >= (0, 3):
        with open_fixture(binary, directory, archives=("node", "user")) as fixture:
            client = Client(fixture.node, fixture.home)
            client.wait_for_clock()
            user_files.check(verdict.expect, client, directory)

    with open_fixture(binary, directory, archives=("killed",)) as fixture:
        check_killed_node(verdict, fixture)
        check_rescue(verdict, fixture, directory)

    if release >= (0, 4):
        with TemporaryDirectory(prefix="quartermaster-released-") as folder:
            unpack(directory / "pair.tar.gz", Path(folder))
            pair.check(verdict.expect, binary, Path(folder), release)
            if release >= (0, 14):
                unpack(directory / "learner.tar.gz", Path(folder))
                learner.check(verdict.expect, binary, Path(folder))
            if release >= (0, 15):
                unpack(directory / "standby.tar.gz", Path(folder))
                standby.check(verdict.expect, binary, Path(folder))

    if release >= (0, 15):
        with open_fixture(binary, directory, upgraded.DELAY_SECONDS, ("upgraded",)) as fixture:
            check_digest(verdict, "the journal that two releases wrote", fixture, "upgraded.json")
            check_finalizing(verdict, fixture)


def check_additions(verdict: Verdict, binary: Path, directory: Path) -> None:
    """Uses what version 0.4 and later ones added, both before and after the upgrade is finalized."""
    release = version_of(directory)
    for finalize in (False, True):
        with open_fixture(binary, directory, archives=("node", "user")) as fixture:
            client = Client(fixture.node, fixture.home)
            client.credentials.update(fixture.credentials())
            client.wait_for_clock()
            if finalize:
                verdict.subject += "after finalizing: "
                client.command(0, "cluster", "upgrade", "--finalize", "--yes")
            if release >= (0, 15):
                rules_19.check(verdict.expect, client)
            # These come early, because the other checks replace the vendors' licenses.
            if release >= (0, 14):
                rules_18.check(verdict.expect, client)
            if release >= (0, 13):
                rules_17.check(verdict.expect, client, release)
            rules_8.check(verdict.expect, client)
            if release >= (0, 5):
                rules_9.check(verdict.expect, client)
            if release >= (0, 6):
                rules_10.check(verdict.expect, client, release)
            if release >= (0, 7):
                rules_11.check(verdict.expect, client, release)
            if release >= (0, 9):
                rules_13.check(verdict.expect, client)
            if release >= (0, 8):
                rules_12.check(verdict.expect, client)
            if release >= (0, 10):
                rules_14.check(verdict.expect, client)
            if release >= (0, 11):
                rules_15.check(verdict.expect, client)
            if release >= (0, 12):
                rules_16.check(verdict.expect, client)
            if release >= (0, 14):
                rules_18.check_later(verdict.expect, client)


def check_surface(verdict: Verdict, old: dict[str, Any], new: dict[str, Any]) -> None:
    for part in ("commands", "settings", "metrics"):
        for name, details in old[part].items():
            verdict.compare(f"{part}: {name}", surface.lost({name: details}, new[part]))

    before, after = old["openapi"], new["openapi"]
    verdict.compare("openapi: requests need no more than before", surface.new_requirements(before, after))
    verdict.compare("openapi: schemas", surface.lost_schemas(before, after))
    for path, methods in before["paths"].items():
        verdict.compare(f"openapi: {path}", surface.lost({path: methods}, after["paths"]))


def check_exit_codes(verdict: Verdict, codes: dict[str, int], fixture: RunningFixture) -> None:
    found = exits.exit_codes(fixture.binary, fixture.node.api, fixture.home, fixture.clock, list(codes))
    for (command, code), now in zip(codes.items(), found, strict=True):
        verdict.compare(f"exit code of quartermaster {command}", differences(code, now))


def check_writes(verdict: Verdict, fixture: RunningFixture) -> None:
    """Checks that the cluster accepts writes, counts an agent's spool once, and keeps both after a restart."""
    client = Client(fixture.node, fixture.home)
    report = {"slave": "after the upgrade", "sequence": 1, "rows": [{"bytes": 4711, "sourcetype": "syslog"}]}
    client.call(200, "POST", "/api/v1/usage", report)
    client.call(200, "PATCH", "/api/v1/pools/databases", {"description": "edited after the upgrade"})
    token = client.call(200, "POST", "/api/v1/login", {"username": "bob", "password": "bob's second password"}, "nobody").get(
        "token"
    )
    client.add_token("bob", str(token))
    verdict.judge("the cluster accepts writes", client.failures)

    size = check_agent(verdict, fixture, client)

    verdict.expect("exit code of a stopped node", 0, fixture.node.stop())
    fixture.node.start()
    verdict.expect(
        "a report after a restart", 4711, client.call(200, "GET", "/api/v1/slaves/after%20the%20upgrade").get("used_bytes")
    )
    edited = client.call(200, "GET", "/api/v1/pools/databases").get("description")
    verdict.expect("an edited pool after a restart", "edited after the upgrade", edited)
    verdict.expect("a login after a restart", "bob", client.call(200, "GET", "/api/v1/whoami", who="bob").get("username"))
    verdict.expect("an agent's bytes after a restart", size, client.call(200, "GET", "/api/v1/slaves/AGENT-1").get("used_bytes"))


def check_newest_rules(verdict: Verdict, when: str, client: Client) -> None:
    """Checks that the newest rules are active, that node.toml locks out older builds, and that reasons are recorded."""
    cluster = client.call(200, "GET", "/api/v1/cluster")
    newest = cluster["members"][0]["newest_rules"]
    verdict.expect(f"rules {when}", newest, cluster["rules"])
    node_file = parse_toml((client.node.data / "node.toml").read_text(encoding="utf-8"))
    verdict.expect(f"rules in node.toml {when}", newest, node_file.get("needs_a_quartermaster_that_knows_rules"))

    client.call(200, "PATCH", "/api/v1/pools/web", {"description": when}, quartermaster_reason=when)
    records = client.call(200, "GET", f"/api/v1/journal?after={cluster['applied_seq']}&object=web")["records"]
    verdict.expect(f"a reason {when}", [when], [record["origin"]["reason"] for record in records])
    verdict.judge(f"requests and commands {when}", client.failures)


def check_finalizing(verdict: Verdict, fixture: RunningFixture) -> None:
    """Checks that the cluster adopts the newest rules in one step, and that its earlier signed position stays valid."""
    client = Client(fixture.node, fixture.home)
    client.command(0, "cluster", "upgrade", "--finalize", "--yes")
    fixture.node.kill()
    fixture.node.start()
    check_newest_rules(verdict, "after finalizing", client)
    fixture.node.stop()
    with open(fixture.node.data / "promise", "rb") as log:
        verdict.judge("the write-ahead log", ["still has the first release's marker"] if log.read(8) == b"qmprom01" else [])

    position = fixture.home / "signed" / "position.txt"
    signed = ["--ca", fixture.home / "operator" / "ca.pem", "--checkpoint", position] if position.exists() else []
    result = run(fixture.binary, "journal", "verify", "--data-dir", fixture.node.data, *signed, clock=fixture.clock, check=False)
    verdict.judge("journal verify", [result.stderr] if result.returncode else [])


def check_seventh_day(verdict: Verdict, fixture: RunningFixture) -> None:
    """Checks that a node that has counted seven days finalizes its upgrade as it starts, unless its setting holds that."""
    node = fixture.node
    client = Client(node, fixture.home)
    cluster = client.call(200, "GET", "/api/v1/cluster")
    before = cluster["rules"]
    if before == cluster["members"][0]["newest_rules"]:
        # This is the release itself, which has no upgrade to finalize.
        return

    count = node.data / "running-time"
    wait_until("the node has saved its running time", count.exists)

    def restart_after(days: int, *flags: str) -> None:
        node.stop()
        saved = count.read_text(encoding="utf-8")
        count.write_text(re.sub(r"seconds = \d+", f"seconds = {days * 86_400}", saved), encoding="utf-8")
        node.flags = ("--config", fixture.home / "serve.toml", *flags)
        node.start()

    for days, flags in ((6, []), (7, ["--hold-upgrade"])):
        restart_after(days, *flags)
        cluster = client.call(200, "GET", "/api/v1/cluster")
        [member] = cluster["members"]
        found = (cluster["rules"], member["running_ms"] // 86_400_000, member.get("holds_upgrade", False))
        verdict.expect(f"rules, days and hold after {days} days", (before, days, bool(flags)), found)

    # The fixture has removed a member, which holds the upgrade for a week of its own.
    restart_after(7)
    verdict.expect("rules soon after a removal", before, client.call(200, "GET", "/api/v1/cluster")["rules"])
    node.stop()
    fixture.clock.set(fixture.clock.now() + timedelta(days=7))
    restart_after(7)
    check_newest_rules(verdict, "after seven days", client)


def check_restore(verdict: Verdict, fixture: RunningFixture) -> None:
    """Checks that a cluster restored from the release's backup has all of its records."""
    client = Client(fixture.node, fixture.home)
    signed, operator = fixture.home / "signed", fixture.home / "operator"
    fixture.node.data = fixture.home / "restored"
    flags = ["--data-dir", fixture.node.data, "--operator-dir", operator, "--peer", fixture.node.peer, "--api", fixture.node.api]
    client.offline(0, "cluster", "restore", signed / "cluster.backup", "--node-name", "n1", *flags)
    fixture.node.start()
    client.command(0, "journal", "verify", "--ca", operator / "ca.pem", "--checkpoint", signed / "position.txt")
    check_newest_rules(verdict, "after a restore", client)


def check_rescue(verdict: Verdict, fixture: RunningFixture, directory: Path) -> None:
    """Checks that a cluster can be rescued from a killed node that has never run this build."""
    fixture.node.kill()
    shutil.rmtree(fixture.node.data)
    unpack(directory / "killed.tar.gz", fixture.home, "node")
    unpack(directory / "node.tar.gz", fixture.home, "operator")

    client = Client(fixture.node, fixture.home)
    client.offline(0, "cluster", "rescue", "--data-dir", fixture.node.data, "--operator-dir", fixture.home / "operator", "--yes")
    fixture.node.start()
    verdict.expect("reports after a rescue", 20_100, client.call(200, "GET", "/api/v1/slaves/killed").get("used_bytes"))
    check_newest_rules(verdict, "after a rescue", client)


def check_digest(verdict: Verdict, description: str, fixture: RunningFixture, file: str) -> None:
    """Checks that the journal has the digest that the release has saved in a file."""
    expected = json.loads((fixture.home / file).read_text(encoding="utf-8"))
    found = Client(fixture.node, fixture.home).call(200, "GET", f"/api/v1/journal/digest?seq={expected['seq']}")
    verdict.expect(description, expected, found)


def check_killed_node(verdict: Verdict, fixture: RunningFixture) -> None:
    """Checks that a node that was killed while it ran the release still has every acknowledged write."""
    check_digest(verdict, "the journal of a killed node", fixture, "killed.json")
    client = Client(fixture.node, fixture.home)
    verdict.expect("reports of a killed node", 20_100, client.call(200, "GET", "/api/v1/slaves/killed").get("used_bytes"))


def check_agent(verdict: Verdict, fixture: RunningFixture, client: Client) -> int:
    """Checks that an agent continues from the release's spool. Returns the total size of its files."""
    folder = fixture.home / "agent"
    size = sum(path.stat().st_size for path in (folder / "logs").iterdir())
    verdict.judge("the agent's spool", [] if fixture.agent_status().get("pending_bytes") else ["has no pending bytes"])

    command = [fixture.binary, "agent", "--config", "agent.toml", "--addr", fixture.node.api]
    agent = Daemon(*command, log=fixture.home / "agent.log", clock=fixture.clock, cwd=folder)
    try:
        wait_until(
            f"the agent has counted {size} bytes or exited",
            lambda: fixture.agent_status().get("counted_bytes") == size or agent.process.poll() is not None,
            SETTLE_SECONDS,
        )
    finally:
        code = agent.stop()
    verdict.judge("the agent exits cleanly", [agent.log_tail()] if code else [])

    again = run(fixture.binary, *command[1:], "--once", clock=fixture.clock, cwd=folder, check=False)
    verdict.judge("another run of the agent with --once", [again.stderr] if again.returncode else [])
    verdict.expect("an agent's bytes", size, client.call(200, "GET", "/api/v1/slaves/AGENT-1").get("used_bytes"))
    return size


def print_verdict(verdict: Verdict) -> None:
    """Prints the failures and the totals, and exits with code 1 if a check has failed."""
    for failure in verdict.failures:
        print(failure)
    print(f"{verdict.passed} passed, {len(verdict.failures)} failed")
    if verdict.failures:
        raise SystemExit(1)


def check_in_worker(binary: Path, directory: Path, ports: range, uses_additions: bool) -> Verdict:
    # A port looks free while its node restarts, so concurrent checks must not choose from the same ones.
    local.PORTS = ports
    verdict = Verdict()
    verdict.subject = f"{directory.name}: "
    try:
        check(verdict, binary, directory)
        if uses_additions:
            check_additions(verdict, binary, directory)
    except Problem as problem:
        verdict.judge("the check cannot continue", [problem])
    return verdict


def main(binary: Path, releases: list[Path], omits_repetitions: bool) -> None:
    for directory in releases:
        if not (directory / "answers.json").is_file():
            raise Problem(f"{directory} is not a fixture")

    # The newest releases have the most checks, so they start first.
    releases = sorted(releases, key=version_of, reverse=True)
    with_additions = [directory for directory in releases if version_of(directory) >= (0, 4)]
    if omits_repetitions:
        # Each release repeats the suites of all earlier ones. The oldest skips the most rules, and the latest has every suite.
        with_additions = with_additions[:1] + with_additions[-1:]

    tasks = [
        (binary, directory, local.PORTS[number :: len(releases)], directory in with_additions)
        for number, directory in enumerate(releases)
    ]
    workers = min(len(tasks), RELEASES_PER_CORE * len(os.sched_getaffinity(0)))

    total = Verdict()
    # Forked workers inherit the handler for SIGTERM, so they stop their nodes if the pool is terminated.
    with multiprocessing.get_context("fork").Pool(workers) as pool:
        for verdict in pool.starmap(check_in_worker, tasks, chunksize=1):
            total.passed += verdict.passed
            total.failures += verdict.failures
            total.used_breaks |= verdict.used_breaks
        pool.close()
        pool.join()

    total.judge("breaks that the changelog does not mention", breaks.unannounced())
    if len(releases) == len(FIXTURES):
        total.judge("breaks that match no difference", set(breaks.BREAKS) - total.used_breaks)
    print_verdict(total)
