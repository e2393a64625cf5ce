//! Cells, each of which displays one value: text, a number, a state, a meter or buttons.

use std::ops::Range;

use askama::Template;
use quartermaster_presentation::fields::name;
use quartermaster_types::api::{Timestamp, hours_text};
use quartermaster_types::{duration, quantity};
use serde_json::Value;

use super::{Clock, Prose};
use crate::api::plain;
use crate::url::Url;

/// Maximum length of a text on a page. Exports are not truncated.
const MAX_TEXT_CHARS: usize = 1_000;
/// The text shown in place of an empty value.
const MISSING: &str = "–";
/// The percentage at which a meter turns to a warning.
const NEARLY_FULL: u128 = 80;

/// The severity of a state, which is always accompanied by text. Only warnings and errors get a color and a symbol.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Tone {
    #[default]
    Info,
    Good,
    Warning,
    Bad,
}

impl Tone {
    pub(super) const fn class(self) -> &'static str {
        match self {
            Tone::Info => "info",
            Tone::Good => "good",
            Tone::Warning => "warning",
            Tone::Bad => "bad",
        }
    }
}

/// A link that looks like a button.
#[derive(Template)]
#[template(path = "link.html")]
pub(crate) struct Link {
    pub(crate) label: String,
    pub(crate) url: Url,
    /// The object that the button acts on, for screen readers.
    pub(crate) object: String,
    pub(crate) is_primary: bool,
    pub(crate) is_dangerous: bool,
    /// The reason why the button is disabled.
    pub(crate) disabled: Option<String>,
}

impl Link {
    pub(crate) fn new(label: impl Into<String>, url: Url) -> Link {
        Link { label: label.into(), url, object: String::new(), is_primary: false, is_dangerous: false, disabled: None }
    }
}

#[derive(Default, Template)]
#[template(path = "cell.html")]
pub(crate) struct Cell {
    text: String,
    /// The exact value, shown on hover.
    exact: String,
    /// The percentage that follows the text of a meter; may be empty.
    share: String,
    /// A second line.
    note: Prose,
    url: Option<Url>,
    look: Look,
    /// The sort key, which takes precedence over the text.
    amount: Option<i128>,
}

#[derive(Default)]
enum Look {
    #[default]
    Text,
    /// The text before a subject, the subject, and the rest.
    Headline(Prose, Prose, Prose),
    Number,
    Code,
    Time,
    Badge(Tone),
    /// A bar filled to this percentage.
    Meter(u128, Tone),
    /// Days, and whether each has a warning.
    Days(Vec<(String, bool)>),
    Links(Vec<Link>),
}

impl Cell {
    pub(crate) fn text(text: impl AsRef<str>) -> Cell {
        let text = text.as_ref();
        Cell { text: if text.is_empty() { MISSING.to_owned() } else { readable(text) }, ..Cell::default() }
    }

    /// Shows a sentence whose subject stands out.
    pub(crate) fn headline(text: &str, subject: Range<usize>) -> Cell {
        let [before, after] = [&text[..subject.start], &text[subject.end..]].map(Prose::plain);
        Cell { look: Look::Headline(before, Prose::plain(&text[subject]), after), ..Cell::text(text) }
    }

    pub(crate) fn names(names: impl IntoIterator<Item = impl ToString>) -> Cell {
        Cell::text(joined(names))
    }

    pub(crate) fn code(text: &str) -> Cell {
        Cell { look: Look::Code, ..Cell::text(text) }
    }

    /// Shows a text that is aligned like a number.
    pub(crate) fn figure(text: impl AsRef<str>) -> Cell {
        Cell { look: Look::Number, ..Cell::text(text) }
    }

    pub(crate) fn number(number: u64) -> Cell {
        Cell::figure(grouped(number)).amount(number)
    }

    pub(crate) fn bytes(bytes: u64) -> Cell {
        Cell { exact: format!("{} bytes", grouped(bytes)), ..Cell::figure(quantity::human(bytes)) }.amount(bytes)
    }

    /// Shows a quota or a licensed volume without rounding.
    pub(crate) fn quota(bytes: u64) -> Cell {
        Cell { text: quota_text(bytes), ..Cell::bytes(bytes) }
    }

    /// Shows the change between two volumes.
    pub(crate) fn change(before: u64, now: u64) -> Cell {
        let sign = if now < before { '−' } else { '+' };
        Cell::figure(format!("{sign}{}", quantity::human(now.abs_diff(before))))
            .amount(i128::from(now) - i128::from(before))
    }

