//! Links the one part of libstdc++ that RHEL 9 lacks into the binary.

use std::env;
use std::path::PathBuf;
use std::process::Command;

fn main() {
    if let Some(object) = condition_variable() {
        println!("cargo::rustc-link-arg-bins={}", object.display());
    }
    println!("cargo::rerun-if-changed=build.rs");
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
