//! Keeps the disk from filling up. Warns if the retention settings require more space than the disk has, and as a last
//! resort drops the oldest days of usage records early. Each node does this independently for its own disk.

use std::time::{Duration, Instant};

use quartermaster_core::domain::cluster::settings::Settings;
use quartermaster_core::domain::record::Record;
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::time::{Calendar, Day, MAX_LATE_DAYS, Moment};

use super::flusher::Order;
use super::forecast::Growth;
use super::journal::{Position, Unreadable, stored};
use super::{kept_checkpoints, retention};
use crate::node::shared::Shared;
use crate::store::{Retention, Space, StateDb, StoreError};
use crate::types::FillsUp;

/// Number of recent closed days that are never dropped early. Late reports are not accepted for older days, so the
/// final totals of those days are already in audit records.
const MIN_KEPT_DAYS: u32 = 4;
const _: () = assert!(MIN_KEPT_DAYS as usize > MAX_LATE_DAYS);
/// Free space that a node needs for its log, flushes and merges. A small disk reserves an eighth of its size instead.
const RESERVE_BYTES: u64 = 512 << 20;
/// Interval between forecasts.
const FORECAST_INTERVAL: Duration = Duration::from_secs(15);
/// The windows, in closed days, over which growth is measured. The highest rate is used, so that a quiet day does not
/// clear the warning and new slaves affect the forecast within a day.
const MEASURED_DAYS: [usize; 2] = [1, 7];
/// Minimum period over which growth is averaged, so that a new cluster's initial writes are not mistaken for a trend.
const MIN_MEASURED_MS: u64 = 10 * 60_000;
/// Time to wait before dropping more days if the last drop did not free enough space, for example because file system
/// snapshots still hold the deleted files.
const DROP_PAUSE: Duration = Duration::from_secs(3_600);
/// Interval at which an unchanged warning is repeated.
const REMINDER: Duration = Duration::from_secs(24 * 3_600);
const HOUR_MS: u64 = 3_600_000;

/// Values copied out of the state, so that no reference to the state is held during disk I/O.
struct Now {
    time: Moment,
    calendar: Calendar,
    rules: u32,
    settings: Settings,
    position: Position,
}

/// Explains why no records are dropped even though the disk is nearly full.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
enum Kept {
    #[error("drop_when_full is off")]
    TurnedOff,
    #[error("dropping records requires upgrading every node and running `quartermaster cluster upgrade --finalize`")]
    OldRules,
    #[error("dropping all but the last four days would not free enough space")]
    NotEnough,
    #[error("a backup or snapshot in progress is still using the files")]
    Linked,
    #[error("dropping records did not free enough space last time")]
    NotFreed,
    #[error("a checkpoint must be written first")]
    NoCheckpoint,
}

/// Watches one node's disk.
#[derive(Debug, Clone, Default)]
pub(crate) struct Watch {
    drop_when_full: bool,
    forecast_at: Option<Instant>,
    /// The time of the last drop, unless the reserve has been restored since.
    dropped_at: Option<Instant>,
    /// The time of the last forecast warning, and the number of remaining days that it reported.
    warned: Option<(Instant, u32)>,
    /// The most recently logged reason for not dropping records while the disk is nearly full.
    kept: Option<Kept>,
}

impl Watch {
    /// Creates a watcher that drops days only if `drop_when_full` is true.
    pub(crate) fn new(drop_when_full: bool) -> Watch {
        Watch { drop_when_full, ..Watch::default() }
    }

