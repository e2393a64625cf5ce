//! Selects the reports to send, and interprets the cluster's response to each.
//!
//! A report is identified by its slave, its epoch and its sequence number. Reports for a final day use a separate
//! route, as late usage.
//!
//! The spool records each report before it is first sent. If the cluster has already seen a report, then either we sent
//! it and lost the response, or another copy of this state (a cloned machine or a restored snapshot) used its sequence
//! number. In the second case, the report is renumbered in a new epoch, which the other copy does not use.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use chrono::{DateTime, SecondsFormat};
use quartermaster_client::{BacklogReport, ClientError, Delivery, LeftClusters, Report, ReportResult};

use crate::error::AgentError;
use crate::meter::Meter;
use crate::meter::backlog::{LateUsage, TooOld};
use crate::meter::teams::is_transient;
use crate::scan::result::row;
use crate::spool::origin::Origin;
use crate::spool::state::{AgentState, SealedReport, Step, total};

/// Maximum size of a request, in bytes: less than the 1 MiB that a node accepts.
pub(crate) const MAX_REQUEST_BYTES: u64 = 768 << 10;
/// Minimum size to which requests shrink after timeouts. A request always has at least one report.
const MIN_REQUEST_BYTES: u64 = 16 << 10;
/// Maximum number of reports in a request.
pub(crate) const MAX_REQUEST_REPORTS: usize = 500;
/// Upper limit for the size of a report without its rows in a request, in bytes.
pub(crate) const MAX_REPORT_HEAD_BYTES: u64 = 1_024;
/// The file for reports that will never be counted, one per line.
const REFUSED: &str = "refused.ndjson";
/// Maximum size of that file, in bytes; beyond it, such reports stay in the spool.
const MAX_REFUSED_BYTES: u64 = 16 << 20;

/// The reports of a request.
#[derive(Debug, Clone, Default)]
pub(crate) struct Batch {
    pub(crate) reports: Vec<Report>,
    /// The same reports if they are submitted as late usage, and otherwise none.
    pub(crate) backlog: Vec<BacklogReport>,
    pub(crate) late_usage: LateUsage,
    /// The slave of each report: `None` is the agent itself.
    pub(crate) owners: Vec<Option<String>>,
    /// For each slave with reports that are sent for the first time, the last sequence that had been sent before.
    pub(crate) sent_before: BTreeMap<Option<String>, u64>,
    /// Upper limit for its size, in bytes.
    pub(crate) weight: u64,
    /// True if the reports were counted before the cluster was restored.
    pub(crate) is_resent: bool,
    /// The clusters that the agent has left, for example after a restore. Their nodes must not receive the reports.
    pub(crate) left: Arc<LeftClusters>,
}

impl Batch {
    /// Returns true if the reports are late usage, whose refusals the cluster lists on its cost statements. A restore
    /// can lose such an entry, so a refused report must be kept for resending like one that was counted.
    pub(super) const fn lists_refusals(&self) -> bool {
        !self.backlog.is_empty()
    }

    /// Returns true if this request is the first to carry that sequence number of a slave's current epoch.
    fn is_first_with(&self, state: &AgentState, owner: Option<&String>, epoch: &str, sequence: u64) -> bool {
        let is_current_epoch = state.slave_state(owner).is_some_and(|slave| slave.epoch == epoch);
        is_current_epoch && self.sent_before.get(&owner.cloned()).is_some_and(|sent| sequence > *sent)
    }
}

/// The result of processing the cluster's response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ResponseOutcome {
    /// Every report is done.
    All,
    /// Some reports must be sent again.
    Retry,
}

/// The action to take for a report after the cluster's response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verdict {
    Counted,
    /// Another copy of this state used its sequence.
    Renumber,
    /// The report was not counted because its license day is final.
    TooOld,
    /// The report will never be counted.
    SetAside,
    /// The report may be counted later, once someone has fixed the cause.
    Wait,
}

