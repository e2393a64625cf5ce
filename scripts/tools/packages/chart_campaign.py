"""Runs the procedures of docs/operate/kubernetes*.md on a real API server, controllers and scheduler, under load.

Needs root and conda-forge, but no container engine. Each scenario starts a new Kubernetes cluster, and acts as the
administrator of one namespace, which has a quota and enforces the restricted Pod Security Standard.
"""

import argparse
import itertools
import json
import os
import shutil
import ssl
import time
from functools import partial
from pathlib import Path

from testkit import ROOT
from testkit.checks import Pending, Problem, expect, say, wait_until
from testkit.clock import NOON_ZONE
from testkit.node import current_binary
from testkit.process import system
from testkit.tool import run_main, temp_dir

from packages.chart import CHART, EXAMPLES, RELEASES
from packages.chart_operator import Operator, Slave, hosts, urls
from packages.kubelet import ZONES, Kubelet
from packages.kubernetes import as_cluster_admin, enter_namespace, get, start_control_plane
from packages.load import CREATE_POOL, Api
from packages.namespaces import rerun_isolated
from packages.releases import commit_of
from packages.stack import STEP_SECONDS

IMAGE = "quartermaster:0.16.0"
OLD_IMAGE = "quartermaster:old"
OLDER_IMAGE = "quartermaster:older"
SERVICE = "quartermaster.licenses.svc"
OPERATOR_SECRET = "kubectl create secret generic quartermaster-operator --from-file operator"
LIMITS = "--set resources.limits.cpu=1,resources.limits.memory=1Gi"
"""The namespace's quota requires these."""
INSTALL = f"helm install quartermaster chart --set image={IMAGE} {LIMITS}"
UPGRADE = "helm upgrade quartermaster chart --reuse-values"
RESTART = "kubectl rollout restart statefulset/quartermaster deployment/quartermaster-rollout"
WAIT = "kubectl rollout status deployment/quartermaster-rollout --timeout 5m"
REMOVE_PARTITION = '{"spec": {"updateStrategy": {"rollingUpdate": null}}}'
HELM_VERSIONS = ("3", "4")
STALL_SECONDS = 20
"""Seconds for which a rollout must not proceed. It would take its next step within eight."""


def install(operator: Operator, command: str) -> Slave:
    operator.shell(
        f"quartermaster cluster prepare --zone {NOON_ZONE} --host {SERVICE} {hosts(0, 1, 2)}",
        "kubectl create secret generic quartermaster-nodes --from-file nodes",
        command,
    )
    operator.wait_for_pods()
    login(operator)
    operator.shell(
        "quartermaster license keygen --out issuer.pem && quartermaster key trust issuer.pem.pub",
        "echo 'quota = \"100GB\"' | quartermaster license sign --key issuer.pem --claims - --out acme.lic",
        "quartermaster license add acme.lic",
        f"quartermaster {CREATE_POOL}",
    )
    slave = Slave(connect(operator))
    slave.start()
    holds(operator, slave, "installed")
    return slave


def login(operator: Operator, folder: str = "operator") -> None:
    addresses = ",".join(urls(3).values())
    trust = f"--ca {operator.ca_file(folder)}"
    if operator.server_name:
        trust += f" --tls-server-name {operator.server_name}"
    operator.shell(f"quartermaster login --addr {addresses} {trust} --user admin --password-file operator/admin.password")


def connect(operator: Operator, folder: str = "operator") -> Api:
    cluster = Api(urls(3), operator.shell(f"cat {operator.ca_file(folder)}"), "")
    cluster.tls.check_hostname = not operator.server_name
    # On a busy machine, a restarted node could take longer to check a password than a request waits.
    cluster.headers["Authorization"] = f"Bearer {operator.shell('quartermaster token create --label load').strip()}"
    return cluster


def holds(operator: Operator, slave: Slave, when: str, replicas: int = 3) -> None:
    """Checks that the pods are the voters of one cluster, and that each has counted every byte once."""
    cluster = slave.cluster
    operator.wait_for_pods()
    cluster.urls = urls(replicas)

    def all_vote() -> bool | Pending:
        roles = [member["role"] for member in cluster.request("cluster")["members"]]
        return (len(roles) == replicas and set(roles) <= {"leader", "follower", "voter"}) or Pending(roles)

    wait_until(f"{replicas} nodes vote", all_vote, STEP_SECONDS)
    slave.is_counted(when)
    expect(len({cluster.request("cluster", node=name)["cluster_id"] for name in cluster.urls}) == 1, "there is one cluster")


