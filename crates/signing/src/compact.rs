//! Single-line license keys. They contain no whitespace, so they are not damaged by JSON strings, web forms or tools
//! that remove line breaks.
//!
//! A key has the form `NAME.KEY.PAYLOAD.SIGNATURE`: the format's name, the issuer key's id, the claims in JSON, and the
//! Ed25519 signature. The last two are encoded as unpadded base64url. The signature covers the format's name and the
//! payload, so that a license key of one format is never valid in another.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use quartermaster_core::domain::name::MAX_NAME_CHARS;

use super::keys::SigningKey;
use super::unwrap::{strip_mail_noise, the_only};
use super::{Envelope, LicenseError, SignError};

/// Parses a license key of the format `name`; `None` when it is not of that format.
pub(super) fn parse(name: &'static str, text: &str) -> Option<Result<Envelope, LicenseError>> {
    let text = text.trim();
    let rest = text.strip_prefix(name)?.strip_prefix('.')?;
    Some(parse_parts(name, rest, text))
}

fn parse_parts(name: &'static str, rest: &str, text: &str) -> Result<Envelope, LicenseError> {
    let parts: Vec<&str> = rest.split('.').collect();
    let [key, payload, signature] = parts.as_slice() else {
        return Err(unreadable(format!("expected a license key of the form `{name}.KEY.PAYLOAD.SIGNATURE`")));
    };
    if key.is_empty() || key.chars().count() > MAX_NAME_CHARS {
        return Err(unreadable("the issuer key id is empty or too long"));
    }

    let payload = base64(payload)?;
    let signature = base64(signature)?;
    Ok(Envelope { key: (*key).into(), text: text.into(), prefix: signed_bytes(name, b""), signature, payload })
}

/// Characters of a signature in base64url.
const SIGNATURE_CHARS: usize = 86;

/// Extracts the license key from a text that may wrap or surround it.
pub(super) fn restore(name: &str, text: &str) -> Option<String> {
    let text = strip_mail_noise(text);
    let begin = begin(name);

    // Without whitespace, nothing marks the end of a key. It ends with the signature, whose length is fixed.
    let keys = text.match_indices(&begin).filter_map(|(at, _)| {
        let key = &text[at..];
        let (last_dot, _) = key.match_indices('.').nth(2)?;
        key.get(..last_dot + 1 + SIGNATURE_CHARS)
    });
    the_only(keys).map(str::to_owned)
}

/// Returns the prefix of a license key of the format `name`.
pub(super) fn begin(name: &str) -> String {
    format!("{name}.ed25519:")
}

/// Signs a payload as a license key of the format `name`.
pub(super) fn sign(name: &'static str, key: &SigningKey, payload: &str) -> Result<String, SignError> {
    if let SigningKey::Rsa2048(_) = key {
        return Err(SignError::WrongKey { format: name, expected: "Ed25519", given: "RSA" });
    }
    let id = key.public()?.id();
    let signature = key.sign(&signed_bytes(name, payload.as_bytes()))?;
    Ok(format!("{name}.{id}.{}.{}\n", URL_SAFE_NO_PAD.encode(payload), URL_SAFE_NO_PAD.encode(signature)))
}

/// Returns the bytes that are signed.
fn signed_bytes(name: &str, payload: &[u8]) -> Vec<u8> {
    [b"quartermaster license of format ", name.as_bytes(), b"\n", payload].concat()
}

fn base64(text: &str) -> Result<Vec<u8>, LicenseError> {
    URL_SAFE_NO_PAD.decode(text).map_err(|error| unreadable(format!("invalid base64url: {error}")))
}

fn unreadable(reason: impl Into<String>) -> LicenseError {
    LicenseError::Unreadable(reason.into())
}
