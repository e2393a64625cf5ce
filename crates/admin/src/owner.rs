//! Keeps a node's files accessible to the service's user.

use std::fs;
use std::os::unix::fs::{MetadataExt as _, lchown};
use std::path::Path;

use quartermaster_cli::Failure;
use quartermaster_server::setup::dirs::LOST_AND_FOUND;

/// Recursively changes the owner of `path` to that of the data directory. The command may run as root, but the
/// service's user must be able to write there.
pub(super) fn give_to_owner_of(data_dir: &Path, path: &Path) -> Result<(), Failure> {
    fn give(path: &Path, owner: (u32, u32)) -> std::io::Result<()> {
        if path.ends_with(LOST_AND_FOUND) {
            return Ok(());
        }
        let metadata = fs::symlink_metadata(path)?;
        if (metadata.uid(), metadata.gid()) != owner {
            lchown(path, Some(owner.0), Some(owner.1))?;
        }
        if metadata.is_dir() {
            for entry in fs::read_dir(path)? {
                give(&entry?.path(), owner)?;
            }
        }
        Ok(())
    }

    let given = fs::metadata(data_dir).and_then(|dir| give(path, (dir.uid(), dir.gid())));
    given.map_err(|error| {
        Failure::failed(format!("cannot change the owner of {}: {error}", path.display()))
            .hint("use chown to give it the same owner as the data directory")
    })
}
