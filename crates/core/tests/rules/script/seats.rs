//! The commands of the golden scripts for seats.

use std::error::Error;
use std::fmt::Write as _;

use goldenscript::ArgumentConsumer;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::license::Term;
use quartermaster_core::domain::name::{Map, Name, Set};
use quartermaster_core::domain::seat::event::SeatEvent;
use quartermaster_core::domain::seat::rules::{ChangeSeatRules, Principal};
use quartermaster_core::domain::seat::{Checkout, Need, OverflowPolicy, SeatCommand};
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::Moment;

use crate::script::span;

type Failure = Box<dyn Error>;

/// A command about seats; `None` when `word` is none of theirs.
pub(crate) fn command(
    tokens: &mut u8,
    word: &str,
    args: &mut ArgumentConsumer<'_>,
) -> Result<Option<Command>, Failure> {
    let command = match word {
        "seats" => return license(args).map(Some),
        "take" => take(tokens, args)?,
        "beat" => SeatCommand::Heartbeat { id: id(args)? },
        "claim" => SeatCommand::Claim { id: id(args)?, hash: fresh(tokens) },
        "return" => SeatCommand::Return { id: id(args)?, ending: None },
        "release" => SeatCommand::Release { id: id(args)?, even_borrowed: args.take_key("borrowed") == Some("true") },
        "borrow" => SeatCommand::Borrow { id: id(args)?, for_ms: span(args.next_pos().ok_or("for how long?")?)? },
        "reserve" => SeatCommand::Reserve {
            seat_type: next(args)?,
            principal: principal(args.next_pos().ok_or("for whom?")?)?,
            seats: args.next_pos().ok_or("how many?")?.parse()?,
        },
        "rules" => SeatCommand::SetRules { seat_type: next(args)?, changes: Box::new(changes(args)?), order: None },
        _other => return Ok(None),
    };
    Ok(Some(Command::Seat(command)))
}

fn fresh(tokens: &mut u8) -> [u8; 32] {
    *tokens += 1;
    [*tokens; 32]
}

fn next(args: &mut ArgumentConsumer<'_>) -> Result<Name, Failure> {
    Ok(args.next_pos().ok_or("which?")?.into())
}

fn id(args: &mut ArgumentConsumer<'_>) -> Result<u64, Failure> {
    Ok(args.next_pos().ok_or("which?")?.parse()?)
}

fn principal(text: &str) -> Result<Principal, Failure> {
    Principal::parse(text).ok_or_else(|| format!("{text} is no user: and no group:").into())
}

fn principals(text: &str) -> Result<Set<Principal>, Failure> {
    text.split(',').filter(|word| !word.is_empty()).map(principal).collect()
}

/// `seats LICENSE TYPE COUNT`: a license of seats.
fn license(args: &mut ArgumentConsumer<'_>) -> Result<Command, Failure> {
    let (name, seat_type) = (next(args)?, next(args)?);
    let count = args.next_pos().ok_or("how many?")?.parse()?;
    let workers = args.take_key("workers").map_or(Ok(0), str::parse)?;
    let mut license = quartermaster_testkit::world::seats(&name, &seat_type, count, workers);
    if let Some(expires) = args.take_key("expires") {
        license.expires = Moment(quartermaster_testkit::world::START + span(expires)?);
    }
    let fixed = args.take_key("choose") == Some("false");
    for term in &mut license.terms {
        if let Term::Seats(grant) = term {
            grant.can_choose_workers = !fixed;
        }
    }
    Ok(Command::InstallLicense { license: Box::new(license), replaced: None })
}

fn take(tokens: &mut u8, args: &mut ArgumentConsumer<'_>) -> Result<SeatCommand, Failure> {
    let token = args.take_key("token") != Some("false");
    Ok(SeatCommand::Checkout {
        request: Checkout {
            seat_type: args.next_pos().map(Name::from),
            workers: args.take_key("workers").map(str::parse).transpose()?,
            overflow_policy: if args.take_key("over") == Some("refuse") {
                OverflowPolicy::Refuse
            } else {
                OverflowPolicy::Clamp
            },
            hash: token.then(|| fresh(tokens)),
            queue: args.take_key("queue") == Some("true"),
            address: args.take_key("from").unwrap_or("::1").into(),
            client: args.take_key("client").unwrap_or_default().into(),
        },
        short_lease: false,
    })
}

