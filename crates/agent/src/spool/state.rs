//! The agent's persistent state: each file's counted offset, usage that has been measured but not reported, and reports
//! that have not been acknowledged. The state is only modified through steps, which are written to disk before they are
//! applied.
//!
//! Usage passes through the spool as follows. `Measured` adds bytes to a slave's open report. `Sealed` freezes that
//! report, and gives it the next sequence number of the slave's epoch. `Sent` is written before the report leaves, and
//! `Counted` or `SetAside` removes it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::config::Watch;
use crate::files::file::{FileId, Mark};
use crate::spool::counters::{CounterChange, CounterChangeV4, CounterState};
use crate::spool::origin::Origin;
use crate::spool::seen::LineSummary;

/// The fields that distinguish the rows of a report; an empty one is left out of the report.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Label {
    pub(crate) sourcetype: String,
    pub(crate) source: String,
    pub(crate) host: String,
    pub(crate) index: String,
}

/// What the agent knows about a file that it tracks, or about the counted content of one that is gone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FileEntry {
    /// The offset up to which the file has been counted.
    pub(crate) mark: Mark,
    /// The path under which its bytes are reported: the first one it had.
    origin: Vec<u8>,
    /// The file's current path, if it was renamed.
    renamed: Option<Vec<u8>>,
    /// The file that it is a copy of. It is not counted until the original is truncated or the two differ.
    pub(crate) copy_of: Option<FileId>,
    /// The time at which the file went missing, in Unix milliseconds. Its content is still remembered; see
    /// [`FileId::of_content`].
    pub(crate) gone_ms: Option<u64>,
}

impl FileEntry {
    pub(crate) fn new(path: &Path, mark: Mark) -> FileEntry {
        let origin = path.as_os_str().as_bytes().to_vec();
        FileEntry { mark, origin, renamed: None, copy_of: None, gone_ms: None }
    }

    pub(crate) fn origin(&self) -> &Path {
        Path::new(OsStr::from_bytes(&self.origin))
    }

    pub(crate) fn path(&self) -> &Path {
        Path::new(OsStr::from_bytes(self.renamed.as_ref().unwrap_or(&self.origin)))
    }

    /// Returns a file at `path` that continues one that was first found at `origin`.
    pub(crate) fn continuing(origin: &Path, path: &Path, mark: Mark) -> FileEntry {
        let mut tracked = FileEntry::new(origin, mark);
        tracked.seen_at(path);
        tracked
    }

    /// Returns true if the file was empty when it was last seen.
    pub(crate) const fn is_empty(&self) -> bool {
        self.mark.offset == 0
    }

    /// Returns the same file, missing since `now_ms` if it was there until now.
    pub(crate) fn missing(mut self, now_ms: u64) -> FileEntry {
        self.gone_ms.get_or_insert(now_ms);
        self
    }

    /// Records the path where it was found.
    pub(crate) fn seen_at(&mut self, path: &Path) {
        let path = path.as_os_str().as_bytes();
        self.renamed = (path != self.origin).then(|| path.to_vec());
        self.gone_ms = None;
    }
}

/// Measured bytes that do not have a sequence yet.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct OpenReport {
    /// The time of its first rows, in Unix milliseconds.
    pub(crate) at_ms: u64,
    pub(crate) rows: BTreeMap<Label, u64>,
    /// Upper limit for its size in a request, in bytes.
    pub(crate) weight: u64,
}

/// A report that is sent until it is acknowledged; it never changes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SealedReport {
    pub(crate) epoch: String,
    pub(crate) sequence: u64,
    pub(crate) at_ms: u64,
    pub(crate) rows: Vec<(Label, u64)>,
    pub(crate) weight: u64,
}

impl SealedReport {
    /// Returns the rows with real usage. This omits the zero-byte row that only records the report's [`Origin`].
    pub(crate) fn usage(&self) -> impl Iterator<Item = &(Label, u64)> {
        self.rows.iter().filter(|row| Origin::marked_by(row).is_none())
    }

    pub(crate) fn bytes(&self) -> u64 {
        total(self.rows.iter().map(|(_, bytes)| *bytes))
    }
}

/// Adds up byte counts. The sum saturates, because a counter can claim any number.
pub(crate) fn total(bytes: impl Iterator<Item = u64>) -> u64 {
    bytes.fold(0, u64::saturating_add)
}

