"""skeleton.py DIR: the parts of the sources that the Dockerfile's slow layers depend on, and nothing else."""

import json
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[3]
ROCKSDB_FILES = [
    ".cargo/config.toml",
    "Cargo.lock",
    "crates/rocksdb/build.rs",
    "crates/rocksdb/rocksdb.mk",
    "scripts/memory",
    "scripts/setup",
]
"""The files that compile RocksDB, or find it in the cache."""


def copy(to: Path, *names: str) -> None:
    for name in names:
        (to / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(ROOT / name, to / name)


def write(path: Path, text: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text, encoding="utf-8")


def rocksdb(to: Path, packages: list[dict[str, Any]]) -> None:
    """A workspace with only crates/rocksdb, for which scripts/setup compiles the same RocksDB."""
    [package] = [package for package in packages if package["name"] == "quartermaster-rocksdb"]

    # The real manifest inherits from that of the workspace, which changes far more often than RocksDB does.
    manifest = f'[package]\nname = "{package["name"]}"\nedition = "{package["edition"]}"\n'
    for dependency in package["dependencies"]:
        table = "build-dependencies" if dependency["kind"] == "build" else "dependencies"
        manifest += f'\n[{table}.{dependency["name"]}]\nversion = "{dependency["req"]}"\n'
        manifest += f"default-features = {json.dumps(dependency['uses_default_features'])}\n"
        manifest += f"features = {json.dumps(dependency['features'])}\n"

    write(to / "Cargo.toml", '[workspace]\nmembers = ["crates/rocksdb"]\nresolver = "3"\n')
    write(to / "crates/rocksdb/Cargo.toml", manifest)
    write(to / "crates/rocksdb/src/lib.rs", "")
    copy(to, *ROCKSDB_FILES)
    # Only the versions that this crate needs stay in the lock file.
    subprocess.run(["cargo", "update", "--quiet", "--workspace"], cwd=to, check=True)


def dependencies(to: Path, packages: list[dict[str, Any]]) -> None:
    """The workspace, with empty crates."""
    for package in packages:
        copy(to, str(Path(package["manifest_path"]).relative_to(ROOT)))
        for target in package["targets"]:
            write(to / Path(target["src_path"]).relative_to(ROOT), "" if "lib" in target["kind"] else "fn main() {}\n")
    copy(to, "scripts/build", *ROCKSDB_FILES)


def read_packages() -> list[dict[str, Any]]:
    command = ["cargo", "metadata", "--no-deps", "--format-version", "1"]
    return list(json.loads(subprocess.run(command, cwd=ROOT, capture_output=True, check=True).stdout)["packages"])


if __name__ == "__main__":
    rocksdb(Path(sys.argv[1]) / "rocksdb", read_packages())
    dependencies(Path(sys.argv[1]) / "dependencies", read_packages())
