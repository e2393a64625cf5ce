"""Opens a released build's fixture with another build: whatever was promised must hold, more is welcome."""

import json
from collections.abc import Iterable, Iterator
from datetime import datetime, timedelta
from itertools import islice
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from compat import UTC, parse_toml
from testkit.checks import Problem, wait_until
from testkit.client import Client
from testkit.process import Daemon, run
from testkit.web import Response

from released import exits, pair, questions, rules_8, rules_9, rules_10, surface, user_files
from released.compare import Difference, differences, lost_lines, without_wording
from released.corrections import (
    CORRECTED_RELEASES,
    EARLY_DAYS,
    add_old_agents,
    add_signing_advice,
    correct_accounting,
    correct_attention,
    correct_defaults,
    correct_demand,
    correct_idle_days,
    correct_metrics,
    corrected,
    without_missing_data,
)
from released.opened import Opened, opened, unpack
from released.record import scraped_metrics, seen, shown

MAX_DIFFERENCES_SHOWN = 5
SETTLE_SECONDS = 20
FLUSH_METRIC = "quartermaster_db_flush_duration_seconds"
FIRST = "f014c14"
BEFORE_RULES_8 = (FIRST, "35f2d7e", "7a7d9ae")
BEFORE_RULES_9 = (*BEFORE_RULES_8, "1158ab4")
BEFORE_RULES_10 = (*BEFORE_RULES_9, "4e5e9b6")
RECORDED = datetime(2026, 3, 31, 11, 1, 7, tzinfo=UTC)
"""Cluster time in the first release's recorded answers."""
LATE_SECONDS = 120
"""How much later it may be in a new answer: the node steps to its wall clock, which is a minute ahead."""


class Verdict:
    """Counts what holds, and keeps what does not."""

    def __init__(self) -> None:
        self.subject = ""
        self.passed = 0
        self.failures: list[str] = []

    def judge(self, what: str, found: Iterable[object]) -> None:
        """Nothing found is well."""
        told = list(islice(found, MAX_DIFFERENCES_SHOWN))
        if told:
            self.failures.append("\n".join([self.subject + what, *(f"    {one}" for one in told)]))
        else:
            self.passed += 1

    def expect(self, what: str, wanted: object, found: object) -> None:
        self.judge(what, [] if wanted == found else [f"{found!r}, not {wanted!r}"])


def check(verdict: Verdict, binary: Path, fixtures: Path) -> None:
    asked = json.loads((fixtures / "answers.json").read_text(encoding="utf-8"))
    promised = json.loads((fixtures / "surface.json").read_text(encoding="utf-8"))
    if fixtures.name in BEFORE_RULES_10:
        correct_defaults(promised["commands"])
        for one in asked:
            correct_demand(one)
    for one in asked:
        add_signing_advice(one)
    if fixtures.name in (*CORRECTED_RELEASES, "1158ab4"):
        for one in asked:
            correct_accounting(one)
    if fixtures.name in EARLY_DAYS:
        for one in asked:
            correct_attention(one, fixtures.name)
            correct_idle_days(one, fixtures.name)
    if fixtures.name == "1158ab4":
        for one in asked:
            add_old_agents(one)
    if fixtures.name in CORRECTED_RELEASES:
        asked = [corrected(one) for one in asked]
        correct_metrics(promised["metrics"])
    with opened(binary, fixtures) as at:
        if fixtures.name == FIRST:
            responses = [as_recorded(response) for response in at.responses(asked)]
        else:
            Client(at.node, at.home).wait_for_clock()
            responses = at.responses(asked)
        for one, response in zip(asked, responses, strict=True):
            verdict.judge(f"{one['method']} {one['path']} as {one['as']}", changes(one, response))
        endings(verdict, promised["exit_codes"], at)
        if FLUSH_METRIC in promised["metrics"]:
            # An optimized build gets here before its first flush, which creates the metric.
            wait_until("the first flush of the journal", lambda: FLUSH_METRIC in scraped_metrics(at))
        surfaces(verdict, promised, seen(at))
        goes_on(verdict, at)
        finalized(verdict, at)
        if fixtures.name != FIRST:
            restored(verdict, at)
    if (fixtures / "user.tar.gz").exists():
        with opened(binary, fixtures, archives=("node", "user")) as at:
            client = Client(at.node, at.home)
            client.wait_for_clock()
            user_files.check(verdict.expect, client, fixtures)
    with opened(binary, fixtures, archives=("killed",)) as at:
        killed(verdict, at)
        unpack(fixtures / "node.tar.gz", at.home, "operator")
        rescued(verdict, at)
    if fixtures.name not in BEFORE_RULES_8:
        check_additions(verdict, binary, fixtures)