def retention(slave: Slave) -> int:
    return int(slave.cluster.request("settings")["retention_bytes"])


def take_down(operator: Operator, number: int) -> None:
    operator.kubelet.down.add(f"quartermaster-{number}")
    operator.shell(f"kubectl wait --for=condition=Ready=false pod/quartermaster-{number}")


def others_stay(operator: Operator, before: dict[str, str], number: int) -> None:
    time.sleep(STALL_SECONDS)
    replaced = {name for name, uid in before.items() if operator.node_uids().get(name) != uid}
    expect(replaced <= {f"quartermaster-{number}"}, f"only pod {number} is replaced: {replaced}")


def define_monitoring(operator: Operator) -> None:
    """Defines the resources of the Prometheus Operator, and lets the administrators of namespaces use them."""
    definitions = []
    for kind in ("ServiceMonitor", "PrometheusRule"):
        schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
        versions = [{"name": "v1", "served": True, "storage": True, "schema": schema}]
        names = {"kind": kind, "plural": f"{kind.lower()}s"}
        spec = {"group": "monitoring.coreos.com", "scope": "Namespaced", "names": names, "versions": versions}
        about = {"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition"}
        definitions.append({**about, "metadata": {"name": f"{kind.lower()}s.monitoring.coreos.com"}, "spec": spec})
    operator.shell(
        *(f"echo '{json.dumps(definition)}' | kubectl create -f -" for definition in definitions),
        "kubectl wait --for=condition=Established crd --all",
        "kubectl create clusterrole monitoring --verb '*' --resource servicemonitors,prometheusrules",
        "kubectl label clusterrole monitoring rbac.authorization.k8s.io/aggregate-to-admin=true",
    )


def accepted(operator: Operator, release: str) -> None:
    """The API server accepts the upgrade from a released chart, in every way of applying it. No pods run."""
    with as_cluster_admin():
        define_monitoring(operator)
    enter_namespace("idle")

    # Only a pod is checked against the Pod Security Standard and the quota, and not the template in a Deployment.
    operator.shell(
        f"kubectl create -f {ROOT}/examples/budgets/kubernetes-restricted.yaml",
        "kubectl wait --for=jsonpath={.status.replicas}=1 deployment/application",
    )
    say("the pod with the budgets sidecar was admitted")

    ways = [
        "helm upgrade --install {name} {chart} {flags}",
        "helm upgrade --install {name} {chart} {flags} --reuse-values",
        "helm template {name} {chart} {flags} | kubectl apply -f -",
        "helm template {name} {chart} {flags} | kubectl apply --server-side -f -",
    ]
    cases = list(itertools.product(ways, ["", "-f old-chart/values.yaml", f"-f {EXAMPLES}/released-{release}.yaml"]))
    for number, (way, flags) in enumerate(cases):
        name = f"release-{number}"
        operator.shell(way.format(name=name, chart="old-chart", flags=flags))
        if release == "0.3":
            operator.shell(f"kubectl patch statefulset {name} -p '{REMOVE_PARTITION}'")
        operator.shell(way.format(name=name, chart="chart", flags=flags))
        expect(get(f"statefulset/{name}")["spec"]["updateStrategy"] == {"type": "OnDelete"}, f"`{way}` sets the strategy")

    for command, strategy in (
        ("helm upgrade release-0 chart --set rollout.enabled=false", "RollingUpdate"),
        ("helm upgrade release-0 chart --set rollout.enabled=true", "OnDelete"),
        ("helm rollback release-0 2", "OnDelete"),
        ("helm rollback release-0 1", "RollingUpdate" if release == "0.3" else "OnDelete"),
    ):
        operator.shell(command)
        expect(get("statefulset/release-0")["spec"]["updateStrategy"]["type"] == strategy, f"`{command}` sets {strategy}")
    operator.shell("helm uninstall release-1")

    operator.shell(f"helm install everything chart -f {ROOT}/tests/chart/everything.yaml")
    expect(get("prometheusrule/everything")["spec"]["groups"], "the rules are installed")
    expect(len(get("service/everything-peers")["spec"]["ipFamilies"]) == 2, "the Service has both families")
    say(f"{len(cases)} upgrades from {release} and an installation with every value were accepted")


