//! Sums up who used how much in a period of license days, for statements that split a cost.
//!
//! Volume is summed by pool or by index. It is given both as reported and with adjustments. Seat time and worker time
//! are summed by user and by user group.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quartermaster_types::api::DayState;

use super::day_state;
use crate::domain::accounting::lost::is_lost;
use crate::domain::accounting::seats::{self, SeatTime, Unit};
use crate::domain::accounting::settlement::Days;
use crate::domain::accounting::shares::{add, split};
use crate::domain::accounting::withdrawal::Meter;
use crate::domain::accounting::{MAX_DAYS, figure, late_usage, volume};
use crate::domain::name::Name;
use crate::domain::pool::PoolUid;
use crate::domain::state::State;
use crate::domain::time::Day;
use crate::projection::usage::{Dimension, UsageHistory};

/// Maximum length of the observed period.
const MAX_OBSERVED_DAYS: u32 = 365;

impl Days {
    /// Returns the period from the first observed day of the past year to yesterday, or the whole year if no day was
    /// observed. The period can contain unobserved days, because starting after them could hide an earlier peak.
    #[must_use]
    pub fn observed(state: &State) -> Days {
        let today = state.calendar.today;
        let year = Days { from: today.back(MAX_OBSERVED_DAYS), to: today.back(1) };
        let is_observed = |day: &Day| day_state::of_volume(state, *day) != DayState::Unknown;
        let Some(first) = year.recent_days(state).find(is_observed) else { return year };

        // Seat types and sources are not fully observed on the day on which they are added.
        let is_first_partial = first > year.from && !(state.seats.types.is_empty() && state.sources.is_empty());
        let from = if is_first_partial { Day(first.0 + 1).min(year.to) } else { first };
        Days { from, ..year }
    }

    /// Returns the days of the period that have begun, and are at most [`MAX_DAYS`] days ago.
    pub fn recent_days(self, state: &State) -> impl Iterator<Item = Day> + use<> {
        let today = state.calendar.today;
        (self.from.max(today.back(MAX_DAYS)).0..=self.to.min(today).0).map(Day)
    }

    /// Returns the number of its days that have begun.
    #[must_use]
    pub fn length(self, state: &State) -> u32 {
        (self.to.min(state.calendar.today).0 + 1).saturating_sub(self.from.0)
    }

    /// Returns the days of the period that have a volume, even if it is zero or incomplete.
    pub fn volume_days(self, state: &State) -> impl Iterator<Item = Day> {
        self.recent_days(state)
            .filter(|day| volume::exists(state, *day) || late_usage::counted(state, *day, *day).next().is_some())
    }
}

/// The volume of an existing pool, or of all deleted ones that had the same name and stack.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PoolSum {
    /// `None` for the volume of slaves that were in no pool.
    pub name: Option<Name>,
    pub stack: Name,
    pub uids: Vec<PoolUid>,
    /// True if such a pool exists now.
    pub exists: bool,
    /// The volume, including adjustments.
    pub bytes: u64,
    pub reported_bytes: u64,
    /// The first day with the highest volume, unless the pool was not used.
    pub peak_day: Option<Day>,
    pub peak_bytes: u64,
    pub days_over: u32,
    /// The latest day that was added. Several pools of this name can contribute to one day.
    latest: DaySum,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct DaySum {
    day: Day,
    bytes: u64,
    is_over: bool,
}

impl PoolSum {
    /// Adds one pool's volume of a day. Days must be added in order.
    fn add(&mut self, day: Day, bytes: u64, reported: u64, is_over: bool) {
        self.bytes = self.bytes.saturating_add(bytes);
        self.reported_bytes = self.reported_bytes.saturating_add(reported);

        if self.latest.day != day {
            self.latest = DaySum { day, bytes: 0, is_over: false };
        }
        self.latest.bytes = self.latest.bytes.saturating_add(bytes);

        if is_over && !self.latest.is_over {
            self.latest.is_over = true;
            self.days_over += 1;
        }
        if self.latest.bytes > self.peak_bytes {
            self.peak_day = Some(day);
            self.peak_bytes = self.latest.bytes;
        }
    }
}

