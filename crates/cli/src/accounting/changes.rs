//! `statement --changed-since`: what has changed since a statement was saved.
//!
//! The command compares the two statements itself. That works for as long as their days are kept, and for the owner of a
//! pool, who cannot look at the cluster's past.

use std::fmt::Display;
use std::fs::File;
use std::io::{BufReader, Read as _};
use std::path::Path;

use encoding_rs_io::DecodeReaderBytes;
use quartermaster_client::Request;
use quartermaster_client::types::{Cents, Statement, hours_text};
use quartermaster_presentation::bill_changes::{self, Change, ChangedRow, Changes};
use quartermaster_presentation::csv::{BOM, quoted};
use quartermaster_types::quantity::human;
use serde_json::json;

use super::statement::{seats_heading, title};
use crate::print::{Kind, format_cell, grid, plain};
use crate::{Context, Failure};

/// Maximum size of a saved statement, which is that of a response.
const MAX_FILE_BYTES: u64 = 512 << 20;

const CSV_HEADER: &str = "from,to,final,kind,stack,type,name,deleted,owner,bytes_then,bytes_now,bytes_difference,\
    hours_then,hours_now,hours_difference,cost_then,cost_now,cost_difference";

/// Reads the JSON of a statement. It is parsed while it is read, so that a wrong file is not held in memory.
pub(super) fn read(path: &Path) -> Result<Statement, Failure> {
    let name = path.display();
    let unreadable = |error: &dyn Display| Failure::usage(format!("cannot read {name}: {error}"));
    let mut file = File::open(path).map_err(|error| unreadable(&error))?.take(MAX_FILE_BYTES + 1);

    let statement = serde_json::from_reader(BufReader::new(DecodeReaderBytes::new(&mut file)));
    match statement {
        _ if file.limit() == 0 => Err(unreadable(&format!("larger than {MAX_FILE_BYTES} bytes"))),
        Ok(statement) => Ok(statement),
        Err(error) if error.is_io() => Err(unreadable(&error)),
        Err(error) => Err(Failure::usage(format!("{name} is not the JSON of a statement: {error}"))
            .hint("pass a file in UTF-8 that `quartermaster statement -o json` has written")),
    }
}

/// Requests today's statement, and prints its differences from the one in the file at `path`.
pub(super) async fn show(context: &Context, request: Request, saved: &Statement, path: &Path) -> Result<(), Failure> {
    let today: Statement = context.client.connect()?.send(request).await?.read()?;
    let changes = bill_changes::compare(saved, &today)
        .map_err(|mismatch| Failure::refused(format!("cannot compare with {}: {mismatch}", path.display())))?;

    let out = context.out;
    let mut document = json!(changes.statement);
    document["changes"] = json!(changes.rows);
    out.either(&document, || if out.is_csv() { csv(&changes) } else { tables(&changes) })?;

    changes.notes.iter().chain(&today.notes).for_each(|note| out.say(&format!("note: {note}")));
    Ok(())
}

fn tables(changes: &Changes) -> String {
    let mut sections = vec![title("Changes", &changes.statement)];
    let is_same_list = |one: &ChangedRow, next: &ChangedRow| {
        (&one.subject.seat_type, one.subject.kind) == (&next.subject.seat_type, next.subject.kind)
    };
    sections.extend(changes.rows.chunk_by(is_same_list).map(|rows| table(&changes.statement, rows)));

    let mut figures = changes.rows.iter().flat_map(|row| [row.bytes, row.ms, row.cost_cents]).flatten();
    if figures.all(|change| change.difference == 0) {
        sections.push("Nothing has changed.\n".to_owned());
    }
    sections.join("\n")
}

/// Formats rows of one kind.
fn table(statement: &Statement, rows: &[ChangedRow]) -> String {
    let first = &rows[0].subject;
    let (kind, is_pool) = (first.kind.to_uppercase(), first.kind == "pool");
    let has_cost = rows.iter().any(|row| row.cost_cents.is_some());

    let mut heads = vec![kind.as_str()];
    heads.extend(is_pool.then_some("OWNER"));
    let first_figure = heads.len();
    heads.extend(if first.seat_type.is_some() {
        ["HOURS THEN", "NOW", "CHANGE"]
    } else {
        ["USED THEN", "NOW", "CHANGE"]
    });
    heads.extend(["COST THEN", "NOW", "CHANGE"].into_iter().filter(|_| has_cost));

    let cells = rows.iter().map(|row| {
        let mut cells = vec![plain(&row.subject.name) + if row.subject.deleted { " (deleted)" } else { "" }];
        cells.extend(is_pool.then(|| format_cell(&row.owner, Kind::Plain)));
        cells.extend(row.bytes.into_iter().flat_map(|change| figures(change, human, "+")));
        cells.extend(row.ms.into_iter().flat_map(|change| figures(change, hours_text, "+")));
        cells.extend(has_cost.then(|| figures(row.cost_cents.unwrap_or_default(), cost, "+")).into_iter().flatten());
        cells
    });

    let seat_type = first.seat_type.as_deref().map(|name| seats_heading(statement, name) + "\n");
    seat_type.unwrap_or_default() + &grid(&heads, cells.collect(), &Vec::from_iter(first_figure..heads.len()))
}

fn csv(Changes { rows, statement, .. }: &Changes) -> String {
    let text = |value: Option<&str>| value.map_or_default(quoted);
    let numbers = |change: Option<Change>, format: fn(u64) -> String| {
        change.map_or_default(|change| figures(change, format, "")).join(",")
    };

    let mut file = format!("{BOM}{CSV_HEADER}\n");
    for ChangedRow { subject, owner, bytes, ms, cost_cents } in rows {
        let cells = [
            format!("{},{},{}", statement.from, statement.to, statement.is_final()),
            quoted(subject.kind),
            text(subject.stack.as_deref()),
            text(subject.seat_type.as_deref()),
            quoted(&subject.name),
            subject.deleted.to_string(),
            text(owner.as_deref()),
            numbers(*bytes, |bytes| bytes.to_string()),
            numbers(*ms, hours_text),
            numbers(*cost_cents, cost),
        ];
        file += &(cells.join(",") + "\n");
    }
    file
}

fn cost(cents: u64) -> String {
    Cents(cents).to_string()
}

/// Formats a figure then and now, and their difference, which starts with `plus` if it is positive.
fn figures(Change { then, now, difference }: Change, format: fn(u64) -> String, plus: &str) -> [String; 3] {
    let sign = match difference.signum() {
        -1 => "-",
        1 => plus,
        _ => "",
    };
    [format(then), format(now), format!("{sign}{}", format(then.abs_diff(now)))]
}
