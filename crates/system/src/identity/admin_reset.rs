//! A request to restore administrator access after the password was lost.
//!
//! The operator signs it with the key of the cluster's certificate authority (CA), and puts the file into a node's data
//! directory. The node submits it as a write when it starts, and the cluster accepts each request only once.

use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quartermaster_core::codec;
use quartermaster_core::codec::sha256::{Hash, sha256};
use serde::{Deserialize, Serialize};

use super::authority::{ClusterCa, verify_by_authority};
use super::files::{read, replace};
use super::{IdentityError, Secret};

/// The version of the request file's format.
const REQUEST_FORMAT: u32 = 1;
/// The format version of the signed bytes.
const SIGNED_FORMAT: u8 = 1;
/// Prefix of the signed bytes, so that nothing else that the CA signs can be mistaken for a request.
const PURPOSE: &str = "quartermaster: reset an administrator";

/// A signed request to set an administrator's password.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AdminReset {
    format: u32,
    /// The cluster's id.
    pub cluster: String,
    /// A unique id for this request.
    id: String,
    /// The administrator's name.
    pub admin: String,
    /// The argon2id hash of the new password, in PHC format.
    pub password: Secret,
    /// The authority's signature in Base64.
    signature: String,
}

impl AdminReset {
    /// The name of the file in a node's data directory.
    pub const FILE: &str = "reset-admin.toml";

    /// Creates and signs a request.
    ///
    /// # Errors
    /// Fails if the authority's key cannot sign.
    pub fn sign(authority: &ClusterCa, admin: String, password: Secret) -> Result<AdminReset, IdentityError> {
        let cluster = authority.cluster().to_owned();
        let id = uuid::Uuid::new_v4().to_string();
        let mut request = AdminReset { format: REQUEST_FORMAT, cluster, id, admin, password, signature: String::new() };
        request.signature = STANDARD.encode(authority.sign(&request.signed_bytes())?);
        Ok(request)
    }

    fn signed_bytes(&self) -> Vec<u8> {
        codec::encode(SIGNED_FORMAT, &(PURPOSE, &self.cluster, &self.id, &self.admin, self.password.reveal()))
    }

    /// Checks that this cluster's CA signed the request. Returns the id under which the cluster records it as used.
    ///
    /// # Errors
    /// Fails if another CA signed the request or it was modified.
    pub fn verify(&self, authority: &str) -> Result<Hash, IdentityError> {
        let signature = STANDARD.decode(&self.signature).unwrap_or_default();
        verify_by_authority(authority, &self.signed_bytes(), &signature)?;
        Ok(sha256(&[self.id.as_bytes()]))
    }

    /// Writes the request to a file that only its owner can read. Overwrites any existing file.
    ///
    /// # Errors
    /// Fails if it cannot be written.
    pub fn write(&self, path: &Path) -> Result<(), IdentityError> {
        let text = toml::to_string_pretty(self).map_err(|error| IdentityError::unusable("request", error))?;
        replace(path, &text)
    }

    /// Reads a request.
    ///
    /// # Errors
    /// Fails if the file cannot be read or is not a valid request.
    pub fn read(path: &Path) -> Result<AdminReset, IdentityError> {
        // Omit the parser's message, because it may quote the line that contains the password hash.
        let request: AdminReset = toml::from_str(&read(path)?).map_err(|_may_quote_secret| {
            IdentityError::unusable("request", "the file is damaged or is not a reset request")
        })?;
        if request.format != REQUEST_FORMAT {
            return Err(IdentityError::unusable("request", format!("unsupported format version {}", request.format)));
        }
        Ok(request)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_cluster_s_own_authority_resets_its_administrator() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join(AdminReset::FILE);
        let ca = ClusterCa::create("c-1").expect("an authority");
        let request = AdminReset::sign(&ca, "admin".to_owned(), Secret::new("$hash".to_owned())).expect("signed");
        request.write(&path).expect("written");
        let read = AdminReset::read(&path).expect("read");
        assert_eq!(read, request);
        let id = read.verify(ca.certificate()).expect("its own authority signed it");

        let other = ClusterCa::create("c-1").expect("another authority of the same name");
        assert!(read.verify(other.certificate()).is_err());
        for changed in [
            AdminReset { admin: "mallory".to_owned(), ..read.clone() },
            AdminReset { password: Secret::new("$other".to_owned()), ..read.clone() },
            AdminReset { cluster: "c-2".to_owned(), ..read.clone() },
            AdminReset { id: "00".to_owned(), ..read.clone() },
            AdminReset { signature: String::new(), ..read.clone() },
        ] {
            assert!(changed.verify(ca.certificate()).is_err(), "{changed:?}");
        }
        let next = AdminReset::sign(&ca, "admin".to_owned(), Secret::new("$hash".to_owned())).expect("signed");
        assert_ne!(next.verify(ca.certificate()).expect("signed"), id, "each request is another one");
    }

    #[test]
    fn a_damaged_request_is_refused_without_quoting_it() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join(AdminReset::FILE);
        std::fs::write(&path, "password = $argon2id").expect("written");
        let error = AdminReset::read(&path).expect_err("no request").to_string();
        assert!(!error.contains("argon2id"), "{error}");
    }
}