/// Returns the pools that exist or were used in the period, largest first. A deleted pool never shares the row of an
/// existing one, because it may have belonged to somebody else.
#[must_use]
pub fn pools(state: &State, period: Days) -> Vec<PoolSum> {
    // A row is an index into `sums`. `row_of` finds a pool's row by its name and stack, and adds one if there is none.
    let mut sums: Vec<PoolSum> = Vec::new();
    let mut by_name: BTreeMap<(Name, Name, bool), usize> = BTreeMap::new();
    let mut row_of = |sums: &mut Vec<PoolSum>, uid: PoolUid| {
        // Pools that were deleted before rules version 7 have lost their names.
        let known = state.pools.histories.get(&uid).map(|pool| (pool.name.clone(), pool.stack.clone()));
        let (name, stack) = known.unwrap_or_else(|| (format!("#{uid}").into(), Name::default()));
        let is_deleted = !state.pools.names.contains_key(&uid);
        let row = *by_name.entry((name.clone(), stack.clone(), is_deleted)).or_insert_with(|| {
            sums.push(PoolSum { name: Some(name), stack, ..PoolSum::default() });
            sums.len() - 1
        });
        sums[row].uids.push(uid);
        row
    };

    // Existing pools get a row even if they were not used.
    let mut rows: BTreeMap<PoolUid, usize> = BTreeMap::new();
    for uid in state.pools.names.keys() {
        let row = row_of(&mut sums, *uid);
        sums[row].exists = true;
        rows.insert(*uid, row);
    }

    let mut unpooled = PoolSum::default();
    for day in period.recent_days(state) {
        let reported = figure::reported(state, day).unwrap_or_default();
        let volume = figure::billed(state, day, reported.clone());

        let is_unpooled_over_quota = false;
        unpooled.add(day, volume.unpooled_bytes, reported.unpooled_bytes, is_unpooled_over_quota);
        for used in &volume.pools {
            let row = *rows.entry(used.pool).or_insert_with(|| row_of(&mut sums, used.pool));
            let is_over = used.is_over && !figure::is_excused(state, day, Meter::Pool(used.pool));
            sums[row].add(day, used.bytes, reported.bytes_of(Some(used.pool)), is_over);
        }
    }

    sums.push(unpooled);
    sums.retain(|sum| sum.exists || sum.bytes > 0 || sum.reported_bytes > 0);
    sums.sort_by(|one, other| (other.bytes, &one.name, &one.stack).cmp(&(one.bytes, &other.name, &other.stack)));
    sums
}

/// Returns the name, the adjusted bytes and the reported bytes of each index, largest first.
#[must_use]
pub fn indexes(state: &State, usage: &UsageHistory, period: Days) -> Vec<(Name, u64, u64)> {
    let mut sums: BTreeMap<Name, (u64, i64)> = BTreeMap::new();
    for day in period.recent_days(state) {
        for (name, bytes) in usage.names(day, Dimension::Index).into_iter().flatten() {
            let (reported, _) = sums.entry(name.clone()).or_default();
            *reported = reported.saturating_add(*bytes);
        }
        for (target, bytes) in figure::changes(state, day, day) {
            let Some(name) = target.index else { continue };
            let (_, change) = sums.entry(name).or_default();
            *change = change.saturating_add(bytes);
        }
    }

    let rows =
        sums.into_iter().map(|(name, (reported, change))| (name, reported.saturating_add_signed(change), reported));
    let mut rows: Vec<_> = rows.collect();
    rows.sort_by_key(|(_, bytes, _)| Reverse(*bytes));
    rows
}

/// The seat time or worker time of a period, in order of days. A day can have several entries if the time was set back.
pub struct SeatDays(pub(super) Vec<(Day, Arc<SeatTime>)>);

/// The seat time of one type, in milliseconds. Both lists add up to the same time, and begin with the largest item.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Holders {
    /// `None` stands for the users who were not recorded individually.
    pub users: Vec<(Option<Name>, u64)>,
    /// `None` stands for the users who were in no group. A user's time is divided equally among their groups.
    pub groups: Vec<(Option<Name>, u64)>,
}

impl SeatDays {
    /// Collects the days of a period on which seat time was measured.
    #[must_use]
    pub fn new(state: &State, period: Days, unit: Unit) -> SeatDays {
        let archive = if unit == Unit::Seats { &state.accounting.seats } else { &state.accounting.workers };
        let mut all = Vec::new();
        for day in period.recent_days(state) {
            all.extend(archive.on(day).map(|time| (day, Arc::clone(time))));
            if day == state.calendar.today {
                all.extend(seats::today(state, unit).map(|time| (day, Arc::new(time))));
            }
        }
        SeatDays(all)
    }

    /// Returns the measured days, in order.
    #[must_use]
    pub fn days(&self) -> Vec<Day> {
        self.0.chunk_by(|one, other| one.0 == other.0).map(|entries| entries[0].0).collect()
    }

    /// Returns the day on which measuring began, if earlier sessions of that day may be missing.
    #[must_use]
    pub fn partial_day(&self) -> Option<Day> {
        self.0.iter().find(|(_, time)| time.is_partial).map(|(day, _)| *day)
    }

    /// Returns the types that exist now, or were licensed or held in the period.
    #[must_use]
    pub fn types(&self, state: &State) -> Vec<Name> {
        let past = self.0.iter().flat_map(|(_, time)| time.types.keys());
        past.chain(state.seats.types.keys()).collect::<BTreeSet<_>>().into_iter().cloned().collect()
    }

    /// Returns the groups whose members held a seat.
    #[must_use]
    pub fn groups(&self) -> BTreeSet<&Name> {
        let types = self.0.iter().flat_map(|(_, time)| time.types.values());
        types.flat_map(|time| &time.groups).flat_map(|(names, _)| names).collect()
    }

