//! Resends usage reports after the cluster has been restored from a backup and has lost its newest ones.
//!
//! The agent *keeps* each acknowledged report until a backup includes it, in segments (see `spool/kept.rs`). A restored
//! cluster responds with a new id and names the clusters that it came from. The agent then sends all kept reports
//! again, one segment at a time. A report that the cluster still has is recognized as a `duplicate`, so it counts only
//! once. One whose day is final is sent as late usage, if the cluster supports that.

use std::collections::{BTreeMap, VecDeque};
use std::io;

use quartermaster_client::{AnsweringCluster, BacklogReport, Delivery, Report};

use crate::error::AgentError;
use crate::meter::Meter;
use crate::meter::backlog::LateUsage;
use crate::meter::sending::{Batch, MAX_REPORT_HEAD_BYTES, MAX_REQUEST_REPORTS, ResponseOutcome, Verdict, verdict};
use crate::spool::kept::KeptReport;
use crate::spool::known_cluster::Relation;
use crate::spool::state::SealedReport;

/// A segment of kept reports that is being sent again.
#[derive(Debug)]
pub(crate) struct Resending {
    segment: u64,
    /// The reports that have not been resent yet.
    remaining: VecDeque<KeptReport>,
    /// Reports that were rejected for a reason that may be temporary.
    refused: Vec<KeptReport>,
}

impl Meter {
    /// Records which cluster responded. If it was restored from the previous one, all kept reports must be resent.
    pub(crate) fn answered_by(&mut self, cluster: &AnsweringCluster, now_ms: u64) -> io::Result<()> {
        let relation = self.cluster.relation(cluster);
        match relation {
            Relation::Same => {}
            Relation::Restored => {
                let (reports, bytes) = self.kept.totals();
                tracing::warn!(
                    from = self.cluster.id(),
                    to = cluster.id,
                    reports,
                    bytes,
                    "the cluster was restored; resending the reports that it may have lost"
                );
            }
            // An unrelated cluster must not count reports that another one has already counted.
            Relation::Other => self.kept.clear(),
        }

        if relation != Relation::Same {
            self.resending = None;
            self.cluster.follow(cluster, self.kept.newest())?;
            self.kept.resend_up_to(self.cluster.resend_to());
        }

        self.has_answer = true;
        self.notices.answered_ms = now_ms;
        self.kept.drop_covered(cluster.backup, now_ms);
        self.kept.retry_refused(now_ms);
        Ok(())
    }

    /// Converts a counted report to its kept form, dated now if it had no time. Empty reports are kept too, because a
    /// cluster tolerates only a few gaps in a slave's sequence numbers.
    pub(crate) fn to_keep(&self, owner: Option<&String>, counted: &Report, now_ms: u64) -> Option<KeptReport> {
        let report = self.pending(owner, counted)?;
        let at_ms = if counted.time.is_some() { report.at_ms } else { now_ms };
        Some(KeptReport { slave: counted.slave.clone(), report: SealedReport { at_ms, ..report.clone() } })
    }

    /// Keeps counted reports until a backup covers them, and waits until they are on disk. Does nothing if the response
    /// did not identify its cluster.
    pub(crate) fn keep(&mut self, cluster: Option<&AnsweringCluster>, reports: Vec<KeptReport>, now_ms: u64) {
        if let Some(cluster) = cluster {
            self.make_room();
            self.kept.keep(cluster.record, cluster.backup, reports, now_ms);
        }
    }

    /// Deletes kept reports to make room for pending ones.
    pub(crate) fn make_room(&mut self) {
        let room = self.spool_bytes.saturating_sub(self.state().pending_weight());
        self.kept.make_room(room);
    }

    /// Returns true if an empty request is worth sending. Its response shows whether the cluster was restored, and how
    /// far its backups reach.
    pub(crate) fn has_reason_to_ask(&self) -> bool {
        !self.kept.is_empty() && self.state().is_settled()
    }

