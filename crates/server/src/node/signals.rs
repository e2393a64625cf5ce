//! Handles the signals that stop a node or reload its certificates.

use std::io;

use tokio::signal::unix::{self, SignalKind};

/// The action that a signal requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Signal {
    /// SIGTERM or SIGINT: shut down gracefully.
    Stop,
    /// SIGHUP: reload the certificates, and check the settings file.
    Reload,
}

/// The signals that a node handles.
pub(super) struct Signals {
    terminate: unix::Signal,
    interrupt: unix::Signal,
    hang_up: unix::Signal,
}

/// Registers the signal handlers.
pub(super) fn listen() -> io::Result<Signals> {
    Ok(Signals {
        terminate: unix::signal(SignalKind::terminate())?,
        interrupt: unix::signal(SignalKind::interrupt())?,
        hang_up: unix::signal(SignalKind::hangup())?,
    })
}

impl Signals {
    /// Waits for the next signal.
    pub(super) async fn next(&mut self) -> Signal {
        tokio::select! {
            _ = self.terminate.recv() => Signal::Stop,
            _ = self.interrupt.recv() => Signal::Stop,
            _ = self.hang_up.recv() => Signal::Reload,
        }
    }

    /// Returns the result of `work`, or `None` if a stop signal arrives first.
    pub(super) async fn unless_stopped<T>(&mut self, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            done = work => Some(done),
            () = self.wait_for_stop() => None,
        }
    }

    /// Waits for a stop signal, and ignores the others.
    pub(super) async fn wait_for_stop(&mut self) {
        while self.next().await != Signal::Stop {}
    }
}
