//! Tests for the changes that a dry run reports.

use quartermaster_testkit::world::{issuer, license, seats};
use serde_json::{Value, json};

use super::estate::{DAY, Estate, REST, lines};
use super::fixture::PASSWORD;

async fn changes(estate: &Estate, request: &str, body: Value) -> Vec<String> {
    let before = estate.cluster.in_memory.view().state.heads;
    let answer = estate.ask(200, &format!("{request}?dry_run=true&changes=true"), body).await;
    assert_eq!((estate.cluster.in_memory.view().state.heads, &answer["more_changes"]), (before, &json!(0)));
    lines(&answer["changes"], &["kind", "name", "field", "before", "after"])
}

#[tokio::test]
async fn a_quota_change_also_changes_the_max_pool() {
    let estate = Estate::new();
    estate.pool("web", 300, "a").await;
    estate.report("a", 200).await;
    assert_eq!(
        changes(&estate, "PATCH pools/web", json!({"quota": 100, "slaves": ["b"]})).await,
        [
            &format!("pool {REST} quota_bytes 700 900"),
            "pool web quota_bytes 300 100",
            r#"pool web slaves ["a"] ["b"]"#,
            "pool web over false true"
        ]
    );
    assert_eq!(
        changes(&estate, "DELETE pools/web", json!({})).await[1..],
        ["pool web quota_bytes 300 null", r#"pool web slaves ["a"] null"#]
    );
    assert!(changes(&estate, "POST cluster/leader", json!({"node": 1})).await.is_empty());
    assert_eq!(estate.ask(200, "PATCH dry-run/pools/web?changes", json!({"quota": 1})).await["name"], "web");
    estate.ask(409, "PATCH dry-run/pools/web?changes", json!({"quota": 5_000})).await;
    estate.ask(400, "DELETE dry-run/pools/web?changes=perhaps", json!({})).await;
    estate.ask(204, "DELETE dry-run/pools/web", json!({})).await;
}

#[tokio::test]
async fn licenses_change_quotas_seats_features_and_violations() {
    let estate = Estate::new();
    estate.install(seats("desks", "review", 3, 6));
    assert_eq!(
        changes(&estate, &format!("DELETE keys/{}", issuer().id), json!({})).await,
        [
            "license desks state valid untrusted",
            "license main state valid untrusted",
            "stack enterprise quota_bytes 1000 0",
            "seats review seats 3 0",
            "seats review workers 6 0",
            "feature Auth enabled true false",
            "feature LocalSearch enabled true false",
            &format!("pool {REST} quota_bytes 1000 0"),
        ]
    );
    let activated = changes(&estate, "POST groups/Free/activate", json!({})).await;
    assert_eq!(activated[..2], ["group Enterprise active true false", "group Free active false true"]);

    let mut lenient = license("lenient", 0);
    if let quartermaster_core::domain::license::Term::Meter(meter) = &mut lenient.terms[0] {
        meter.max_violations = 9;
    }
    let remove = format!("DELETE licenses/{}", hex::encode(lenient.id));
    estate.install(lenient);
    for day in 1..=5 {
        estate.report("a", 2_000).await;
        estate.at(day * DAY);
    }
    assert_eq!(
        changes(&estate, &remove, json!({})).await,
        [
            "license lenient state valid null",
            "stack enterprise max_violations 9 5",
            &format!("pool {REST} in_violation false true")
        ]
    );
}

#[tokio::test]
async fn changes_are_bounded_and_require_the_view_right() {
    let estate = Estate::new();
    for number in 0..210 {
        estate.pool(&format!("p{number}"), 1, &format!("s{number}")).await;
    }
    let path = format!("dry-run/keys/{}?changes=true", issuer().id);
    let answer = estate.ask(200, &format!("DELETE {path}"), json!({})).await;
    assert_eq!((lines(&answer["changes"], &[]).len(), &answer["more_changes"]), (200, &json!(15)));

    estate.ask(200, "PUT roles/keys", json!({"rights": ["manage_trust"]})).await;
    estate.ask(201, "POST users", json!({"name": "ann", "password": PASSWORD, "roles": ["keys"]})).await;
    assert_eq!(estate.cluster.ask_as("ann", "DELETE", &format!("/api/v1/{path}"), "").await, (204, String::new()));
}
