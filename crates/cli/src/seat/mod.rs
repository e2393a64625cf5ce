//! `seat`: lists, takes, returns, reserves and borrows floating seats, and runs programs that need them.
//!
//! [`quartermaster_core::domain::seat`] defines the terms that these commands use.

pub(super) mod bind;
mod change;
pub mod job_seats;
mod proof;
mod rule_lists;
pub(super) mod run;
mod sharing;
mod signals;
mod take;
mod vendor;

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Subcommand;
use quartermaster_client::types::{BeatRequest, BorrowRequest, NewReservation, ReleaseRequest, SeatState};
use quartermaster_client::{Client, ClientError, Reply, Request};
use quartermaster_presentation::borrow_proof::STAYS_BORROWED;
use quartermaster_presentation::columns;
use quartermaster_presentation::fields::pointer;
use quartermaster_types::duration::millis;
use quartermaster_types::quantity;
use serde_json::Value;

use super::print::{Field, Kind};
use super::{Context, Failure, Response, files, labels, new_credential, print};
use crate::accounting::period::PeriodOptions;
use crate::warnings::{self, Object};

const EXAMPLES: &str = "\
Examples:
  quartermaster seat list
  quartermaster seat show review
  quartermaster seat sessions --type review --state held
  quartermaster seat run review --wait 2h -- ./solve input
  quartermaster seat take review --workers 2 --wait 10m --token-out seat.token
  quartermaster seat beat 17
  quartermaster seat return 17
  quartermaster seat return review
  quartermaster seat release 17
  quartermaster seat queue review
  quartermaster seat reserve review group:lab 5
  quartermaster seat rules review --per-user 2 --lease 5m --borrow-seats 10
  quartermaster seat rules review --deny user:bob --append
  quartermaster seat rules review --order fair
  quartermaster seat limit review group:lab 8
  quartermaster seat cancel ann --type review
  quartermaster seat bind sim --source eda --feature simulator --spare 1
  quartermaster seat unbind sim
  quartermaster seat borrow 17 --for 48h --out laptop.proof
  quartermaster seat verify laptop.proof --ca ca.pem
  quartermaster seat verify laptop.proof --issuer vendor.pem.pub --released 2027-03-01 \\
      --type solver --client laptop
  quartermaster seat proof 17 --nonce 5f3a9c0e --out fresh.proof
  quartermaster seat history review -o json";

#[derive(Debug, Subcommand)]
#[command(after_help = EXAMPLES)]
pub(super) enum SeatCommand {
    /// List seat types, with the number of licensed, used and available seats
    #[command(visible_alias = "ls")]
    List,
    /// Show a seat type with its rules, limits and reservations
    Show {
        /// Seat type
        name: String,
    },
    /// List your sessions and queue entries, or everyone's if you have the `view` permission
    Sessions {
        /// Show only this seat type
        #[arg(long = "type", value_name = "TYPE")]
        seat_type: Option<String>,
        /// Show only this user's sessions
        #[arg(long = "of", value_name = "USER")]
        holder: Option<String>,
        /// Show only sessions in this state: held, borrowed or waiting
        #[arg(long)]
        state: Option<String>,
    },
    /// Wait for a seat, and hold it while a program runs
    Run(run::Run),
    /// Take a seat, or wait in the queue for one
    Take(take::Take),
    /// Renew the lease of your session or queue entry
    Beat {
        /// Session id, user name, client name, or the type of which you have one seat
        id: String,
    },
    /// Return your seat, or leave the queue
    Return {
        /// Session id, user name, client name, or the type of which you have one seat
        id: String,
    },
    /// End another user's session or queue entry
    Release {
        /// Session id, user name or client name
        id: String,
        /// Release the seat even if it is borrowed, unless its license is site-bound; its holder can keep working
        /// offline until the proof expires
        #[arg(long)]
        even_borrowed: bool,
    },
    /// Cancel all waiting jobs of a user; their running jobs continue
    Cancel(sharing::Cancel),
    /// List your entries in a seat type's queue, or everyone's if you have the `view` permission
    Queue {
        /// Seat type
        name: String,
    },
    /// Reserve seats for a user or a group
    Reserve {
        /// Seat type
        name: String,
        /// User or group, as user:NAME or group:NAME
        #[arg(value_name = "FOR")]
        principal: String,
        /// Number of seats; 0 removes the reservation
        #[arg(value_parser = quantity::count::<u64>)]
        seats: u64,
    },
    /// Limit the seats that a user or a group may hold; further jobs wait, and others pass them
    Limit(sharing::Limit),
    /// Change the access rules, order and leases of a seat type; omitted options stay unchanged
    Rules(Box<change::Rules>),
    /// Queue for the seats of a FlexNet, RLM or other license server
    Bind(bind::Bind),
    /// Remove the binding of a seat type; running jobs keep their seats
    Unbind {
        /// Seat type
        name: String,
    },
    /// Borrow your seat for offline use, until a fixed time
    ///
    /// A seat of a vendor's site-bound license stays borrowed until that time. Returning it or borrowing it again for
    /// less does not free it sooner, and an operator cannot release it. Use --dry-run to see whether this applies.
    Borrow {
        /// Session id, user name, client name, or the type of which you have one seat
        id: String,
        /// How long to borrow the seat, such as 12h or 7d
        #[arg(long = "for", value_name = "TIME", value_parser = warnings::parse_duration)]
        span: Duration,
        /// Write the signed proof to this file, for `seat verify` or the vendor's program
        #[arg(long, value_name = "FILE")]
        out: Option<PathBuf>,
    },
    /// Get a signed proof that your seat is covered by a vendor's licenses
    Proof {
        /// Session id, user name, client name, or the type of which you have one seat
        id: String,
        /// Random hex digits to include in the proof; omit for a borrowed seat
        #[arg(long, value_name = "HEX")]
        nonce: Option<String>,
        /// Write the proof to this file [default: standard output]
        #[arg(long, value_name = "FILE")]
        out: Option<PathBuf>,
    },
    /// Verify a seat proof (offline)
    Verify(proof::Verify),
    /// Show the daily usage, peaks and denials of a seat type
    History {
        /// Seat type
        name: String,
        #[command(flatten)]
        period: PeriodOptions,
    },
}