def install_released(operator: Operator, image: str) -> Slave:
    """Installs an earlier image with its own command. Afterwards, the operator has the command of this build."""
    operator.use_binary(operator.kubelet.images[image] / "usr/bin/quartermaster")
    slave = install(operator, f"helm install quartermaster old-chart --set image={image} {LIMITS}")
    operator.use_binary(operator.kubelet.images[IMAGE] / "usr/bin/quartermaster")
    return slave


def upgrade(operator: Operator) -> None:
    """An upgrade from the latest release while a pod is down."""
    slave = install_released(operator, OLD_IMAGE)
    claims = operator.shell("kubectl get pvc -o jsonpath={..uid}")
    with operator.keeps_majority(slave, "an upgrade with pod 0 down"):
        before = operator.node_uids()
        # Half of the runs upgrade the chart before the image, and the others upgrade both at once.
        if operator.shell("helm version --short").startswith("v3."):
            operator.upgrade("--wait")
            expect(operator.node_uids() == before, "the old image keeps running")
        take_down(operator, 0)
        operator.upgrade(f"--set image={IMAGE}")
        operator.wait_for_log("quartermaster-rollout", "quartermaster-0 has the new revision and is not ready")
        others_stay(operator, before, 0)
        operator.kubelet.down.clear()
        operator.rolls_out(WAIT)
        expect(set(before.values()).isdisjoint(operator.node_uids().values()), "the wait ends after every pod is replaced")
    operator.shell("quartermaster cluster upgrade --finalize --yes")
    holds(operator, slave, "upgraded")
    expect(operator.shell("kubectl get pvc -o jsonpath={..uid}") == claims, "the claims are the same")
    expect(retention(slave) == 8 << 30, "the retention is unchanged")


def older(operator: Operator) -> None:
    """From an older release, a rolling upgrade stops at the first pod and can be undone. Stopping all nodes works."""
    slave = install_released(operator, OLDER_IMAGE)
    with operator.keeps_majority(slave, "a rolling upgrade that cannot finish, and back"):
        before = operator.node_uids()
        operator.upgrade(f"--set image={IMAGE}")
        operator.wait_for_log("quartermaster-rollout", "quartermaster-2 has the new revision and is not ready")
        others_stay(operator, before, 2)
        expect(not operator.pod("quartermaster-2").is_ready, "the Service sends no client to the new pod")
        operator.rolls_out("helm rollback quartermaster --wait")
    holds(operator, slave, "rolled back")

    operator.rolls_out(f"{UPGRADE} --set image={IMAGE},replicas=0 --wait")
    expect(not operator.node_uids(), "the wait ends after every node has stopped")
    operator.rolls_out(f"{UPGRADE} --set replicas=3 --wait")
    holds(operator, slave, "stopped, and started with the new image")
    operator.shell("quartermaster journal verify")


def rollouts(operator: Operator) -> None:
    """Broken settings and back, a rollback halfway, a bad image, a stop and start, and the repair of a stuck cluster."""
    slave = install(operator, f"{INSTALL} --wait")
    with operator.keeps_majority(slave, "broken settings and back"):
        before = operator.node_uids()
        operator.upgrade("--set settings.election_max_ms=1")
        operator.wait_for_log("quartermaster-2", "invalid timers")
        others_stay(operator, before, 2)
        expect("readyReplicas" not in get("deployment/quartermaster-rollout")["status"], "the release does not look healthy")
        operator.rolls_out("helm rollback quartermaster --wait")
        holds(operator, slave, "rolled back")

    with operator.keeps_majority(slave, "a rollback halfway"):
        operator.upgrade("--set settings.connections=2000")
        operator.wait_for_log("quartermaster-rollout", "evicted quartermaster-1")
        operator.rolls_out("helm rollback quartermaster --wait")
        holds(operator, slave, "rolled back halfway")

    with operator.keeps_majority(slave, "a bad image, and its correction"):
        before = operator.node_uids()
        operator.upgrade(f"--set image=quartermaster:missing,rollout.image={IMAGE}")
        others_stay(operator, before, 2)
        operator.rolls_out(f"{UPGRADE} --set image={IMAGE} --wait")
        holds(operator, slave, "corrected")

    # With this setting, the pods run but never become ready.
    stop_and_break = f"{UPGRADE} --set replicas=0,settings.peer_listen=127.0.0.1:8090 --wait"
    repair = f"{UPGRADE} --set 'replicas=3,settings.peer_listen=[::]:8090' --wait"
    operator.rolls_out(stop_and_break)
    operator.rolls_out(repair)
    holds(operator, slave, "stopped, and started with corrected settings")

    operator.rolls_out(stop_and_break)
    operator.upgrade("--set replicas=3")
    wait_until("all nodes have started", lambda: all(operator.pod(name).is_started for name in urls(3)), STEP_SECONDS)
    operator.rolls_out(repair)
    holds(operator, slave, "repaired while no pod was ready")
    operator.shell("quartermaster journal verify")


