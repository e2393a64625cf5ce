//! `settings`: the settings of the whole cluster.

use std::time::Duration;

use clap::{Args, Subcommand};
use quartermaster_api::fields::pointer;
use quartermaster_client::Request;
use quartermaster_client::types::{NewChoice, SettingsChanges};
use quartermaster_core::domain::cluster::policy::{Choice, Policy};
use quartermaster_types::duration;
use quartermaster_types::quantity;

use super::print::{Field, Kind};
use super::{Context, Failure};

#[derive(Debug, Subcommand)]
pub(super) enum SettingsCommand {
    /// Show the cluster's settings
    Show,
    /// Change settings; options that are not given stay unchanged
    Set(Set),
}

#[derive(Debug, Args)]
pub(super) struct Set {
    /// The time zone whose midnight ends the license day, such as Europe/Berlin
    #[arg(long)]
    zone: Option<String>,
    /// How many days of usage records are kept
    #[arg(long, value_name = "DAYS")]
    retention_days: Option<u32>,
    /// How many bytes of usage records are kept, such as 64GB
    #[arg(long, value_name = "BYTES", value_parser = quantity::bytes)]
    retention_bytes: Option<u64>,
    /// How often a slave should report
    #[arg(long, value_name = "TIME", value_parser = duration::parse)]
    report_interval: Option<Duration>,
    /// How long after its last report a slave counts as silent
    #[arg(long, value_name = "TIME", value_parser = duration::parse)]
    silent_after: Option<Duration>,
    /// Most different rows in a report; beyond that, host and source are dropped from its rows
    #[arg(long, value_name = "ROWS")]
    squash_threshold: Option<u32>,
    /// How many failed logins lock a user out
    #[arg(long, value_name = "N")]
    lockout_failures: Option<u32>,
    /// How long a lock-out lasts
    #[arg(long, value_name = "TIME", value_parser = duration::parse)]
    lockout: Option<Duration>,
    /// How long a login's token is valid
    #[arg(long, value_name = "TIME", value_parser = duration::parse)]
    session: Option<Duration>,
    /// Time between two backups, such as 6h, by nodes with a backup_folder; 0 turns them off
    #[arg(long, value_name = "TIME", value_parser = interval)]
    backup_every: Option<Duration>,
    /// How many of these backups each node keeps
    #[arg(long, value_name = "N")]
    backup_keep: Option<u32>,
    /// Choose where a product and its documentation differ, such as elastic_signed_basic=refuse; may be repeated
    #[arg(long = "policy", value_name = "NAME=CHOICE", value_parser = choice)]
    policies: Vec<(Policy, Choice)>,
}

const FIELDS: [Field; 14] = [
    ("Zone", pointer!(Settings.zone), Kind::Plain),
    ("Open day ends", pointer!(Settings.day_ends), Kind::Plain),
    ("Retention in days", pointer!(Settings.retention_days), Kind::Plain),
    ("Retention in bytes", pointer!(Settings.retention_bytes), Kind::Bytes),
    ("Report interval", pointer!(Settings.report_interval_ms), Kind::Span),
    ("Silent after", pointer!(Settings.silent_after_ms), Kind::Span),
    ("Squash threshold", pointer!(Settings.squash_threshold), Kind::Plain),
    ("Lock-out after failures", pointer!(Settings.lockout_failures), Kind::Plain),
    ("Lock-out", pointer!(Settings.lockout_ms), Kind::Span),
    ("Session", pointer!(Settings.session_ms), Kind::Span),
    ("Backup every", pointer!(Settings.backup_every_ms), Kind::Span),
    ("Backups kept", pointer!(Settings.backup_keep), Kind::Plain),
    ("Elastic signed basic", pointer!(Settings.policies; "elastic_signed_basic"), Kind::Plain),
    ("Nuix workers beyond free", pointer!(Settings.policies; "nuix_workers_beyond_free"), Kind::Plain),
];

impl SettingsCommand {
    pub(super) async fn run(self, context: &Context) -> Result<(), Failure> {
        let requests = match self {
            SettingsCommand::Show => vec![Request::get(["settings"])],
            SettingsCommand::Set(set) => set.requests(),
        };
        let client = context.client.connect()?;
        let mut settings = None;
        for request in requests {
            settings = Some(client.send(request).await?.json()?);
        }
        let nothing = || Failure::usage("nothing to change").hint("see quartermaster settings set --help");
        context.out.one(&settings.ok_or_else(nothing)?, &FIELDS)
    }
}

impl Set {
    /// One request for the settings, and one for each policy, because each policy is a command of its own.
    fn requests(mut self) -> Vec<Request> {
        let policies = std::mem::take(&mut self.policies);
        let changes = self.changes();
        let settings = (changes != SettingsChanges::default()).then(|| Request::change_settings(&changes));
        let policies = policies
            .into_iter()
            .map(|(policy, choice)| Request::set_policy(policy.name(), &NewChoice::new(choice.name())));
        settings.into_iter().chain(policies).collect()
    }

    fn changes(self) -> SettingsChanges {
        SettingsChanges {
            zone: self.zone,
            retention_days: self.retention_days,
            retention_bytes: self.retention_bytes,
            report_interval_ms: self.report_interval.map(duration::millis),
            silent_after_ms: self.silent_after.map(duration::millis),
            squash_threshold: self.squash_threshold,
            lockout_failures: self.lockout_failures,
            lockout_ms: self.lockout.map(duration::millis),
            session_ms: self.session.map(duration::millis),
            backup_every_ms: self.backup_every.map(duration::millis),
            backup_keep: self.backup_keep,
        }
    }
}

/// A duration, or 0.
fn interval(text: &str) -> Result<Duration, duration::DurationError> {
    if text.trim() == "0" { Ok(Duration::ZERO) } else { duration::parse(text) }
}

/// Parses `NAME=CHOICE`, with a known policy and one of its choices.
pub(super) fn choice(text: &str) -> Result<(Policy, Choice), String> {
    let (name, choice_name) = text.split_once('=').ok_or("write NAME=CHOICE")?;
    let known = || Policy::ALL.map(Policy::name).join(", ");
    let policy = Policy::named(name).ok_or_else(|| format!("no policy {name}; there are {}", known()))?;
    let choices = || policy.choices().iter().map(|choice| choice.name()).collect::<Vec<_>>().join(" or ");
    let choice = Choice::named(choice_name).filter(|choice| policy.choices().contains(choice));
    choice.map(|choice| (policy, choice)).ok_or_else(|| format!("{name} is {}", choices()))
}
