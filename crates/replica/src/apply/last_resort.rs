//! Frees space on a nearly full disk by dropping the oldest days of usage records early. This only needs the state
//! database, so a starting node can do it before it opens its log.
//!
//! The node tries to regain its [reserve](quartermaster_system::space). Deleting requires writing first, so the ballast
//! lends its space to a deletion. Some dropped records only free their space in a merge. Records can only be dropped
//! once there is a checkpoint after them.
//!
//! The node estimates its free space after dropping 0, 1, 2 or more days, and picks the highest [`Goal`] that any of
//! these reaches. For example, suppose that it needs 512 MB for its reserve and 32 MB to run:
//!
//! ```text
//! free MB after dropping 0, 1, 2, 3 days    goal       days dropped
//!  16, 400, 700, 900                        Reserve    2
//! 100, 200, 300, 400                        Run        0
//!  16,  30,  44,  58                        Run        2
//! ```

use quartermaster_core::domain::rules::Rules;
use quartermaster_system::space::Space;

use super::drop_pause::DropPause;
use super::room::{RetentionInputs, droppable};
use super::{kept_checkpoints, retention};
use crate::store::{Ballast, StateDb, StoreError};

/// Explains why no records are dropped even though the disk is nearly full.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(super) enum KeepReason {
    #[error("drop_when_full is off")]
    TurnedOff,
    #[error("dropping records requires upgrading every node")]
    OldRules,
    #[error("dropping all but the last four days would not free enough space")]
    NotEnough,
    #[error("dropping records did not free enough space last time")]
    NotFreed,
    #[error("a checkpoint must be written first")]
    NoCheckpoint,
}

/// The result of an attempt to make room.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    /// The reserve is available without dropping anything.
    Enough,
    Dropped,
    /// Space is short, but the records were kept.
    Kept(KeepReason),
}

/// An amount of free space to regain. A node pursues the highest goal that it can reach. If other files fill the disk,
/// it therefore keeps its records until it is about to stop.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Goal {
    /// Enough to open the databases.
    Start,
    /// Twice the size of the ballast.
    Run,
    /// Enough for the log, flushes and merges under full load.
    Reserve,
}

impl Goal {
    const HIGHEST_FIRST: [Goal; 3] = [Goal::Reserve, Goal::Run, Goal::Start];

    /// Returns the marker file that blocks further drops after a drop for this goal. The pause ends when the space has
    /// been freed, or after an hour.
    fn pause(self, ballast: &Ballast) -> DropPause {
        DropPause(ballast.sibling(match self {
            Goal::Start => "dropped-to-start",
            Goal::Run => "dropped-to-run",
            Goal::Reserve => "dropped-for-reserve",
        }))
    }
}

/// The numbers that determine whether a node has to drop records.
#[derive(Debug, Clone, Copy)]
pub(super) struct DiskBudget {
    /// The ballast counts as free space here, so that it never causes a drop.
    pub space: Space,
    /// The space that backups and snapshots hold until they end. It never causes a drop either.
    pub temporary: u64,
    /// The size of the next checkpoint, which is written before an older one is removed.
    checkpoint: u64,
    /// True if the node is not running yet, so that a merge may use all the free space.
    is_starting: bool,
}

impl DiskBudget {
    pub(super) fn measure(db: &StateDb, ballast: &Ballast) -> Result<DiskBudget, StoreError> {
        let mut space = db.space()?;
        space.free = space.free.saturating_add(ballast.bytes());
        let checkpoint = db.newest_checkpoint()?.and_then(|newest| newest.bytes().ok()).unwrap_or(0);
        Ok(DiskBudget { space, temporary: 0, checkpoint, is_starting: false })
    }

    /// Returns the free space that `goal` requires.
    pub(super) fn bytes_for(&self, goal: Goal) -> u64 {
        let bytes = match goal {
            Goal::Start => Ballast::full_bytes(self.space) / 4,
            Goal::Run => Ballast::full_bytes(self.space) * 2,
            Goal::Reserve => self.space.reserve(),
        };
        bytes + self.checkpoint
    }

