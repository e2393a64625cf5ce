"""A restored cluster answers as the one that was saved: on the first release's data, in every dialect.

restored.py check --binary NEW
restored.py make --binary NEW --out tests/golden/rules-5.backup

`make` saves what `check` restores besides a new backup: one from before the cluster had rules 6.
"""

import argparse
import json
import re
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import timedelta
from pathlib import Path
from typing import Any

from testkit import ROOT
from testkit.checks import Problem
from testkit.client import Client
from testkit.clock import parse_clock
from testkit.node import Node
from testkit.tool import run_main
from testkit.web import Response

from released import questions
from released.check import Verdict, as_recorded, tell
from released.compare import Difference, differences
from released.opened import Opened, opened
from released.record import shown

FIXTURES = ROOT / "tests" / "released" / "f014c14"
STORED = ROOT / "tests" / "golden" / "rules-5.backup"
LATER = 10
"""Seconds after the fixture's clock at which a restored node starts: cluster time is not ahead of it then."""

NODE = r"\.members\[0\]\.(id|applied_seq|certificates_end|clock_ahead_ms|disk_free_bytes|disk_total_bytes|sync_us)"
LEASES = r"/api/v1/(sessions.*|seats/review/queue)"
DIFFERS = [
    (r"/api/v1/(usage/days|seats/.*/history).*", r".*\.states?", "the rest of the backup's day is unknown"),
    (r"/api/v1/pools.*", r".*\.gate", "the restored cluster has the newest rules, under which pools have gates"),
    (r"/api/v1/seats/[^/]+", r"\.(rules\.order|limits)", "it has the newest rules, under which queues have an order and limits"),
    (LEASES, r".*\.keeps_places", "it has the newest rules, under which a job that returns an unused seat keeps its place"),
    (r"/api/v1/cluster", r"\.(node|leader)|" + NODE, "it has one new node: ids are not used twice"),
    (r"/api/v1/cluster", r"\.(term|time|clocks_ahead_ms)", "a new leader, and time has gone on"),
    (r"/api/v1/cluster", r"\.(applied_seq|digest|rules)", "records were added: newer rules, and the restore"),
    (r"/api/v1/.*", r"(\.items\[\d+\])?\.etag", "it has the newest rules, under which what can be edited has a tag"),
    (r"/api/v1/cluster", r"\.restored_from", "it says of which cluster it is"),
    (r"/api/v1/cluster", r"\.former_members.*", "the nodes of the old cluster are no longer members"),
    (r"/api/v1/cluster", r"\.tickets", "tickets let nodes into the old cluster"),
    (r"/api/v1/journal.*", r"\.cluster_id", "it says of which cluster it is"),
    (r"/_nodes/(_all/)?http", r"\.nodes\.[15]", "named by the node's id"),
    (r"/(livez|readyz).*", r"(\.checks)?\[[02]\](\.detail)?", "the last record, and the leader's id"),
    (LEASES, r".*\.(ends|last_beat)", "clients could not send heartbeats: they get one more lease"),
    (LEASES, r".*\.held_ms", "time has passed since the seats were taken"),
    (r"/api/v1/tokens(\?user=ann)?", r"\.items\[\d\]\.expires", "tokens of seats end with their leases"),
    (r"/api/v1/tokens.*", r"\.items\[\d\]\.last_used", "it has the newest rules, under which a token's use is recorded"),
    (r"/api/v1/whoami", r"\.seat", "it has the newest rules, under which a seat's token is limited to that seat"),
    (r"/api/v1/seats/review/history.*", r"\.(items|total)", "the day's first lease begins its row"),
    (r"/svc/asyncFunctions.*", r".*\.(progress|updatedOn)", "they go on with time"),
    (r"/services/licenser/slaves\?count=2.*", r".*", "the node itself is listed by the cluster's id: on this page or not"),
]
"""Questions, fields of their answers, and why these are others after a restore. All else must be the same."""


def command(at: Opened, *arguments: object) -> str:
    """Runs a command that must succeed."""
    client = Client(at.node, at.home)
    said = client.offline(0, *arguments)
    if client.failures:
        raise Problem("\n".join(client.failures))
    return said


def save(at: Opened, file: Path) -> None:
    reach = ["--addr", at.node.api, "--user", "admin", "--password-file", at.home / "admin.password"]
    command(at, "backup", "save", file, "--ca", at.home / "operator" / "ca.pem", *reach)


def head(at: Opened, file: Path) -> dict[str, Any]:
    """Of what the backup is, after every byte and its signature were checked."""
    said = command(at, "backup", "verify", file, "--ca", at.home / "operator" / "ca.pem", "-o", "json")
    return dict(json.loads(said))


