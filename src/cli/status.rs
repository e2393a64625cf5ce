//! `status`: shows the cluster's health, on one screen and in the exit code.

use clap::Args;
use serde::de::DeserializeOwned;
use serde_json::json;

use super::cluster::time;
use super::print::{ITEMS, plain};
use super::{Answer, Context, Failure, now};
use crate::client::types::{Cluster, Forecast, Identity, Member, Message, Page, Stack};
use crate::client::{Client, ClientError, Request, host_of};
use crate::domain::time::Moment;
use crate::fields::pointer;
use crate::health::{Voters, backup_error, next_upgrade_step, problems};
use crate::quantity::human;

#[derive(Debug, Args)]
pub(super) struct Status {}

/// From how many days before their end certificates are shown.
const CERTIFICATE_DAYS: u64 = 30;
/// How many items of the forecast fit on the screen.
const FORECASTS: usize = 8;
/// How many of the worst messages are shown.
const MESSAGES: usize = 5;

/// All that `status` shows. A part is `None` if the node refuses it, or is too old to know it.
struct Overview {
    cluster: Answer<Cluster>,
    stacks: Option<Answer<Page<Stack>>>,
    identity: Option<Answer<Identity>>,
    messages: Option<Answer<Page<Message>>>,
    forecast: Option<Answer<Forecast>>,
}

impl Status {
    pub(super) async fn run(self, context: &Context) -> Result<(), Failure> {
        let client = context.client.connect()?;
        let cluster = cluster(&client).await?;
        let worst = Request::get(["messages"]).query("sort", "severity").query("limit", MESSAGES + 1);
        let all = Overview {
            stacks: part(&client, Request::get(["stacks"]).query("all", true)).await?,
            identity: part(&client, Request::get(["whoami"])).await?,
            messages: part(&client, worst.query("plain", !context.out.is_json())).await?,
            // without a leader no report arrives, which says nothing of the pace
            forecast: if has_leader(&cluster) { part(&client, Request::get(["forecast"])).await? } else { None },
            cluster,
        };
        let problems = problems(&all.cluster, |time| time.to_string());
        let status = json!({
            "healthy": problems.is_empty(), "troubles": problems, "cluster": all.cluster.json,
            "stacks": all.stacks.as_ref().map(|stacks| stacks.part(ITEMS)),
            "notices": all.identity.as_ref().map(|identity| &identity.notices),
            "forecast": all.forecast.as_ref().map(|forecast| forecast.part(pointer!(Forecast.items))),
            "messages": all.messages.as_ref().map(|messages| messages.part(ITEMS)),
        });
        context.out.either(&status, || all.text(&problems))?;
        match problems.first() {
            None => Ok(()),
            Some(problem) => Err(Failure::unhealthy(problem.clone()).hint("see quartermaster cluster status")),
        }
    }
}

