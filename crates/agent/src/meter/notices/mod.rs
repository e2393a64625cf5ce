//! Keeps what the agent has to tell the cluster besides usage: missing data, existing content that an earlier agent may
//! have counted, and a host name that differs from the slave's id.
//!
//! A notice is saved before it is sent, so that it can be withdrawn after a restart. Sending one twice is harmless, and
//! all of them are sent again to a cluster that was restored.
//!
//! A notice is identified by its slave, subject and start time. When it no longer applies, it is *withdrawn* by sending
//! it again with that flag.

mod denied;
mod overlaps;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use quartermaster_client::Report;
use quartermaster_core::domain::accounting::MAX_DAYS;
use quartermaster_core::domain::accounting::notice::MAX_NOTICE_CHARS;
use quartermaster_core::domain::time::MAX_LATE_DAYS;
use quartermaster_core::projection::source::one_line;
use quartermaster_types::api::{
    NoticeKind, SlaveNotice, Timestamp, UNCOUNTED_SUBJECT_PREFIX, UNMATCHED_WATCHES_SUBJECT,
};
use quartermaster_types::duration::DAY_MS;
use quartermaster_types::quantity::counted;
use serde::{Deserialize, Serialize};

use crate::counter::outage::Outage;
use crate::dating::{SLOT_MS, day_start_ms};
use crate::meter::Meter;
use crate::meter::unmatched::UnmatchedWatches;
use crate::scan::missing::{MissingData, MissingKind, UncountedFile};
use crate::spool::disk::Disk;

/// The file in the state directory. Older versions ignore it.
const NAME: &str = "notices";
/// How long a notice is kept after it was sent, in case the cluster is restored from an earlier backup.
const MAX_SENT_AGE_MS: u64 = 35 * DAY_MS;
/// Maximum number of unreadable paths that each have their own notice.
const MAX_SEPARATE_PATHS: usize = 20;
/// The interval at which a host name is repeated, so that it does not expire.
const HOST_NAME_INTERVAL_MS: u64 = DAY_MS / 2;
/// The interval at which notices that can be withdrawn are sent again. A cloned machine inherits them, and may withdraw
/// some that still apply to this one. Repeating them undoes that.
const REPEAT_INTERVAL_MS: u64 = 3_600_000;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Entry {
    notice: SlaveNotice,
    /// The time at which the cluster accepted the notice, or `None` if it has to be sent.
    sent_ms: Option<u64>,
    /// For existing content, the sequence number of the last report whose bytes the notice includes.
    sequence: u64,
    /// True if the notice outlasts its cause. Like a gap, it is then neither withdrawn nor repeated.
    #[serde(default)]
    is_permanent: bool,
}

/// The content of the file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
struct NoticesFile {
    /// The cluster that has the entries that are marked as sent.
    cluster: String,
    /// The time at which the state directory was created, unless an older version did that.
    created_ms: Option<u64>,
    /// The earliest time at which the existing content of watched files can have been written.
    existing_since_ms: Option<u64>,
    entries: Vec<Entry>,
    /// The current outages, by the key of their counter.
    outages: BTreeMap<String, Outage>,
    unmatched: UnmatchedWatches,
    /// The slaves whose last report was refused because the agent's user may not report for them.
    denied: BTreeSet<String>,
}

#[derive(Debug)]
pub(crate) struct Notices {
    disk: Disk,
    stored: NoticesFile,
    /// The value of `stored` that is on disk.
    saved: NoticesFile,
    /// The time at which this process last repeated its notices.
    repeated_ms: Option<u64>,
    /// The last time at which a response showed this process whether the cluster has been restored, or 0 before that.
    pub(super) answered_ms: u64,
}

impl Notices {
    pub(crate) fn open(disk: Disk) -> Notices {
        let stored: NoticesFile = disk.read_json(NAME).unwrap_or_default();
        Notices { disk, saved: stored.clone(), stored, repeated_ms: None, answered_ms: 0 }
    }

    /// Records that the state directory is new, and so cannot know what has been counted.
    pub(crate) fn begin(&mut self, now_ms: u64) {
        self.stored.created_ms = Some(now_ms);
        self.save();
    }

    /// Adds a gap for usage that was lost outside of a scan.
    pub(crate) fn add_gap(&mut self, slave: &str, subject: &str, times_ms: RangeInclusive<u64>, cause: &str) {
        self.add_gaps(&BTreeSet::from([slave.to_owned()]), subject, &times_ms, cause);
    }

    /// Adds the same gap for several slaves.
    pub(super) fn add_gaps(
        &mut self,
        slaves: &BTreeSet<String>,
        subject: &str,
        times_ms: &RangeInclusive<u64>,
        cause: &str,
    ) {
        for slave in slaves {
            let gap = notice(slave, NoticeKind::Gap, subject, *times_ms.start(), *times_ms.end());
            self.put(SlaveNotice { detail: shortened(cause), ..gap });
        }
        self.save();
    }

