"""The demo's sample data: a made-up estate and its last month.

All of it goes through the API. The first node lives through that month alone, under a clock that is moved.
Without libfaketime, the sample has only today's data.
"""

import contextlib
import json
import math
import random
import secrets
import time
import uuid
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import datetime, timedelta, timezone
from pathlib import Path
from typing import Any

from testkit.checks import Pending, wait_until
from testkit.clock import Clock, find_faketime
from testkit.compat import parse_time
from testkit.legacy import local

from demos.sample_sources import Sources

GB = 1 << 30
DAYS = 30
HOURS = 48
HOUR = timedelta(hours=1)
LIVE = "live"
"""The pool of the real agents."""
NOISY, NOISE = "web-07", "app:debug"
"""The slave on which somebody left debug logging on, two days ago, and its source type."""
NOISE_GB_AN_HOUR = 21
SEAT_TYPE, SEATS = "simulator", 4
NUIX_TYPE = "enterprise-workstation"
"""The license type that the examples in Nuix's documentation ask for."""
LEVELS = {"databases-01": {"ram_shards": 23}, "security-01": {"nodes": 9}}
"""The slaves that also report the use of Redis Enterprise and of Elasticsearch."""
OWNER = "Sample Company"


@dataclass(frozen=True)
class Pool:
    description: str
    quota_gb: int
    weekday_gb: int
    weekend_share: float
    slaves: int
    sourcetypes: dict[str, float]


POOLS = {
    "web": Pool("Web servers", 400, 310, 0.6, 12, {"access_combined": 0.6, "nginx:error": 0.1, "app:json": 0.3}),
    "databases": Pool("Database hosts", 250, 190, 0.5, 10, {"postgresql": 0.55, "db:audit": 0.35, "syslog": 0.1}),
    "security": Pool("Firewalls and sign-ins", 200, 150, 0.8, 8, {"firewall": 0.7, "auth": 0.2, "dns": 0.1}),
}


@dataclass
class Slave:
    guid: str
    host: str
    pool: str
    share: float = 0.0
    sequence: int = 0
    bytes: int = 0
    """What it has reported today."""
    reported: datetime | None = None


@dataclass
class Fleet:
    """The sample's slaves, and the sums that the cluster must agree with."""

    zone: timezone
    chance: random.Random = field(default_factory=lambda: random.Random(1))
    slaves: list[Slave] = field(default_factory=list)
    measured: list[Slave] = field(default_factory=list)
    noisy_from: datetime = field(init=False)

    def __post_init__(self) -> None:
        self.noisy_from = self.midnight(2) + 9 * HOUR
        for name, pool in POOLS.items():
            weights = [self.chance.uniform(0.4, 1.6) for _ in range(pool.slaves)]
            for number, weight in enumerate(weights, 1):
                self.slaves.append(Slave(self.guid(), f"{name}-{number:02d}", name, weight / sum(weights)))

    def guid(self) -> str:
        return str(uuid.UUID(int=self.chance.getrandbits(128), version=4)).upper()

    def midnight(self, days_ago: int) -> datetime:
        return datetime.now(self.zone).replace(hour=0, minute=0, second=0, microsecond=0) - timedelta(days=days_ago)

    def hand_over(self, count: int) -> list[Slave]:
        """More slaves, for real agents to report for."""
        self.measured = [Slave(self.guid(), f"live-{number:02d}", LIVE) for number in range(1, count + 1)]
        return self.measured

    def everyone(self) -> list[Slave]:
        return self.slaves + self.measured

    def expected(self) -> dict[str, int]:
        sums: Counter[str] = Counter()
        for slave in self.everyone():
            sums[slave.pool] += slave.bytes
        return dict(sums)

    def next_report(self, slave: Slave, rows: int = 0) -> dict[str, object]:
        return self.report(slave, datetime.now(self.zone))

    def report(self, slave: Slave, now: datetime) -> dict[str, object]:
        """What a slave has indexed since its last report."""
        pool, start = POOLS[slave.pool], slave.reported or now.replace(hour=0, minute=0)
        if start.date() != now.date():
            slave.bytes = 0
        usual = noise = 0.0
        while start < now:
            hours = min(now - start, HOUR) / HOUR
            weekday = pool.weekend_share if start.weekday() >= 5 else 1
            usual += hours / 24 * weekday * (1 - 0.6 * math.cos((start.hour - 2) * math.pi / 12))
            noise += hours * (slave.host == NOISY and start >= self.noisy_from)
            start += HOUR
        growth = 1 - (self.midnight(0) - now).days / 250
        sizes = {kind: usual * growth * pool.weekday_gb * slave.share * share for kind, share in pool.sourcetypes.items()}
        sizes |= {NOISE: noise * NOISE_GB_AN_HOUR} if noise else {}
        counted = {kind: int(size * GB * self.chance.uniform(0.85, 1.15)) + 1 for kind, size in sizes.items()}
        slave.sequence, slave.reported, slave.bytes = slave.sequence + 1, now, slave.bytes + sum(counted.values())
        where = {"host": slave.host, "index": slave.pool}
        lines = [{"bytes": size, "sourcetype": kind, "source": f"/var/log/{kind}.log", **where} for kind, size in counted.items()]
        return {"slave": slave.guid, "sequence": slave.sequence, "rows": lines, "levels": LEVELS.get(slave.host, {})}


