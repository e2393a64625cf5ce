//! Backs off after the cluster or a source rejects a login. A few wrong passwords lock out the user and this machine's
//! address, so the agent retries only after the lockout time or when its credential file changes. The backoff is stored
//! on disk, because a timer or a service manager may restart the agent every few seconds.

use std::fs;
use std::io::IsTerminal as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;
use std::time::Duration;

use quartermaster_client::ClientError;
use quartermaster_types::api::ID_TOKEN_REJECTED;
use serde::{Deserialize, Serialize};

use crate::files::watched;
use crate::spool::disk::Disk;

/// The file in the state directory.
const NAME: &str = "refused-login";
/// Delay after a rejected login: the default lockout time plus a minute, so that the cluster has forgotten the failure.
/// If a node reports a longer lockout, the agent waits that long.
const LOCK_OUT_MS: u64 = 16 * 60_000;
/// The longest lockout that a cluster can be configured with.
const MAX_LOCK_OUT_MS: u64 = 24 * 3_600_000;

/// A file's inode, size and times, which change whenever it is written, replaced or touched. It is `None` for a missing
/// file. Stamps are only compared as a whole, and are stored as JSON arrays.
type Stamp = Option<(u64, u64, i64, i64, i64, i64)>;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct RefusedLogin {
    at_ms: u64,
    wait_ms: u64,
    /// The longest lockout so far.
    lock_out_ms: u64,
    /// The credential files as they were when the login was rejected.
    files: Vec<Stamp>,
}

/// The state of the agent's login.
#[derive(Debug)]
pub(crate) struct Login {
    disk: Disk,
    /// The name of the file in the state directory that stores `refused`.
    record: String,
    /// The name of the server, for log messages.
    server: String,
    /// The files with the credential; none if it was typed.
    files: Vec<PathBuf>,
    /// The files as they were when the credential was read.
    stamps_when_read: Vec<Stamp>,
    refused: Option<RefusedLogin>,
}

impl Login {
    pub(crate) fn open(disk: Disk, files: Vec<PathBuf>) -> Login {
        Login::named(disk, files, NAME.to_owned(), "the cluster".to_owned())
    }

    /// Returns the login at a source, which is another license server. `key` makes the name of its state file unique.
    pub(crate) fn of_source(disk: Disk, files: Vec<PathBuf>, name: &str, key: &str) -> Login {
        Login::named(disk, files, format!("{NAME}-{key}"), format!("source {name}"))
    }

    fn named(disk: Disk, files: Vec<PathBuf>, record: String, server: String) -> Login {
        // If the record cannot be read, the worst case is one extra attempt.
        let bytes = disk.read(&record).ok().flatten().unwrap_or_default();
        // A credential that is typed interactively may be different this time.
        let typed = files.is_empty() && std::io::stdin().is_terminal();
        let refused = if typed { None } else { serde_json::from_slice(&bytes).ok() };
        Login { disk, record, server, files, stamps_when_read: Vec::new(), refused }
    }

    /// Returns true if the credential is in files, and can be read again.
    pub(crate) const fn has_files(&self) -> bool {
        !self.files.is_empty()
    }

    fn stamps(&self) -> Vec<Stamp> {
        let stamp = |path: &PathBuf| {
            let metadata = fs::metadata(path).ok()?;
            Some((
                metadata.ino(),
                metadata.size(),
                metadata.ctime(),
                metadata.ctime_nsec(),
                metadata.mtime(),
                metadata.mtime_nsec(),
            ))
        };
        self.files.iter().map(stamp).collect()
    }

    /// Call this before the credential is read. Syncs files that are new, so that a power cut does not leave them
    /// empty.
    pub(crate) fn will_read(&mut self) {
        let stamps = self.stamps();
        if stamps != self.stamps_when_read {
            for path in self.files.iter().filter(|path| path.is_file()) {
                if let Err(error) = watched::open(path).and_then(|file| file.sync()) {
                    tracing::debug!(path = %path.display(), %error, "cannot sync the credential file");
                }
            }
        }
        self.stamps_when_read = stamps;
    }

    /// Returns true if the files have changed since the credential was read.
    pub(crate) fn has_changed(&self) -> bool {
        self.stamps_when_read != self.stamps()
    }

