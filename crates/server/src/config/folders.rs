//! Checks the folders that a node reads from or writes to besides its data directory.

use std::path::{Path, PathBuf};

use super::{ConfigError, NodeConfig, refused};

pub(super) fn check(config: &NodeConfig) -> Result<(), ConfigError> {
    let folders = [("license_folder", &config.license_folder), ("backup_folder", &config.backup_folder)];
    for (name, folder) in folders {
        if let Some(folder) = folder.as_ref().filter(|folder| !folder.is_absolute()) {
            return Err(refused(format!("{name} {} is not an absolute path", folder.display())));
        }
    }
    let Some(folder) = &config.backup_folder else { return Ok(()) };
    // It need not exist: a share that is mounted late fails the backups until then, and must not keep the node down.
    if real(folder).starts_with(real(&config.data_dir)) {
        let folder = folder.display();
        return Err(refused(format!("backup_folder {folder} is inside the data directory, and would be lost with it")));
    }
    Ok(())
}

/// The path without links and `..`, as far as it exists.
fn real(path: &Path) -> PathBuf {
    let resolved = |part: &Path| Some(part.canonicalize().ok()?.join(path.strip_prefix(part).ok()?));
    path.ancestors().find_map(resolved).unwrap_or_else(|| path.to_owned())
}

#[cfg(test)]
mod tests {
    use crate::config::Settings;

    #[test]
    fn backups_are_kept_apart_from_the_data() {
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