class Sample:
    """A cluster of three nodes with the sample's past."""

    def __init__(self, folder: Path, binary: str, builder: Callable[..., Any] = local.Builder) -> None:
        # In this zone it is mid-afternoon: today has something to show, and does not end soon.
        ahead = (15 - time.gmtime().tm_hour + 12) % 24 - 12
        self.fleet = Fleet(timezone(ahead * HOUR))
        # The demo's commands are pasted in other directories.
        binary = str(Path(binary).absolute())
        # plain HTTP, on loopback: no browser trusts the CA of a new cluster
        self.builder = builder(folder, 3, True, binary, name="sample-data", zone=f"Etc/GMT{-ahead:+d}")
        self.folder: Path = self.builder.folder
        self.renewal = self.folder / "renewal.lic"
        self.holders: list[Any] = []
        self.held: list[tuple[int, int]] = []
        self.has_past = find_faketime() is not None
        self.sources = Sources(self.fleet.midnight(0))

    def up(self, progress: Callable[[str], None]) -> dict[str, Any]:
        """Starts everything, and returns the content of cluster.json."""
        self.folder.mkdir(parents=True, exist_ok=True)
        if self.has_past:
            self.clock = Clock(self.folder / "clock", self.fleet.midnight(DAYS) + 8 * HOUR)
            self.builder.env = {**self.clock.environment, "FAKETIME_NO_CACHE": "1"}
        cluster: dict[str, Any] = self.builder.up(empty=True, progress=progress, alone=lambda keys: self.fill(keys, progress))
        self.take_seats()
        self.sources.keep_reporting([self.builder.api(node) for node in self.builder.nodes])
        self.builder.run("backup", "save", self.folder / "sample.backup", *self.builder.client())
        return cluster

    def fill(self, keys: dict[str, str], progress: Callable[[str], None]) -> None:
        """Creates the sample data on the first node."""
        progress("a month of sample data" if self.has_past else "today's sample data")
        node, self.keys = self.builder.nodes[0], keys
        self.builder.admin["token"] = self.builder.api(node).post("tokens", {"label": "the demo's script"})["token"]
        self.api = self.builder.api(node)
        self.install_licenses()
        self.create_pools_and_users()

        if self.has_past:
            self.live(node)
        else:
            for number in range(SEATS):
                self.take(number)

        self.api.post("usage", {"reports": [self.fleet.next_report(slave) for slave in self.fleet.slaves]})
        self.sources.report(self.api, datetime.now(self.fleet.zone))

    def live(self, node: dict[str, Any]) -> None:
        """Lives through the month, and starts the node again under the real clock."""
        now = datetime.now(self.fleet.zone)
        hours = [now.replace(minute=0, second=0) - back * HOUR + HOUR * 5 / 6 for back in range(HOURS + 1, 0, -1)]
        days = [self.fleet.midnight(back) + 24 * HOUR - HOUR / 6 for back in range(DAYS, 0, -1)]
        # The console compares today with the same time of day one week earlier.
        week_earlier = [now - timedelta(days=7) + ahead * HOUR for ahead in range(8)]
        moments = [day for day in days if day < hours[0]] + week_earlier + hours
        # In the last hours, every seat is taken by a session that is still open when the demo starts.
        last_hours = hours[-SEATS:]
        shifts = [day - early * HOUR for day in days if day.weekday() < 5 for early in (15, 7)]
        shifts = [shift for shift in shifts + days if shift < last_hours[0]]
        for moment in sorted({*moments, *shifts}):
            self.go_to(moment)
            if moment in moments:
                self.api.post("usage", {"reports": [self.fleet.report(slave, moment) for slave in self.fleet.slaves]})
                self.sources.report(self.api, moment)
            if moment in shifts:
                self.use_seats(moment)
            if moment in last_hours:
                self.return_seats()
                self.take(last_hours.index(moment))
        local.stop_all([node])
        self.builder.env, node["env"] = {}, {}
        local.wait_ready(node, local.start(node))
        self.api.close()
        self.wait_for_time(now)

    def go_to(self, moment: datetime) -> None:
        self.clock.set(moment)
        self.wait_for_time(moment)

    def wait_for_time(self, moment: datetime) -> None:
        def is_there() -> bool | Pending:
            now = self.api.get("cluster")["time"]
            return parse_time(now) > moment - timedelta(seconds=2) or Pending(now)

        wait_until(f"it is {moment}", is_there)

    def sign(self, form: str, claims: dict[str, Any], file: Path) -> Path:
        source = self.folder / "issuer" / "claims.json"
        source.write_text(json.dumps(claims), encoding="utf-8")
        return self.sign_file(form, source, file)

    def sign_file(self, form: str, claims: Path, file: Path, *flags: str) -> Path:
        key = self.keys["rsa" if form == "elastic" else "ed25519"]
        self.builder.run("license", "sign", "--format", form, "--key", key, "--claims", claims, "--out", file, *flags)
        return file

    def install_licenses(self) -> None:
        """One of each format. The largest expires soon, and its renewal lies ready."""
        soon, then, later = (self.fleet.midnight(-days).date().isoformat() for days in (19, 20, 384))
        volume = {"id": str(uuid.uuid4()), "label": "Sample volume", "owner": OWNER, "quota": "1400GB", "expires": soon}
        seats = [{"type": SEAT_TYPE, "count": SEATS, "workers": 16, "description": "Sample solver"}]
        search = {"type": "platinum", "issued_to": OWNER, "issuer": "sample"}
        licenses: list[tuple[str, dict[str, Any]]] = [
            ("native", volume),
            ("native", {"label": "Sample seats", "owner": OWNER, "seats": seats, "expires": later}),
            ("splunk", {"label": "Sample add-on", "quota": "136GB", "expiration_time": later}),
            ("elastic", {**search, "uid": "sample-search", "max_nodes": 12, "expiry_date": later}),
            ("redis", {"owner": OWNER, "shards_limit": 24, "expiration_date": later}),
            ("immuta", {"seats": 50, "expires": later}),
            ("nuix", {"shortname": NUIX_TYPE, "description": "Sample review", "count": 10, "workers": 20, "expiry": later}),
        ]
        for form, claims in licenses:
            document = self.sign(form, claims, self.folder / "issuer" / "signed.license")
            self.api.post("licenses", document.read_bytes(), kind="text/plain")
        renewal = {**volume, "label": "Sample renewal", "quota": "1800GB", "starts": then, "expires": later}
        self.sign("native", renewal, self.renewal)

    def create_pools_and_users(self) -> None:
        for name, pool in POOLS.items():
            slaves = [slave.guid for slave in self.fleet.slaves if slave.pool == name]
            wish = {"name": name, "stack": "enterprise", "quota": pool.quota_gb * GB, "slaves": slaves}
            self.api.post("pools", {**wish, "description": f"{pool.description} (sample data)"})
        self.api.call("DELETE", "pools/auto_generated_pool_enterprise")
        wish = {"name": LIVE, "stack": "enterprise", "quota": "5GB", "slaves": ["*"]}
        self.api.post("pools", {**wish, "description": "Real agents that measure files on this machine"})
        month = 30 * 24 * 3_600_000
        for kind in (SEAT_TYPE, NUIX_TYPE):
            self.api.call("PATCH", f"seats/{kind}", {"lease_ms": month, "place_ms": month})
        for number in range(1, SEATS + 4):
            name = f"engineer-{number}"
            self.api.post("users", {"name": name, "password": secrets.token_urlsafe(18), "roles": ["seat_holder"]})
            token = self.api.post("tokens", {"user": name, "label": f"workstation-{number}"})["token"]
            self.holders.append(local.Api(self.builder.nodes[0]["api"], None, token))
        self.api.call("PUT", "user-groups/lab", {"members": ["engineer-1", "engineer-2"]})
        self.api.call("PUT", "user-groups/design", {"members": ["engineer-2", "engineer-3", "engineer-4", "engineer-5"]})

    def take(self, number: int, queue: bool = False, kind: str = SEAT_TYPE) -> int:
        self.holders[number].close()
        client = f"workstation-{number + 1} job {4100 + number} ({'mesh' if number % 3 == 2 else 'solve'})"
        wish = {"type": kind, "workers": 2 + number % 3, "queue": queue, "client": client}
        return int(self.holders[number].post("sessions", wish)["seat"])

    def use_seats(self, moment: datetime) -> None:
        """Starts a shift. The solver is in demand by day and sometimes runs overnight; review seats are mostly idle."""
        self.return_seats()
        chance = random.Random(moment.toordinal() * 24 + moment.hour)
        is_morning = moment.hour < 12
        wanted = {SEAT_TYPE: chance.randint(2, SEATS + 1), NUIX_TYPE: chance.randint(1, 4)}
        for kind, count in wanted.items() if is_morning else [(SEAT_TYPE, chance.randint(0, 1))]:
            for number in chance.sample(range(SEATS + 2), count):
                with contextlib.suppress(local.Refused):
                    self.held.append((number, self.take(number, kind=kind)))

    def return_seats(self) -> None:
        while self.held:
            number, seat = self.held.pop()
            self.holders[number].close()
            self.holders[number].call("DELETE", f"sessions/{seat}")

    def take_seats(self) -> None:
        """All are already held, so two clients wait, and the last one is refused."""
        for number in range(SEATS, len(self.holders)):
            with contextlib.suppress(local.Refused):
                self.take(number, queue=number < len(self.holders) - 1)
        for holder in self.holders[:3]:
            holder.close()
            holder.post("sessions", {"type": NUIX_TYPE, "workers": 2})
