//! Text that a person brings: files, secrets and request bodies, however an editor, Windows or a spreadsheet saved them.
//!
//! A byte-order mark is skipped, and UTF-16 with a mark is read. Any other encoding is named, never guessed.

use std::borrow::Cow;
use std::io;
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

/// The text of a file.
///
/// # Errors
/// When the file cannot be read, or is not text.
pub fn read(path: &Path) -> io::Result<String> {
    let bytes = std::fs::read(path)?;
    decode(&bytes).map(Cow::into_owned).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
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
