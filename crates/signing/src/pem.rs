//! PEM armor: one block of canonical base64. Surrounding text, such as that added by openssl or email, is ignored.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::unwrap::strip_mail_noise;

const BEGIN: &str = "-----BEGIN ";
/// Characters per line of armor.
pub(super) const LINE_CHARS: usize = 64;

/// Encodes `bytes` as base64 in armor lines, each ending with a line feed.
pub(super) fn wrap(bytes: &[u8]) -> String {
    lines(&STANDARD.encode(bytes), LINE_CHARS)
}

/// Splits `ascii` into lines of `width` characters, each ending with a line feed.
pub(super) fn lines(ascii: &str, width: usize) -> String {
    let mut lines = String::with_capacity(ascii.len() + ascii.len() / width + 1);
    let mut left = ascii;
    while !left.is_empty() {
        let (line, rest) = left.split_at(left.len().min(width));
        lines.push_str(line);
        lines.push('\n');
        left = rest;
    }
    lines
}

/// Returns a PEM block with this label and content.
pub(super) fn encode(label: &str, bytes: &[u8]) -> String {
    format!("-----BEGIN {label}-----\n{}-----END {label}-----\n", wrap(bytes))
}

/// Returns the label and the bytes of the block in `text`, or `None` if `text` does not hold exactly one block.
pub(super) fn decode(text: &str) -> Option<(&str, Vec<u8>)> {
    let (_, block) = text.split_once(BEGIN)?;
    let (label, rest) = block.split_once("-----")?;
    let (body, after) = rest.split_once("-----END ")?;
    let rest = after.strip_prefix(label)?.strip_prefix("-----")?;
    if rest.contains(BEGIN) {
        return None;
    }
    Some((label, STANDARD.decode(strip_mail_noise(body)).ok()?))
}