/// Everything that must survive a restart.
///
/// Each of the `others` has this type too, but only uses the fields about its reports. The fields that serde skips are
/// stored as steps, so that the layout of the spool's first frame stays the same.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct AgentState {
    pub(crate) slave: String,
    pub(crate) epoch: String,
    /// The sequence of the next report.
    pub(crate) next: u64,
    /// True if an earlier spool was lost. Content that files have when their watch starts is then not counted: it was
    /// counted before or is lost.
    pub(crate) after_loss: bool,
    pub(crate) files: BTreeMap<FileId, FileEntry>,
    /// Watches whose files have been scanned at least once.
    pub(crate) scanned_watches: BTreeSet<String>,
    /// The report that is collecting rows.
    pub(crate) open: Option<OpenReport>,
    /// The reports that wait for their acknowledgement, oldest first.
    pub(crate) sealed: VecDeque<SealedReport>,
    /// Bytes that the cluster has acknowledged since the spool was created.
    pub(crate) counted_bytes: u64,
    /// Bytes of reports that were set aside since the spool was created.
    pub(crate) set_aside_bytes: u64,
    /// The last sequence of the epoch that may have been sent; `None` for a spool from version 0.1, which did not
    /// record it. The spool stores it as a step.
    #[serde(skip)]
    pub(crate) sent: Option<u64>,
    /// Other slaves that this agent reports for, by GUID: the teams in counters, and the indexers in Splunk's license
    /// usage logs.
    #[serde(skip)]
    pub(crate) others: BTreeMap<String, AgentState>,
    /// The read position in each license usage log.
    #[serde(skip)]
    pub(crate) logs: BTreeMap<LogId, LogPosition>,
    /// The lines of those logs. Version 0.2 did not keep them.
    #[serde(skip)]
    pub(crate) seen: BTreeMap<LogId, LineSummary>,
    /// Times that limit which existing content counts. Any watch can have the time up to which an earlier state
    /// directory has reported it. A watch of usage logs also has its start and, with `existing = "recent"`, the time
    /// before which lines do not count.
    #[serde(skip)]
    pub(crate) cutoffs: BTreeMap<String, u64>,
    /// The counters that have been scraped, by key.
    #[serde(skip)]
    pub(crate) counters: BTreeMap<String, CounterState>,
}

/// The beginning of a hash of a log's first line.
pub(crate) type LogId = [u8; 16];

/// The read position in a license usage log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LogPosition {
    pub(crate) offset: u64,
    /// The time of the last read, in Unix milliseconds.
    pub(crate) read_ms: u64,
}

/// One change of the state. New variants are added at the end only, because old spools must stay readable.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Step {
    /// A file is tracked from now on, or its counted offset has moved.
    Tracked(FileId, Box<FileEntry>),
    /// A file is no longer tracked.
    Forgotten(FileId),
    /// A watch's files have been scanned for the first time.
    Begun(String),
    /// Bytes were measured.
    Measured {
        /// A time on the day on which they were written.
        at_ms: u64,
        /// The bytes measured for each label.
        rows: Vec<(Label, u64)>,
        /// Upper limit for the rows' size in a request, in bytes.
        weight: u64,
    },
    /// The open report gets its sequence and no longer changes. If there is none, an empty report is made.
    Sealed {
        /// The time of an empty report.
        at_ms: u64,
    },
    /// The cluster counted a report.
    Counted { epoch: String, sequence: u64 },
    /// The cluster will never count a report.
    SetAside { epoch: String, sequence: u64 },
    /// Reports of the current epoch up to this sequence are about to be sent; those after it never were.
    Sent(u64),
    /// The cluster knows a report that was never sent: another copy of this state used its sequence. It and all later
    /// reports get new sequences in a new epoch.
    Renumbered {
        /// The new epoch.
        epoch: String,
        /// The last sequence of the current epoch that stays.
        after: u64,
    },
    /// A step that applies to another slave. The first such step creates the slave.
    For {
        /// The slave's GUID.
        slave: String,
        step: Box<Step>,
    },
    /// Everything about another slave except `sent`.
    Other(Box<AgentState>),
    /// A license usage log was read.
    Read(LogId, LogPosition),
    /// A license usage log is no longer there.
    ForgottenLog(LogId),
    /// The summary of a license usage log's lines was updated.
    Seen(LogId, LineSummary),
    /// Stores a time in `cutoffs`.
    Cutoff(String, u64),
    /// A counter was scraped by version 0.4.
    ScrapedV4(String, CounterChangeV4),
    /// A counter is no longer configured.
    ForgottenCounter(String),
    /// A counter was scraped, or its first scrape failed.
    Scraped(String, CounterChange),
    /// Another slave is idle, and has no pending reports.
    ForgottenSlave(String),
}

