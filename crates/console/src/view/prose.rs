//! Running text, in which a date or a short address is never split across lines.
//!
//! The product's fixed sentences can also have *markup*: code between backticks, and paths of the manual's pages. Any
//! text that may contain a user's words is plain. The template escapes every span, and a link can only lead into this
//! node's manual.

use askama::Template;
use serde_json::Value;

use super::readable;
use crate::manual;

/// The shapes of a date with and without a time, longest first. `0` stands for any digit.
const DATE_SHAPES: [&str; 3] = ["0000-00-00 00:00:00", "0000-00-00 00:00", "0000-00-00"];
/// Maximum length of an address that stays on one line. Any IPv4 address fits with its port, also on a phone.
const MAX_ADDRESS_BYTES: usize = 29;

#[derive(Default, Template)]
#[template(path = "prose.html")]
pub(crate) struct Prose {
    pub(super) text: String,
    /// The offset from which the text has markup, if it has any.
    markup_start: Option<usize>,
}

enum Span<'a> {
    Text(&'a str),
    Unbroken(&'a str),
    Code(&'a str),
    /// The path of a page of the manual.
    Page(&'a str),
}

impl Prose {
    /// Shows a text as it was written.
    pub(crate) fn plain(text: &str) -> Prose {
        Prose { text: readable(text), markup_start: None }
    }

    /// Shows a sentence with its markup. It must not contain a user's text.
    pub(crate) fn fixed(text: &str) -> Prose {
        Prose { markup_start: Some(0), ..Prose::plain(text) }
    }

    /// Shows the message of a refusal, which is a fixed sentence that is filled with these values and nothing else.
    pub(crate) fn refusal(message: &str, values: &Value) -> Prose {
        let values = values.to_string();
        let has_marks = ["`", "docs/", "quartermaster"].iter().any(|mark| values.contains(mark));
        if has_marks { Prose::plain(message) } else { Prose::fixed(message) }
    }

    /// Puts a plain text in front.
    pub(crate) fn after(self, text: &str) -> Prose {
        if text.is_empty() {
            return self;
        }
        let start = readable(text) + " ";
        Prose { markup_start: self.markup_start.map(|offset| start.len() + offset), text: start + &self.text }
    }

    fn spans(&self) -> Vec<Span<'_>> {
        let mut spans = Vec::new();
        let mut consumed = 0;
        for (start, _) in self.text.char_indices() {
            if start >= consumed
                && let Some((span, length)) = self.span_at(start)
            {
                spans.extend([Span::Text(&self.text[consumed..start]), span]);
                consumed = start + length;
            }
        }
        spans.push(Span::Text(&self.text[consumed..]));
        spans
    }

    /// Returns the date or markup that begins a word at this offset, and its length in the text.
    fn span_at(&self, start: usize) -> Option<(Span<'_>, usize)> {
        let (before, rest) = self.text.split_at(start);
        if !before.is_empty() && !before.ends_with([' ', '(']) {
            return None;
        }
        let is_address = rest.len() <= MAX_ADDRESS_BYTES && rest.contains("://") && !rest.contains(' ');
        if let Some(word) = leading_date(rest).or(is_address.then_some(rest)) {
            return Some((Span::Unbroken(word), word.len()));
        }
        if self.markup_start.is_none_or(|offset| start < offset) {
            return None;
        }

        if let Some(quoted) = rest.strip_prefix('`') {
            let (code, _) = quoted.split_once('`')?;
            return (!code.is_empty()).then_some((Span::Code(code), code.len() + 2));
        }
        // A command at the end of a message may have no backticks.
        if rest.starts_with("quartermaster ") && (before.ends_with(": ") || before.ends_with("run ")) {
            let command = rest.split(". ").next()?.trim_end_matches('.');
            return Some((Span::Code(command), command.len()));
        }

        let (name, _) = rest.strip_prefix("docs/")?.split_once(".md")?;
        let path = &rest[.."docs/".len() + name.len() + ".md".len()];
        let is_page = name.chars().all(|c| c.is_ascii_lowercase() || matches!(c, '/' | '-'));
        is_page.then_some((Span::Page(path), path.len()))
    }
}

pub(super) fn leading_date(text: &str) -> Option<&str> {
    DATE_SHAPES.into_iter().find_map(|shape| {
        let date = text.get(..shape.len())?;
        date.chars().map(|c| if c.is_ascii_digit() { '0' } else { c }).eq(shape.chars()).then_some(date)
    })
}
