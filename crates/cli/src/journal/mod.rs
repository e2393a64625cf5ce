//! `journal`: lists the recorded commands and verifies that they have not been altered.

pub(super) mod compare;
pub(super) mod explain;
pub(super) mod position;

use std::path::{Path, PathBuf};

use clap::Subcommand;
use quartermaster_client::{Client, Journal, Newest, Request};
use quartermaster_core::domain::name::hex;
use quartermaster_presentation::fields::pointer;
use serde_json::{Value, json};

use super::print::{self, Field, Kind};
use super::{Context, Failure, Server, csv, layout};

const EXAMPLES: &str = "\
Examples:
  quartermaster journal tail --follow
  quartermaster journal tail --kind lock_out
  quartermaster journal tail --actor jane -n 100
  quartermaster journal tail --after 0 --kind install_license -o json
  quartermaster journal show 17
  quartermaster journal explain 17
  quartermaster journal verify
  quartermaster journal checkpoint > position.txt
  quartermaster journal verify --checkpoint position.txt
  quartermaster journal verify --data-dir /var/lib/quartermaster";

/// Records per page.
const PAGE_SIZE: usize = 500;

#[derive(Debug, Subcommand)]
#[command(after_help = EXAMPLES)]
pub(super) enum JournalCommand {
    /// List the latest records; JSON output has one record per line
    #[command(visible_alias = "ls", aliases = ["list"])]
    Tail {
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
        follow: bool,
        /// Only list records at or after this date or time, such as 2026-11-30T08:00 (cluster time zone)
        #[arg(long, value_name = "TIME")]
        from: Option<String>,
        /// Only list records up to and including this date or time
        #[arg(long, value_name = "TIME", conflicts_with = "follow")]
        to: Option<String>,
        /// Only list records about the pool, license, slave, user or seat type with this name
        #[arg(long, value_name = "NAME")]
        object: Option<String>,
        /// Omit usage reports, heartbeats and other high-volume records
        #[arg(long)]
        audit: bool,
        /// Only list records for this command, such as install_license
        #[arg(long)]
        kind: Option<String>,
        /// Only list records of requests made by this user; use `system` for the cluster itself
        #[arg(long, value_name = "USER")]
        actor: Option<String>,
        /// Only list records with this outcome: done, refused or repeated
        #[arg(long)]
        outcome: Option<String>,
    },
    /// Explain a record's outcome: the rule that applied and the state at the time
    Explain {
        /// Sequence number of the record
        seq: u64,
    },
    /// Show a record as JSON
    Show {
        /// Sequence number of the record
        seq: u64,
    },
    /// Check that all nodes have the same journal and no damaged files
    Verify {
        /// Recompute the hash chains in a stopped node's data directory instead of querying the cluster (offline)
        #[arg(long, value_name = "DIR")]
        data_dir: Option<PathBuf>,
        /// Check that the records up to this signed position are unchanged; exits with 6 otherwise
        #[arg(long, value_name = "FILE")]
        checkpoint: Option<PathBuf>,
    },
    /// Print a signed position, which can later prove that history was not rewritten
    Checkpoint,
}

const COLUMNS: [Field; 7] = [
    ("SEQ", pointer!(JournalRecord.seq), Kind::Plain),
    ("TIME", pointer!(JournalRecord.time), Kind::ExactTime),
    ("ACTOR", pointer!(JournalRecord.actor), Kind::Plain),
    ("COMMAND", pointer!(JournalRecord.command), Kind::Plain),
    ("OUTCOME", pointer!(JournalRecord.outcome), Kind::Plain),
    ("DIGEST", pointer!(JournalRecord.digest), Kind::Short),
    ("ABOUT", pointer!(JournalRecord.about), Kind::Plain),
];

