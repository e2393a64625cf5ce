"""Three nodes with a made-up past, so that every screen of the console has something to show."""

import contextlib
import json
import random
import signal
from collections import Counter
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any

from compat import UTC
from nodes import Clock, local

GB = 1 << 30
DAYS = 9
POOLS = {"web": (200, "access_log"), "databases": (150, "audit"), "batch": (60, "syslog")}
"""Each pool's quota in GB, and what its slaves index."""
HOUR = 22
"""When slaves report. The last day stays there, and does not end during a test."""
PASSWORD = "a password for tests"


class Estate:
    def __init__(self, folder: Path, binary: str) -> None:
        self.folder = folder
        self.builder = local.Builder(folder, 3, False, binary, name="eu-1")
        self.nodes: list[dict[str, Any]] = self.builder.nodes
        self.sequences: Counter[str] = Counter()

    def up(self) -> None:
        self.cluster = self.builder.up(empty=True)
        self.token = self.builder.api(self.nodes[0]).post("tokens", {"label": "automation"})["token"]

    def api(self, node: dict[str, Any] | None = None) -> Any:
        return local.Api((node or self.nodes[0])["api"], self.builder.ca_file, self.token, timeout=60)

    def sign(self, claims: dict[str, object]) -> Path:
        source, signed = self.folder / "claims.json", self.folder / "signed.lic"
        source.write_text(json.dumps({"owner": "Acme", **claims}), encoding="utf-8")
        self.builder.run("license", "sign", "--key", self.cluster["issuer_keys"]["ed25519"], "--claims", source, "--out", signed)
        return signed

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
        clock = Clock(self.folder / "clock", datetime.now(UTC))
        local.stop_all(self.nodes)
        for node in self.nodes:
            node["env"] = clock.environment
        self.restart()
        chance = random.Random(1)
        for day in range(DAYS):
            self.go_to(clock, first + timedelta(days=day, hours=HOUR))
            reports = []
            for pool, (quota, sourcetype) in POOLS.items():
                share = (0.5 + day * day / 50 if pool == "batch" else 0.7) * quota * GB / len(slaves[pool])
                reports += [self.report(slave, int(share * chance.uniform(0.8, 1.2)), sourcetype) for slave in slaves[pool]]
            self.api().post("usage", {"reports": reports})
        self.take_seats()

    def go_to(self, clock: Clock, moment: datetime) -> None:
        def is_there() -> tuple[bool, str]:
            day = self.api().get("cluster")["day"]
            return day == moment.date().isoformat(), day

        clock.set(moment)
        local.wait_for(f"it is {moment}", 60, is_there)

    def take_seats(self) -> None:
        """Three hold one, the fourth waits, and the fifth is refused."""
        self.api().call("PATCH", "seats/review", {"lease_ms": 3_600_000, "place_ms": 3_600_000})
        for number in range(1, 6):
            name = f"reviewer-{number}"
            self.api().post("users", {"name": name, "password": PASSWORD, "roles": ["seat_holder"]})
            api = local.login(self.nodes[0]["api"], self.builder.ca_file, {"username": name, "password": PASSWORD})
            with contextlib.suppress(local.Refused):
                api.post("sessions", {"type": "review", "queue": number == 4, "client": f"desk-{number}"})

    def kill(self, node: dict[str, Any]) -> None:
        local.send(node["pid"], signal.SIGKILL)
        local.stop_all([node])

    def restart(self) -> None:
        """Starts the nodes that are down."""
        for node in self.nodes:
            if not local.processes(node):
                local.start(node)
        local.wait_alike(self.cluster)