    /// Checks the free space, drops days if the disk is nearly full, and updates the forecast if it is due. This
    /// function blocks.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub(crate) fn look(&mut self, shared: &Shared) -> Result<(), Unreadable> {
        let now = {
            let published = shared.published.newest();
            let state = &published.state;
            let position = shared.journal.position();
            let calendar = state.calendar;
            let settings = Settings::clone(&state.settings);
            Now { time: state.now, calendar, rules: state.rules, settings, position }
        };
        let (space, reserve) =
            shared.journal.with_db(|db| db.space().and_then(|space| Ok((space, reserve(db, space)?))))?;
        if space.free >= reserve {
            (self.dropped_at, self.kept) = (None, None);
        } else if let Some(why) = self.make_room(shared, &now, reserve)?
            && self.kept.replace(why) != Some(why)
        {
            tracing::warn!(free_bytes = space.free, %why, "the disk is nearly full, but no usage records can be dropped");
            if why == Kept::NoCheckpoint {
                shared.flusher.order(Order::Checkpoint);
            }
        }
        if self.forecast_at.is_none_or(|at| at.elapsed() >= FORECAST_INTERVAL) {
            self.forecast_at = Some(Instant::now());
            let may_drop = self.may_drop(now.rules).is_ok();
            let fills_up = shared.journal.with_db(|db| {
                // Count dropped rows that are waiting for a merge as free space.
                let space = db.space()?;
                let freed: u64 = db.freed_by_dropping(&[retention::dropped(db)?], space)?.into_iter().sum();
                let free = space.free.saturating_add(freed);
                Ok(forecast(&growth(db, &now)?, &now.settings, free, may_drop.then_some(reserve)))
            })?;
            shared.maintenance.findings().room.fills_up = fills_up;
            if let Some(fills_up) = fills_up {
                self.warn(fills_up);
            }
            retention::note_short_past(shared, &now.position, &now.settings, now.calendar.today)?;
        }
        Ok(())
    }

    /// Allows early drops only under rules version 8. Under earlier rules, a downgrade is still possible, and older
    /// versions expect the full retention period.
    fn may_drop(&self, rules: u32) -> Result<(), Kept> {
        match (self.drop_when_full, rules.drops_usage_when_full()) {
            (false, _) => Err(Kept::TurnedOff),
            (true, false) => Err(Kept::OldRules),
            (true, true) => Ok(()),
        }
    }

    /// Drops the fewest days needed to regain the reserved free space. If nothing can be dropped, returns the reason.
    fn make_room(&mut self, shared: &Shared, now: &Now, reserve: u64) -> Result<Option<Kept>, Unreadable> {
        shared.snapshots.release();
        if let Err(why) = self.may_drop(now.rules) {
            return Ok(Some(why));
        }
        if std::fs::read_dir(shared.dirs.snapshots()).is_ok_and(|mut links| links.next().is_some()) {
            return Ok(Some(Kept::Linked));
        }
        shared.journal.with_db(|db| {
            let dropped = retention::dropped(db)?;
            let space = db.space()?;
            let days = droppable(&now.position.days, now.calendar.today, dropped);
            // Prefer to drop nothing: a merge may be about to free the space of an earlier drop.
            let ends: Vec<u64> = std::iter::once(dropped).chain(days.iter().map(|(_, end)| *end)).collect();
            let checkpoints = kept_checkpoints::older(db)?;
            let before =
                |end: u64| checkpoints.iter().filter(|kept| kept.seq < end).map(|kept| kept.bytes).sum::<u64>();
            let freed = db.freed_by_dropping(&ends, space)?;
            let free: Vec<u64> = ends.iter().zip(freed).map(|(end, freed)| space.free + freed + before(*end)).collect();
            let Some(count) = days_to_drop(&free, reserve) else { return Ok(Some(Kept::NotEnough)) };
            let Some(&(last_day, upto)) = days[..count].last() else { return Ok(None) };
            if self.dropped_at.is_some_and(|at| at.elapsed() < DROP_PAUSE) {
                return Ok(Some(Kept::NotFreed));
            }
            if !retention::drop_upto(db, upto, &now.position, &now.settings, retention::Cause::NoRoom)? {
                return Ok(Some(Kept::NoCheckpoint));
            }
            (self.dropped_at, self.forecast_at) = (Some(Instant::now()), None);
            tracing::warn!(
                days = count, %last_day, free_bytes = space.free,
                "the disk is nearly full, so the oldest usage records were dropped early; daily totals and all audit \
                     records are kept. Enlarge the disk or lower the retention"
            );
            Ok(None)
        })
    }

    fn warn(&mut self, fills_up: FillsUp) {
        let FillsUp { days_left, bytes_per_day, drops_records } = fills_up;
        if self.warned.is_none_or(|(at, days)| days_left < days || at.elapsed() >= REMINDER) {
            self.warned = Some((Instant::now(), days_left));
            let then =
                if drops_records { "the oldest usage records will be dropped early" } else { "this node will stop" };
            tracing::warn!(
                days_left,
                bytes_per_day,
                then,
                "the disk is too small for the configured retention: enlarge the disk or lower the retention"
            );
        }
    }
}

