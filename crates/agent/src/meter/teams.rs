//! Manages the slaves of teams. A team gets its slave with its first bytes, and loses it when it is idle and fully
//! acknowledged.
//!
//! The slaves of teams are transient: a prefix in the epoch's name tells the cluster not to expect regular reports from
//! them.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use quartermaster_core::domain::slave::transient::EPOCH_PREFIX;

use crate::error::AgentError;
use crate::meter::Meter;
use crate::spool::state::{AgentState, Step};

/// Maximum number of teams that can grow in one scrape, and of teams without pending reports that are remembered.
pub(crate) const MAX_TEAMS: usize = 1_000;
/// The time after which an idle team is forgotten.
const MAX_IDLE_MS: u64 = 86_400_000;

/// Returns true if one of the agent's other slaves is a team, and not an indexer from a license usage log.
pub(super) fn is_team(slave: &str) -> bool {
    slave.contains('@')
}

pub(super) fn is_transient(slave: &AgentState) -> bool {
    slave.epoch.starts_with(EPOCH_PREFIX)
}

impl Meter {
    /// Returns the steps that prepare a team's slave for a report.
    pub(super) fn enroll(&self, slave: &String, now_ms: u64) -> Vec<Step> {
        let epoch = format!("{EPOCH_PREFIX}{}", self.state().epoch);
        match self.state().others.get(slave) {
            // A forgotten team may have used this epoch before, and reused sequence numbers would look like duplicates.
            // The numbers therefore start after the current time in milliseconds, which exceeds all earlier ones.
            None => {
                let fresh = AgentState { next: now_ms + 1, ..AgentState::new(slave.clone(), epoch, false) };
                vec![Step::Other(Box::new(fresh)), Step::Sent(now_ms).for_slave(Some(slave))]
            }
            // Version 0.4 created this slave without the prefix, so move it to a transient epoch.
            Some(known) if is_team(slave) && !is_transient(known) && known.sealed.is_empty() => {
                vec![Step::Renumbered { epoch, after: known.next }.for_slave(Some(slave))]
            }
            Some(_) => Vec::new(),
        }
    }

    /// Forgets the teams without pending reports that have been idle for too long, or that exceed [`MAX_TEAMS`].
    pub(super) fn forget_idle_teams(&mut self, now_ms: u64) -> Result<(), AgentError> {
        let others = &self.spool.state().others;
        self.active_ms.retain(|slave, _| others.contains_key(slave));

        let mut settled = Vec::new();
        for (name, slave) in others.iter().filter(|(name, _)| is_team(name)) {
            let active_ms = *self.active_ms.entry(name.clone()).or_insert(now_ms);
            if slave.open.is_none() && slave.sealed.is_empty() {
                settled.push((now_ms.saturating_sub(active_ms), name));
            }
        }
        settled.sort_unstable();

        let recent_count = settled.partition_point(|(idle_ms, _)| *idle_ms <= MAX_IDLE_MS);
        let forgotten = settled.drain(recent_count.min(MAX_TEAMS)..);
        let steps = forgotten.map(|(_, name)| Step::ForgottenSlave(name.clone())).collect();
        self.spool.commit(steps).or_else(|error| self.give_up_or_wait(&error))
    }

    /// Seals the open reports of the other slaves, except for those that still have reports waiting. With `heartbeat`,
    /// an idle team or indexer gets an empty report if the cluster would otherwise consider it silent.
    pub(crate) fn seal_teams(&mut self, now_ms: u64, heartbeat: bool) -> Result<(), AgentError> {
        if heartbeat {
            self.seal_indexers(now_ms)?;
        }

        let others = &self.state().others;
        let mut due = BTreeSet::new();
        if heartbeat {
            for (name, slave) in self.exposed_teams().filter_map(|name| others.get_key_value(name)) {
                if !is_transient(slave) {
                    due.insert(name);
                }
            }
        }
        due.extend(others.iter().filter(|(_, slave)| slave.open.is_some()).map(|(name, _)| name));

        let mut steps = Vec::new();
        for name in due.into_iter().filter(|name| others[*name].sealed.is_empty()) {
            steps.extend(self.enroll(name, now_ms));
            steps.push(Step::Sealed { at_ms: now_ms }.for_slave(Some(name)));
        }
        self.spool.commit(steps).or_else(|error| self.give_up_or_wait(&error))
    }

    /// Returns each slave that the agent reports for, with the bytes that the cluster has not acknowledged yet. The
    /// most recently active ones come first.
    pub(crate) fn pending_by_slave(&self) -> Vec<(String, u64)> {
        let state = self.state();
        let slaves = state.slaves().filter(|(owner, slave)| match owner {
            Some(name) => !self.identity.is_former(name),
            None => self.is_slave || slave.next > 1,
        });
        let mut pending: Vec<_> = slaves.map(|(_, slave)| (slave.slave.clone(), slave.own_pending_bytes())).collect();
        // Only teams have a time of activity. All other slaves sort first.
        pending.sort_by_cached_key(|(slave, _)| Reverse(self.active_ms.get(slave).copied().unwrap_or(u64::MAX)));

        let idle = self.exposed_teams().filter(|name| !state.others.contains_key(*name));
        pending.extend(idle.take(MAX_TEAMS).map(|name| (name.clone(), 0)));
        pending
    }

    /// Returns the slaves of the teams that the counters currently expose.
    fn exposed_teams(&self) -> impl Iterator<Item = &String> {
        self.scrapes.values().flat_map(|latest| &latest.slaves)
    }
}
