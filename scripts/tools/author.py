"""Whoever fills a cluster: signs licenses, runs commands, sends requests, and notes each answer that was not expected."""

import json
import time
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

from compat import parse_time
from nodes import Answer, Clock, Node, Problem, ask, basic, local, run

PASSWORD = "correct horse 7 battery"


class Author:
    """Speaks to one node as anybody, by name."""

    def __init__(self, node: Node, clock: Clock, home: Path) -> None:
        self.node, self.clock, self.home = node, clock, home
        self.password_file = home / "admin.password"
        self.who: dict[str, dict[str, str]] = {"nobody": {}}
        self.surprises: list[str] = []
        self.codes: set[str] = set()
        self.know("admin", PASSWORD)

    def know(self, name: str, password: str) -> None:
        self.who[name] = {"Authorization": basic(name, password)}

    def ask(self, method: str, path: str, body: object = None, who: str = "admin", **headers: str) -> Answer:
        """A dictionary or list goes as JSON, a text as it is; `content_type` stands for the header of that name."""
        text = body if body is None or isinstance(body, str) else json.dumps(body)
        sent = {name.replace("_", "-"): value for name, value in headers.items()}
        if text is not None and "content-type" not in sent:
            sent["content-type"] = "text/plain" if isinstance(body, str) else "application/json"
        return ask(self.node.api, method, path, text, {**self.who[who], **sent})

    def do(self, want: int, method: str, path: str, body: object = None, who: str = "admin", **headers: str) -> Any:
        """The JSON of an answer that should have this status."""
        answer = self.ask(method, path, body, who, **headers)
        said = answer.json()
        error = said.get("error") if isinstance(said, dict) else None
        if isinstance(error, dict) and "code" in error:
            self.codes.add(str(error["code"]))
        if answer.status != want:
            self.surprises.append(f"{method} {path} {json.dumps(body)[:200]}: {answer.status}, not {want}: {answer.text[:300]}")
        return said if said is not None else {}

    def form(self, want: int, path: str, who: str = "admin", **fields: str) -> Any:
        """A form, as Splunk's clients send it."""
        kind = "application/x-www-form-urlencoded"
        return self.do(want, "POST", f"/services/{path}?output_mode=json", urlencode(fields), who, content_type=kind)

    def command(self, want: int, *arguments: object) -> str:
        """Runs a command that asks the node as the administrator; its standard output."""
        client = ["--addr", self.node.api, "--user", "admin", "--password-file", self.password_file]
        return self.offline(want, *arguments, *client)

    def offline(self, want: int, *arguments: object) -> str:
        done = run(self.node.binary, arguments, self.clock)
        if done.returncode != want:
            words = " ".join(map(str, arguments[:4]))
            self.surprises.append(f"quartermaster {words}: ended with {done.returncode}, not {want}: {done.stderr[:300]}")
        return done.stdout

    def issuer(self, name: str, algorithm: str = "ed25519") -> str:
        """A new issuer's public key."""
        folder = self.home / "issuer"
        folder.mkdir(exist_ok=True)
        key = folder / f"{name}.pem"
        self.offline(0, "license", "keygen", "--algorithm", algorithm, "--out", key, "--public", folder / f"{name}.pub")
        return (folder / f"{name}.pub").read_text(encoding="utf-8")

    def sign(self, name: str, claims: dict[str, Any], form: str = "native", key: str = "first") -> str:
        """A signed license; it stays in a file of that name."""
        folder = self.home / "licenses"
        folder.mkdir(exist_ok=True)
        claims_file, document = folder / f"{name}.json", folder / f"{name}.license"
        claims_file.write_text(json.dumps(claims, indent=1) + "\n", encoding="utf-8")
        issuer = self.home / "issuer" / f"{key}.pem"
        self.offline(0, "license", "sign", "--format", form, "--key", issuer, "--claims", claims_file, "--out", document)
        return document.read_text(encoding="utf-8")

    def install(self, want: int, name: str, claims: dict[str, Any], form: str = "native", key: str = "first") -> str:
        """Signs a license and installs it; its id."""
        said = self.do(want, "POST", "/api/v1/licenses", self.sign(name, claims, form, key))
        return str(said.get("id", ""))

    def report(self, slave: str, sequence: int, size: int, **more: Any) -> str:
        """Reports one row; what became of it."""
        row = {"bytes": size, "sourcetype": more.pop("sourcetype", "syslog"), "host": f"host-{slave}", "index": "main"}
        body = {"slave": slave, "sequence": sequence, "rows": [row], **more}
        return str(self.do(200, "POST", "/api/v1/usage", body)["results"][0]["status"])

    def token(self, name: str, text: str) -> None:
        """Lets somebody speak with a token from here on."""
        self.who[name] = {"Authorization": f"Bearer {text}"}

    def wait_for_clock(self) -> None:
        """Waits until cluster time has caught up with the clock."""

        def follows() -> tuple[bool, str]:
            cluster = self.ask("GET", "/api/v1/cluster").json()
            told = cluster.get("time")
            return bool(told) and (self.clock.now() - parse_time(told)).total_seconds() < 30, str(told)

        local.wait_for("cluster time follows the clock", 60, follows)

    def wait(self, path: str, what: str, wanted: object, who: str = "admin", seconds: float = 20.0) -> None:
        """Waits until a field of an answer is as wanted."""
        end = time.monotonic() + seconds
        while (found := (self.ask("GET", path, who=who).json() or {}).get(what)) != wanted:
            if time.monotonic() > end:
                raise Problem(f"GET {path}: {what} is {found}, not {wanted}, after {seconds} s")
            time.sleep(0.1)
