//! Elasticsearch's license: a JSON object whose signature covers a canonical form of its fields.
//!
//! ```text
//! signature = base64( i32 version | i32 length, magic | i32 length, fingerprint | i32 length, RSA signature )
//! ```
//!
//! All integers are big-endian. The signature is RSASSA-PKCS1-v1_5 with SHA-512 over [`Spec::canonical`]; the magic is
//! random and ignored. Since version 4, the fingerprint is the SHA-256 of the key's SubjectPublicKeyInfo. Earlier
//! fingerprints are ignored, and every trusted RSA key is tried.
//!
//! "The product" is Elasticsearch, whose parsing and error messages this module follows. Licenses that Elastic itself
//! has signed are only recognized, in order to explain why they cannot be installed.

use std::sync::Arc;

use aws_lc_rs::rand::{SecureRandom as _, SystemRandom};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quartermaster_core::codec::sha256::sha256;
use quartermaster_core::domain::license::issuer_key::Algorithm;
use quartermaster_core::domain::license::{Format, License};
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::time::Moment;
use serde_json::{Map, Value};

use super::claims::{ClaimsFile, bad};
use super::elastic_spec::{LATEST_VERSION, Spec};
use super::keys::{KeyError, PublicKey, SigningKey, key_id};
use super::{LicenseError, SignError, Signer, json as strict};

/// The oldest supported version. Version 1 signs fields that licenses no longer have.
const OLDEST_VERSION: u32 = 2;
/// From this version on, the fingerprint identifies the key.
const FINGERPRINT_VERSION: u32 = 4;
/// The SHA-256 of the public key in the licenses that Elastic issues.
const VENDOR_FINGERPRINT: &str = "0a39ff1ea1aec1a1d46aaaac99b2e2a826102ee02b4538cd0eaae5910c866e23";
/// Length of the random magic, in bytes.
const MAGIC_BYTES: usize = 13;
/// Maximum number of licenses in one upload: the product's own files hold one or two.
const MAX_LICENSES: usize = 100;
/// The beginning of the product's message for a signature that cannot be decoded.
pub const MALFORMED_SIGNATURE: &str = "malformed signature";

/// A parsed license whose signature is not verified yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Envelope {
    pub spec: Spec,
    fingerprint: Vec<u8>,
    signature: Vec<u8>,
    encoded: String,
}

/// Parses a document with exactly one license.
///
/// # Errors
/// Returns an error if the input has no license or several, or is not valid.
pub fn parse_one(text: &str) -> Result<Envelope, LicenseError> {
    let mut all = parse_all(text)?;
    match (all.len(), all.pop()) {
        (1, Some(one)) => Ok(one),
        (0, _) => Err(unreadable("unknown license format: the JSON has no `license` field")),
        (count, _) => Err(unreadable(format!("found {count} licenses; provide one at a time"))),
    }
}

/// Parses the licenses of a document, in order: `{"license": …}` or `{"licenses": […]}`. Empty when it has neither.
///
/// # Errors
/// Returns an error if the input is not such JSON, or a license in it is not valid. The messages follow the product's.
pub fn parse_all(text: &str) -> Result<Vec<Envelope>, LicenseError> {
    let parse =
        |text: &str| strict::parse(text.as_bytes()).map_err(|error| unreadable(format!("invalid JSON: {error}")));
    let mut value = parse(text)?;
    // The example in the product's documentation sends the document as a JSON string.
    if let Value::String(document) = &value {
        value = parse(document)?;
    }

    let mut root = match value {
        Value::Object(root) => root,
        other => return Err(unreadable(format!("expected an object, found {}", kind(&other)))),
    };
    if root.is_empty() {
        return Err(unreadable("expected a field, found an empty object"));
    }

    match (root.remove("licenses"), root.remove("license")) {
        (Some(_), Some(_)) => Err(unreadable("specify either `license` or `licenses`, not both")),
        (Some(Value::Array(items)), None) if items.len() <= MAX_LICENSES => {
            items.into_iter().map(parse_license).collect()
        }
        (Some(Value::Array(items)), None) => {
            Err(unreadable(format!("too many licenses: {} (maximum {MAX_LICENSES})", items.len())))
        }
        (Some(other), None) => Err(unreadable(format!("expected `licenses` to be a list, found {}", kind(&other)))),
        (None, Some(license)) => parse_license(license).map(|envelope| vec![envelope]),
        (None, None) => Ok(Vec::new()),
    }
}

fn parse_license(value: Value) -> Result<Envelope, LicenseError> {
    match value {
        Value::Object(map) => Envelope::parse(map),
        other => Err(unreadable(format!("expected a license object, found {}", kind(&other)))),
    }
}

impl Envelope {
    /// Parses one license. Keys that the product does not know are ignored, as in the product.
    fn parse(map: Map<String, Value>) -> Result<Envelope, LicenseError> {
        let uid = map.get("uid").and_then(Value::as_str).unwrap_or_default().to_owned();
        let encoded = match map.get("signature") {
            Some(Value::String(text)) => text.clone(),
            None | Some(Value::Null) => return Err(bad("signature", "signature can not be null")),
            Some(_) => return Err(malformed(&uid)),
        };

        let bytes = STANDARD.decode(&encoded).map_err(|_not_base64| malformed(&uid))?;
        let (first, rest) = bytes.split_first_chunk::<4>().ok_or_else(|| malformed(&uid))?;
        let version = i32::from_be_bytes(*first);
        if version.unsigned_abs() > LATEST_VERSION {
            return Err(unreadable(format!(
                "Unknown license version found, version {version}, at most {LATEST_VERSION}"
            )));
        }

        let layout = match version {
            0 => return Err(malformed(&uid)),
            // The product generated this license itself. It is encrypted without authentication, and not signed.
            i32::MIN..0 => None,
            1.. => Some(parts(rest).ok_or_else(|| malformed(&uid))?),
        };
        // A self-generated license gets version 0 and an empty signature, so it can be parsed but never verifies.
        let (fingerprint, signature) = layout.unwrap_or_default();
        let version = u32::try_from(version).unwrap_or(0);
        Ok(Envelope { spec: Spec::parse(map, version)?, fingerprint, signature, encoded })
    }

