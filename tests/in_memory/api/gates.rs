//! Tests for the gates of pools, their agents, and transient slaves.

use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::slave::Report;
use quartermaster_testkit::world::report;
use serde_json::{Value, json};

use super::estate::{DAY, Estate, HOUR, REST, lines};

const MIDNIGHT: &str = "2026-11-23T00:00:00.000Z";

async fn two_teams() -> Estate {
    let estate = Estate::new();
    estate.pool("web", 100, "web@*").await;
    estate.pool("shop", 100, "shop@*").await;
    estate
}

fn enforcing(pool: &str, slave: &str, state: &str) -> Value {
    json!({"host": "a", "id": "A", "gates": [{"pool": pool, "slave": slave, "state": state, "until": MIDNIGHT}]})
}

async fn attention(estate: &Estate, kind: &str) -> Vec<String> {
    let items = lines(&estate.get("attention").await["items"], &["kind", "text"]);
    items.iter().filter_map(|item| item.strip_prefix(kind)).map(|text| text.trim().to_owned()).collect()
}

async fn changes(estate: &Estate) -> Vec<String> {
    let journal = estate.get("journal?kind=change_gate").await;
    let records = journal["records"].as_array().expect("a list").iter();
    records.flat_map(|record| lines(&record["events"], &["pool", "state"])).collect()
}

fn report_transient(estate: &Estate, slaves: impl Iterator<Item = String>, bytes: u64) {
    let reports = slaves.map(|slave| Report { epoch: "qm-transient:e".into(), ..report(&slave, 1, bytes) });
    for reports in reports.collect::<Vec<_>>().chunks(2_000) {
        estate.run(Command::ReportUsage { reports: reports.to_vec().into() });
    }
}

#[tokio::test]
async fn a_pool_is_closed_only_while_an_agent_enforces_it() {
    let estate = two_teams().await;
    estate.report("web@a", 99).await;
    estate.at(HOUR);
    assert_eq!(estate.get("pools/web").await["gate"].get("state"), None);
    assert_eq!(attention(&estate, "pool_runs_out").await.len(), 1);

    for state in ["near", "near", "closed", "closed"] {
        estate.ask(204, "POST agents", enforcing("web", "web@a", state)).await;
    }
    let gate = estate.get("pools/web").await["gate"].clone();
    assert_eq!([&gate["state"], &gate["until"]], ["closed", MIDNIGHT]);
    assert_eq!(estate.ask(200, "POST headroom", json!({})).await["pools"]["web"]["gate"], gate);
    assert_eq!(
        attention(&estate, "pool_gate_closed").await,
        [format!("the gate of pool web is closed until {MIDNIGHT}")]
    );
    assert_eq!(attention(&estate, "pool_runs_out").await.len(), 0);

    // This check-in was delayed until after midnight.
    estate.at(14 * HOUR);
    estate.ask(204, "POST agents", enforcing("web", "web@a", "closed")).await;
    assert_eq!(estate.get("pools/web").await["gate"].get("state"), None);
    assert_eq!(changes(&estate).await, ["web near", "web closed"]);
}

#[tokio::test]
async fn a_reporter_can_neither_close_other_pools_nor_flood_the_cluster() {
    let estate = two_teams().await;
    estate.reporter("one", Some("shop@a")).await;
    for (user, pool, slave) in [("one", "web", "web@a"), ("one", "web", "shop@a"), ("admin", REST, "sshd@a")] {
        estate.ask_as(user, 204, "POST agents", enforcing(pool, slave, "closed")).await;
        assert_eq!(attention(&estate, "pool_gate_closed").await.len(), 0, "{pool} {slave}");
    }

    for state in ["near", "closed"].repeat(15) {
        estate.ask_as("one", 204, "POST agents", enforcing("shop", "shop@a", state)).await;
    }
    assert_eq!(changes(&estate).await.len(), 20);

    for number in 2..=11 {
        let status = if number <= 10 { 204 } else { 409 };
        estate.ask_as("one", status, "POST agents", json!({"host": number.to_string(), "id": "A"})).await;
    }
    estate.at(HOUR);
    estate.ask_as("one", 204, "POST agents", json!({"host": "takes a silent agent's place", "id": "A"})).await;
}

