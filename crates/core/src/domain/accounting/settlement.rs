//! Records which doubts about a day an operator has accounted for, so that statements stop listing them.
//!
//! A statement has *entries* of two sorts. Data is *missing* if an agent's notice says so, late usage was refused, a
//! slave is silent, or a daily script has skipped a day. An *overlap* may have been counted twice.
//!
//! | command | settles |
//! |---|---|
//! | [`SettleUsage`] | every entry of a pool, on a range of days |
//! | an adjustment that adds | the missing data of its pool and day |
//! | an adjustment that subtracts | the overlaps of its pool and day |
//! | a slave's figure | every entry of that slave and day |
//!
//! Only the entries that exist at the time are settled. Undoing an adjustment or a figure opens them again, except for
//! refused usage, which is deleted. Before rules version 17, any adjustment settles the notices and the refused usage
//! of its pool and day, and nothing else does. The entries of a single slave are [accepted](super::acceptance) instead.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::correction::{self, SlaveDay};
use super::notice::{self, NoticeKey, NoticeKind};
use super::{acceptance, adjustment, late_usage, silence};
use crate::domain::event::Event;
use crate::domain::name::{Name, SlaveId, check_range, shortened};
use crate::domain::pool::PoolUid;
use crate::domain::refusal::Refusal;
use crate::domain::slave::{Epoch, Range};
use crate::domain::state::State;
use crate::domain::stored::words::Word;
use crate::domain::time::{Day, WrongDays};
use crate::domain::usage::placement::expected_pool;

/// A range of days, including both ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Days {
    pub from: Day,
    pub to: Day,
}

impl Days {
    /// Returns the range of a single day.
    #[must_use]
    pub const fn only(day: Day) -> Days {
        Days { from: day, to: day }
    }

    /// Returns the days that can be settled.
    #[must_use]
    pub fn kept(state: &State) -> Days {
        Days { from: adjustment::first_day(state), to: state.calendar.today }
    }

    /// Returns true if the day is in the range.
    #[must_use]
    pub fn contains(self, day: Day) -> bool {
        (self.from..=self.to).contains(&day)
    }

    /// Returns each day of the range.
    pub fn iter(self) -> impl Iterator<Item = Day> {
        (self.from.0..=self.to.0).map(Day)
    }

    /// Returns the days that both ranges have.
    #[must_use]
    pub fn overlap(self, other: Days) -> Option<Days> {
        Some(Days { from: self.from.max(other.from), to: self.to.min(other.to) }).filter(|days| days.from <= days.to)
    }

    /// Returns the parts before and after another range.
    pub(super) fn without(self, other: Days) -> impl Iterator<Item = Days> {
        let before = (self.from < other.from).then(|| Days { to: self.to.min(other.from.back(1)), ..self });
        let after = (self.to > other.to).then(|| Days { from: self.from.max(Day(other.to.0 + 1)), ..self });
        before.into_iter().chain(after)
    }

    pub(super) fn redate(&mut self, wrong: WrongDays) {
        self.to = wrong.right_date(self.to);
        self.from = wrong.right_date(self.from).min(self.to);
    }
}

/// A request to settle every entry of a pool without changing an amount. It is also the resulting event.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SettleUsage {
    pub days: Days,
    /// `None` for the slaves that were in no pool. A name includes the deleted pools that had it.
    pub pool: Option<Name>,
}

/// The sorts of entries that a command affects.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Sort {
    Missing,
    Overlap,
    All,
}

/// Days on which a slave's usage is in doubt, whether or not they are settled.
struct Entry<'a> {
    slave: &'a str,
    days: Days,
    /// `None` for days without reports.
    notice: Option<&'a NoticeKey>,
}

/// Returns the ranges of numbers that an epoch lacks, lowest first. The script in the manual uses the day's number as its
/// sequence number, so these are the days that it has missed. Whether an epoch is numbered like that is a guess, which is
/// left to the views.
pub fn gaps(epoch: &Epoch) -> impl Iterator<Item = &Range> {
    epoch.closed.iter().chain(&epoch.missing)
}

