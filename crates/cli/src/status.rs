//! `status`: shows the cluster's health, on one screen and in the exit code.

use clap::Args;
use quartermaster_api::fields::pointer;
use quartermaster_api::health::{self, Advice as _, Voters, backup_error, has_leader, problems};
use quartermaster_client::types::{
    Attention, AttentionItem, Cluster, Forecast, ForecastItem, Identity, Message, Page, Severity, Stack, Topic,
};
use quartermaster_client::{Client, ClientError, Request};
use quartermaster_types::quantity::human;
use serde::de::DeserializeOwned;
use serde_json::json;

use super::cluster::time;
use super::print::{ITEMS, plain};
use super::{Context, Failure, Response, layout};

#[derive(Debug, Args)]
pub(super) struct Status {}

/// How many items of the forecast fit on the screen.
const FORECASTS: usize = 8;
/// How many of the worst messages are requested.
const MESSAGES: usize = 6;

/// All that `status` shows. A part is `None` if the node refuses it, or is too old to know it.
struct Overview {
    cluster: Response<Cluster>,
    stacks: Option<Response<Page<Stack>>>,
    identity: Option<Response<Identity>>,
    messages: Option<Response<Page<Message>>>,
    forecast: Option<Response<Forecast>>,
    attention: Option<Response<Attention>>,
}

impl Status {
    pub(super) async fn run(self, context: &Context) -> Result<(), Failure> {
        let (client, cluster) = best_informed(&context.client.connect()?).await?;
        let worst = Request::get(["messages"]).query("sort", "severity").query("limit", MESSAGES);
        let all = Overview {
            stacks: part(&client, Request::get(["stacks"]).query("all", true)).await?,
            identity: part(&client, Request::get(["whoami"])).await?,
            messages: part(&client, worst.query("plain", !context.out.is_json())).await?,
            // without a leader no report arrives, which says nothing of the pace
            forecast: if has_leader(&cluster) { part(&client, Request::get(["forecast"])).await? } else { None },
            attention: part(&client, Request::get(["attention"])).await?,
            cluster,
        };
        let (problems, attention) = (problems(&all.cluster, |time| time.to_string()), all.attention());
        let status = json!({
            "healthy": problems.is_empty(), "troubles": problems, "cluster": all.cluster.json,
            "stacks": all.stacks.as_ref().map(|stacks| stacks.part(ITEMS)),
            "notices": all.identity.as_ref().map(|identity| &identity.notices),
            "forecast": all.forecast.as_ref().map(|forecast| forecast.part(pointer!(Forecast.items))),
            "messages": all.messages.as_ref().map(|messages| messages.part(ITEMS)),
            "attention": attention,
        });
        context.out.either(&status, || all.text(problems.is_empty(), &attention))?;
        match problems.first() {
            None => Ok(()),
            Some(problem) => Err(Failure::unhealthy(problem.clone()).hint("see quartermaster cluster status")),
        }
    }
}

