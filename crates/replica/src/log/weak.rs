//! Access to the log for comparing it with a peer's.

use std::sync::Weak;

use super::state::SharedLog;
use super::{LogId, LogReader, Vote};

/// A reference to the log that does not keep its database open.
#[derive(Clone)]
pub(crate) struct WeakLog(pub(super) Weak<SharedLog>);

/// The vote and the last entry at one moment.
pub(crate) struct LogEnd {
    pub vote: Option<Vote>,
    pub last: Option<LogId>,
    /// The winner of the vote, if the vote was cast since the log was opened.
    pub elected: Option<u64>,
}

impl WeakLog {
    /// Returns the end of the log, or `None` if it is closed.
    pub(crate) fn end(&self) -> Option<LogEnd> {
        let shared = self.0.upgrade()?;
        let view = shared.view();
        // A vote is `committed` once a majority has granted it. `vote_sync` is only set once this process has saved a
        // vote, so a leader from before a restart does not count.
        let elected = match view.vote {
            Some(vote) if vote.committed && view.vote_sync.is_some() => Some(vote.leader_id.node_id),
            Some(_) | None => None,
        };
        Some(LogEnd { vote: view.vote, last: view.last, elected })
    }

    /// Returns whether the entry at the index of `id` has that id, or `None` if that is unknown. This function may
    /// block.
    pub(crate) fn holds(&self, id: Option<LogId>) -> Option<bool> {
        let id = id?;
        let shared = self.0.upgrade()?;

        // The id of the last purged entry is still known, and no earlier entry can have a greater one.
        let purged = shared.view().purged;
        if let Some(purged) = purged
            && id.index <= purged.index
        {
            if id.index == purged.index {
                return Some(id == purged);
            }
            return if id > purged { Some(false) } else { None };
        }

        let entries = LogReader::new(shared).read(id.index, id.index.saturating_add(1), true).ok()?;
        Some(entries.first()?.log_id == id)
    }
}
