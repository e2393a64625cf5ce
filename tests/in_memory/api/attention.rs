//! Tests for the list of items that need attention.

use quartermaster_core::domain::license::License;
use quartermaster_core::domain::time::Moment;
use quartermaster_testkit::world::license;
use serde_json::{Value, json};

use super::estate::{DAY, Estate, HOUR, lines};
use super::fixture::{BEGIN, Cluster};

async fn listed(estate: &Estate) -> Vec<String> {
    let items = estate.get("attention").await["items"].clone();
    assert!(lines(&items, &["next_step"]).iter().all(|step| !step.is_empty()), "{items}");
    lines(&items, &["kind", "name"])
}

#[tokio::test]
async fn a_new_cluster_needs_a_license_and_a_backup() {
    let cluster = Cluster::new();
    cluster.begin();
    let list: Value = serde_json::from_str(&cluster.ask_as("admin", "GET", "/api/v1/attention", "").await.1).unwrap();
    assert_eq!(lines(&list["items"], &["severity", "kind"]), ["WARN no_license", "WARN no_backup"]);
    assert_eq!(list["items"][0]["text"], "no valid license is installed");
    assert_eq!(lines(&list["items"], &["remedy"]), ["install_license", "edit_settings"]);
}

#[tokio::test]
async fn a_nearly_full_pool_is_listed_above_less_urgent_items() {
    let estate = Estate::new();
    estate.install(License { expires: Moment(BEGIN + 10 * DAY), ..license("short", 100_000) });
    estate.pool("web", 100, "a").await;
    estate.report("a", 50).await;
    estate.at(HOUR);
    estate.report("a", 48).await;
    let list = listed(&estate).await;
    assert!(list[0] == "pool_runs_out web" && list[1].starts_with("license_expiring"), "{list:?}");
    estate.report("a", 10).await;
    assert_eq!(listed(&estate).await[0], "pool_over_quota web");
}

#[tokio::test]
async fn at_most_three_items_of_one_kind_are_listed() {
    let estate = Estate::new();
    for name in ["a", "b", "c", "d", "e"] {
        estate.pool(name, 1, name).await;
        estate.report(name, 2).await;
    }
    assert_eq!(listed(&estate).await[..4], ["a", "b", "c", "null"].map(|name| format!("pool_over_quota {name}")));

    let remedies = lines(&estate.get("attention").await["items"], &["remedy", "target"]);
    assert_eq!(remedies[2..4], ["raise_quota c", "list_messages pool_over_quota"]);
}

async fn unmatched(estate: &Estate) -> Vec<String> {
    let all = lines(&estate.get("attention").await["items"], &["kind", "text"]);
    all.iter().filter_map(|line| line.strip_prefix("pool_entry_unmatched ")).map(str::to_owned).collect()
}

#[tokio::test]
async fn a_pool_gets_the_usage_of_a_host_name_in_either_order() {
    for (entry, reports_first) in [("web-1", false), ("web-1", true), ("web-*", false), ("web-*", true)] {
        let estate = Estate::new();
        if reports_first {
            estate.report("web-1", 1).await;
        }
        estate.pool("web", 100, entry).await;
        assert!(unmatched(&estate).await.is_empty());

        estate.report("web-1", 5).await;
        assert_eq!(estate.get("pools/web").await["used_bytes"], 5);
    }
}

#[tokio::test]
async fn a_pool_entry_that_matches_only_a_label_or_another_spelling_is_named() {
    let guid = "6A4D2A0C-5F0E-4B1B-9C3E-1D2B7A90F001";
    for (entry, slave, what) in [
        ("web-1", guid, "the label"),
        ("web-*", guid, "the label"),
        ("web-*", "WEB-1", "another spelling"),
        ("web-1", "web-1.example.com", "another spelling"),
    ] {
        let estate = Estate::new();
        estate.pool("web", 100, entry).await;
        for _ in 0..2 {
            estate.report_rows(slave, json!([{"bytes": 5, "host": "web-1"}])).await;
        }
        assert_eq!(estate.get("pools/web").await["used_bytes"], 0);
        assert_eq!(
            unmatched(&estate).await,
            [format!("pool web lists {entry}, which matches only {what} of slave {slave}")]
        );
        let remedies = lines(&estate.get("attention").await["items"], &["name", "remedy", "target"]);
        assert!(remedies.contains(&format!("web move_slave {slave}")), "{remedies:?}");

        estate.ask(200, "PATCH pools/web", json!({"slaves": [entry, slave]})).await;
        assert!(unmatched(&estate).await.is_empty());
    }
}

#[tokio::test]
async fn a_short_pattern_matches_names_that_sort_after_a_longer_one() {
    let estate = Estate::new();
    for (pool, pattern) in [("short", "w*"), ("long", "web-a*")] {
        estate.pool(pool, 100, pattern).await;
    }

    estate.report("web-b1", 5).await;
    estate.report("WEB-B2", 5).await;
    assert_eq!(unmatched(&estate).await, ["pool short lists w*, which matches only another spelling of slave WEB-B2"]);
}
