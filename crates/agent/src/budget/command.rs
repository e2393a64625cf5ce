//! Runs the gate's command: a configured program that tells a log pipeline when a team nears or reaches its quota, or
//! may send again. It gets the changed states as CSV rows.

use std::fs::File;
use std::process::Command;

use crate::config::gate::GateConfig;
use crate::program;

/// Runs the command with `input` as its standard input.
pub(crate) async fn run(gate: &GateConfig, input: File) -> Result<(), String> {
    let Some((name, arguments)) = gate.command.split_first() else { return Ok(()) };
    match program::run(Command::new(name).args(arguments).stdin(input), gate.command_timeout, None).await {
        Ok((status, _)) if status.success() => Ok(()),
        Ok((status, _)) => Err(format!("{name} failed ({status})")),
        Err(error) => Err(error.to_string()),
    }
}
