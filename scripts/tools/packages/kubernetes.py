"""Kubernetes' own API server and controllers, and a stand-in for the kubelet that runs their pods as containers."""

import base64
import http.client
import json
import os
import secrets
import subprocess
import threading
import time
from pathlib import Path
from typing import Any

from nodes import Problem

from packages.stack import run, wait_for

NETWORK = "pods"


def start_control_plane(folder: Path) -> None:
    """`kubectl` and `helm` talk to it afterwards. It ends with the engine's namespaces."""
    key, token, config = folder / "accounts.key", secrets.token_hex(16), folder / "kubeconfig"
    run("openssl", "genrsa", "-out", key, "2048")
    (folder / "tokens.csv").write_text(f"{token},operator,1,system:masters\n", encoding="utf-8")
    os.environ.update(KUBECONFIG=str(config), KUBECACHEDIR=str(folder / "cache"))
    for words in (
        f"set-cluster own --server https://127.0.0.1:6443 --certificate-authority {folder}/api/apiserver.crt",
        f"set-credentials operator --token {token}",
        "set-context own --cluster own --user operator",
        "use-context own",
    ):
        run("kubectl", "config", *words.split())

    def start(command: str) -> None:
        with (folder / f"{command.split()[0]}.log").open("wb") as log:
            subprocess.Popen(command.split(), stdout=log, stderr=log)

    def starting() -> list[str]:
        asked = subprocess.run(["kubectl", "get", "--raw", "/readyz"], capture_output=True, text=True, check=False)
        return [asked.stderr] if asked.returncode else []

    start(f"etcd --data-dir {folder}/etcd")
    start(
        f"kube-apiserver --etcd-servers http://127.0.0.1:2379 --cert-dir {folder}/api --token-auth-file {folder}/tokens.csv"
        f" --service-account-issuer own --service-account-key-file {key} --service-account-signing-key-file {key}"
        " --bind-address 127.0.0.1 --advertise-address 172.17.0.1 --service-cluster-ip-range 10.96.0.0/24"
    )
    wait_for("the API server", starting)
    start(f"kube-controller-manager --kubeconfig {config} --leader-elect=false --secure-port 0")


def get(*what: str) -> Any:
    return json.loads(run("kubectl", "get", *what, "--output", "json"))


def forwarded_port(pod: str) -> int:
    """Where loopback leads to the pod's API, as `kubectl port-forward` would."""
    return 8089 + 100 * int(pod.rpartition("-")[2])


