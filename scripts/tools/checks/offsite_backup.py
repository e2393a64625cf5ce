"""Follows "Send backups to another site" in the manual, with age, rclone and SeaweedFS as the S3 server.

The commands are taken from the page, and only the nodes' addresses are replaced.
"""

import argparse
import json
import os
import re
import shutil
import subprocess
import time
from pathlib import Path

from testkit import manual
from testkit.checks import Problem, expect, expect_equal, wait_until
from testkit.cluster import LARGE_LICENSE, Cluster, Member, start_cluster
from testkit.legacy import local
from testkit.process import Daemon, Variables, run
from testkit.tool import run_main, temp_dir
from testkit.web import request

FOLDER = "offsite:backups/eu-1"
OLD_BACKUP = "2020-01-01T023000Z.backup.age"
FAILURE_MAIL = "the backup was not stored offsite"


def block(words: str) -> str:
    return manual.block("operate/site-loss.md", words)


class Host:
    """A machine with its own home directory, in which its commands run."""

    def __init__(self, home: Path, programs: Path) -> None:
        self.home = home
        self.env = {"HOME": home, "TMPDIR": home / "tmp", "PATH": f"{programs}:{os.environ['PATH']}"}
        (home / "tmp").mkdir(parents=True)

    def shell(self, script: str, env: Variables | None = None, check: bool = True) -> subprocess.CompletedProcess[str]:
        return run("sh", "-ec", script, env={**self.env, **(env or {})}, cwd=self.home, check=check)

    def add_remote(self, port: int, key: str) -> None:
        options = f"provider=SeaweedFS endpoint=http://127.0.0.1:{port} access_key_id={key} secret_access_key={key}-secret"
        self.shell(f"rclone config create offsite s3 {options}")

    def stored(self) -> list[str]:
        """Returns the name and the checksum of each file in the remote folder."""
        return sorted(self.shell(f"rclone lsf --format ph {FOLDER}").stdout.split())

    def run_cron_job(self) -> str:
        """Runs the crontab's command, and returns what cron would mail."""
        result = self.shell(block("MAILTO").splitlines()[-1].split(maxsplit=5)[-1])
        expect_equal([*(self.home / "tmp").iterdir()], [], "temporary files after the job")
        return result.stdout + result.stderr


def start_s3(work: Path, port: int) -> Daemon:
    """Starts SeaweedFS on loopback, with a key that can write and one that can only read."""
    actions = {"owner": ["Admin", "Read", "List", "Write"], "writer": ["Read", "List", "Write"], "reader": ["Read", "List"]}
    identities = [
        {"name": key, "credentials": [{"accessKey": key, "secretKey": f"{key}-secret"}], "actions": allowed}
        for key, allowed in actions.items()
    ]
    data = work / "s3"
    data.mkdir()
    (data / "keys.json").write_text(json.dumps({"identities": identities}), encoding="utf-8")

    names = [
        "master.port",
        "master.port.grpc",
        "volume.port",
        "volume.port.grpc",
        "filer.port",
        "filer.port.grpc",
        "s3.port.grpc",
    ]
    flags = [f"-{name}={free}" for name, free in zip(names, local.free_ports(len(names)), strict=True)]
    flags += ["-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false", "-master.volumeSizeLimitMB=64"]
    flags += ["-s3", f"-s3.port={port}", "-s3.port.iceberg=0", f"-s3.config={data}/keys.json"]
    flags += [f"-{part}.localSocket={data}/{part}.sock" for part in ("filer", "s3")]
    return Daemon("weed", "server", f"-dir={data}", *flags, log=work / "s3.log", cwd=data)


def set_up(cluster: Cluster[Member], operator: Host, backup_host: Host) -> None:
    """Takes the steps of the recipe, up to the crontab."""
    addresses = ",".join(member.api for member in cluster.members)
    login = {"QUARTERMASTER_ADDR": addresses, "QUARTERMASTER_TOKEN_FILE": cluster.token_file, "QUARTERMASTER_CA": cluster.ca}
    operator.shell(block("role put backup").replace("$ ", ""), login)
    operator.shell(block("age-keygen"))

    shutil.copytree(cluster.ca.parent, operator.home / "operator")
    for name in ("backup.token", "backup.recipients", "operator/ca.pem"):
        shutil.copy(operator.home / name, backup_host.home)

    script = backup_host.home / "offsite-backup"
    script.write_text(re.sub(r"https://n1\.example\S+", addresses, block("#!/bin/bash")), encoding="utf-8")
    script.chmod(0o755)


