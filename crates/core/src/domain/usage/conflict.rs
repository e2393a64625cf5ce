//! Tells a repeated report from a different one with the same sequence number (since rules version 17).
//!
//! The cluster does not keep the contents of reports, but two facts about each epoch reveal the common mistakes. A
//! report with bytes is a *conflict* instead of a duplicate in these cases:
//!
//! - It has the epoch's highest number, but not the bytes that were counted for it. A script has measured again.
//! - Its usage occurred long after the epoch's last report was counted. A script has lost its counter.
//!
//! An agent's reports are not checked. It knows which numbers it has sent, and starts a new epoch by itself if one of
//! the others is a duplicate.

use std::collections::BTreeMap;

use super::report::{CountedReport, ReportRef};
use super::shape::sum;
use crate::domain::slave::{ReportRefusal, ReportStatus};
use crate::domain::state::State;
use crate::domain::time::Moment;

/// Maximum time by which a repeated report can appear to be newer than its epoch's last report. A report without a time
/// is dated by its arrival, so this leaves room for a retry in the next night.
const MAX_RETRY_DELAY_MS: u64 = 26 * 3_600_000;

/// What is known about the last report of an epoch.
struct LastReport {
    /// The epoch's highest number.
    sequence: u64,
    /// The bytes of that report, if they were stored.
    bytes: Option<u64>,
    /// The time at which the epoch last had a report counted.
    counted_at: Moment,
    /// True if the request contains this report unchanged, as when a whole file is sent again.
    is_resent: bool,
}

impl LastReport {
    fn stored(state: &State, report: &ReportRef<'_>) -> Option<LastReport> {
        let epoch = state.slaves.get(report.slave)?.epochs.iter().find(|epoch| epoch.is(&report.epoch))?;
        Some(LastReport {
            sequence: epoch.highest,
            bytes: epoch.highest_bytes,
            counted_at: epoch.last,
            is_resent: false,
        })
    }

    fn has_other_bytes(&self, report: &ReportRef<'_>) -> bool {
        report.sequence == Some(self.sequence) && self.bytes.is_some() && self.bytes != sum(&report.rows)
    }

    /// Returns true if usage at `time` is too new to have been counted. A future time counts as the present.
    fn predates(&self, time: Moment, now: Moment) -> bool {
        time.min(now) > self.counted_at.plus_ms(MAX_RETRY_DELAY_MS)
    }

    fn is_repeated_by(&self, report: &ReportRef<'_>, now: Moment) -> bool {
        report.sequence == Some(self.sequence)
            && !self.has_other_bytes(report)
            && !report.time.is_some_and(|time| self.predates(time, now))
    }

    fn conflicts_with(&self, report: &ReportRef<'_>, now: Moment) -> bool {
        let has_bytes = report.rows.iter().any(|row| row.bytes > 0);
        let differs = self.has_other_bytes(report) || self.predates(report.time.unwrap_or(now), now);
        has_bytes && differs && !self.is_resent
    }
}

/// Refuses the duplicates that are conflicts. `sent` has the same reports as `results`, but with their rows and times.
///
/// This can follow the counting, because neither a duplicate nor a refused report affects the others in its request.
#[cold]
pub(super) fn refuse(state: &State, sent: &[ReportRef<'_>], results: &mut [CountedReport<'_>]) {
    let now = state.now;

    // Any report of the request can show that the others were resent, so look at all of them first.
    let mut epochs = BTreeMap::new();
    for report in sent {
        let last =
            epochs.entry((report.slave, report.epoch.text())).or_insert_with(|| LastReport::stored(state, report));
        if let Some(last) = last {
            last.is_resent |= last.is_repeated_by(report, now);
        }
    }

    for (report, result) in sent.iter().zip(results) {
        let Some(sequence) = report.sequence else { continue };
        let last = epochs.entry((report.slave, report.epoch.text())).or_default();
        match (&result.status, last) {
            (ReportStatus::Duplicate, Some(last)) if last.conflicts_with(report, now) => {
                result.status = ReportStatus::Refused(ReportRefusal::Conflict);
            }
            (ReportStatus::Duplicate | ReportStatus::Refused(_), _) => {}

            // The state does not have the reports that this request has counted.
            (ReportStatus::Accepted | ReportStatus::Late(_), Some(last)) if sequence < last.sequence => {
                last.counted_at = now;
            }
            (ReportStatus::Accepted | ReportStatus::Late(_), last) => {
                *last = Some(LastReport { sequence, bytes: Some(result.bytes), counted_at: now, is_resent: false });
            }
        }
    }
}
