"""Checks that `--help` builds and installs nothing, and that builds respect the memory limit of a container."""

import argparse
import os
import re
import subprocess
from pathlib import Path

from testkit import ROOT
from testkit.checks import expect, say
from testkit.tool import run_main, temp_dir

SCRIPTS = ROOT / "scripts"
BUILD_TOOLS = ["cargo", "make", "apt-get", "micromamba", "docker"]
SUBCOMMANDS = {
    "bench": ["cross-check", "failover", "vendors", "wide"],
    "cluster": ["up", "down", "status"],
    "stack": ["up", "status", "down", "image"],
}
GIGABYTE = 1 << 30


def help_commands() -> list[list[str]]:
    """Returns every script and subcommand, except scripts/cargo, whose help is that of cargo."""
    scripts = [path.name for path in sorted(SCRIPTS.iterdir()) if path.is_file() and os.access(path, os.X_OK)]
    soak_usage = subprocess.run([SCRIPTS / "soak", "--help"], capture_output=True, text=True, check=True).stdout
    subcommands = SUBCOMMANDS | {"soak": ["smoke", *re.findall(r"^  ([a-z][a-z-]*)", soak_usage, re.MULTILINE)]}

    commands = [[script] for script in scripts if script != "cargo"]
    return commands + [[script, name] for script, names in subcommands.items() for name in names]


def check_help(folder: Path) -> None:
    calls = folder / "calls"
    for tool in BUILD_TOOLS:
        (folder / tool).write_text(f'#!/bin/sh\necho {tool} >>"{calls}"\nexit 1\n', encoding="utf-8")
        (folder / tool).chmod(0o755)
    env = {name: value for name, value in os.environ.items() if name != "QUARTERMASTER_BIN"}
    env["PATH"] = f"{folder}:{env['PATH']}"

    problems = []
    for script, *arguments in help_commands():
        command = [str(SCRIPTS / script), *arguments, "--help"]
        result = subprocess.run(command, env=env, capture_output=True, text=True, check=False)
        if calls.exists():
            problems.append(f"{' '.join(command)} runs {calls.read_text(encoding='utf-8').split()}")
            calls.unlink()
        elif result.returncode != 0 or not result.stdout:
            problems.append(f"{' '.join(command)} prints no help: {result.stderr}")
    expect(not problems, "\n".join(["--help only prints help", *problems]))


def check_memory(root: Path, groups: str, limits: dict[str, object], expected_megabytes: int) -> None:
    """Runs `available_megabytes` on a host with 16 GB, where the process is in `groups`."""
    files = {"proc/meminfo": "MemTotal: 33554432 kB\nMemAvailable: 16777216 kB", "proc/self/cgroup": groups}
    files |= {f"sys/fs/cgroup/{name}": str(limit) for name, limit in limits.items()}
    for name, text in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(f"{text}\n", encoding="utf-8")

    command = ["bash", "-euc", '. "$1" && available_megabytes "$2"', "bash", str(SCRIPTS / "setup"), str(root)]
    megabytes = int(subprocess.run(command, capture_output=True, text=True, check=True).stdout)
    expect(megabytes == expected_megabytes, f"{root.name}: {expected_megabytes} MB are available, and not {megabytes}")


def main() -> None:
    argparse.ArgumentParser(description=__doc__).parse_args()
    with temp_dir() as folder:
        check_help(folder)

        check_memory(folder / "no-limit", "0::/", {"memory.max": "max"}, 16384)
        check_memory(folder / "container", "0::/", {"memory.max": 4 * GIGABYTE}, 4096)
        check_memory(folder / "outer-limit", "0::/a/b", {"a/b/memory.max": "max", "a/memory.max": 2 * GIGABYTE}, 2048)
        # With version 1 of control groups, a container sees its own group at the root, but under the host's name.
        version_1 = "5:cpu,cpuacct:/docker/c\n4:memory:/docker/c"
        check_memory(folder / "version-1", version_1, {"memory/memory.limit_in_bytes": 3 * GIGABYTE}, 3072)
        check_memory(folder / "version-1-no-limit", version_1, {"memory/memory.limit_in_bytes": 2**63 - 4096}, 16384)

    say("--help builds nothing, and builds respect memory limits")


if __name__ == "__main__":
    run_main(main)
