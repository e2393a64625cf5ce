"""The fixtures, and the version of each, which decides the checks that it gets."""

import re
from pathlib import Path

from testkit import ROOT
from testkit.checks import Problem

Version = tuple[int, int]


def version_of(fixture: Path) -> Version:
    match = re.fullmatch(r"(\d+)\.(\d+)", fixture.name)
    if not match:
        raise Problem(f"invalid fixture {fixture}: its directory must be named after a version, such as 0.1")
    return int(match[1]), int(match[2])


FIXTURES = sorted((ROOT / "tests" / "released").iterdir(), key=version_of)
"""The directory of each release, oldest first."""