    pub(super) fn has(&self, goal: Goal) -> bool {
        self.space.free.saturating_add(self.temporary) >= self.bytes_for(goal)
    }

    fn end_pauses(&self, ballast: &Ballast) {
        for goal in Goal::HIGHEST_FIRST.into_iter().filter(|goal| self.has(*goal)) {
            goal.pause(ballast).end();
        }
    }

    /// Returns the space that a merge may plan with.
    fn for_merges(&self, space: Space) -> Space {
        if self.is_starting { space.without_other_writers() } else { space }
    }

    /// Estimates the free space after dropping the records up to each of these positions.
    fn free_after(&self, db: &StateDb, ends: &[u64]) -> Result<Vec<u64>, StoreError> {
        let checkpoints = kept_checkpoints::older(db)?;
        let checkpoint_bytes = |end: u64| kept_checkpoints::bytes_before(&checkpoints, end);
        let space = Space { free: self.space.free + self.temporary, ..self.space };
        let freed = db.freed_by_dropping(ends, self.for_merges(space))?;
        Ok(ends.iter().zip(freed).map(|(end, freed)| space.free + freed + checkpoint_bytes(*end)).collect())
    }

    /// Returns the highest goal that can be reached, and the number of days to drop for it.
    fn plan(&self, free: &[u64]) -> Option<(Goal, usize)> {
        Goal::HIGHEST_FIRST.into_iter().find_map(|goal| Some((goal, days_to_drop(free, self.bytes_for(goal))?)))
    }
}

/// Decides when to drop days early.
#[derive(Debug, Clone, Default)]
pub(super) struct LastResort {
    drop_when_full: bool,
}

impl LastResort {
    pub(super) fn new(drop_when_full: bool) -> LastResort {
        LastResort { drop_when_full }
    }

    /// Allows early drops only since rules version 8. Under earlier rules, a downgrade is still possible, and older
    /// versions expect the full retention period.
    pub(super) fn may_drop(&self, rules: Rules) -> Result<(), KeepReason> {
        match (self.drop_when_full, rules.drops_usage_when_full()) {
            (false, _) => Err(KeepReason::TurnedOff),
            (true, false) => Err(KeepReason::OldRules),
            (true, true) => Ok(()),
        }
    }

    /// Drops the fewest days needed to reach the highest possible [`Goal`].
    pub(super) fn make_room(
        &self,
        db: &StateDb,
        ballast: &Ballast,
        inputs: &RetentionInputs,
        disk: DiskBudget,
    ) -> Result<Outcome, StoreError> {
        disk.end_pauses(ballast);
        if disk.has(Goal::Reserve) {
            return Ok(Outcome::Enough);
        }
        if let Err(reason) = self.may_drop(inputs.rules) {
            return Ok(Outcome::Kept(reason));
        }

        let dropped = retention::dropped(db)?;
        let days = droppable(&inputs.position.days, inputs.calendar.today, dropped);
        // Prefer to drop nothing: a merge may still have to free the space of an earlier drop.
        let ends: Vec<u64> = std::iter::once(dropped).chain(days.iter().map(|(_, end)| *end)).collect();
        let free_after = disk.free_after(db, &ends)?;
        let plan = disk.plan(&free_after);
        // If the best reachable goal is already met, dropping days gains nothing, as in the example's second row.
        let Some((goal, count)) = plan.filter(|(goal, _)| !disk.has(*goal)) else {
            return Ok(Outcome::Kept(KeepReason::NotEnough));
        };

        // If an earlier drop for this goal or a lower one has not freed its space, another would only lose more
        // records.
        let is_paused = |other: Goal| other <= goal && other.pause(ballast).is_active(disk.space.free);
        if count > 0 && Goal::HIGHEST_FIRST.into_iter().any(is_paused) {
            return Ok(Outcome::Kept(KeepReason::NotFreed));
        }

        ballast.lend(|| {
            if let Some(&(last_day, upto)) = days[..count].last() {
                if !retention::drop_upto(db, upto, &inputs.position, &inputs.settings, retention::Cause::NoRoom)? {
                    return Ok(Outcome::Kept(KeepReason::NoCheckpoint));
                }
                goal.pause(ballast).begin(disk.space.free, free_after[count]);
                tracing::warn!(
                    days = count, %last_day, free_bytes = disk.space.free,
                    "the disk is nearly full, so the oldest usage records were dropped early; daily totals and all \
                     audit records are kept. Enlarge the disk or lower the retention"
                );
            }
            db.free_dropped(disk.for_merges(db.space()?))?;
            Ok(if count > 0 { Outcome::Dropped } else { Outcome::Enough })
        })
    }
}

