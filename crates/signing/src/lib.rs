//! License documents, which the issuer signs offline and nodes parse and verify. A *claim* is a field of a license,
//! such as `quota` or `expires`.
//!
//! The claims of a document are used only after the signature over exactly those bytes has been verified with a key
//! that the operator trusts. The signature algorithm comes from the trusted key, never from the document.
//!
//! Each format has its own file, and `document` dispatches to it.

pub mod claims;
mod compact;
pub mod document;
pub mod elastic;
pub mod elastic_spec;
mod envelope;
mod immuta;
pub mod json;
pub mod keys;
pub mod native;
mod nuix;
mod pem;
mod program;
mod redis;
mod splunk;
mod unwrap;
pub mod vendor;

pub use quartermaster_core::domain::license::format_name;
use quartermaster_core::domain::license::issuer_key::TrustedKey;
use quartermaster_core::domain::license::{Format, License};
use quartermaster_core::domain::name::{Map, Name};
use quartermaster_core::domain::time::Moment;

use claims::ClaimsFile;
pub use document::{Document, Signer};
pub use envelope::Envelope;
use keys::{KeyError, SigningKey};
pub use splunk::is_fixed_sourcetype_stack;
use vendor::VendorLicense;

/// Maximum size of a license document. It matches the limit of Splunk's upload form (32 reads of 8 KiB).
pub const MAX_DOCUMENT_BYTES: usize = 256 << 10;

/// Describes why a license document was rejected. New variants go at the end.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LicenseError {
    /// The document is too large, in an unknown format, or malformed.
    #[error("cannot read the license: {0}")]
    Unreadable(String),
    /// The signing key is not trusted.
    #[error("the license is signed by an untrusted key: {key}")]
    UnknownKey {
        /// The key's id.
        key: Name,
    },
    /// The signing key is no longer trusted.
    #[error("the license is signed by a key that is no longer trusted: {key}")]
    DistrustedKey {
        /// The key's id.
        key: Name,
    },
    /// The signature does not match the signed bytes.
    #[error("invalid signature for key {key}: the license was modified or reformatted, or signed by another key")]
    BadSignature {
        /// The key's id.
        key: Name,
    },
    /// The signature is valid, but the claims are not.
    #[error("claim {field}: {why}")]
    BadClaims {
        /// The claim's name.
        field: String,
        why: String,
    },
    /// The document was signed by the product's vendor.
    #[error("this license was issued by the vendor of {}, and only that product can verify it", vendor::product(*.0))]
    Vendor(Format),
    /// The license is bound to other sites.
    #[error("the license is for another site; this one is {site}")]
    OtherSite {
        /// The site of the node that received the license.
        site: String,
    },
}

impl LicenseError {
    /// Returns the error code in the API's responses.
    #[must_use]
    pub const fn code(&self) -> &'static str {
        match self {
            LicenseError::Unreadable(_) => "license_unreadable",
            LicenseError::UnknownKey { .. } => "license_key_unknown",
            LicenseError::DistrustedKey { .. } => "license_key_distrusted",
            LicenseError::BadSignature { .. } => "license_signature_bad",
            LicenseError::BadClaims { .. } => "license_claims_bad",
            LicenseError::Vendor(_) => "license_of_vendor",
            LicenseError::OtherSite { .. } => "license_of_other_site",
        }
    }

    /// Returns advice on how to fix the error.
    #[must_use]
    pub const fn hint(&self) -> &'static str {
        match self {
            LicenseError::Unreadable(_) => "provide the file exactly as `quartermaster license sign` wrote it",
            LicenseError::UnknownKey { .. } => "trust the issuer's public key first: quartermaster key trust FILE",
            LicenseError::DistrustedKey { .. } => "ask the issuer to sign the license again with a trusted key",
            LicenseError::BadSignature { .. } => "ask the issuer for the file again, and copy it without changes",
            LicenseError::BadClaims { .. } => "ask the issuer to correct the claim and sign the license again",
            LicenseError::OtherSite { .. } => "send the issuer the output of `quartermaster cluster site`",
            LicenseError::Vendor(Format::Redis) => {
                "save the server's response to GET /v1/license and run `quartermaster license issue --from FILE` to \
                 copy its terms, or monitor the server as a source (docs/guides/sources.md)"
            }
            LicenseError::Vendor(_) => {
                "run `quartermaster license issue --from FILE` to copy its terms, or monitor the vendor's server as a \
                 source (docs/guides/sources.md)"
            }
        }
    }
}

