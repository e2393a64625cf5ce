"""Runs `source check` against OpenSSL servers: certificates, client certificates, lists of URLs and redirects.

A server that must not be trusted must not receive a request either.
"""

import contextlib
import hashlib
import json
import os
import socket
import ssl
from dataclasses import dataclass
from pathlib import Path

from testkit.checks import Problem, say
from testkit.node import current_binary
from testkit.process import empty_home, run
from testkit.tool import run_main, temp_dir
from testkit.web import MockServer, Routes, mock_server

from sources.mocks import redis, splunk, table

TLS_VERSIONS = [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3]
RSA, ECDSA = "-newkey rsa:2048", "-newkey ec -pkeyopt ec_paramgen_curve:P-256"


def openssl(words: str) -> str:
    return run("openssl", *words.split()).stdout


def make_certificate(name: str, key: str, ca: str, host: str | None = None) -> None:
    """Writes NAME.key and NAME.pem. A certificate without a host name has version 1."""
    openssl(f"req -new {key} -nodes -subj /CN={name} -keyout {name}.key -out {name}.csr")
    Path("extensions").write_text(f"subjectAltName={host}", encoding="utf-8")
    signed = f"-in {name}.csr -CA {ca}.pem -CAkey {ca}.key -days 2 -out {name}.pem"
    openssl(f"x509 -req {signed} {'-extfile extensions' if host else ''}")
    if not host and "Version: 1" not in openssl(f"x509 -text -in {name}.pem"):
        # OpenSSL 3.2 and later need this option.
        openssl(f"req -x509v1 -config /dev/null {signed}")


def make_certificates() -> None:
    for ca in ["ca", "other-ca"]:
        openssl(f"req -x509 {ECDSA} -nodes -subj /CN=ca -days 2 -keyout {ca}.key -out {ca}.pem")
    for name, key in [("rsa", RSA), ("ecdsa", ECDSA), ("stranger", RSA), ("client", ECDSA)]:
        make_certificate(name, key, "ca")
    make_certificate("named", ECDSA, "ca", "IP:127.0.0.1")
    make_certificate("misnamed", ECDSA, "ca", "DNS:elsewhere.example")
    make_certificate("foreign", ECDSA, "other-ca", "IP:127.0.0.1")
    # OpenSSL only loads a key whose public part matches the certificate, so the wrong key gets the right modulus.
    right, wrong = (bytes.fromhex(openssl(f"rsa -modulus -noout -in {name}.key")[8:]) for name in ["rsa", "stranger"])
    openssl("pkey -outform DER -in stranger.key -out stranger.der")
    Path("wrong.der").write_bytes(Path("stranger.der").read_bytes().replace(wrong, right))
    openssl("pkey -inform DER -in wrong.der -out wrong.key")


def fingerprint(name: str) -> str:
    return hashlib.sha256(ssl.PEM_cert_to_DER_cert(Path(f"{name}.pem").read_text(encoding="utf-8"))).hexdigest()


@dataclass
class Case:
    settings: str
    # A part of the error message, or None if the source must be read.
    error: str | None
    untrusted: MockServer | None


class Cases:
    def __init__(self, stack: contextlib.ExitStack) -> None:
        self.stack = stack
        self.all: dict[str, Case] = {}

    def plain(self, routes: Routes) -> MockServer:
        return self.stack.enter_context(mock_server(routes))

    def server(
        self,
        name: str,
        routes: Routes | None = None,
        *,
        version: ssl.TLSVersion = ssl.TLSVersion.TLSv1_3,
        key: str | None = None,
        sends_ca: bool = True,
        wants_client: bool = False,
    ) -> MockServer:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.minimum_version = context.maximum_version = version
        Path("chain.pem").write_bytes(Path(f"{name}.pem").read_bytes() + (Path("ca.pem").read_bytes() if sends_ca else b""))
        context.load_cert_chain("chain.pem", f"{key or name}.key")
        if wants_client:
            context.verify_mode = ssl.CERT_REQUIRED
            context.load_verify_locations("ca.pem")
        return self.stack.enter_context(mock_server(routes or redis(), context))

    def add(
        self,
        name: str,
        url: str | list[str],
        error: str | None = None,
        untrusted: MockServer | None = None,
        kind: str = "redis",
        **more: object,
    ) -> None:
        self.all[name] = Case(table(name, kind, url, token_file="token", **more), error, untrusted)

    def refuse(self, name: str, server: MockServer, error: str, **more: object) -> None:
        self.add(name, server.url, error, server, "redis", **more)


