//! The renewal sheet, the verdict on a feature, and what a renewal does to the warnings and the history.

use quartermaster_core::domain::state::{NEWEST_RULES, OLDEST_SERVED_RULES};
use quartermaster_presentation::health::Digest;
use quartermaster_types::api::{Attention, Timestamp};
use serde_json::{Value, json};

use super::{MONDAY, ON_MONDAY, checkout, failure, keep_reading, reading, send, waiting, without_solver};
use crate::api::estate::{DAY, Estate, HOUR, lines};
use crate::api::fixture::BEGIN;

async fn demand(estate: &Estate) -> Value {
    estate.get(&format!("renewals?source=eda&feature=solver&{ON_MONDAY}")).await["feature"].take()
}

/// On Monday, 75 of 100 seats are in use for eight hours, beside these holders.
async fn after_monday(estate: &Estate, others: &[Value]) {
    keep_reading(estate, -1..9, &reading(100, 0, &[])).await;
    keep_reading(estate, 9..17, &reading(100, 75, &[&[checkout("ann", "desk1", 75)], others].concat())).await;
    keep_reading(estate, 17..25, &reading(100, 0, &[])).await;
}

#[tokio::test]
async fn requests_at_the_server_and_idle_reservations_count_as_demand() {
    for (others, highest, verdict) in [
        (vec![], 75, "enough"),
        (vec![waiting("reserved", 5)], 80, "enough"),
        (vec![waiting("reserved", 25)], 100, "unknown"),
        (vec![waiting("queued", 30)], 105, "short"),
    ] {
        let estate = Estate::new();
        after_monday(&estate, &others).await;

        let demand = demand(&estate).await;
        let levels = [format!("0 {}", 16 * HOUR), format!("{highest} {}", 8 * HOUR)];
        assert_eq!(lines(&demand["levels"], &["seats", "ms"]), levels);
        assert_eq!(demand["verdict"]["result"], verdict, "{demand}");

        let full_ms = if highest >= 100 { 8 * HOUR } else { 0 };
        let usage = json!({
            "peak": 75, "p99": highest, "full_ms": full_ms, "held_ms": 600 * HOUR, "last_used": "2026-11-23", "unknown_days": 0,
        });
        assert_eq!(demand["usage"], usage);
        assert_eq!(estate.get("sources/eda/days?meter=solver").await["items"][1]["demand"], highest);
    }
}

#[tokio::test]
async fn the_sheet_has_unused_features_and_only_peaks_before_the_upgrade() {
    for (rules, expected) in [
        (NEWEST_RULES, [format!("75 75 {} 2026-11-23 0", 600 * HOUR), "0 0 0 null 0".to_owned()]),
        (OLDEST_SERVED_RULES, ["75 null null 2026-11-23 1".to_owned(), "0 null null null 1".to_owned()]),
    ] {
        let estate = Estate::under(rules);
        after_monday(&estate, &[]).await;

        let sheet = estate.get(&format!("source-features?{ON_MONDAY}")).await;
        assert_eq!(lines(&sheet["items"], &["feature", "issued"]), ["solver 100", "viewer 3"]);
        let usage = Value::from_iter(sheet["items"].as_array().unwrap().iter().map(|item| item["usage"].clone()));
        assert_eq!(lines(&usage, &["peak", "p99", "held_ms", "last_used", "unknown_days"]), expected);
        assert_eq!(demand(&estate).await["verdict"]["result"], "enough");
    }
}

#[tokio::test]
async fn a_day_on_which_only_one_daemon_was_down_is_unknown_for_its_features() {
    let estate = Estate::new();
    keep_reading(&estate, -1..9, &reading(100, 0, &[])).await;
    keep_reading(&estate, 9..17, &without_solver()).await;
    keep_reading(&estate, 17..25, &reading(100, 0, &[])).await;

    let demand = demand(&estate).await;
    assert_eq!(lines(&demand["levels"], &["seats", "ms"]), [format!("0 {}", 16 * HOUR)], "a gap is not idle time");
    assert_eq!(demand["verdict"]["result"], "unknown");
    assert_eq!(
        estate.get(&format!("source-features?feature=viewer&{ON_MONDAY}")).await["items"][0]["usage"]["unknown_days"],
        0
    );
}

