//! Resolves the references in a configuration file: key, license and password files, and the labels of slaves.
//!
//! `config apply` does this before it changes anything. `wanted` is the file, `current` is the cluster, and paths are
//! relative to `dir`.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use quartermaster_client::Request;
use quartermaster_core::domain::license::in_force::product_of;
use quartermaster_core::domain::license::issuer_key::TrustedKey;
use quartermaster_core::domain::license::succession::{covers, revises};
use quartermaster_core::domain::license::{License, Term};
use quartermaster_core::domain::name::{MAX_NAME_CHARS, Map, Name, check_name, check_text};
use quartermaster_core::domain::slave::spelling::canonical;
use quartermaster_core::domain::stored::words::Word;
use quartermaster_core::domain::time::Moment;
use quartermaster_core::projection::license::name::display_name;
use quartermaster_presentation::credentials;
use quartermaster_signing::keys::PublicKey;
use quartermaster_signing::{self as signing, MAX_DOCUMENT_BYTES};

use super::accounts::Passwords;
use super::current::ClusterState;
use super::file::{Config, Fault, Key, all, fault, get};
use super::step::{Action, Kind, Step};
use super::values::Names;
use crate::labels::Slaves;
use crate::license::key;
use crate::{files, print, prompt};

/// A license in the file that is not installed yet.
pub(super) struct NewLicense {
    pub(super) file: String,
    pub(super) license: License,
}

impl NewLicense {
    pub(super) fn request(&self) -> Request {
        Request::install_license(self.license.text.to_string())
    }

    pub(super) fn step(&self) -> Step {
        let name = if self.license.label.is_empty() { &self.file } else { &*self.license.label };
        // Without a label or a product, the file's name says more than the id would.
        let id = hex::encode(self.license.id);
        let display_name = Some(display_name(&self.license)).filter(|shown| !id.starts_with(shown));
        Step { display_name, ..Step::new(Action::Create, Kind::Licenses, name, self.request()) }
    }
}

/// Returns the steps that trust new keys, and all keys that are trusted afterwards.
pub(super) fn keys(
    wanted: &Config,
    current: &ClusterState,
    dir: &Path,
) -> Result<(Vec<Step>, Map<Name, TrustedKey>), Fault> {
    let mut trusted: Map<Name, TrustedKey> = current
        .keys
        .iter()
        .filter(|key| key.distrusted_since.is_none())
        .filter_map(|key| Some(PublicKey::parse(&key.public_key).ok()?.trusted(key.label.as_str().into())))
        .map(|key| (key.id.clone(), key))
        .collect();

    let mut steps = Vec::new();
    for (index, given) in wanted.keys.iter().enumerate() {
        let at = ["keys", &index.to_string()];
        let key = match given {
            Key::File(file) => {
                key::read_public(&dir.join(file), None).map_err(|failure| fault(&at, failure.message))?
            }
            Key::Inline { label, public_key } => {
                PublicKey::parse(public_key).map_err(|problem| fault(&at, problem))?.trusted(label.as_str().into())
            }
        };

        if trusted.contains_key(&key.id) {
            continue;
        }
        // The cluster knows this key but does not trust it, so somebody has distrusted it, perhaps because it was
        // stolen. An automatic run of `config apply` must not undo that.
        if current.keys.iter().any(|known| *known.id == *key.id) {
            return Err(fault(
                &at,
                format!("key {} is no longer trusted: remove it from the file, or run quartermaster key trust", key.id),
            ));
        }

        check_text(Word::LABEL, &key.label, MAX_NAME_CHARS).map_err(super::plan::refused(&at))?;
        steps.push(Step::new(Action::Create, Kind::Keys, &key.label, key::trust_request(&key)));
        trusted.insert(key.id.clone(), key);
    }
    Ok((steps, trusted))
}

/// Returns the licenses to install. Expired ones are skipped.
pub(super) fn licenses(
    wanted: &Config,
    current: &ClusterState,
    dir: &Path,
    keys: &Map<Name, TrustedKey>,
    now: Moment,
) -> Result<Vec<NewLicense>, Fault> {
    let mut listed = Vec::new();
    let mut seen = BTreeSet::new();
    let mut files_by_slot = BTreeMap::new();
    for file in &wanted.licenses {
        let at = ["licenses", file];
        let text =
            files::read_license(&dir.join(file), MAX_DOCUMENT_BYTES).map_err(|failure| fault(&at, failure.message))?;
        let license = signing::read_license(&text, keys).map_err(|problem| fault(&at, format!("{file}: {problem}")))?;
        if license.expires <= now {
            print::say(&format!("warning: {file} has expired; skipping it"));
            continue;
        }
        if !seen.insert(license.id) {
            continue;
        }

        // Two licenses of one slot would replace each other on every run.
        if let Some(slot) = exclusive_slot(&license, now)
            && let Some(other) = files_by_slot.insert(slot, file)
        {
            return Err(fault(
                &at,
                format!(
                    "{file} and {other} cannot both be installed, because one would replace the other: \
                     remove one of them"
                ),
            ));
        }

        listed.push(NewLicense { file: file.clone(), license });
    }
    Ok(missing(listed, current, now))
}

