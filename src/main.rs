//! The `quartermaster` binary: runs the command that its arguments name and returns an exit code.

use std::process::ExitCode;

use quartermaster_console::{Manual, ManualEntry};

// Faster here than the allocators of glibc and jemalloc. It returns freed memory to the system after a second, so that
// huge pages stay intact.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Embedded here rather than in the console, so that a change to the manual recompiles only this package. `build.rs`
/// generates the value.
const MANUAL: Manual = include!(concat!(env!("OUT_DIR"), "/manual.rs"));

fn main() -> ExitCode {
    quartermaster_admin::main(MANUAL)
}
