//! `status`: shows the cluster's health, on one screen and in the exit code.

use chrono::{DateTime, Utc};
use clap::Args;
use serde_json::{Value, json};

use super::cluster::time;
use super::print::{Kind, cell};
use super::{Context, Failure};
use crate::client::{Client, ClientError, Request, host_of};
use crate::health::{Voters, backup_error, next_upgrade_step, problems};
use crate::signing::quantity;

#[derive(Debug, Args)]
pub(super) struct Status {}

/// From how many days before their end certificates are shown.
const CERTIFICATE_DAYS: i64 = 30;
/// How many items of the forecast fit on the screen.
const FORECASTS: usize = 8;
/// How many of the worst messages are shown.
const MESSAGES: usize = 5;

impl Status {
    pub(super) async fn run(self, context: &Context) -> Result<(), Failure> {
        let client = context.client.connect()?;
        let cluster = cluster(&client).await?;
        let stacks = part(&client, Request::get(["stacks"]).query("all", true), "items").await?;
        let notices = part(&client, Request::get(["whoami"]), "notices").await?;
        let worst = Request::get(["messages"]).query("sort", "severity").query("limit", MESSAGES + 1);
        let messages = part(&client, worst, "items").await?;
        // without a leader no report arrives, which says nothing of the pace
        let forecast =
            if has_leader(&cluster) { part(&client, Request::get(["forecast"]), "items").await? } else { Value::Null };
        let problems = problems(&cluster);
        let healthy = problems.is_empty();
        let status = json!({
            "healthy": healthy, "troubles": problems, "cluster": cluster, "stacks": stacks, "notices": notices,
            "forecast": forecast, "messages": messages,
        });
        context.out.either(&status, || status_text(&status))?;
        match problems.first() {
            None => Ok(()),
            Some(problem) => Err(Failure::unhealthy(problem.clone()).hint("see quartermaster cluster status")),
        }
    }
}

/// A field of an answer; null if the node refuses the request, or is too old to know it. The rest is shown without it.
async fn part(client: &Client, request: Request, field: &str) -> Result<Value, Failure> {
    match client.send(request.query("consistency", "stale")).await {
        Ok(reply) => Ok(reply.json()?[field].clone()),
        Err(ClientError::Refused { .. }) => Ok(Value::Null),
        Err(error) => Err(error.into()),
    }
}

