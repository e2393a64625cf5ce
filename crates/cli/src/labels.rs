//! Resolves labels to IDs. An exact ID takes precedence, an ambiguous label is rejected, and any other name is sent to
//! the cluster unchanged.

use std::collections::BTreeMap;

use quartermaster_client::types::{Key, License, Page, Seat, Slave, TokenKind};
use quartermaster_client::{Client, ClientError, Request};
use quartermaster_core::domain::slave::spelling::{canonical, is_uuid};

use super::Failure;

/// Maximum number of names in a URL. For more, all slaves are requested instead.
const MAX_NAMES_IN_URL: usize = 20;
/// Maximum number of IDs to suggest for an ambiguous label.
const MAX_SUGGESTIONS: usize = 5;
/// Number of hex digits in a license ID.
const LICENSE_DIGITS: usize = 64;

/// Maps the names and labels of slaves to their IDs.
#[derive(Debug, Default)]
pub(super) struct Slaves {
    /// The stored IDs, keyed by the form in which all spellings of an ID are equal.
    ids: BTreeMap<String, String>,
    /// The IDs of the slaves that have each label.
    labels: BTreeMap<String, Vec<String>>,
}

impl Slaves {
    /// Requests the slaves that `names` may refer to.
    pub(super) async fn read(client: &Client, names: &[String]) -> Result<Slaves, Failure> {
        let names: Vec<&String> = names.iter().filter(|name| !name.ends_with('*') && !is_uuid(name)).collect();
        let candidates = match names.len() {
            0 => Vec::new(),
            1..=MAX_NAMES_IN_URL => {
                let mut request = Request::slaves().query("all", true);
                for name in &names {
                    request = request.query("name", name);
                }
                let page = client.send(request).await.and_then(|reply| reply.read::<Page<Slave>>());
                if_allowed(page.map(|page| page.items))?
            }
            _ => if_allowed(client.slaves().await)?,
        };

        let mut slaves = Slaves::default();
        for Slave { slave, label, .. } in candidates {
            slaves.add_id(&slave);
            slaves.labels.entry(label).or_default().push(slave);
        }
        Ok(slaves)
    }

    pub(super) fn add_id(&mut self, id: &str) {
        self.ids.insert(canonical(id), id.to_owned());
    }

    pub(super) fn has_label(&self, label: &str) -> bool {
        self.labels.contains_key(label)
    }

    pub(super) fn id(&self, name: &str) -> Result<String, Failure> {
        match self.ids.get(&canonical(name)) {
            // For a UUID, the stored spelling is returned. Version 0.1 may have stored it with surrounding whitespace,
            // which the user would not type.
            Some(id) if is_uuid(name) => Ok(id.clone()),
            Some(_) => Ok(name.to_owned()),
            None if name.ends_with('*') => Ok(name.to_owned()),
            None => unique_id("slave", name, self.labels.get(name).cloned().unwrap_or_default()),
        }
    }
}

pub(super) async fn slaves(client: &Client, names: Vec<String>) -> Result<Vec<String>, Failure> {
    let slaves = Slaves::read(client, &names).await?;
    names.iter().map(|name| slaves.id(name)).collect()
}

pub(super) async fn slave(client: &Client, name: String) -> Result<String, Failure> {
    Ok(slaves(client, vec![name]).await?.concat())
}

/// Returns the ID of the only license with this label or ID prefix, or else with this display name.
pub(super) async fn license(client: &Client, name: String) -> Result<String, Failure> {
    let digits = name.to_lowercase();
    if digits.len() == LICENSE_DIGITS && digits.bytes().all(|digit| digit.is_ascii_hexdigit()) {
        return Ok(digits);
    }

    license_among(&client.licenses().await?, &name)
}

/// Like [`license`], for a list that has already been read. A name that matches nothing is returned unchanged.
pub(super) fn license_among(licenses: &[License], name: &str) -> Result<String, Failure> {
    // An empty name, as from an unset variable, is a prefix of every ID.
    if name.is_empty() {
        return Err(Failure::usage("the license's name or ID is empty").hint("see quartermaster license list"));
    }

    let digits = name.to_lowercase();
    let ids = |is_match: &dyn Fn(&License) -> bool| {
        Vec::from_iter(licenses.iter().filter(|license| is_match(license)).map(|license| license.id.clone()))
    };
    let labelled = ids(&|license| license.id.starts_with(&digits) || license.label == name);
    let named = ids(&|license| license.display_name() == name);
    unique_id("license", name, if labelled.is_empty() { named } else { labelled })
}

pub(super) async fn key(client: &Client, name: String) -> Result<String, Failure> {
    let keys: Vec<Key> = if_allowed(client.issuer_keys().await)?;
    if keys.iter().any(|key| key.id == name) {
        return Ok(name);
    }
    unique_id("key", &name, keys.into_iter().filter(|key| key.label == name).map(|key| key.id).collect())
}

