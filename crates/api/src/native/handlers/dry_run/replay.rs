//! Replays recent usage under a previewed change (`replay=30d` in a dry run), to show what effect it would have had.
//!
//! This runs after the handler, which has left the states before and after the change in `head.preview`. For example,
//! if a pool used 8, 12 and 9 GB, a replay with a quota of 10 GB reports one day over quota. A *meter* here is a stack
//! or a pool.
//!
//! The column `WAS OVER` shows what actually happened, with the quota at the time.

use std::sync::Arc;

use hex::FromHex as _;
use quartermaster_core::domain::account::license;
use quartermaster_core::domain::account::user::Right;
use quartermaster_core::domain::accounting::figure;
use quartermaster_core::domain::cluster::settings::MAX_RETENTION_DAYS;
use quartermaster_core::domain::engine::record::{Record, StoredRecord};
use quartermaster_core::domain::event::{DayUse, Event};
use quartermaster_core::domain::evolve;
use quartermaster_core::domain::license::LicenseId;
use quartermaster_core::domain::license::outlook;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::Day;
use quartermaster_core::projection::what_if::seats::{MAX_LISTED_REFUSALS, ReducedType, SeatReplay};
use quartermaster_core::projection::what_if::volume::{self, Meter, OverDay};
use quartermaster_replica::{Unavailable, View};
use quartermaster_types::quantity::human;

use crate::error::{ApiError, BadRequest};
use crate::native::handlers::{Call, Result, missing};
use crate::native::schema::{Replay, ReplayedDay, ReplayedSeat};
use crate::request::Head;
use crate::submit::Preview;

const REPLAY: &str = "replay";
/// The query parameter that names the license that a new one would replace.
const INSTEAD_OF: &str = "instead_of";
/// Maximum number of listed stacks and pools. Stacks come first.
const MAX_METERS: usize = 100;

/// Returns true if the request asks for a replay.
pub(in crate::native) fn is_requested(head: &Head) -> bool {
    head.param(REPLAY).is_some() || head.param(INSTEAD_OF).is_some()
}

/// Returns the number of days to replay.
pub(in crate::native) fn days(call: &Call) -> Result<Option<u32>> {
    if !is_requested(&call.head) {
        return Ok(None);
    }

    let bad = |what: String| ApiError::from(BadRequest::BadQuery { name: REPLAY, what });
    // `replay` does not imply a dry run, so that the path alone says whether a request can change anything.
    if !call.head.dry_run || !call.route.takes(REPLAY) {
        return Err(bad("only supported for pool and license changes under /api/v1/dry-run/".to_owned()));
    }
    call.caller().must(Right::View)?;

    let days = call.head.param(REPLAY).and_then(|text| text.strip_suffix('d')?.parse().ok());
    let days = days.filter(|days| (1..=MAX_RETENTION_DAYS).contains(days));
    days.map(Some).ok_or_else(|| bad(format!("expected a number of days from 1d to {MAX_RETENTION_DAYS}d")))
}

/// Replays the last `days` days under the change that the handler has previewed.
///
/// Volume is recomputed from the daily totals. Seats need a scan of the audit records, so they are replayed only if a
/// seat type shrinks.
pub(in crate::native) async fn answer(call: &Call, days: u32) -> Result<Replay> {
    let unchanged =
        || Preview { before: call.view().clone(), after: call.view().clone(), starts: None, changes_licenses: false };
    let Preview { before, after: View { state: mut after, .. }, starts, .. } =
        call.head.preview.get().map_or_else(unchanged, |preview| Preview::clone(preview));
    if let Some(id) = call.head.param(INSTEAD_OF) {
        let license = LicenseId::from_hex(id).ok().filter(|id| before.state.licensing.licenses.contains_key(id));
        let license = license.ok_or_else(|| missing("license", id))?;
        if after.licensing.licenses.contains_key(&license) {
            evolve(Arc::make_mut(&mut after), &Event::LicenseRemoved { license });
        }
    }

    let from = before.state.calendar.today.back(days);
    let last_seq = before.state.heads.seq;
    // Recompute the quotas for the time at which a future license starts. With `instead_of`, recompute them in any
    // case, because a removed license would otherwise count for the rest of the day.
    let as_of = starts.or(call.head.param(INSTEAD_OF).map(|_| after.now));

    // The lock moves into the task, which keeps running if the request is cancelled.
    let guard = call.cx.audit_scan_lock.clone().lock_owned().await;
    let work = tokio::task::spawn_blocking(move || {
        if let Some(at) = as_of {
            after = Arc::new(outlook::as_of(&after, at));
        }
        let mut replay = of_volume(&before, &after, from);
        replay.notes.extend(not_replayed(&before.state, &after));
        (replay, Box::new(SeatReplay::new(&before.state, &after, from)), guard)
    });
    let (mut replay, seats, _guard) = work.await.map_err(|error| Unavailable::Internal(error.to_string()))?;

    if !seats.types.is_empty() {
        let add = |seats: &mut Box<SeatReplay>, stored: &StoredRecord| {
            Record::decode(&stored.bytes).map(|record| seats.add(&record))
        };
        let seats = call.cx.replica.fold_audit(last_seq, seats, add).await?;
        add_seats(&mut replay, &seats, call.caller().may(Right::ReadJournal));
    }

    if replay.notes.is_empty() {
        replay.notes.push(
            "The change makes no difference to today's quotas, seats, or the assignment of usage to pools.".to_owned(),
        );
    }
    if let Some(starts) = starts {
        replay.notes.insert(0, format!("The replay uses the licenses that would be valid from {starts}."));
    }
    Ok(replay)
}

