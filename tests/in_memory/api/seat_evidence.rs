//! When the seats of a bound type are granted, and how much its jobs count.

use hyper::HeaderMap;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::seat::SeatCommand;
use quartermaster_core::domain::state::{NEWEST_RULES, RULES_9, RULES_10, RULES_11, RULES_12};
use quartermaster_testkit::world::seats;
use quartermaster_types::api::Seat;
use serde_json::{Value, json};

use super::estate::{Estate, HOUR, lines};
use super::fixture::{PASSWORD, basic};
use super::seat_bindings::{bind, bound, states, take};

const INTERVAL: u64 = 30_000;

/// Returns a reading that began `age_ms` ago. Each holder is a state, a name and a number of seats.
fn reading(age_ms: u64, issued: u64, used: u64, holders: &[(&str, &str, u64)]) -> Value {
    let holders = Value::from_iter(
        holders.iter().map(|(state, name, seats)| json!({"state": state, "name": name, "seats": seats})),
    );
    json!({
        "kind": "flexnet",
        "licenses": [],
        "meters": [{"name": "simulator", "unit": "seats", "daily": false, "limit": issued, "used": used}],
        "holders": {"interval_ms": INTERVAL, "hosts": {}},
        "survey": {"age_ms": age_ms, "holders": {"simulator": holders}},
    })
}

async fn read_late(estate: &Estate, age_ms: u64, issued: u64, used: u64, holders: &[(&str, &str, u64)]) {
    estate.ask(204, "POST sources/eda/readings", reading(age_ms, issued, used, holders)).await;
}

async fn read(estate: &Estate, issued: u64, used: u64, holders: &[(&str, &str, u64)]) {
    read_late(estate, 0, issued, used, holders).await;
}

