//! Text that a person brings: files, secrets and request bodies, however an editor, Windows or a spreadsheet saved them.
//!
//! A byte-order mark is skipped, and UTF-16 with a mark is read. Any other encoding is named, never guessed.

use std::borrow::Cow;
use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;

/// Why bytes are not text.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct EncodingError(Cow<'static, str>);

/// What a file is that begins with these bytes, and has no text.
const BINARY: [(&[u8], &str); 6] = [
    (&[0xff, 0xfe, 0, 0], "UTF-32; save it as UTF-8"),
    (&[0, 0, 0xfe, 0xff], "UTF-32; save it as UTF-8"),
    (&[0x1f, 0x8b], "compressed with gzip; unpack it first"),
    (b"PK\x03\x04", "a ZIP archive or an office document; unpack it, or save it as plain text"),
    (b"%PDF", "a PDF document; save it as plain text"),
    (&[0x30, 0x82], "binary (DER); convert it to PEM with openssl"),
];

/// The text in `bytes`, without byte-order marks. Files that were put together have one in front of each part.
///
/// # Errors
/// When it is neither UTF-8 nor UTF-16 with a byte-order mark. The error says what it is, without quoting it.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, EncodingError> {
    if let Some((_, what)) = BINARY.iter().find(|(begin, _)| bytes.starts_with(begin)) {
        return Err(EncodingError((*what).into()));
    }
    match bytes {
        [0xff, 0xfe, rest @ ..] => utf16(rest, u16::from_le_bytes).map(Cow::Owned),
        [0xfe, 0xff, rest @ ..] => utf16(rest, u16::from_be_bytes).map(Cow::Owned),
        [0, 1..=255, 0, ..] | [1..=255, 0, 1..=255, 0, ..] => {
            Err(EncodingError("UTF-16 without a byte-order mark; save it as UTF-8".into()))
        }
        _ => match std::str::from_utf8(bytes) {
            Ok(text) => Ok(without_marks(text)),
            Err(error) => {
                let line = bytes[..error.valid_up_to()].iter().filter(|byte| **byte == b'\n').count() + 1;
                let what = format!(
                    "not UTF-8 in line {line}, but perhaps Windows-1252 or another code page; save it as UTF-8"
                );
                Err(EncodingError(what.into()))
            }
        },
    }
}

/// The same text without its byte-order mark and in UTF-8; `None` when `bytes` have no mark, or are no text.
#[must_use]
pub fn unmarked(bytes: &[u8]) -> Option<String> {
    let marked = matches!(bytes, [0xef, 0xbb, 0xbf, ..] | [0xff, 0xfe, ..] | [0xfe, 0xff, ..]);
    if marked { decode(bytes).ok().map(Cow::into_owned) } else { None }
}

/// The byte-order mark.
const MARK: char = '\u{feff}';

fn without_marks(text: &str) -> Cow<'_, str> {
    let text = text.trim_start_matches(MARK);
    if text.contains("\n\u{feff}") { text.replace("\n\u{feff}", "\n").into() } else { text.into() }
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, EncodingError> {
    let (units, rest) = bytes.as_chunks::<2>();
    let text: Result<String, _> = char::decode_utf16(units.iter().map(|pair| unit(*pair))).collect();
    match text {
        Ok(text) if rest.is_empty() => Ok(without_marks(&text).into_owned()),
        Ok(_) | Err(_) => Err(EncodingError("damaged UTF-16; save it as UTF-8".into())),
    }
}

/// The maximum size of a file with settings, keys or certificates. A system's bundle of authorities has 0.2 to 1 MB.
pub const MAX_FILE_BYTES: usize = 4 << 20;

/// Returns the bytes of a file. The limit also holds for pipes and devices, which have no size to ask for.
///
/// # Errors
/// When the file cannot be read, or has more than `max_bytes`.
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
/// When the file cannot be read, is too large, or is not text.
pub fn read(path: &Path) -> io::Result<String> {
    read_at_most(path, MAX_FILE_BYTES)
}

/// Like [`read`], with another limit.
///
/// # Errors
/// As [`read`].
pub fn read_at_most(path: &Path, max_bytes: usize) -> io::Result<String> {
    let bytes = read_bytes(path, max_bytes)?;
    decode(&bytes).map(Cow::into_owned).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
}

/// Replaces the errors of PEM parsers. They quote the first line, which is the whole key if line breaks were lost.
pub const INVALID_PEM: &str = "invalid PEM: it needs BEGIN and END lines, with base64 on the lines between them";

/// Removes the offending value from an error message of serde. It may be a secret in the wrong place.
#[must_use]
pub fn without_values(message: &str) -> String {
    let is_quoting =
        ["invalid type: ", "invalid value: ", "unknown variant "].iter().any(|one| message.starts_with(one));
    let Some((found, expected)) = message.rsplit_once(", expected ").filter(|_| is_quoting) else {
        return message.to_owned();
    };
    format!("{}, expected {expected}", found.split(['"', '`']).next().unwrap_or_default().trim_end())
}

/// Returns a parser's error with the line of the byte at `offset`, but without anything that the file has there.
#[must_use]
pub fn parse_error(text: &str, offset: Option<usize>, message: &str) -> String {
    let line = |offset| text.bytes().take(offset).filter(|byte| *byte == b'\n').count() + 1;
    let place = offset.map(|offset| format!("line {}: ", line(offset)));
    place.unwrap_or_default() + &without_values(message)
}

/// Whether a character can control a terminal, or turn the rest of a line around.
#[must_use]
pub fn controls_terminal(c: char) -> bool {
    c.is_control() || matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Writes such characters as `\u` escapes, except line feeds and tabs. JSON keeps its meaning.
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
    fn a_text_is_read_however_it_was_saved() {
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
        assert_eq!(decode(b"\xef\xbb\xbfa\n\xef\xbb\xbfb\n").as_deref(), Ok("a\nb\n"), "two joined files");
        assert_eq!(unmarked(b"\xef\xbb\xbfa").as_deref(), Some("a"));
        assert_eq!((unmarked(b"a"), unmarked(b"\xff\xfea")), (None, None));
        assert_eq!(decode(b"").as_deref(), Ok(""));
        assert_eq!(decode(b"a\0\0\0").as_deref(), Ok("a\0\0\0"), "zeros after a text are for its reader to judge");
    }

    #[test]
    fn an_error_keeps_what_was_expected_but_not_what_was_found() {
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
    fn what_is_no_text_is_named() {
        for (bytes, what) in [
            (&b"a = 1\nlabel = \"B\xe4r\""[..], "not UTF-8 in line 2"),
            (b"a\0=\0b\0", "UTF-16 without a byte-order mark"),
            (b"\0a\0=\0b", "UTF-16 without a byte-order mark"),
            (b"\xff\xfea", "damaged UTF-16"),
            (b"\xff\xfe\0\xd8", "damaged UTF-16"),
            (b"\xff\xfe\0\0a\0\0\0", "UTF-32"),
            (b"\x1f\x8b\x08", "gzip"),
            (b"PK\x03\x04\x14", "ZIP"),
            (b"0\x82\x01\x22", "DER"),
        ] {
            let error = decode(bytes).expect_err(what).to_string();
            assert!(error.contains(what), "{error}");
        }
    }
}
