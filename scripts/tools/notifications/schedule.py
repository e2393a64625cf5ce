"""Simulates the two timers of an alert group, because Alertmanager's clock cannot be set from outside.

Alertmanager flushes a group `group_wait` after its first alert, and then every `group_interval` until it is empty.
Whether a flush sends a message is left to the real Alertmanager.
"""

from collections.abc import Iterator
from typing import NamedTuple

from notifications.rules import Alert, Key, Timeline


class Group(NamedTuple):
    members: set[Key]
    wait_seconds: int
    interval_seconds: int


class Flush(NamedTuple):
    at_seconds: int
    firing: dict[Key, Alert]
    ended: dict[Key, Alert]


def flushes(group: Group, timeline: Timeline, end_seconds: int) -> Iterator[Flush]:
    """Yields the flushes at which the group has changed. No case lasts long enough for a message to be repeated."""
    firing: dict[Key, Alert] = {}
    held: dict[Key, Alert] = {}
    flushed: set[Key] = set()
    due = None
    for now in range(end_seconds + 1):
        if now in timeline:
            firing = {key: alert for key, alert in timeline[now].items() if key in group.members}
            held |= firing
        if held and due is None:
            due = now + group.wait_seconds
        if now != due:
            continue

        ended = {key: alert for key, alert in held.items() if key not in firing}
        if ended or set(firing) != flushed:
            yield Flush(now, firing, ended)
        held, flushed = dict(firing), set(firing)
        due = now + group.interval_seconds if held else None
