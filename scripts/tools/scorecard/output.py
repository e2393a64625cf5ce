"""Parses the entries and commands that the product prints. No other module knows their wording or their fields."""

import json
import re
import shlex
from dataclasses import dataclass
from datetime import date
from enum import Enum, auto
from typing import Any

from scorecard.model import FIRST_DAY

# A command ends with its line, its backticks or its column.
COMMAND = re.compile(r"\bquartermaster ([a-z].*?)(?:`|  |$)", re.MULTILINE)
WORD = re.compile(r"[\w@-]+")


class Action(Enum):
    """What a printed command does."""

    FORGET = auto()
    ACCEPT = auto()
    """Settles an entry, and changes no amount."""
    DROP = auto()
    """Removes what is left of an estimate."""
    OTHER = auto()
    """Shows something, takes an acceptance back, or needs a figure."""


@dataclass(frozen=True)
class Command:
    words: tuple[str, ...]

    @property
    def action(self) -> Action:
        if self.words[1:2] == ("forget",):
            return Action.FORGET
        if self.words[:2] != ("usage", "adjust"):
            return Action.OTHER

        text = " ".join(self.words)
        if re.search(r"--add[ =]0B?\b|--accept|--keep", text):
            return Action.ACCEPT
        return Action.OTHER if re.search(r"--(set|add|subtract|move-to|reopen)\b", text) else Action.DROP

    @property
    def forgotten(self) -> list[str]:
        """The names that a command forgets. They precede its options, or follow `--`."""
        if self.action is not Action.FORGET:
            return []
        if "--" in self.words:
            return [*self.words[self.words.index("--") + 1 :]]
        options = [index for index, word in enumerate(self.words) if word.startswith("-")]
        return [*self.words[2 : min(options, default=len(self.words))]]

    def without(self, names: set[str]) -> "Command":
        return Command(tuple(word for word in self.words if word not in names))

    def mentions(self, name: str) -> bool:
        return name in WORD.findall(" ".join(self.words))


def commands_in(value: object) -> list[Command]:
    """Returns the complete commands in a text, or anywhere in a JSON value."""
    if isinstance(value, dict):
        return commands_in(list(value.values()))
    if isinstance(value, list):
        return [command for item in value for command in commands_in(item)]
    if not isinstance(value, str):
        return []

    joined = re.sub(r" *\\\n *", " ", value)
    return [Command(tuple(shlex.split(text, comments=True))) for text in COMMAND.findall(joined)]


@dataclass
class Entry:
    """Days of a slave that a statement lists as missing, counted twice, estimated, refused or accepted."""

    slave: str
    days: range
    is_open: bool
    """True if it keeps the statement from being final."""
    is_silence: bool
    commands: list[Command]


class Statement:
    """A statement, from its JSON and, if the operator has to act on it, from its table."""

    def __init__(self, document: str, table: str = "") -> None:
        fields = json.loads(document)
        self.is_final: bool = fields["volume_coverage"]["final"]
        self.pools: dict[str, int] = {str(pool["name"]): pool["used_bytes"] for pool in fields["pools"]}
        self.printed = commands_in(table)
        self.names_late = "--late" in table
        self.names_set = "--set" in table or "usage adjust --slave" in table

        # Every list about slaves counts, whatever its name, except that of the corrections which the bill includes,
        # and the one that repeats the others with their remedies.
        lists = {key: rows for key, rows in fields.items() if isinstance(rows, list) and key not in ("adjustments", "entries")}
        rows = [(key, row) for key in lists for row in lists[key] if isinstance(row, dict) and row.get("slave")]
        self.entries = [self.entry(key, row) for key, row in rows]

    def entry(self, key: str, row: dict[str, Any]) -> Entry:
        first, last = ((date.fromisoformat(row.get(end) or row["day"]) - FIRST_DAY).days for end in ("from", "to"))
        commands = commands_in(row) + [command for command in self.printed if command.mentions(row["slave"])]
        is_open = row.get("holds_final", "accept" not in key)
        return Entry(row["slave"], range(first, last + 1), is_open, row.get("reason") == "silent", commands)

    def lists(self, names: set[str], days: range) -> bool:
        return any(entry.slave in names and set(entry.days) & set(days) for entry in self.entries)


@dataclass
class Alert:
    """A warning or a problem of `status --check`."""

    text: str
    name: str | None
    words: set[str]
    """The words of its text and its command, which include the slaves that it names."""
    names_forget: bool


def alerts(document: str) -> list[Alert]:
    found = []
    for item in json.loads(document)["attention"]:
        words = set(WORD.findall(f"{item['name'] or ''} {item['text']} {item['command'] or ''}"))
        names_forget = "slave forget" in f"{item['next_step']} {item['command']}"
        found.append(Alert(f"{item['kind']}: {item['text']}", item["name"], words, names_forget))
    return found


def verdicts(document: str) -> dict[str | None, tuple[str, str]]:
    """Returns the result and the reason for letting each license expire and, under `None`, for today's quota."""
    renewals = json.loads(document)
    found = {None: renewals["stacks"][0]["verdict"]} | {one["label"]: one["verdict"] for one in renewals["licenses"]}
    return {label: (verdict["result"], verdict["reason"]) for label, verdict in found.items()}