const TYPES: [Field; 9] = [
    ("TYPE", pointer!(SeatType.product), Kind::Plain),
    ("SEATS", pointer!(SeatType.count), Kind::Plain),
    ("USED", pointer!(SeatType.used), Kind::Plain),
    ("FREE", pointer!(SeatType.free), Kind::Plain),
    ("RESERVED", pointer!(SeatType.kept), Kind::Plain),
    ("BORROWED", pointer!(SeatType.borrowed), Kind::Plain),
    ("WAITING", pointer!(SeatType.waiting), Kind::Plain),
    ("WORKERS", pointer!(SeatType.workers), Kind::Plain),
    ("FREE WORKERS", pointer!(SeatType.free_workers), Kind::Plain),
];

const TYPE: [Field; 22] = [
    ("Type", pointer!(SeatType.product), Kind::Plain),
    ("Description", pointer!(SeatType.description), Kind::Plain),
    ("Seats", pointer!(SeatType.count), Kind::Plain),
    ("Used", pointer!(SeatType.used), Kind::Plain),
    ("Free", pointer!(SeatType.free), Kind::Plain),
    ("Free but reserved", pointer!(SeatType.kept), Kind::Plain),
    ("Borrowed", pointer!(SeatType.borrowed), Kind::Plain),
    ("Proofs without a seat", pointer!(SeatType.proofs_without_seat), Kind::Plain),
    ("Waiting", pointer!(SeatType.waiting), Kind::Plain),
    ("Workers", pointer!(SeatType.workers), Kind::Plain),
    ("Free workers", pointer!(SeatType.free_workers), Kind::Plain),
    ("Can choose workers", pointer!(SeatType.can_choose_workers), Kind::Plain),
    ("Expires", pointer!(SeatType.expires), Kind::Time),
    ("Allow list", pointer!(SeatType.rules, SeatRules.allow), Kind::Plain),
    ("Deny list", pointer!(SeatType.rules, SeatRules.deny), Kind::Plain),
    ("Limit per user", pointer!(SeatType.rules, SeatRules.per_user), Kind::Plain),
    ("Limit per address", pointer!(SeatType.rules, SeatRules.per_address), Kind::Plain),
    ("Priorities", pointer!(SeatType.rules, SeatRules.priorities), Kind::Plain),
    ("Lease", pointer!(SeatType.rules, SeatRules.lease_ms), Kind::Span),
    ("Queue lease", pointer!(SeatType.rules, SeatRules.place_ms), Kind::Span),
    ("Borrow limit", pointer!(SeatType.rules, SeatRules.borrow_seats), Kind::Plain),
    ("Reservations", pointer!(SeatType.reservations), Kind::Plain),
];

