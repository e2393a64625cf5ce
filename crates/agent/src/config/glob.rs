//! Shell-style patterns for file names: `*`, `?`, `[a-z]`, `[!0-9]`, `[[:digit:]]`, `{a,b}` and `{1..3}`.
//!
//! A pattern with brackets or braces also matches its own literal text, because real files have such names.
//!
//! globset is not used: its `?` and `[…]` match a single byte rather than a character, so they would miss names such as
//! `ä.log`.

use std::ops::RangeInclusive;

/// Maximum number of patterns that one pattern's braces may expand to.
const MAX_ALTERNATIVES: usize = 256;

/// The reason why a pattern is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum PatternError {
    #[error("`{0}` expands to more than {MAX_ALTERNATIVES} patterns")]
    TooMany(String),
    #[error("`{0}` is not an absolute path")]
    Relative(String),
    #[error("`{0}` contains `..`")]
    Parent(String),
}

/// A pattern for one name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Glob {
    /// The pattern with brackets and braces taken literally. Only `as_expanded` puts character classes here.
    written: Vec<Token>,
    /// The shell expansion of the brackets and braces; empty if there are none.
    expanded: Vec<Vec<Token>>,
}

/// One element of a pattern.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Token {
    Byte(u8),
    /// `?`
    Any,
    /// `*`
    Star,
    /// `[…]`
    Class {
        negated: bool,
        ranges: Vec<RangeInclusive<char>>,
    },
}

impl Glob {
    /// Parses a pattern. Fails if its braces expand to too many alternatives.
    pub(crate) fn parse(text: &str) -> Result<Glob, PatternError> {
        let expanded = if has_brackets(text) { expand(text)? } else { Vec::new() };
        Ok(Glob { written: Glob::as_written(text).written, expanded: expanded.iter().map(|one| tokens(one)).collect() })
    }

    /// Returns a pattern in which only `*` and `?` are special.
    pub(crate) fn as_written(text: &str) -> Glob {
        let token = |byte: u8| match byte {
            b'*' => Token::Star,
            b'?' => Token::Any,
            _ => Token::Byte(byte),
        };
        Glob { written: text.bytes().map(token).collect(), expanded: Vec::new() }
    }

    /// Parses one result of [`expand`]. Brackets are character classes, and any remaining braces are literal.
    pub(crate) fn as_expanded(text: &str) -> Glob {
        Glob { written: tokens(text), expanded: Vec::new() }
    }

    pub(crate) fn matches(&self, name: &[u8]) -> bool {
        matches(&self.written, name) || self.expanded.iter().any(|tokens| matches(tokens, name))
    }

    /// Returns the only name that matches, if there is no `*`, `?` or `[…]`.
    pub(crate) fn only_name(&self) -> Option<Vec<u8>> {
        if !self.expanded.is_empty() {
            return None;
        }
        let byte = |token: &Token| if let Token::Byte(byte) = token { Some(*byte) } else { None };
        self.written.iter().map(byte).collect()
    }
}

/// Returns true if the pattern contains brackets or braces that a shell would interpret.
pub(crate) fn has_brackets(text: &str) -> bool {
    text.contains(['[', '{'])
}

/// Expands the braces in a pattern, from left to right. For example, `{a,b}{1..2}` yields `a1`, `a2`, `b1` and `b2`.
pub(crate) fn expand(text: &str) -> Result<Vec<String>, PatternError> {
    let mut done = Vec::new();
    let mut pending = vec![text.to_owned()];
    while let Some(next) = pending.pop() {
        match braces(&next) {
            Some(Braces { start, end, options }) => {
                let substitute = |option: &String| format!("{}{option}{}", &next[..start], &next[end..]);
                pending.extend(options.iter().rev().map(substitute));
            }
            None => done.push(next),
        }
        if pending.len() + done.len() > MAX_ALTERNATIVES {
            return Err(PatternError::TooMany(text.to_owned()));
        }
    }
    Ok(done)
}

/// A pair of braces at the bytes `start..end` of a pattern, and the alternatives in it.
struct Braces {
    start: usize,
    end: usize,
    options: Vec<String>,
}

/// Finds the first braces with alternatives.
fn braces(text: &str) -> Option<Braces> {
    let bytes = text.as_bytes();
    let mut from = 0;
    while from < bytes.len() {
        match bytes[from] {
            b'\\' => from += 1,
            b'{' => {
                if let Some((end, options)) = alternatives(text, from) {
                    return Some(Braces { start: from, end, options });
                }
            }
            _ => {}
        }
        from += 1;
    }
    None
}

