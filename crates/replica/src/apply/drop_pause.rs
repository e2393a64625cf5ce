//! Remembers that dropping days has not freed the expected space, for example because file system snapshots still hold the
//! deleted files. It is a file, because a node on a full disk may restart every few seconds.

use std::fs;
use std::path::PathBuf;

use crate::cluster::clock::wall;

/// Time to wait before dropping more days.
const PAUSE_MS: u64 = 3_600_000;

/// The path of a file with the time of a drop.
pub(super) struct DropPause(pub(super) PathBuf);

impl DropPause {
    pub(super) fn begin(&self) {
        if let Err(error) = fs::write(&self.0, wall().0.to_string()) {
            tracing::warn!(%error, "cannot record that usage records are dropped early");
        }
    }

    pub(super) fn end(&self) {
        crate::ignore(fs::remove_file(&self.0));
    }

    pub(super) fn is_active(&self) -> bool {
        let Ok(text) = fs::read_to_string(&self.0) else { return false };
        if let Ok(began) = text.parse() {
            return wall().0.abs_diff(began) < PAUSE_MS;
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
        pause().begin();
        assert!(pause().is_active());
        pause().end();
        assert!(!pause().is_active());

        for (text, is_active) in [(String::new(), true), ((wall().0 - PAUSE_MS).to_string(), false)] {
            fs::write(pause().0, text).unwrap();
            assert_eq!(pause().is_active(), is_active);
        }
    }
}
