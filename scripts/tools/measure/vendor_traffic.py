"""Reads and writes of the five vendors' APIs, sent as a simple script would: on new connections, and without retries."""

import contextlib
import json
import random
import ssl
import time
import uuid
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from threading import Event
from typing import Any, NamedTuple

from testkit.client import PASSWORD
from testkit.cluster import Cluster
from testkit.web import NoResponse, Response, request

from measure.vendors import LICENSES

MAX_WAIT_SECONDS = 30
# A request is abandoned once it has clearly missed the limit.
TIMEOUT_SECONDS = MAX_WAIT_SECONDS + 3
BURSTS_PER_SECOND = 2
NUIX_LOGIN = {"username": "admin", "password": PASSWORD, "licenseShortName": "review"}


class Call(NamedTuple):
    api: str
    method: str
    path: str
    body: object = None


class Outcome(NamedTuple):
    call: Call
    # A unique User-Agent, which the journal records with a write.
    tag: str
    response: Response
    seconds: float

    @property
    def is_write(self) -> bool:
        return self.call.method != "GET"

    @property
    def has_failed(self) -> bool:
        return self.response.status not in (200, 201)


def prepare_calls(cluster: Cluster[Any]) -> list[Call]:
    """Installs a license of each vendor, and returns a read and a write for each API."""
    client = cluster.client()
    for algorithm in ("ed25519", "rsa"):
        client.call(201, "POST", "/api/v1/keys", {"public_key": client.new_issuer(algorithm, algorithm), "label": algorithm})

    # The sessions of Nuix's logins are never closed.
    licenses = LICENSES | {"nuix": LICENSES["nuix"] | {"count": 10_000, "workers": 10_000}}
    signed = {}
    for form, claims in licenses.items():
        signed[form] = client.sign(form, claims, form, "rsa" if form == "elastic" else "ed25519")
        client.call(201, "POST", "/api/v1/licenses", signed[form])
    client.call(201, "POST", "/api/v1/pools", {"name": "web", "stack": "enterprise", "quota": 1})
    client.check()

    return [
        Call("Splunk", "GET", "/services/licenser/pools"),
        Call("Splunk", "POST", "/services/licenser/pools/web", "quota=1000"),
        Call("Elasticsearch", "GET", "/_license"),
        Call("Elasticsearch", "PUT", "/_license?acknowledge=true", json.loads(signed["elastic"])),
        Call("Redis Enterprise", "GET", "/v1/license"),
        Call("Redis Enterprise", "PUT", "/v1/license", {"license": signed["redis"]}),
        Call("Immuta", "GET", "/admin/license/licenseStatus"),
        Call("Immuta", "POST", "/admin/license", {"licenseKey": signed["immuta"].strip()}),
        Call("Nuix", "GET", "/svc/licenses"),
        Call("Nuix", "PUT", "/svc/authenticatedUsers/login", NUIX_LOGIN),
    ]


@contextlib.contextmanager
def traffic(cluster: Cluster[Any], url: str, tls: ssl.SSLContext, calls: list[Call]) -> Iterator[list[Outcome]]:
    """Sends the calls at a fixed rate, so that one that hangs delays no other. The list is filled on exit.

    They are sent in bursts, because a balancer would steer single requests around a node that already holds one.
    """
    stop = Event()

    def send(call: Call) -> Outcome:
        tag = uuid.uuid4().hex
        headers = {"User-Agent": tag} | ({} if call.api == "Nuix" else cluster.headers())
        started = time.monotonic()
        try:
            response = request(url, call.method, call.path, call.body, headers, tls=tls, timeout=TIMEOUT_SECONDS)
        except NoResponse as error:
            response = Response(0, "", str(error))
        return Outcome(call, tag, response, time.monotonic() - started)

    def keep_sending() -> list[Future[Outcome]]:
        sent = []
        while not stop.wait(1 / BURSTS_PER_SECOND):
            sent += [pool.submit(send, call) for call in random.sample(calls, len(calls))]
        return sent

    outcomes: list[Outcome] = []
    with ThreadPoolExecutor(len(calls) * BURSTS_PER_SECOND * TIMEOUT_SECONDS + 1) as pool:
        sender = pool.submit(keep_sending)
        try:
            yield outcomes
        finally:
            stop.set()
        outcomes.extend(sent.result() for sent in sender.result())
