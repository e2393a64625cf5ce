//! Tests that searches and explanations cover the objects that events concern.

use quartermaster_core::domain::accounting::adjustment::AdjustUsage;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::gate::GateCommand;
use quartermaster_core::domain::slave::Report;
use quartermaster_core::domain::state::RULES_11;
use quartermaster_core::domain::time::Moment;
use quartermaster_testkit::world::report;
use serde_json::{Value, json};

use super::estate::{DAY, Estate, lines};
use super::fixture::BEGIN;

/// Returns the tables that explain the latest record.
async fn tables(estate: &Estate) -> Value {
    let seq = estate.cluster.in_memory.view().state.heads.seq;
    estate.get(&format!("journal/{seq}?explain=true")).await["explanation"]["then"].clone()
}

#[tokio::test]
async fn the_explanation_of_an_opening_or_an_adjustment_shows_the_pool() {
    let estate = Estate::new();
    estate.pool("web", 100, "web@*").await;
    estate.report("web@a", 40).await;

    estate.run(Command::Gate(GateCommand::Open { pool: "web".into(), until: Some(Moment(BEGIN + DAY)) }));
    let then = tables(&estate).await;
    assert_eq!(lines(&then["pools"], &["pool", "quota_bytes", "used_bytes"])[0], "web 100 40");
    assert_eq!(lines(&then["stacks"], &["stack", "quota_bytes"]), ["enterprise 1000"]);

    let day = estate.cluster.in_memory.view().state.calendar.today;
    let adjust = AdjustUsage { day, pool: Some("web".into()), index: None, bytes: -10, reason: "sent twice".into() };
    estate.run(Command::AdjustUsage(Box::new(adjust)));
    assert_eq!(lines(&tables(&estate).await["pools"], &["pool", "quota_bytes"])[0], "web 100");
}

#[tokio::test]
async fn the_explanation_of_a_trust_change_shows_the_user() {
    let estate = Estate::new();
    estate.reporter("builder", None).await;

    let rules = json!({"rules": [{"provider": "ci", "claims": {"project_id": "42"}}]});
    estate.ask(200, "PUT users/builder/trust", rules).await;
    assert_eq!(lines(&tables(&estate).await["users"], &["user", "roles"]), ["builder reporter"]);
}

#[tokio::test]
async fn a_search_for_a_transient_slave_finds_its_expiry() {
    let estate = Estate::under(RULES_11);
    let transient = Report { epoch: "qm-transient:e".into(), ..report("web@a", 1, 5) };
    estate.run(Command::ReportUsage { reports: vec![transient].into() });
    estate.report("shop@a", 5).await;

    estate.at(8 * DAY);
    estate.ask(204, "POST agents", json!({"host": "a", "id": "A"})).await;

    let found = estate.get("journal?kind=check_in_agent&object=web@a").await;
    assert_eq!(lines(&found["records"], &["command", "about"]), ["check_in_agent a"]);
    let events = found["records"][0]["events"].as_array().expect("a list");
    assert_eq!(events.last(), Some(&json!({"event": "slaves_expired", "slaves": ["web@a"]})));
    assert_eq!(estate.get("journal?kind=check_in_agent&object=shop@a").await["records"], json!([]));
}
