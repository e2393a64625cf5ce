//! Passes the revision, the compiler version, and the versions of openraft and RocksDB to `build_info`.
//!
//! The revision is exact or `unknown`. It comes from scripts/package, or from the name of the folder into which
//! `cargo install --git` checks it out. A plain build does not ask git: every commit would compile the crate again.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

fn main() {
    let package = PathBuf::from(env::var_os("CARGO_MANIFEST_DIR").unwrap_or_default());
    let root = package.ancestors().nth(2).unwrap_or(&package);
    let lock = fs::read_to_string(root.join("Cargo.lock")).unwrap_or_default();
    let revision = env::var("QUARTERMASTER_REVISION").ok().or_else(|| checked_out(root));

    for (name, value) in [
        ("REVISION", revision),
        ("RUSTC", rustc()),
        ("OPENRAFT", locked(&lock, "openraft")),
        ("ROCKSDB", locked(&lock, "rocksdb")),
    ] {
        let value = value.filter(|value| !value.is_empty()).unwrap_or_else(|| "unknown".to_owned());
        println!("cargo::rustc-env=QUARTERMASTER_{name}={value}");
    }

    println!("cargo::rerun-if-env-changed=QUARTERMASTER_REVISION");
    println!("cargo::rerun-if-changed=../../Cargo.lock");
}

/// Returns the commit if `root` is a checkout made by cargo: `$CARGO_HOME/git/checkouts/NAME-HASH/COMMIT`.
fn checked_out(root: &Path) -> Option<String> {
    if !root.parent()?.parent()?.ends_with("git/checkouts") {
        return None;
    }
    root.file_name().and_then(OsStr::to_str).map(str::to_owned)
}

/// Returns the compiler version: `1.95.0` for `rustc 1.95.0 (59807616e 2026-04-14)`.
fn rustc() -> Option<String> {
    let output = Command::new(env::var_os("RUSTC")?).arg("--version").output().ok()?;
    String::from_utf8(output.stdout).ok()?.split_whitespace().nth(1).map(str::to_owned)
}

/// Returns the version of a package in Cargo.lock.
fn locked(lock: &str, package: &str) -> Option<String> {
    let (_, rest) = lock.split_once(&format!("name = \"{package}\"\nversion = \""))?;
    rest.split('"').next().map(str::to_owned)
}