fn changes(args: &mut ArgumentConsumer<'_>) -> Result<ChangeSeatRules, Failure> {
    let limit =
        |text: &str| -> Result<Option<u32>, Failure> { Ok(if text == "none" { None } else { Some(text.parse()?) }) };
    let priority = |pair: &str| -> Result<(Principal, u8), Failure> {
        let (who, priority) = pair.rsplit_once('=').ok_or("who=priority")?;
        Ok((principal(who)?, priority.parse()?))
    };
    Ok(ChangeSeatRules {
        allow: args
            .take_key("allow")
            .map(|text| if text == "all" { Ok(None) } else { principals(text).map(Some) })
            .transpose()?,
        deny: args.take_key("deny").map(principals).transpose()?,
        per_user: args.take_key("per_user").map(limit).transpose()?,
        per_address: args.take_key("per_address").map(limit).transpose()?,
        priorities: args
            .take_key("priorities")
            .map(|text| text.split(',').map(priority).collect::<Result<Map<_, _>, _>>())
            .transpose()?,
        lease_ms: args.take_key("lease").map(span).transpose()?,
        place_ms: args.take_key("place").map(span).transpose()?,
        borrow_seats: args.take_key("borrow").map(str::parse).transpose()?,
        borrow_ms: args.take_key("borrow_for").map(span).transpose()?,
    })
}

/// An event as the scripts show it.
pub(crate) fn fact(event: &SeatEvent) -> String {
    match event {
        SeatEvent::Taken { session, hash } => {
            let reserved = session.reservation.as_ref().map_or_default(|principal| format!(" kept for {principal}"));
            let token = if hash.is_some() { " with a token" } else { "" };
            let waited = if session.waited_ms > 0 { format!(" after {} ms", session.waited_ms) } else { String::new() };
            let (id, seat_type, user, workers) = (session.id, &session.seat_type, &session.user, session.workers);
            format!("Taken {id} of {seat_type} by {user}, {workers} workers{reserved}{token}{waited}")
        }
        SeatEvent::Queued { entry } => {
            let Need { least, most } = entry.need;
            format!("Queued {} for {} by {}, {least} to {most} workers", entry.id, entry.seat_type, entry.user)
        }
        SeatEvent::Kept { id, .. } => format!("Kept {id}"),
        SeatEvent::Claimed { id, token, version, .. } => format!("Claimed {id} with token {token} version {version}"),
        SeatEvent::Ended { ids, cause } => format!("Ended {ids:?}: {}", cause.name()),
        SeatEvent::Borrowed { id, until } => {
            format!(
                "Borrowed {id} for {} hours more",
                until.0.saturating_sub(quartermaster_testkit::world::START) / 3_600_000
            )
        }
        SeatEvent::Reserved { seat_type, principal, seats } => {
            format!("Reserved {seats} of {seat_type} for {principal}")
        }
        SeatEvent::RulesSet { seat_type, rules } => format!("RulesSet for {seat_type}: {rules:?}"),
        SeatEvent::OutageEnded { .. }
        | SeatEvent::Extended { .. }
        | SeatEvent::Bound { .. }
        | SeatEvent::Unbound { .. }
        | SeatEvent::Counted { .. }
        | SeatEvent::Assessed { .. }
        | SeatEvent::Finished { .. }
        | SeatEvent::LeaseShortened { .. }
        | SeatEvent::OrderSet { .. }
        | SeatEvent::LimitSet { .. }
        | SeatEvent::Chosen { .. }
        | SeatEvent::Dismissed { .. }
        | SeatEvent::ReservationsNamed { .. }
        | SeatEvent::CountExpired { .. } => format!("{event:?}"),
    }
}

/// Seat types with their sessions and queues.
pub(crate) fn show(state: &State) -> String {
    let mut out = String::new();
    let seats = &state.seats;
    for kind in seats.types.values() {
        let tally = seats.tally(&kind.name);
        let (name, count, workers) = (&kind.name, kind.count, kind.workers);
        writeln!(
            out,
            "{name}: {} of {count} held, {} of {workers} workers, {} kept, {} borrowed, {} wait",
            tally.held, tally.workers, tally.held_back, tally.borrowed, tally.waiting
        )
        .expect("writing to a string cannot fail");
        for (_, session) in seats.sessions.iter().filter(|(_, session)| session.seat_type == kind.name) {
            let left = session.ends.0.saturating_sub(state.now.0) / 1_000;
            writeln!(out, "  {} {} for {left} s", session.id, session.user).expect("writing to a string cannot fail");
        }
        for place in quartermaster_core::domain::seat::queue::in_order(seats, &kind.name) {
            let id = place.id;
            let position = quartermaster_core::domain::seat::queue::position(seats, place);
            let estimate = quartermaster_core::domain::seat::queue::estimate_ms(seats, &place.seat_type, position);
            writeln!(out, "  {position}. {id} {} in about {estimate:?} ms", place.user)
                .expect("writing to a string cannot fail");
        }
    }
    out
}

/// The seat history, by day and type.
pub(crate) fn days(state: &State) -> String {
    let day = |((day, seat_type), totals): (&(_, Name), &_)| format!("{day} {seat_type}: {totals:?}\n");
    state.seats.days.iter().map(day).collect()
}
