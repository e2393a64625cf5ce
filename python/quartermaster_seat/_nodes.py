"""Sends a request to each of the cluster's addresses in turn, until a node decides it."""

from __future__ import annotations

import codecs
import http.client
import ipaddress
import json
import re
import socket
import ssl
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import closing, suppress
from email.utils import parsedate_to_datetime
from pathlib import Path
from queue import Empty, SimpleQueue
from typing import Any, NamedTuple, TypeVar
from urllib.parse import SplitResult, urlsplit

from ._clock import TICK_SECONDS
from ._errors import BadCredential, SeatError, Unserved, log

# The largest response is a proof, for which the Rust client has the same limit.
MAX_RESPONSE_BYTES = 16 << 20
MAX_TOKEN_BYTES = 16 << 10
MAX_REQUEST_SECONDS = 10.0
# A name can have several IP addresses, and a dead one must leave time for the next.
MAX_CONNECT_SECONDS = 3.0
MAX_RETRY_AFTER_SECONDS = 20

T = TypeVar("T")


class Response(NamedTuple):
    status: int
    headers: http.client.HTTPMessage
    body: bytes


def is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


def parse_address(text: str) -> SplitResult:
    try:
        url = urlsplit(text if "://" in text else f"https://{text}")
        if url.scheme not in ("http", "https") or not url.hostname or url.port == 0 or url.username or url.query:
            raise ValueError("expected https://HOST:PORT")
    except ValueError as error:
        raise SeatError("configuration", f"invalid address {text}: {error}") from None

    if url.scheme == "http" and not is_loopback(url.hostname):
        raise SeatError("configuration", f"cannot send a token to {text} without TLS: use https")
    return url


