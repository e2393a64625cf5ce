//! Signed notes. A note has a title, `name value` lines, an empty line, and a node's signature and certificate.
//!
//! The signature covers everything before the empty line. The title prevents one kind of note from being
//! mistaken for another.

use std::str::FromStr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hex::FromHex as _;
use quartermaster_core::codec::sha256::Hash;
use quartermaster_system::identity::{PeerName, Signer, verify_by_node};

use super::{VerifyError, invalid};

const SIGNATURE: &str = "SIGNATURE";
const CERTIFICATE: &str = "CERTIFICATE";
/// Bytes in one line of base64, as in PEM.
const LINE_BYTES: usize = 48;

/// A note with its signature.
pub(super) struct Note {
    body: String,
    signature: Vec<u8>,
    certificate: Vec<u8>,
}

impl Note {
    /// Signs these fields.
    pub(super) fn sign(title: &str, fields: &[(&str, String)], signer: &Signer) -> Result<Note, VerifyError> {
        let body = fields.iter().fold(format!("{title}\n"), |body, (name, value)| format!("{body}{name} {value}\n"));
        let signature = signer.sign(body.as_bytes()).map_err(invalid)?;
        let certificate =
            unarmored(CERTIFICATE, signer.certificate()).ok_or_else(|| invalid("the node has no certificate"))?;
        Ok(Note { body, signature, certificate })
    }

    /// Parses exactly the format that [`Note::text`] writes. This does not verify the signature.
    pub(super) fn parse(title: &str, text: &str) -> Result<Note, VerifyError> {
        if text.lines().next() != Some(title) {
            return Err(invalid(format!("the text does not start with `{title}`")));
        }

        let damaged = || invalid("the signature is damaged or truncated");
        let (body, rest) = text.split_once("\n\n").ok_or_else(damaged)?;
        let signature = unarmored(SIGNATURE, rest).ok_or_else(damaged)?;
        let certificate = unarmored(CERTIFICATE, rest).ok_or_else(damaged)?;
        let note = Note { body: format!("{body}\n"), signature, certificate };

        // Writing the note again reveals any text that was added outside the signed body.
        if note.text() == text { Ok(note) } else { Err(damaged()) }
    }

    pub(super) fn text(&self) -> String {
        format!("{}\n{}{}", self.body, armored(SIGNATURE, &self.signature), armored(CERTIFICATE, &self.certificate))
    }

    /// Verifies the signature and returns the signing node. Its certificate must have been valid at `at` (Unix seconds).
    pub(super) fn signer(&self, authority: &str, at: u64) -> Result<PeerName, VerifyError> {
        let certificate = armored(CERTIFICATE, &self.certificate);
        verify_by_node(authority, &certificate, self.body.as_bytes(), &self.signature, at).map_err(|error| {
            invalid(format!(
                "invalid signature: the file was modified, or the signing node was not certified by this CA ({error})"
            ))
        })
    }

    /// Returns the values of all fields with this name.
    pub(super) fn all<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        self.body.lines().skip(1).filter_map(move |line| line.strip_prefix(name)?.strip_prefix(' '))
    }

    pub(super) fn field<T: FromStr>(&self, name: &str) -> Result<T, VerifyError> {
        self.all(name).next().and_then(|value| value.parse().ok()).ok_or_else(|| unreadable(name))
    }

    pub(super) fn hash(&self, name: &str) -> Result<Hash, VerifyError> {
        self.all(name).next().and_then(|text| Hash::from_hex(text).ok()).ok_or_else(|| unreadable(name))
    }
}

fn unreadable(name: &str) -> VerifyError {
    invalid(format!("the `{name}` line is missing or damaged"))
}

fn armored(label: &str, bytes: &[u8]) -> String {
    let lines: String = bytes.chunks(LINE_BYTES).map(|line| STANDARD.encode(line) + "\n").collect();
    format!("-----BEGIN {label}-----\n{lines}-----END {label}-----\n")
}

fn unarmored(label: &str, text: &str) -> Option<Vec<u8>> {
    let (_, rest) = text.split_once(&format!("-----BEGIN {label}-----"))?;
    let (lines, _) = rest.split_once("-----END")?;
    STANDARD.decode(lines.split_ascii_whitespace().collect::<String>()).ok()
}
