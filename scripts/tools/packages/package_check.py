"""Makes the packages and the image's files of a binary, and checks what is in them.

package_check.py --binary BINARY
"""

import argparse
import os
import subprocess
import tarfile
import tempfile
from pathlib import Path

from packages import image_check

ROOT = Path(__file__).resolve().parents[3]
BOTH = [
    ("bin/quartermaster", 0o755),
    ("lib/systemd/system/quartermaster.service", 0o644),
    ("share/bash-completion/completions/quartermaster", 0o644),
    ("share/fish/vendor_completions.d/quartermaster.fish", 0o644),
    ("share/man/man1/quartermaster.1.gz", 0o644),
    ("share/man/man1/quartermaster-cluster-init.1.gz", 0o644),
    ("share/doc/quartermaster/docs/install.md", 0o644),
    ("share/doc/quartermaster/third-party-licenses.gz", 0o644),
]
"""What both packages have, and its mode: below /usr, and in the tarball."""
DEB = [
    *((f"usr/{path}", mode) for path, mode in BOTH),
    ("usr/share/zsh/vendor-completions/_quartermaster", 0o644),
    ("usr/share/doc/quartermaster/copyright", 0o644),
    ("usr/share/doc/quartermaster/changelog.gz", 0o644),
    ("etc/quartermaster/quartermaster.toml", 0o644),
]
TARBALL = [
    *BOTH,
    ("share/zsh/site-functions/_quartermaster", 0o644),
    ("lib/sysusers.d/quartermaster.conf", 0o644),
    ("etc/quartermaster/quartermaster.toml", 0o644),
    ("LICENSE", 0o644),
    ("README", 0o644),
]


def output(*command: object, **environment: str) -> str:
    """What a command prints; it must neither fail nor warn."""
    words = [str(word) for word in command]
    done = subprocess.run(words, env={**os.environ, **environment}, capture_output=True, text=True, check=False)
    if done.returncode != 0 or done.stderr:
        raise SystemExit(f"error: {' '.join(words)} ended with {done.returncode}:\n{done.stdout[-2000:]}{done.stderr}")
    return done.stdout


def expect(holds: bool, what: str) -> None:
    if not holds:
        raise SystemExit(f"error: the package is wrong: {what}")


def has_files(folder: Path, expected: list[tuple[str, int]]) -> None:
    for path, mode in expected:
        expect((folder / path).is_file(), f"{path} is missing")
        found = (folder / path).stat()
        expect(found.st_mode & 0o7777 == mode and found.st_size > 0, f"{path} has mode {found.st_mode:o}")


def check_deb(package: Path, folder: Path, version: str) -> None:
    output("dpkg-deb", "--raw-extract", package, folder)
    has_files(folder, [*DEB, *((f"DEBIAN/{script}", 0o755) for script in ("postinst", "prerm", "postrm"))])
    fields = dict(line.split(": ", 1) for line in output("dpkg-deb", "--field", package).splitlines() if line[0] != " ")
    expect((fields["Package"], fields["Version"]) == ("quartermaster", version), f"it is {fields}")
    expect("libc6 (>= " in fields["Depends"] and "libstdc++6" in fields["Depends"], f"it needs {fields['Depends']}")
    settings = (folder / "DEBIAN/conffiles").read_text(encoding="utf-8")
    expect(settings == "/etc/quartermaster/quartermaster.toml\n", f"its settings are {settings}")
    output("sh", "-c", f"cd {folder} && md5sum --quiet --check DEBIAN/md5sums")
    for script in ("postinst", "prerm", "postrm"):
        output("sh", "-n", folder / "DEBIAN" / script)


def check_content(usr: Path, work: Path) -> None:
    """Shells, man and systemd understand what is for them."""
    output("bash", "-n", usr / "share/bash-completion/completions/quartermaster")
    pages = sorted((usr / "share/man/man1").iterdir())
    output("sh", "-c", 'zcat "$@" | groff -man -ww -z -Kutf8 -Tutf8', "sh", *pages)
    unit = (usr / "lib/systemd/system/quartermaster.service").read_text(encoding="utf-8")
    copy = work / "quartermaster.service"
    copy.write_text(unit.replace("/usr/bin/quartermaster", str(usr / "bin/quartermaster")), encoding="utf-8")
    output("systemd-analyze", "verify", "--man=no", copy)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--binary", type=Path, required=True, help="what to package")
    binary = parser.parse_args().binary.resolve()
    version = output(binary, "version").split()[1]
    with tempfile.TemporaryDirectory() as folder:
        work = Path(folder)
        # quick rather than small
        output(ROOT / "scripts/package", work, QUARTERMASTER_BIN=str(binary), DPKG_DEB_COMPRESSOR_TYPE="none")
        [deb], [tarball] = work.glob("quartermaster_*.deb"), work.glob("quartermaster-*.tar.gz")
        check_deb(deb, work / "deb", version)
        with tarfile.open(tarball) as archive:
            archive.extractall(work / "tarball", filter="tar")
        [top] = (work / "tarball").iterdir()
        has_files(top, TARBALL)
        check_content(work / "deb/usr", work)
        image_check.check(tarball, work / "image")


if __name__ == "__main__":
    main()
