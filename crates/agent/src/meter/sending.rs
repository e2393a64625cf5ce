//! Selects the reports to send, and interprets the cluster's response to each.
//!
//! The spool records each report before it is first sent. If the cluster has already seen a report, then either we sent
//! it and lost the response, or another copy of this state (a cloned machine or a restored snapshot) used its sequence
//! number. In the second case, the report is renumbered in a new epoch, which the other copy does not use.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use chrono::{DateTime, SecondsFormat};
use quartermaster_client::{ClientError, Delivery, LeftClusters, Report, ReportResult};
use quartermaster_core::domain::slave::transient::EPOCH_PREFIX;

use crate::error::AgentError;
use crate::machine::random;
use crate::meter::Meter;
use crate::scan::result::row;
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
    /// The slave of each report: `None` is the agent itself.
    pub(crate) owners: Vec<Option<String>>,
    /// Slaves with reports that were never sent before, and up to which sequence reports had been sent.
    pub(crate) sent_before: BTreeMap<Option<String>, u64>,
    /// Upper limit for its size, in bytes.
    pub(crate) weight: u64,
    /// True if the reports were counted before the cluster was restored.
    pub(crate) is_resent: bool,
    /// Previous clusters, whose nodes must not receive the reports.
    pub(crate) left: Arc<LeftClusters>,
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
    /// The report was not counted because its license day is closed. Resend it for the current day.
    Redate,
    /// The report will never be counted.
    SetAside,
    /// The report may be counted later, once someone has fixed the cause.
    Wait,
}

impl Meter {
    /// Returns the oldest reports that fit into one request. They are recorded as sent.
    pub(crate) fn begin_sending(&mut self) -> Result<Batch, AgentError> {
        let state = self.state();
        let mut batch = self.empty_batch();
        let mut steps = BTreeMap::new();
        for (owner, slave, report) in oldest_first(state).take(MAX_REQUEST_REPORTS) {
            let weight = report.weight + MAX_REPORT_HEAD_BYTES;
            if !batch.reports.is_empty() && batch.weight + weight > self.request_bytes {
                break;
            }
            if slave.is_unsent(report) {
                batch.sent_before.insert(owner.cloned(), slave.sent.unwrap_or_default());
                steps.insert(owner, Step::Sent(report.sequence).of(owner));
            }
            batch.weight += weight;
            batch.reports.push(self.request(&slave.slave, report));
            batch.owners.push(owner.cloned());
        }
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
        let steps = batch.sent_before.iter().map(|(owner, sequence)| Step::Sent(*sequence).of(owner.as_ref()));
        self.spool.commit(steps.collect()).or_else(|error| self.give_up_or_wait(&error))
    }

