//! `journal explain`: why a record came out as it did.

use serde_json::Value;

use super::past::items;
use super::print::{self, Field, Kind};
use super::{Context, Failure};
use crate::client::{Client, Request};

const RECORD: [Field; 10] = [
    ("Record", "/seq", Kind::Plain),
    ("Time", "/time", Kind::Plain),
    ("Actor", "/actor", Kind::Plain),
    ("Address", "/origin/address", Kind::Plain),
    ("Reason", "/origin/reason", Kind::Plain),
    ("Command", "/command", Kind::Plain),
    ("Outcome", "/outcome", Kind::Plain),
    ("Refusal", "/refusal/message", Kind::Plain),
    ("Rule", "/explanation/rule", Kind::Plain),
    ("Note", "/explanation/note", Kind::Plain),
];
/// The columns that name a row come first, in this order.
const NAMING: [&str; 10] = ["seat", "license", "slave", "pool", "stack", "user", "role", "type", "key", "node"];

pub(super) async fn run(context: &Context, client: &Client, seq: u64) -> Result<(), Failure> {
    let reply = client.send(Request::get(["journal".to_owned(), seq.to_string()]).query("explain", true)).await?;
    let record = reply.json()?;
    if !record["explanation"].is_object() {
        let failure = Failure::failed(format!("the version of {} cannot explain records", reply.node));
        return Err(failure.hint("upgrade it, or name another node in --addr"));
    }
    context.out.either(&record, || text(&record))
}

fn text(record: &Value) -> String {
    let explanation = &record["explanation"];
    let width = fields(&explanation["numbers"]).map(|(name, _)| words(name).len()).max().unwrap_or_default();
    let number = |(name, value): (&String, _)| format!("{:width$}  {}\n", words(name), cell(name, value));
    let sentences = |name: &str| items(&explanation[name]).iter().map(|one| cell("", one) + "\n").collect::<String>();
    let mut text = print::lines(record, &RECORD);
    text += &section("Numbers", &fields(&explanation["numbers"]).map(number).collect::<String>());
    for (name, rows) in fields(&explanation["then"]) {
        text += &section(&format!("Then: {}", words(name)), &table(items(rows)));
    }
    text + &section("It would have passed if", &sentences("would_pass_if")) + &section("Since", &sentences("since"))
}

fn section(title: &str, body: &str) -> String {
    let lines: String = body.lines().map(|line| format!("  {line}\n")).collect();
    if lines.is_empty() { lines } else { format!("\n{title}\n{lines}") }
}

fn table(rows: &[Value]) -> String {
    let mut columns: Vec<&str> = rows.iter().take(1).flat_map(fields).map(|(name, _)| name.as_str()).collect();
    columns.sort_by_key(|name| NAMING.iter().position(|naming| naming == name).unwrap_or(NAMING.len()));
    let heads: Vec<String> = columns.iter().map(|name| words(name).to_uppercase()).collect();
    let cells = rows.iter().map(|row| columns.iter().map(|name| cell(name, &row[name])).collect());
    print::grid(&heads.iter().map(String::as_str).collect::<Vec<_>>(), cells.collect(), &[])
}

fn fields(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object.as_object().into_iter().flatten()
}

/// A field's name for people. Its unit is shown with the value.
fn words(name: &str) -> String {
    print::plain(name.trim_end_matches("_bytes").trim_end_matches("_ms")).replace('_', " ")
}

fn cell(name: &str, value: &Value) -> String {
    let kind = match name.rsplit('_').next() {
        Some("bytes") => Kind::Bytes,
        Some("ms") if *value != 0 => Kind::Span,
        Some("license") => Kind::Short,
        _other => Kind::Plain,
    };
    print::cell(Some(value), kind)
}
