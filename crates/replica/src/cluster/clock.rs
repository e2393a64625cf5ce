//! Cluster time, which the leader uses to timestamp batches. It follows the monotonic clock and is slewed toward the
//! wall clock. It never goes backward, and only takes a large step forward if a majority of the voters' clocks agree.
//! Only this file reads the wall clock.
//!
//! `clock_sync` polls the voters' clocks.
//!
//! Each stamp starts from the *natural* time, which is the last stamp plus the monotonic time since then, and moves
//! toward the wall clock. For example, one second after a stamp of 100 s:
//!
//! ```text
//! wall clock   next stamp
//!   101 s        101 s      no correction
//!   111 s        101.5 s    slewed: 1.5 times the normal speed
//!    90 s        100.5 s    slewed: half the normal speed
//!   900 s        900 s      stepped if a majority of the clocks supports it, otherwise 101 s
//! ```
//!
//! An entry that was stamped before an administrator set the time back, but is applied afterwards, would reintroduce
//! the wrong time. Each stamp therefore includes the number of corrections so far, and stamps with an outdated count
//! are ignored.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use jiff::tz::TimeZone;
use parking_lot::Mutex;
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::{Calendar, Day, Moment, Stamp};
use quartermaster_types::duration::DAY_MS;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::calendar::calendar;
use super::time::must_be_set;
use crate::host;

/// Maximum forward step that does not require a majority of wall clocks to agree. The limit prevents a single wrong
/// clock from expiring licenses.
pub(crate) const FREE_STEP_MS: u64 = 60_000;

/// Maximum automatic forward step. A larger step requires an administrator's approval, because it drops usage records
/// and expires licenses.
pub(crate) const MAX_STEP_MS: u64 = 40 * DAY_MS;

/// Maximum lead over the wall clock that is corrected by slowing cluster time down. If cluster time is further ahead,
/// an administrator must set it.
pub(crate) const MAX_WAIT_MS: u64 = DAY_MS;

/// Precision of clock comparisons. If the wall clock shifts by more than this relative to the monotonic clock, it is
/// considered to have jumped.
const PRECISION_MS: u64 = 3_000;

/// Returns the wall clock time in milliseconds since the Unix epoch.
#[must_use]
pub(crate) fn wall() -> Moment {
    Moment(ms(host::wall_time()))
}

/// The result of polling the voters' wall clocks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Clocks {
    /// A majority of the clocks agree, and are this many milliseconds ahead of this node's wall clock.
    Agree(i64),
    /// No majority agrees on a time, but a majority of the clocks are not far behind this node's wall clock.
    NoEarlier,
    /// No majority agrees on a time, and too few clocks have reached this node's time to form a majority.
    Disagree,
}

/// A simultaneous reading of the monotonic clock and the wall clock.
#[derive(Debug, Clone, Copy)]
pub(super) struct Reading {
    monotonic: Instant,
    wall: Moment,
}

impl Reading {
    pub(super) fn now() -> Reading {
        Reading { monotonic: Instant::now(), wall: wall() }
    }

    /// Returns what the wall clock would show now if it had not been changed since this reading.
    pub(super) fn extrapolated(self) -> Moment {
        self.wall.plus_ms(ms(self.monotonic.elapsed()))
    }

    fn ms_since(self, earlier: Instant) -> u64 {
        ms(self.monotonic.saturating_duration_since(earlier))
    }
}

/// Indicates whether cluster time is reliable enough to decide requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TimeStatus {
    /// The clocks have not been polled since this node started or its wall clock jumped.
    Unpolled,
    /// A forward step is due or has not been applied yet.
    Behind,
    /// A forward step needs an administrator's approval.
    MustBeSet,
    /// No forward step is due.
    InSync,
}

/// This node's view of cluster time.
#[derive(Debug)]
pub(crate) struct Clock {
    inner: Mutex<ClockState>,
    /// True if this node's wall clock is far behind those of a majority.
    is_slow: AtomicBool,
    /// Notified when a request is waiting for the clock sync.
    pub(super) awaited: Notify,
}

#[derive(Debug)]
struct ClockState {
    /// The cluster time of the last stamp or applied record. It is 0 if there has been none.
    last: Moment,
    /// The monotonic time that corresponds to `last`.
    last_instant: Instant,
    /// Number of times an administrator has set cluster time, as of the last applied entry.
    times_set: u32,
    /// True if the next reading may step to the wall clock by up to [`FREE_STEP_MS`]. Set when this node becomes
    /// leader.
    may_take_free_step: bool,
    /// True while time is frozen during a restore.
    is_frozen: bool,
    rules: Rules,
    /// The result and time of the last poll of the clocks.
    last_poll: Option<(Clocks, Reading)>,
    /// The target time of the step in progress. It is cleared when a batch with that time is applied.
    stepping: Option<Moment>,
    /// The name of the zone that `calendar` was computed for.
    zone: String,
    calendar: Calendar,
}

