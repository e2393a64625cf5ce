//! Tests for the order, the limits and the reasons of a queue, as the API shows them.

use serde_json::{Value, json};

use super::estate::{Estate, lines};
use super::seat_bindings::{bind, bound, read, take};

async fn reason(estate: &Estate, entry: &Value) -> Value {
    estate.get(&format!("sessions/{}", entry["seat"])).await["reason"].clone()
}

#[tokio::test]
async fn refusals_at_a_limit_have_codes_that_released_clients_know() {
    let estate = bound(10, 0).await;
    estate.ask(200, "PUT seats/sim/limits/user:admin", json!({"tokens": 4})).await;
    take(&estate, 201, "a", 3).await;
    assert_eq!(estate.get("seats/sim").await["limits"], json!([{"for": "user:admin", "tokens": 4, "used": 3}]));

    let full = take(&estate, 409, "b", 2).await;
    assert_eq!(full["error"]["code"], "seats_per_user");
    assert_eq!(full["error"]["numbers"], json!({"type": "sim", "user": "admin", "limit": 4, "limit_of": "user:admin"}));
    let too_large = estate.ask(409, "POST sessions", json!({"type": "sim", "workers": 5, "queue": true})).await;
    assert_eq!(too_large["error"]["code"], "no_workers_left");

    take(&estate, 202, "b", 2).await;
    let queue = estate.get("seats/sim/queue").await;
    assert_eq!(lines(&queue["items"], &["client", "position", "reason", "limit_of"]), ["b 1 limit user:admin"]);
    assert_eq!(estate.ask(200, "POST users/admin/cancel-waiting", json!({"type": "sim"})).await["cancelled"], 1);

    let today = &estate.get("seats/sim/history").await["items"][0];
    assert_eq!([&today["true_denials"], &today["peak_waiting"], &today["denied"]["by_rule"]], [0, 0, 3]);
}

#[tokio::test]
async fn a_job_tells_a_missing_feature_from_a_missing_reading() {
    let estate = Estate::new();
    bind(&estate, 200, "sim", 0).await;
    let entry = take(&estate, 202, "a", 2).await;
    assert_eq!(entry["reason"], "no_reading");

    let meters = [json!({"name": "other", "unit": "seats", "daily": false, "limit": 5, "used": 0})];
    estate.ask(204, "POST sources/eda/readings", json!({"kind": "flexnet", "licenses": [], "meters": meters})).await;
    assert_eq!(reason(&estate, &entry).await, "not_listed");

    read(&estate, 1, 0, json!({})).await;
    assert_eq!(reason(&estate, &entry).await, "too_large");
    read(&estate, 2, 1, json!({"desk": 1})).await;
    assert_eq!(reason(&estate, &entry).await, "in_use");
}

#[tokio::test]
async fn bad_orders_limits_and_users_are_refused() {
    let estate = bound(10, 0).await;
    estate.ask(400, "PATCH seats/sim", json!({"order": "random"})).await;
    estate.ask(400, "PUT seats/sim/limits/ann", json!({"tokens": 1})).await;
    estate.ask(400, "PUT seats/sim/limits/user:ann", json!({"tokens": u64::MAX})).await;
    estate.ask(404, "PUT seats/other/limits/user:ann", json!({"tokens": 1})).await;
    estate.ask(404, "POST users/nobody/cancel-waiting", json!({})).await;
    estate.ask(404, "POST users/admin/cancel-waiting", json!({"type": "other"})).await;
}
