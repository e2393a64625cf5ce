//! Tests that a seat type's `available` is the number of checkouts that succeed.

use quartermaster_core::domain::license::Term;
use quartermaster_testkit::world::seats;
use serde_json::json;

use super::estate::{Estate, HOUR, lines};
use super::seat_bindings::{bound, read, take};

/// Takes seats of `sim` until one is refused, and checks the figure before each checkout.
async fn assert_grants(estate: &Estate, expected: u64) {
    for left in (0..=expected).rev() {
        assert_eq!(estate.get("seats/sim").await["available"], left);
        estate.ask(if left > 0 { 201 } else { 409 }, "POST sessions", json!({"type": "sim"})).await;
    }
}

async fn reserve(estate: &Estate, count: u64) {
    estate.ask(200, "PUT seats/sim/reservations/group:lab", json!({"seats": count})).await;
}

async fn shortages(estate: &Estate) -> Vec<String> {
    let items = lines(&estate.get("attention").await["items"], &["kind", "text"]);
    items.iter().filter_map(|item| item.strip_prefix("no_seat_free ")).map(str::to_owned).collect()
}

#[tokio::test]
async fn licensed_seats_are_limited_by_their_workers() {
    for (workers, can_choose, expected) in [(0, true, 5), (2, true, 2), (9, true, 5), (2, false, 2), (11, false, 5)] {
        let mut license = seats("seats", "sim", 5, workers);
        let Term::Seats(grant) = &mut license.terms[0] else { panic!("the license grants no seats") };
        grant.can_choose_workers = can_choose;
        let estate = Estate::new();
        estate.install(license);

        assert!(shortages(&estate).await.is_empty());
        assert_grants(&estate, expected).await;
        assert_eq!(shortages(&estate).await.len(), 1);
    }
}

#[tokio::test]
async fn reserved_seats_are_unavailable_but_a_shortage_only_if_somebody_waits() {
    let estate = Estate::new();
    estate.install(seats("seats", "sim", 5, 0));
    reserve(&estate, 3).await;
    assert_grants(&estate, 2).await;
    assert!(shortages(&estate).await.is_empty());

    estate.ask(202, "POST sessions", json!({"type": "sim", "queue": true})).await;
    assert_eq!(
        shortages(&estate).await,
        ["Seat type sim has 3 of 5 seats free but unavailable (3 reserved for group:lab), 1 waiting"]
    );
}

#[tokio::test]
async fn a_bound_type_excludes_outside_spare_and_reserved_seats() {
    let estate = bound(10, 1).await;
    read(&estate, 10, 4, json!({"desk": 4})).await;
    reserve(&estate, 2).await;
    assert_grants(&estate, 3).await;
}

#[tokio::test]
async fn free_seats_are_unavailable_behind_a_waiting_job() {
    let estate = bound(10, 0).await;
    read(&estate, 10, 8, json!({"desk": 8})).await;
    take(&estate, 202, "big", 3).await;

    assert_eq!(estate.get("seats/sim").await["free"], 2);
    assert_grants(&estate, 0).await;
    assert_eq!(
        shortages(&estate).await,
        ["no seat of sim is available: 10 issued, 8 in use outside the queue, 2 free (2 kept for request 1 of admin, \
          which needs 3 seats), 1 waiting"]
    );
}

/// Removes the first request, and checks that `status` has advised this exactly if it starts a job. Returns the items.
async fn assert_removal_helps(estate: &Estate, helps: bool) -> String {
    let attention = estate.get("attention").await.to_string();
    let id = estate.get("seats/sim/queue").await["items"][0]["seat"].clone();
    assert_eq!(attention.contains(&format!("`seat release {id}`")), helps, "{attention}");

    let used = estate.get("seats/sim").await["used"].clone();
    estate.ask(204, &format!("POST sessions/{id}/release"), json!({})).await;
    assert_eq!(estate.get("seats/sim").await["used"] != used, helps, "{attention}");
    attention
}

#[tokio::test]
async fn removing_a_bound_request_is_advised_only_if_that_starts_a_job() {
    for (outside, reserved, sizes, helps, expected) in [
        (5, 0, [16, 2, 2], true, "has 15 of 21 seats free but unavailable (15 kept for request 1"),
        (18, 0, [6, 6, 6], false, "21 issued, 18 in use outside the queue, 1 kept spare, 2 free"),
        (18, 0, [6, 6, 2], false, "buy more seats"),
        (14, 3, [6, 4, 4], false, "reduce the reservations"),
    ] {
        let estate = bound(21, 1).await;
        estate.ask(200, "PATCH seats/sim", json!({"lease_ms": 900_000, "place_ms": 900_000})).await;
        read(&estate, 21, outside, json!({"desk": outside})).await;
        reserve(&estate, reserved).await;
        for size in sizes {
            take(&estate, 202, "job", size).await;
        }

        // By now, the warning about a blocked queue gives its advice too.
        estate.at(HOUR / 10);
        read(&estate, 21, outside, json!({"desk": outside})).await;
        let attention = assert_removal_helps(&estate, helps).await;
        assert!(attention.contains(expected), "{attention}");
    }
}

#[tokio::test]
async fn removing_a_licensed_request_is_advised_only_if_that_starts_a_job() {
    for (sizes, helps) in [([4, 2], true), ([4, 3], false)] {
        let estate = Estate::new();
        estate.install(seats("seats", "sim", 5, 8));
        estate.ask(201, "POST sessions", json!({"workers": 6})).await;
        for workers in sizes {
            estate.ask(202, "POST sessions", json!({"workers": workers, "over": "refuse", "queue": true})).await;
        }

        let attention = assert_removal_helps(&estate, helps).await;
        assert_eq!(attention.contains("buy more workers"), !helps, "{attention}");
    }
}

#[tokio::test]
async fn no_seat_is_available_without_a_recent_reading() {
    let estate = bound(10, 0).await;
    estate.at(HOUR);
    assert_eq!(estate.get("seats/sim").await["available"], 0);
}

#[tokio::test]
async fn a_full_bound_type_names_its_spare_seats_only_while_they_are_idle() {
    let estate = bound(10, 2).await;
    read(&estate, 10, 10, json!({"desk": 10})).await;
    take(&estate, 202, "job", 1).await;
    assert_eq!(
        shortages(&estate).await,
        ["no seat of sim is available: 10 issued, 10 in use outside the queue, 1 waiting"]
    );

    read(&estate, 10, 9, json!({"desk": 9})).await;
    assert!(shortages(&estate).await[0].ends_with("9 in use outside the queue, 1 kept spare, 1 waiting"));
}

#[tokio::test]
async fn licensed_seats_are_kept_for_a_request_only_if_a_smaller_one_could_start() {
    for (held, purpose) in
        [(6, "3 kept for request 2 of admin, which needs 4 workers"), (8, "3 without enough workers")]
    {
        let estate = Estate::new();
        estate.install(seats("seats", "sim", 5, 8));
        reserve(&estate, 1).await;
        estate.ask(201, "POST sessions", json!({"workers": held})).await;
        estate.ask(202, "POST sessions", json!({"workers": 4, "over": "refuse", "queue": true})).await;

        let expected = format!("4 of 5 seats free but unavailable (1 reserved for group:lab; {purpose}), 1 waiting");
        assert_eq!(shortages(&estate).await, [format!("Seat type sim has {expected}")]);
        assert!(!estate.get("attention").await.to_string().contains("buy more seats"));
    }
}
