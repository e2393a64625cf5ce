//! Lists the slaves whose usage is incomplete in a period, so that bills, renewal advice, `status` and the metrics all
//! name the same ones.
//!
//! There are two causes. A slave is *silent* if it has stopped reporting, and is no longer listed once it reports
//! again. Or its agent has sent a [notice], which says that it could not count a log on certain days. Such a day is
//! listed until it is *settled*, which means that an operator has corrected the usage of the slave's pool for that day.

use std::collections::{BTreeMap, BTreeSet};

use quartermaster_types::api::MissingReason;

use super::statement::Period;
use crate::domain::accounting::notice::{self, Notice, NoticeKind, StoredNotice};
use crate::domain::name::SlaveId;
use crate::domain::pool::PoolUid;
use crate::domain::slave::Slave;
use crate::domain::state::State;
use crate::domain::time::{Day, Moment};
use crate::domain::usage::is_silent;
use crate::domain::usage::placement::expected_pool;

const DAY_MS: u64 = 86_400_000;
/// The shortest silence that is listed. An agent that runs from a daily timer is healthy, even on a day of 25 hours.
const MIN_SILENCE_MS: u64 = 26 * 3_600_000;
/// A slave that was already silent this many days before a period has probably been retired.
const RETIRED_AFTER_DAYS: u32 = 31;
/// The number of days before today whose missing data needs attention, because their bill may not have been sent yet.
const RECENT_DAYS: u32 = 31;
/// Maximum number of slaves that a sentence names.
const MAX_NAMED_SLAVES: usize = 5;

/// Consecutive days on which a slave lacks data for one reason.
#[derive(Debug, Clone, Copy)]
pub struct Shortfall<'a> {
    pub slave: &'a SlaveId,
    pub reason: MissingReason,
    pub days: Period,
    /// `None` for a silent slave.
    pub notice: Option<&'a Notice>,
}

impl Shortfall<'_> {
    /// Returns the pool that lacks the usage on the last of the days.
    #[must_use]
    pub fn pool(&self, state: &State) -> Option<PoolUid> {
        expected_pool(state, self.slave, self.days.to)
    }
}

/// Returns what is missing in a period: first the notices, and then the silent slaves, each in the order of the slaves.
pub fn in_period(state: &State, period: Period) -> impl Iterator<Item = Shortfall<'_>> {
    let period = Period { to: period.to.min(state.calendar.today), ..period };
    let notices = notice::all(state).filter(|stored| stored.notice.kind.is_missing_data());
    let reported = notices.flat_map(move |stored| notice_shortfalls(stored, period));
    reported.chain(state.slaves.values().filter_map(move |slave| silence_shortfall(state, slave, period)))
}

/// Returns the period whose missing data needs attention.
#[must_use]
pub const fn recent_period(state: &State) -> Period {
    let today = state.calendar.today;
    Period { from: today.back(RECENT_DAYS), to: today }
}

/// Returns the bytes that may have been counted twice, by day and slave. This happens when an agent starts with a new
/// state directory, and so counts existing log content without knowing what was already reported.
#[must_use]
pub fn overlaps(state: &State, period: Period) -> BTreeMap<(Day, &SlaveId), u64> {
    let mut sums = BTreeMap::new();
    for stored in notice::all(state).filter(|stored| stored.notice.kind == NoticeKind::ExistingContent) {
        for day in unsettled_days(stored, period) {
            let sum: &mut u64 = sums.entry((day, &stored.notice.key.slave)).or_default();
            *sum = sum.saturating_add(stored.notice.bytes);
        }
    }
    sums
}

/// Lists the first few of these slaves, as in `slaves web-1, web-2`. Returns `None` if there are none.
pub fn slaves_text<'a>(slaves: impl Iterator<Item = &'a str>) -> Option<String> {
    let slaves: BTreeSet<&str> = slaves.collect();
    let names = slaves.iter().take(MAX_NAMED_SLAVES).copied().collect::<Vec<_>>().join(", ");
    match slaves.len() {
        0 => None,
        1 => Some(format!("slave {names}")),
        2..=MAX_NAMED_SLAVES => Some(format!("slaves {names}")),
        count => Some(format!("slaves {names} and {} more", count - MAX_NAMED_SLAVES)),
    }
}

fn unsettled_days(stored: &StoredNotice, period: Period) -> Vec<Day> {
    let days = stored.notice.from.max(period.from).0..=stored.notice.to.min(period.to).0;
    days.map(Day).filter(|day| !stored.settled.contains(day)).collect()
}

/// Returns a shortfall for each run of consecutive days of a notice that are not settled.
fn notice_shortfalls(stored: &StoredNotice, period: Period) -> Vec<Shortfall<'_>> {
    let notice = &stored.notice;
    let reason = if notice.kind == NoticeKind::Gap { MissingReason::Gap } else { MissingReason::Unreadable };
    let shortfall = |days: &[Day]| Shortfall {
        slave: &notice.key.slave,
        reason,
        days: Period { from: days[0], to: days[days.len() - 1] },
        notice: Some(notice),
    };
    unsettled_days(stored, period).chunk_by(|day, next| day.0 + 1 == next.0).map(shortfall).collect()
}

fn silence_shortfall<'a>(state: &State, slave: &'a Slave, period: Period) -> Option<Shortfall<'a>> {
    if slave.last_report.plus_ms(MIN_SILENCE_MS) >= state.now || !is_silent(state, slave) {
        return None;
    }

    let last_day = day_of(state, slave.last_report);
    let days = Period { from: last_day.max(period.from), to: period.to };
    if last_day < period.from.back(RETIRED_AFTER_DAYS) || days.from > days.to {
        return None;
    }
    Some(Shortfall { slave: &slave.id, reason: MissingReason::Silent, days, notice: None })
}

/// Returns the day of a past time. Days that the calendar no longer has are assumed to have lasted 24 hours.
fn day_of(state: &State, at: Moment) -> Day {
    let calendar = &state.calendar;
    calendar.day_of(at).unwrap_or_else(|| {
        let [.., oldest_start] = calendar.starts;
        let days = oldest_start.0.saturating_sub(at.0).div_ceil(DAY_MS);
        calendar.oldest().back(u32::try_from(days).unwrap_or(u32::MAX))
    })
}
