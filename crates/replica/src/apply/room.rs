//! Keeps the disk from filling up: warns when the retention does not fit it, and as a last resort drops the oldest days
//! of usage records early. Each node does that for its own disk, in the same way as retention drops a day.

use std::time::{Duration, Instant};

use quartermaster_core::domain::cluster::settings::Settings;
use quartermaster_core::domain::record::Record;
use quartermaster_core::domain::state::RULES_8;
use quartermaster_core::domain::time::{Calendar, Day, MAX_LATE_DAYS, Moment};

use super::flusher::Order;
use super::forecast::Growth;
use super::journal::{Position, Unreadable, stored};
use super::{kept_checkpoints, retention};
use crate::node::shared::Shared;
use crate::store::{Retention, Space, StateDb, StoreError};
use crate::types::FillsUp;

/// So many closed days are never dropped for room. Older ones take no more late reports, so their final totals are in
/// audit records.
const MIN_KEPT_DAYS: u32 = 4;
const _: () = assert!(MIN_KEPT_DAYS as usize > MAX_LATE_DAYS);
/// What a node needs free for its log, flushes and merges; on a small disk, an eighth of it.
const RESERVE_BYTES: u64 = 512 << 20;
/// The time between two forecasts.
const FORECAST_INTERVAL: Duration = Duration::from_secs(15);
/// The growth is measured since so many closed days, and the higher rate counts: a quiet day does not end the warning,
/// and new slaves show within a day.
const MEASURED_DAYS: [usize; 2] = [1, 7];
/// The least time that a growth is spread over, so that the first writes of a new cluster are not taken for a rate.
const MIN_MEASURED_MS: u64 = 10 * 60_000;
/// The pause after a drop that did not restore the reserve, as when snapshots of the file system keep deleted files.
const DROP_PAUSE: Duration = Duration::from_secs(3_600);
/// How often a warning that has not become worse is logged again.
const REMINDER: Duration = Duration::from_secs(24 * 3_600);
const HOUR_MS: u64 = 3_600_000;

/// What is read of the state. The state itself is not held while the disk is waited for.
struct Now {
    time: Moment,
    calendar: Calendar,
    rules: u32,
    settings: Settings,
    position: Position,
}

/// Why nothing is dropped although the disk is nearly full.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
enum Kept {
    #[error("drop_when_full is off")]
    TurnedOff,
    #[error("that needs every node upgraded, and `quartermaster cluster upgrade --finalize`")]
    OldRules,
    #[error("dropping all but the last four days would not free enough")]
    NotEnough,
    #[error("a backup or a snapshot that is under way keeps their files")]
    Linked,
    #[error("the last drop has not freed enough")]
    NotFreed,
    #[error("a checkpoint has to be written first")]
    NoCheckpoint,
}

/// Watches one node's disk.
#[derive(Debug, Clone, Default)]
pub(crate) struct Watch {
    drop_when_full: bool,
    forecast_at: Option<Instant>,
    /// When days were last dropped, unless the reserve has been free since.
    dropped_at: Option<Instant>,
    /// When the forecast was last logged, and its days.
    warned: Option<(Instant, u32)>,
    /// The last reason that was logged while the disk is nearly full.
    kept: Option<Kept>,
}

impl Watch {
    /// A watch that drops days only with `drop_when_full`.
    pub(crate) fn new(drop_when_full: bool) -> Watch {
        Watch { drop_when_full, ..Watch::default() }
    }