const SESSIONS: [Field; 10] = [
    ("SEAT", pointer!(Seat.seat), Kind::Plain),
    ("TYPE", pointer!(Seat.product), Kind::Plain),
    ("STATE", pointer!(Seat.state), Kind::Plain),
    ("USER", pointer!(Seat.user), Kind::Plain),
    ("ADDRESS", pointer!(Seat.address), Kind::Plain),
    ("CLIENT", pointer!(Seat.client), Kind::Plain),
    ("WORKERS", pointer!(Seat.workers), Kind::Plain),
    ("SINCE", pointer!(Seat.since), Kind::ExactTime),
    ("ENDS", pointer!(Seat.ends), Kind::ExactTime),
    ("HELD FOR", pointer!(Seat.held_ms), Kind::Wait),
];

const SESSION: [Field; 12] = [
    ("Seat", pointer!(Seat.seat), Kind::Plain),
    ("State", pointer!(Seat.state), Kind::Plain),
    ("Type", pointer!(Seat.product), Kind::Plain),
    ("User", pointer!(Seat.user), Kind::Plain),
    ("Workers", pointer!(Seat.workers), Kind::Plain),
    ("Reservation", pointer!(Seat.reservation), Kind::Plain),
    ("Since", pointer!(Seat.since), Kind::ExactTime),
    ("Ends", pointer!(Seat.ends), Kind::ExactTime),
    ("Next beat in", pointer!(Seat.next_beat_in_ms), Kind::Wait),
    ("Position", pointer!(Seat.position), Kind::Plain),
    ("Estimated wait", pointer!(Seat.estimate_ms), Kind::Wait),
    ("Waited", pointer!(Seat.waited_ms), Kind::Wait),
];

const QUEUE: [Field; 9] = [
    ("POSITION", pointer!(Seat.position), Kind::Plain),
    ("SEAT", pointer!(Seat.seat), Kind::Plain),
    ("USER", pointer!(Seat.user), Kind::Plain),
    ("CLIENT", pointer!(Seat.client), Kind::Plain),
    ("SINCE", pointer!(Seat.since), Kind::ExactTime),
    ("ESTIMATE", pointer!(Seat.estimate_ms), Kind::Wait),
    ("WORKERS", pointer!(Seat.workers), Kind::Plain),
    ("REASON", pointer!(Seat.reason), Kind::Plain),
    ("LIMIT OF", pointer!(Seat.limit_of), Kind::Plain),
];

const DAYS: [Field; 12] = [
    ("DAY", pointer!(SeatDay.day), Kind::Plain),
    ("SEATS", pointer!(SeatDay.count), Kind::Plain),
    ("PEAK", pointer!(SeatDay.peak_used), Kind::Plain),
    ("PEAK WAITING", pointer!(SeatDay.peak_waiting), Kind::Plain),
    ("GRANTED", pointer!(SeatDay.granted), Kind::Plain),
    ("SERVED FROM QUEUE", pointer!(SeatDay.served), Kind::Plain),
    ("TRUE DENIALS", pointer!(SeatDay.true_denials), Kind::Plain),
    ("NO SEAT", pointer!(SeatDay.denied; "no_seats"), Kind::Plain),
    ("LEASES EXPIRED", pointer!(SeatDay.ended; "lease_ended"), Kind::Plain),
    ("WAITED", pointer!(SeatDay.waited_ms), Kind::Wait),
    ("PEAK BOUND SEATS", pointer!(SeatDay.peak_seats), Kind::Plain),
    ("STATE", pointer!(SeatDay.state), Kind::Plain),
];

impl SeatCommand {
    /// Returns true if the command changes rules, or the seats of other users.
    pub(crate) const fn affects_others(&self) -> bool {
        use SeatCommand::{Bind, Cancel, Limit, Release, Reserve, Rules, Unbind};
        matches!(self, Release { .. } | Cancel(_) | Reserve { .. } | Limit(_) | Rules(_) | Bind(_) | Unbind { .. })
    }

