//! Lists the slaves whose usage is incomplete in a period, so that bills, renewal advice, `status` and the metrics all
//! name the same ones.
//!
//! There are two main sources. In a [notice], an agent says that it could not count an input on certain days. [Silence](silence)
//! is listed until the slave or its agent reports again. The days that a daily script has missed are listed too. A day leaves
//! the list when an operator [settles](settlement) it.
//!
//! Most notices prove a *loss*. The others only mean that data may be missing (see [`MissingReason::is_loss`]), and so does
//! silence, because a host may have been switched off on purpose.
//!
//! The lists have the losses first, and old silence last, so that retired hosts cannot displace a fault.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use quartermaster_types::api::MissingReason;

use super::missed_days;
use crate::domain::accounting::acceptance::{self, Cause};
use crate::domain::accounting::notice::{self, Notice, NoticeKind, StoredNotice};
use crate::domain::accounting::settlement::{self, Days};
use crate::domain::accounting::silence;
use crate::domain::gate::agent::{Agent, AgentKey};
use crate::domain::pool::PoolUid;
use crate::domain::slave::Slave;
use crate::domain::state::State;
use crate::domain::time::Day;
use crate::domain::usage::is_silent;
use crate::domain::usage::placement::expected_pool;

/// A slave that was already silent this many days before a period has probably been retired.
const RETIRED_AFTER_DAYS: u32 = 31;
/// The number of days before today whose missing data needs attention, because their bill may not have been sent yet.
const RECENT_DAYS: u32 = 31;
/// Maximum number of slaves that a sentence names.
const MAX_NAMED_SLAVES: usize = 5;

/// Consecutive days on which a slave lacks data for one reason.
#[derive(Debug, Clone, Copy)]
pub struct Shortfall<'a> {
    /// The slave's id, or the host of a silent agent that has no slaves.
    pub slave: &'a str,
    pub reason: MissingReason,
    pub days: Days,
    /// `None` for a silent slave, and for missed days.
    pub notice: Option<&'a Notice>,
}

impl Shortfall<'_> {
    /// Returns true if data is known to be missing, and false if it only may be.
    #[must_use]
    pub fn is_loss(&self) -> bool {
        self.reason.is_loss(self.notice.map_or("", |notice| &notice.key.subject))
    }

    /// Returns true if a statement must wait for this. The silence of a short-lived host is too common for that.
    #[must_use]
    pub fn holds_final(&self, state: &State) -> bool {
        self.is_loss() || (self.reason == MissingReason::Silent && silence::is_established(state, self.slave))
    }

    /// Returns true if this is a gap, and covers one of the days from start to end. The first and the last day of a notice
    /// are only covered in part.
    #[must_use]
    pub fn spans_whole_day(&self) -> bool {
        let Some(gap) = self.notice.filter(|notice| notice.kind == NoticeKind::Gap) else { return false };
        self.days.from.max(Day(gap.from.0 + 1)) <= self.days.to.min(gap.to.back(1))
    }

    /// Returns the pool that lacks the usage on the last of the days.
    #[must_use]
    pub fn pool(&self, state: &State) -> Option<PoolUid> {
        settlement::pool_of(state, self.slave, self.days.to)
    }
}

/// Returns what is missing in a period: first the losses in the order of the slaves, then the other notices, then the
/// newest silence, and last the slaves that have been forgotten.
pub fn in_period(state: &State, period: Days) -> impl Iterator<Item = Shortfall<'_>> {
    let period = Days { to: period.to.min(state.calendar.today), ..period };
    let notices = notice::all(state).filter(|stored| stored.notice.kind.is_missing_data());
    let mut reported: Vec<_> = notices.flat_map(|stored| notice_shortfalls(state, stored, period)).collect();
    reported.extend(missed_days::in_period(state, period));
    reported.sort_by_key(|shortfall| (!shortfall.is_loss(), shortfall.slave));

    let silent = silence::current(state).into_iter().flat_map(move |(since, slave)| {
        let days = Days { from: state.calendar.estimated_day_of(since), to: state.calendar.today };
        silence_shortfalls(state, slave, MissingReason::Silent, days, period)
    });
    let forgotten = silence::closed(state).flat_map(move |(slave, closed)| {
        silence_shortfalls(state, slave, MissingReason::Forgotten, closed.days, period)
    });
    reported.into_iter().chain(silent).chain(forgotten)
}

/// Returns what is missing in the [`recent_period`]: first the newest loss, and then whatever else began last.
/// Forgotten slaves need no attention, and are left out.
#[must_use]
pub fn recent(state: &State) -> Vec<Shortfall<'_>> {
    let all = in_period(state, recent_period(state));
    let mut shortfalls: Vec<_> = all.take_while(|shortfall| shortfall.reason != MissingReason::Forgotten).collect();
    shortfalls.sort_by_key(|shortfall| {
        let loss = shortfall.is_loss().then(|| (shortfall.days.to, shortfall.notice.map(|notice| notice.key.since)));
        let is_silence = shortfall.notice.is_none();
        Reverse((loss, shortfall.days.from, is_silence))
    });
    shortfalls
}

/// Returns the stacks that have a slave which fell silent by the end of a period, no matter how long before.
pub(super) fn stacks_with_silence(state: &State, period: Days) -> BTreeSet<&str> {
    let last_day = period.to.min(state.calendar.today);
    let silences = silence::current(state).into_iter();
    let silences = silences.filter(|(since, _)| state.calendar.estimated_day_of(*since) <= last_day);
    let pools = silences.filter_map(|(_, slave)| state.pools.histories.get(&expected_pool(state, slave, last_day)?));
    pools.map(|pool| pool.stack.as_str()).collect()
}