impl Meter {
    /// Returns the oldest reports that fit into one request. They are recorded as sent.
    pub(crate) fn begin_sending(&mut self) -> Result<Batch, AgentError> {
        let mut batch = Batch { late_usage: self.backlog.take_answer(), ..self.empty_batch() };
        let mut steps = BTreeMap::new();
        let mut waiting = BTreeSet::new();
        for (owner, slave, report) in oldest_first(self.spool.state()).take(MAX_REQUEST_REPORTS) {
            // `unsent_at` is set only if the report goes as late usage. Bytes that a file held before the agent began
            // to watch it never do, so they need a separate request.
            let unsent_at = match batch.late_usage {
                LateUsage::Accepted { unsent_at } if Origin::of(&report.rows) == Origin::Watched => Some(unsent_at),
                _ => None,
            };

            // The first report decides the route. Once one of a slave's reports has to wait, so do its later ones.
            let is_late = unsent_at.is_some();
            let is_late_batch = !batch.backlog.is_empty();
            let fits_route = batch.reports.is_empty() || is_late == is_late_batch;
            if !fits_route || waiting.contains(&owner) {
                waiting.insert(owner);
                continue;
            }

            let weight = report.weight + MAX_REPORT_HEAD_BYTES;
            if !batch.reports.is_empty() && batch.weight + weight > self.request_bytes {
                break;
            }
            if slave.is_unsent(report) {
                batch.sent_before.insert(owner.cloned(), slave.sent.unwrap_or_default());
                steps.insert(owner, Step::Sent(report.sequence).for_slave(owner));
            }

            let request = self.request(&slave.slave, report);
            if let Some(unsent_at) = unsent_at {
                batch.backlog.push(self.backlog.wrap(slave, report, request.clone(), unsent_at));
            }
            batch.weight += weight;
            batch.reports.push(request);
            batch.owners.push(owner.cloned());
        }

        self.backlog.save();
        let steps = steps.into_values().collect();
        if let Err(error) = self.spool.commit(steps) {
            self.give_up_or_wait(&error)?;
            return Ok(self.empty_batch());
        }
        Ok(batch)
    }

    /// Returns a request without reports. Like any request, it must not go to a previous cluster.
    pub(crate) fn empty_batch(&self) -> Batch {
        Batch { left: Arc::clone(self.cluster.left()), ..Batch::default() }
    }

    /// Processes the failure of a request. If no node can have counted it, its reports are as if they were never sent.
    /// If there was no response in time, the next request is smaller.
    pub(crate) fn sending_failed(&mut self, batch: &Batch, error: &ClientError) -> Result<(), AgentError> {
        if error.may_have_been_done() {
            self.request_bytes = (batch.weight / 2).clamp(MIN_REQUEST_BYTES, MAX_REQUEST_BYTES);
            return Ok(());
        }
        let steps = batch.sent_before.iter().map(|(owner, sequence)| Step::Sent(*sequence).for_slave(owner.as_ref()));
        self.spool.commit(steps.collect()).or_else(|error| self.give_up_or_wait(&error))
    }

    /// Returns the pending report that a request was made from.
    pub(super) fn pending(&self, owner: Option<&String>, request: &Report) -> Option<&SealedReport> {
        self.state().slave_state(owner)?.report(request.epoch.as_deref()?, request.sequence?)
    }

    /// Converts a sealed report to the form in which it is sent.
    pub(crate) fn request(&self, slave: &str, report: &SealedReport) -> Report {
        Report {
            slave: slave.to_owned(),
            sequence: Some(report.sequence),
            epoch: Some(report.epoch.clone()),
            pool: self.pool.clone(),
            time: if self.backlog.is_redated(slave, report) { None } else { rfc3339(report.at_ms) },
            rows: report.usage().map(|(label, bytes)| row(label, *bytes)).collect(),
            ..Report::default()
        }
    }