class Kubelet(threading.Thread):
    """Takes arguments, variables, mounts, user and probes from each pod, and reports its readiness back.

    A real one would set options of the whole machine's kernel.
    """

    def __init__(self, folder: Path) -> None:
        super().__init__(daemon=True)
        self.folder = folder
        self.pods: dict[str, Any] = {}
        """Those that have a container, by their uid."""
        self.alive: dict[str, float] = {}
        """Until when each may fail its startup or liveness probe."""
        self.faults: list[str] = []
        run("docker", "network", "create", NETWORK)

    def run(self) -> None:
        while True:
            try:
                self.reconcile()
            except Problem as problem:
                self.faults.append(str(problem))
            time.sleep(1)

    def reconcile(self) -> None:
        found = {(one["kind"], one["metadata"]["name"]): one for one in get("pods,secrets,persistentvolumeclaims")["items"]}
        pods = {one["metadata"]["uid"]: one for (kind, _), one in found.items() if kind == "Pod"}
        for uid in set(self.pods) - set(pods):
            self.stop(uid)
        for uid, pod in pods.items():
            volumes = {volume["name"]: self.volume(pod, volume, found) for volume in pod["spec"]["volumes"]}
            if uid not in self.pods and all(volumes.values()):
                self.launch(pod, volumes)
            if uid in self.pods:
                self.probe(pod)

    def volume(self, pod: Any, volume: Any, found: dict[tuple[str, str], Any]) -> Path | None:
        """Its folder, owned as the kubelet leaves it; none while its claim or Secret is missing."""
        group, secret = pod["spec"]["securityContext"]["fsGroup"], volume.get("secret")
        name = (
            ("Secret", secret["secretName"])
            if secret
            else ("PersistentVolumeClaim", volume["persistentVolumeClaim"]["claimName"])
        )
        if name not in found or "deletionTimestamp" in found[name]["metadata"]:
            return None
        folder = self.folder / "volumes" / str(found[name]["metadata"]["uid"])
        (folder if secret else folder / "lost+found").mkdir(0o700, parents=True, exist_ok=True)
        os.chown(folder, 0, group)
        folder.chmod(0o2775)
        for key, content in found[name].get("data", {}).items():
            new = folder / "..new"
            new.write_bytes(base64.b64decode(content))
            os.chown(new, 0, group)
            new.chmod(secret["defaultMode"])
            new.replace(folder / key)
        return folder

    def launch(self, pod: Any, volumes: dict[str, Path | None]) -> None:
        about, spec = pod["metadata"], pod["spec"]
        [container], user, arguments = spec["containers"], spec["securityContext"], spec["containers"][0]["args"]
        flags = [f"--name={about['uid']}", f"--network={NETWORK}", f"--publish=127.0.0.1:{forwarded_port(about['name'])}:8089"]
        flags += [f"--network-alias={spec['hostname']}.{spec['subdomain']}.{about['namespace']}.svc", "--no-healthcheck"]
        flags += [f"--user={user['runAsUser']}:{user['runAsGroup']}", f"--group-add={user['fsGroup']}"]
        flags += [f"--cap-drop={capability}" for capability in container["securityContext"]["capabilities"]["drop"]]
        flags += [f"--read-only={container['securityContext']['readOnlyRootFilesystem']}", "--security-opt=no-new-privileges"]
        for variable in container["env"]:
            value = variable.get("value") or about[variable["valueFrom"]["fieldRef"]["fieldPath"].removeprefix("metadata.")]
            flags.append(f"--env={variable['name']}={value}")
            arguments = [argument.replace(f"$({variable['name']})", value) for argument in arguments]
        for mount in container["volumeMounts"]:
            flags.append(f"--volume={volumes[mount['name']]}:{mount['mountPath']}:{'ro' if mount.get('readOnly') else 'rw'}")
        run("docker", "run", "--detach", *flags, container["image"], *arguments)
        self.pods[about["uid"]], self.alive[about["uid"]] = pod, deadline(container["startupProbe"])

    def stop(self, uid: str) -> None:
        run("docker", "stop", "--time", self.pods[uid]["spec"]["terminationGracePeriodSeconds"], uid)
        pod, code = self.pods.pop(uid), run("docker", "wait", uid).decode().strip()
        if code != "0":
            self.faults.append(f"{pod['metadata']['name']} was stopped, and ended with {code}")

    def probe(self, pod: Any) -> None:
        name, uid, [container] = pod["metadata"]["name"], pod["metadata"]["uid"], pod["spec"]["containers"]
        [state] = json.loads(run("docker", "inspect", uid))
        address = state["NetworkSettings"]["Networks"][NETWORK]["IPAddress"]
        if not state["State"]["Running"] or time.monotonic() > self.alive[uid]:
            raise Problem(f"{name} has ended, or fails its liveness probe")
        if passes(address, container, container["livenessProbe"]):
            self.alive[uid] = deadline(container["livenessProbe"])
        ready = str(passes(address, container, container["readinessProbe"]))
        if all((one["type"], one["status"]) != ("Ready", ready) for one in pod["status"].get("conditions", [])):
            now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
            status = {"phase": "Running", "conditions": [{"type": "Ready", "status": ready, "lastTransitionTime": now}]}
            patch = json.dumps({"metadata": {"uid": uid}, "status": status})
            # The pod may be gone by now.
            subprocess.run(
                ["kubectl", "patch", "pod", name, "--subresource=status", "-p", patch], capture_output=True, check=False
            )

    def log(self, name: str) -> str:
        uids = [uid for uid, pod in list(self.pods.items()) if pod["metadata"]["name"] == name]
        return "".join(run("sh", "-c", f"docker logs {uid} 2>&1").decode() for uid in uids)


def deadline(probe: Any) -> float:
    return time.monotonic() + float(probe["periodSeconds"] * probe["failureThreshold"])


def passes(address: str, container: Any, probe: Any) -> bool:
    [port] = [port["containerPort"] for port in container["ports"] if port["name"] == probe["httpGet"]["port"]]
    connection = http.client.HTTPConnection(address, port, timeout=probe["timeoutSeconds"])
    try:
        connection.request("GET", probe["httpGet"]["path"])
        return connection.getresponse().status == 200
    except (OSError, http.client.HTTPException):
        return False
    finally:
        connection.close()
