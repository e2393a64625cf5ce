//! The signals that commands with a seat handle by themselves.

use std::future::poll_fn;
use std::task::Poll;

use signal_hook::consts::{SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2};
use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::Failure;

/// They end the wait for a seat.
pub(super) const ENDING: [i32; 4] = [SIGTERM, SIGINT, SIGHUP, SIGQUIT];
/// They are passed on to a job.
pub(super) const PASSED_ON: [i32; 6] = [SIGTERM, SIGINT, SIGHUP, SIGQUIT, SIGUSR1, SIGUSR2];

/// These signals, but SIGHUP not under `nohup`: a handler would undo that, for the job too.
pub(super) fn wanted(signals: &[i32]) -> Vec<i32> {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let ignored = status.lines().find_map(|line| u64::from_str_radix(line.strip_prefix("SigIgn:")?.trim(), 16).ok());
    let is_nohup = ignored.is_some_and(|mask| mask & (1 << (SIGHUP - 1)) != 0);
    signals.iter().copied().filter(|signal| !(is_nohup && *signal == SIGHUP)).collect()
}

pub(super) fn cannot_receive(error: std::io::Error) -> Failure {
    Failure::failed(format!("signals cannot be received: {error}"))
}

pub(super) struct Signals(Vec<(i32, Signal)>);

impl Signals {
    pub(super) fn new(signals: &[i32]) -> Result<Signals, Failure> {
        let streams = wanted(signals).into_iter().map(|number| Ok((number, signal(SignalKind::from_raw(number))?)));
        streams.collect::<Result<_, _>>().map(Signals).map_err(cannot_receive)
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
