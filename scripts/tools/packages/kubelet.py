"""A stand-in for the kubelets, the volume provisioner and the name server of one namespace.

Each container is a process in its pod's network namespace, with the pod's user and mounts on a read-only root that holds
only the program. A real kubelet would also need a container runtime and a network plugin.
"""

import base64
import os
import re
import shlex
import shutil
import subprocess
import threading
import time
from pathlib import Path
from typing import Any

from testkit import ROOT
from testkit.checks import Problem
from testkit.legacy import local
from testkit.process import system
from testkit.web import NoResponse, request

from packages import image
from packages.kubernetes import BRIDGE, HOST, PORT, ApiServer

NAMESPACE = "licenses"
OBJECTS = f"api/v1/namespaces/{NAMESPACE}"
ZONES = {"m0": "a", "m1": "a", "m2": "b", "m3": "b", "m4": "c", "m5": "c"}
"""The zone of each machine."""
RESTART_DELAY = 10
Objects = dict[tuple[str, str], Any]
"""Secrets, ConfigMaps and claims, by resource and name."""


class Pod:
    """A pod on a machine."""

    def __init__(self, kubelet: "Kubelet", found: Any, number: int) -> None:
        self.kubelet, self.about, self.spec = kubelet, found["metadata"], found["spec"]
        self.name, self.network = str(self.about["name"]), f"pod{number}"
        self.folder = kubelet.folder / "pods" / str(self.about["uid"])
        self.folder.mkdir(parents=True)
        self.containers = [*self.spec.get("initContainers", []), *self.spec["containers"]]
        """The running container, followed by those that run after it."""
        self.process: subprocess.Popen[bytes] | None = None
        self.exit_code: int | None = None
        self.next_start = self.kill_at = 0.0
        self.is_started = self.is_ready = self.is_held_down = False
        self.reported: Any = None
        self.readiness: dict[str, str] = {}
        self.token = ""
        self.address = f"fd00::{number}" if kubelet.is_ipv6_only else f"10.200.{number // 200}.{number % 200 + 2}"
        system("ip", "netns", "add", self.network)
        system("ip", "link", "add", self.network, "up", "master", BRIDGE, "type", "veth", "peer", "eth0", "netns", self.network)
        address = f"{self.address}/64 nodad" if kubelet.is_ipv6_only else f"{self.address}/16"
        for change in ("link set lo up", "link set eth0 up", f"address add {address} dev eth0"):
            system("ip", "-n", self.network, *change.split())

    @property
    def is_node(self) -> bool:
        return "subdomain" in self.spec

    @property
    def is_running(self) -> bool:
        return self.process is not None and self.process.poll() is None

    def log(self) -> str:
        log = self.folder / "log"
        return log.read_text(encoding="utf-8", errors="replace") if log.exists() else ""

    def field(self, reference: Any) -> str:
        path = reference["fieldRef"]["fieldPath"].removeprefix("metadata.")
        if path == "spec.nodeName":
            return str(self.spec["nodeName"])
        annotation = re.fullmatch(r"annotations\['(.*)'\]", path)
        return str(self.about["annotations"][annotation[1]] if annotation else self.about[path])

    def files(self, source: Any, objects: Objects) -> dict[str, bytes]:
        """The content of a volume, or of one source of a projected volume. Raises KeyError if an object is missing."""
        if "projected" in source:
            return {name: data for part in source["projected"]["sources"] for name, data in self.files(part, objects).items()}
        if "secret" in source:
            data = objects["secrets", source["secret"]["secretName"]]["data"]
            return {name: base64.b64decode(text) for name, text in data.items()}
        if "configMap" in source:
            return {name: text.encode() for name, text in objects["configmaps", source["configMap"]["name"]]["data"].items()}
        if "downwardAPI" in source:
            return {item["path"]: self.field(item).encode() for item in source["downwardAPI"]["items"]}
        if "serviceAccountToken" in source:
            path = f"{OBJECTS}/serviceaccounts/{self.spec['serviceAccountName']}/token"
            self.token = self.token or self.kubelet.api.send("POST", path, {"spec": {}})["status"]["token"]
            return {source["serviceAccountToken"]["path"]: self.token.encode()}
        if "emptyDir" in source or "persistentVolumeClaim" in source:
            return {}
        raise Problem(f"unsupported volume: {source}")

    def volume(self, volume: Any, objects: Objects) -> Path:
        """Updates the volume's directory, with the owners and modes that a kubelet sets."""
        group, folder = self.spec["securityContext"]["fsGroup"], self.folder / "volumes" / str(volume["name"])
        if claim := volume.get("persistentVolumeClaim"):
            uid: str = objects["persistentvolumeclaims", claim["claimName"]]["metadata"]["uid"]
            folder = self.kubelet.folder / "volumes" / uid
        (folder / "lost+found" if claim else folder).mkdir(0o700, parents=True, exist_ok=True)
        os.chown(folder, 0, group)
        folder.chmod(0o2775)
        for name, content in self.files(volume, objects).items():
            if not (folder / name).exists() or (folder / name).read_bytes() != content:
                new = folder / "..new"
                new.write_bytes(content)
                new.chmod(volume.get("secret", {}).get("defaultMode", 0o644))
                new.replace(folder / name)
        return folder

    def start(self, container: Any, volumes: dict[str, Path]) -> None:
        root, user = self.folder / "root", self.spec["securityContext"]
        if not root.exists():
            shutil.copytree(self.kubelet.images[container["image"]], root, symlinks=True, copy_function=os.link)
        variables = {**self.kubelet.image_variables, "KUBERNETES_SERVICE_HOST": HOST, "KUBERNETES_SERVICE_PORT": str(PORT)}
        if self.is_node:
            variables["QUARTERMASTER_REQUEST_THREADS"] = str(local.request_threads(self.name))
        for one in container.get("env", []):
            variables[one["name"]] = self.field(one["valueFrom"]) if "valueFrom" in one else one.get("value", "")
        arguments = [re.sub(r"\$\((\w+)\)", lambda found: variables[found[1]], word) for word in container["args"]]
        steps: list[list[object]] = [["mount", "--bind", root, root], ["mount", "-t", "proc", "proc", root / "proc"]]
        mounts = [(Path("/etc/hosts"), "/etc/hosts", True), (Path("/dev/null"), "/dev/null", False)]
        for one in container.get("volumeMounts", []):
            mounts.append((volumes[one["name"]] / one.get("subPath", ""), one["mountPath"], one.get("readOnly", False)))
        for source, path, is_read_only in mounts:
            steps.append(["mkdir", "-p", f"{root}{path}"] if source.is_dir() else ["touch", "-a", f"{root}{path}"])
            steps.append(["mount", "--bind", "-o", "ro" if is_read_only else "rw", source, f"{root}{path}"])
        if container["securityContext"]["readOnlyRootFilesystem"]:
            steps.append(["mount", "-o", "remount,bind,ro", root])
        ids = [f"--userspec={user['runAsUser']}:{user['runAsGroup']}", f"--groups={user['fsGroup']}"]
        environment = ["env", "-i", *(f"{name}={value}" for name, value in variables.items())]
        steps.append(["exec", *environment, shutil.which("chroot"), *ids, root, "/usr/bin/quartermaster", *arguments])
        script = "\n".join(shlex.join(map(str, step)) for step in steps)
        stdin = subprocess.PIPE if container.get("stdin") else subprocess.DEVNULL
        with (self.folder / "log").open("ab") as log:
            command = ["ip", "netns", "exec", self.network, "sh", "-ec", script]
            self.process = subprocess.Popen(command, stdin=stdin, stdout=log, stderr=log)
        if self.process.stdin:
            # Container runtimes do the same, so that /dev/stdin can be opened.
            os.fchown(self.process.stdin.fileno(), user["runAsUser"], -1)

    def passes(self, probe: str) -> bool:
        container = self.containers[0]
        if probe not in container:
            return True
        [port] = [port["containerPort"] for port in container["ports"] if port["name"] == container[probe]["httpGet"]["port"]]
        url = f"http://[{self.address}]:{port}" if ":" in self.address else f"http://{self.address}:{port}"
        settings = container[probe]
        try:
            return request(url, "GET", settings["httpGet"]["path"], timeout=settings["timeoutSeconds"]).status == 200
        except NoResponse:
            return False

    def sync(self, objects: Objects) -> None:
        try:
            volumes = {volume["name"]: self.volume(volume, objects) for volume in self.spec["volumes"]}
        except KeyError:
            return
        if self.process and not self.is_running:
            self.exit_code, self.process = self.process.returncode, None
            if self.exit_code == 0 and len(self.containers) > 1:
                self.containers.pop(0)
            else:
                self.next_start = time.monotonic() + RESTART_DELAY
        is_over = self.exit_code is not None and self.spec["restartPolicy"] == "Never"
        is_due = not (self.process or is_over or self.is_held_down) and time.monotonic() >= self.next_start
        if is_due and self.containers[0]["image"] in self.kubelet.images:
            self.start(self.containers[0], volumes)
        self.is_started = self.is_running and len(self.containers) == 1 and (self.is_started or self.passes("startupProbe"))
        self.is_ready = self.is_started and self.passes("readinessProbe")
        if self.is_ready and not self.passes("livenessProbe"):
            self.is_ready = False
        has_run = len(self.containers) == 1 and (self.process or self.exit_code is not None)
        self.report(("Failed" if self.exit_code else "Succeeded") if is_over else "Running" if has_run else "Pending")

    def report(self, phase: str) -> None:
        state: Any = {"running": {}} if self.process and len(self.containers) == 1 else {"waiting": {}}
        if self.exit_code and not self.process:
            state = {"waiting": {"reason": "CrashLoopBackOff"}}
        if phase in ("Succeeded", "Failed"):
            state = {"terminated": {"exitCode": self.exit_code}}
        if self.reported == (phase, state, self.is_started, self.is_ready):
            return
        self.reported = (phase, state, self.is_started, self.is_ready)
        container = {key: self.containers[-1][key] for key in ("name", "image")}
        if self.readiness.get("status") != str(self.is_ready):
            now = time.strftime("%FT%TZ", time.gmtime())
            self.readiness = {"type": "Ready", "status": str(self.is_ready), "lastTransitionTime": now}
        status = {
            "phase": phase,
            "podIP": self.address,
            "conditions": [self.readiness],
            "containerStatuses": [{**container, "state": state, "started": self.is_started, "ready": self.is_ready}],
        }
        patch = {"metadata": {"uid": self.about["uid"]}, "status": status}
        self.kubelet.api.send("PATCH", f"{OBJECTS}/pods/{self.name}/status", patch)

    def stop(self) -> bool:
        """Continues a graceful termination. Returns true once the pod is gone."""
        if self.process and self.is_running:
            if not self.kill_at:
                self.kill_at = time.monotonic() + self.spec["terminationGracePeriodSeconds"]
                self.process.terminate()
            elif time.monotonic() > self.kill_at:
                self.process.kill()
            return False
        if self.kill_at and self.is_ready and self.process and self.process.returncode:
            self.kubelet.faults.append(f"{self.name} exited with {self.process.returncode} when it was stopped")
        options = {"gracePeriodSeconds": 0, "preconditions": {"uid": self.about["uid"]}}
        self.kubelet.api.send("DELETE", f"{OBJECTS}/pods/{self.name}", options)
        system("ip", "netns", "delete", self.network)
        return True