async fn part<T: DeserializeOwned>(client: &Client, request: Request) -> Result<Option<Answer<T>>, Failure> {
    match Answer::to(request.query("consistency", "stale"), client).await {
        Ok(answer) => Ok(Some(answer)),
        Err(ClientError::Refused { .. }) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// The cluster's state from any node that responds; if it is cut off from the others, from one that knows a leader.
/// Without a quorum, it may be stale.
pub(super) async fn cluster(client: &Client) -> Result<Answer<Cluster>, Failure> {
    let first = ask(client).await?;
    if has_leader(&first) || client.answered_as_of().is_some() {
        return Ok(first);
    }
    for node in client.nodes() {
        if let Ok(other) = ask(&client.only(&node)?).await
            && has_leader(&other)
        {
            return Ok(other);
        }
    }
    Ok(first)
}

async fn ask(client: &Client) -> Result<Answer<Cluster>, ClientError> {
    Answer::to(Request::get(["cluster"]).query("consistency", "stale"), client).await
}

const fn has_leader(cluster: &Cluster) -> bool {
    cluster.leader.is_some() && cluster.quorum_lost_ms.is_none() && !cluster.removed
}

impl Overview {
    fn text(&self, problems: &[String]) -> String {
        let cluster = &*self.cluster;
        let mut lines = summary(cluster, problems.is_empty());
        for Stack { id, used_bytes, quota_bytes, .. } in self.stacks.iter().flat_map(|stacks| &stacks.items) {
            let percent = used_bytes / (quota_bytes / 100).max(1);
            lines.push((
                "Stack",
                format!("{id}: {} of {} today ({percent} %)", human(*used_bytes), human(*quota_bytes)),
            ));
        }
        let messages = self.messages.as_ref().map_or(&[][..], |messages| &messages.items);
        lines.extend(messages.iter().take(MESSAGES).map(|message| ("Message", message.text.clone())));
        lines.extend(
            (messages.len() > MESSAGES).then(|| ("Message", "quartermaster message list shows all".to_owned())),
        );
        let forecast = self.forecast.as_ref().map_or(&[][..], |forecast| &forecast.items);
        lines.extend(forecast.iter().take(FORECASTS).map(|item| ("Forecast", item.text.clone())));
        lines
            .extend((forecast.len() > FORECASTS).then(|| ("Forecast", "-o json shows what runs out later".to_owned())));
        let members = cluster.members.iter();
        lines.extend(
            members.clone().filter_map(|member| ending_certificates(member, now())).map(|line| ("Certificates", line)),
        );
        lines.extend(members.filter_map(short_past).map(|line| ("Past", line)));
        lines.extend(next_upgrade_step(cluster).map(|next| ("Upgrade", next)));
        lines.extend(
            self.identity.iter().flat_map(|identity| &identity.notices).map(|notice| ("Notice", notice.clone())),
        );
        lines.extend(problems.iter().map(|problem| ("Problem", problem.clone())));
        lines.into_iter().map(|(head, line)| format!("{head:12}  {}\n", plain(&line))).collect()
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

/// The last good backup, and why the last one failed, if it did.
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

/// That a member keeps fewer days than is set, and what takes the room.
fn short_past(member: &Member) -> Option<String> {
    let past = member.short_past.as_ref()?;
    let [audit, limit] = [past.audit_bytes, past.retention_bytes].map(human);
    Some(format!(
        "{} keeps only {} of {} days; audit records take {audit} of the {limit} that --retention-bytes allows",
        member.name, past.days, past.retention_days
    ))
}

/// That a member's certificates end soon, and how to renew them.
fn ending_certificates(member: &Member, now: Moment) -> Option<String> {
    let days = member.certificates_end?.millis().checked_sub(now.0).map(|ms| ms / (24 * 3_600_000));
    let (node, name, host) = (member.id, &member.name, host_of(&member.api).ok()?);
    let when = days.map_or("have ended".to_owned(), |days| format!("end in {days}d"));
    (days < Some(CERTIFICATE_DAYS)).then(|| {
        format!(
            "those of {name} {when}; renew them: quartermaster cluster cert --operator-dir operator --node {node} \
             --out-dir {name}.certs --host {host}, and --host for each other name that its clients use"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::types::{Backup, Backups, ShortPast};

    #[test]
    fn certificates_that_end_soon_are_shown_with_the_command_that_renews_them() {
        let day = |number: u64| Moment(number * 24 * 3_600_000);
        let (name, api) = ("n2".into(), "https://n2.example:8089".into());
        let member = Member { id: 2, name, api, certificates_end: Some(day(100).into()), ..Member::default() };
        assert_eq!(ending_certificates(&member, day(69)), None);
        let soon = ending_certificates(&member, day(91)).expect("a line");
        assert!(
            soon.contains("n2 end in 9d") && soon.contains("--node 2 --out-dir n2.certs --host n2.example"),
            "{soon}"
        );
        assert!(ending_certificates(&member, day(102)).expect("a line").contains("have ended"));
    }

    #[test]
    fn a_past_that_is_shorter_than_set_is_shown() {
        let past = ShortPast { days: 0, retention_days: 35, audit_bytes: 89 << 20, retention_bytes: 64 << 20 };
        let line =
            short_past(&Member { name: "n1".into(), short_past: Some(past), ..Member::default() }).expect("a line");
        assert!(line.starts_with("n1 keeps only 0 of 35 days; audit records take 89 MB of the 64 MB"), "{line}");
        assert_eq!(short_past(&Member::default()), None);
    }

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
