//! `source`: shows the other license servers that agents monitor.

pub(super) mod feature;

use std::path::PathBuf;
use std::sync::Arc;

use clap::Subcommand;
use feature::{Features, Selection, checked_holders};
use quartermaster_agent::{self, AgentSettings};
use quartermaster_client::Request;
use quartermaster_client::types::{
    Page, Source, SourceDay, SourceLicense, SourceMeter, SourceVerdict, WatchedLicense, amount_text, limit_text,
    usage_text,
};
use quartermaster_core::domain::time::Moment;
use quartermaster_presentation::columns;
use quartermaster_presentation::fields::pointer;
use quartermaster_types::quantity::counted;
use serde_json::json;

use super::print::{self, Field, Kind, format_cell, grid, plain};
use super::search::Search;
use super::{Context, Exit, Failure, Response, times};
use crate::accounting::period::PeriodOptions;
use crate::mirror::Mirror;

const EXAMPLES: &str = "\
Examples:
  quartermaster source list
  quartermaster source licenses
  quartermaster source features --search sim
  quartermaster source holders simulator
  quartermaster source show splunk-eu
  quartermaster source history splunk-eu --from 2026-11-01
  quartermaster source check --config agent.toml
  quartermaster source forget splunk-eu";

#[derive(Debug, Subcommand)]
#[command(after_help = EXAMPLES)]
pub(super) enum SourceCommand {
    /// List sources
    #[command(visible_alias = "ls")]
    List {
        #[command(flatten)]
        search: Search,
    },
    /// List the licenses of all sources, with their usage and expiry
    Licenses,
    /// List the features of FlexNet, RLM and similar servers, the fullest first, or with a period their use in it
    Features(Features),
    /// List who holds, has reserved or is waiting for the seats of a feature
    Holders(Selection),
    /// Show a source's licenses, meters, warnings and messages
    Show {
        /// Source name
        name: String,
    },
    /// Show the daily values of a source's meters: the highest value that was read on each day
    #[command(mut_arg("from", |arg| arg.help("First day, such as 2026-11-01 [default: 29 days ago]")))]
    History {
        /// Source name
        name: String,
        /// Only show this meter
        #[arg(long)]
        meter: Option<String>,
        #[command(flatten)]
        period: PeriodOptions,
    },
    /// Read sources as the agent would, and say whether it could mirror them; changes nothing
    Check {
        /// Only check the source with this name
        name: Option<String>,
        /// The agent's configuration file
        #[arg(
            long,
            env = "QUARTERMASTER_AGENT_CONFIG",
            value_name = "FILE",
            default_value = "/etc/quartermaster/agent.toml"
        )]
        config: PathBuf,
    },
    /// Remove a source and its history; remove the source from the agent's configuration first
    #[command(visible_alias = "rm", aliases = ["delete", "remove"])]
    Forget {
        /// Source name
        name: String,
        /// Skip the confirmation prompt
        #[arg(short, long)]
        yes: bool,
    },
}

const COLUMNS: [Field; 6] = [
    ("NAME", pointer!(Source.name), Kind::Plain),
    ("KIND", pointer!(Source.kind), Kind::Plain),
    ("STATE", pointer!(Source.state), Kind::Plain),
    ("PROBLEM", pointer!(Source.problem), Kind::Plain),
    ("NEXT EXPIRY", pointer!(Source.next_expiry), Kind::Time),
    ("LAST READ", pointer!(Source.read_at), Kind::Time),
];

const FIELDS: [Field; 6] = [
    ("Source", pointer!(Source.name), Kind::Plain),
    ("Kind", pointer!(Source.kind), Kind::Plain),
    ("State", pointer!(Source.state), Kind::Plain),
    ("Problem", pointer!(Source.problem), Kind::Plain),
    ("Last read", pointer!(Source.read_at), Kind::Time),
    ("Mirrored", pointer!(Source.mirror_key), Kind::Plain),
];

const LICENSES: [Field; 10] = [
    ("ID", pointer!(SourceLicense.id), Kind::Plain),
    ("LABEL", pointer!(SourceLicense.label), Kind::Plain),
    ("KIND", pointer!(SourceLicense.kind), Kind::Plain),
    ("SOURCES", pointer!(WatchedLicense.sources), Kind::Plain),
    ("AMOUNT", pointer!(SourceLicense.amount), Kind::Plain),
    ("UNIT", pointer!(SourceLicense.unit), Kind::Plain),
    ("USED", pointer!(WatchedLicense.used), Kind::Plain),
    ("LIMIT", pointer!(WatchedLicense.limit), Kind::Plain),
    ("EXPIRES", pointer!(SourceLicense.expires), Kind::Plain),
    ("ESTIMATED", pointer!(WatchedLicense.estimated), Kind::Plain),
];

