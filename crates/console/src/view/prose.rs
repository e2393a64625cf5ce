//! Running text, in which a date is never split across lines.
//!
//! The API's messages also have *markup*: code between backticks, and paths of the manual's pages. The template escapes
//! every span, and a link can only lead into this node's manual.

use askama::Template;

use super::readable;
use crate::manual;

/// The shapes of a date with and without a time, longest first. `0` stands for any digit.
const DATE_SHAPES: [&str; 3] = ["0000-00-00 00:00:00", "0000-00-00 00:00", "0000-00-00"];

#[derive(Default, Template)]
#[template(path = "prose.html")]
pub(crate) struct Prose {
    pub(super) text: String,
    has_markup: bool,
}

enum Span<'a> {
    Text(&'a str),
    Date(&'a str),
    Code(&'a str),
    /// The path of a page of the manual.
    Page(&'a str),
}

impl Prose {
    /// Shows a text as it was written.
    pub(crate) fn plain(text: &str) -> Prose {
        Prose { text: readable(text), has_markup: false }
    }

    /// Shows a message with its markup. An unpaired backtick must come from a user's text, and would shift all pairs.
    pub(crate) fn message(text: &str) -> Prose {
        Prose { has_markup: text.matches('`').count().is_multiple_of(2), ..Prose::plain(text) }
    }

    /// Turns markup off if it could come from `values`, which the message may quote.
    pub(crate) fn quoting(self, values: &str) -> Prose {
        let is_ambiguous = ["`", "docs/", "quartermaster "].iter().any(|mark| values.contains(mark));
        Prose { has_markup: self.has_markup && !is_ambiguous, ..self }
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
        if let Some(date) = leading_date(rest) {
            return Some((Span::Date(date), date.len()));
        }
        if !self.has_markup {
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

fn leading_date(text: &str) -> Option<&str> {
    DATE_SHAPES.into_iter().find_map(|shape| {
        let date = text.get(..shape.len())?;
        date.chars().map(|c| if c.is_ascii_digit() { '0' } else { c }).eq(shape.chars()).then_some(date)
    })
}
