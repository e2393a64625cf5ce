//! Pauses the early dropping of usage records if the last drop has not freed the expected space, for example because
//! file system snapshots still hold the deleted files. The pause is stored in a file, because a node on a full disk may
//! restart every few seconds.
//!
//! An operator can end the pause by removing the files `dropped-*` from the data directory.

use std::fs;
use std::path::PathBuf;

use crate::cluster::clock::wall;

/// Time to wait before dropping more days.
const PAUSE_MS: u64 = 3_600_000;

/// The path of a file with two numbers: the time of a drop, and the free space above which that drop counts as
/// successful.
pub(super) struct DropPause(pub(super) PathBuf);

impl DropPause {
    /// Begins a pause after a drop that should raise the free space from `free` to `expected_free` bytes. That is an
    /// estimate, so half of the expected gain is enough to end the pause.
    pub(super) fn begin(&self, free: u64, expected_free: u64) {
        if let Err(error) = fs::write(&self.0, format!("{} {}", wall().0, free.midpoint(expected_free))) {
            tracing::warn!(%error, "cannot record that usage records are dropped early");
        }
    }

    pub(super) fn end(&self) {
        crate::ignore(fs::remove_file(&self.0));
    }

    /// Returns true if the last drop is recent, and the `free` bytes have not exceeded its target.
    pub(super) fn is_active(&self, free: u64) -> bool {
        let Ok(text) = fs::read_to_string(&self.0) else { return false };
        if let Some((began, target)) = text.split_once(' ')
            && let Ok(began) = began.parse()
            && let Ok(target) = target.parse::<u64>()
        {
            return free <= target && wall().0.abs_diff(began) < PAUSE_MS;
        }

        // The disk had room for the file, but not for its content.
        let age = fs::metadata(&self.0).and_then(|file| file.modified()).ok().and_then(|time| time.elapsed().ok());
        age.is_some_and(|age| age.as_millis() < PAUSE_MS.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pause_outlasts_its_process_but_not_an_hour() {
        let dir = tempfile::tempdir().unwrap();
        let pause = || DropPause(dir.path().join("pause"));
        pause().begin(100, 200);
        assert!(!pause().is_active(180), "a drop that frees a little less than expected has worked");
        assert!(pause().is_active(110));
        pause().end();
        assert!(!pause().is_active(110));

        for (text, is_active) in [(String::new(), true), (format!("{} 150", wall().0 - PAUSE_MS), false)] {
            fs::write(pause().0, text).unwrap();
            assert_eq!(pause().is_active(110), is_active);
        }
    }
}
