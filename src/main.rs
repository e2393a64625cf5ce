//! The `quartermaster` binary: runs the command that its arguments name and returns an exit code.

use std::process::ExitCode;

use quartermaster::cli::Cli;

// Faster here than the allocators of glibc and jemalloc. It returns freed memory to the system after a second, so that
// huge pages stay intact.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    Cli::main()
}
