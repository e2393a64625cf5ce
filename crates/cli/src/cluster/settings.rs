//! `settings`: shows and changes the cluster's settings.
//!
//! The flags and the output are generated from the table `SETTINGS`, which is why `Values` implements clap's traits by
//! hand. Policies are further settings, outside that table.

use clap::{Arg, ArgMatches, Args, Command, FromArgMatches, Subcommand};
use quartermaster_client::types::{NewChoice, Settings, SettingsChanges};
use quartermaster_client::{Client, ClientError, Request};
use quartermaster_core::domain::cluster::policy::{Choice, Policy};
use quartermaster_presentation::fields::pointer;
use quartermaster_presentation::settings::{SETTINGS, Setting, Unit};
use quartermaster_presentation::vendors;
use quartermaster_types::duration::missing_unit_warning;
use serde_json::{Map, Value};

use crate::print::{Field, Kind};
use crate::{Context, Failure, warnings};

const EXAMPLES: &str = "\
Examples:
  quartermaster settings show
  quartermaster settings set --zone Europe/Berlin --retention-days 90";

#[derive(Debug, Subcommand)]
#[command(after_help = EXAMPLES)]
pub(crate) enum SettingsCommand {
    /// Show the cluster's settings
    Show,
    /// Change settings; omitted options are left unchanged
    Set(Set),
}

#[derive(Debug, Args)]
pub(crate) struct Set {
    #[command(flatten)]
    values: Values,
    /// Set a policy, such as elastic_signed_basic=refuse; may be repeated
    #[arg(long = "policy", value_name = "NAME=CHOICE", value_parser = choice)]
    policies: Vec<(Policy, Choice)>,
    /// Lower the retention without asking, even if that deletes stored days
    #[arg(short, long)]
    yes: bool,
}

/// The settings that were given as flags, by field name in the API.
#[derive(Debug, Default)]
struct Values(Map<String, Value>);

impl Args for Values {
    fn augment_args(command: Command) -> Command {
        command.args(SETTINGS.iter().map(|setting| {
            let value_name = match setting.unit {
                Unit::Zone => "ZONE",
                Unit::Count => "N",
                Unit::Bytes => "BYTES",
                Unit::Duration | Unit::Interval => "TIME",
            };
            // The flag's name is leaked, because clap needs a static string.
            Arg::new(setting.field())
                .long(&*setting.key().replace('_', "-").leak())
                .value_name(value_name)
                .help(setting.help)
                .value_parser(|text: &str| parse_value(setting, text))
        }))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Values::augment_args(command)
    }
}

impl FromArgMatches for Values {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Values, clap::Error> {
        let given = |field: &str| Some((field.to_owned(), matches.get_one::<Value>(field)?.clone()));
        Ok(Values(SETTINGS.iter().filter_map(|setting| given(setting.field())).collect()))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        self.0.extend(Values::from_arg_matches(matches)?.0);
        Ok(())
    }
}

fn fields() -> Vec<Field> {
    let kind = |unit| match unit {
        Unit::Zone | Unit::Count => Kind::Plain,
        Unit::Bytes => Kind::ExactBytes,
        Unit::Duration | Unit::Interval => Kind::Span,
    };
    let settings = SETTINGS.iter().map(|setting| (setting.label, setting.pointer, kind(setting.unit)));
    settings
        .chain([
            ("Current day ends", pointer!(Settings.day_ends), Kind::Time),
            ("Elastic signed basic", pointer!(Settings.policies; "elastic_signed_basic"), Kind::Plain),
            ("Nuix excess workers", pointer!(Settings.policies; "nuix_workers_beyond_free"), Kind::Plain),
        ])
        .collect()
}

impl SettingsCommand {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        let is_change = matches!(self, SettingsCommand::Set(_));
        let sets_policy = matches!(&self, SettingsCommand::Set(set) if !set.policies.is_empty());
        let client = context.client.connect()?;
        let requests = match self {
            SettingsCommand::Show => vec![Request::settings()],
            SettingsCommand::Set(set) => {
                if !set.yes && deletes_days(&client, &to_changes(set.values.0.clone())).await? {
                    context
                        .client
                        .confirm("lower the retention, and permanently delete the oldest stored days?", set.yes)?;
                }
                set.requests()
            }
        };

        let mut settings = None;
        for request in requests {
            settings = Some(client.send(request).await?.json()?);
        }
        if is_change && settings.is_some() {
            warnings::backup_schedule(&client).await;
        }
        let nothing = || Failure::usage("nothing to change").hint("see quartermaster settings set --help");
        let settings: Value = settings.ok_or_else(nothing)?;

        let mut fields = fields();
        // The table omits the policies of vendors whose licenses are not in use.
        if context.out.is_table()
            && !sets_policy
            && let Ok(licenses) = client.licenses().await
        {
            fields.retain(|(_, path, _)| {
                let choice = settings.pointer(path).and_then(Value::as_str).unwrap_or_default();
                path.strip_prefix("/policies/").is_none_or(|name| vendors::is_policy_used(name, choice, &licenses))
            });
        }
        context.out.one(&settings, &fields)
    }
}

impl Set {
    /// Returns one request for the settings, and one for each policy, because each policy is a separate command.
    fn requests(self) -> Vec<Request> {
        let Values(values) = self.values;
        let settings = (!values.is_empty()).then(|| Request::change_settings(&to_changes(values)));
        let set_policy =
            |(policy, choice): (Policy, Choice)| Request::set_policy(policy.name(), &NewChoice::new(choice.name()));
        settings.into_iter().chain(self.policies.into_iter().map(set_policy)).collect()
    }
}

/// Returns true if a change lowers the retention so far that stored days are deleted.
pub(crate) async fn deletes_days(client: &Client, changes: &SettingsChanges) -> Result<bool, ClientError> {
    if changes.retention_days.is_none() && changes.retention_bytes.is_none() {
        return Ok(false);
    }
    let quiet = client.clone().with_warnings(|_| {}).with_dry_run();
    Ok(quiet.send(Request::change_settings(changes)).await?.read::<Settings>()?.deletes_days)
}

/// Parses the value of a setting, and warns about a duration without a unit.
pub(crate) fn parse_value(setting: &Setting, text: &str) -> Result<Value, String> {
    if matches!(setting.unit, Unit::Duration | Unit::Interval)
        && let Some(warning) = missing_unit_warning(text)
    {
        warnings::warn(&format!("{}: {warning}", setting.key()));
    }
    setting.unit.parse(text)
}

/// Converts values that [`parse_value`] returned, by field name, to a request body.
pub(crate) fn to_changes(values: Map<String, Value>) -> SettingsChanges {
    serde_json::from_value(values.into()).expect("the table of settings matches the request type")
}

/// Parses `NAME=CHOICE`, with a known policy and one of its choices.
pub(crate) fn choice(text: &str) -> Result<(Policy, Choice), String> {
    let (name, choice_name) = text.split_once('=').ok_or("expected NAME=CHOICE")?;
    let known = || Policy::ALL.map(Policy::name).join(", ");
    let policy = Policy::named(name).ok_or_else(|| format!("unknown policy {name}; expected one of {}", known()))?;
    let choices = || policy.choices().iter().map(|choice| choice.name()).collect::<Vec<_>>().join(" or ");
    let choice = Choice::named(choice_name).filter(|choice| policy.choices().contains(choice));
    choice.map(|choice| (policy, choice)).ok_or_else(|| format!("{name} must be {}", choices()))
}
