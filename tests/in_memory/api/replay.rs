//! Tests for `replay` in a dry run: its results, who may see them, and that it changes nothing.

use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::slave::Report;
use quartermaster_testkit::world::{self, report};
use serde_json::{Value, json};

use super::estate::{DAY, Estate, lines};
use super::fixture::{BEGIN, Cluster, PASSWORD, stamp};
use super::transcripts::{license, public_key};

const POOL: &str = "pools/auto_generated_pool_enterprise";

async fn ask(cluster: &Cluster, user: &str, request: &str, body: impl ToString, status: u16) -> Value {
    let (method, path) = request.split_once(' ').expect("a method and a path");
    let (found, text) = cluster.ask_as(user, method, &format!("/api/v1/{path}"), &body.to_string()).await;
    assert_eq!(found, status, "{request}: {text}");
    serde_json::from_str(&text).unwrap_or_default()
}

/// Six days on which 600 of 1,024 bytes are used, and both seats taken. Also returns the ids of the two licenses.
async fn used() -> (Cluster, Vec<String>) {
    let (cluster, mut ids) = (Cluster::new(), Vec::new());
    ask(&cluster, "admin", "POST keys", json!({"public_key": public_key(), "label": "issuer"}), 201).await;
    for words in ["enterprise 1KB", "seats review 2 0"] {
        let installed = ask(&cluster, "admin", "POST licenses", license(words), 201).await;
        ids.push(installed["id"].as_str().expect("an id").to_owned());
    }
    for day in 0..6 {
        cluster.in_memory.set_time(stamp(BEGIN + day * 86_400_000));
        ask(&cluster, "admin", "POST usage", json!({"slave": "S1", "sequence": day, "rows": [{"bytes": 600}]}), 200)
            .await;
        for _ in 0..2 {
            ask(&cluster, "admin", "POST sessions", "{}", 201).await;
        }
    }
    (cluster, ids)
}

#[tokio::test]
async fn a_replay_names_days_and_seats_and_changes_nothing() {
    let (cluster, ids) = used().await;
    let (heads, [volume, seats]) = (cluster.in_memory.view().state.heads, [&ids[0], &ids[1]]);
    let smaller = json!({"quota": 500}).to_string();
    let edit = ask(&cluster, "admin", &format!("PATCH dry-run/{POOL}?replay=30d&changes=true"), &smaller, 200).await;
    let first = json!({
        "day": "2026-11-22", "kind": "pool", "name": "auto_generated_pool_enterprise", "used_bytes": 600,
        "quota_bytes": 500, "was_over": false, "over": true,
    });
    assert_eq!(edit["replay"]["days"][0], first);
    assert!(edit["changes"].is_array() && edit["replay"].to_string().contains("violation from the end of 2026-11-26"));
    let web = json!({"name": "web", "stack": "enterprise", "quota": 700, "slaves": ["S1"]}).to_string();
    for (request, body, rows, words) in [
        // Today's 600 bytes stay in the default pool, which has only 324 left.
        ("POST dry-run/pools?replay=2d".to_owned(), web, [1, 0], "web would have been over its quota on 0 days"),
        (format!("DELETE dry-run/{POOL}?replay=2d"), String::new(), [0, 0], "Another 1.1 KB"),
        (format!("DELETE dry-run/licenses/{seats}?replay=2d"), String::new(), [0, 6], "6 of the 6"),
        (format!("POST dry-run/licenses/{seats}/revoke?replay=9d"), String::new(), [0, 12], "12 of the 12"),
        (
            format!("POST dry-run/licenses?replay=2d&instead_of={seats}"),
            license("seats review 1 0"),
            [0, 3],
            "3 of the 6",
        ),
        (
            format!("POST dry-run/licenses?replay=2d&instead_of={volume}"),
            license("enterprise 512"),
            [6, 0],
            "on 3 days",
        ),
        ("POST dry-run/licenses?replay=2d".to_owned(), license("enterprise 1KB"), [0, 0], "no difference"),
    ] {
        let replay = &ask(&cluster, "admin", &request, body, 200).await["replay"];
        assert_eq!(["days", "seats"].map(|list| replay[list].as_array().expect("a list").len()), rows, "{replay}");
        assert!(replay["notes"].to_string().contains(words), "{request}: {replay}");
    }
    for days in ["", "0d", "401d", "30h", "-1d", "99999999999d"] {
        ask(&cluster, "admin", &format!("PATCH dry-run/{POOL}?replay={days}"), &smaller, 400).await;
    }
    ask(&cluster, "admin", &format!("PATCH {POOL}?replay=30d"), &smaller, 400).await;
    ask(&cluster, "admin", "POST sessions?replay=30d", "{}", 400).await;
    ask(&cluster, "admin", &format!("POST licenses?instead_of={volume}"), license("enterprise 512"), 400).await;
    ask(&cluster, "admin", "POST dry-run/licenses?replay=2d&instead_of=7", license("enterprise 512"), 404).await;
    assert_eq!(cluster.in_memory.view().state.heads, heads);
}

#[tokio::test]
async fn a_replay_shows_no_more_than_its_caller_may_read() {
    let (cluster, ids) = used().await;
    let remove = format!("DELETE dry-run/licenses/{}?replay=2d", ids[1]);
    ask(&cluster, "admin", "PUT roles/buyer", json!({"rights": ["install_licenses"]}), 200).await;
    ask(&cluster, "admin", "POST users", json!({"name": "b", "password": PASSWORD, "roles": ["buyer"]}), 201).await;
    ask(&cluster, "b", &remove, "", 403).await;
    ask(&cluster, "admin", "PATCH users/b", json!({"roles": ["buyer", "viewer"]}), 200).await;
    let replay = &ask(&cluster, "b", &remove, "", 200).await["replay"];
    assert!(replay["seats"] == json!([]) && replay["notes"].to_string().contains("6 of the 6"), "{replay}");
}

#[tokio::test]
async fn the_usage_of_combined_slaves_stays_in_its_pool() {
    let estate = Estate::new();
    estate.install(world::license("large", 100_000));
    estate.pool("web", 20_000, "pod-*").await;
    let pod = |number| Report { epoch: "qm-transient:1".into(), ..report(&format!("pod-{number}"), 1, 1) };
    for batch in Vec::from_iter((0..12_000).map(pod)).chunks(1_000) {
        estate.run(Command::ReportUsage { reports: batch.into() });
    }

    estate.at(DAY);
    let edit = estate.ask(200, "PATCH dry-run/pools/web?replay=7d", json!({"quota": 11_000})).await;
    assert_eq!(lines(&edit["replay"]["days"], &["name", "used_bytes", "over"]), ["web 12000 true"]);
}