impl Clock {
    /// Creates a clock that has not seen any stamp yet.
    #[must_use]
    pub(crate) fn new() -> Clock {
        let inner = ClockState {
            last: Moment(0),
            last_instant: Instant::now(),
            times_set: 0,
            may_take_free_step: true,
            is_frozen: false,
            rules: Rules::default(),
            last_poll: None,
            stepping: None,
            zone: String::new(),
            calendar: Calendar::default(),
        };
        Clock { inner: Mutex::new(inner), is_slow: AtomicBool::new(false), awaited: Notify::new() }
    }

    /// Advances the clock to the time of the last applied record. The clock moves back to that time only if an
    /// administrator has set it.
    pub(crate) fn observe(&self, state: &State) {
        let mut inner = self.inner.lock();
        let was_set = state.times_set > inner.times_set;
        inner.rules = state.rules;

        // A step is over once the log has nearly reached its target, or an administrator has overruled it.
        inner.stepping.take_if(|to| was_set || *to <= state.now.plus_ms(FREE_STEP_MS));
        if was_set && state.now >= state.calendar.ends {
            // The day is not closed until the next batch, so the step is still in progress.
            inner.stepping = Some(state.now);
        }

        if state.now > inner.last || was_set {
            inner.last = state.now;
            inner.times_set = state.times_set;
            inner.last_instant = Instant::now();
        }
    }

    /// Records that the batch with this stamp was applied, even if it produced no record.
    pub(crate) fn stamp_applied(&self, stamp: &Stamp) {
        self.inner.lock().stepping.take_if(|to| *to <= stamp.at);
    }

    /// Abandons an unfinished step and returns to the last record's time, because the new leader may not take that
    /// step.
    pub(super) fn abandon_step(&self, state: &State) {
        let mut inner = self.inner.lock();
        if inner.stepping.take().is_some() {
            inner.last = state.now;
            inner.last_instant = Instant::now();
        }
    }

    /// Records that this node became leader. Its first stamp may step to its wall clock by up to [`FREE_STEP_MS`].
    pub(crate) fn leadership_began(&self) {
        self.inner.lock().may_take_free_step = true;
    }

    /// Creates a clock that continues from `state`. If `is_frozen` is true, time is frozen until [`Clock::release`] is
    /// called.
    #[must_use]
    pub(crate) fn beginning(state: &State, is_frozen: bool) -> Clock {
        let clock = Clock::new();
        clock.observe(state);
        clock.inner.lock().is_frozen = is_frozen;
        clock
    }

    /// Unfreezes the clock.
    pub(crate) fn release(&self) {
        let mut inner = self.inner.lock();
        inner.is_frozen = false;
        inner.may_take_free_step = true;
        inner.last_instant = Instant::now();
    }

    /// Returns the stamp for a new batch: the current cluster time, and the calendar for the given zone and current
    /// day.
    pub(crate) fn stamp(&self, name: &str, zone: &TimeZone, open_day: Day) -> Stamp {
        let mut inner = self.inner.lock();
        let at = if inner.is_frozen { inner.last } else { inner.advance(Reading::now()) };
        Stamp {
            at,
            calendar: inner.calendar(name, zone, at, open_day),
            times_set: inner.times_set,
            after_outage: false,
        }
    }

    /// Returns the current cluster time. Does not advance the clock.
    pub(crate) fn now(&self) -> Moment {
        let inner = self.inner.lock();
        inner.last.plus_ms(ms(inner.last_instant.elapsed()))
    }

    /// Returns the result of the last poll, or `None` if the clocks must be polled again.
    pub(super) fn clocks(&self) -> Option<Clocks> {
        self.inner.lock().clocks(Reading::now())
    }

    /// Records the result of a poll that started at `when`.
    pub(super) fn note(&self, clocks: Clocks, when: Reading) {
        self.inner.lock().note(clocks, when);
        let is_slow = matches!(clocks, Clocks::Agree(ahead) if ahead > FREE_STEP_MS.cast_signed());
        self.is_slow.store(is_slow, Ordering::Relaxed);
    }

    /// Returns the status of cluster time. The threshold for a pending step depends on whether this node is the leader.
    pub(crate) fn status(&self, leads: bool) -> TimeStatus {
        self.inner.lock().status(Reading::now(), leads)
    }

