"""`seat run` and agents sign in with service account tokens from Kubernetes' API server."""

import ctypes
import json
import secrets
import signal
import subprocess
import time
from pathlib import Path

from testkit.checks import Problem, expect, say, wait_until
from testkit.cluster import Cluster, Member
from testkit.legacy import local
from testkit.process import Daemon, run

from oidc.site import Site, items

ISSUER = "https://kubernetes.default.svc.cluster.local"
AUDIENCE = "https://quartermaster.example"
CROWD_BATCH = 100
# From linux/prctl.h.
PR_SET_THP_DISABLE = 41


class ApiServer:
    """Uses RBAC, as real clusters do, so its keys cannot be read anonymously."""

    def __init__(self, site: Site) -> None:
        client, peer, self.port = local.free_ports(3)
        self.site, self.admin = site, secrets.token_hex(16)
        self.url, self.etcd = f"https://127.0.0.1:{self.port}", f"http://127.0.0.1:{client}"
        self.ca = site.home / "api" / "apiserver.crt"
        (site.home / "tokens.csv").write_text(f"{self.admin},operator,1,system:masters\n", encoding="utf-8")
        urls = f"--listen-client-urls {self.etcd} --advertise-client-urls {self.etcd} --listen-peer-urls http://127.0.0.1:{peer}"
        site.start("etcd", "etcd", "--data-dir", "etcd", *urls.split())
        self.daemon = self.start_with_new_key()
        self.kubectl("create namespace logging")
        for account in ("agent", "job", "other", "quartermaster"):
            self.kubectl(f"create serviceaccount {account} --namespace logging")

    def start_with_new_key(self) -> Daemon:
        key = self.site.home / "accounts.key"
        run("openssl", "genrsa", "-out", key, "2048")
        options = (
            f"--etcd-servers {self.etcd} --cert-dir api --token-auth-file tokens.csv --authorization-mode RBAC"
            f" --service-account-issuer {ISSUER} --service-account-key-file {key} --service-account-signing-key-file {key}"
            f" --bind-address 127.0.0.1 --secure-port {self.port} --advertise-address 127.0.0.1"
            " --endpoint-reconciler-type none --service-cluster-ip-range 10.96.0.0/24"
        )
        daemon = self.site.start("kube-apiserver", "kube-apiserver", *options.split())
        wait_until(
            "the API server runs with a new signing key",
            lambda: self.kubectl("get --raw /readyz"),
            180,
            interval=1,
            ignore=(Problem,),
        )
        return daemon

    def kubectl(self, line: str) -> subprocess.CompletedProcess[str]:
        access = ["--server", self.url, "--certificate-authority", self.ca, "--token", self.admin]
        return run("kubectl", *line.split(), *access)

    def project(self, account: str, audience: str | None = AUDIENCE) -> Path:
        """Issues a token, and replaces the account's file atomically, as the kubelet does."""
        issued = self.kubectl(f"create token {account} --namespace logging" + (f" --audience {audience}" if audience else ""))
        fresh = self.site.home / "fresh.jwt"
        local.write_secret(fresh, issued.stdout)
        return fresh.replace(self.site.home / f"{account}.jwt")


class Pods:
    def __init__(self, site: Site, nodes: int = 3) -> None:
        self.site, self.api = site, ApiServer(site)
        self.cluster: Cluster[Member] = site.cluster(nodes)
        keys = {"keys_url": f"{self.api.url}/openid/v1/jwks", "ca": self.api.ca}
        own = self.api.project("quartermaster", audience=None)
        site.configure(self.cluster, name="kubernetes", issuer=ISSUER, audience=AUDIENCE, token_file=own, **keys)
        run(site.binary, "license", "keygen", "--out", "issuer.pem", cwd=site.home)
        for line in [
            f"license issue --quota 1GB --seats sim=1 --key {site.home}/issuer.pem",
            "user create agents --role reporter --no-password",
            "user trust agents --provider kubernetes --claim sub=system:serviceaccount:logging:agent",
            "user create ci --role seat_holder --no-password",
            "user trust ci --provider kubernetes --claim /kubernetes.io/namespace=logging"
            " --claim /kubernetes.io/serviceaccount/name=job",
            "oidc check",
        ]:
            self.cluster.command(*line.split())

    def access(self, account: str) -> list[object]:
        addresses = ",".join(member.api for member in self.cluster.members)
        return ["--addr", addresses, "--id-token-file", self.site.home / f"{account}.jwt"]

    def start_agent(self, name: str, file: Path, scan_ms: int) -> Daemon:
        options = ["--slave", name, "--state-dir", name, "--watch", file, "--scan-interval-ms", scan_ms]
        return self.site.start(name, self.site.binary, "agent", *options, *self.access("agent"))

    def start_job(self, name: str) -> Daemon:
        """Starts a job that holds the only seat until the file NAME.end exists."""
        script = f"touch {name}.started; until [ -e {name}.end ]; do sleep 1; done"
        return self.site.start(
            name, self.site.binary, "seat", "run", "sim", "--wait", "10m", *self.access("job"), "--", "sh", "-c", script
        )

    def counted(self) -> int:
        time.sleep(1)
        return sum(pool["used_bytes"] for pool in items(self.cluster, "pools"))

    def logins(self, user: str) -> set[int]:
        return {token["id"] for token in items(self.cluster, f"tokens?user={user}&all=true")}


