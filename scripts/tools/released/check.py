"""Opens a release's fixture with a later build, and checks that its data and interfaces still work."""

import json
import multiprocessing
import os
import re
from collections.abc import Iterable, Iterator
from datetime import datetime, timedelta
from itertools import islice
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from testkit.checks import Problem, wait_until
from testkit.client import Client
from testkit.compat import UTC, parse_toml
from testkit.legacy import local
from testkit.process import Daemon, run
from testkit.web import Response

from released import (
    early_renewals,
    exceptions,
    exits,
    pair,
    questions,
    rules_8,
    rules_9,
    rules_10,
    rules_11,
    rules_12,
    rules_13,
    rules_14,
    rules_15,
    rules_16,
    surface,
    user_files,
)
from released.compare import Difference, differences, lost_lines, without_wording
from released.corrections import correct_surface, corrected, without_missing_data
from released.opened import RunningFixture, open_fixture, unpack
from released.record import parse_body, read_surface, scraped_metrics
from released.versions import Version, version_of

MAX_DIFFERENCES_SHOWN = 5
RELEASES_PER_CORE = 2
"""The number of releases that are checked at once. A check spends much of its time waiting for nodes."""
SETTLE_SECONDS = 20
FLUSH_METRIC = "quartermaster_db_flush_duration_seconds"
LOCAL_ITEMS = ("upgrade", "disk_fills_up", "disk_nearly_full", "merges_skipped", "node_overloaded")
"""The items of /attention that describe the unfinished upgrade or this machine, and not a release's data."""
EXPIRY_DATE = re.compile(r"(expires in \w+|expired \w+ ago) \([-\d]+T[\d:.]+Z\)")
RECORDED_TIME = datetime(2026, 3, 31, 11, 1, 7, tzinfo=UTC)
"""The cluster time in the first release's recorded responses."""
LATE_SECONDS = 120
"""How much later the time in a new response can be. The node steps to its system clock, which is a minute ahead."""


class Verdict:
    """Counts the checks that pass, and collects those that fail."""

    def __init__(self) -> None:
        self.subject = ""
        self.passed = 0
        self.failures: list[str] = []

    def judge(self, description: str, problems: Iterable[object]) -> None:
        """Records a check, which passes if there are no problems."""
        first_problems = list(islice(problems, MAX_DIFFERENCES_SHOWN))
        if first_problems:
            self.failures.append("\n".join([self.subject + description, *(f"    {problem}" for problem in first_problems)]))
        else:
            self.passed += 1

    def expect(self, description: str, expected: object, found: object) -> None:
        self.judge(description, [] if expected == found else [f"{found!r}, not {expected!r}"])


def expected_responses(directory: Path) -> list[questions.Question]:
    """Returns a release's recorded requests and responses, with the corrections that later builds have made."""
    requests = json.loads((directory / "answers.json").read_text(encoding="utf-8"))
    return [corrected(recorded, version_of(directory)) for recorded in requests]


def expected_surface(directory: Path) -> dict[str, Any]:
    """Returns a release's recorded surface, with the corrections that later builds have made."""
    promised: dict[str, Any] = json.loads((directory / "surface.json").read_text(encoding="utf-8"))
    correct_surface(promised, version_of(directory))
    return promised


def check(verdict: Verdict, binary: Path, directory: Path) -> None:
    """Opens all of a release's archives, and compares its responses and interfaces."""
    release = version_of(directory)
    requests = expected_responses(directory)
    promised = expected_surface(directory)

    with open_fixture(binary, directory) as fixture:
        if release == (0, 1):
            responses = [as_recorded(response) for response in fixture.responses(requests)]
        else:
            Client(fixture.node, fixture.home).wait_for_clock()
            responses = fixture.responses(requests)
        for recorded, response in zip(requests, responses, strict=True):
            verdict.judge(
                f"{recorded['method']} {recorded['path']} as {recorded['as']}", response_differences(recorded, response, release)
            )

        check_exit_codes(verdict, promised["exit_codes"], fixture)
        if FLUSH_METRIC in promised["metrics"]:
            # An optimized build gets here before its first flush, which creates the metric.
            wait_until("the first flush of the journal", lambda: FLUSH_METRIC in scraped_metrics(fixture))
        # Reading the commands starts the binary hundreds of times.
        check_surface(verdict, promised, read_surface(fixture, with_commands="commands" in promised))

        check_writes(verdict, fixture)
        check_finalizing(verdict, fixture)
        if release >= (0, 2):
            check_restore(verdict, fixture)

    if release >= (0, 3):
        with open_fixture(binary, directory, archives=("node", "user")) as fixture:
            client = Client(fixture.node, fixture.home)
            client.wait_for_clock()
            user_files.check(verdict.expect, client, directory)

    with open_fixture(binary, directory, archives=("killed",)) as fixture:
        check_killed_node(verdict, fixture)
        unpack(directory / "node.tar.gz", fixture.home, "operator")
        check_rescue(verdict, fixture)

    if release >= (0, 4):
        with TemporaryDirectory(prefix="quartermaster-released-") as folder:
            unpack(directory / "pair.tar.gz", Path(folder))
            pair.check(verdict.expect, binary, Path(folder), release)


