"""The slaves, faults and days of a site."""

from dataclasses import dataclass, field
from datetime import date, datetime, time, timedelta
from enum import Enum, auto

from testkit.compat import UTC

MB = 1 << 20
GB = 1 << 30

FIRST_DAY = date(2027, 1, 1)
MONTHS = {"January": range(0, 31), "February": range(31, 59), "March": range(59, 90)}
DAYS = range(100)
"""Days are numbered from `FIRST_DAY`. Those after March leave time to close it."""


def day_of(month: int, day: int) -> int:
    return (date(FIRST_DAY.year, month, day) - FIRST_DAY).days


def date_of(day: int) -> date:
    return FIRST_DAY + timedelta(days=day)


def moment(day: int, clock: time) -> datetime:
    return datetime.combine(date_of(day), clock, UTC)


def size_text(size: int) -> str:
    return f"{size // MB:,} MB" if size % MB == 0 else f"{size:,} B"


class Kind(Enum):
    AGENT = auto()
    """Reports each half of a day at its end, even if it has no usage."""
    POD = auto()
    """A transient slave that lives for minutes, and so reports once."""
    TEAM = auto()
    """A transient slave for which a shipper reports. The shipper's agent also checks in."""
    NIGHTLY = auto()
    """The manual's script, which reports the three previous days each night."""
    PERIODIC = auto()
    """A script that reports only on the nights on which it has usage."""


@dataclass
class Slave:
    """A slave and its true usage. Half `2 * day` is a day's morning, and the next one is its afternoon."""

    name: str
    pool: str
    usage: dict[int, int]
    """The bytes of each day on which it runs."""
    kind: Kind = Kind.AGENT
    is_temporary: bool = False
    """True if it has been retired whenever it stops running. A later host of the same name is a new one."""
    move: tuple[int, str] | None = None
    """The first day in another pool, and that pool."""

    offline: set[int] = field(default_factory=set)
    """The halves in which it cannot reach the cluster. An agent keeps its reports, and a script skips the night."""
    is_dead: bool = False
    """True if it never returns from being offline."""
    unmetered: range = range(0)
    """The halves whose usage is never reported."""
    recounted: int | None = None
    """The day on which its agent loses its state at noon, and counts the morning again."""

    def pool_on(self, day: int) -> str:
        return self.move[1] if self.move and day >= self.move[0] else self.pool

    def is_retired(self, day: int) -> bool:
        return self.is_temporary and day > min(self.usage) and day not in self.usage


@dataclass
class Fault:
    """Something that goes wrong, and about which the operator should be told."""

    title: str
    names: set[str]
    """The slaves and hosts by which the product may name it."""
    days: range
    """The days on which it lasts."""
    pool: str | None = None
    """The pool by which the check may name it."""
    needs_settling: bool = False
    """True if the operator still has to act after it has ended, until its month is closed."""
    estimate: tuple[int, int] | None = None
    """The day on which the operator estimates the days so far, and the bytes for each."""


@dataclass
class Site:
    slaves: dict[str, Slave]
    quotas: dict[str, int]
    """The quota of each pool. A pool lists the slaves whose names start with its own."""
    amounts: dict[str, int]
    """For each license, in the order in which they expire, the site's quota until it does."""
    faults: list[Fault] = field(default_factory=list)
