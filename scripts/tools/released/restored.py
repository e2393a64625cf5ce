"""Checks that a restored cluster responds like the original in every dialect, using the first release's data.

scripts/tool released.restored check --binary NEW

It restores both a new backup and a stored one from before rules 6.
"""

import argparse
import json
import re
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any

from testkit import ROOT
from testkit.checks import Problem
from testkit.client import Client
from testkit.clock import parse_clock
from testkit.compat import UTC
from testkit.node import Node
from testkit.tool import run_main
from testkit.web import Response

from released.answers import parse_body
from released.check import Verdict, print_verdict
from released.compare import Difference, differences
from released.opened import RunningFixture, open_fixture
from released.record import recorded_requests

FIXTURES = ROOT / "tests" / "released" / "0.1"
STORED_BACKUP = ROOT / "tests" / "golden" / "rules-5.backup"
DELAY_SECONDS = 10
"""A restored node starts this long after the fixture's clock, so that cluster time is not ahead of its own clock."""
STOP_TIME = datetime(2026, 3, 31, 11, 1, 7, tzinfo=UTC)
"""The cluster time at which the release stopped."""
LATE_SECONDS = 120
"""How much later the time in a response can be. The node steps to its system clock, which is a minute ahead."""

NODE = r"\.members\[0\]\.(id|applied_seq|certificates_end|clock_ahead_ms|disk_free_bytes|disk_total_bytes|sync_us)"
LEASES = r"/api/v1/(sessions.*|seats/review/queue)"
EXPECTED_DIFFERENCES = [
    (r"/api/v1/(usage/days|seats/.*/history).*", r".*\.states?", "the rest of the backup's day is unknown"),
    (r"/api/v1/cluster", r"\.(node|leader)|" + NODE, "it has one new node: ids are not used twice"),
    (r"/api/v1/cluster", r"\.(term|time|clocks_ahead_ms)", "a new leader, and time has passed"),
    (r"/api/v1/cluster", r"\.(applied_seq|digest)", "the restore has added records"),
    (r"/api/v1/cluster", r"\.restored_from", "it names the original cluster"),
    (r"/api/v1/cluster", r"\.former_members.*", "the nodes of the old cluster are no longer members"),
    (r"/api/v1/cluster", r"\.backups\.last(_good)?", "a backup does not contain the record of its own completion"),
    (r"/api/v1/cluster", r"\.tickets", "tickets let nodes into the old cluster"),
    (r"/api/v1/journal.*", r"\.cluster_id", "the restored cluster has a new id"),
    (r"/_nodes/(_all/)?http", r"\.nodes\.[15]", "named by the node's id"),
    (r"/(livez|readyz).*", r"(\.checks)?\[[02]\](\.detail)?", "the last record, and the leader's id"),
    (LEASES, r".*\.(ends|last_beat)", "clients could not send heartbeats: they get one more lease"),
    (LEASES, r".*\.held_ms", "time has passed since the seats were taken"),
    (r"/api/v1/tokens(\?user=ann)?", r"\.items\[\d\]\.expires", "tokens of seats end with their leases"),
    (r"/svc/asyncFunctions.*", r".*\.(progress|updatedOn)", "functions make progress over time"),
    (r"/services/licenser/slaves\?count=2.*", r".*", "the cluster's id decides which page lists the node itself"),
]
"""Patterns for the paths and response fields that a restore changes, with the reason. All others must stay the same."""


def command(fixture: RunningFixture, *arguments: object) -> str:
    """Runs a command that must succeed."""
    client = Client(fixture.node, fixture.home)
    output = client.offline(0, *arguments)
    if client.failures:
        raise Problem("\n".join(client.failures))
    return output


def save(fixture: RunningFixture, file: Path) -> None:
    login_flags = ["--addr", fixture.node.api, "--user", "admin", "--password-file", fixture.home / "admin.password"]
    command(fixture, "backup", "save", file, "--ca", fixture.home / "operator" / "ca.pem", *login_flags)


def verify_backup(fixture: RunningFixture, file: Path) -> dict[str, Any]:
    """Verifies a backup's content and signature, and returns its description."""
    output = command(fixture, "backup", "verify", file, "--ca", fixture.home / "operator" / "ca.pem", "-o", "json")
    return dict(json.loads(output))


@contextmanager
def restored(fixture: RunningFixture, file: Path) -> Iterator[RunningFixture]:
    """Restores a backup, and runs the new cluster's node on other ports."""
    fixture.clock.set(parse_clock((FIXTURES / "clock").read_text(encoding="utf-8")) + timedelta(seconds=DELAY_SECONDS))
    data = fixture.home / f"from {file.name}"
    node = Node(fixture.binary, data, data.with_suffix(".log"), fixture.clock, ["--config", fixture.home / "serve.toml"])
    flags = ["--data-dir", data, "--operator-dir", fixture.home / "operator", "--node-name", "n1"]
    command(fixture, "cluster", "restore", file, *flags, "--peer", node.peer, "--api", node.api)
    try:
        node.start()
        yield RunningFixture(fixture.binary, node, fixture.home, fixture.clock)
    finally:
        node.stop()