    /// Returns the pending forward step in milliseconds, which is usually 0. Until the clocks have been polled, this
    /// node's own clock is used.
    pub(crate) fn pending_step_ms(&self) -> u64 {
        let lag = self.inner.lock().lag_ms(Reading::now());
        if lag > FREE_STEP_MS { lag } else { 0 }
    }

    /// Returns true if `moment` will have passed once the pending step is taken. The wall clock rules out future
    /// moments without a lock, unless it is known to be slow.
    pub(crate) fn has_passed(&self, moment: Moment) -> bool {
        let may_have_passed = moment <= wall() || self.is_slow.load(Ordering::Relaxed);
        may_have_passed && moment <= self.now().plus_ms(self.pending_step_ms())
    }

    /// Returns the wall clock minus cluster time in milliseconds, which is the error that slewing has yet to correct.
    pub(crate) fn behind_ms(&self) -> i64 {
        let difference = i128::from(wall().0) - i128::from(self.now().0);
        i64::try_from(difference).unwrap_or(0)
    }
}

impl Default for Clock {
    fn default() -> Clock {
        Clock::new()
    }
}

impl ClockState {
    /// Returns the cluster time without any correction toward the wall clock.
    fn natural(&self, now: Reading) -> Moment {
        self.last.plus_ms(now.ms_since(self.last_instant))
    }

    /// Returns the result of the last poll, unless the wall clock has jumped since (as when a paused machine resumes).
    fn clocks(&self, now: Reading) -> Option<Clocks> {
        let (clocks, polled) = self.last_poll?;
        let expected_wall = polled.wall.plus_ms(now.ms_since(polled.monotonic));
        let has_jumped = expected_wall.0.abs_diff(now.wall.0) > PRECISION_MS;
        if has_jumped { None } else { Some(clocks) }
    }

    fn note(&mut self, clocks: Clocks, when: Reading) {
        let is_first = self.last_poll.replace((clocks, when)).is_none();
        // After a restart, cluster time resumes at the last record, so it lags by the downtime. A lag that is too small
        // to count as a pending step is added here, or reads would use the old time.
        let lag = self.lag_ms(when);
        if is_first && !self.is_frozen && (PRECISION_MS..=FREE_STEP_MS).contains(&lag) {
            self.last = self.last.plus_ms(lag);
        }
    }

    /// Returns the lag of cluster time behind a majority's clocks, or behind this node's clock before the first poll.
    fn lag_ms(&self, now: Reading) -> u64 {
        let ahead = match self.clocks(now) {
            None => 0,
            Some(Clocks::Agree(ahead)) => ahead,
            Some(Clocks::NoEarlier | Clocks::Disagree) => return 0,
        };
        now.wall.0.saturating_add_signed(ahead).saturating_sub(self.natural(now).0)
    }

    /// Returns the time that stamps converge to: this node's wall clock, unless a majority agrees on another time.
    fn target(&self, now: Reading) -> Moment {
        match self.clocks(now) {
            Some(Clocks::Agree(ahead)) if ahead.unsigned_abs() > FREE_STEP_MS => {
                Moment(now.wall.0.saturating_add_signed(ahead))
            }
            Some(_) | None => now.wall,
        }
    }

    /// Returns the size of the next step, if it is large and a majority supports it.
    fn step_ms(&self, now: Reading) -> Option<u64> {
        let ahead = self.target(now).0.saturating_sub(self.natural(now).0);
        let has_majority = || matches!(self.clocks(now), Some(Clocks::Agree(_) | Clocks::NoEarlier));
        (ahead > FREE_STEP_MS && has_majority()).then_some(ahead)
    }

    fn needs_approval(&self, step_ms: u64) -> bool {
        must_be_set(i64::try_from(step_ms).unwrap_or(i64::MAX), self.rules)
    }

    fn status(&self, now: Reading, leads: bool) -> TimeStatus {
        if self.is_frozen || self.last == Moment(0) {
            return TimeStatus::InSync;
        }
        let Some(clocks) = self.clocks(now) else { return TimeStatus::Unpolled };

        // A follower only waits for a step if it is so large that the leader must detect it too.
        let step = if leads {
            self.step_ms(now)
        } else {
            Some(self.lag_ms(now)).filter(|lag| *lag > FREE_STEP_MS + PRECISION_MS)
        };

        match step {
            Some(step) if !self.needs_approval(step) => TimeStatus::Behind,
            Some(_) if matches!(clocks, Clocks::Agree(_)) => TimeStatus::MustBeSet,
            _ if self.stepping.is_some() => TimeStatus::Behind,
            _ => TimeStatus::InSync,
        }
    }

