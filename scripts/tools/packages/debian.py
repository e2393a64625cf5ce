"""Debian's base system or single packages, unpacked into a directory."""

import re
from pathlib import Path

from testkit.checks import Problem
from testkit.process import system


def unpack_packages(folder: Path, *packages: str) -> None:
    """Downloads and unpacks packages. Installing them would also start their services."""
    folder.mkdir()
    system("apt-get", "download", *packages, cwd=folder)
    for package in list(folder.glob("*.deb")):
        system("dpkg-deb", "--extract", package, folder)


def bare_debian(folder: Path, *packages: str) -> None:
    """Debian's base system and these packages, of the release and from the mirror that this machine uses."""
    release = re.search(r"^VERSION_CODENAME=(\w+)", Path("/etc/os-release").read_text(encoding="utf-8"), re.MULTILINE)
    mirrors = system("apt-get", "indextargets", "--format", "$(REPO_URI)").splitlines()
    if not release or not mirrors:
        raise Problem("apt names no mirror, or /etc/os-release no release")
    system("debootstrap", "--variant=minbase", f"--include={','.join(packages)}", release[1], folder, min(mirrors, key=len))