@contextmanager
def restored(at: Opened, file: Path) -> Iterator[Opened]:
    """A node of a new cluster that goes on from the backup, on other ports."""
    at.clock.set(parse_clock((FIXTURES / "clock").read_text(encoding="utf-8")) + timedelta(seconds=LATER))
    data = at.home / f"from {file.name}"
    node = Node(at.binary, data, data.with_suffix(".log"), at.clock, ["--config", at.home / "serve.toml"])
    where = ["--data-dir", data, "--operator-dir", at.home / "operator", "--node-name", "n1"]
    command(at, "cluster", "restore", file, *where, "--peer", node.peer, "--api", node.api)
    try:
        node.start()
        yield Opened(at.binary, node, at.home, at.clock)
    finally:
        node.stop()


def own(at: Opened) -> dict[str, str]:
    """The names of a cluster and its node, and what stands for them when answers are compared."""
    cluster = Client(at.node, at.home).call(200, "GET", "/api/v1/cluster")
    [node] = cluster["members"]
    names = {cluster["cluster_id"]: "<cluster>", cluster["cluster_id"].upper(): "<CLUSTER>"}
    return {**names, node["peer"]: "<peer>", node["api"].removeprefix("http://"): "<api>"}


def comparable(path: str, response: Response, names: dict[str, str]) -> dict[str, Any]:
    """An answer without the names of its node. Lists in which the node itself stands by its id get another order."""
    text = as_recorded(response).text
    if not path.startswith("/api/v1/journal"):
        # records keep the names that they were written with
        for name, general in names.items():
            text = text.replace(name, general)
    body = shown(response._replace(text=text))
    if re.fullmatch(r"/services/licenser/(slaves|peers)", path):
        body = sorted(body)
    elif re.fullmatch(r"/services/licenser/(slaves|peers)\?output_mode=json", path):
        body["entry"].sort(key=lambda entry: str(entry["name"]))
    return {"status": response.status, "kind": response.content_type, "answer": body}


def changes(path: str, old: Any, new: Any) -> Iterator[Difference]:
    """What is gone, other or new, except for what must differ."""
    expected = [fields for asked, fields, _ in DIFFERS if re.fullmatch(asked, path)]
    added = (Difference(one.path, one.new, one.old) for one in differences(new, old))
    for one in {one.path: one for found in (differences(old, new), added) for one in found}.values():
        if not any(re.fullmatch(rf"\.answer({fields})", one.path) for fields in expected):
            yield one


def check(binary: Path) -> Verdict:
    """Asks before the node is stopped, and after it was restored: from a new backup, and from the stored one."""
    verdict = Verdict()
    with opened(binary, FIXTURES, archives=("node",)) as at:
        client = Client(at.node, at.home)
        client.credentials = at.who()
        asked = questions.everything(client)
        verdict.judge("what can be asked", client.failures)
        # saved first: questions leave traces, too, such as failed logins
        fresh = at.home / "fresh.backup"
        save(at, fresh)
        names = own(at)
        before = [comparable(one["path"], response, names) for one, response in zip(asked, at.responses(asked), strict=True)]
        at.node.stop()
        for file in (fresh, STORED):
            about = head(at, file)
            verdict.expect(f"{file.name}: rules", 5, about["rules"])
            with restored(at, file) as again:
                digest = Client(again.node, at.home).call(200, "GET", f"/api/v1/journal/digest?seq={about['seq']}")
                verdict.expect(f"{file.name}: the journal's digest", about["digest"], digest["digest"])
                names = own(again)
                for one, old, response in zip(asked, before, again.responses(asked), strict=True):
                    found = changes(one["path"], old, comparable(one["path"], response, names))
                    verdict.judge(f"{file.name}: {one['method']} {one['path']} as {one['as']}", found)
    return verdict


def make(binary: Path, out: Path) -> None:
    with opened(binary, FIXTURES, archives=("node",)) as at:
        save(at, at.home / "made.backup")
        shutil.copyfile(at.home / "made.backup", out)


def main() -> None:
    parser = argparse.ArgumentParser(
        prog="scripts/tool released.restored", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("what", choices=("check", "make"))
    parser.add_argument("--binary", type=Path, required=True, help="the build to check, or to make the stored backup with")
    parser.add_argument("--out", type=Path, default=STORED, help="where the stored backup goes (default: %(default)s)")
    options = parser.parse_args()
    if options.what == "make":
        make(options.binary.resolve(), options.out)
    else:
        tell(check(options.binary.resolve()))


if __name__ == "__main__":
    run_main(main)
