//! `slave`: manages the instances that report usage.

use std::time::Duration;

use clap::Subcommand;
use quartermaster_client::types::{MovedSlaves, Slave, SlaveChanges};
use quartermaster_client::{Client, ClientError, Request};
use quartermaster_presentation::columns;
use quartermaster_presentation::fields::pointer;
use quartermaster_types::duration;

use super::list::{self, Names};
use super::print::{Field, Kind};
use super::search::Search;
use super::{Context, Exit, Failure, labels, now};
use crate::accounting::adjustment::with_billed;
use crate::warnings::{self, Object};

const EXAMPLES: &str = "\
Examples:
  quartermaster slave list --pool web --state silent
  quartermaster slave show web-1
  quartermaster slave edit web-1 --label frontend-1
  quartermaster slave move web-1 web-2 --to web
  quartermaster slave move 'shop-*' --to shop
  quartermaster slave forget web-1 web-2
  quartermaster slave forget --silent-for 30d";

#[derive(Debug, Subcommand)]
#[command(after_help = EXAMPLES)]
pub(super) enum SlaveCommand {
    /// List slaves
    #[command(visible_alias = "ls")]
    List {
        /// Only list the slaves of this pool
        #[arg(long)]
        pool: Option<String>,
        /// Only list slaves in this state
        #[arg(long, value_parser = ["active", "silent", "orphan", "violating"], ignore_case = true)]
        state: Option<String>,
        #[command(flatten)]
        search: Search,
        /// Maximum number of slaves to list [default: all]
        #[arg(long)]
        limit: Option<u64>,
    },
    /// Show a slave
    Show {
        /// Slave GUID or label
        guid: String,
    },
    /// Change a slave's label
    Edit {
        /// Slave GUID or label
        guid: String,
        /// New label
        #[arg(long)]
        label: String,
    },
    /// Move slaves from their current pools to another
    #[command(visible_alias = "mv")]
    Move {
        /// Slave GUIDs or labels, or patterns such as web-*; a pattern does not move slaves that a pool lists by name
        #[arg(required = true, value_name = "SLAVE", value_parser = list::names)]
        slaves: Vec<Names>,
        /// Destination pool
        #[arg(long, value_name = "POOL")]
        to: String,
    },
    /// Remove retired slaves; their usage remains in the totals
    ///
    /// Statements keep listing the days on which a removed slave was silent, but become final despite them. A slave whose
    /// daily script has missed days stays until those are reported or accepted.
    #[command(visible_alias = "rm", aliases = ["delete", "remove"])]
    Forget {
        /// Slave GUIDs or labels
        #[arg(required_unless_present = "silent_for")]
        guid: Vec<String>,
        /// Remove all slaves that have not reported for this long, such as 7d
        #[arg(long, value_name = "TIME", value_parser = warnings::parse_duration, conflicts_with = "guid")]
        silent_for: Option<Duration>,
        /// Skip the confirmation prompt
        #[arg(short, long, requires = "silent_for")]
        yes: bool,
    },
}

const COLUMNS: [Field; 7] = [
    ("GUID", pointer!(Slave.slave), Kind::Plain),
    ("LABEL", pointer!(Slave.label), Kind::Plain),
    ("POOL", pointer!(Slave.pool), Kind::Plain),
    ("USED TODAY", pointer!(Slave.used_bytes), Kind::Bytes),
    ("WARNINGS", pointer!(Slave.warning_count), Kind::Plain),
    ("SILENT", pointer!(Slave.silent), Kind::Plain),
    ("LAST REPORT", pointer!(Slave.last_report), Kind::Time),
];

/// The columns of table output, most useful first, because a narrow terminal drops the last ones. Compared with
/// `COLUMNS`, GUID comes last, and STATE replaces SILENT.
const TABLE_COLUMNS: [Field; 7] = [
    COLUMNS[1],
    COLUMNS[2],
    COLUMNS[3],
    COLUMNS[4],
    ("STATE", pointer!(Slave.state), Kind::Plain),
    COLUMNS[6],
    COLUMNS[0],
];

