//! Routine reports wait for each other, so that they share a log entry. Nothing else waits. Time is simulated.

use hyper::HeaderMap;
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::state::{NEWEST_RULES, OLDEST_SERVED_RULES};
use serde_json::json;
use tokio::time::{Duration, Instant, sleep};

use super::estate::Estate;
use super::fixture::{PASSWORD, basic};

/// Sends a report after `delay_ms`, and returns the milliseconds from the call until its response.
async fn report(estate: &Estate, slave: &str, priority: &str, delay_ms: u64) -> u128 {
    let start = Instant::now();
    sleep(Duration::from_millis(delay_ms)).await;

    let mut headers = HeaderMap::new();
    headers.insert("authorization", basic("admin", PASSWORD).parse().unwrap());
    headers.insert("priority", priority.parse().unwrap());
    let body = json!({"slave": slave, "sequence": 1, "rows": [{"bytes": 1}]}).to_string();
    let (_, response) = estate.cluster.ask("POST", "/api/v1/usage", headers, &body).await;
    assert!(response.contains(r#""status":"accepted""#), "{response}");
    start.elapsed().as_millis()
}

/// Returns an estate in which the password has been verified once. That needs another thread, so a blocking task keeps
/// the simulated time from advancing meanwhile.
async fn estate(rules: Rules) -> Estate {
    let (_until_verified, verified) = std::sync::mpsc::sync_channel::<()>(0);
    tokio::task::spawn_blocking(move || verified.recv());

    let estate = Estate::under(rules);
    estate.get("settings").await;
    estate
}

#[tokio::test(start_paused = true)]
async fn routine_reports_leave_together_and_others_overtake_them() {
    for rules in [OLDEST_SERVED_RULES, NEWEST_RULES] {
        let estate = estate(rules).await;
        let times = tokio::join!(
            report(&estate, "a", "u=7", 10),
            report(&estate, "b", "u=3", 50),
            report(&estate, "c", "u=7", 190),
            report(&estate, "d", "u=7", 210),
        );
        assert_eq!(times, (200, 50, 200, 400));
    }
}

#[tokio::test(start_paused = true)]
async fn no_report_waits_once_an_agent_may_have_a_gate() {
    let estate = estate(NEWEST_RULES).await;
    estate.ask(204, "POST agents", json!({"host": "a", "id": "A"})).await;
    assert_eq!(report(&estate, "a", "u=7", 10).await, 10);
}

#[tokio::test(start_paused = true)]
async fn the_wait_shrinks_with_the_report_interval_but_does_not_grow_with_it() {
    for (interval_ms, expected) in [(6_000, 20), (120_000, 200)] {
        let estate = estate(NEWEST_RULES).await;
        estate.ask(200, "PATCH settings", json!({"report_interval_ms": interval_ms})).await;
        assert_eq!(report(&estate, "a", "u=7", 10).await, expected);
    }
}
