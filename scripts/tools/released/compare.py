"""Compares what was answered with what is answered: more is welcome, less or something else is not."""

import re
from collections.abc import Iterator
from typing import Any, NamedTuple

VARIES = "<varies>"
"""Stands in a recorded answer for what changes from run to run: it must be there, with any value."""
ABSENT = "<absent>"
ERROR_TEXTS = (".error.message", ".error.hint", ".refusal.message", ".explanation.rule")
"""Programs rely on the `code` and `numbers` beside these texts."""
SENTENCES = (
    ".text",
    ".notes",
    ".next_step",
    ".problems",
    ".explanation.since",
    ".explanation.would_pass_if",
    ".explanation.note",
)


class Difference(NamedTuple):
    """A place within a document where something is gone or has changed."""

    path: str
    old: Any
    new: Any

    def __str__(self) -> str:
        return f"{self.path or '.'}: {shorten(self.old)} became {shorten(self.new)}"


def shorten(value: Any) -> str:
    text = repr(value)
    return text if len(text) <= 200 else f"{text[:200]}…"


def merged(one: Any, other: Any) -> Any:
    """A recorded answer from two runs: what differs between them is marked."""
    if isinstance(one, dict) and isinstance(other, dict):
        return {key: merged(value, other[key]) for key, value in one.items() if key in other}
    if isinstance(one, list) and isinstance(other, list) and len(one) == len(other):
        return [merged(*pair) for pair in zip(one, other, strict=True)]
    return one if same(one, other) else VARIES


def same(one: Any, other: Any) -> bool:
    """Equal, and of one type: 1, 1.0 and true are three things to whoever reads JSON."""
    return type(one) is type(other) and bool(one == other)


def differences(old: Any, new: Any, path: str = "") -> Iterator[Difference]:
    """Whatever was there and is not there now, field by field. Lists keep their elements and their order."""
    if old == VARIES and new != ABSENT:
        return
    if isinstance(old, dict) and isinstance(new, dict):
        for key, value in old.items():
            yield from differences(value, new.get(key, ABSENT), f"{path}.{key}")
    elif isinstance(old, list) and isinstance(new, list) and len(old) == len(new):
        for number, pair in enumerate(zip(old, new, strict=True)):
            yield from differences(*pair, f"{path}[{number}]")
    elif not same(old, new):
        yield Difference(path, old, new)


def without_wording(response: Any, path: str = "") -> Any:
    """Returns a response of our own API with each sentence reduced to its numbers, because wording may change."""
    if isinstance(response, dict):
        return {key: without_wording(value, f"{path}.{key}") for key, value in response.items()}
    if isinstance(response, list):
        return [without_wording(value, path) for value in response]
    if not isinstance(response, str) or response == VARIES:
        return response
    if path.endswith(ERROR_TEXTS):
        return VARIES
    return " ".join(sorted(set(re.findall(r"\d+", response)))) if path.endswith(SENTENCES) else response


def lost_lines(old: list[str], new: list[str]) -> Iterator[Difference]:
    """The first line of a text that is not there any more, or not in its place. More lines may stand between."""
    rest = iter(new)
    for number, line in enumerate(old):
        if line == VARIES:
            next(rest, None)
        elif line not in rest:
            yield Difference(f" line {number + 1}", line, ABSENT)
            return
