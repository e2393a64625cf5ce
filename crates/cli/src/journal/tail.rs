//! `journal tail`: lists and searches records.
//!
//! Bulk records are by far the most numerous, and `--audit` leaves them out. So does a search for a user or an
//! object, unless that is a pool or a slave, or `--kind` names a bulk command. The client's `Journal` is a cursor that
//! fetches the matching records page by page.

use clap::Args;
use indicatif::ProgressBar;
use quartermaster_client::types::Outcome;
use quartermaster_client::{Client, ClientError, Journal, Newest, Request};
use quartermaster_core::domain::command::{Class, CommandKind};
use quartermaster_presentation::columns;
use quartermaster_presentation::fields::pointer;
use serde_json::Value;

use crate::print::{self, Field, Kind};
use crate::{Context, Failure, csv, labels, layout, warnings};

/// Records per page.
const PAGE_SIZE: usize = 500;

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

#[derive(Debug, Args)]
pub(crate) struct Tail {
    /// List all records after this sequence number, oldest first
    #[arg(long, value_name = "SEQ")]
    after: Option<u64>,
    /// List the latest records before this sequence number
    #[arg(long, value_name = "SEQ", conflicts_with_all = ["after", "follow"])]
    before: Option<u64>,
    /// Number of records to list; ignored with --after
    #[arg(short = 'n', long, default_value_t = 20)]
    lines: u64,
    /// Keep printing new records
    #[arg(short, long)]
    pub(crate) follow: bool,
    /// Only list records at or after this date or time, such as 2026-11-30T08:00 (cluster time zone)
    #[arg(long, value_name = "TIME")]
    from: Option<String>,
    /// Only list records up to and including this date or time
    #[arg(long, value_name = "TIME", conflicts_with = "follow")]
    to: Option<String>,
    /// Only list records about the pool, license, slave, user or seat type with this name; implies --audit, except for a
    /// pool or a slave
    #[arg(long, value_name = "NAME")]
    object: Option<String>,
    /// Omit usage reports, heartbeats and other high-volume records
    #[arg(long)]
    audit: bool,
    /// Only list records for this command, such as install_license; report_usage finds reports despite --actor or --object
    #[arg(long)]
    kind: Option<String>,
    /// Only list records of requests made by this user; use `system` for the cluster itself; implies --audit
    #[arg(long, value_name = "USER")]
    actor: Option<String>,
    /// Only list records with this outcome: done, refused or repeated
    #[arg(long)]
    outcome: Option<String>,
}

impl Tail {
    pub(super) async fn run(mut self, context: &Context, client: &Client) -> Result<(), Failure> {
        // `filters` warns about unknown values, so this client does not print the nodes' warnings about them.
        let client = &warnings::for_checked_filters(client);
        if !self.audit && self.kind.is_none() && self.looks_for_changes(client).await? {
            self.audit = true;
            context.out.say("note: searching only audit records; to find reports or heartbeats, name their --kind");
        }

        let filters = self.filters();
        let is_filtered = filters.iter().any(|(_, value)| value.is_some());
        let cursor_after = |after| {
            let unfiltered = client.journal(after, PAGE_SIZE);
            filters.iter().fold(unfiltered, |journal, (field, value)| journal.only(field, value.as_deref()))
        };

        let reads_bulk = !self.audit && self.kind.is_none();
        let mut printer = Printer { context, reads_bulk, needs_header: true, listed: ListedKinds::default() };
        match (self.after, self.before) {
            (Some(after), _) => printer.tail(cursor_after(after), self.follow).await?,
            (None, None) if !is_filtered => {
                // Every record matches, so the first one to list is known without a search.
                let after = latest_seq(client).await?.saturating_sub(self.lines);
                printer.tail(cursor_after(after), self.follow).await?;
            }
            (None, before) => {
                let before = match before {
                    Some(seq) => seq,
                    None => latest_seq(client).await?.saturating_add(1),
                };
                // Search backward from `before`. The search also positions the cursor for `--follow`, so the 0 has no
                // effect.
                let mut journal = cursor_after(0);
                printer.newest(&mut journal, before, self.lines).await?;
                if self.follow {
                    printer.tail(journal, self.follow).await?;
                }
            }
        }

        if is_filtered && let Some(advice) = self.advice(&printer.listed) {
            context.out.say(advice);
        }
        Ok(())
    }