/// Returns the alternatives in the braces that begin at `from`, preceded by the offset after the closing brace.
fn alternatives(text: &str, from: usize) -> Option<(usize, Vec<String>)> {
    let bytes = text.as_bytes();
    let mut depth = 0_usize;
    let mut begin = from + 1;
    let mut options = Vec::new();
    let mut at = from;

    while at < bytes.len() {
        match bytes[at] {
            b'\\' => at += 1,
            b'{' => depth += 1,
            b',' if depth == 1 => {
                options.push(text[begin..at].to_owned());
                begin = at + 1;
            }
            b'}' if depth == 1 => {
                if options.is_empty() {
                    return sequence(&text[begin..at]).map(|numbers| (at + 1, numbers));
                }
                options.push(text[begin..at].to_owned());
                return Some((at + 1, options));
            }
            b'}' => depth -= 1,
            _ => {}
        }
        at += 1;
    }
    None
}

/// Expands a range such as `1..3`, or `01..03` with zero padding.
fn sequence(text: &str) -> Option<Vec<String>> {
    let (first, last) = text.split_once("..")?;
    let is_number = |text: &str| !text.is_empty() && text.len() < 10 && text.bytes().all(|byte| byte.is_ascii_digit());
    if !is_number(first) || !is_number(last) {
        return None;
    }

    let padded = [first, last].iter().any(|text| text.len() > 1 && text.starts_with('0'));
    let width = if padded { first.len().max(last.len()) } else { 0 };
    let first: u32 = first.parse().ok()?;
    let last: u32 = last.parse().ok()?;
    let name = |number: u32| format!("{number:0width$}");

    // Generate one more than the limit, so that the caller notices the excess.
    let limit = MAX_ALTERNATIVES + 1;
    Some(if first <= last {
        (first..=last).take(limit).map(name).collect()
    } else {
        (last..=first).rev().take(limit).map(name).collect()
    })
}

fn tokens(text: &str) -> Vec<Token> {
    let bytes = text.as_bytes();
    let mut at = 0;
    let mut tokens = Vec::new();

    while at < bytes.len() {
        let token = match bytes[at] {
            b'*' => Token::Star,
            b'?' => Token::Any,
            b'\\' if at + 1 < bytes.len() => {
                at += 1;
                Token::Byte(bytes[at])
            }
            b'[' => match class(&text[at..]) {
                Some((length, class)) => {
                    at += length - 1;
                    class
                }
                None => Token::Byte(b'['),
            },
            byte => Token::Byte(byte),
        };
        tokens.push(token);
        at += 1;
    }
    tokens
}

/// Returns the class at the beginning of `text`, and its length, or `None` if it does not end.
fn class(text: &str) -> Option<(usize, Token)> {
    let negated = text[1..].starts_with(['!', '^']);
    let first = if negated { 2 } else { 1 };
    let mut at = first;
    let mut ranges = Vec::new();

    loop {
        let mut characters = text[at..].chars();
        let start = characters.next()?;
        // A `]` in the first position is a member of the class.
        if start == ']' && at > first {
            return Some((at + 1, Token::Class { negated, ranges }));
        }

        if let Some((length, named)) = named_class(&text[at..]) {
            ranges.extend(named);
            at += length;
        } else if characters.next() == Some('-')
            && let Some(end) = characters.next()
            && end != ']'
        {
            ranges.push(start..=end);
            at += start.len_utf8() + 1 + end.len_utf8();
        } else {
            ranges.push(start..=start);
            at += start.len_utf8();
        }
    }
}

/// Returns a class such as `[:digit:]`, and its length.
fn named_class(text: &str) -> Option<(usize, Vec<RangeInclusive<char>>)> {
    let digit = '0'..='9';
    let lower = 'a'..='z';
    let upper = 'A'..='Z';
    let classes = [
        ("[:digit:]", vec![digit.clone()]),
        ("[:lower:]", vec![lower.clone()]),
        ("[:upper:]", vec![upper.clone()]),
        ("[:alpha:]", vec![lower.clone(), upper.clone()]),
        ("[:alnum:]", vec![lower, upper, digit.clone()]),
        ("[:xdigit:]", vec![digit, 'a'..='f', 'A'..='F']),
    ];
    classes.into_iter().find(|(name, _)| text.starts_with(name)).map(|(name, ranges)| (name.len(), ranges))
}