/// Returns the space that must stay free: [`RESERVE_BYTES`] plus the next checkpoint, which is written before an older
/// one is removed.
fn reserve(db: &StateDb, space: Space) -> Result<u64, StoreError> {
    let checkpoint = db.newest_checkpoint()?.and_then(|newest| newest.bytes().ok()).unwrap_or(0);
    Ok(RESERVE_BYTES.min(space.total / 8) + checkpoint)
}

/// Returns the days that may be dropped early, with their end positions. Recent days are protected both by count and by
/// date, so that neither a wrong clock nor an outage reduces the number of protected days.
pub(super) fn droppable(days: &[(Day, u64)], today: Day, dropped: u64) -> &[(Day, u64)] {
    let kept = &days[days.partition_point(|(_, end)| *end <= dropped)..];
    let older = &kept[..kept.len().saturating_sub(MIN_KEPT_DAYS as usize)];
    &older[..older.iter().rposition(|(day, _)| *day < today.back(MIN_KEPT_DAYS)).map_or(0, |last| last + 1)]
}

/// Returns the number of days to drop, or `None` if dropping days cannot restore the reserve. `free[n]` is the free
/// space after dropping `n` days. The target is 25% above the reserve, because the sizes are estimates and the journal
/// keeps growing.
fn days_to_drop(free: &[u64], reserve: u64) -> Option<usize> {
    let first = free.iter().position(|free| *free >= reserve)?;
    let ample = free.iter().position(|free| *free >= reserve + reserve / 4);
    Some(if first == 0 { 0 } else { ample.unwrap_or(free.len() - 1) })
}

/// Forecasts when the disk will be full. If `reserve` is given, old days will be dropped to keep that much space free,
/// so the time of the first drop is forecast instead.
fn forecast(growth: &Growth, settings: &Settings, free: u64, reserve: Option<u64>) -> Option<FillsUp> {
    let spare = reserve.map(|reserve| i128::from(free) - i128::from(reserve));
    let spare =
        spare.filter(|spare| growth.hours_until_full(*spare, MIN_KEPT_DAYS, settings.retention_bytes).is_none());
    let hours =
        growth.hours_until_full(spare.unwrap_or(free.into()), settings.retention_days, settings.retention_bytes)?;
    let bytes_per_day = growth.usage_per_day + growth.audit_per_day;
    Some(FillsUp { days_left: hours / 24, bytes_per_day, drops_records: spare.is_some() })
}