def check_additions(verdict: Verdict, binary: Path, fixtures: Path) -> None:
    """Uses what version 0.4 and later ones added, under both the release's rules and the newest ones."""
    with TemporaryDirectory(prefix="quartermaster-released-") as folder:
        unpack(fixtures / "pair.tar.gz", Path(folder))
        pair.check(verdict.expect, binary, Path(folder))

    for finalize in (False, True):
        with opened(binary, fixtures, archives=("node", "user")) as at:
            client = Client(at.node, at.home)
            client.credentials.update(at.who())
            client.wait_for_clock()
            if finalize:
                verdict.subject += "after finalizing: "
                client.command(0, "cluster", "upgrade", "--finalize", "--yes")
            rules_8.check(verdict.expect, client)
            if fixtures.name not in BEFORE_RULES_9:
                rules_9.check(verdict.expect, client)
            if fixtures.name not in BEFORE_RULES_10:
                rules_10.check(verdict.expect, client)


def as_recorded(response: Response) -> Response:
    """The answer as it would be at the recorded cluster time."""
    text = response.text
    for late in range(1, LATE_SECONDS):
        moment = RECORDED + timedelta(seconds=late)
        text = text.replace(moment.isoformat(), RECORDED.isoformat())
        text = text.replace(f"{moment.timestamp():.0f}", f"{RECORDED.timestamp():.0f}")
    return response._replace(text=text)


def attention_key(item: dict[str, Any]) -> tuple[str, str, str]:
    return item["kind"], item.get("name") or "", item.get("text", "")


def changes(one: questions.Question, response: Response) -> Iterator[Difference]:
    """How an answer differs from the recorded one."""
    yield from differences(one["status"], response.status, "status")
    yield from differences(one["kind"], response.content_type, "content type")
    old, new = one["answer"], without_missing_data(shown(response))
    if one["path"] == "/api/v1/attention" and response.status == 200:
        # Most items about the cluster describe the machine and the unfinished upgrade, not the release's data.
        new["items"] = [item for item in new["items"] if item["topic"] != "cluster" or item["kind"] == "broad_trust_rule"]
        # The ranking is advice, and has tests of its own. Programs rely on the items.
        old = {**old, "items": sorted(old["items"], key=attention_key)}
        new["items"].sort(key=attention_key)
    is_native = one["path"].startswith("/api/v1/") or one["path"] == "/nothing"
    if is_native and "json" in one["kind"]:
        old, new = without_wording(old), without_wording(new)
    if "text/csv" in one["kind"]:
        # New columns go at the end.
        new = [next((row for row in old if line.startswith(f"{row},")), line) for line in new]
    texts = "json" not in one["kind"] and isinstance(old, list) and isinstance(new, list)
    yield from lost_lines(old, new) if texts else differences(old, new)