def add_certificates(cases: Cases) -> None:
    pin, ca = fingerprint("rsa"), fingerprint("ca")
    for version in TLS_VERSIONS:
        for key in ["rsa", "ecdsa"]:
            server = cases.server(key, version=version)
            cases.add(f"version 1, {key}, {version.name}", server.url, certificate_sha256=fingerprint(key))
        impostor = cases.server("rsa", version=version, key="wrong")
        cases.refuse(f"wrong key, {version.name}", impostor, "does not have its certificate's key", certificate_sha256=pin)
        cases.add(f"CA fingerprint, {version.name}", cases.server("named", version=version).url, ca_sha256=ca)
        for name, error, more in [
            ("client certificate", None, {"client_cert": "client.pem", "client_key": "client.key"}),
            ("no client certificate", "set client_cert", {}),
            ("foreign client certificate", "check that client_cert", {"client_cert": "foreign.pem", "client_key": "foreign.key"}),
        ]:
            server = cases.server("named", version=version, wants_client=True)
            cases.add(f"{name}, {version.name}", server.url, error, server if error else None, "redis", ca="ca.pem", **more)
    cases.refuse("version 1 with ca", cases.server("rsa"), "only be pinned: set certificate_sha256 instead of ca", ca="ca.pem")
    cases.refuse("wrong pin", cases.server("stranger"), f"found {fingerprint('stranger')}", certificate_sha256=pin)
    cases.add("one of two pins", cases.server("rsa").url, certificate_sha256=[fingerprint("stranger"), pin])
    cases.refuse("CA pinned as certificate", cases.server("named"), "set it as ca_sha256", certificate_sha256=ca)
    cases.refuse("certificate pinned as CA", cases.server("rsa"), "set it as certificate_sha256", ca_sha256=pin)
    cases.refuse("CA only appended", cases.server("foreign"), "instead of ca_sha256", ca_sha256=ca)
    cases.refuse("CA not sent", cases.server("named", sends_ca=False), "did not send a CA", ca_sha256=ca)
    cases.refuse("CA and wrong name", cases.server("misnamed"), "use one of the certificate's names", ca_sha256=ca)


def add_redirects(cases: Cases) -> None:
    def to(server: MockServer) -> Routes:
        return {"/v1/license": f"{server.url}/v1/license"}

    pin = fingerprint("rsa")
    cases.add("redirect to the pin", cases.server("rsa", to(cases.server("rsa"))).url, certificate_sha256=pin)
    for name, target, error in [
        ("another certificate", cases.server("stranger"), "does not match"),
        ("a wrong key", cases.server("rsa", key="wrong"), "does not have its certificate's key"),
        ("plain HTTP", cases.plain(redis()), "was not followed"),
    ]:
        cases.add(f"redirect to {name}", cases.server("rsa", to(target)).url, error, target, certificate_sha256=pin)
    for setting, value in [("ca", "ca.pem"), ("ca_sha256", fingerprint("ca"))]:
        target = cases.server("named")
        first = cases.server("named", to(target))
        cases.add(f"redirect within {setting}", first.url, "handle_redirects", target, "redis", **{setting: value})
    # Without the redirect, the second URL would fail too.
    master = cases.server("named", {"/moved": redis()["/v1/license"]})
    replica = cases.server("named", {"/v1/license": f"{master.url}/moved"})
    cases.add("redirect to a configured URL", [replica.url, master.url], ca="ca.pem")
    cases.add("endless redirects", cases.plain({"/v1/license": "/v1/license"}).url, "more than 3 redirects")


def add_lists(cases: Cases) -> None:
    # The port is reserved, but refuses connections.
    closed = cases.stack.enter_context(socket.socket())
    closed.bind(("127.0.0.1", 0))
    down = f"http://127.0.0.1:{closed.getsockname()[1]}"
    cases.add("first URLs down", [down, cases.plain({"/v1/license": 503}).url, cases.plain(redis()).url])
    second = cases.plain(redis())
    cases.add("wrong password", [cases.plain({"/v1/license": 401}).url, second.url], "401", second)
    peer = cases.plain(splunk(manager="https://lm.example:8089")).url
    cases.add(
        "peer", peer, "not_manager: the server is a license peer; its license manager is https://lm.example:8089", kind="splunk"
    )
    cases.add("peer and manager", [peer, cases.plain(splunk()).url], kind="splunk")
    cases.add("peer and manager down", [peer, down], "unreachable: ", kind="splunk")
    cases.add("OpenSearch", cases.plain({"/_license": 400}).url, "have no license", kind="elastic")


def check(binary: Path) -> None:
    make_certificates()
    Path("token").write_text("secret", encoding="utf-8")
    with contextlib.ExitStack() as stack:
        cases = Cases(stack)
        for add in [add_certificates, add_redirects, add_lists]:
            add(cases)
        Path("agent.toml").write_text("".join(case.settings for case in cases.all.values()), encoding="utf-8")
        result = run(binary, "source", "check", "--config", "agent.toml", "-o", "json", check=False)
    if not result.stdout:
        raise Problem(result.stderr)
    results = {one["name"]: one for one in json.loads(result.stdout)["items"]}
    wrong = []
    for name, case in cases.all.items():
        found = f"{results[name]['report'].get('problem')}: {results[name]['why']}"
        if case.error not in found if case.error else results[name]["state"] != "ok":
            wrong.append(f"{name}: expected {case.error or 'ok'}, found {found}")
        if case.untrusted and case.untrusted.requests:
            wrong.append(f"{name}: a request was sent to a server that must not get one")
    if wrong:
        raise Problem("\n".join(wrong))
    say(f"{len(cases.all)} connections were accepted or refused as expected")


def main() -> None:
    binary = current_binary()
    with temp_dir() as folder:
        os.chdir(folder)
        check(binary)

    # A normal exit runs OpenSSL's cleanup, which corrupts the heap if one of the servers' threads is still running.
    empty_home().cleanup()
    os._exit(0)


if __name__ == "__main__":
    run_main(main)
