//! Verdicts in cases where the granted use understates the demand. `model/verdicts` replays random histories.

use quartermaster_core::domain::license::License;
use quartermaster_core::domain::time::Moment;
use quartermaster_testkit::world::{license, seats};
use serde_json::{Value, json};

use super::estate::{DAY, Estate, HOUR, REST, lines};
use super::fixture::BEGIN;

fn expiring(license: License) -> License {
    License { expires: Moment(BEGIN + 60 * DAY), ..license }
}

/// Returns the renewal view for the second day, and the verdict on its only license.
async fn judge(estate: &Estate) -> (Value, String) {
    let renewals = estate.get("renewals?from=2026-11-23&to=2026-11-23").await;
    let verdict = lines(&json!([renewals["licenses"][0]["verdict"]]), &["result", "observed_days", "reason"]);
    (renewals, verdict.concat())
}

async fn take(estate: &Estate, status: u16, count: usize) {
    for _ in 0..count {
        estate.ask(status, "POST sessions", json!({"type": "cad"})).await;
    }
}

#[tokio::test]
async fn seats_that_were_bought_after_denials_are_needed() {
    let estate = Estate::new();
    estate.install(seats("four", "cad", 4, 0));
    estate.at(DAY);
    take(&estate, 201, 4).await;
    take(&estate, 409, 20).await;
    estate.at(2 * DAY);
    estate.install(expiring(seats("six", "cad", 6, 0)));

    let (renewals, verdict) = judge(&estate).await;
    assert!(verdict.starts_with("short 1") && verdict.contains("All seats were taken for 0.25 hours"), "{verdict}");
    assert_eq!(lines(&renewals["seat_types"], &["true_denials", "denied_users"]), ["20 1"]);
    assert!(!renewals["seat_types"][0]["text"].to_string().contains("never used"));
}

#[tokio::test]
async fn idle_reservations_count_as_demand() {
    let estate = Estate::new();
    estate.install(seats("six", "cad", 6, 0));
    estate.install(expiring(seats("four", "cad", 4, 0)));
    estate.reporter("idle", None).await;
    estate.at(DAY);
    take(&estate, 201, 1).await;
    assert!(judge(&estate).await.1.starts_with("enough 1"));

    estate.ask(200, "PUT seats/cad/reservations/user:idle", json!({"seats": 6})).await;
    assert_eq!(judge(&estate).await.1, "short 1 Too little on 1 day. The peak was 7 seats held or reserved.");
}

#[tokio::test]
async fn volume_outside_pools_is_not_ignored() {
    let estate = Estate::new();
    estate.install(expiring(license("more", 1_000)));
    estate.pool("web", 900, "s1").await;
    estate.ask(204, &format!("DELETE pools/{REST}"), json!({})).await;
    estate.at(DAY);
    estate.report("s1", 600).await;
    estate.report("unlisted", 1_448).await;

    let verdict = judge(&estate).await.1;
    assert!(verdict.starts_with("unknown 1") && verdict.contains("no pool, 2 KB was needed"), "{verdict}");
}

#[tokio::test]
async fn a_source_must_have_been_read_all_day() {
    let license = |id, expires| json!({"id": id, "label": id, "kind": "enterprise", "expires": expires, "meter": "m", "amount": 500, "unit": "bytes"});
    let reading = json!({
        "kind": "splunk",
        "licenses": [license("a", "2027-01-01T00:00:00Z"), license("b", "2030-01-01T00:00:00Z")],
        "meters": [{"name": "m", "unit": "bytes", "daily": false, "limit": 1_000, "used": 200}],
    });

    // The second day lasts from hour 14 to hour 38.
    for (gap, expected) in [(0..0, "enough 1"), (20..24, "unknown 0"), (30..40, "unknown 0")] {
        let estate = Estate::new();
        for hour in (0..42).filter(|hour| !gap.contains(hour)) {
            estate.at(hour * HOUR);
            estate.ask(204, "POST sources/vendor/readings", reading.clone()).await;
        }

        let verdict = judge(&estate).await.1;
        assert!(verdict.starts_with(expected), "{gap:?}: {verdict}");
        assert_eq!(estate.get("renewals").await["licenses"][0]["verdict"]["result"], "unknown");
    }
}

#[tokio::test]
async fn pools_that_were_created_later_do_not_make_a_quota_short() {
    let estate = Estate::new();
    estate.report("s1", 400).await;
    estate.at(DAY);
    estate.pool("web", 450, "s1").await;
    estate.pool("shop", 300, "s2").await;

    let view = "renewals?from=2026-11-22&to=2026-11-22";
    let reason = "The busiest day needed 400 B. Today's fixed-size pools (web, shop) leave 250 B for the MAX pool, which \
                  used up to 400 B.";
    let expected = json!({"result": "unknown", "reason": reason, "observed_days": 1});
    assert_eq!(estate.get(view).await["stacks"][0]["verdict"], expected);

    estate.ask(200, "PATCH pools/shop", json!({"quota": 150})).await;
    assert_eq!(estate.get(view).await["stacks"][0]["verdict"]["result"], "enough");
}
