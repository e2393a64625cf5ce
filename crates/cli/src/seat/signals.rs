//! Signal handling for commands that hold a seat and must return it before they exit.
//!
//! A program inherits the signals that were ignored, except for SIGPIPE, which always has its default action.

use std::future::poll_fn;
use std::process::{Command, Stdio};
use std::sync::LazyLock;
use std::task::Poll;

use signal_hook::consts::{SIGALRM, SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2, SIGWINCH};
use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::Failure;

/// Signals that cancel the wait for a seat.
pub(super) const TERMINATING: [i32; 5] = [SIGTERM, SIGINT, SIGHUP, SIGQUIT, SIGALRM];
/// Signals that `seat run` forwards to its program.
pub(super) const FORWARDED: [i32; 8] = [SIGTERM, SIGINT, SIGHUP, SIGQUIT, SIGALRM, SIGUSR1, SIGUSR2, SIGWINCH];

/// Those of [`FORWARDED`] that this process has inherited as ignored, as under `nohup` or `trap ''`. Installing a handler
/// undoes that, also for later child processes, so this must first be read before any is installed.
pub(super) static IGNORED: LazyLock<Vec<i32>> = LazyLock::new(|| {
    let deliverable = deliverable(&FORWARDED);
    FORWARDED.into_iter().filter(|signal| !deliverable.contains(signal)).collect()
});

/// Returns those of `signals` that are not in [`IGNORED`].
pub(super) fn not_ignored(signals: &[i32]) -> Vec<i32> {
    signals.iter().copied().filter(|signal| !IGNORED.contains(signal)).collect()
}

/// Returns those of `signals` that this process does not ignore now.
fn deliverable(signals: &[i32]) -> Vec<i32> {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| u64::from_str_radix(line.strip_prefix("SigIgn:")?.trim(), 16).ok());
    match mask {
        Some(mask) => signals.iter().copied().filter(|signal| mask & (1 << (signal - 1)) == 0).collect(),
        None => trapped_by_shell(signals).unwrap_or_else(|| signals.to_vec()),
    }
}

/// Returns those of `signals` that a child shell can trap, which POSIX forbids for the ones that it inherits as ignored.
/// Without `/proc`, safe Rust has no other way to find out.
fn trapped_by_shell(signals: &[i32]) -> Option<Vec<i32>> {
    let script = r#"for number; do trap "echo $number" "$number"; kill -"$number" $$; done"#;
    let mut shell = Command::new("/bin/sh");
    shell.args(["-c", script, "sh"]).args(signals.iter().map(i32::to_string)).stdin(Stdio::null());
    let output = shell.output().ok().filter(|output| output.status.success())?;
    String::from_utf8_lossy(&output.stdout).lines().map(|line| line.parse().ok()).collect()
}

/// Terminates this process with `signal`. Returns only in PID 1, which the kernel protects from its own signals.
pub(super) fn die_of(signal: i32) {
    if std::process::id() != 1 {
        drop(signal_hook::low_level::emulate_default_handler(signal));
    }
}

pub(super) fn cannot_handle(error: std::io::Error) -> Failure {
    Failure::failed(format!("cannot install a signal handler: {error}"))
}

/// A stream of the signals that this process receives.
pub(super) struct Signals(Vec<(i32, Signal)>);

impl Signals {
    /// Listens for those of `signals` that are not ignored.
    pub(super) fn new(signals: &[i32]) -> Result<Signals, Failure> {
        let mut stream = Signals(Vec::new());
        stream.add(&not_ignored(signals)).map_err(cannot_handle)?;
        Ok(stream)
    }

    /// Also listens for `signals`, even if they are ignored.
    pub(super) fn add(&mut self, signals: &[i32]) -> std::io::Result<()> {
        for &number in signals {
            if self.0.iter().all(|(known, _)| *known != number) {
                self.0.push((number, signal(SignalKind::from_raw(number))?));
            }
        }
        Ok(())
    }

    pub(super) async fn next(&mut self) -> i32 {
        poll_fn(|cx| {
            let ready =
                self.0.iter_mut().find_map(|(number, stream)| stream.poll_recv(cx).is_ready().then_some(*number));
            ready.map_or(Poll::Pending, Poll::Ready)
        })
        .await
    }
}