const DAYS: [Field; 7] = [
    ("DAY", pointer!(SourceDay.day), Kind::Plain),
    ("METER", pointer!(SourceDay.meter), Kind::Plain),
    ("UNIT", pointer!(SourceDay.unit), Kind::Plain),
    ("USED", pointer!(SourceDay.used), Kind::Plain),
    ("LIMIT", pointer!(SourceDay.limit), Kind::Plain),
    ("ESTIMATED", pointer!(SourceDay.estimated), Kind::Plain),
    ("STATE", pointer!(SourceDay.state), Kind::Plain),
];

impl SourceCommand {
    pub(super) async fn run(self, context: &Context) -> Result<(), Failure> {
        let client = || context.client.connect();
        match self {
            SourceCommand::List { search } => {
                let request = Request::sources().query("all", true);
                let sources = search.list(&client()?, request).await?;
                context.out.of(columns::SOURCES).if_empty("no sources found").list(&sources, &COLUMNS)
            }
            SourceCommand::Licenses => {
                let request = Request::source_licenses().query("all", true);
                let page = Response::<Page<WatchedLicense>>::to(request, &client()?).await?;
                if context.out.is_table() {
                    context.out.if_empty("no source licenses found").either(&page.json, || licenses_table(&page.items))
                } else {
                    context.out.of(columns::SOURCE_LICENSES).list(&page.json, &LICENSES)
                }
            }
            SourceCommand::Features(features) => features.run(context).await,
            SourceCommand::Holders(selection) => selection.holders(context).await,
            SourceCommand::Show { name } => {
                let source = Response::<Source>::to(Request::source(&name), &client()?).await?;
                context.out.either(&source.json, || {
                    print::lines(&source.json, &FIELDS)
                        + &tables(&source.licenses, &source.meters, source.verdict.as_ref())
                })
            }
            SourceCommand::History { name, meter, period } => {
                let request = Request::source_days(&name).maybe("meter", meter);
                let client = client()?;
                let days = Response::<Page<SourceDay>>::to(period.add_to(request), &client).await?;
                if !context.out.is_table() {
                    return context.out.list(&days.json, &DAYS);
                }
                let row = |day: &SourceDay| {
                    vec![
                        day.day.to_string(),
                        plain(&day.meter),
                        usage(Some(day.used), day.limit, &day.unit, day.estimated),
                    ]
                };
                let table = || grid(&["DAY", "METER", "USED"], days.items.iter().map(row).collect(), &[]);
                context.out.if_empty("no usage found").either(&days.json, table)
            }
            SourceCommand::Check { name, config } => check(context, AgentSettings::read(&config)?, name).await,
            SourceCommand::Forget { name, yes } => {
                context.client.confirm(&format!("remove source {name} and its history?"), yes)?;
                client()?.forget_source(&name).await?;
                context.out.say(&format!("forgot source {name}"));
                Ok(())
            }
        }
    }
}

async fn check(context: &Context, mut settings: AgentSettings, name: Option<String>) -> Result<(), Failure> {
    settings.source.retain(|source| name.as_ref().is_none_or(|name| source.name == *name));
    if settings.source.is_empty() {
        let named = name.map_or_default(|name| format!(" named {name}"));
        return Err(
            Failure::usage(format!("the configuration has no [[source]]{named}")).hint("see docs/guides/sources.md")
        );
    }

    let options = context.client.with_defaults_from(&settings);
    let mut checked = Vec::new();
    for source in quartermaster_agent::check_sources(settings.source).await? {
        let mirror = match &source.mirror {
            Some(mirrored) => Some(Mirror::open(Arc::clone(mirrored), &options)?.check().await),
            None => None,
        };
        checked.push(Checked { source, mirror });
    }

    let items: Vec<_> = checked.iter().map(Checked::json).collect();
    let text = || checked.iter().map(Checked::describe).collect::<Vec<_>>().join("\n");
    context.out.either(&json!({ "items": items }), text)?;

    let unread = checked.iter().filter(|one| one.source.report.problem.is_some()).count();
    let unmirrored = checked.iter().filter(|one| matches!(one.mirror, Some(Err(_)))).count();
    let (failed, verb) = if unread > 0 { (unread, "read") } else { (unmirrored, "mirrored") };
    if failed == 0 {
        return Ok(());
    }
    Err(Failure::new(Exit::Unhealthy, format!("{failed} of {} sources could not be fully {verb}", checked.len())))
}

/// What `source check` has found out about one source.
struct Checked {
    source: quartermaster_agent::CheckedSource,
    /// For a mirrored source, the number of changes that the agent would make, or its problem.
    mirror: Option<Result<usize, String>>,
}

