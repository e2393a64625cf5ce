"""A mock HTTPS server whose URL is the same in every run.

Stored data contains URLs: a person's identity includes the issuer, and a counter's baseline belongs to its URL. A fixed port
could be in use, so clients reach this server as their HTTP proxy, on any free port. It answers every tunneled request itself.
"""

import ssl
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread

from nodes import Clock, environment

HOST = "mock.test"
URL = f"https://{HOST}"


def tls_context(certificate: Path, clock: Clock) -> ssl.SSLContext:
    """Writes a self-signed certificate that is valid at the clock's time."""
    key = certificate.with_suffix(".key")
    command = ["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", f"/CN={HOST}"]
    command += ["-addext", f"subjectAltName=DNS:{HOST}", "-addext", "basicConstraints=CA:FALSE"]
    subprocess.run([*command, "-keyout", key, "-out", certificate], env=environment(clock), capture_output=True, check=True)

    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)
    return context


@contextmanager
def serving(pages: dict[str, str], folder: Path, clock: Clock) -> Iterator[str]:
    """Serves pages by path, and yields the TOML settings with which a node or an agent reaches them."""
    certificate = folder / "mock.pem"
    tls = tls_context(certificate, clock)

    class Handler(BaseHTTPRequestHandler):
        def do_CONNECT(self) -> None:
            self.send_response(200)
            self.end_headers()
            # The client may be stopped in the middle of a request.
            with suppress(OSError), tls.wrap_socket(self.connection, server_side=True) as connection:
                Handler(connection, self.client_address, self.server)

        def do_GET(self) -> None:
            self.rfile.read(int(self.headers.get("Content-Length", 0)))
            body = pages[self.path].encode()
            self.send_response(200)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        do_POST = do_GET

        def log_message(self, *_: object) -> None:
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        try:
            yield f'proxy = "http://127.0.0.1:{server.server_port}"\nca = "{certificate}"\n'
        finally:
            server.shutdown()
