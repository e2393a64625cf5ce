//! Adjustments of a pool's wrongly reported usage (since rules version 9).
//!
//! An adjustment is stored beside the reported totals and never changes them, because warnings and signed reports rest
//! on those. A new one replaces the previous one for its target, so a command that runs twice corrects only once.
//!
//! For example, if a pool reported 50 GB, an adjustment of -20 GB makes usage statements show 30 GB. An adjustment can
//! name an index. Late usage and the corrections of slaves are added to the reported totals in the same way.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::settlement::{self, Days, SettleUsage, Sort};
use super::volume::{self, Volume};
use super::{Accounting, MAX_DAYS, figure};
use crate::domain::engine::origin::MAX_REASON_CHARS;
use crate::domain::event::Event;
use crate::domain::name::{Name, check_range, check_text, shortened};
use crate::domain::pool::PoolUid;
use crate::domain::refusal::Refusal;
use crate::domain::state::State;
use crate::domain::stored::words::Word;
use crate::domain::time::{Day, WrongDays};

/// Maximum number of adjustments and corrections for the days that are kept.
pub(super) const MAX_ADJUSTMENTS: usize = 50_000;
/// Maximum length of an index's name. This is longer than any that a report may have.
pub(super) const MAX_INDEX_CHARS: usize = 4_096;

/// A request to set an adjustment.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AdjustUsage {
    pub day: Day,
    /// `None` for the usage of slaves that were in no pool.
    pub pool: Option<Name>,
    pub index: Option<Name>,
    /// The bytes to add to the reported ones. 0 removes the adjustment.
    pub bytes: i64,
    pub reason: Name,
}

/// The usage that an adjustment applies to.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Target {
    pub day: Day,
    pub pool: Option<PoolUid>,
    /// If this is `None`, the totals by index stay as they were reported.
    pub index: Option<Name>,
}

/// A change to a pool's reported usage.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Adjustment {
    pub target: Target,
    /// The pool's name, or empty if there is no pool.
    pub pool_name: Name,
    pub bytes: i64,
    pub reason: Name,
}

fn starting_at(state: &State, day: Day, pool: Option<PoolUid>) -> impl Iterator<Item = &Adjustment> {
    state.accounting.adjustments.range(Target { day, pool, index: None }..).map(|(_, adjustment)| &**adjustment)
}

/// Returns the adjustments of a range of days, in order.
pub fn between(state: &State, from: Day, to: Day) -> impl Iterator<Item = &Adjustment> {
    starting_at(state, from, None).take_while(move |one| one.target.day <= to)
}

/// Returns a pool's adjustments on a day.
pub fn of_pool(state: &State, day: Day, pool: Option<PoolUid>) -> impl Iterator<Item = &Adjustment> {
    starting_at(state, day, pool).take_while(move |one| one.target.day == day && one.target.pool == pool)
}

/// Decides an adjustment. One of 0 bytes also settles every entry of its pool and day.
pub(in crate::domain) fn adjust(state: &State, request: &AdjustUsage) -> Result<Vec<Event>, Refusal> {
    let mut events = replace(state, request)?;
    if request.bytes == 0 && state.rules.has_settlements() {
        events.push(Event::UsageSettled(SettleUsage { days: Days::only(request.day), pool: request.pool.clone() }));
    }
    Ok(events)
}

/// Decides the removal of an adjustment, which settles nothing.
pub(in crate::domain) fn undo(state: &State, request: &AdjustUsage) -> Result<Vec<Event>, Refusal> {
    replace(state, &AdjustUsage { bytes: 0, ..request.clone() })
}

