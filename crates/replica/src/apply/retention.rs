//! Drops old records from the journal. Bulk records are dropped in whole days once they exceed the configured age or
//! size. The audit records include the head of each day's bulk chain, so a copy of a dropped day can still be verified.
//!
//! `dropped` is the end of the last dropped day. For example, if days ended at 100, 250 and 400 and `dropped` is 100,
//! the next drop goes up to 250. It has to wait until there is a checkpoint at 250 or later.

use quartermaster_core::domain::cluster::settings::Settings;
use quartermaster_core::domain::time::Day;

use super::flusher::Order;
use super::journal::{JournalError, Position};
use super::kept_checkpoints;
use crate::node::shared::Storage;
use crate::read::published_state::PublishedState;
use crate::store::{Retention, StateDb, StoreError};
use crate::types::ShortPast;

/// Key of the metadata row that holds the position up to which bulk rows were dropped.
const DROPPED_KEY: &str = "dropped";
/// Key of the metadata row that holds the position up to which rows were dropped because the disk was nearly full. It
/// is only written since rules version 8.
const DROPPED_FOR_ROOM_KEY: &str = "dropped_for_room";

/// The reason for dropping bulk rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    /// The rows exceed the retention limits.
    Expired,
    /// The disk is nearly full.
    NoRoom,
}

/// Drops the bulk records that exceed the retention settings, in whole days.
///
/// # Errors
/// Fails on an I/O error.
pub(crate) fn sweep(storage: &Storage, published: &PublishedState) -> Result<(), JournalError> {
    let published = published.newest();
    let settings = &published.state.settings;
    let today = published.state.calendar.today;
    let position = storage.journal.position();
    if storage.journal.with_db(|db| sweep_db(db, &position, settings, today))? {
        // The next sweep can drop the rows once this checkpoint exists.
        storage.flusher.order(Order::Checkpoint);
    }
    note_short_past(storage, &position, settings, today)
}

/// Updates the node's health to show whether fewer days are retained than configured, and whether a full disk is the
/// cause.
pub(super) fn note_short_past(
    storage: &Storage,
    position: &Position,
    settings: &Settings,
    today: Day,
) -> Result<(), JournalError> {
    let (dropped, cause, audit_bytes) =
        storage.journal.with_db(|db| Ok((dropped(db)?, last_cause(db)?, db.bytes_of(Retention::Audit))))?;
    let mut findings = storage.maintenance.findings();
    findings.short_past = days_if_short(position, settings, today, dropped).map(|days| ShortPast { days, audit_bytes });
    findings.room.dropped_for_room = findings.short_past.is_some() && cause == Cause::NoRoom;
    Ok(())
}

/// Returns the size that the retention limits.
pub(crate) fn retained_bytes(db: &StateDb) -> Result<u64, StoreError> {
    Ok(db.sizes().tables + kept_checkpoints::bytes(db)?)
}

/// Drops expired rows. Returns true if the drop has to wait for a checkpoint.
pub(crate) fn sweep_db(db: &StateDb, position: &Position, settings: &Settings, today: Day) -> Result<bool, StoreError> {
    let dropped = dropped(db)?;
    let Some(upto) = due(position, settings, today, dropped, retained_bytes(db)?) else { return Ok(false) };

    let is_dropped = drop_upto(db, upto, position, settings, Cause::Expired)?;
    if is_dropped {
        tracing::info!(first = dropped + 1, last = upto, "dropped expired bulk records; each day's chain head is kept");
    }
    Ok(!is_dropped)
}

/// Drops the bulk rows and checkpoints up to the end of a day. Returns `false` if there is no checkpoint after that
/// point yet. A restart replays the rows after the newest checkpoint, so only earlier rows may be dropped.
pub(super) fn drop_upto(
    db: &StateDb,
    upto: u64,
    position: &Position,
    settings: &Settings,
    cause: Cause,
) -> Result<bool, StoreError> {
    if db.newest_checkpoint()?.is_none_or(|checkpoint| checkpoint.seq() < upto) {
        return Ok(false);
    }

    let end = upto.to_be_bytes();
    let mut meta = vec![(DROPPED_KEY, &end[..])];
    if cause == Cause::NoRoom {
        meta.push((DROPPED_FOR_ROOM_KEY, &end[..]));
    }

    // Start at 0 instead of at the last drop, so that a database file which spans both drops is deleted too.
    db.drop_range(Retention::Bulk, 0, upto, &meta)?;
    kept_checkpoints::thin_out(db, &position.days, settings)?;
    Ok(true)
}

