//! Lists everything that casts doubt on the volume of a period.
//!
//! A bill is *final* once all of its [days](super::day_state) are, and no entry holds it. Statements and the renewal view
//! both decide that from this list.

use std::collections::BTreeMap;

use quartermaster_types::api::MissingReason;

use super::missing_data::{self, Shortfall, unsettled_days};
use crate::domain::accounting::acceptance::{self, Cause, Loss};
use crate::domain::accounting::correction::{self, Correction, estimate};
use crate::domain::accounting::late_usage::{self, RefusedUsage};
use crate::domain::accounting::notice::{self, NoticeKind, StoredNotice};
use crate::domain::accounting::settlement::{self, Days};
use crate::domain::pool::PoolUid;
use crate::domain::state::State;
use crate::domain::time::{Day, Moment};

/// A doubt about some days of a slave that nobody has settled.
#[derive(Debug, Clone, Copy)]
pub struct Entry<'a> {
    pub slave: &'a str,
    /// The pool whose bill may be wrong.
    pub pool: Option<PoolUid>,
    pub days: Days,
    pub kind: EntryKind<'a>,
    pub holds_final: bool,
}

/// The reason for an [`Entry`].
#[derive(Debug, Clone, Copy)]
pub enum EntryKind<'a> {
    Missing(Shortfall<'a>),
    /// Up to this many bytes were counted twice, by an agent with a new state directory.
    Overlap {
        bytes: u64,
    },
    /// A report for a final day was refused.
    Refusal(&'a RefusedUsage),
    /// Estimates still add this many bytes, although the slave has reported since.
    Estimate {
        bytes: u64,
    },
}

/// Returns the entries of a period, grouped by their kinds.
pub fn in_period(state: &State, period: Days) -> impl Iterator<Item = Entry<'_>> {
    let missing = missing_data::in_period(state, period).map(|shortfall| Entry {
        slave: shortfall.slave,
        pool: shortfall.pool(state),
        days: shortfall.days,
        kind: EntryKind::Missing(shortfall),
        holds_final: shortfall.holds_final(state),
    });
    let refusals = late_usage::refused(state, period.from, period.to).map(|refused| Entry {
        slave: &refused.slave,
        pool: refused.pool,
        days: Days::only(refused.day),
        kind: EntryKind::Refusal(refused),
        holds_final: true,
    });
    missing.chain(overlaps(state, period)).chain(refusals).chain(estimates(state, period))
}

/// Returns what an acceptance of these days of a slave covers.
#[must_use]
pub fn losses(state: &State, slave: &str, days: Days) -> Vec<Loss> {
    let mut losses = Vec::new();
    let mut refusals: BTreeMap<(Day, Option<PoolUid>), Moment> = BTreeMap::new();

    // An old silence is only listed in a period that begins early enough.
    for entry in in_period(state, Days::kept(state)).filter(|entry| entry.slave == slave) {
        let Some(days) = entry.days.overlap(days) else { continue };
        let mut add = |pool, cause| losses.push(Loss { days, pool, cause });
        match entry.kind {
            EntryKind::Missing(shortfall) if shortfall.reason == MissingReason::Forgotten => {}
            EntryKind::Missing(shortfall) => {
                let without_notice =
                    if shortfall.reason == MissingReason::Missed { Cause::MissedDays } else { Cause::Silence };
                let cause = shortfall.notice.map_or(without_notice, |notice| Cause::Notice(notice.key.clone()));
                add(settlement::pool_of(state, slave, days.to), cause);
            }
            EntryKind::Overlap { .. } => {
                let of_slave = existing_content(state).filter(|stored| stored.notice.key.slave == slave);
                let open = of_slave.filter(|stored| !unsettled_days(state, stored, days).is_empty());
                open.for_each(|stored| add(entry.pool, Cause::Notice(stored.notice.key.clone())));
            }
            EntryKind::Refusal(refused) => {
                let latest = refusals.entry((refused.day, refused.pool)).or_insert(refused.at);
                *latest = refused.at.max(*latest);
            }
            EntryKind::Estimate { .. } => add(entry.pool, Cause::Estimate),
        }
    }

    let refusal = |((day, pool), latest)| Loss { days: Days::only(day), pool, cause: Cause::Refusals(latest) };
    losses.extend(refusals.into_iter().map(refusal));
    losses
}

/// Returns an entry for each run of a slave's days whose estimates are outdated. A day whose estimate was replaced in full
/// continues a run, so that one command covers a whole outage.
fn estimates(state: &State, period: Days) -> Vec<Entry<'_>> {
    let is_open = |one: &&Correction| {
        let is_accepted = acceptance::covers(state, &one.usage.slave, one.usage.day, |cause| *cause == Cause::Estimate);
        estimate::is_outdated(state, one) && !is_accepted
    };
    let payer = |one: &Correction| one.moved.as_ref().map_or(one.usage.pool, |moved| Some(moved.to));
    let mut open: Vec<&Correction> = correction::between(state, period.from, period.to).filter(is_open).collect();
    open.sort_by_key(|one| (&one.usage.slave, payer(one), one.usage.day));

    let runs = open.chunk_by(|one, next| {
        one.usage.slave == next.usage.slave && payer(one) == payer(next) && next.usage.day.0 <= one.usage.day.0 + 1
    });
    let entries = runs.filter_map(|run| {
        let first = *run.iter().find(|one| one.estimated_bytes() > 0)?;
        let last = run.iter().rfind(|one| one.estimated_bytes() > 0)?;
        let bytes = run.iter().map(|one| one.estimated_bytes()).fold(0, u64::saturating_add);
        Some(Entry {
            slave: &first.usage.slave,
            pool: payer(first),
            days: Days { from: first.usage.day, to: last.usage.day },
            kind: EntryKind::Estimate { bytes },
            holds_final: true,
        })
    });
    entries.collect()
}

fn existing_content(state: &State) -> impl Iterator<Item = &StoredNotice> {
    notice::all(state).filter(|stored| stored.notice.kind == NoticeKind::ExistingContent)
}

/// Returns an entry for each day and slave, oldest first.
fn overlaps(state: &State, period: Days) -> impl Iterator<Item = Entry<'_>> {
    let mut sums: BTreeMap<(Day, &str), u64> = BTreeMap::new();
    for stored in existing_content(state) {
        for day in unsettled_days(state, stored, period) {
            let sum = sums.entry((day, &stored.notice.key.slave)).or_default();
            *sum = sum.saturating_add(stored.notice.bytes);
        }
    }

    sums.into_iter().map(|((day, slave), bytes)| Entry {
        slave,
        pool: settlement::pool_of(state, slave, day),
        days: Days::only(day),
        kind: EntryKind::Overlap { bytes },
        holds_final: true,
    })
}
