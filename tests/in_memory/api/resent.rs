//! Reports that agents resend after a restore are counted, even after newer ones.

use serde_json::{Value, json};

use super::fixture::Cluster;

async fn report(cluster: &Cluster, sequences: impl Iterator<Item = u64>) -> Vec<String> {
    let report = |sequence| json!({"slave": "S", "epoch": "e", "sequence": sequence, "rows": [{"bytes": 1}]});
    let reports: Vec<Value> = sequences.map(report).collect();
    let body = json!({ "reports": reports }).to_string();
    let (status, text) = cluster.ask_as("admin", "POST", "/api/v1/usage", &body).await;
    assert_eq!(status, 200, "{text}");
    let answer: Value = serde_json::from_str(&text).expect("JSON");
    let results = answer["results"].as_array().expect("results").iter();
    results.map(|result| result["status"].as_str().expect("a status").to_owned()).collect()
}

#[tokio::test]
async fn resent_reports_are_counted_once_after_newer_ones() {
    let cluster = Cluster::new();
    report(&cluster, 1..=5).await;
    assert_eq!(report(&cluster, std::iter::once(401)).await, ["accepted"]);
    for (first, new) in (6..=400).step_by(79).zip(402..) {
        let statuses = report(&cluster, first..first + 79).await;
        assert!(statuses.iter().all(|status| status == "accepted"), "{first}: {statuses:?}");
        assert_eq!(report(&cluster, std::iter::once(new)).await, ["accepted"], "new ones come in between");
    }
    let again = report(&cluster, 1..=406).await;
    assert!(again.iter().all(|status| status == "duplicate"), "{again:?}");
}
