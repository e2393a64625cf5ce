//! Issuer keys: Ed25519 for our own formats, RSA-2048 with SHA-512 for Elasticsearch's layout.
//!
//! Private keys use PKCS#8 and public keys use SubjectPublicKeyInfo, both PEM-encoded, so that openssl can read and
//! create both.

use std::fmt;

use aws_lc_rs::encoding::{AsDer as _, Pkcs8V1Der, PublicKeyX509Der};
use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::rsa::{KeyPair as RsaKeyPair, KeySize};
use aws_lc_rs::signature::{
    ED25519, Ed25519KeyPair, KeyPair as _, RSA_PKCS1_2048_8192_SHA512, RSA_PKCS1_SHA512, UnparsedPublicKey,
};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quartermaster_core::codec::sha256::sha256;
use quartermaster_core::domain::license::issuer_key::{Algorithm, TrustedKey};
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::time::Moment;

use super::pem;

/// Maximum size of a key file, in bytes: an RSA-2048 private key in PEM takes 1.7 KiB.
pub const MAX_KEY_BYTES: usize = 16 << 10;

/// The modulus of the accepted RSA keys, in bytes.
const RSA_MODULUS_BYTES: usize = 2048 / 8;

/// The prefix of the 32 bytes of an Ed25519 key in a SubjectPublicKeyInfo (RFC 8410).
const ED25519_SPKI: [u8; 12] = [0x30, 0x2a, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x03, 0x21, 0x00];

/// Number of hex digits of a key's hash that identify the key.
const KEY_ID_HEX: usize = 16;

/// An error in reading or using a key.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum KeyError {
    /// The input is not an Ed25519 or RSA-2048 key in a supported encoding.
    #[error("{0}")]
    Unreadable(String),
    /// The cryptography library failed. It gives no reason.
    #[error("the key could not be {0}")]
    Failed(&'static str),
}

/// Returns the id of the key whose public bytes have this hash.
#[must_use]
pub fn key_id(algorithm: Algorithm, hash: &[u8]) -> Name {
    let kind = match algorithm {
        Algorithm::Ed25519 => "ed25519",
        Algorithm::Rsa2048 => "rsa",
    };
    let digits = hex::encode(hash);
    format!("{kind}:{}", &digits[..digits.len().min(KEY_ID_HEX)]).into()
}

/// An issuer's private key. It is never stored on a node.
pub enum SigningKey {
    /// For our own formats.
    Ed25519(Box<Ed25519KeyPair>),
    /// For Elasticsearch's layout.
    Rsa2048(Box<RsaKeyPair>),
}

impl fmt::Debug for SigningKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SigningKey({})", self.public().map_or_else(|_| "unreadable".into(), |key| key.id()))
    }
}

impl SigningKey {
    /// Generates a key.
    ///
    /// # Errors
    /// Returns an error if the library has no randomness.
    pub fn generate(algorithm: Algorithm) -> Result<SigningKey, KeyError> {
        let failed = |_| KeyError::Failed("generated");
        Ok(match algorithm {
            Algorithm::Ed25519 => SigningKey::Ed25519(Box::new(Ed25519KeyPair::generate().map_err(failed)?)),
            Algorithm::Rsa2048 => {
                SigningKey::Rsa2048(Box::new(RsaKeyPair::generate(KeySize::Rsa2048).map_err(failed)?))
            }
        })
    }