/// Returns the silent slaves, starting with the one that has reported last.
#[must_use]
pub fn silent_slaves(state: &State) -> Vec<&Slave> {
    let mut silent: Vec<&Slave> =
        state.slaves.values().map(AsRef::as_ref).filter(|slave| is_silent(state, slave)).collect();
    silent.sort_by_cached_key(|slave| Reverse(slave.last_report));
    silent
}

/// Returns the agents that have problems: first the failing ones, and then the newest silence.
#[must_use]
pub fn troubled_agents(state: &State) -> Vec<(&AgentKey, &Agent)> {
    let all = state.gates.agents.by_key().iter();
    let mut agents: Vec<_> = all.filter(|(_, agent)| !agent.current_problems(state).is_empty()).collect();
    // Failing agents are not sorted by time, or each check-in would change their order.
    agents.sort_by_key(|(_, agent)| agent.is_silent(state).then_some(Reverse(agent.last_seen)));
    agents
}

/// Returns the period whose missing data needs attention.
#[must_use]
pub const fn recent_period(state: &State) -> Days {
    let today = state.calendar.today;
    Days { from: today.back(RECENT_DAYS), to: today }
}

/// Lists the first few of these slaves, as in `slaves web-1, web-2`. Returns `None` if there are none.
pub fn slaves_text<'a>(slaves: impl Iterator<Item = &'a str>) -> Option<String> {
    let (names, count) = first_names(slaves, MAX_NAMED_SLAVES);
    match count {
        0 => None,
        1 => Some(format!("slave {names}")),
        2..=MAX_NAMED_SLAVES => Some(format!("slaves {names}")),
        count => Some(format!("slaves {names} and {} more", count - MAX_NAMED_SLAVES)),
    }
}

/// Joins the first `limit` distinct names in alphabetical order. Also returns the number of all distinct names.
fn first_names<'a>(names: impl Iterator<Item = &'a str>, limit: usize) -> (String, usize) {
    let mut all = BTreeSet::new();
    let mut first = Vec::new();
    for name in names {
        if all.insert(name) && first.len() < limit {
            first.push(name);
        }
    }

    first.sort_unstable();
    (first.join(", "), all.len())
}

/// Names the slaves that have a loss, as [`slaves_text`] does.
#[must_use]
pub fn loss_text(shortfalls: &[Shortfall<'_>]) -> Option<String> {
    slaves_text(shortfalls.iter().filter(|shortfall| shortfall.is_loss()).map(|shortfall| shortfall.slave))
}

/// Returns a sentence for each reason why data may be missing, which names its slaves.
#[must_use]
pub fn possible_loss_notes(shortfalls: &[Shortfall<'_>]) -> Vec<String> {
    let causes = [
        (MissingReason::Gap, "a counter was not read for a while"),
        (MissingReason::Unreadable, "no watch matches a file"),
        (MissingReason::Silent, "reports have stopped"),
    ];
    let note = |(reason, cause): (MissingReason, &str)| {
        let affected = shortfalls.iter().filter(|shortfall| shortfall.reason == reason && !shortfall.is_loss());
        let slaves = slaves_text(affected.map(|shortfall| shortfall.slave))?;
        Some(format!("Data of {slaves} may be missing, because {cause}."))
    };
    causes.into_iter().filter_map(note).collect()
}

/// Returns the days of a notice in a period that are neither settled nor accepted.
pub(super) fn unsettled_days(state: &State, stored: &StoredNotice, period: Days) -> Vec<Day> {
    let Notice { key, from, to, .. } = &stored.notice;
    let is_this_notice = |cause: &Cause| matches!(cause, Cause::Notice(other) if other == key);
    let is_open =
        |day: &Day| !stored.settled.contains(day) && !acceptance::covers(state, &key.slave, *day, is_this_notice);
    Days { from: period.from.max(*from), to: period.to.min(*to) }.iter().filter(is_open).collect()
}

/// Returns a shortfall for each run of consecutive days of a notice that are not settled.
fn notice_shortfalls<'a>(state: &State, stored: &'a StoredNotice, period: Days) -> Vec<Shortfall<'a>> {
    let notice = &stored.notice;
    let reason = if notice.kind == NoticeKind::Gap { MissingReason::Gap } else { MissingReason::Unreadable };
    let shortfall = |days: &[Day]| Shortfall {
        slave: &notice.key.slave,
        reason,
        days: Days { from: days[0], to: days[days.len() - 1] },
        notice: Some(notice),
    };
    unsettled_days(state, stored, period).chunk_by(|day, next| day.0 + 1 == next.0).map(shortfall).collect()
}

/// Returns the shortfalls of a slave's silent days in a period, unless it was retired long before.
fn silence_shortfalls<'a>(
    state: &State,
    slave: &'a str,
    reason: MissingReason,
    days: Days,
    period: Days,
) -> Vec<Shortfall<'a>> {
    let listed = days.overlap(period).filter(|_| days.from >= period.from.back(RETIRED_AFTER_DAYS));
    listed.map_or_default(|days| unsettled(state, slave, reason, days))
}

/// Returns a shortfall for each run of these days without reports that is not settled.
pub(super) fn unsettled<'a>(state: &State, slave: &'a str, reason: MissingReason, days: Days) -> Vec<Shortfall<'a>> {
    let open = settlement::open_days(state, slave, days).into_iter();
    open.map(|days| Shortfall { slave, reason, days, notice: None }).collect()
}
