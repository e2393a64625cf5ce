"""A slave that reports without pause, and knows what a cluster must have counted."""

import random
import ssl
import threading
from typing import Any

from testkit.checks import Pending, expect, say, wait_until
from testkit.web import NoResponse, Response, basic_auth, request

from packages.stack import STEP_SECONDS

SLAVE = "00000000-0000-4000-8000-00000000CAFE"
CREATE_POOL = f"pool create campaign --quota 1GB --slave {SLAVE}"
MAX_REPORTS = 100_000


class Api:
    """A client for nodes that run in containers, by node name."""

    def __init__(self, urls: dict[str, str], ca: str, password: str) -> None:
        self.urls = urls
        self.tls = ssl.create_default_context(cadata=ca)
        self.headers = {"Authorization": basic_auth("admin", password.strip())}

    def request(self, path: str, body: object = None, node: str | None = None, seconds: float = STEP_SECONDS) -> Any:
        """Repeats a request until it succeeds at the given node, or at any node, and returns the JSON body."""
        method = "GET" if body is None else "POST"

        def attempt() -> Response | Pending:
            url = self.urls[node or random.choice(list(self.urls))]
            response = request(url, method, f"/api/v1/{path}", body, self.headers, tls=self.tls, timeout=2)
            return response if response.status < 300 else Pending(response.text)

        return wait_until(f"{method} {path} succeeds", attempt, seconds, interval=0.1, ignore=(NoResponse,)).json()

    def leader(self) -> str:
        def leaders() -> list[str]:
            return [member["name"] for member in self.request("cluster")["members"] if member["role"] == "leader"]

        return wait_until("there is a leader", leaders, 20)[0]


class Load(threading.Thread):
    """One slave, in the pool of CREATE_POOL, that repeats each report until it is acknowledged."""

    def __init__(self, cluster: Api) -> None:
        super().__init__(daemon=True)
        self.cluster, self.sending, self.ended = cluster, threading.Lock(), threading.Event()
        self.reports = self.bytes = self.repeated = 0

    def run(self) -> None:
        while self.reports < MAX_REPORTS and not self.ended.wait(0.05):
            with self.sending:
                size = random.randint(1, 10_000)
                report = {"slave": SLAVE, "sequence": self.reports + 1, "rows": [{"bytes": size}]}
                [result] = self.cluster.request("usage", report)["results"]
                expect(result["status"] in ("accepted", "duplicate"), f"a report counts: {result}")
                self.reports, self.bytes = self.reports + 1, self.bytes + size
                self.repeated += result["status"] == "duplicate"

    def goes_on(self) -> None:
        goal = self.reports + 10
        wait_until("ten more reports are acknowledged", lambda: self.reports >= goal, STEP_SECONDS)

    def is_counted(self, when: str) -> None:
        self.goes_on()
        with self.sending:
            for name in self.cluster.urls:
                used = self.cluster.request("pools/campaign", node=name)["used_bytes"]
                expect(used == self.bytes, f"{when}: {name} counts {self.bytes} bytes; it says {used}")
            say(f"{when}: every node counts exactly the {self.reports} reports; {self.repeated} arrived twice")
