//! Handles the backlog when its reports have waited so long, for example during an outage, that their license day may
//! be final.
//!
//! The cluster refuses an ordinary report for a final day as too old, but may accept it as late usage on a separate
//! route. Before each request with such reports, the agent asks whether the cluster accepts late usage, because an
//! upgrade or a restore can change that.
//!
//! The answer is part of the `Headroom` response, which also has the cluster's time zone. A report that is refused as
//! too old is retried as late usage, *redated* (sent without its time, so that it counts today), set aside, or *left
//! out* (given up because its bytes are older than the agent's watch on their file). `handle_too_old` chooses.

use std::collections::{BTreeMap, BTreeSet};

use quartermaster_client::{BacklogReport, Report, ReportResult};
use quartermaster_system::zone::{Zone, is_zone};
use quartermaster_types::api::{Headroom, Timestamp};
use quartermaster_types::duration::DAY_MS;
use serde::{Deserialize, Serialize};

use crate::error::AgentError;
use crate::meter::Meter;
use crate::meter::sending::MAX_REQUEST_REPORTS;
use crate::spool::disk::Disk;
use crate::spool::origin::Origin;
use crate::spool::state::{AgentState, SealedReport};

/// The file in the state directory. Older versions ignore it.
const NAME: &str = "backlog";
/// The age from which a report's day may be final, with a margin for short days and wrong clocks.
const MIN_LATE_AGE_MS: u64 = 2 * DAY_MS;
/// Maximum time by which the agent's clock may be behind. Beyond it, the agent's dates are wrong, and must not change
/// final days.
const MAX_CLOCK_LAG_MS: u64 = DAY_MS;

/// What the cluster has just said about late usage.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum LateUsage {
    #[default]
    NotAsked,
    Unavailable,
    Accepted {
        /// The cluster time to send with reports that have never been sent; see [`Backlog::wrap`].
        unsent_at: Timestamp,
    },
}

/// The content of the file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
struct BacklogFile {
    /// The name of the cluster's time zone; empty if it is unknown.
    zone: String,
    /// For each pending report that was first sent as part of a backlog, a cluster time before that attempt.
    unsent_ms: BTreeMap<String, u64>,
    left_out_bytes: u64,
}

/// What the agent needs to date and to send old reports.
#[derive(Debug)]
pub(crate) struct Backlog {
    disk: Disk,
    stored: BacklogFile,
    /// The value of `stored` that is on disk.
    saved: BacklogFile,
    zone: Option<Zone>,
    /// Whether the cluster accepts late usage. The answer is valid for one request.
    answer: LateUsage,
    /// True if the cluster has refused a report as too old before the agent had asked about late usage. The agent then
    /// asks before its next request.
    has_unexpected_refusal: bool,
    /// Reports that are sent without their time, so that they count toward the current day.
    redated: BTreeSet<String>,
}

fn zone(name: &str) -> Option<Zone> {
    is_zone(name).then(|| Zone::named(name))
}

fn key(slave: &str, report: &SealedReport) -> String {
    format!("{slave}/{}/{}", report.epoch, report.sequence)
}

impl Backlog {
    pub(crate) fn open(disk: Disk) -> Backlog {
        let stored: BacklogFile = disk.read_json(NAME).unwrap_or_default();
        Backlog {
            disk,
            zone: zone(&stored.zone),
            saved: stored.clone(),
            stored,
            answer: LateUsage::NotAsked,
            has_unexpected_refusal: false,
            redated: BTreeSet::new(),
        }
    }

    pub(super) const fn zone(&self) -> Option<&Zone> {
        self.zone.as_ref()
    }

    /// Returns the bytes that predate their watch, and were not counted because their days were final.
    pub(crate) const fn left_out_bytes(&self) -> u64 {
        self.stored.left_out_bytes
    }

    pub(crate) fn learn_zone(&mut self, headroom: &Headroom) {
        let name = headroom.late_usage.as_ref().map_or("", |terms| &terms.zone);
        if name != self.stored.zone {
            self.zone = zone(name);
            self.stored.zone = name.to_owned();
            self.save();
        }
    }

    /// Records the answer for the next request.
    pub(crate) fn set_answer(&mut self, headroom: &Headroom, now_ms: u64) {
        self.has_unexpected_refusal = false;
        self.answer = LateUsage::Unavailable;
        let Headroom { late_usage: Some(terms), now, .. } = headroom else { return };

        if now.millis().saturating_sub(now_ms) > MAX_CLOCK_LAG_MS {
            tracing::warn!(cluster_time = %now, "this machine's clock is more than a day behind; usage cannot be dated");
        } else {
            self.answer = LateUsage::Accepted { unsent_at: terms.unsent_at };
        }
    }

    pub(super) fn take_answer(&mut self) -> LateUsage {
        std::mem::take(&mut self.answer)
    }

    pub(super) fn is_redated(&self, slave: &str, report: &SealedReport) -> bool {
        report.at_ms == 0 || (!self.redated.is_empty() && self.redated.contains(&key(slave, report)))
    }