def plain(operator: Operator) -> None:
    """Rollouts of manifests that are applied without Helm, starting from those of the latest release."""

    def apply(flags: str = "", chart: str = "chart") -> str:
        flags += f" --no-hooks --set image={IMAGE} {LIMITS}"
        return f"helm template quartermaster {chart} {flags} | kubectl apply --server-side -f -"

    slave = install(operator, apply(chart="old-chart"))
    with operator.keeps_majority(slave, "a restart with the released chart and this build"):
        operator.rolls_out(RESTART, WAIT)
    with operator.keeps_majority(slave, "broken settings with pod 1 down, and their correction"):
        before = operator.node_uids()
        take_down(operator, 1)
        operator.shell(apply("--set settings.election_max_ms=1"))
        others_stay(operator, before, 1)
        operator.kubelet.down.clear()
        operator.wait_for_log("quartermaster-1", "invalid timers")
        operator.shell(apply("--set 'settings.trusted_proxy={10.0.0.0/8,fd00::/8}'"))
        holds(operator, slave, "corrected")
    with operator.keeps_majority(slave, "kubectl rollout restart"):
        before = operator.node_uids()
        operator.rolls_out(RESTART, WAIT)
        holds(operator, slave, "restarted")
        expect(set(before.values()).isdisjoint(operator.node_uids().values()), "every pod is replaced")


def renew(operator: Operator, folder: str = "operator") -> None:
    def served() -> list[str]:
        return [ssl.get_server_certificate((hosts(number), 8089)) for number in range(3)]

    old = served()
    operator.shell(f"quartermaster cluster prepare --operator-dir {folder} {hosts(0, 1, 2)}")
    operator.update_secret()
    wait_until("all nodes serve new certificates", lambda: set(served()).isdisjoint(old), STEP_SECONDS, ignore=(OSError,))


def replace(operator: Operator, slave: Slave, number: int) -> None:
    operator.wait_for_log(f"quartermaster-{number}", "--replace")
    operator.shell(f"quartermaster cluster prepare --replace {hosts(number)}")
    operator.update_secret()
    holds(operator, slave, f"node {number} replaced")


def machines(operator: Operator) -> None:
    """With tlsSecret: nodes that share a machine, a drain, a dead machine, and new peer certificates."""
    with as_cluster_admin():
        operator.shell("kubectl cordon --selector kubernetes.io/hostname!=m0")
    slave = install(operator, f"{INSTALL} {operator.create_tls_secret()} --wait")
    status = operator.shell("quartermaster status")
    expect("3 of 3 voters run on machine m0" in status, f"status warns: {status}")

    with operator.keeps_majority(slave, "separate machines, and a drain"):
        with as_cluster_admin():
            operator.shell(f"kubectl uncordon {' '.join(ZONES)}")
        operator.rolls_out(f"{UPGRADE} --set requireSeparateMachines=true --wait")
        with as_cluster_admin():
            operator.shell(f"kubectl drain {operator.pod('quartermaster-1').spec['nodeName']} --timeout 2m")
        holds(operator, slave, "drained")
    expect("run on machine" not in operator.shell("quartermaster status"), "status no longer warns")

    with operator.keeps_majority(slave, "a dead machine"):
        machine = operator.pod("quartermaster-2").spec["nodeName"]
        operator.kubelet.dead_machines.add(machine)
        # The node lifecycle controller, which does not run here, would keep new pods off the machine.
        with as_cluster_admin():
            operator.shell(f"kubectl cordon {machine}")
        operator.shell("kubectl delete pvc data-quartermaster-2 --wait=false", "kubectl delete pod quartermaster-2 --force")
        replace(operator, slave, 2)

    operator.shell(f"quartermaster cluster prepare {hosts(0, 1, 2)}")
    operator.update_secret()
    operator.wait_for_log("quartermaster-0", "reloaded the peer certificate")


