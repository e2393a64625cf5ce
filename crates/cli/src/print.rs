//! Writes command output as borderless tables, as the API's JSON, or as CSV.

use std::io::{ErrorKind, IsTerminal as _, Write as _};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use quartermaster_client::types::{Page, PoolGate};
use quartermaster_core::domain::time::Moment;
use quartermaster_signing::native::rfc3339;
use quartermaster_system::{room, stderr};
use quartermaster_types::text::{controls_terminal, escape_controls};
use quartermaster_types::{duration, quantity};
use rustix::fs::{FileType, fstat};
use serde_json::Value;

use super::csv::{completed, csv};
pub(super) use super::layout::grid;
use super::layout::labelled;
use super::list::in_list;
use super::{Failure, times};

/// The output format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum Format {
    Table,
    Json,
    Csv,
}

/// The type of a field, which determines how a table formats it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// A value that needs no formatting.
    Plain,
    /// A number of bytes.
    Bytes,
    /// A limit in bytes, which is never rounded.
    ExactBytes,
    /// A quota in bytes, where null means MAX.
    Quota,
    /// A duration in milliseconds, formatted in the syntax that flags accept.
    Span,
    /// A duration in milliseconds, rounded to its largest unit.
    Wait,
    /// A duration in microseconds, formatted as milliseconds.
    Micros,
    /// A time, formatted to the minute in the cluster's time zone.
    Time,
    /// A time, formatted to the second in the cluster's time zone.
    ExactTime,
    /// A message from a node, which may contain times.
    Message,
    /// A hash, truncated to its first digits.
    Short,
    /// A list or an object, formatted as the number of its entries.
    Count,
    /// A list, formatted in full if it is short and as the number of its entries otherwise.
    Few,
    /// Multi-line text that users copy, such as a PEM key.
    Lines,
    /// A pool's gate, formatted as a phrase such as `closed until …`.
    Gate,
}

/// A column or a labeled line: its heading, the JSON pointer to its value, and its type.
pub type Field = (&'static str, &'static str, Kind);

/// The JSON pointer to the items of a page.
pub(super) const ITEMS: &str = {
    // This stops the build if the field is renamed.
    const _: usize = std::mem::offset_of!(Page<()>, items);
    "/items"
};

/// Number of hex digits that a truncated hash keeps.
const HASH_DIGITS: usize = 12;

/// Maximum length of a list that [`Kind::Few`] formats in full.
const MAX_INLINE_BYTES: usize = 40;

/// Writes data to standard output in the chosen format.
#[derive(Debug, Clone, Copy)]
pub struct Output {
    format: Format,
    /// The message to print instead of an empty table.
    if_empty: Option<&'static str>,
    /// All columns of the list, which CSV has even if a table does not.
    all_columns: &'static [&'static str],
}

impl Output {
    pub(super) const fn new(format: Format) -> Output {
        Output { format, if_empty: None, all_columns: &[] }
    }

    /// Returns an output that prints `message` on standard error instead of an empty table.
    pub(super) const fn if_empty(self, message: &'static str) -> Output {
        Output { if_empty: Some(message), ..self }
    }

