//! Tests for seat types that are bound to a feature of another license server.

use quartermaster_core::domain::account::user::{Actor, Credential};
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::engine::record::Outcome;
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_testkit::world::seats;
use serde_json::{Value, json};

use super::estate::{DAY, Estate, lines};
use super::fixture::PASSWORD;

const SECOND: u64 = 1_000;

/// Reports the feature `simulator`. `hosts` has the seats by host.
pub(super) async fn read(estate: &Estate, issued: u64, used: u64, hosts: Value) {
    let meters = [json!({"name": "simulator", "unit": "seats", "daily": false, "limit": issued, "used": used})];
    let hosts = hosts.as_object().expect("an object").iter();
    let holders =
        Value::from_iter(hosts.map(|(name, seats)| json!({"state": "checked_out", "name": name, "seats": seats})));
    let reading = json!({
        "kind": "flexnet", "licenses": [], "meters": meters, "holders": {"interval_ms": 10 * SECOND, "hosts": {}},
        "survey": {"age_ms": 10 * SECOND / 6, "holders": {"simulator": holders}},
    });
    estate.ask(204, "POST sources/eda/readings", reading).await;
}

pub(super) async fn bind(estate: &Estate, status: u16, name: &str, spare: u64) -> Value {
    let binding = json!({"source": "eda", "feature": "simulator", "spare": spare});
    estate.ask(status, &format!("PUT seats/{name}/binding"), binding).await
}

/// Returns an estate in which `sim` is bound to a feature with this many idle seats.
pub(super) async fn bound(issued: u64, spare: u64) -> Estate {
    let estate = Estate::new();
    bind(&estate, 200, "sim", spare).await;
    read(&estate, issued, 0, json!({})).await;
    estate
}

/// Requests tokens. The status is 201 for a seat, 202 for a place in the queue, and 409 for a refusal.
pub(super) async fn take(estate: &Estate, status: u16, client: &str, tokens: u64) -> Value {
    let checkout = json!({"type": "sim", "client": client, "workers": tokens, "queue": status == 202});
    estate.ask(status, "POST sessions", checkout).await
}

pub(super) async fn counts(estate: &Estate) -> String {
    let sim = estate.get("seats/sim").await;
    let (outside, unmatched) = (&sim["binding"]["outside"], &sim["binding"]["unmatched"]);
    format!("{} used, {outside} outside, {unmatched} unmatched, {} free", sim["used"], sim["free"])
}

pub(super) async fn states(estate: &Estate) -> Vec<String> {
    lines(&estate.get("sessions").await["items"], &["client", "state"])
}

#[tokio::test]
async fn holders_are_matched_with_sessions_by_host() {
    let estate = bound(20, 1).await;
    let first = take(&estate, 201, "CI-1.example.com job 7 (make)", 4).await;
    take(&estate, 201, "10.0.0.5 pid 1", 2).await;
    take(&estate, 201, "", 1).await;
    assert_eq!(counts(&estate).await, "7 used, 0 outside, 0 unmatched, 12 free");

    estate.at(5 * SECOND);
    // One job has not checked out yet, one seat on its network is a desktop's, and two are reserved on the server.
    read(&estate, 20, 10, json!({"ci-1": 3, "ci-1.lab": 2, "10.0.0.6": 1, "desk": 1, "": 1})).await;
    assert_eq!(counts(&estate).await, "7 used, 6 outside, 3 unmatched, 6 free");
    estate.cluster.assert_durable();
    let refused = take(&estate, 409, "ci-2", 7).await;
    assert_eq!(refused["error"]["numbers"], json!({"type": "sim", "asked": 7, "free": 6, "workers": 19}));

    estate.ask(204, &format!("DELETE sessions/{}", first["seat"]), json!({})).await;
    assert_eq!(counts(&estate).await, "3 used, 6 outside, 3 unmatched, 10 free");
    take(&estate, 201, "ci-2", 10).await;
    let full = take(&estate, 409, "ci-2", 1).await;
    assert_eq!(full["error"]["numbers"], json!({"type": "sim", "count": 20, "held": 19, "kept": 1, "waiting": 0}));
    assert!(!estate.get("journal?limit=1000").await.to_string().contains("desk"), "the journal does not show hosts");
}