/// Returns the listed licenses that have to be installed, in an order in which none removes another.
fn missing(mut listed: Vec<NewLicense>, current: &ClusterState, now: Moment) -> Vec<NewLicense> {
    listed.sort_by_key(|one| product_of(&one.license).map(|_| (one.license.starts, Reverse(one.license.expires))));
    let all: Vec<License> = listed.iter().map(|one| one.license.clone()).collect();

    let mut new: Vec<NewLicense> = Vec::new();
    for NewLicense { file, license } in listed {
        let product = product_of(&license);
        let is_related = |other: &&License| product.is_some() && product_of(other) == product;
        let is_removed = new.iter().map(|one| &one.license).filter(is_related).any(|one| covers(one, &license, now));
        if !is_removed && current.licenses.iter().any(|installed| installed.id == hex::encode(license.id)) {
            continue;
        }

        if all.iter().filter(is_related).any(|other| revises(other, &license, now)) {
            print::say(&format!("warning: a later revision of {file} has begun; skipping it"));
        } else {
            new.push(NewLicense { file, license });
        }
    }
    new
}

/// Returns a name that this license shares with all licenses that it would replace, if there can be any. That is a series,
/// or a term of a product with a single license in force.
fn exclusive_slot(license: &License, now: Moment) -> Option<String> {
    if let Some(format) = product_of(license) {
        let product = signing::format_name(format);
        return (license.starts > now).then(|| format!("{product} {} {}", license.starts, license.expires));
    }
    license.terms.iter().find_map(|term| {
        let Term::Issue(issue) = term else { return None };
        Some(format!("series {}", issue.series))
    })
}

/// Returns the passwords of new users. A user without a `password_file` gets a random one.
pub(super) fn passwords(wanted: &Config, current: &ClusterState, dir: &Path) -> Result<Passwords, Fault> {
    let read = |name: &str, file: &Path| {
        let at = ["users", name, "password_file"];
        let secret = prompt::read_secret(&dir.join(file), "password").map_err(|failure| fault(&at, failure.message))?;
        credentials::check_password(secret.expose()).map(|()| secret).map_err(|problem| fault(&at, problem))
    };

    let mut passwords = Passwords::new();
    for (name, user) in all(&wanted.users).filter(|(name, _)| get(&current.config.users, name).is_none()) {
        let password = match &user.password_file {
            Some(file) => read(name, file)?,
            None => prompt::unknown_password(),
        };
        passwords.insert(name.clone(), password);
    }
    Ok(passwords)
}

/// Returns all slave names in a configuration.
pub(super) fn slave_names(config: &Config) -> impl Iterator<Item = &String> {
    let in_pools = all(&config.pools).flat_map(|(_, pool)| pool.slaves.iter().flatten());
    in_pools.chain(all(&config.users).filter_map(|(_, user)| user.slave.as_ref())).filter(|name| !name.is_empty())
}

/// Replaces labels and alternative spellings with the IDs that the cluster uses.
pub(super) fn resolve_slaves(wanted: &mut Config, current: &ClusterState, mut slaves: Slaves) -> Result<(), Fault> {
    slave_names(&current.config).for_each(|id| slaves.add_id(id));
    let resolve = |at: &[&str], name: &str| {
        slaves
            .id(name)
            .map_err(|failure| fault(at, format!("{}; {}", failure.message, failure.hint.unwrap_or_default())))
    };

    // Names that a pool already lists stay as they are. Of several spellings of a new slave, only one is kept.
    for (name, pool) in wanted.pools.iter_mut().flatten() {
        let Some(named) = &mut pool.slaves else { continue };
        let before = get(&current.config.pools, name).and_then(|before| before.slaves.clone()).unwrap_or_default();
        let mut ids = BTreeMap::new();
        for slave in named.iter().filter(|slave| !before.contains(*slave)) {
            let id = resolve(&["pools", name, "slaves", slave], slave.trim())?;
            ids.insert(canonical(&id), id);
        }
        *named = named.intersection(&before).cloned().chain(ids.into_values()).collect::<Names>();
    }

    for (name, user) in wanted.users.iter_mut().flatten() {
        let before = get(&current.config.users, name).and_then(|before| before.slave.as_ref());
        let Some(slave) = user.slave.as_mut().filter(|slave| !slave.is_empty()) else { continue };
        let at = ["users", name, "slave"];
        let resolved = resolve(&at, slave)?;
        check_name(Word::SLAVE, &resolved).map_err(super::plan::refused(&at))?;
        // Another spelling of the same slave must not show up as a change.
        *slave = before.filter(|before| canonical(before) == canonical(&resolved)).cloned().unwrap_or(resolved);
    }
    Ok(())
}
