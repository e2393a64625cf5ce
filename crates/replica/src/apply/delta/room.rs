//! Checks that a snapshot fits on the disk before it is received.
//!
//! If an incremental snapshot does not fit, the node may drop its oldest days. A drop is *early* if the day is still
//! within the retention period. Some of the space only becomes free when the database merges the affected files.

use std::io;

use quartermaster_core::domain::cluster::settings::Settings;
use quartermaster_core::domain::time::Day;

use super::Header;
use crate::apply::drop_pause::DropPause;
use crate::apply::retention::{self, Cause};
use crate::apply::{kept_checkpoints, room};
use crate::node::shared::Storage;
use crate::peers::snapshot_send::check_space;
use crate::read::published_state::PublishedState;
use crate::store::{StateDb, StoreError, bytes_held_by};
use crate::types::Disk;

/// Fails unless the disk has room for a snapshot of this size.
pub(crate) fn check_room(storage: &Storage, bytes: u64) -> io::Result<()> {
    let space = storage.journal.with_db(StateDb::space).map_err(io::Error::other)?;
    check_space(Disk { free_bytes: space.free, total_bytes: space.total }, bytes)
}

/// Like [`check_room`], but first drops old days if that makes enough room.
///
/// A node that was down still has the days that its peers have dropped in the meantime. A disk that is sized for the
/// retention cannot hold those and the missed days together.
pub(super) fn make_room(
    storage: &Storage,
    published: &PublishedState,
    header: &Header,
    settings: &Settings,
) -> io::Result<()> {
    if check_room(storage, header.bytes).is_ok() {
        return Ok(());
    }

    let _dropping = storage.maintenance.lock_dropping();
    storage.snapshots.release();
    let dropped = storage.journal.with_db(|db| drop_days(storage, published, db, header, settings));
    dropped.map_err(io::Error::other)?;
    check_room(storage, header.bytes)?;
    pause(storage).end();
    Ok(())
}

/// Returns the marker that delays further early drops while the last one has not freed the expected space.
fn pause(storage: &Storage) -> DropPause {
    DropPause(storage.dirs.root.join("dropped-for-snapshot"))
}

/// Drops the fewest days that make room, and only days that this node would have dropped had it been running.
fn drop_days(
    storage: &Storage,
    published: &PublishedState,
    db: &StateDb,
    header: &Header,
    settings: &Settings,
) -> Result<(), StoreError> {
    let days = &header.position.days;
    let Some(&(last_day, _)) = days.last() else { return Ok(()) };
    let dropped = retention::dropped(db)?;
    let space = db.space()?;

    // Find the last position that may be dropped. Days that have expired on the sender may always go, and later ones
    // only if this node may drop days early. If the sender dropped days because its disk was full, none is known to
    // have expired.
    let expired = if header.dropped_for_room { 0 } else { header.dropped };
    let mut limit = expired;
    if storage.drop_when_full
        && published.newest().state.rules.drops_usage_when_full()
        && !pause(storage).is_active(space.free)
    {
        // This node's calendar is outdated, so take the day after the sender's last closed one as today.
        let droppable = room::droppable(days, Day(last_day.0 + 1), dropped);
        limit = limit.max(droppable.last().map_or(0, |(_, end)| *end));
    }
    // The node must be able to restart from its own checkpoint if the transfer fails.
    limit = limit.min(db.newest_checkpoint()?.map_or(0, |checkpoint| checkpoint.seq()));

    // The first candidate drops nothing, because a merge may still have to free the space of an earlier drop.
    let mut ends = vec![dropped];
    ends.extend(days.iter().map(|(_, end)| *end).filter(|end| (dropped + 1..=limit).contains(end)));

    // A transfer that this one replaces may not have removed its files yet.
    let needed = header.bytes.saturating_sub(bytes_held_by(&storage.dirs.received()));
    let checkpoints = kept_checkpoints::older(db)?;
    let is_enough = |&(&end, row_bytes): &(&u64, u64)| {
        let free_bytes = space.free + row_bytes + kept_checkpoints::bytes_before(&checkpoints, end);
        check_space(Disk { free_bytes, total_bytes: space.total }, needed).is_ok()
    };
    let Some((&upto, freed)) = ends.iter().zip(db.freed_by_dropping(&ends, space)?).find(is_enough) else {
        return Ok(());
    };

    if upto > dropped {
        let cause = if upto <= expired { Cause::Expired } else { Cause::NoRoom };
        retention::drop_upto(db, upto, &header.position, settings, cause)?;
        pause(storage).begin(space.free, space.free + freed);
        tracing::warn!(
            last = upto,
            free_bytes = space.free,
            expected_bytes = freed,
            "dropped the oldest usage records to make room for those that this node missed"
        );
    }

    // Merges normally follow flushes, but a node that is waiting for a snapshot flushes nothing.
    db.free_dropped(db.space()?)
}