    pub(super) const fn outages(&mut self) -> &mut BTreeMap<String, Outage> {
        &mut self.stored.outages
    }

    /// Returns a notice for each slave of each counter that keeps failing.
    fn failing_counters(&self) -> Vec<SlaveNotice> {
        // Counters that differ only in `match` have the same subject, and would overwrite each other's notices.
        let mut notices = BTreeMap::new();
        for outage in self.stored.outages.values().filter(|outage| outage.is_reported()) {
            let Outage { subject, slaves, since_ms, failure: Some((failed_ms, cause)), .. } = outage else { continue };
            let to_ms = (failed_ms - failed_ms % SLOT_MS).max(*since_ms);
            for slave in slaves {
                let failing = notice(slave, NoticeKind::Unreadable, subject, *since_ms, to_ms);
                notices.insert((slave, subject, since_ms), SlaveNotice { detail: shortened(cause), ..failing });
            }
        }
        notices.into_values().collect()
    }

    /// Returns the names of the watches that matched no file in the latest scan.
    pub(crate) fn unmatched_watches(&self) -> &[String] {
        &self.stored.unmatched.names
    }

    fn unmatched_notice(&self, slave: &str, now_ms: u64) -> Option<SlaveNotice> {
        let since_ms = self.stored.unmatched.overdue_since_ms(now_ms)?;
        let notice =
            notice(slave, NoticeKind::Unreadable, UNMATCHED_WATCHES_SUBJECT, since_ms, now_ms - now_ms % SLOT_MS);
        let detail = format!("no file matches {}", self.unmatched_watches().join(" or "));
        Some(SlaveNotice { detail: shortened(&detail), ..notice })
    }

    /// Sets the host name that the cluster should compare with the slave's pool, or withdraws it.
    pub(crate) fn set_host_name(&mut self, slave: &str, host: Option<&str>, now_ms: u64) {
        // The rounded time changes once per interval, and a notice that has changed is sent again.
        let to_ms = now_ms - now_ms % HOST_NAME_INTERVAL_MS;
        let current = host.map(|host| notice(slave, NoticeKind::HostName, host, 0, to_ms));
        self.replace(NoticeKind::HostName, current.into_iter().collect());
        self.save();
    }

    /// Marks notices as sent, unless they have changed in the meantime.
    pub(crate) fn mark_sent(&mut self, sent: &[SlaveNotice], now_ms: u64) {
        for entry in self.stored.entries.iter_mut().filter(|entry| sent.contains(&entry.notice)) {
            entry.sent_ms = Some(now_ms);
        }
        self.save();
    }

    /// Adds or updates the gaps, and replaces the notices about unreadable paths, counters and watches. `unreadable` has
    /// any further notices of that kind.
    fn set_missing_data(&mut self, slave: &str, all: &[MissingData], mut unreadable: Vec<SlaveNotice>, now_ms: u64) {
        unreadable.extend(self.failing_counters());
        // A directory that cannot be listed has a notice of its own, which names the real cause.
        if all.iter().all(|data| data.kind == MissingKind::Gap) {
            unreadable.extend(self.unmatched_notice(slave, now_ms));
        }

        for mut current in summarize(slave, all) {
            if current.kind == NoticeKind::Unreadable {
                unreadable.push(current);
                continue;
            }

            // A gap stays with the id that the slave had at the time.
            let mut known = self.stored.entries.iter().map(|entry| &entry.notice);
            let is_same = |known: &&SlaveNotice| {
                known.kind == NoticeKind::Gap && known.from == current.from && known.subject == current.subject
            };
            if let Some(known) = known.find(is_same) {
                current.slave.clone_from(&known.slave);
            }
            self.put(current);
        }
        self.replace(NoticeKind::Unreadable, unreadable);
    }

    /// Sets the current notices of a kind, and withdraws the others.
    fn replace(&mut self, kind: NoticeKind, current: Vec<SlaveNotice>) {
        for entry in self.stored.entries.iter_mut().filter(|entry| entry.notice.kind == kind && !entry.is_permanent) {
            if !entry.notice.withdrawn && !current.iter().any(|notice| has_same_key(notice, &entry.notice)) {
                entry.notice.withdrawn = true;
                entry.sent_ms = None;
            }
        }
        for notice in current {
            self.put(notice);
        }
    }

    /// Adds or updates a notice. If it is new or has changed, it will be sent.
    fn put(&mut self, notice: SlaveNotice) {
        let entry = self.entry(notice.clone());
        if entry.notice != notice {
            entry.notice = notice;
            entry.sent_ms = None;
        }
    }

