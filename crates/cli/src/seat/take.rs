//! `seat take`: takes a seat, or waits in the queue for one. On failure, no seat is held.
//!
//! The command exits while the seat is held, so its caller has to send the heartbeats and return the seat.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use quartermaster_client::types::{Refusal, SeatAnswer, SeatState};
use quartermaster_client::{ClientError, SeatError, SeatRequest};
use quartermaster_types::quantity::counted;
use serde_json::json;

use super::SESSION;
use super::signals::{Signals, TERMINATING, die_of};
use crate::new_credential::{check_writable, keep_if_shown};
use crate::{Context, Failure, files, print, warnings};

/// The options that `seat take` and `seat run` share.
#[derive(Debug, Args)]
pub(super) struct SeatOptions {
    /// Number of workers [default: 1 if the type has workers, or the type's fixed number]; for a bound type, the number
    /// of seats that the program checks out
    #[arg(long)]
    workers: Option<u64>,
    /// Fail instead of accepting a seat with fewer workers than requested
    #[arg(long)]
    refuse: bool,
    /// How long to wait if no seat is free, such as 10m
    #[arg(long, value_name = "TIME", value_parser = warnings::parse_duration)]
    wait: Option<Duration>,
    /// Name that identifies this client, such as a host name or a job id; if it is empty, `seat run` uses the host, the
    /// job or process id, and the program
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
    /// Write the session's token to this file, which must not exist; the token is valid until the session ends
    #[arg(long, value_name = "FILE")]
    token_out: Option<PathBuf>,
}

impl Take {
    pub(super) async fn run(self, context: &Context) -> Result<(), Failure> {
        // Check the path first, so that the user does not wait for a seat whose token cannot be saved.
        if let Some(path) = &self.token_out
            && !context.client.is_dry_run()
        {
            check_writable(path)?;
        }

        let request = self.options.request(self.name.clone());
        let mut client = context.client.connect()?.expecting_seats(std::slice::from_ref(&request));
        let mut signals = Signals::new(&TERMINATING)?;
        if self.options.wait.is_some() {
            client = client.with_random_start();
            // Fail immediately on a wrong address. The checkout would keep waiting for the cluster instead.
            tokio::select! {
                identity = client.whoami() => match identity {
                    Ok(_) | Err(ClientError::NotServed { .. }) => {}
                    Err(error) => return Err(error.into()),
                },
                signal = signals.next() => return Err(ended_by(signal)),
            }
        }

        // A signal cancels the checkout instead of killing the process, so that the client can leave the queue.
        let spinner = print::spinner("waiting for a seat");
        let mut signal = None;
        let cancel = async { signal = Some(signals.next().await) };
        let progress = |text: &str| spinner.set_message(print::plain(text));
        let with_token = self.token_out.is_some();
        let response = client.check_out(&request, with_token, cancel, progress).await;
        spinner.finish_and_clear();
        let response = match (response, signal) {
            (Ok(response), _) => response,
            (Err(_), Some(signal)) => return Err(ended_by(signal)),
            (Err(error), None) => return Err(failure(error)),
        };

        if let Some(requested) = request.workers
            && response.seat.state != SeatState::Waiting
            && response.seat.workers < requested
        {
            let granted = counted(response.seat.workers, "worker");
            warnings::warn(&format!("the seat has {granted} instead of {requested}; use --refuse to insist on all"));
        }

        // If the command fails, its caller will not return the seat, which would stay taken until its lease ends.
        let result = self.write_output(context, &response);
        if let Err(failure) = &result
            && *failure != Failure::broken_pipe()
        {
            drop(client.return_session(response.seat.seat).await);
        }
        result
    }

    /// Saves the token if one was requested, and prints the session.
    fn write_output(&self, context: &Context, response: &SeatAnswer) -> Result<(), Failure> {
        let show = || context.out.one(&json!(response.seat), &SESSION);
        let (Some(path), Some(token)) = (&self.token_out, &response.token) else { return show() };
        let is_private = true;
        files::write_new(path, token.as_bytes(), is_private)?;
        keep_if_shown(path, show())
    }
}

/// Terminates the process as the signal would have. Ctrl-C produces an exit code instead, as in other commands.
fn ended_by(signal: i32) -> Failure {
    if signal != signal_hook::consts::SIGINT {
        die_of(signal);
    }
    Failure::interrupted()
}

/// Converts the error, replacing hints that name API fields with hints that name flags.
pub(super) fn failure(error: SeatError) -> Failure {
    let error = match error {
        SeatError::Client(error) => error,
        SeatError::Unlicensed(error) => return Failure::refused(error.to_string()),
        late @ SeatError::TimedOut { .. } => return Failure::refused(late.to_string()).hint("use a longer --wait"),
        other => return Failure::refused(other.to_string()),
    };

    let hint = match error.refusal() {
        Some(Refusal::NoSeatLeft { .. }) => "use --wait 10m to wait in the queue, or ask a holder to return a seat",
        // The limit of a user or group is the cause, so the hints about the type's workers do not apply.
        Some(Refusal::NoWorkersLeft { limit_of: Some(_), .. }) => return error.into(),
        Some(Refusal::NoWorkersLeft { asked, workers, .. }) if asked > workers => {
            "request fewer, because the type does not have that many; `seat run base hpc=28` sets an amount for each type"
        }
        Some(Refusal::NoWorkersLeft { free: 0, .. }) => {
            "each seat needs a worker; use --wait 10m to wait in the queue, or ask a holder to return a seat"
        }
        Some(Refusal::NoWorkersLeft { .. }) => "request fewer workers, or use --wait 10m to wait in the queue",
        Some(Refusal::TooMany { .. }) => "use --wait, or a longer one, to wait until other jobs have finished",
        // The node's own message is about a held seat, but here the job was still waiting.
        Some(Refusal::SeatEnded { seat, .. }) => {
            let message = format!(
                "request {seat} has lost its place in the queue: it was cancelled or released, or its user was denied"
            );
            let hint = "if nobody did that, the job was suspended or cut off until its place expired";
            return Failure { message, ..Failure::from(error) }.hint(hint);
        }
        _ => return error.into(),
    };
    Failure::from(error).hint(hint)
}
