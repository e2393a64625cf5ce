//! The `quartermaster` binary: runs the command that its arguments name and returns an exit code.

use std::process::ExitCode;

use quartermaster_console::Manual;

// Faster here than the allocators of glibc and jemalloc. It returns freed memory to the system after a second, so that
// huge pages stay intact.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

// Makes cargo link this binary again when `scripts/setup` selects another build of RocksDB.
const _: Option<&str> = option_env!("QM_ROCKSDB_LINKED");

macro_rules! pages {
    ($($path:literal)*) => { &[$(($path, include_str!(concat!("../docs/", $path)))),*] };
}

/// Embedded here rather than in the console, so that a change to the manual recompiles only this file.
const MANUAL: Manual = Manual {
    index: include_str!("../README.md"),
    pages: pages!(
        "agent.md" "api.md" "architecture.md" "audit.md" "budgets.md" "cli.md" "concepts.md"
        "configuration.md" "console.md" "containers.md" "design.md" "development.md"
        "dialects/elastic.md" "dialects/immuta.md" "dialects/nuix.md" "dialects/redis.md" "dialects/splunk.md"
        "engine.md" "flexnet.md" "forecast.md" "formats.md" "guarantees.md" "install.md" "journal.md"
        "kubernetes.md" "licensing.md" "monitoring.md" "oidc.md" "operations.md" "performance.md"
        "reporting.md" "routes.md" "seats.md" "security.md" "sizing.md" "sources.md"
        "statements.md" "tour.md" "tutorial.md" "upgrading.md" "vendors.md" "what-if.md"
    ),
    screenshot: include_bytes!("../docs/console.png"),
};

fn main() -> ExitCode {
    quartermaster_admin::main(MANUAL)
}