/// Returns the administrator's credential, and these headers.
fn admin_headers(others: &[(&'static str, &str)]) -> HeaderMap {
    let mut headers = HeaderMap::new();
    headers.insert("authorization", basic("admin", PASSWORD).parse().expect("a header"));
    for (name, value) in others {
        headers.insert(*name, value.parse().expect("a header"));
    }
    headers
}

async fn give_back(estate: &Estate, seat: &Value, headers: &[(&'static str, &str)]) {
    let path = format!("/api/v1/sessions/{}", seat["seat"]);
    let (response, text) = estate.cluster.ask("DELETE", &path, admin_headers(headers), "").await;
    assert_eq!(response.status, 204, "{text}");
}

async fn finish(estate: &Estate, seat: &Value, ending: Option<&str>) {
    give_back(estate, seat, ending.map(|ending| ("quartermaster-job", ending)).as_slice()).await;
}

/// Returns a seat as `seat run` does before its job has started.
async fn return_unused(estate: &Estate, seat: &Value) {
    give_back(estate, seat, &[("quartermaster-seat", "unused")]).await;
}

async fn warns_of(estate: &Estate, kind: &str) -> bool {
    lines(&estate.get("attention").await["items"], &["kind"]).iter().any(|found| found == kind)
}

#[tokio::test]
async fn a_lost_race_stops_grants_until_a_later_reading() {
    let estate = bound(10, 1).await;
    let first = take(&estate, 201, "a", 1).await;
    read(&estate, 10, 9, &[("checked_out", "desk", 8), ("checked_out", "a", 1)]).await;
    let second = take(&estate, 202, "b", 1).await;
    take(&estate, 202, "c", 1).await;

    // The server has listed the first job, but not the second.
    estate.at(10_000);
    finish(&estate, &first, None).await;
    assert_eq!(states(&estate).await, ["b held", "c waiting"]);
    finish(&estate, &second, None).await;
    assert_eq!(estate.get("seats/sim").await["binding"]["withheld"], 1);
    take(&estate, 409, "impatient", 1).await;
    estate.cluster.assert_durable();

    estate.at(15_000);
    read_late(&estate, 6_000, 10, 8, &[]).await;
    assert_eq!(states(&estate).await, ["c waiting"]);
    read(&estate, 10, 8, &[]).await;
    assert_eq!(states(&estate).await, ["c held"]);
}

#[tokio::test]
async fn a_refused_job_keeps_its_place_and_a_successful_one_does_not() {
    let estate = bound(1, 0).await;
    let refused = take(&estate, 201, "a", 1).await;
    take(&estate, 202, "b", 1).await;
    finish(&estate, &refused, Some("refused")).await;
    estate.cluster.assert_durable();
    let again = take(&estate, 202, "a", 1).await;
    assert_eq!(again["position"], 1);

    read(&estate, 1, 0, &[]).await;
    finish(&estate, &again, Some("succeeded")).await;
    take(&estate, 202, "c", 1).await;
    take(&estate, 202, "a", 1).await;
    assert_eq!(states(&estate).await, ["b waiting", "c waiting", "a waiting"]);
}

async fn bound_under(rules: Rules, issued: u64) -> Estate {
    let estate = Estate::under(rules);
    bind(&estate, 200, "sim", 0).await;
    read(&estate, issued, 0, &[]).await;
    estate
}

#[tokio::test]
async fn only_rules_9_pass_a_seat_on_after_a_success_or_a_release() {
    for (rules, expected) in [(RULES_9, "held"), (RULES_10, "waiting")] {
        let estate = bound_under(rules, 1).await;
        let first = take(&estate, 201, "a", 1).await;
        let second = take(&estate, 202, "b", 1).await;
        finish(&estate, &first, Some("succeeded")).await;
        assert_eq!(states(&estate).await, [format!("b {expected}")]);

        read(&estate, 1, 0, &[]).await;
        read(&estate, 1, 1, &[("checked_out", "b", 1)]).await;
        take(&estate, 202, "c", 1).await;
        estate.ask(204, &format!("POST sessions/{}/release", second["seat"]), json!({})).await;
        assert_eq!(states(&estate).await, [format!("c {expected}")]);
    }
}

#[tokio::test]
async fn the_example_of_the_assessment_has_five_free_seats() {
    let estate = bound(20, 0).await;
    for (host, workers) in [("node1", 4), ("node2", 1), ("node3", 2)] {
        take(&estate, 201, host, workers).await;
    }

    let jobs = [("checked_out", "node1", 4), ("checked_out", "node2", 3), ("queued", "node3", 2)];
    let desktops = [("checked_out", "desk", 3), ("queued", "desk", 1), ("reserved", "GROUP cad", 2)];
    read(&estate, 20, 10, &[jobs, desktops].concat()).await;

    let sim = estate.get("seats/sim").await;
    assert_eq!(json!([sim["binding"]["outside"], sim["binding"]["unmatched"], sim["free"]]), json!([8, 2, 5]));
}

#[tokio::test]
async fn a_job_that_does_not_wait_gets_the_withheld_seats_that_the_queue_leaves_over() {
    for (rules, status) in [(RULES_10, 409), (RULES_11, 201)] {
        let estate = bound_under(rules, 10).await;
        let short = take(&estate, 201, "short", 1).await;
        finish(&estate, &short, None).await;
        take(&estate, 202, "waiting", 7).await;

        take(&estate, 409, "too large", 4).await;
        take(&estate, status, "colleague", 3).await;
        take(&estate, 409, "too late", 1).await;

        read(&estate, 10, 0, &[]).await;
        assert_eq!(states(&estate).await[0], "waiting held");
    }
}

/// Reports an idle server, and returns true if the response has this header.
async fn responds_to_reading_with(estate: &Estate, header: &str, expected: &str) -> bool {
    let body = reading(0, 5, 0, &[]).to_string();
    let (response, text) = estate.cluster.ask("POST", "/api/v1/sources/eda/readings", admin_headers(&[]), &body).await;
    assert_eq!(response.status, 204, "{text}");
    response.headers.iter().any(|(name, value)| name == header && value == expected)
}

async fn wants_early_reading(estate: &Estate) -> bool {
    responds_to_reading_with(estate, "quartermaster-next-reading", "early").await
}

#[tokio::test]
async fn only_the_reading_that_starts_a_waiting_job_says_so() {
    let estate = bound(5, 0).await;
    let short = take(&estate, 201, "a", 1).await;
    assert!(!responds_to_reading_with(&estate, "quartermaster-started-job", "true").await);

    finish(&estate, &short, None).await;
    take(&estate, 202, "", 1).await;
    for (ms, expected) in [(1_000, true), (2_000, false)] {
        estate.at(ms);
        assert_eq!(responds_to_reading_with(&estate, "quartermaster-started-job", "true").await, expected);
    }
}

#[tokio::test]
async fn since_rules_12_the_history_omits_unused_requests_and_cancelled_jobs() {
    for (rules, expected) in [(RULES_11, "2 4 1 3"), (RULES_12, "1 2 0 1")] {
        let estate = bound_under(rules, 1).await;
        let granted = take(&estate, 201, "a", 1).await;
        let served = take(&estate, 202, "b", 1).await;
        let withdrawn = take(&estate, 202, "c", 1).await;
        estate.at(1_000);
        for request in [withdrawn, granted, served] {
            return_unused(&estate, &request).await;
        }

        take(&estate, 201, "running", 1).await;
        let impatient = take(&estate, 202, "impatient", 1).await;
        finish(&estate, &impatient, None).await;
        take(&estate, 202, "mistake", 1).await;
        estate.ask(200, "POST users/admin/cancel-waiting", json!({})).await;

        let history = estate.get("seats/sim/history").await;
        assert_eq!(lines(&history["items"], &["granted", "queued", "served", "true_denials"]), [expected]);
        estate.cluster.assert_durable();
    }
}

#[tokio::test]
async fn a_seat_that_is_returned_unused_after_midnight_changes_neither_day() {
    let estate = Estate::new();
    estate.install(seats("seats", "sim", 2, 2));
    estate.ask(200, "PATCH seats/sim", json!({"lease_ms": 48 * HOUR})).await;
    let overnight = take(&estate, 201, "a", 1).await;

    estate.at(24 * HOUR);
    take(&estate, 201, "b", 1).await;
    return_unused(&estate, &overnight).await;
    assert_eq!(lines(&estate.get("seats/sim/history").await["items"], &["granted"]), ["1", "1"]);
}

#[tokio::test]
async fn early_readings_are_wanted_for_five_minutes_after_seats_were_withheld() {
    let estate = bound(5, 0).await;
    let short = take(&estate, 201, "a", 1).await;
    assert!(!wants_early_reading(&estate).await);

    finish(&estate, &short, None).await;
    for (seconds, expected) in [(1, true), (299, true), (300, false)] {
        estate.at(seconds * 1_000);
        assert_eq!(wants_early_reading(&estate).await, expected, "after {seconds} s");
    }
}

#[tokio::test]
async fn an_unused_seat_withholds_nothing_and_uses_no_requeue() {
    let estate = bound(1, 0).await;
    let mut holder = take(&estate, 201, "a", 1).await;
    let mut next = take(&estate, 202, "b", 1).await;
    take(&estate, 202, "last", 1).await;

    // Each of the two steps aside more often than a refused job could.
    for _ in 0..50 {
        return_unused(&estate, &holder).await;
        let again = take(&estate, 202, holder["client"].as_str().expect("a name"), 1).await;
        assert_eq!(json!([again["seat"], again["position"]]), json!([holder["seat"], 1]));
        holder = std::mem::replace(&mut next, again);
    }
    assert_eq!(states(&estate).await, ["a held", "b waiting", "last waiting"]);
}

#[tokio::test]
async fn an_unused_seat_is_not_passed_on_after_a_lost_race() {
    let estate = bound(2, 0).await;
    let refused = take(&estate, 201, "a", 1).await;
    let unused = take(&estate, 201, "b", 1).await;
    take(&estate, 202, "c", 1).await;

    finish(&estate, &refused, None).await;
    return_unused(&estate, &unused).await;
    assert_eq!(states(&estate).await, ["c waiting"]);
}

#[tokio::test]
async fn an_unused_licensed_seat_keeps_its_place_unless_it_was_borrowed() {
    for (is_borrowed, position) in [(false, 1), (true, 2)] {
        let estate = bound_under(NEWEST_RULES, 1).await;
        estate.install(seats("cad", "cad", 1, 0));
        estate.ask(200, "PATCH seats/cad", json!({"borrow_seats": 1})).await;
        let request = |client: &str| json!({"type": "cad", "client": client, "queue": true});
        let first = estate.ask(201, "POST sessions", request("a")).await;
        estate.ask(202, "POST sessions", request("b")).await;
        estate.ask(202, "POST sessions", request("c")).await;

        if is_borrowed {
            let id = first["seat"].as_u64().expect("an id");
            estate.run(Command::Seat(SeatCommand::Borrow { id, for_ms: 60_000 }));
        }
        return_unused(&estate, &first).await;
        estate.cluster.assert_durable();

        let again = estate.ask(202, "POST sessions", request("a")).await;
        assert_eq!(again["position"], position);
    }
}

/// Takes a seat, and returns the length of its lease in minutes, which a heartbeat must not change.
async fn lease_minutes(estate: &Estate, seat_type: &str, asks_for_short: bool) -> u64 {
    let mut headers = HeaderMap::new();
    headers.insert("authorization", basic("admin", PASSWORD).parse().expect("a header"));
    if asks_for_short {
        headers.insert("quartermaster-lease", "short".parse().expect("a header"));
    }
    let body = json!({"type": seat_type}).to_string();
    let (_, text) = estate.cluster.ask("POST", "/api/v1/sessions", headers, &body).await;
    let seat: Seat = serde_json::from_str(&text).expect(&text);
    assert_eq!(seat.bound, seat_type == "sim");

    let renewed = estate.ask(200, &format!("POST sessions/{}/beat", seat.seat), json!({})).await;
    assert_eq!(renewed["ends"], json!(seat.ends));
    (seat.ends.expect("it has a lease").millis() - seat.since.millis()) / 60_000
}

#[tokio::test]
async fn a_short_lease_only_replaces_the_default_of_a_bound_type_on_request() {
    let estate = bound_under(RULES_10, 9).await;
    estate.install(seats("cad", "cad", 1, 0));
    assert_eq!(lease_minutes(&estate, "sim", true).await, 2);
    assert_eq!(lease_minutes(&estate, "sim", false).await, 15);
    assert_eq!(lease_minutes(&estate, "cad", true).await, 15);
    estate.cluster.assert_durable();

    estate.ask(200, "PATCH seats/sim", json!({"lease_ms": 600_000})).await;
    assert_eq!(lease_minutes(&estate, "sim", true).await, 10);
}

#[tokio::test]
async fn a_client_cannot_stay_first_by_claiming_refusals() {
    let estate = bound(1, 0).await;
    let greedy = take(&estate, 201, "a", 1).await;
    take(&estate, 202, "b", 1).await;
    for requeue in 1..=21 {
        finish(&estate, &greedy, Some("refused")).await;
        assert_eq!(take(&estate, 202, "a", 1).await["position"], if requeue <= 20 { 1 } else { 2 });
        read(&estate, 1, 0, &[]).await;
    }
    assert_eq!(states(&estate).await, ["b held", "a waiting"]);
    estate.cluster.assert_durable();
}

#[tokio::test]
async fn an_older_reading_does_not_replace_a_newer_one() {
    let estate = bound(10, 0).await;
    estate.at(20_000);
    read(&estate, 10, 10, &[]).await;
    read_late(&estate, 15_000, 10, 0, &[]).await;
    take(&estate, 409, "a", 1).await;
}

#[tokio::test]
async fn requests_in_the_servers_queue_come_first() {
    let estate = bound(20, 0).await;
    let first = take(&estate, 201, "a", 15).await;
    take(&estate, 202, "b", 15).await;
    read(&estate, 20, 15, &[("checked_out", "a", 15), ("queued", "desk", 10)]).await;
    finish(&estate, &first, Some("succeeded")).await;
    assert_eq!(states(&estate).await, ["b waiting"]);
}

#[tokio::test]
async fn jobs_that_share_a_seat_do_not_hide_desktops() {
    let estate = bound(5, 1).await;
    take(&estate, 201, "node", 4).await;
    read(&estate, 5, 5, &[("checked_out", "node", 4), ("checked_out", "desk", 4)]).await;
    assert_eq!(estate.get("seats/sim").await["binding"]["outside"], 4);
}

#[tokio::test]
async fn only_a_request_that_cannot_fit_is_passed() {
    let estate = bound(20, 0).await;
    let reserved = [("reserved", "GROUP cad", 6)];
    read(&estate, 20, 0, &reserved).await;
    take(&estate, 202, "huge", 16).await;
    take(&estate, 201, "small", 1).await;
    take(&estate, 202, "large", 14).await;
    take(&estate, 202, "last", 1).await;
    assert!(warns_of(&estate, "seat_request_too_large").await);

    let binding = json!({"source": "eda", "feature": "simulator", "reservations": ["group CAD"]});
    estate.ask(200, "PUT seats/sim/binding", binding).await;
    read(&estate, 20, 0, &reserved).await;
    assert_eq!(states(&estate).await, ["huge held", "small held", "large waiting", "last waiting"]);
    assert!(!warns_of(&estate, "seat_request_too_large").await);
}

#[tokio::test]
async fn a_queue_is_reported_as_blocked_only_if_outside_use_keeps_seats_idle() {
    let estate = bound(20, 0).await;
    estate.ask(200, "PATCH seats/sim", json!({"lease_ms": 900_000, "place_ms": 900_000})).await;
    take(&estate, 201, "running", 5).await;
    take(&estate, 202, "large", 16).await;
    take(&estate, 202, "small", 2).await;

    for (minutes, desktops, warns, why) in [
        (4, 8, false, "the wait is still short"),
        (5, 8, true, "the desktops leave only 12 seats"),
        (6, 4, false, "the large job fits when the running one ends"),
        (7, 5, true, "the desktops leave only 15 seats"),
        (8, 14, false, "the small job would not fit either"),
    ] {
        estate.at(minutes * 60_000);
        read(&estate, 20, 5 + desktops, &[("checked_out", "running", 5), ("checked_out", "desk", desktops)]).await;
        assert_eq!(states(&estate).await, ["running held", "large waiting", "small waiting"]);
        assert_eq!(warns_of(&estate, "seat_queue_blocked").await, warns, "{why}");
    }
}

#[tokio::test]
async fn the_servers_queue_does_not_block_the_seats_reserved_for_jobs() {
    let estate = bound(20, 0).await;
    estate
        .ask(
            200,
            "PUT seats/sim/binding",
            json!({"source": "eda", "feature": "simulator", "reservations": ["GROUP ci"]}),
        )
        .await;
    read(&estate, 20, 7, &[("reserved", "GROUP ci", 8), ("queued", "desk", 6)]).await;
    assert_eq!(estate.get("seats/sim").await["free"], 8);
}

#[tokio::test]
async fn a_job_outlasts_the_outage_of_one_of_two_servers() {
    let estate = bound(20, 0).await;
    read(&estate, 20, 15, &[]).await;
    take(&estate, 202, "before", 12).await;
    read(&estate, 10, 0, &[]).await;
    take(&estate, 202, "during", 12).await;
    read(&estate, 20, 0, &[]).await;
    assert_eq!(states(&estate).await, ["before held", "during waiting"]);
}

#[tokio::test]
async fn status_warns_of_a_job_that_the_server_never_lists() {
    let estate = bound(10, 0).await;
    estate.ask(200, "PATCH seats/sim", json!({"lease_ms": 3_600_000})).await;
    take(&estate, 201, "node", 2).await;
    for (minutes, host, warns) in [(1, "container", false), (20, "container", true), (21, "node", false)] {
        estate.at(minutes * 60_000);
        read(&estate, 10, 2, &[("checked_out", host, 2)]).await;
        assert_eq!(warns_of(&estate, "seats_unmatched").await, warns, "{minutes}");
    }
}

/// Runs these jobs of the administrator for ten minutes, next to another user's, and returns the figures about them.
async fn figures(jobs: &[u64], must_wait: bool) -> Value {
    let estate = bound(20, 0).await;
    estate.ask(201, "POST users", json!({"name": "lab", "password": PASSWORD, "roles": ["seat_holder"]})).await;
    estate.ask(200, "PUT user-groups/team", json!({"members": ["admin"]})).await;
    for (principal, seats) in [("user:admin", 4), ("group:team", 8), ("user:lab", 6)] {
        estate.ask(200, &format!("PUT seats/sim/reservations/{principal}"), json!({"seats": seats})).await;
    }
    estate.ask(200, "PATCH seats/sim", json!({"place_ms": 900_000})).await;
    estate.ask_as("lab", 201, "POST sessions", json!({"type": "sim"})).await;

    read(&estate, 20, if must_wait { 20 } else { 0 }, &[]).await;
    let mut seats = Vec::new();
    for tokens in jobs {
        seats.push(take(&estate, if must_wait { 202 } else { 201 }, "node", *tokens).await);
    }
    read(&estate, 20, 0, &[]).await;
    let during = estate.get("seats/sim").await;
    estate.cluster.assert_durable();

    estate.at(600_000);
    for seat in &seats {
        finish(&estate, seat, Some("succeeded")).await;
    }
    let total: u64 = jobs.iter().sum();
    let today = "from=2026-11-22&to=2026-11-22";
    let statement = estate.get(&format!("statement?{today}&type=sim&cost={}", total + 1)).await;
    let demand = &estate.get(&format!("renewals?{today}")).await["seat_types"][0];
    json!({
        "kept": [during["kept"], estate.get("seats/sim").await["kept"]],
        "reservations": during["reservations"],
        "peaks": [estate.get("seats/sim/history").await["items"][0]["peak_seats"], demand["peak_used"]],
        "levels": demand["levels"],
        "bill": lines(&statement["seat_types"][0]["users"], &["name", "cost_cents"]),
    })
}

#[tokio::test]
async fn a_job_of_n_tokens_counts_like_n_jobs_of_one() {
    for (tokens, must_wait) in [(3, false), (7, true), (12, false), (14, true)] {
        let one_job = figures(&[tokens], must_wait).await;
        assert_eq!(one_job, figures(&Vec::from_iter((0..tokens).map(|_| 1)), must_wait).await);
        assert_eq!(one_job["kept"], json!([17 - tokens.min(12), 17]));
        assert_eq!(one_job["peaks"], json!([tokens + 1, tokens + 1]));
        assert_eq!(one_job["bill"], json!([format!("admin {tokens}00"), "lab 100", "(outside the queue) 0"]));
    }
}
