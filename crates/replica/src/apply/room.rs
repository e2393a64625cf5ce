//! Keeps the disk from filling up. Warns if the retention settings require more space than the disk has, and as a last
//! resort drops the oldest days of usage records early. Each node does this independently for its own disk.
//!
//! The disk is *nearly full* when it lacks the [reserve](quartermaster_system::space). `last_resort` decides how many
//! days to drop.

use std::time::Duration;

use quartermaster_core::domain::cluster::settings::Settings;
use quartermaster_core::domain::engine::record::Record;
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::{Calendar, Day, MAX_LATE_DAYS, Moment};
use tokio::time::Instant;

use super::flusher::Order;
use super::forecast::Growth;
use super::journal::{JournalError, Position, stored};
use super::last_resort::{DiskBudget, Goal, KeepReason, LastResort, Outcome};
use super::{kept_checkpoints, retention};
use crate::node::shared::Storage;
use crate::peers::Peers;
use crate::read::published_state::PublishedState;
use crate::store::{Ballast, Retention, StateDb, StoreError, bytes_held_by};
use crate::types::FillsUp;

/// Number of recent closed days that are never dropped early. Late reports are not accepted for older days, so the
/// final totals of those days are already in audit records.
const MIN_KEPT_DAYS: u32 = 4;
const _: () = assert!(MIN_KEPT_DAYS as usize > MAX_LATE_DAYS);
/// Interval between forecasts.
const FORECAST_INTERVAL: Duration = Duration::from_secs(15);
/// The windows, in closed days, over which growth is measured. The highest rate is used, so that a quiet day does not
/// clear the warning and new slaves affect the forecast within a day.
const MEASURED_DAYS: [usize; 2] = [1, 7];
/// Minimum period over which growth is averaged, so that a new cluster's initial writes are not mistaken for a trend.
const MIN_MEASURED_MS: u64 = 10 * 60_000;
/// Interval at which an unchanged warning is repeated.
const REMINDER: Duration = Duration::from_secs(24 * 3_600);
const HOUR_MS: u64 = 3_600_000;

/// Values copied out of the state, so that no reference to the state is held during disk I/O.
pub(crate) struct RetentionInputs {
    time: Moment,
    pub(super) calendar: Calendar,
    pub(super) rules: Rules,
    pub(super) settings: Settings,
    pub(super) position: Position,
}

impl RetentionInputs {
    pub(crate) fn new(state: &State, position: Position) -> RetentionInputs {
        let settings = Settings::clone(&state.settings);
        RetentionInputs { time: state.now, calendar: state.calendar, rules: state.rules, settings, position }
    }
}

/// Watches one node's disk.
#[derive(Debug, Clone, Default)]
pub(crate) struct DiskWatcher {
    last_resort: LastResort,
    forecast_at: Option<Instant>,
    /// The time of the last forecast warning, and the number of remaining days that it reported.
    warned: Option<(Instant, u32)>,
    /// The most recently logged reason for not dropping records while the disk is nearly full.
    logged_reason: Option<KeepReason>,
}

impl DiskWatcher {
    /// Creates a watcher that drops days only if `drop_when_full` is true.
    pub(crate) fn new(drop_when_full: bool) -> DiskWatcher {
        DiskWatcher { last_resort: LastResort::new(drop_when_full), ..DiskWatcher::default() }
    }

