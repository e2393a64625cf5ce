//! Stores the clusters that the user has signed in to, in a private file in the user's configuration directory.
//!
//! A context's `addr` are the addresses that the user gave, and its `members` are those that the client has since
//! discovered from the cluster. All shells share the *current* context, except those that are *pinned* to a cluster by
//! an environment variable.
//!
//! `serve`, `agent`, `bench`, `health`, and the commands that create nodes or check backups ignore contexts.

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, File, OpenOptions, TryLockError};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _, fchown, lchown};
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::ValueEnum;
use quartermaster_client::types::Timestamp;
use quartermaster_client::{Client, ClientConfig, ClientError, Credential, Discovery, Members, Proxy, Secret, url_of};
use quartermaster_system::durable;
use serde::{Deserialize, Serialize};

use super::{Failure, files, toml_file};

/// The variable that selects a context for one shell.
pub(super) const CONTEXT_VARIABLE: &str = "QUARTERMASTER_CONTEXT";
/// The variable that selects the nodes for one shell, whatever the context.
pub(super) const ADDR_VARIABLE: &str = "QUARTERMASTER_ADDR";
/// Maximum number of symbolic links to follow, as on Linux.
const MAX_LINKS: usize = 40;

/// The content of `contexts.toml`.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Contexts {
    /// The name of the context that is used unless a flag or variable selects another.
    pub(super) current: Option<String>,
    #[serde(default, rename = "contexts")]
    pub(super) by_name: BTreeMap<String, SavedLogin>,
}

/// One context. Its token is only ever sent to these addresses and members, and only when this CA verifies them.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct SavedLogin {
    /// The addresses, in the form that [`quartermaster_client::Client::nodes`] returns.
    pub(super) addr: Vec<String>,
    pub(super) user: String,
    /// Absent after `logout`.
    pub(super) token: Option<String>,
    pub(super) expires: Option<Timestamp>,
    /// True if a person has created the token, and it was not written elsewhere. Versions before 0.4 did not record this.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_private: bool,
    /// True if `login` created the token, as opposed to saving one that the user gave it. It may also be false because
    /// a version before 0.6 has rewritten the file without this field.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_created: bool,
    /// The CA certificates in PEM, or `None` to use the system's.
    pub(super) ca: Option<String>,
    /// The name that certificates are verified for, or `None` to use the host in each address.
    pub(super) tls_server_name: Option<String>,
    /// The URL of the HTTP proxy, which may contain a password.
    pub(super) proxy: Option<String>,
    /// The value of `--discovery` at the login.
    pub(super) discovery: Option<Switch>,
    /// The members that were last discovered. Versions before 0.7 drop this and `discovery` when they change the file.
    pub(super) members: Option<Members>,
    /// The cluster's id at the login. Versions before 0.14 drop it.
    pub(super) cluster_id: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "lowercase")]
pub(super) enum Switch {
    On,
    Off,
}

impl std::fmt::Debug for SavedLogin {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SavedLogin").field("addr", &self.addr).field("user", &self.user).finish_non_exhaustive()
    }
}

impl SavedLogin {
    /// Returns a client with only this context's settings, whatever the options of the running command.
    pub(super) fn client(&self, timeout: Duration) -> Result<Client, ClientError> {
        let config = ClientConfig {
            nodes: self.addr.clone(),
            ca_pem: self.ca.clone().map(String::into_bytes),
            credential: self.token.as_deref().map(Secret::new).map_or(Credential::None, Credential::Bearer),
            timeout: Some(timeout),
            ..ClientConfig::default()
        };
        let proxy = self.proxy.as_deref().map(Proxy::new).transpose()?;
        let client = Client::with_server_name(config, proxy, self.tls_server_name.as_deref())?;
        Ok(client.with_discovery(Discovery::new(self.members.clone())))
    }

    /// Returns the last known id of the login's cluster. The members have a new one after a restore.
    pub(super) fn cluster_id(&self) -> Option<&str> {
        self.members.as_ref().map(|members| members.cluster_id.as_str()).or(self.cluster_id.as_deref())
    }

    /// Returns true if there is a token that has not expired.
    pub(super) fn is_signed_in(&self) -> bool {
        self.token.is_some() && self.expires.is_none_or(|end| end.millis() > super::now().0)
    }

    /// Returns true if each of `nodes` is one of the addresses or a discovered member.
    pub(super) fn has_all(&self, nodes: &[String]) -> bool {
        let is_member = |node| self.members.as_ref().is_some_and(|members| members.nodes.contains(node));
        nodes.iter().all(|node| self.addr.contains(node) || is_member(node))
    }