    /// Returns true if the search is about something that has few bulk records or none. It would read all of them in vain.
    async fn looks_for_changes(&self, client: &Client) -> Result<bool, Failure> {
        if self.actor.is_some() {
            return Ok(true);
        }
        let Some(name) = self.object.as_deref().filter(|name| !name.trim().is_empty()) else { return Ok(false) };

        // A caller who may not look the name up cannot tell what it is, and gets the full search.
        let is_missing =
            async |request| matches!(client.send(request).await, Err(ClientError::Refused { status: 404, .. }));
        Ok(is_missing(Request::pool(name)).await
            && is_missing(Request::slave(name)).await
            && !labels::Slaves::read(client, &[name.to_owned()]).await?.has_label(name))
    }

    /// Returns advice on finding configuration changes, if only bulk records and the records of jobs were listed.
    const fn advice(&self, listed: &ListedKinds) -> Option<&'static str> {
        if listed.has_others || self.kind.is_some() {
            return None;
        }
        if listed.has_jobs && self.outcome.is_none() {
            return Some(
                "note: these records come from jobs; to find a change, add --kind, such as --kind set_seat_rules or \
                 --kind edit_user",
            );
        }
        if listed.has_bulk && !listed.has_jobs {
            return Some("note: these are all usage reports or other routine records; to find a change, add --audit");
        }
        None
    }

    /// Returns the query parameters that select records.
    fn filters(&self) -> [(&'static str, Option<String>); 7] {
        let kinds = CommandKind::ALL.iter().map(|kind| kind.name());
        [
            ("from", self.from.clone()),
            ("to", self.to.clone()),
            ("object", self.object.clone()),
            ("audit", self.audit.then(|| true.to_string())),
            ("kind", warnings::filter_value("kind", self.kind.clone(), kinds)),
            ("actor", self.actor.clone()),
            ("outcome", warnings::filter_value("outcome", self.outcome.clone(), Outcome::WORDS.iter().copied())),
        ]
    }
}

async fn latest_seq(client: &Client) -> Result<u64, Failure> {
    Ok(client.cluster().await?.applied_seq)
}

/// Which sorts of records have been listed.
#[derive(Default)]
struct ListedKinds {
    has_bulk: bool,
    has_jobs: bool,
    has_others: bool,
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
struct Printer<'a> {
    context: &'a Context,
    /// True if the search has to read the bulk records too, which makes it slow.
    reads_bulk: bool,
    needs_header: bool,
    listed: ListedKinds,
}

impl Printer<'_> {
    fn print(&mut self, records: &[Value]) -> Result<(), Failure> {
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
    fn progress(&self) -> impl FnMut(u64) + use<> {
        let mut progress = Progress { spinner: None, reads_bulk: self.reads_bulk };
        move |position| progress.show(position)
    }

    /// Prints the records after the journal's position. With `follow`, keeps waiting for new ones.
    async fn tail(&mut self, mut journal: Journal, follow: bool) -> Result<(), Failure> {
        loop {
            let records =
                if follow { journal.next().await? } else { journal.page_with_progress(self.progress()).await? };
            if records.is_empty() {
                return Ok(());
            }
            self.print(&records)?;
        }
    }

    /// Prints the latest matching records before `before`, and a note if the search stopped early.
    async fn newest(&mut self, journal: &mut Journal, before: u64, lines: u64) -> Result<(), Failure> {
        let count = usize::try_from(lines).unwrap_or(usize::MAX);
        let Newest { records, searched_to, .. } = journal.newest_with_progress(before, count, self.progress()).await?;
        self.print(&records)?;

        let out = self.context.out;
        if records.is_empty() {
            out.say(
                "no matching records found; run `quartermaster journal tail` to see examples of commands and outcomes",
            );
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
