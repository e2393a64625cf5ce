//! `journal explain`: explains the outcome of a journal record.

use quartermaster_client::types::{Explanation, JournalRecord};
use quartermaster_client::{Client, Request};
use quartermaster_presentation::explanation::with_display_names;
use quartermaster_presentation::fields::{name, pointer};
use quartermaster_presentation::refusal_messages::for_people;
use serde_json::Value;

use crate::print::{Field, Kind};
use crate::{Context, Failure, print, times};

const RECORD: [Field; 10] = [
    ("Record", pointer!(JournalRecord.seq), Kind::Plain),
    ("Time", pointer!(JournalRecord.time), Kind::ExactTime),
    ("Actor", pointer!(JournalRecord.actor), Kind::Plain),
    ("Address", pointer!(JournalRecord.origin, Origin.address), Kind::Plain),
    ("Reason", pointer!(JournalRecord.origin, Origin.reason), Kind::Plain),
    ("Command", pointer!(JournalRecord.command), Kind::Plain),
    ("Outcome", pointer!(JournalRecord.outcome), Kind::Plain),
    ("Refusal", pointer!(JournalRecord.refusal, RecordedRefusal.message), Kind::Message),
    ("Rule", pointer!(JournalRecord.explanation, Explanation.rule), Kind::Plain),
    ("Note", pointer!(JournalRecord.explanation, Explanation.note), Kind::Message),
];
/// The columns that identify a row. They come first, in this order.
const NAMING: [&str; 10] = ["seat", "license", "slave", "pool", "stack", "user", "role", "type", "key", "node"];

pub(crate) async fn run(context: &Context, client: &Client, seq: u64) -> Result<(), Failure> {
    let reply = client.send(Request::record(seq).query("explain", true)).await?;
    let JournalRecord { explanation, refusal, .. } = reply.read()?;
    let Some(explanation) = explanation else {
        return Err(Failure::failed(format!("node {} did not explain the record", reply.node)));
    };

    // Text output rewords the refusal for people. JSON output stays as the node sent it.
    let record = reply.json()?;
    let mut reworded = record.clone();
    if let Some(refusal) = refusal {
        reworded[name!(JournalRecord.refusal)][name!(RecordedRefusal.message)] =
            for_people(refusal.refusal(), &refusal.message).into();
    }
    context.out.either(&record, || print::lines(&reworded, &RECORD) + &text(&explanation))
}

fn text(explanation: &Explanation) -> String {
    let width = explanation.numbers.keys().map(|name| heading(name).len()).max().unwrap_or_default();
    let number_line =
        |(name, value): (&String, &u64)| format!("{:width$}  {}\n", heading(name), cell(name, &(*value).into()));
    let paragraph = |sentences: &[String]| -> String {
        sentences.iter().map(|sentence| print::plain(&times::in_text(sentence)) + "\n").collect()
    };

    let mut text = section("Numbers", &explanation.numbers.iter().map(number_line).collect::<String>());
    for (name, rows) in &explanation.then {
        text += &section(&format!("At that time: {}", heading(name)), &table(&with_display_names(rows)));
    }
    text += &section("It would have succeeded", &paragraph(&explanation.would_pass_if));
    text + &section("Since then", &paragraph(&explanation.since))
}

fn section(title: &str, body: &str) -> String {
    let lines: String = body.lines().map(|line| format!("  {line}\n")).collect();
    if lines.is_empty() { lines } else { format!("\n{title}\n{lines}") }
}

/// Formats objects of any shape as a table, whose columns are the fields of the first one.
fn table(rows: &[Value]) -> String {
    let mut columns: Vec<&str> = rows.iter().take(1).flat_map(fields).map(|(name, _)| name.as_str()).collect();
    columns.sort_by_key(|name| NAMING.iter().position(|naming| naming == name).unwrap_or(NAMING.len()));
    let heads: Vec<String> = columns.iter().map(|name| heading(name).to_uppercase()).collect();
    let cells = rows.iter().map(|row| columns.iter().map(|name| cell(name, &row[name])).collect());
    print::grid(&heads.iter().map(String::as_str).collect::<Vec<_>>(), cells.collect(), &[])
}

fn fields(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object.as_object().into_iter().flatten()
}

/// Converts a field name to a heading. The unit is dropped, because it is shown with the value.
fn heading(name: &str) -> String {
    print::plain(name.trim_end_matches("_bytes").trim_end_matches("_ms")).replace('_', " ")
}

/// Formats a value in the unit that the end of its field name implies.
fn cell(name: &str, value: &Value) -> String {
    let kind = match name.rsplit('_').next() {
        Some("bytes") if name.ends_with("quota_bytes") => Kind::ExactBytes,
        Some("bytes") => Kind::Bytes,
        Some("ms") if *value != 0 => Kind::Span,
        Some("license") => Kind::Short,
        Some("label" | "client" | "name") => Kind::Plain,
        _ if NAMING.contains(&name) => Kind::Plain,
        // A value that is not a time is left unchanged.
        _other => Kind::ExactTime,
    };
    print::cell(Some(value), kind)
}