/// Returns the pool that lacks a slave's usage on a day.
#[must_use]
pub fn pool_of(state: &State, slave: &str, day: Day) -> Option<PoolUid> {
    let forgotten = silence::closed_on(state, slave, day).filter(|_| state.slaves.get(slave).is_none());
    forgotten.map_or_else(|| expected_pool(state, slave, day), |closed| closed.pool)
}

/// Returns those of a slave's silent or missed days that are neither settled nor accepted, in order.
#[must_use]
pub fn open_days(state: &State, slave: &str, days: Days) -> Vec<Days> {
    let settled = state.accounting.settled_days.get(slave).into_iter().flatten();
    let accepted = acceptance::of_slave(state, slave).filter(|loss| loss.cause.is_lack_of_reports());
    let settled = settled.chain(accepted.map(|loss| &loss.days));
    settled.fold(vec![days], |open, settled| open.into_iter().flat_map(|days| days.without(*settled)).collect())
}

/// Checks that these days are kept, and have begun.
pub(super) fn check_days(state: &State, days: Days) -> Result<(), Refusal> {
    let today = state.calendar.today.0.into();
    check_range(Word::DAY_NUMBER, days.from.0.into(), adjustment::first_day(state).0.into(), today)?;
    check_range(Word::DAY_NUMBER, days.to.0.into(), days.from.0.into(), today)
}

pub(in crate::domain) fn settle(state: &State, request: &SettleUsage) -> Result<Vec<Event>, Refusal> {
    let SettleUsage { days, pool } = request;
    check_days(state, *days)?;
    if let Some(name) = pool.as_ref().filter(|_| pools_named(state, pool.as_ref()).is_empty()) {
        return Err(Refusal::NoSuchPool { pool: shortened(name) });
    }
    Ok(vec![Event::UsageSettled(request.clone())])
}

pub(in crate::domain) fn settled(state: &mut State, event: &SettleUsage) {
    mark_pools(state, &pools_named(state, event.pool.as_ref()), event.days, Sort::All, true);
}

fn pools_named(state: &State, name: Option<&Name>) -> Vec<Option<PoolUid>> {
    let Some(name) = name else { return vec![None] };
    state.pools.histories.iter().filter(|(_, pool)| pool.name == *name).map(|(uid, _)| Some(*uid)).collect()
}

/// Settles or opens the entries of some pools. As in a statement, an entry belongs to the pool of its last day.
pub(super) fn mark_pools(state: &mut State, pools: &[Option<PoolUid>], days: Days, sort: Sort, is_settled: bool) {
    mark(state, &Scope::Every(sort), is_settled, |state, entry| {
        let selected = entry.days.overlap(days).filter(|days| pools.contains(&pool_of(state, entry.slave, days.to)));
        selected.into_iter().collect()
    });
    if is_settled && sort != Sort::Overlap {
        late_usage::settle(state, days, |refused| pools.contains(&refused.pool));
    }
}

/// Settles or opens all entries of some days of slaves.
pub(super) fn mark_slaves(state: &mut State, usage: &[&SlaveDay], is_settled: bool) {
    if usage.is_empty() {
        return;
    }
    let mut days: BTreeMap<&str, BTreeSet<Day>> = BTreeMap::new();
    for SlaveDay { day, slave, .. } in usage {
        days.entry(slave).or_default().insert(*day);
        if is_settled {
            late_usage::settle(state, Days::only(*day), |refused| refused.slave == *slave);
        }
    }

    mark(state, &Scope::OfSlaves(days.keys().copied().collect()), is_settled, |_, entry| {
        let of_slave = days.get(entry.slave).into_iter().flatten().copied();
        of_slave.filter(|day| entry.days.contains(*day)).map(Days::only).collect()
    });
}

/// Opens the entries of a slave that were settled with those of its pool. The state does not say which command has settled
/// a day, so one that has a figure or an adjustment stays as it is.
pub(super) fn reopen_slave(state: &mut State, slave: &SlaveId, days: Days) {
    mark(state, &Scope::OfSlaves([slave.as_str()].into()), false, |state, entry| {
        let Some(days) = entry.days.overlap(days) else { return Vec::new() };
        let is_accounted_for = |day: Day| {
            correction::of_slave(state, day, slave).any(|one| one.set.is_some())
                || adjustment::of_pool(state, day, pool_of(state, slave, day)).next().is_some()
        };
        days.iter().filter(|day| !is_accounted_for(*day)).map(Days::only).collect()
    });
}