/// Derives the journal's growth from its files and record times, so that the measurement survives a restart.
fn growth(db: &StateDb, now: &Now) -> Result<Growth, StoreError> {
    let dropped = retention::dropped(db)?;
    let checkpoints = kept_checkpoints::older(db)?;
    let usage = |from: u64, to: u64| {
        let checkpoints = checkpoints.iter().filter(|kept| (from..to).contains(&kept.seq));
        db.bytes_within(Retention::Bulk, from, to) + checkpoints.map(|kept| kept.bytes).sum::<u64>()
    };
    // Each retained day starts after one of these audit records: the end of a day, or the very first record.
    let ends = now.position.days.iter().map(|(_, end)| *end).filter(|end| *end > dropped);
    let starts: Vec<u64> = std::iter::once(dropped.max(1)).chain(ends).collect();
    let mut growth = Growth {
        closed: starts.windows(2).map(|day| usage(day[0], day[1])).collect(),
        open: usage(starts[starts.len() - 1], u64::MAX),
        audit: db.bytes_of(Retention::Audit),
        open_hours: u32::try_from(now.calendar.ends.0.saturating_sub(now.time.0).div_ceil(HOUR_MS)).unwrap_or(24),
        ..Growth::default()
    };
    for days in MEASURED_DAYS {
        let from = starts[starts.len().saturating_sub(days + 1)];
        let record =
            db.audit_range(from - 1, 1, 0)?.pop().and_then(|row| Record::decode(&stored(row).ok()?.bytes).ok());
        // A record's timestamp can be in the future if cluster time was set back.
        let Some(ms) = record.and_then(|record| now.time.0.checked_sub(record.at.0)) else { continue };
        let per_day = |bytes: u64| {
            u64::try_from(u128::from(bytes) * u128::from(24 * HOUR_MS) / u128::from(ms.max(MIN_MEASURED_MS)))
                .unwrap_or(0)
        };
        growth.usage_per_day = growth.usage_per_day.max(per_day(usage(from, u64::MAX)));
        growth.audit_per_day = growth.audit_per_day.max(per_day(db.bytes_within(Retention::Audit, from, u64::MAX)));
    }
    Ok(growth)
}

#[cfg(test)]
mod tests {
    use quartermaster_core::domain::state::{RULES_7, RULES_8};

    use super::*;

    #[test]
    fn the_last_four_days_stay_by_number_and_by_date() {
        let days: Vec<(Day, u64)> = (10..20).map(|day| (Day(day), u64::from(day) * 100)).collect();
        let numbers = |today, dropped| droppable(&days, Day(today), dropped).iter().map(|(day, _)| day.0).collect();
        let found: [Vec<u32>; 5] =
            [(20, 0), (20, 1_300), (20, 1_500), (90_000, 1_300), (16, 0)].map(|(a, b)| numbers(a, b));
        assert_eq!(found, [vec![10, 11, 12, 13, 14, 15], vec![14, 15], vec![], vec![14, 15], vec![10, 11]]);
    }

    #[test]
    fn the_fewest_days_that_restore_the_reserve_are_dropped() {
        assert_eq!(days_to_drop(&[90, 110, 130, 150], 100), Some(2));
        assert_eq!(days_to_drop(&[90, 95, 105], 100), Some(2));
        assert_eq!(days_to_drop(&[10, 50, 99], 100), None);
        assert_eq!(days_to_drop(&[100, 200], 100), Some(0), "what was dropped before is enough");
    }

    #[test]
    fn dropping_needs_the_setting_and_rules_8() {
        assert_eq!(Watch::new(true).may_drop(RULES_8), Ok(()));
        assert_eq!(Watch::new(true).may_drop(RULES_7), Err(Kept::OldRules));
        assert_eq!(Watch::new(false).may_drop(RULES_8), Err(Kept::TurnedOff));
    }

    #[test]
    fn the_forecast_says_whether_dropping_will_save_the_node() {
        let growth = Growth { usage_per_day: 2_400, open_hours: 24, ..Growth::default() };
        let settings = Settings::default();
        let told =
            |free, reserve| forecast(&growth, &settings, free, reserve).map(|at| (at.days_left, at.drops_records));
        assert_eq!(told(24_000, Some(4_800)), Some((8, true)));
        assert_eq!(told(24_000, None), Some((10, false)));
        assert_eq!(told(14_400, Some(4_800)), Some((6, false)), "four closed days and the open one do not fit");
        assert_eq!(told(100_000, Some(4_800)), None);
    }
}