fn replace(state: &State, request: &AdjustUsage) -> Result<Vec<Event>, Refusal> {
    let AdjustUsage { day, pool: name, index, bytes, reason } = request.clone();
    if !state.rules.has_adjustments() {
        return Err(Refusal::RuleBroken { what: Word::NEEDS_RULES_9 });
    }
    check_text(Word::REASON, &reason, MAX_REASON_CHARS)?;
    check_text(Word::INDEX, index.as_deref().unwrap_or_default(), MAX_INDEX_CHARS)?;
    check_range(Word::DAY_NUMBER, day.0.into(), first_day(state).0.into(), state.calendar.today.0.into())?;

    let changes = figure::late_changes(state, day, day).chain(figure::slave_changes(state, day, day));
    let reported = figure::with_changes(state, figure::reported(state, day).unwrap_or_default(), changes);
    let pool = name.as_ref().map(|name| find_pool(state, name, day, &reported)).transpose()?;
    // Reported usage is not stored by pool and index together, so any index is accepted for the pool.
    let target = Target { day, pool, index };

    let others = of_pool(state, day, pool).filter(|other| other.target != target);
    let total = others.map(|other| other.bytes).fold(bytes, i64::saturating_add);
    let subtracted_bytes = total.min(0).unsigned_abs();
    check_range(Word::SUBTRACTED_BYTES, subtracted_bytes, 0, reported.bytes_of(pool))?;

    let is_new = bytes != 0 && !state.accounting.adjustments.contains_key(&target);
    if is_new && state.accounting.change_count() >= MAX_ADJUSTMENTS {
        return Err(Refusal::TooMany { what: Word::ADJUSTMENTS, limit: MAX_ADJUSTMENTS as u64 });
    }

    let adjustment = Adjustment { target, pool_name: name.unwrap_or_default(), bytes, reason };
    Ok(vec![Event::UsageAdjusted(Arc::new(adjustment))])
}

/// Returns the first day that can be adjusted.
#[must_use]
pub fn first_day(state: &State) -> Day {
    volume::first_day(state).max(state.calendar.today.back(MAX_DAYS))
}

/// Returns the pool that had this name on a day. If there were several, it prefers one that was adjusted before, and
/// then the one with the most usage.
fn find_pool(state: &State, name: &Name, day: Day, reported: &Volume) -> Result<PoolUid, Refusal> {
    let still_existed = |uid: &PoolUid| state.pools.deleted_on.get(uid).is_none_or(|deleted| *deleted >= day);
    let named = state.pools.histories.iter().filter(|(uid, pool)| pool.name == *name && still_existed(uid));
    let rank = |uid: &PoolUid| (of_pool(state, day, Some(*uid)).next().is_some(), reported.bytes_of(Some(*uid)));
    named.map(|(uid, _)| *uid).max_by_key(rank).ok_or_else(|| Refusal::NoSuchPool { pool: shortened(name) })
}

pub(in crate::domain) fn adjusted(state: &mut State, adjustment: &Arc<Adjustment>) {
    let Target { day, pool, .. } = adjustment.target;
    let old = state.accounting.adjustments.remove(&adjustment.target);
    if adjustment.bytes != 0 {
        state.accounting.adjustments.insert(adjustment.target.clone(), Arc::clone(adjustment));
    }

    if !state.rules.has_settlements() {
        return settlement::mark_pools(state, &[pool], Days::only(day), Sort::All, true);
    }
    // Added bytes can account for missing data, and subtracted ones for an overlap.
    let sort_of = |one: &Adjustment| if one.bytes > 0 { Sort::Missing } else { Sort::Overlap };
    if let Some(sort) = old.as_deref().map(sort_of)
        && of_pool(state, day, pool).all(|other| sort_of(other) != sort)
    {
        settlement::mark_pools(state, &[pool], Days::only(day), sort, false);
    }
    if adjustment.bytes != 0 {
        settlement::mark_pools(state, &[pool], Days::only(day), sort_of(adjustment), true);
    }
}

/// Drops the adjustments of days that have left the archive.
pub(in crate::domain) fn forget_old(state: &mut State) {
    let first = volume::first_day(state);
    let adjustments = &mut state.accounting.adjustments;
    while let Some((target, _)) = adjustments.get_min().filter(|(target, _)| target.day < first).cloned() {
        adjustments.remove(&target);
    }
}

/// Corrects the dates of adjustments for days that were closed under a wrong clock. Those that then share a target are
/// added up.
pub(super) fn redate(accounting: &mut Accounting, wrong: WrongDays) {
    for (_, adjustment) in std::mem::take(&mut accounting.adjustments) {
        let mut moved = Arc::unwrap_or_clone(adjustment);
        moved.target.day = wrong.right_date(moved.target.day);
        if let Some(earlier) = accounting.adjustments.get(&moved.target) {
            moved.bytes = moved.bytes.saturating_add(earlier.bytes);
        }
        accounting.adjustments.insert(moved.target.clone(), Arc::new(moved));
    }
}
