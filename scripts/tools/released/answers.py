"""Compares a response with a recorded one.

The vendors' APIs must keep every word. In our own API, fields, figures and ids must stay, but sentences may be reworded.
"""

import csv
import re
from collections import defaultdict
from collections.abc import Iterator
from typing import Any

from testkit.web import Response

from released.compare import ABSENT, VARIES, Difference, differences, lost_lines
from released.questions import Question

Item = dict[str, Any]

LOCAL_ITEMS = ("upgrade", "disk_fills_up", "disk_nearly_full", "merges_skipped", "node_overloaded")
"""The items of /attention that describe the unfinished upgrade or this machine, and not a release's data."""
ADVICE = ("text", "next_step", "command")
"""The fields of such an item that are written for people. Its figures are also in the view of the object that it names."""
ERROR_TEXTS = re.compile(r"\.(error\.(message|hint)|refusal\.message|refused\.message|explanation\.rule)$")
"""Programs rely on the `code` and `numbers` beside these texts."""
SENTENCES = re.compile(
    r"(?<!\.messages)\.text$|\.(notes|problems|warnings|changes\.\d+|checks\.\w+\.detail|losses\.what|verdict\.reason)$"
    r"|\.explanation\.(since|would_pass_if|note)$|^\.csv\.(reason|loses)$"
)
"""The fields with a sentence or a list of sentences. The messages of a source are stored data, and must stay as they are."""
FIGURE = re.compile(r"\b[0-9a-f]{8,}\b|\d+(?:[-.:]\d+)*")
"""An id, a number, a date or a time."""


def parse_body(response: Response) -> Any:
    """Returns a body as a JSON value, or else as a list of lines."""
    value = response.json() if "json" in response.content_type else None
    return response.text.splitlines() if value is None else value


def response_differences(recorded: Question, response: Response) -> Iterator[Difference]:
    yield from differences(recorded["status"], response.status, "status")
    yield from differences(recorded["kind"], response.content_type, "content type")
    if (recorded["status"], recorded["kind"]) != (response.status, response.content_type):
        return

    old, new = recorded["answer"], parse_body(response)
    if "text/csv" in recorded["kind"]:
        yield from table_differences(old, new)
    elif "json" not in recorded["kind"] and isinstance(old, list):
        yield from lost_lines(old, new)
    elif recorded["path"].startswith("/api/v1/attention") and response.status == 200:
        yield from attention_differences(old["items"], new["items"])
    elif recorded["path"].startswith(("/livez", "/readyz")):
        yield from view_differences(with_named_checks(old), with_named_checks(new))
    elif recorded["path"].startswith(("/api/v1/", "/nothing")):
        yield from view_differences(with_sorted_missing_data(old), with_sorted_missing_data(new))
    else:
        yield from differences(old, new)


def attention_differences(old: list[Item], new: list[Item]) -> Iterator[Difference]:
    """Yields the items that have disappeared, appeared or changed. Their order does not matter."""
    before, after = grouped(old), grouped(new)
    for name in sorted(before.keys() | after.keys()):
        yield from differences(before.get(name, ABSENT), after.get(name, ABSENT), name)


def grouped(items: list[Item]) -> dict[str, list[Item]]:
    """Groups the items by their kind and name, and masks their advice."""
    groups = defaultdict(list)
    for item in sorted(items, key=lambda item: item["severity"]):
        if item["kind"] not in LOCAL_ITEMS:
            groups[f"{item['kind']}({item['name'] or ''})"].append(item | {field: VARIES for field in ADVICE if field in item})
    return groups


def with_named_checks(health: Any) -> Any:
    """Turns the list of checks into fields, so that a later build can add one."""
    return {**health, "checks": {check["name"]: check for check in health["checks"]}}


def with_sorted_missing_data(view: Any) -> Any:
    """Sorts the missing data of a statement, whose order only says what to settle first."""
    if not isinstance(view, dict) or not isinstance(view.get("missing_data"), list):
        return view
    return {
        **view,
        "missing_data": sorted(view["missing_data"], key=lambda entry: (entry["slave"], entry["reason"], entry["from"])),
    }


def table_differences(old: list[str], new: list[str]) -> Iterator[Difference]:
    """Yields the changes in a CSV file, to which a later build may append columns."""
    [columns, *old_rows], [new_columns, *new_rows] = csv.reader(old), csv.reader(new)
    yield from differences(columns, new_columns[: len(columns)], "columns")

    def records(rows: list[list[str]]) -> dict[str, Any]:
        return {"csv": [VARIES if row == [VARIES] else dict(zip(columns, row, strict=False)) for row in rows]}

    yield from view_differences(records(old_rows), records(new_rows))


def view_differences(old: Any, new: Any) -> Iterator[Difference]:
    """Yields the changes in a view of our own API, except for rewordings."""
    return (difference for difference in differences(old, new) if not is_rewording(difference))


def is_rewording(difference: Difference) -> bool:
    """Returns true if only the words of a text have changed. A sentence can gain figures, but must keep those that it had."""
    if difference.new == ABSENT or type(difference.old) is not type(difference.new):
        return False

    field = re.sub(r"\[\d+]", "", difference.path)
    if ERROR_TEXTS.search(field):
        return True
    return bool(SENTENCES.search(field)) and figures(difference.old) <= figures(difference.new)


def figures(sentences: object) -> set[str]:
    return set(FIGURE.findall(str(sentences)))
