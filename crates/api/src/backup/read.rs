//! Reads a backup: verifies every file and the signature, and test-loads the state.

use std::fs::{self, OpenOptions};
use std::io::{self, ErrorKind, Read, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quartermaster_core::codec::archive::Reader;
use quartermaster_core::codec::sha256::{Hash, HashingReader, sha256};
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::state::State;
use quartermaster_replica::offline;
use quartermaster_system::identity::{PeerName, check_dates, verify_by_node, verify_signature};
use serde::de::DeserializeOwned;

use super::{FILES, FORMAT, HEAD, Head, Listing, PURPOSE, SIGNATURE, STATE, Signature, VERSION, header, pretty};

/// Size of the read buffer.
const CHUNK_BYTES: usize = 256 << 10;
/// Maximum size of `backup.json` and of `signature.json`. Each is normally about a kilobyte.
const MAX_TEXT_BYTES: u64 = 1 << 20;

/// Why a backup could not be verified.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// The file cannot be read.
    #[error("{0}")]
    Read(io::Error),
    /// The contents cannot be written to disk. The backup itself may be fine.
    #[error("{0}")]
    Write(io::Error),
    /// The file is not a backup, or it was modified.
    #[error("{0}")]
    Changed(String),
    /// The backup is intact, but was signed under a different CA.
    #[error("the backup was not signed by a node with a certificate from this CA: {0}")]
    OtherAuthority(String),
    /// The files match their checksums, but a newer version wrote them, and this build cannot load them.
    #[error("this command is version {VERSION}, and cannot load a backup of version {version} with rules {rules}")]
    Newer {
        /// The version of the node that created the backup.
        version: String,
        /// The cluster's rules version.
        rules: Rules,
    },
}

impl From<io::Error> for BackupError {
    fn from(error: io::Error) -> BackupError {
        match error.kind() {
            ErrorKind::UnexpectedEof => changed("the backup is truncated"),
            ErrorKind::InvalidData => changed("the backup is damaged"),
            _other => BackupError::Read(error),
        }
    }
}

fn changed(reason: impl std::fmt::Display) -> BackupError {
    BackupError::Changed(reason.to_string())
}

/// A backup that was unpacked.
#[derive(Debug)]
pub struct Contents {
    /// The backup's metadata.
    pub head: Head,
    /// The signing node, or `None` if no CA was given to verify it with.
    pub signer: Option<PeerName>,
    /// True if the tar headers and padding are also unchanged. The backup can be restored either way.
    pub is_exact: bool,
}

/// Reads only the metadata at the start of a backup.
///
/// # Errors
/// Fails if the file is not a backup.
pub fn head(file: impl Read) -> Result<Head, BackupError> {
    read_head(&mut Reader::new(file)).map(|(head, _)| head)
}

/// Reads the first entry and starts the file list with it.
fn read_head(archive: &mut Reader<impl Read>) -> Result<(Head, Listing), BackupError> {
    let entry = match archive.entry().map_err(BackupError::from) {
        Ok(entry) if entry.name == HEAD => entry,
        Err(error @ BackupError::Read(_)) => return Err(error),
        Ok(_) | Err(_) => return Err(changed("the file is not a backup; if it is compressed, decompress it first")),
    };

    let text = archive.whole(MAX_TEXT_BYTES)?;
    let mut listing = Listing::new();
    let head = parse_head(&text)?;
    archive.compare(&entry, header(HEAD, entry.bytes, head.made));
    listing.add(HEAD, entry.bytes, &sha256(&[&text]));
    Ok((head, listing))
}