    pub(super) async fn run(self, context: &Context) -> Result<(), Failure> {
        let out = context.out;
        match self {
            SeatCommand::Verify(verify) => verify.run(context),
            SeatCommand::Run(_) => Err(Failure::failed("`seat run` must run in its own process")),
            SeatCommand::Take(take) => take.run(context).await,
            SeatCommand::Rules(rules) => rules.run(context).await,
            SeatCommand::Limit(limit) => limit.run(context).await,
            SeatCommand::Cancel(cancel) => cancel.run(context).await,
            SeatCommand::Bind(bind) => bind.run(context).await,
            SeatCommand::Unbind { name } => bind::unbind(context, &name).await,
            SeatCommand::List => list(context).await,
            SeatCommand::Show { name } => bind::show(context, &fetch(context, Request::seat_type(&name)).await?),
            SeatCommand::Sessions { seat_type, holder, state } => {
                let client = warnings::for_checked_filters(&context.client.connect()?);
                warnings::unknown(&client, Object::SeatType, seat_type.as_deref()).await;
                warnings::unknown(&client, Object::User, holder.as_deref()).await;
                let state = warnings::filter_value("state", state, SeatState::WORDS.iter().copied());
                let request = Request::sessions().query("all", true);
                let request = request.maybe("type", seat_type).maybe("user", holder).maybe("state", state);
                let sessions = client.send(request).await?.json()?;
                out.of(columns::SESSIONS).if_empty("no sessions found").list(&sessions, &session_columns(context))
            }
            SeatCommand::Beat { id } => {
                let (client, id) = session(context, id).await?;
                let request = Request::beat_session(id, &BeatRequest::default());
                let seat = as_holder(context, &client, request).await?.json()?;
                if let Some(seats) = seat.pointer(pointer!(Seat.unlicensed_seats)) {
                    print::say(&format!("warning: held seats of this type exceed the licensed number by {seats}"));
                }
                out.one(&seat, &SESSION)
            }
            SeatCommand::Return { id } => return_seat(context, id).await,
            SeatCommand::Release { id, even_borrowed } => {
                let client = context.client.connect()?;
                let id = labels::seat(&client, id).await?;
                client.release_session(id, &ReleaseRequest { even_borrowed }).await?;
                out.say(&format!("released {id}"));
                Ok(())
            }
            SeatCommand::Queue { name } => {
                let queue = fetch(context, Request::seat_queue(&name).query("all", true)).await?;
                let listed = queue.pointer(print::ITEMS).and_then(Value::as_array).map_or(0, Vec::len);
                if queue["total"].as_u64().is_some_and(|total| total > listed as u64) {
                    out.say(&format!(
                        "total waiting: {}; listing other users requires the `view` permission",
                        queue["total"]
                    ));
                }
                out.if_empty("no queue entries found").list(&queue, &queue_columns(context, &queue))
            }
            SeatCommand::Reserve { name, principal, seats } => reserve(context, &name, &principal, seats).await,
            SeatCommand::Borrow { id, span, out: file } => borrow(context, id, span, file.as_deref()).await,
            SeatCommand::Proof { id, nonce, out: file } => {
                let (client, id) = session(context, id).await?;
                let request = Request::seat_proof(id).maybe("nonce", nonce);
                let proof = as_holder(context, &client, request).await?.text() + "\n";
                match file {
                    Some(file) => files::write(&file, proof.as_bytes()),
                    None => out.text(&proof),
                }
            }
            SeatCommand::History { name, period } => history(context, &name, &period).await,
        }
    }
}

async fn list(context: &Context) -> Result<(), Failure> {
    let types = fetch(context, Request::seat_types().query("all", true)).await?;
    context.out.of(columns::SEAT_TYPES).if_empty("no seat types found").list(&types, &bind::columns(context, &types))
}

/// Returns the columns of `seat sessions`. A table shows the duration before the times, because a narrow terminal hides
/// the last columns. CSV keeps it last, because programs may read the columns by position.
fn session_columns(context: &Context) -> [Field; 10] {
    let mut columns = SESSIONS;
    if !context.out.is_csv() {
        // Move the last column, HELD FOR, in front of SINCE and ENDS.
        columns[SESSIONS.len() - 3..].rotate_right(1);
    }
    columns
}