    /// Returns an output for the list that has these [CSV columns](quartermaster_presentation::columns).
    pub(super) const fn of(self, all_columns: &'static [&'static str]) -> Output {
        Output { all_columns, ..self }
    }

    /// Writes text. Control characters are escaped, because names come from other users.
    pub(super) fn text(self, text: &str) -> Result<(), Failure> {
        self.write(&escape_controls(text))
    }

    /// Writes the contents of a file. Control characters are escaped only on a terminal.
    pub(super) fn document(self, text: &str) -> Result<(), Failure> {
        if std::io::stdout().is_terminal() { self.text(&text.replace("\r\n", "\n")) } else { self.write(text) }
    }

    fn write(self, text: &str) -> Result<(), Failure> {
        let mut out = std::io::stdout().lock();
        match check_room(text.len() as u64).and_then(|()| out.write_all(text.as_bytes())).and_then(|()| out.flush()) {
            Ok(()) => Ok(()),
            Err(error) if error.kind() == ErrorKind::BrokenPipe => Err(Failure::broken_pipe()),
            Err(error) => Err(Failure::failed(format!("cannot write to standard output: {error}"))),
        }
    }

    pub(super) fn is_csv(self) -> bool {
        self.format == Format::Csv
    }

    pub(super) fn is_table(self) -> bool {
        self.format == Format::Table
    }

    pub(super) fn is_json(self) -> bool {
        self.format == Format::Json
    }

    /// Writes `value` as JSON, or `text` in the other formats.
    pub fn either(self, value: &Value, text: impl FnOnce() -> String) -> Result<(), Failure> {
        if self.is_json() {
            return self.text(&format!("{value:#}\n"));
        }
        let text = text();
        if text.is_empty()
            && self.is_table()
            && let Some(message) = self.if_empty
        {
            say(message);
        }
        self.text(&text)
    }

    /// Writes one item of a stream: `value` as a line of JSON, or `text` in the other formats.
    pub(super) fn stream(self, value: &Value, text: impl FnOnce() -> String) -> Result<(), Failure> {
        match self.format {
            Format::Json => self.text(&format!("{value}\n")),
            Format::Table | Format::Csv => self.text(&text()),
        }
    }

    /// Formats `items` as CSV if that is the output format, and as a table otherwise.
    pub(super) fn table(self, items: &[Value], columns: &[Field]) -> String {
        if self.is_csv() { csv(items, &completed(columns, self.all_columns)) } else { table(items, columns) }
    }

    /// Writes a list: the whole response as JSON, or its `items` as a table.
    pub fn list(self, response: &Value, columns: &[Field]) -> Result<(), Failure> {
        let items = response.pointer(ITEMS).and_then(Value::as_array).map_or(&[][..], Vec::as_slice);
        self.if_empty(self.if_empty.unwrap_or("nothing found")).either(response, || self.table(items, columns))
    }

    /// Writes one object: as JSON, or with a line for each field.
    pub fn one(self, value: &Value, fields: &[Field]) -> Result<(), Failure> {
        self.either(
            value,
            || if self.is_csv() { csv(std::slice::from_ref(value), fields) } else { lines(value, fields) },
        )
    }

    /// Prints a message on standard error.
    pub fn say(self, message: &str) {
        say(message);
    }
}

/// Checks that the disk has space for more output, if standard output is redirected to a file.
fn check_room(bytes: u64) -> std::io::Result<()> {
    static WRITTEN: AtomicU64 = AtomicU64::new(0);

    let out = std::io::stdout();
    let checked = room::check_write(&out, WRITTEN.fetch_add(bytes, Ordering::Relaxed), bytes);
    if checked.is_err() && FileType::from_raw_mode(fstat(&out)?.st_mode).is_file() { checked } else { Ok(()) }
}

/// Prints a message on standard error. Write errors are ignored, because the command has already taken effect.
pub fn say(message: &str) {
    let lines: Vec<String> = times::in_text(message).split('\n').map(plain).collect();
    stderr::write(lines.join("\n") + "\n");
}

/// Like [`say`], but does not convert times to the cluster's time zone. Use it for a command that people copy, where a
/// name may look like a time.
pub(super) fn say_verbatim(line: &str) {
    stderr::write(plain(line) + "\n");
}

/// Formats `items` as a borderless table.
pub(super) fn table(items: &[Value], columns: &[Field]) -> String {
    let rows =
        items.iter().map(|item| columns.iter().map(|(_, pointer, kind)| cell(item.pointer(pointer), *kind)).collect());
    let heads: Vec<&str> = columns.iter().map(|(head, ..)| *head).collect();
    let is_numeric = |(_, _, kind): Field| matches!(kind, Kind::Bytes | Kind::ExactBytes | Kind::Quota | Kind::Count);
    let right_aligned: Vec<usize> = (0..columns.len()).filter(|index| is_numeric(columns[*index])).collect();
    grid(&heads, rows.collect(), &right_aligned)
}