    /// Reads a private key in PKCS#8 PEM.
    ///
    /// # Errors
    /// Returns an error if the input is not an Ed25519 or RSA-2048 private key.
    pub fn from_pem(text: &str) -> Result<SigningKey, KeyError> {
        let der = match pem::decode(text) {
            Some(("PRIVATE KEY", der)) => der,
            Some(("ENCRYPTED PRIVATE KEY", _)) => {
                return Err(unreadable("the key is encrypted; decrypt it first: openssl pkcs8 -in KEY -out PLAIN"));
            }
            Some((label, _)) if label.ends_with("PUBLIC KEY") || label == "CERTIFICATE" => {
                return Err(unreadable(
                    "this is a public key; signing needs the private key, usually the file without .pub",
                ));
            }
            Some((label, _)) => {
                let reason = format!(
                    "PEM block `{label}` is not a PKCS#8 private key; convert it with: openssl pkcs8 -topk8 -nocrypt"
                );
                return Err(KeyError::Unreadable(reason));
            }
            None => return Err(unreadable("not a private key in PKCS#8 PEM format")),
        };

        if let Ok(pair) = Ed25519KeyPair::from_pkcs8(&der) {
            return Ok(SigningKey::Ed25519(Box::new(pair)));
        }
        match RsaKeyPair::from_pkcs8(&der) {
            Ok(pair) if pair.public_modulus_len() == RSA_MODULUS_BYTES => Ok(SigningKey::Rsa2048(Box::new(pair))),
            Ok(pair) => Err(wrong_size(pair.public_modulus_len())),
            Err(_) => Err(unreadable("neither an Ed25519 nor an RSA private key")),
        }
    }

    /// Returns the key in PKCS#8 PEM: a secret.
    ///
    /// # Errors
    /// Returns an error if the cryptography library fails to encode the key.
    pub fn to_pem(&self) -> Result<String, KeyError> {
        let der: Result<Pkcs8V1Der<'_>, _> = match self {
            SigningKey::Ed25519(pair) => pair.as_der(),
            SigningKey::Rsa2048(pair) => pair.as_der(),
        };
        Ok(pem::encode("PRIVATE KEY", der.map_err(|_unspecified| KeyError::Failed("encoded"))?.as_ref()))
    }

    /// Returns the corresponding public key.
    ///
    /// # Errors
    /// Returns an error if the cryptography library fails to encode the key.
    pub fn public(&self) -> Result<PublicKey, KeyError> {
        Ok(match self {
            SigningKey::Ed25519(pair) => {
                PublicKey { algorithm: Algorithm::Ed25519, bytes: pair.public_key().as_ref().to_vec() }
            }
            SigningKey::Rsa2048(pair) => {
                let der: PublicKeyX509Der<'_> =
                    pair.public_key().as_der().map_err(|_unspecified| KeyError::Failed("encoded"))?;
                PublicKey { algorithm: Algorithm::Rsa2048, bytes: der.as_ref().to_vec() }
            }
        })
    }

    /// Signs `message`.
    ///
    /// # Errors
    /// Returns an error if the cryptography library fails.
    pub fn sign(&self, message: &[u8]) -> Result<Vec<u8>, KeyError> {
        match self {
            SigningKey::Ed25519(pair) => Ok(pair.sign(message).as_ref().to_vec()),
            SigningKey::Rsa2048(pair) => {
                let mut signature = vec![0; pair.public_modulus_len()];
                pair.sign(&RSA_PKCS1_SHA512, &SystemRandom::new(), message, &mut signature)
                    .map_err(|_unspecified| KeyError::Failed("used"))?;
                Ok(signature)
            }
        }
    }
}

/// An issuer's public key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PublicKey {
    pub algorithm: Algorithm,
    /// The key's bytes, encoded as in [`TrustedKey::public`].
    pub bytes: Vec<u8>,
}

impl PublicKey {
    /// Returns the key of a trusted entry.
    #[must_use]
    pub fn from_trusted(key: &TrustedKey) -> PublicKey {
        PublicKey { algorithm: key.algorithm, bytes: key.public.clone() }
    }