/// The entries that a command considers.
enum Scope<'a> {
    Every(Sort),
    /// The entries of all sorts of these slaves. They are looked up, because a cluster can know millions of others.
    OfSlaves(BTreeSet<&'a str>),
}

/// Settles or opens the days that `select` returns for each entry.
fn mark(state: &mut State, scope: &Scope<'_>, is_settled: bool, select: impl Fn(&State, &Entry<'_>) -> Vec<Days>) {
    let mut selected = Vec::new();
    for entry in entries(state, scope) {
        let days = select(state, &entry).into_iter();
        selected.extend(days.map(|days| (SlaveId::from(entry.slave), entry.notice.cloned(), days)));
    }

    for (slave, notice, days) in selected {
        if let Some(key) = notice {
            notice::mark(state, &key, days, is_settled);
            continue;
        }

        let others = state.accounting.settled_days.remove(&slave).into_iter().flatten();
        let mut settled: Vec<Days> = others.flat_map(|other| other.without(days)).collect();
        settled.extend(is_settled.then_some(days));
        settled.sort_unstable();
        if !settled.is_empty() {
            state.accounting.settled_days.insert(slave, settled);
        }
    }
}

fn entries<'a>(state: &'a State, scope: &Scope<'a>) -> Vec<Entry<'a>> {
    let (sort, only) = match scope {
        Scope::Every(sort) => (*sort, None),
        Scope::OfSlaves(ids) => (Sort::All, Some(ids)),
    };
    let is_included = |slave: &str| only.is_none_or(|ids| ids.contains(slave));
    let is_of_sort = |kind: NoticeKind| match kind {
        NoticeKind::Unreadable | NoticeKind::Gap => sort != Sort::Overlap,
        NoticeKind::ExistingContent => sort != Sort::Missing,
        NoticeKind::HostName => false,
    };
    let notices = notice::all(state)
        .map(|stored| &stored.notice)
        .filter(|notice| is_of_sort(notice.kind) && is_included(&notice.key.slave));
    let mut entries: Vec<Entry<'_>> = notices
        .map(|it| Entry { slave: &it.key.slave, days: Days { from: it.from, to: it.to }, notice: Some(&it.key) })
        .collect();
    if sort == Sort::Overlap || !state.rules.has_settlements() {
        return entries;
    }

    let (silences, closed, slaves): (Vec<_>, Vec<_>, Vec<_>) = match only {
        None => (
            silence::current(state),
            silence::closed(state).map(|(id, one)| (id.as_str(), one)).collect(),
            state.slaves.values().collect(),
        ),
        Some(ids) => (
            silence::current_of(state, ids),
            ids.iter().flat_map(|id| silence::closed_of(state, id).map(|one| (*id, one))).collect(),
            ids.iter().filter_map(|id| state.slaves.get(id)).collect(),
        ),
    };

    let mut add = |slave, days| entries.push(Entry { slave, days, notice: None });
    for (since, slave) in silences {
        add(slave, Days { from: state.calendar.estimated_day_of(since), to: state.calendar.today });
    }
    for (slave, closed) in closed {
        add(slave, closed.days);
    }
    for slave in slaves {
        // The numbers before an epoch's first report were not skipped.
        for gap in slave.epochs.iter().flat_map(gaps).filter(|gap| gap.first > 0) {
            add(&slave.id, days_of(*gap));
        }
    }
    entries
}

/// Returns the days that have the numbers of a gap.
#[must_use]
pub fn days_of(gap: Range) -> Days {
    let [from, to] = [gap.first, gap.last].map(|number| Day(u32::try_from(number).unwrap_or(u32::MAX)));
    Days { from, to }
}

/// Drops the settled days that are no longer kept.
pub(in crate::domain) fn forget_old(state: &mut State) {
    let first_day = adjustment::first_day(state);
    super::retain_by_slave(&mut state.accounting.settled_days, |days| days.to >= first_day);
}
