//! Tells the cluster about bytes that another state directory may have reported already.
//!
//! That applies to *existing content*, which files held when this directory was created, and to whatever a directory
//! finds after it was restored from a backup. The cluster lists a notice only if another epoch of the slave has reported
//! since the notice's start.

use quartermaster_client::Report;
use quartermaster_system::zone::Zone;
use quartermaster_types::api::{NoticeKind, Timestamp};

use super::{Entry, Notices, NoticesFile, notice};
use crate::dating::{Divider, SLOT_MS, Usage, day_start_ms};
use crate::meter::Meter;
use crate::scan::result::weight;
use crate::spool::origin::Origin;
use crate::spool::state::{AgentState, SealedReport, total};

/// When a report's existing content was written, and the day on which it is billed.
#[derive(Debug, Clone, Copy)]
struct ContentPeriod {
    from_ms: u64,
    day_start_ms: u64,
    to_ms: u64,
}

impl Notices {
    /// Adds a counted report to its day's notice, if it has content from before the state directory was created.
    fn note_counted(&mut self, slave: &str, report: &SealedReport, period: ContentPeriod) {
        let is_same_day = |entry: &&Entry| {
            let known = &entry.notice;
            known.slave == slave
                && known.kind == NoticeKind::ExistingContent
                && known.subject == report.epoch
                && (period.day_start_ms..=period.to_ms).contains(&known.to.millis())
        };
        let known_from_ms = self.stored.entries.iter().rfind(is_same_day).map(|entry| entry.notice.from.millis());
        let from_ms = known_from_ms.map_or(period.from_ms, |known_ms| known_ms.min(period.from_ms));

        // After a crash, the same report is acknowledged again. Its sequence number keeps it from being added twice.
        let entry = self.entry(notice(slave, NoticeKind::ExistingContent, &report.epoch, from_ms, period.to_ms));
        if report.sequence > entry.sequence {
            entry.notice.bytes = entry.notice.bytes.saturating_add(report.bytes());
            entry.sequence = report.sequence;
            entry.sent_ms = None;
        }
    }

    /// Adds a slave's usage after a sequence number, because the cluster has shown that this state is an old copy. The
    /// usage cannot be left out, because a clone with the same name looks the same, and has logs of its own.
    pub(in crate::meter) fn note_restored(
        &mut self,
        slave: &AgentState,
        after: u64,
        new_epoch: &str,
        zone: Option<&Zone>,
        now_ms: u64,
    ) {
        let unsent = slave.sealed.iter().filter(|report| report.epoch == slave.epoch && report.sequence > after);
        let open = slave.open.as_ref().map(|open| (open.at_ms, total(open.rows.values().copied())));

        // This subject has no hash, so the notice is listed even if the watches have changed since the backup.
        let subject = format!("restored before {new_epoch}");
        for (at_ms, bytes) in unsent.map(|report| (report.at_ms, report.bytes())).chain(open) {
            // A time of 0 stands for the current day.
            self.add_overlap(&slave.slave, &subject, zone, if at_ms == 0 { now_ms } else { at_ms }, bytes);
        }
    }

    /// Adds bytes of unknown age to the notice for the day on which they are billed.
    fn add_overlap(&mut self, slave: &str, subject: &str, zone: Option<&Zone>, at_ms: u64, bytes: u64) {
        if bytes == 0 {
            return;
        }

        // The start must precede every report, and differ for each day, because it identifies the notice.
        let from_ms = day_start_ms(zone, at_ms) / SLOT_MS;
        let entry = self.entry(notice(slave, NoticeKind::ExistingContent, subject, from_ms, at_ms));
        entry.notice.to = entry.notice.to.max(Timestamp::from_millis(at_ms));
        entry.notice.bytes = entry.notice.bytes.saturating_add(bytes);
        entry.sent_ms = None;
    }
}

impl Meter {
    /// Records the existing content that a scan has found. Does nothing if an older agent version created
    /// the state directory, because its creation time is then unknown.
    pub(in crate::meter) fn note_first_scans(&mut self, usage: &[Usage], now_ms: u64) {
        let notices = &mut self.notices;
        if notices.stored.created_ms.is_none() || usage.is_empty() {
            return;
        }

        let existing = usage.iter().filter(|part| part.origin != Origin::Watched).map(|part| part.from_ms);
        notices.stored.existing_since_ms = existing.chain(notices.stored.existing_since_ms).min();

        let state = self.spool.state();
        let zone = self.backlog.zone();
        let divider = Divider::new(zone, usage, |label| weight(label, u64::MAX), now_ms);
        for (at_ms, bytes) in usage.iter().filter(|part| part.may_overlap).flat_map(|part| divider.shares(part)) {
            notices.add_overlap(&state.slave, &state.epoch, zone, at_ms, bytes);
        }
        notices.save();
    }

    /// Notes a counted report if it has content that predates the state directory.
    pub(in crate::meter) fn note_existing_content(&mut self, owner: Option<&String>, request: &Report, now_ms: u64) {
        let NoticesFile { created_ms: Some(created_ms), existing_since_ms, .. } = self.notices.stored else { return };
        let Some(report) = self.pending(owner, request) else { return };
        let predates_state_dir = Origin::of(&report.rows) != Origin::Watched && report.at_ms <= created_ms + SLOT_MS;
        if !predates_state_dir {
            return;
        }

        // A report from files covers up to a day, and one from a usage log a quarter of an hour. A report without a time
        // can be of any age, and counts toward the current day.
        let is_dated = request.time.is_some();
        let zone = self.backlog.zone();
        let since_ms = match existing_since_ms {
            _ if !is_dated => 0,
            Some(since_ms) if owner.is_none() => since_ms.max(day_start_ms(zone, report.at_ms)),
            _ => report.at_ms - report.at_ms % SLOT_MS,
        };
        let to_ms = if is_dated { report.at_ms } else { now_ms };
        let period = ContentPeriod { from_ms: since_ms, day_start_ms: day_start_ms(zone, to_ms), to_ms };

        let report = report.clone();
        self.notices.note_counted(&request.slave, &report, period);
    }
}
