//! `report`: true-up reports, made by the cluster and verified without it.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, Subcommand};
use serde_json::{Value, json};

use super::position::{self, refused};
use super::print::{self, Field, Kind};
use super::{Context, Failure, files};
use crate::audit::report::{self, Verified};
use crate::client::Request;
use crate::domain::name::{hex, sha256};

/// How long a node may take to read all audit records.
pub(super) const PATIENCE: Duration = Duration::from_secs(600);

const EXAMPLES: &str = "\
Examples:
  quartermaster report make --from 2026-01-01 --to 2026-12-31 --out 2026.tar
  quartermaster report make --from 2026-11-01 --person reviewer3 --out november.tar
  quartermaster report verify 2026.tar --ca ca.pem --checkpoint june.txt
  tar -xf 2026.tar report.html";

#[derive(Debug, Subcommand)]
#[command(before_help = EXAMPLES)]
pub(super) enum ReportCommand {
    /// Save what was owned and used in a period: a signed tar archive of CSV files and a printable page
    Make(Make),
    /// Check a report with the cluster's CA certificate alone (offline); exit code 6 when it is not valid
    Verify {
        /// The report; --ca names the certificate
        file: PathBuf,
        /// A signed position that the report's records must agree with; may be given several times
        #[arg(long, value_name = "FILE")]
        checkpoint: Vec<PathBuf>,
    },
}

#[derive(Debug, Args)]
pub(super) struct Make {
    /// The first license day, such as 2026-01-01 [default: so that the report has 365 days]
    #[arg(long, value_name = "DATE")]
    from: Option<String>,
    /// The last license day [default: today]
    #[arg(long, value_name = "DATE")]
    to: Option<String>,
    /// File for the report; must not exist yet
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
    /// List only this user's refusals, and leave out the records of others; may be given several times
    #[arg(long, value_name = "USER")]
    person: Vec<String>,
    /// Count refusals, and name nobody
    #[arg(long, conflicts_with = "person")]
    anonymous: bool,
}

const SAVED: [Field; 3] =
    [("Saved", "/file", Kind::Plain), ("Size", "/bytes", Kind::Bytes), ("SHA-256", "/sha256", Kind::Plain)];

const VERIFIED: [Field; 13] = [
    ("Verdict", "/verdict", Kind::Plain),
    ("SHA-256", "/sha256", Kind::Plain),
    ("Cluster", "/cluster_id", Kind::Plain),
    ("From", "/from", Kind::Plain),
    ("To", "/to", Kind::Plain),
    ("Made", "/time", Kind::Plain),
    ("At record", "/seq", Kind::Plain),
    ("Signed by node", "/node", Kind::Plain),
    ("Records shown", "/records_shown", Kind::Plain),
    ("Records left out", "/records_left_out", Kind::Plain),
    ("Rows with their record", "/rows_proved", Kind::Plain),
    ("Rows without", "/rows_signed", Kind::Plain),
    ("Agrees with positions", "/positions", Kind::Plain),
];

impl ReportCommand {
    pub(super) async fn run(self, context: &Context) -> Result<(), Failure> {
        match self {
            ReportCommand::Make(make) => make.run(context).await,
            ReportCommand::Verify { file, checkpoint } => verify(context, &file, &checkpoint),
        }
    }
}

impl Make {
    async fn run(self, context: &Context) -> Result<(), Failure> {
        let Make { from, to, out, person, anonymous } = self;
        if out.exists() {
            return Err(Failure::usage(format!("{} exists", out.display())).hint("name a new file"));
        }
        let request = Request::get(["reports", "true-up"]).maybe("from", from).maybe("to", to);
        let request = person.iter().fold(request, |request, person| request.query("person", person));
        let request = request.query("anonymous", anonymous).accept("application/x-tar").waiting(PATIENCE);
        let client = context.client.connect()?;
        let spinner = print::spinner("reading the journal");
        let reply = client.send(request).await;
        spinner.finish_and_clear();
        let bytes = reply?.body;
        files::write_new(&out, &bytes, false)?;
        let file = out.display().to_string();
        context.out.one(&json!({"file": file, "bytes": bytes.len(), "sha256": hex(&sha256(&[&bytes]))}), &SAVED)?;
        // Clients may reach the nodes with another CA than the one that signs.
        match context.client.ca_text()?.map(|authority| report::verify(&bytes, &authority)) {
            Some(Ok(verified)) => say_notes(context, &verified),
            Some(Err(why)) => context.out.say(&format!("warning: it does not verify with this --ca: {why}")),
            None => context.out.say("check it with: quartermaster report verify FILE --ca ca.pem"),
        }
        Ok(())
    }
}

fn verify(context: &Context, file: &Path, checkpoints: &[PathBuf]) -> Result<(), Failure> {
    let authority = context.client.authority()?;
    let bytes = files::read(file, report::BYTES)?;
    let verified = report::verify(&bytes, &authority).map_err(|why| refused(file, why))?;
    let mut positions: Vec<Value> = Vec::new();
    for file in checkpoints {
        let position = position::read(file, &authority)?;
        verified.compare(&position).map_err(|why| refused(file, why))?;
        positions.push(position.seq.into());
    }
    let at = &verified.position;
    let output = json!({
        "verdict": "good", "sha256": hex(&sha256(&[&bytes])), "cluster_id": at.cluster, "from": verified.from,
        "to": verified.to, "time": at.time.to_string(), "seq": at.seq, "digest": hex(&at.digest), "node": verified.node,
        "records_shown": verified.records_shown, "records_left_out": verified.records_left_out,
        "rows_proved": verified.rows_proved, "rows_signed": verified.rows_signed, "positions": positions,
        "notes": verified.notes,
    });
    context.out.one(&output, &VERIFIED)?;
    say_notes(context, &verified);
    Ok(())
}

fn say_notes(context: &Context, verified: &Verified) {
    verified.notes.iter().for_each(|note| context.out.say(&print::plain(note)));
}
