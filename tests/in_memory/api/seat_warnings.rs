//! The warnings of requests that have consequences for seats.

use hyper::HeaderMap;
use quartermaster_testkit::world::seats;
use quartermaster_types::api::WARNING_HEADER;
use serde_json::{Value, json};

use super::estate::Estate;
use super::fixture::{PASSWORD, basic};
use super::seat_bindings::{bound, take};

/// Sends a request that must succeed, and returns its warnings. The administrator sends it, with this idempotency key.
async fn warnings_with_key(estate: &Estate, key: Option<&str>, request: &str, body: Value) -> Vec<String> {
    let mut headers = HeaderMap::new();
    headers.insert("authorization", basic("admin", PASSWORD).parse().expect("a header"));
    if let Some(key) = key {
        headers.insert("idempotency-key", key.parse().expect("a header"));
    }

    let (method, path) = request.split_once(' ').expect("a method and a path");
    let (response, text) = estate.cluster.ask(method, &format!("/api/v1/{path}"), headers, &body.to_string()).await;
    assert!(response.status.is_success(), "{request}: {text}");
    let warnings = response.headers.iter().filter(|(name, _)| name == WARNING_HEADER);
    warnings.map(|(_, value)| value.to_str().expect("text").to_owned()).collect()
}

async fn warnings(estate: &Estate, request: &str, body: Value) -> Vec<String> {
    warnings_with_key(estate, None, request, body).await
}

/// Returns an estate in which `ann` holds both seats, and waits for a third.
async fn with_jobs() -> Estate {
    let estate = Estate::new();
    estate.install(seats("seats", "review", 2, 0));
    estate.ask(201, "POST users", json!({"name": "ann", "password": PASSWORD, "roles": ["seat_holder"]})).await;
    for status in [201, 201, 202] {
        estate.ask_as("ann", status, "POST sessions", json!({"token": true, "queue": true})).await;
    }
    estate
}

#[tokio::test]
async fn a_reset_says_how_many_seats_it_ends_also_in_a_dry_run_and_when_it_is_repeated() {
    let estate = with_jobs().await;
    let password = json!({"password": "another password"});
    let expected = ["this change ends 2 seats of the user"];

    assert_eq!(warnings(&estate, "PUT users/ann/password?dry_run=true&changes=true", password.clone()).await, expected);
    assert_eq!(estate.get("seats/review").await["used"], 2);
    for _ in 0..2 {
        assert_eq!(warnings_with_key(&estate, Some("k"), "PUT users/ann/password", password.clone()).await, expected);
    }
    assert!(warnings(&estate, "PUT users/ann/password", password).await.is_empty());
}

#[tokio::test]
async fn disabling_a_user_counts_seats_and_queue_positions_apart() {
    let estate = with_jobs().await;
    let disabled = warnings(&estate, "PATCH users/ann", json!({"disabled": true})).await;
    assert_eq!(disabled, ["this change ends 2 seats and 1 queue position of the user"]);
    assert_eq!(estate.get("sessions").await["items"], json!([]));
    assert!(warnings(&estate, "PATCH users/ann", json!({"disabled": false})).await.is_empty());
}

#[tokio::test]
async fn changes_of_a_binding_warn_of_lost_spare_seats_and_stranded_jobs() {
    let estate = bound(3, 2).await;
    let binding = json!({"source": "eda", "feature": "simulator"});
    let rebound = warnings(&estate, "PUT seats/sim/binding", binding.clone()).await;
    assert_eq!(rebound, ["this change removes 2 spare seats; to keep spare seats, give their number"]);
    assert!(warnings(&estate, "PUT seats/sim/binding", binding).await.is_empty());

    take(&estate, 201, "running", 3).await;
    take(&estate, 202, "waiting", 1).await;
    let unbound = warnings(&estate, "DELETE seats/sim/binding", json!({})).await;
    assert_eq!(unbound, ["1 waiting job cannot start unless the type is bound again"]);
}

#[tokio::test]
async fn the_end_of_a_borrowed_seat_warns_that_its_proof_stays_valid() {
    let estate = Estate::new();
    estate.install(seats("seats", "review", 2, 0));
    estate.ask(200, "PATCH seats/review", json!({"borrow_seats": 1})).await;
    for _ in 0..2 {
        estate.ask(201, "POST sessions", json!({})).await;
    }
    estate.ask(200, "POST sessions/1/borrow", json!({"for_ms": 3_600_000})).await;

    let borrowed = warnings(&estate, "DELETE sessions/1", json!({})).await.concat();
    assert!(borrowed.contains("stays valid until 2026-11-22T11:00:00"), "{borrowed}");
    assert!(warnings(&estate, "DELETE sessions/2", json!({})).await.is_empty());
}

#[tokio::test]
async fn a_checkout_without_a_type_is_told_to_name_a_bound_one() {
    let refused = bound(3, 0).await.ask(404, "POST sessions", json!({})).await;
    assert_eq!(refused["error"]["code"], "no_such_seat_type");
    assert_eq!(refused["error"]["hint"], "name a seat type, because a bound type is never chosen by default");
}

#[tokio::test]
async fn a_cancellation_warns_of_jobs_outside_the_queue_only_after_a_limit_has_refused_one() {
    let estate = Estate::new();
    estate.install(seats("seats", "review", 2, 0));
    estate.install(seats("more", "sim", 2, 0));
    estate.ask(200, "PATCH seats/review", json!({"per_user": 1})).await;
    let cancel = async |body| warnings(&estate, "POST users/admin/cancel-waiting", body).await.concat();

    estate.ask(201, "POST sessions", json!({"type": "review", "queue": true})).await;
    assert_eq!(cancel(json!({})).await, "");

    estate.ask(409, "POST sessions", json!({"type": "review", "queue": true})).await;
    assert!(cancel(json!({})).await.contains("--per-user or --per-address limit of review are outside the queue"));
    assert_eq!(cancel(json!({"type": "sim"})).await, "");
}