#[tokio::test]
async fn an_agent_that_fails_or_vanishes_is_named_but_one_that_leaves_is_not() {
    let estate = two_teams().await;
    let check_in = async |body| estate.ask(204, "POST agents", body).await;
    for (host, ephemeral) in [("left", true), ("pod", true), ("replaced", false), ("server", false)] {
        check_in(json!({"host": host, "id": "A", "ephemeral": ephemeral})).await;
    }
    check_in(json!({"host": "left", "id": "A", "leaving": true})).await;
    let next = estate.get("agents?limit=2").await["next"].as_str().unwrap().to_owned();
    assert_eq!(lines(&estate.get(&format!("agents?after={next}")).await["items"], &["host"]), ["server"]);

    estate.at(HOUR);
    check_in(json!({"host": "replaced", "id": "B", "gate_problem": "cannot write"})).await;
    let expected = [
        "the agent on replaced has a problem: cannot write",
        "the agent on pod has a problem: it has stopped checking in",
        "the agent on server has a problem: it has stopped checking in",
    ];
    assert_eq!(attention(&estate, "agent_problem").await, expected);

    estate.at(2 * HOUR);
    estate.ask(204, "DELETE agents/replaced", json!({})).await;
    assert_eq!(attention(&estate, "agent_problem").await, expected[2..]);
}

#[tokio::test]
async fn an_opening_ends_on_time_and_a_new_pool_inherits_nothing() {
    let estate = two_teams().await;
    let gate = async || estate.get("pools/web").await["gate"].clone();
    let defaults = json!({"budget_bytes": 100, "near_at": "90%", "close_at": "98%", "warn_only": false});
    estate.ask(200, "PUT pools/web/opening", json!({"until": "2h"})).await;
    assert_eq!(gate().await["open_until"], "2026-11-22T12:00:00.000Z");
    estate.at(2 * HOUR);
    assert_eq!(gate().await, defaults);

    estate.ask(200, "PUT pools/web/opening", json!({})).await;
    estate.ask(200, "PATCH pools/web", json!({"close_at": "50%"})).await;
    assert_eq!(lines(&json!([gate().await]), &["near_at", "open_until"]), [format!("45% {MIDNIGHT}")]);
    estate.ask(204, "DELETE pools/web", json!({})).await;
    estate.pool("web", 100, "web@*").await;
    assert_eq!(gate().await, defaults);
}

#[tokio::test]
async fn short_lived_slaves_raise_nothing_displace_nobody_and_expire() {
    let estate = two_teams().await;
    estate.ask(204, &format!("DELETE pools/{REST}"), json!({})).await;
    report_transient(&estate, (0..10_500).map(|number| format!("pr-{number}@a")), 2);
    report_transient(&estate, ["web@a".to_owned()].into_iter(), 50);
    estate.report("shop@permanent", 1).await;

    estate.at(DAY);
    assert_eq!(attention(&estate, "slave_silent").await, ["slave shop@permanent has stopped reporting"]);
    assert_eq!(attention(&estate, "orphan_slave").await.len(), 0);
    let top = estate.get("usage/top?by=slave&day=2026-11-22&limit=2").await;
    assert_eq!(lines(&top["rows"], &["name", "used_bytes"]), ["(other) 1006", "web@a 50"], "{top}");

    for (days, slaves) in [(6, 10_502), (8, 1)] {
        estate.run_until(days * DAY);
        // The sweeps take several batches, but need no agent.
        for _ in 0..6 {
            estate.cluster.in_memory.tick();
        }
        assert_eq!(estate.get("slaves?limit=1").await["total"], slaves);
    }
}
