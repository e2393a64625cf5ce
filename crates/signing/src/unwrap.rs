//! Recovery of license documents that were altered by email, a web form or an editor. Handles lines that were quoted,
//! indented, wrapped or joined, as well as surrounding text and an extra layer of encoding.
//!
//! The results are only candidates. Each is parsed and verified like any other document, so only the signature decides
//! whether it is accepted.

use std::borrow::Cow;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quartermaster_types::text;
use serde_json::Value;

use super::{LicenseError, MAX_DOCUMENT_BYTES, compact, immuta, native, nuix, redis, splunk};

/// Returns the documents from which `text` may have been made, the most likely ones first.
pub(super) fn candidates(text: &str) -> Vec<String> {
    if text.len() > MAX_DOCUMENT_BYTES {
        return Vec::new();
    }

    // Every format gets to search the text itself, and each form of it with one layer of encoding removed.
    let mut candidates: Vec<String> = Vec::new();
    for form in std::iter::once(text.to_owned()).chain(unwrapped(text)) {
        candidates.extend(native::restore(&form));
        candidates.extend(redis::restore(&form));
        candidates.extend([immuta::NAME, nuix::NAME].into_iter().filter_map(|name| compact::restore(name, &form)));
        for joined in [joined_words(&form), joined_lines(&form)] {
            candidates.extend(the_only(xml_licenses(&joined).filter_map(|license| splunk::restore(&license))));
            candidates.extend(the_only(json_licenses(&joined)).map(|object| object.to_string()));
        }
        candidates.push(form);
    }
    candidates
}

/// Returns the candidates that result from undoing JSON quoting, escaping, base64 or quoted-printable encoding.
fn unwrapped(text: &str) -> Vec<String> {
    let mut candidates = Vec::new();
    match serde_json::from_str(text) {
        Ok(Value::String(inner)) => candidates.push(inner),
        Ok(Value::Object(mut members)) => {
            if let Some(Value::String(inner)) = members.remove("license") {
                candidates.push(inner);
            }
        }
        Ok(_) | Err(_) => {}
    }

    if text.contains("\\n") {
        candidates.push(text.replace("\\r", "").replace("\\n", "\n").replace("\\\"", "\"").replace("\\/", "/"));
    }
    if text.contains('=') {
        candidates.extend(decoded(&quoted_printable(text)).filter(|decoded| decoded != text));
    }
    candidates.extend(base64_parts(text).filter_map(|part| decoded(&STANDARD.decode(part).ok()?)));
    candidates
}

fn decoded(bytes: &[u8]) -> Option<String> {
    text::decode_padded(bytes).ok().map(Cow::into_owned)
}

/// Decodes the quoted-printable encoding of mail.
fn quoted_printable(text: &str) -> Vec<u8> {
    let joined = text.replace("=\r\n", "").replace("=\n", "");
    let mut parts = joined.split('=');
    let mut out = parts.next().unwrap_or_default().as_bytes().to_vec();
    for part in parts {
        match part.get(..2).and_then(|code| u8::from_str_radix(code, 16).ok()) {
            Some(byte) => out.extend([&[byte], &part.as_bytes()[2..]].concat()),
            None => out.extend([b"=", part.as_bytes()].concat()),
        }
    }
    out
}

/// Returns the parts of a text that may be base64: the whole text, and each part of a saved mail.
fn base64_parts(text: &str) -> impl Iterator<Item = String> {
    let is_base64 = |line: &&str| {
        let line = line.trim_matches(is_mail_noise);
        !line.is_empty() && line.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+/=".contains(&byte))
    };

    let lines: Vec<&str> = text.lines().collect();
    let parts = lines.split(|line| !is_base64(line)).filter(|part| !part.is_empty() && part.len() < lines.len());
    let parts: Vec<String> = parts.map(|part| strip_mail_noise(&part.concat())).collect();
    std::iter::once(strip_mail_noise(text)).chain(parts)
}

/// Returns true if email software may insert this character: whitespace, quote markers and zero-width characters.
fn is_mail_noise(letter: char) -> bool {
    letter.is_whitespace() || matches!(letter, '>' | '|' | '\u{200b}' | '\u{2060}' | '\u{feff}')
}

/// Removes the characters that mail adds.
pub(super) fn strip_mail_noise(text: &str) -> String {
    text.chars().filter(|letter| !is_mail_noise(*letter)).collect()
}

