"""Sends one request on its own TLS connection, with HTTP/1.1 or HTTP/2, and lets the test decide when it reads.

A connection that fails raises `OSError`.
"""

import http.client
import socket
import ssl
from pathlib import Path
from typing import NamedTuple, Protocol

PROTOCOLS = ("http/1.1", "h2")
TIMEOUT_SECONDS = 120


class Reply(NamedTuple):
    status: int
    retry_after: float
    body: bytes


class Upload(Protocol):
    """A POST request whose head has been sent."""

    def send(self, body: bytes, is_complete: bool) -> None:
        """Sends the body without reading the response."""

    def read(self) -> Reply:
        """Reads the whole response."""


class Http1Upload:
    def __init__(self, connection: ssl.SSLSocket, path: str, headers: dict[str, str]) -> None:
        self.socket = connection
        lines = [f"POST {path} HTTP/1.1", "host: 127.0.0.1", *(f"{name}: {value}" for name, value in headers.items())]
        self.socket.sendall("\r\n".join([*lines, "", ""]).encode())

    def send(self, body: bytes, is_complete: bool) -> None:
        self.socket.sendall(body)

    def read(self) -> Reply:
        with http.client.HTTPResponse(self.socket) as response:
            response.begin()
            return Reply(response.status, float(response.getheader("retry-after", 0)), response.read())


def tls_context(ca: Path, protocol: str) -> ssl.SSLContext:
    context = ssl.create_default_context(cafile=ca)
    context.set_alpn_protocols([protocol])
    return context


def connect(tls: ssl.SSLContext, port: int, source: str) -> ssl.SSLSocket:
    """Connects to a port of 127.0.0.1 from the loopback address `source`."""
    plain = socket.create_connection(("127.0.0.1", port), TIMEOUT_SECONDS, (source, 0))
    return tls.wrap_socket(plain, server_hostname="127.0.0.1")


def begin(connection: ssl.SSLSocket, path: str, headers: dict[str, str]) -> Upload:
    if connection.selected_alpn_protocol() != "h2":
        return Http1Upload(connection, path, headers)

    # Imported late, so that --help works without the package h2.
    from testkit.upload_http2 import Http2Upload

    return Http2Upload(connection, path, headers)
