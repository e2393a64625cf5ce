//! Decodes user-supplied text, such as files, secrets and request bodies, which may come from any editor or platform.
//!
//! A byte-order mark is skipped, and UTF-16 is accepted if it has one. Other encodings are refused, never guessed.

use std::borrow::Cow;
use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;

/// The error for bytes that are not text.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the file must be plain text in UTF-8")]
pub struct EncodingError;

/// The byte-order mark.
const MARK: char = '\u{feff}';

/// Decodes `bytes` and removes byte-order marks. Concatenated files can have a mark at the start of each part.
///
/// # Errors
/// Fails if the input is neither UTF-8 nor UTF-16 with a byte-order mark, or if it contains a NUL.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, EncodingError> {
    let text = decode_padded(bytes)?;
    if text.contains('\0') { Err(EncodingError) } else { Ok(text) }
}

/// Like [`decode`], but allows NULs at the end. A license or a PEM file has them if it was saved from a C string or from
/// a buffer of fixed size, and its parser ignores them.
///
/// # Errors
/// See [`decode`].
pub fn decode_padded(bytes: &[u8]) -> Result<Cow<'_, str>, EncodingError> {
    let (text, _, is_malformed) = encoding_rs::UTF_8.decode(bytes);
    if is_malformed || text.trim_end_matches(|c: char| c == '\0' || c.is_whitespace()).contains('\0') {
        return Err(EncodingError);
    }

    if text.contains(MARK) {
        return Ok(text.trim_start_matches(MARK).replace("\n\u{feff}", "\n").into());
    }
    Ok(text)
}

/// Decodes text that starts with a byte-order mark. Returns `None` if there is no mark or the text is invalid.
#[must_use]
pub fn unmarked(bytes: &[u8]) -> Option<String> {
    encoding_rs::Encoding::for_bom(bytes)?;
    decode_padded(bytes).ok().map(Cow::into_owned)
}

/// Maximum size of a file with settings, keys or certificates. A system CA bundle is 0.2 to 1 MB.
pub const MAX_FILE_BYTES: usize = 4 << 20;

/// Reads a file. The limit also applies to pipes and devices, whose size is not known in advance.
///
/// # Errors
/// Fails if the file cannot be read or is larger than `max_bytes`.
pub fn read_bytes(path: &Path, max_bytes: usize) -> io::Result<Vec<u8>> {
    let too_large = || io::Error::new(io::ErrorKind::FileTooLarge, format!("larger than {max_bytes} bytes"));
    let file = File::open(path)?;
    let size = usize::try_from(file.metadata()?.len()).ok().filter(|size| *size <= max_bytes).ok_or_else(too_large)?;

    // A limit can be larger than the memory that is available, and `with_capacity` would abort the process.
    let mut bytes = Vec::new();
    bytes.try_reserve_exact(size)?;
    file.take(max_bytes as u64 + 1).read_to_end(&mut bytes)?;
    if bytes.len() > max_bytes { Err(too_large()) } else { Ok(bytes) }
}

/// Returns the text of a file of at most [`MAX_FILE_BYTES`].
///
/// # Errors
/// Fails if the file cannot be read, is too large, or is not text.
pub fn read(path: &Path) -> io::Result<String> {
    read_at_most(path, MAX_FILE_BYTES)
}

/// Like [`read`], but with a custom size limit.
///
/// # Errors
/// See [`read`].
pub fn read_at_most(path: &Path, max_bytes: usize) -> io::Result<String> {
    let bytes = read_bytes(path, max_bytes)?;
    decode(&bytes).map(Cow::into_owned).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
}

/// Returns the text of a file with certificates or a key.
///
/// # Errors
/// See [`read`].
pub fn read_pem(path: &Path) -> io::Result<String> {
    let bytes = read_bytes(path, MAX_FILE_BYTES)?;
    decode_padded(&bytes)
        .map(Cow::into_owned)
        .map_err(|EncodingError| io::Error::new(io::ErrorKind::InvalidData, NOT_PEM))
}

/// The message for a file with certificates or a key that is not text.
pub const NOT_PEM: &str = "the file must be in PEM format, as plain text in UTF-8; openssl converts DER to PEM";

/// The message to use instead of a PEM parser's error. Those errors quote the first line, which is the whole key if the
/// line breaks were lost.
pub const INVALID_PEM: &str = "invalid PEM: expected BEGIN and END lines with base64 between them";