    /// Processes the cluster's response to a request.
    pub(crate) fn handle_response(
        &mut self,
        batch: &Batch,
        delivery: &Delivery,
        now_ms: u64,
    ) -> Result<ResponseOutcome, AgentError> {
        let Delivery { response, repeated, cluster, .. } = delivery;
        self.request_bytes = (self.request_bytes * 2).min(MAX_REQUEST_BYTES);
        if let Some(Err(error)) = cluster.as_ref().map(|cluster| self.answered_by(cluster, now_ms)) {
            return self.give_up_or_wait(&error).map(|()| ResponseOutcome::Retry);
        }
        if batch.is_resent {
            return self.handle_resent_response(batch, delivery, now_ms);
        }

        let mut steps = Vec::new();
        let mut kept = Vec::new();
        let mut outcome = ResponseOutcome::All;
        let mut left_out = Vec::new();
        let mut refused: BTreeMap<&str, u64> = BTreeMap::new();
        let mut used_by_clone: BTreeMap<Option<&String>, BTreeSet<u64>> = BTreeMap::new();
        for ((report, owner), result) in batch.reports.iter().zip(&batch.owners).zip(&response.results) {
            let owner = owner.as_ref();
            let epoch = report.epoch.clone().unwrap_or_default();
            let sequence = report.sequence.unwrap_or_default();
            let is_first_attempt = !*repeated && batch.is_first_with(self.state(), owner, &epoch, sequence);

            let action = verdict(result, report, is_first_attempt);
            self.notices.note_result(&report.slave, result);
            let is_set_aside = action == Verdict::SetAside && self.set_aside(report, result)?;
            match action {
                Verdict::Counted => {
                    self.has_counted_new_report |= is_first_attempt;
                    self.note_existing_content(owner, report, now_ms);
                    kept.extend(self.to_keep(owner, report, now_ms));
                    steps.push(Step::Counted { epoch, sequence }.for_slave(owner));
                }
                Verdict::Renumber => drop(used_by_clone.entry(owner).or_default().insert(sequence)),
                Verdict::TooOld => match self.handle_too_old(batch.late_usage, owner, report, result, now_ms)? {
                    TooOld::Retry => outcome = ResponseOutcome::Retry,
                    TooOld::SetAside => steps.push(Step::SetAside { epoch, sequence }.for_slave(owner)),
                    TooOld::LeftOut { bytes } => {
                        left_out.push(bytes);
                        steps.push(Step::SetAside { epoch, sequence }.for_slave(owner));
                    }
                },
                Verdict::SetAside if is_set_aside => {
                    if batch.lists_refusals() {
                        kept.extend(self.to_keep(owner, report, now_ms));
                    } else {
                        self.note_refusal(owner, report, result.reason.as_deref().unwrap_or_default(), now_ms);
                    }
                    steps.push(Step::SetAside { epoch, sequence }.for_slave(owner));
                }
                // The agent's user may no longer have the permission to report for a former id or an idle indexer.
                // An empty report has no usage to lose, so it is dropped.
                Verdict::Wait if report.rows.is_empty() && owner.is_some() => {
                    steps.push(Step::SetAside { epoch, sequence }.for_slave(owner));
                }
                Verdict::SetAside | Verdict::Wait => {
                    *refused.entry(result.reason.as_deref().unwrap_or("no reason given")).or_insert(0) += 1;
                    outcome = ResponseOutcome::Retry;
                }
            }
        }

        log_refusals(refused);

        // Reports that were not counted can be treated as never sent, unless the client had to repeat the request. In
        // that case, an earlier attempt may still be counted.
        if !*repeated {
            steps.extend(self.reset_uncounted(batch, &used_by_clone, now_ms));
            if !used_by_clone.is_empty() {
                outcome = ResponseOutcome::Retry;
            }
        }

        // Whatever is derived from a report is saved before the spool forgets that report.
        self.notices.save();
        self.keep(cluster.as_ref(), kept, now_ms);
        if let Err(error) = self.spool.commit(steps) {
            return self.give_up_or_wait(&error).map(|()| ResponseOutcome::Retry);
        }

        self.backlog.settle(self.spool.state(), total(left_out.into_iter()));
        self.retire_former_slaves(now_ms)?;
        Ok(outcome)
    }

    /// Returns the steps that mark a request's remaining reports as unsent, because their results show that they were not
    /// counted. A slave whose sequences another copy of this state has `taken` begins a new epoch.
    fn reset_uncounted(
        &mut self,
        batch: &Batch,
        taken: &BTreeMap<Option<&String>, BTreeSet<u64>>,
        now_ms: u64,
    ) -> Vec<Step> {
        let mut steps = Vec::new();
        for (owner, before) in &batch.sent_before {
            let owner = owner.as_ref();
            steps.push(Step::Sent(*before).for_slave(owner));
            if let Some((slave, taken)) = self.spool.state().slave_state(owner).zip(taken.get(&owner)) {
                log_copy(slave, taken);
                let epoch = self.new_epoch(is_transient(slave));
                self.notices.note_restored(slave, *before, &epoch, self.backlog.zone(), now_ms);
                steps.push(Step::Renumbered { epoch, after: *before }.for_slave(owner));
            }
        }
        steps
    }