def surfaces(verdict: Verdict, old: dict[str, Any], new: dict[str, Any]) -> None:
    common = new["commands"]["quartermaster"][surface.CLIENT]
    for about in new["commands"].values():
        # a flag that all commands take is one of each command
        about["Options"] = {**common, **about.get("Options", {})}
    for part in ("commands", "settings", "metrics"):
        for name, about in old[part].items():
            verdict.judge(f"{part}: {name}", surface.lost({name: about}, new[part]))
    before, after = surface.loosened(old["openapi"]), surface.loosened(new["openapi"])
    surface.correct_parameter_types(before)
    after = surface.inlined(after, before)
    verdict.judge("openapi: requests need no more than before", surface.demands(before, after))
    verdict.judge("openapi: schemas", surface.lost_schemas(before, after))
    for path, methods in before["paths"].items():
        verdict.judge(f"openapi: {path}", surface.lost({path: methods}, after["paths"]))


def endings(verdict: Verdict, codes: dict[str, int], at: Opened) -> None:
    found = exits.ended(at.binary, at.node.api, at.home, at.clock, list(codes))
    for (command, code), now in zip(codes.items(), found, strict=True):
        verdict.expect(f"exit code of quartermaster {command}", code, now)


def goes_on(verdict: Verdict, at: Opened) -> None:
    """The cluster takes writes, an agent's spool counts once, and all of it is there after a restart."""
    client = Client(at.node, at.home)
    report = {"slave": "after the upgrade", "sequence": 1, "rows": [{"bytes": 4711, "sourcetype": "syslog"}]}
    client.call(200, "POST", "/api/v1/usage", report)
    client.call(200, "PATCH", "/api/v1/pools/databases", {"description": "edited after the upgrade"})
    token = client.call(200, "POST", "/api/v1/login", {"username": "bob", "password": "bob's second password"}, "nobody").get(
        "token"
    )
    client.add_token("bob", str(token))
    verdict.judge("the cluster goes on writing", client.failures)
    size = spool(verdict, at, client)
    verdict.expect("exit code of a node that is told to stop", 0, at.node.stop())
    at.node.start()
    verdict.expect(
        "a report after a restart", 4711, client.call(200, "GET", "/api/v1/slaves/after%20the%20upgrade").get("used_bytes")
    )
    edited = client.call(200, "GET", "/api/v1/pools/databases").get("description")
    verdict.expect("an edited pool after a restart", "edited after the upgrade", edited)
    verdict.expect("a login after a restart", "bob", client.call(200, "GET", "/api/v1/whoami", who="bob").get("username"))
    verdict.expect("an agent's bytes after a restart", size, client.call(200, "GET", "/api/v1/slaves/AGENT-1").get("used_bytes"))


def has_newest_rules(verdict: Verdict, when: str, client: Client) -> None:
    """The newest rules are in force, the directory keeps older builds out, and what rules 6 brought works."""
    cluster = client.call(200, "GET", "/api/v1/cluster")
    newest = cluster["members"][0]["newest_rules"]
    verdict.expect(f"rules {when}", newest, cluster["rules"])
    noted = parse_toml((client.node.data / "node.toml").read_text(encoding="utf-8"))
    verdict.expect(f"rules in node.toml {when}", newest, noted.get("needs_a_quartermaster_that_knows_rules"))
    client.call(200, "PATCH", "/api/v1/pools/web", {"description": when}, quartermaster_reason=when)
    records = client.call(200, "GET", f"/api/v1/journal?after={cluster['applied_seq']}&object=web")["records"]
    verdict.expect(f"a reason {when}", [when], [record["origin"]["reason"] for record in records])
    verdict.judge(f"requests and commands {when}", client.failures)


def finalized(verdict: Verdict, at: Opened) -> None:
    """The cluster goes straight to the newest rules, and what it signed before still holds."""
    client = Client(at.node, at.home)
    client.command(0, "cluster", "upgrade", "--finalize", "--yes")
    at.node.kill()
    at.node.start()
    has_newest_rules(verdict, "after finalizing", client)
    at.node.stop()
    with open(at.node.data / "promise", "rb") as log:
        verdict.judge("the write-ahead log", ["has no mark of its own"] if log.read(8) == b"qmprom01" else [])
    position = at.home / "signed" / "position.txt"
    signed = ["--ca", at.home / "operator" / "ca.pem", "--checkpoint", position] if position.exists() else []
    result = run(at.binary, "journal", "verify", "--data-dir", at.node.data, *signed, clock=at.clock, check=False)
    verdict.judge("journal verify", [result.stderr] if result.returncode else [])