#[tokio::test]
async fn a_feature_that_a_renewal_drops_stops_warning_unless_it_may_have_expired_or_be_down() {
    let last_day = MONDAY + 16 * DAY + HOUR;
    for (at, is_complete, warns) in [(HOUR, true, false), (HOUR, false, true), (last_day, true, true)] {
        let estate = Estate::new();
        send(&estate, &reading(10, 0, &[])).await;
        estate.at(at);
        let mut renewed = without_solver();
        renewed["survey"]["complete"] = json!(is_complete);
        send(&estate, &renewed).await;

        let kinds = lines(&estate.get("attention").await["items"], &["kind"]);
        assert_eq!(kinds.contains(&"source_license_expiring".to_owned()), warns, "{at} {is_complete}");
        assert_eq!(lines(&estate.get("sources/eda/days?meter=solver").await["items"], &["used"]), ["0"]);
        assert_eq!(
            estate.get("source-features?feature=solver").await["items"][0]["issued"],
            if warns { 10 } else { 0 }
        );
    }
}

#[tokio::test]
async fn a_period_keeps_a_feature_that_the_server_has_since_lost() {
    let estate = Estate::new();
    after_monday(&estate, &[]).await;
    estate.run_until(40 * DAY);
    send(&estate, &without_solver()).await;

    assert_eq!(lines(&estate.get("source-features").await["items"], &["feature"]), ["viewer"]);
    assert_eq!(
        lines(&estate.get(&format!("source-features?{ON_MONDAY}")).await["items"], &["feature", "issued"]),
        ["solver 0", "viewer 3"]
    );
    assert_eq!(demand(&estate).await["verdict"]["result"], "short");
}

#[tokio::test]
async fn a_reduction_does_not_turn_the_peak_of_its_day_into_overuse() {
    for (rules, first_day) in [(NEWEST_RULES, "27 30"), (OLDEST_SERVED_RULES, "27 20")] {
        let estate = Estate::under(rules);
        keep_reading(&estate, 0..2, &reading(30, 27, &[])).await;
        keep_reading(&estate, 2..26, &reading(20, 15, &[])).await;
        assert_eq!(
            lines(&estate.get("sources/eda/days?meter=solver").await["items"], &["used", "limit"]),
            [first_day, "15 20"]
        );
    }
}

#[tokio::test]
async fn an_outage_precedes_even_an_urgent_expiry_of_its_source() {
    let estate = Estate::new();
    send(&estate, &reading(10, 0, &[])).await;
    for at in [HOUR, 15 * DAY] {
        estate.at(at);
        send(&estate, &failure()).await;

        let attention: Attention = serde_json::from_value(estate.get("attention").await).unwrap();
        let digest = Digest::new(&attention.items, Timestamp::from_millis(BEGIN + at));
        let row = digest.rows.iter().find(|row| row.worst.name.as_deref() == Some("eda")).unwrap();
        assert_eq!(
            Vec::from_iter(row.items().map(|item| item.kind.as_str())),
            ["source_failing", "source_license_expiring"]
        );
    }
}

#[tokio::test]
async fn the_gauge_of_waiting_requests_is_absent_without_a_reading() {
    let estate = Estate::new();
    send(&estate, &reading(10, 10, &[waiting("queued", 4), waiting("reserved", 1)])).await;
    let metrics = estate.cluster.scrape().await;
    for series in [r#"meter="solver"} 4"#, r#"meter="viewer"} 0"#] {
        assert!(metrics.contains(&format!("quartermaster_source_queued{{source=\"eda\",{series}\n")), "{series}");
    }

    estate.at(HOUR);
    assert!(!estate.cluster.scrape().await.contains("quartermaster_source_queued{"));
}
