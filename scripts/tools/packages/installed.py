"""Installs the packages on a bare Debian and runs three nodes there, each on a machine of its own, as the service would.

The machines are network namespaces over one file system that has nothing but Debian's base and what the package asks
for. Needs root, and Debian's mirror.
"""

import argparse
import filecmp
import os
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
DATA = "/var/lib/quartermaster"
CONFIG = "/etc/quartermaster/quartermaster.toml"
NETWORK = "10.0.0"
UP_SECONDS = 60
"""How long a node may take until it is ready."""


class Problem(Exception):
    """What went wrong, for the user."""


def run(*command: object, cwd: Path | None = None) -> str:
    """The output of a command that must succeed."""
    words = [str(word) for word in command]
    done = subprocess.run(words, cwd=cwd, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise Problem(f"{shlex.join(words)} ended with {done.returncode}:\n{done.stdout}{done.stderr}")
    return done.stdout + done.stderr


def expect(holds: bool, what: str) -> None:
    if not holds:
        raise Problem(f"not true: {what}")


def say(text: str) -> None:
    print(f"  {text}", flush=True)


def bare_debian(folder: Path) -> None:
    """Debian's base system, of the release and from the mirror that this machine uses."""
    about = Path("/etc/os-release").read_text(encoding="utf-8")
    release = re.search(r"^VERSION_CODENAME=(\w+)", about, re.MULTILINE)
    mirror = run("apt-get", "indextargets", "--format", "$(REPO_URI)").splitlines()
    expect(bool(release and mirror), "apt names a mirror, and /etc/os-release the release")
    assert release
    run("debootstrap", "--variant=minbase", release[1], folder, min(mirror, key=len))


def install_deb(root: Path, package: Path) -> None:
    shutil.copy(package, root / "tmp")
    command = ["env", "DEBIAN_FRONTEND=noninteractive", "apt-get", "install", "-y", "--no-install-recommends"]
    run("chroot", root, *command, f"/tmp/{package.name}")
    say(f"{package.name} is installed, with what it depends on")


def install_tarball(root: Path, package: Path) -> None:
    """As its README says."""
    run("tar", "-xzf", package, "-C", root / "tmp")
    folder = f"/tmp/{package.name.removesuffix('.tar.gz')}"
    readme = (root / folder.removeprefix("/") / "README").read_text(encoding="utf-8")
    commands = [line.strip() for line in readme.splitlines() if line.startswith("    ")]
    expect(len(commands) > 2, "the README has commands")
    for command in commands:
        # Only a machine that runs systemd has its commands; this one gets the user that they would make.
        if command == "systemd-sysusers":
            command = f"adduser --system --group --quiet --home {DATA} --no-create-home quartermaster"
        if not command.startswith("systemctl "):
            run("chroot", root, "sh", "-c", f"cd {folder} && {command}")
    say(f"{package.name} is unpacked and installed by its README")


class Machines:
    """Three machines with an address each, and the one that the cluster is administered from."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self.nodes: dict[int, subprocess.Popen[bytes]] = {}
        run("mount", "-t", "tmpfs", "tmpfs", "/run")
        run("ip", "link", "set", "lo", "up")
        run("ip", "link", "add", "cluster", "type", "bridge")
        run("ip", "address", "add", f"{NETWORK}.1/24", "dev", "cluster")
        run("ip", "link", "set", "cluster", "up")
        with (root / "etc/hosts").open("a", encoding="utf-8") as hosts:
            for number in (1, 2, 3):
                run("ip", "netns", "add", f"n{number}")
                run("ip", "link", "add", f"to-n{number}", "type", "veth", "peer", "name", "eth0", "netns", f"n{number}")
                run("ip", "link", "set", f"to-n{number}", "master", "cluster", "up")
                for change in (("link", "set", "lo", "up"), ("link", "set", "eth0", "up")):
                    run("ip", "-n", f"n{number}", *change)
                run("ip", "-n", f"n{number}", "address", "add", f"{NETWORK}.{10 + number}/24", "dev", "eth0")
                hosts.write(f"{NETWORK}.{10 + number} n{number}.example\n")
                self.own_folder(f"srv/n{number}")
        self.own_folder("srv/admin")
        (root / DATA[1:]).mkdir(exist_ok=True)

    def own_folder(self, path: str) -> None:
        (self.root / path).mkdir()
        run("chroot", self.root, "chown", "quartermaster:", f"/{path}")
        (self.root / path).chmod(0o700)

    def command(self, number: int | None, command: str) -> list[str]:
        """Runs a shell's command as the service's user, on one of the nodes' machines or where one administers."""
        home = f"cd /srv/admin; export QUARTERMASTER_CA=operator/ca.pem; {command}"
        inside = ["chroot", "--userspec=quartermaster:quartermaster", str(self.root), "/bin/sh", "-c", home]
        if number is None:
            return inside
        # Each machine has its own data directory at the usual place.
        mount = f'mount --bind "$1/srv/n{number}" "$1{DATA}" && shift && exec "$@"'
        return ["ip", "netns", "exec", f"n{number}", "sh", "-c", mount, "sh", str(self.root), *inside]

    def run(self, number: int | None, command: str) -> str:
        return run(*self.command(number, command))

    def start(self, number: int) -> None:
        """Starts a node by the command in the service's unit."""
        units = [self.root / path / "systemd/system/quartermaster.service" for path in ("usr/lib", "usr/local/lib")]
        unit = next(unit for unit in units if unit.exists()).read_text(encoding="utf-8")
        start = re.search(r"^ExecStart=(.+)$", unit, re.MULTILINE)
        expect(start is not None, "the unit has a command")
        assert start
        with (self.root / f"tmp/n{number}.log").open("wb") as log:
            command = self.command(number, f"exec {start[1]}")
            self.nodes[number] = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        last = ""
        for _ in range(UP_SECONDS * 2):
            try:
                self.run(number, "quartermaster health readyz --addr http://127.0.0.1:8091")
                return
            except Problem as problem:
                last = str(problem)
            if self.nodes[number].poll() is not None:
                break
            time.sleep(0.5)
        log_text = (self.root / f"tmp/n{number}.log").read_text(encoding="utf-8")
        raise Problem(f"node {number} is not ready: {last}\n{log_text}")

    def stop(self) -> None:
        for node in self.nodes.values():
            node.terminate()
        codes = [node.wait(30) for node in self.nodes.values()]
        expect(codes == [0, 0, 0], f"all nodes end cleanly: {codes}")


def main_job(root: Path) -> None:
    """What docs/install.md does: three nodes, a license and a report."""
    machines = Machines(root)
    machines.run(None, "head -c 24 /dev/urandom | base64 >admin.password")
    addresses = "--peer n{0}.example:8090 --api https://n{0}.example:8089"
    told = machines.run(
        1,
        f"quartermaster cluster init --data-dir {DATA} --operator-dir operator --name eu-1 --zone Europe/Berlin"
        f" --node-name n1 {addresses.format(1)} --admin-password-file admin.password",
    )
    expect("now: systemctl enable --now quartermaster" in told, f"`cluster init` names the service: {told}")
    machines.start(1)
    client = "QUARTERMASTER_USER=admin QUARTERMASTER_PASSWORD_FILE=admin.password quartermaster"
    first = f"QUARTERMASTER_ADDR=https://n1.example:8089 {client}"
    for number in (2, 3):
        ticket = f"n{number}.ticket"
        machines.run(None, f"{first} cluster ticket --operator-dir operator --out {ticket} --host n{number}.example")
        join = f"quartermaster cluster join --ticket {ticket} --data-dir {DATA} --node-name n{number}"
        machines.run(number, f"{join} {addresses.format(number)}")
        machines.start(number)
        machines.run(None, f"{first} cluster promote {number}")
    say("three nodes on three machines")
    every = ",".join(f"https://n{number}.example:8089" for number in (3, 2, 1))
    for command in (
        "license keygen --out issuer.pem",
        "license sign --key issuer.pem --claims acme.toml --out acme.lic",
        "key trust issuer.pem.pub",
        "license add acme.lic",
        "usage report --slave web-1 --sequence 1 --bytes 120MB --sourcetype syslog",
    ):
        prepare = "echo 'quota = \"100GB\"' >acme.toml; " if "sign" in command else ""
        machines.run(None, f"{prepare}QUARTERMASTER_ADDR={every} {client} {command}")
    status = machines.run(None, f"QUARTERMASTER_ADDR={every} {client} status")
    expect("120MB" in status.replace(" ", ""), f"the report counts:\n{status}")
    for number in (1, 2, 3):
        machines.run(number, f"{client} status --addr https://127.0.0.1:8089")
    say("a license, a report, and healthy: also by each machine's loopback, with TLS")
    machines.stop()


def outlives_the_package(root: Path, package: Path) -> None:
    """An upgrade, a removal and a purge: who loses what."""
    shutil.copytree(root / "srv/n1", root / DATA[1:], dirs_exist_ok=True)
    node = root / DATA[1:] / "node.toml"
    config = root / CONFIG[1:]
    config.write_text('listen = "0.0.0.0:443"\n', encoding="utf-8")
    run("chroot", root, "dpkg", "--install", f"/tmp/{package.name}")
    expect("443" in config.read_text(encoding="utf-8") and node.exists(), "an upgrade keeps settings and data")
    run("chroot", root, "dpkg", "--remove", "quartermaster")
    expect(config.exists() and node.exists(), "a removal keeps settings and data")
    expect(not (root / "usr/bin/quartermaster").exists(), "a removal takes the program")
    told = run("chroot", root, "dpkg", "--purge", "quartermaster")
    expect(not config.parent.exists() and node.exists(), "a purge takes the settings and keeps the data")
    expect(f"rm -r {DATA}" in told, f"a purge says how to destroy the data: {told}")
    say("upgrade, removal and purge keep the data")


def within_own_network(work: Path, job: Callable[[Path], None]) -> None:
    """Runs a job where this machine's network and processes are out of reach; all that it starts ends with it."""
    namespaces = ["unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]
    done = subprocess.run([*namespaces, sys.executable, "-B", __file__, f"--{job.__name__}", work], check=False)
    if done.returncode != 0:
        raise SystemExit(done.returncode)


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="scripts/campaign package", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--packages", type=Path, metavar="DIR", help="packages that are there already")
    parser.add_argument("--main_job", type=Path, help=argparse.SUPPRESS)
    return parser.parse_args()


def make_packages(work: Path) -> Path:
    """Makes them twice, and alike."""
    first, second = work / "packages", work / "again"
    for folder in (first, second):
        if subprocess.run([ROOT / "scripts/package", folder], check=False).returncode != 0:
            raise Problem("the packages could not be made")
    names = sorted(path.name for path in first.iterdir())
    same, *_ = filecmp.cmpfiles(first, second, names, shallow=False)
    expect(len(names) == 2 and same == names, f"the same input gives the same bytes of {names}")
    return first


def campaign(packages: Path | None) -> None:
    expect(os.geteuid() == 0, "this is root, who alone can install packages into a folder")
    with tempfile.TemporaryDirectory(prefix="quartermaster-package-") as folder:
        work = Path(folder)
        if packages is None:
            packages = make_packages(work)
        [deb], [tarball] = packages.glob("*.deb"), packages.glob("*.tar.gz")
        print("a bare Debian", flush=True)
        bare_debian(work / "deb")
        run("cp", "-a", work / "deb", work / "tarball")
        install_deb(work / "deb", deb)
        within_own_network(work / "deb", main_job)
        outlives_the_package(work / "deb", deb)
        install_tarball(work / "tarball", tarball)
        within_own_network(work / "tarball", main_job)
    print("both packages do all that docs/install.md says", flush=True)


def main() -> None:
    options = arguments()
    try:
        if options.main_job:
            main_job(options.main_job)
        else:
            campaign(options.packages)
    except Problem as problem:
        print(f"error: {problem}", file=sys.stderr)
        raise SystemExit(1) from None


if __name__ == "__main__":
    main()