/// Removes the offending value from a serde error message, because it may be a misplaced secret.
#[must_use]
pub fn without_values(message: &str) -> String {
    let is_quoting =
        ["invalid type: ", "invalid value: ", "unknown variant "].iter().any(|one| message.starts_with(one));
    if is_quoting && let Some((found, expected)) = message.rsplit_once(", expected ") {
        let before_value = found.split(['"', '`']).next().unwrap_or_default();
        return format!("{}, expected {expected}", before_value.trim_end());
    }
    message.to_owned()
}

/// Formats a parse error with the line number of `offset`, without quoting the file's contents.
#[must_use]
pub fn parse_error(text: &str, offset: Option<usize>, message: &str) -> String {
    let line = |offset| text.bytes().take(offset).filter(|byte| *byte == b'\n').count() + 1;
    let place = offset.map(|offset| format!("line {}: ", line(offset)));
    let cause = offset.and_then(|offset| lookalike(line_at(text, offset))).map(|cause| format!(" ({cause})"));
    place.unwrap_or_default() + &without_values(message) + &cause.unwrap_or_default()
}

fn line_at(text: &str, offset: usize) -> &str {
    let start = text.bytes().take(offset).rposition(|byte| byte == b'\n').map_or(0, |at| at + 1);
    text[start..].lines().next().unwrap_or_default()
}

/// Describes the first character in `text` that looks like TOML syntax but is not. Word processors and web pages insert
/// such characters, and a parser's own message does not mention them.
#[must_use]
pub fn lookalike(text: &str) -> Option<String> {
    text.chars().find_map(|c| {
        let (name, fix) = match c {
            '\u{a0}' | '\u{2007}' | '\u{202f}' => ("a no-break space", "replace it with a regular space"),
            '\u{200b}'..='\u{200f}' | '\u{2060}' | MARK => ("an invisible character", "delete it"),
            '\u{2018}'..='\u{201f}' => ("a typographic quote", "replace it with a straight quote"),
            _ if c.is_whitespace() && !c.is_ascii() => ("an unusual space", "replace it with a regular space"),
            _ => return None,
        };
        Some(format!("the line contains {name}, U+{:04X}; {fix}", u32::from(c)))
    })
}

/// Returns true if a TOML document contains only whitespace and comments.
#[must_use]
pub fn is_blank_toml(text: &str) -> bool {
    text.lines().map(str::trim).all(|line| line.is_empty() || line.starts_with('#'))
}

/// Like [`literal_name_warning`], for a slave. A single `*` at the end of its name does make it a pattern.
#[must_use]
pub fn slave_name_warning(name: &str) -> Option<String> {
    let prefix = name.trim_suffix('*');
    if prefix.contains(['*', '?', '[']) {
        Some(format!("`{name}` contains a wildcard that is matched literally; only a final `*` has a special meaning"))
    } else {
        literal_name_warning("slave", prefix)
    }
}

/// Returns a warning if `name` looks like a pattern or a list. Such a name is valid, but it is matched literally.
/// `kind` is the kind of object, such as `source`.
#[must_use]
pub fn literal_name_warning(kind: &str, name: &str) -> Option<String> {
    if name.contains(['*', '?', '[']) {
        Some(format!("`{name}` looks like a pattern, but it matches only a {kind} with exactly that name"))
    } else if name.contains([',', ';']) {
        Some(format!("`{name}` looks like a list, but it is the name of a single {kind}"))
    } else {
        None
    }
}