def check_failures(operator: Host, backup_host: Host, port: int) -> None:
    """Breaks each of the three programs in turn, while the only stored backup is old enough to be deleted."""
    operator.shell(f"echo old > {OLD_BACKUP} && touch -d 2020-01-01 {OLD_BACKUP} && rclone copy {OLD_BACKUP} {FOLDER}")
    before = operator.stored()

    def expect_noticed(what: str, cause: str) -> None:
        mail = backup_host.run_cron_job()
        expect(FAILURE_MAIL in mail and cause in mail, f"the mail names the cause of {what}: {mail}")
        expect_equal(operator.stored(), before, f"stored backups after {what}", show=True)

    for name, what, cause in [
        ("backup.token", "a failed save", "error: "),
        ("backup.recipients", "a failed encryption", "age: "),
    ]:
        (backup_host.home / name).write_text("wrong\n", encoding="utf-8")
        expect_noticed(what, cause)
        shutil.copy(operator.home / name, backup_host.home)

    backup_host.add_remote(port, "reader")
    expect_noticed("a failed upload", "AccessDenied")
    backup_host.add_remote(port, "writer")


def check_token(cluster: Cluster[Member], token: str) -> None:
    """Tries the token on every other route of the native API that needs a permission, and on creating credentials."""
    node = cluster.members[0]

    def status(method: str, path: str, body: object = None) -> int:
        return request(node.api, method, path, body, {"Authorization": f"Bearer {token}"}, tls=node.tls()).status

    routes = [
        (method.upper(), re.sub(r"{\w+}", "1", path))
        for path, operations in node.request("GET", "openapi.json").json()["paths"].items()
        for method, operation in operations.items()
        if operation.get("x-needs-right") not in (None, "save_backups")
    ]
    expect(len(routes) > 50, f"the API describes its routes: {routes}")
    expect_equal(
        [route for route in routes if status(*route) != 403], [], f"of {len(routes)} routes, the token may use", show=True
    )
    expect_equal(status("POST", "/api/v1/tokens", {"label": "another"}), 403, "the status for creating a token", show=True)
    expect_equal(status("GET", "/metrics"), 403, "the status for reading the metrics", show=True)


def check_restore(cluster: Cluster[Member], operator: Host, pools: object) -> None:
    """Loses all nodes, and restores the latest backup on a new one."""
    cluster.close()
    operator.shell(block("--decrypt"))
    expect(b"backup.json" not in (operator.home / "eu-1.backup.age").read_bytes(), "the stored backup is encrypted", show=True)

    node = cluster.new_member()
    run(cluster.binary, "cluster", "restore", "eu-1.backup", "--operator-dir", "operator", *node.setup_flags(), cwd=operator.home)
    node.start()
    expect_equal(used_bytes(node), pools, "the usage in the restored cluster", show=True)
    node.command("journal", "verify")


def used_bytes(node: Member) -> dict[str, int]:
    return {pool["name"]: pool["used_bytes"] for pool in node.request("GET", "pools").json()["items"]}


def main() -> None:
    argparse.ArgumentParser(description=__doc__).parse_args()
    [port] = local.free_ports(1)
    with temp_dir() as work, start_s3(work, port) as s3, start_cluster(work, 3, tls=True) as cluster:
        (work / "quartermaster").symlink_to(cluster.binary)
        operator = Host(work / "operator-host", work)
        backup_host = Host(work / "backup-host", work)

        def create_bucket() -> object:
            s3.expect_running()
            return operator.shell("rclone mkdir offsite:backups --retries 1 --low-level-retries 1")

        operator.add_remote(port, "owner")
        wait_until("the S3 server has a bucket", create_bucket, ignore=(Problem,))
        backup_host.add_remote(port, "writer")
        cluster.install_licenses(LARGE_LICENSE)
        set_up(cluster, operator, backup_host)
        check_failures(operator, backup_host, port)

        # The second night keeps the first one's backup. Their names differ by the second.
        for night in (1, 2):
            time.sleep(1)
            expect_equal(cluster.members[0].write([{"bytes": 1_000}]), 200, "the status of a report")
            expect_equal(backup_host.run_cron_job(), "", "the mail after a good night")
            stored = operator.stored()
            expect(len(stored) == night and OLD_BACKUP not in str(stored), f"only the old backup is deleted: {stored}", show=True)

        pools = used_bytes(cluster.members[0])
        expect_equal(sum(pools.values()), 2_000, "the usage before the loss")
        check_token(cluster, (backup_host.home / "backup.token").read_text(encoding="utf-8").strip())
        check_restore(cluster, operator, pools)


if __name__ == "__main__":
    run_main(main)
