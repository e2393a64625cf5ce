//! The warnings about renewals, copies, and licenses that are added together.

use quartermaster_core::domain::license::Format::{Elastic, Immuta, Native};
use serde_json::{Value, json};

use super::{LATER, Site, claims, with};
use crate::api::estate::lines;
use crate::api::fixture::PASSWORD;

const TODAY: &str = "2026-11-22";
const JUNE_30: &str = "2027-06-30";
const JULY_1: &str = "2027-07-01";

fn seats(count: u64, starts: &str, expires: &str) -> Value {
    json!({"seats": [{"type": "cad", "count": count}], "starts": starts, "expires": expires})
}

fn brief(warnings: &[String]) -> String {
    let texts = warnings.iter().map(|text| if text.contains("accept-expiry") { "a hint" } else { text.as_str() });
    Vec::from_iter(texts).join("; ").replace(" 00:00", "").replace("2027-", "").replace(", seats of cad drop from", ":")
}

#[tokio::test]
async fn a_renewal_is_judged_from_now_through_the_day_after_its_start() {
    for (count, starts, steps, expected) in [
        (10, JULY_1, "", ""),
        (10, JUNE_30, "10 20, 20 10", ""),
        (4, TODAY, "10 14", ""),
        (4, "2027-06-29", "10 14", ""),
        (4, JUNE_30, "10 14, 14 4", "from 07-01: 10 to 4"),
        (4, JULY_1, "10 4", "from 07-01: 10 to 4"),
        (10, "2027-07-04", "10 0, 0 10", "from 07-01 until 07-04: 10 to 0"),
        (4, "2027-07-08", "10 0, 0 4", "from 07-01 until 07-08: 10 to 0; from 07-08: 10 to 4"),
    ] {
        let site = Site::new().await;
        site.install(Native, seats(10, TODAY, JUNE_30)).await;
        site.install(Native, json!({"label": "Unrelated", "quota": "1GB", "expires": JUNE_30})).await;

        let renewal = seats(count, starts, LATER);
        let (_, body) = site.send("admin", "POST /api/v1/dry-run/licenses?changes", &site.sign(Native, &renewal)).await;
        let rows = lines(&body["changes"], &["field", "before", "after"]);
        assert_eq!(Vec::from_iter(rows.iter().filter_map(|row| row.strip_prefix("seats "))).join(", "), steps);
        assert_eq!(brief(&site.install(Native, renewal).await.warnings), expected);
    }
}

#[tokio::test]
async fn a_drop_long_before_a_renewal_names_the_license_that_causes_it() {
    let site = Site::new().await;
    site.install(Native, seats(10, TODAY, JUNE_30)).await;
    site.install(Native, with(seats(5, TODAY, "2027-02-11"), "label", "Extra")).await;
    site.install(Native, json!({"label": "Unrelated", "quota": "1GB", "expires": "2027-02-11"})).await;

    let found = brief(&site.install(Native, seats(10, JULY_1, LATER)).await.warnings);
    assert!(found.starts_with("from 02-12: 15 to 10; license Extra "), "{found}");
    assert!(found.ends_with("ends then, with or without this change"), "{found}");
}

#[tokio::test]
async fn the_day_after_the_start_is_that_of_the_clusters_time_zone() {
    // The old license ends at 20:00 on 30 June in New York.
    let site = Site::new().await;
    site.estate.ask(200, "PATCH settings", json!({"zone": "America/New_York"})).await;
    site.install(Native, seats(10, TODAY, JUNE_30)).await;
    let renewal = site.install(Native, seats(4, "2027-06-29T04:00:00Z", LATER)).await;
    assert_eq!(brief(&renewal.warnings), "from 06-30 20:00: 10 to 4");
}

#[tokio::test]
async fn each_handover_is_compared_with_the_amount_before_it() {
    let old = (10, TODAY, JUNE_30);
    for (licenses, expected) in [
        (&[(10, TODAY, TODAY)][..], ""),
        (&[(10, TODAY, TODAY), (10, TODAY, LATER)], "a hint"),
        (&[(10, TODAY, TODAY), (4, TODAY, LATER)], "from 2026-11-23: 10 to 4; a hint"),
        (&[old, (4, "2027-03-01", "2027-03-01")], ""),
        (&[old, (5, JUNE_30, LATER), (5, JUNE_30, LATER)], ""),
        (&[old, (5, JULY_1, LATER), (5, "2027-07-04", LATER)], "from 07-01 until 07-04: 10 to 5"),
        (&[old, (10, JUNE_30, "2027-09-30"), (10, "2027-10-01", LATER)], ""),
        (&[old, (20, JULY_1, "2027-09-30"), (15, "2027-10-01", LATER)], "from 10-01: 20 to 15"),
    ] {
        let site = Site::new().await;
        let mut last = Vec::new();
        for (count, starts, expires) in licenses {
            last = site.install(Native, seats(*count, starts, expires)).await.warnings;
        }
        assert_eq!(brief(&last), expected, "{licenses:?}");
    }
}

