//! Writes scrapes to the spool, and maps their teams to slaves.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use crate::config::MAX_NAME_CHARS;
use crate::config::counter::CounterConfig;
use crate::counter::increase::{Continuity, increase};
use crate::counter::scrape::Scrape;
use crate::error::AgentError;
use crate::meter::Meter;
use crate::spool::state::{Label, Step};

/// Maximum number of teams per host. Each one is a slave that the agent and the cluster have to remember.
pub(crate) const MAX_TEAMS: usize = 1_000;
/// The team that the usage of any further teams is reported for.
const OTHER_TEAM: &str = "(other)";

/// The latest scrape of a counter in this process.
#[derive(Debug)]
pub(super) struct Latest {
    began: Instant,
    /// The slaves of the teams in the scrape; empty once a later scrape has failed.
    slaves: BTreeSet<String>,
}

impl Meter {
    /// Forgets the counters that are no longer configured. If one came back with its old values, it could count bytes
    /// again that were counted under another URL in the meantime.
    pub(crate) fn configure_counters(&mut self, counters: &[CounterConfig]) -> Result<(), AgentError> {
        self.is_slave |= counters.iter().any(|counter| !counter.has_teams());
        let is_removed = |key: &&String| counters.iter().all(|counter| counter.key != **key);
        let removed = self.state().counters.keys().filter(is_removed).cloned().map(Step::ForgottenCounter);
        let steps: Vec<Step> = removed.collect();
        if steps.is_empty() {
            return Ok(());
        }
        // Rewriting removes the frames that older versions cannot read.
        let written = self.spool.commit(steps).and_then(|()| self.spool.rewrite());
        written.map_err(|error| AgentError::new(format!("cannot write to the spool: {error}")))
    }

    /// Counts a scrape that started at `began`. Returns a description of anything that the operator should fix.
    pub(crate) fn count_scrape(
        &mut self,
        counter: &CounterConfig,
        scrape: &Scrape,
        began: Instant,
        now_ms: u64,
    ) -> Result<Option<&'static str>, AgentError> {
        // A cancelled task can still deliver its scrape after a newer one, where it would look like a reset.
        if self.scrapes.get(&counter.key).is_some_and(|latest| latest.began > began) {
            return Ok(None);
        }
        let (slaves, has_overflow) = self.slaves_of(scrape, &counter.label.host);
        self.scrapes.insert(counter.key.clone(), Latest { began, slaves: slaves.values().cloned().collect() });
        if self.state().pending_weight() >= self.spool_bytes {
            return Ok(Some("the spool is full; counting is paused until the cluster accepts reports"));
        }
        let increase = increase(self.state().counters.get(&counter.key), scrape);
        let mut rows: BTreeMap<Option<&String>, BTreeMap<Label, u64>> = BTreeMap::new();
        for (series, bytes) in increase.bytes {
            let mut label = counter.label.clone();
            if !series.sourcetype.is_empty() {
                label.sourcetype.clone_from(&series.sourcetype);
            }
            let sum = rows.entry(slaves.get(series.team.as_str())).or_default().entry(label).or_default();
            *sum = sum.saturating_add(bytes);
        }
        let mut steps = Vec::from_iter(increase.change.map(|change| Step::Scraped(counter.key.clone(), change)));
        for (owner, rows) in rows {
            steps.extend(self.report_rows(owner, rows, now_ms));
        }
        let committed = self.spool.commit(steps);
        self.make_room();
        if let Err(error) = committed {
            return self.give_up_or_wait(&error).map(|()| Some("cannot write to the spool"));
        }
        Ok(if increase.continuity == Continuity::Switched {
            Some(
                "a different process responded that was already running, so this scrape was not counted: the URL \
                 must lead to a single process, not to a load balancer",
            )
        } else if has_overflow {
            Some("there are too many teams; the usage of new ones is reported for the team (other)")
        } else if scrape.series.is_empty() {
            Some("no series match; check metric and match if the pipeline is not idle")
        } else if counter.has_teams() && slaves.is_empty() {
            Some("no series has the label named in slave_label; the usage is reported for the agent's own slave")
        } else {
            None
        })
    }

    /// Stops the empty reports for a counter's teams, so that the cluster notices when a pipeline is down.
    pub(crate) fn scrape_failed(&mut self, counter: &CounterConfig) {
        if let Some(latest) = self.scrapes.get_mut(&counter.key) {
            latest.slaves.clear();
        }
    }

    /// Returns the slaves of the teams that the counters currently expose.
    pub(super) fn live_teams(&self) -> BTreeSet<&String> {
        self.scrapes.values().flat_map(|latest| &latest.slaves).collect()
    }

    /// Returns the slave for each team in a scrape, and whether any team exceeded [`MAX_TEAMS`].
    fn slaves_of<'a>(&self, scrape: &'a Scrape, host: &str) -> (BTreeMap<&'a str, String>, bool) {
        let suffix = format!("@{host}");
        let room = MAX_NAME_CHARS.saturating_sub(suffix.chars().count());
        let known = self.state().others.keys().filter(|slave| slave.ends_with(&suffix));
        let mut known: BTreeSet<String> = known.chain(self.live_teams()).cloned().collect();
        let mut slaves = BTreeMap::new();
        let mut has_overflow = false;
        for series in scrape.series.values().filter(|series| !series.team.is_empty()) {
            slaves.entry(series.team.as_str()).or_insert_with(|| {
                let slave: String = series.team.chars().take(room).chain(suffix.chars()).collect();
                if known.len() < MAX_TEAMS {
                    known.insert(slave.clone());
                }
                has_overflow |= !known.contains(&slave);
                if known.contains(&slave) { slave } else { format!("{OTHER_TEAM}{suffix}") }
            });
        }
        (slaves, has_overflow)
    }

    /// Seals the open reports of the other slaves, except for those that still have reports waiting. With `heartbeat`,
    /// an idle team gets an empty report to show that its slave is alive.
    pub(crate) fn seal_teams(&mut self, now_ms: u64, heartbeat: bool) -> Result<(), AgentError> {
        let others = &self.state().others;
        let mut due = if heartbeat { self.live_teams() } else { BTreeSet::new() };
        due.extend(others.iter().filter(|(_, slave)| slave.open.is_some()).map(|(name, _)| name));
        due.retain(|name| others.get(*name).is_none_or(|slave| slave.sealed.is_empty()));
        let steps = due.into_iter().map(|name| Step::Sealed { at_ms: now_ms }.of(Some(name))).collect();
        self.spool.commit(steps).or_else(|error| self.give_up_or_wait(&error))
    }

    /// Returns each slave that the agent reports for, with the bytes that the cluster has not acknowledged yet.
    pub(crate) fn pending_by_slave(&self) -> BTreeMap<String, u64> {
        let mut pending: BTreeMap<String, u64> = self.live_teams().into_iter().map(|name| (name.clone(), 0)).collect();
        for (owner, slave) in self.state().slaves() {
            if owner.is_some() || self.is_slave || slave.next > 1 {
                let sum = pending.entry(slave.slave.clone()).or_default();
                *sum = sum.saturating_add(slave.own_pending_bytes());
            }
        }
        pending
    }
}
