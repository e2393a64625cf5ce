//! `report`: downloads true-up reports from the cluster and verifies them offline.
//!
//! `--checkpoint` names an earlier signed position. A report that matches it shows that the history up to there has not
//! been rewritten.

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, Subcommand};
use quartermaster_client::Request;
use quartermaster_core::codec::sha256::HashingReader;
use quartermaster_presentation::audit::report::{self, VerifiedReport};
use quartermaster_system::room::CheckedWriter;
use serde_json::json;

use super::download::Part;
use super::journal::position;
use super::journal::position::refused;
use super::print::{self, Field, Kind};
use super::{Context, Failure, blocking, files};
use crate::accounting::period::PeriodOptions;

/// Timeout for slow downloads: a report, for which a node has to read through the journal, or a backup.
pub const TIMEOUT: Duration = Duration::from_secs(600);

const EXAMPLES: &str = "\
Examples:
  quartermaster report make --from 2026-01-01 --to 2026-12-31 --out 2026.tar
  quartermaster report make --from 2026-11-01 --person reviewer3 --out november.tar
  quartermaster report verify 2026.tar --ca ca.pem --checkpoint june.txt
  tar -xf 2026.tar report.html";

#[derive(Debug, Subcommand)]
#[command(after_help = EXAMPLES)]
pub(super) enum ReportCommand {
    /// Save a period's licenses and usage as a signed tar archive of CSV files and a printable page
    #[command(visible_alias = "create")]
    Make(Make),
    /// Verify a report against the CA certificate in --ca (offline); exits with 6 if it is invalid
    Verify {
        /// Report file, or - for standard input
        file: PathBuf,
        /// Signed position that the report's records must match (repeatable)
        #[arg(long, value_name = "FILE")]
        checkpoint: Vec<PathBuf>,
    },
}

#[derive(Debug, Args)]
#[command(mut_arg("from", |arg| arg.help("First license day, such as 2026-01-01 [default: 364 days before --to]")))]
pub(super) struct Make {
    #[command(flatten)]
    period: PeriodOptions,
    /// Output file; must not exist
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
    /// Only list this user's refusals, and omit other users' records (repeatable)
    #[arg(long, value_name = "USER")]
    person: Vec<String>,
    /// Count refusals without naming any users
    #[arg(long, conflicts_with = "person")]
    anonymous: bool,
    /// End the journal excerpt after the last day; the report is smaller, but cannot be checked against later
    /// signed positions
    #[arg(long)]
    short_excerpt: bool,
}

const SAVED: [Field; 3] =
    [("Saved", "/file", Kind::Plain), ("Size", "/bytes", Kind::Bytes), ("SHA-256", "/sha256", Kind::Plain)];

const VERIFIED: [Field; 13] = [
    ("Verdict", "/verdict", Kind::Plain),
    ("SHA-256", "/sha256", Kind::Plain),
    ("Cluster", "/cluster_id", Kind::Plain),
    ("From", "/from", Kind::Plain),
    ("To", "/to", Kind::Plain),
    ("Created", "/time", Kind::ExactTime),
    ("At record", "/seq", Kind::Plain),
    ("Signed by node", "/node", Kind::Plain),
    ("Records included", "/records_shown", Kind::Plain),
    ("Records omitted", "/records_left_out", Kind::Plain),
    ("Rows with a record", "/rows_proved", Kind::Plain),
    ("Rows without a record", "/rows_signed", Kind::Plain),
    ("Matches checkpoints", "/positions", Kind::Plain),
];

impl ReportCommand {
    pub(super) async fn run(self, context: &Context) -> Result<(), Failure> {
        match self {
            ReportCommand::Make(make) => make.run(context).await,
            ReportCommand::Verify { file, checkpoint } => verify(context, &file, &checkpoint).await,
        }
    }
}

