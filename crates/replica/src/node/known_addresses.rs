//! Saves the addresses at which the peers may be found. The membership only has a peer's announced address, so a node
//! that restarts would otherwise lose contact with the peers that have not moved there yet.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use quartermaster_system::durable;
use tokio::time::sleep;

use super::shared::Shared;
use crate::host;

/// The name of the file in the data directory. Releases before 0.7 ignore it.
const FILE: &str = "peers.toml";
/// Interval at which changes are saved.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Delay after a failure to write the file.
const RETRY_DELAY: Duration = Duration::from_secs(10);

/// The addresses of each peer, by node id.
pub(super) type KnownAddresses = BTreeMap<u64, Vec<String>>;

/// Returns the addresses that were saved in `dir`. A node can start without them. This function blocks.
pub(super) fn recall(dir: &Path) -> KnownAddresses {
    read(dir).unwrap_or_else(|error| {
        if error.kind() != ErrorKind::NotFound {
            tracing::warn!(%error, "ignoring {FILE}");
        }
        KnownAddresses::new()
    })
}

/// Saves every change until the task is aborted.
pub(super) async fn watch(shared: Arc<Shared>) {
    let mut saved = KnownAddresses::new();
    loop {
        sleep(POLL_INTERVAL).await;
        let known = shared.peers.known_addresses();
        if known == saved || !knows_the_members(&shared) {
            continue;
        }

        let dir = shared.storage.dirs.root.clone();
        let addresses = known.clone();
        match host::file_io(move || write(&dir, &addresses)).await {
            Ok(()) => saved = known,
            Err(error) => {
                tracing::warn!(%error, "cannot write {FILE}; will retry");
                sleep(RETRY_DELAY).await;
            }
        }
    }
}

/// Saves the last changes of a node that is stopping. This function blocks.
pub(super) fn save(shared: &Shared) {
    if knows_the_members(shared)
        && let Err(error) = write(&shared.storage.dirs.root, &shared.peers.known_addresses())
    {
        tracing::warn!(%error, "cannot write {FILE}");
    }
}

fn knows_the_members(shared: &Shared) -> bool {
    shared.has_served.load(Ordering::Relaxed)
}

fn read(dir: &Path) -> io::Result<KnownAddresses> {
    let text = quartermaster_types::text::read(&dir.join(FILE))?;
    let table: BTreeMap<String, Vec<String>> = toml::from_str(&text).map_err(io::Error::other)?;
    table.into_iter().map(|(node, addresses)| Ok((node.parse().map_err(io::Error::other)?, addresses))).collect()
}

/// Writes the file, unless it already contains these addresses.
fn write(dir: &Path, known: &KnownAddresses) -> io::Result<()> {
    if read(dir).unwrap_or_default() == *known {
        return Ok(());
    }

    let table: BTreeMap<_, _> = known.iter().map(|(node, addresses)| (node.to_string(), addresses)).collect();
    durable::replace(&dir.join(FILE), toml::to_string(&table).map_err(io::Error::other)?.as_bytes(), durable::PUBLIC)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_damaged_file_is_ignored_and_replaced() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join(FILE), "two = [\"n2.example:8090\"]").unwrap();
        assert_eq!(recall(dir.path()), KnownAddresses::new());

        let known = KnownAddresses::from([(2, vec!["n2.example:8090".to_owned(), "[2001:db8::2]:8090".to_owned()])]);
        write(dir.path(), &known).unwrap();
        assert_eq!(recall(dir.path()), known);
    }
}
