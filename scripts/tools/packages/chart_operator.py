"""The operator and the load of the chart's campaign."""

import contextlib
import json
import random
import threading
import time
from collections.abc import Iterator
from pathlib import Path

from testkit.checks import Pending, Problem, expect, say, wait_until
from testkit.process import system

from packages.kubelet import Kubelet, Pod
from packages.kubernetes import get
from packages.load import SLAVE, Api
from packages.stack import STEP_SECONDS

MAX_PAUSE = 10
"""Seconds without an acknowledged report that count as an outage. A failover takes less than one on an idle machine."""


def hosts(*numbers: int) -> str:
    return " ".join(f"quartermaster-{number}.quartermaster-peers.licenses.svc" for number in numbers)


def urls(replicas: int) -> dict[str, str]:
    return {f"quartermaster-{number}": f"https://{hosts(number)}:8089" for number in range(replicas)}


class Slave(threading.Thread):
    """Reports without pause. Like an agent, it keeps its reports, and can resend them to a restored cluster."""

    def __init__(self, cluster: Api) -> None:
        super().__init__(daemon=True)
        self.cluster, self.sending = cluster, threading.RLock()
        self.sizes = [1]
        """The bytes in each report. Only the last one has not been acknowledged."""
        self.acknowledged_at, self.longest_pause = time.monotonic(), 0.0

    @property
    def reports(self) -> int:
        return len(self.sizes) - 1

    def send(self, index: int, seconds: float = 60) -> str:
        report = {"slave": SLAVE, "sequence": index + 1, "rows": [{"bytes": self.sizes[index]}]}
        return str(self.cluster.request("usage", report, seconds=seconds)["results"][0]["status"])

    def send_next(self, seconds: float = 60) -> None:
        # The total reveals a report that was refused.
        self.send(self.reports, seconds)
        self.sizes.append(random.randint(1, 10_000))
        self.longest_pause = max(self.longest_pause, time.monotonic() - self.acknowledged_at)
        self.acknowledged_at = time.monotonic()

    def run(self) -> None:
        while True:
            time.sleep(0.05)
            with self.sending, contextlib.suppress(Problem):
                self.send_next(seconds=0)

    def used(self, node: str | None = None) -> int:
        return int(self.cluster.request("pools/campaign", node=node)["used_bytes"])

    def is_counted(self, when: str) -> None:
        with self.sending:
            self.send_next()
            for name in self.cluster.urls:
                used, sent = self.used(name), sum(self.sizes[:-1])
                expect(used == sent, f"{when}: {name} counts {sent} bytes; it says {used}")
            say(f"{when}: all {len(self.cluster.urls)} nodes count exactly the {self.reports} reports")

    def resend(self, at_least: int) -> None:
        """Checks that the first reports have survived, and that only the others are counted when all are resent."""
        used = self.used()
        kept = next((count for count in range(at_least, len(self.sizes) + 1) if sum(self.sizes[:count]) == used), None)
        expect(kept, f"{used} bytes are the first {at_least} or more reports")
        accepted = [index for index in range(len(self.sizes)) if self.send(index) == "accepted"]
        expect(accepted == list(range(kept or 0, len(self.sizes))), "exactly the lost reports are accepted again")
        say(f"{kept} reports survived, and {len(accepted)} were counted when all were resent")


