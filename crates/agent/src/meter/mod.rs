//! Turns scans into reports: writes each scan's offsets and rows to the spool together, and batches the rows into
//! reports.

pub(crate) mod backlog;
pub(crate) mod counters;
mod identity;
mod notices;
pub(crate) mod resending;
pub(crate) mod sending;
pub(crate) mod teams;

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use crate::config::Watch;
use crate::dating::{Divider, SLOT_MS, Usage};
use crate::error::AgentError;
use crate::meter::backlog::Backlog;
use crate::meter::identity::Identity;
use crate::meter::notices::Notices;
use crate::meter::resending::Resending;
use crate::meter::sending::MAX_REQUEST_BYTES;
use crate::scan::missing::MissingData;
use crate::scan::result::weight;
use crate::scan::tailer::Tailer;
use crate::scan::usage_log::UsageLogs;
use crate::scan::{MAX_REPORT_BYTES, MAX_REPORT_ROWS};
use crate::spool::Spool;
use crate::spool::kept::Kept;
use crate::spool::known_cluster::KnownCluster;
use crate::spool::origin::Origin;
use crate::spool::state::{AgentState, Label, OpenReport, Step};

/// Maximum size of the rows in one write to the spool, in bytes.
const MAX_ROUND_BYTES: u64 = 32 << 20;

/// The usage of one slave that shares an origin and a quarter of an hour, and can therefore be in one report.
struct DatedRows {
    at_ms: u64,
    origin: Origin,
    rows: BTreeMap<Label, u64>,
}

/// A slave's usage, by origin and by the number of the quarter of an hour.
type RowGroups = BTreeMap<(Origin, u64), DatedRows>;

/// The result of measuring.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum MeasureResult {
    /// Everything is measured.
    All,
    /// There is more; measure again at once.
    More,
    /// The spool is full; measuring waits until the cluster has counted some of it.
    Full,
}

#[derive(Debug)]
pub(crate) struct Meter {
    pub(crate) spool: Spool,
    tailer: Tailer,
    pub(crate) pool: Option<String>,
    pub(crate) spool_bytes: u64,
    pub(crate) kept: Kept,
    pub(crate) cluster: KnownCluster,
    /// True once a cluster has identified itself to this process.
    pub(crate) has_answer: bool,
    pub(crate) resending: Option<Resending>,
    pub(crate) backlog: Backlog,
    identity: Identity,
    pub(crate) notices: Notices,
    /// The current limit for the size of a request, in bytes.
    pub(crate) request_bytes: u64,
    usage_logs: UsageLogs,
    /// The latest scrape of each counter, by key.
    scrapes: BTreeMap<String, counters::Latest>,
    /// The names of the counters' metrics.
    metrics: BTreeSet<String>,
    /// The time at which each team last had usage, or at which this process first saw it.
    active_ms: BTreeMap<String, u64>,
    /// True if the cluster is known to accept check-ins.
    pub(crate) is_tracked: bool,
    /// True if the agent reports for itself, and not only for teams or for the indexers in usage logs.
    pub(crate) is_slave: bool,
    full: bool,
}

impl Meter {
    pub(crate) fn new(spool: Spool, watches: Vec<Watch>, pool: Option<String>, spool_bytes: u64) -> Meter {
        let (logs, files): (Vec<_>, Vec<_>) = watches.into_iter().partition(Watch::is_usage_log);
        let cluster = KnownCluster::open(spool.disk().clone());
        Meter {
            kept: Kept::open(spool.disk().clone(), spool_bytes, cluster.resend_to()),
            cluster,
            has_answer: false,
            resending: None,
            backlog: Backlog::open(spool.disk().clone()),
            identity: Identity::open(spool.disk()),
            notices: Notices::open(spool.disk().clone()),
            is_slave: !files.is_empty(),
            tailer: Tailer::new(files, logs.clone(), &spool),
            spool,
            pool,
            spool_bytes,
            request_bytes: MAX_REQUEST_BYTES,
            usage_logs: UsageLogs::new(logs),
            scrapes: BTreeMap::new(),
            metrics: BTreeSet::new(),
            active_ms: BTreeMap::new(),
            is_tracked: false,
            full: false,
        }
    }

