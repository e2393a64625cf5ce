"""skeleton.py DIR: the parts of the sources that the Dockerfile's slow layers depend on, and nothing else."""

import json
import re
import shutil
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]


def copy(to: Path, *names: str) -> None:
    for name in names:
        (to / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(ROOT / name, to / name)


def write(path: Path, text: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text, encoding="utf-8")


def rocksdb(to: Path) -> None:
    """A crate for which scripts/setup compiles the same RocksDB."""
    [version] = re.findall(r'name = "librocksdb-sys"\nversion = "([^+"]+)', (ROOT / "Cargo.lock").read_text(encoding="utf-8"))
    dependency = f'librocksdb-sys = {{ version = "={version}", default-features = false, features = ["lz4"] }}'
    write(to / "Cargo.toml", f'[package]\nname = "skeleton"\nedition = "2024"\n\n[dependencies]\n{dependency}\n')
    write(to / "src/lib.rs", "")
    copy(to, "Cargo.lock", "scripts/setup", "scripts/rocksdb.mk")
    # Only the versions that this crate needs stay in it.
    subprocess.run(["cargo", "update", "--quiet", "--workspace"], cwd=to, check=True)


def dependencies(to: Path) -> None:
    """The workspace, with empty crates."""
    copy(to, "Cargo.lock", "scripts/setup", "scripts/build", "scripts/rocksdb.mk")
    told = subprocess.run(["cargo", "metadata", "--no-deps", "--format-version", "1"], cwd=ROOT, capture_output=True, check=True)
    for package in json.loads(told.stdout)["packages"]:
        copy(to, str(Path(package["manifest_path"]).relative_to(ROOT)))
        for target in package["targets"]:
            write(to / Path(target["src_path"]).relative_to(ROOT), "" if "lib" in target["kind"] else "fn main() {}\n")


if __name__ == "__main__":
    rocksdb(Path(sys.argv[1]) / "rocksdb")
    dependencies(Path(sys.argv[1]) / "dependencies")
