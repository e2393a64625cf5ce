//! Tells the cluster about usage that it refuses because the agent's user may not report for the slave.
//!
//! Such reports wait in the spool, so only the host knows of them. The cluster files the notice under the slaves that
//! the user may report for, and the agent withdraws it once a report is accepted.

use quartermaster_client::ReportResult;
use quartermaster_types::api::{DENIED_SUBJECT_PREFIX, NoticeKind, SlaveNotice};

use super::{MAX_SEPARATE_PATHS, Notices, notice};
use crate::dating::SLOT_MS;
use crate::spool::state::AgentState;

impl Notices {
    /// Records whether the cluster lets the agent report for a slave.
    pub(in crate::meter) fn note_result(&mut self, slave: &str, result: &ReportResult) {
        let denied = &mut self.stored.denied;
        if result.reason.as_deref() == Some("not_your_slave") && denied.len() < MAX_SEPARATE_PATHS {
            denied.insert(slave.to_owned());
        }

        // The cluster has also ignored the slave's other notices so far.
        if result.is_counted() && denied.remove(slave) {
            for entry in self.stored.entries.iter_mut().filter(|entry| entry.notice.slave == slave) {
                entry.sent_ms = None;
            }
        }
    }

    /// Returns a notice for each denied slave that has usage waiting.
    pub(super) fn denied_slaves(&self, state: &AgentState) -> Vec<SlaveNotice> {
        let mut notices = Vec::new();
        for (_, slave) in state.slaves().filter(|(_, slave)| self.stored.denied.contains(&slave.slave)) {
            let sealed = slave.sealed.iter().filter(|report| report.bytes() > 0).map(|report| report.at_ms);
            // A time of 0 stands for the day on which the report is accepted.
            let times = sealed.chain(slave.open.as_ref().map(|open| open.at_ms)).filter(|at_ms| *at_ms > 0);
            let Some((from_ms, to_ms)) = times.clone().min().zip(times.max()) else { continue };

            let subject = format!("{DENIED_SUBJECT_PREFIX}{}", slave.slave);
            let to_ms = (to_ms - to_ms % SLOT_MS).max(from_ms);
            notices.push(SlaveNotice {
                detail: "its agent's user may not report for that slave".to_owned(),
                ..notice(&slave.slave, NoticeKind::Unreadable, &subject, from_ms, to_ms)
            });
        }
        notices
    }
}
