//! Reads and writes identity files. Files that contain secrets are readable only by their owner.

use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;

use super::certificate::{PeerName, first_certificate, peer_name};
use super::{CertifiedKey, IdentityError, Secret};
use crate::durable::{self, PRIVATE};

/// Only the owner can list or change the directory.
const PRIVATE_DIR: u32 = 0o700;

/// The maximum size of a ticket or a prepared file. These are normally a few kilobytes.
const MAX_FILE_BYTES: usize = 1 << 20;

/// The certificate of the cluster's CA. The CA's key is not stored on a node.
const CA_FILE: &str = "ca.pem";
const NODE_FILE: &str = "node.pem";
const NODE_KEY_FILE: &str = "node-key.pem";
const API_FILE: &str = "api.pem";
const API_KEY_FILE: &str = "api-key.pem";

/// A node's identity: the files in `identity/` of its data directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeIdentity {
    /// The certificates of the trusted CAs, as PEM.
    pub ca: String,
    /// The certificate and key that the node uses for connections with its peers.
    pub node: CertifiedKey,
    /// The certificate and key of the node's API.
    pub api: CertifiedKey,
}

impl NodeIdentity {
    /// Writes the files to `dir`, creating it if necessary. Existing files are replaced atomically.
    ///
    /// # Errors
    /// Fails if they cannot be written.
    pub fn write(&self, dir: &Path) -> Result<(), IdentityError> {
        make_private_dir(dir)?;
        for (file, text) in [
            (NODE_KEY_FILE, self.node.key.reveal()),
            (NODE_FILE, &self.node.certificate),
            (API_KEY_FILE, self.api.key.reveal()),
            (API_FILE, &self.api.certificate),
            (CA_FILE, &self.ca),
        ] {
            replace(&dir.join(file), text)?;
        }
        sync_dir(dir)
    }

    /// Loads the files in `dir`.
    ///
    /// # Errors
    /// Fails if a file is missing or empty.
    pub fn load(dir: &Path) -> Result<Self, IdentityError> {
        let pair = |certificate: &str, key: &str| {
            let certificate = read_pem(&dir.join(certificate))?;
            Ok::<_, IdentityError>(CertifiedKey { certificate, key: Secret::new(read_pem(&dir.join(key))?) })
        };
        Ok(Self {
            ca: read_pem(&dir.join(CA_FILE))?,
            node: pair(NODE_FILE, NODE_KEY_FILE)?,
            api: pair(API_FILE, API_KEY_FILE)?,
        })
    }

    /// Returns the cluster id and node id from the node's certificate.
    ///
    /// # Errors
    /// Fails if the certificate does not name a node.
    pub fn name(&self) -> Result<PeerName, IdentityError> {
        peer_name(&first_certificate(&self.node.certificate)?)
    }
}

fn file_error(verb: &'static str, path: &Path) -> impl FnOnce(std::io::Error) -> IdentityError {
    let path = path.to_owned();
    move |source| IdentityError::File { verb, path, source }
}

pub(super) fn make_private_dir(dir: &Path) -> Result<(), IdentityError> {
    DirBuilder::new().recursive(true).mode(PRIVATE_DIR).create(dir).map_err(file_error("create", dir))
}

pub(super) fn read(path: &Path) -> Result<String, IdentityError> {
    quartermaster_types::text::read_at_most(path, MAX_FILE_BYTES).map_err(file_error("read", path))
}

/// Reads a certificate or a key. An empty file is rejected here, because the PEM parser's error would not name the
/// file.
pub(super) fn read_pem(path: &Path) -> Result<String, IdentityError> {
    let text = quartermaster_types::text::read_pem(path).map_err(file_error("read", path))?;
    if text.contains("-----BEGIN ") {
        return Ok(text);
    }
    let reason = if text.is_empty() { "it is empty" } else { "it contains no certificate or key in PEM format" };
    Err(file_error("read", path)(std::io::Error::other(format!("{reason}; copy it again"))))
}

/// Writes a private file that must not exist yet.
pub(super) fn write_new(path: &Path, text: &str) -> Result<(), IdentityError> {
    durable::create(path, text.as_bytes(), PRIVATE).map_err(file_error("write", path))
}

/// Replaces a private file atomically.
pub(super) fn replace(path: &Path, text: &str) -> Result<(), IdentityError> {
    durable::replace(path, text.as_bytes(), PRIVATE).map_err(file_error("write", path))
}

/// Removes a file durably, if it exists.
pub(super) fn remove(path: &Path) -> Result<(), IdentityError> {
    if path.exists() {
        std::fs::remove_file(path).map_err(file_error("remove", path))?;
    }
    path.parent().map_or(Ok(()), sync_dir)
}

fn sync_dir(dir: &Path) -> Result<(), IdentityError> {
    durable::sync_dir(dir).map_err(file_error("sync", dir))
}
