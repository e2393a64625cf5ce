"""A bare Debian in a folder."""

import re
from pathlib import Path

from nodes import Problem

from packages.stack import run


def bare_debian(folder: Path, *packages: str) -> None:
    """Debian's base system and these packages, of the release and from the mirror that this machine uses."""
    release = re.search(r"^VERSION_CODENAME=(\w+)", Path("/etc/os-release").read_text(encoding="utf-8"), re.MULTILINE)
    mirrors = run("apt-get", "indextargets", "--format", "$(REPO_URI)").decode().splitlines()
    if not release or not mirrors:
        raise Problem("apt names no mirror, or /etc/os-release no release")
    run("debootstrap", "--variant=minbase", f"--include={','.join(packages)}", release[1], folder, min(mirrors, key=len))