    /// Returns the key that the document names as its signer.
    pub(super) fn signer(&self) -> Signer {
        if self.spec.version < FINGERPRINT_VERSION {
            return Signer::Any(Algorithm::Rsa2048);
        }
        Signer::Named(key_id(Algorithm::Rsa2048, &self.fingerprint))
    }

    /// Verifies the signature over the canonical form of the fields with `key`.
    pub(super) fn verify(&self, key: &PublicKey) -> Result<(), LicenseError> {
        if key.algorithm != Algorithm::Rsa2048 {
            return Err(unreadable(format!("key {} is an Ed25519 key, but this format requires RSA", key.id())));
        }

        let is_signer = self.spec.version < FINGERPRINT_VERSION || self.fingerprint == sha256(&[&key.bytes]);
        let is_supported = self.spec.version >= OLDEST_VERSION;
        if is_signer && is_supported && key.verifies(self.spec.canonical().as_bytes(), &self.signature) {
            return Ok(());
        }
        Err(LicenseError::BadSignature { key: key.id() })
    }

    /// Returns the license that the fields describe. Its text has only the known fields, in the product's order.
    pub(super) fn license(&self, key: &Name) -> Result<License, LicenseError> {
        let spec = &self.spec;
        Ok(License {
            id: sha256(&[spec.canonical().as_bytes()]),
            format: Format::Elastic,
            key: Some(key.clone()),
            text: Arc::from(spec.document(&self.encoded)),
            label: spec.uid.as_str().into(),
            owner: spec.issued_to.as_str().into(),
            kind: spec.kind.as_str().into(),
            issue: spec.uid.as_str().into(),
            created: spec.created(),
            starts: spec.starts(),
            expires: spec.expires(),
            terms: spec.terms(),
            installed: Moment(0),
            expired: false,
        })
    }
}

/// Returns true if a signature is well-formed, but was made by the product's vendor or its tools. Their fingerprint is
/// either `VENDOR_FINGERPRINT` or an encrypted key, which is longer than a hash. Before version 4, our own fingerprint
/// is also longer than a hash, but it is an unencrypted public key in base64.
pub(super) fn is_vendor_signature(encoded: &str) -> bool {
    let bytes = STANDARD.decode(encoded).unwrap_or_default();
    let Some((version, rest)) = bytes.split_first_chunk::<4>() else { return false };
    let Some((fingerprint, _)) = parts(rest) else { return false };
    // The base64 of an RSA key in DER starts with these letters.
    let is_own_key = u32::from_be_bytes(*version) < FINGERPRINT_VERSION && fingerprint.starts_with(b"MII");
    let is_longer_than_hash = fingerprint.len() > VENDOR_FINGERPRINT.len() / 2;
    (is_longer_than_hash && !is_own_key) || hex::encode(fingerprint) == VENDOR_FINGERPRINT
}

/// Returns the fingerprint and the signature in the bytes after the version, or `None` if any bytes are left over.
fn parts(rest: &[u8]) -> Option<(Vec<u8>, Vec<u8>)> {
    let (_magic, rest) = part(rest)?;
    let (fingerprint, rest) = part(rest)?;
    let (signature, rest) = part(rest)?;
    rest.is_empty().then(|| (fingerprint.to_vec(), signature.to_vec()))
}

/// Splits off one length-prefixed part; `None` if `bytes` is too short for it.
fn part(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (length, rest) = bytes.split_first_chunk::<4>()?;
    rest.split_at_checked(usize::try_from(i32::from_be_bytes(*length)).ok()?)
}

/// Signs claims with the product's own field names. The claim `version`, 2 to 5, chooses the layout.
pub(super) fn sign(key: &SigningKey, file: ClaimsFile, now: Moment) -> Result<String, SignError> {
    if let SigningKey::Ed25519(_) = key {
        return Err(SignError::WrongKey { format: "elastic", expected: "RSA-2048", given: "Ed25519" });
    }

    let spec = Spec::from_claims(file, now)?;
    let public = key.public()?.bytes;
    let fingerprint = match spec.version {
        FINGERPRINT_VERSION.. => sha256(&[&public]).to_vec(),
        _older => STANDARD.encode(&public).into_bytes(),
    };

    let mut magic = [0; MAGIC_BYTES];
    SystemRandom::new()
        .fill(&mut magic)
        .map_err(|_unspecified| KeyError::Failed("used because no randomness is available"))?;
    let signature = key.sign(spec.canonical().as_bytes())?;

    let mut bytes = spec.version.to_be_bytes().to_vec();
    for part in [&magic[..], &fingerprint, &signature] {
        bytes.extend(u32::try_from(part.len()).unwrap_or(u32::MAX).to_be_bytes());
        bytes.extend(part);
    }
    Ok(spec.document(&STANDARD.encode(bytes)) + "\n")
}

fn malformed(uid: &str) -> LicenseError {
    unreadable(format!("{MALFORMED_SIGNATURE} for license [{}]", uid.escape_debug()))
}

fn unreadable(reason: impl Into<String>) -> LicenseError {
    LicenseError::Unreadable(reason.into())
}

pub(super) const fn kind(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "a boolean",
        Value::Number(_) => "a number",
        Value::String(_) => "a string",
        Value::Array(_) => "a list",
        Value::Object(_) => "an object",
    }
}
