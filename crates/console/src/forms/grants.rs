//! Converts the two ways of granting access through OpenID Connect between JSON and editable lines of text.
//!
//! A trust rule is written as its provider and claims, such as `gitlab: project_id=42 ref=main`. A group link is
//! written as its provider and group, such as `corp: License Admins`. A word that contains a separator is written as a
//! JSON string.

use std::collections::BTreeMap;

use quartermaster_presentation::refusal_messages::truncate;
use serde_json::{Value, json};

use crate::api::plain;

/// Writes text as a JSON string if it could not be read back otherwise.
fn quote_if_needed(text: &str, separators: &[char]) -> String {
    let is_plain = !text.contains(separators) && !text.starts_with('"') && text.trim() == text;
    if is_plain { text.to_owned() } else { json!(text).to_string() }
}

/// Removes one word from the start of `text`, with the separator after it. The word may be a JSON string.
fn read_word(text: &mut &str, separator: char) -> Option<String> {
    let rest = text.trim_start();
    if !rest.starts_with('"') {
        let (word, after) = rest.split_once(separator).unwrap_or((rest, ""));
        *text = after;
        return Some(word.trim_end().to_owned()).filter(|word| !word.is_empty());
    }

    let mut strings = serde_json::Deserializer::from_str(rest).into_iter::<String>();
    let word = strings.next()?.ok()?;
    let after = &rest[strings.byte_offset()..];
    *text = if after.is_empty() { after } else { after.strip_prefix(separator)? };
    Some(word)
}

/// Formats a rule or a link.
pub(super) fn line(grant: &Value) -> String {
    let mut line = format!("{}:", quote_if_needed(&plain(&grant["provider"]), &[':']));
    for (name, value) in grant["claims"].as_object().into_iter().flatten() {
        line += &format!(" {}={}", quote_if_needed(name, &[' ', '=']), quote_if_needed(&plain(value), &[' ']));
    }
    if let Some(group) = grant["group"].as_str() {
        line += &format!(" {}", quote_if_needed(group, &[]));
    }
    line
}

/// Parses a trust rule. It needs at least one claim, and no claim may occur twice.
fn parse_rule(mut line: &str) -> Option<Value> {
    let provider = read_word(&mut line, ':')?;
    let mut claims = BTreeMap::new();
    while claims.is_empty() || !line.is_empty() {
        // A space in an unquoted name means a stray word, as in `a=1 and b=2`.
        let is_quoted = line.trim_start().starts_with('"');
        let name = read_word(&mut line, '=').filter(|name| is_quoted || !name.contains(' '))?;
        if claims.insert(name, read_word(&mut line, ' ')?).is_some() {
            return None;
        }
    }
    Some(json!({"provider": provider, "claims": claims}))
}

/// Parses a group link. A line contains no line break, so the group's name is all the rest, including spaces.
fn parse_link(mut line: &str) -> Option<Value> {
    Some(json!({"provider": read_word(&mut line, ':')?, "group": read_word(&mut line, '\n')?}))
}

fn parse(text: &str, parse_line: fn(&str) -> Option<Value>, expected: &str) -> Result<Value, String> {
    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
    lines
        .map(|line| parse_line(line).ok_or_else(|| format!("invalid line “{}”: expected {expected}", truncate(line))))
        .collect()
}

pub(super) fn rules(text: &str) -> Result<Value, String> {
    parse(text, parse_rule, "PROVIDER: CLAIM=VALUE CLAIM=VALUE, with each claim only once")
}

pub(super) fn links(text: &str) -> Result<Value, String> {
    parse(text, parse_link, "PROVIDER: GROUP")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_round_trip_whatever_their_text() {
        for text in ["42", "a b", "a=b", "repo:x/y:ref", "\"q\" r=1", " padded ", "back\\slash"] {
            let rule = json!({"provider": "ci", "claims": {text: text, "z": "1"}});
            assert_eq!(rules(&line(&rule)), Ok(json!([rule])));
            let link = json!({"provider": "corp", "group": text});
            assert_eq!(links(&line(&link)), Ok(json!([link])));
        }
    }

    #[test]
    fn unclear_rules_are_rejected() {
        for text in ["ci", "ci:", "ref=main", "ci: a", "ci: a=", "ci: a=1 a=2", "ci: a=1 and b=2", "ci: a=\"1"] {
            assert!(rules(text).is_err(), "{text}");
        }
    }
}