def placeholders(fixture: RunningFixture) -> dict[str, str]:
    """Maps the cluster's id and the node's addresses to the placeholders that replace them in comparisons."""
    cluster = Client(fixture.node, fixture.home).call(200, "GET", "/api/v1/cluster")
    [node] = cluster["members"]
    names = {cluster["cluster_id"]: "<cluster>", cluster["cluster_id"].upper(): "<CLUSTER>"}
    return {**names, node["peer"]: "<peer>", node["api"].removeprefix("http://"): "<api>"}


def without_current_time(text: str) -> str:
    """Replaces the current cluster time in a response with the one at which the release stopped."""
    for late in range(1, LATE_SECONDS):
        moment = STOP_TIME + timedelta(seconds=late)
        text = text.replace(moment.isoformat(), STOP_TIME.isoformat())
        text = text.replace(f"{moment.timestamp():.0f}", f"{STOP_TIME.timestamp():.0f}")
    return text


def comparable(path: str, response: Response, names: dict[str, str]) -> dict[str, Any]:
    """Replaces ids and addresses with placeholders, and sorts the lists whose order depends on the cluster's id."""
    text = without_current_time(response.text)
    if not path.startswith("/api/v1/journal"):
        # Journal records keep their original ids and addresses, so only other responses need placeholders.
        for name, placeholder in names.items():
            text = text.replace(name, placeholder)
    body = parse_body(response._replace(text=text))
    if re.fullmatch(r"/services/licenser/(slaves|peers)", path):
        body = sorted(body)
    elif re.fullmatch(r"/services/licenser/(slaves|peers)\?output_mode=json", path):
        body["entry"].sort(key=lambda entry: str(entry["name"]))
    return {"status": response.status, "kind": response.content_type, "answer": body}


def changes(path: str, old: Any, new: Any) -> Iterator[Difference]:
    """Yields the fields that were removed, changed or added, except for those that a restore must change."""
    expected = [fields for pattern, fields, _ in EXPECTED_DIFFERENCES if re.fullmatch(pattern, path)]

    # `differences` ignores added fields, so compare in both directions.
    by_field = {difference.path: difference for difference in differences(old, new)}
    for reverse in differences(new, old):
        by_field[reverse.path] = Difference(reverse.path, reverse.new, reverse.old)

    for field, difference in by_field.items():
        if not any(re.fullmatch(rf"\.answer({fields})", field) for fields in expected):
            yield difference


def check(binary: Path) -> Verdict:
    """Compares the original node's responses with those after restoring a new backup, and the stored one."""
    verdict = Verdict()
    with open_fixture(binary, FIXTURES, archives=("node",)) as fixture:
        client = Client(fixture.node, fixture.home)
        requests = recorded_requests(FIXTURES)

        # Save the backup first, because some requests change the state, such as those with a wrong password.
        fresh = fixture.home / "fresh.backup"
        save(fixture, fresh)
        served_rules = client.call(200, "GET", "/api/v1/cluster")["rules"]

        # A restored cluster adopts the newest rules, so the original must have them too.
        client.command(0, "cluster", "upgrade", "--finalize", "--yes")
        client.check()
        names = placeholders(fixture)
        before = [
            comparable(question["path"], response, names)
            for question, response in zip(requests, fixture.responses(requests), strict=True)
        ]
        fixture.node.stop()

        for file, rules in ((fresh, served_rules), (STORED_BACKUP, 5)):
            backup = verify_backup(fixture, file)
            verdict.expect(f"{file.name}: rules", rules, backup["rules"])
            with restored(fixture, file) as restored_fixture:
                digest = Client(restored_fixture.node, fixture.home).call(
                    200, "GET", f"/api/v1/journal/digest?seq={backup['seq']}"
                )
                verdict.expect(f"{file.name}: the journal's digest", backup["digest"], digest["digest"])
                names = placeholders(restored_fixture)
                for question, old, response in zip(requests, before, restored_fixture.responses(requests), strict=True):
                    found = changes(question["path"], old, comparable(question["path"], response, names))
                    verdict.judge(f"{file.name}: {question['method']} {question['path']} as {question['as']}", found)
    return verdict


def main() -> None:
    parser = argparse.ArgumentParser(
        prog="scripts/tool released.restored", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("action", choices=("check",))
    parser.add_argument("--binary", type=Path, required=True, help="the build to check")
    print_verdict(check(parser.parse_args().binary.resolve()))


if __name__ == "__main__":
    run_main(main)
