//! Resolves the peers' host names in the background and saves their addresses for the next start.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use quartermaster_dns::{Problem, host_name, resolver};
use quartermaster_system::durable;
use tokio::time::{Instant, sleep};

use crate::host;
use crate::node::shared::Shared;
use crate::types::LookupProblem;

/// The name of the address file in the data directory. It is only a cache, and earlier releases ignore it.
const FILE: &str = "addresses.toml";
/// Interval at which the results of lookups are logged and saved.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Interval between lookups while no connection is being opened, so that a failing name server is noticed early.
const REFRESH_INTERVAL: Duration = Duration::from_secs(10);

/// The addresses of each host. The last one that completed a greeting comes first.
type Addresses = BTreeMap<String, Vec<IpAddr>>;

/// Seeds the resolver with the addresses that were saved in `dir`. This function blocks.
pub fn recall_addresses(dir: &Path) {
    match read(dir) {
        Ok(saved) => {
            for (host, addresses) in &saved {
                resolver().remember(host, addresses);
            }
        }
        Err(error) if error.kind() == ErrorKind::NotFound => {}
        Err(error) => tracing::warn!(%error, "ignoring {FILE}"),
    }
}

fn read(dir: &Path) -> io::Result<Addresses> {
    toml::from_str(&quartermaster_types::text::read(&dir.join(FILE))?).map_err(io::Error::other)
}

/// Writes the file, unless it already contains these addresses. This function blocks.
fn save(dir: &Path, addresses: &Addresses) -> io::Result<()> {
    if read(dir).is_ok_and(|saved| saved == *addresses) {
        return Ok(());
    }
    durable::replace(&dir.join(FILE), toml::to_string(addresses).map_err(io::Error::other)?.as_bytes(), durable::PUBLIC)
}

fn hosts(shared: &Shared) -> BTreeSet<String> {
    shared.peers.addresses().iter().filter_map(|address| host_name(address)).map(str::to_owned).collect()
}

/// Returns the DNS lookup problems for this node's peers.
pub(crate) fn problems(shared: &Shared) -> Vec<LookupProblem> {
    let problem = |host: String| {
        let error = resolver().problem(&host).as_ref().map(Problem::to_string)?;
        Some(LookupProblem { has_address: !resolver().known(&host).is_empty(), host, error })
    };
    hosts(shared).into_iter().filter_map(problem).collect()
}

/// Resolves the peers' names, logs problems, and saves the addresses, until the task is aborted.
pub(crate) async fn watch(shared: Arc<Shared>) {
    let mut refreshed = Instant::now();
    let mut logged = Vec::new();
    let mut saved = Addresses::new();
    loop {
        sleep(POLL_INTERVAL).await;
        let hosts = hosts(&shared);
        if refreshed.elapsed() >= REFRESH_INTERVAL {
            refreshed = Instant::now();
            for host in &hosts {
                resolver().refresh(host);
            }
        }

        let problems = problems(&shared);
        log_changes(&logged, &problems, &hosts);
        logged = problems;

        let known = resolved_addresses(hosts);
        // Until it has caught up, a node may not know all members.
        if known != saved && shared.phase.borrow().serves() {
            let dir = shared.storage.dirs.root.clone();
            let addresses = known.clone();
            let written = host::spawn_blocking(move || save(&dir, &addresses)).await.map_err(host::resume_panic);
            match written.unwrap_or_else(|error| Err(io::Error::other(error))) {
                Ok(()) => saved = known,
                Err(error) => {
                    tracing::warn!(%error, "cannot write {FILE}; will retry");
                    sleep(REFRESH_INTERVAL).await;
                }
            }
        }
    }
}

/// Returns the addresses that the resolver has for these hosts.
fn resolved_addresses(hosts: BTreeSet<String>) -> Addresses {
    let mut resolved = Addresses::new();
    for host in hosts {
        let mut addresses = resolver().known(&host);
        // Sort, so that a name server that rotates its results does not cause a write.
        let confirmed = resolver().confirmed(&host);
        addresses.sort_unstable_by_key(|address| (Some(*address) != confirmed, *address));
        if !addresses.is_empty() {
            resolved.insert(host, addresses);
        }
    }
    resolved
}

fn log_changes(before: &[LookupProblem], now: &[LookupProblem], hosts: &BTreeSet<String>) {
    for LookupProblem { host, error, has_address } in now.iter().filter(|problem| !before.contains(problem)) {
        let effect = if *has_address { "using its last known address" } else { "the peer is unreachable" };
        tracing::warn!(
            host,
            error,
            "the lookup of a peer's host name is failing or slow: {effect}; check the name servers"
        );
    }

    for LookupProblem { host, .. } in before {
        if hosts.contains(host) && now.iter().all(|problem| problem.host != *host) {
            tracing::info!(host, "a peer's host name resolves again");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn saved_addresses_are_recalled_and_a_damaged_file_is_ignored_and_replaced() {
        let dir = tempfile::tempdir().unwrap();
        let host = "recalled.example";
        std::fs::write(dir.path().join(FILE), b"\0\xff").unwrap();
        recall_addresses(dir.path());
        assert!(resolver().known(host).is_empty());

        let addresses: Vec<IpAddr> = vec!["192.0.2.7".parse().unwrap(), "2001:db8::7".parse().unwrap()];
        save(dir.path(), &[(host.to_owned(), addresses.clone())].into()).unwrap();
        recall_addresses(dir.path());
        assert_eq!(resolver().known(host), addresses);
    }
}
