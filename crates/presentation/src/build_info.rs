//! Build metadata, provided by `build.rs`.

/// The Git revision, or `unknown`.
pub const REVISION: &str = env!("QUARTERMASTER_REVISION");
/// The compiler version.
pub const RUSTC: &str = env!("QUARTERMASTER_RUSTC");
/// The version of the `openraft` crate.
pub const OPENRAFT: &str = env!("QUARTERMASTER_OPENRAFT");
/// The version of the `rocksdb` crate.
pub const ROCKSDB: &str = env!("QUARTERMASTER_ROCKSDB");

/// The output of `--version`, after the program name.
pub const LONG_VERSION: &str = concat!(
    env!("CARGO_PKG_VERSION"),
    "\nrevision ",
    env!("QUARTERMASTER_REVISION"),
    "\nrustc ",
    env!("QUARTERMASTER_RUSTC")
);