impl JournalCommand {
    pub(super) async fn run<S: Server>(self, context: &Context) -> Result<(), Failure> {
        if let JournalCommand::Verify { data_dir, checkpoint: Some(file) } = self {
            return position::verify::<S>(context, &file, data_dir.as_deref()).await;
        }
        if let JournalCommand::Verify { data_dir: Some(dir), .. } = self {
            return recompute::<S>(context, &dir);
        }
        let client = context.client.connect()?;
        match self {
            JournalCommand::Tail { after, before, lines, follow, from, to, object, audit, kind, actor, outcome } => {
                let audit = audit.then(|| true.to_string());
                let filters = [
                    ("from", from),
                    ("to", to),
                    ("object", object),
                    ("audit", audit),
                    ("kind", kind),
                    ("actor", actor),
                    ("outcome", outcome),
                ];
                let is_filtered = filters.iter().any(|(_, value)| value.is_some());
                let journal = |after| {
                    let all = client.journal(after, PAGE_SIZE);
                    filters.iter().fold(all, |journal, (field, value)| journal.only(field, value.as_deref()))
                };
                let mut printer = Printer { context, needs_header: true };
                match (after, before) {
                    (Some(after), _) => printer.tail(journal(after), follow).await,
                    (None, None) if !is_filtered => {
                        let after = applied(&client).await?.saturating_sub(lines);
                        printer.tail(journal(after), follow).await
                    }
                    (None, before) => {
                        let before = match before {
                            Some(seq) => seq,
                            None => applied(&client).await?.saturating_add(1),
                        };
                        let mut journal = journal(0);
                        printer.newest(&mut journal, before, lines).await?;
                        if follow { printer.tail(journal, follow).await } else { Ok(()) }
                    }
                }
            }
            JournalCommand::Explain { seq } => explain::run(context, &client, seq).await,
            JournalCommand::Show { seq } => {
                let record = client.send(Request::record(seq)).await?.json()?;
                context.out.text(&format!("{record:#}\n"))
            }
            JournalCommand::Verify { .. } => compare::run(context, &client).await,
            JournalCommand::Checkpoint => position::print(context, &client).await,
        }
    }
}

async fn applied(client: &Client) -> Result<u64, Failure> {
    Ok(client.cluster().await?.applied_seq)
}

/// Prints records as they arrive, with a single header.
struct Printer<'a> {
    context: &'a Context,
    needs_header: bool,
}

impl Printer<'_> {
    fn print(&mut self, records: &[Value]) -> Result<(), Failure> {
        let is_csv = self.context.out.is_csv();
        records.iter().try_for_each(|record| {
            let with_header = std::mem::take(&mut self.needs_header);
            self.context.out.stream(record, || match (is_csv, with_header) {
                (true, true) => csv::csv(std::slice::from_ref(record), &COLUMNS),
                (true, false) => csv::row(record, &COLUMNS),
                (false, _) => record_row(record, with_header),
            })
        })
    }

    /// Prints the records after the journal's position. With `follow`, keeps waiting for new ones.
    async fn tail(&mut self, mut journal: Journal, follow: bool) -> Result<(), Failure> {
        loop {
            let records = if follow { journal.next().await? } else { journal.page().await? };
            if records.is_empty() {
                return Ok(());
            }
            self.print(&records)?;
        }
    }

    /// Prints the latest matching records before `before`, and a note if the search stopped early.
    async fn newest(&mut self, journal: &mut Journal, before: u64, lines: u64) -> Result<(), Failure> {
        let count = usize::try_from(lines).unwrap_or(usize::MAX);
        let Newest { records, searched_to, .. } = journal.newest(before, count).await?;
        self.print(&records)?;
        if records.is_empty() {
            self.context.out.say(
                "no matching records found; run `quartermaster journal tail` to see examples of commands and outcomes",
            );
        }
        if records.len() < count && searched_to > 1 {
            self.context
                .out
                .say(&format!("search stopped at record {searched_to}; continue with --before {searched_to}"));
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
    let columns = COLUMNS.iter().filter(|(.., kind)| *kind != Kind::Short);
    let head =
        if with_header { row(columns.clone().map(|(head, ..)| (*head).to_owned()).collect()) } else { String::new() };
    let cells: Vec<String> = columns.map(|(_, at, kind)| print::cell(record.pointer(at), *kind)).collect();
    head + &row(cells)
}

/// Recomputes both hash chains of a stopped node's journal.
fn recompute<S: Server>(context: &Context, data_dir: &Path) -> Result<(), Failure> {
    let bar = print::bar(u64::MAX, "checking records");
    let verified = S::verify_journal(data_dir, None, |done, all| {
        bar.set_length(all);
        bar.set_position(done);
    });
    bar.finish_and_clear();
    let verified = verified?;
    let output = json!({
        "seq": verified.seq,
        "digest": hex(&verified.digest),
        "records": verified.records,
        "dropped": verified.dropped,
    });
    const FIELDS: [Field; 4] = [
        ("Checked", "/records", Kind::Plain),
        ("Usage records dropped", "/dropped", Kind::Plain),
        ("Last record", "/seq", Kind::Plain),
        ("Digest", "/digest", Kind::Plain),
    ];
    context.out.one(&output, &FIELDS)?;
    let seq = verified.seq;
    context
        .out
        .say(&format!("both hash chains are valid; the other nodes should have the same digest at record {seq}"));
    Ok(())
}
