//! Trusted issuer keys. A signed license counts only if its key is trusted.

use serde::{Deserialize, Serialize};

use crate::codec::sha256::sha256;
use crate::domain::event::Event;
use crate::domain::license;
use crate::domain::name::{MAX_NAME_CHARS, Name, check_text};
use crate::domain::refusal::Refusal;
use crate::domain::state::State;
use crate::domain::stored::words::Word;
use crate::domain::time::Moment;

/// A key's signature algorithm. It is always taken from here, never from a document. New variants go at the end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Algorithm {
    /// Ed25519, for our own, Splunk's, Redis', Immuta's and Nuix's formats.
    Ed25519,
    /// RSA-2048 with SHA-512, for Elasticsearch's layout only.
    Rsa2048,
}

/// A public key that the operator trusts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrustedKey {
    /// `ed25519:` or `rsa:` and the first 16 hex digits of the SHA-256 of `public`.
    pub id: Name,
    pub algorithm: Algorithm,
    /// Ed25519: the 32 raw bytes; RSA: SubjectPublicKeyInfo in DER.
    pub public: Vec<u8>,
    /// The name that the operator chose.
    pub label: Name,
    /// Time at which the key became trusted. Set by `decide`.
    pub since: Moment,
    /// Time at which the key was distrusted, if it was.
    pub distrusted: Option<Moment>,
}

/// Maximum number of stored keys, including distrusted ones. A typical cluster has only a few.
pub const MAX_ISSUER_KEYS: usize = 1_000;
/// Maximum length of a public key: an RSA-2048 key in DER is 294 bytes.
const MAX_PUBLIC_KEY_BYTES: usize = 1_024;

/// Returns the id of a public key.
#[must_use]
pub fn key_id(algorithm: Algorithm, public: &[u8]) -> Name {
    let prefix = match algorithm {
        Algorithm::Ed25519 => "ed25519",
        Algorithm::Rsa2048 => "rsa",
    };
    format!("{prefix}:{}", hex::encode(&sha256(&[public])[..8])).into()
}

/// Trusts a key. If the key was distrusted earlier, its licenses become valid again.
pub(in crate::domain) fn trust(state: &State, key: &TrustedKey) -> Result<Vec<Event>, Refusal> {
    check_text(Word::LABEL, &key.label, MAX_NAME_CHARS)?;
    if key.public.len() > MAX_PUBLIC_KEY_BYTES || key.id != key_id(key.algorithm, &key.public) {
        return Err(Refusal::BadName { what: Word::KEY, name: key.id.clone() });
    }
    match state.licensing.keys.get(&key.id) {
        Some(existing) if existing.distrusted.is_none() => return Err(Refusal::KeyExists { key: key.id.clone() }),
        None if state.licensing.keys.len() >= MAX_ISSUER_KEYS => {
            return Err(Refusal::TooMany { what: Word::KEYS, limit: MAX_ISSUER_KEYS as u64 });
        }
        Some(_) | None => {}
    }

    let key = TrustedKey { since: state.now, distrusted: None, ..key.clone() };
    Ok(vec![Event::KeyTrusted { key }])
}

pub(in crate::domain) fn trusted(state: &mut State, key: &TrustedKey) {
    state.licensing.keys.insert(key.id.clone(), key.clone());
    license::refresh_of_key(state, &key.id);
}

/// Stops trusting a key: licenses that it signed stop counting at once.
pub(in crate::domain) fn distrust(state: &State, id: &Name) -> Result<Vec<Event>, Refusal> {
    let key = state.licensing.keys.get(id).ok_or_else(|| Refusal::NoSuchKey { key: id.clone() })?;
    Ok(if key.distrusted.is_some() { vec![] } else { vec![Event::KeyDistrusted { key: id.clone() }] })
}

pub(in crate::domain) fn distrusted(state: &mut State, id: &Name) {
    let now = state.now;
    let key = state.licensing.keys.get_mut(id).expect("a distrusted key was trusted before");
    key.distrusted = Some(now);
    license::refresh_of_key(state, id);
}
