//! PEM armor: one block of canonical base64. Text around it, which openssl and mail add, is ignored.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::unwrap::squeezed;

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

/// A PEM block with this label and content.
pub(super) fn encode(label: &str, bytes: &[u8]) -> String {
    format!("-----BEGIN {label}-----\n{}-----END {label}-----\n", wrap(bytes))
}

/// The label and the bytes of the block in `text`; `None` if `text` does not hold exactly one block.
pub(super) fn decode(text: &str) -> Option<(&str, Vec<u8>)> {
    let (_, block) = text.split_once(BEGIN)?;
    let (label, rest) = block.split_once("-----")?;
    let (body, after) = rest.split_once("-----END ")?;
    let rest = after.strip_prefix(label)?.strip_prefix("-----")?;
    if rest.contains(BEGIN) {
        return None;
    }
    Some((label, STANDARD.decode(squeezed(body)).ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_block_comes_back_and_lines_are_of_one_length() {
        let text = encode("THING", &[7; 200]);
        assert!(text.lines().all(|line| line.len() <= LINE_CHARS));
        assert_eq!(decode(&text), Some(("THING", vec![7; 200])));
        for changed in [
            text.replace('\n', "\r\n"),
            text.replace('\n', "\n> "),
            text.replace('\n', " "),
            format!("Subject: your key\n\n{text}\n-- \nthe issuer"),
        ] {
            assert_eq!(decode(&changed), Some(("THING", vec![7; 200])), "{changed}");
        }
    }

    #[test]
    fn two_blocks_or_another_end_are_no_block() {
        let text = encode("THING", &[7; 20]);
        assert_eq!(decode(&format!("{text}{text}")), None);
        assert_eq!(decode(&text.replace("END THING", "END OTHER")), None);
        assert_eq!(decode("no armor"), None);
    }
}