/// Makes room for a starting node if its disk is nearly full. Expired records go first.
///
/// # Errors
/// Fails on an I/O error.
pub(crate) fn before_start(
    db: &StateDb,
    ballast: &Ballast,
    inputs: &RetentionInputs,
    drop_when_full: bool,
) -> Result<(), StoreError> {
    if DiskBudget::measure(db, ballast)?.has(Goal::Reserve) {
        return Ok(());
    }

    ballast.lend(|| {
        retention::sweep_db(db, &inputs.position, &inputs.settings, inputs.calendar.today)?;
        db.free_dropped(db.space()?.without_other_writers())
    })?;

    let disk = DiskBudget { is_starting: true, ..DiskBudget::measure(db, ballast)? };
    if let Outcome::Kept(reason) = LastResort::new(drop_when_full).make_room(db, ballast, inputs, disk)? {
        tracing::warn!(free_bytes = disk.space.free, why = %reason, "starting on a nearly full disk");
    }
    DiskBudget::measure(db, ballast)?.end_pauses(ballast);
    Ok(())
}

/// Returns the number of days to drop, or `None` if dropping days cannot reach the goal. `free[n]` is the free
/// space after dropping `n` days. The target is 25% above the goal, because the sizes are estimates and the journal
/// keeps growing.
fn days_to_drop(free: &[u64], goal: u64) -> Option<usize> {
    let fewest = free.iter().position(|free| *free >= goal)?;
    if fewest == 0 {
        return Some(0);
    }

    let with_margin = free.iter().position(|free| *free >= goal + goal / 4);
    Some(with_margin.unwrap_or(free.len() - 1))
}

#[cfg(test)]
mod tests {
    use quartermaster_core::domain::state::{RULES_7, RULES_8};

    use super::*;

    #[test]
    fn the_fewest_days_that_restore_the_reserve_are_dropped() {
        assert_eq!(days_to_drop(&[90, 110, 130, 150], 100), Some(2));
        assert_eq!(days_to_drop(&[90, 95, 105], 100), Some(2));
        assert_eq!(days_to_drop(&[10, 50, 99], 100), None);
        assert_eq!(days_to_drop(&[100, 200], 100), Some(0), "what was dropped before is enough");
    }

    #[test]
    fn dropping_needs_the_setting_and_rules_8() {
        assert_eq!(LastResort::new(true).may_drop(RULES_8), Ok(()));
        assert_eq!(LastResort::new(true).may_drop(RULES_7), Err(KeepReason::OldRules));
        assert_eq!(LastResort::new(false).may_drop(RULES_8), Err(KeepReason::TurnedOff));
    }

    #[test]
    fn without_a_way_to_the_reserve_days_are_dropped_only_to_keep_running() {
        let disk =
            DiskBudget { space: Space { free: 0, total: 100 << 30 }, temporary: 0, checkpoint: 0, is_starting: false };
        let plan = |free_mb: [u64; 4]| disk.plan(&free_mb.map(|mb| mb << 20));
        assert_eq!(plan([16, 400, 700, 900]), Some((Goal::Reserve, 2)));
        assert_eq!(plan([100, 200, 300, 400]), Some((Goal::Run, 0)));
        assert_eq!(plan([16, 30, 44, 58]), Some((Goal::Run, 2)));
        assert_eq!(plan([16, 19, 22, 25]), Some((Goal::Start, 0)));
        assert_eq!(plan([2, 5, 8, 11]), Some((Goal::Start, 1)));
        assert_eq!(plan([2, 2, 2, 3]), None);
    }
}