    /// Reads a public key: SubjectPublicKeyInfo as PEM or as bare base64, or the bare base64 of 32 Ed25519 bytes.
    ///
    /// # Errors
    /// Returns an error if the input is not an Ed25519 or RSA-2048 public key.
    pub fn parse(text: &str) -> Result<PublicKey, KeyError> {
        if text.len() > MAX_KEY_BYTES {
            return Err(unreadable("the input is too long to be a public key"));
        }

        let der = match pem::decode(text) {
            Some(("PUBLIC KEY", der)) => der,
            Some((label, _)) if label.contains("PRIVATE") => {
                return Err(unreadable("this is a private key; keep it offline and provide the public key instead"));
            }
            Some((label, _)) => {
                return Err(KeyError::Unreadable(format!("PEM block `{label}` is not a public key (`PUBLIC KEY`)")));
            }
            None => {
                STANDARD.decode(text.trim()).map_err(|_unspecified| unreadable("not a PEM or base64 public key"))?
            }
        };

        if let Some(key) = der.strip_prefix(&ED25519_SPKI).filter(|key| key.len() == 32) {
            return Ok(PublicKey { algorithm: Algorithm::Ed25519, bytes: key.to_vec() });
        }
        if der.len() == 32 {
            return Ok(PublicKey { algorithm: Algorithm::Ed25519, bytes: der });
        }
        rsa(der)
    }

    /// Returns the key's id, which consists of the algorithm and a prefix of the key's hash.
    #[must_use]
    pub fn id(&self) -> Name {
        key_id(self.algorithm, &sha256(&[&self.bytes]))
    }

    /// Returns the key as SubjectPublicKeyInfo in PEM.
    #[must_use]
    pub fn to_pem(&self) -> String {
        match self.algorithm {
            Algorithm::Ed25519 => pem::encode("PUBLIC KEY", &[&ED25519_SPKI, self.bytes.as_slice()].concat()),
            Algorithm::Rsa2048 => pem::encode("PUBLIC KEY", &self.bytes),
        }
    }

    /// Returns true if `signature` is this key's signature of `message`.
    #[must_use]
    pub fn verifies(&self, message: &[u8], signature: &[u8]) -> bool {
        match self.algorithm {
            Algorithm::Ed25519 => UnparsedPublicKey::new(&ED25519, &self.bytes).verify(message, signature).is_ok(),
            Algorithm::Rsa2048 => {
                UnparsedPublicKey::new(&RSA_PKCS1_2048_8192_SHA512, &self.bytes).verify(message, signature).is_ok()
            }
        }
    }

    /// Returns the entry that makes a cluster trust the key. The cluster fills in `since` when it accepts the entry.
    #[must_use]
    pub fn trusted(&self, label: Name) -> TrustedKey {
        TrustedKey {
            id: self.id(),
            algorithm: self.algorithm,
            public: self.bytes.clone(),
            label,
            since: Moment(0),
            distrusted: None,
        }
    }
}

/// Parses an RSA key. It must have 2048 bits and no trailing bytes.
fn rsa(der: Vec<u8>) -> Result<PublicKey, KeyError> {
    match rsa_modulus_bytes(&der) {
        Some(RSA_MODULUS_BYTES) => Ok(PublicKey { algorithm: Algorithm::Rsa2048, bytes: der }),
        Some(bytes) => Err(wrong_size(bytes)),
        None => Err(unreadable("neither an Ed25519 nor an RSA public key")),
    }
}

/// Returns the size of the modulus, or `None` if `der` is not exactly one RSA public key.
fn rsa_modulus_bytes(der: &[u8]) -> Option<usize> {
    use x509_parser::prelude::FromDer as _;
    use x509_parser::public_key::PublicKey as Kind;

    let (rest, key) = x509_parser::x509::SubjectPublicKeyInfo::from_der(der).ok()?;
    if !rest.is_empty() {
        return None;
    }
    let Ok(Kind::RSA(rsa)) = key.parsed() else { return None };
    Some(rsa.key_size() / 8)
}

fn wrong_size(modulus_bytes: usize) -> KeyError {
    KeyError::Unreadable(format!(
        "the RSA key has {} bits, but the Elasticsearch format requires 2048",
        modulus_bytes * 8
    ))
}

fn unreadable(reason: &str) -> KeyError {
    KeyError::Unreadable(reason.to_owned())
}
