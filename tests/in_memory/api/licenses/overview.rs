//! The responses from which `status --all` and the Today screen show what is owned, its use and its expiry.

use quartermaster_core::domain::license::Format::{Elastic, Native, Nuix, Redis, Splunk};
use serde_json::json;

use super::{LATER, Site, TOMORROW, claims, key, with};
use crate::api::estate::{DAY, lines};

#[tokio::test]
async fn the_next_expiry_skips_a_license_that_is_renewed_in_full() {
    for (renewed, expected) in [(5, LATER), (4, TOMORROW)] {
        let site = Site::new().await;
        site.install(Native, claims(Native, 5, TOMORROW)).await;
        site.install(Native, with(claims(Native, renewed, LATER), "starts", "2026-11-24")).await;
        let expiry = lines(&site.estate.get("license-use").await["items"], &["next_expiry"]).concat();
        assert!(expiry.starts_with(expected), "{expiry}");
    }
}

#[tokio::test]
async fn the_use_of_a_license_is_found_by_its_short_id() {
    let site = Site::new().await;
    site.install(Nuix, claims(Nuix, 5, LATER)).await;
    let id = site.install(Redis, claims(Redis, 5, LATER)).await.id;
    for (wanted, expected) in [(&id[..], "shards"), (&id[..12], "shards"), (&id[1..13], ""), ("", "")] {
        let rows = site.estate.get(&format!("license-use?license={wanted}")).await;
        assert_eq!(lines(&rows["items"], &["name"]).concat(), expected, "{wanted}");
    }
}

#[tokio::test]
async fn a_distrusted_license_is_named_beside_a_valid_one_until_it_expires() {
    let site = Site::new().await;
    site.install(Elastic, claims(Elastic, 5, LATER)).await;
    let id = site.install(Native, claims(Native, 5, TOMORROW)).await.id;
    assert_eq!(site.attention("license_untrusted", "name").await, [""; 0]);

    site.estate.ask(204, &format!("DELETE keys/{}", key(Native).public().unwrap().id()), json!({})).await;
    assert_eq!(site.attention("license_untrusted", "name").await, [id]);
    site.estate.run_until(3 * DAY);
    assert_eq!(site.attention("license_untrusted", "name").await, [""; 0]);
}

#[tokio::test]
async fn an_exceeded_level_names_its_product_and_does_not_return_after_silence() {
    let site = Site::new().await;
    site.install(Elastic, claims(Elastic, 5, LATER)).await;
    site.report_levels(json!({"nodes": 9})).await;
    assert_eq!(site.attention("limit_exceeded", "text").await, ["Elasticsearch nodes: 9 in use, but licenses allow 5"]);

    site.estate.run_until(DAY);
    site.report_levels(json!({})).await;
    assert_eq!(site.attention("limit_exceeded", "text").await, [""; 0]);
    let slave = site.estate.get("slaves/db-1").await;
    assert_eq!((&slave["levels"], &slave["state"]), (&json!({}), &json!("active")));
}

#[tokio::test]
async fn the_fullest_meter_has_the_largest_share_and_no_outdated_value() {
    let estate = Site::new().await.estate;
    let meters = [
        ("large", Some(100), Some(50)),
        ("small", Some(4), Some(3)),
        ("unlimited", None, Some(900)),
        ("unread", Some(1), None),
    ];
    let meters = meters.map(
        |(name, limit, used)| json!({"name": name, "unit": "seats", "daily": false, "limit": limit, "used": used}),
    );
    estate.ask(204, "POST sources/eda/readings", json!({"kind": "flexnet", "licenses": [], "meters": meters})).await;

    let fullest =
        async || lines(&estate.get("sources?fullest_meter=true").await["items"][0]["meters"], &["name", "used"]);
    assert_eq!(fullest().await, ["small 3"]);
    estate.run_until(DAY);
    assert_eq!(fullest().await, ["large null"]);
}

#[tokio::test]
async fn a_copy_without_reported_use_is_not_called_enough() {
    for (format, amounts, expected) in [
        (Native, json!({"quota": 5}), "enough"),
        (Native, json!({"seats": [{"type": "review", "count": 5}]}), "enough"),
        (Splunk, json!({"quota": 5}), "unknown"),
        (Nuix, json!({"shortname": "review", "count": 5}), "unknown"),
    ] {
        let site = Site::new().await;
        let claim = match format {
            Splunk => "expiration_time",
            Nuix => "expiry",
            _ => "expires",
        };
        site.install(format, with(amounts, claim, "2026-12-12")).await;
        site.estate.run_until(4 * DAY);
        let renewals = site.estate.get("renewals?from=2026-11-23&to=2026-11-24").await;
        assert_eq!(renewals["licenses"][0]["verdict"]["result"], expected, "{renewals}");
    }
}
