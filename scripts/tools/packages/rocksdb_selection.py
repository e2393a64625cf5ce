"""Checks which RocksDB crates/rocksdb selects, that it compiles none needlessly, and that a moved clone still links.

The real cargo runs the real build script and recipe. To take seconds, the checks replace the source of RocksDB with one
function, which returns a number that tells a program which library it has.
"""

import argparse
import platform
import shutil
from pathlib import Path

from testkit.checks import expect, expect_equal, say
from testkit.process import host_environment, run
from testkit.tool import run_main, temp_dir

from packages.skeleton import ROCKSDB_FILES, copy, write

COMPILED, PREBUILT, USERS_OWN = 1, 2, 3
# These make four units of the recipe.
SOURCE_COUNT = 40
UNWRITABLE_CACHE = "/dev/null/cache"


def manifest(name: str, rest: str) -> str:
    return f'[package]\nname = "{name}"\nversion = "1.0.0"\nedition = "2024"\n{rest}\n'


def library_source(number: int) -> str:
    return f'extern "C" int origin() {{ return {number}; }}\n'


CLONE_FILES = {
    "Cargo.toml": manifest(
        "program", '[workspace]\n[dependencies]\nprovider.path = "crates/rocksdb"\nlibrocksdb-sys.path = "../sys"'
    ),
    "src/main.rs": 'fn main() { println!("{}", librocksdb_sys::origin()); }',
    "crates/rocksdb/Cargo.toml": manifest(
        "provider",
        '[dependencies]\nlibrocksdb-sys.path = "../../../sys"\nlz4-sys.path = "../../../lz4"\n'
        '[build-dependencies]\ncrc32fast = "1"',
    ),
    "crates/rocksdb/src/lib.rs": "",
    "scripts/memory": "compilers_in_memory() { echo 1; }",
}

# Like crates from a registry, these are outside the clone, so moving it gives cargo no reason to build them again.
DEPENDENCY_FILES = {
    "sys/Cargo.toml": manifest("librocksdb-sys", 'links = "rocksdb"\n[dependencies]\nlz4-sys.path = "../lz4"'),
    "sys/src/lib.rs": 'extern crate lz4_sys; unsafe extern "C" { pub safe fn origin() -> i32; }',
    "sys/build.rs": """fn main() {
        println!("cargo:rerun-if-env-changed=ROCKSDB_LIB_DIR");
        println!("cargo:rustc-link-search=native={}", std::env::var("ROCKSDB_LIB_DIR").unwrap());
        println!("cargo:rustc-link-lib=dylib=rocksdb");
        println!("cargo:cargo_manifest_dir={}", env!("CARGO_MANIFEST_DIR"));
    }""",
    # The link fails if it takes another LZ4, or if GNU ld sees ours only before RocksDB.
    "sys/build_version.cc": '#include "lz4.h"\nextern "C" int origin() { return only_in_our_lz4(); }\n',
    "sys/rocksdb_lib_sources.txt": "empty.cc\n" * SOURCE_COUNT,
    "sys/rocksdb/empty.cc": "",
    "lz4/Cargo.toml": manifest("lz4-sys", 'links = "lz4"'),
    "lz4/src/lib.rs": "",
    "lz4/build.rs": """fn main() {
        let out_dir = std::env::var("OUT_DIR").unwrap();
        assert!(std::process::Command::new("sh").args(["-e", "build.sh"]).status().unwrap().success());
        println!("cargo:rustc-link-lib=static=lz4");
        println!("cargo:rustc-link-search=native={out_dir}");
        println!("cargo:root={out_dir}");
        println!("cargo:include={out_dir}/include");
    }""",
    "lz4/build.sh": """
        cc -fPIC -c lz4.c -o "$OUT_DIR/lz4.o"
        ar crs "$OUT_DIR/liblz4.a" "$OUT_DIR/lz4.o"
        install -D lz4.h "$OUT_DIR/include/lz4.h"
    """,
    "lz4/lz4.c": f"int only_in_our_lz4(void) {{ return {COMPILED}; }}\n",
    "lz4/lz4.h": 'extern "C" int only_in_our_lz4();\n',
    # This empty archive stands for the system's LZ4, which not every machine has.
    "system/liblz4.a": "!<arch>\n",
}

# This compiler fails if two units are compiled at once, although the memory suffices for only one.
EXCLUSIVE_COMPILER = """case "$*" in
  *unit-*) mkdir running && c++ "$@" && rmdir running ;;
  *) c++ "$@" ;;
esac
"""


