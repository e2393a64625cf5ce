"""A customer's installation, in which each test has a seat type and an account of its own."""

import contextlib
import json
import signal
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple
from uuid import uuid4

from testkit import ROOT
from testkit.checks import Pending, expect, expect_equal, wait_until
from testkit.cluster import Cluster, Member
from testkit.compat import parse_time
from testkit.process import Daemon, Variables, run
from testkit.web import request

ISSUER = ROOT / "examples/example-issuer.pem"
PUBLIC_KEY = ISSUER.with_suffix(".pem.pub")
# A cluster extends all leases when its clock jumps, so a test has to wait for a real expiry.
LEASE_SECONDS = 20
# Longer than any wait of a test.
HOUR = 3600


class Python(NamedTuple):
    """An interpreter, and the directory in which `install_wheel` has installed the library for it."""

    program: Path
    folder: Path


class Program(Daemon):
    def __enter__(self) -> "Program":
        return self

    def output(self) -> str:
        return self.log.read_text(encoding="utf-8")

    def wait_for(self, text: str) -> "Program":
        def has_printed() -> bool | Pending:
            has_exited = self.process.poll() is not None
            output = self.output()
            expect(text in output or not has_exited, f"the program prints {text!r}:\n{output}")
            return text in output or Pending(output)

        wait_until(f"the program prints {text!r}", has_printed, interval=0.2)
        return self

    def tell(self, command: str) -> "Program":
        mailbox = self.log.with_suffix(".command")
        wait_until("the program has read its last command", lambda: not mailbox.exists())
        self.log.with_suffix(".new").write_text(command, encoding="utf-8")
        self.log.with_suffix(".new").replace(mailbox)
        return self

    def ends_with(self, result: str, losses: int = 0) -> None:
        self.wait_for(f"result: {result}\n")
        wait_until("the program has exited", lambda: self.process.poll() is not None)
        expect_equal(self.output().count("on_lost"), losses, "calls of on_lost")
        expect("Traceback" not in self.output(), f"no thread has failed:\n{self.output()}")

    def leave(self) -> None:
        self.wait_for("entered").tell("leave").ends_with("left")

    def loses(self, code: str) -> None:
        self.wait_for(f"on_lost {code}").tell("leave").ends_with(f"lost {code}", losses=1)


@contextlib.contextmanager
def suspended(*daemons: Daemon) -> Iterator[None]:
    for daemon in daemons:
        daemon.process.send_signal(signal.SIGSTOP)
    try:
        yield
    finally:
        for daemon in daemons:
            daemon.process.send_signal(signal.SIGCONT)


def sign(binary: Path, home: Path, site: str, seat_type: str, count: int, **changes: object) -> Path:
    claims = {"label": seat_type, "owner": "Acme", "sites": [site], "seats": [{"type": seat_type, "count": count}]}
    terms = {"expires": "2099-12-31", "releases_until": "2027-12-31", "borrow_for": "7d", "features": ["gpu"]}
    file = home / f"{uuid4().hex}.json"
    file.write_text(json.dumps({**claims, **terms, **changes}), encoding="utf-8")
    run(binary, "license", "sign", "--key", ISSUER, "--claims", file, "--out", file.with_suffix(".lic"))
    return file.with_suffix(".lic")


