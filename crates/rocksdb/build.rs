//! Selects a build of RocksDB from a cache outside the clone, and compiles one into it if necessary.
//!
//! The crate librocksdb-sys would take five times as long, and would start again for every target directory.
//! `.cargo/config.toml` therefore makes it expect an existing library, which this script provides. The script downloads
//! and installs nothing: `scripts/setup` fetches the prebuilt library. See docs/contributing/development.md#rocksdb.

use std::error::Error;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::{env, io};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

/// The value of `ROCKSDB_LIB_DIR` in `.cargo/config.toml`.
const PLACEHOLDER_DIR: &str = "/nonexistent/see-crates-rocksdb";
/// The root of the workspace, relative to the directory in which a build script runs.
const WORKSPACE: &str = "../..";
const FALLBACK_ADVICE: &str = "set ROCKSDB_COMPILE=1 to use the slower build of the crate librocksdb-sys";

fn main() -> ExitCode {
    let Err(error) = provide_library() else { return ExitCode::SUCCESS };
    println!("cargo::error={error}");
    // Cargo shows the compiler's messages only if the script also fails.
    ExitCode::FAILURE
}

fn provide_library() -> Result<()> {
    // librocksdb-sys needs no help if it compiles RocksDB or has the user's own library. It also compiles RocksDB under
    // `cargo install --git`, which ignores `.cargo/config.toml`.
    let compiles_itself =
        setting("ROCKSDB_COMPILE").is_some_and(|value| value == "1" || value.eq_ignore_ascii_case("true"));
    if compiles_itself || setting("ROCKSDB_LIB_DIR").as_deref() != Some(PLACEHOLDER_DIR) {
        return Ok(());
    }
    check_target()?;

    let name = format!("rocksdb-{}-{}", locked_version()?, from_cargo("CARGO_CFG_TARGET_ARCH")?);
    let cache = cache_dir()?;
    let prebuilt = cache.join(format!("{name}-prebuilt"));
    if may_use_prebuilt()? && prebuilt.join("complete").exists() {
        return link(&prebuilt.join("lib/librocksdb-quartermaster.so"));
    }

    let compiler = Compiler::from_env()?;
    let dir = cache.join(format!("{name}{}-{:08x}", compiler.optimization, compiler.fingerprint()?));
    let library = dir.join("librocksdb.a");
    if !library.exists() {
        // Cargo does not tell a build script whether anything will be linked, so the scripts do. Watching this variable
        // only after it has had an effect keeps a lint from invalidating a complete build.
        if env::var_os("QM_LINT_ONLY").is_some() {
            println!("cargo::rerun-if-env-changed=QM_LINT_ONLY");
            return Ok(());
        }
        compiler.compile(&dir).map_err(|error| format!("cannot compile RocksDB in {}: {error}", dir.display()))?;
    }
    link(&library)
}

/// Fails unless the flags in `rocksdb.mk` are right for the target. RISC-V would also need libatomic.
fn check_target() -> Result<()> {
    let target = from_cargo("TARGET")?;
    let is_known = target.ends_with("-linux-gnu")
        && !target.starts_with("riscv")
        && from_cargo("CARGO_CFG_TARGET_POINTER_WIDTH")? == "64";

    if !is_known {
        return Err(format!("Quartermaster's build of RocksDB does not support {target}: {FALLBACK_ADVICE}").into());
    }
    if target != from_cargo("HOST")? {
        return Err(format!("Quartermaster's build of RocksDB cannot cross-compile: {FALLBACK_ADVICE}").into());
    }
    Ok(())
}

