"""Fake clocks and time zones, which make tests independent of the time of day."""

import os
import time
from datetime import datetime
from pathlib import Path

from testkit.checks import Problem
from testkit.compat import UTC

CLOCK_FORMAT = "%Y-%m-%d %H:%M:%S"
# It is about noon in this zone, so a license day does not end during a test.
NOON_OFFSET_HOURS = 12 - time.gmtime().tm_hour
NOON_ZONE = f"Etc/GMT{-NOON_OFFSET_HOURS:+d}"


def parse_clock(text: str) -> datetime:
    """Parses a UTC time in `CLOCK_FORMAT`."""
    return datetime.strptime(text.strip(), CLOCK_FORMAT).replace(tzinfo=UTC)


def find_faketime() -> Path | None:
    folders = [*sorted(Path("/usr/lib").glob("*")), *map(Path, ("/usr/lib64", "/usr/lib", "/usr/local/lib"))]
    return next(filter(os.path.exists, (folder / "faketime/libfaketimeMT.so.1" for folder in folders)), None)


class Clock:
    """A wall clock that processes read from a file through libfaketime. Their monotonic clocks are not affected."""

    def __init__(self, file: Path, now: datetime) -> None:
        library = find_faketime()
        if not library:
            raise Problem("libfaketime is missing: install the package of that name")

        self.file = file
        self.set(now)
        self.environment = {
            "LD_PRELOAD": str(library),
            "FAKETIME_TIMESTAMP_FILE": str(file),
            "FAKETIME_CACHE_DURATION": "1",
            "FAKETIME_DONT_FAKE_MONOTONIC": "1",
        }

    def set(self, now: datetime) -> None:
        """Sets the time. Running processes notice the change within two seconds."""
        self.offset = round(now.timestamp() - time.time())
        temporary = self.file.with_suffix(".new")
        temporary.write_text(f"{self.offset:+d}\n", encoding="utf-8")
        temporary.replace(self.file)

    def now(self) -> datetime:
        return datetime.fromtimestamp(time.time() + self.offset, UTC)