/// The cluster's state from any node that responds; if it is cut off from the others, from one that knows a leader.
/// Without a quorum, it may be stale.
pub(super) async fn cluster(client: &Client) -> Result<Value, Failure> {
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

async fn ask(client: &Client) -> Result<Value, Failure> {
    Ok(client.send(Request::get(["cluster"]).query("consistency", "stale")).await?.json()?)
}

fn has_leader(cluster: &Value) -> bool {
    !cluster["leader"].is_null() && cluster["quorum_lost_ms"].is_null() && cluster["removed"] != true
}

fn status_text(status: &Value) -> String {
    let cluster = &status["cluster"];
    let members = cluster["members"].as_array().map(Vec::as_slice).unwrap_or_default();
    let voters = Voters::of(cluster);
    let text = |value: &Value| value.as_str().unwrap_or("-").to_owned();
    let leader = members.iter().find(|member| member["id"] == cluster["leader"]);
    let mut lines = vec![
        ("Cluster", format!("{} ({})", text(&cluster["name"]), text(&cluster["cluster_id"]))),
        ("Healthy", if status["healthy"] == true { "yes".to_owned() } else { "no".to_owned() }),
        (
            "Leader",
            leader.map_or_else(
                || "none".to_owned(),
                |leader| format!("{} (node {})", text(&leader["name"]), leader["id"]),
            ),
        ),
        ("Term", cluster["term"].to_string()),
        ("Voters", format!("{} of {} up, can lose {}", voters.up, voters.all, voters.can_lose())),
        ("Applied", cluster["applied_seq"].to_string()),
        ("Digest", text(&cluster["digest"])),
        ("Time", format!("{}, {}", text(&cluster["time"]), time::difference(cluster))),
        ("Day", format!("{}, ends {}", text(&cluster["day"]), text(&cluster["day_ends"]))),
        ("Active group", text(&cluster["active_group"])),
    ];
    // nodes of the first release say nothing of backups
    lines.extend(cluster["backups"].is_object().then(|| ("Backup", backup(&cluster["backups"]))));
    for stack in status["stacks"].as_array().map(Vec::as_slice).unwrap_or_default() {
        let (used, quota) = (stack["used_bytes"].as_u64().unwrap_or(0), stack["quota_bytes"].as_u64().unwrap_or(0));
        let percent = used.checked_div((quota / 100).max(1)).unwrap_or(0);
        let line = format!("{} of {} today ({percent} %)", quantity::human(used), quantity::human(quota));
        lines.push(("Stack", format!("{}: {line}", text(&stack["id"]))));
    }
    let messages = status["messages"].as_array().map(Vec::as_slice).unwrap_or_default();
    lines.extend(messages.iter().take(MESSAGES).map(|message| ("Message", super::message::line(message))));
    lines.extend((messages.len() > MESSAGES).then(|| ("Message", "quartermaster message list shows all".to_owned())));
    let forecast = status["forecast"].as_array().map(Vec::as_slice).unwrap_or_default();
    lines.extend(forecast.iter().take(FORECASTS).map(|item| ("Forecast", cell(item.get("text"), Kind::Plain))));
    lines.extend((forecast.len() > FORECASTS).then(|| ("Forecast", "-o json shows what runs out later".to_owned())));
    lines.extend(members.iter().filter_map(ending_certificates).map(|line| ("Certificates", line)));
    lines.extend(members.iter().filter_map(short_past).map(|line| ("Past", line)));
    if let Some(next) = next_upgrade_step(cluster) {
        lines.push(("Upgrade", next));
    }
    for notice in status["notices"].as_array().map(Vec::as_slice).unwrap_or_default() {
        lines.push(("Notice", cell(Some(notice), Kind::Plain)));
    }
    for problem in status["troubles"].as_array().map(Vec::as_slice).unwrap_or_default() {
        lines.push(("Problem", cell(Some(problem), Kind::Plain)));
    }
    lines.into_iter().map(|(head, line)| format!("{head:12}  {line}\n")).collect()
}

/// The last good backup, and why the last one failed, if it did.
fn backup(backups: &Value) -> String {
    let good = match (backups["last_good"]["seq"].as_u64(), backups["last_good"]["ended"].as_str()) {
        (Some(seq), Some(ended)) => format!("up to record {seq}, of {ended}"),
        _ => "none".to_owned(),
    };
    match backup_error(backups) {
        Some(error) => format!("{good}; the last one failed: {error}"),
        None => good,
    }
}

/// That a member keeps fewer days than is set, and what takes the room.
fn short_past(member: &Value) -> Option<String> {
    let past = member.get("short_past")?;
    let [audit, limit] = ["audit_bytes", "retention_bytes"].map(|field| cell(past.get(field), Kind::Bytes));
    Some(format!(
        "{} keeps only {} of {} days; audit records take {audit} of the {limit} that --retention-bytes allows",
        cell(member.get("name"), Kind::Plain),
        past["days"],
        past["retention_days"]
    ))
}

/// That a member's certificates end soon, and how to renew them.
fn ending_certificates(member: &Value) -> Option<String> {
    let end = DateTime::parse_from_rfc3339(member["certificates_end"].as_str()?).ok()?;
    let days = (end.timestamp() - Utc::now().timestamp()).div_euclid(24 * 3_600);
    let (node, name, host) = (&member["id"], member["name"].as_str()?, host_of(member["api"].as_str()?).ok()?);
    let when = if days < 0 { "have ended".to_owned() } else { format!("end in {days}d") };
    (days < CERTIFICATE_DAYS).then(|| {
        format!(
            "those of {name} {when}; renew them: quartermaster cluster cert --operator-dir operator --node {node} \
             --out-dir {name}.certs --host {host}, and --host for each other name that its clients use"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn certificates_that_end_soon_are_shown_with_the_command_that_renews_them() {
        let member = |days: i64| {
            let end = (Utc::now() + chrono::TimeDelta::days(days) + chrono::TimeDelta::hours(1)).to_rfc3339();
            json!({"id": 2, "name": "n2", "api": "https://n2.example:8089", "certificates_end": end})
        };
        assert_eq!(ending_certificates(&member(31)), None);
        let soon = ending_certificates(&member(9)).expect("a line");
        assert!(
            soon.contains("n2 end in 9d") && soon.contains("--node 2 --out-dir n2.certs --host n2.example"),
            "{soon}"
        );
        assert!(ending_certificates(&member(-2)).expect("a line").contains("have ended"));
    }

    #[test]
    fn a_past_that_is_shorter_than_set_is_shown() {
        let past = json!({"days": 0, "retention_days": 35, "audit_bytes": 89 << 20, "retention_bytes": 64 << 20});
        let line = short_past(&json!({"name": "n1", "short_past": past})).expect("a line");
        assert!(line.starts_with("n1 keeps only 0 of 35 days; audit records take 89 MB of the 64 MB"), "{line}");
        assert_eq!(short_past(&json!({"name": "n1"})), None);
    }

    #[test]
    fn the_last_good_backup_is_shown_and_why_the_last_one_failed() {
        assert_eq!(backup(&json!({"last": null, "last_good": null})), "none");
        let good = json!({"seq": 7, "ended": "2026-12-21T22:15:10.218Z", "error": null});
        assert_eq!(backup(&json!({"last": good, "last_good": good})), "up to record 7, of 2026-12-21T22:15:10.218Z");
        let failed = backup(&json!({"last": {"error": "disk full"}, "last_good": good}));
        assert!(failed.starts_with("up to record 7") && failed.ends_with("failed: disk full"), "{failed}");
    }

    #[test]
    fn the_problems_of_a_cluster_are_listed() {
        let well = json!({"leader": 1, "term": 3, "applied_seq": 20, "members": [
            {"id": 1, "name": "n1", "role": "leader", "applied_seq": 20},
            {"id": 2, "name": "n2", "role": "follower", "applied_seq": 19}]});
        assert!(problems(&well).is_empty());
        let ill = json!({"leader": null, "members": [
            {"id": 1, "name": "n1", "role": "follower", "applied_seq": 50_000},
            {"id": 2, "name": "n2", "role": "follower", "applied_seq": 1},
            {"id": 3, "name": "n3", "role": "follower", "applied_seq": null}]});
        let problems = problems(&ill);
        assert_eq!(problems.len(), 3);
        assert!(
            problems[0].starts_with("no leader") && problems[1].contains("n2 is behind") && problems[2].contains("n3")
        );
        let text = status_text(&json!({"healthy": true, "troubles": [], "cluster": well, "stacks": null}));
        assert!(text.contains("n1 (node 1)") && text.contains("2 of 2 up, can lose 0"), "{text}");
        assert!(!text.contains("Backup"), "{text}");
    }
}