impl Make {
    async fn run(self, context: &Context) -> Result<(), Failure> {
        let Make { period, out, person, anonymous, short_excerpt } = self;
        let mut partial_file = Part::create(&out, 0o644)?;

        let mut request = Request::true_up_report();
        for name in &person {
            request = request.query("person", name);
        }
        let request = request.query("anonymous", anonymous).accept("application/x-tar").waiting(TIMEOUT);
        let request = request.query("short_excerpt", short_excerpt);

        let client = context.client.connect()?;
        let request = period.add_to(request);
        let spinner = print::spinner("reading the journal");
        let download = client.download(request).await;
        spinner.finish_and_clear();
        let download = download?;
        let bytes = partial_file.fill(download.number("content-length"), download).await?;
        partial_file.keep()?;

        let saved = files::open(&out)?;
        let authority = context.client.ca_text()?;
        let (hash, verified) = blocking(move || {
            let hash = HashingReader::new(&saved).finish().map_err(|error| Failure::failed(error.to_string()))?;
            Ok((hash, authority.map(|authority| report::verify_stream(saved, &authority, &[]))))
        })
        .await?;

        context
            .out
            .one(&json!({"file": out.display().to_string(), "bytes": bytes, "sha256": hex::encode(hash)}), &SAVED)?;
        // This is only a warning, because the CA for the nodes' TLS certificates may differ from the signing CA.
        match verified {
            Some(Ok(verified)) => say_notes(context, &verified),
            Some(Err(reason)) => {
                context.out.say(&format!("warning: cannot verify the report with the given CA: {reason}"))
            }
            None => context.out.say("to verify the report, run: quartermaster report verify FILE --ca ca.pem"),
        }
        Ok(())
    }
}

/// Opens a report, or standard input for `-`. Piped input is copied to a temporary file, because it is read twice.
fn open(path: &Path) -> Result<File, Failure> {
    let mut pipe: Box<dyn io::Read> = match path {
        path if path == Path::new("-") => Box::new(io::stdin()),
        path if path.is_file() => return files::open(path),
        path => Box::new(files::open(path)?),
    };

    let temporary = std::env::temp_dir().join(format!("quartermaster-{}", uuid::Uuid::new_v4()));
    let mut copy = || -> io::Result<File> {
        let file = File::options().read(true).write(true).create_new(true).mode(0o600).open(&temporary)?;
        // An unlinked file disappears however the command ends.
        fs::remove_file(&temporary)?;

        // Every report starts with `SIGNED`, the name of the first file in its tar archive. Other input is not copied,
        // and the empty file then fails verification.
        let mut start = Vec::new();
        (&mut pipe).take(report::SIGNED.len() as u64).read_to_end(&mut start)?;
        if start == report::SIGNED.as_bytes() {
            io::copy(&mut start.chain(&mut pipe), &mut CheckedWriter::new(&file))?;
        }
        Ok(file)
    };
    copy().map_err(|error| {
        Failure::usage(format!("cannot copy the report to {}: {error}", temporary.display()))
            .hint("pass a regular file, or set TMPDIR to a directory with enough free space")
    })
}

async fn verify(context: &Context, file: &Path, checkpoints: &[PathBuf]) -> Result<(), Failure> {
    let authority = context.client.authority()?;
    let positions = checkpoints.iter().map(|file| position::read(file, &authority)).collect::<Result<Vec<_>, _>>()?;

    let file = file.to_owned();
    let wanted = positions.clone();
    let work =
        move || report::verify_stream(open(&file)?, &authority, &wanted).map_err(|reason| refused(&file, reason));
    let verified = blocking(work).await?;
    for (file, position) in checkpoints.iter().zip(&positions) {
        verified.compare(position).map_err(|reason| refused(file, reason))?;
    }

    let positions: Vec<u64> = positions.iter().map(|position| position.seq).collect();
    let signed_position = &verified.position;
    let output = json!({
        "verdict": "good", "sha256": hex::encode(verified.sha256), "cluster_id": signed_position.cluster,
        "from": verified.from, "to": verified.to, "time": signed_position.time.to_string(),
        "seq": signed_position.seq, "digest": hex::encode(signed_position.digest), "node": verified.node,
        "records_shown": verified.records_shown, "records_left_out": verified.records_left_out,
        "rows_proved": verified.rows_proved, "rows_signed": verified.rows_signed, "positions": positions,
        "notes": verified.notes,
    });
    context.out.one(&output, &VERIFIED)?;
    say_notes(context, &verified);
    Ok(())
}

fn say_notes(context: &Context, verified: &VerifiedReport) {
    verified.notes.iter().for_each(|note| context.out.say(&print::plain(note)));
}