#[tokio::test]
async fn replacing_a_future_license_warns_once_of_what_is_lost() {
    for has_predecessor in [false, true] {
        for (count, starts, expected) in [
            (12, JULY_1, ""),
            (4, JULY_1, "from 07-01: 10 to 4"),
            (10, "2027-07-04", "from 07-01 until 07-04: 10 to 0"),
        ] {
            let site = Site::new().await;
            if has_predecessor {
                site.install(Native, seats(10, TODAY, JUNE_30)).await;
            }
            let future = site.install(Native, seats(10, JULY_1, LATER)).await;
            assert_eq!(brief(&site.replace(&future, Native, seats(count, starts, LATER)).await.warnings), expected);
        }
    }
}

#[tokio::test]
async fn an_earlier_correction_of_a_waiting_license_names_its_drop_once() {
    let nodes = |count, starts, expires| with(claims(Elastic, count, expires), "start_date", starts);
    for (waiting, expected) in [(12, &[("01-18", 12)][..]), (10, &[("01-29", 10), ("01-18", 12)])] {
        let site = Site::new().await;
        site.install(Elastic, nodes(12, TODAY, "2027-01-28")).await;
        let second = site.install(Elastic, nodes(waiting, "2027-01-29", "2028-01-28")).await;

        let warnings = site.replace(&second, Elastic, nodes(8, "2027-01-18", "2028-01-28")).await.warnings;
        let expected = expected.iter().map(|(day, before)| {
            format!("from 2027-{day} 00:00, nodes drop from {before} to 8, and their use is unknown")
        });
        assert_eq!(warnings, Vec::from_iter(expected));
    }
}

#[tokio::test]
async fn a_series_that_overlaps_itself_is_a_warning() {
    let series = "5f0c2f3e-8d0e-4a55-9d70-0d8b3c1f6a01";
    for (uuid, starts, overlaps) in [
        (series, JULY_1, false),
        (series, "2027-06-30T23:59:59Z", false),
        ("5f0c2f3e-8d0e-4a55-9d70-0d8b3c1f6a02", TODAY, false),
        (series, TODAY, true),
        (series, "2027-03-01", true),
    ] {
        let site = Site::new().await;
        let first = site.install(Immuta, with(claims(Immuta, 20, JUNE_30), "uuid", series)).await;
        let found = site.install(Immuta, json!({"seats": 20, "uuid": uuid, "createdAt": starts})).await.warnings;
        assert_eq!(found.len(), usize::from(overlaps), "{starts}: {found:?}");
        assert!(found.iter().all(|text| text.contains(&format!("({}) have the same series id", &first.id[..8]))));
    }
}

#[tokio::test]
async fn several_licenses_are_judged_as_one_change_without_being_installed() {
    let site = Site::new().await;
    let old = site.install(Native, seats(10, TODAY, JUNE_30)).await;
    site.estate.ask(200, "PUT roles/installer", json!({"rights": ["install_licenses"]})).await;
    site.estate.ask(201, "POST users", json!({"name": "buyer", "password": PASSWORD, "roles": ["installer"]})).await;

    let planned = |count, starts| json!({"document": site.sign(Native, &seats(count, starts, LATER))});
    let smaller = with(planned(5, TODAY), "instead_of", json!([old.id]));
    let hidden = "this change affects limits or pools; the details need the `view` permission";
    for (user, licenses, added, expected) in [
        ("admin", [planned(5, JULY_1), planned(5, JULY_1)], 2, ""),
        ("admin", [smaller.clone(), planned(5, TODAY)], 2, ""),
        ("admin", [smaller, planned(3, TODAY)], 2, "seats of cad drop from 10 to 8"),
        ("admin", [json!({"document": "damaged"}), planned(5, JULY_1)], 1, "from 07-01: 10 to 5"),
        ("buyer", [planned(5, JULY_1), planned(5, JULY_1)], 2, ""),
        ("buyer", [planned(5, JULY_1), planned(3, JULY_1)], 2, hidden),
    ] {
        let (response, body) =
            site.send(user, "POST /api/v1/license-warnings", &json!({"licenses": licenses}).to_string()).await;
        assert_eq!(response.status, 200, "{body}");
        let found: Vec<String> = serde_json::from_value(body["warnings"].clone()).expect("a list");
        assert_eq!(brief(&found), expected);
        assert_eq!(body["added"].as_array().map(Vec::len), Some(added));
    }
    assert_eq!(site.estate.get("seats/cad").await["count"], 10);
    site.estate.ask(400, "POST license-warnings", json!({"licenses": vec![json!({"document": ""}); 101]})).await;
}
