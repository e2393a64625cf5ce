//! `slave`: the instances that report usage.

use std::time::Duration;

use clap::Subcommand;
use serde_json::{Value, json};

use super::print::{Field, Kind};
use super::search::Search;
use super::{Context, Exit, Failure, now};
use crate::client::{Client, Request};
use crate::span;

/// How many slaves are read at a time: the list of all may be too large for one response.
const PAGE: usize = 1_000;

#[derive(Debug, Subcommand)]
pub(super) enum SlaveCommand {
    /// List slaves
    #[command(visible_alias = "ls")]
    List {
        /// Only those of this pool
        #[arg(long)]
        pool: Option<String>,
        #[command(flatten)]
        search: Search,
        /// Most slaves to list [default: all]
        #[arg(long)]
        limit: Option<u64>,
    },
    /// Show a slave
    Show {
        /// Its GUID
        guid: String,
    },
    /// Change a slave's label
    Edit {
        /// Its GUID
        guid: String,
        /// Its label
        #[arg(long)]
        label: String,
    },
    /// Forget slaves that will not come back; their bytes stay in the totals
    #[command(visible_alias = "rm", aliases = ["delete", "remove"])]
    Forget {
        /// Its GUID
        #[arg(required_unless_present = "silent_for")]
        guid: Option<String>,
        /// All slaves that have not reported for this long, such as 7d
        #[arg(long, value_name = "TIME", value_parser = span::duration, conflicts_with = "guid")]
        silent_for: Option<Duration>,
        /// Do not ask for confirmation
        #[arg(short, long, requires = "silent_for")]
        yes: bool,
    },
}

const COLUMNS: [Field; 7] = [
    ("GUID", "/slave", Kind::Plain),
    ("LABEL", "/label", Kind::Plain),
    ("POOL", "/pool", Kind::Plain),
    ("USED TODAY", "/used_bytes", Kind::Bytes),
    ("WARNINGS", "/warning_count", Kind::Plain),
    ("SILENT", "/silent", Kind::Plain),
    ("LAST REPORT", "/last_report", Kind::Plain),
];

const FIELDS: [Field; 12] = [
    ("GUID", "/slave", Kind::Plain),
    ("Label", "/label", Kind::Plain),
    ("Pools", "/pools", Kind::Plain),
    ("Counted in", "/pool", Kind::Plain),
    ("Used today", "/used_bytes", Kind::Bytes),
    ("Not allowed", "/disallowed_bytes", Kind::Bytes),
    ("Warnings", "/warning_count", Kind::Plain),
    ("In violation", "/in_violation", Kind::Plain),
    ("Silent", "/silent", Kind::Plain),
    ("First report", "/first_report", Kind::Plain),
    ("Last report", "/last_report", Kind::Plain),
    ("Levels", "/levels", Kind::Plain),
];

impl SlaveCommand {
    pub(super) async fn run(self, context: &Context) -> Result<(), Failure> {
        let client = context.client.connect()?;
        match self {
            SlaveCommand::List { pool, search, limit } => {
                let request = Request::get(["slaves"]).maybe("pool", pool);
                let request = match limit {
                    Some(limit) => request.query("limit", limit),
                    None => request.query("all", true),
                };
                context.out.list(&search.list(&client, request, &["slave", "label"]).await?, &COLUMNS)
            }
            SlaveCommand::Show { guid } => {
                context.out.one(&client.send(Request::get(["slaves", &guid])).await?.json()?, &FIELDS)
            }
            SlaveCommand::Edit { guid, label } => {
                let request = Request::patch(["slaves", &guid]).json(&json!({ "label": label }));
                context.out.one(&client.send(request).await?.json()?, &FIELDS)
            }
            SlaveCommand::Forget { silent_for: Some(span), yes, .. } => {
                forget_silent(context, &client, span, yes).await
            }
            SlaveCommand::Forget { guid, .. } => forget(context, &client, &guid.unwrap_or_default()).await,
        }
    }
}

async fn forget(context: &Context, client: &Client, guid: &str) -> Result<(), Failure> {
    client.send(Request::delete(["slaves", guid])).await?;
    context.out.say(&format!("forgot slave {guid}"));
    Ok(())
}

/// Forgets all slaves that have not reported for `span`.
async fn forget_silent(context: &Context, client: &Client, span: Duration, yes: bool) -> Result<(), Failure> {
    let since_ms = now().0.saturating_sub(span::millis(span));
    let (mut silent, mut after) = (Vec::new(), None);
    loop {
        let page: Value =
            client.send(Request::get(["slaves"]).query("limit", PAGE).maybe("after", after)).await?.json()?;
        silent.extend(silent_for(&page, since_ms).into_iter().map(str::to_owned));
        let Some(next) = page["next"].as_str() else { break };
        after = Some(next.to_owned());
    }
    if silent.is_empty() {
        context.out.say("no slave has been silent for so long");
        return Ok(());
    }
    let question =
        format!("forget {} slaves that have not reported for {}?", silent.len(), span::span(span::millis(span)));
    context.client.confirm(&question, yes)?;
    let mut refused = None;
    for guid in &silent {
        match forget(context, client, guid).await {
            // it reported today, so that it stays; the others may still go
            Err(failure) if matches!(failure.exit, Exit::Refused | Exit::NotFound) => refused = Some(failure),
            other => other?,
        }
    }
    refused.map_or(Ok(()), Err)
}

/// The GUIDs of the slaves whose last report is older than this moment.
fn silent_for(slaves: &Value, since_ms: u64) -> Vec<&str> {
    let is_silent = |slave: &&Value| {
        let last = slave["last_report"].as_str().and_then(|time| chrono::DateTime::parse_from_rfc3339(time).ok());
        last.is_some_and(|last| u64::try_from(last.timestamp_millis()).is_ok_and(|last| last < since_ms))
    };
    slaves["items"]
        .as_array()
        .into_iter()
        .flatten()
        .filter(is_silent)
        .filter_map(|slave| slave["slave"].as_str())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_slaves_that_were_silent_for_so_long_are_forgotten() {
        let slave = |id: &str, last: &str| json!({"slave": id, "last_report": last});
        let slaves = json!({"items": [
            slave("old", "1970-01-01T00:00:01.000Z"), slave("new", "1970-01-01T00:00:05.000Z"), slave("odd", "never"),
        ]});
        assert_eq!(silent_for(&slaves, 5_000), ["old"]);
        assert_eq!(silent_for(&slaves, 5_001), ["old", "new"]);
    }
}
