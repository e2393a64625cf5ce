//! Prints the records of `journal tail` as they arrive.

use indicatif::ProgressBar;
use quartermaster_client::{Journal, Newest};
use quartermaster_core::domain::command::{Class, CommandKind};
use quartermaster_presentation::columns;
use quartermaster_presentation::fields::pointer;
use serde_json::Value;

use crate::print::{self, Field, Kind};
use crate::{Context, Failure, csv, layout};

/// The number of records that are listed unless a start or a number is given.
const DEFAULT_LINES: usize = 20;

/// The kinds of record that running jobs cause. They are audit records, so `--audit` does not omit them.
const JOB_KINDS: [CommandKind; 6] = [
    CommandKind::TakeSeat,
    CommandKind::ClaimSeat,
    CommandKind::ReturnSeat,
    CommandKind::GrantSeats,
    CommandKind::ExpireSeats,
    CommandKind::CloseSession,
];

const COLUMNS: [Field; 7] = [
    ("SEQ", pointer!(JournalRecord.seq), Kind::Plain),
    ("TIME", pointer!(JournalRecord.time), Kind::ExactTime),
    ("ACTOR", pointer!(JournalRecord.actor), Kind::Plain),
    ("COMMAND", pointer!(JournalRecord.command), Kind::Plain),
    ("OUTCOME", pointer!(JournalRecord.outcome), Kind::Plain),
    ("DIGEST", pointer!(JournalRecord.digest), Kind::Short),
    ("ABOUT", pointer!(JournalRecord.about), Kind::Plain),
];

/// Which sorts of records have been listed.
#[derive(Default)]
pub(super) struct ListedKinds {
    pub(super) has_bulk: bool,
    pub(super) has_jobs: bool,
    pub(super) has_others: bool,
}

impl ListedKinds {
    fn add(&mut self, record: &Value) {
        let command = record.pointer(pointer!(JournalRecord.command)).and_then(Value::as_str);
        match CommandKind::ALL.iter().find(|kind| Some(kind.name()) == command) {
            Some(kind) if kind.class() == Class::Bulk => self.has_bulk = true,
            Some(kind) if JOB_KINDS.contains(kind) => self.has_jobs = true,
            Some(_) | None => self.has_others = true,
        }
    }
}

/// Shows on a terminal how far a search has come. A search that needs only one request shows nothing.
struct Progress {
    spinner: Option<ProgressBar>,
    reads_bulk: bool,
}

impl Progress {
    fn show(&mut self, position: u64) {
        let advice = if self.reads_bulk { "; --audit is faster" } else { "" };
        let message = format!("searching the journal at record {position}{advice}");
        self.spinner.get_or_insert_with(|| print::spinner(message.clone())).set_message(message);
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        if let Some(spinner) = &self.spinner {
            spinner.finish_and_clear();
        }
    }
}

/// Prints records as they arrive, with a single header.
pub(super) struct Printer<'a> {
    context: &'a Context,
    /// True if the search has to read the bulk records too, which makes it slow.
    reads_bulk: bool,
    needs_header: bool,
    pub(super) listed: ListedKinds,
}

impl<'a> Printer<'a> {
    pub(super) fn new(context: &'a Context, reads_bulk: bool) -> Printer<'a> {
        Printer { context, reads_bulk, needs_header: true, listed: ListedKinds::default() }
    }

    /// Returns true if no record has been printed.
    pub(super) const fn is_empty(&self) -> bool {
        self.needs_header
    }

    pub(super) fn print(&mut self, records: &[Value]) -> Result<(), Failure> {
        let is_csv = self.context.out.is_csv();
        let columns = csv::completed(&COLUMNS, columns::JOURNAL);
        for record in records {
            self.listed.add(record);
            let with_header = std::mem::take(&mut self.needs_header);
            self.context.out.stream(record, || match (is_csv, with_header) {
                (true, true) => csv::csv(std::slice::from_ref(record), &columns),
                (true, false) => csv::row(record, &columns),
                (false, _) => record_row(record, with_header),
            })?;
        }
        Ok(())
    }

    /// Returns a callback for a search. Dropping it removes the progress from the terminal.
    pub(super) fn progress(&self) -> impl FnMut(u64) + use<> {
        let mut progress = Progress { spinner: None, reads_bulk: self.reads_bulk };
        move |position| progress.show(position)
    }

    /// Prints the latest `lines` matching records before `before`, and a note if the search stopped early, or if the
    /// default number has cut the list.
    pub(super) async fn newest(
        &mut self,
        journal: &mut Journal,
        before: u64,
        lines: Option<u64>,
    ) -> Result<(), Failure> {
        // One more record than the default shows whether there are earlier ones.
        let count = lines.map_or(DEFAULT_LINES + 1, |lines| usize::try_from(lines).unwrap_or(usize::MAX));
        let Newest { records, searched_to, .. } = journal.newest_with_progress(before, count, self.progress()).await?;
        let is_cut = lines.is_none() && records.len() > DEFAULT_LINES;
        self.print(&records[usize::from(is_cut)..])?;

        let out = self.context.out;
        if is_cut {
            out.say(&format!(
                "note: only the latest {DEFAULT_LINES} records are listed; for more, use -n, --from or --after"
            ));
        }
        if records.len() < count && searched_to > 1 {
            let advice = if self.reads_bulk { ", or skip the usage reports with --audit" } else { "" };
            out.say(&format!("search stopped at record {searched_to}; continue with --before {searched_to}{advice}"));
        }
        Ok(())
    }
}

/// Formats a record in fixed-width columns, because the widths of later records are not yet known.
fn record_row(record: &Value, with_header: bool) -> String {
    const WIDTHS: [usize; 6] = [8, 24, 12, 18, 8, 0];
    let row = |cells: Vec<String>| {
        let cells = cells.iter().zip(WIDTHS).map(|(cell, width)| format!("{cell:width$}"));
        let line = cells.collect::<Vec<_>>().join("  ");
        match layout::terminal_width().filter(|width| line.chars().count() > *width) {
            Some(width) => line.chars().take(width - 1).chain(['…', '\n']).collect(),
            None => format!("{}\n", line.trim_end()),
        }
    };

    // The digest, which is the only `Short` column, is left out of the table.
    let columns = COLUMNS.iter().filter(|(.., kind)| *kind != Kind::Short);
    let head =
        if with_header { row(columns.clone().map(|(head, ..)| (*head).to_owned()).collect()) } else { String::new() };
    let value = |at: &str| match record.pointer(pointer!(JournalRecord.display_name)) {
        Some(name) if at == pointer!(JournalRecord.about) => Some(name),
        _ => record.pointer(at),
    };
    let cells: Vec<String> = columns.map(|(_, at, kind)| print::cell(value(at), *kind)).collect();
    head + &row(cells)
}
