//! The signed content of the formats that consist of JSON claims and an Ed25519 signature.

use std::sync::Arc;

use quartermaster_core::codec::sha256::sha256;
use quartermaster_core::domain::license::LicenseId;
use quartermaster_core::domain::license::issuer_key::Algorithm;
use quartermaster_core::domain::name::Name;
use serde_json::{Map, Value};

use super::keys::PublicKey;
use super::{LicenseError, json as strict};

/// A parsed document whose signature is not verified yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Envelope {
    /// The key that the document names as its signer.
    pub key: Name,
    pub signature: Vec<u8>,
    pub payload: Vec<u8>,
    /// The bytes that the format puts before the payload for signing.
    pub(super) prefix: Vec<u8>,
    /// The document in the form in which it is stored.
    pub(super) text: Arc<str>,
}

impl Envelope {
    pub(super) fn verify(&self, key: &PublicKey) -> Result<(), LicenseError> {
        let signed = [&self.prefix[..], &self.payload].concat();
        match key.algorithm {
            Algorithm::Ed25519 if key.verifies(&signed, &self.signature) => Ok(()),
            Algorithm::Ed25519 => Err(LicenseError::BadSignature { key: self.key.clone() }),
            Algorithm::Rsa2048 => {
                let reason = format!("key {} is an RSA key, but this format requires Ed25519", self.key);
                Err(LicenseError::Unreadable(reason))
            }
        }
    }

    /// Returns the license's content hash.
    pub(super) fn id(&self) -> LicenseId {
        sha256(&[&self.prefix, &self.payload])
    }

    /// Returns the claims that were signed.
    pub(super) fn claims(&self) -> Result<Map<String, Value>, LicenseError> {
        match strict::parse(&self.payload) {
            Ok(Value::Object(map)) => Ok(map),
            Ok(_) => Err(LicenseError::Unreadable("the payload is not a JSON object".to_owned())),
            Err(error) => Err(LicenseError::Unreadable(format!("invalid JSON in the payload: {error}"))),
        }
    }
}
