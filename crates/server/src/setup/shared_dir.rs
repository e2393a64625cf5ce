//! The directory that the nodes of `serve --form` share. They coordinate through its files until they have a cluster.
//!
//! | path | content |
//! |---|---|
//! | `NAME.waiting` | this node has started with an empty disk |
//! | `NAME.formed` | this node has a data directory, and may have acknowledged writes |
//! | `admin.password` | the administrator's password |
//! | `operator/` | the CA; `operator.new/` until the first node's data directory is complete |
//! | `api-ca.pem` | optional: the CA of the nodes' `--tls-cert` |
//! | `lock` | held while a node creates the cluster |

use std::fs;
use std::path::PathBuf;

use quartermaster_client::Secret;

use super::dirs::{self, entries, mark, remove};
use super::{SetupError, random_hex};

/// Number of random bytes in a generated password.
const PASSWORD_BYTES: usize = 16;

/// The shared directory.
pub(super) struct SharedDir(pub(super) PathBuf);

impl SharedDir {
    pub(super) fn operator(&self) -> PathBuf {
        self.0.join("operator")
    }

    pub(super) fn new_operator(&self) -> PathBuf {
        self.0.join("operator.new")
    }

    pub(super) fn password_file(&self) -> PathBuf {
        self.0.join("admin.password")
    }

    pub(super) fn api_ca(&self) -> PathBuf {
        self.0.join("api-ca.pem")
    }

    fn waiting(&self, name: &str) -> PathBuf {
        self.0.join(format!("{name}.waiting"))
    }

    fn formed(&self, name: &str) -> PathBuf {
        self.0.join(format!("{name}.formed"))
    }

    pub(super) fn is_waiting(&self, name: &str) -> bool {
        self.waiting(name).exists()
    }

    pub(super) fn is_formed(&self, name: &str) -> bool {
        self.formed(name).exists()
    }

    pub(super) fn note_waiting(&self, name: &str) -> Result<(), SetupError> {
        mark(&self.waiting(name))
    }

    pub(super) fn note_formed(&self, name: &str) -> Result<(), SetupError> {
        mark(&self.formed(name))?;
        remove(&self.waiting(name))
    }

    /// Removes the marker for a node that is no longer a member.
    pub(super) fn forget(&self, name: &str) -> Result<(), SetupError> {
        remove(&self.formed(name))
    }

    /// Returns true if the directory shows that a cluster was created.
    pub(super) fn has_cluster(&self) -> Result<bool, SetupError> {
        let is_evidence = |path: &PathBuf| {
            *path == self.operator() || path.extension().is_some_and(|extension| extension == "formed")
        };
        Ok(entries(&self.0)?.iter().any(is_evidence))
    }

    /// Renames `operator.new/` to `operator/`, unless that already exists.
    pub(super) fn publish_operator(&self) -> Result<(), SetupError> {
        let new = self.new_operator();
        let operator = self.operator();
        if !operator.exists() {
            dirs::sync(&new)?;
            fs::rename(&new, &operator).map_err(SetupError::file("create", &operator))?;
        }
        dirs::sync(&self.0)
    }

    /// Writes a random password, unless the operator has provided one.
    pub(super) fn make_password(&self) -> Result<(), SetupError> {
        if !self.password_file().exists() {
            dirs::write_private(&self.password_file(), &format!("{}\n", random_hex(PASSWORD_BYTES)?))?;
        }
        quartermaster_system::durable::sync_foreign(&self.password_file());
        dirs::sync(&self.0)
    }

    pub(super) fn password(&self) -> Result<Secret, SetupError> {
        let path = self.password_file();
        let text = dirs::read_text(&path)?;
        if text.trim().is_empty() {
            return Err(SetupError::invalid(format!("the password file {} is empty", path.display())));
        }
        Ok(Secret::new(&text))
    }
}
