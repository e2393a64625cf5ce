//! The clusters that the user has signed in to, in a private file in the user's configuration directory.

use std::collections::BTreeMap;
use std::fs::{DirBuilder, File};
use std::io::ErrorKind;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::PathBuf;

use quartermaster_client::types::Timestamp;
use serde::{Deserialize, Serialize};

use super::{Failure, files, toml_file};

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Contexts {
    /// The name of the one in use.
    pub(super) current: Option<String>,
    #[serde(default, rename = "contexts")]
    pub(super) by_name: BTreeMap<String, Stored>,
}

/// A cluster is its addresses and its CA: the token goes to no other.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Stored {
    /// As [`quartermaster_client::Client::nodes`] spells them.
    pub(super) addr: Vec<String>,
    pub(super) user: String,
    /// Absent after `logout`.
    pub(super) token: Option<String>,
    pub(super) expires: Option<Timestamp>,
    /// Whether the token is known to be in this file alone. Older versions do not say.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_private: bool,
    /// In PEM; absent for the system's.
    pub(super) ca: Option<String>,
}

impl std::fmt::Debug for Stored {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Stored").field("addr", &self.addr).field("user", &self.user).finish_non_exhaustive()
    }
}

impl Stored {
    pub(super) fn has_all(&self, nodes: &[String]) -> bool {
        nodes.iter().all(|node| self.addr.contains(node))
    }
}

/// The file's place, by the XDG Base Directory Specification: a relative or empty directory does not count.
fn path() -> Option<PathBuf> {
    let dir = |variable| std::env::var_os(variable).map(PathBuf::from).filter(|dir| dir.is_absolute());
    let config = dir("XDG_CONFIG_HOME").or_else(|| Some(dir("HOME")?.join(".config")))?;
    Some(config.join("quartermaster").join("contexts.toml"))
}

impl Contexts {
    /// None if there is no file, or it is another user's.
    pub(super) fn read() -> Result<Contexts, Failure> {
        let is_absent =
            |kind| matches!(kind, ErrorKind::NotFound | ErrorKind::NotADirectory | ErrorKind::PermissionDenied);
        let Some(path) = path().filter(|path| !File::open(path).is_err_and(|error| is_absent(error.kind()))) else {
            return Ok(Contexts::default());
        };
        // The parser's own message would quote the line, which may hold a token.
        toml::from_str(&toml_file::read(&path)?).map_err(|_quotes_the_line| {
            Failure::usage(format!("{} is damaged", path.display())).hint("delete it, and run quartermaster login")
        })
    }

    /// Changes the file. Two commands at once take turns.
    pub(super) fn change<T>(change: impl FnOnce(&mut Contexts) -> Result<T, Failure>) -> Result<T, Failure> {
        let path = path().ok_or_else(|| Failure::usage("neither HOME nor XDG_CONFIG_HOME names a directory"))?;
        let dir = files::parent(&path);
        let lock = DirBuilder::new().recursive(true).mode(0o700).create(dir).and_then(|()| File::open(dir));
        let lock = lock.map_err(|error| files::cannot_write(&path, &error))?;
        // on a file system without locks, it goes without
        drop(lock.lock());
        let mut contexts = Contexts::read()?;
        let result = change(&mut contexts)?;
        let text = toml::to_string_pretty(&contexts).map_err(|error| Failure::failed(error.to_string()))?;
        files::write_whole(&path, text.as_bytes()).map(|()| result)
    }

    /// The context for these nodes: the current one if it has them all, or else another that has. Without nodes, the
    /// current one.
    pub(super) fn name_for(&self, nodes: &[String]) -> Option<&String> {
        let others = self.by_name.keys().filter(|_| !nodes.is_empty());
        self.current.iter().chain(others).find(|name| self.by_name.get(*name).is_some_and(|one| one.has_all(nodes)))
    }
}

pub(super) fn missing(name: &str) -> Failure {
    Failure::not_found(format!("no such context: {name}")).hint("see quartermaster context list")
}