class Operator:
    """Has the CA, `kubectl` and `helm`, and runs the commands of docs/operate/kubernetes*.md in a shell."""

    def __init__(self, home: Path, kubelet: Kubelet, binary: Path) -> None:
        self.home, self.kubelet = home, kubelet
        self.server_name = ""
        """The only name in the API's certificate, if that is from another CA."""
        (home / "bin").mkdir(parents=True)
        self.use_binary(binary)

    def use_binary(self, binary: Path) -> None:
        (self.home / "bin/quartermaster").unlink(missing_ok=True)
        (self.home / "bin/quartermaster").symlink_to(binary)

    def shell(self, *commands: str) -> str:
        """Returns the output of the last command."""
        shell = [
            "env",
            "-C",
            self.home,
            f"XDG_CONFIG_HOME={self.home}",
            "QUARTERMASTER_TIMEOUT=1m",
            "bash",
            "-eo",
            "pipefail",
            "-c",
        ]
        return [system(*shell, f"PATH=$PWD/bin:$PATH; {command}") for command in commands][-1]

    def create_tls_secret(self) -> str:
        """Creates a certificate that lists no pod or Service, like one from a public CA. Returns the flags for Helm."""
        self.server_name = "licenses.example"
        new = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
        self.shell(
            f"{new} -subj /CN=issuer -addext keyUsage=keyCertSign -out issuer-ca.pem -keyout issuer-ca.key",
            f"{new} -subj /CN=api -CA issuer-ca.pem -CAkey issuer-ca.key -out tls.crt -keyout tls.key"
            f" -addext basicConstraints=CA:FALSE -addext subjectAltName=DNS:{self.server_name}",
            "kubectl create secret tls api-tls --cert tls.crt --key tls.key",
        )
        return f"--set tlsSecret=api-tls,tlsServerName={self.server_name}"

    def ca_file(self, folder: str) -> str:
        if not self.server_name:
            return f"{folder}/ca.pem"
        self.shell(f"cat {folder}/ca.pem issuer-ca.pem > ca.pem")
        return "ca.pem"

    def update_secret(self) -> None:
        self.shell(
            "kubectl create secret generic quartermaster-nodes --from-file nodes --dry-run=client -o yaml | kubectl replace -f -"
        )

    def upgrade(self, flags: str) -> None:
        self.shell(f"helm upgrade quartermaster chart --reuse-values {flags}")

    def pod(self, prefix: str) -> Pod:
        return wait_until(f"the pod {prefix} exists", lambda: self.kubelet.pod(prefix), STEP_SECONDS)

    def wait_for_log(self, prefix: str, text: str) -> None:
        def condition() -> bool | Pending:
            log = self.pod(prefix).log()
            return text in log or Pending(log[-500:])

        wait_until(f"{prefix} logs {text!r}", condition, STEP_SECONDS)

    def rolls_out(self, *commands: str) -> None:
        """Checks that the commands only return once every pod is ready and has the latest template."""
        self.shell(*commands)
        pods = get("pods", "--selector", "app.kubernetes.io/name=quartermaster")["items"]
        found = get("statefulset/quartermaster")
        revisions = [
            pod["metadata"]["labels"]["controller-revision-hash"]
            for pod in pods
            if "deletionTimestamp" not in pod["metadata"] and self.pod(pod["metadata"]["name"]).is_ready
        ]
        expected = [found["status"]["updateRevision"]] * found["spec"]["replicas"]
        expect(revisions == expected, f"`{commands[-1]}` waits for {expected}; the ready pods have {revisions}")

    def wait_for_pods(self) -> None:
        def condition() -> bool | Pending:
            found = get("statefulset/quartermaster")
            status, replicas = found["status"], found["spec"]["replicas"]
            counts = {status.get(key, 0) for key in ("replicas", "updatedReplicas", "availableReplicas")}
            is_done = counts == {replicas} and status["observedGeneration"] == found["metadata"]["generation"]
            return is_done or Pending(json.dumps(status))

        wait_until("all pods are up to date and ready", condition, STEP_SECONDS, interval=2)
        expect(not self.kubelet.faults, f"no pod has failed: {self.kubelet.faults[:3]}")

    def run_job(self, name: str, flags: str = "", stdin: str = "", succeeds: bool = True) -> str:
        """Returns the Job's log. `stdin` names a file to pass in, as `kubectl attach` would."""
        self.shell(
            "helm get values quartermaster -o yaml | helm template quartermaster chart -f - --show-only templates/job.yaml"
            f" --set job.run={name} {flags} | kubectl apply -f -"
        )
        pod = self.pod(f"quartermaster-{name}-")
        if stdin:
            self.shell(f"kubectl wait --for=jsonpath={{.status.ready}}=1 job/quartermaster-{name} --timeout 2m")
            if pod.process and pod.process.stdin:
                with pod.process.stdin as pipe:
                    pipe.write((self.home / stdin).read_bytes())
        wait_until(f"the Job {name} has ended", lambda: pod.exit_code is not None or Pending(pod.log()), STEP_SECONDS)
        expect((pod.exit_code == 0) == succeeds, f"the Job {name} {'succeeds' if succeeds else 'fails'}: {pod.log()}")
        self.shell(
            f"kubectl wait --for=condition={'Complete' if succeeds else 'Failed'} job/quartermaster-{name}",
            f"kubectl delete job/quartermaster-{name} --cascade=foreground",
        )
        # The next Job may have the same name, and must not be confused with this one.
        wait_until(f"{pod.name} is gone", lambda: not self.kubelet.pod(pod.name), STEP_SECONDS)
        return pod.log()

    def node_uids(self) -> dict[str, str]:
        return {pod.name: uid for uid, pod in list(self.kubelet.pods.items()) if pod.is_node}

    @contextlib.contextmanager
    def keeps_majority(self, slave: Slave, what: str) -> Iterator[None]:
        with slave.sending:
            slave.send_next()
            self.kubelet.fewest_running, slave.longest_pause = len(slave.cluster.urls), 0
        yield
        with slave.sending:
            slave.send_next()
        fewest, pause = self.kubelet.fewest_running, slave.longest_pause
        expect(fewest >= len(slave.cluster.urls) - 1, f"{what}: at most one node was down; only {fewest} were running")
        expect(pause < MAX_PAUSE, f"{what}: reports were acknowledged throughout; there was a pause of {pause:.1f} s")
        say(f"{what}: at least {fewest} nodes were running, and the longest pause was {pause:.1f} s")
