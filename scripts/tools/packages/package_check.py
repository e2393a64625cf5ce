"""Makes the packages and the image's files of a binary, and checks what is in them.

package_check.py --binary BINARY
"""

import argparse
import hashlib
import json
import re
from pathlib import Path

from testkit import ROOT
from testkit.checks import expect
from testkit.process import host_environment, run
from testkit.tool import run_main, temp_dir

from packages import image_check, manual

ALL = [
    ("bin/quartermaster", 0o755),
    ("lib/systemd/system/quartermaster.service", 0o644),
    ("lib/systemd/system/quartermaster-agent.service", 0o644),
    ("share/doc/quartermaster/grafana/dashboards/licenses.json", 0o644),
    ("share/bash-completion/completions/quartermaster", 0o644),
    ("share/fish/vendor_completions.d/quartermaster.fish", 0o644),
    ("share/man/man1/quartermaster.1.gz", 0o644),
    ("share/man/man1/quartermaster-cluster-init.1.gz", 0o644),
    ("share/doc/quartermaster/docs/operate/install.md", 0o644),
    ("share/doc/quartermaster/third-party-licenses.gz", 0o644),
]
"""What all packages have, and its mode: below /usr, and in the tarball."""
DEB = [
    *((f"usr/{path}", mode) for path, mode in ALL),
    ("usr/share/zsh/vendor-completions/_quartermaster", 0o644),
    ("usr/share/doc/quartermaster/copyright", 0o644),
    ("usr/share/doc/quartermaster/changelog.gz", 0o644),
    ("etc/quartermaster/quartermaster.toml", 0o644),
]
TARBALL = [
    *ALL,
    ("share/zsh/site-functions/_quartermaster", 0o644),
    ("lib/sysusers.d/quartermaster.conf", 0o644),
    ("etc/quartermaster/quartermaster.toml", 0o644),
    ("LICENSE", 0o644),
    ("README", 0o644),
    ("install", 0o755),
]


def output(*command: object, env: dict[str, str] | None = None) -> str:
    """Returns the output of a command that must neither fail nor warn."""
    result = run(*command, env=env, timeout=None)
    expect(not result.stderr, f"{command[0]} prints no warning: {result.stderr}")
    return result.stdout


def has_files(folder: Path, expected: list[tuple[str, int]]) -> None:
    for path, mode in expected:
        expect((folder / path).is_file(), f"{path} exists")
        found = (folder / path).stat()
        expect(
            found.st_mode & 0o7777 == mode and found.st_size > 0, f"{path} is not empty and has mode {mode:o}: {found.st_mode:o}"
        )


def check_deb(package: Path, folder: Path, version: str) -> None:
    output("dpkg-deb", "--raw-extract", package, folder)
    has_files(folder, [*DEB, *((f"DEBIAN/{script}", 0o755) for script in ("postinst", "prerm", "postrm"))])
    fields = dict(line.split(": ", 1) for line in output("dpkg-deb", "--field", package).splitlines() if line[0] != " ")
    expect(
        (fields["Package"], fields["Version"]) == ("quartermaster", version), f"the deb has the right name and version: {fields}"
    )
    expect(
        "libc6 (>= " in fields["Depends"] and "libstdc++6" in fields["Depends"],
        f"the deb depends on libc and libstdc++: {fields['Depends']}",
    )
    settings = (folder / "DEBIAN/conffiles").read_text(encoding="utf-8")
    expect(settings == "/etc/quartermaster/quartermaster.toml\n", f"the deb marks its configuration file: {settings}")
    output("sh", "-c", f"cd {folder} && md5sum --quiet --check DEBIAN/md5sums")
    for script in ("postinst", "prerm", "postrm"):
        output("sh", "-n", folder / "DEBIAN" / script)