    /// Returns true if somebody held a seat of a type while in several groups.
    #[must_use]
    pub fn has_shared_holders(&self, seat_type: &str) -> bool {
        let times = self.0.iter().filter_map(|(_, day)| day.types.get(seat_type));
        times.flat_map(|time| &time.groups).any(|(names, ms)| names.len() > 1 && *ms > 0)
    }

    /// Returns the milliseconds for which all licensed seats of a type were held.
    #[must_use]
    pub fn full_ms(&self, seat_type: &str) -> u64 {
        let days = self.0.iter().filter_map(|(_, day)| day.types.get(seat_type)).filter(|time| time.licensed > 0);
        days.flat_map(|time| time.levels.iter().filter(|(held, _)| *held >= time.licensed)).map(|(_, ms)| ms).sum()
    }

    /// Returns the number of sessions whose lease ended on the days on which a type was bound, or `None` if there were
    /// no such days. Their jobs may have kept running, without being measured.
    #[must_use]
    pub fn expired_bound_sessions(&self, state: &State, seat_type: &Name) -> Option<u64> {
        let is_bound_now = state.seats.bindings.is_external(seat_type);
        let bound =
            self.unlicensed_days(seat_type).filter(|day| is_bound_now || SeatDays::had_seats(state, seat_type, *day));
        let expired =
            |day| state.seats.days.get(&(day, seat_type.clone())).map_or(0, |statistics| statistics.lease_ended);
        bound.map(expired).reduce(u64::saturating_add)
    }

    /// Returns the measured days on which no license covered a type.
    pub(super) fn unlicensed_days(&self, seat_type: &Name) -> impl Iterator<Item = Day> {
        let is_licensed = move |time: &SeatTime| time.types.get(seat_type).is_some_and(|time| time.licensed > 0);
        let days = self.0.chunk_by(|one, other| one.0 == other.0);
        days.filter(move |entries| !entries.iter().any(|(_, time)| is_licensed(time))).map(|entries| entries[0].0)
    }

    /// Returns true if a type had seats on a past day. Without a license, they can only have come from another server.
    pub(super) fn had_seats(state: &State, seat_type: &Name, day: Day) -> bool {
        let statistics = state.seats.days.get(&(day, seat_type.clone()));
        day < state.calendar.today && statistics.is_some_and(|statistics| statistics.count > 0)
    }

    /// Leaves out the days that lost data in a restore or a long outage. Their seat time is too high, because sessions
    /// seem to last all through the gap.
    #[must_use]
    pub fn without_lost(&self, state: &State) -> SeatDays {
        SeatDays(self.0.iter().filter(|(day, _)| !is_lost(state, *day)).cloned().collect())
    }

    /// Returns the time for which users and groups held seats of a type. Only the `paying` groups count, unless that
    /// set is empty.
    #[must_use]
    pub fn holders(&self, seat_type: &str, paying: &BTreeSet<Name>) -> Holders {
        let mut users = BTreeMap::new();
        let mut memberships = BTreeMap::new();
        for time in self.0.iter().filter_map(|(_, time)| time.types.get(seat_type)) {
            for (user, ms) in &time.users {
                add(&mut users, (!user.is_empty()).then_some(user), *ms);
            }
            for (names, ms) in &time.groups {
                add(&mut memberships, names, *ms);
            }
        }

        // Time is recorded for each combination of groups that a user was in, and is divided among them here.
        let mut groups = BTreeMap::new();
        for (names, ms) in memberships {
            let names: Vec<&Name> = names.iter().filter(|name| paying.is_empty() || paying.contains(*name)).collect();
            if names.is_empty() {
                add(&mut groups, None, ms);
            }
            let parts = split(ms, &vec![1; names.len()]);
            for (name, part) in names.into_iter().zip(parts) {
                add(&mut groups, Some(name), part);
            }
        }

        Holders { users: ranked(users), groups: ranked(groups) }
    }

    /// Returns the milliseconds for which each number of seats was held, on the days on which the type was licensed or
    /// held. Numbers without any time are omitted.
    #[must_use]
    pub fn levels(&self, seat_type: &str) -> Vec<(u64, u64)> {
        let mut levels = BTreeMap::new();
        for (_, day) in &self.0 {
            let Some(time) = day.types.get(seat_type) else { continue };
            let mut idle_ms = day.ms;
            for (held, ms) in &time.levels {
                add(&mut levels, *held, *ms);
                idle_ms = idle_ms.saturating_sub(*ms);
            }
            add(&mut levels, 0, idle_ms);
        }
        levels.into_iter().filter(|(_, ms)| *ms > 0).collect()
    }
}

fn ranked(sums: BTreeMap<Option<&Name>, u64>) -> Vec<(Option<Name>, u64)> {
    let mut rows: Vec<_> = sums.into_iter().map(|(name, ms)| (name.cloned(), ms)).collect();
    rows.sort_by_key(|(_, ms)| Reverse(*ms));
    rows
}
