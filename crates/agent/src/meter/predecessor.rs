//! Keeps a new state directory from billing again what an earlier one has reported.
//!
//! Before its first scan, the agent asks the cluster for the last report of any epoch with its own
//! [hash](super::epochs). That time is stored for each watch, and existing content from before it is left out.

use std::collections::BTreeSet;

use crate::error::AgentError;
use crate::meter::{MAX_ROUND_BYTES, Meter};
use crate::spool::state::Step;

impl Meter {
    /// Returns the hash of the watches and the slaves that a predecessor would have reported for. Returns `None` once
    /// the agent has measured a file, because the last report may then be its own.
    pub(crate) fn predecessor_question(&mut self, now_ms: u64) -> Option<(String, BTreeSet<String>)> {
        let state = self.spool.state();
        let is_unused = state.scanned_watches.is_empty() && state.files.is_empty() && state.logs.is_empty();
        let hash = self.watch_hash.as_ref().filter(|hash| hash.is_unique)?;
        if !is_unused || state.next > 1 || state.after_loss {
            return None;
        }

        // Only the usage logs know their indexers. Reading them changes nothing until the steps are committed.
        let mut slaves = BTreeSet::from([state.slave.clone()]);
        for step in self.usage_logs.read(state, now_ms, MAX_ROUND_BYTES).steps {
            if let Step::For { slave, .. } = step {
                slaves.insert(slave);
            }
        }
        Some((hash.text.clone(), slaves))
    }

    /// Records that a predecessor has reported what the watches held at `reported_ms`.
    pub(crate) fn follow_predecessor(&mut self, reported_ms: u64) -> Result<(), AgentError> {
        let steps = self.watches.iter().map(|watch| Step::Cutoff(watch.reported_key(), reported_ms)).collect();
        self.spool.commit(steps).or_else(|error| self.give_up_or_wait(&error))
    }
}
