//! A parser for the Prometheus text exposition format.
//!
//! The parser rejects every line that it does not understand. A skipped series could later be taken for a new one, and
//! be counted in full.

use std::borrow::Cow;

/// Maximum number of labels in a sample.
const MAX_LABELS: usize = 1_000;
const BLANKS: [char; 2] = [' ', '\t'];

/// A line that is neither empty nor a comment.
#[derive(Debug, Clone, PartialEq)]
pub enum Line<'a> {
    /// A `# TYPE` line.
    Type {
        /// The metric's name.
        name: Cow<'a, str>,
        /// The metric's type, such as `counter`.
        kind: &'a str,
    },
    /// A sample.
    Sample(Sample<'a>),
}

/// The value of one series. Its timestamp is discarded.
#[derive(Debug, Clone, PartialEq)]
pub struct Sample<'a> {
    /// The metric's name.
    pub name: Cow<'a, str>,
    /// The labels' names and values, sorted by name. A label with an empty value is omitted, as in Prometheus.
    pub labels: Vec<(Cow<'a, str>, Cow<'a, str>)>,
    /// The value, which may be negative, infinite or NaN.
    pub value: f64,
}

impl Sample<'_> {
    /// Returns a label's value, or an empty string if the sample does not have the label.
    #[must_use]
    pub fn label(&self, name: &str) -> &str {
        self.labels.iter().find(|(label, _)| label == name).map_or("", |(_, value)| value)
    }
}

/// Parses a response line by line. An error names the line but does not quote it.
pub fn parse(text: &str) -> impl Iterator<Item = Result<Line<'_>, String>> {
    text.split_inclusive('\n').zip(1_usize..).filter_map(|(text, number)| {
        let parsed = match text.strip_suffix('\n') {
            Some(text) => line(text.trim_end_matches('\r').trim_matches(BLANKS)),
            None if text.trim_matches(BLANKS).is_empty() || text == "# EOF" => Ok(None),
            None => Err("the line is incomplete"),
        };
        parsed.map_err(|reason| format!("line {number}: {reason}")).transpose()
    })
}

fn line(text: &str) -> Result<Option<Line<'_>>, &'static str> {
    match text.strip_prefix('#') {
        Some(comment) => Ok(type_line(Cursor(comment))),
        None if text.is_empty() => Ok(None),
        None => sample(Cursor(text)).map(|sample| Some(Line::Sample(sample))),
    }
}

fn type_line(mut cursor: Cursor<'_>) -> Option<Line<'_>> {
    if cursor.word() != "TYPE" {
        return None;
    }
    Some(Line::Type { name: cursor.name().ok()?, kind: cursor.word() })
}

/// Parses `name{label="value",...} value timestamp`. The labels and the timestamp are optional.
fn sample(mut cursor: Cursor<'_>) -> Result<Sample<'_>, &'static str> {
    let mut name = if cursor.0.starts_with('{') { None } else { Some(cursor.bare_name()?.into()) };
    let mut labels = Vec::new();
    if cursor.eat('{') {
        while !cursor.eat('}') {
            let label = cursor.name()?;
            if cursor.eat('=') {
                labels.push((label, cursor.quoted()?));
            } else if name.is_none() {
                // A name without a value is the metric's name, as in `{"my.metric",team="shop"}`.
                name = Some(label);
            } else {
                return Err("expected `=` after a label name");
            }
            if labels.len() > MAX_LABELS {
                return Err("too many labels");
            }
            if !cursor.eat(',') && !cursor.0.starts_with('}') {
                return Err("expected `,` or `}` after a label");
            }
        }
    }

    labels.sort_unstable();
    if labels.windows(2).any(|pair| pair[0].0 == pair[1].0) {
        return Err("duplicate label name");
    }
    labels.retain(|(_, value)| !value.is_empty());

    let value = cursor.word().parse().map_err(|_cause| "invalid value")?;
    // OpenMetrics allows an exemplar after the timestamp.
    let mut rest = Cursor(cursor.0.split('#').next().unwrap_or_default());
    let timestamp = rest.word();
    let is_valid = timestamp.is_empty() || timestamp.parse::<f64>().is_ok();
    if !is_valid || !rest.word().is_empty() {
        return Err("invalid timestamp");
    }
    Ok(Sample { name: name.ok_or("expected a metric name")?, labels, value })
}

/// The unread part of a line. Each method first skips blanks.
struct Cursor<'a>(&'a str);