class Project:
    def __init__(self, folder: Path) -> None:
        # make cannot handle spaces in paths by itself.
        self.root = folder / "a clone"
        self.cache = folder / "a cache"
        copy(self.root, *ROCKSDB_FILES)
        for name, text in CLONE_FILES.items():
            write(self.root / name, text)
        for name, text in DEPENDENCY_FILES.items():
            write(folder / name, text)
        write(folder / "compiler", EXCLUSIVE_COMPILER)

        ignored = ("QM_", "ROCKSDB_", "CARGO_TARGET_DIR", "CARGO_BUILD_", "CARGO_TERM_")
        self.env = {name: value for name, value in host_environment().items() if not name.startswith(ignored)}
        self.env |= {"QUARTERMASTER_CACHE": str(self.cache), "CXX": f"sh {folder}/compiler", "CARGO_BUILD_JOBS": "4"}
        self.env["LIBRARY_PATH"] = str(folder / "system")

    def cargo(self, *arguments: str, **env: object) -> str:
        """Runs cargo, and returns its messages."""
        return run("cargo", *arguments, env={**self.env, **env}, cwd=self.root, timeout=None).stderr

    def origin(self, *flags: str, **env: object) -> int:
        """Builds and runs the program, and returns the number of its library."""
        return int(run("cargo", "run", *flags, env={**self.env, **env}, cwd=self.root, timeout=None).stdout)

    def compiled_libraries(self) -> list[Path]:
        return list(self.cache.glob("*/librocksdb.a"))


def make_library(path: Path, number: int) -> None:
    path.parent.mkdir(parents=True)
    run("c++", "-shared", "-fPIC", f"-Wl,-soname,{path}", "-o", path, "-x", "c++", "-", stdin=library_source(number))


def check_builds_without_ours(project: Project) -> None:
    own = project.root / "own/librocksdb.so"
    make_library(own, USERS_OWN)
    expect_equal(project.origin(ROCKSDB_LIB_DIR=own.parent), USERS_OWN, "the library with ROCKSDB_LIB_DIR")

    project.cargo("check", ROCKSDB_COMPILE=1)
    project.cargo("check", QM_LINT_ONLY=1)
    expect_equal(project.compiled_libraries(), [], "the libraries after builds that need none")


def check_compiled(project: Project) -> None:
    expect_equal(project.origin(), COMPILED, "the library after a lint")

    project.cargo("check")
    project.cargo("check", QM_LINT_ONLY=1)
    messages = project.cargo("build")
    expect("Compiling" not in messages, f"a second build compiles nothing: {messages}")

    shutil.rmtree(project.cache)
    expect_equal(project.origin(), COMPILED, "the library after the cache was deleted")
    expect_equal(len(project.compiled_libraries()), 1, "the number of libraries in the new cache")
    expect_equal(project.origin(QUARTERMASTER_CACHE=UNWRITABLE_CACHE), COMPILED, "the library without a writable cache")


def check_moved(project: Project, cache: Path | str) -> None:
    # Rust comes with LLD only on x86-64.
    linkers = ["lld", "bfd"] if platform.machine() == "x86_64" else ["bfd"]
    project.cargo("build", QUARTERMASTER_CACHE=cache)

    for linker in linkers:
        project.root = project.root.rename(f"{project.root} moved")
        # Without an edit, cargo might not link again.
        (project.root / "src/main.rs").touch()
        project.cargo("rustc", "--", f"-Clink-arg=-fuse-ld={linker}", QUARTERMASTER_CACHE=cache)

        program = project.root / "target/debug/program"
        comment = run("readelf", "--string-dump", ".comment", program).stdout
        expect_equal("lld" if "LLD" in comment else "bfd", linker, "the linker")
        expect_equal(int(run(program).stdout), COMPILED, f"the library after a move, with {linker} and the cache {cache}")


def check_prebuilt(project: Project) -> None:
    prebuilt = project.cache / f"rocksdb-1.0.0-{platform.machine()}-prebuilt"
    make_library(prebuilt / "lib/librocksdb-quartermaster.so", PREBUILT)
    expect_equal(project.origin(), COMPILED, "the library beside an incomplete download")

    (prebuilt / "complete").touch()
    expect_equal(project.origin(QM_ROCKSDB="source"), COMPILED, "the library with QM_ROCKSDB=source")
    expect_equal(project.origin(), PREBUILT, "the library of the dev profile")
    expect_equal(project.origin("--release"), COMPILED, "the library of the release profile")


def check_unknown_system(project: Project) -> None:
    """Runs the build script directly, because cargo would need the standard library of the other system."""
    script = next(project.root.glob("target/debug/build/provider/*/out/build_script_build"))
    env = {"TARGET": "aarch64-apple-darwin", "ROCKSDB_LIB_DIR": "/nonexistent/see-crates-rocksdb"}

    result = run(script, env=env, check=False)
    expect(result.returncode != 0 and "set ROCKSDB_COMPILE=1" in result.stdout, f"the error has a remedy: {result.stdout}")
    expect("rustc-link" not in run(script, env=env | {"ROCKSDB_COMPILE": "1"}).stdout, "the remedy leaves RocksDB to its crate")


def main() -> None:
    argparse.ArgumentParser(description=__doc__).parse_args()
    with temp_dir() as folder:
        project = Project(folder)
        check_builds_without_ours(project)
        check_compiled(project)
        check_moved(project, project.cache)
        check_moved(project, UNWRITABLE_CACHE)
        check_prebuilt(project)
        check_unknown_system(project)

    say("each build gets the right RocksDB")


if __name__ == "__main__":
    run_main(main)
