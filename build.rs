//! Names in the binary what it is built from: the revision, the compiler, and the versions of its two largest parts.
//!
//! The revision is exact or `unknown`. It comes from scripts/package, or from the name of the folder into which
//! `cargo install --git` checks it out. A plain build does not ask git: every commit would compile the crate again.

use std::env;
use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

fn main() {
    let root = env::var("CARGO_MANIFEST_DIR").unwrap_or_default();
    let lock = fs::read_to_string(Path::new(&root).join("Cargo.lock")).unwrap_or_default();
    let revision = env::var("QUARTERMASTER_REVISION").ok().or_else(|| checked_out(Path::new(&root)));
    for (name, value) in [
        ("REVISION", revision),
        ("RUSTC", rustc()),
        ("OPENRAFT", locked(&lock, "openraft")),
        ("ROCKSDB", locked(&lock, "rocksdb")),
    ] {
        let value = value.filter(|value| !value.is_empty()).unwrap_or_else(|| "unknown".to_owned());
        println!("cargo::rustc-env=QUARTERMASTER_{name}={value}");
    }
    if let Some(object) = condition_variable() {
        println!("cargo::rustc-link-arg-bins={}", object.display());
    }
    println!("cargo::rerun-if-env-changed=QUARTERMASTER_REVISION");
    println!("cargo::rerun-if-changed=Cargo.lock");
}

/// The part of libstdc++ with `std::condition_variable::wait`, which alone would make the binary need `GLIBCXX_3.4.30`.
/// RHEL 9 has 3.4.29. Linking all of libstdc++ statically would need glibc 2.36 instead, which it lacks, too.
fn condition_variable() -> Option<PathBuf> {
    let target = env::var("TARGET").ok().filter(|target| target.ends_with("-linux-gnu"))?;
    env::var("HOST").ok().filter(|host| *host == target)?;
    let archive = Command::new("c++").arg("-print-file-name=libstdc++.a").output().ok()?.stdout;
    let (out, name) = (PathBuf::from(env::var_os("OUT_DIR")?), "condition_variable.o");
    Command::new("ar").args(["x", String::from_utf8(archive).ok()?.trim(), name]).current_dir(&out).output().ok()?;
    Some(out.join(name)).filter(|object| object.exists())
}

/// The commit of a checkout of cargo's own: `$CARGO_HOME/git/checkouts/NAME-HASH/COMMIT`.
fn checked_out(root: &Path) -> Option<String> {
    let is_cargos = root.parent()?.parent()?.ends_with("git/checkouts");
    root.file_name().and_then(OsStr::to_str).filter(|_| is_cargos).map(str::to_owned)
}

/// The compiler's version: `1.95.0` of `rustc 1.95.0 (59807616e 2026-04-14)`.
fn rustc() -> Option<String> {
    let output = Command::new(env::var_os("RUSTC")?).arg("--version").output().ok()?;
    String::from_utf8(output.stdout).ok()?.split_whitespace().nth(1).map(str::to_owned)
}

/// The version of a package in Cargo.lock.
fn locked(lock: &str, package: &str) -> Option<String> {
    let (_, rest) = lock.split_once(&format!("name = \"{package}\"\nversion = \""))?;
    rest.split('"').next().map(str::to_owned)
}
