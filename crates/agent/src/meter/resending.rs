//! What the agent does when its cluster was restored: the cluster has forgotten the newest reports that it had counted,
//! so the agent sends again those that it kept. A report that the cluster still knows is a `duplicate` and counts once.

use std::collections::{BTreeMap, VecDeque};
use std::io;

use quartermaster_client::{AnsweringCluster, Delivery, Report};

use crate::error::AgentError;
use crate::meter::Meter;
use crate::meter::sending::{Batch, MAX_REPORT_HEAD_BYTES, MAX_REQUEST_REPORTS, SettleResult, Verdict, verdict};
use crate::spool::kept::KeptReport;
use crate::spool::known_cluster::Relation;
use crate::spool::state::SealedReport;

/// A segment of kept reports that is being sent again.
#[derive(Debug)]
pub(crate) struct Resending {
    segment: u64,
    left: VecDeque<KeptReport>,
    /// Refused for a reason that may pass.
    refused: Vec<KeptReport>,
}

impl Meter {
    /// Notes which cluster answers. If it was restored from the one before, all kept reports must be sent again.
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
                    "the cluster was restored: reports that it may have lost are sent again"
                );
            }
            // it must not count what another cluster has counted
            Relation::Other => self.kept.clear(),
        }
        if relation != Relation::Same {
            self.resending = None;
            self.cluster.follow(cluster, self.kept.newest())?;
            self.kept.resend_up_to(self.cluster.resend_to());
        }
        self.has_answer = true;
        self.kept.drop_covered(cluster.backup, now_ms);
        self.kept.retry_refused(now_ms);
        Ok(())
    }

    /// A report that was counted, as it is kept: without a time of its own, it counted now. Empty ones are kept, too: a
    /// cluster remembers only a few gaps in a slave's sequences.
    pub(crate) fn to_keep(&self, owner: Option<&String>, counted: &Report, now_ms: u64) -> Option<KeptReport> {
        let epoch = counted.epoch.as_deref().unwrap_or_default();
        let report = self.state().of(owner)?.report(epoch, counted.sequence?)?;
        let at_ms = if counted.time.is_some() { report.at_ms } else { now_ms };
        Some(KeptReport { slave: counted.slave.clone(), report: SealedReport { at_ms, ..report.clone() } })
    }

    /// Keeps counted reports until a backup covers them, if that is possible. Returns when they are on disk.
    pub(crate) fn keep(&mut self, cluster: Option<&AnsweringCluster>, reports: Vec<KeptReport>, now_ms: u64) {
        if let Some(cluster) = cluster {
            self.make_room();
            self.kept.keep(cluster.record, cluster.backup, reports, now_ms);
        }
    }

    /// Kept reports give way to those that wait.
    pub(crate) fn make_room(&mut self) {
        let room = self.spool_bytes.saturating_sub(self.state().pending_weight());
        self.kept.make_room(room);
    }

    /// Whether an empty request is useful when there is nothing to report: its answer tells if the cluster was restored,
    /// and what its backups cover.
    pub(crate) fn has_reason_to_ask(&self) -> bool {
        !self.kept.is_empty() && self.state().is_settled()
    }

    /// The oldest kept reports that a restored cluster may have lost, as many as fit into one request; none if all are
    /// counted again.
    pub(crate) fn begin_resending(&mut self) -> Batch {
        while self.resending.is_none() {
            let Some(segment) = self.kept.to_resend().filter(|_| self.has_answer) else { return self.empty_batch() };
            let left: VecDeque<KeptReport> = self.kept.read(segment).into();
            if left.is_empty() {
                self.kept.remove(segment);
            } else {
                self.resending = Some(Resending { segment, left, refused: Vec::new() });
            }
        }
        let mut batch = Batch { is_resent: true, ..self.empty_batch() };
        for KeptReport { slave, report } in self.resending.iter().flat_map(|resending| &resending.left) {
            let weight = report.weight + MAX_REPORT_HEAD_BYTES;
            if batch.reports.len() == MAX_REQUEST_REPORTS
                || (!batch.reports.is_empty() && batch.weight + weight > self.request_bytes)
            {
                break;
            }
            batch.weight += weight;
            batch.reports.push(self.request(slave, report));
        }
        batch
    }

    /// Processes the response to reports that were sent again. They are kept again, until a new backup covers them.
    /// Those that the cluster may count later do not hold up the others.
    pub(crate) fn settle_resent(
        &mut self,
        batch: &Batch,
        delivery: &Delivery,
        now_ms: u64,
    ) -> Result<SettleResult, AgentError> {
        // if they are gone, a cluster that was restored meanwhile has answered
        let Some(mut resending) = self.resending.take_if(|_| delivery.cluster.is_some()) else {
            return Ok(SettleResult::Retry);
        };
        let (mut counted, mut too_old) = (Vec::new(), 0);
        let mut refused: BTreeMap<&str, u64> = BTreeMap::new();
        for ((kept, report), result) in resending.left.iter().zip(&batch.reports).zip(&delivery.response.results) {
            match verdict(result, report, false) {
                Verdict::Counted => counted.push(kept.clone()),
                Verdict::Redate => too_old += 1,
                Verdict::SetAside if self.set_aside(report, result)? => {}
                Verdict::SetAside | Verdict::Wait | Verdict::Renumber => {
                    *refused.entry(result.reason.as_deref().unwrap_or("no reason given")).or_insert(0) += 1;
                    resending.refused.push(kept.clone());
                }
            }
        }
        self.keep(delivery.cluster.as_ref(), counted, now_ms);
        if too_old > 0 {
            tracing::warn!(reports = too_old, "the restored cluster counts no reports that are so old");
        }
        for (reason, reports) in refused {
            tracing::error!(reports, reason, "the restored cluster did not count reports; they are tried again later");
        }
        resending.left.drain(..batch.reports.len());
        if resending.left.is_empty() {
            self.kept.resent(resending.segment, resending.refused, now_ms);
        } else {
            self.resending = Some(resending);
        }
        Ok(SettleResult::All)
    }
}
