"""What a released build itself answers on its own fixture, and what programs see of it."""

import json
import re
import time
from pathlib import Path
from typing import Any

from testkit.checks import say
from testkit.client import Client
from testkit.node import is_first_release, version
from testkit.web import Response, request

from released import exits, history, questions, surface
from released.compare import VARIES, merged
from released.opened import Opened, opened

LATER = 45
"""Seconds after which everything is asked once more: what time alone changes is marked, too."""
LOCAL = re.compile(r"disk_(free|total)_bytes|clocks?_ahead_ms|newest_rules")
"""Fields that depend on the machine or the build."""
REVISION = re.compile(r"[0-9a-f]{40}")


def shown(response: Response) -> Any:
    """A body as it is compared: JSON, or lines."""
    value = response.json() if "json" in response.content_type else None
    return response.text.splitlines() if value is None else value


def without(value: Any, version: str) -> Any:
    """Marks what a newer build says differently on purpose: its version and revision, and lists of all that it knows."""
    if isinstance(value, dict):
        return {key: VARIES if LOCAL.fullmatch(key) else without(one, version) for key, one in value.items()}
    if isinstance(value, list):
        return [without(one, version) for one in value]
    if not isinstance(value, str):
        return value
    told = (
        value == version
        or REVISION.fullmatch(value)
        or ", expected one of " in value
        or re.search("this path (knows|supports)", value)
    )
    return VARIES if told else value


def settled(path: str, body: Any) -> Any:
    """Leaves out what the released build says differently before and after a restart.

    Of a report with more rows than the threshold it counts sources under no name, and after a restart under their own.
    """
    if "by=source&" in f"{path}&":
        for day in body["days"]:
            if day["day"] == history.SQUASHED:
                day["rows"] = VARIES
    return body


def scraped_metrics(at: Opened) -> dict[str, Any]:
    """Returns the type and labels of each metric that the node exports."""
    return surface.metrics(request(at.node.metrics, "GET", "/metrics").text)


def seen(at: Opened) -> dict[str, Any]:
    """The surface of a build, after the questions were asked."""
    commands = surface.commands(at.binary)
    document = questions.put(questions.question("/api/v1/openapi.json"), at.node.api, "", at.who()).json()
    found = {"openapi": document, "commands": commands, "settings": surface.settings(commands)}
    return {**found, "metrics": scraped_metrics(at)}


def record(binary: Path, out: Path, asked: list[questions.Question]) -> None:
    """Asks three times, at two moments: what differs is marked. Then notes the surface."""
    own, is_first = version(binary), is_first_release(binary)
    cases = exits.CASES if is_first else exits.CASES + exits.SIGNED
    runs: list[list[Response]] = []
    for late in (0, LATER, 0):
        say(f"asking {len(asked)} questions, {late} seconds after the fixture's clock")
        with opened(binary, out, late) as at:
            if not is_first:
                Client(at.node, at.home).wait_for_clock()
            # while leases are alive, records are added twice a second: a slow machine sees more of them
            time.sleep(2 if late else 0)
            runs.append(at.responses(asked))
            if len(runs) == 3:
                commands = [command for _, command in cases]
                codes = exits.ended(binary, at.node.api, at.home, at.clock, commands)
                found = {**seen(at), "exit_codes": dict(zip(commands, codes, strict=True))}
    for (wanted, command), code in zip(cases, codes, strict=True):
        if code != wanted:
            say(f"quartermaster {command}: ended with {code}, not {wanted}")
    (out / "surface.json").write_text(lines(found, 3) + "\n", encoding="utf-8")
    told = []
    for one, first, *others in zip(asked, *runs, strict=True):
        body = shown(first)
        for other in others:
            body = merged(body, shown(other))
        body = without(body, own)
        told.append(
            {
                **one,
                "status": first.status,
                "kind": first.content_type,
                "answer": settled(one["path"], body) if is_first else body,
            }
        )
    (out / "answers.json").write_text(lines(told, 1) + "\n", encoding="utf-8")


def lines(value: Any, depth: int) -> str:
    """Compact JSON, with a line for each value down to this depth."""
    if depth and isinstance(value, dict):
        return "{\n" + ",\n".join(f"{json.dumps(key)}:{lines(one, depth - 1)}" for key, one in value.items()) + "}"
    if depth and isinstance(value, list):
        return "[\n" + ",\n".join(lines(one, depth - 1) for one in value) + "]"
    return json.dumps(value, ensure_ascii=False, separators=(",", ":"))
