"""Finds the source of a release, from which the soak tests take its chart and build its packages."""

import re

from testkit import ROOT


def commit_of(release: str) -> str:
    """Returns the commit of a release such as `0.12`, which the first line of its fixture's README names."""
    readme = (ROOT / "tests/released" / release / "README.md").read_text(encoding="utf-8")
    return str(re.findall(r"\(commit (\w+)\)", readme)[0])
