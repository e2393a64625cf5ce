//! The files about rescues in a node's data directory. All functions here block.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use quartermaster_system::durable;
use quartermaster_system::identity::RescueNotice;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// The notices that a rescued node shows to old nodes.
const OWN: &str = "rescued.toml";
/// The notice that has stopped an old node.
const OBEYED: &str = "given-up.toml";
/// The rescues that the operator has overridden. Only a command writes this file, so it needs no lock against the node.
const IGNORED: &str = "ignored-rescues.toml";

#[derive(Default, Serialize, Deserialize)]
struct Notices {
    notices: Vec<RescueNotice>,
}

#[derive(Default, Serialize, Deserialize)]
struct Ignored {
    /// The ids of the rescued clusters.
    clusters: Vec<String>,
}

/// Returns the notices of the rescues of the data in `dir`.
pub(crate) fn own_notices(dir: &Path) -> io::Result<Vec<RescueNotice>> {
    read(&dir.join(OWN)).map(|file: Notices| file.notices)
}

/// Stores the notice that the rescued node in `dir` shows to the old cluster. Those for earlier clusters are kept.
///
/// # Errors
/// Fails if the file cannot be read or written.
pub fn add_rescue_notice(dir: &Path, notice: RescueNotice) -> io::Result<()> {
    // An interrupted rescue may have left a notice about a cluster that never came to be.
    let mut notices = own_notices(dir)?;
    notices.retain(|earlier| earlier.old_cluster != notice.old_cluster);
    notices.push(notice);
    write(&dir.join(OWN), &Notices { notices })
}

pub(super) fn save_obeyed(dir: &Path, notice: &RescueNotice) -> io::Result<()> {
    write(&dir.join(OBEYED), &Notices { notices: vec![notice.clone()] })
}

/// Returns the notice that keeps the node of `cluster` in `dir` from starting, if any.
///
/// # Errors
/// Fails if a file cannot be read.
pub fn obeyed_rescue_notice(dir: &Path, cluster: &str) -> io::Result<Option<RescueNotice>> {
    let Notices { notices } = read(&dir.join(OBEYED))?;
    let ignored = ignored(dir)?;
    Ok(notices.into_iter().find(|notice| notice.old_cluster == cluster && !ignored.contains(&notice.new_cluster)))
}

pub(super) fn ignored(dir: &Path) -> io::Result<Vec<String>> {
    read(&dir.join(IGNORED)).map(|file: Ignored| file.clusters)
}

/// Makes the node in `dir` ignore the rescue that has created `new_cluster`. The node may be running. Returns the path
/// of the file that records this.
///
/// # Errors
/// Fails if the file cannot be read or written.
pub fn ignore_rescue(dir: &Path, new_cluster: &str) -> io::Result<PathBuf> {
    let mut clusters = ignored(dir)?;
    clusters.retain(|cluster| cluster != new_cluster);
    clusters.push(new_cluster.to_owned());

    let path = dir.join(IGNORED);
    write(&path, &Ignored { clusters })?;
    Ok(path)
}

/// Reads a file. One that does not exist counts as empty.
fn read<T: DeserializeOwned + Default>(path: &Path) -> io::Result<T> {
    let parsed = match quartermaster_types::text::read(path) {
        Ok(text) => toml::from_str(&text).map_err(io::Error::other),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(T::default()),
        Err(error) => Err(error),
    };
    parsed.map_err(|error| io::Error::other(format!("cannot read {}: {error}", path.display())))
}

fn write(path: &Path, content: &impl Serialize) -> io::Result<()> {
    let text = toml::to_string(content).map_err(io::Error::other)?;
    let written = durable::replace(path, text.as_bytes(), durable::PUBLIC);
    written.map_err(|error| io::Error::other(format!("cannot write {}: {error}", path.display())))
}
