//! Rebuilds the state as of a given record, starting from the nearest earlier state.
//!
//! That is the cached result of the last query or a checkpoint, and the journal's records are replayed from there. For
//! example, with checkpoints at 100 and 200 and a cached state at 230, a query for 250 starts at 230, and one for 220
//! starts at 200. The *scope* says whether usage is rebuilt too, which is slower.

use tokio_util::sync::CancellationToken;

use super::{Archive, AsOfError, Scope};
use crate::apply::state::AppliedState;
use crate::{Page, Unavailable};

/// Number of records read at a time.
const RECORDS_AT_A_TIME: u64 = 2_048;

/// The most recently rebuilt state for each scope.
#[derive(Default)]
pub(super) struct RebuiltStates {
    everything: Option<AppliedState>,
    without_usage: Option<AppliedState>,
}

const fn seq_of(state: &AppliedState) -> u64 {
    state.ledger.state.heads.seq
}

impl RebuiltStates {
    /// Returns the state right after a record. If the work is cancelled, its progress is kept.
    pub(super) fn up_to(
        &mut self,
        archive: &impl Archive,
        seq: u64,
        scope: Scope,
        abandoned: &CancellationToken,
    ) -> Result<&AppliedState, AsOfError> {
        // A complete state at the right position also serves a reader that needs less.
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
    cached: Option<AppliedState>,
    seq: u64,
    scope: Scope,
) -> Result<AppliedState, AsOfError> {
    // A state from before the dropped records cannot be replayed.
    let dropped = archive.dropped()?;
    let mut checkpoints = archive.checkpoints()?;
    checkpoints.retain(|position| (dropped..=seq).contains(position));

    // The filter frees an unusable cached state before another one is loaded, which limits peak memory.
    let newest_checkpoint = checkpoints.first().copied().unwrap_or(dropped);
    if let Some(state) = cached.filter(|state| (newest_checkpoint..=seq).contains(&seq_of(state))) {
        return Ok(state);
    }
    if let Some(state) = checkpoints.iter().find_map(|position| archive.load(*position, scope)) {
        return Ok(state);
    }
    if dropped == 0 {
        return Ok(AppliedState::default());
    }
    Err(AsOfError::failed(format_args!("no checkpoint up to record {seq} is readable")))
}