impl Step {
    /// Addresses this step to one of the agent's slaves. `None` is the agent itself.
    pub(crate) fn for_slave(self, owner: Option<&String>) -> Step {
        match owner {
            Some(slave) => Step::For { slave: slave.clone(), step: Box::new(self) },
            None => self,
        }
    }
}

impl AgentState {
    pub(crate) fn new(slave: String, epoch: String, after_loss: bool) -> AgentState {
        AgentState {
            slave,
            epoch,
            next: 1,
            after_loss,
            files: BTreeMap::new(),
            scanned_watches: BTreeSet::new(),
            open: None,
            sealed: VecDeque::new(),
            counted_bytes: 0,
            set_aside_bytes: 0,
            sent: Some(0),
            others: BTreeMap::new(),
            logs: BTreeMap::new(),
            seen: BTreeMap::new(),
            cutoffs: BTreeMap::new(),
            counters: BTreeMap::new(),
        }
    }

    /// Returns the agent's own slave (`None`), then the others.
    pub(crate) fn slaves(&self) -> impl Iterator<Item = (Option<&String>, &AgentState)> {
        std::iter::once((None, self)).chain(self.others.iter().map(|(slave, state)| (Some(slave), state)))
    }

    /// Returns the state of one of the slaves.
    pub(crate) fn slave_state(&self, owner: Option<&String>) -> Option<&AgentState> {
        owner.map_or(Some(self), |slave| self.others.get(slave))
    }

    /// Returns the time up to which an earlier state directory has reported a watch.
    pub(crate) fn reported_ms(&self, watch: &Watch) -> Option<u64> {
        self.cutoffs.get(&watch.reported_key()).copied()
    }

    /// Returns a report that is not yet acknowledged.
    pub(crate) fn report(&self, epoch: &str, sequence: u64) -> Option<&SealedReport> {
        self.sealed.iter().find(|report| report.sequence == sequence && report.epoch == epoch)
    }

    /// Returns true if every report is counted or set aside.
    pub(crate) fn is_settled(&self) -> bool {
        self.slaves().all(|(_, slave)| slave.sealed.is_empty())
    }

    /// Returns true if a report was certainly never sent, by this agent or one that had this state before.
    pub(crate) fn is_unsent(&self, report: &SealedReport) -> bool {
        report.epoch == self.epoch && self.sent.is_some_and(|sent| report.sequence > sent)
    }

    /// Returns an upper limit for the size in requests of everything that is not yet acknowledged, in bytes.
    pub(crate) fn pending_weight(&self) -> u64 {
        let weight = |slave: &AgentState| {
            slave.open.as_ref().map_or(0, |open| open.weight)
                + slave.sealed.iter().map(|report| report.weight).sum::<u64>()
        };
        self.slaves().map(|(_, slave)| weight(slave)).sum()
    }

    /// Returns the bytes that are measured but not yet acknowledged.
    pub(crate) fn pending_bytes(&self) -> u64 {
        total(self.slaves().map(|(_, slave)| slave.own_pending_bytes()))
    }

    /// Returns the pending bytes of this slave alone.
    pub(crate) fn own_pending_bytes(&self) -> u64 {
        let open = self.open.iter().flat_map(|open| open.rows.values().copied());
        total(open.chain(self.sealed.iter().map(SealedReport::bytes)))
    }

    pub(crate) fn apply(&mut self, step: Step) {
        match step {
            Step::Tracked(id, tracked) => drop(self.files.insert(id, *tracked)),
            Step::Forgotten(id) => drop(self.files.remove(&id)),
            Step::Begun(watch) => drop(self.scanned_watches.insert(watch)),
            Step::Measured { at_ms, rows, weight } => self.add_rows(at_ms, rows, weight),
            Step::Sealed { at_ms } => self.seal(at_ms),
            Step::Counted { epoch, sequence } => {
                self.counted_bytes = self.remove_report(&epoch, sequence).saturating_add(self.counted_bytes);
            }
            Step::SetAside { epoch, sequence } => {
                self.set_aside_bytes = self.remove_report(&epoch, sequence).saturating_add(self.set_aside_bytes);
            }
            Step::Sent(sequence) => self.sent = Some(sequence),
            Step::Renumbered { epoch, after } => self.renumber(epoch, after),
            Step::For { slave, step } => {
                // Use a separate epoch, because the agent itself may report under the same GUID.
                let fresh = || AgentState::new(slave.clone(), format!("{}-usage", self.epoch), false);
                self.others.entry(slave.clone()).or_insert_with(fresh).apply(*step);
            }
            Step::Other(state) => drop(self.others.insert(state.slave.clone(), *state)),
            Step::Read(log, position) => drop(self.logs.insert(log, position)),
            Step::ForgottenLog(log) => {
                self.logs.remove(&log);
                self.seen.remove(&log);
            }
            Step::Seen(log, seen) => drop(self.seen.insert(log, seen)),
            Step::Cutoff(watch, at_ms) => drop(self.cutoffs.insert(watch, at_ms)),
            Step::ScrapedV4(key, change) => self.apply(Step::Scraped(key, change.into())),
            Step::Scraped(key, change) => self.counters.entry(key).or_default().apply(change),
            Step::ForgottenCounter(key) => drop(self.counters.remove(&key)),
            Step::ForgottenSlave(slave) => {
                if let Some(other) = self.others.remove(&slave) {
                    self.counted_bytes = self.counted_bytes.saturating_add(other.counted_bytes);
                    self.set_aside_bytes = self.set_aside_bytes.saturating_add(other.set_aside_bytes);
                }
            }
        }
    }

