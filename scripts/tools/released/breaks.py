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


BREAKS = [
    Break(r".*tracks_(agents|unmatched_watches)", "`tracks_agents` and `tracks_unmatched_watches`"),
    Break(r".*pool_over_quota\((corrected-withdrawn\): '<absent>'|\)\[0\]\.summarizes)", "for an overage until its day is final"),
    Break(r".*license-use.*\.licenses: ", "`license-use` lists only the one in force"),
    Break(r".*seat bind\.Options\.--spare\.default", "add `--spare 0`"),
    Break(r".*statement.*format=csv.*\.slave: '' became", "Rows of kind `refused_usage` have a `slave`"),
    Break(r".*usage/days.*pool=.*\.state", "refused usage of other pools and slaves"),
]


def find(difference: str) -> Break | None:
    return next((listed for listed in BREAKS if re.match(listed.pattern, difference)), None)


def unannounced() -> Iterator[Break]:
    """Yields the breaks that the changelog of the next release does not mention."""
    section = (ROOT / "CHANGELOG.md").read_text(encoding="utf-8").split("\n## ")[1]
    text = " ".join(section.split())
    return (listed for listed in BREAKS if listed.changelog not in text)