/// Returns the columns of `seat queue`. A table shows the reason after the user, and the limit only if a job has one.
fn queue_columns(context: &Context, queue: &Value) -> Vec<Field> {
    let mut columns = QUEUE.to_vec();
    if context.out.is_csv() {
        return columns;
    }

    // Move the last two columns, REASON and LIMIT OF, in front of CLIENT.
    columns[3..].rotate_right(2);
    let mut entries = queue.pointer(print::ITEMS).and_then(Value::as_array).into_iter().flatten();
    if entries.all(|entry| entry.pointer(pointer!(Seat.limit_of)).is_none()) {
        columns.retain(|(_, at, _)| *at != pointer!(Seat.limit_of));
    }
    columns
}

async fn reserve(context: &Context, name: &str, principal: &str, seats: u64) -> Result<(), Failure> {
    sharing::check_principal(principal)?;
    let request = Request::reserve_seats(name, principal, &NewReservation::new(seats));
    bind::show(context, &context.client.connect()?.send(request).await?.json()?)
}

/// Connects to the cluster, and resolves `name` to the id of a session.
async fn session(context: &Context, name: String) -> Result<(Client, u64), Failure> {
    let client = context.client.connect()?;
    labels::own_seat(&client, name).await.map(|id| (client, id))
}

/// Sends a request about the caller's own seat.
async fn as_holder(context: &Context, client: &Client, request: Request) -> Result<Reply, Failure> {
    client.send(request).await.map_err(|error| holder_failure(context, error))
}

/// Converts the error of a request about the caller's own seat. A seat token is deleted when its session ends, so a node
/// then reports invalid credentials instead of an ended session. A hint explains that.
fn holder_failure(context: &Context, error: ClientError) -> Failure {
    match error {
        ClientError::Refused { status: 401, .. } if context.client.has_token() => {
            Failure::from(error).hint("if you used a seat's token, that session has ended; take a new seat")
        }
        other => other.into(),
    }
}

/// Returns a seat, and confirms that unless the node warns that the seat stays borrowed.
async fn return_seat(context: &Context, name: String) -> Result<(), Failure> {
    let (client, id) = session(context, name).await?;
    let sent = client.send_for_warnings(Request::return_session(id)).await;
    let (_, node_warnings) = sent.map_err(|error| holder_failure(context, error))?;

    for warning in &node_warnings {
        warnings::warn(warning);
    }
    if !node_warnings.iter().any(|warning| warning.starts_with(STAYS_BORROWED)) {
        context.out.say(&format!("returned seat {id}"));
    }
    Ok(())
}

/// Borrows a seat. That cannot be undone, because a proof cannot be revoked, so the file is checked first.
async fn borrow(context: &Context, name: String, span: Duration, file: Option<&Path>) -> Result<(), Failure> {
    let is_dry_run = context.client.is_dry_run();
    if let Some(file) = file
        && !is_dry_run
    {
        new_credential::check_overwritable(file)?;
    }

    let (client, id) = session(context, name).await?;
    let request = Request::borrow_session(id, &BorrowRequest::new(millis(span)));
    let borrowed = match Response::to(request, &client).await {
        Ok(borrowed) => borrowed,
        Err(error) => return Err(borrow_failure(&client, error).await),
    };

    match proof::save(context, &client, borrowed, file).await {
        Err(failure) if !is_dry_run && failure != Failure::broken_pipe() => {
            Err(failure.hint(format!("seat {id} is borrowed nevertheless; repeat the command to get its proof")))
        }
        result => result,
    }
}

/// Converts the error of a request to borrow. A seat token cannot borrow once the login that took the seat has ended.
/// The node then responds with 401 although the token is still valid, so a hint explains the cause.
async fn borrow_failure(client: &Client, error: ClientError) -> Failure {
    let is_rejected = matches!(error, ClientError::Refused { status: 401, .. });
    if is_rejected && client.whoami().await.is_ok_and(|caller| caller.seat.is_some()) {
        return Failure::from(error).hint(
            "the login or token that took this seat has ended, so the seat token can only keep and return it; \
             borrow the seat with its user's credentials",
        );
    }
    error.into()
}

async fn history(context: &Context, name: &str, period: &PeriodOptions) -> Result<(), Failure> {
    let client = context.client.connect()?;
    let request = period.add_to(Request::seat_days(name));
    context.out.if_empty("no seat usage found in this period").list(&client.send(request).await?.json()?, &DAYS)
}

async fn fetch(context: &Context, request: Request) -> Result<Value, Failure> {
    Ok(context.client.connect()?.send(request).await?.json()?)
}
