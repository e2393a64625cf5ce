//! A license document of any format. This module only dispatches to the modules that implement each format.

use quartermaster_core::domain::license::issuer_key::{Algorithm, TrustedKey};
use quartermaster_core::domain::license::{Format, License};
use quartermaster_core::domain::name::{Map, Name};

use super::keys::PublicKey;
use super::{Envelope, LicenseError, MAX_DOCUMENT_BYTES, compact, elastic, immuta, native, nuix, redis, splunk};

/// A parsed document whose signature is not verified yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Document {
    /// Our own armored text.
    Native(Envelope),
    /// Immuta's license key.
    Immuta(Envelope),
    /// Nuix's license.
    Nuix(Envelope),
    /// Splunk's XML.
    Splunk(Box<splunk::Envelope>),
    /// Elasticsearch's JSON.
    Elastic(Box<elastic::Envelope>),
    /// Redis Enterprise's text block.
    Redis(Envelope),
}

/// The key that a document names as its signer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Signer {
    /// The key with this id.
    Named(Name),
    /// The document names no key: any trusted key of this algorithm may have signed it.
    Any(Algorithm),
}

impl Signer {
    /// Returns the key's id, or the name of its algorithm when the document names no key.
    #[must_use]
    pub fn id(&self) -> Name {
        match self {
            Signer::Named(id) => id.clone(),
            Signer::Any(Algorithm::Ed25519) => "ed25519".into(),
            Signer::Any(Algorithm::Rsa2048) => "rsa".into(),
        }
    }
}

impl Document {
    /// Parses a document. Its first characters determine the format.
    ///
    /// # Errors
    /// Returns an error if the input is too large, of no known format, or not valid in its format.
    pub fn parse(text: &str) -> Result<Document, LicenseError> {
        if text.len() > MAX_DOCUMENT_BYTES {
            let reason = format!("too large: {} bytes (maximum {MAX_DOCUMENT_BYTES})", text.len());
            return Err(LicenseError::Unreadable(reason));
        }

        let start = text.trim_start();
        if start.starts_with(native::BEGIN) {
            return native::parse(text).map(Document::Native);
        }
        if start.starts_with('<') {
            return splunk::Envelope::parse(text).map(|envelope| Document::Splunk(Box::new(envelope)));
        }
        if let Some(envelope) = compact::parse(immuta::NAME, text) {
            return envelope.map(Document::Immuta);
        }
        if let Some(envelope) = compact::parse(nuix::NAME, text) {
            return envelope.map(Document::Nuix);
        }
        if start.starts_with(redis::BEGIN) {
            return redis::parse(text).map(Document::Redis);
        }
        if start.starts_with('{') {
            return elastic::parse_one(text).map(|envelope| Document::Elastic(Box::new(envelope)));
        }
        Err(LicenseError::Unreadable("unknown license format".to_owned()))
    }

    #[must_use]
    pub const fn format(&self) -> Format {
        match self {
            Document::Native(_) => Format::Native,
            Document::Immuta(_) => Format::Immuta,
            Document::Nuix(_) => Format::Nuix,
            Document::Splunk(_) => Format::Splunk,
            Document::Elastic(_) => Format::Elastic,
            Document::Redis(_) => Format::Redis,
        }
    }

    /// Returns the key that the document names as its signer.
    #[must_use]
    pub fn signer(&self) -> Signer {
        match self {
            Document::Native(envelope)
            | Document::Immuta(envelope)
            | Document::Nuix(envelope)
            | Document::Redis(envelope) => Signer::Named(envelope.key.clone()),
            Document::Splunk(envelope) => envelope.signer(),
            Document::Elastic(envelope) => envelope.signer(),
        }
    }

    /// Verifies the document's signature with `key`.
    ///
    /// # Errors
    /// Returns an error if the signature does not match, or the format does not allow the key's algorithm.
    pub fn verify(&self, key: &PublicKey) -> Result<(), LicenseError> {
        match self {
            Document::Native(envelope)
            | Document::Immuta(envelope)
            | Document::Nuix(envelope)
            | Document::Redis(envelope) => envelope.verify(key),
            Document::Splunk(envelope) => envelope.verify(key),
            Document::Elastic(envelope) => envelope.verify(key),
        }
    }

    /// Returns the license that the signed claims describe. Trust it only after `verify` succeeded with `key`.
    ///
    /// # Errors
    /// Returns an error if the claims do not make a valid license.
    pub fn license(&self, key: &Name) -> Result<License, LicenseError> {
        match self {
            Document::Native(envelope) => native::license(envelope, key),
            Document::Immuta(envelope) => immuta::license(envelope, key),
            Document::Nuix(envelope) => nuix::license(envelope, key),
            Document::Splunk(envelope) => envelope.license(key),
            Document::Elastic(envelope) => envelope.license(key),
            Document::Redis(envelope) => redis::license(envelope, key),
        }
    }

    /// Returns the trusted key that signed it.
    ///
    /// # Errors
    /// Returns an error if no currently trusted key signed the document.
    pub fn signer_among<'k>(&self, trusted: &'k Map<Name, TrustedKey>) -> Result<&'k TrustedKey, LicenseError> {
        let signer = self.signer();
        let found = match &signer {
            Signer::Named(id) => trusted.get(id),
            Signer::Any(kind) => trusted
                .values()
                .filter(|key| key.algorithm == *kind)
                .find(|key| self.verify(&PublicKey::from_trusted(key)).is_ok()),
        };

        let key = found.ok_or_else(|| LicenseError::UnknownKey { key: signer.id() })?;
        if key.distrusted.is_some() {
            return Err(LicenseError::DistrustedKey { key: key.id.clone() });
        }
        self.verify(&PublicKey::from_trusted(key)).map(|()| key)
    }

    /// Verifies the signature with the `trusted` keys, then returns the license.
    ///
    /// # Errors
    /// Returns an error if no trusted key signed the document, or its claims do not make a valid license.
    pub fn read(&self, trusted: &Map<Name, TrustedKey>) -> Result<License, LicenseError> {
        let key = self.signer_among(trusted)?;
        self.license(&key.id)
    }
}
