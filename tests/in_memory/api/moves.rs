//! Tests for moving slaves between pools, and for their default labels.

use quartermaster_core::domain::state::FIRST_RULES;
use serde_json::json;

use super::estate::{Estate, REST, lines};

const GUID: &str = "6A4D2A0C-1111-4222-8333-444455556666";

#[tokio::test]
async fn slaves_leave_their_pools_and_join_another_in_one_record() {
    let estate = Estate::new();
    for (pool, slave) in [("one", GUID), ("two", "b"), ("three", "c")] {
        estate.pool(pool, 10, slave).await;
    }
    estate.report("free", 1).await;
    let before = estate.get("cluster").await["applied_seq"].as_u64().unwrap();
    estate.ask(200, "POST pools/three/slaves", json!({"slaves": [GUID.to_lowercase(), "b", "free"]})).await;
    let records = estate.get(&format!("journal?after={before}")).await;
    assert_eq!(lines(&records["records"], &["command", "about"]), ["move_slaves three"]);
    let pools = || async { lines(&estate.get("pools").await["items"], &["slaves"]) };
    assert_eq!(pools().await, [r#"["*"]"#, "[]", &format!(r#"["{GUID}","b","c","free"]"#), "[]"]);

    estate.ask(404, "POST pools/one/slaves", json!({"slaves": ["b", "misspelt"]})).await;
    estate.ask(200, &format!("POST pools/{REST}/slaves"), json!({"slaves": [GUID, "free"]})).await;
    assert_eq!(pools().await, [r#"["*"]"#, "[]", r#"["b","c"]"#, "[]"]);
    estate.report("free", 2).await;
    assert_eq!(estate.get("slaves/free").await["pool"], REST);
}

#[tokio::test]
async fn a_move_waits_for_the_upgrade() {
    let estate = Estate::under(FIRST_RULES);
    estate.pool("one", 10, "a").await;
    let refusal = estate.ask(409, "POST pools/one/slaves", json!({"slaves": ["a"]})).await;
    assert!(refusal["error"]["message"].as_str().unwrap().contains("cluster upgrade"), "{refusal}");
}

#[tokio::test]
async fn a_new_slave_with_a_uuid_is_labeled_with_its_host() {
    for (estate, label) in [(Estate::new(), "web-1"), (Estate::under(FIRST_RULES), GUID)] {
        for (slave, host) in [(GUID, "web-1"), (GUID, "web-2"), ("named", "web-3")] {
            estate.report_rows(slave, json!([{"bytes": 1, "host": host}])).await;
        }
        assert_eq!(lines(&estate.get("slaves").await["items"], &["label"]), [label, "named"]);
    }
}
