"""Three nodes with a made-up past, so that every screen of the console has something to show."""

import contextlib
import random
from collections import Counter
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any

from testkit.cluster import Cluster, Member
from testkit.compat import UTC
from testkit.legacy import local

GB = 1 << 30
DAYS = 9
POOLS = {"web": (200, "access_log"), "databases": (150, "audit"), "batch": (60, "syslog")}
"""Each pool's quota in GB, and what its slaves index."""
HOUR = 22
"""When slaves report. The last day stays there, and does not end during a test."""
USER_PASSWORD = "a password for tests"


class Estate:
    def __init__(self, cluster: Cluster[Member]) -> None:
        self.cluster = cluster
        self.folder = cluster.home
        self.nodes = cluster.members
        self.client = cluster.client()
        self.sequences: Counter[str] = Counter()
        # The console's first pages show a cluster that trusts an issuer, but has no license yet.
        cluster.install_licenses()

    def api(self) -> Any:
        return self.nodes[0].connect()

    def sign(self, claims: dict[str, object]) -> Path:
        self.client.sign("signed", {"owner": "Acme", **claims})
        self.client.check()
        return self.folder / "licenses/signed.license"

    def report(self, slave: str, size: int, sourcetype: str = "syslog") -> dict[str, object]:
        self.sequences[slave] += 1
        rows = [{"bytes": size, "sourcetype": sourcetype, "host": slave, "index": "main"}]
        return {"slave": slave, "sequence": self.sequences[slave], "rows": rows}

    def live(self) -> None:
        """Installs licenses and pools, and moves the nodes' clocks through some days of usage."""
        first = datetime.now(UTC).replace(hour=0, minute=0, second=0, microsecond=0) + timedelta(days=1)
        ends = (first + timedelta(days=DAYS + 20)).isoformat()
        seats = [{"type": "review", "count": 3, "workers": 12}]
        for claims in ({"label": "Acme volume", "quota": "500GB", "expires": ends}, {"label": "Acme seats", "seats": seats}):
            self.api().post("licenses", self.sign(dict(claims)).read_bytes(), kind="text/plain")
        slaves = {pool: [f"{pool}-{number}" for number in (1, 2, 3)] for pool in POOLS}
        for pool, (quota, _) in POOLS.items():
            self.api().post("pools", {"name": pool, "stack": "enterprise", "quota": quota * GB, "slaves": slaves[pool]})
        chance = random.Random(1)
        for day in range(DAYS):
            self.client.clock.set(first + timedelta(days=day, hours=HOUR))
            self.client.wait_for_clock()
            reports = []
            for pool, (quota, sourcetype) in POOLS.items():
                share = (0.5 + day * day / 50 if pool == "batch" else 0.7) * quota * GB / len(slaves[pool])
                reports += [self.report(slave, int(share * chance.uniform(0.8, 1.2)), sourcetype) for slave in slaves[pool]]
            self.api().post("usage", {"reports": reports})
        self.take_seats()

    def take_seats(self) -> None:
        """Three hold one, the fourth waits, and the fifth is refused."""
        self.api().call("PATCH", "seats/review", {"lease_ms": 3_600_000, "place_ms": 3_600_000})
        for number in range(1, 6):
            name = f"reviewer-{number}"
            self.api().post("users", {"name": name, "password": USER_PASSWORD, "roles": ["seat_holder"]})
            api = local.login(self.nodes[0].api, self.cluster.ca, {"username": name, "password": USER_PASSWORD})
            with contextlib.suppress(local.Refused):
                api.post("sessions", {"type": "review", "queue": number == 4, "client": f"desk-{number}", "token": True})