/// An error in signing a license.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SignError {
    /// This release knows the format but cannot sign it.
    #[error("format {0} cannot be signed by this release")]
    FormatNotBuilt(&'static str),
    /// The format requires another kind of key.
    #[error("format {format} requires an {expected} key, but this is an {given} key")]
    WrongKey {
        format: &'static str,
        /// The kind of key that it requires.
        expected: &'static str,
        /// The kind of key that was given.
        given: &'static str,
    },
    /// The claims do not make a valid license.
    #[error(transparent)]
    Claims(#[from] LicenseError),
    /// The key could not be used.
    #[error(transparent)]
    Key(#[from] KeyError),
}

/// The document formats by their names on the command line.
pub const FORMATS: [(&str, Format); 6] = [
    ("native", Format::Native),
    ("splunk", Format::Splunk),
    ("elastic", Format::Elastic),
    ("redis", Format::Redis),
    ("immuta", Format::Immuta),
    ("nuix", Format::Nuix),
];

/// Parses a license document of any supported format and verifies it with the `trusted` keys. A document that mail or
/// an editor changed is restored first, if that gives a valid signature.
///
/// # Errors
/// Returns an error if the input is unreadable, not signed by a trusted key, or its claims do not make a valid
/// license.
pub fn read_license(text: &str, trusted: &Map<Name, TrustedKey>) -> Result<License, LicenseError> {
    let read = |text: &str| Document::parse(text)?.read(trusted);
    let mut problem = match read(text) {
        Err(problem @ (LicenseError::Unreadable(_) | LicenseError::BadSignature { .. })) => problem,
        other => return other.map_err(|problem| refine_error(problem, text)),
    };

    for candidate in unwrap::candidates(text) {
        match read(&candidate) {
            Ok(license) => return Ok(license),
            // The error of a candidate that can be parsed says more than that the text is unreadable.
            Err(error) if matches!(problem, LicenseError::Unreadable(_)) => problem = error,
            Err(_) => {}
        }
    }
    Err(refine_error(problem, text))
}

/// Replaces a generic error with a more specific one if the text is recognized as something else, such as a key or a
/// vendor's license.
fn refine_error(problem: LicenseError, text: &str) -> LicenseError {
    let vendor_error = || VendorLicense::recognize(text).map(|license| LicenseError::Vendor(license.format));
    match problem {
        LicenseError::Unreadable(_) => unwrap::mistake(text).or_else(vendor_error).unwrap_or(problem),
        LicenseError::UnknownKey { .. } | LicenseError::BadSignature { .. } | LicenseError::BadClaims { .. } => {
            vendor_error().unwrap_or(problem)
        }
        other => other,
    }
}

/// Signs `claims` as a document of `format`. `now` is the issue date when the claims have none.
///
/// # Errors
/// Returns an error if the format cannot be signed, the key is of the wrong kind, or the claims do not make a valid
/// license.
pub fn sign(format: Format, key: &SigningKey, claims: ClaimsFile, now: Moment) -> Result<String, SignError> {
    match format {
        Format::Native => native::sign(key, claims, now),
        Format::Immuta => immuta::sign(key, claims, now),
        Format::Nuix => nuix::sign(key, claims, now),
        Format::Splunk => splunk::sign(key, claims, now),
        Format::Elastic => elastic::sign(key, claims, now),
        Format::Redis => redis::sign(key, claims, now),
        Format::Builtin => Err(SignError::FormatNotBuilt(format_name(format))),
    }
}

/// The state of a document's signature.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Signature {
    /// Valid for the key with this label.
    Valid {
        /// The label that the key was given.
        label: Name,
    },
    /// Not valid for the key that the document names.
    Invalid,
    /// Not checked, because the document's key was not given.
    NotChecked,
}

/// The result of inspecting a document.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Verdict {
    pub format: Format,
    /// The key that the document names as its signer.
    pub key: Name,
    /// The state of its signature.
    pub signature: Signature,
    /// The license that it describes. Trust it only with a valid signature.
    pub license: Result<License, LicenseError>,
}

impl Verdict {
    /// Returns true if a cluster that trusts the given keys would accept it.
    #[must_use]
    pub fn is_valid(&self) -> bool {
        matches!(self.signature, Signature::Valid { .. }) && self.license.is_ok()
    }
}

/// Inspects a document offline, with the given keys.
///
/// # Errors
/// Returns an error if the input is not a document of a known format.
pub fn inspect(text: &str, keys: &Map<Name, TrustedKey>) -> Result<Verdict, LicenseError> {
    let document = parse_or_restore(text, keys)?;

    let (key, signature) = match document.signer_among(keys) {
        Ok(key) => (key.id.clone(), Signature::Valid { label: key.label.clone() }),
        Err(LicenseError::UnknownKey { key }) => {
            // A document that names no key has been tried with every key of its algorithm.
            let tried = |kind| keys.values().any(|key| key.algorithm == kind);
            let failed_with_all_keys = matches!(document.signer(), Signer::Any(kind) if tried(kind));
            (key, if failed_with_all_keys { Signature::Invalid } else { Signature::NotChecked })
        }
        Err(LicenseError::DistrustedKey { key } | LicenseError::BadSignature { key }) => (key, Signature::Invalid),
        Err(_) => (document.signer().id(), Signature::Invalid),
    };

    let license = document.license(&key);
    Ok(Verdict { format: document.format(), key, signature, license })
}

/// Parses a document, preferring a form that one of the keys has signed: the text as given, or else a restored one. If
/// there is no such form, returns the first that can be parsed.
fn parse_or_restore(text: &str, keys: &Map<Name, TrustedKey>) -> Result<Document, LicenseError> {
    let is_signed = |document: &Document| document.signer_among(keys).is_ok();
    let as_given = match Document::parse(text) {
        Ok(document) if is_signed(&document) => return Ok(document),
        other => other,
    };

    let mut restored = unwrap::candidates(text).into_iter().filter_map(|text| Document::parse(&text).ok());
    let first = match as_given {
        Ok(document) => document,
        Err(problem) => restored.next().ok_or_else(|| refine_error(problem, text))?,
    };
    if is_signed(&first) {
        return Ok(first);
    }
    Ok(restored.find(is_signed).unwrap_or(first))
}
