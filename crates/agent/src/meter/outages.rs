//! Tracks the [`Outage`] of each counter, and turns those that have lost usage into gaps.

use std::collections::BTreeSet;

use quartermaster_types::api::COUNTER_SUBJECT_PREFIX;

use super::Meter;
use super::teams::{MAX_TEAMS, is_team};
use crate::config::counter::CounterConfig;
use crate::counter::outage::Outage;
use crate::counter::scrape::Scrape;
use crate::machine::{now_ms, uptime_ms};
use crate::spool::counters::PreviousScrape;

impl Meter {
    /// Begins or extends a counter's outage.
    pub(super) fn note_failure(&mut self, counter: &CounterConfig, cause: &str, now_ms: u64) {
        let mut outage = self.take_outage(counter, now_ms);
        if outage.slaves.is_empty() {
            outage.slaves.insert(self.state().slave.clone());
        }
        outage.add_failure(cause, now_ms);
        self.notices.outages().insert(counter.key.clone(), outage);
        self.notices.save();
    }

    /// Ends a counter's outage, unless its metric appears to have been renamed. `resumed_ms` is set if the scrape does
    /// not continue the stored values. Call this before the scrape is stored, so that a crash cannot hide a gap.
    pub(super) fn note_scrape(
        &mut self,
        counter: &CounterConfig,
        scrape: &Scrape,
        resumed_ms: Option<u64>,
        now_ms: u64,
    ) {
        if let Some(similar) = scrape.similar_metrics.iter().find(|name| !self.metrics.contains(*name)) {
            self.note_failure(
                counter,
                &format!("the metric is missing, and may have been renamed to {similar}"),
                now_ms,
            );
            return;
        }

        if let Some(resumed_ms) = resumed_ms {
            let mut outage = self.take_outage(counter, now_ms);
            let teams = scrape.series.values().filter_map(|series| counter.slave_of(&series.team));
            outage.slaves.extend(teams.take(MAX_TEAMS));
            self.note_loss(&counter.key, &outage, resumed_ms, now_ms, "it restarted before the agent could read it");
        }
        self.notices.outages().remove(&counter.key);
        self.notices.save();
    }

    /// Ends the outages of the counters that are no longer configured. A new counter in the place of a failing one starts
    /// from a baseline, so it cannot make up for the outage.
    pub(super) fn end_removed_outages(&mut self, counters: &[CounterConfig]) {
        let has_new_counter = counters.iter().any(|counter| !self.state().counters.contains_key(&counter.key));
        let now_ms = now_ms();
        for (key, outage) in self.notices.outages().clone() {
            if counters.iter().any(|counter| counter.key == key) {
                continue;
            }
            self.notices.outages().remove(&key);
            if has_new_counter {
                self.note_loss(&key, &outage, now_ms, now_ms, "it was failing until its settings were changed");
            }
        }
        self.notices.save();
    }

    fn note_loss(&mut self, key: &str, outage: &Outage, resumed_ms: u64, now_ms: u64, cause: &str) {
        // A counter that has never worked is still being set up.
        if self.last_scrape_ms(key).is_some()
            && let Some(times_ms) = outage.gap(resumed_ms, now_ms, uptime_ms())
        {
            self.notices.add_gaps(&outage.slaves, &outage.subject, &times_ms, cause);
        }
    }

    /// Removes and returns a counter's outage, or else returns one that begins at its last scrape.
    fn take_outage(&mut self, counter: &CounterConfig, now_ms: u64) -> Outage {
        self.notices.outages().remove(&counter.key).unwrap_or_else(|| Outage {
            subject: format!("{COUNTER_SUBJECT_PREFIX}{} at {}", counter.settings.metric, counter.shown_url()),
            slaves: self.slaves_of(counter),
            since_ms: self.last_scrape_ms(&counter.key).unwrap_or(now_ms).min(now_ms),
            ..Outage::default()
        })
    }

    fn last_scrape_ms(&self, key: &str) -> Option<u64> {
        let PreviousScrape::Scraped { at_ms, .. } = self.state().counters.get(key)?.previous? else { return None };
        at_ms.max(self.scrapes.get(key).map(|latest| latest.counted_ms).filter(|counted_ms| *counted_ms > 0))
    }

    /// Returns the slaves that a counter reports for. If its teams are unknown, these are all of the agent's recent teams.
    fn slaves_of(&self, counter: &CounterConfig) -> BTreeSet<String> {
        let state = self.state();
        if !counter.has_teams() {
            return BTreeSet::from([state.slave.clone()]);
        }

        match self.scrapes.get(&counter.key) {
            Some(latest) if !latest.slaves.is_empty() => latest.slaves.iter().take(MAX_TEAMS).cloned().collect(),
            _ => state.others.keys().filter(|name| is_team(name)).take(MAX_TEAMS).cloned().collect(),
        }
    }
}