def check_additions(verdict: Verdict, binary: Path, directory: Path) -> None:
    """Uses what version 0.4 and later ones added, under both the release's rules and the newest ones."""
    release = version_of(directory)
    for finalize in (False, True):
        with open_fixture(binary, directory, archives=("node", "user")) as fixture:
            client = Client(fixture.node, fixture.home)
            client.credentials.update(fixture.credentials())
            client.wait_for_clock()
            if finalize:
                verdict.subject += "after finalizing: "
                client.command(0, "cluster", "upgrade", "--finalize", "--yes")
            rules_8.check(verdict.expect, client)
            if release >= (0, 5):
                rules_9.check(verdict.expect, client)
            if release >= (0, 6):
                rules_10.check(verdict.expect, client, release)
            if release >= (0, 7):
                rules_11.check(verdict.expect, client)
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


def as_recorded(response: Response) -> Response:
    """Replaces the current cluster time in a response with the recorded one."""
    text = response.text
    for late in range(1, LATE_SECONDS):
        moment = RECORDED_TIME + timedelta(seconds=late)
        text = text.replace(moment.isoformat(), RECORDED_TIME.isoformat())
        text = text.replace(f"{moment.timestamp():.0f}", f"{RECORDED_TIME.timestamp():.0f}")
    return response._replace(text=text)


def attention_key(item: dict[str, Any]) -> tuple[str, str, str]:
    return item["kind"], item.get("name") or "", item.get("text", "")


def response_differences(recorded: questions.Question, response: Response, release: Version) -> Iterator[Difference]:
    """Yields the differences between a response and the recorded one."""
    yield from differences(recorded["status"], response.status, "status")
    yield from differences(recorded["kind"], response.content_type, "content type")

    old, new = recorded["answer"], parse_body(response)
    if release in exceptions.MISSING_DATA:
        new = without_missing_data(new)
    if release in exceptions.EARLY_RENEWALS and re.search("/(attention|forecast|messages)", recorded["path"]):
        new = early_renewals.without_restored_warnings(new)
    if recorded["path"] == "/api/v1/attention" and response.status == 200:
        new["items"] = [item for item in new["items"] if item["kind"] not in LOCAL_ITEMS]
        if release in exceptions.UNDATED_EXPIRIES:
            for item in new["items"]:
                item["text"] = EXPIRY_DATE.sub(r"\1", item["text"])
        if release in exceptions.UNNAMED_SILENCE:
            for item in new["items"]:
                if item["kind"] == "slave_silent":
                    item["text"] = item["text"].partition(", most recently ")[0]
        if release in exceptions.ATTENTION_ORDER:
            # These releases did not rank the items by urgency.
            old = {**old, "items": sorted(old["items"], key=attention_key)}
            new["items"].sort(key=attention_key)

    is_native = recorded["path"].startswith("/api/v1/") or recorded["path"] == "/nothing"
    if is_native and "json" in recorded["kind"] and release in exceptions.WORDING:
        old, new = without_wording(old), without_wording(new)
    if "text/csv" in recorded["kind"] and release in exceptions.APPENDED_COLUMNS:
        # New columns go at the end.
        new = [next((row for row in old if line.startswith(f"{row},")), line) for line in new]

    is_text = "json" not in recorded["kind"] and isinstance(old, list) and isinstance(new, list)
    yield from lost_lines(old, new) if is_text else differences(old, new)


def check_surface(verdict: Verdict, old: dict[str, Any], new: dict[str, Any]) -> None:
    # Only the latest release keeps its commands, settings and OpenAPI document, which contain those of the earlier ones.
    for part in ("commands", "settings", "metrics"):
        for name, details in old.get(part, {}).items():
            verdict.judge(f"{part}: {name}", surface.lost({name: details}, new[part]))
    if "openapi" not in old:
        return

    before, after = old["openapi"], new["openapi"]
    verdict.judge("openapi: requests need no more than before", surface.new_requirements(before, after))
    verdict.judge("openapi: schemas", surface.lost_schemas(before, after))
    for path, methods in before["paths"].items():
        verdict.judge(f"openapi: {path}", surface.lost({path: methods}, after["paths"]))


def check_exit_codes(verdict: Verdict, codes: dict[str, int], fixture: RunningFixture) -> None:
    found = exits.exit_codes(fixture.binary, fixture.node.api, fixture.home, fixture.clock, list(codes))
    for (command, code), now in zip(codes.items(), found, strict=True):
        verdict.expect(f"exit code of quartermaster {command}", code, now)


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


def check_rescue(verdict: Verdict, fixture: RunningFixture) -> None:
    """Checks that a cluster can be rescued from a node whose upgrade was not finalized."""
    client = Client(fixture.node, fixture.home)
    fixture.node.kill()
    client.offline(0, "cluster", "rescue", "--data-dir", fixture.node.data, "--operator-dir", fixture.home / "operator", "--yes")
    fixture.node.start()
    verdict.expect("reports after a rescue", 20_100, client.call(200, "GET", "/api/v1/slaves/killed").get("used_bytes"))
    check_newest_rules(verdict, "after a rescue", client)


def check_killed_node(verdict: Verdict, fixture: RunningFixture) -> None:
    """Checks that a node that was killed while it ran the release still has every acknowledged write."""
    client = Client(fixture.node, fixture.home)
    expected = json.loads((fixture.home / "killed.json").read_text(encoding="utf-8"))
    verdict.expect(
        "the journal of a killed node", expected, client.call(200, "GET", f"/api/v1/journal/digest?seq={expected['seq']}")
    )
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
        pool.close()
        pool.join()
    print_verdict(total)