/// Returns true if a name matches.
///
/// A `*` first matches nothing. After a mismatch, the most recent `*` takes one more character, and matching resumes
/// behind it. For example, `*.log` fails on `a.b.log` while the star has 0, 1 or 2 characters, and succeeds with 3.
/// Earlier stars are never revisited, so the running time is at most proportional to the product of both lengths.
fn matches(pattern: &[Token], name: &[u8]) -> bool {
    let mut pattern_at = 0;
    let mut name_at = 0;
    // This holds the position of the most recent star in the pattern, and the end of its match in the name.
    let mut last_star: Option<(usize, usize)> = None;

    while name_at < name.len() {
        let matched_bytes: Option<usize> = match pattern.get(pattern_at) {
            Some(Token::Star) => {
                last_star = Some((pattern_at, name_at));
                Some(0)
            }
            Some(Token::Any) => Some(first_character(&name[name_at..]).len()),
            Some(Token::Byte(byte)) => (*byte == name[name_at]).then_some(1),
            Some(Token::Class { negated, ranges }) => {
                let character = first_character(&name[name_at..]);
                let decoded = str::from_utf8(character).ok().and_then(|text| text.chars().next());
                let is_member = decoded.is_some_and(|decoded| ranges.iter().any(|range| range.contains(&decoded)));
                (is_member != *negated).then_some(character.len())
            }
            None => None,
        };

        if let Some(length) = matched_bytes {
            pattern_at += 1;
            name_at += length;
        } else if let Some((star_at, star_end)) = last_star {
            pattern_at = star_at + 1;
            name_at = star_end + first_character(&name[star_end..]).len();
            last_star = Some((star_at, name_at));
        } else {
            return false;
        }
    }
    pattern[pattern_at..].iter().all(|token| *token == Token::Star)
}

/// Returns the bytes of the first character, in UTF-8.
fn first_character(name: &[u8]) -> &[u8] {
    if name[0] < 0xc0 {
        return &name[..1];
    }
    let continuation_bytes = name[1..].iter().take_while(|byte| (0x80..0xc0).contains(*byte)).count();
    &name[..=continuation_bytes]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_match_as_in_a_shell() {
        for (pattern, name, matches) in [
            ("*.log", "a.log", true),
            ("*.log", ".log", true),
            ("*.log", "a.log.1", false),
            ("a?c", "abc", true),
            ("a?c", "ac", false),
            ("?.log", "\u{e4}.log", true),
            ("[!a-z].log", "\u{e4}.log", true),
            ("[\u{e4}\u{f6}].log", "\u{f6}.log", true),
            ("[\u{430}-\u{44f}]*.log", "\u{431}\u{430}.log", true),
            ("[\u{430}-\u{44f}]*.log", "\u{442}\u{435}.log", true),
            ("[\u{e4}-\u{f6}].log", "\u{fc}.log", false),
            ("*[!\u{e4}].log", "\u{e4}.log", false),
            ("??.log", "\u{e4}.log", false),
            ("*a*b*", "xxaxxbxx", true),
            ("*a*b*", "xxbxxaxx", false),
            ("", "", true),
            ("**", "anything", true),
            ("app[12].log", "app2.log", true),
            ("app[12].log", "app3.log", false),
            ("app[0-9]*.log", "app17.log", true),
            ("app[!0-9].log", "app1.log", false),
            ("app[^0-9].log", "appx.log", true),
            ("[[:digit:][:upper:]]x", "Qx", true),
            ("[[:digit:]]x", "ax", false),
            ("[]a]", "]", true),
            ("[a-]", "-", true),
            ("{access,error}.log", "error.log", true),
            ("{access,error}.log", "other.log", false),
            ("a{,.old}{.log,.txt}", "a.old.txt", true),
            ("a{b,c{d,e}}", "ace", true),
            ("a{1..12}", "a11", true),
            ("a{01..12}", "a1", false),
            ("a{01..12}", "a09", true),
            ("*.{log,json}", "x.json", true),
            ("a\\[1]{,x}", "a[1]x", true),
            // A pattern also matches its own literal text.
            ("app[12].log", "app[12].log", true),
            ("{a,b}", "{a,b}", true),
            ("{a}", "{a}", true),
            ("[", "[", true),
            ("a[b", "a[b", true),
        ] {
            assert_eq!(Glob::parse(pattern).map(|glob| glob.matches(name.as_bytes())), Ok(matches), "{pattern} {name}");
        }
        let hostile = Glob::parse(&("*a".repeat(40) + "b")).expect("a pattern");
        assert!(!hostile.matches("a".repeat(2_000).as_bytes()));
        assert!(Glob::parse("{1..1000}").is_err() && Glob::parse(&"{a,b}".repeat(40)).is_err());
    }
}
