"""Records the latest release's responses to a fixture in answers.json, and its interfaces in surface.json.

Some values change from run to run, or with the time. To find them, every request is sent in three runs, each on a fresh copy
of the fixture, and one of them with a later clock. For example, {"used": 5, "age": 1} and {"used": 5, "age": 46} are recorded
as {"used": 5, "age": "<varies>"}.
"""

import json
import re
import time
from pathlib import Path
from typing import Any

from testkit.checks import say, wait_until
from testkit.client import Client
from testkit.process import run
from testkit.web import Response, request

from released import exits, questions, surface
from released.answers import parse_body
from released.compare import VARIES, merged
from released.opened import RunningFixture, open_fixture

RUN_DELAYS = (0, 45, 0)
"""For each run, the number of seconds after the fixture's clock at which it starts."""
LOCAL_FIELDS = re.compile(r"disk_(free|total)_bytes|clocks?_ahead_ms|newest_rules")
"""The fields that depend on the machine or the build."""
FLUSH_METRIC = "quartermaster_db_flush_duration_seconds"
LIST_OF_CHOICES = re.compile(r", expected one of |this path (knows|supports)")
"""Matches the errors that list all valid choices, to which a later build may add."""


def mask_build_details(value: Any, build: set[str]) -> Any:
    """Replaces the values that depend on the build or the machine with `VARIES`. `build` has its version and revision."""
    if isinstance(value, dict):
        return {key: VARIES if LOCAL_FIELDS.fullmatch(key) else mask_build_details(item, build) for key, item in value.items()}
    if isinstance(value, list):
        return [mask_build_details(item, build) for item in value]
    if isinstance(value, str) and (value in build or LIST_OF_CHOICES.search(value)):
        return VARIES
    return value


def scraped_metrics(fixture: RunningFixture) -> dict[str, Any]:
    """Returns the type and labels of each metric that the node exports."""
    return surface.metrics(request(fixture.node.metrics, "GET", "/metrics").text)


def read_surface(fixture: RunningFixture) -> dict[str, Any]:
    """Returns a build's interfaces. Send the requests first, because some metrics only exist once they have been used."""
    wait_until("the first flush of the journal", lambda: FLUSH_METRIC in scraped_metrics(fixture))
    commands = surface.commands(fixture.binary)
    document = questions.send(questions.question("/api/v1/openapi.json"), fixture.node.api, "", fixture.credentials()).json()
    return {
        "openapi": document,
        "commands": commands,
        "settings": surface.settings(commands),
        "metrics": scraped_metrics(fixture),
    }


def recorded_requests(directory: Path) -> list[questions.Question]:
    return list(json.loads((directory / "answers.json").read_text(encoding="utf-8")))


def record_responses(binary: Path, out: Path, requests: list[questions.Question]) -> None:
    """Writes answers.json under the binary's newest rules, which its successor adopts as soon as it starts."""
    runs: list[list[Response]] = []
    for delay in RUN_DELAYS:
        say(f"{out.name}: sending {len(requests)} requests, {delay} seconds after the fixture's clock")
        with open_fixture(binary, out, delay) as fixture:
            client = Client(fixture.node, fixture.home)
            client.call(200, "POST", "/api/v1/cluster/upgrade")
            client.check()
            client.wait_for_clock()
            if delay:
                # While there are leases, the node adds two records a second. Imitate a slow machine, which sees more of them.
                time.sleep(2)
                # The last position also depends on the number of steps in which a build adopts these rules.
                client.call(200, "POST", "/api/v1/notices", {"notices": []})
                client.check()
            runs.append(fixture.responses(requests))

    write_responses(binary, out, requests, runs)


def record_surface(binary: Path, out: Path) -> None:
    with open_fixture(binary, out) as fixture:
        Client(fixture.node, fixture.home).wait_for_clock()
        fixture.responses(recorded_requests(out))
        write_surface(fixture, out)


def write_surface(fixture: RunningFixture, out: Path) -> None:
    cases = exits.CASES + exits.SIGNED_FILE_CASES
    commands = [command for _, command in cases]
    codes = exits.exit_codes(fixture.binary, fixture.node.api, fixture.home, fixture.clock, commands)
    for (expected, command), code in zip(cases, codes, strict=True):
        if code != expected:
            say(f"quartermaster {command}: exited with {code}, not {expected}")

    interfaces = {**read_surface(fixture), "exit_codes": dict(zip(commands, codes, strict=True))}
    (out / "surface.json").write_text(format_json(interfaces, 3) + "\n", encoding="utf-8")


def write_responses(binary: Path, out: Path, requests: list[questions.Question], runs: list[list[Response]]) -> None:
    about = json.loads(run(binary, "version", "-o", "json").stdout)
    build = {about["version"], about["revision"]} - {"unknown"}

    entries = []
    for question, response, *repetitions in zip(requests, *runs, strict=True):
        body = parse_body(response)
        for repetition in repetitions:
            body = merged(body, parse_body(repetition))

        body = mask_build_details(body, build)
        entries.append({**question, "status": response.status, "kind": response.content_type, "answer": body})

    (out / "answers.json").write_text(format_json(entries, 1) + "\n", encoding="utf-8")


def format_json(value: Any, depth: int) -> str:
    """Returns compact JSON in which each value down to `depth` has its own line, so that diffs are readable."""
    if depth and isinstance(value, dict):
        return "{\n" + ",\n".join(f"{json.dumps(key)}:{format_json(item, depth - 1)}" for key, item in value.items()) + "}"
    if depth and isinstance(value, list):
        return "[\n" + ",\n".join(format_json(item, depth - 1) for item in value) + "]"
    return json.dumps(value, ensure_ascii=False, separators=(",", ":"))