    /// Shows a volume with its share of the total. The share is given in thousandths, and shown as a percentage.
    pub(crate) fn part(bytes: u64, permille: u64) -> Cell {
        let percent = (permille + 5) / 10;
        let text = format!("{} · {percent}%", quantity::human(bytes));
        Cell { text, look: Look::Meter(percent.into(), Tone::Info), ..Cell::bytes(bytes) }
    }

    /// Shows a text above a bar that is filled to a share in parts per million.
    pub(crate) fn bar(text: &str, ppm: u64) -> Cell {
        Cell { look: Look::Meter(((ppm + 5_000) / 10_000).into(), Tone::Info), ..Cell::text(text) }.amount(ppm)
    }

    /// Sets the number by which the cell is sorted.
    pub(crate) fn amount(self, amount: impl Into<i128>) -> Cell {
        Cell { amount: Some(amount.into()), ..self }
    }

    pub(super) fn sort_key(&self) -> (Option<i128>, String) {
        (self.amount, self.text.to_lowercase())
    }

    pub(super) const fn is_amount(&self) -> bool {
        self.amount.is_some()
    }

    /// Shows a time as `text`, and in RFC 3339 on hover.
    pub(super) fn time(text: &str, exact: Timestamp) -> Cell {
        Cell { look: Look::Time, exact: exact.to_string(), ..Cell::text(text) }.amount(exact.millis())
    }

    /// Shows a duration in milliseconds, with its start on hover.
    pub(crate) fn span(ms: u64, start: Timestamp) -> Cell {
        Cell::time(&duration::rough(ms / 1_000), start).amount(ms)
    }

    pub(crate) fn badge(tone: Tone, text: &str) -> Cell {
        Cell { look: Look::Badge(tone), ..Cell::text(words(text)) }
    }

    /// Adds the reported bytes to a billed figure, if they differ.
    pub(crate) fn reported(self, bytes: Option<u64>) -> Cell {
        self.note(bytes.map_or_default(|bytes| format!("Reported: {}", quantity::human(bytes))))
    }

    /// Shows used bytes against a quota.
    pub(crate) fn volume(used: u64, quota: u64) -> Cell {
        let exact = format!("{} of {} bytes", grouped(used), grouped(quota));
        Cell { exact, ..Cell::meter(used, quota, &quantity::used_of(used, quota)) }
    }

    /// Shows how full a disk is. The disk's size is rounded, whereas `volume` shows a quota exactly.
    pub(crate) fn disk(used: u64, size: u64) -> Cell {
        let exact = format!("{} of {} bytes", grouped(used), grouped(size));
        Cell { exact, ..Cell::meter(used, size, &format!("{} of {}", quantity::human(used), quantity::human(size))) }
    }

    /// Shows a count against a total.
    pub(crate) fn share(used: u64, total: u64) -> Cell {
        Cell::meter(used, total, &format!("{} of {}", grouped(used), grouped(total)))
    }

    /// Shows a text above a bar, whose color says whether the total is nearly used up or exceeded.
    pub(crate) fn gauge(text: &str, used: u64, total: u64) -> Cell {
        let (filled, tone) = match u128::from(used) * 100 / u128::from(total.max(1)) {
            _ if used > total => (100, Tone::Bad),
            filled @ NEARLY_FULL.. => (filled, Tone::Warning),
            filled => (filled, Tone::Info),
        };
        let fullness_ppm = i128::from(used) * 1_000_000 / i128::from(total.max(1));
        Cell { look: Look::Meter(filled, tone), ..Cell::text(text) }.amount(fullness_ppm)
    }

    /// Like [`Cell::gauge`], but appends the percentage to the text, unless `total` is 0 or it is 1,000% or more.
    fn meter(used: u64, total: u64, text: &str) -> Cell {
        match (u128::from(used) * 100).checked_div(total.into()) {
            Some(percent @ ..1_000) => Cell { share: format!("{percent}%"), ..Cell::gauge(text, used, total) },
            _ => Cell::gauge(text, used, total),
        }
    }

    /// Shows a box for each day. A day is given as its date and whether it was over quota.
    pub(crate) fn days(text: &str, days: Vec<(String, bool)>) -> Cell {
        let over = days.iter().filter(|(_, is_over)| *is_over).count() as u64;
        Cell { look: Look::Days(days), ..Cell::text(text) }.amount(over)
    }

    pub(crate) fn links(links: Vec<Link>) -> Cell {
        Cell { look: Look::Links(links), ..Cell::default() }
    }