def restored(verdict: Verdict, at: Opened) -> None:
    """The released build's backup begins a cluster that has its records."""
    client = Client(at.node, at.home)
    signed, operator = at.home / "signed", at.home / "operator"
    at.node.data = at.home / "restored"
    where = ["--data-dir", at.node.data, "--operator-dir", operator, "--peer", at.node.peer, "--api", at.node.api]
    client.offline(0, "cluster", "restore", signed / "cluster.backup", "--node-name", "n1", *where)
    at.node.start()
    client.command(0, "journal", "verify", "--ca", operator / "ca.pem", "--checkpoint", signed / "position.txt")
    has_newest_rules(verdict, "after a restore", client)


def rescued(verdict: Verdict, at: Opened) -> None:
    """So does the disk of a node whose upgrade was not finalized."""
    client = Client(at.node, at.home)
    at.node.kill()
    client.offline(0, "cluster", "rescue", "--data-dir", at.node.data, "--operator-dir", at.home / "operator", "--yes")
    at.node.start()
    verdict.expect("reports after a rescue", 20_100, client.call(200, "GET", "/api/v1/slaves/killed").get("used_bytes"))
    has_newest_rules(verdict, "after a rescue", client)


def killed(verdict: Verdict, at: Opened) -> None:
    """A node that the released build left by being killed has all that it had acknowledged."""
    client = Client(at.node, at.home)
    wanted = json.loads((at.home / "killed.json").read_text(encoding="utf-8"))
    verdict.expect("the journal of a killed node", wanted, client.call(200, "GET", f"/api/v1/journal/digest?seq={wanted['seq']}"))
    verdict.expect("reports of a killed node", 20_100, client.call(200, "GET", "/api/v1/slaves/killed").get("used_bytes"))


def spool(verdict: Verdict, at: Opened, client: Client) -> int:
    """An agent goes on where the released one stopped; the bytes of its files."""
    folder = at.home / "agent"
    size = sum(path.stat().st_size for path in (folder / "logs").iterdir())
    verdict.judge("the agent's spool", [] if at.agent_status().get("pending_bytes") else ["nothing waits in it"])
    command = [at.binary, "agent", "--config", "agent.toml", "--addr", at.node.api]
    agent = Daemon(*command, log=at.home / "agent.log", clock=at.clock, cwd=folder)
    try:
        wait_until(
            f"the agent has counted {size} bytes or exited",
            lambda: at.agent_status().get("counted_bytes") == size or agent.process.poll() is not None,
            SETTLE_SECONDS,
        )
    finally:
        code = agent.stop()
    verdict.judge("an agent ends well", [agent.log_tail()] if code else [])
    again = run(at.binary, *command[1:], "--once", clock=at.clock, cwd=folder, check=False)
    verdict.judge("an agent that looks once more", [again.stderr] if again.returncode else [])
    verdict.expect("an agent's bytes", size, client.call(200, "GET", "/api/v1/slaves/AGENT-1").get("used_bytes"))
    return size


def tell(verdict: Verdict) -> None:
    """Ends with what failed, or with how much holds."""
    for failure in verdict.failures:
        print(failure)
    print(f"{verdict.passed} passed, {len(verdict.failures)} failed")
    if verdict.failures:
        raise SystemExit(1)


def main(binary: Path, releases: list[Path]) -> None:
    verdict = Verdict()
    for fixtures in releases:
        if not (fixtures / "answers.json").is_file():
            raise Problem(f"{fixtures} holds no fixture")
        verdict.subject = f"{fixtures.name}: "
        check(verdict, binary, fixtures)
    tell(verdict)
