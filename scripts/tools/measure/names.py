"""A cluster whose nodes have host names, with two name servers of its own on loopback.

Each process of the product runs in a private mount namespace with another resolv.conf. The machine's is not touched.
"""

import contextlib
import secrets
import shlex
import socket
import ssl
import struct
import threading
from pathlib import Path

from testkit.legacy import local
from testkit.web import Response, request

from measure.faults import FaultyCluster, FaultyMember

DOMAIN = "cluster.test"
HEADER_BYTES = 12
TYPE_A = 1
# A response with authority, and that recursion is available.
RESPONSE_FLAGS = 0x8580
NO_SUCH_NAME = 3


class NameServer:
    """Answers over UDP from `addresses`. While it is dead, it drops all queries."""

    def __init__(self, ip: str, addresses: dict[str, str]) -> None:
        self.ip, self.addresses = ip, addresses
        self.is_dead = self.is_closed = False
        self.socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.socket.bind((ip, 53))
        self.socket.settimeout(0.2)
        threading.Thread(target=self.serve, daemon=True).start()

    def serve(self) -> None:
        with self.socket:
            while not self.is_closed:
                with contextlib.suppress(TimeoutError):
                    query, sender = self.socket.recvfrom(512)
                    if not self.is_dead:
                        self.socket.sendto(self.respond(query), sender)

    def respond(self, query: bytes) -> bytes:
        labels, at = [], HEADER_BYTES
        while length := query[at]:
            labels.append(query[at + 1 : at + 1 + length].decode().lower())
            at += 1 + length
        (kind,), question = struct.unpack_from("!H", query, at + 1), query[HEADER_BYTES : at + 5]
        ip, record = self.addresses.get(".".join(labels)), b""
        if ip and kind == TYPE_A:
            record = struct.pack("!HHHIH", 0xC000 | HEADER_BYTES, TYPE_A, 1, 0, 4) + socket.inet_aton(ip)
        flags = RESPONSE_FLAGS | (0 if ip else NO_SUCH_NAME)
        return query[:2] + struct.pack("!5H", flags, 1, bool(record), 0, 0) + question + record


class NamedMember(FaultyMember):
    """A node from `cluster prepare`, with TLS on all ports but that of the metrics."""

    cluster: "NamedCluster"

    def __init__(self, cluster: "NamedCluster", number: int) -> None:
        super().__init__(cluster, number)
        self.host = f"{self.name}.{DOMAIN}"
        self.api = f"https://{self.host}:{cluster.api_port}"
        self.move_to(number)

    def move_to(self, last_byte: int) -> None:
        """Changes its address in the DNS. It listens there from its next start."""
        self.ip = self.cluster.addresses[self.host] = f"{self.cluster.subnet}.{last_byte}"

    def command_line(self) -> list[object]:
        cluster = self.cluster
        listen = [f"--listen={self.ip}:{cluster.api_port}", f"--peer-listen={self.ip}:{cluster.peer_port}"]
        files = ["--data-dir", self.data, "--prepared", cluster.home / "nodes" / f"{self.name}.node"]
        metrics = f"--metrics-listen={self.metrics.removeprefix('http://')}"
        return [cluster.binary, "serve", *files, *listen, metrics, *self.thread_flags()]

    def request(self, method: str, path: str, body: object = None) -> Response:
        # This process does not use the name servers.
        context = ssl.create_default_context(cafile=self.cluster.ca)
        context.check_hostname = False
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        url = f"https://{self.ip}:{self.cluster.api_port}"
        return request(url, method, f"/api/v1/{path}", body, self.cluster.headers(), tls=context)


class NamedCluster(FaultyCluster):
    """Its `binary` is a script that enters the mount namespace."""

    def __init__(self, binary: Path, shim: Path, home: Path) -> None:
        super().__init__(home / "quartermaster", shim, home)
        self.subnet = f"127.{100 + secrets.randbelow(100)}.{secrets.randbelow(256)}"
        self.addresses: dict[str, str] = {}
        self.servers = [NameServer(f"{self.subnet}.{last}", self.addresses) for last in (53, 54)]
        self.api_port, self.peer_port = local.free_ports(2)
        self.uses_tls = True
        self.named: list[NamedMember] = []
        files = {
            "resolv.conf": "".join(f"nameserver {server.ip}\n" for server in self.servers) + "search .\n",
            "nsswitch.conf": "hosts: files dns\n",
        }
        for name, text in files.items():
            (home / name).write_text(text, encoding="utf-8")
        mounts = [f"mount --bind {shlex.quote(str(home.resolve() / name))} /etc/{name}" for name in files]
        inside = shlex.quote(" && ".join([*mounts, 'exec "$0" "$@"']))
        script = f'#!/bin/sh\nexec unshare --mount --propagation private sh -c {inside} {shlex.quote(str(binary))} "$@"\n'
        self.binary.write_text(script, encoding="utf-8")
        self.binary.chmod(0o755)

    def form(self, size: int) -> None:
        self.named = [NamedMember(self, number) for number in range(1, size + 1)]
        self.members = [*self.named]
        self.prepare(self.api_port, self.peer_port, self.addresses)
        self.start_prepared()

    def heal(self) -> None:
        for server in self.servers:
            server.is_dead = False
        super().heal()

    def close(self) -> None:
        super().close()
        for server in self.servers:
            server.is_closed = True


class SlowlyNamedCluster(NamedCluster):
    """Its first name server is dead from the start."""

    def form(self, size: int) -> None:
        self.servers[0].is_dead = True
        super().form(size)