def members(operator: Operator) -> None:
    """Replacing, adding and removing nodes, changing addresses, and growing the claims."""
    slave = install(operator, f"{INSTALL} --wait")
    expect(retention(slave) == 8 << 30, "the retention fits a claim of 10Gi")
    zones = {ZONES[operator.pod(name).spec["nodeName"]] for name in urls(3)}
    expect(len(zones) == 3, f"each pod is in its own zone: {zones}")
    with operator.keeps_majority(slave, "claim 0 lost"):
        operator.shell("kubectl delete pvc/data-quartermaster-0 pod/quartermaster-0")
        replace(operator, slave, 0)
    operator.shell(f"quartermaster cluster prepare --host {SERVICE} {hosts(3, 4)}")
    operator.update_secret()
    operator.upgrade("--set replicas=5")
    holds(operator, slave, "five nodes", 5)
    slave.cluster.urls = urls(3)
    with operator.keeps_majority(slave, "a rollout while two voters have no pod"):
        before = operator.node_uids()
        operator.upgrade("--set replicas=3,settings.connections=2000")
        operator.wait_for_log("quartermaster-rollout", "the cluster has 5 voters and 3 pods")
        expect(operator.node_uids().items() <= before.items(), "no pod is replaced")
        operator.shell(
            *(f"quartermaster cluster remove quartermaster-{number} --yes" for number in (4, 3)),
            "kubectl delete pvc data-quartermaster-3 data-quartermaster-4",
        )
        holds(operator, slave, "three nodes again")
    with operator.keeps_majority(slave, "a new address and larger claims"):
        operator.shell(
            f"quartermaster cluster update quartermaster-1 --peer {hosts(1)}.cluster.local:8090",
            "kubectl patch pvc data-quartermaster-{0,1,2}"
            """ -p '{"spec": {"resources": {"requests": {"storage": "75Gi"}}}}'""",
            "kubectl delete statefulset quartermaster --cascade=orphan",
        )
        operator.upgrade("--set storage.size=75Gi --wait")
        operator.shell("quartermaster settings set --retention-bytes 64GB")
        holds(operator, slave, "claims grown")
    addresses = [
        f"{one['id']}={one['name']}.quartermaster-peers.licenses.svc:8090" for one in slave.cluster.request("cluster")["members"]
    ]
    operator.upgrade(f"--set replicas=0 --set 'settings.peer_address={{{','.join(addresses)}}}'")
    operator.wait_for_pods()
    operator.kubelet.is_ipv6_only = True
    operator.upgrade("--set replicas=3")
    holds(operator, slave, "stopped, and started with only IPv6 addresses")
    expect(retention(slave) == 64 << 30, "the retention stays as it was set")


