//! The directory that the nodes of `serve --form` share.
//!
//! | path | content |
//! |---|---|
//! | `NAME.waiting` | this node has started with an empty disk |
//! | `NAME.formed` | this node has a data directory, and may have acknowledged writes |
//! | `admin.password` | the administrator's password |
//! | `operator/` | the CA; `operator.new/` until the first node's data directory is whole |
//! | `api-ca.pem` | optional: the CA of the nodes' `--tls-cert` |
//! | `lock` | held while a node founds the cluster |

use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use quartermaster_client::Secret;

use super::ticket::random_hex;
use crate::{Failure, ask, files};

/// Random bytes of a generated password.
const PASSWORD_BYTES: usize = 16;

/// The shared directory.
pub(super) struct SetupDir(pub(super) PathBuf);

impl SetupDir {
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

    pub(super) fn note_waiting(&self, name: &str) -> Result<(), Failure> {
        mark(&self.waiting(name))
    }

    pub(super) fn note_formed(&self, name: &str) -> Result<(), Failure> {
        mark(&self.formed(name))?;
        remove(&self.waiting(name))
    }

    /// Forgets a node that the cluster has removed.
    pub(super) fn forget(&self, name: &str) -> Result<(), Failure> {
        remove(&self.formed(name))
    }

    /// Whether anything here shows that a cluster was founded.
    pub(super) fn has_cluster(&self) -> Result<bool, Failure> {
        let shows = |path: &PathBuf| *path == self.operator() || path.extension().is_some_and(|end| end == "formed");
        Ok(entries(&self.0)?.iter().any(shows))
    }

    /// Gives a new CA its name, unless there is one already.
    pub(super) fn publish_operator(&self) -> Result<(), Failure> {
        let (new, operator) = (self.new_operator(), self.operator());
        if !operator.exists() {
            files::sync_dir(&new)?;
            fs::rename(&new, &operator).map_err(cannot("make", &operator))?;
        }
        files::sync_dir(&self.0)
    }

    /// Writes a random password, unless the operator has put one here.
    pub(super) fn make_password(&self) -> Result<(), Failure> {
        if !self.password_file().exists() {
            files::write_whole(&self.password_file(), format!("{}\n", random_hex(PASSWORD_BYTES)?).as_bytes())?;
        }
        quartermaster_replica::durable::sync_foreign(&self.password_file());
        files::sync_dir(&self.0)
    }

    pub(super) fn password(&self) -> Result<Secret, Failure> {
        ask::read_secret(&self.password_file(), "password")
    }
}

fn cannot(verb: &str, path: &Path) -> impl FnOnce(io::Error) -> Failure {
    move |error| Failure::usage(format!("cannot {verb} {}: {error}", path.display()))
}

/// Creates a private directory if it is missing, and returns its absolute path without links.
pub(super) fn make_dir(dir: &Path) -> Result<PathBuf, Failure> {
    let made = DirBuilder::new().recursive(true).mode(0o700).create(dir);
    made.and_then(|()| dir.canonicalize()).map_err(cannot("make", dir))
}

/// The paths in a directory.
pub(super) fn entries(dir: &Path) -> Result<Vec<PathBuf>, Failure> {
    fs::read_dir(dir).and_then(|all| all.map(|entry| Ok(entry?.path())).collect()).map_err(cannot("read", dir))
}

/// Creates an empty file durably, if it is missing.
pub(super) fn mark(path: &Path) -> Result<(), Failure> {
    if !path.exists() {
        File::create(path).map_err(cannot("write", path))?;
    }
    path.parent().map_or(Ok(()), files::sync_dir)
}

/// Removes a file or a directory durably, if it is there.
pub(super) fn remove(path: &Path) -> Result<(), Failure> {
    if path.exists() {
        let removed = if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) };
        removed.map_err(cannot("remove", path))?;
    }
    path.parent().map_or(Ok(()), files::sync_dir)
}