/// Joins the lines with spaces, which undoes wrapping between words.
fn joined_words(text: &str) -> String {
    let lines: Vec<&str> = text.lines().map(|line| line.trim_start_matches(is_mail_noise).trim_end()).collect();
    lines.join(" ")
}

/// Joins the lines without a separator, which undoes wrapping within words. If most lines are quoted with `>`, those
/// markers are removed.
fn joined_lines(text: &str) -> String {
    let is_quoted = |line: &&str| line.trim_start().starts_with('>');
    let is_mostly_quoted = text.lines().filter(is_quoted).count() * 2 > text.lines().count();

    let mut joined = String::new();
    for mut line in text.lines() {
        while is_mostly_quoted && let Some(rest) = line.trim_start().strip_prefix('>') {
            line = rest.trim_prefix(' ');
        }
        joined.push_str(line);
    }
    joined
}

/// Returns the first item if all items are equal. A reply may quote the license, so a mail can contain it twice.
pub(super) fn the_only<T: PartialEq>(mut candidates: impl Iterator<Item = T>) -> Option<T> {
    let first = candidates.next()?;
    candidates.all(|other| other == first).then_some(first)
}

/// Returns the XML of each license.
fn xml_licenses(text: &str) -> impl Iterator<Item = String> {
    let ends = text.split("<license>").skip(1).filter_map(|rest| rest.split_once("</license>"));
    ends.map(|(license, _)| format!("<license>{license}</license>"))
}

/// Maximum number of invalid objects that start like a license. Parsing each may scan the rest of the input.
const MAX_FALSE_STARTS: usize = 8;

/// Returns the JSON objects whose first key starts with `license`.
fn json_licenses(mut text: &str) -> impl Iterator<Item = Value> {
    let mut false_starts = 0;
    std::iter::from_fn(move || {
        while false_starts < MAX_FALSE_STARTS {
            text = &text[text.find('{')?..];
            if text[1..].trim_start().starts_with("\"license") {
                let mut values = serde_json::Deserializer::from_str(text).into_iter();
                if let Some(Ok(value)) = values.next() {
                    text = &text[values.byte_offset()..];
                    return Some(value);
                }
                false_starts += 1;
            }
            text = &text[1..];
        }
        None
    })
}

/// Returns the text between two markers such as `BEGIN LICENSE` and `END LICENSE`. Characters inserted by email
/// software are removed, as are the dashes around the markers, which editors often alter.
pub(super) fn between(text: &str, begin: &str, end: &str) -> Option<String> {
    let blocks = text.split(begin).skip(1).filter_map(|rest| rest.split_once(end));
    let bare = |block: &str| -> String {
        strip_mail_noise(block).chars().filter(|letter| !matches!(letter, '-' | '\u{2013}' | '\u{2014}')).collect()
    };
    the_only(blocks.map(|(block, _)| bare(block))).filter(|block| block.is_ascii())
}

/// Returns a specific error if the text is commonly mistaken for a license, or is a damaged one.
pub(super) fn mistake(text: &str) -> Option<LicenseError> {
    let block_count = text.matches(native::BEGIN_MARK).count() + text.matches(redis::BEGIN_MARK).count();
    let compact_counts = [immuta::NAME, nuix::NAME].iter().map(|name| text.matches(&compact::begin(name)).count());
    let count = block_count + compact_counts.sum::<usize>() + xml_licenses(text).count() + json_licenses(text).count();
    let has_end = text.contains(native::END_MARK) || text.contains(redis::END_MARK);
    let start: String = text.trim_start().chars().take("<!doctype html".len()).collect::<String>().to_lowercase();

    let reason = if count > 1 {
        format!("found {count} licenses; provide one at a time")
    } else if block_count == 1 && !has_end {
        "the text is truncated: the last line is missing".to_owned()
    } else if text.contains("PRIVATE KEY-----") {
        "this is a private key, not a license; keep it offline".to_owned()
    } else if text.contains("-----BEGIN PUBLIC KEY") {
        "this is a public key, not a license; to trust it, run: quartermaster key trust FILE".to_owned()
    } else if start.starts_with("<!doctype html") || start.starts_with("<html") {
        "this is a web page, not a license; download the license file itself".to_owned()
    } else {
        return None;
    };
    Some(LicenseError::Unreadable(reason))
}
