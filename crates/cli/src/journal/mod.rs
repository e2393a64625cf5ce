//! `journal`: lists the recorded commands and verifies that they have not been altered.

pub(super) mod compare;
mod cursor;
pub(super) mod explain;
mod forward;
pub(super) mod position;
mod printer;
pub(super) mod tail;

use std::path::{Path, PathBuf};

use clap::Subcommand;
use quartermaster_client::Request;
use serde_json::json;

use super::print::{self, Field, Kind};
use super::{Context, Failure, Server};

const EXAMPLES: &str = "\
Examples:
  quartermaster journal tail --follow
  quartermaster journal tail --object web --audit
  quartermaster journal tail --kind lock_out
  quartermaster journal tail --actor jane -n 100
  quartermaster journal tail --after 0 --kind install_license -o json
  quartermaster journal tail --audit --from 2026-11-01 --to 2026-11-30 -o csv
  quartermaster journal tail --audit --follow --cursor-file audit.cursor -o json
  quartermaster journal show 17
  quartermaster journal explain 17
  quartermaster journal verify
  quartermaster journal checkpoint > position.txt
  quartermaster journal verify --checkpoint position.txt
  quartermaster journal verify --data-dir /var/lib/quartermaster";

#[derive(Debug, Subcommand)]
#[command(after_help = EXAMPLES)]
pub(super) enum JournalCommand {
    /// List the latest records; JSON output has one record per line
    #[command(visible_alias = "ls", aliases = ["list"])]
    Tail(tail::Tail),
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
            JournalCommand::Tail(tail) => tail.run(context, &client).await,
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

/// Recomputes both hash chains of a stopped node's journal.
fn recompute<S: Server>(context: &Context, data_dir: &Path) -> Result<(), Failure> {
    // The length is a placeholder until the callback learns the total.
    let bar = print::bar(u64::MAX, "checking records");
    let verified = S::verify_journal(data_dir, None, |done, total| {
        bar.set_length(total);
        bar.set_position(done);
    });
    bar.finish_and_clear();
    let verified = verified?;

    let output = json!({
        "seq": verified.seq,
        "digest": hex::encode(verified.digest),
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
