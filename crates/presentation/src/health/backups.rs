//! Findings about backups. They have no name, because the nodes take turns, and the fault stays the same.

use quartermaster_core::domain::cluster::backup;
use quartermaster_core::domain::time::Moment;
use quartermaster_types::api::{Cluster, Remedy};
use quartermaster_types::duration::{self, DAY_MS};

use super::attention::fact;
use super::{Advice, Finding, failed_backup, kinds};

/// Without a schedule, the last verified backup is too old after this many days.
const MAX_AGE_DAYS: u64 = 7;
/// How long an overdue backup may take. The alert `BackupTooOld` waits equally long.
const GRACE_MS: u64 = 3_600_000;

/// What a node knows about scheduled backups, beyond the cluster's status.
pub struct Schedule<'a> {
    pub backups: &'a backup::Backups,
    /// False if no node can make them.
    pub has_folder: bool,
}

pub(super) fn findings<'a>(
    cluster: &'a Cluster,
    schedule: Option<Schedule<'_>>,
) -> impl Iterator<Item = Finding<'a>> + use<'a> {
    let failed = failed(cluster);
    let lacking = match schedule {
        Some(Schedule { has_folder: false, .. }) => Some(no_folder()),
        _ if failed.is_some() => None,
        Some(Schedule { backups, .. }) => overdue(backups, Moment(cluster.time.millis())).or_else(|| missing(cluster)),
        None => old(cluster).or_else(|| missing(cluster)),
    };
    failed.into_iter().chain(lacking)
}

fn failed(cluster: &Cluster) -> Option<Finding<'_>> {
    let (backup, failure) = failed_backup(cluster)?;
    Some(fact(kinds::BACKUP_FAILED).worded(move || {
        let advice = if backup.scheduled {
            Advice::new("check that node's log, and that its backup_folder is mounted, writable and not full", "")
        } else {
            Advice::new("check that node's log, and create the backup again", "backup save FILE")
        };
        (format!("the last backup {failure}"), advice)
    }))
}

fn no_folder() -> Finding<'static> {
    fact(kinds::NO_BACKUP_FOLDER).worded(|| {
        let step = "set backup_folder in the configuration of at least one node, and restart that node";
        ("backups are scheduled, but no node has a backup_folder".to_owned(), Advice::new(step, ""))
    })
}

/// Returns a warning if no scheduled backup has succeeded for two intervals.
fn overdue(backups: &backup::Backups, now: Moment) -> Option<Finding<'static>> {
    // A new or shorter schedule finds an old backup, but starts the next one at once.
    if backups.running.is_some_and(|(_, began)| now <= began.plus_ms(GRACE_MS)) {
        return None;
    }
    let last = backups.last_success(now).or_else(|| Some(backups.good.as_ref()?.ended))?;
    if now <= last.plus_ms(2 * backups.every_ms + GRACE_MS) {
        return None;
    }

    Some(fact(kinds::BACKUP_OLD).worded(move || {
        let text = format!("no scheduled backup has succeeded for {}", duration::rough(now.seconds() - last.seconds()));
        (text, Advice::new("check the logs of the nodes that have a backup_folder, and the disk of that folder", ""))
    }))
}

fn old(cluster: &Cluster) -> Option<Finding<'_>> {
    let good = cluster.backups.as_ref()?.last_good.as_ref()?;
    let age_ms = cluster.time.millis().saturating_sub(good.ended.millis());
    let words = move || (format!("the last verified backup is {} old", duration::rough(age_ms / 1_000)), create_one());
    (age_ms > MAX_AGE_DAYS * DAY_MS).then(|| fact(kinds::BACKUP_OLD).worded(words))
}

fn missing(cluster: &Cluster) -> Option<Finding<'_>> {
    let words = || ("no backup has been verified yet".to_owned(), create_one());
    cluster.backups.as_ref()?.last_good.is_none().then(|| fact(kinds::NO_BACKUP).worded(words))
}

fn create_one() -> Advice {
    let step = "create a backup, and schedule regular backups in the settings";
    Advice::new(step, "backup save FILE").offer(Remedy::EditSettings, "")
}

#[cfg(test)]
mod tests {
    use quartermaster_types::api::{AttentionItem, Backup, Backups, Member, Timestamp};

    use super::*;

    fn day(number: u64) -> Timestamp {
        Timestamp::from_millis(number * DAY_MS)
    }

    fn backup(cluster: &Cluster) -> Option<AttentionItem> {
        findings(cluster, None).map(Finding::into_item).next()
    }

    #[test]
    fn missing_failed_and_old_backups_are_listed() {
        let kind = |last, last_good| {
            let backups = Some(Backups { last, last_good, ..Backups::default() });
            backup(&Cluster { backups, time: day(10), ..Cluster::default() }).map(|item| item.kind)
        };
        let made = |number| Some(Backup { ended: day(number), ..Backup::default() });
        assert_eq!(kind(None, None).as_deref(), Some("no_backup"));
        assert_eq!(kind(made(4), made(4)), None);
        assert_eq!(kind(made(2), made(2)).as_deref(), Some("backup_old"));
        let failed = Some(Backup { error: Some("disk full".into()), ..Backup::default() });
        assert_eq!(kind(failed, made(9)).as_deref(), Some("backup_failed"));
    }

    #[test]
    fn a_failed_scheduled_backup_warns_only_while_there_is_a_schedule() {
        let failed = Some(Backup { scheduled: true, error: Some("disk full".into()), ..Backup::default() });
        let saved = |number| Some(Backup { ended: day(number), ..Backup::default() });

        for (every_ms, last, last_good, expected) in [
            (Some(DAY_MS), saved(9), saved(9), Some("backup_failed")),
            (None, saved(9), saved(9), Some("backup_failed")),
            (Some(0), saved(9), saved(9), None),
            (Some(0), failed.clone(), saved(9), None),
            (Some(0), saved(2), saved(2), Some("backup_old")),
        ] {
            let backups = Some(Backups { every_ms, last, last_scheduled: failed.clone(), last_good, running: None });
            let item = backup(&Cluster { backups, time: day(10), ..Cluster::default() });
            assert_eq!(item.map(|item| item.kind).as_deref(), expected, "{every_ms:?}");
        }
    }

    #[test]
    fn a_failed_backup_names_its_node_only_in_the_text() {
        for (node, scheduled, name, advice) in
            [(2, true, "n2", "backup_folder"), (7, true, "7", "backup_folder"), (2, false, "n2", "backup again")]
        {
            let last = Some(Backup { node, scheduled, error: Some("disk full".into()), ..Backup::default() });
            let backups = Some(Backups { last, ..Backups::default() });
            let members = vec![Member { id: 2, name: "n2".into(), ..Member::default() }];
            let item = backup(&Cluster { backups, members, ..Cluster::default() }).unwrap();

            assert_eq!(item.text, format!("the last backup failed on node {name}: disk full"));
            assert!(item.next_step.contains(advice), "{item:?}");
            assert_eq!((item.name, item.command.is_none()), (None, scheduled));
        }
    }
}
