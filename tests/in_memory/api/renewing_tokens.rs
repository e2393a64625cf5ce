//! The requests that create a renewing token. `crates/core/tests/rules/tokens.rs` follows one over the years.

use quartermaster_core::domain::state::{NEWEST_RULES, RULES_17, RULES_18};
use quartermaster_presentation::credentials::DISCARDED;
use serde_json::json;

use super::estate::{DAY, Estate};

#[tokio::test]
async fn a_renewing_token_is_restricted_lasts_a_day_and_needs_rules_18() {
    let request = |restricted: bool, ttl_ms: u64| json!({"renewing": true, "restricted": restricted, "ttl_ms": ttl_ms});

    let estate = Estate::new();
    assert_eq!(estate.ask(201, "POST tokens", request(true, DAY)).await["renews_for_ms"], DAY);
    estate.ask(400, "POST tokens", request(false, DAY)).await;
    estate.ask(400, "POST tokens", request(true, DAY - 1)).await;
    assert!(estate.ask(201, "POST tokens", json!({"restricted": true})).await["renews_for_ms"].is_null());

    Estate::under(RULES_17).ask(409, "POST tokens", request(true, DAY)).await;
}

#[tokio::test]
async fn a_restricted_token_of_a_program_renews_unless_the_request_says_otherwise() {
    for rules in [RULES_18, NEWEST_RULES] {
        let estate = Estate::under(rules);
        for (name, password) in [("agent", format!("{DISCARDED}1234567890")), ("ann", "correct horse".to_owned())] {
            estate.ask(201, "POST users", json!({"name": name, "password": password, "roles": ["reporter"]})).await;
        }

        for (request, renews_for_ms) in [
            (json!({"user": "agent", "restricted": true}), Some(365 * DAY)),
            (json!({"user": "agent", "restricted": true, "ttl_ms": null}), Some(365 * DAY)),
            (json!({"user": "agent", "restricted": true, "ttl_ms": 90 * DAY, "renewing": true}), Some(90 * DAY)),
            (json!({"user": "agent", "restricted": true, "ttl_ms": 365 * DAY}), None),
            (json!({"user": "agent", "restricted": true, "renewing": false}), None),
            (json!({"user": "agent"}), None),
            (json!({"user": "ann", "restricted": true}), None),
        ] {
            let token = estate.ask(201, "POST tokens", request.clone()).await;
            assert_eq!(token["renews_for_ms"].as_u64(), renews_for_ms, "{request}");
        }
    }
}