    pub(crate) const fn state(&self) -> &AgentState {
        self.spool.state()
    }

    /// Returns the unreadable paths that have grown, and the recent gaps in rotated logs.
    pub(crate) fn missing_data(&self) -> Vec<MissingData> {
        self.tailer.missing.all()
    }

    /// Returns the number of spool bytes that are known to be on disk.
    #[cfg(test)]
    pub(crate) const fn synced(&self) -> u64 {
        self.spool.synced()
    }

    #[cfg(test)]
    pub(crate) const fn limit_unpacking(&mut self, limits: crate::scan::archives::Limits) {
        self.tailer.limit_unpacking(limits);
    }

    /// Scans all files and writes the result to the spool.
    pub(crate) fn measure(&mut self, now_ms: u64) -> Result<MeasureResult, AgentError> {
        let pending = self.state().pending_weight();
        let room = self.spool_bytes.saturating_sub(pending);
        if (room == 0) != self.full {
            self.full = room == 0;
            if self.full {
                tracing::error!(pending, "the spool is full; measuring is paused until the cluster accepts reports");
            } else {
                tracing::info!(pending, "the spool has free space again; measuring has resumed");
            }
        }
        if self.full {
            return Ok(MeasureResult::Full);
        }
        let logs = self.usage_logs.read(self.spool.state(), now_ms, room.min(MAX_ROUND_BYTES));
        let round = self.tailer.scan(self.spool.state(), now_ms, room.min(MAX_ROUND_BYTES), &logs);
        let mut steps = round.steps;
        steps.extend(self.report_usage(&round.usage, now_ms));
        steps.extend(logs.steps);
        self.note_first_scans(&round.usage, now_ms);
        let committed = self.spool.commit(steps);
        self.make_room();
        match committed {
            Ok(()) => {
                self.tailer.end_scan(self.spool.state(), round.is_complete, now_ms);
                Ok(if round.more || logs.more { MeasureResult::More } else { MeasureResult::All })
            }
            Err(error) => {
                self.tailer.forget_observations();
                self.give_up_or_wait(&error)?;
                Ok(MeasureResult::All)
            }
        }
    }

