//! Rebuilds the state as of a given record, starting from the nearest earlier state.

use tokio_util::sync::CancellationToken;

use super::{Archive, AsOfError, Scope};
use crate::apply::state::AppliedState;
use crate::{Page, Unavailable};

/// Number of records read at a time.
const RECORDS_AT_A_TIME: u64 = 2_048;

/// The most recently rebuilt state for each scope.
#[derive(Default)]
pub(super) struct Rebuilt {
    everything: Option<AppliedState>,
    without_usage: Option<AppliedState>,
}

const fn seq_of(state: &AppliedState) -> u64 {
    state.ledger.state.heads.seq
}

impl Rebuilt {
    /// Returns the state right after a record. If the work is cancelled, its progress is kept.
    pub(super) fn up_to(
        &mut self,
        archive: &impl Archive,
        seq: u64,
        scope: Scope,
        abandoned: &CancellationToken,
    ) -> Result<&AppliedState, AsOfError> {
        let has_everything = self.everything.as_ref().is_some_and(|state| seq_of(state) == seq);
        let slot =
            if scope == Scope::Everything || has_everything { &mut self.everything } else { &mut self.without_usage };
        // Take the state out of the cache, so that an error cannot leave a half-applied record there.
        let mut state = nearest(archive, slot.take(), seq, scope)?;
        while seq_of(&state) < seq && !abandoned.is_cancelled() {
            let after = seq_of(&state);
            let records = archive.records(Page { after, limit: (seq - after).min(RECORDS_AT_A_TIME) as usize })?;
            if records.is_empty() {
                return Err(AsOfError::failed(format_args!("the journal has no record after {after}")));
            }
            state.replay(&records, scope).map_err(AsOfError::failed)?;
        }
        let state = slot.insert(state);
        if seq_of(state) == seq { Ok(state) } else { Err(AsOfError::Unavailable(Unavailable::Busy)) }
    }
}

/// Returns the newest state from which `seq` can be replayed: the cached one, a checkpoint, or the empty state.
fn nearest(
    archive: &impl Archive,
    last: Option<AppliedState>,
    seq: u64,
    scope: Scope,
) -> Result<AppliedState, AsOfError> {
    let usable = archive.dropped()?..=seq;
    let mut checkpoints = archive.checkpoints()?;
    checkpoints.retain(|at| usable.contains(at));
    let newest = checkpoints.first().unwrap_or(usable.start());
    // Free an unusable cached state before loading another, to limit peak memory.
    last.filter(|last| (*newest..=seq).contains(&seq_of(last)))
        .or_else(|| checkpoints.iter().find_map(|at| archive.load(*at, scope)))
        .or_else(|| usable.contains(&0).then(AppliedState::default))
        .ok_or_else(|| AsOfError::failed(format_args!("no checkpoint up to record {seq} is readable")))
}
