//! The metric that has a series for each warning and problem.

use std::collections::BTreeSet;

use serde_json::json;

use super::estate::{DAY, Estate, HOUR};
use super::fixture::PASSWORD;
use super::scrape::scrape;
use super::tokens::{record, use_token};

/// Returns the labels of each series, as `KIND:NAME TOPIC`. The lack of any backup is left out.
fn series(metrics: &str) -> Vec<String> {
    let lines = metrics.lines().filter_map(|line| line.strip_circumfix("quartermaster_attention{", "} 1"));
    let labels = |line: &str| {
        let [_, kind, _, name, _, topic, _] = line.split('"').collect::<Vec<_>>()[..] else { panic!("{line}") };
        format!("{kind}:{name} {topic}")
    };
    lines.map(labels).filter(|labels| labels != "no_backup: cluster").collect()
}

#[tokio::test]
async fn warnings_and_problems_have_one_series_for_each_object_and_notes_have_none() {
    let estate = Estate::new();
    estate.pool("web", 100, "web-*").await;
    estate.pool("db", 100, "db").await;
    estate.report("gone", 1).await;
    estate.at(HOUR);
    assert_eq!(estate.get("attention?name=gone").await["items"][0]["severity"], "INFO");
    assert_eq!(series(&estate.cluster.scrape().await), [""; 0]);

    for day in 1..=5 {
        estate.report("db", 101).await;
        estate.at(day * DAY);
        // Each of these hosts has an item about the same pool.
        estate.report("WEB-1.example.com", 1).await;
        estate.report("WEB-2.example.com", 1).await;
    }
    assert_eq!(
        series(&estate.cluster.scrape().await),
        [
            "pool_entry_unmatched:web pool",
            "pool_over_quota:db pool",
            "pool_violated_slave_count:db pool",
            "pool_warning_count:db pool",
        ]
    );
}

#[tokio::test]
async fn one_series_without_a_name_stands_for_the_objects_beyond_the_worst_hundred() {
    let estate = Estate::new();
    for number in 0..103 {
        let name = format!("p{number:03}");
        estate.pool(&name, 1, &name).await;
        estate.report(&name, if number < 3 { 2 } else { 3 }).await;
    }

    let mut expected = vec!["pool_over_quota: pool".to_owned()];
    expected.extend((3..103).map(|number| format!("pool_over_quota:p{number:03} pool")));
    assert_eq!(series(&estate.cluster.scrape().await), expected);
}

#[tokio::test]
async fn an_office_that_rests_on_weekends_names_no_pool() {
    let estate = Estate::new();
    estate.pool("office", 100, "desk").await;
    let mut seen = BTreeSet::new();
    for hour in (0..21 * 24).step_by(6) {
        estate.at(hour * HOUR);
        if hour / 24 % 7 < 5 && hour % 24 < 12 {
            estate.report("desk", 1).await;
        }
        seen.extend(series(&estate.cluster.scrape().await));
    }
    assert_eq!(Vec::from_iter(seen), ["all_slaves_silent: slave"]);
}

#[tokio::test]
async fn a_list_is_reused_for_a_minute_even_if_the_time_is_set_back() {
    let estate = Estate::new();
    let server = estate.cluster.server();
    estate.pool("web", 100, "a").await;
    estate.at(3 * DAY);
    assert_eq!(series(&scrape(&server).await), [""; 0]);

    estate.report("a", 101).await;
    estate.at(3 * DAY + 59_000);
    assert_eq!(series(&scrape(&server).await), [""; 0]);
    estate.at(3 * DAY + 60_000);
    assert_eq!(series(&scrape(&server).await), ["pool_over_quota:web pool"]);

    estate.ask(204, "DELETE pools/web", json!({})).await;
    estate.set_back(HOUR);
    assert_eq!(series(&scrape(&server).await), [""; 0]);
}

#[tokio::test]
async fn no_user_or_token_is_named_and_nothing_is_exported_that_a_viewer_cannot_see() {
    let estate = Estate::new();
    estate.ask(201, "POST users", json!({"name": "secretive", "password": PASSWORD, "roles": ["viewer"]})).await;
    let rule = json!({"provider": "ci", "claims": {"ref": "main"}});
    estate.ask(200, "PUT users/secretive/trust", json!({"rules": [rule]})).await;
    let token = estate.ask_as("secretive", 201, "POST tokens", json!({"ttl_ms": 365 * DAY})).await;
    estate.at(362 * DAY);
    use_token(&estate, token["token"].as_str().unwrap()).await;
    record(&estate).await;

    let items = estate.get("attention").await["items"].to_string();
    assert!(items.contains("sign in as secretive") && items.contains("of secretive is in use"), "{items}");
    let metrics = estate.cluster.scrape().await;
    assert_eq!(series(&metrics), ["provider_unavailable: cluster", "token_expiring: token"]);
    assert!(!metrics.contains("secretive"), "{metrics}");
}