    /// Handles a spool error. A failed write changes nothing, so the agent retries. After a failed sync the content on
    /// disk is unknown, so the agent must stop. If the disk is full, reports kept for a restore are deleted.
    pub(crate) fn give_up_or_wait(&mut self, error: &io::Error) -> Result<(), AgentError> {
        if matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded) {
            self.kept.drop_oldest();
        }
        let directory = self.spool.disk().path("");
        if self.spool.is_unsure() {
            return Err(AgentError::new(format!(
                "{}: {error}; restart the agent so that it reloads its state from this directory",
                directory.display()
            )));
        }
        tracing::error!(%error, directory = %directory.display(), "cannot write to the spool; will retry");
        Ok(())
    }

    /// Returns the steps that date usage, and add it to the reports of its slaves.
    ///
    /// A report has one time and one origin. Each usage is therefore divided among the days on which it can have been
    /// written, and the shares are grouped by slave, origin and quarter of an hour. Each group becomes a sealed report,
    /// except that a slave's newest watched usage stays open, so that the next scans can add to it.
    ///
    /// For example, a log has grown by 3,000 bytes between Monday at 18:00 and now, Wednesday at 00:00:05. Monday had 6 of
    /// those 30 hours, so it gets a sealed report of 599 bytes, and Tuesday one of 2,400. The last byte opens Wednesday's.
    fn report_usage(&self, all: &[Usage], now_ms: u64) -> Vec<Step> {
        let mut steps = Vec::new();
        for (owner, groups) in self.date_usage(all, now_ms) {
            if let Some(team) = owner {
                steps.extend(self.enroll(team, now_ms));
            }

            // Only the first group can continue the report that is open now.
            let mut open = self.state().of(owner).and_then(|slave| slave.open.as_ref());
            let count = groups.len();
            for (index, DatedRows { at_ms, origin, rows }) in groups.into_values().enumerate() {
                steps.extend(self.report_rows(open.take(), origin, rows, at_ms).into_iter().map(|step| step.of(owner)));

                let stays_open = index + 1 == count && origin == Origin::Watched;
                if !stays_open {
                    steps.push(Step::Sealed { at_ms }.of(owner));
                }
            }
        }
        steps
    }

    /// Divides usage among its days, and groups the shares by slave. A slave's groups are ordered by origin and time.
    fn date_usage<'a>(&self, all: &'a [Usage], now_ms: u64) -> BTreeMap<Option<&'a String>, RowGroups> {
        let divider = Divider::new(self.backlog.zone(), all, |label| weight(label, u64::MAX), now_ms);
        let mut slaves: BTreeMap<_, RowGroups> = BTreeMap::new();
        for usage in all {
            let groups = slaves.entry(usage.owner.as_ref()).or_default();
            for (at_ms, bytes) in divider.shares(usage) {
                let empty = DatedRows { at_ms, origin: usage.origin, rows: BTreeMap::new() };
                let group = groups.entry((usage.origin, at_ms / SLOT_MS)).or_insert(empty);
                let sum = group.rows.entry(usage.label.clone()).or_default();
                *sum = sum.saturating_add(bytes);
            }
        }
        slaves
    }

    /// Returns the steps that add rows to a slave's open report. They start the next report if that one becomes too large,
    /// or has another time or origin.
    fn report_rows(
        &self,
        open: Option<&OpenReport>,
        origin: Origin,
        rows: BTreeMap<Label, u64>,
        at_ms: u64,
    ) -> Vec<Step> {
        let mut steps = Vec::new();
        let seal = Step::Sealed { at_ms };
        let (mut size, mut count) = match open {
            Some(open) if origin != Origin::Watched || open.at_ms / SLOT_MS != at_ms / SLOT_MS => {
                steps.push(seal.clone());
                (0, 0)
            }
            Some(open) => (open.weight, open.rows.len()),
            None => (0, 0),
        };
        let mut chunk = Vec::new();
        let mut chunk_weight = 0;
        for (label, bytes) in rows {
            let weight = weight(&label, u64::MAX);
            if size + weight > MAX_REPORT_BYTES.min(self.request_bytes) || count == MAX_REPORT_ROWS {
                steps.push(Step::Measured {
                    at_ms,
                    rows: origin.mark(std::mem::take(&mut chunk)),
                    weight: chunk_weight,
                });
                steps.push(seal.clone());
                (size, count, chunk_weight) = (0, 0, 0);
            }
            size += weight;
            chunk_weight += weight;
            count += 1;
            chunk.push((label, bytes));
        }
        steps.push(Step::Measured { at_ms, rows: origin.mark(chunk), weight: chunk_weight });
        steps
    }

    /// Seals the open report. While other reports wait for the cluster, rows keep accumulating instead, unless `all` is
    /// set, which also seals the other slaves' reports. If nothing was measured, an empty report shows that the slave
    /// is alive.
    pub(crate) fn seal(&mut self, now_ms: u64, all: bool) -> Result<(), AgentError> {
        let state = self.state();
        let is_due = |(owner, slave): &(Option<&String>, &AgentState)| {
            let has_rows = slave.open.is_some();
            if all { has_rows } else { owner.is_none() && slave.sealed.is_empty() && (self.is_slave || has_rows) }
        };
        let steps = state.slaves().filter(is_due).map(|(owner, _)| Step::Sealed { at_ms: now_ms }.of(owner)).collect();
        self.spool.commit(steps).or_else(|error| self.give_up_or_wait(&error))
    }
}