    /// Returns the remaining backoff after a rejected login, if any.
    pub(crate) fn wait(&mut self, now_ms: u64) -> Option<Duration> {
        let stamps = self.stamps();
        let refused = self.refused.as_mut().filter(|refused| refused.files == stamps)?;
        // The clock may have been set back.
        refused.at_ms = refused.at_ms.min(now_ms);
        let remaining_ms =
            (refused.at_ms + refused.wait_ms).checked_sub(now_ms).filter(|remaining_ms| *remaining_ms > 0)?;
        Some(Duration::from_millis(remaining_ms))
    }

    /// Records that the cluster refused the credential that was read last.
    pub(crate) fn refuse(&mut self, retry_after: Option<Duration>, now_ms: u64) {
        // Use the lockout time that the node reports, if any.
        let retry_after_ms = retry_after
            .map(|retry_after| u64::try_from(retry_after.as_millis()).unwrap_or(u64::MAX).min(MAX_LOCK_OUT_MS) + 1_000);
        let previous_lock_out_ms = self.refused.as_ref().map_or(LOCK_OUT_MS, |refused| refused.lock_out_ms);
        let lock_out_ms = previous_lock_out_ms.max(retry_after_ms.unwrap_or_default());
        let wait_ms = retry_after_ms.unwrap_or(lock_out_ms);

        tracing::error!(
            files = ?self.files,
            seconds = wait_ms / 1_000,
            "{} rejected the login; the agent will retry after a delay, or as soon as the credential file is \
                 modified or touched",
            self.server
        );

        let refused = RefusedLogin { at_ms: now_ms, wait_ms, lock_out_ms, files: self.stamps_when_read.clone() };
        self.write(&serde_json::to_vec(&refused).unwrap_or_default());
        self.refused = Some(refused);
    }

    /// Records that the cluster accepted the credential.
    pub(crate) fn accept(&mut self) {
        if self.refused.take().is_some() {
            self.write(b"");
        }
    }

    fn write(&self, record: &[u8]) {
        if let Err(error) = self.disk.replace(&self.record, record) {
            tracing::warn!(%error, "cannot write {}; after a restart, the agent may retry the login too early", self.record);
        }
    }
}

/// Returns true if the cluster did not accept the credential, or locked the user out. A rejected ID token does not
/// count: it causes no lockout, and may be accepted as soon as an administrator adds a trust rule.
pub(crate) fn is_refused(error: &ClientError) -> bool {
    match error {
        _ if error.is_foreign() => false,
        ClientError::Refused { status, error, .. } => {
            (*status == 401 && error.code != ID_TOKEN_REJECTED) || error.code == "locked_out"
        }
        ClientError::Config(_)
        | ClientError::NoNode { .. }
        | ClientError::NotServed { .. }
        | ClientError::Unknown { .. }
        | ClientError::Strange { .. } => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: u64 = 60_000;

    #[test]
    fn a_refused_login_is_tried_once_per_lock_out_time_until_its_file_changes() {
        let dir = tempfile::tempdir().expect("a directory");
        let file = dir.path().join("password");
        fs::write(&file, "old").expect("written");
        let open = || Login::open(Disk::new(dir.path()), vec![file.clone()]);
        let mut login = open();
        login.will_read();
        assert_eq!(login.wait(0), None);
        login.refuse(None, MINUTE);
        // The backoff survives a restart, and a clock that is set back.
        for mut login in [login, open()] {
            assert_eq!(login.wait(2 * MINUTE), Some(Duration::from_mins(15)));
            assert_eq!(login.wait(17 * MINUTE), None);
            assert_eq!(login.wait(0), Some(Duration::from_mins(16)));
        }
        // The user is locked out for longer, and is then refused again.
        let mut login = open();
        login.will_read();
        for (asked, seconds) in [(Some(30), 31), (None, 16 * 60), (Some(7_200), 7_201), (None, 7_201)] {
            login.refuse(asked.map(Duration::from_secs), 0);
            assert_eq!(login.wait(0), Some(Duration::from_secs(seconds)));
        }
        fs::write(&file, "newer").expect("written");
        assert!(login.has_changed());
        assert_eq!((login.wait(0), open().wait(0)), (None, None));
        login.accept();
        assert_eq!(open().refused, None);
    }
}
