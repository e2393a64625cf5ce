//! Lists everything that casts doubt on the volume of a period.
//!
//! A bill is *final* once all of its [days](super::day_state) are, and no entry holds it. Statements and the renewal view
//! both decide that from this list.

use std::collections::BTreeMap;

use super::missing_data::{self, Shortfall, unsettled_days};
use crate::domain::accounting::late_usage::{self, RefusedUsage};
use crate::domain::accounting::notice::{self, NoticeKind};
use crate::domain::accounting::settlement::{self, Days};
use crate::domain::pool::PoolUid;
use crate::domain::state::State;
use crate::domain::time::Day;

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
    missing.chain(overlaps(state, period)).chain(refusals)
}

/// Returns an entry for each day and slave, oldest first.
fn overlaps(state: &State, period: Days) -> impl Iterator<Item = Entry<'_>> {
    let mut sums: BTreeMap<(Day, &str), u64> = BTreeMap::new();
    for stored in notice::all(state).filter(|stored| stored.notice.kind == NoticeKind::ExistingContent) {
        for day in unsettled_days(stored, period) {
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
