"""The version of each release, which decides the checks that it gets and the exceptions that it is allowed."""

from pathlib import Path

from testkit.checks import Problem

Version = tuple[int, int]

VERSIONS: dict[str, Version] = {
    "f014c14": (0, 1),
    "35f2d7e": (0, 2),
    "7a7d9ae": (0, 3),
    "1158ab4": (0, 4),
    "4e5e9b6": (0, 5),
    "2e28e24": (0, 6),
    "824fac44": (0, 7),
}


def version_of(fixture: Path) -> Version:
    if fixture.name not in VERSIONS:
        raise Problem(f"add the version of {fixture.name} to scripts/tools/released/versions.py")
    return VERSIONS[fixture.name]