/// Formats an object with one line per field, omitting absent fields.
pub(super) fn lines(value: &Value, fields: &[Field]) -> String {
    let present = fields.iter().filter(|(_, pointer, kind)| {
        value.pointer(pointer).is_some_and(|field| !field.is_null() || *kind == Kind::Quota)
    });
    let width = fields.iter().map(|(head, ..)| head.len()).max().unwrap_or_default();
    present.map(|(head, pointer, kind)| labelled(head, width, &cell(value.pointer(pointer), *kind))).collect()
}

/// Formats a value for a table cell.
pub fn cell(value: Option<&Value>, kind: Kind) -> String {
    let Some(value) = value else { return "-".to_owned() };
    match (kind, value) {
        (Kind::Quota, Value::Null) => "MAX".to_owned(),
        (Kind::Count, Value::Array(items)) => items.len().to_string(),
        (Kind::Count, Value::Object(entries)) => entries.len().to_string(),
        (Kind::ExactBytes | Kind::Quota, Value::Number(number)) => {
            number.as_u64().map_or_else(|| number.to_string(), quantity::exact)
        }
        (Kind::Bytes, Value::Number(number)) => number.as_u64().map_or_else(|| number.to_string(), quantity::human),
        (Kind::Span, Value::Number(number)) => number.as_u64().map_or_else(|| number.to_string(), duration::format),
        (Kind::Wait, Value::Number(number)) => duration::rough(number.as_u64().unwrap_or_default() / 1_000),
        (Kind::Few, Value::Array(items)) => {
            let text = cell(Some(value), Kind::Plain);
            if items.len() == 1 || text.len() <= MAX_INLINE_BYTES { text } else { format!("{} total", items.len()) }
        }
        (Kind::Micros, Value::Number(number)) => format!("{:.1} ms", number.as_f64().unwrap_or_default() / 1_000.0),
        (Kind::Time, Value::String(text)) => {
            text.parse().map_or_else(|_| cell(Some(value), Kind::Plain), times::minutes)
        }
        (Kind::ExactTime, Value::String(text)) => {
            text.parse().map_or_else(|_| cell(Some(value), Kind::Plain), times::seconds)
        }
        (Kind::Message, Value::String(text)) if !text.is_empty() => plain(&times::in_text(text)),
        (Kind::Gate, _) => gate(value).unwrap_or_else(|| "-".to_owned()),
        (Kind::Short, Value::String(text)) => text.chars().take(HASH_DIGITS).collect(),
        (_, Value::Null) => "-".to_owned(),
        (_, Value::String(text)) if text.is_empty() => "-".to_owned(),
        (Kind::Lines, Value::String(text)) => {
            text.trim_end().lines().fold(String::new(), |all, line| all + "\n" + &plain(line))
        }
        (_, Value::String(text)) => plain(text),
        (_, Value::Bool(yes)) => if *yes { "yes" } else { "no" }.to_owned(),
        (_, Value::Array(items)) => {
            let items: Vec<String> = items.iter().map(|item| in_list(&cell(Some(item), kind))).collect();
            if items.is_empty() { "-".to_owned() } else { items.join(",") }
        }
        (_, Value::Object(entries)) if entries.is_empty() => "-".to_owned(),
        (_, Value::Object(entries)) => {
            let entries = entries.iter().map(|(name, value)| format!("{}={}", plain(name), cell(Some(value), kind)));
            entries.collect::<Vec<_>>().join(" ")
        }
        (_, other) => other.to_string(),
    }
}

/// Describes a pool's gate, if there is anything to say about it.
pub(super) fn gate(value: &Value) -> Option<String> {
    serde_json::from_value::<PoolGate>(value.clone()).ok()?.summary(times::minutes)
}

/// Formats any serializable value for a table cell.
pub(super) fn format_cell(value: impl serde::Serialize, kind: Kind) -> String {
    cell(Some(&serde_json::json!(value)), kind)
}