/// Returns true if a character can control a terminal or reverse the direction of text.
#[must_use]
pub fn controls_terminal(c: char) -> bool {
    c.is_control() || matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Replaces terminal control characters other than line feeds and tabs with `\u` escapes. JSON input stays equivalent.
#[must_use]
pub fn escape_controls(text: &str) -> Cow<'_, str> {
    let is_escaped = |c| controls_terminal(c) && c != '\n' && c != '\t';
    if !text.contains(is_escaped) {
        return text.into();
    }

    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        if is_escaped(c) {
            escaped.extend(format!("\\u{:04x}", u32::from(c)).chars());
        } else {
            escaped.push(c);
        }
    }
    escaped.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parse_errors_name_lookalikes_on_their_own_line_only() {
        let text = "a = 1\nb\u{a0}= 2\nc = 3";
        let named = "line 2: bad (the line contains a no-break space, U+00A0; replace it with a regular space)";
        for offset in 6..12 {
            assert_eq!(parse_error(text, Some(offset), "bad"), named);
        }
        assert_eq!(parse_error(text, Some(5), "bad"), "line 1: bad");
        assert_eq!(parse_error(text, Some(text.len()), "bad"), "line 3: bad");
    }

    #[test]
    fn utf8_and_utf16_with_byte_order_marks_are_decoded() {
        let text = "l\u{e4}bel = \"\u{1f511}\"\r\n";
        let little: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let big: Vec<u8> = text.encode_utf16().flat_map(u16::to_be_bytes).collect();
        for bytes in [
            text.as_bytes().to_vec(),
            [b"\xef\xbb\xbf", text.as_bytes()].concat(),
            [b"\xef\xbb\xbf\xef\xbb\xbf", text.as_bytes()].concat(),
            [b"\xff\xfe", little.as_slice()].concat(),
            [b"\xfe\xff", big.as_slice()].concat(),
        ] {
            assert_eq!(decode(&bytes).as_deref(), Ok(text), "{bytes:?}");
        }
        assert_eq!(unmarked(b"\xef\xbb\xbfa").as_deref(), Some("a"));
        assert_eq!((unmarked(b"a"), unmarked(b"\xff\xfea")), (None, None));
        assert_eq!(decode(b"").as_deref(), Ok(""));
    }

    #[test]
    fn concatenated_files_lose_the_mark_of_each_part() {
        for bytes in [
            &b"\xef\xbb\xbfa\r\n\xef\xbb\xbfb"[..],
            b"a\r\n\xef\xbb\xbfb",
            b"\xff\xfea\0\r\0\n\0\xff\xfeb\0",
            b"\xfe\xff\0a\0\r\0\n\xfe\xff\0b",
            b"\xff\xfe\xff\xfea\0\r\0\n\0b\0",
        ] {
            assert_eq!(decode(bytes).as_deref(), Ok("a\r\nb"), "{bytes:?}");
        }
        assert_eq!(decode(b"a\xef\xbb\xbfb").as_deref(), Ok("a\u{feff}b"), "within a line, it is part of a value");
    }

    #[test]
    fn only_padded_text_may_end_in_nuls() {
        for (bytes, text) in [(&b"a\n\0\0"[..], "a\n\0\0"), (b"a\0\r\n", "a\0\r\n"), (b"\xff\xfea\0\0\0", "a\0")] {
            assert_eq!(decode_padded(bytes).as_deref(), Ok(text));
            assert_eq!(decode(bytes), Err(EncodingError));
        }
    }

    #[test]
    fn a_replacement_character_is_not_mistaken_for_malformed_input() {
        assert_eq!(decode(b"a\xef\xbf\xbd").as_deref(), Ok("a\u{fffd}"));
    }

    #[test]
    fn parse_errors_omit_the_offending_value() {
        for (message, expected) in [
            ("invalid type: string \"a, expected b\", expected u64", "invalid type: string, expected u64"),
            ("invalid value: integer `-1234`, expected u64", "invalid value: integer, expected u64"),
            ("unknown variant `abc`, expected `json` or `text`", "unknown variant, expected `json` or `text`"),
            ("unknown field `password`, expected `user`", "unknown field `password`, expected `user`"),
        ] {
            assert_eq!(parse_error("a\nb\nc", Some(2), message), format!("line 2: {expected}"));
        }
    }

    #[test]
    fn escaped_json_has_the_same_value() {
        let value = serde_json::json!(["\u{9b}2J\u{7f}\u{202e}\\\u{85}\u{e4}\n"]);
        let escaped = escape_controls(&format!("{value:#}")).into_owned();
        assert_eq!(escaped, "[\n  \"\\u009b2J\\u007f\\u202e\\\\\\u0085\u{e4}\\n\"\n]");
        assert_eq!(serde_json::from_str::<serde_json::Value>(&escaped).unwrap(), value);
    }

    #[test]
    fn other_encodings_and_binary_files_are_refused() {
        for (bytes, what) in [
            (&b"a = 1\nlabel = \"B\xe4r\""[..], "Windows-1252"),
            (b"a\0=\0b\0", "UTF-16LE without a byte-order mark"),
            (b"\0a\0=\0b", "UTF-16BE without a byte-order mark"),
            (b"\xff\xfea", "truncated UTF-16"),
            (b"\xff\xfe\0\xd8", "an unpaired surrogate"),
            (b"\xff\xfe\0\0a\0\0\0", "UTF-32LE"),
            (b"\0\0\xfe\xff\0\0\0a", "UTF-32BE"),
            (b"\x1f\x8b\x08", "gzip"),
            (b"PK\x03\x04\x14\0\x08", "ZIP"),
            (b"0\x82\x01\x22", "DER"),
        ] {
            assert_eq!(decode(bytes), Err(EncodingError), "{what}");
            assert_eq!(decode_padded(bytes), Err(EncodingError), "{what}");
        }
    }
}
