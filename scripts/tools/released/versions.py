"""The version of each release, which decides the checks that it gets and the exceptions that it is allowed."""

import re
from pathlib import Path

from testkit.checks import Problem

Version = tuple[int, int]


def version_of(fixture: Path) -> Version:
    match = re.fullmatch(r"(\d+)\.(\d+)", fixture.name)
    if not match:
        raise Problem(f"invalid fixture {fixture}: its directory must be named after a version, such as 0.1")
    return int(match[1]), int(match[2])
