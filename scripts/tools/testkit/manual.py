"""The manual's code blocks, for tests that follow a page to the letter."""

import re
import textwrap

from testkit import ROOT
from testkit.checks import expect_equal


def block(page: str, words: str) -> str:
    """Returns the only code block of a page below docs/ that contains these words."""
    text = (ROOT / "docs" / page).read_text(encoding="utf-8")
    found = [code for code in re.findall(r"^ *```\w+\n(.*?)^ *```", text, re.MULTILINE | re.DOTALL) if words in code]
    expect_equal(len(found), 1, f"blocks of {page} with `{words}`")
    return textwrap.dedent(found[0])


def commands(page: str, words: str) -> str:
    """Returns the commands of a console block as a script, without their output."""
    return "\n".join(re.findall(r"^\$ ((?:.*\\\n)*.*)", block(page, words), re.MULTILINE))
