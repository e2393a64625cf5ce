//! Closing a month: what a statement says is left to do, and the commands that do it.

mod acceptances;
mod estimates;
mod model;
mod tasks;

use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::time::Moment;
use quartermaster_types::api::Date;
use serde_json::{Value, json};

use super::adjustments::adjust;
use super::corrections::correct;
use super::estate::{DAY, Estate, lines};
use super::fixture::BEGIN;

/// The first ten days.
const PERIOD: &str = "from=2026-11-22&to=2026-12-01";

fn date(day: u64) -> String {
    Date::from(quartermaster_core::domain::time::Day((BEGIN / DAY + day) as u32)).to_string()
}

fn time(day: u64) -> String {
    Moment(BEGIN + day * DAY).to_string()
}

/// Runs a site until day 14. Each slave reports 10 bytes a day, for as many days as given. Ann owns the pool `shop`.
async fn site(rules: Rules, slaves: &[(&str, u64)]) -> Estate {
    let estate = Estate::under(rules);
    estate.pool("web", 500, "web-*").await;
    estate.pool("shop", 100, "shop-*").await;
    estate.reporter("ann", Some("shop-*")).await;
    estate.ask(200, "PUT user-groups/team", json!({"roles": [], "members": ["ann"]})).await;
    estate.ask(200, "PATCH pools/shop", json!({"owner": "team"})).await;
    for day in 0..15 {
        estate.at(day * DAY);
        for (slave, _) in slaves.iter().filter(|(_, days)| day < *days) {
            estate.report(slave, 10).await;
        }
    }
    estate
}

async fn statement(estate: &Estate) -> Value {
    estate.get(&format!("statement?{PERIOD}")).await
}

/// Returns the bytes of the period, and whether they are final. The renewal view must agree.
async fn bill(estate: &Estate) -> (u64, bool) {
    let statement = statement(estate).await;
    let is_final = statement["volume_coverage"]["final"] == true;
    assert_eq!(estate.get(&format!("renewals?{PERIOD}")).await["volume_coverage"]["final"], is_final);
    assert_eq!(statement.get("not_final_because").is_none(), is_final, "{statement}");
    (statement["used_bytes"].as_u64().expect("a number"), is_final)
}

/// Returns these fields of a list that is absent if it is empty.
fn listed(statement: &Value, list: &str, fields: &[&str]) -> Vec<String> {
    statement.get(list).map_or_default(|items| lines(items, fields))
}

/// Returns the commands of a statement's tasks, in order.
fn commands(statement: &Value) -> Vec<&str> {
    let tasks = statement["tasks"].as_array().into_iter().flatten();
    let steps = tasks.flat_map(|task| task["steps"].as_array().expect("steps"));
    steps.filter_map(|step| step["command"].as_str()?.strip_prefix("quartermaster ")).collect()
}

async fn notify(estate: &Estate, slave: &str, kind: &str, subject: &str, (from, to): (u64, u64)) {
    let notice =
        json!({"slave": slave, "kind": kind, "subject": subject, "from": time(from), "to": time(to), "bytes": 5});
    estate.ask(200, "POST notices", json!({"notices": [notice]})).await;
}

async fn accept(estate: &Estate, slave: &str, (from, to): (u64, u64)) -> u16 {
    adjust(estate, "admin", json!({"slave": slave, "day": date(from), "to": date(to), "bytes": 0, "settle": true}))
        .await
}

async fn reopen(estate: &Estate, slave: &str, (from, to): (u64, u64)) -> u16 {
    adjust(estate, "admin", json!({"slave": slave, "day": date(from), "to": date(to), "bytes": 0, "reopen": true}))
        .await
}

/// Corrects some days of a slave with one field of the request.
async fn change(estate: &Estate, slave: &str, (from, to): (u64, u64), field: &str, value: Value) -> u16 {
    correct(&estate.cluster, "admin", &json!({"slaves": [slave], "from": date(from), "to": date(to), field: value}))
        .await
        .0
}

/// Delivers usage for an earlier day, which the slave has never sent before.
async fn deliver(estate: &Estate, slave: &str, day: u64, bytes: u64) {
    let cluster = estate.get("cluster").await;
    let rows = [json!({"bytes": bytes})];
    let report = json!({"slave": slave, "epoch": "backlog", "sequence": cluster["applied_seq"], "time": time(day), "rows": rows});
    let body = json!({"reports": [{"report": report, "unsent_at": cluster["time"]}]});
    let response = estate.ask(200, "POST usage/late", body).await;
    assert_eq!(response["results"][0]["status"], "late", "{response}");
}

/// Sends usage of a forgotten slave that may have been counted before.
async fn send_refused(estate: &Estate, slave: &str, day: u64, bytes: u64) {
    let report = json!({"slave": slave, "sequence": bytes, "time": time(day), "rows": [{"bytes": bytes}]});
    let response = estate.ask(200, "POST usage/late", json!({"reports": [{"report": report}]})).await;
    assert_eq!(response["results"][0]["reason"], "forgotten", "{response}");
}