    /// Returns the entry with this notice's key. If there is none, adds the notice.
    fn entry(&mut self, notice: SlaveNotice) -> &mut Entry {
        let entries = &mut self.stored.entries;
        let index = entries.iter().rposition(|entry| has_same_key(&entry.notice, &notice)).unwrap_or_else(|| {
            entries.push(Entry { notice, sent_ms: None, sequence: 0, is_permanent: false });
            entries.len() - 1
        });
        &mut entries[index]
    }

    /// Marks the notices that can be withdrawn as unsent, at startup and after each [`REPEAT_INTERVAL_MS`].
    fn repeat_if_due(&mut self, now_ms: u64) {
        if self.repeated_ms.is_some_and(|at_ms| now_ms.abs_diff(at_ms) < REPEAT_INTERVAL_MS) {
            return;
        }

        self.repeated_ms = Some(now_ms);
        for Entry { notice, sent_ms, is_permanent, .. } in &mut self.stored.entries {
            if !notice.withdrawn
                && !*is_permanent
                && matches!(notice.kind, NoticeKind::Unreadable | NoticeKind::HostName)
            {
                *sent_ms = None;
            }
        }
    }

    /// Drops old entries. Those that are still in `missing_data` stay, or they would be added and sent again.
    fn forget_old(&mut self, missing_data: &[MissingData], now_ms: u64) {
        self.stored.entries.retain(|Entry { notice, sent_ms, .. }| {
            let is_needed = match sent_ms {
                // Only the time up to the last response counts, because the cluster may have been restored since.
                Some(sent_ms) => self.answered_ms.saturating_sub(*sent_ms) <= MAX_SENT_AGE_MS,
                None => now_ms.saturating_sub(notice.to.millis()) <= u64::from(MAX_DAYS) * DAY_MS,
            };
            is_needed || missing_data.iter().any(|data| data.from_ms == notice.from.millis())
        });
    }

    /// Writes the file if it has changed.
    pub(super) fn save(&mut self) {
        if let Err(error) = self.disk.write_json_if_changed(NAME, &self.stored, &mut self.saved) {
            tracing::warn!(%error, "cannot write {}", self.disk.path(NAME).display());
        }
    }
}

impl Meter {
    /// Returns the notices that the cluster does not have yet.
    pub(crate) fn unsent_notices(&mut self, now_ms: u64) -> Vec<SlaveNotice> {
        let missing_data = self.missing_data();
        let state = self.spool.state();
        let notices = &mut self.notices;
        let mut others = notices.denied_slaves(state);
        others.extend(self.tailer.missing.uncounted().iter().map(|file| uncounted_notice(&state.slave, file)));

        let NoticesFile { entries, outages, unmatched, .. } = &notices.stored;
        let has_nothing_new = outages.is_empty() && unmatched.names.is_empty() && missing_data.is_empty();
        if entries.is_empty() && has_nothing_new && others.is_empty() {
            return Vec::new();
        }

        // A restored cluster has a new id, and may have lost any notice.
        if notices.stored.cluster != self.cluster.id() {
            self.cluster.id().clone_into(&mut notices.stored.cluster);
            notices.stored.entries.iter_mut().for_each(|entry| entry.sent_ms = None);
        }

        notices.set_missing_data(&state.slave, &missing_data, others, now_ms);
        notices.repeat_if_due(now_ms);
        notices.forget_old(&missing_data, now_ms);
        notices.save();
        notices
            .stored
            .entries
            .iter()
            .filter(|entry| entry.sent_ms.is_none())
            .map(|entry| entry.notice.clone())
            .collect()
    }

    /// Records the watches for which a scan has found no file. Call this once the spool has the scan's usage.
    pub(super) fn note_unmatched(&mut self, names: Vec<String>, now_ms: u64) {
        // A corrected watch is new, so it cannot make up for all days. They do not become a gap, because the host may
        // have had no logs at the time.
        if let Some(mut notice) = self.notices.unmatched_notice(&self.state().slave, now_ms)
            && self.notices.stored.unmatched.are_corrected(&self.watches, &names)
            && let Some(to_ms) = self.unbilled_until_ms(notice.from.millis(), now_ms)
        {
            let old_names = self.notices.unmatched_watches().join(" or ");
            notice.detail = shortened(&format!("until its watches were changed, no file matched {old_names}"));
            notice.to = Timestamp::from_millis(to_ms);
            self.notices.put(notice.clone());
            self.notices.entry(notice).is_permanent = true;
        }

        let unmatched = &mut self.notices.stored.unmatched;
        unmatched.update(names, self.watches.len() + self.metrics.len(), now_ms);
        if *unmatched != self.notices.saved.unmatched {
            self.notices.save();
        }
    }