    /// Checks the free space, drops days if the disk is nearly full, and updates the forecast if it is due. This
    /// function blocks.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub(crate) fn check(
        &mut self,
        storage: &Storage,
        published: &PublishedState,
        peers: &Peers,
    ) -> Result<(), JournalError> {
        let inputs = RetentionInputs::new(&published.newest().state, storage.journal.position());
        let ballast = Ballast::of(&storage.dirs.root);
        self.make_room(storage, peers, &ballast, &inputs)?;
        ballast.fill();

        if self.forecast_at.is_none_or(|at| at.elapsed() >= FORECAST_INTERVAL) {
            self.forecast_at = Some(Instant::now());
            self.update_forecast(storage, &ballast, &inputs)?;
            retention::note_short_past(storage, &inputs.position, &inputs.settings, inputs.calendar.today)?;
        }
        Ok(())
    }

    fn update_forecast(
        &mut self,
        storage: &Storage,
        ballast: &Ballast,
        inputs: &RetentionInputs,
    ) -> Result<(), JournalError> {
        let may_drop = self.last_resort.may_drop(inputs.rules).is_ok();
        let fills_up = storage.journal.with_db(|db| {
            // Count dropped rows that are waiting for a merge as free space.
            let disk = DiskBudget::measure(db, ballast)?;
            let freed: u64 = db.freed_by_dropping(&[retention::dropped(db)?], disk.space)?.into_iter().sum();
            let free = disk.space.free.saturating_add(freed);
            let reserve = disk.bytes_for(Goal::Reserve);
            Ok(forecast(&growth(db, inputs)?, &inputs.settings, free, may_drop.then_some(reserve)))
        })?;

        storage.maintenance.findings().room.fills_up = fills_up;
        if let Some(fills_up) = fills_up {
            self.warn(fills_up);
        }
        Ok(())
    }

    /// Frees space if the disk is nearly full, or logs why that is not possible.
    fn make_room(
        &mut self,
        storage: &Storage,
        peers: &Peers,
        ballast: &Ballast,
        inputs: &RetentionInputs,
    ) -> Result<(), JournalError> {
        let measure = || storage.journal.with_db(|db| DiskBudget::measure(db, ballast));
        let mut disk = measure()?;
        // Snapshots and backups hold space only until they end, so that space must not cause a drop.
        let mut outgoing = 0;
        if !disk.has(Goal::Reserve) {
            storage.snapshots.release();
            outgoing = bytes_held_by(&storage.dirs.snapshots());
            let incoming = bytes_held_by(&storage.dirs.received());
            // Measure again, or the space of a transfer that has just ended would be missing from both numbers.
            disk = measure()?;
            disk.temporary = outgoing + incoming;
        }

        let outcome = storage.journal.with_db(|db| self.last_resort.make_room(db, ballast, inputs, disk))?;
        // Outgoing snapshots and backups are hard links, which keep deleted files on disk. Cancel them after a drop, or
        // if those files are larger than half of the free space. Smaller ones may continue, because they would
        // otherwise never finish on a disk that is always nearly full.
        if outcome == Outcome::Dropped || outgoing > disk.space.free / 2 {
            storage.snapshots.release();
            peers.cancel_snapshots();
            storage.backups.cancel();
            self.forecast_at = None;
        }

        let Outcome::Kept(reason) = outcome else {
            self.logged_reason = None;
            return Ok(());
        };
        if self.logged_reason.replace(reason) != Some(reason) {
            let free_bytes = disk.space.free;
            tracing::warn!(free_bytes, why = %reason, "the disk is nearly full, but no usage records can be dropped");
            if reason == KeepReason::NoCheckpoint {
                storage.flusher.order(Order::Checkpoint);
            }
        }
        Ok(())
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

/// Returns the days that may be dropped early, with their end positions. Recent days are protected both by count and by
/// date, so that neither a wrong clock nor an outage reduces the number of protected days.
pub(super) fn droppable(days: &[(Day, u64)], today: Day, dropped: u64) -> &[(Day, u64)] {
    let kept = &days[days.partition_point(|(_, end)| *end <= dropped)..];
    let older = &kept[..kept.len().saturating_sub(MIN_KEPT_DAYS as usize)];
    let last_old_enough = older.iter().rposition(|(day, _)| *day < today.back(MIN_KEPT_DAYS));
    &older[..last_old_enough.map_or(0, |last| last + 1)]
}

/// Forecasts when the disk will be full. If `reserve` is given, old days will be dropped to keep that much space free,
/// so the time of the first drop is forecast instead.
fn forecast(growth: &Growth, settings: &Settings, free: u64, reserve: Option<u64>) -> Option<FillsUp> {
    let mut room = i128::from(free);
    let mut drops_records = false;
    if let Some(reserve) = reserve {
        // Dropping only keeps the node running if the days that are never dropped fit next to the reserve.
        let above_reserve = room - i128::from(reserve);
        let kept_days_fit = growth.hours_until_full(above_reserve, MIN_KEPT_DAYS, settings.retention_bytes).is_none();
        if kept_days_fit {
            room = above_reserve;
            drops_records = true;
        }
    }

    let hours = growth.hours_until_full(room, settings.retention_days, settings.retention_bytes)?;
    let bytes_per_day = growth.usage_per_day + growth.audit_per_day;
    Some(FillsUp { days_left: hours / 24, bytes_per_day, drops_records })
}

/// Derives the journal's growth from its files and record times, so that the measurement survives a restart.
fn growth(db: &StateDb, inputs: &RetentionInputs) -> Result<Growth, StoreError> {
    let dropped = retention::dropped(db)?;
    let checkpoints = kept_checkpoints::older(db)?;
    let usage = |from: u64, to: u64| {
        let checkpoints = checkpoints.iter().filter(|kept| (from..to).contains(&kept.seq));
        db.bytes_within(Retention::Bulk, from, to) + checkpoints.map(|kept| kept.bytes).sum::<u64>()
    };

    // Each retained day starts after one of these audit records: the end of a day, or the very first record.
    let ends = inputs.position.days.iter().map(|(_, end)| *end).filter(|end| *end > dropped);
    let starts: Vec<u64> = std::iter::once(dropped.max(1)).chain(ends).collect();
    let mut growth = Growth {
        closed: starts.windows(2).map(|day| usage(day[0], day[1])).collect(),
        open: usage(starts[starts.len() - 1], u64::MAX),
        audit: db.bytes_of(Retention::Audit),
        open_hours: u32::try_from(inputs.calendar.ends.0.saturating_sub(inputs.time.0).div_ceil(HOUR_MS)).unwrap_or(24),
        ..Growth::default()
    };

    // Each rate is the size of the records since the start of a window, divided by the age of that start.
    for days in MEASURED_DAYS {
        let from = starts[starts.len().saturating_sub(days + 1)];
        // Read the record at `from` for its time. A byte limit of 0 still returns one row.
        let record =
            db.audit_range(from - 1, 1, 0)?.pop().and_then(|row| Record::decode(&stored(row).ok()?.bytes).ok());
        // A record's timestamp can be in the future if cluster time was set back.
        let Some(elapsed_ms) = record.and_then(|record| inputs.time.0.checked_sub(record.at.0)) else { continue };

        let usage_bytes = usage(from, u64::MAX);
        let audit_bytes = db.bytes_within(Retention::Audit, from, u64::MAX);
        growth.usage_per_day = growth.usage_per_day.max(daily_rate(usage_bytes, elapsed_ms));
        growth.audit_per_day = growth.audit_per_day.max(daily_rate(audit_bytes, elapsed_ms));
    }
    Ok(growth)
}

fn daily_rate(bytes: u64, elapsed_ms: u64) -> u64 {
    let rate = u128::from(bytes) * u128::from(24 * HOUR_MS) / u128::from(elapsed_ms.max(MIN_MEASURED_MS));
    u64::try_from(rate).unwrap_or(0)
}

#[cfg(test)]
mod tests {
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
    fn the_forecast_says_whether_dropping_will_save_the_node() {
        let growth = Growth { usage_per_day: 2_400, open_hours: 24, ..Growth::default() };
        let settings = Settings::default();
        let predict =
            |free, reserve| forecast(&growth, &settings, free, reserve).map(|at| (at.days_left, at.drops_records));
        assert_eq!(predict(24_000, Some(4_800)), Some((8, true)));
        assert_eq!(predict(24_000, None), Some((10, false)));
        assert_eq!(predict(14_400, Some(4_800)), Some((6, false)), "four closed days and the open one do not fit");
        assert_eq!(predict(100_000, Some(4_800)), None);
    }
}