def access(operator: Operator) -> None:
    """Certificates, a new CA and a lost administrator."""
    slave = install(operator, INSTALL)
    with operator.keeps_majority(slave, "new certificates and a new password"):
        renew(operator)
        operator.shell("openssl rand -hex 16 > operator/admin.password", OPERATOR_SECRET)
        old = ssl.get_server_certificate((hosts(1), 8089))
        operator.run_job("cert", "--set job.pod=1")
        served = partial(ssl.get_server_certificate, (hosts(1), 8089))
        wait_until("the node serves a new certificate", lambda: served() != old, STEP_SECONDS, ignore=(OSError,))
        operator.run_job("reset-admin")
    with slave.sending:
        operator.shell("kubectl delete secret quartermaster-operator", "kubectl delete pod quartermaster-0")
        operator.wait_for_log("quartermaster-0", "an administrator was reset")
        login(operator)
        slave.cluster = connect(operator)
    holds(operator, slave, "administrator reset")
    with operator.keeps_majority(slave, "a new CA"):
        operator.shell(
            "quartermaster cluster cert --operator-dir operator --new-ca operator-2",
            "cat operator-2/ca.pem >> operator/ca.pem",
        )
        login(operator, "operator-2")
        slave.cluster = connect(operator, "operator-2")
        renew(operator)
        renew(operator, "operator-2")
        operator.shell("quartermaster cluster cert --operator-dir operator-2 --forget-old-ca")
        renew(operator, "operator-2")
        slave.cluster = connect(operator, "operator-2")
        operator.shell("kubectl rollout restart statefulset/quartermaster")
        operator.shell("kubectl wait --for=condition=Available=false deployment/quartermaster-rollout")
        operator.rolls_out(WAIT)
        holds(operator, slave, "only the new CA is trusted")
    operator.shell("quartermaster status", "quartermaster cluster time")


def rejoin(operator: Operator, slave: Slave, survivor: int, at_least: int) -> None:
    """The steps that follow a restore or rescue."""
    operator.shell("kubectl delete secret quartermaster-operator")
    operator.upgrade("--set replicas=3")
    operator.pod(f"quartermaster-{survivor}")
    operator.shell(
        f"kubectl wait --for=condition=Ready pod/quartermaster-{survivor} --timeout 2m",
        f"quartermaster cluster prepare --host {SERVICE} {hosts(0, 1, 2)}",
    )
    operator.update_secret()
    operator.wait_for_pods()
    slave.resend(at_least)


def stop(operator: Operator, lost: str) -> None:
    operator.upgrade("--set replicas=0")
    operator.shell("kubectl wait --for=delete pod/quartermaster-{0,1,2} --timeout 2m")
    operator.shell(f"kubectl delete pvc {lost}", OPERATOR_SECRET)
    operator.kubelet.down.clear()


def disasters(operator: Operator) -> None:
    """With tlsSecret: backups, restores after all claims were lost, and a rescue after two were lost."""
    claim = {"accessModes": ["ReadWriteMany"], "resources": {"requests": {"storage": "1Gi"}}}
    share = {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "backups"}, "spec": claim}
    operator.shell(f"echo '{json.dumps(share)}' | kubectl create -f -")
    slave = install(operator, f"{INSTALL} {operator.create_tls_secret()} -f {ROOT}/tests/chart/backups.yaml")
    operator.shell(
        "quartermaster settings set --backup-every 1m",
        "quartermaster token create --label jobs --out token",
        "kubectl create secret generic quartermaster-client --from-file ca.pem --from-file token",
    )
    operator.run_job("client", "--set 'job.args={journal,verify}'")
    saved = slave.reports
    operator.run_job("client", "--set 'job.args={backup,save,/backups/manual.backup}'")
    folder = operator.kubelet.folder / "volumes" / get("pvc/backups")["metadata"]["uid"]
    wait_until("a scheduled backup exists", lambda: len(list(folder.glob("*.backup"))) > 1, STEP_SECONDS)

    for source in ("the backup volume", "standard input"):
        if source == "standard input":
            saved = slave.reports
            operator.shell("quartermaster backup save eu-1.backup")
            time.sleep(3)
        operator.kubelet.down.update(urls(3))
        stop(operator, "data-quartermaster-{0,1,2}")
        with slave.sending:
            if source == "standard input":
                operator.run_job("restore", stdin="eu-1.backup")
            else:
                operator.run_job("restore", "--set job.file=/backups/manual.backup")
            rejoin(operator, slave, 0, saved)
        holds(operator, slave, f"restored from {source}")

    saved = slave.reports - 1
    time.sleep(3)
    operator.kubelet.down.update(("quartermaster-0", "quartermaster-2"))
    operator.shell("kubectl wait --for=condition=Ready=false pod/quartermaster-1")
    operator.run_job("client", "--set job.pod=1 --set 'job.args={backup,save,--stale,/backups/stale.backup}'")
    stop(operator, "data-quartermaster-{0,2}")
    with slave.sending:
        operator.run_job("verify", "--set job.pod=1")
        expect("has records up to" in operator.run_job("rescue", "--set job.pod=1", succeeds=False), "the records are shown")
        operator.run_job("rescue", "--set job.pod=1 --set 'job.args={--yes}'")
        rejoin(operator, slave, 1, saved)
    holds(operator, slave, "rescued")
    operator.shell("quartermaster journal verify")