async fn part<T: DeserializeOwned>(client: &Client, request: Request) -> Result<Option<Response<T>>, Failure> {
    match Response::to(request.query("consistency", "stale"), client).await {
        Ok(response) => Ok(Some(response)),
        Err(ClientError::Refused { .. }) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// The cluster's state. Without a quorum, it may be stale.
pub(super) async fn cluster(client: &Client) -> Result<Response<Cluster>, Failure> {
    Ok(best_informed(client).await?.1)
}

/// Any node that responds, and its view; if it is cut off from the others, one that knows a leader.
async fn best_informed(client: &Client) -> Result<(Client, Response<Cluster>), Failure> {
    let first = ask(client).await?;
    if !has_leader(&first) && client.answered_as_of().is_none() {
        for node in client.nodes() {
            let node = client.only(&node)?;
            if let Ok(other) = ask(&node).await
                && has_leader(&other)
            {
                return Ok((node, other));
            }
        }
    }
    Ok((client.clone(), first))
}

async fn ask(client: &Client) -> Result<Response<Cluster>, ClientError> {
    Response::to(Request::get(["cluster"]).query("consistency", "stale"), client).await
}

impl Overview {
    /// The node's list; for an older node, what its other responses tell.
    fn attention(&self) -> Vec<AttentionItem> {
        if let Some(attention) = &self.attention {
            return attention.items.clone();
        }
        let mut items = health::attention(&self.cluster, |time| time.to_string());
        items.extend(self.messages.iter().flat_map(|messages| &messages.items).map(|message| {
            let item = health::item(message.severity, Topic::License, &message.category, &message.text);
            item.next("see all messages", "message list")
        }));
        let notices = self.identity.iter().flat_map(|identity| &identity.notices);
        items.extend(notices.map(|notice| health::item(Severity::Info, Topic::License, "license_notice", notice)));
        health::sort(&mut items);
        items
    }

    fn text(&self, is_healthy: bool, attention: &[AttentionItem]) -> String {
        let mut lines = summary(&self.cluster, is_healthy);
        for Stack { id, used_bytes, quota_bytes, .. } in self.stacks.iter().flat_map(|stacks| &stacks.items) {
            let percent = used_bytes / (quota_bytes / 100).max(1);
            lines.push((
                "Stack",
                format!("{id}: {} of {} today ({percent} %)", human(*used_bytes), human(*quota_bytes)),
            ));
        }
        let is_listed = |ahead: &ForecastItem| {
            attention
                .iter()
                .any(|item| ahead.text.starts_with(&item.text) || (item.name.is_some() && item.name == ahead.license))
        };
        let forecast = self.forecast.iter().flat_map(|forecast| &forecast.items);
        let mut forecast = forecast.filter(|item| !is_listed(item)).map(|item| item.text.clone());
        lines.extend(forecast.by_ref().take(FORECASTS).map(|text| ("Forecast", text)));
        lines.extend(forecast.next().map(|_| ("Forecast", "-o json shows what runs out later".to_owned())));
        for item in attention {
            let head = match item.severity {
                Severity::Error => "Problem",
                Severity::Warn => "Warning",
                _ => "Note",
            };
            lines.extend([("", String::new()), (head, item.text.clone())]);
            lines.extend((!item.next_step.is_empty()).then(|| ("  next", item.next_step.clone())));
            lines.extend(item.command.clone().map(|command| ("", command)));
        }
        lines.into_iter().map(|(head, line)| layout::labelled(head, 12, &plain(&line))).collect()
    }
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
        ("Applied", cluster.applied_seq.to_string()),
        ("Digest", cluster.digest.clone()),
        ("Time", format!("{}, {}", cluster.time, time::difference(cluster))),
        ("Day", format!("{}, ends {}", cluster.day, cluster.day_ends)),
        ("Active group", cluster.active_group.clone()),
    ];
    lines.extend(backup(cluster).map(|line| ("Backup", line)));
    lines
}

/// The last verified backup, and why the last one failed, if it did.
fn backup(cluster: &Cluster) -> Option<String> {
    let good = match &cluster.backups.as_ref()?.last_good {
        Some(good) => format!("up to record {}, of {}", good.seq, good.ended),
        None => "none".to_owned(),
    };
    Some(match backup_error(cluster) {
        Some(error) => format!("{good}; the last one failed: {error}"),
        None => good,
    })
}

#[cfg(test)]
mod tests {
    use quartermaster_client::types::{Backup, Backups};

    use super::*;

    #[test]
    fn the_last_good_backup_is_shown_and_why_the_last_one_failed() {
        let line = |last, last_good| {
            backup(&Cluster { backups: Some(Backups { last, last_good, ..Backups::default() }), ..Cluster::default() })
        };
        assert_eq!(backup(&Cluster::default()), None, "the first release does not tell");
        assert_eq!(line(None, None).unwrap(), "none");
        let good = Some(Backup { seq: 7, ended: "2026-12-21T22:15:10.218Z".parse().unwrap(), ..Backup::default() });
        assert_eq!(line(good.clone(), good.clone()).unwrap(), "up to record 7, of 2026-12-21T22:15:10.218Z");
        let failed = line(Some(Backup { error: Some("disk full".into()), ..Backup::default() }), good).unwrap();
        assert!(failed.starts_with("up to record 7") && failed.ends_with("failed: disk full"), "{failed}");
    }
}