class Customer(contextlib.ExitStack):
    def __init__(self, cluster: Cluster[Member], site: str, python: Python) -> None:
        super().__init__()
        self.cluster = cluster
        self.site = site
        self.python = python
        self.node = cluster.members[0]
        self.contract = str(uuid4())
        self.name = f"t{uuid4().hex[:8]}"
        self.home = cluster.home / self.name
        self.home.mkdir()

        self.token_file = self.home / "token"
        cluster.command("user", "create", self.name, "--role", "seat_holder", "--no-password", "--timeout", "1m")
        self.token_id = self.new_token()

    def call(self, method: str, path: str, body: object = None) -> Any:
        """Sends a request as the administrator, and repeats it during an election, as the API requires."""
        headers = self.cluster.headers() | {"Idempotency-Key": uuid4().hex}

        def attempt() -> Any:
            response = request(self.node.api, method, f"/api/v1/{path}", body, headers, tls=self.node.tls())
            return Pending(response) if response.status in (503, 504) else response

        response = wait_until(f"{method} {path} is served", attempt)
        expect(response.status < 300, f"{method} {path} succeeds: {response.text}")
        return response.json()

    def new_token(self) -> int:
        created = self.call("POST", "tokens", {"user": self.name, "label": "solver", "restricted": True})
        self.token_file.write_text(created["token"] + "\n", encoding="utf-8")
        return int(created["id"])

    def license(self, count: int = 1, lease: int | None = LEASE_SECONDS, **claims: object) -> None:
        file = sign(self.cluster.binary, self.home, self.site, self.name, count, **{"id": self.contract, "issue": 1, **claims})
        self.cluster.command("license", "add", file)
        if lease:
            self.set_rules(lease_ms=lease * 1000)

    def set_rules(self, **rules: object) -> None:
        self.call("PATCH", f"seats/{self.name}", rules)

    def sessions(self) -> list[Any]:
        return list(self.call("GET", f"sessions?type={self.name}")["items"])

    def session(self) -> Any:
        sessions = self.sessions()
        expect_equal(len(sessions), 1, f"the number of sessions in {sessions}")
        return sessions[0]

    def wait_for_states(self, *states: str) -> None:
        def have_states() -> bool | Pending:
            found = tuple(session["state"] for session in self.sessions())
            return found == states or Pending(found)

        wait_until(f"the sessions are {states}", have_states, interval=1)

    def wait_for_heartbeat(self, before: Any) -> Any:
        wait_until("the seat is renewed", lambda: self.session()["last_beat"] != before["last_beat"], interval=1)
        after = self.session()
        expect_equal(after["seat"], before["seat"], "the renewed seat")
        return after

    def wait_for_heartbeat_after(self, moment: float, seat: int) -> None:
        def last_beat() -> float:
            return parse_time(self.call("GET", f"sessions/{seat}")["last_beat"]).timestamp()

        wait_until("the seat is renewed", lambda: last_beat() > moment, interval=1)

    def occupy(self, client: str = "other") -> str:
        """Takes a seat as the administrator, and returns its path."""
        return f"sessions/{self.call('POST', 'sessions', {'type': self.name, 'client': client})['seat']}"

    def spawn(self, library: str, log: Path, *arguments: object, env: Variables | None = None) -> Program:
        variables = {
            "PYTHONPATH": self.python.folder / library,
            "QUARTERMASTER_ADDR": ",".join(member.api for member in self.cluster.members),
            "QUARTERMASTER_CA": self.cluster.ca,
            "QUARTERMASTER_TOKEN_FILE": self.token_file.name,
            "USER": "batch",
            **(env or {}),
        }
        # -S hides the packages that the interpreter happens to have.
        return self.enter_context(Program(self.python.program, "-S", "-u", *arguments, log=log, env=variables, cwd=self.home))

    def job(self, env: Variables | None = None, **options: object) -> Program:
        """Starts holder.py. Unless it verifies proofs, it has only the standard library."""
        log = self.home / f"{uuid4().hex}.log"
        arguments = [json.dumps({"seat_type": self.name, **options}, default=str), log.with_suffix(".command")]
        return self.spawn(
            "proofs" if "issuers" in options else "plain", log, Path(__file__).with_name("holder.py"), *arguments, env=env
        )

    def program(self, **options: Any) -> Program:
        """Starts holder.py as a vendor's program."""
        return self.job(**{"issuers": [PUBLIC_KEY.read_text(encoding="utf-8")], "released": "2027-03-01", **options})