/// Returns the position up to which bulk rows were dropped.
///
/// # Errors
/// Fails on an I/O error.
pub(crate) fn dropped(db: &StateDb) -> Result<u64, StoreError> {
    position_in(db, DROPPED_KEY)
}

/// Returns the reason for the last drop.
pub(super) fn last_cause(db: &StateDb) -> Result<Cause, StoreError> {
    let was_for_room = position_in(db, DROPPED_FOR_ROOM_KEY)? == dropped(db)?;
    Ok(if was_for_room { Cause::NoRoom } else { Cause::Expired })
}

fn position_in(db: &StateDb, key: &str) -> Result<u64, StoreError> {
    Ok(db.meta(key)?.and_then(|bytes| bytes.try_into().ok()).map_or(0, u64::from_be_bytes))
}

/// Returns the position up to which bulk rows should be dropped now. This is the end of the newest expired day or, if
/// the rows exceed the size limit, the end of the oldest day.
fn due(position: &Position, settings: &Settings, today: Day, dropped: u64, bytes: u64) -> Option<u64> {
    let kept = || position.days.iter().filter(|(_, end)| *end > dropped);
    let cutoff = today.back(settings.retention_days);
    // Check the number of days as well as their dates, so that a clock set too far ahead cannot expire recent records.
    let surplus = kept().count().saturating_sub(settings.retention_days as usize);
    let too_old = kept().take(surplus).filter(|(day, _)| *day < cutoff).map(|(_, end)| *end).max();
    if too_old.is_some() {
        return too_old;
    }

    if bytes > settings.retention_bytes { kept().map(|(_, end)| *end).min() } else { None }
}

/// If days within the retention period have been dropped, returns the number of closed days that remain.
fn days_if_short(position: &Position, settings: &Settings, today: Day, dropped: u64) -> Option<u32> {
    let (gone, kept) = position.days.split_at(position.days.partition_point(|(_, end)| *end <= dropped));
    let is_short = gone.last().is_some_and(|(day, _)| *day >= today.back(settings.retention_days));
    if !is_short {
        return None;
    }
    u32::try_from(kept.len()).ok().filter(|days| *days < settings.retention_days)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    fn position() -> Position {
        let days = (10..20).map(|day| (Day(day), u64::from(day) * 100)).collect();
        Position { days: Arc::new(days), ..Position::default() }
    }

    #[test]
    fn only_days_beyond_the_retention_are_dropped() {
        let settings = Settings { retention_days: 5, ..Settings::default() };
        assert_eq!(due(&position(), &settings, Day(20), 0, 0), Some(1_400));
        assert_eq!(due(&position(), &settings, Day(20), 1_400, 0), None);
        assert_eq!(due(&position(), &settings, Day(90_000), 1_400, 0), None, "the clock is wrong");
    }

    #[test]
    fn exceeding_the_byte_limit_drops_only_the_oldest_day() {
        let settings = Settings { retention_days: 50, retention_bytes: 1_000, ..Settings::default() };
        assert_eq!(due(&position(), &settings, Day(20), 1_100, 1_001), Some(1_200));
        assert_eq!(due(&position(), &settings, Day(20), 1_100, 1_000), None);
    }

    #[test]
    fn dropping_a_day_within_the_retention_is_reported() {
        let settings = Settings { retention_days: 5, ..Settings::default() };
        let short = |dropped| days_if_short(&position(), &settings, Day(20), dropped);
        assert_eq!([0, 1_400, 1_500, 1_900].map(short), [None, None, Some(4), Some(0)]);
    }

    #[test]
    fn dropping_a_day_requires_a_later_checkpoint() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let db = StateDb::create(&dir.path().join("state")).expect("a database");
        let position = position();
        let settings = Settings { retention_days: 5, ..Settings::default() };
        assert_eq!(sweep_db(&db, &position, &settings, Day(20)), Ok(true));
        assert_eq!(sweep_db(&db, &position, &settings, Day(10)), Ok(false));
        assert_eq!(dropped(&db), Ok(0));
    }
}