class Kubelet(threading.Thread):
    """Runs the namespace's pods. Call this in a private mount namespace, because it replaces /etc/hosts."""

    def __init__(self, api: ApiServer, folder: Path) -> None:
        super().__init__(daemon=True)
        self.api, self.folder = api, folder
        self.images: dict[str, Path] = {}
        self.image_variables = dict(re.findall(r"(QUARTERMASTER_\w+)=(\S+)", (ROOT / "Dockerfile").read_text(encoding="utf-8")))
        self.pods: dict[str, Pod] = {}
        """The pods that exist, by uid."""
        self.seen: set[str] = set()
        self.faults: list[str] = []
        self.is_ipv6_only = False
        self.down: set[str] = set()
        """The names of the pods whose containers cannot start."""
        self.dead_machines: set[str] = set()
        """The machines that neither run their pods nor confirm their deletion."""
        self.fewest_running = 0
        """The lowest number of nodes that have been running, and not terminating, since this was last set."""
        for name, text in (("hosts", ""), ("nsswitch.conf", "hosts: files\n")):
            (folder / name).write_text(text, encoding="utf-8")
            (folder / name).chmod(0o644)
            system("mount", "--bind", folder / name, f"/etc/{name}")
        for name, zone in ZONES.items():
            labels = {"kubernetes.io/hostname": name, "topology.kubernetes.io/zone": zone}
            room = {"cpu": "8", "memory": "16Gi", "pods": "110"}
            api.send("POST", "api/v1/nodes", {"metadata": {"name": name, "labels": labels}, "status": {"capacity": room}})
        about = {"name": "local", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}}
        storage = {"metadata": about, "provisioner": "example.com/local", "allowVolumeExpansion": True}
        api.send("POST", "apis/storage.k8s.io/v1/storageclasses", storage)

    def add_image(self, name: str, binary: Path) -> None:
        root = self.folder / "images" / str(len(self.images))
        files = image.program(binary) | {"etc/nsswitch.conf": (b"hosts: files\n", 0o644)}
        files["usr/bin/quartermaster"] = files.pop(f"usr/bin/{binary.name}")
        for path, (content, mode) in files.items():
            (root / path).parent.mkdir(parents=True, exist_ok=True)
            (root / path).write_bytes(content)
            (root / path).chmod(mode)
        (root / "proc").mkdir()
        (root / "dev").mkdir()
        (root / "dev/stdin").symlink_to("/proc/self/fd/0")
        self.images[name] = root

    def pod(self, prefix: str) -> Pod | None:
        """Returns the newest pod whose name starts with `prefix`."""
        return next((pod for pod in reversed(list(self.pods.values())) if pod.name.startswith(prefix)), None)

    def run(self) -> None:
        while True:
            try:
                self.reconcile()
            except (Problem, OSError) as problem:
                self.faults.append(str(problem))
            time.sleep(0.5)

    def reconcile(self) -> None:
        found = {one["metadata"]["uid"]: one for one in self.api.send("GET", f"{OBJECTS}/pods")["items"]}
        objects = {
            (resource, one["metadata"]["name"]): one
            for resource in ("secrets", "configmaps", "persistentvolumeclaims")
            for one in self.api.send("GET", f"{OBJECTS}/{resource}?labelSelector=owner!%3Dhelm")["items"]
        }
        for (resource, _), claim in objects.items():
            if resource == "persistentvolumeclaims" and "volumeName" not in claim["spec"]:
                self.provision(claim)
        for uid, one in found.items():
            if uid not in self.seen and "nodeName" in one["spec"]:
                self.seen.add(uid)
                self.pods[uid] = Pod(self, one, len(self.seen) + 1)
        self.write_hosts()
        running = 0
        for uid, pod in list(self.pods.items()):
            is_dead = pod.spec["nodeName"] in self.dead_machines
            pod.is_held_down = pod.name in self.down or is_dead
            if pod.is_held_down and pod.process:
                pod.process.kill()
            if uid in found and "deletionTimestamp" not in found[uid]["metadata"]:
                pod.sync(objects)
                running += pod.is_node and pod.is_started
            elif not (is_dead and uid in found) and pod.stop():
                del self.pods[uid]
        self.fewest_running = min(self.fewest_running, running)

    def provision(self, claim: Any) -> None:
        about, spec = claim["metadata"], claim["spec"]
        volume = {key: spec[key] for key in ("accessModes", "storageClassName")}
        volume["claimRef"] = {key: about[key] for key in ("namespace", "name", "uid")}
        volume |= {"capacity": spec["resources"]["requests"], "csi": {"driver": "local.example.com", "volumeHandle": "unused"}}
        self.api.send("POST", "api/v1/persistentvolumes", {"metadata": {"name": about["uid"]}, "spec": volume})

    def write_hosts(self) -> None:
        text = "127.0.0.1 localhost\n"
        for pod in self.pods.values():
            if pod.is_node:
                host = f"{pod.name}.{pod.spec['subdomain']}.{NAMESPACE}.svc"
                text += f"{pod.address} {host} {host}.cluster.local\n"
        # The file is mounted, so it cannot be replaced, and a reader must never find it empty.
        with (self.folder / "hosts").open("r+", encoding="utf-8") as file:
            file.write(text.ljust(4000) + "\n")
