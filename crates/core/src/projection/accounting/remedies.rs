//! Decides what can be done about an [entry](super::entries), and with which amounts.
//!
//! The command line words each remedy as a command, and the console as a button. Repairs come before the acceptance,
//! because that gives up usage which could still be billed.

use std::collections::BTreeMap;

use quartermaster_types::api::{EntryRemedy, MissingReason, RemedyAction};

use super::entries::{Entry, EntryKind};
use super::missed_days;
use crate::domain::accounting::correction::{self, SlaveDay};
use crate::domain::accounting::late_usage;
use crate::domain::pool::PoolUid;
use crate::domain::slave::Slave;
use crate::domain::state::State;
use crate::domain::time::Day;
use crate::domain::usage::day::first_kept;
use crate::projection::usage::UsageHistory;
use crate::projection::usage::slave_figures::SlaveFigures;

/// Finds the remedies of many entries. Each day's refusals are read only once.
pub struct Remedies<'a> {
    state: &'a State,
    usage: &'a UsageHistory,
    days: BTreeMap<Day, RefusedDay<'a>>,
}

/// The open refusals of a day, and what its slaves have reported.
struct RefusedDay<'a> {
    by_slave: BTreeMap<(Option<PoolUid>, &'a str), u64>,
    by_pool: BTreeMap<Option<PoolUid>, u64>,
    figures: SlaveFigures<'a>,
}

impl<'a> Remedies<'a> {
    #[must_use]
    pub const fn new(state: &'a State, usage: &'a UsageHistory) -> Remedies<'a> {
        Remedies { state, usage, days: BTreeMap::new() }
    }

    /// Returns an entry's remedies. An amount is for the first of its days.
    pub fn of(&mut self, entry: &Entry<'_>) -> Vec<EntryRemedy> {
        let plain = |action| EntryRemedy { action, bytes: None };
        let reason = if let EntryKind::Missing(shortfall) = entry.kind { Some(shortfall.reason) } else { None };
        let mut remedies = Vec::new();
        if reason == Some(MissingReason::Silent)
            && self.state.slaves.get(entry.slave).is_some_and(|slave| can_forget(self.state, slave))
        {
            remedies.push(plain(RemedyAction::Forget));
        }
        if !entry.holds_final {
            return remedies;
        }

        if reason == Some(MissingReason::Missed) {
            remedies.push(plain(RemedyAction::ReportLate));
        }
        remedies.push(match entry.kind {
            EntryKind::Estimate { bytes } => EntryRemedy { action: RemedyAction::DropEstimate, bytes: Some(bytes) },
            EntryKind::Refusal(_) => self.add_refused(entry),
            _ if entry.days.from >= first_kept(self.state) => plain(RemedyAction::SetDay),
            EntryKind::Overlap { .. } => plain(RemedyAction::SubtractFromPool),
            EntryKind::Missing(_) => plain(RemedyAction::AddToPool),
        });
        remedies.push(plain(RemedyAction::Accept));
        remedies
    }

    /// Returns the bytes of an entry's slave that were refused on its first day, in its pool.
    pub fn refused_bytes(&mut self, entry: &Entry<'_>) -> u64 {
        self.day(entry.days.from).by_slave.get(&(entry.pool, entry.slave)).copied().unwrap_or(0)
    }

    /// Returns the remedy that bills refused usage. Adding to a pool settles the refusals of all of its slaves, so that
    /// amount is their sum.
    fn add_refused(&mut self, entry: &Entry<'_>) -> EntryRemedy {
        let (state, refused) = (self.state, self.refused_bytes(entry));
        let usage = SlaveDay { day: entry.days.from, slave: entry.slave.into(), pool: entry.pool };
        let day = self.day(usage.day);

        // A figure is for one pool. It must be one that the slave has used, and that a request can select.
        let figures = day.figures.of(&usage.slave).ok().filter(|_| usage.day >= first_kept(state));
        let reported = figures.and_then(|figures| match figures.iter().find(|(pool, _)| *pool == usage.pool) {
            Some((pool, bytes)) => (pool.is_some() || figures.len() == 1).then_some(*bytes),
            None => figures.is_empty().then_some(0),
        });
        let change = correction::get(state, &usage).and_then(|old| old.set.as_ref()).map_or(0, |set| set.bytes);

        // Zero bytes stand for refusals that were too many to keep.
        let known = |bytes: u64| (refused > 0).then_some(bytes);
        match reported {
            Some(reported) => {
                let bytes = known(reported.saturating_add_signed(change).saturating_add(refused));
                EntryRemedy { action: RemedyAction::SetDay, bytes }
            }
            None => EntryRemedy {
                action: RemedyAction::AddToPool,
                bytes: day.by_pool.get(&usage.pool).copied().and_then(known),
            },
        }
    }

    fn day(&mut self, day: Day) -> &RefusedDay<'a> {
        self.days.entry(day).or_insert_with(|| {
            let (mut by_slave, mut by_pool) = (BTreeMap::new(), BTreeMap::new());
            for refused in late_usage::refused(self.state, day, day) {
                let of_slave: &mut u64 = by_slave.entry((refused.pool, refused.slave.as_str())).or_default();
                *of_slave = of_slave.saturating_add(refused.bytes);
                let of_pool: &mut u64 = by_pool.entry(refused.pool).or_default();
                *of_pool = of_pool.saturating_add(refused.bytes);
            }
            RefusedDay { by_slave, by_pool, figures: SlaveFigures::new(self.state, self.usage, day) }
        })
    }
}

/// Returns false for a slave that must first have its missed days settled.
#[must_use]
pub fn can_forget(state: &State, slave: &Slave) -> bool {
    missed_days::of_slave(state, slave).is_empty()
}