const FIELDS: [Field; 12] = [
    ("GUID", pointer!(Slave.slave), Kind::Plain),
    ("Label", pointer!(Slave.label), Kind::Plain),
    ("Pools", pointer!(Slave.pools), Kind::Plain),
    ("Counted in", pointer!(Slave.pool), Kind::Plain),
    ("Used today", pointer!(Slave.used_bytes), Kind::Bytes),
    ("Not allowed", pointer!(Slave.disallowed_bytes), Kind::Bytes),
    ("Warnings", pointer!(Slave.warning_count), Kind::Plain),
    ("In violation", pointer!(Slave.in_violation), Kind::Plain),
    ("Silent", pointer!(Slave.silent), Kind::Plain),
    ("First report", pointer!(Slave.first_report), Kind::Time),
    ("Last report", pointer!(Slave.last_report), Kind::Time),
    ("Levels", pointer!(Slave.levels), Kind::Plain),
];

impl SlaveCommand {
    pub(super) async fn run(self, context: &Context) -> Result<(), Failure> {
        let client = context.client.connect()?;
        match self {
            SlaveCommand::List { pool, state, search, limit } => {
                warnings::unknown(&client, Object::Pool, pool.as_deref()).await;
                let state = state.map(|state| state.to_ascii_lowercase());
                let request = Request::slaves().maybe("pool", pool).maybe("state", state);
                let request = match limit {
                    Some(limit) => request.query("limit", limit),
                    None => request.query("all", true),
                };
                let slaves = search.list(&client, request).await?;
                let out = context.out.of(columns::SLAVES).if_empty("no slaves found");
                if out.is_table() {
                    out.list(&with_billed(slaves), &TABLE_COLUMNS)
                } else {
                    out.list(&slaves, &COLUMNS)
                }
            }
            SlaveCommand::Show { guid } => {
                let guid = labels::slave(&client, guid).await?;
                let slave = client.send(Request::slave(&guid)).await?.json()?;
                context.out.one(&if context.out.is_table() { with_billed(slave) } else { slave }, &FIELDS)
            }
            SlaveCommand::Edit { guid, label } => {
                let guid = labels::slave(&client, guid).await?;
                let request = Request::edit_slave(&guid, &SlaveChanges { label: Some(label) });
                context.out.one(&client.send(request).await?.json()?, &FIELDS)
            }
            SlaveCommand::Move { slaves, to } => {
                let slaves = labels::slaves(&client, list::all(slaves)).await?;
                let request = Request::move_slaves(&to, &MovedSlaves { slaves });
                context.out.one(&client.send(request).await?.json()?, &super::pool::FIELDS)
            }
            SlaveCommand::Forget { silent_for: Some(span), yes, .. } => {
                forget_silent(context, &client, span, yes).await
            }
            SlaveCommand::Forget { guid, .. } => {
                forget(context, &client, &labels::slaves(&client, guid).await?, false).await
            }
        }
    }
}

/// Forgets as many of these slaves as it can, and fails if it had to leave out any. With `skips_missed_days`, a slave that
/// has missed days is only named.
async fn forget(context: &Context, client: &Client, slaves: &[String], skips_missed_days: bool) -> Result<(), Failure> {
    let mut last_failure: Option<Failure> = None;
    for slave in slaves {
        match client.forget_slave(slave).await {
            Ok(()) => context.out.say(&format!("forgot slave {slave}")),
            Err(ClientError::Refused { error, .. }) if skips_missed_days && error.code == Slave::HAS_MISSED_DAYS => {
                context.out.say(&format!("skipped: {}; {}", error.message, error.hint.unwrap_or_default()));
            }
            Err(error) => {
                let failure = Failure::from(error);
                if !matches!(failure.exit, Exit::Refused | Exit::NotFound) {
                    return Err(failure);
                }
                if let Some(earlier) = last_failure.replace(failure) {
                    context.out.say(&format!("error: {}", earlier.message));
                }
            }
        }
    }
    last_failure.map_or(Ok(()), Err)
}

/// Forgets all slaves that have not reported for `span`.
async fn forget_silent(context: &Context, client: &Client, span: Duration, yes: bool) -> Result<(), Failure> {
    let since_ms = now().0.saturating_sub(duration::millis(span));
    let mut silent = client.slaves().await?;
    silent.retain(|slave| slave.last_report.millis() < since_ms);
    if silent.is_empty() {
        context.out.say("no slaves have been inactive for that long");
        return Ok(());
    }

    let question = format!(
        "forget {} slaves that have not reported for {}?",
        silent.len(),
        duration::format(duration::millis(span))
    );
    context.client.confirm(&question, yes)?;

    let slaves: Vec<String> = silent.into_iter().map(|slave| slave.slave).collect();
    forget(context, client, &slaves, true).await
}
