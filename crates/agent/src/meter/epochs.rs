//! Names epochs after what the agent watches, so that a successor with a new state directory can find out what has been
//! reported. See [`watch_hash`] for the form of a name.
//!
//! If the host name, a watch or a watched directory changes, the agent begins a new epoch.

use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::fs::Metadata;
use std::os::unix::fs::MetadataExt as _;

use quartermaster_client::short_id;
use quartermaster_core::codec::sha256::sha256;
use quartermaster_core::domain::slave::transient::EPOCH_PREFIX;
use quartermaster_core::domain::slave::watch_hash::{self, LINEAGE_CHARS, PART_CHARS, PRINTS_SEPARATOR};
use quartermaster_types::duration::DAY_MS;
use uuid::Uuid;

use crate::config::Watch;
use crate::error::AgentError;
use crate::machine::{file_times, fresh_id, machine_id};
use crate::meter::Meter;
use crate::meter::teams::is_transient;
use crate::scan::walk::volumes;
use crate::spool::state::{AgentState, Step};

/// The minimum time between two epochs that differ only in their directories. The cluster recognizes resent reports for
/// a limited number of epochs, which a directory that is recreated for each job must not use up.
const MIN_DIRECTORY_RENEWAL_MS: u64 = DAY_MS;
/// Maximum number of watch prints in the name of an epoch, whose length is limited.
const MAX_PRINTS: usize = 8;

/// The hash of a host's watches.
#[derive(Debug, Clone)]
pub(super) struct WatchHash {
    pub(super) text: String,
    /// False if a directory has no creation time. Its inode alone may well be the same on another machine.
    pub(super) is_unique: bool,
    /// The watch prints. They take a walk, so they are only computed for a new epoch.
    prints: OnceCell<String>,
}

impl WatchHash {
    fn new(host: &str, watches: &[Watch]) -> WatchHash {
        let mut paths = vec![format!("host {host}")];
        let mut directories = vec![format!("machine {}", machine_id())];
        let mut is_unique = true;
        for watch in watches {
            paths.push(watch.key());
            // Two agents can divide a directory between them by their exclusions.
            directories.extend(watch.exclusions.iter().map(|pattern| format!("{} without {pattern}", watch.key())));

            for directory in watch.pattern.directories() {
                let created = file_times(&directory).created.map(|created| created.as_nanos());
                is_unique &= created.is_some();
                directories.push(format!("{} in {} of {}", watch.key(), directory.ino(), created.unwrap_or(0)));
            }
        }
        WatchHash {
            text: format!("{}.{}", hash_part(paths), hash_part(directories)),
            is_unique,
            prints: OnceCell::new(),
        }
    }
}

/// Returns the prints of the watches. If there are too many, the lowest are kept, so that agents with nearly the same
/// watches keep nearly the same prints.
fn watch_prints(watches: &[Watch]) -> String {
    let prints: BTreeSet<String> = watches.iter().filter_map(watch_print).collect();
    prints.into_iter().take(MAX_PRINTS).collect()
}

/// Hashes one watch with its directories. Returns `None` if those cannot be told from another machine's.
fn watch_print(watch: &Watch) -> Option<String> {
    let mut facts = vec![format!("machine {}", machine_id()), watch.key()];
    facts.extend(watch.exclusions.iter().map(|pattern| format!("without {pattern}")));

    // The containers of one image share its directories, but not the volumes below them.
    let mut directories: Vec<Metadata> = watch.pattern.directories().collect();
    if directories.is_empty() {
        return None;
    }
    let is_below = |volume: &Metadata| directories.iter().all(|directory| directory.dev() != volume.dev());
    let below: Vec<Metadata> = volumes(watch).into_iter().filter(is_below).collect();
    directories.extend(below);

    for directory in directories {
        facts.push(format!("in {} of {}", directory.ino(), file_times(&directory).created?.as_nanos()));
    }
    Some(hash_part(facts))
}

