"""Machines that boot systemd from a folder, on a network of their own."""

import shutil
import subprocess
from pathlib import Path

from nodes import Problem

from packages.stack import run, wait_for

NAMES = ("n1", "n2", "n3", "admin")


def address(name: str) -> str:
    return f"10.0.0.{11 + NAMES.index(name)}"


def connect() -> None:
    """A network namespace for each name, on one bridge. Call it where this machine's own network is out of reach."""
    run("mount", "-t", "tmpfs", "tmpfs", "/run")
    run("ip", "link", "add", "cluster", "up", "type", "bridge")
    for name in NAMES:
        run("ip", "netns", "add", name)
        run("ip", "link", "add", f"to-{name}", "type", "veth", "peer", "name", "eth0", "netns", name)
        run("ip", "link", "set", f"to-{name}", "master", "cluster", "up")
        for change in ("link set lo up", "link set eth0 up", f"address add {address(name)}/24 dev eth0"):
            run("ip", "-n", name, *change.split())


class Machine:
    """A copy of a bare system, booted by systemd-nspawn."""

    def __init__(self, name: str, bare: Path, root: Path) -> None:
        self.name, self.root, self.init = name, root, ""
        run("cp", "-a", bare, root)
        hosts = "".join(f"{address(other)} {other}.example\n" for other in NAMES)
        (root / "etc/hosts").write_text(f"127.0.0.1 localhost\n{hosts}", encoding="utf-8")
        flags = f"--boot --register=no --keep-unit --console=pipe --resolv-conf=off --link-journal=no --machine={name}"
        command = ["systemd-nspawn", *flags.split(), f"--network-namespace-path=/run/netns/{name}", f"--directory={root}"]
        with root.with_suffix(".log").open("wb") as log:
            self.nspawn = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        wait_for(f"{name} to boot", self.booting)

    def booting(self) -> list[str]:
        if self.nspawn.poll() is not None:
            raise Problem(f"{self.name} does not boot:\n{self.root.with_suffix('.log').read_text(encoding='utf-8')}")
        children = subprocess.run(["pgrep", "-xP", str(self.nspawn.pid), "systemd"], capture_output=True, text=True, check=False)
        self.init = children.stdout.strip()
        state = self.types("systemctl is-system-running --wait || true") if self.init else "no init"
        return [] if state.strip() in ("running", "degraded") else [state]

    def types(self, *commands: str) -> str:
        """What root's commands print; they must succeed."""
        shell = ["env", "-i", "HOME=/root", "PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "sh", "-ec"]
        script = "{ cd; " + "\n".join(commands) + "\n} >/root/.said 2>&1; cat /root/.said"
        try:
            return run("nsenter", "--all", "--target", self.init, *shell, script).decode()
        except Problem:
            said = (self.root / "root/.said").read_text(encoding="utf-8")
            raise Problem(f"on {self.name}: {'; '.join(commands)}\n{said}") from None

    def gets(self, file: Path) -> str:
        """Copies a file into root's home; its name there."""
        return Path(shutil.copy(file, self.root / "root")).name

    def halt(self) -> None:
        self.nspawn.terminate()
        self.nspawn.wait(120)
