"""Compares a recorded response with a current one. Fields may be added, but not removed or changed."""

from collections.abc import Iterator
from typing import Any, NamedTuple

VARIES = "<varies>"
"""Marks a recorded value that changes from run to run. The field must exist, but can have any value."""
ABSENT = "<absent>"


class Difference(NamedTuple):
    """A value in a document that has been removed or changed."""

    path: str
    old: Any
    new: Any

    def __str__(self) -> str:
        return f"{self.path or '.'}: {shorten(self.old)} became {shorten(self.new)}"


def shorten(value: Any) -> str:
    text = repr(value)
    return text if len(text) <= 200 else f"{text[:200]}…"


def merged(left: Any, right: Any) -> Any:
    """Merges the responses of two runs, and marks the values that differ with `VARIES`."""
    if isinstance(left, dict) and isinstance(right, dict):
        return {key: merged(value, right[key]) for key, value in left.items() if key in right}
    if isinstance(left, list) and isinstance(right, list) and len(left) == len(right):
        return [merged(*pair) for pair in zip(left, right, strict=True)]
    return left if is_same(left, right) else VARIES


def is_same(left: Any, right: Any) -> bool:
    """Compares values and their types. Python considers 1, 1.0 and True equal, but a JSON client may not."""
    return type(left) is type(right) and bool(left == right)


def differences(old: Any, new: Any, path: str = "") -> Iterator[Difference]:
    """Yields each field of `old` that `new` lacks or has changed. Lists must keep their length and order."""
    if old == VARIES and new != ABSENT:
        return
    if isinstance(old, dict) and isinstance(new, dict):
        for key, value in old.items():
            yield from differences(value, new.get(key, ABSENT), f"{path}.{key}")
    elif isinstance(old, list) and isinstance(new, list) and len(old) == len(new):
        for number, pair in enumerate(zip(old, new, strict=True)):
            yield from differences(*pair, f"{path}[{number}]")
    elif not is_same(old, new):
        yield Difference(path, old, new)


def lost_lines(old: list[str], new: list[str]) -> Iterator[Difference]:
    """Yields the first line of `old` that is missing or out of order in `new`, which may have additional lines."""
    rest = iter(new)
    for number, line in enumerate(old):
        if line == VARIES:
            next(rest, None)
        elif line not in rest:
            yield Difference(f" line {number + 1}", line, ABSENT)
            return
