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
    Break(r"commands: quartermaster (cluster status|user whoami):", "hidden commands `cluster status` and `user whoami`"),
    Break(r"commands: quartermaster bench fleet: .*\.--old-(agents|clients):", "`--old-agents` and `--old-clients`"),
    Break(r"GET /api/v1/attention as admin: old_agents\(", "no longer lists agents of 0.4"),
    Break(
        r"GET /api/v1/attention as admin: pool_warning_count\(\)\[0]\.summarizes: [35] became 2$",
        "counted pools with warnings that `status --all` did not list",
    ),
    Break(r"exit code of quartermaster pool create \w+ --quota 1 ", "a quota or a size below 1 MB without a unit"),
    Break(r"GET /api/v1/statement\S* as person: \.notes\[[01]]: ", "no longer names the open entries of other pools"),
    Break(r"GET /api/v1/attention as admin: provider_unavailable\(\): '<absent>'", "a provider that a node lacks"),
    Break(r"commands: quartermaster seat run: .*\.--linger\.default:", "add `--linger 5s`"),
]


def find(difference: str) -> Break | None:
    return next((listed for listed in BREAKS if re.match(listed.pattern, difference)), None)


def unannounced() -> Iterator[Break]:
    """Yields the breaks that the changelog of the next release does not mention."""
    section = (ROOT / "CHANGELOG.md").read_text(encoding="utf-8").split("\n## ")[1]
    text = " ".join(section.split())
    return (listed for listed in BREAKS if listed.changelog not in text)