/// Hashes a set of facts, whose order does not matter.
fn hash_part(mut facts: Vec<String>) -> String {
    facts.sort_unstable();
    let hash = sha256(&[facts.join("\0").as_bytes()]);
    let bytes = *hash.first_chunk().expect("a SHA-256 has 32 bytes");
    short_id::from_uuid(Uuid::from_bytes(bytes))[..PART_CHARS].to_owned()
}

impl Meter {
    /// Returns the name for a new epoch.
    pub(super) fn new_epoch(&self, is_transient: bool) -> String {
        let prefix = if is_transient { EPOCH_PREFIX } else { "" };
        let fresh = fresh_id();
        let Some(hash) = &self.watch_hash else { return format!("{prefix}{fresh}") };

        let (new_lineage, id) = fresh.split_at(LINEAGE_CHARS);
        let lineage = watch_hash::lineage(&self.state().epoch).unwrap_or(new_lineage);
        let prints = hash.prints.get_or_init(|| watch_prints(&self.watches));
        format!("{prefix}{}.{lineage}{id}{PRINTS_SEPARATOR}{prints}", hash.text)
    }

    /// Begins a new epoch for each slave whose name is out of date. No request may be under way. `has_measured` is true
    /// once this process has scanned the files.
    pub(crate) fn renew_epochs(&mut self, host: &str, has_measured: bool, now_ms: u64) -> Result<(), AgentError> {
        if self.watches.is_empty() {
            return Ok(());
        }

        let hash = WatchHash::new(host, &self.watches);
        self.watch_hash = Some(hash.clone());
        let is_renamed = self.is_renamed(host);
        let mut renewed_ms = self.identity.renewed_ms;
        let may_follow_directories = renewed_ms.is_none_or(|at_ms| now_ms.abs_diff(at_ms) >= MIN_DIRECTORY_RENEWAL_MS);

        let mut steps = Vec::new();
        let indexers = self.indexers().filter(|(_, indexer)| !is_transient(indexer));
        for (owner, slave) in [(None, self.state())].into_iter().chain(indexers.map(|(name, it)| (Some(name), it))) {
            let old_hash = watch_hash::of(&slave.epoch);
            let is_same_hash = old_hash == Some(&hash.text);
            if is_same_hash && watch_hash::prints(&slave.epoch).is_some() {
                continue;
            }

            // A clone must leave its original's epoch before it reports, or one of the two would look restored.
            let is_used = slave.next > 1;
            if is_used && !is_renamed {
                let has_same_paths = old_hash.is_some_and(|old| watch_hash::has_same_paths(old, &hash.text));
                let follows_directories = has_same_paths && !is_same_hash;
                if !has_measured || !self.is_checked(slave) || (follows_directories && !may_follow_directories) {
                    continue;
                }
                if follows_directories {
                    renewed_ms = Some(now_ms);
                }
            }

            // A report that may have been sent must keep its number, or it could count twice.
            let after = slave.sent.unwrap_or(slave.next);
            steps.push(Step::Renumbered { epoch: self.new_epoch(false), after }.for_slave(owner));
            // The cluster only learns of an epoch from a report. Indexers get theirs with the next heartbeat.
            if is_used && owner.is_none() && self.is_slave {
                steps.push(Step::Sealed { at_ms: now_ms });
            }
        }

        let written = self.spool.commit(steps).and_then(|()| {
            self.update_identity(|identity| {
                identity.host = Some(host.to_owned());
                identity.renewed_ms = renewed_ms;
            })
        });
        written.or_else(|error| self.give_up_or_wait(&error))
    }

    /// Returns true if a slave can leave its epoch without hiding that the state was restored from a backup. Only a
    /// sequence number that the cluster already has reveals that, so the first usage must go to the inherited epoch.
    fn is_checked(&self, slave: &AgentState) -> bool {
        slave.sealed.is_empty() && (slave.open.is_none() || self.has_counted_new_report)
    }
}