    /// Turns the request for a pending report into one for late usage.
    ///
    /// The cluster recognizes duplicates by their sequence numbers, but may have forgotten a slave and its numbers.
    /// Every attempt therefore carries a cluster time from before the first one. From that, the cluster can tell
    /// whether it may have counted the report before it forgot the slave.
    pub(super) fn wrap(
        &mut self,
        slave: &AgentState,
        report: &SealedReport,
        request: Report,
        unsent_at: Timestamp,
    ) -> BacklogReport {
        let key = key(&slave.slave, report);
        if slave.is_unsent(report) {
            self.stored.unsent_ms.insert(key.clone(), unsent_at.millis());
        }
        BacklogReport::new(request, self.stored.unsent_ms.get(&key).copied().map(Timestamp::from_millis))
    }

    /// Forgets the reports that are no longer pending, once a response has been written to the spool.
    pub(super) fn settle(&mut self, state: &AgentState, left_out_bytes: u64) {
        if left_out_bytes > 0 {
            tracing::warn!(
                bytes = left_out_bytes,
                "left out content that predates its watch and belongs to final days"
            );
            self.stored.left_out_bytes = self.stored.left_out_bytes.saturating_add(left_out_bytes);
        }

        if !self.redated.is_empty() || !self.stored.unsent_ms.is_empty() {
            // Only the front of a queue can have been sent.
            let mut pending = BTreeSet::new();
            for (_, slave) in state.slaves() {
                pending.extend(slave.sealed.iter().take(MAX_REQUEST_REPORTS).map(|report| key(&slave.slave, report)));
            }
            self.redated.retain(|key| pending.contains(key));
            self.stored.unsent_ms.retain(|key, _| pending.contains(key));
        }
        self.save();
    }

    /// Writes the file if it has changed. Losing it can cause a visible refusal, but cannot count a report twice.
    pub(super) fn save(&mut self) {
        if let Err(error) = self.disk.write_json_if_changed(NAME, &self.stored, &mut self.saved) {
            tracing::warn!(%error, "cannot write {}", self.disk.path(NAME).display());
        }
    }
}

/// What becomes of a report that the cluster has refused as too old.
pub(super) enum TooOld {
    Retry,
    SetAside,
    LeftOut { bytes: u64 },
}

impl Meter {
    /// Returns true if the cluster's time zone is unknown, and the next measurement may need it to divide usage among
    /// license days.
    pub(crate) fn needs_zone(&self) -> bool {
        self.backlog.zone.is_none() && (self.tailer.looks_back(self.state()) || !self.state().counters.is_empty())
    }

    /// Returns true if a pending report may belong to a final day.
    pub(crate) fn has_backlog(&self, now_ms: u64) -> bool {
        // A time of 0 stands for the current day.
        let late_times_ms = 1..now_ms.saturating_sub(MIN_LATE_AGE_MS);
        let mut pending = self.state().slaves().flat_map(|(_, slave)| &slave.sealed);
        self.backlog.has_unexpected_refusal || pending.any(|report| late_times_ms.contains(&report.at_ms))
    }

    /// Decides what becomes of a report that the cluster has refused as too old. `late_usage` is what the agent knew
    /// when it sent the report.
    pub(super) fn handle_too_old(
        &mut self,
        late_usage: LateUsage,
        owner: Option<&String>,
        request: &Report,
        result: &ReportResult,
        now_ms: u64,
    ) -> Result<TooOld, AgentError> {
        let Report { slave, time, .. } = request;
        let Some(report) = self.pending(owner, request) else { return Ok(TooOld::Retry) };
        let bytes = report.bytes();

        match (late_usage, Origin::of(&report.rows)) {
            (LateUsage::Unavailable, _) if self.is_old_counter_report(report, now_ms) => {
                tracing::warn!(slave, time, bytes, "the report's license day is closed; it is not counted");
                return Ok(TooOld::SetAside);
            }
            // `Requested` bytes predate their watch, but the operator has asked for them to be counted.
            (LateUsage::Unavailable, _) | (_, Origin::Requested) => {
                tracing::warn!(
                    slave,
                    time,
                    bytes,
                    "the report's license day is closed; resending it for the current day"
                );
                let key = key(slave, report);
                self.backlog.redated.insert(key);
            }
            (LateUsage::NotAsked, _) => self.backlog.has_unexpected_refusal = true,
            (LateUsage::Accepted { .. }, Origin::Existing) => return Ok(TooOld::LeftOut { bytes }),
            // The report was refused even as late usage, so its day is older than any that the cluster stores.
            (LateUsage::Accepted { .. }, Origin::Watched) => {
                return Ok(if self.set_aside(request, result)? { TooOld::SetAside } else { TooOld::Retry });
            }
        }
        Ok(TooOld::Retry)
    }

    /// Returns true if a report has only a counter's bytes from an earlier day, which must not spend today's budget.
    fn is_old_counter_report(&self, report: &SealedReport, now_ms: u64) -> bool {
        now_ms.saturating_sub(report.at_ms) > DAY_MS
            && !report.rows.is_empty()
            && report.rows.iter().all(|(label, _)| self.metrics.contains(&label.source))
    }
}