/// Returns the version of librocksdb-sys in `Cargo.lock`.
fn locked_version() -> Result<String> {
    let lock = fs::read_to_string(Path::new(WORKSPACE).join("Cargo.lock"))?;
    let line = lock.lines().skip_while(|line| *line != r#"name = "librocksdb-sys""#).nth(1);
    let version = line.and_then(|line| line.split('"').nth(1)).ok_or("Cargo.lock does not name librocksdb-sys")?;
    Ok(version.to_owned())
}

/// Returns the cache that `scripts/setup` uses. A build without a writable cache, as in a sandbox, uses cargo's directory.
fn cache_dir() -> Result<PathBuf> {
    // An editor may see another XDG_CACHE_HOME than a terminal. That is no reason to build again, so it is not watched.
    let below = |name: &str, path: &str| {
        env::var_os(name).filter(|base| !base.is_empty()).map(|base| Path::new(&base).join(path))
    };
    let cache = setting("QUARTERMASTER_CACHE")
        .map(|path| Path::new(WORKSPACE).join(path))
        .or_else(|| below("XDG_CACHE_HOME", "quartermaster"))
        .or_else(|| below("HOME", ".cache/quartermaster"));

    let is_writable = |dir: &PathBuf| fs::create_dir_all(dir).is_ok() && File::create(dir.join(".writable")).is_ok();
    match cache.filter(is_writable) {
        Some(dir) => Ok(dir.canonicalize()?),
        None => Ok(from_cargo("OUT_DIR")?.into()),
    }
}

/// A binary loads the prebuilt library from the cache, so a build that may leave this machine must not use it.
fn may_use_prebuilt() -> Result<bool> {
    if from_cargo("PROFILE")? != "debug" {
        return Ok(false);
    }
    match setting("QM_ROCKSDB").as_deref() {
        None => Ok(true),
        Some("source") => Ok(false),
        Some(other) => Err(format!("invalid QM_ROCKSDB {other}: use source, or leave it unset").into()),
    }
}

/// Makes `-lrocksdb`, which librocksdb-sys passes to the linker, refer to `library`.
fn link(library: &Path) -> Result<()> {
    let out_dir = from_cargo("OUT_DIR")?;

    // A linker accepts a script in place of a library. The script names LZ4 again, because rustc passes that crate before
    // RocksDB, and GNU ld does not search backwards. LZ4 is found through its crate's search path, which cargo corrects
    // when the clone is moved.
    let script = format!("INPUT(\"{}\" -l:liblz4.a)\n", library.display());
    fs::write(Path::new(&out_dir).join("librocksdb.a"), script)?;
    println!("cargo::rustc-link-search=native={out_dir}");

    // The user may delete the cache at any time.
    println!("cargo::rerun-if-changed={}", library.display());
    Ok(())
}

/// The C++ compiler and its options.
struct Compiler {
    /// A shell command, such as `ccache g++`.
    command: String,
    user_flags: String,
    optimization: &'static str,
}

impl Compiler {
    fn from_env() -> Result<Compiler> {
        // -Og compiles as quickly as -O0, and produces a third as much code to link.
        let optimization = if matches!(from_cargo("OPT_LEVEL")?.as_str(), "0" | "1") { "-Og" } else { "-O2" };
        Ok(Compiler {
            command: setting("CXX").unwrap_or_else(|| "c++".to_owned()),
            user_flags: setting("CXXFLAGS").unwrap_or_default(),
            optimization,
        })
    }

    /// Returns a hash of the recipe and the compiler. Objects from another compiler may need another libstdc++ or glibc.
    fn fingerprint(&self) -> Result<u32> {
        let version = Command::new("sh").args(["-c", "$0 --version", &self.command]).env("LC_ALL", "C").output()?;
        if !version.status.success() {
            return Err(format!("cannot run the C++ compiler {}: install g++, or set CXX", self.command).into());
        }

        let recipe = include_bytes!("rocksdb.mk");
        let parts: [&[u8]; 4] = [recipe, self.command.as_bytes(), self.user_flags.as_bytes(), &version.stdout];
        Ok(crc32fast::hash(&parts.join(&0)))
    }

    /// Runs `rocksdb.mk` in `dir`, unless a concurrent build completes the library first.
    fn compile(&self, dir: &Path) -> Result<()> {
        fs::create_dir_all(dir)?;
        let lock = File::create(dir.join("lock"))?;
        lock.lock()?;
        if dir.join("librocksdb.a").exists() {
            return Ok(());
        }

        // make cannot handle spaces in paths, so it reaches the sources through links.
        for (name, variable) in [("crate", "DEP_ROCKSDB_CARGO_MANIFEST_DIR"), ("lz4", "DEP_LZ4_INCLUDE")] {
            run(Command::new("ln").arg("-sfn").arg(from_cargo(variable)?).arg(dir.join(name)))?;
        }

        let mut make = Command::new("make");
        make.current_dir(dir).arg("-f").arg(fs::canonicalize("rocksdb.mk")?);
        make.env("CXX", &self.command).env("CXXFLAGS", &self.user_flags);
        make.arg(format!("OPTIMIZE={}", self.optimization)).arg(format!("MAX_COMPILERS={}", compilers_in_memory()?));
        // make takes its jobs from cargo's jobserver, so that together they stay within `--jobs`.
        make.env("MAKEFLAGS", from_cargo("CARGO_MAKEFLAGS")?);
        // make inherits the lock, because it keeps running if only this script is killed.
        make.stdin(lock.try_clone()?);
        run(&mut make).map_err(|error| {
            format!("{error}. It needs make and GCC 11 or newer, and the next build resumes it; or {FALLBACK_ADVICE}")
                .into()
        })
    }
}

fn compilers_in_memory() -> Result<u64> {
    let script = ". scripts/memory && compilers_in_memory";
    let output = Command::new("bash").args(["-c", script]).current_dir(WORKSPACE).output();
    let output = output.map_err(|error| format!("cannot run bash: {error}"))?;
    Ok(String::from_utf8(output.stdout)?.trim().parse()?)
}

fn run(command: &mut Command) -> Result<()> {
    let program = command.get_program().display().to_string();
    // Cargo reads its instructions from standard output.
    let status = command.stdout(io::stderr()).status().map_err(|error| format!("cannot run {program}: {error}"))?;
    if !status.success() {
        return Err(format!("{program} has failed").into());
    }
    Ok(())
}

/// Returns a variable that the user may set, and makes cargo run this script again when it changes.
fn setting(name: &str) -> Option<String> {
    println!("cargo::rerun-if-env-changed={name}");
    env::var(name).ok().filter(|value| !value.is_empty())
}

/// Returns a variable that cargo sets for this script.
fn from_cargo(name: &str) -> Result<String> {
    env::var(name).map_err(|error| format!("{name}: {error}").into())
}