    /// Returns true if each of `nodes` is an address that the user gave at the login. Discovered members do not count.
    pub(super) fn was_given_all(&self, nodes: &[String]) -> bool {
        nodes.iter().all(|node| self.addr.contains(node))
    }
}

fn path() -> Option<PathBuf> {
    Some(files::config_dir()?.join("contexts.toml"))
}

/// Returns the value of an environment variable, unless it is unset or empty.
pub(super) fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.trim().is_empty())
}

/// Returns true if a variable selects this shell's cluster, so that the current context does not.
pub(super) fn is_shell_pinned() -> bool {
    variable(CONTEXT_VARIABLE).or_else(|| variable(ADDR_VARIABLE)).is_some()
}

/// Returns the addresses in the form in which they are stored. The client reports invalid ones later.
pub(super) fn normalize<'a>(nodes: impl IntoIterator<Item = &'a str>) -> Vec<String> {
    let nodes = nodes.into_iter().filter(|node| !node.trim().is_empty());
    nodes.map(|node| url_of(node).unwrap_or_else(|_invalid| node.to_owned())).collect()
}

/// Returns the addresses in [`ADDR_VARIABLE`].
pub(super) fn pinned_nodes() -> Vec<String> {
    normalize(variable(ADDR_VARIABLE).unwrap_or_default().split(','))
}

impl Contexts {
    /// Reads the file. A missing file means no contexts.
    pub(super) fn read() -> Result<Contexts, Failure> {
        // A service that runs with another user's HOME cannot see the directory at all, and has no contexts either.
        let Some(path) = path().filter(|path| files::parent(path).is_dir()) else { return Ok(Contexts::default()) };
        match File::open(&path) {
            Ok(_) => {}
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Contexts::default()),
            Err(error) => {
                return Err(Failure::usage(format!("cannot read {}: {error}", path.display()))
                    .hint("check the owner and permissions of the file and its directory"));
            }
        }
        // The parser's own message would quote the line, which may hold a token.
        toml::from_str(&toml_file::read(&path)?).map_err(|_quotes_the_line| {
            Failure::usage(format!("{} is damaged", path.display()))
                .hint("repair the file, or move it aside and run `quartermaster login`")
        })
    }

    /// Changes the file, under a lock so that concurrent commands do not lose each other's changes.
    pub(super) fn change<T>(change: impl FnOnce(&mut Contexts) -> Result<T, Failure>) -> Result<T, Failure> {
        let path =
            path().ok_or_else(|| Failure::usage("neither HOME nor XDG_CONFIG_HOME is set to an absolute path"))?;
        let dir = files::parent(&path);
        let lock = create_dir(dir).and_then(|()| File::open(dir));
        let lock = lock.map_err(|error| files::cannot_write(&path, &error))?;
        // Some file systems do not support locks. Continue without one there.
        drop(lock.lock());

        let mut contexts = Contexts::read()?;
        let result = change(&mut contexts)?;
        contexts.write(&path)?;
        Ok(result)
    }

    /// Updates the members of context `name`, unless a login or a logout has replaced its `token` meanwhile.
    ///
    /// Many jobs may learn of a change at once. Only the first one writes, and none waits for the lock, because its
    /// holder may be a suspended job.
    pub(super) fn save_members(name: &str, token: Option<&str>, members: Option<Members>) -> Result<(), Failure> {
        let Some(path) = path() else { return Ok(()) };
        let lock = File::open(files::parent(&path)).map_err(|error| files::cannot_write(&path, &error))?;
        if matches!(lock.try_lock(), Err(TryLockError::WouldBlock)) {
            return Ok(());
        }

        let mut contexts = Contexts::read()?;
        let Some(stored) = contexts.by_name.get_mut(name) else { return Ok(()) };
        if stored.token.as_deref() != token || stored.members == members {
            return Ok(());
        }
        stored.members = members;
        contexts.write(&path)
    }

    fn write(&self, path: &Path) -> Result<(), Failure> {
        let text = toml::to_string_pretty(self).map_err(|error| Failure::failed(error.to_string()))?;
        replace(path, &text).map_err(|error| files::cannot_write(path, &error))
    }

    /// Returns the context that commands use in this shell when no flag selects one.
    pub(super) fn in_effect(&self) -> Option<&String> {
        let nodes = pinned_nodes();
        let Some(name) = variable(CONTEXT_VARIABLE) else { return self.name_for(&nodes) };
        self.by_name.get_key_value(&name).filter(|(_, stored)| stored.has_all(&nodes)).map(|(name, _)| name)
    }

    /// Returns a warning for each variable that overrides context `name`, or a part of it, in this shell.
    pub(super) fn override_warnings(&self, name: &str) -> Vec<String> {
        let Some(stored) = self.by_name.get(name) else { return Vec::new() };
        let mut warnings = Vec::new();
        let mut warn = |key: &str, setting: &str, part: &str| {
            warnings.push(format!(
                "warning: {setting} overrides {part}context {name} in this shell; run `unset {key}` to use the context"
            ));
        };

        if let Some(value) = variable(CONTEXT_VARIABLE)
            && value != name
        {
            warn(CONTEXT_VARIABLE, &format!("{CONTEXT_VARIABLE}={value}"), "");
        }
        if let Some(value) = variable(ADDR_VARIABLE)
            && !stored.has_all(&pinned_nodes())
        {
            warn(ADDR_VARIABLE, &format!("{ADDR_VARIABLE}={value}"), "");
        }

        // These values are not shown, because one may be a token that was given instead of its file.
        for key in ["QUARTERMASTER_TOKEN_FILE", "QUARTERMASTER_ID_TOKEN_FILE"] {
            if variable(key).is_some() {
                warn(key, key, "the login of ");
            }
        }
        let key = "QUARTERMASTER_USER";
        if variable(key).is_some_and(|user| user != stored.user) {
            warn(key, key, "the login of ");
        }
        warnings
    }

    /// Returns the name of a context that has all of `nodes`. A context that has them all in `addr` is preferred to one
    /// that needs its discovered members, and the current context wins a tie. If `nodes` is empty, returns the current
    /// context.
    pub(super) fn name_for(&self, nodes: &[String]) -> Option<&String> {
        if nodes.is_empty() {
            return self.current.as_ref().filter(|name| self.by_name.contains_key(*name));
        }

        let find = |matches: fn(&SavedLogin, &[String]) -> bool| {
            let mut names = self.current.iter().chain(self.by_name.keys());
            names.find(|name| self.by_name.get(*name).is_some_and(|stored| matches(stored, nodes)))
        };
        find(SavedLogin::was_given_all).or_else(|| find(SavedLogin::has_all))
    }
}