/// Replaces control characters, so that names chosen by other users cannot control the terminal.
pub fn plain(text: &str) -> String {
    text.replace(controls_terminal, "\u{fffd}")
}

/// Formats a moment in RFC 3339.
pub(super) fn moment(moment: Moment) -> String {
    rfc3339(moment)
}

/// Formats the time between two moments in whole seconds, minutes, hours or days.
pub(super) fn duration_text(from: Moment, to: Moment) -> String {
    duration::rough(to.seconds().saturating_sub(from.seconds()))
}

/// Returns a progress bar on standard error. It is hidden without a terminal, and for fewer than two steps.
pub fn bar(count: u64, label: &'static str) -> ProgressBar {
    if count < 2 || !is_interactive() {
        return ProgressBar::hidden();
    }
    let style = ProgressStyle::with_template("{prefix} [{bar:30}] {pos}/{len} {eta}");
    let bar = ProgressBar::with_draw_target(Some(count), ProgressDrawTarget::stderr());
    bar.with_style(style.unwrap_or_else(|_| ProgressStyle::default_bar())).with_prefix(label)
}

/// Returns a spinner on standard error. It is hidden without a terminal.
pub fn spinner(label: impl Into<String>) -> ProgressBar {
    if !is_interactive() {
        return ProgressBar::hidden();
    }
    let spinner = ProgressBar::new_spinner().with_message(plain(&label.into()));
    spinner.enable_steady_tick(Duration::from_millis(120));
    spinner
}

fn is_interactive() -> bool {
    std::io::stderr().is_terminal() && std::env::var_os("TERM").is_none_or(|term| term != "dumb")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn tables_have_headings_and_no_borders() {
        let items = [json!({"name": "prod", "quota_bytes": null, "used_bytes": 1536}), json!({"name": "dev\u{1b}[2J"})];
        let columns: [Field; 3] = [
            ("NAME", "/name", Kind::Plain),
            ("QUOTA", "/quota_bytes", Kind::Quota),
            ("USED", "/used_bytes", Kind::Bytes),
        ];
        let text = table(&items, &columns);
        let lines: Vec<&str> = text.lines().collect();
        assert_eq!(lines[0].split_whitespace().collect::<Vec<_>>(), ["NAME", "QUOTA", "USED"]);
        assert_eq!(lines[1].split_whitespace().collect::<Vec<_>>(), ["prod", "MAX", "1.5", "KB"]);
        assert!(!text.contains('\u{1b}') && !text.contains('|') && !text.contains('+'));
        assert!(lines[2].starts_with("dev") && lines[2].ends_with('-'));
    }

    #[test]
    fn bidi_control_characters_are_replaced() {
        assert_eq!(plain("a\u{202e}b\u{2067}\u{5d0}"), "a\u{fffd}b\u{fffd}\u{5d0}");
    }

    #[test]
    fn absent_fields_are_left_out() {
        let fields: [Field; 3] =
            [("Name", "/name", Kind::Plain), ("Quota", "/q", Kind::Quota), ("Label", "/label", Kind::Plain)];
        assert_eq!(lines(&json!({"name": "a", "q": null, "label": null}), &fields), "Name   a\nQuota  MAX\n");
    }

    #[test]
    fn a_key_can_be_copied_from_the_output() {
        let fields: [Field; 2] = [("Id", "/id", Kind::Plain), ("Public key", "/key", Kind::Lines)];
        let key = "-----BEGIN PUBLIC KEY-----\nAAAA\n-----END PUBLIC KEY-----\n";
        let text = lines(&json!({"id": 1, "key": key}), &fields);
        assert!(text.ends_with(&format!("\n{key}")), "{text}");
    }

    #[test]
    fn durations_are_rounded_to_one_unit() {
        assert_eq!(duration_text(Moment(0), Moment(59_000)), "59s");
        assert_eq!(duration_text(Moment(0), Moment(7_200_000)), "2h");
        assert_eq!(duration_text(Moment(0), Moment(86_400_000 * 9)), "9d");
        assert_eq!(duration_text(Moment(5), Moment(0)), "0s");
    }
}
