//! Backup files. A backup is a tar archive with the files of a node's state database, signed by the node:
//!
//! | entry | content |
//! |---|---|
//! | `backup.json` | metadata, such as the cluster and the last record |
//! | `state/…` | the database |
//! | `files.json` | size and SHA-256 of each entry before it |
//! | `signature.json` | the node's signature of `files.json`, and its certificate |
//!
//! This module also contains the file operations that the restore and rescue commands use.

mod read;
mod write;

use std::io;

use quartermaster_core::codec::sha256::Hash;
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::state::{NEWEST_RULES, State};
pub use read::{BackupError, Contents, check, head, unpack};
use serde::{Deserialize, Serialize};
use tar::{EntryType, Header};
pub use write::write;

const VERSION: &str = env!("CARGO_PKG_VERSION");
/// The format of the archive around the database. Older versions of `backup save` must be able to verify its checksums,
/// so it can only gain fields in `backup.json` and files in `state/`.
const FORMAT: u32 = 1;
const HEAD: &str = "backup.json";
const STATE: &str = "state/";
const FILES: &str = "files.json";
const SIGNATURE: &str = "signature.json";
/// Prefix of the signed bytes, so that no other signature of a node can pass as that of a backup.
const PURPOSE: &[u8] = b"quartermaster: a backup\n";

/// The metadata of a backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Head {
    /// The format of the file.
    pub format: u32,
    /// The cluster's id.
    pub cluster_id: String,
    /// The cluster's name.
    pub cluster: String,
    /// The node that created the backup.
    pub node: u64,
    /// The version that the node ran.
    pub version: String,
    /// The cluster's rules version.
    pub rules: Rules,
    /// The sequence number of the last record.
    pub seq: u64,
    /// The journal's digest at that record.
    pub digest: String,
    /// Cluster time when the backup started.
    pub time: String,
    /// The node's clock when the backup started, in Unix seconds.
    pub made: u64,
    /// The size of the database in bytes.
    pub bytes: u64,
    /// Object counts when the backup started.
    pub counts: Counts,
}

/// The number of objects of each kind in a cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counts {
    /// Installed licenses.
    pub licenses: usize,
    /// Pools.
    pub pools: usize,
    /// Slaves.
    pub slaves: usize,
    /// Users.
    pub users: usize,
    /// Seats held.
    pub seats: usize,
}

impl Head {
    /// Describes a backup that a node is about to make when its state is `state`. [`Head::at`] adds the last record.
    #[must_use]
    pub fn new(state: &State, node: u64) -> Head {
        Head {
            format: FORMAT,
            cluster_id: state.cluster_id.to_string(),
            cluster: state.cluster_name.to_string(),
            node,
            version: VERSION.to_owned(),
            rules: state.rules,
            seq: 0,
            digest: String::new(),
            time: state.now.to_string(),
            made: u64::try_from(quartermaster_system::identity::wall_clock().timestamp()).unwrap_or_default(),
            bytes: 0,
            counts: Counts::of(state),
        }
    }

    /// Sets the last record in the files and the journal's digest at that record.
    #[must_use]
    pub fn at(self, seq: u64, digest: &Hash) -> Head {
        Head { seq, digest: hex::encode(digest), ..self }
    }

    /// Returns true if the backup comes from a newer version than this build.
    fn is_newer(&self) -> bool {
        let numbers =
            |version: &str| version.split(['.', '-', '+']).map_while(|part| part.parse().ok()).collect::<Vec<u64>>();
        self.rules > NEWEST_RULES || numbers(&self.version) > numbers(VERSION)
    }
}

impl Counts {
    /// The counts of a state.
    #[must_use]
    pub fn of(state: &State) -> Counts {
        Counts {
            licenses: state.licensing.licenses.len(),
            pools: state.pools.by_name.len(),
            slaves: state.slaves.len(),
            users: state.accounts.users.len(),
            seats: state.seats.sessions.len(),
        }
    }
}

/// The list of the archive's entries in the form that is signed: [`PURPOSE`] followed by `files.json`.
///
/// A reader does not parse `files.json`, which therefore needs no size limit. It builds the same text from the entries
/// that it finds, and compares the hashes. The JSON is formatted by hand, because not even its whitespace may change.
struct Listing(Vec<u8>);

impl Listing {
    fn new() -> Listing {
        Listing([PURPOSE, b"["].concat())
    }

    fn add(&mut self, name: &str, bytes: u64, sha256: &Hash) {
        let name = serde_json::Value::from(name);
        let sha256 = hex::encode(sha256);
        let entry =
            format!("\n  {{\n    \"name\": {name},\n    \"bytes\": {bytes},\n    \"sha256\": \"{sha256}\"\n  }},");
        self.0.extend_from_slice(entry.as_bytes());
    }

    fn finish(mut self) -> Vec<u8> {
        self.0.pop_if(|last| *last == b',');
        self.0.extend_from_slice(b"\n]\n");
        self.0
    }
}

/// The node's signature of `files.json`.
#[derive(Debug, Serialize, Deserialize)]
struct Signature {
    /// In Base64.
    signature: String,
    /// As PEM.
    certificate: String,
}

fn pretty(value: &impl Serialize) -> io::Result<Vec<u8>> {
    Ok((serde_json::to_string_pretty(value)? + "\n").into_bytes())
}

fn header(name: &str, bytes: u64, made: u64) -> io::Result<Header> {
    let mut header = Header::new_gnu();
    header.set_entry_type(EntryType::Regular);
    // Extracted files are readable by their owner only.
    header.set_mode(0o600);
    header.set_mtime(made);
    header.set_size(bytes);
    header.set_path(name)?;
    header.set_cksum();
    Ok(header)
}

#[cfg(test)]
mod tests;