/// Unpacks the database into the new directory `to`, verifying every byte. If `authority` (the cluster's CA certificates
/// as PEM) is given, the signer is verified too. `on_progress` is called with the number of bytes read and the total.
///
/// # Errors
/// Fails if the file is truncated or modified, or was signed under a different CA.
pub fn unpack(
    file: impl Read,
    to: &Path,
    authority: Option<&str>,
    mut on_progress: impl FnMut(u64, u64),
) -> Result<Contents, BackupError> {
    fs::DirBuilder::new().mode(0o700).create(to).map_err(BackupError::Write)?;
    let mut archive = Reader::new(file);
    let (head, mut listing) = read_head(&mut archive)?;

    // Each header is compared with the one that a node would write, which determines `is_exact`.
    let next_entry = |archive: &mut Reader<_>| {
        archive.entry().inspect(|entry| archive.compare(entry, header(&entry.name, entry.bytes, head.made)))
    };
    let unexpected = |name: &str| changed(format!("the backup contains an unexpected entry: {name:?}"));

    // Extract the database, and rebuild the list of files from what was actually read.
    let mut chunk = vec![0; CHUNK_BYTES];
    let mut bytes_read = 0;
    let mut entry = next_entry(&mut archive)?;
    while entry.name != FILES {
        let path = to.join(database_file(&entry.name).ok_or_else(|| unexpected(&entry.name))?);
        if entry.bytes > head.bytes - bytes_read {
            return Err(changed("the backup is larger than its header declares"));
        }
        let hash = copy(&mut archive, &path, &mut chunk, |bytes| {
            bytes_read += bytes;
            on_progress(bytes_read, head.bytes);
        })?;
        listing.add(&entry.name, entry.bytes, &hash);
        entry = next_entry(&mut archive)?;
    }

    // The rebuilt list must equal the one in the archive, which lacks the `PURPOSE` prefix of the signed bytes.
    let signed = listing.finish();
    let files = &signed[PURPOSE.len()..];
    if entry.bytes != files.len() as u64 || HashingReader::new(&mut archive).finish()? != sha256(&[files]) {
        return Err(changed("a file in the backup was modified"));
    }

    // The signature covers the list, and through its hashes every file.
    let entry = next_entry(&mut archive)?;
    if entry.name != SIGNATURE {
        return Err(unexpected(&entry.name));
    }
    let text = archive.whole(MAX_TEXT_BYTES)?;
    let signature: Signature = json(&text)?;
    let signer = verify(authority, &signature, &signed, head.made)?;
    Ok(Contents { head, signer, is_exact: archive.finish()? && text == pretty(&signature)? })
}

/// Loads the unpacked database as a node would, and recomputes the journal's hash chains. `on_progress` is called
/// with the number of records read and the total.
///
/// # Errors
/// Fails if a node could not start from the database, or it does not match `head`.
pub fn check(dir: &Path, head: &Head, on_progress: impl FnMut(u64, u64)) -> Result<State, BackupError> {
    let (state, verified) = offline::check(dir, on_progress).map_err(|error| {
        // To this build, data in a newer format looks the same as damaged data.
        if head.is_newer() {
            BackupError::Newer { version: head.version.clone(), rules: head.rules }
        } else {
            changed(error)
        }
    })?;

    if (verified.seq, hex::encode(verified.digest).as_str()) != (head.seq, head.digest.as_str())
        || state.cluster_id != head.cluster_id
    {
        return Err(changed("the backup's contents do not match its header"));
    }
    Ok(state)
}

fn parse_head(bytes: &[u8]) -> Result<Head, BackupError> {
    #[derive(serde::Deserialize)]
    struct Format {
        format: u32,
    }
    match json::<Format>(bytes)?.format {
        FORMAT => json(bytes),
        newer => Err(changed(format!("backup format {newer} requires a newer version of quartermaster"))),
    }
}

fn json<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, BackupError> {
    serde_json::from_slice(bytes)
        .map_err(|error| changed(format!("the file is not a backup, or it is damaged: {error}")))
}

/// Returns the database file name of an entry, or `None` if the name could escape the directory.
fn database_file(name: &str) -> Option<&str> {
    name.strip_prefix(STATE).filter(|file| !matches!(*file, "" | "." | "..") && !file.contains('/'))
}

fn copy(from: impl Read, to: &Path, chunk: &mut [u8], mut on_progress: impl FnMut(u64)) -> Result<Hash, BackupError> {
    let mut to = match OpenOptions::new().write(true).create_new(true).mode(0o600).open(to) {
        Err(error) if error.kind() == ErrorKind::AlreadyExists => {
            return Err(changed("the backup contains a duplicate file"));
        }
        file => file.map_err(BackupError::Write)?,
    };

    let mut from = HashingReader::new(from);
    while let count @ 1.. = from.read(chunk)? {
        to.write_all(&chunk[..count]).map_err(BackupError::Write)?;
        on_progress(count as u64);
    }
    Ok(from.finish()?)
}

/// Verifies the signature, whose certificate must have been valid at the time `made`. Returns the signing node if there
/// is a CA to verify it with.
fn verify(
    authority: Option<&str>,
    signature: &Signature,
    signed: &[u8],
    made: u64,
) -> Result<Option<PeerName>, BackupError> {
    let bytes =
        STANDARD.decode(&signature.signature).map_err(|error| changed(format!("malformed signature: {error}")))?;
    verify_signature(&signature.certificate, signed, &bytes)
        .map_err(|error| changed(format!("the backup was modified: {error}")))?;
    check_dates(&signature.certificate, made).map_err(|reason| changed(format!("invalid signature: {reason}")))?;

    let signer = authority.map(|authority| verify_by_node(authority, &signature.certificate, signed, &bytes, made));
    signer.transpose().map_err(|error| BackupError::OtherAuthority(error.to_string()))
}