class Nodes:
    def __init__(self, addresses: Sequence[str], ca: Path | None, token_file: Path | None, server_name: str | None) -> None:
        # The settings are checked with each request, because a program with a saved proof needs none of them.
        self.addresses = [address.strip() for address in addresses if address.strip()]
        self.ca = ca
        self.token_file = token_file
        self.server_name = server_name

        self.first = 0
        # What the nodes have last said about the cluster's id and the time. A restored cluster has a new id.
        self.cluster: str | None = None
        self.time: float | None = None

    def send(
        self,
        method: str,
        path: str,
        parse: Callable[[Any], T],
        body: object = None,
        headers: Mapping[str, str] | None = None,
        timeout: float = MAX_REQUEST_SECONDS,
    ) -> T:
        """Return the parsed response, or raise the node's refusal or `Unserved`. `timeout` applies to each address."""
        urls = [parse_address(address) for address in self.addresses]
        if not urls:
            raise SeatError("configuration", "the license server's address is missing: set QUARTERMASTER_ADDR")

        content = None if body is None else json.dumps(body).encode()
        common = {"Content-Type": "application/json", "Quartermaster-Nodes": "?", **(headers or {})}
        failures: dict[str, Exception] = {}
        for index in [*range(self.first, len(urls)), *range(self.first)]:
            url = urls[index]
            tls = self.tls_context() if url.scheme == "https" else None
            authorized = {**common, "Authorization": f"Bearer {self.read_token()}"}
            try:
                return self.interpret(self.exchange(url, tls, method, path, content, authorized, timeout), parse)
            except BadCredential:
                raise
            except (OSError, ValueError, http.client.HTTPException, Unserved) as error:
                log.debug("%s %s failed at %s: %r", method, path, url.netloc, error)
                failures[url.netloc] = error
                self.first = (index + 1) % len(urls)

        reasons = "; ".join(f"{address}: {error}" for address, error in failures.items())
        if all(isinstance(error, ssl.SSLCertVerificationError) for error in failures.values()):
            raise BadCredential("configuration", f"cannot trust the license server, so check QUARTERMASTER_CA: {reasons}")
        unserved = Unserved("unavailable", f"cannot reach the license server: {reasons}")
        unserved.retry_after = max(getattr(error, "retry_after", 0) for error in failures.values())
        raise unserved

    def read_token(self) -> str:
        if self.token_file is None:
            raise SeatError("configuration", "the token is missing: set QUARTERMASTER_TOKEN_FILE")
        try:
            with self.token_file.open("rb") as file:
                content = file.read(MAX_TOKEN_BYTES)
        except OSError as error:
            raise BadCredential("configuration", f"cannot read the token: {error}") from None

        # Windows PowerShell writes UTF-16, and editors on Windows may add a byte order mark to UTF-8.
        is_utf16 = content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
        token = content.decode("utf-16" if is_utf16 else "utf-8-sig", "replace").strip()
        if not re.fullmatch(r"[!-~]+", token):
            raise BadCredential("configuration", f"{self.token_file} does not contain a token")
        return token

    def tls_context(self) -> ssl.SSLContext:
        """Read the CA anew, so that a running program can follow the cluster to another one."""
        try:
            return ssl.create_default_context(cafile=self.ca)
        except OSError as error:
            raise BadCredential("configuration", f"cannot read the CA certificate {self.ca}: {error}") from None

    def exchange(
        self,
        url: SplitResult,
        tls: ssl.SSLContext | None,
        method: str,
        path: str,
        content: bytes | None,
        headers: Mapping[str, str],
        timeout: float,
    ) -> Response:
        """Send one request from another thread, since a socket's timeout bounds neither DNS nor a trickling response."""
        results: SimpleQueue[Response | Exception] = SimpleQueue()
        abandoned = threading.Event()
        sockets: list[socket.socket] = []

        def run() -> None:
            try:
                with closing(http.client.HTTPConnection(url.netloc)) as connection:
                    connection.sock = self.connect(url, tls, timeout)
                    sockets.append(connection.sock)
                    if abandoned.is_set():
                        return
                    connection.request(method, f"{url.path.rstrip('/')}/api/v1/{path}", content, headers)
                    with connection.getresponse() as response:
                        results.put(Response(response.status, response.headers, response.read(MAX_RESPONSE_BYTES + 1)))
            except Exception as error:
                results.put(error)

        try:
            start_thread(run)
            result = receive(results, timeout)
        finally:
            abandoned.set()
            for opened in sockets:
                with suppress(OSError):
                    # A TLS socket's own method would first turn off encryption, while the thread may still be sending.
                    socket.socket.shutdown(opened, socket.SHUT_RDWR)

        if isinstance(result, Exception):
            raise result
        return result

    def connect(self, url: SplitResult, tls: ssl.SSLContext | None, timeout: float) -> socket.socket:
        plain = socket.create_connection((url.hostname, url.port or (443 if tls else 80)), min(timeout, MAX_CONNECT_SECONDS))
        plain.settimeout(timeout)
        plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if tls:
            return tls.wrap_socket(plain, server_hostname=self.server_name or url.hostname)

        if not is_loopback(plain.getpeername()[0]):
            plain.close()
            raise OSError(f"{url.hostname} does not resolve to a loopback address")
        return plain

    def interpret(self, response: Response, parse: Callable[[Any], T]) -> T:
        status, headers, body = response
        if len(body) > MAX_RESPONSE_BYTES:
            raise ValueError("the response is too large")

        # A proxy can respond with any status, even after it has forwarded the request.
        is_success = 200 <= status < 300
        if "Quartermaster-Request-Id" in headers:
            self.cluster = headers.get("Quartermaster-Cluster", self.cluster)
            with suppress(TypeError, ValueError):
                self.time = parsedate_to_datetime(headers.get("Date", "")).timestamp()
        elif not is_success:
            raise ValueError(f"status {status} from something other than a node")

        try:
            content: Any = None if status == 204 else json.loads(body)
            if is_success:
                return parse(content)
            code = str(content["error"]["code"])
            message = str(content["error"]["message"])
        except (LookupError, TypeError, ValueError, OverflowError, RecursionError):
            raise ValueError(f"invalid response with status {status}") from None

        if status == 401:
            raise BadCredential(code, message)
        if status >= 500 or status == 408 or code in ("locked_out", "unknown_path"):
            unserved = Unserved(code, message)
            with suppress(ValueError):
                unserved.retry_after = min(int(headers.get("Retry-After", "")), MAX_RETRY_AFTER_SECONDS)
            raise unserved
        raise SeatError(code, message)


def receive(results: SimpleQueue[T], timeout: float) -> T:
    """Wait in short slices, because Ctrl-C cannot interrupt a wait for a lock on Windows."""
    deadline = time.monotonic() + timeout
    while True:
        left = max(deadline - time.monotonic(), 0)
        with suppress(Empty):
            return results.get(timeout=min(left, TICK_SECONDS))
        if not left:
            raise TimeoutError("timed out")


def start_thread(function: Callable[[], None]) -> None:
    try:
        threading.Thread(target=function, name="quartermaster-request", daemon=True).start()
    except RuntimeError:
        # Python 3.12 starts no threads in `atexit` handlers, where a program may well return its seat.
        function()
