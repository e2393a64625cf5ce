//! Validates the license folder and the backup folder.

use std::path::{Path, PathBuf};

use super::{ConfigError, NodeConfig, invalid};

pub(super) fn check(config: &NodeConfig) -> Result<(), ConfigError> {
    let folders = [("license_folder", &config.license_folder), ("backup_folder", &config.backup_folder)];
    for (name, folder) in folders {
        if let Some(folder) = folder.as_ref().filter(|folder| !folder.is_absolute()) {
            return Err(invalid(format!("{name} {} is not an absolute path", folder.display())));
        }
    }

    let Some(folder) = &config.backup_folder else { return Ok(()) };
    // The folder need not exist yet: if a share is mounted late, backups should fail, but the node should still start.
    if resolve_links(folder).starts_with(resolve_links(&config.data_dir)) {
        let folder = folder.display();
        return Err(invalid(format!("backup_folder {folder} is inside the data directory, and would be lost with it")));
    }
    Ok(())
}

/// Canonicalizes the longest prefix of `path` that exists, and appends the rest unchanged.
fn resolve_links(path: &Path) -> PathBuf {
    let resolved = |prefix: &Path| Some(prefix.canonicalize().ok()?.join(path.strip_prefix(prefix).ok()?));
    path.ancestors().find_map(resolved).unwrap_or_else(|| path.to_owned())
}

#[cfg(test)]
mod tests {
    use crate::config::Settings;

    #[test]
    fn backup_folder_must_be_outside_the_data_directory() {
        let dir = tempfile::tempdir().expect("a directory");
        let (data, backups) = (dir.path().join("n1"), dir.path().join("backups"));
        std::fs::create_dir_all(data.join("backups")).expect("made");
        let decide = |folder: &std::path::Path| {
            Settings { backup_folder: Some(folder.to_owned()), ..Settings::default() }.decide(data.clone())
        };
        let refusal = |folder: &std::path::Path| decide(folder).expect_err("refused").to_string();
        assert!(refusal(&data.join("backups")).contains("inside the data directory"));
        assert!(refusal(&data.join("../n1/backups")).contains("inside the data directory"));
        std::os::unix::fs::symlink(&data, dir.path().join("link")).expect("linked");
        assert!(refusal(&dir.path().join("link/missing")).contains("inside the data directory"));
        assert!(refusal("backups".as_ref()).contains("absolute"));
        assert_eq!(decide(&backups).expect("it may be mounted later").backup_folder, Some(backups.clone()));
    }
}