    pub(crate) fn request(&self, slave: &str, report: &SealedReport) -> Report {
        let key = (slave.to_owned(), report.epoch.clone(), report.sequence);
        let redated = report.at_ms == 0 || self.redated_reports.contains(&key);
        Report {
            slave: slave.to_owned(),
            sequence: Some(report.sequence),
            epoch: Some(report.epoch.clone()),
            pool: self.pool.clone(),
            time: if redated { None } else { rfc3339(report.at_ms) },
            rows: report.rows.iter().map(|(label, bytes)| row(label, *bytes)).collect(),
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
        let (mut steps, mut kept) = (Vec::new(), Vec::new());
        let mut outcome = ResponseOutcome::All;
        let mut refused: BTreeMap<&str, u64> = BTreeMap::new();
        let mut taken: BTreeMap<Option<&String>, BTreeSet<u64>> = BTreeMap::new();
        for ((report, owner), result) in batch.reports.iter().zip(&batch.owners).zip(&response.results) {
            let owner = owner.as_ref();
            let epoch = report.epoch.clone().unwrap_or_default();
            let sequence = report.sequence.unwrap_or_default();
            let sent_before = batch.sent_before.get(&owner.cloned());
            let is_first = !*repeated
                && self.state().of(owner).is_some_and(|slave| slave.epoch == epoch)
                && sent_before.is_some_and(|sent| sequence > *sent);
            match verdict(result, report, is_first) {
                Verdict::Counted => {
                    kept.extend(self.to_keep(owner, report, now_ms));
                    steps.push(Step::Counted { epoch, sequence }.of(owner));
                }
                Verdict::Renumber => drop(taken.entry(owner).or_default().insert(sequence)),
                Verdict::Redate if self.redate(owner, report, now_ms) => outcome = ResponseOutcome::Retry,
                Verdict::Redate => steps.push(Step::SetAside { epoch, sequence }.of(owner)),
                Verdict::SetAside if self.set_aside(report, result)? => {
                    steps.push(Step::SetAside { epoch, sequence }.of(owner));
                }
                Verdict::SetAside | Verdict::Wait => {
                    *refused.entry(result.reason.as_deref().unwrap_or("no reason given")).or_insert(0) += 1;
                    outcome = ResponseOutcome::Retry;
                }
            }
        }
        for (reason, reports) in refused {
            tracing::error!(reports, reason, "the cluster rejected reports; will retry");
        }
        if !*repeated {
            // Every report has a result, so the remaining ones were definitely not counted.
            for (owner, before) in &batch.sent_before {
                let owner = owner.as_ref();
                steps.push(Step::Sent(*before).of(owner));
                if let Some((slave, taken)) = self.state().of(owner).zip(taken.get(&owner)) {
                    log_copy(slave, taken);
                    steps.push(Step::Renumbered { epoch: next_epoch(slave), after: *before }.of(owner));
                    outcome = ResponseOutcome::Retry;
                }
            }
        }
        self.keep(cluster.as_ref(), kept, now_ms);
        match self.spool.commit(steps) {
            Ok(()) => {
                let state = self.spool.state();
                self.redated_reports.retain(|(slave, epoch, sequence)| {
                    state.slaves().any(|(_, state)| state.slave == *slave && state.report(epoch, *sequence).is_some())
                });
                Ok(outcome)
            }
            Err(error) => self.give_up_or_wait(&error).map(|()| ResponseOutcome::Retry),
        }
    }

    /// Marks a report whose license day is closed to be resent for the current day. Returns false if it must not be.
    fn redate(&mut self, owner: Option<&String>, report: &Report, now_ms: u64) -> bool {
        let Report { slave, time, .. } = report;
        let (epoch, sequence) = (report.epoch.clone().unwrap_or_default(), report.sequence.unwrap_or_default());
        let sealed = self.state().of(owner).and_then(|slave| slave.report(&epoch, sequence));
        if let Some(old) = sealed.filter(|sealed| self.is_old_counter_report(sealed, now_ms)) {
            tracing::warn!(slave, time, bytes = old.bytes(), "the report's license day is closed; it is not counted");
            return false;
        }

        tracing::warn!(slave, sequence, time, "the report's license day is closed; resending it for the current day");
        self.redated_reports.insert((slave.clone(), epoch, sequence));
        true
    }

    /// Writes a report that will never be counted to a file for inspection. Returns false if that file is full.
    pub(crate) fn set_aside(&mut self, report: &Report, result: &ReportResult) -> Result<bool, AgentError> {
        let bytes = total(report.rows.iter().map(|row| row.bytes));
        let disk = self.spool.disk();
        let kept = disk.open(REFUSED).and_then(|file| {
            let end = file.metadata()?.len();
            let line = serde_json::json!({ "reason": result.reason, "report": report });
            let kept = end < MAX_REFUSED_BYTES;
            if kept {
                disk.write_at(&file, format!("{line}\n").as_bytes(), end)?;
                disk.sync(&file)?;
            }
            Ok(kept)
        });
        let reason = result.reason.as_deref().unwrap_or_default();
        match kept {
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
    (0..longest).flat_map(move |number| {
        slaves.clone().into_iter().filter_map(move |(owner, slave)| Some((owner, slave, slave.sealed.get(number)?)))
    })
}

fn log_copy(slave: &AgentState, taken: &BTreeSet<u64>) {
    tracing::warn!(
        slave = slave.slave,
        epoch = slave.epoch,
        sequences = ?taken,
        "another copy of this agent's state has used these sequence numbers; resending the reports in a new epoch. If \
             both copies are running, give one of them its own slave GUID and an empty state_dir, and start it with \
             --existing skip"
    );
}

/// Returns a new epoch for a slave, in which a transient slave stays transient.
fn next_epoch(slave: &AgentState) -> String {
    let prefix = if slave.epoch.starts_with(EPOCH_PREFIX) { EPOCH_PREFIX } else { "" };
    format!("{prefix}{}", fresh_name())
}

/// Returns a new unique name for an epoch or a slave.
pub(crate) fn fresh_name() -> String {
    random().to_string().to_uppercase()
}

/// Decides what to do with a report. If `is_first`, it was never sent before, so no result can refer to an earlier
/// attempt.
pub(crate) fn verdict(result: &ReportResult, report: &Report, is_first: bool) -> Verdict {
    if result.sequence != report.sequence {
        return Verdict::Wait;
    }
    match (result.status.as_str(), result.reason.as_deref()) {
        ("duplicate", _) | (_, Some("gap_closed" | "epoch_closed")) if is_first => Verdict::Renumber,
        _ if result.is_counted() => Verdict::Counted,
        (_, Some("too_old")) if report.time.is_some() => Verdict::Redate,
        (_, Some("gap_closed" | "epoch_closed" | "malformed" | "overflow")) => Verdict::SetAside,
        _ => Verdict::Wait,
    }
}

fn rfc3339(ms: u64) -> Option<String> {
    let time = DateTime::from_timestamp_millis(i64::try_from(ms).ok()?)?;
    Some(time.to_rfc3339_opts(SecondsFormat::Millis, true))
}
