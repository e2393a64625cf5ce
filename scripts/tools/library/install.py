"""Installs the library with pip."""

import platform
import shutil
from pathlib import Path

from packages import client
from packages.library import MODULE, write_wheel
from testkit import ROOT
from testkit.checks import expect, expect_equal
from testkit.node import current_binary
from testkit.process import run, system

MAX_EXAMPLE_LINES = 18


def check_examples() -> None:
    copy = (ROOT / "examples/verify_proof.py").read_bytes()
    expect(copy == (MODULE / "verify_proof.py").read_bytes(), "examples/verify_proof.py is a copy of the library's verifier")
    expect((MODULE.parent / "LICENSE").read_bytes() == (ROOT / "LICENSE").read_bytes(), "python/LICENSE is a copy of LICENSE")

    example = (ROOT / "examples/solver.py").read_text(encoding="utf-8")
    expect(len(example.splitlines()) <= MAX_EXAMPLE_LINES, f"the example has at most {MAX_EXAMPLE_LINES} lines")
    expect(example in (ROOT / "docs/guides/vendors.md").read_text(encoding="utf-8"), "the guide shows examples/solver.py")


def pip_install(python: Path, target: Path, *packages: object) -> None:
    system(
        python, "-m", "pip", "install", "--quiet", "--disable-pip-version-check", "--no-compile", "--target", target, *packages
    )


def install_wheel(python: Path, folder: Path) -> None:
    """Installs the wheel into `proofs` with that extra, and into `plain` without it, beside the client's wheel."""
    wheel = write_wheel(folder)
    pip_install(python, folder / "proofs", f"{wheel}[proofs]")

    # A script stands in for the static binary, which would take minutes to build.
    stem = f"quartermaster_client-{client.VERSION}"
    tags = client.platform_tags(platform.machine())
    neighbor = folder / f"{stem}-py3-none-{'.'.join(tags)}.whl"
    neighbor.write_bytes(client.wheel(stem, tags, f'#!/bin/sh\nexec "{current_binary()}" "$@"\n'.encode(), {}))
    pip_install(python, folder / "plain", "--no-index", wheel, neighbor)
    run(folder / "plain/bin/quartermaster", "--version")

    names = "import quartermaster_seat as q; print(*(name for name in dir(q) + dir(q.Seat) if name[0] != '_'))"
    public = run(python, "-S", "-c", names, env={"PYTHONPATH": folder / "plain"}).stdout.strip()
    expect_equal(public, "Seat SeatError SeatLost borrow check expires features owner", "the public names")


def contents(target: Path) -> object:
    files = {file.name: file.read_bytes() for file in (target / MODULE.name).iterdir() if file.is_file()}
    [metadata] = target.glob(f"{MODULE.name}-*/METADATA")
    lines = metadata.read_text(encoding="utf-8").splitlines()
    licenses = [file.read_bytes() for file in metadata.parent.rglob("LICENSE")]
    return files, licenses, {line for line in lines if line.startswith(("Name", "Version", "Requires", "Provides"))}


def check_sources(python: Path, folder: Path) -> None:
    """Checks that a checkout and a git URL install the same as the wheel."""
    checkout = folder / "checkout"
    shutil.copytree(MODULE.parent, checkout / "python")
    author = ["-c", "user.name=test", "-c", "user.email=test@example.invalid"]
    for command in (["init"], ["add", "."], [*author, "commit", "--message", "Add the library"]):
        run("git", *command, cwd=checkout)

    url = f"quartermaster-seat @ git+{checkout.as_uri().replace('file://', 'file://localhost')}#subdirectory=python"
    for name, source in (("directory", checkout / "python"), ("git", url)):
        pip_install(python, folder / name, source)
        expect(contents(folder / name) == contents(folder / "plain"), f"{source} installs the same as the wheel")
