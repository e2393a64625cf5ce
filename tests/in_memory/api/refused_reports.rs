//! The status of a refused report, and who is exempt from the checks for conflicts and future times.

use hyper::HeaderMap;
use quartermaster_core::domain::state::{NEWEST_RULES, OLDEST_SERVED_RULES};
use serde_json::{Value, json};

use super::estate::Estate;
use super::fixture::{PASSWORD, basic};

const NODES: &str = "quartermaster-nodes";

/// Returns the HTTP status, and the first result's reason or else its status.
async fn send(estate: &Estate, path: &str, header: Option<(&'static str, &str)>, body: &Value) -> String {
    let mut headers = HeaderMap::new();
    headers.insert("authorization", basic("admin", PASSWORD).parse().expect("a header"));
    if let Some((name, value)) = header {
        headers.insert(name, value.parse().expect("a header"));
    }
    let (response, text) = estate.cluster.ask("POST", &format!("/api/v1/{path}"), headers, &body.to_string()).await;

    // A stream has a result on each line.
    let first: Value = serde_json::from_str(text.lines().next().expect("a line")).expect("JSON");
    let result = first.pointer("/results/0").unwrap_or(&first);
    let outcome = result["reason"].as_str().or(result["status"].as_str()).expect("a result");
    format!("{} {outcome}", response.status.as_u16())
}

fn report(sequence: u64, bytes: u64, time: Option<&str>) -> Value {
    json!({"slave": "db-1", "sequence": sequence, "time": time, "rows": [{"bytes": bytes}]})
}

#[tokio::test]
async fn only_a_lone_report_that_is_refused_gets_an_error_status() {
    for rules in [OLDEST_SERVED_RULES, NEWEST_RULES] {
        let estate = Estate::under(rules);
        assert_eq!(send(&estate, "usage", None, &report(1, 5, None)).await, "200 accepted");
        assert_eq!(send(&estate, "usage", None, &report(1, 5, None)).await, "200 duplicate");

        let old = report(2, 5, Some("2026-01-01T00:00:00Z"));
        for header in [None, Some((NODES, "?"))] {
            assert_eq!(send(&estate, "usage", header, &old).await, "422 too_old");
            assert_eq!(send(&estate, "usage", header, &json!({"reports": [old]})).await, "200 too_old");
        }
        assert_eq!(send(&estate, "usage?dry_run=true", None, &old).await, "422 too_old");
        assert_eq!(send(&estate, "usage", Some(("content-type", "application/x-ndjson")), &old).await, "200 too_old");
        assert_eq!(send(&estate, "usage/late", None, &json!({"reports": [{"report": old}]})).await, "200 too_old");
    }
}

#[tokio::test]
async fn an_agent_is_exempt_on_both_routes_but_a_command_that_asks_for_the_nodes_is_not() {
    let callers = [(None, false), (Some((NODES, "members")), false), (Some((NODES, "?")), true)];
    for (rules, path) in [
        (OLDEST_SERVED_RULES, "usage"),
        (OLDEST_SERVED_RULES, "usage/late"),
        (NEWEST_RULES, "usage"),
        (NEWEST_RULES, "usage/late"),
    ] {
        for (header, is_agent) in callers {
            let estate = Estate::under(rules);
            let mut found = Vec::new();
            for report in [report(1, 5, None), report(1, 6, None), report(2, 5, Some("2027-11-22T00:00:00Z"))] {
                let item = if path == "usage" { report } else { json!({ "report": report }) };
                found.push(send(&estate, path, header, &json!({"reports": [item]})).await);
            }

            let expected = if is_agent {
                ["200 accepted", "200 duplicate", "200 accepted"]
            } else {
                ["200 accepted", "200 conflict", "200 too_new"]
            };
            assert_eq!(found, expected, "rules {rules}, {path}, {header:?}");
        }
    }
}
