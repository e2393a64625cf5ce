//! Turns the growth of Prometheus counters into usage.
//!
//! For example, if the series of the team `shop` was stored at 500 and is now at 800, the slave `shop@web-1` has used
//! 300 bytes since the previous scrape.
//!
//! The new value and the usage go into the spool in one atomic write of several `Step`s. If that write fails or is
//! skipped, the stored value stays at 500, and the next scrape finds those bytes again.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use crate::config::counter::CounterConfig;
use crate::counter::NO_SERIES;
use crate::counter::increase::{Continuity, increase};
use crate::counter::scrape::{Scrape, Series};
use crate::dating::Usage;
use crate::error::AgentError;
use crate::meter::Meter;
use crate::meter::teams::MAX_TEAMS;
use crate::spool::counters::{CounterChange, CounterState, PreviousScrape};
use crate::spool::origin::Origin;
use crate::spool::state::{Label, Step, total};

/// The team that gets the usage of any teams beyond [`MAX_TEAMS`] in one scrape.
const OTHER_TEAM: &str = "(other)";
/// The number of slaves at which counting pauses. Surplus teams are forgotten once their reports are acknowledged, so
/// this is only reached while the cluster does not accept reports.
const MAX_WAITING_SLAVES: usize = 50_000;

/// Bytes by slave and label. `None` is the agent's own slave.
type Rows = BTreeMap<Option<String>, BTreeMap<Label, u64>>;

/// The latest scrape of a counter in this process.
#[derive(Debug)]
pub(super) struct LatestScrape {
    began: Instant,
    /// The time of the latest scrape that was counted, or 0 if there was none. It can be later than the time in the
    /// spool, because a scrape without changes is usually not stored.
    pub(super) counted_ms: u64,
    /// The slaves of the teams in the scrape; empty once a later scrape has failed.
    pub(super) slaves: BTreeSet<String>,
}

impl Meter {
    /// Forgets the counters that are no longer configured. If one came back with its old values, it could count bytes
    /// again that were counted under another URL in the meantime.
    pub(crate) fn configure_counters(&mut self, counters: &[CounterConfig]) -> Result<(), AgentError> {
        // A counter without teams is reported under the agent's own slave.
        self.is_slave |= counters.iter().any(|counter| !counter.has_teams());
        self.metrics = counters.iter().map(|counter| counter.label.source.clone()).collect();
        self.end_removed_outages(counters);

        let is_removed = |key: &&String| counters.iter().all(|counter| counter.key != **key);
        let removed_keys = self.state().counters.keys().filter(is_removed);
        let steps: Vec<Step> = removed_keys.cloned().map(Step::ForgottenCounter).collect();
        if steps.is_empty() {
            return Ok(());
        }

        self.spool.commit(steps).map_err(|error| AgentError::new(format!("cannot write to the spool: {error}")))
    }

    /// Counts a scrape that started at `began`. Returns a problem to show in the counter's status, or `None` if there
    /// is nothing for the operator to fix. An error stops the agent.
    pub(crate) fn count_scrape(
        &mut self,
        counter: &CounterConfig,
        scrape: &Scrape,
        began: Instant,
        now_ms: u64,
    ) -> Result<Option<String>, AgentError> {
        // A cancelled task can still deliver its scrape after a newer one. It is ignored, because its lower values
        // would look as if the counter had restarted from zero.
        let latest = self.scrapes.get(&counter.key);
        if latest.is_some_and(|latest| latest.began > began) {
            return Ok(None);
        }

        let counted_ms = latest.map_or(0, |latest| latest.counted_ms);
        let unknown = CounterState::default();
        let stored = self.state().counters.get(&counter.key).unwrap_or(&unknown);
        let increase = increase(stored, scrape, counter.settings.resets_when_missing, now_ms);
        self.note_scrape(counter, scrape, increase.resumed_ms, now_ms);

        // Record the scrape and its teams now, even if it cannot be counted. `counted_ms` keeps its old value until the
        // write below has succeeded, because uncounted growth still dates from that time.
        let slaves = scrape.series.values().filter_map(|series| counter.slave_of(&series.team)).collect();
        self.scrapes.insert(counter.key.clone(), LatestScrape { began, counted_ms, slaves });

        self.forget_idle_teams(now_ms)?;
        if self.state().pending_weight() >= self.spool_bytes || self.state().others.len() >= MAX_WAITING_SLAVES {
            return Ok(Some("the spool is full; counting is paused until the cluster accepts reports".to_owned()));
        }

        let mut rows = group_by_slave(counter, &increase.bytes);
        let has_overflow = self.combine_surplus_teams(counter, &mut rows);

        // The bytes were shipped between the previous counted scrape and now.
        let usage = to_usage(&rows, increase.since_ms.max(counted_ms), now_ms);
        let mut steps = Vec::from_iter(increase.change.map(|change| Step::Scraped(counter.key.clone(), change)));
        steps.extend(self.report_usage(&usage, now_ms));
        let committed = self.spool.commit(steps);
        // New reports share the size limit with acknowledged ones that are kept in case the cluster is restored.
        self.make_room();
        if let Err(error) = committed {
            return self.give_up_or_wait(&error).map(|()| Some("cannot write to the spool".to_owned()));
        }

        self.scrapes.entry(counter.key.clone()).and_modify(|latest| latest.counted_ms = now_ms);
        self.active_ms.extend(rows.into_keys().flatten().map(|slave| (slave, now_ms)));

        let problem = if increase.continuity == Continuity::Switched {
            "a different process responded that was already running, so this scrape was not counted: the URL must \
             lead to a single process, not to a load balancer"
        } else if has_overflow {
            "too many teams are active at once; the usage of some is reported for the team (other)"
        } else if scrape.series.is_empty() {
            NO_SERIES
        } else {
            return Ok(scrape.problem(&counter.settings));
        };
        Ok(Some(problem.to_owned()))
    }

