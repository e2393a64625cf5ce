//! Lists that are searched and sorted.

use quartermaster_testkit::world::seats;
use serde_json::json;

use super::estate::{DAY, Estate, REST, lines};
use super::fixture::PASSWORD;

#[tokio::test]
async fn every_list_supports_case_insensitive_substring_search() {
    let estate = Estate::new();
    estate.install(seats("desks", "review", 2, 0));
    for (name, slave) in [("Köln-Web", "a"), ("mail", "b"), ("webshop", "c")] {
        estate.pool(name, 1, slave).await;
        estate.report(slave, 1).await;
        estate.install(seats(name, "other", 1, 0));
        estate.ask(200, &format!("PATCH slaves/{slave}"), json!({"label": name})).await;
        estate.ask(201, "POST users", json!({"name": name, "password": PASSWORD})).await;
        estate.ask(200, &format!("PUT user-groups/{name}"), json!({})).await;
        estate.ask(201, "POST tokens", json!({"label": name})).await;
        let status = if slave == "c" { 202 } else { 201 };
        estate.ask(status, "POST sessions", json!({"type": "review", "client": name, "queue": true})).await;
    }
    for (list, field) in [
        ("pools", "name"),
        ("slaves", "label"),
        ("licenses", "label"),
        ("users", "name"),
        ("user-groups", "name"),
        ("tokens", "label"),
        ("sessions", "client"),
    ] {
        let first = estate.get(&format!("{list}?search=wEB&limit=1")).await;
        let second = estate.get(&format!("{list}?search=wEB&after={}", first["next"].as_str().expect("more"))).await;
        let mut found = [&first, &second].map(|page| lines(&page["items"], &[field])).concat();
        found.sort();
        assert_eq!(found, ["Köln-Web", "webshop"], "{list}");
        assert_eq!(lines(&estate.get(&format!("{list}?search=+%C3%96L")).await["items"], &[field]), ["Köln-Web"]);
        assert_eq!(
            estate.get(&format!("{list}?search=shops")).await,
            json!({"items": [], "next": null, "total": null})
        );
        assert_eq!(estate.get(&format!("{list}?search=")).await, estate.get(list).await);
    }
    assert_eq!(lines(&estate.get("slaves?search=C").await["items"], &["slave"]), ["c"]);
}

#[tokio::test]
async fn the_fullest_pools_and_the_worst_messages_come_first() {
    let estate = Estate::new();
    for (name, quota) in [("large", 500), ("none", 0), ("small", 10)] {
        estate.pool(name, quota, name).await;
    }
    for day in 0..=5 {
        estate.at(day * DAY);
        for (slave, bytes) in [("large", 400), ("none", 1), ("small", 9)] {
            estate.report(slave, bytes).await;
        }
    }
    assert_eq!(lines(&estate.get("pools?sort=fullest").await["items"], &["name"]), ["none", "small", "large", REST]);
    let top = estate.get("pools?sort=fullest&limit=1&search=l").await;
    assert_eq!(json!([lines(&top["items"], &["name"]), top["next"], top["total"]]), json!([["small"], null, 3]));

    let worst = estate.get("messages?sort=severity&limit=3").await;
    assert_eq!(
        lines(&worst["items"], &["category"]),
        ["pool_violated_slave_count", "pool_over_quota", "pool_warning_count"]
    );
    assert_eq!(worst["total"], 8);
    assert_eq!(estate.get("messages?sort=severity&severity=INFO").await["total"], 1);
    for bad in ["pools?sort=severity", "messages?sort=severity&after=a", "pools?sort=fullest&limit=10001"] {
        estate.refuses(bad).await;
    }
}
