"""Finds commands in an alert's annotations that would change something if they were pasted from a notification."""

import re
from collections.abc import Iterator

NOUNS = "agent|backup|cluster|group|journal|license|oidc|pool|role|seat|settings|slave|source|stack|token|usage|user"
READING_VERBS = {"check", "history", "holders", "licenses", "list", "sessions", "show", "tail", "time", "verify"}
UNSAFE = (
    "    quartermaster pool edit web --quota SIZE",
    "    quartermaster slave forget --silent-for=7d",
    "    quartermaster cluster finalize",
    "Run `seat release\n17`.",
    "Run `quartermaster cluster transfer 2`.",
)
"""Texts that `unsafe_commands` must object to."""


def unsafe_commands(text: str) -> Iterator[str]:
    """Yields the commands that write, unless all of their values are placeholders in capitals."""
    blocks = re.findall(r"^ +(?:\$ )?quartermaster (.+)", text, re.MULTILINE)
    spans = [" ".join(span.split()) for span in re.findall(r"`([^`]+)`", text)]
    inline = [span.removeprefix("quartermaster ") for span in spans if re.match(rf"(quartermaster|{NOUNS}) ", span)]

    for command in blocks + inline:
        words = re.split(r"[ =]+", command)
        if words[0] == "status" or READING_VERBS.intersection(words[1:2]):
            continue
        values = [word for word in words[2:] if not word.startswith("-")]
        # A sentence may name a command without its arguments, but a block is complete.
        if any(not re.fullmatch(r"[A-Z_]+", value) for value in values) or (command in blocks and not values):
            yield command
