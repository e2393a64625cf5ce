"""Does what docs/operate/install.md says on four machines with real systemd: a new cluster, and an upgraded one.

Each has nothing but Debian's base and what the package asks for. Needs root, and Debian's mirror.
"""

import argparse
import contextlib
import filecmp
from collections.abc import Iterator
from pathlib import Path

from testkit import ROOT
from testkit.checks import Problem, expect, say
from testkit.clock import NOON_ZONE
from testkit.node import version
from testkit.process import system
from testkit.tool import run_main, temp_dir

from packages.debian import bare_debian
from packages.machine import NAMES, Machine, connect
from packages.namespaces import rerun_isolated
from packages.releases import commit_of

DATA = "/var/lib/quartermaster"
CONFIG = "/etc/quartermaster/quartermaster.toml"
EVERY = ",".join(f"https://{name}.example:8089" for name in NAMES[:3])
LOGIN = f"quartermaster login --addr {EVERY} --ca operator/ca.pem --user admin --password-file operator/admin.password"


@contextlib.contextmanager
def machines(work: Path, job: str) -> Iterator[list[Machine]]:
    booted: list[Machine] = []
    try:
        booted.extend(Machine(name, work / "bare", work / f"{job}-{name}") for name in NAMES)
        yield booted
    except Problem:
        for machine in booted:
            say(machine.shell("journalctl --quiet --lines 8 --unit 'quartermaster*'"))
        raise
    finally:
        for machine in booted:
            machine.halt()


def install(machine: Machine, package: Path) -> None:
    name = machine.upload(package)
    if package.suffix == ".deb":
        # If the default configuration file has changed, dpkg asks whether to keep an edited one.
        flags = "--no-install-recommends -o Dpkg::Options::=--force-confold"
        machine.shell(f"DEBIAN_FRONTEND=noninteractive apt-get install -y {flags} ./{name}")
    else:
        machine.shell(f"tar -xzf {name}", f"{name.removesuffix('.tar.gz')}/install")


def form(nodes: list[Machine], admin: Machine) -> None:
    admin.shell(f"quartermaster cluster prepare --name eu-1 --zone {NOON_ZONE} n1.example n2.example n3.example")
    for node in nodes:
        file = node.upload(admin.root / f"root/nodes/{node.name}.node")
        node.shell(f"install -m 640 -g quartermaster {file} /etc/quartermaster/prepared.node")
        node.shell("systemctl enable --now quartermaster")
    admin.retry(LOGIN)
    admin.retry("quartermaster status")


def wait_for_usage(admin: Machine, megabytes: int) -> None:
    """Waits until `status` succeeds and has exactly this usage. It reads the JSON, because the text is rounded."""
    admin.retry(f"quartermaster status -o json >status && grep -w '\"used_bytes\": {megabytes << 20}' status")


def main_job(admin: Machine) -> None:
    admin.shell(
        "echo 'quota = \"100GB\"' >acme.toml",
        "quartermaster license keygen --out issuer.pem",
        "quartermaster license sign --key issuer.pem --claims acme.toml --out acme.lic",
        "quartermaster key trust issuer.pem.pub",
        "quartermaster license add acme.lic",
        "quartermaster usage report --slave web-1 --sequence 1 --bytes 120MB --sourcetype syslog",
    )
    wait_for_usage(admin, megabytes=120)


def unit_behaves(node: Machine, admin: Machine) -> None:
    node.shell(f"cp {CONFIG} good.toml; echo 'lisen = 1' >>{CONFIG}", "if systemctl restart quartermaster; then false; fi")
    node.retry("journalctl --priority warning --unit quartermaster | grep lisen")
    admin.shell("echo 'quota = \"5GB\"' | quartermaster license sign --key issuer.pem --claims - --out more.lic")
    node.upload(admin.root / "root/more.lic")
    node.shell(
        "install -D -m 644 more.lic /srv/licenses/more.lic",
        f"sed s/0:8089/0:443/ good.toml >{CONFIG}; echo 'license_folder = \"/srv/licenses\"' >>{CONFIG}",
        "systemctl restart quartermaster",
        "systemctl reload quartermaster",
    )
    curl = 'curl -sS --fail-with-body --cacert operator/ca.pem -u "admin:$(cat operator/admin.password)"'
    admin.retry(f"{curl} https://{node.name}.example/services/licenser/licenses -d name=more.lic")
    node.shell(f"cp good.toml {CONFIG}", "systemctl restart quartermaster")
    say("a wrong setting fails `systemctl restart` and is in the journal; port 443, reload and license_folder work")


