"""Lists the libraries within the binary with their licenses' texts, as those licenses ask of whoever passes it on.

notices.py >FILE
"""

import json
import subprocess
import sys
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[3]
NAMES = ("licen", "copying", "notice", "copyright", "unlicense")
"""How the names of files with licenses begin."""
CODE = {".c", ".cc", ".go", ".h", ".pl", ".py", ".rs", ".sh"}


def read_metadata(folder: Path = ROOT, target: str | None = None) -> dict[str, Any]:
    """Returns cargo's metadata for the package in `folder`. The target defaults to this machine."""
    host = subprocess.run(["rustc", "-vV"], check=True, capture_output=True, text=True).stdout
    target = target or next(line.removeprefix("host: ") for line in host.splitlines() if line.startswith("host: "))
    command = ["cargo", "metadata", "--locked", "--format-version", "1", "--filter-platform", target]
    done = subprocess.run(command, cwd=folder, stdout=subprocess.PIPE, text=True, check=False)
    if done.returncode != 0:
        raise SystemExit("error: cargo does not tell which libraries the binary has")
    return dict(json.loads(done.stdout))


def dependencies(metadata: dict[str, Any]) -> dict[str, list[str]]:
    """The packages whose code the binary has, each with its dependencies: neither what builds it nor what tests it."""
    nodes = {node["id"]: node for node in metadata["resolve"]["nodes"]}
    graph: dict[str, list[str]] = {}
    left = [metadata["resolve"]["root"]]
    while left:
        package = left.pop()
        if package not in graph:
            graph[package] = [one["pkg"] for one in nodes[package]["deps"] if any(not kind["kind"] for kind in one["dep_kinds"])]
            left += graph[package]
    return graph


def linked(metadata: dict[str, Any]) -> list[dict[str, Any]]:
    """Those of them that are not part of this project."""
    graph = dependencies(metadata)
    packages = [package for package in metadata["packages"] if package["id"] in graph and package["source"]]
    return sorted(packages, key=lambda package: (package["name"], package["version"]))


def texts(package: dict[str, Any]) -> list[str]:
    """Also those of what a package brings along, such as RocksDB, which gives a choice: not the GNU licenses."""
    found = sorted(Path(package["manifest_path"]).parent.rglob("*"))
    files = [path for path in found if path.name.lower().startswith(NAMES) and path.suffix not in CODE]
    found_texts = {path.read_text(encoding="utf-8", errors="replace").strip(): None for path in files if path.is_file()}
    return [text for text in found_texts if "GNU" not in text[:100]]


def notices(metadata: dict[str, Any], others: dict[str, str]) -> str:
    """`others` has the licenses of libraries that are not crates, by name."""
    users = {text: [name] for name, text in others.items()}
    for package in linked(metadata):
        name = f"{package['name']} {package['version']} ({package['license'] or 'see below'})"
        for text in texts(package) or [f"Its authors: {', '.join(package['authors']) or 'not named'}"]:
            users.setdefault(text, []).append(name)
    lines = ["Quartermaster contains these libraries, under the licenses that follow them."]
    for text, names in users.items():
        lines += ["", "=" * 80, *names, "-" * 80, text]
    return "\n".join(lines)


if __name__ == "__main__":
    sys.stdout.reconfigure(encoding="utf-8")  # type: ignore[union-attr]
    print(notices(read_metadata(), {}))