#[tokio::test]
async fn a_reading_wakes_the_queue_in_order() {
    let estate = bound(5, 1).await;
    read(&estate, 5, 5, json!({"desk": 5})).await;
    take(&estate, 202, "big", 3).await;
    take(&estate, 202, "small", 1).await;
    estate.ask(409, "POST sessions", json!({"type": "sim", "workers": 5, "queue": true})).await;
    read(&estate, 5, 2, json!({"desk": 2})).await;
    assert_eq!(states(&estate).await, ["big waiting", "small waiting"]);
    read(&estate, 5, 1, json!({"desk": 1})).await;
    assert_eq!(states(&estate).await, ["big held", "small waiting"]);
    bind(&estate, 200, "sim", 0).await;
    assert_eq!(states(&estate).await, ["big held", "small held"]);

    // A request that no longer fits into the license keeps its place, because the reading may be partial.
    take(&estate, 202, "huge", 5).await;
    read(&estate, 1, 1, json!({"small": 1})).await;
    assert_eq!(states(&estate).await, ["big held", "small held", "huge waiting"]);
    assert!(!estate.get("sessions").await.to_string().contains("unlicensed_seats"));
}

#[tokio::test]
async fn reservations_priorities_and_limits_apply() {
    let estate = Estate::new();
    estate.ask(201, "POST users", json!({"name": "lab", "password": PASSWORD, "roles": ["seat_holder"]})).await;
    bind(&estate, 200, "sim", 0).await;
    estate.ask(200, "PUT seats/sim/reservations/user:lab", json!({"seats": 1})).await;
    estate.ask(200, "PATCH seats/sim", json!({"per_user": 2, "priorities": {"user:lab": 9}})).await;
    read(&estate, 4, 1, json!({})).await;
    take(&estate, 409, "a", 3).await;
    take(&estate, 201, "a", 2).await;
    take(&estate, 202, "b", 1).await;
    assert_eq!(take(&estate, 409, "c", 1).await["error"]["code"], "seats_per_user");
    for (status, client) in [(201, "reserved"), (202, "urgent")] {
        estate.ask_as("lab", status, "POST sessions", json!({"type": "sim", "client": client, "queue": true})).await;
    }
    read(&estate, 4, 2, json!({"a": 2})).await;
    assert_eq!(states(&estate).await, ["a held", "b waiting", "reserved held", "urgent held"]);
}

#[tokio::test]
async fn nothing_is_granted_without_a_recent_reading() {
    let estate = Estate::new();
    bind(&estate, 200, "sim", 0).await;
    let unread = take(&estate, 409, "a", 1).await;
    assert!(unread["error"]["message"].as_str().unwrap().ends_with("of source eda has not been read yet"), "{unread}");
    assert_eq!(take(&estate, 202, "a", 1).await["stale_source"], "eda");
    read(&estate, 2, 0, json!({})).await;

    estate.at(30 * SECOND - 1);
    estate.ask(204, "POST sources/eda/readings", json!({"kind": "flexnet", "problem": "timeout"})).await;
    let second = take(&estate, 201, "b", 1).await;
    take(&estate, 202, "c", 1).await;
    estate.at(30 * SECOND);
    estate.ask(204, &format!("DELETE sessions/{}", second["seat"]), json!({})).await;
    assert_eq!(states(&estate).await, ["a held", "c waiting"]);
    assert_eq!(take(&estate, 409, "d", 1).await["error"]["code"], "reading_stale");
    let binding = &estate.get("seats/sim").await["binding"];
    assert_eq!((&binding["stale"], &binding["age_ms"]), (&json!(true), &json!(30 * SECOND)));
    assert!(lines(&estate.get("attention").await["items"], &["kind"]).contains(&"seats_paused".to_owned()));
    assert!(estate.cluster.in_memory.view().state.seats.ready.is_empty(), "a paused queue does not wake the leader");
    estate.cluster.assert_durable();

    read(&estate, 2, 1, json!({"a": 1})).await;
    assert_eq!(states(&estate).await, ["a held", "c held"]);
    estate.at(40 * SECOND);
    read(&estate, 9, 0, json!({})).await;
    estate.set_back(SECOND);
    assert_eq!(take(&estate, 409, "d", 1).await["error"]["code"], "reading_stale");
}

