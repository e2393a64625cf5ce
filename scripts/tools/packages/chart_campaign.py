"""Installs the Helm chart on a real API server, and does what docs/kubernetes.md says, under load.

Its pods run as containers on an engine of its own. Needs root, Debian's mirror and conda-forge, but no image registry.
"""

import argparse
import json
import os
import ssl
from pathlib import Path

from nodes import Problem, say

from packages import engine
from packages.kubernetes import Kubelet, forwarded_port, get, start_control_plane
from packages.load import CREATE_POOL, Api, Load, early_zone, expect
from packages.stack import ROOT, run, wait_for

CHART = ROOT / "packaging/chart"
UPDATE_SECRET = (
    "kubectl create secret generic quartermaster-nodes --from-file nodes --dry-run=client -o yaml | kubectl replace -f -"
)


def hosts(*numbers: int) -> str:
    return " ".join(f"quartermaster-{number}.quartermaster-peers.licenses.svc" for number in numbers)


def urls(replicas: int) -> dict[str, str]:
    names = [f"quartermaster-{number}" for number in range(replicas)]
    return {name: f"https://127.0.0.1:{forwarded_port(name)}" for name in names}


class Operator:
    """Whoever has the CA, `kubectl` and `helm`."""

    def __init__(self, folder: Path) -> None:
        self.home, self.kubelet = folder / "home", Kubelet(folder)
        (self.home / "bin").mkdir(parents=True)
        (self.home / "bin/quartermaster").symlink_to(os.environ["QUARTERMASTER_BIN"])

    def types(self, *commands: str) -> None:
        for command in commands:
            run("env", "-C", self.home, f"XDG_CONFIG_HOME={self.home}", "sh", "-c", f"PATH=$PWD/bin:$PATH; {command}")

    def waits_for_rollout(self) -> None:
        self.types("kubectl rollout status statefulset/quartermaster --timeout 5m")
        expect(not self.kubelet.faults, f"no pod has failed: {self.kubelet.faults[:3]}")


def voters(cluster: Api, count: int) -> dict[str, int]:
    """Their ids, once there are so many and no other member."""

    def missing() -> list[str]:
        roles = [member["role"] for member in cluster.ask("cluster")["members"]]
        return [] if len(roles) == count and set(roles) <= {"leader", "follower", "voter"} else roles

    wait_for(f"{count} voters", missing)
    return {member["name"]: member["id"] for member in cluster.ask("cluster")["members"]}


def install(operator: Operator) -> Api:
    for kind in ("ServiceMonitor", "PrometheusRule"):
        version = {"name": "v1", "served": True, "storage": True}
        version["schema"] = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
        names = {"kind": kind, "plural": f"{kind.lower()}s"}
        spec = {"group": "monitoring.coreos.com", "scope": "Namespaced", "names": names, "versions": [version]}
        about = {"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition"}
        definition = {**about, "metadata": {"name": f"{kind.lower()}s.monitoring.coreos.com"}, "spec": spec}
        operator.types(f"echo '{json.dumps(definition)}' | kubectl create -f -")
    operator.types(
        "kubectl create namespace licenses",
        "kubectl label namespace licenses pod-security.kubernetes.io/enforce=restricted",
        "kubectl config set-context --current --namespace licenses",
        f"quartermaster cluster prepare --zone {early_zone()} --host quartermaster.licenses.svc {hosts(0, 1, 2)}",
        "kubectl create secret generic quartermaster-nodes --from-file nodes",
        f"helm lint --strict {CHART}",
        f"helm install quartermaster {CHART} --set serviceMonitor.enabled=true,prometheusRule.enabled=true",
    )
    operator.kubelet.start()
    operator.waits_for_rollout()
    expect(get("prometheusrule", "quartermaster")["spec"]["groups"], "the rules are installed")
    ca, password = ((operator.home / "operator" / name).read_text(encoding="utf-8") for name in ("ca.pem", "admin.password"))
    operator.types(
        f"quartermaster login --addr {','.join(urls(3).values())} --ca operator/ca.pem --user admin"
        " --password-file operator/admin.password",
        "quartermaster license keygen --out issuer.pem && quartermaster key trust issuer.pem.pub",
        "echo 'quota = \"100GB\"' | quartermaster license sign --key issuer.pem --claims - --out acme.lic",
        "quartermaster license add acme.lic",
        f"quartermaster {CREATE_POOL}",
    )
    return Api(urls(3), ca, password)


def lose_claim(operator: Operator, cluster: Api, number: int) -> None:
    name, before = f"quartermaster-{number}", voters(cluster, 3)
    operator.types(f"kubectl delete pvc/data-{name} pod/{name}")
    wait_for("the refusal", lambda: [] if "--replace" in (log := operator.kubelet.log(name)) else [log[-500:]])
    operator.types(f"quartermaster cluster prepare --replace {hosts(number)}", UPDATE_SECRET)
    expect(voters(cluster, 3)[name] > max(before.values()), f"{name} has a new id")


def renew(operator: Operator) -> None:
    def served() -> list[str]:
        return [ssl.get_server_certificate(("127.0.0.1", forwarded_port(name))) for name in urls(3)]

    old = served()
    operator.types(f"quartermaster cluster prepare {hosts(0, 1, 2)}", UPDATE_SECRET)
    wait_for("new certificates", lambda: ["an old one is served" for one in served() if one in old])


def campaign(operator: Operator) -> None:
    cluster = install(operator)
    load, founded = Load(cluster), cluster.ask("cluster")["cluster_id"]
    load.start()

    def holds(when: str, replicas: int = 3) -> None:
        cluster.urls = urls(replicas)
        operator.waits_for_rollout()
        voters(cluster, replicas)
        load.is_counted(when)
        expect({cluster.ask("cluster", node=name)["cluster_id"] for name in cluster.urls} == {founded}, "it is one cluster")

    holds("formed")
    pods = set(operator.kubelet.pods)
    operator.types("kubectl rollout restart statefulset/quartermaster")
    holds("rolling restart")
    expect(pods.isdisjoint(operator.kubelet.pods), "every pod is a new one")
    for number, which in ((0, "the founder's"), (2, "another")):
        lose_claim(operator, cluster, number)
        holds(f"{which} claim lost")
    renew(operator)
    holds("new certificates")
    scale = f"helm upgrade quartermaster {CHART} --reuse-values --set replicas="
    operator.types(f"quartermaster cluster prepare --host quartermaster.licenses.svc {hosts(3, 4)}", UPDATE_SECRET, f"{scale}5")
    holds("five nodes", 5)
    operator.types(*(f"quartermaster cluster remove quartermaster-{number} --yes" for number in (4, 3)), f"{scale}3")
    holds("three again")
    load.ended.set()
    load.join()
    seq = cluster.ask("cluster")["applied_seq"]
    digests = {cluster.ask(f"journal/digest?seq={seq}", node=name)["digest"] for name in cluster.urls}
    expect(len(digests) == 1, f"the journals have one digest: {digests}")
    say("the journals agree")


def main() -> None:
    argparse.ArgumentParser(prog="scripts/soak chart", description=__doc__).parse_args()
    folder = engine.isolate()
    with engine.running(folder):
        run("scripts/stack", "image")
        start_control_plane(folder)
        operator = Operator(folder)
        try:
            campaign(operator)
        except Problem:
            say("\n".join([*operator.kubelet.faults[:3], *(operator.kubelet.log(name)[-2000:] for name in urls(5))]))
            raise


if __name__ == "__main__":
    try:
        main()
    except Problem as problem:
        raise SystemExit(f"error: {problem}") from None
