//! Runs the gate's command, without a shell and with a time limit.

use std::fs::File;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group};
use tokio::time::{Instant, sleep};

use crate::config::gate::GateConfig;

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A command in its own process group, which is killed if the command is still running when this is dropped.
struct Running(Option<Child>);

impl Drop for Running {
    fn drop(&mut self) {
        let Some(mut child) = self.0.take() else { return };
        if matches!(child.try_wait(), Ok(None)) {
            if let Err(error) = kill_process_group(Pid::from_child(&child), Signal::KILL) {
                tracing::warn!(%error, "cannot kill the gate's command");
            }
            // A process that is stuck in the kernel does not exit at once, and must not block the agent.
            drop(std::thread::Builder::new().spawn(move || child.wait()));
        }
    }
}

/// Runs the command with `input` as its standard input. Its error output goes to the agent's.
pub(crate) async fn run(gate: &GateConfig, input: File) -> Result<(), String> {
    let Some((program, arguments)) = gate.command.split_first() else { return Ok(()) };
    let mut command = Command::new(program);
    command.args(arguments).stdin(input).stdout(Stdio::null()).env_remove("NOTIFY_SOCKET").process_group(0);
    let mut running = Running(Some(command.spawn().map_err(|error| format!("cannot start {program}: {error}"))?));
    let deadline = Instant::now() + gate.command_timeout;
    while let Some(child) = running.0.as_mut().filter(|_| Instant::now() < deadline) {
        sleep(POLL_INTERVAL).await;
        match child.try_wait().map_err(|error| format!("cannot wait for {program}: {error}"))? {
            Some(status) if status.success() => return Ok(()),
            Some(status) => return Err(format!("{program} failed ({status})")),
            None => {}
        }
    }
    Err(format!("{program} was killed after {} ms", gate.command_timeout.as_millis()))
}
