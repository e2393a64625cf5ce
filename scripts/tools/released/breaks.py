"""The deliberate changes to what the fixtures have recorded. Empty this list after each release."""

import re
from collections.abc import Iterator
from typing import NamedTuple

from testkit import ROOT


class Break(NamedTuple):
    pattern: str
    """A regular expression for the start of the differences that it excuses, each written as `CHECK: DIFFERENCE`."""
    changelog: str
    """Words from the entry that announces it, in the changelog's first section."""


BREAKS: list[Break] = [
    Break(r".*keeps_places", "lacks the deprecated field `keeps_places`"),
    Break(
        r".*GET /api/v1/statement\b.*: "
        r"\.(seat_coverage\.states|csv\[\d+\]\.unknown_days|(notes|not_final_because)\[\d+\]: '(The s|S)eat time)",
        "a period with earlier days of a bound type is no longer final",
    ),
]


def find(difference: str) -> Break | None:
    return next((listed for listed in BREAKS if re.match(listed.pattern, difference)), None)


def unannounced() -> Iterator[Break]:
    """Yields the breaks that the changelog of the next release does not mention."""
    section = (ROOT / "CHANGELOG.md").read_text(encoding="utf-8").split("\n## ")[1]
    text = " ".join(section.split())
    return (listed for listed in BREAKS if listed.changelog not in text)