def append(file: Path, size: int) -> None:
    with file.open("ab") as lines:
        lines.write(b"x" * (size - 1) + b"\n")


def check_rotation(site: Site) -> None:
    pods, file = Pods(site), site.home / "app.txt"
    pods.cluster.command("settings", "set", "--session", "1m", "--report-interval", "1s")
    for audience, reason in [(None, "(claim aud)"), (AUDIENCE, "no user trusts")]:
        pods.api.project("other", audience)
        refused = run(site.binary, "whoami", *pods.access("other"), check=False)
        expect(
            refused.returncode == 4 and reason in refused.stderr,
            f"another pod is refused: {refused.stderr.splitlines()[:1]}",
            show=True,
        )

    old = pods.api.project("agent").read_text(encoding="utf-8")
    pods.api.project("job")
    append(file, 1_000)
    agent, holder = pods.start_agent("agent", file, 500), pods.start_job("holder")
    wait_until(
        "the job has the seat, and the agent has reported",
        lambda: (site.home / "holder.started").exists() and pods.counted() == 1_000,
    )
    waiter = pods.start_job("waiter")
    first = pods.logins("agents")

    # With a new signing key, the old tokens stop working at once, so that the test need not wait for them to expire.
    pods.api.daemon.kill()
    pods.api.daemon = pods.api.start_with_new_key()
    for account, audience in [("quartermaster", None), ("agent", AUDIENCE), ("job", AUDIENCE)]:
        pods.api.project(account, audience)
    time.sleep(65)
    append(file, 234)
    wait_until("after its login has expired, the agent reports with the rotated token", lambda: pods.counted() == 1_234, 120)
    expect(first and not first & pods.logins("agents"), "its first login is gone", show=True)
    pods.cluster.command("oidc", "check")
    response = pods.cluster.members[0].request("POST", "login/oidc", {"id_token": old.strip()})
    expect(response.status == 401, f"the old token is refused with {response.status}", show=True)

    expect(
        holder.process.poll() is None and not (site.home / "waiter.started").exists(), "the job still holds its seat", show=True
    )
    for name, job in [("holder", holder), ("waiter", waiter)]:
        (site.home / f"{name}.end").touch()
        expect(job.process.wait(60) == 0 and (site.home / f"{name}.started").exists(), f"the {name} runs to its end", show=True)
    expect(agent.stop() == 0, "the agent stops cleanly", show=True)
    written = json.dumps(items(pods.cluster, "journal?limit=1000")) + "".join(
        log.read_text(encoding="utf-8") for log in site.home.glob("*.log")
    )
    expect(old.split(".")[2].strip() not in written, "the ID token is in no log and not in the journal", show=True)


def pause_when_counted(pods: Pods, batch: list[Daemon], total: int) -> None:
    wait_until("the agents report", lambda: pods.counted() == total, 300)
    for agent in batch:
        agent.process.send_signal(signal.SIGSTOP)


def check_crowd(site: Site) -> None:
    pods, file, agents = Pods(site, nodes=1), site.home / "app.txt", site.agents
    pods.cluster.command("settings", "set", "--report-interval", "5s")
    pods.api.project("agent")
    pods.api.daemon.kill()
    append(file, 10)
    # Child processes inherit this. Without huge pages, an agent takes 7 MB of memory instead of 15.
    ctypes.CDLL(None).prctl(PR_SET_THP_DISABLE, 1, 0, 0, 0)
    # Only one batch runs at a time, because 2,000 running agents would starve the node on a small machine.
    running: list[Daemon] = []
    for start in range(0, agents, CROWD_BATCH):
        numbers = range(start, min(start + CROWD_BATCH, agents))
        running += [pods.start_agent(f"agent-{number}", file, 30_000) for number in numbers]
        pause_when_counted(pods, running[start:], 10 * len(running))
    first = pods.logins("agents")
    say(f"{agents} agents have signed in and reported, while the API server is down")
    append(file, 7)
    for start in range(0, agents, CROWD_BATCH):
        batch = running[start : start + CROWD_BATCH]
        for agent in batch:
            agent.process.send_signal(signal.SIGCONT)
        pause_when_counted(pods, batch, 10 * agents + 7 * (start + len(batch)))
    say("each has reported again")
    expect(len(first) == agents and pods.logins("agents") == first, f"they still have their first {len(first)} logins", show=True)
    expect(all(agent.process.poll() is None for agent in running), "none has exited", show=True)