pub(super) fn missing(name: &str) -> Failure {
    let failure = Failure::not_found(format!("context {name} not found"));
    if variable(CONTEXT_VARIABLE).is_some_and(|pinned| pinned == name) {
        return failure.hint(format!(
            "{CONTEXT_VARIABLE} selects this context: unset the variable, or see quartermaster context list"
        ));
    }
    failure.hint("see quartermaster context list")
}

/// Returns the owner and group of `dir` if it belongs to the user who runs this command through `sudo`. New files in it
/// must belong to that user, who could otherwise no longer sign in.
fn sudo_owner(dir: &Path) -> Option<(u32, u32)> {
    let dir = fs::metadata(dir).ok()?;
    let is_sudo_by_owner = rustix::process::geteuid().is_root() && variable("SUDO_UID")?.parse() == Ok(dir.uid());
    is_sudo_by_owner.then(|| (dir.uid(), dir.gid()))
}

/// Creates a private directory and its missing parents.
fn create_dir(dir: &Path) -> io::Result<()> {
    let missing: Vec<&Path> = dir.ancestors().take_while(|dir| !dir.exists()).collect();
    DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
    for dir in missing.into_iter().rev() {
        if let Some((user, group)) = sudo_owner(files::parent(dir)) {
            lchown(dir, Some(user), Some(group))?;
        }
    }
    Ok(())
}

/// Atomically replaces a private file, keeping its owner. If `path` is a symbolic link, its target is replaced.
fn replace(path: &Path, text: &str) -> io::Result<()> {
    // `canonicalize` would fail for a link whose target does not exist yet.
    let follow = |link: &PathBuf| Some(files::parent(link).join(fs::read_link(link).ok()?));
    let target = std::iter::successors(Some(path.to_owned()), follow).take(MAX_LINKS + 1).last().unwrap_or_default();
    let owner = fs::metadata(&target).map(|old| (old.uid(), old.gid())).ok();
    let owner = owner.or_else(|| sudo_owner(files::parent(&target)));

    // The name is unique, because the lock may not exclude other hosts that share the home directory.
    let new = target.with_added_extension(format!("{}.new", uuid::Uuid::new_v4().simple()));
    let mut file = OpenOptions::new().write(true).create_new(true).mode(durable::PRIVATE).open(&new)?;
    let mut fill_and_rename = || {
        if let Some((user, group)) = owner.filter(|(user, _)| *user != rustix::process::geteuid().as_raw()) {
            fchown(&file, Some(user), Some(group))?;
        }
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        durable::rename(&new, &target)
    };
    fill_and_rename().inspect_err(|_| drop(fs::remove_file(&new)))
}
