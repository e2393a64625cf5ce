"""An HTTP client and a mock HTTP server."""

import base64
import contextlib
import http.client
import json
import ssl
import threading
from collections.abc import Callable, Iterator, Mapping
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any, NamedTuple
from urllib.parse import urlsplit

from testkit.checks import Problem
from testkit.legacy import local


class NoResponse(Problem):
    """The connection failed or timed out."""


class Response(NamedTuple):
    status: int
    content_type: str
    text: str

    def json(self) -> Any:
        """Returns the parsed body, or None if it is not JSON."""
        try:
            return json.loads(self.text)
        except ValueError:
            return None


def request(
    url: str,
    method: str,
    path: str,
    body: object = None,
    headers: Mapping[str, str] | None = None,
    *,
    tls: ssl.SSLContext | None = None,
    timeout: float = 30,
) -> Response:
    """Sends a request on a new connection, without a proxy. A body that is not a string is sent as JSON."""
    headers = {name.lower(): value for name, value in (headers or {}).items()}
    if body is not None and not isinstance(body, str):
        body = json.dumps(body)
        headers.setdefault("content-type", "application/json")

    parts = urlsplit(url)
    connection: http.client.HTTPConnection
    if parts.scheme == "https":
        connection = http.client.HTTPSConnection(parts.netloc, timeout=timeout, context=tls)
    else:
        connection = http.client.HTTPConnection(parts.netloc, timeout=timeout)

    try:
        connection.request(method, path, None if body is None else body.encode(), headers)
        response = connection.getresponse()
        return Response(response.status, response.headers.get("content-type") or "", response.read().decode(errors="replace"))
    except (OSError, http.client.HTTPException) as error:
        raise NoResponse(f"{method} {path} at {url}: {error!r}") from error
    finally:
        connection.close()


def basic_auth(user: str, password: str) -> str:
    return "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()


def free_address() -> str:
    return f"127.0.0.1:{local.free_ports(1)[0]}"


class Request(NamedTuple):
    """A request that a mock has received. The path does not include the query."""

    path: str
    body: bytes


Routes = dict[str, Any]
"""Maps a path to its response: a status (int), a URL to redirect to (str), a `Response` or a JSON body."""
Responder = Routes | Callable[[Request], object]


def to_response(route: object) -> Response:
    if isinstance(route, Response):
        return route
    if isinstance(route, int):
        return Response(route, "application/json", "{}")
    if isinstance(route, str):
        return Response(307, "application/json", "{}")
    return Response(200, "application/json", json.dumps(route))


class MockServer(ThreadingHTTPServer):
    request_queue_size = 1_000

    def __init__(self, routes: Responder, tls: ssl.SSLContext | None, as_proxy: bool) -> None:
        super().__init__(("127.0.0.1", 0), MockHandler)
        self.routes = routes
        self.requests: list[Request] = []
        self.tls = tls
        self.url = f"http://127.0.0.1:{self.server_port}"
        if tls and not as_proxy:
            self.url = self.url.replace("http:", "https:")
            self.socket = tls.wrap_socket(self.socket, server_side=True, do_handshake_on_connect=False)

    def finish_request(self, request: Any, client_address: Any) -> None:
        # Tests provoke failed handshakes and timeouts on purpose.
        with contextlib.suppress(OSError):
            super().finish_request(request, client_address)


class MockHandler(BaseHTTPRequestHandler):
    server: MockServer

    def do_GET(self) -> None:
        received = Request(self.path.partition("?")[0], self.rfile.read(int(self.headers.get("content-length", 0))))
        self.server.requests.append(received)
        routes = self.server.routes
        route = routes(received) if callable(routes) else routes.get(received.path, 404)

        response = to_response(route)
        body = response.text.encode()
        self.send_response(response.status)
        if isinstance(route, str):
            self.send_header("Location", route)
        self.send_header("Content-Type", response.content_type)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_POST = do_PUT = do_DELETE = do_GET

    def do_CONNECT(self) -> None:
        assert self.server.tls
        self.send_response(200)
        self.end_headers()
        with self.server.tls.wrap_socket(self.connection, server_side=True) as connection:
            MockHandler(connection, self.client_address, self.server)

    def log_message(self, *_: object) -> None:
        pass


@contextlib.contextmanager
def mock_server(routes: Responder, tls: ssl.SSLContext | None = None, *, as_proxy: bool = False) -> Iterator[MockServer]:
    """Serves routes, or the responses that a function returns, on loopback. The server records every request.

    With `as_proxy`, it poses as an HTTP proxy, and serves the routes within each tunnel, whatever its destination.
    """
    with MockServer(routes, tls, as_proxy) as server:
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()
