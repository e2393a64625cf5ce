//! Keeps the indexers in a license usage log from looking silent while that log is being read.
//!
//! An idle indexer has no lines, so the agent sends empty reports for it. One that the logs have not mentioned for a week
//! may be gone, and becomes a transient slave until it has usage again. If the agent stops, the others fall silent.
//!
//! An indexer that the cluster has forgotten gets no empty reports, because they would bring it back.

use quartermaster_types::duration::DAY_MS;

use super::Meter;
use super::teams::{is_team, is_transient};
use crate::error::AgentError;
use crate::spool::state::{AgentState, Step};

/// An indexer is retired once the last log that has it ends this long before the newest log.
const MAX_IDLE_MS: u64 = 7 * DAY_MS;

impl Meter {
    /// Returns the indexers that have no report waiting, and so may get an empty one.
    pub(crate) fn idle_indexers(&self) -> Vec<String> {
        self.indexers().filter(|(_, indexer)| indexer.sealed.is_empty()).map(|(name, _)| name.clone()).collect()
    }

    /// Seals an empty report for each indexer that has none waiting.
    pub(crate) fn seal_indexers(&mut self, now_ms: u64) -> Result<(), AgentError> {
        if !self.usage_logs.are_live {
            return Ok(());
        }

        let state = self.state();
        let newest_ms = state.seen.values().map(|seen| seen.last_ms()).max().unwrap_or(0).min(now_ms);
        let recent: Vec<_> = state.seen.values().filter(|seen| seen.last_ms() + MAX_IDLE_MS >= newest_ms).collect();

        let mut steps = Vec::new();
        for (name, indexer) in self.indexers() {
            let is_idle = indexer.sealed.is_empty();
            if is_idle && self.forgotten_indexers.contains(name) {
                continue;
            }

            let is_recent = recent.iter().any(|seen| seen.has_indexer(name));
            let new_epoch = match (is_transient(indexer), is_recent) {
                (true, false) => continue,
                (true, true) => Some(self.new_epoch(false)),
                (false, false) if is_idle => Some(self.new_epoch(true)),
                (false, _) => None,
            };

            if let Some(epoch) = new_epoch {
                // A report that may have been sent must keep its number, or it could count twice.
                let after = indexer.sent.unwrap_or(indexer.next);
                steps.push(Step::Renumbered { epoch, after }.for_slave(Some(name)));
            }
            if is_idle {
                steps.push(Step::Sealed { at_ms: now_ms }.for_slave(Some(name)));
            }
        }
        self.spool.commit(steps).or_else(|error| self.give_up_or_wait(&error))
    }

    pub(super) fn indexers(&self) -> impl Iterator<Item = (&String, &AgentState)> {
        self.state().others.iter().filter(|(name, _)| !is_team(name) && !self.identity.is_former(name))
    }
}