/// Returns the ID of the API token with this label.
pub(super) async fn token(client: &Client, name: String) -> Result<u64, Failure> {
    if let Ok(id) = name.parse() {
        return Ok(id);
    }
    let tokens = client.tokens().await?.into_iter();
    let labelled = tokens.filter(|token| token.kind == TokenKind::Api && token.label == name);
    unique_number("token", &name, labelled.map(|token| token.id), "token list")
}

/// Returns the ID of the session or queue entry of this user or client.
pub(super) async fn seat(client: &Client, name: String) -> Result<u64, Failure> {
    if let Ok(id) = name.parse() {
        return Ok(id);
    }
    let held = client.sessions().await?.into_iter().filter(|seat| is_named(seat, &name));
    unique_number("seat", &name, held.map(|seat| seat.seat), "seat sessions")
}

/// Like [`seat`], but if no user or client has this name, returns the caller's own seat of the type with this name.
pub(super) async fn own_seat(client: &Client, name: String) -> Result<u64, Failure> {
    if let Ok(id) = name.parse() {
        return Ok(id);
    }

    let (mut matching, mut of_type): (Vec<Seat>, Vec<Seat>) =
        client.sessions().await?.into_iter().partition(|seat| is_named(seat, &name));
    of_type.retain(|seat| seat.product == name);
    if matching.is_empty() && !of_type.is_empty() {
        // Jobs often share a user, but a seat token belongs to only one of that user's seats.
        let caller = client.whoami().await?;
        let is_own = |seat: &Seat| seat.user == caller.username && caller.seat.is_none_or(|own| own == seat.seat);
        matching.extend(of_type.into_iter().filter(is_own));
        if matching.is_empty() {
            let failure = Failure::not_found(format!("you have no seat of type {name}"));
            return Err(failure.hint("see quartermaster seat sessions"));
        }
    }
    unique_number("seat", &name, matching.iter().map(|seat| seat.seat), "seat sessions")
}

/// Returns true if `name` is the seat's user or client. `seat run` names its client like `host1 job 42 (solver)`, and
/// `host1 job 42` matches that too, because a scheduler's cleanup script knows only the host and the job.
fn is_named(seat: &Seat, name: &str) -> bool {
    let has_several_words = name.contains(' ');
    let omits_only_program = seat.client.strip_prefix(name).is_some_and(|rest| rest.starts_with(" ("));
    seat.user == name || seat.client == name || (has_several_words && omits_only_program)
}

/// Returns the only one of the numeric `ids` that match `name`. Fails if there are none or several.
fn unique_number(kind: &str, name: &str, ids: impl Iterator<Item = u64>, list_command: &str) -> Result<u64, Failure> {
    let ids: Vec<u64> = ids.collect();
    if ids.is_empty() || name.is_empty() {
        return Err(
            Failure::not_found(format!("{kind} not found: {name}")).hint(format!("see quartermaster {list_command}"))
        );
    }
    unique_id(kind, name, ids.iter().map(u64::to_string).collect()).map(|_| ids[0])
}

/// Returns the only one of the `ids` that match `name`, or `name` itself if there is none. Fails if there are several.
fn unique_id(kind: &str, name: &str, mut ids: Vec<String>) -> Result<String, Failure> {
    if ids.len() > 1 {
        let suggestions =
            ids[..ids.len().min(MAX_SUGGESTIONS)].join(", ") + if ids.len() > MAX_SUGGESTIONS { ", …" } else { "" };
        let failure = Failure::usage(format!("{name} is ambiguous: it matches {} {kind}s", ids.len()));
        return Err(failure.hint(format!("use one of these IDs: {suggestions}")));
    }
    Ok(ids.pop().unwrap_or_else(|| name.to_owned()))
}

/// Treats a 403 as an empty list, so that a user who may change an object but not view it can still name it by ID.
fn if_allowed<T>(list: Result<Vec<T>, ClientError>) -> Result<Vec<T>, Failure> {
    match list {
        Err(ClientError::Refused { status: 403, .. }) => Ok(Vec::new()),
        other => Ok(other?),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_take_precedence_and_ambiguous_labels_are_rejected() {
        let mut slaves = Slaves::default();
        for (id, label) in [("a", "web"), ("b", "a"), ("c", "twin"), ("d", "twin")] {
            slaves.add_id(id);
            slaves.labels.entry(label.into()).or_default().push(id.into());
        }
        assert_eq!(["web", "a", "new"].map(|name| slaves.id(name).unwrap()), ["a", "a", "new"]);
        assert_eq!(slaves.id("twin").unwrap_err().hint.as_deref(), Some("use one of these IDs: c, d"));
    }
}