    /// Begins a new epoch under another slave id, and keeps all offsets. What has been measured stays with the old id, which
    /// becomes one of the other slaves: a report that was sent as one slave would count again as another.
    pub(crate) fn change_slave(&mut self, slave: String, epoch: String) {
        if let Some(at_ms) = self.open.as_ref().map(|open| open.at_ms) {
            self.seal(at_ms);
        }

        let old_slave = std::mem::replace(&mut self.slave, slave);
        let old_epoch = std::mem::replace(&mut self.epoch, epoch);
        let former = AgentState {
            next: std::mem::replace(&mut self.next, 1),
            sent: self.sent.replace(0),
            ..AgentState::new(old_slave.clone(), old_epoch, false)
        };
        self.others.entry(old_slave).or_insert(former).sealed.append(&mut self.sealed);
    }

    fn renumber(&mut self, epoch: String, after: u64) {
        let old_epoch = std::mem::replace(&mut self.epoch, epoch);
        self.next = 1;
        self.sent = Some(0);
        for report in &mut self.sealed {
            if report.epoch == old_epoch && report.sequence > after {
                report.epoch = self.epoch.clone();
                report.sequence = self.next;
                self.next += 1;
            }
        }
    }

    fn add_rows(&mut self, at_ms: u64, rows: Vec<(Label, u64)>, weight: u64) {
        let open = self.open.get_or_insert_with(|| OpenReport { at_ms, ..OpenReport::default() });
        open.weight += weight;
        for (label, bytes) in rows {
            let sum = open.rows.entry(label).or_default();
            *sum = sum.saturating_add(bytes);
        }
    }

    fn seal(&mut self, at_ms: u64) {
        let open = self.open.take().unwrap_or(OpenReport { at_ms, ..OpenReport::default() });
        self.sealed.push_back(SealedReport {
            epoch: self.epoch.clone(),
            sequence: self.next,
            at_ms: open.at_ms,
            rows: open.rows.into_iter().collect(),
            weight: open.weight,
        });
        self.next += 1;
    }

    /// Removes a report and returns how many bytes it counted.
    fn remove_report(&mut self, epoch: &str, sequence: u64) -> u64 {
        let fits = |report: &SealedReport| report.sequence == sequence && report.epoch == epoch;
        let Some(index) = self.sealed.iter().position(fits) else { return 0 };
        self.sealed.remove(index).map_or(0, |report| report.bytes())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn measured_bytes_get_the_next_sequence_and_are_dropped_once_counted() {
        let mut state = AgentState::new("S".to_owned(), "e".to_owned(), false);
        let rows = |bytes| vec![(Label::default(), bytes)];
        state.apply(Step::Measured { at_ms: 5, rows: rows(10), weight: 20 });
        state.apply(Step::Measured { at_ms: 9, rows: rows(7), weight: 20 });
        assert_eq!((state.pending_bytes(), state.pending_weight()), (17, 40));
        state.apply(Step::Sealed { at_ms: 11 });
        state.apply(Step::Sealed { at_ms: 12 });
        let sealed: Vec<_> =
            state.sealed.iter().map(|report| (report.sequence, report.at_ms, report.bytes())).collect();
        assert_eq!(sealed, [(1, 5, 17), (2, 12, 0)]);
        for _ in 0..2 {
            state.apply(Step::Counted { epoch: "e".to_owned(), sequence: 1 });
        }
        state.apply(Step::SetAside { epoch: "other".to_owned(), sequence: 2 });
        assert_eq!((state.counted_bytes, state.set_aside_bytes, state.sealed.len(), state.next), (17, 0, 1, 3));
    }
}
