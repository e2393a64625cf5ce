//! `seat take`: takes a seat with a whole lease, or waits in the queue for one. If it fails, it holds nothing.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use quartermaster_client::types::Refusal;
use quartermaster_client::{SeatError, SeatRequest};
use quartermaster_types::duration;
use serde_json::json;

use super::SESSION;
use super::signals::{Signals, TERMINATING, die_of};
use crate::new_credential::check_writable;
use crate::{Context, Failure, files, print};

/// The options that `seat take` and `seat run` share.
#[derive(Debug, Args)]
pub(super) struct SeatOptions {
    /// How many workers; absent: one if the type has workers, or its fixed number
    #[arg(long)]
    workers: Option<u64>,
    /// Fail instead of taking a seat with fewer workers
    #[arg(long)]
    refuse: bool,
    /// How long to wait when no seat is free, such as 10m
    #[arg(long, value_name = "TIME", value_parser = duration::parse)]
    wait: Option<Duration>,
    /// A name for this client, such as a host or a job
    #[arg(long, default_value = "")]
    client: String,
}

impl SeatOptions {
    pub(super) fn request(&self, seat_type: Option<String>) -> SeatRequest {
        let mut request = SeatRequest::default();
        request.product = seat_type;
        request.workers = self.workers;
        request.all_workers = self.refuse;
        request.wait = self.wait;
        request.client.clone_from(&self.client);
        request
    }
}

#[derive(Debug, Args)]
pub(crate) struct Take {
    /// Seat type [default: the first type that has a free seat for you]
    name: Option<String>,
    #[command(flatten)]
    options: SeatOptions,
    /// File for a token that is valid exactly as long as the session lives; it must not exist yet
    #[arg(long, value_name = "FILE")]
    token_out: Option<PathBuf>,
}

impl Take {
    pub(super) async fn run(self, context: &Context) -> Result<(), Failure> {
        self.token_out.as_deref().filter(|_| !context.client.is_dry_run()).map(check_writable).transpose()?;
        let client = context.client.connect()?;
        let (mut signals, mut signal) = (Signals::new(&TERMINATING)?, None);
        if self.options.wait.is_some() {
            // A wrong address fails at once. Later, the cluster is waited for.
            tokio::select! {
                known = client.whoami() => drop(known?),
                signal = signals.next() => return Err(ended_by(signal)),
            }
        }
        let (request, spinner) = (self.options.request(self.name.clone()), print::spinner("waiting for a seat"));
        let cancel = async { signal = Some(signals.next().await) };
        let progress = |text: &str| spinner.set_message(print::plain(text));
        let response = client.check_out(&request, self.token_out.is_some(), cancel, progress).await;
        spinner.finish_and_clear();
        let response = response.map_err(|error| signal.map_or_else(|| failure(error), ended_by))?;
        let file = self.token_out.as_deref().zip(response.token.as_ref());
        let written = file.map_or(Ok(()), |(path, token)| files::write_new(path, token.as_bytes(), true));
        let shown = written.and_then(|()| context.out.one(&json!(response.seat), &SESSION));
        if shown.as_ref().is_err_and(|failure| *failure != Failure::broken_pipe()) {
            drop(client.return_session(response.seat.seat).await);
        }
        shown
    }
}

/// Ends the program as the signal would have. Ctrl-C has an exit code, as with every command.
fn ended_by(signal: i32) -> Failure {
    if signal != signal_hook::consts::SIGINT {
        die_of(signal);
    }
    Failure::interrupted()
}

/// The API's hints name fields of the request. Here they are flags.
pub(super) fn failure(error: SeatError) -> Failure {
    let error = match error {
        SeatError::Client(error) => error,
        SeatError::Unlicensed(error) => return Failure::refused(error.to_string()),
        other => return Failure::refused(other.to_string()).hint("wait longer, with --wait"),
    };
    let hint = match error.refusal() {
        Some(Refusal::NoSeatLeft { .. }) => "wait in the queue with --wait 10m, or have a seat returned or released",
        Some(Refusal::NoWorkersLeft { .. }) => {
            "ask for fewer workers, let it be clamped, or wait in the queue with --wait 10m"
        }
        _ => return error.into(),
    };
    Failure::from(error).hint(hint)
}