    /// Returns a time on the last day since `since_ms` that the first scan of new watches may not have billed in full.
    fn unbilled_until_ms(&self, since_ms: u64, now_ms: u64) -> Option<u64> {
        let previous_day_end = |at_ms: u64| day_start_ms(self.backlog.zone(), at_ms).saturating_sub(1);
        let final_until_ms = (0..=MAX_LATE_DAYS).fold(now_ms, |at_ms, _| previous_day_end(at_ms));

        // Anything before the oldest usage may have been skipped, archived or deleted.
        let pending = self.state().slaves().flat_map(|(_, slave)| &slave.sealed);
        let dated = pending.filter(|report| report.at_ms > 0 && report.bytes() > 0);
        let oldest_ms = dated.map(|report| report.at_ms).min().unwrap_or(now_ms);

        let lacks_first_day = since_ms <= final_until_ms.max(previous_day_end(oldest_ms));
        lacks_first_day.then_some(final_until_ms.max(oldest_ms))
    }

    /// Notes a gap on the day of a report that was refused for good. This is not needed for late usage (reports
    /// submitted for a closed day), whose refusals the cluster records itself.
    pub(super) fn note_refusal(&mut self, owner: Option<&String>, request: &Report, reason: &str, now_ms: u64) {
        let Some(report) = self.pending(owner, request).filter(|report| report.bytes() > 0) else { return };
        let day_ms = day_start_ms(self.backlog.zone(), if request.time.is_some() { report.at_ms } else { now_ms });

        let source = request.rows.iter().find_map(|row| row.source.as_deref()).unwrap_or("its usage");
        let cause =
            format!("the cluster refused a report ({reason}); see refused.ndjson in the agent's state directory");
        self.notices.add_gap(&request.slave, source, day_ms..=day_ms, &cause);
    }
}

fn notice(slave: &str, kind: NoticeKind, subject: &str, from_ms: u64, to_ms: u64) -> SlaveNotice {
    SlaveNotice {
        slave: slave.to_owned(),
        kind,
        subject: shortened(subject),
        from: Timestamp::from_millis(from_ms),
        to: Timestamp::from_millis(to_ms),
        ..SlaveNotice::default()
    }
}

fn uncounted_notice(slave: &str, file: &UncountedFile) -> SlaveNotice {
    let subject = format!("{UNCOUNTED_SUBJECT_PREFIX}{}", file.path);
    let detail = format!("{} appears to be another program's log, and was not counted", file.path);
    SlaveNotice {
        detail: shortened(&detail),
        ..notice(slave, NoticeKind::Unreadable, &subject, file.from_ms, file.to_ms)
    }
}

fn has_same_key(left: &SlaveNotice, right: &SlaveNotice) -> bool {
    left.from == right.from && left.slave == right.slave && left.subject == right.subject
}

fn shortened(text: &str) -> String {
    one_line(text).chars().take(MAX_NOTICE_CHARS).collect()
}

/// Returns one notice for all paths of a kind that have been missing since the same scan. Up to `MAX_SEPARATE_PATHS`
/// unreadable paths get one each instead, so that what the cluster records about one path does not depend on the
/// others.
fn summarize(slave: &str, all: &[MissingData]) -> Vec<SlaveNotice> {
    let has_few_unreadable =
        all.iter().filter(|data| data.kind == MissingKind::Unreadable).count() <= MAX_SEPARATE_PATHS;
    let mut groups: BTreeMap<_, Vec<&MissingData>> = BTreeMap::new();
    for data in all {
        let is_gap = data.kind == MissingKind::Gap;
        let separate_path = (has_few_unreadable && !is_gap).then_some(&data.path);
        groups.entry((data.from_ms, is_gap, separate_path)).or_default().push(data);
    }

    let mut notices = Vec::new();
    for ((from_ms, is_gap, _), paths) in groups {
        let first = paths[0];
        let kind = if is_gap { NoticeKind::Gap } else { NoticeKind::Unreadable };
        let detail = match paths.len() - 1 {
            0 => first.reason.clone(),
            others => format!("{} (and {}; see `agent status`)", first.reason, counted(others as u64, "other path")),
        };

        // The cluster only needs the day, so the end is rounded down to a quarter of an hour. Otherwise, a growing file
        // would change its notice with every scan.
        let to_ms = paths.iter().map(|data| data.to_ms).max().unwrap_or(from_ms);
        let notice = notice(slave, kind, &first.path, from_ms, (to_ms - to_ms % SLOT_MS).max(from_ms));
        notices.push(SlaveNotice { detail: shortened(&detail), ..notice });
    }
    notices
}