    /// Writes a report that will never be counted to a file for inspection. Returns false if that file is full.
    pub(crate) fn set_aside(&mut self, report: &Report, result: &ReportResult) -> Result<bool, AgentError> {
        let bytes = total(report.rows.iter().map(|row| row.bytes));
        let disk = self.spool.disk();
        let written = disk.open(REFUSED).and_then(|file| {
            let end = file.metadata()?.len();
            let line = serde_json::json!({ "reason": result.reason, "report": report });
            let has_room = end < MAX_REFUSED_BYTES;
            if has_room {
                disk.write_at(&file, format!("{line}\n").as_bytes(), end)?;
                disk.sync(&file)?;
            }
            Ok(has_room)
        });

        let reason = result.reason.as_deref().unwrap_or_default();
        match written {
            Ok(true) => {
                tracing::error!(
                    sequence = report.sequence,
                    bytes,
                    reason,
                    "a report was permanently rejected and moved to {REFUSED}"
                );
                Ok(true)
            }
            Ok(false) => {
                tracing::error!(
                    sequence = report.sequence,
                    reason,
                    "{REFUSED} is full: move it aside; the report stays in the spool until then"
                );
                Ok(false)
            }
            Err(error) => self.give_up_or_wait(&error).map(|()| false),
        }
    }
}

/// Interleaves the reports of all slaves, oldest first, so that no slave starves the others.
fn oldest_first(state: &AgentState) -> impl Iterator<Item = (Option<&String>, &AgentState, &SealedReport)> {
    let mut slaves: Vec<_> = state.slaves().filter(|(_, slave)| !slave.sealed.is_empty()).collect();
    slaves.sort_by_key(|(_, slave)| slave.sealed.front().map(|report| report.at_ms));
    let longest = slaves.iter().map(|(_, slave)| slave.sealed.len()).max().unwrap_or_default();
    (0..longest).flat_map(move |position| {
        slaves.clone().into_iter().filter_map(move |(owner, slave)| Some((owner, slave, slave.sealed.get(position)?)))
    })
}

fn log_refusals(counts_by_reason: BTreeMap<&str, u64>) {
    for (reason, reports) in counts_by_reason {
        tracing::error!(reports, reason, "the cluster rejected reports; will retry");
    }
}

fn log_copy(slave: &AgentState, taken: &BTreeSet<u64>) {
    tracing::warn!(
        slave = slave.slave,
        epoch = slave.epoch,
        sequences = ?taken,
        "another copy of this agent's state has used these sequence numbers; resending the reports in a new epoch. If \
             both copies are running, set `slave` to another id for one of them"
    );
}

/// Decides what to do with a report. If `is_first_attempt`, it was never sent before, so no result can refer to an
/// earlier attempt.
pub(crate) fn verdict(result: &ReportResult, report: &Report, is_first_attempt: bool) -> Verdict {
    if result.sequence != report.sequence {
        return Verdict::Wait;
    }
    match (result.status.as_str(), result.reason.as_deref()) {
        // The cluster has seen a sequence number that this agent never sent. It only answers `conflict` if a proxy
        // has dropped the header that identifies agents.
        ("duplicate", _) | (_, Some("gap_closed" | "epoch_closed" | "conflict")) if is_first_attempt => {
            Verdict::Renumber
        }
        _ if result.is_counted() => Verdict::Counted,
        (_, Some("too_old")) if report.time.is_some() => Verdict::TooOld,
        (_, Some("gap_closed" | "epoch_closed" | "conflict" | "forgotten" | "malformed" | "overflow")) => {
            Verdict::SetAside
        }
        _ => Verdict::Wait,
    }
}

fn rfc3339(ms: u64) -> Option<String> {
    let time = DateTime::from_timestamp_millis(i64::try_from(ms).ok()?)?;
    Some(time.to_rfc3339_opts(SecondsFormat::Millis, true))
}
