"""A client for long scripted scenarios. It collects unexpected results, so that one run shows all of them."""

import json
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

from testkit.checks import Pending, Problem, wait_until
from testkit.clock import Clock
from testkit.compat import parse_time
from testkit.node import Node
from testkit.process import run
from testkit.web import Response, basic_auth, request

PASSWORD = "correct horse 7 battery"
MAX_FAILURES_SHOWN = 20


class Client:
    """Talks to one node. `who` selects an entry of `credentials`, and `expected` is a status or an exit code."""

    def __init__(self, node: Node, home: Path) -> None:
        self.node = node
        self.home = home
        self.password_file = home / "admin.password"
        self.credentials: dict[str, dict[str, str]] = {"nobody": {}}
        self.failures: list[str] = []
        self.error_codes: set[str] = set()
        self.add_password("admin", PASSWORD)

    @property
    def clock(self) -> Clock:
        assert self.node.clock, "the node runs on the real clock"
        return self.node.clock

    def add_password(self, name: str, password: str) -> None:
        self.credentials[name] = {"Authorization": basic_auth(name, password)}

    def add_token(self, name: str, token: str) -> None:
        self.credentials[name] = {"Authorization": f"Bearer {token}"}

    def check(self) -> None:
        """Fails if any result so far was unexpected."""
        if self.failures:
            raise Problem("\n".join([f"{len(self.failures)} unexpected results:", *self.failures[:MAX_FAILURES_SHOWN]]))

    def request(self, method: str, path: str, body: object = None, who: str = "admin", **headers: str) -> Response:
        """Sends a request. Underscores in the names of `headers` become hyphens."""
        headers = {name.replace("_", "-"): value for name, value in headers.items()}
        if isinstance(body, str):
            headers.setdefault("content-type", "text/plain")
        return request(self.node.api, method, path, body, self.credentials[who] | headers, tls=self.node.tls())

    def call(self, expected: int, method: str, path: str, body: object = None, who: str = "admin", **headers: str) -> Any:
        """Sends a request, and returns the JSON body of the response."""
        response = self.request(method, path, body, who, **headers)
        if response.status != expected:
            sent = f"{method} {path} {json.dumps(body)[:200]}"
            self.failures.append(f"{sent}: expected {expected}, found {response.status}: {response.text[:300]}")

        parsed = response.json()
        error = parsed.get("error") if isinstance(parsed, dict) else None
        if isinstance(error, dict) and "code" in error:
            self.error_codes.add(str(error["code"]))
        return {} if parsed is None else parsed

    def post_form(self, expected: int, path: str, who: str = "admin", **fields: str) -> Any:
        """Posts a form to the Splunk API."""
        form = "application/x-www-form-urlencoded"
        return self.call(expected, "POST", f"/services/{path}?output_mode=json", urlencode(fields), who, content_type=form)

    def login_flags(self) -> list[object]:
        return ["--addr", self.node.api, "--user", "admin", "--password-file", self.password_file, *self.node.ca_flags()]

    def command(self, expected: int, *arguments: object) -> str:
        """Runs a command against the node with the administrator's password, and returns its output."""
        return self.offline(expected, *arguments, *self.login_flags())

    def offline(self, expected: int, *arguments: object) -> str:
        """Runs a command without connection flags, and returns its output."""
        result = run(self.node.binary, *arguments, clock=self.node.clock, check=False)
        if result.returncode != expected:
            command = " ".join(map(str, arguments[:4]))
            self.failures.append(f"{command}: expected exit code {expected}, found {result.returncode}: {result.stderr[:300]}")
        return result.stdout

    def new_issuer(self, name: str, algorithm: str = "ed25519") -> str:
        """Generates issuer/NAME.pem and issuer/NAME.pub, and returns the public key."""
        folder = self.home / "issuer"
        folder.mkdir(exist_ok=True)
        public = folder / f"{name}.pub"
        self.offline(0, "license", "keygen", "--algorithm", algorithm, "--out", folder / f"{name}.pem", "--public", public)
        return public.read_text(encoding="utf-8")

    def sign(self, name: str, claims: dict[str, Any], form: str = "native", key: str = "first") -> str:
        """Signs a license, saves it as licenses/NAME.license, and returns its text."""
        folder = self.home / "licenses"
        folder.mkdir(exist_ok=True)
        claims_file = folder / f"{name}.json"
        claims_file.write_text(json.dumps(claims, indent=1) + "\n", encoding="utf-8")

        issuer = self.home / "issuer" / f"{key}.pem"
        document = folder / f"{name}.license"
        self.offline(0, "license", "sign", "--format", form, "--key", issuer, "--claims", claims_file, "--out", document)
        return document.read_text(encoding="utf-8")

    def install(self, expected: int, name: str, claims: dict[str, Any], form: str = "native", key: str = "first") -> str:
        """Signs and installs a license, and returns its id."""
        return str(self.call(expected, "POST", "/api/v1/licenses", self.sign(name, claims, form, key)).get("id", ""))

    def report(self, slave: str, sequence: int, size: int, **fields: Any) -> str:
        """Sends a usage report with one row, and returns the report's status."""
        row = {"bytes": size, "sourcetype": fields.pop("sourcetype", "syslog"), "host": f"host-{slave}", "index": "main"}
        body = {"slave": slave, "sequence": sequence, "rows": [row], **fields}
        return str(self.call(200, "POST", "/api/v1/usage", {"reports": [body]})["results"][0]["status"])

    def wait_for_clock(self) -> None:
        def has_caught_up() -> bool | Pending:
            time = self.request("GET", "/api/v1/cluster").json().get("time")
            return bool(time and (self.clock.now() - parse_time(time)).total_seconds() < 30) or Pending(time)

        wait_until("cluster time has caught up with the clock", has_caught_up)

    def wait_for_field(self, path: str, field: str, expected: object, who: str = "admin", seconds: float = 20.0) -> None:
        def matches() -> bool | Pending:
            actual = (self.request("GET", path, who=who).json() or {}).get(field)
            return actual == expected or Pending(actual)

        wait_until(f"{field} of {path} is {expected}", matches, seconds)
