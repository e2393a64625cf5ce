//! Turns scans into reports: writes each scan's offsets and rows to the spool together, and batches the rows into
//! reports.
//!
//! Each slave has at most one *open* report, which collects rows. *Sealing* gives it a sequence number, after which it
//! never changes and can be sent. Both happen through [`Step`]s, which take effect once the spool has stored them. A
//! report stays in the spool until it is counted, or *set aside* as refused for good.
//!
//! An agent can report for several slaves. An `owner` of `None` is the agent's own slave, and any other is a team or an
//! indexer. The *weight* of a row or a report is an upper limit for its size in a request.

pub(crate) mod backlog;
pub(crate) mod counters;
mod epochs;
mod identity;
mod indexers;
pub(crate) mod notices;
mod outages;
mod predecessor;
pub(crate) mod resending;
pub(crate) mod sending;
pub(crate) mod teams;
mod unmatched;

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use crate::config::Watch;
use crate::dating::{Divider, SLOT_MS, Usage};
use crate::error::AgentError;
use crate::meter::backlog::Backlog;
use crate::meter::epochs::WatchHash;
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
use crate::spool::kept::RetainedReports;
use crate::spool::known_cluster::KnownCluster;
use crate::spool::origin::Origin;
use crate::spool::state::{AgentState, Label, OpenReport, Step};

/// Maximum size of the rows in one write to the spool, in bytes.
const MAX_ROUND_BYTES: u64 = 32 << 20;

/// The usage of one slave that shares an origin and a quarter of an hour, and can therefore be in one report.
struct DatedRows {
    /// The time of the first usage that was added.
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
    /// Only archives are left to measure. That can take minutes, so reports must not wait for it.
    Unpacking,
    /// The spool is full; measuring waits until the cluster has counted some of it.
    Full,
}

/// The agent's measuring and reporting, apart from the network and the timers.
#[derive(Debug)]
pub(crate) struct Meter {
    pub(crate) spool: Spool,
    tailer: Tailer,
    pub(crate) pool: Option<String>,
    /// The limit for the size of pending and retained reports together.
    pub(crate) spool_bytes: u64,
    /// The acknowledged reports that a restored cluster may need again.
    pub(crate) kept: RetainedReports,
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
    /// The idle indexers that the cluster did not know when it last answered.
    pub(crate) forgotten_indexers: BTreeSet<String>,
    watches: Vec<Watch>,
    /// The hash for new epochs; `None` if there are no watches.
    watch_hash: Option<WatchHash>,
    /// True once the cluster has counted a report that this process was the first to send.
    has_counted_new_report: bool,
    /// The latest scrape of each counter, by key.
    scrapes: BTreeMap<String, counters::LatestScrape>,
    /// The names of the counters' metrics.
    metrics: BTreeSet<String>,
    /// The time at which each team last had usage, or at which this process first saw it.
    active_ms: BTreeMap<String, u64>,
    /// True if the agent reports for itself, and not only for teams or for the indexers in usage logs.
    pub(crate) is_slave: bool,
    /// True while measuring is paused because the spool is full.
    full: bool,
    /// True if the latest scan could not be written to the spool.
    has_unsaved_scan: bool,
}

impl Meter {
    pub(crate) fn new(spool: Spool, watches: Vec<Watch>, pool: Option<String>, spool_bytes: u64) -> Meter {
        let (logs, files): (Vec<_>, Vec<_>) = watches.iter().cloned().partition(Watch::is_usage_log);
        let cluster = KnownCluster::open(spool.disk().clone());
        Meter {
            kept: RetainedReports::open(spool.disk().clone(), spool_bytes, cluster.resend_to()),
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
            forgotten_indexers: BTreeSet::new(),
            watches,
            watch_hash: None,
            has_counted_new_report: false,
            scrapes: BTreeMap::new(),
            metrics: BTreeSet::new(),
            active_ms: BTreeMap::new(),
            full: false,
            has_unsaved_scan: false,
        }
    }

