//! Stores reports that the cluster has counted but that no backup covers yet. A cluster that is restored from its last
//! backup loses these reports, so the agent sends them again.
//!
//! The reports are stored in segment files, with one frame appended per response. Segments are deleted whole, oldest
//! first, when a backup covers them, four days after their reports were acknowledged, or when pending
//! reports need the space. The files are only read after a restore, and to determine which reports the first and last
//! segments contain.
//!
//! Each response names the journal position (`record`) that includes its reports, and the position of the cluster's
//! last backup (`backup`). For example, a segment with the positions 90 to 120 stays while the backup is at 100, and is
//! deleted once a backup is at 120 or later.
//!
//! Segments are numbered in order. After a restore, those up to `resend_to` have to be sent again, and their journal
//! positions mean nothing in the new cluster. *Pending* reports are those that are not acknowledged yet; they are in
//! the spool, with which the segments share one size limit.

use std::collections::VecDeque;
use std::io;
use std::time::{Duration, UNIX_EPOCH};

use quartermaster_core::codec;
use quartermaster_core::domain::accounting::MAX_DAYS;
use serde::{Deserialize, Serialize};

use crate::spool::disk::Disk;
use crate::spool::frames;
use crate::spool::state::SealedReport;

/// Prefix of segment file names; a number follows.
const PREFIX: &str = "kept-";
/// The format number of a frame's body.
const FORMAT: u8 = 1;
/// Number of segments in a full spool.
const SEGMENTS: u64 = 64;
/// Maximum time span of one segment, so that it can be deleted once its reports are too old.
const SEGMENT_MS: u64 = 12 * 3_600_000;
/// Delay before reports that the cluster rejected are resent.
const REFUSED_MS: u64 = 3_600_000;
/// How long reports are kept after they were acknowledged.
const KEPT_MS: u64 = (4 * 24 + 2) * 3_600_000;
/// The age at which resending a report becomes pointless, because the cluster has deleted the usage of its day.
const MAX_RESENT_AGE_MS: u64 = (MAX_DAYS as u64 + 2) * 86_400_000;

/// A counted report, and its slave.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct KeptReport {
    pub(crate) slave: String,
    pub(crate) report: SealedReport,
}

/// The reports of one answer.
#[derive(Debug, Serialize, Deserialize)]
struct Frame {
    /// The journal position that covers them.
    record: u64,
    reports: Vec<KeptReport>,
}

/// A summary of a segment's reports.
#[derive(Debug, Clone, Copy, Default)]
struct Summary {
    first_record: u64,
    last_record: u64,
    oldest_ms: u64,
    newest_ms: u64,
    reports: usize,
    bytes: u64,
}

impl Summary {
    fn add(&mut self, frame: &Frame) {
        if self.reports == 0 {
            self.first_record = frame.record;
            self.oldest_ms = u64::MAX;
        }
        self.last_record = self.last_record.max(frame.record);
        for KeptReport { report, .. } in &frame.reports {
            self.oldest_ms = self.oldest_ms.min(report.at_ms);
            self.newest_ms = self.newest_ms.max(report.at_ms);
            self.bytes = self.bytes.saturating_add(report.bytes());
        }
        self.reports += frame.reports.len();
    }
}

#[derive(Debug)]
struct Segment {
    number: u64,
    size: u64,
    /// `None` until it is needed.
    summary: Option<Summary>,
    /// The time at which the segment's reports were resent and temporarily rejected.
    refused_ms: Option<u64>,
}

impl Segment {
    const fn new(number: u64, size: u64) -> Segment {
        Segment { number, size, summary: None, refused_ms: None }
    }
}

/// The segment files in the state directory.
#[derive(Debug)]
pub(crate) struct RetainedReports {
    disk: Disk,
    /// The segments, oldest first.
    segments: VecDeque<Segment>,
    /// The number of the next segment.
    next: u64,
    /// Segments up to this number were counted by a cluster that was restored since.
    resend_to: u64,
    /// The size at which a segment is full.
    segment_bytes: u64,
    /// True if the last reports could not be kept.
    is_failing: bool,
}

impl RetainedReports {
    pub(crate) fn open(disk: Disk, spool_bytes: u64, resend_to: u64) -> RetainedReports {
        let files = disk.files(PREFIX).unwrap_or_else(|error| {
            tracing::warn!(%error, "cannot list the acknowledged reports retained for resending after a restore");
            Vec::new()
        });

        let number = |(name, size): (String, u64)| Some((name.strip_prefix(PREFIX)?.parse().ok()?, size));
        let mut numbered: Vec<(u64, u64)> = files.into_iter().filter_map(number).collect();
        numbered.sort_unstable();

        let next = numbered.last().map_or(0, |(number, _)| *number).max(resend_to) + 1;
        let segments = numbered.into_iter().map(|(number, size)| Segment::new(number, size)).collect();
        RetainedReports { disk, segments, next, resend_to, segment_bytes: spool_bytes / SEGMENTS, is_failing: false }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.segments.is_empty()
    }