fn of_volume(before: &View, after: &State, from: Day) -> Replay {
    let today = before.state.calendar.today;
    let replayed = volume::replay(&before.state, after, &before.usage.slaves, from);
    let mut days = Vec::new();
    let mut notes = Vec::new();

    for (meter, over) in replayed.meters.iter().take(MAX_METERS) {
        let (kind, name, violation) = match meter {
            Meter::Stack(name) => ("stack", name, None),
            Meter::Pool(name) => ("pool", name, volume::violation(after, name, over)),
        };
        let days_over = over.iter().filter(|day| day.used.is_over()).count();
        let days_over_before = replayed.days_over_unchanged[meter];
        let comparison = if days_over == days_over_before {
            "as before".to_owned()
        } else {
            format!("instead of {days_over_before}")
        };
        notes.push(format!(
            "The {kind} {name} would have been over its quota on {}, {comparison}.",
            day_count_text(days_over)
        ));
        if let Some(day) = violation {
            notes.push(format!("The pool {name} would have been in violation from the end of {day}."));
        }

        days.extend(over.iter().map(|&OverDay { day, used, was_over }| {
            let DayUse { used_bytes, quota_bytes } = used;
            ReplayedDay {
                day: day.into(),
                kind: kind.into(),
                name: name.to_string(),
                used_bytes,
                quota_bytes,
                was_over,
                over: used.is_over(),
            }
        }));
    }
    days.sort_by_key(|one| one.day);

    // The remaining notes say what the list of days leaves out.
    if replayed.meters.len() > MAX_METERS {
        notes.push(format!("The change affects {} pools and stacks; {MAX_METERS} are listed.", replayed.meters.len()));
    }
    if replayed.unpooled_bytes > 0 {
        notes.push(format!("Another {} of usage would not have belonged to any pool.", human(replayed.unpooled_bytes)));
    }
    let old = &before.state.pools;
    let new = &after.pools;
    let moves_slaves = || old.by_slave != new.by_slave || old.catch_all != new.catch_all;
    if replayed.days_without_slaves > 0 && moves_slaves() {
        let days = day_count_text(replayed.days_without_slaves as usize);
        notes.push(format!(
            "Per-slave usage is unavailable for {days}, so the replay ignores slave moves for that period."
        ));
    }
    let first_known_day = before.state.usage.days.get_min().map_or(today, |(day, _)| *day);
    if first_known_day > from && !notes.is_empty() {
        notes.push(format!("No usage data is available before {first_known_day}."));
    }
    if !notes.is_empty() && figure::pool_changes(&before.state, from, today).next().is_some() {
        notes.push("Like warnings, the replay leaves out adjustments and late usage.".to_owned());
    }

    Replay { from: from.into(), to: today.into(), days, seats: Vec::new(), notes }
}

fn add_seats(replay: &mut Replay, replayed: &SeatReplay, may_see_users: bool) {
    for (seat_type, ReducedType { seats, granted, refused, .. }) in &replayed.types {
        replay.notes.push(format!(
            "If the seat count of {seat_type} had been {seats}, {refused} of the {granted} granted requests would have \
                 been refused or queued."
        ));
    }

    let refused: u64 = replayed.types.values().map(|shrunk| shrunk.refused).sum();
    if refused > 0 && !may_see_users {
        replay.notes.push("Listing these requests requires the `read_journal` permission.".to_owned());
        return;
    }
    if refused > MAX_LISTED_REFUSALS as u64 {
        replay.notes.push(format!("Only the latest {MAX_LISTED_REFUSALS} requests are listed."));
    }

    replay.seats.extend(replayed.refused.iter().map(|refused| ReplayedSeat {
        day: refused.day.into(),
        time: refused.session.since.into(),
        product: refused.session.seat_type.to_string(),
        user: refused.session.user.to_string(),
        lacking: if refused.lacks_workers { "workers" } else { "seats" }.into(),
        record: refused.seq,
    }));
}

/// Returns notes on effects of the change that a replay cannot simulate.
fn not_replayed(before: &State, after: &State) -> Vec<String> {
    let mut notes = Vec::new();
    for stack in before.licensing.stacks.keys().filter(|stack| !after.licensing.stacks.contains_key(*stack)) {
        notes.push(format!("The stack {stack} would no longer exist, so its days are not replayed."));
    }
    for new in after.seats.types.values() {
        if before.seats.types.get(&new.name).is_none_or(|old| old.count < new.count || old.workers < new.workers) {
            notes.push(format!("The seat type {} gains seats. Earlier refusals are not replayed.", new.name));
        }
    }
    if license::seats(before) != license::seats(after) {
        let limit = license::seats(after).map_or("any number".to_owned(), |seats| seats.total.to_string());
        let taken = after.accounts.seats_taken;
        notes.push(format!("The replay excludes accounts: {taken} are in use and the licenses would allow {limit}."));
    }
    notes
}

fn day_count_text(days: usize) -> String {
    match days {
        1 => "1 day".to_owned(),
        _ => format!("{days} days"),
    }
}
