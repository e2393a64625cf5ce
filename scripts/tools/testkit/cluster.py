"""A cluster of real nodes on loopback."""

import contextlib
import itertools
import subprocess
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from typing import Any, Generic, TypeVar

from testkit.checks import TIMEOUT_SECONDS, Pending, Problem, wait_until
from testkit.client import PASSWORD, Client
from testkit.clock import NOON_ZONE, Clock
from testkit.legacy import local
from testkit.node import Node, current_binary
from testkit.process import run
from testkit.web import Response, basic_auth, request

LARGE_LICENSE = {"label": "Large", "quota": "10TB"}
# Prepared nodes all use the same ports, so each needs its own address.
PREPARED_HOSTS = ("127.0.0.1", "127.0.0.2", "127.0.0.3")
STANDBY_HOST = "127.0.0.4"


class Member(Node):
    """A node of a cluster. Its methods act as the administrator, and take paths below /api/v1."""

    def __init__(self, cluster: "Cluster[Any]", number: int) -> None:
        self.cluster = cluster
        self.id = number
        self.name = f"n{number}"
        data = cluster.home / self.name
        ca = cluster.ca if cluster.uses_tls else None
        super().__init__(cluster.binary, data, data.with_suffix(".log"), cluster.clock, cluster.flags, ca)
        self.is_benchmark = cluster.is_benchmark

    def setup_flags(self) -> list[object]:
        """Returns the flags that describe this node to `cluster init`, `cluster join` and `cluster restore`."""
        return ["--data-dir", self.data, "--peer", self.peer, "--api", self.api, "--node-name", self.name]

    def request(self, method: str, path: str, body: object = None) -> Response:
        return request(self.api, method, f"/api/v1/{path}", body, self.cluster.headers(), tls=self.tls())

    def connect(self) -> Any:
        """Returns a `local.Api`, which keeps its connection open, and raises `local.Refused` unless a request succeeds."""
        return local.Api(self.api, self.ca, self.cluster.token, timeout=2 * TIMEOUT_SECONDS)

    def write(self, rows: Iterable[object] = ({"bytes": 1},)) -> int:
        """Sends a new usage report, and returns the status of the response."""
        report = {"slave": self.name, "sequence": next(self.cluster.sequences), "rows": [*rows]}
        return self.request("POST", "usage", report).status

    def command(self, *arguments: object, then: Iterable["Member"] = (), check: bool = True) -> subprocess.CompletedProcess[str]:
        """Runs a command that tries this node first, and then the others."""
        addresses = ",".join(member.api for member in (self, *then))
        login = ["--addr", addresses, "--token-file", self.cluster.token_file, *self.ca_flags()]
        return run(self.binary, *arguments, *login, clock=self.clock, check=check)


M = TypeVar("M", bound=Member)


