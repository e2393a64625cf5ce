//! The requests that create a renewing token. `crates/core/tests/rules/tokens.rs` follows one over the years.

use quartermaster_core::domain::state::RULES_17;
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
