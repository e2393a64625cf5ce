//! The request with which the operator resets a lost administrator: one file, signed by the cluster's authority. A node
//! proposes it when it starts, and the cluster takes each request once.

use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quartermaster_core::codec;
use quartermaster_core::codec::sha256::{Hash, sha256};
use serde::{Deserialize, Serialize};

use super::authority::{ClusterCa, verify_by_authority};
use super::files::{read, replace};
use super::{IdentityError, Secret};

/// The format that is written and read.
const REQUEST_FORMAT: u32 = 1;
/// The format of the bytes that are signed.
const SIGNED_FORMAT: u8 = 1;
/// Begins the signed bytes, so that nothing else that the authority signs can be taken for a request.
const PURPOSE: &str = "quartermaster: reset an administrator";

/// A signed request for a new password of an administrator.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AdminReset {
    format: u32,
    /// The cluster's id.
    pub cluster: String,
    /// Tells this request from all others.
    id: String,
    /// The administrator's name.
    pub admin: String,
    /// Its new password's argon2id hash in PHC form.
    pub password: Secret,
    /// The authority's signature in Base64.
    signature: String,
}

impl AdminReset {
    /// The name of the file in a node's data directory.
    pub const FILE: &str = "reset-admin.toml";

    /// Makes and signs a request.
    ///
    /// # Errors
    /// When the authority's key cannot sign.
    pub fn sign(authority: &ClusterCa, admin: String, password: Secret) -> Result<AdminReset, IdentityError> {
        let (cluster, id) = (authority.cluster().to_owned(), uuid::Uuid::new_v4().to_string());
        let mut request = AdminReset { format: REQUEST_FORMAT, cluster, id, admin, password, signature: String::new() };
        request.signature = STANDARD.encode(authority.sign(&request.signed_bytes())?);
        Ok(request)
    }

    fn signed_bytes(&self) -> Vec<u8> {
        codec::encode(SIGNED_FORMAT, &(PURPOSE, &self.cluster, &self.id, &self.admin, self.password.reveal()))
    }

    /// Checks that the authority of this cluster signed the request. Returns the id by which the cluster knows that it
    /// was used.
    ///
    /// # Errors
    /// When another authority signed it, or it was changed.
    pub fn verify(&self, authority: &str) -> Result<Hash, IdentityError> {
        let signature = STANDARD.decode(&self.signature).unwrap_or_default();
        verify_by_authority(authority, &self.signed_bytes(), &signature)?;
        Ok(sha256(&[self.id.as_bytes()]))
    }

    /// Writes the request to a file that only its owner can read. Replaces an earlier one.
    ///
    /// # Errors
    /// When it cannot be written.
    pub fn write(&self, path: &Path) -> Result<(), IdentityError> {
        let text = toml::to_string_pretty(self).map_err(|error| IdentityError::unusable("request", error))?;
        replace(path, &text)
    }

    /// Reads a request.
    ///
    /// # Errors
    /// When it cannot be read, or is no request.
    pub fn read(path: &Path) -> Result<AdminReset, IdentityError> {
        // The parser's message may quote a line, and with it the hash.
        let request: AdminReset = toml::from_str(&read(path)?)
            .map_err(|_quotes| IdentityError::unusable("request", "the file is damaged, or no such request"))?;
        if request.format != REQUEST_FORMAT {
            return Err(IdentityError::unusable("request", format!("its format {} is unknown", request.format)));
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
