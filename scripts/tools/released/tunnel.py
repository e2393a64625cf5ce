"""A mock HTTPS server whose URL is the same in every run.

Stored data contains URLs: a person's identity includes the issuer, and a counter's baseline belongs to its URL. A fixed port
could be in use, so clients reach this server as their HTTP proxy, on any free port. It answers every tunneled request itself.
"""

import ssl
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from testkit.clock import Clock
from testkit.process import run
from testkit.web import Request, Response, mock_server

HOST = "mock.test"
URL = f"https://{HOST}"


def tls_context(certificate: Path, clock: Clock) -> ssl.SSLContext:
    """Writes a self-signed certificate that is valid at the clock's time."""
    key = certificate.with_suffix(".key")
    command = ["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", f"/CN={HOST}"]
    command += ["-addext", f"subjectAltName=DNS:{HOST}", "-addext", "basicConstraints=CA:FALSE"]
    run(*command, "-keyout", key, "-out", certificate, clock=clock)

    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)
    return context


@contextmanager
def serving(pages: dict[str, str], folder: Path, clock: Clock) -> Iterator[str]:
    """Serves pages by path, and yields the TOML settings with which a node or an agent reaches them."""
    certificate = folder / "mock.pem"
    tls = tls_context(certificate, clock)

    def respond(received: Request) -> Response:
        return Response(200, "text/plain", pages[received.path])

    with mock_server(respond, tls, as_proxy=True) as server:
        yield f'proxy = "{server.url}"\nca = "{certificate}"\n'