    pub(crate) const fn state(&self) -> &AgentState {
        self.spool.state()
    }

    /// Returns the usage that could not be measured: unreadable paths that have grown, and recent periods whose rotated
    /// logs were lost.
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
        let is_full = room == 0;
        if is_full != self.full {
            self.full = is_full;
            if is_full {
                tracing::error!(pending, "the spool is full; measuring is paused until the cluster accepts reports");
            } else {
                tracing::info!(pending, "the spool has free space again; measuring has resumed");
            }
        }
        if self.full {
            return Ok(MeasureResult::Full);
        }

        let max_weight = room.min(MAX_ROUND_BYTES);
        let logs = self.usage_logs.read(self.spool.state(), now_ms, max_weight);
        let scan = self.tailer.scan(self.spool.state(), now_ms, max_weight, &logs);
        let mut steps = scan.steps;
        steps.extend(self.report_usage(&scan.usage, now_ms));
        steps.extend(logs.steps);
        for lost in &logs.lost {
            let cause = "it was rotated away before the agent could read it";
            self.notices.add_gaps(&lost.indexers, &lost.path.to_string_lossy(), &lost.times_ms, cause);
        }
        self.note_first_scans(&scan.usage, now_ms);

        // The new offsets and their rows are written together, so that each byte counts once even after a crash.
        let committed = self.spool.commit(steps);
        self.make_room();
        self.has_unsaved_scan = committed.is_err();
        match committed {
            Ok(()) => {
                self.note_unmatched([scan.unmatched, logs.unmatched].concat(), now_ms);
                self.tailer.end_scan(self.spool.state(), scan.is_complete, now_ms);
                if !scan.is_complete || logs.more {
                    return Ok(MeasureResult::More);
                }
                Ok(if scan.is_unpacking { MeasureResult::Unpacking } else { MeasureResult::All })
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

    /// Returns the steps that assign usage to license days, and add it to the reports of its slaves.
    ///
    /// A report has one time and one [`Origin`]. The origins must not be mixed, because they are treated differently if
    /// the report's day is too old for the cluster to count it as usual:
    ///
    /// - `Watched` bytes were written while their path was watched. They are submitted as late usage for that day.
    /// - `Existing` bytes predate their watch. They are left out.
    /// - `Requested` bytes predate it too, but count toward the current day. Only license usage logs have them, and
    ///   those do not pass through this function.
    ///
    /// The method is:
    ///
    /// 1. Each usage is spread evenly over the time in which it can have been written, and is cut at the cluster's
    ///    midnights. Each share gets a time on its day. Usage within one day stays whole, and gets the end of its
    ///    period. If the cluster's time zone is unknown, the cuts are made at every quarter of an hour instead.
    /// 2. Each slave's shares are grouped by origin and quarter of an hour. Content that predates its watch comes
    ///    first, and then watched usage, oldest first.
    /// 3. The first group joins the slave's open report if it is watched usage from the same quarter of an hour.
    ///    Otherwise, that report is sealed first.
    /// 4. Each group is sealed as a report, except that the last one stays open for later scans if it is watched usage.
    ///
    /// For example, a log has grown by 3,000 bytes between Monday at 18:00 and now, Wednesday at 00:00:05:
    ///
    /// ```text
    /// day        duration  bytes  report
    /// Monday     6 hours     599  sealed
    /// Tuesday    24 hours  2,400  sealed
    /// Wednesday  5 seconds     1  open
    /// ```
    ///
    /// If a scan at 00:10 finds 40 more bytes, the open report grows to 41. If a scan at 00:16 then finds 7, the 41 are
    /// sealed, and the 7 open the next report.
    fn report_usage(&self, usages: &[Usage], now_ms: u64) -> Vec<Step> {
        let mut steps = Vec::new();
        for (owner, groups) in self.date_usage(usages, now_ms) {
            if let Some(team) = owner {
                // Create the team's slave if this is its first usage.
                steps.extend(self.enroll(team, now_ms));
            }

            // Only the first group can continue the report that is open now.
            let mut open = self.state().slave_state(owner).and_then(|slave| slave.open.as_ref());
            let group_count = groups.len();
            for (index, DatedRows { at_ms, origin, rows }) in groups.into_values().enumerate() {
                for step in self.report_rows(open.take(), origin, rows, at_ms) {
                    steps.push(step.for_slave(owner));
                }

                let stays_open = index + 1 == group_count && origin == Origin::Watched;
                if !stays_open {
                    // This seals the slave's open report, which keeps the time of its first rows. The step's own
                    // `at_ms` would only be used to make an empty report if none were open.
                    steps.push(Step::Sealed { at_ms }.for_slave(owner));
                }
            }
        }
        steps
    }

    /// Divides usage among its days, and groups the shares by slave. A slave's groups are ordered by origin and time.
    fn date_usage<'a>(&self, usages: &'a [Usage], now_ms: u64) -> BTreeMap<Option<&'a String>, RowGroups> {
        let divider = Divider::new(self.backlog.zone(), usages, |label| weight(label, u64::MAX), now_ms);
        let mut slaves: BTreeMap<_, RowGroups> = BTreeMap::new();
        for usage in usages {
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
        // Sealing does not change the open report's time, so this step also suits a report from an earlier time.
        let seal = Step::Sealed { at_ms };

        // These two totals cover the whole report, including the rows that it already has.
        let mut report_weight = 0;
        let mut report_row_count = 0;
        if let Some(open) = open {
            let can_continue = origin == Origin::Watched && open.at_ms / SLOT_MS == at_ms / SLOT_MS;
            if can_continue {
                report_weight = open.weight;
                report_row_count = open.rows.len();
            } else {
                steps.push(seal.clone());
            }
        }

        let max_weight = MAX_REPORT_BYTES.min(self.request_bytes);
        let mut new_rows = Vec::new();
        let mut new_weight = 0;
        for (label, bytes) in rows {
            // Later scans can add to the row, so it is weighed with the longest possible number.
            let row_weight = weight(&label, u64::MAX);
            if report_weight + row_weight > max_weight || report_row_count == MAX_REPORT_ROWS {
                // Unless the origin is `Watched`, `mark` records it in an extra row of zero bytes.
                let rows = origin.mark(std::mem::take(&mut new_rows));
                steps.push(Step::Measured { at_ms, rows, weight: new_weight });
                steps.push(seal.clone());
                report_weight = 0;
                report_row_count = 0;
                new_weight = 0;
            }

            report_weight += row_weight;
            report_row_count += 1;
            new_weight += row_weight;
            new_rows.push((label, bytes));
        }

        steps.push(Step::Measured { at_ms, rows: origin.mark(new_rows), weight: new_weight });
        steps
    }

    /// Seals the open report of the agent's own slave. If nothing was measured, an empty report shows that the slave is
    /// alive. While earlier reports wait for the cluster, nothing is sealed, and the rows keep accumulating.
    ///
    /// With `flush_all`, seals every slave's open report instead, and makes no empty ones.
    pub(crate) fn seal(&mut self, now_ms: u64, flush_all: bool) -> Result<(), AgentError> {
        let mut steps = Vec::new();
        for (owner, slave) in self.state().slaves() {
            let has_rows = slave.open.is_some();
            let is_due = if flush_all {
                has_rows
            } else {
                owner.is_none() && slave.sealed.is_empty() && (self.is_slave || has_rows)
            };
            if is_due {
                steps.push(Step::Sealed { at_ms: now_ms }.for_slave(owner));
            }
        }
        self.spool.commit(steps).or_else(|error| self.give_up_or_wait(&error))
    }
}