    /// Notes a failed scrape.
    ///
    /// The first successful scrape normally counts nothing, because its values may be of any age. If the very first
    /// attempt fails, its time is therefore stored: a process that starts after it has only new bytes, and counts in
    /// full.
    pub(crate) fn scrape_failed(
        &mut self,
        counter: &CounterConfig,
        cause: &str,
        now_ms: u64,
        uptime_ms: Option<i64>,
    ) -> Result<(), AgentError> {
        self.note_failure(counter, cause, now_ms);

        // A failing counter exposes no teams, so that no empty report makes them look alive.
        if let Some(latest) = self.scrapes.get_mut(&counter.key) {
            latest.slaves.clear();
        }
        if self.state().counters.contains_key(&counter.key) {
            return Ok(());
        }

        let change =
            CounterChange { previous: PreviousScrape::Failed { at_ms: now_ms, uptime_ms }, series: Vec::new() };
        self.spool
            .commit(vec![Step::Scraped(counter.key.clone(), change)])
            .or_else(|error| self.give_up_or_wait(&error))
    }

    /// Moves the smallest new teams to [`OTHER_TEAM`] if more than [`MAX_TEAMS`] have grown. Returns true in that case.
    fn combine_surplus_teams(&self, counter: &CounterConfig, rows: &mut Rows) -> bool {
        let surplus = rows.keys().flatten().count().saturating_sub(MAX_TEAMS);
        if surplus == 0 {
            return false;
        }

        // New teams sort before known ones, and then small ones before large ones.
        let mut ranked = BTreeSet::new();
        for (slave, team_rows) in rows.iter() {
            let Some(name) = slave else { continue };
            let is_known = self.state().others.contains_key(name);
            ranked.insert((is_known, total(team_rows.values().copied()), slave.clone()));
        }

        for (_, _, slave) in ranked.into_iter().take(surplus) {
            for (label, bytes) in rows.remove(&slave).unwrap_or_default() {
                add(rows, counter.slave_of(OTHER_TEAM), label, bytes);
            }
        }
        true
    }
}

fn to_usage(rows: &Rows, from_ms: u64, to_ms: u64) -> Vec<Usage> {
    let mut all = Vec::new();
    for (owner, rows) in rows {
        for (label, &bytes) in rows {
            all.push(Usage {
                owner: owner.clone(),
                origin: Origin::Watched,
                label: label.clone(),
                bytes,
                from_ms,
                to_ms,
                may_overlap: false,
            });
        }
    }
    all
}

fn group_by_slave(counter: &CounterConfig, grown: &[(&Series, u64)]) -> Rows {
    let mut rows = Rows::new();
    for (series, bytes) in grown {
        let mut label = counter.label.clone();
        if !series.sourcetype.is_empty() {
            label.sourcetype.clone_from(&series.sourcetype);
        }
        add(&mut rows, counter.slave_of(&series.team), label, *bytes);
    }
    rows
}

fn add(rows: &mut Rows, slave: Option<String>, label: Label, bytes: u64) {
    let sum = rows.entry(slave).or_default().entry(label).or_default();
    *sum = sum.saturating_add(bytes);
}
