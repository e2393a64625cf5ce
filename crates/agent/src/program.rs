//! Runs a program from the agent's configuration, without a shell and with limits on time and output.

use std::io::{self, Read as _};
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group};
use tokio::time::{Instant, sleep};

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The reason why a program did not run to its end.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RunError {
    #[error("cannot start {0}: {1}")]
    Start(String, io::Error),
    #[error("cannot wait for {0}: {1}")]
    Wait(String, io::Error),
    #[error("{0} was killed after {ms} ms", ms = .1.as_millis())]
    Timeout(String, Duration),
    #[error("{0} printed more than {1} bytes")]
    TooLarge(String, usize),
}

/// A program in its own process group, which is killed if the program is still running when this is dropped.
struct ChildGuard(Option<Child>);

impl Drop for ChildGuard {
    fn drop(&mut self) {
        let Some(mut child) = self.0.take() else { return };
        if matches!(child.try_wait(), Ok(None)) {
            if let Err(error) = kill_process_group(Pid::from_child(&child), Signal::KILL) {
                tracing::warn!(%error, "cannot kill a program");
            }
            // A process that is stuck in the kernel does not exit at once, and must not block the agent.
            drop(std::thread::Builder::new().spawn(move || child.wait()));
        }
    }
}

/// Runs a program, and returns its exit status and its standard output. The output is discarded if `max_output` is
/// `None`. The program's error output goes to the agent's.
pub(crate) async fn run(
    command: &mut Command,
    timeout: Duration,
    max_output: Option<usize>,
) -> Result<(ExitStatus, Vec<u8>), RunError> {
    let name = command.get_program().to_string_lossy().into_owned();
    let cannot_wait = |error| RunError::Wait(name.clone(), error);

    command.stdout(if max_output.is_some() { Stdio::piped() } else { Stdio::null() });
    let spawned = command.env_remove("NOTIFY_SOCKET").process_group(0).spawn();
    let mut child = spawned.map_err(|error| RunError::Start(name.clone(), error))?;
    let pipe = child.stdout.take();
    let mut guard = ChildGuard(Some(child));

    // The pipe is polled, because a daemon that the program starts may keep it open after the program has exited.
    if let Some(pipe) = &pipe {
        rustix::io::ioctl_fionbio(pipe, true).map_err(|error| cannot_wait(error.into()))?;
    }
    let max_output = max_output.unwrap_or(0);
    let mut pipe = pipe.map(|pipe| pipe.take(max_output as u64 + 1));

    let mut output = Vec::new();
    let deadline = Instant::now() + timeout;
    while let Some(child) = guard.0.as_mut()
        && Instant::now() < deadline
    {
        sleep(POLL_INTERVAL).await;
        // The status is read before the output, so that the output is complete if the program has exited.
        let status = child.try_wait().map_err(cannot_wait)?;
        if let Some(pipe) = &mut pipe
            && let Err(error) = pipe.read_to_end(&mut output)
            && error.kind() != io::ErrorKind::WouldBlock
        {
            return Err(cannot_wait(error));
        }

        if output.len() > max_output {
            return Err(RunError::TooLarge(name, max_output));
        }
        if let Some(status) = status {
            return Ok((status, output));
        }
    }
    Err(RunError::Timeout(name, timeout))
}
