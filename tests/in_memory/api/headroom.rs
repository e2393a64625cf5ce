//! Tests for `POST /headroom`, and for the other views that say when a pool is over its quota.

use serde_json::{Value, json};

use super::estate::{DAY, Estate, REST, lines};
use super::fixture::PASSWORD;

/// `web` alone has used more than the whole stack has, and `shop` is near its quota.
async fn two_teams() -> Estate {
    let estate = Estate::new();
    for (pool, slave) in [("web", "web@*"), ("eu", "web@eu-*"), ("shop", "shop@*")] {
        estate.pool(pool, 100, slave).await;
    }
    estate.report("web@a", 2_000).await;
    estate.report("shop@a", 90).await;
    estate
}

async fn headroom(estate: &Estate, user: &str, slaves: &[&str]) -> Value {
    estate.ask_as(user, 200, "POST headroom", json!({"slaves": slaves})).await
}

#[tokio::test]
async fn a_reporter_learns_the_state_of_each_pool_without_adding_a_record() {
    let estate = two_teams().await;
    estate.reporter("agent", None).await;
    let before = estate.get("cluster").await["applied_seq"].clone();
    let gate = |budget| json!({"budget_bytes": budget, "near_at": "90%", "close_at": "98%", "warn_only": false});
    let expected = json!({
        "now": "2026-11-22T10:00:00.000Z", "day": "2026-11-22", "day_ends": "2026-11-23T00:00:00.000Z",
        "pools": {
            REST: {"used_bytes": 0, "quota_bytes": 700, "state": "ok", "gate": gate(None)},
            "eu": {"used_bytes": 0, "quota_bytes": 100, "state": "ok", "gate": gate(Some(100))},
            "shop": {"used_bytes": 90, "quota_bytes": 100, "state": "near", "gate": gate(Some(100))},
            "web": {"used_bytes": 2_000, "quota_bytes": 100, "state": "over", "gate": gate(Some(100))},
        },
        "slaves": {"web@new": "web", "db@a": REST},
        "patterns": {"*": REST, "shop@*": "shop", "web@*": "web", "web@eu-*": "eu"},
        "denied": [],
        "unknown_slaves": ["db@a", "web@new"],
        "late_usage": {"zone": "UTC", "final_before": "2026-11-19T00:00:00.000Z", "unsent_at": "2026-11-22T10:00:00.000Z"},
    });
    assert_eq!(headroom(&estate, "agent", &["web@new", "db@a"]).await, expected);
    assert_eq!(estate.get("cluster").await["applied_seq"], before);

    estate.at(DAY);
    estate.ask(204, &format!("DELETE pools/{REST}"), json!({})).await;
    let next = headroom(&estate, "agent", &["db@a"]).await;
    assert_eq!(
        next["pools"]["web"],
        json!({"used_bytes": 0, "quota_bytes": 100, "state": "ok", "gate": gate(Some(100))})
    );
    assert_eq!((&next["slaves"], next["patterns"].get("*")), (&json!({"db@a": null}), None));
}

#[tokio::test]
async fn a_bound_reporter_sees_only_its_own_pools() {
    let estate = two_teams().await;
    for (user, slave) in [("team", "web@*"), ("us", "web@us-*"), ("one", "shop@a")] {
        estate.reporter(user, Some(slave)).await;
    }
    let monitor = json!({"name": "monitor", "password": PASSWORD, "roles": ["reporter"], "source": "lm"});
    estate.ask(201, "POST users", monitor).await;
    for (user, expected) in [
        ("team", json!([{"web@b": "web"}, {"web@*": "web", "web@eu-*": "eu"}, ["shop@b"], ["eu", "web"]])),
        ("us", json!([{}, {"web@us-*": "web"}, ["web@b", "shop@b"], ["web"]])),
        ("one", json!([{"shop@a": "shop"}, {}, ["web@b", "shop@b"], ["shop"]])),
        ("monitor", json!([{}, {}, ["web@b", "shop@b"], []])),
    ] {
        let found = headroom(&estate, user, &["web@b", "shop@b"]).await;
        let pools: Vec<&String> = found["pools"].as_object().unwrap().keys().collect();
        assert_eq!(json!([found["slaves"], found["patterns"], found["denied"], pools]), expected, "{user}");
    }
}

#[tokio::test]
async fn a_request_names_at_most_two_thousand_valid_slaves() {
    let estate = two_teams().await;
    let names: Vec<String> = (0..=2_000).map(|number| format!("web@{number:096}")).collect();
    let found = estate.ask(200, "POST headroom", json!({"slaves": names[1..]})).await;
    assert_eq!(found["slaves"].as_object().unwrap().values().filter(|pool| *pool == "web").count(), 2_000);
    for invalid in [json!(names), json!([""]), json!(["/web@"])] {
        estate.ask(400, "POST headroom", json!({"slaves": invalid})).await;
    }
}

#[tokio::test]
async fn every_view_of_a_pool_says_when_it_is_over() {
    let estate = two_teams().await;
    assert_eq!(lines(&estate.get("pools").await["items"], &["state"]), ["ok", "ok", "near", "over"]);
    assert_eq!(estate.get("pools/web").await["state"], "over");
    estate.at(DAY);
    for (pool, expected) in [("web", "2000 100 true"), ("shop", "90 100 false")] {
        let days = estate.get(&format!("usage/days?pool={pool}&to=2026-11-22")).await;
        let top = estate.get(&format!("usage/top?pool={pool}&day=2026-11-22")).await;
        let both = json!([days["days"].as_array().unwrap().last(), top]);
        assert_eq!(lines(&both, &["bytes", "quota_bytes", "over"]), [expected; 2]);
    }
}
