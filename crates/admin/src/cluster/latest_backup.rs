//! Finds the backup to restore. An earlier one brings back whatever was withdrawn after it, and the names of scheduled
//! files sort by node first, so the latest is easy to miss.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::BufReader;
use std::path::{Path, PathBuf};

use quartermaster_api::backup::{self, Head};
use quartermaster_types::quantity::counted;

use crate::backup::verify;
use crate::{Failure, files, print};

/// Returns the latest intact backup in a directory, or else `path` itself. Unless `may_be_older` is set, that file must be
/// the latest of its cluster in its directory. `trusted` has the CAs under which a backup must be signed.
pub(super) async fn choose(path: &Path, may_be_older: bool, trusted: &str) -> Result<PathBuf, Failure> {
    if path.is_dir() {
        return of_directory(path, trusted).await;
    }

    // A pipe can be read only once, and the restore itself reports a file that is no backup.
    let Some(given) = (path.is_file() && !may_be_older).then(|| head(path)).flatten() else {
        return Ok(path.to_owned());
    };
    let mut later = list(files::parent(path));
    later.retain(|(_, other)| other.cluster_id == given.cluster_id && other.seq > given.seq);
    let Some((file, latest)) = first_intact(later, trusted).await else { return Ok(path.to_owned()) };

    let records = counted(latest.seq - given.seq, "more record");
    let (path, file) = (path.display(), file.display());
    Err(Failure::refused(format!(
        "{path} is from {}, but {file} is from {}, and has {records}",
        given.time, latest.time
    ))
    .hint("restore that file, or add --older to go back on purpose"))
}

async fn of_directory(dir: &Path, trusted: &str) -> Result<PathBuf, Failure> {
    let backups = list(dir);
    let ids: BTreeSet<&str> = backups.iter().map(|(_, head)| head.cluster_id.as_str()).collect();
    if ids.len() > 1 {
        let ids = Vec::from_iter(ids).join(", ");
        return Err(Failure::refused(format!("{} has backups of several clusters: {ids}", dir.display()))
            .hint("name one file; `quartermaster backup inspect FILE` shows its cluster and its time"));
    }

    let latest = first_intact(backups, trusted).await.map(|(file, _)| file);
    latest.ok_or_else(|| Failure::usage(format!("{} has no intact backup that can be read", dir.display())))
}

/// Returns the backups in a directory, the one with the most records first.
fn list(dir: &Path) -> Vec<(PathBuf, Head)> {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    let paths = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_file())).map(|entry| entry.path());
    let mut backups: Vec<_> = paths.filter_map(|path| head(&path).map(|head| (path, head))).collect();
    backups.sort_by_key(|(_, head)| Reverse((head.seq, head.made)));
    backups
}

fn head(file: &Path) -> Option<Head> {
    backup::head(BufReader::new(File::open(file).ok()?)).ok()
}

async fn first_intact(backups: Vec<(PathBuf, Head)>, trusted: &str) -> Option<(PathBuf, Head)> {
    for (file, head) in backups {
        match verify(&file, &file, Some(trusted.to_owned())).await {
            Ok(_) => return Some((file, head)),
            Err(failure) => {
                print::say(&print::plain(&format!("warning: skipping a later backup: {}", failure.message)))
            }
        }
    }
    None
}