    /// Advances cluster time to the reading `now`, and returns it.
    fn advance(&mut self, now: Reading) -> Moment {
        let elapsed = now.ms_since(self.last_instant);
        let natural = self.natural(now);
        let wall = self.target(now);
        let ahead = wall.0.saturating_sub(natural.0);

        let at = if self.last == Moment(0) || (self.may_take_free_step && ahead <= FREE_STEP_MS) {
            // A new cluster starts at the wall clock, and a new leader may take a small step on its own.
            wall.max(natural_or_slower(self.last, elapsed, wall))
        } else if wall < natural {
            natural_or_slower(self.last, elapsed, wall)
        } else if self.step_ms(now).is_some_and(|step| !self.needs_approval(step)) {
            tracing::warn!(cluster = %natural, clock = %wall, "stepping cluster time to match the clocks \
                of the majority");
            self.stepping = Some(wall);
            wall
        } else if ahead > FREE_STEP_MS {
            // The step lacks a majority or needs approval, so the wall clock is not trusted.
            natural
        } else {
            natural.plus_ms(ahead.min(elapsed / 2))
        };

        self.last = at;
        // Advance by whole milliseconds, so that the remainder counts at the next reading.
        self.last_instant += Duration::from_millis(elapsed);
        self.may_take_free_step = false;
        at
    }

    /// Returns the calendar. It is cached until the day or the zone's name changes, so an update of the time zone
    /// database does not move the end of the current day.
    fn calendar(&mut self, name: &str, zone: &TimeZone, at: Moment, open_day: Day) -> Calendar {
        if self.zone != name || open_day != self.calendar.today || at >= self.calendar.ends {
            self.calendar = calendar(zone, at, open_day);
            name.clone_into(&mut self.zone);
        }
        self.calendar
    }
}

/// Runs cluster time at half speed while it is ahead of the wall clock, unless catching up would take too long.
/// Cluster time never stops or goes backward.
fn natural_or_slower(last: Moment, elapsed: u64, wall: Moment) -> Moment {
    let natural = last.plus_ms(elapsed);
    let slows_down = wall < natural && natural.0 - wall.0 <= MAX_WAIT_MS;
    if slows_down { last.plus_ms(elapsed / 2).max(wall.min(natural)) } else { natural }
}