    /// Returns the oldest kept reports that a restored cluster may have lost, as many as fit into one request; the
    /// batch is empty if nothing is left to resend.
    pub(crate) fn begin_resending(&mut self) -> Batch {
        let late_usage = self.backlog.take_answer();

        // Load the next segment that has any readable reports.
        while self.resending.is_none() {
            // Nothing is resent until this process knows which cluster it is talking to.
            if !self.has_answer {
                return self.empty_batch();
            }
            let Some(segment) = self.kept.to_resend() else { return self.empty_batch() };
            let remaining: VecDeque<KeptReport> = self.kept.read(segment).into();
            if remaining.is_empty() {
                self.kept.remove(segment);
            } else {
                self.resending = Some(Resending { segment, remaining, refused: Vec::new() });
            }
        }

        let mut batch = Batch { is_resent: true, late_usage, ..self.empty_batch() };
        for KeptReport { slave, report } in self.resending.iter().flat_map(|resending| &resending.remaining) {
            let weight = report.weight + MAX_REPORT_HEAD_BYTES;
            if batch.reports.len() == MAX_REQUEST_REPORTS
                || (!batch.reports.is_empty() && batch.weight + weight > self.request_bytes)
            {
                break;
            }
            batch.weight += weight;
            batch.reports.push(self.request(slave, report));
        }

        // Bytes from before a file was watched are normally not sent as late usage. That rule does not apply here,
        // because the cluster had already counted these reports on their days before the restore.
        if matches!(late_usage, LateUsage::Accepted { .. }) {
            batch.backlog = batch.reports.iter().map(|report| BacklogReport::new(report.clone(), None)).collect();
        }
        batch
    }

    /// Processes the response to reports that were sent again. They are kept again, until a new backup covers them.
    /// Reports that are refused for a temporary reason are saved for a later retry, and resending continues.
    pub(crate) fn handle_resent_response(
        &mut self,
        batch: &Batch,
        delivery: &Delivery,
        now_ms: u64,
    ) -> Result<ResponseOutcome, AgentError> {
        if delivery.cluster.is_none() {
            return Ok(ResponseOutcome::Retry);
        }
        // If the segment is gone, the response came from a cluster that was restored again in the meantime.
        let Some(mut resending) = self.resending.take() else { return Ok(ResponseOutcome::Retry) };

        let mut to_retain = Vec::new();
        let mut too_old = 0;
        let mut refusals_by_reason: BTreeMap<&str, u64> = BTreeMap::new();
        for ((kept, report), result) in resending.remaining.iter().zip(&batch.reports).zip(&delivery.response.results) {
            let is_first_attempt = false;
            let action = verdict(result, report, is_first_attempt);
            match action {
                Verdict::Counted => to_retain.push(kept.clone()),
                Verdict::TooOld if batch.late_usage == LateUsage::Unavailable => too_old += 1,
                Verdict::TooOld | Verdict::SetAside | Verdict::Wait | Verdict::Renumber => {
                    let is_permanent = matches!(action, Verdict::TooOld | Verdict::SetAside);
                    let is_set_aside = is_permanent && self.set_aside(report, result)?;
                    if !is_set_aside {
                        *refusals_by_reason
                            .entry(result.reason.as_deref().unwrap_or("no reason given"))
                            .or_insert(0) += 1;
                        resending.refused.push(kept.clone());
                    } else if batch.lists_refusals() {
                        // The cluster records refused late usage, and another restore could lose that record too.
                        to_retain.push(kept.clone());
                    }
                }
            }
        }

        self.keep(delivery.cluster.as_ref(), to_retain, now_ms);
        if too_old > 0 {
            tracing::warn!(reports = too_old, "the restored cluster rejected reports that are too old");
        }
        for (reason, reports) in refusals_by_reason {
            tracing::error!(reports, reason, "the restored cluster rejected reports; will retry later");
        }

        resending.remaining.drain(..batch.reports.len());
        if resending.remaining.is_empty() {
            self.kept.resent(resending.segment, resending.refused, now_ms);
        } else {
            self.resending = Some(resending);
        }
        Ok(ResponseOutcome::All)
    }
}
