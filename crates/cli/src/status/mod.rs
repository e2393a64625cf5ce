//! `status`: prints a one-screen summary of the cluster's health, which the exit code also reflects.
//!
//! All requests are *stale reads*, which a node serves from its own state, so that the command also works without a
//! majority. Below the summary come the attention items. The forecast adds what is expected to become a problem later.

mod changes;
pub(super) mod check;

use std::path::PathBuf;

use clap::Args;
use quartermaster_client::types::{
    Attention, AttentionItem, Cluster, Forecast, Identity, LicensedUse, Message, Page, Severity, Source, SourceState,
    Stack, Timestamp, Topic, amount_text, limit_text, usage_text,
};
use quartermaster_client::{Client, ClientError, Request};
use quartermaster_presentation::fields::pointer;
use quartermaster_presentation::health::{
    self, Advice, Digest, Fact, MAX_PER_KIND, Row, Voters, failed_backup, has_leader, kinds, problems,
};
use quartermaster_types::license_name::product;
use quartermaster_types::quantity::{counted, used_of};
use serde::de::DeserializeOwned;
use serde_json::json;

use super::cluster::time;
use super::print::{ITEMS, plain};
use super::{Context, Failure, Response, layout, times};

const EXAMPLES: &str = "\
Examples:
  quartermaster status
  quartermaster status --all
  quartermaster status --check
  quartermaster status --check --ignore pool_runs_out:web
  quartermaster status --check --changes last-check
  quartermaster status -o json

Exits with 0 if the cluster is healthy, and with 5 if it is not. Exits with 3 if no node can be reached,
and with 4 if you are not signed in or lack the view permission.

With --check, exits with 0 if there are at most notes, 1 for warnings, 2 for problems and urgent warnings,
and 3 if it gets no answer.";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct Status {
    /// List every licensed limit and source with its next expiry, and every item that needs attention
    #[arg(long)]
    pub(super) all: bool,
    /// Print a summary line and what needs attention, with the exit codes of a Nagios or Icinga plugin
    #[arg(long)]
    pub(super) check: bool,
    /// Leave items out of the check, by the kind and name that -o json prints. Can be repeated. The kinds are listed in
    /// docs/reference/attention.md
    #[arg(long, value_name = "KIND[:NAME]", requires = "check", value_parser = check::Selector::parse)]
    pub(super) ignore: Vec<check::Selector>,
    /// Print the check only if its result differs from the one that it saved in this file, as for cron
    #[arg(long, value_name = "FILE", requires = "check")]
    pub(super) changes: Option<PathBuf>,
}

/// Maximum number of messages to request, most severe first.
const MAX_MESSAGES: usize = 6;
/// Maximum number of lines about the use of licenses, unless `--all` is given.
const MAX_USE_LINES: usize = 8;

/// The responses that `status` shows. One is `None` if the node rejects the request.
struct Overview {
    cluster: Response<Cluster>,
    stacks: Option<Response<Page<Stack>>>,
    license_use: Option<Response<Page<LicensedUse>>>,
    /// Each source with its fullest meter. Only requested for `--all`.
    sources: Option<Response<Page<Source>>>,
    identity: Option<Response<Identity>>,
    messages: Option<Response<Page<Message>>>,
    forecast: Option<Response<Forecast>>,
    attention: Option<Response<Attention>>,
}

impl Status {
    pub(super) async fn run(self, context: &Context) -> Result<(), Failure> {
        let (client, cluster) = best_informed(&context.client.connect()?).await?;
        let worst_messages = Request::messages().query("sort", "severity").query("limit", MAX_MESSAGES);
        let fullest_meters = Request::sources().query("fullest_meter", true).query("all", true);
        let is_for_people = !context.out.is_json();
        let overview = Overview {
            stacks: part(&client, Request::stacks().query("all", true)).await?,
            license_use: part(&client, Request::license_use()).await?,
            sources: if self.all { part(&client, fullest_meters).await? } else { None },
            identity: part(&client, Request::whoami()).await?,
            messages: part(&client, worst_messages.query("plain", is_for_people)).await?,
            // No reports arrive without a leader, so a forecast would be misleading.
            forecast: if has_leader(&cluster) { part(&client, Request::forecast()).await? } else { None },
            attention: part(&client, attention_request(self.all)).await?,
            cluster,
        };

        if !is_for_people && overview.messages.as_ref().is_some_and(|page| page.total > Some(page.items.len())) {
            context.out.say(&format!(
                "note: only {MAX_MESSAGES} messages are listed; for all, run `quartermaster message list`"
            ));
        }

        let problems = problems(&overview.cluster, |time| time.to_string());
        let attention = overview.attention();
        let status = json!({
            "healthy": problems.is_empty(), "troubles": problems, "cluster": overview.cluster.json,
            "stacks": overview.stacks.as_ref().map(|stacks| stacks.part(ITEMS)),
            "license_use": overview.license_use.as_ref().map(|rows| rows.part(ITEMS)),
            "sources": overview.sources.as_ref().map(|sources| sources.part(ITEMS)),
            "notices": overview.identity.as_ref().map(|identity| &identity.notices),
            "forecast": overview.forecast.as_ref().map(|forecast| forecast.part(pointer!(Forecast.items))),
            "messages": overview.messages.as_ref().map(|messages| messages.part(ITEMS)),
            "attention": attention,
        });
        context.out.either(&status, || overview.text(problems.is_empty(), &attention, self.all))?;
        check_health(&overview.cluster)
    }
}