fn ms(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use quartermaster_core::domain::state::NEWEST_RULES;
    use quartermaster_system::zone::zone_or_utc;

    use super::*;

    fn running(last: u64, may_take_free_step: bool) -> (ClockState, Instant) {
        let clock = Clock::new().inner.into_inner();
        let read = clock.last_instant;
        (ClockState { last: Moment(last), may_take_free_step, rules: NEWEST_RULES, ..clock }, read)
    }

    fn after(start: Instant, ms: u64, wall: u64) -> Reading {
        Reading { monotonic: start + Duration::from_millis(ms), wall: Moment(wall) }
    }

    #[test]
    fn clock_polls_determine_the_time_status_and_the_stamp() {
        use TimeStatus::{Behind, InSync, MustBeSet};
        let days = |days: i64| Clocks::Agree(days * DAY_MS.cast_signed());
        // Cluster time is day 1. The columns are this node's day, the result of the poll, the status of a leader and of
        // a follower, and the day of the stamp.
        for (own, clocks, leader, follower, stamped) in [
            (1, days(0), InSync, InSync, 1),
            (3, days(0), Behind, Behind, 3),
            (1, days(2), Behind, Behind, 3),
            (99, days(-96), Behind, Behind, 3),
            (99, days(-98), InSync, InSync, 1),
            (99, days(0), MustBeSet, MustBeSet, 1),
            (1, days(98), MustBeSet, MustBeSet, 1),
            (3, Clocks::NoEarlier, Behind, InSync, 3),
            (99, Clocks::NoEarlier, InSync, InSync, 1),
            (3, Clocks::Disagree, InSync, InSync, 1),
        ] {
            let (mut clock, start) = running(DAY_MS, true);
            let now = after(start, 0, own * DAY_MS);
            assert_eq!(clock.status(now, true), TimeStatus::Unpolled);
            clock.note(clocks, now);
            let found = (clock.status(now, true), clock.status(now, false), clock.advance(now));
            assert_eq!(found, (leader, follower, Moment(stamped * DAY_MS)), "{own} {clocks:?}");
            assert_eq!(clock.status(now, true), leader, "a step counts once it is applied");
        }
    }

    #[test]
    fn clocks_are_polled_again_after_a_pause_but_not_after_an_election() {
        let (mut clock, start) = running(DAY_MS, true);
        clock.note(Clocks::Agree(0), after(start, 0, DAY_MS));
        assert_eq!(clock.status(after(start, 90_000, DAY_MS + 90_000), true), TimeStatus::InSync);
        assert_eq!(clock.status(after(start, 10, DAY_MS + 90_000), true), TimeStatus::Unpolled);
    }

    #[test]
    fn time_catches_up_after_a_short_downtime_before_any_write() {
        let (mut clock, start) = running(1_000_000, true);
        clock.note(Clocks::Agree(0), after(start, 0, 1_040_000));
        assert_eq!(clock.natural(after(start, 5, 1_040_005)), Moment(1_040_005));
    }

    #[test]
    fn the_first_stamp_of_a_cluster_is_the_wall_clock() {
        let (mut clock, start) = running(0, true);
        assert_eq!(clock.advance(after(start, 0, 1_700_000_000_000)), Moment(1_700_000_000_000));
    }

    #[test]
    fn a_new_leader_steps_a_little_but_not_far() {
        let (mut clock, start) = running(1_000_000, true);
        assert_eq!(clock.advance(after(start, 10, 1_050_000)), Moment(1_050_000));
        let (mut clock, start) = running(1_000_000, true);
        assert_eq!(clock.advance(after(start, 10, 9_000_000)), Moment(1_000_010));
    }

    #[test]
    fn a_far_step_is_taken_when_a_majority_agrees_and_only_then() {
        let (mut clock, start) = running(1_000_000, false);
        assert_eq!(clock.advance(after(start, 1_000, 9_000_000)), Moment(1_001_000));
        clock.note(Clocks::Agree(0), after(start, 1_000, 9_000_000));
        assert_eq!(clock.advance(after(start, 2_000, 9_001_000)), Moment(9_001_000));
    }

    #[test]
    fn an_agreement_does_not_cover_a_wall_clock_that_jumped_since() {
        let (mut clock, start) = running(1_000_000, false);
        clock.note(Clocks::Agree(0), after(start, 1_000, 9_000_000));
        assert_eq!(clock.advance(after(start, 1_000, 99_000_000)), Moment(1_001_000));
    }

    #[test]
    fn a_small_difference_is_slewed() {
        let (mut clock, start) = running(1_000_000, false);
        assert_eq!(clock.advance(after(start, 1_000, 1_011_000)), Moment(1_001_500));
        assert_eq!(clock.advance(after(start, 2_000, 1_012_000)), Moment(1_003_000));
        assert_eq!(clock.advance(after(start, 102_000, 1_112_000)), Moment(1_112_000));
    }

    #[test]
    fn a_wall_clock_that_is_set_back_slows_time_but_never_turns_it() {
        let (mut clock, start) = running(1_000_000, false);
        assert_eq!(clock.advance(after(start, 1_000, 500_000)), Moment(1_000_500));
        assert_eq!(clock.advance(after(start, 2_000, 501_000)), Moment(1_001_000));
        assert!(clock.advance(after(start, 2_000, 0)) >= Moment(1_001_000));
    }

    #[test]
    fn an_applied_stamp_of_another_leader_moves_the_clock_forward_only() {
        let clock = Clock::new();
        let applied = |ms, times_set| State { now: Moment(ms), times_set, ..State::default() };
        clock.observe(&applied(5_000_000, 0));
        clock.observe(&applied(4_000_000, 0));
        assert!(clock.now() >= Moment(5_000_000));
        clock.observe(&applied(1_000_000, 1));
        assert!(clock.now() < Moment(2_000_000), "an administrator set it back");
        assert_eq!(clock.stamp("UTC", &TimeZone::UTC, Day(0)).times_set, 1);
    }

    #[test]
    fn time_that_is_days_ahead_does_not_wait_for_the_wall_clock() {
        let (mut clock, start) = running(20 * DAY_MS, false);
        assert_eq!(clock.advance(after(start, 1_000, 18 * DAY_MS)), Moment(20 * DAY_MS + 1_000));
    }

    #[test]
    fn a_stamp_carries_the_calendar_of_the_zone_it_is_asked_for() {
        let clock = Clock::new();
        let utc = clock.stamp("UTC", &TimeZone::UTC, Day(0));
        let kiritimati = clock.stamp("Pacific/Kiritimati", &zone_or_utc("Pacific/Kiritimati"), Day(0));
        assert!(utc.calendar.starts[0] <= utc.at && utc.at < utc.calendar.ends);
        assert_ne!(utc.calendar.ends, kiritimati.calendar.ends);
    }
}
