//! The standalone client: the `quartermaster` command without the server. It uses the system's allocator, because
//! mimalloc would add gigabytes of address space to every job.

use std::process::ExitCode;

use quartermaster_cli::{Cli, NoServer};

fn main() -> ExitCode {
    Cli::main(NoServer)
}