impl<'a> Cursor<'a> {
    /// Consumes a character if it comes next, and returns whether it did.
    fn eat(&mut self, wanted: char) -> bool {
        self.0 = self.0.trim_start_matches(BLANKS);
        let rest = self.0.strip_prefix(wanted);
        self.0 = rest.unwrap_or(self.0);
        rest.is_some()
    }

    fn take_while(&mut self, fits: impl Fn(char) -> bool) -> &'a str {
        let text = self.0.trim_start_matches(BLANKS);
        let (taken, rest) = text.split_at(text.find(|next| !fits(next)).unwrap_or(text.len()));
        self.0 = rest;
        taken
    }

    fn word(&mut self) -> &'a str {
        self.take_while(|next| !BLANKS.contains(&next))
    }

    fn bare_name(&mut self) -> Result<&'a str, &'static str> {
        let name = self.take_while(|next| next.is_ascii_alphanumeric() || next == '_' || next == ':');
        let is_valid = name.starts_with(|first: char| !first.is_ascii_digit())
            && (self.0.is_empty() || self.0.starts_with([' ', '\t', '{', '=']));
        if is_valid { Ok(name) } else { Err("invalid name") }
    }

    fn name(&mut self) -> Result<Cow<'a, str>, &'static str> {
        if self.0.trim_start_matches(BLANKS).starts_with('"') { self.quoted() } else { self.bare_name().map(Cow::from) }
    }

    /// Reads a quoted string, which is borrowed unless it contains an escape sequence.
    fn quoted(&mut self) -> Result<Cow<'a, str>, &'static str> {
        const UNTERMINATED: &str = "unterminated string";
        if !self.eat('"') {
            return Err("expected a quoted string");
        }

        let mut unescaped = String::new();
        loop {
            let (plain, rest) = self.0.split_at(self.0.find(['"', '\\']).ok_or(UNTERMINATED)?);
            let mut rest = rest.chars();
            if rest.next() == Some('"') {
                self.0 = rest.as_str();
                return Ok(if unescaped.is_empty() { plain.into() } else { (unescaped + plain).into() });
            }

            unescaped.push_str(plain);
            match rest.next().ok_or(UNTERMINATED)? {
                'n' => unescaped.push('\n'),
                escaped @ ('"' | '\\') => unescaped.push(escaped),
                other => unescaped.extend(['\\', other]),
            }
            self.0 = rest.as_str();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn labels_are_unescaped_and_sorted() {
        let text = "# HELP a b\n\n# TYPE a counter\n a { z = \"x,}\\\"\\n\\\\\" , b=\"\", c=\"1\", } 2.05e+06 17\r\n";
        let lines: Vec<Line<'_>> = parse(text).map(Result::unwrap).collect();
        let labels = vec![("c".into(), "1".into()), ("z".into(), "x,}\"\n\\".into())];
        let sample = Sample { name: "a".into(), labels, value: 2_050_000.0 };
        assert_eq!(lines, [Line::Type { name: "a".into(), kind: "counter" }, Line::Sample(sample)]);
    }

    #[test]
    fn malformed_and_truncated_lines_are_errors() {
        for text in [
            "a 12",
            "a\n",
            "a-1\n",
            "a 1 2 3\n",
            "a 0x10\n",
            "1a 1\n",
            "a{b} 1\n",
            "a{b=c} 1\n",
            "a{b=\"c} 1\n",
            "a{b=\"c\" d=\"e\"} 1\n",
            "a{b=\"c\",b=\"\"} 1\n",
            "{b=\"c\"} 1\n",
            "<html>\n",
            "{\"bytes\": 1}\n",
            "Service unavailable\n",
        ] {
            assert_matches!(parse(text).next(), Some(Err(why)) if why.starts_with("line 1: "), "{text}");
        }
    }
}
