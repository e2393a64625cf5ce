//! Converts settings and backups to their API form.

use std::collections::BTreeMap;

use quartermaster_core::domain::cluster::backup::Backup;
use quartermaster_core::domain::cluster::settings::Settings;

use crate::native::schema;

/// Settings as the API and the journal show them, without the policies.
pub(in crate::native) fn settings(settings: &Settings) -> schema::Settings {
    schema::Settings {
        zone: settings.zone.to_string(),
        retention_days: settings.retention_days,
        retention_bytes: settings.retention_bytes,
        report_interval_ms: settings.report_interval_ms,
        silent_after_ms: settings.silent_after_ms,
        squash_threshold: settings.squash_threshold,
        lockout_failures: settings.lockout_failures,
        lockout_ms: settings.lockout_ms,
        session_ms: settings.session_ms,
        policies: BTreeMap::new(),
        day_ends: None,
        backup_every_ms: None,
        backup_keep: None,
        deletes_days: false,
        etag: None,
    }
}

pub(in crate::native) fn backup(backup: &Backup) -> schema::Backup {
    schema::Backup {
        node: backup.node,
        began: backup.began.into(),
        ended: backup.ended.into(),
        seq: backup.seq,
        bytes: backup.bytes,
        error: (!backup.error.is_empty()).then(|| backup.error.to_string()),
        scheduled: backup.scheduled,
    }
}