def agent_reports(admin: Machine) -> None:
    admin.shell(
        "install -m 644 operator/ca.pem /etc/quartermaster/ca.pem",
        "quartermaster token create --ttl 1d --out agent.token",
        "install -m 640 -g quartermaster-agent agent.token /etc/quartermaster/agent.token",
        "cp /usr/share/doc/quartermaster/packaging/agent.toml /etc/quartermaster/",
        "install -d -m 750 -g adm /var/log/nginx",
        "systemctl enable --now quartermaster-agent",
        "sleep 3; yes line | head -c 5242880 >/var/log/nginx/access.log; sleep 3",
    )
    wait_for_usage(admin, megabytes=125)
    say("the agent's service reports what a log has grown")


def outlives_the_package(node: Machine) -> None:
    node.shell("dpkg --remove quartermaster", f"test -e {CONFIG} -a -e {DATA}/node.toml -a ! -e /usr/bin/quartermaster")
    node.shell("if systemctl is-active quartermaster; then false; fi")
    told = node.shell("dpkg --purge quartermaster", f"test ! -e {CONFIG} -a -e {DATA}/node.toml")
    expect(f"rm -r {DATA}" in told, f"a purge says how to destroy the data: {told}")
    say("removal and purge keep the data")


def new_cluster(work: Path, deb: Path, tarball: Path) -> None:
    with machines(work, "new") as (*nodes, admin):
        for machine, package in zip([*nodes, admin], (deb, deb, tarball, deb), strict=True):
            install(machine, package)
        form(nodes, admin)
        main_job(admin)
        say("three nodes from prepared files, one of them from the tarball; a license and a report")
        unit_behaves(nodes[0], admin)
        started = "systemctl show --property InvocationID quartermaster"
        before = nodes[2].shell(f"echo '# mine' >>{CONFIG}", started)
        install(nodes[2], tarball)
        expect(nodes[2].shell(f"grep -q mine {CONFIG}", started) != before, "the tarball's installer restarts the node")
        say("the tarball's installer can be repeated, and keeps the settings")
        agent_reports(admin)
        outlives_the_package(nodes[1])


def upgraded_cluster(work: Path, old: Path, deb: Path) -> None:
    with machines(work, "old") as (*nodes, admin):
        for machine in (*nodes, admin):
            install(machine, old)
        form(nodes, admin)
        main_job(admin)

        for sequence, node in enumerate(nodes, 2):
            node.shell(f"echo '# mine' >>{CONFIG}")
            install(node, deb)
            node.shell(f"grep mine {CONFIG}")
            node.retry("quartermaster health readyz --addr http://127.0.0.1:8091")
            admin.shell(f"quartermaster usage report --slave web-1 --sequence {sequence} --bytes 10MB")
        install(admin, deb)
        admin.shell(LOGIN, "quartermaster journal verify")
        wait_for_usage(admin, megabytes=150)
        say("the latest release is upgraded machine by machine: settings and usage stay, and the journals agree")


def make_packages(work: Path) -> None:
    """Builds the packages twice, and checks that they are reproducible."""
    for folder in ("packages", "again"):
        system("scripts/package", work / folder, show=True)
    names = sorted(path.name for path in (work / "packages").iterdir())
    same, *_ = filecmp.cmpfiles(work / "packages", work / "again", names, shallow=False)
    # There are three packages, the wheel, the SBOM and the checksums.
    expect(len(names) == 6 and same == names, f"the same input gives the same bytes of {names}")


def make_released(work: Path, binary: Path) -> None:
    system("git", "clone", "--quiet", "--no-checkout", ROOT, work / "source")
    release = version(binary.resolve()).rpartition(".")[0]
    system("git", "-C", work / "source", "checkout", "--quiet", commit_of(release))
    system("env", f"QUARTERMASTER_BIN={binary.resolve()}", "scripts/package", work / "old", cwd=work / "source", show=True)


def campaign(packages: Path | None, old: Path) -> int:
    with temp_dir() as work:
        if packages:
            (work / "packages").symlink_to(packages.resolve())
        else:
            make_packages(work)
        make_released(work, old)
        bare_debian(work / "bare", "systemd", "systemd-sysv", "adduser", "curl")
        return rerun_isolated("--inside", work)


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/soak package", description=__doc__)
    parser.add_argument("--packages", type=Path, metavar="DIR", help="packages that are there already")
    parser.add_argument("--old", type=Path, metavar="BINARY", help="the latest release; scripts/soak provides one by default")
    parser.add_argument("--inside", type=Path, help=argparse.SUPPRESS)
    options = parser.parse_args()
    if not (work := options.inside):
        raise SystemExit(campaign(options.packages, options.old))
    [deb], [tarball], [old] = (list(work.glob(files)) for files in ("packages/*.deb", "packages/*.tar.gz", "old/*.deb"))
    connect()
    new_cluster(work, deb, tarball)
    upgraded_cluster(work, old, deb)
    say("the packages do all that docs/operate/install.md says")


if __name__ == "__main__":
    run_main(main)