    /// Returns the number and total bytes of the kept reports. Reads all segments that have not been read yet.
    pub(crate) fn totals(&mut self) -> (usize, u64) {
        let mut reports = 0;
        let mut bytes = 0;
        for index in 0..self.segments.len() {
            let summary = self.summary(index).unwrap_or_default();
            reports += summary.reports;
            bytes = summary.bytes.saturating_add(bytes);
        }
        (reports, bytes)
    }

    /// Stores the reports of a response, which the journal includes at position `record`, and returns when they are on
    /// disk. If the write fails, old segments are deleted to free space. If it still fails, the reports are dropped.
    pub(crate) fn keep(&mut self, record: u64, backup: Option<u64>, reports: Vec<KeptReport>, now_ms: u64) {
        if reports.is_empty() {
            return;
        }

        let frame = Frame { record, reports };
        while let Err(error) = self.append(&frame, backup, now_ms) {
            // Never delete reports that a restored cluster has not counted again yet.
            if self.segments.front().is_none_or(|first| first.number <= self.resend_to) {
                if !std::mem::replace(&mut self.is_failing, true) {
                    tracing::error!(
                        %error,
                        "cannot retain acknowledged reports; they may be lost if the cluster is restored from a backup"
                    );
                }
                return;
            }
            self.drop_oldest();
        }
        self.is_failing = false;
    }

    fn append(&mut self, frame: &Frame, backup: Option<u64>, now_ms: u64) -> io::Result<()> {
        let bytes = frames::frame(FORMAT, frame);
        let is_new = self.is_last_complete(backup, now_ms);
        let (number, size) = match self.segments.back() {
            Some(last) if !is_new => (last.number, last.size),
            _ => (self.next, 0),
        };

        let file = self.disk.open(&name(number))?;
        let written = self.disk.write_at(&file, &bytes, size).and_then(|()| self.disk.sync(&file));
        if let Err(error) = written.and_then(|()| if is_new { self.disk.sync_dir() } else { Ok(()) }) {
            // Remove the partial write, because the spool may need the space.
            drop(self.disk.write_at(&file, &[], size));
            return Err(error);
        }

        // The age of a segment must be on the agent's clock, even if a file server has another.
        if let Err(error) = file.set_modified(UNIX_EPOCH + Duration::from_millis(now_ms)) {
            tracing::debug!(%error, "cannot set the time of the retained reports");
        }

        if is_new {
            self.segments.push_back(Segment { summary: Some(Summary::default()), ..Segment::new(number, 0) });
            self.next += 1;
        }
        if let Some(last) = self.segments.back_mut() {
            last.size += bytes.len() as u64;
            last.summary.get_or_insert_default().add(frame);
        }
        Ok(())
    }

    /// Returns true if the next frame must begin a new segment. That is so if the last one is full, old or due for
    /// resending. A segment is also closed once a backup covers part of it, so that it can be deleted after the next
    /// backup.
    fn is_last_complete(&mut self, backup: Option<u64>, now_ms: u64) -> bool {
        let Some(summary) = self.segments.len().checked_sub(1).and_then(|last| self.summary(last)) else { return true };
        let is_done = |last: &Segment| last.size >= self.segment_bytes || last.number <= self.resend_to;
        self.segments.back().is_none_or(is_done)
            || backup.is_some_and(|backup| summary.first_record <= backup)
            || summary.oldest_ms.saturating_add(SEGMENT_MS) < now_ms
    }

    /// Deletes the segments that a backup covers, and those that are too old.
    pub(crate) fn drop_covered(&mut self, backup: Option<u64>, now_ms: u64) {
        while self.summary(0).is_some_and(|summary| summary.newest_ms.saturating_add(MAX_RESENT_AGE_MS) < now_ms) {
            self.drop_oldest();
        }

        // Skip the segments that are being resent, because no backup of this cluster covers them.
        let first = self.segments.partition_point(|segment| segment.number <= self.resend_to);
        while let Some(number) = self.segments.get(first).map(|segment| segment.number) {
            let summary = self.summary(first).unwrap_or_default();
            let is_covered = backup.is_some_and(|backup| summary.last_record <= backup);
            // Use the file's time and not that of its reports, which may already have been days old when they were
            // sent.
            let acknowledged_ms = self.disk.modified_ms(&name(number)).unwrap_or(summary.newest_ms);
            let is_old = acknowledged_ms.saturating_add(KEPT_MS) < now_ms;
            if !is_covered && !is_old {
                return;
            }
            self.remove(number);
        }
    }

    /// Deletes the oldest segments until the rest fits into `room` bytes.
    ///
    /// Resent reports are stored anew before their old segment is deleted. The size of one segment is reserved for
    /// that, and may only be used while there is something to resend.
    pub(crate) fn make_room(&mut self, room: u64) {
        let spare = if self.to_resend().is_some() { 0 } else { self.segment_bytes };
        while !self.is_empty() && self.segments.iter().map(|segment| segment.size).sum::<u64>() + spare > room {
            self.drop_oldest();
        }
    }