#[tokio::test]
async fn a_new_binding_uses_the_last_reading() {
    let estate = Estate::new();
    read(&estate, 20, 3, json!({"desk": 3})).await;
    assert_eq!(bind(&estate, 200, "sim", 1).await["free"], 16);
    take(&estate, 201, "ci-1", 2).await;

    // The session outlasts the binding, and is matched again afterwards.
    estate.ask(204, "DELETE seats/sim/binding", json!({})).await;
    estate.cluster.assert_durable();
    take(&estate, 409, "ci-1", 1).await;
    bind(&estate, 200, "sim", 1).await;
    read(&estate, 20, 5, json!({"desk": 3, "ci-1": 2})).await;
    assert_eq!(counts(&estate).await, "2 used, 3 outside, 0 unmatched, 14 free");
}

#[tokio::test]
async fn a_type_is_bound_or_licensed_but_not_both() {
    let estate = bound(2, 0).await;
    estate.install(seats("own", "review", 5, 0));
    assert_eq!(bind(&estate, 409, "review", 0).await["error"]["code"], "seat_type_licensed");
    assert_eq!(bind(&estate, 409, "twin", 0).await["error"]["code"], "feature_bound");
    estate.ask(409, "DELETE seats/review/binding", json!({})).await;
    estate.ask(404, "DELETE seats/other/binding", json!({})).await;
    estate.ask(400, "PUT seats/other/binding", json!({"source": "eda", "feature": ""})).await;
    let admin = Actor { user: "admin".into(), credential: Credential::Password { version: 1 } };
    let install = Command::InstallLicense { license: Box::new(seats("same", "sim", 5, 0)), replaced: None };
    let refusal = Refusal::SeatTypeBound { seat_type: "sim".into(), source: "eda".into() };
    assert_eq!(estate.cluster.in_memory.submit(admin, None, install).outcome, Outcome::Refused(refusal));

    let id = take(&estate, 201, "a", 1).await["seat"].clone();
    for (request, body) in [
        (format!("POST sessions/{id}/borrow"), json!({"for_ms": 60_000})),
        (format!("GET sessions/{id}/proof"), json!({})),
        ("PATCH seats/sim".to_owned(), json!({"borrow_seats": 1})),
    ] {
        assert_eq!(estate.ask(409, &request, body).await["error"]["code"], "seat_type_bound");
    }
    estate.ask(204, "DELETE seats/sim/binding", json!({})).await;
    estate.ask(204, &format!("DELETE sessions/{id}"), json!({})).await;
    estate.ask(404, "GET seats/sim", json!({})).await;
    assert!(estate.cluster.in_memory.view().state.seats.bindings.is_external("sim"));
    estate.at(DAY);
    assert!(!estate.cluster.in_memory.view().state.seats.bindings.is_external("sim"));
}

#[tokio::test]
async fn a_checkout_without_a_type_never_gets_a_bound_one() {
    let estate = bound(2, 0).await;
    estate.install(seats("own", "viewer", 5, 0));
    assert_eq!(estate.ask(201, "POST sessions", json!({})).await["type"], "viewer");
}

#[tokio::test]
async fn a_new_type_does_not_inherit_the_rules_of_a_removed_one() {
    let estate = bound(2, 0).await;
    estate.ask(200, "PUT seats/sim/reservations/user:lab", json!({"seats": 2})).await;
    estate.ask(200, "PATCH seats/sim", json!({"per_user": 1})).await;
    estate.ask(204, "DELETE seats/sim/binding", json!({})).await;
    let sim = bind(&estate, 200, "sim", 0).await;
    assert_eq!((&sim["kept"], &sim["rules"]["per_user"]), (&json!(0), &Value::Null));
}

#[tokio::test]
async fn a_reading_with_holders_needs_a_survey() {
    let estate = bound(2, 0).await;
    let holders = json!({"interval_ms": 10 * SECOND, "hosts": {"simulator": {"desk": 1}}});
    let reading = json!({"kind": "flexnet", "licenses": [], "meters": [], "holders": holders});
    let response = estate.ask(400, "POST sources/eda/readings", reading).await;
    assert!(response["error"]["message"].to_string().contains("must also contain `survey`"), "{response}");
}