    /// Measures the disk, drops days if it is nearly full, and renews the forecast when that is due. Blocks.
    ///
    /// # Errors
    /// On an I/O error.
    pub(crate) fn look(&mut self, shared: &Shared) -> Result<(), Unreadable> {
        let now = {
            let published = shared.published.newest();
            let (state, position) = (&published.state, shared.journal.position());
            let (calendar, settings) = (state.calendar, Settings::clone(&state.settings));
            Now { time: state.now, calendar, rules: state.rules, settings, position }
        };
        let (space, reserve) =
            shared.journal.with_db(|db| db.space().and_then(|space| Ok((space, reserve(db, space)?))))?;
        if space.free >= reserve {
            (self.dropped_at, self.kept) = (None, None);
        } else if let Some(why) = self.make_room(shared, &now, reserve)?
            && self.kept.replace(why) != Some(why)
        {
            tracing::warn!(free_bytes = space.free, %why, "the disk is nearly full, and no usage records are dropped");
            if why == Kept::NoCheckpoint {
                shared.flusher.order(Order::Checkpoint);
            }
        }
        if self.forecast_at.is_none_or(|at| at.elapsed() >= FORECAST_INTERVAL) {
            self.forecast_at = Some(Instant::now());
            let may_drop = self.may_drop(now.rules).is_ok();
            let fills_up = shared.journal.with_db(|db| {
                // Dropped rows that wait for their merge are as good as free.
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

    /// Only under rules 8: until then the way back is open, to versions that keep what the retention says.
    const fn may_drop(&self, rules: u32) -> Result<(), Kept> {
        match (self.drop_when_full, rules >= RULES_8) {
            (false, _) => Err(Kept::TurnedOff),
            (true, false) => Err(Kept::OldRules),
            (true, true) => Ok(()),
        }
    }

    /// Drops as few days as restore the reserve. Returns why it does not.
    fn make_room(&mut self, shared: &Shared, now: &Now, reserve: u64) -> Result<Option<Kept>, Unreadable> {
        shared.snapshots.release();
        if let Err(why) = self.may_drop(now.rules) {
            return Ok(Some(why));
        }
        if std::fs::read_dir(shared.dirs.snapshots()).is_ok_and(|mut links| links.next().is_some()) {
            return Ok(Some(Kept::Linked));
        }
        shared.journal.with_db(|db| {
            let (dropped, space) = (retention::dropped(db)?, db.space()?);
            let days = droppable(&now.position.days, now.calendar.today, dropped);
            // The first choice is to drop nothing more: a merge may be about to free what was dropped before.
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
                "the disk is nearly full: the oldest usage records were dropped early; the days' totals and all audit \
                 records stay. Enlarge the disk, or lower the retention"
            );
            Ok(None)
        })
    }

    fn warn(&mut self, fills_up: FillsUp) {
        let FillsUp { days_left, bytes_per_day, drops_records } = fills_up;
        if self.warned.is_none_or(|(at, days)| days_left < days || at.elapsed() >= REMINDER) {
            self.warned = Some((Instant::now(), days_left));
            let then = if drops_records { "the oldest usage records are dropped early" } else { "this node stops" };
            tracing::warn!(
                days_left,
                bytes_per_day,
                then,
                "the retention does not fit the disk: enlarge the disk, or lower the retention"
            );
        }
    }
}

/// What has to stay free: besides [`RESERVE_BYTES`], the next checkpoint, which is written before an older one is removed.
fn reserve(db: &StateDb, space: Space) -> Result<u64, StoreError> {
    let checkpoint = db.newest_checkpoint()?.and_then(|newest| newest.bytes().ok()).unwrap_or(0);
    Ok(RESERVE_BYTES.min(space.total / 8) + checkpoint)
}

/// The kept days that may be dropped for room, with their ends. The last days stay both by their number and by their
/// dates, so that neither a wrong clock nor an outage shortens them.
fn droppable(days: &[(Day, u64)], today: Day, dropped: u64) -> &[(Day, u64)] {
    let kept = &days[days.partition_point(|(_, end)| *end <= dropped)..];
    let older = &kept[..kept.len().saturating_sub(MIN_KEPT_DAYS as usize)];
    &older[..older.iter().rposition(|(day, _)| *day < today.back(MIN_KEPT_DAYS)).map_or(0, |last| last + 1)]
}

/// How many days to drop, given what is free after dropping none, one, and so on; `None` if no number restores the
/// reserve. It aims a quarter higher, because the sizes are estimates and the journal grows meanwhile.
fn days_to_drop(free: &[u64], reserve: u64) -> Option<usize> {
    let first = free.iter().position(|free| *free >= reserve)?;
    let ample = free.iter().position(|free| *free >= reserve + reserve / 4);
    Some(if first == 0 { 0 } else { ample.unwrap_or(free.len() - 1) })
}

/// When the disk is full; with a `reserve`, when days are dropped to keep that free, if the last days fit beside it.
fn forecast(growth: &Growth, settings: &Settings, free: u64, reserve: Option<u64>) -> Option<FillsUp> {
    let spare = reserve.map(|reserve| i128::from(free) - i128::from(reserve));
    let spare =
        spare.filter(|spare| growth.hours_until_full(*spare, MIN_KEPT_DAYS, settings.retention_bytes).is_none());
    let hours =
        growth.hours_until_full(spare.unwrap_or(free.into()), settings.retention_days, settings.retention_bytes)?;
    let bytes_per_day = growth.usage_per_day + growth.audit_per_day;
    Some(FillsUp { days_left: hours / 24, bytes_per_day, drops_records: spare.is_some() })
}

/// Measures the journal by its files and its records' times, so a restart forgets nothing.
fn growth(db: &StateDb, now: &Now) -> Result<Growth, StoreError> {
    let (dropped, checkpoints) = (retention::dropped(db)?, kept_checkpoints::older(db)?);
    let usage = |from: u64, to: u64| {
        let checkpoints = checkpoints.iter().filter(|kept| (from..to).contains(&kept.seq));
        db.bytes_within(Retention::Bulk, from, to) + checkpoints.map(|kept| kept.bytes).sum::<u64>()
    };
    // Each kept day begins after one of these records, which are audit records: a day's end, or the very first.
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
        // A record is later than now after cluster time was set back.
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
    use quartermaster_core::domain::state::RULES_7;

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
    fn no_more_is_dropped_than_needed_and_nothing_in_vain() {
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
