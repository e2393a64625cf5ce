"""Kubernetes' own API server, controllers and scheduler, on a network that nothing else can reach."""

import contextlib
import json
import os
import secrets
import shutil
import ssl
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from typing import Any

from testkit.checks import Problem, wait_until
from testkit.process import Daemon, system
from testkit.web import request

from packages.stack import STEP_SECONDS

BRIDGE = "pods"
HOST, PORT = "10.200.0.1", 6443


class ApiServer:
    """A client with all permissions."""

    def __init__(self, ca: Path, token: str) -> None:
        self.tls = ssl.create_default_context(cafile=ca)
        self.token = token

    def send(self, method: str, path: str, body: object = None) -> Any:
        """Returns the response, or None if the object is gone or has been replaced."""
        kind = "application/strategic-merge-patch+json" if method == "PATCH" else "application/json"
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": kind}
        response = request(f"https://{HOST}:{PORT}", method, f"/{path}", body, headers, tls=self.tls)
        if response.status < 300:
            return response.json()
        if response.status in (404, 409) or "metadata.uid" in response.text:
            return None
        raise Problem(f"{method} {path}: {response.text}")


def start_control_plane(folder: Path) -> ApiServer:
    """Points `kubectl` and `helm` at a new cluster. Call this in new network, mount and process namespaces."""
    system("mount", "-t", "tmpfs", "tmpfs", "/run")
    for change in (
        "link set lo up",
        f"link add {BRIDGE} up address 02:00:00:00:00:01 type bridge",
        f"address add {HOST}/16 dev {BRIDGE}",
        f"address add fd00::1/64 dev {BRIDGE} nodad",
    ):
        system("ip", *change.split())
    key, token, config, ca = folder / "accounts.key", secrets.token_hex(16), folder / "kubeconfig", folder / "api/apiserver.crt"
    system("openssl", "genrsa", "-out", key, "2048")
    tenant_token = secrets.token_hex(16)
    (folder / "tokens.csv").write_text(f"{token},operator,1,system:masters\n{tenant_token},tenant,2\n", encoding="utf-8")
    os.environ.update(KUBECONFIG=str(config))
    for words in (
        f"set-cluster own --server https://{HOST}:{PORT} --certificate-authority {ca}",
        f"set-credentials operator --token {token}",
        f"set-credentials tenant --token {tenant_token}",
        "set-context own --cluster own --user operator",
        "use-context own",
    ):
        system("kubectl", "config", *words.split())
    # The controllers keep all permissions when `enter_namespace` switches the user.
    controllers = shutil.copy(config, folder / "controllers.kubeconfig")

    def start(command: str) -> None:
        Daemon(*command.split(), log=folder / f"{command.split()[0]}.log")

    start(f"etcd --data-dir {folder}/etcd --unsafe-no-fsync")
    # The machines send no heartbeats, so nothing may taint them.
    start(
        f"kube-apiserver --etcd-servers http://127.0.0.1:2379 --cert-dir {folder}/api --token-auth-file {folder}/tokens.csv"
        f" --service-account-issuer own --service-account-key-file {key} --service-account-signing-key-file {key}"
        f" --advertise-address {HOST} --service-cluster-ip-range 10.96.0.0/24,fd01::/112"
        " --authorization-mode RBAC --disable-admission-plugins TaintNodesByCondition"
    )
    is_ready = partial(system, "kubectl", "get", "--raw", "/readyz")
    wait_until("the API server is ready", is_ready, STEP_SECONDS, interval=1, ignore=(Problem,))
    client = f"--kubeconfig {controllers} --leader-elect=false --secure-port 0"
    start(f"kube-controller-manager {client} --root-ca-file {ca} --controllers *,-node-lifecycle-controller")
    start(f"kube-scheduler {client}")
    return ApiServer(ca, token)


@contextlib.contextmanager
def as_cluster_admin() -> Iterator[None]:
    """Gives `kubectl` and `helm` all permissions. Afterwards, they have those of the tenant."""
    system("kubectl", "config", "set-context", "--current", "--user", "operator")
    yield
    system("kubectl", "config", "set-context", "--current", "--user", "tenant")


def enter_namespace(name: str) -> None:
    """Creates a namespace with the usual policies of a shared cluster, and continues as its administrator."""
    with as_cluster_admin():
        for words in (
            f"create namespace {name}",
            f"label namespace {name} pod-security.kubernetes.io/enforce=restricted",
            f"config set-context --current --namespace {name}",
            "create quota tenant --hard requests.cpu=4,requests.memory=8Gi,limits.cpu=8,limits.memory=8Gi",
            "create rolebinding tenant --clusterrole admin --user tenant",
        ):
            system("kubectl", *words.split())
    wait_until(
        "the role and the quota are in effect", lambda: get("quota/tenant")["status"], STEP_SECONDS, interval=1, ignore=(Problem,)
    )


def get(*what: str) -> Any:
    return json.loads(system("kubectl", "get", *what, "--output", "json"))