impl Checked {
    fn json(&self) -> serde_json::Value {
        let source = &self.source;
        let mut item = json!({
            "name": source.name, "state": source.state(), "report": source.report, "why": source.why,
            "unclear": source.unclear,
        });
        if let Some(mirror) = &self.mirror {
            item["mirror"] = json!({ "changes": mirror.as_ref().ok(), "problem": mirror.as_ref().err() });
        }
        item
    }

    fn describe(&self) -> String {
        let source = &self.source;
        let report = &source.report;
        let outcome = report.problem.map_or(source.state().to_string(), |problem| format!("{problem}: {}", source.why));
        let title = plain(&format!("{} ({}): {outcome}", source.name, report.kind));
        let mirror = match &self.mirror {
            None => String::new(),
            Some(Ok(changes)) => format!("mirror: ok, {} to make\n", counted(*changes as u64, "change")),
            Some(Err(problem)) => format!("mirror: {}\n", plain(problem)),
        };

        let licenses = report.licenses.as_deref().unwrap_or(&[]);
        let meters = report.meters.as_deref().unwrap_or(&[]);
        format!("{title}\n{mirror}{}{}", tables(licenses, meters, report.verdict.as_ref()), checked_holders(source))
    }
}

fn tables(licenses: &[SourceLicense], meters: &[SourceMeter], verdict: Option<&SourceVerdict>) -> String {
    let verdict = verdict.cloned().unwrap_or_default();
    let license_row =
        |license: &SourceLicense| vec![plain(&license.label), plain(&license.kind), grants(license), expiry(license)];
    let meter_row = |meter: &SourceMeter| {
        vec![plain(&meter.name), usage(meter.used, meter.limit, &meter.unit, verdict.estimated.contains(&meter.name))]
    };
    let warnings = verdict.warnings.iter().map(|warning| vec![plain(&warning.meter), warning.to_string()]);
    let messages = verdict.messages.iter().map(|message| vec![message.severity.to_string(), plain(&message.text)]);

    let table = |heads: &[&str], rows: Vec<_>| {
        if rows.is_empty() { String::new() } else { format!("\n{}", grid(heads, rows, &[])) }
    };
    table(&["LICENSE", "KIND", "GRANTS", "EXPIRES"], licenses.iter().map(license_row).collect())
        + &table(&["METER", "IN USE"], meters.iter().map(meter_row).collect())
        + &table(&["METER", "WARNINGS"], warnings.collect())
        + &table(&["SEVERITY", "MESSAGE"], messages.collect())
}

/// Formats the licenses of all sources, ordered by expiry.
fn licenses_table(licenses: &[WatchedLicense]) -> String {
    let mut licenses: Vec<_> = licenses.iter().collect();
    licenses.sort_by_key(|watched| (watched.license.expires.is_none(), watched.license.expires));
    let row = |WatchedLicense { license, sources, used, limit, estimated }: &WatchedLicense| {
        let used = usage(*used, *limit, &license.unit, *estimated);
        vec![plain(&license.label), format_cell(sources, Kind::Few), grants(license), used, expiry(license)]
    };
    grid(&["LICENSE", "SOURCES", "GRANTS", "IN USE", "EXPIRES"], licenses.into_iter().map(row).collect(), &[])
}

fn grants(license: &SourceLicense) -> String {
    license.amount.map_or("-".to_owned(), |amount| plain(&limit_text(amount, &license.unit)))
}

fn usage(used: Option<u64>, limit: Option<u64>, unit: &str, is_estimate: bool) -> String {
    let note = if is_estimate && used.is_some() { " (estimate)" } else { "" };
    let text = match (used, limit) {
        (Some(used), Some(limit)) => usage_text(used, limit, unit),
        (Some(used), None) => amount_text(used, unit),
        (None, Some(limit)) => format!("unknown of {}", limit_text(limit, unit)),
        (None, None) => "unknown".to_owned(),
    };
    plain(&text) + note
}

fn expiry(license: &SourceLicense) -> String {
    let Some(time) = license.expires else {
        return if license.kind == SourceLicense::UNKNOWN_EXPIRY { "unknown" } else { "never" }.to_owned();
    };

    let day = times::minutes(time);
    let now = super::now();
    let expires = Moment(time.millis());
    if expires > now { format!("{day}, in {}", print::duration_text(now, expires)) } else { format!("{day}, expired") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_expiry_is_not_shown_as_never() {
        let license = |kind| {
            let fields = serde_json::json!({"id": "", "label": "", "kind": kind, "meter": "", "unit": ""});
            serde_json::from_value(fields).unwrap()
        };
        assert_eq!(["expiry unknown", "permanent"].map(|kind| expiry(&license(kind))), ["unknown", "never"]);
    }
}