/// Returns the request for the attention items.
pub(super) fn attention_request(lists_all: bool) -> Request {
    if lists_all { Request::attention().query("per_kind", MAX_PER_KIND) } else { Request::attention() }
}

/// Fails with the cluster's worst problem, if it has any.
pub(super) fn check_health(cluster: &Cluster) -> Result<(), Failure> {
    let Some(problem) = problems(cluster, |time| time.to_string()).into_iter().next() else { return Ok(()) };

    // The hint for a lost majority is not given if the responding node has been removed from the cluster. Such a node
    // sees all others as down, although they may be serving.
    let voters = Voters::of(cluster);
    let lacks_majority = voters.up * 2 <= voters.all && !has_leader(cluster) && !cluster.removed;
    let hint =
        if lacks_majority { health::step_without_majority(cluster) } else { "see quartermaster cluster members" };
    Err(Failure::unhealthy(problem).hint(hint))
}

/// Requests one part of the status with a stale read. Returns `None` if the node refuses it.
pub(super) async fn part<T: DeserializeOwned>(
    client: &Client,
    request: Request,
) -> Result<Option<Response<T>>, Failure> {
    match Response::to(request.query("consistency", "stale"), client).await {
        Ok(response) => Ok(Some(response)),
        Err(ClientError::Refused { .. }) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// Returns the cluster's state, which may be stale if there is no quorum.
pub async fn cluster(client: &Client) -> Result<Response<Cluster>, Failure> {
    Ok(best_informed(client).await?.1)
}

/// Returns a client and the cluster's state, preferring a node that knows a leader to one that is partitioned.
async fn best_informed(client: &Client) -> Result<(Client, Response<Cluster>), Failure> {
    let mut first = get_cluster(client).await?;
    // Try the other nodes, unless the response is about an earlier time (`--at`).
    if !has_leader(&first) && client.answered_as_of().is_none() {
        let given = client.nodes();
        let mut has_moved = false;
        for node in [given.clone(), client.discovered_nodes()].concat() {
            // A discovered address may belong to another cluster by now.
            let is_given = given.contains(&node);
            let node_client = client.only(&node)?;
            if let Ok(other) = search_addresses(&node_client.failing_fast()).await
                && has_leader(&other)
                && (is_given || other.cluster_id == first.cluster_id)
            {
                return Ok((node_client, other));
            }
            has_moved |= node_client.address_count() > 1;
        }

        // A name may now lead to another node, and all parts of the status should come from the same one.
        if has_moved {
            first = get_cluster(client).await.unwrap_or(first);
        }
    }
    Ok((client.clone(), first))
}

/// Asks the addresses of a client's only host name in turn, until one knows a leader. Returns the last response.
async fn search_addresses(client: &Client) -> Result<Response<Cluster>, ClientError> {
    let mut cluster = get_cluster(client).await?;
    for _ in 1..client.address_count() {
        if has_leader(&cluster) {
            break;
        }
        client.use_next_address();
        cluster = get_cluster(client).await?;
    }
    Ok(cluster)
}

async fn get_cluster(client: &Client) -> Result<Response<Cluster>, ClientError> {
    Response::to(Request::cluster().query("consistency", "stale"), client).await
}

impl Overview {
    /// Returns the attention items. If the node has not provided them, they are derived from its other responses.
    fn attention(&self) -> Vec<AttentionItem> {
        if let Some(attention) = &self.attention {
            return attention.items.clone();
        }

        let mut items = health::attention(&self.cluster, |time| time.to_string());
        let messages = self.messages.iter().flat_map(|messages| &messages.items);
        items.extend(messages.map(health::item_of_message));
        let notices = self.identity.iter().flat_map(|identity| &identity.notices);
        items.extend(notices.map(|notice| {
            Fact::new(kinds::LICENSE_NOTICE, Topic::License).into_item(notice.clone(), Advice::new("", ""))
        }));
        health::sort(&mut items, self.cluster.time);
        items
    }

    fn text(&self, is_healthy: bool, attention: &[AttentionItem], lists_all: bool) -> String {
        let mut lines = summary(&self.cluster, is_healthy);
        let now = self.cluster.time;
        let rows = self.license_use.as_ref().map_or(&[][..], |rows| &rows.items);
        for Stack { id, active, used_bytes, quota_bytes, .. } in self.stacks.iter().flat_map(|stacks| &stacks.items) {
            let percent = used_bytes / (quota_bytes / 100).max(1);
            let share = if *quota_bytes > 0 { format!(" ({percent} %)") } else { String::new() };
            let group = if *active { "" } else { ", in a group that is not active" };
            let row = rows.iter().find(|row| row.kind == "quota_bytes" && row.name == *id);
            let expiry = if lists_all { expiry(row.and_then(|row| row.next_expiry), now) } else { String::new() };
            lines.push(("Stack", format!("{id}: {} today{share}{group}{expiry}", used_of(*used_bytes, *quota_bytes))));
        }
        lines.extend(use_lines(rows, now, lists_all));
        let sources = self.sources.iter().flat_map(|sources| &sources.items);
        lines.extend(sources.map(|source| ("Source", source_line(source, now))));

        // The forecast's notes go last, because they lie further ahead than anything that needs attention.
        let forecast = self.forecast.as_ref().map_or(&[][..], |forecast| &forecast.items[..]);
        let notes = health::upcoming(forecast, attention, now).map(|ahead| {
            let text = ahead.text.trim_end_matches('.').to_owned();
            Fact::new(kinds::FORECAST, Topic::Other).into_item(text, Advice::new("", ""))
        });
        let items: Vec<AttentionItem> = attention.iter().cloned().chain(notes).collect();
        lines.extend(attention_lines(&items, now, lists_all));
        format_lines(lines)
    }
}

/// Returns the lines about everything that is licensed except volumes, which the stacks' lines show. The further limits
/// of seat types, such as workers, and the expiries are listed only with `lists_all`.
fn use_lines(rows: &[LicensedUse], now: Timestamp, lists_all: bool) -> Vec<(&'static str, String)> {
    let is_main = |row: &LicensedUse| matches!(&*row.kind, "level" | "accounts" | "seats");
    let mut rows = rows.iter().filter(|row| is_main(row) || (lists_all && row.kind != "quota_bytes"));

    let line = |row: &LicensedUse| {
        let expiry = if lists_all { expiry(row.next_expiry, now) } else { String::new() };
        match row.vendor.as_deref().and_then(product) {
            Some(product) => ("In use", format!("{product}: {}{expiry}", row.text)),
            None => ("In use", format!("{}{expiry}", row.text)),
        }
    };
    let mut lines: Vec<_> = rows.by_ref().take(if lists_all { usize::MAX } else { MAX_USE_LINES }).map(line).collect();
    if let rest @ 1.. = rows.count() {
        lines.push(("", format!("and {rest} more: see quartermaster status --all")));
    }
    lines
}

/// Describes a source by its only meter, as in `cache: 250 shards of 400 shards`.
fn source_line(source: &Source, now: Timestamp) -> String {
    let mut notes = Vec::new();
    let mut figures = "unknown use".to_owned();
    if let Some(meter) = source.meters.first() {
        figures = match (meter.used, meter.limit) {
            (Some(used), Some(limit)) => usage_text(used, limit, &meter.unit),
            (Some(used), None) => amount_text(used, &meter.unit),
            (None, Some(limit)) => format!("{figures} of {}", limit_text(limit, &meter.unit)),
            (None, None) => figures,
        };
        if meter.name != meter.unit {
            notes.push(meter.name.as_str());
        }
        if source.verdict.as_ref().is_some_and(|verdict| verdict.estimated.contains(&meter.name)) {
            notes.push("estimate");
        }
    }
    if source.state != SourceState::Ok {
        notes.push(source.state.as_str());
    }

    let notes = if notes.is_empty() { String::new() } else { format!(" ({})", notes.join(", ")) };
    format!("{}: {figures}{notes}{}", source.name, expiry(source.next_expiry, now))
}

/// Returns the end of a line about something that may expire.
fn expiry(time: Option<Timestamp>, now: Timestamp) -> String {
    match time {
        Some(time) if time > now => format!(", next expiry {}", times::minutes(time)),
        Some(time) => format!(", a license expired {}", times::minutes(time)),
        None => String::new(),
    }
}

pub(super) fn format_lines(lines: Vec<(&'static str, String)>) -> String {
    lines.into_iter().map(|(head, line)| layout::labelled(head, 12, &plain(&line))).collect()
}

/// Returns the lines for the most urgent objects and a count of the rest, or with `lists_all`, for each item.
pub(super) fn attention_lines(items: &[AttentionItem], now: Timestamp, lists_all: bool) -> Vec<(&'static str, String)> {
    // A `Digest` groups the items by the object that they are about. It is unrelated to the journal's hash.
    let Digest { rows, omitted } = if lists_all {
        Digest { rows: items.iter().map(Row::from).collect(), omitted: 0 }
    } else {
        Digest::new(items, now)
    };

    let mut lines = Vec::new();
    for Row { worst, others } in rows {
        let head = match worst.severity {
            Severity::Error => "Problem",
            Severity::Warn if health::is_urgent(worst, now) => "Urgent",
            Severity::Warn => "Warning",
            _ => "Note",
        };
        lines.extend([("", String::new()), (head, times::in_text(&worst.text))]);
        lines.extend(others.iter().map(|other| ("  also", times::in_text(&other.text))));
        if !worst.next_step.is_empty() {
            lines.push(("  next", worst.next_step.clone()));
        }
        if let Some(command) = &worst.command {
            lines.push(("", command.clone()));
        }
    }
    lines.extend(omitted_lines(omitted));
    lines
}

fn omitted_lines(count: u64) -> Vec<(&'static str, String)> {
    if count == 0 {
        return Vec::new();
    }
    vec![("", String::new()), ("More", format!("{} not shown: see quartermaster status --all", counted(count, "item")))]
}

fn summary(cluster: &Cluster, is_healthy: bool) -> Vec<(&'static str, String)> {
    let voters = Voters::of(cluster);
    let leader = cluster.members.iter().find(|member| Some(member.id) == cluster.leader);
    let mut lines = vec![
        ("Cluster", format!("{} ({})", cluster.name, cluster.cluster_id)),
        ("Healthy", if is_healthy { "yes" } else { "no" }.to_owned()),
        ("Leader", leader.map_or_else(|| "none".to_owned(), |leader| format!("{} (node {})", leader.name, leader.id))),
        ("Term", cluster.term.to_string()),
        ("Voters", format!("{} of {} up, can lose {}", voters.up, voters.all, voters.can_lose())),
    ];
    for standby in cluster.members.iter().filter(|member| member.standby) {
        lines.push((
            "Standby",
            format!("{}: {}", standby.name, health::standby_progress(cluster, standby, times::minutes)),
        ));
    }
    lines.extend([
        ("Applied", cluster.applied_seq.to_string()),
        ("Digest", cluster.digest.clone()),
        ("Time", format!("{}, {}", times::seconds(cluster.time), time::difference(cluster))),
        ("Day", format!("{}, ends {}", cluster.day, times::minutes(cluster.day_ends))),
        ("Active group", cluster.active_group.clone()),
    ]);
    lines.extend(times::zone_name().map(|zone| ("Time zone", zone.to_owned())));
    if let Some(origin) = cluster.restored_from.first() {
        lines.push(("Restored", format!("from cluster {}, at record {}", origin.cluster_id, origin.seq)));
    }
    lines.extend(backup(cluster).map(|line| ("Backup", line)));
    lines
}

/// Describes the last verified backup, and the error if the latest attempt failed.
fn backup(cluster: &Cluster) -> Option<String> {
    let good = match &cluster.backups.as_ref()?.last_good {
        Some(good) => format!("{}, up to record {}", times::minutes(good.ended), good.seq),
        None => "none".to_owned(),
    };
    Some(match failed_backup(cluster) {
        Some((_, failure)) => format!("{good}; the latest attempt {failure}"),
        None => good,
    })
}

#[cfg(test)]
mod tests {
    use quartermaster_client::types::{Backup, Backups};

    use super::*;

    #[test]
    fn the_backup_line_shows_the_last_success_and_the_latest_error() {
        let line = |last, last_good| {
            backup(&Cluster { backups: Some(Backups { last, last_good, ..Backups::default() }), ..Cluster::default() })
        };
        assert_eq!(line(None, None).unwrap(), "none");
        let good = Some(Backup { seq: 7, ended: "2026-12-21T22:15:10.218Z".parse().unwrap(), ..Backup::default() });
        assert_eq!(line(good.clone(), good.clone()).unwrap(), "2026-12-21T22:15:10.218Z, up to record 7");
        let failed = line(Some(Backup { error: Some("disk full".into()), ..Backup::default() }), good).unwrap();
        assert!(failed.contains("up to record 7") && failed.ends_with("failed on node 0: disk full"), "{failed}");
    }
}