PROCEDURES = {scenario.__name__: scenario for scenario in (upgrade, older, plain, rollouts, members, machines, access, disasters)}
SCENARIOS = {"accepted": accepted, **PROCEDURES}


def play(scenario: str, folder: Path, release: str, helm: str, images: dict[str, Path]) -> None:
    # The pods do not run as root.
    os.umask(0o022)
    binary = current_binary()
    kubelet = Kubelet(start_control_plane(folder), folder)
    kubelet.add_image(IMAGE, binary)
    for name, released in images.items():
        kubelet.add_image(name, released)
    operator = Operator(folder / "home", kubelet, binary)
    # A copy, as users keep one in their own repository.
    shutil.copytree(CHART, operator.home / "chart", symlinks=True)
    operator.shell("tar -xf ../old.tar -C .. && cp -rL ../packaging/chart old-chart")
    if helm == "3":
        (operator.home / "bin/helm").symlink_to(os.environ["QM_HELM_3"])
    expect(operator.shell("helm version --short").startswith(f"v{helm}."), f"Helm has version {helm}")
    enter_namespace("licenses")
    kubelet.start()
    try:
        if scenario == "accepted":
            accepted(operator, release)
        else:
            PROCEDURES[scenario](operator)
    except Problem:
        say("\n".join([*kubelet.faults[:3], *(f"{pod.name}:\n{pod.log()[-1200:]}" for pod in list(kubelet.pods.values()))]))
        raise


def play_isolated(scenario: str, release: str, helm: str, binaries: list[str]) -> None:
    """Runs a scenario in new namespaces, so that everything that it starts ends with it."""
    with temp_dir() as folder:
        system("git", "archive", "--output", folder / "old.tar", commit_of(release), "packaging/chart", "prometheus")
        arguments = ["--inside", folder, "--only", scenario, "--chart", release, *binaries]
        code = rerun_isolated(
            *arguments, "--helm", helm, env={"QUARTERMASTER_BIN": current_binary(), "QM_HELM_3": os.environ["QM_HELM_3"]}
        )
    expect(code == 0, f"the scenario {scenario} passes")


def main() -> None:
    listed = "\n".join(f"  {name:<11}{scenario.__doc__}" for name, scenario in SCENARIOS.items())
    parser = argparse.ArgumentParser(
        prog="scripts/soak chart",
        description=__doc__,
        epilog=f"scenarios:\n{listed}",
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("--only", action="append", choices=SCENARIOS, help="run only this scenario; may be repeated")
    parser.add_argument("--chart", action="append", choices=RELEASES, help="check only this chart in `accepted`")
    parser.add_argument("--helm", action="append", choices=HELM_VERSIONS, help="use only this version of Helm")
    parser.add_argument("--old", type=Path, required=True, metavar="BINARY", help="the latest release")
    parser.add_argument("--older", type=Path, metavar="BINARY", help="the release before it, for the scenario `older`")
    parser.add_argument("--inside", type=Path, help=argparse.SUPPRESS)
    options = parser.parse_args()
    releases = options.chart or list(RELEASES)
    helms = options.helm or list(HELM_VERSIONS)
    scenarios = options.only or list(SCENARIOS)
    if "older" in scenarios and not options.older:
        parser.error("the scenario older needs --older")

    if options.inside:
        images = {OLD_IMAGE: options.old, **({OLDER_IMAGE: options.older} if options.older else {})}
        play(scenarios[0], options.inside, releases[0], helms[0], images)
        return

    binaries = [f"--{name}={binary.resolve()}" for name in ("old", "older") if (binary := getattr(options, name))]
    for scenario in scenarios:
        charts = releases if scenario == "accepted" else RELEASES[-1:]
        for release, helm in itertools.product(charts, helms if scenario in ("accepted", "upgrade") else helms[-1:]):
            say(f"{scenario} (Helm {helm}): {SCENARIOS[scenario].__doc__}")
            play_isolated(scenario, release, helm, binaries)


if __name__ == "__main__":
    run_main(main)