    pub(crate) fn drop_oldest(&mut self) {
        if let Some(first) = self.segments.front() {
            if first.number <= self.resend_to {
                tracing::warn!(
                    "discarded reports before they could be resent to the restored cluster: they are too old or the \
                     spool is full"
                );
            }
            self.remove(first.number);
        }
    }

    pub(crate) fn remove(&mut self, number: u64) {
        self.segments.retain(|segment| segment.number != number);
        if let Err(error) = self.disk.remove(&name(number)) {
            tracing::warn!(%error, "cannot delete retained reports that are no longer needed");
        }
    }

    pub(crate) fn clear(&mut self) {
        while !self.is_empty() {
            self.drop_oldest();
        }
    }

    /// Returns the number of the newest segment that there ever was.
    pub(crate) const fn newest(&self) -> u64 {
        self.next - 1
    }

    /// Marks all segments up to this one for resending, because the cluster was restored.
    pub(crate) fn resend_up_to(&mut self, number: u64) {
        self.resend_to = number;
        self.segments.iter_mut().for_each(|segment| segment.refused_ms = None);
    }

    /// Returns the oldest segment with reports that the restored cluster may have lost, and has not refused lately.
    pub(crate) fn to_resend(&self) -> Option<u64> {
        let mut lost = self.segments.iter().take_while(|segment| segment.number <= self.resend_to);
        lost.find(|segment| segment.refused_ms.is_none()).map(|segment| segment.number)
    }

    /// Makes segments due for resending again once [`REFUSED_MS`] have passed since their refusal.
    pub(crate) fn retry_refused(&mut self, now_ms: u64) {
        for segment in &mut self.segments {
            segment.refused_ms = segment.refused_ms.filter(|refused| refused.saturating_add(REFUSED_MS) > now_ms);
        }
    }

    /// Records that a segment has been resent. It is deleted, unless some reports were refused for a temporary reason.
    /// Those remain in it for a later attempt.
    pub(crate) fn resent(&mut self, number: u64, refused: Vec<KeptReport>, now_ms: u64) {
        if refused.is_empty() {
            self.remove(number);
            return;
        }
        let Some(segment) = self.segments.iter_mut().find(|segment| segment.number == number) else { return };
        segment.refused_ms = Some(now_ms);

        // The cluster has not counted these reports, so they get a position that no backup can reach.
        let frame = Frame { record: u64::MAX, reports: refused };
        let bytes = frames::frame(FORMAT, &frame);
        match self.disk.replace(&name(number), &bytes) {
            Ok(_) => {
                segment.size = bytes.len() as u64;
                segment.summary.insert(Summary::default()).add(&frame);
            }
            // The reports that were already counted will be recognized as duplicates.
            Err(error) => {
                tracing::warn!(%error, "cannot rewrite a segment; all its reports will be resent, not only the rejected ones")
            }
        }
    }

    /// Returns the reports in a segment, as far as they can be read.
    pub(crate) fn read(&self, number: u64) -> Vec<KeptReport> {
        read(&self.disk, number).into_iter().flat_map(|frame| frame.reports).collect()
    }

    /// Returns the summary of the segment at an index, and reads its file on the first call.
    fn summary(&mut self, index: usize) -> Option<Summary> {
        let segment = self.segments.get_mut(index)?;
        Some(*segment.summary.get_or_insert_with(|| {
            let mut summary = Summary::default();
            read(&self.disk, segment.number).iter().for_each(|frame| summary.add(frame));
            summary
        }))
    }

    /// Returns the number of bytes of each segment that are known to be on disk.
    #[cfg(test)]
    pub(crate) fn synced(&self) -> std::collections::BTreeMap<String, u64> {
        self.segments.iter().map(|segment| (name(segment.number), segment.size)).collect()
    }
}

fn name(number: u64) -> String {
    format!("{PREFIX}{number:08}")
}

/// Returns the intact frames of a segment. A crash can leave a partial frame, after which the restarted agent appends
/// new ones, so reading continues past any damage.
fn read(disk: &Disk, number: u64) -> Vec<Frame> {
    let name = name(number);
    let bytes = disk.read(&name).unwrap_or_else(|error| {
        tracing::warn!(%error, name, "cannot read the acknowledged reports retained for resending after a restore");
        None
    });
    let bytes = bytes.unwrap_or_default();

    let mut intact = Vec::new();
    let mut offset = 0;
    let mut skipped = 0;
    while offset < bytes.len() {
        let body = frames::body(&bytes, offset);
        match body.map(|body| codec::decode(FORMAT, body)) {
            Some(Ok(frame)) => {
                intact.push(frame);
                offset += frames::HEADER + body.map_or(0, <[u8]>::len);
            }
            Some(Err(_)) | None => {
                let next = frames::next_after(&bytes, offset).unwrap_or(bytes.len());
                skipped += next - offset;
                offset = next;
            }
        }
    }

    if skipped > 0 {
        tracing::warn!(name, bytes = skipped, "some reports retained for resending after a restore are damaged");
    }
    intact
}
