"""A slave that reports without pause, and knows what a cluster must have counted."""

import base64
import http.client
import json
import random
import ssl
import threading
import time
import urllib.request
from typing import Any

from nodes import Problem, say

from packages.stack import PATIENCE, wait_for

SLAVE = "00000000-0000-4000-8000-00000000CAFE"
CREATE_POOL = f"pool create campaign --quota 1GB --slave {SLAVE}"
MOST_REPORTS = 100_000


def expect(holds: object, what: str) -> None:
    if not holds:
        raise Problem(f"not true: {what}")


def early_zone() -> str:
    """There it is early in the day: the license day does not end while bytes are compared."""
    return f"Etc/GMT{(time.gmtime().tm_hour + 8) % 24 - 12:+d}"


class Api:
    """A client for nodes that run in containers, by node name."""

    def __init__(self, urls: dict[str, str], ca: str, password: str) -> None:
        self.urls = urls
        tls = ssl.create_default_context(cadata=ca)
        self.opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=tls))
        login = base64.b64encode(f"admin:{password.strip()}".encode()).decode()
        self.headers = {"Authorization": f"Basic {login}", "Content-Type": "application/json"}

    def ask(self, path: str, body: object = None, node: str | None = None, patience: float = PATIENCE) -> Any:
        """Sends the same request until this node, or any, answers it."""
        data, end = None if body is None else json.dumps(body).encode(), time.monotonic() + patience
        while True:
            url = self.urls[node or random.choice(list(self.urls))]
            try:
                with self.opener.open(urllib.request.Request(f"{url}/api/v1/{path}", data, self.headers), timeout=2) as answer:
                    return json.load(answer)
            except (OSError, http.client.HTTPException) as error:
                expect(time.monotonic() < end, f"{path} is answered: {error}")
                time.sleep(0.1)

    def leader(self) -> str:
        for _ in range(100):
            for member in self.ask("cluster")["members"]:
                if member["role"] == "leader":
                    return str(member["name"])
            time.sleep(0.2)
        raise Problem("no node leads")


class Load(threading.Thread):
    """One slave, in the pool of CREATE_POOL, that repeats each report until it is acknowledged."""

    def __init__(self, cluster: Api) -> None:
        super().__init__(daemon=True)
        self.cluster, self.sending, self.ended = cluster, threading.Lock(), threading.Event()
        self.reports = self.bytes = self.repeated = 0

    def run(self) -> None:
        while self.reports < MOST_REPORTS and not self.ended.wait(0.05):
            with self.sending:
                size = random.randint(1, 10_000)
                report = {"slave": SLAVE, "sequence": self.reports + 1, "rows": [{"bytes": size}]}
                [result] = self.cluster.ask("usage", report)["results"]
                expect(result["status"] in ("accepted", "duplicate"), f"a report counts: {result}")
                self.reports, self.bytes = self.reports + 1, self.bytes + size
                self.repeated += result["status"] == "duplicate"

    def goes_on(self) -> None:
        goal = self.reports + 10
        wait_for("acknowledged reports", lambda: [] if self.reports >= goal else ["there are too few"])

    def is_counted(self, when: str) -> None:
        self.goes_on()
        with self.sending:
            for name in self.cluster.urls:
                used = self.cluster.ask("pools/campaign", node=name)["used_bytes"]
                expect(used == self.bytes, f"{when}: {name} counts {self.bytes} bytes; it says {used}")
            say(f"{when}: every node counts exactly the {self.reports} reports; {self.repeated} arrived twice")
