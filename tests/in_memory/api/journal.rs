//! Tests for journal searches and positions.

use quartermaster_core::domain::account::user::{Actor, Credential};
use quartermaster_core::domain::command::Command;
use serde_json::{Value, json};

use super::fixture::Cluster;

async fn search(cluster: &Cluster, query: &str) -> (Vec<u64>, Value) {
    let (status, text) = cluster.ask_as("admin", "GET", &format!("/api/v1/journal?{query}"), "").await;
    assert_eq!(status, 200, "{text}");
    let mut page: Value = serde_json::from_str(&text).expect("JSON");
    let records = page["records"].take();
    let seqs = records.as_array().expect("records").iter().map(|record| record["seq"].as_u64().expect("a number"));
    (seqs.collect(), page)
}

#[tokio::test]
async fn the_newest_matching_records_are_found_behind_all_others() {
    let cluster = Cluster::new();
    for user in ["ann", "bob", "cid"] {
        let body = format!("{{\"name\": \"{user}\", \"password\": \"long enough\"}}");
        assert_eq!(cluster.ask_as("admin", "POST", "/api/v1/users", &body).await.0, 201);
    }
    let system = Actor { user: "system".into(), credential: Credential::System };
    let mut last = 0;
    for _ in 0..2_500 {
        last = cluster.in_memory.submit(system.clone(), None, Command::Mark).seq;
    }

    let (created, page) = search(&cluster, "before=1000000&kind=create_user&limit=2").await;
    assert_eq!((created.len(), page["next"].as_u64()), (2, Some(last)), "{created:?} {page}");
    let (first, page) = search(&cluster, &format!("before={}&kind=create_user&limit=2", created[0])).await;
    assert_eq!((first.as_slice(), page["previous"].as_u64()), (&[created[0] - 1][..], Some(1)));
    assert_eq!(search(&cluster, "before=1000000&actor=admin").await.0, [first[0], created[0], created[1]]);
    assert_eq!(search(&cluster, "before=1000000&actor=nobody").await.1["previous"], 1);
    assert_eq!(search(&cluster, "before=1000000&kind=mark&limit=2").await.0, [last - 1, last], "bulk records, too");
    assert_eq!(search(&cluster, "before=3&limit=10").await.0, [1, 2]);
    for nothing in ["before=0", "before=1"] {
        assert_eq!(search(&cluster, nothing).await.0, [0; 0]);
    }
}

#[tokio::test]
async fn foreign_and_future_positions_are_rejected_if_the_cluster_is_named() {
    let cluster = Cluster::new();
    let (records, page) = search(&cluster, "after=0").await;
    let (id, last) = (page["cluster_id"].as_str().expect("an id"), *records.last().expect("a record"));
    assert_eq!(search(&cluster, &format!("after={last}&cluster={id}")).await.0, [0; 0]);
    assert_eq!(search(&cluster, "after=1000").await.1["next"], 1_000, "as ever without the cluster");
    for (query, code, numbers) in [
        (format!("after={last}&cluster=old"), "another_cluster", json!({"asked": "old", "cluster": id})),
        ("before=5&cluster=old".to_owned(), "another_cluster", json!({"asked": "old", "cluster": id})),
        (format!("after=1000&cluster={id}"), "beyond_the_end", json!({"after": 1_000, "last": last})),
    ] {
        let (status, text) = cluster.ask_as("admin", "GET", &format!("/api/v1/journal?{query}"), "").await;
        let error = &serde_json::from_str::<Value>(&text).expect("JSON")["error"];
        assert_eq!((status, &error["code"], &error["numbers"]), (409, &json!(code), &numbers), "{text}");
        assert!(error["message"].as_str().is_some_and(|text| !text.is_empty()) && error["hint"].is_string(), "{text}");
    }
    assert_eq!(search(&cluster, "after=0").await.0, records, "a refused read is not recorded");
}
