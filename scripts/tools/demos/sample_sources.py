"""The demo's sources: readings of three made-up license servers, in the form in which an agent sends them."""

import contextlib
import math
import threading
import time
from datetime import datetime, timedelta
from typing import Any

from testkit.legacy import local

GB = 1 << 30
POLL_SECONDS = 60


def license_of(label: str, kind: str, meter: str, amount: int, unit: str, expires: datetime) -> dict[str, object]:
    name = {"id": label.lower().replace(" ", "-"), "label": label, "kind": kind}
    return {**name, "meter": meter, "amount": amount, "unit": unit, "expires": expires.isoformat()}


class Sources:
    def __init__(self, today: datetime) -> None:
        """`today` is midnight in the cluster's zone."""
        self.today = today

    def readings(self, now: datetime) -> dict[str, dict[str, object]]:
        days = (now - self.today) / timedelta(days=1)
        volume = (0.55 if now.weekday() >= 5 else 1) * (200 + 15 * math.sin(math.floor(days))) * GB * (days % 1)
        # source: product, license label and type, meter, unit, limit, usage, and days until the license expires
        servers = {
            "splunk-eu": ("splunk", "Sample logs", "enterprise", "stack enterprise", "bytes", 300 * GB, volume, 75),
            "search-eu": ("elastic", "Sample search", "platinum", "nodes", "nodes", 10, 6 if days < -12 else 7, 200),
            "cache-eu": ("redis", "Sample cache", "commercial", "shards", "shards", 40, 14 if days < -20 else 16, 290),
        }
        return {
            name: {
                "kind": product,
                "licenses": [license_of(label, kind, meter, limit, unit, self.today + timedelta(days=left))],
                "meters": [{"name": meter, "unit": unit, "daily": unit == "bytes", "limit": limit, "used": int(used)}],
            }
            for name, (product, label, kind, meter, unit, limit, used, left) in servers.items()
        }

    def report(self, api: Any, now: datetime) -> None:
        for name, reading in self.readings(now).items():
            api.post(f"sources/{name}/readings", reading)

    def keep_reporting(self, apis: list[Any]) -> None:
        """Reports until the program exits, because a source without recent readings is listed as silent."""

        def poll() -> None:
            while True:
                time.sleep(POLL_SECONDS)
                # The demo invites the reader to kill a node, so the first one that responds gets the readings.
                for api in apis:
                    with contextlib.closing(api), contextlib.suppress(local.Refused):
                        self.report(api, datetime.now(self.today.tzinfo))
                        break

        threading.Thread(target=poll, daemon=True).start()