    /// Shows any API field, inferring its unit from its name.
    pub(crate) fn field(clock: &Clock, name: &str, value: &Value) -> Cell {
        match (value, value.as_u64()) {
            (_, Some(bytes)) if name.ends_with("quota_bytes") => Cell::quota(bytes),
            (_, Some(bytes)) if name.ends_with("bytes") => Cell::bytes(bytes),
            (_, Some(ms @ 1..)) if name.ends_with("_ms") => Cell::figure(duration::format(ms)),
            (_, Some(0)) if name == name!(Settings.backup_every_ms) => Cell::figure("never"),
            (Value::String(word), _) if name == "state" => Cell::text(words(word)),
            (_, Some(number)) => Cell::figure(number.to_string()),
            (Value::Bool(yes), _) => Cell::text(if *yes { "yes" } else { "no" }),
            (Value::String(text), _) => text.parse().map_or_else(|_| Cell::text(text), |time| clock.time(time)),
            (other, _) => Cell::text(plain(other)),
        }
    }

    pub(crate) fn link(self, url: Url) -> Cell {
        Cell { url: Some(url), ..self }
    }

    /// Adds a second line, unless it repeats the first.
    pub(crate) fn note(self, note: impl AsRef<str>) -> Cell {
        self.prose_note(Prose::plain(note.as_ref()))
    }

    /// Like [`Cell::note`], but keeps an earlier plain note.
    pub(crate) fn further_note(self, note: impl AsRef<str>) -> Cell {
        let both = format!("{}. {}", self.note.text, note.as_ref());
        if self.note.text.is_empty() { self.note(note) } else { self.note(both) }
    }

    /// Like [`Cell::note`], for a text that may have markup.
    pub(crate) fn prose_note(self, note: Prose) -> Cell {
        if note.text == self.text { self } else { Cell { note, ..self } }
    }

    /// Returns the CSS class of the cell's column.
    pub(super) const fn class(&self) -> &'static str {
        match self.look {
            Look::Number => "number",
            Look::Links(_) => "buttons",
            _ => "",
        }
    }

    fn is_missing(&self) -> bool {
        self.text == MISSING && self.note.text.is_empty()
    }

    /// Returns true if this is a cell for buttons that has none.
    pub(super) fn is_blank(&self) -> bool {
        matches!(&self.look, Look::Links(links) if links.is_empty())
    }
}

/// Truncates text and neutralizes characters that would change the direction of the text after it.
pub(crate) fn readable(text: &str) -> String {
    let is_control = |c: char| {
        matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}') || (c.is_control() && !c.is_whitespace())
    };
    let mut letters = text.chars().map(|c| if is_control(c) { char::REPLACEMENT_CHARACTER } else { c });
    let mut shown: String = letters.by_ref().take(MAX_TEXT_CHARS).collect();
    if letters.next().is_some() {
        shown.push('…');
    }
    shown
}

/// Joins names with commas.
pub(crate) fn joined(names: impl IntoIterator<Item = impl ToString>) -> String {
    names.into_iter().map(|name| name.to_string()).collect::<Vec<_>>().join(", ")
}

/// Formats a number with commas between its thousands.
pub(crate) fn grouped(number: u64) -> String {
    if number < 1_000 { number.to_string() } else { format!("{},{:03}", grouped(number / 1_000), number % 1_000) }
}

/// Formats a quota in the largest unit, so that it can be compared with the other sizes on a page. If that is not exact,
/// the exact size follows: `1.37 TB (1400 GB)`.
pub(crate) fn quota_text(bytes: u64) -> String {
    let exact = quantity::exact(bytes);
    let human = quantity::human(bytes);
    let unit = human.rsplit(' ').next().unwrap_or_default();
    if exact.ends_with(&format!(" {unit}")) {
        return exact;
    }

    let unit_bytes = u128::from(quantity::bytes(&format!("1 {unit}")).unwrap_or(1));
    let hundredths = (u128::from(bytes) * 100 + unit_bytes / 2) / unit_bytes;
    format!("{}.{:02} {unit} ({exact})", hundredths / 100, hundredths % 100)
}

/// Formats milliseconds as hours, with two decimals and commas between the thousands.
pub(crate) fn hours(ms: u64) -> String {
    let text = hours_text(ms);
    let (whole, decimals) = text.split_once('.').unwrap_or_default();
    format!("{}.{decimals}", grouped(whole.parse().unwrap_or_default()))
}

/// Converts an API name to words: `quota_bytes` becomes "Quota", and `not_yet_valid` becomes "Not yet valid".
pub(crate) fn words(name: &str) -> String {
    capitalized(&name.trim_end_matches("_bytes").trim_end_matches("_ms").replace('_', " "))
}

/// Converts an API message to a sentence.
pub(crate) fn sentence(text: &str) -> String {
    if text.is_empty() || text.ends_with('.') { capitalized(text) } else { capitalized(text) + "." }
}

fn capitalized(text: &str) -> String {
    let mut letters = text.chars();
    letters.next().map(|first| first.to_ascii_uppercase()).into_iter().chain(letters).collect()
}
