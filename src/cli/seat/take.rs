//! `seat take`: takes a seat, or waits in the queue for one. While it waits, it repeats the request with the same
//! idempotency key, so that a lost response or a failed node costs neither the seat nor the queue entry.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use serde_json::json;
use tokio::time::Instant;

use super::SESSION;
use crate::cli::{Answer, Context, Failure, files, print};
use crate::client::types::{Refusal, Seat, SeatAnswer, SeatState};
use crate::client::{ClientError, Request};
use crate::duration::{self, millis};
use crate::fields::name;

/// How long one request waits for a seat. The queue entry is kept from one request to the next.
const MAX_REQUEST_WAIT: Duration = Duration::from_secs(20);

#[derive(Debug, Args)]
pub(in crate::cli) struct Take {
    /// The seat type; absent: the first one that has a free seat for you
    name: Option<String>,
    /// How many workers; absent: one, or the type's fixed number
    #[arg(long)]
    workers: Option<u64>,
    /// Fail instead of taking a seat with fewer workers
    #[arg(long)]
    refuse: bool,
    /// How long to wait in the queue when no seat is free, such as 10m
    #[arg(long, value_name = "TIME", value_parser = duration::parse)]
    wait: Option<Duration>,
    /// File for a token that is valid exactly as long as the session lives
    #[arg(long, value_name = "FILE")]
    token_out: Option<PathBuf>,
    /// A name for this client, such as a host or a job
    #[arg(long, default_value = "")]
    client: String,
}

impl Take {
    pub(super) async fn run(self, context: &Context) -> Result<(), Failure> {
        let client = context.client.connect()?;
        let key = uuid::Uuid::new_v4().to_string();
        let deadline = self.wait.map(|wait| Instant::now() + wait);
        // The body must not change between requests, because they share the idempotency key.
        let request_wait = self.wait.unwrap_or_default().min(MAX_REQUEST_WAIT);
        let spinner = print::spinner("waiting in the queue");
        let response = loop {
            let body = json!({
                "type": self.name, "workers": self.workers, "over": if self.refuse { "refuse" } else { "clamp" },
                "token": self.token_out.is_some(), "queue": self.wait.is_some(), "wait_ms": millis(request_wait),
                "client": self.client,
            });
            let request = Request::post(["sessions"]).json(&body).key(&key).waiting(request_wait);
            let response = Answer::<SeatAnswer>::to(request, &client).await.map_err(in_flags)?;
            let is_last = context.client.is_dry_run() || deadline.is_none_or(|until| Instant::now() >= until);
            if response.seat.state != SeatState::Waiting || is_last {
                break response;
            }
            spinner.set_message(format!("waiting in the queue: {}", response.seat.position.unwrap_or_default()));
        };
        spinner.finish_and_clear();
        if response.seat.state == SeatState::Waiting && !context.client.is_dry_run() {
            return give_up(&client, &response.seat).await;
        }
        if let (Some(path), Some(token)) = (&self.token_out, &response.token) {
            files::write_new(path, token.as_bytes(), true)?;
        }
        context.out.one(&response.without(name!(SeatAnswer.token)), &SESSION)
    }
}

/// The API's hint names a field of the request. Here it is a flag.
fn in_flags(error: ClientError) -> Failure {
    let hint = match error.refusal() {
        Some(Refusal::NoSeatLeft { .. }) => "wait in the queue with --wait 10m, or have a seat returned or released",
        Some(Refusal::NoWorkersLeft { .. }) => {
            "ask for fewer workers, let it be clamped, or wait in the queue with --wait 10m"
        }
        _ => return error.into(),
    };
    Failure::from(error).hint(hint)
}

/// Leaves the queue after the wait timed out, so that nobody waits behind a client that has gone.
async fn give_up(client: &crate::client::Client, place: &Seat) -> Result<(), Failure> {
    let id = place.seat.to_string();
    client.send(Request::delete(["sessions", &id])).await?;
    let clients_ahead = place.position.unwrap_or(1) - 1;
    Err(Failure::refused(format!("no seat became free in time: {clients_ahead} were still ahead"))
        .hint("wait longer, with --wait"))
}