def check_content(usr: Path, work: Path) -> None:
    """Shells, man and systemd understand what is for them."""
    output("bash", "-n", usr / "share/bash-completion/completions/quartermaster")
    pages = sorted((usr / "share/man/man1").iterdir())
    output("sh", "-c", 'zcat "$@" | groff -man -ww -z -Kutf8 -Tutf8', "sh", *pages)
    for unit in (usr / "lib/systemd/system").iterdir():
        text = unit.read_text(encoding="utf-8").replace("/usr/bin/quartermaster", str(usr / "bin/quartermaster"))
        (work / unit.name).write_text(text, encoding="utf-8")
        output("systemd-analyze", "verify", "--man=no", work / unit.name)
    manual.check_links(usr / "share/doc/quartermaster")


def check_rpm(package: Path, work: Path) -> None:
    query = ["rpm", "--dbpath", work / "rpmdb", "--query", "--package", package]
    files = output(*query, "--list").split()
    expect(all(f"/usr/{path}" in files for path, _ in ALL), f"the rpm has all files: {files}")
    expect(output(*query, "--configfiles") == "/etc/quartermaster/quartermaster.toml\n", "the rpm marks its configuration file")

    needed = re.findall(r"\((GLIBC|GLIBCXX|CXXABI)_([\d.]+)\)", output(*query, "--requires"))
    expect(needed, "the rpm names the library versions that it needs")


def check_accounts(lib: Path) -> None:
    """Checks that the services only need users and groups that the rpm and the tarball create."""
    created = re.findall(r"^[ug] (\S+)", (lib / "sysusers.d/quartermaster.conf").read_text(encoding="utf-8"), re.MULTILINE)
    for unit in (lib / "systemd/system").iterdir():
        lists = re.findall(r"^(?:User|Group|SupplementaryGroups)=(.*)", unit.read_text(encoding="utf-8"), re.MULTILINE)
        for name in " ".join(lists).split():
            expect(name in created, f"{name} is created, because {unit.name} needs it")


def check_checksums(folder: Path) -> None:
    checked = output("env", "-C", folder, "sha256sum", "--check", "--strict", "SHA256SUMS").splitlines()
    files = [f"{path.name}: OK" for path in folder.glob("quartermaster*")]
    expect(sorted(checked) == sorted(files) and len(files) == 5, f"SHA256SUMS covers all five files: {checked}")


def check_sbom(file: Path, binary: Path, version: str) -> None:
    sbom = json.loads(file.read_text(encoding="utf-8"))
    product, names = sbom["metadata"]["component"], {one["name"] for one in sbom["components"]}
    is_of_binary = product["hashes"][0]["content"] == hashlib.sha256(binary.read_bytes()).hexdigest()
    expect(product["version"] == version and is_of_binary, f"the SBOM describes the binary: {product}")
    expect(
        {"openraft", "librocksdb-sys", "rustls"} <= names and "proptest" not in names,
        f"the SBOM lists only linked crates: {sorted(names)}",
    )
    known = {one["bom-ref"] for one in [product, *sbom["components"]]}
    expect(all({one["ref"], *one["dependsOn"]} <= known for one in sbom["dependencies"]), "the SBOM lists every dependency")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--binary", type=Path, required=True, help="what to package")
    binary = parser.parse_args().binary.resolve()
    version = output(binary, "version").split()[1]
    with temp_dir() as work:
        variables = host_environment() | {"QUARTERMASTER_BIN": str(binary), "QM_FORMATS": "deb rpm tarball"}
        # Compression would take most of the time.
        variables |= {"DPKG_DEB_COMPRESSOR_TYPE": "none", "QM_RPM_LEVEL": "1"}
        output(ROOT / "scripts/package", work, env=variables)

        [deb], [tarball] = work.glob("quartermaster_*.deb"), work.glob("quartermaster-*.tar.gz")
        check_checksums(work)
        check_deb(deb, work / "deb", version)
        check_sbom(next(work.glob("*.cdx.json")), work / "deb/usr/bin/quartermaster", version)
        check_rpm(next(work.glob("*.rpm")), work)
        (work / "tarball").mkdir()
        output("tar", "-xzpf", tarball, "-C", work / "tarball")
        [top] = (work / "tarball").iterdir()
        has_files(top, TARBALL)
        check_accounts(top / "lib")
        check_content(work / "deb/usr", work)
        image_check.check(tarball, work / "image")


if __name__ == "__main__":
    run_main(main)
