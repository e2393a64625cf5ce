"""Machines that boot systemd from a folder, on a network of their own."""

import shutil
from pathlib import Path

from testkit.checks import Pending, Problem, wait_until
from testkit.legacy import local
from testkit.process import Daemon, run, system

from packages.stack import STEP_SECONDS

NAMES = ("n1", "n2", "n3", "admin")


def address(name: str) -> str:
    return f"10.0.0.{11 + NAMES.index(name)}"


def connect() -> None:
    """A network namespace for each name, on one bridge. Call it where this machine's own network is out of reach."""
    system("mount", "-t", "tmpfs", "tmpfs", "/run")
    system("ip", "link", "add", "cluster", "up", "type", "bridge")
    for name in NAMES:
        system("ip", "netns", "add", name)
        system("ip", "link", "add", f"to-{name}", "type", "veth", "peer", "name", "eth0", "netns", name)
        system("ip", "link", "set", f"to-{name}", "master", "cluster", "up")
        for change in ("link set lo up", "link set eth0 up", f"address add {address(name)}/24 dev eth0"):
            system("ip", "-n", name, *change.split())


class Machine:
    """A copy of a bare system, booted by systemd-nspawn."""

    def __init__(self, name: str, bare: Path, root: Path) -> None:
        self.name, self.root, self.init = name, root, ""
        system("cp", "-a", bare, root)
        hosts = "".join(f"{address(other)} {other}.example\n" for other in NAMES)
        (root / "etc/hosts").write_text(f"127.0.0.1 localhost\n{hosts}", encoding="utf-8")

        # With a drop-in, the unit and the configuration file stay as the package has installed them.
        drop_in = root / "etc/systemd/system/quartermaster.service.d/threads.conf"
        drop_in.parent.mkdir(parents=True)
        threads = local.request_threads(name)
        drop_in.write_text(f"[Service]\nEnvironment=QUARTERMASTER_REQUEST_THREADS={threads}\n", encoding="utf-8")

        flags = f"--boot --register=no --keep-unit --console=pipe --resolv-conf=off --link-journal=no --machine={name}"
        command = ["systemd-nspawn", *flags.split(), f"--network-namespace-path=/run/netns/{name}", f"--directory={root}"]
        self.nspawn = Daemon(*command, log=root.with_suffix(".log"))
        wait_until(f"{name} has booted", self.has_booted, STEP_SECONDS, interval=1)

    def has_booted(self) -> bool | Pending:
        self.nspawn.expect_running()
        children = run("pgrep", "-xP", self.nspawn.process.pid, "systemd", check=False)
        self.init = children.stdout.strip()
        state = self.shell("systemctl is-system-running --wait || true") if self.init else "no init"
        return state.strip() in ("running", "degraded") or Pending(state)

    def shell(self, *commands: str) -> str:
        """Runs commands as root, and returns their output. All of them must succeed."""
        shell = ["env", "-i", "HOME=/root", "PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "sh", "-ec"]
        script = "{ cd; " + "\n".join(commands) + "\n} >/root/.output 2>&1; cat /root/.output"
        try:
            return system("nsenter", "--all", "--target", self.init, *shell, script)
        except Problem:
            output = (self.root / "root/.output").read_text(encoding="utf-8")
            raise Problem(f"on {self.name}: {'; '.join(commands)}\n{output}") from None

    def retry(self, command: str) -> None:
        """Repeats a command until it succeeds."""
        script = f"{command} || exit; echo ok"
        wait_until("a command succeeds", lambda: self.shell(script), STEP_SECONDS, interval=2, ignore=(Problem,))

    def upload(self, file: Path) -> str:
        """Copies a file into root's home directory, and returns its name."""
        return Path(shutil.copy(file, self.root / "root")).name

    def halt(self) -> None:
        self.nspawn.process.terminate()
        self.nspawn.process.wait(120)
