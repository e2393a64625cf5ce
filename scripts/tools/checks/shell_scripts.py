"""Runs ShellCheck on every shell script, except those that predate this check."""

import argparse
import os
import re
from collections.abc import Iterator
from pathlib import Path

from testkit import ROOT
from testkit.checks import expect, expect_equal, say
from testkit.process import run
from testkit.tool import run_main, temp_dir

UNCHECKED = {
    ".ci": "run",
    "examples/jobs/slurm": "job.sh",
    "examples/jobs/snakemake": "simulate.sh",
    "packaging": "demo-load install",
    "packaging/debian": "postinst postrm prerm",
    "scripts": "bench build cargo cluster demo fix fuzz memory package setup soak stack test tool toolchains",
}
"""The scripts of version 0.11, by directory. Never add one."""
FIRST_LINE = re.compile(rb"#!.*[/ ](ba|da)?sh\b|# shellcheck shell=")
MAX_FIRST_LINE_BYTES = 200


def is_shell_script(file: Path) -> bool:
    if file.is_symlink() or not file.is_file():
        return False
    with file.open("rb") as content:
        return file.suffix in (".sh", ".bash") or bool(FIRST_LINE.match(content.readline(MAX_FIRST_LINE_BYTES)))


def is_generated(folder: Path) -> bool:
    # Cargo marks its target directories as caches, whatever their names.
    return folder.name in (".git", "target") or (folder / "CACHEDIR.TAG").exists()


def shell_scripts(root: Path) -> Iterator[str]:
    """Yields the scripts below `root`. This does not ask Git, so it also works in an archive, and before `git add`."""
    for parent, folders, names in os.walk(root):
        folders[:] = [name for name in folders if not is_generated(Path(parent, name))]
        yield from (str(Path(parent, name).relative_to(root)) for name in names if is_shell_script(Path(parent, name)))


def findings(root: Path, scripts: set[str]) -> str:
    """Returns what ShellCheck says about these scripts, which is nothing if they pass."""
    if not scripts:
        return ""
    result = run("shellcheck", "--format=gcc", "--external-sources", "--", *sorted(scripts), cwd=root, check=False)
    return result.stdout + result.stderr if result.returncode else ""


def check_detection(folder: Path) -> None:
    """Checks that a fault is found in each form of a script, and that other files are left alone."""
    faulty = {"command": "#!/usr/bin/env bash", "posix": "#!/bin/sh", "library": "# shellcheck shell=bash", "job.sh": "# A job."}
    for name, first_line in {**faulty, "other": "#!/usr/bin/env python3"}.items():
        (folder / name).write_text(f"{first_line}\nrm $1\n", encoding="utf-8")

    reported = re.findall(r"^([^:]+):.*\[SC2086\]$", findings(folder, set(shell_scripts(folder))), re.MULTILINE)
    expect_equal(sorted(reported), sorted(faulty), "the scripts with an unquoted variable")


def main() -> None:
    argparse.ArgumentParser(description=__doc__).parse_args()
    with temp_dir() as folder:
        check_detection(folder)

    scripts = set(shell_scripts(ROOT))
    unchecked = {f"{folder}/{name}" for folder, names in UNCHECKED.items() for name in names.split()}
    expect(unchecked <= scripts, f"every script in UNCHECKED exists: {sorted(unchecked - scripts)}")

    problems = findings(ROOT, scripts - unchecked)
    expect(not problems, f"ShellCheck passes:\n{problems}")
    say(f"ShellCheck passes: {' '.join(sorted(scripts - unchecked))}")


if __name__ == "__main__":
    run_main(main)