class Cluster(Generic[M]):
    """Use `start_cluster`, unless the test needs its own type of member."""

    def __init__(
        self,
        member_type: type[M],
        binary: Path,
        home: Path,
        flags: Iterable[object] = (),
        clock: Clock | None = None,
        uses_tls: bool = False,
        is_benchmark: bool = False,
    ) -> None:
        self.member_type = member_type
        self.binary = binary
        self.home = home
        self.flags = tuple(flags)
        self.clock = clock
        self.uses_tls = uses_tls
        self.is_benchmark = is_benchmark

        self.name = "test"
        self.zone = "UTC" if clock else NOON_ZONE
        self.ca = home / "operator" / "ca.pem"
        self.operator_flags = ["--operator-dir", self.ca.parent, "--host", "127.0.0.1", "--host", "localhost"]
        self.password_file = home / "admin.password"
        self.token_file = home / "token"
        self.token = ""
        self.members: list[M] = []
        self.sequences = itertools.count(1)

        home.mkdir(exist_ok=True)
        local.write_secret(self.password_file, PASSWORD)

    def founding_flags(self) -> list[object]:
        """Returns the flags that describe this cluster to `cluster init` and `cluster prepare`."""
        return ["--name", self.name, "--zone", self.zone, "--admin-password-file", self.password_file]

    def form(self, size: int) -> None:
        """Forms the cluster with `cluster init` and tickets."""
        first = self.new_member()
        run(self.binary, "cluster", "init", *first.setup_flags(), *self.operator_flags, *self.founding_flags(), clock=self.clock)
        first.start()
        self.sign_in()

        for _ in range(size - 1):
            self.add_voter()

    def prepare(self, api_port: int, peer_port: int, hosts: Iterable[str] = PREPARED_HOSTS) -> None:
        """Runs `cluster prepare`, which writes a file for each host into nodes/."""
        folders = ["--operator-dir", self.ca.parent, "--out-dir", self.home / "nodes"]
        ports = ["--api-port", api_port, "--peer-port", peer_port]
        run(self.binary, "cluster", "prepare", *folders, *ports, *self.founding_flags(), *hosts, clock=self.clock)

    def form_prepared(self, ports: Sequence[int]) -> None:
        """Forms the cluster from the files of `prepare`. The nodes keep `--prepared`, as the packaged service does."""
        for host in PREPARED_HOSTS:
            member = self.new_member()
            member.name = host
            member.flags += ("--prepared", self.home / "nodes" / f"{host}.node")
            member.listen_on(host, ports)

        self.start_prepared()
        wait_until("the journals of all nodes agree", lambda: self.command("journal", "verify"), ignore=(Problem,))

    def start_prepared(self) -> None:
        """Starts members that join by themselves, and waits until all of them vote."""
        self.start_all()
        self.sign_in()

        def all_vote() -> bool | Pending:
            view = self.members[0].request("GET", "cluster?consistency=stale").json()
            roles = [member["role"] for member in view["members"]]
            return (len(roles) == len(self.members) and "learner" not in roles) or Pending(roles)

        wait_until("all nodes vote", all_vote)

    def new_member(self) -> M:
        """Allocates the name and ports of another node, without starting it."""
        self.members.append(self.member_type(self, len(self.members) + 1))
        return self.members[-1]

    def add_learner(self, seconds: float = TIMEOUT_SECONDS) -> M:
        member = self.new_member()
        ticket = self.home / f"{member.name}.ticket"
        self.command("cluster", "ticket", *self.operator_flags, "--out", ticket)
        transport = ["--plain-peers"] if "--plain-peers" in self.flags else []
        run(self.binary, "cluster", "join", *member.setup_flags(), *transport, "--ticket", ticket, clock=self.clock)
        member.start(seconds)
        return member

    def add_voter(self, seconds: float = TIMEOUT_SECONDS) -> M:
        member = self.add_learner(seconds)
        self.command("cluster", "promote", member.id)
        return member

    def add_standby(self, ports: Sequence[int]) -> M:
        nodes = self.home / "nodes"
        folders = ["--operator-dir", self.ca.parent, "--out-dir", nodes]
        self.command("cluster", "prepare", "--standby", STANDBY_HOST, *folders, "--api-port", ports[0], "--peer-port", ports[1])

        member = self.new_member()
        member.name = STANDBY_HOST
        member.flags += ("--prepared", nodes / f"{STANDBY_HOST}.node")
        member.listen_on(STANDBY_HOST, ports)
        member.start()
        return member

    def sign_in(self) -> None:
        """Creates a token that does not expire, so that tests can move the clock."""

        def new_token() -> str | Pending:
            response = self.members[0].request("POST", "tokens", {"label": "tests"})
            return response.json().get("token") or Pending(response.text)

        self.token = wait_until("a token is issued", new_token)
        local.write_secret(self.token_file, self.token)

    def headers(self) -> dict[str, str]:
        return {"Authorization": f"Bearer {self.token}" if self.token else basic_auth("admin", PASSWORD)}

    def command(self, *arguments: object) -> str:
        """Runs a command as the administrator, and returns its output. The command must succeed."""
        first, *others = self.running()
        return first.command(*arguments, then=others).stdout

    def client(self) -> Client:
        """Returns a client of the first node, which can act as `admin`, or as `browser` with the console's cookie."""
        client = Client(self.members[0], self.home)
        client.add_token("admin", self.token)
        client.credentials["browser"] = {"Cookie": f"qm={self.token}"}
        return client

    def install_licenses(self, *licenses: dict[str, Any]) -> None:
        """Creates and trusts the key issuer/first.pem if necessary, and installs a license for each set of claims."""
        client = self.client()
        if not (self.home / "issuer").exists():
            client.call(201, "POST", "/api/v1/keys", {"public_key": client.new_issuer("first"), "label": "tests"})
        for claims in licenses:
            client.install(201, "installed", claims)
        client.check()

    def add_job_user(self) -> dict[str, object]:
        """Creates a user who may only take seats, and returns the variables with which a command signs in as that user."""
        node = self.members[0]
        node.request("POST", "users", {"name": "jobs", "password": PASSWORD, "roles": ["seat_holder"]})
        token_file = self.home / "jobs.token"
        local.write_secret(token_file, node.request("POST", "tokens", {"user": "jobs", "label": "tests"}).json()["token"])

        variables = {"QUARTERMASTER_ADDR": node.api, "QUARTERMASTER_TOKEN_FILE": token_file, "QUARTERMASTER_CA": node.ca}
        return {name: value for name, value in variables.items() if value}

    def running(self) -> list[M]:
        return [member for member in self.members if member.daemon]

    def leader_first(self) -> list[M]:
        """Returns all members, starting with the leader."""
        node = self.running()[0]
        leader = wait_until("there is a leader", lambda: node.request("GET", "cluster?consistency=stale").json().get("leader"))
        return sorted(self.members, key=lambda member: member.id != leader)

    def start_all(self) -> None:
        """Starts the members that are down, and waits until all are ready."""
        for member in self.members:
            if not member.daemon:
                member.spawn()
        for member in self.members:
            member.wait_until_ready()

    def close(self) -> None:
        for member in self.members:
            member.kill()


@contextlib.contextmanager
def start_cluster(
    home: Path,
    size: int = 3,
    *,
    binary: Path | None = None,
    flags: Iterable[object] = (),
    clock: Clock | None = None,
    tls: bool = False,
    is_benchmark: bool = False,
) -> Iterator[Cluster[Member]]:
    """Runs a cluster of `size` voters in the directory `home`. `flags` are passed to `serve`.

    A cluster with a fake clock uses UTC. Any other uses a time zone in which it is about noon. The nodes mix their
    request threads, except that a benchmark keeps the product's default.
    """
    with contextlib.closing(Cluster(Member, binary or current_binary(), home, flags, clock, tls, is_benchmark)) as cluster:
        cluster.form(size)
        yield cluster
