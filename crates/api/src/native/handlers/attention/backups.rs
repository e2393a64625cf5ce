//! Attention items for scheduled backups.

use quartermaster_core::domain::cluster::backup::Backups;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::Moment;
use quartermaster_presentation::health::{ItemBuilder as _, item, kinds};
use quartermaster_types::duration;

use crate::Context;
use crate::native::schema::{AttentionItem, Severity, Topic};

/// How long an overdue backup may take. The alert `BackupTooOld` waits equally long.
const GRACE_MS: u64 = 3_600_000;

/// Corrects the items about backups, which were made without knowing the schedule.
pub(super) fn apply_schedule(items: &mut Vec<AttentionItem>, cx: &Context, state: &State, now: Moment) {
    let backups = &state.backups;
    if backups.every_ms == 0 {
        return;
    }

    items.retain(|item| !kinds::BACKUP_OLD.includes(item));
    if let Some(item) = no_backup_folder(cx) {
        items.retain(|item| !kinds::NO_BACKUP.includes(item));
        items.push(item);
    } else if !items.iter().any(|item| kinds::BACKUP_FAILED.includes(item)) {
        items.extend(overdue(backups, now));
    }
}

/// Returns a warning if no scheduled backup has succeeded for two intervals.
fn overdue(backups: &Backups, now: Moment) -> Option<AttentionItem> {
    // A new or shorter schedule finds an old backup, but starts the next one at once.
    if backups.running.is_some_and(|(_, began)| now <= began.plus_ms(GRACE_MS)) {
        return None;
    }
    let last = backups.last_success(now).or_else(|| Some(backups.good.as_ref()?.ended))?;
    if now <= last.plus_ms(2 * backups.every_ms + GRACE_MS) {
        return None;
    }

    let text = format!("no scheduled backup has succeeded for {}", duration::rough(now.seconds() - last.seconds()));
    let step = "check the logs of the nodes that have a backup_folder, and the disk of that folder";
    Some(item(Severity::Warn, Topic::Cluster, kinds::BACKUP_OLD, text).next(step, ""))
}

/// Returns a warning if backups are scheduled but no node can make them. A node that is down or runs an older release
/// is assumed to have a folder.
fn no_backup_folder(cx: &Context) -> Option<AttentionItem> {
    let members = cx.replica.status().members;
    if members.is_empty() || members.iter().any(|member| !member.report.lacks_backup_folder) {
        return None;
    }

    let text = "backups are scheduled, but no node has a backup_folder";
    let step = "set backup_folder in the configuration of at least one node, and restart that node";
    Some(item(Severity::Warn, Topic::Cluster, kinds::NO_BACKUP_FOLDER, text).next(step, ""))
}
