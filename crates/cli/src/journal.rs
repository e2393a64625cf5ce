//! `journal`: shows all commands in order, and verifies that nobody changed them.

use std::path::{Path, PathBuf};

use clap::Subcommand;
use quartermaster_api::fields::pointer;
use quartermaster_client::{Client, Journal, Newest, Request};
use quartermaster_core::domain::name::hex;
use quartermaster_server::node;
use serde_json::{Value, json};

use super::print::{self, Field, Kind};
use super::{Context, Failure, csv, layout};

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
const PAGE: usize = 500;

#[derive(Debug, Subcommand)]
#[command(before_help = EXAMPLES)]
pub(super) enum JournalCommand {
    /// Show the newest records that fit, or all after a position; JSON is one record a line
    #[command(visible_alias = "ls", aliases = ["list"])]
    Tail {
        /// All records after this position, the oldest first
        #[arg(long, value_name = "SEQ")]
        after: Option<u64>,
        /// The newest records before this position
        #[arg(long, value_name = "SEQ", conflicts_with_all = ["after", "follow"])]
        before: Option<u64>,
        /// How many of the newest, without --after
        #[arg(short = 'n', long, default_value_t = 20)]
        lines: u64,
        /// Keep printing new records
        #[arg(short, long)]
        follow: bool,
        /// Only from this date or time on, such as 2026-11-30T08:00, in the cluster's zone
        #[arg(long, value_name = "TIME")]
        from: Option<String>,
        /// Only up to and including this date or time
        #[arg(long, value_name = "TIME", conflicts_with = "follow")]
        to: Option<String>,
        /// Only what is about the pool, license, slave, user or seat type with this name
        #[arg(long, value_name = "NAME")]
        object: Option<String>,
        /// Leave out usage reports, heartbeats and other bulk records
        #[arg(long)]
        audit: bool,
        /// Only this command, such as install_license
        #[arg(long)]
        kind: Option<String>,
        /// Only what this user did; `system` for the cluster itself
        #[arg(long, value_name = "USER")]
        actor: Option<String>,
        /// Only this outcome: done, refused or repeated
        #[arg(long)]
        outcome: Option<String>,
    },
    /// Say why a record came out as it did: the rule, its numbers, who held what, what would have made it pass
    Explain {
        /// Its position
        seq: u64,
    },
    /// Show one record
    Show {
        /// Its position
        seq: u64,
    },
    /// Check that all nodes have the same journal and no damaged file, or recompute the hash chains of a stopped node (offline)
    Verify {
        /// A stopped node's data directory
        #[arg(long, value_name = "DIR")]
        data_dir: Option<PathBuf>,
        /// A signed position: check that the records up to it are still the same; exit code 6 if not
        #[arg(long, value_name = "FILE")]
        checkpoint: Option<PathBuf>,
    },
    /// Print a signed position; whoever keeps it can tell later whether history was rewritten
    Checkpoint,
}

const COLUMNS: [Field; 7] = [
    ("SEQ", pointer!(JournalRecord.seq), Kind::Plain),
    ("TIME", pointer!(JournalRecord.time), Kind::Plain),
    ("ACTOR", pointer!(JournalRecord.actor), Kind::Plain),
    ("COMMAND", pointer!(JournalRecord.command), Kind::Plain),
    ("OUTCOME", pointer!(JournalRecord.outcome), Kind::Plain),
    ("DIGEST", pointer!(JournalRecord.digest), Kind::Short),
    ("ABOUT", pointer!(JournalRecord.about), Kind::Plain),
];

impl JournalCommand {
    pub(super) async fn run(self, context: &Context) -> Result<(), Failure> {
        if let JournalCommand::Verify { data_dir, checkpoint: Some(file) } = self {
            return super::position::verify(context, &file, data_dir.as_deref()).await;
        }
        if let JournalCommand::Verify { data_dir: Some(dir), .. } = self {
            return recompute(context, &dir);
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
                    let all = client.journal(after, PAGE);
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
            JournalCommand::Explain { seq } => super::explain::run(context, &client, seq).await,
            JournalCommand::Show { seq } => {
                let record = client.send(Request::get(["journal".to_owned(), seq.to_string()])).await?.json()?;
                context.out.text(&format!("{record:#}\n"))
            }
            JournalCommand::Verify { .. } => super::compare::run(context, &client).await,
            JournalCommand::Checkpoint => super::position::print(context, &client).await,
        }
    }
}

async fn applied(client: &Client) -> Result<u64, Failure> {
    Ok(client.cluster().await?.applied_seq)
}

/// Prints records as they arrive, under one header.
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

    /// Prints what comes after the journal's position; with `follow`, also what will come.
    async fn tail(&mut self, mut journal: Journal, follow: bool) -> Result<(), Failure> {
        loop {
            let records = if follow { journal.next().await? } else { journal.page().await? };
            if records.is_empty() {
                return Ok(());
            }
            self.print(&records)?;
        }
    }

    /// Prints the newest records before a position that fit, and says so if the search ended before it had them all.
    async fn newest(&mut self, journal: &mut Journal, before: u64, lines: u64) -> Result<(), Failure> {
        let count = usize::try_from(lines).unwrap_or(usize::MAX);
        let Newest { records, searched_to, .. } = journal.newest(before, count).await?;
        self.print(&records)?;
        if records.is_empty() {
            self.context
                .out
                .say("no such record; `quartermaster journal tail` shows which kinds and outcomes there are");
        }
        if records.len() < count && searched_to > 1 {
            self.context.out.say(&format!("searched back to record {searched_to}; go on with --before {searched_to}"));
        }
        Ok(())
    }
}

/// A record in columns of fixed width, because the width of later records is not known yet.
fn record_row(record: &Value, with_header: bool) -> String {
    const WIDTHS: [usize; 6] = [8, 20, 12, 18, 8, 0];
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
    let mut cells: Vec<String> = columns.map(|(_, at, kind)| print::cell(record.pointer(at), *kind)).collect();
    if let Some((whole_seconds, _)) = cells[1].split_once('.') {
        cells[1] = format!("{whole_seconds}Z");
    }
    head + &row(cells)
}

/// Recomputes both hash chains of a stopped node's journal.
fn recompute(context: &Context, data_dir: &Path) -> Result<(), Failure> {
    let bar = print::bar(u64::MAX, "checking records");
    let verified = node::verify(data_dir, None, |done, all| {
        bar.set_length(all);
        bar.set_position(done);
    });
    bar.finish_and_clear();
    let verified = verified.map_err(|error| Failure::refused(format!("{}: {error}", data_dir.display())))?;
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
    context.out.say(&format!("both hash chains are valid; other nodes must have the same digest at record {seq}"));
    Ok(())
}
