//! Takes a license of each format through its life, and compares the vendor's API, the native API and the metrics.

use quartermaster_core::domain::license::Format;
use serde_json::{Value, json};

use super::{LATER, Site, TOMORROW, claims};
use crate::api::estate::{DAY, lines};
use crate::api::fixture::PASSWORD;

/// Each format, with the vendor, the kind and the name of what it limits.
const FORMATS: [(Format, [&str; 3]); 6] = [
    (Format::Native, ["native", "quota_bytes", "enterprise"]),
    (Format::Splunk, ["splunk", "quota_bytes", "enterprise"]),
    (Format::Elastic, ["elastic", "level", "nodes"]),
    (Format::Redis, ["redis", "level", "shards"]),
    (Format::Immuta, ["immuta", "accounts", ""]),
    (Format::Nuix, ["nuix", "seats", "review"]),
];

#[tokio::test]
async fn all_views_agree_at_each_step_of_each_format() {
    for (format, labels @ [_, kind, _]) in FORMATS {
        let site = Site::new().await;
        let check = async |step, used, limit| check(&site, format, labels, step, used, limit).await;
        let unused = (kind != "level").then_some(0);

        let first = site.install(format, claims(format, 5, LATER)).await;
        assert_eq!(first.warnings, [""; 0], "{format:?}");
        check("install", unused, 5).await;

        use_three(&site, format).await;
        check("use", Some(3), 5).await;

        let smaller = site.replace(&first, format, claims(format, 3, LATER)).await;
        assert!(smaller.warnings[0].replace(" bytes", "").ends_with("from 5 to 3"), "{:?}", smaller.warnings);
        check("downgrade", Some(3), 3).await;

        let warnings = site.replace(&smaller, format, claims(format, 2, TOMORROW)).await.warnings;
        assert!(warnings[0].starts_with("the new license expires at 2026-11-23"), "{warnings:?}");
        assert!(warnings[1].replace(" bytes", "").ends_with("from 3 to 2, below the 3 in use"), "{warnings:?}");
        check("excess", Some(3), 2).await;

        // Only accounts last that long. Levels lapse, leases end, and bytes count for a day.
        site.estate.run_until(3 * DAY);
        let remaining = if format == Format::Immuta { Some(3) } else { unused };
        check("expiry", remaining, 0).await;

        assert_eq!(site.install(format, claims(format, 6, LATER)).await.warnings, [""; 0], "{format:?}");
        check("renewal", remaining, 6).await;
    }
}

async fn use_three(site: &Site, format: Format) {
    for count in 1..=3 {
        match format {
            Format::Elastic => site.report_levels(json!({"nodes": count})).await,
            Format::Redis => site.report_levels(json!({"ram_shards": count})).await,
            Format::Immuta => site.estate.reporter(&format!("user-{count}"), None).await,
            Format::Nuix => assert_eq!(nuix_login(site, Value::Null).await, "review"),
            _ => site.estate.report("web-1", 1).await,
        }
    }
}

/// Logs in without naming a type, and returns the type of the seat.
async fn nuix_login(site: &Site, workers: Value) -> Value {
    let body = json!({"username": "admin", "password": PASSWORD, "workers": workers}).to_string();
    site.send("admin", "PUT /authenticatedUsers/login", &body).await.1["licenseShortName"].take()
}

async fn check(site: &Site, format: Format, labels: [&str; 3], step: &str, used: Option<u64>, limit: u64) {
    let [vendor, kind, name] = labels;
    let cell = format!("{vendor}, {step}");

    let native = lines(&site.estate.get("license-use").await["items"], &["vendor", "kind", "name", "used", "limit"]);
    assert_eq!(
        native,
        [format!("{} {kind} {name} {} {limit}", vendor.replace("native", "null"), json!(used))],
        "{cell}"
    );

    let metrics = site.estate.cluster.scrape().await;
    let gauge = |metric: &str| -> Option<u64> {
        let series = format!(r#"quartermaster_licensed_{metric}{{vendor="{vendor}",kind="{kind}",name="{name}"}} "#);
        metrics.lines().find_map(|line| line.strip_prefix(&series)?.parse().ok())
    };
    assert_eq!((gauge("in_use"), gauge("limit")), (used, Some(limit)), "{cell}");

    let exceeded = if kind == "quota_bytes" { "stack_over_quota" } else { "limit_exceeded" };
    // The excess of a stack stays for some days, because nothing is reported after it.
    let was_exceeded = kind == "quota_bytes" && ["expiry", "renewal"].contains(&step);
    assert_eq!(site.attention(exceeded, "text").await.len(), usize::from(used > Some(limit) || was_exceeded), "{cell}");

    // The vendors' APIs cannot express an unknown use. Nuix shows free seats instead, and Elasticsearch no use at all.
    let shown_use = match format {
        Format::Nuix => json!(limit.saturating_sub(used.unwrap_or(0))),
        Format::Elastic => Value::Null,
        _ => json!(used.unwrap_or(0)),
    };
    assert_eq!(vendor_view(site, format).await, json!([shown_use, limit]), "{cell}");
}

/// Returns the use and the limit in the vendor's API. The limit of an expired license is taken as 0.
async fn vendor_view(site: &Site, format: Format) -> Value {
    let get = async |path: &str| site.send("admin", &format!("GET {path}"), "").await.1;
    let unless = |is_expired: bool, limit: &Value| if is_expired { json!(0) } else { limit.clone() };
    match format {
        Format::Elastic => {
            let license = &get("/_license").await["license"];
            json!([null, unless(license["status"] == "expired", &license["max_nodes"])])
        }
        Format::Redis => {
            let license = get("/v1/license").await;
            json!([license["ram_shards_in_use"], unless(license["expired"] == true, &license["shards_limit"])])
        }
        Format::Immuta => {
            let status = get("/admin/license/licenseStatus").await;
            json!([status["activeUserCount"], status["hardSeats"]])
        }
        Format::Nuix => {
            let types = get("/licenses").await;
            json!(["count", "configuredCount"].map(|field| unless(types == json!([]), &types[0][field])))
        }
        _ => {
            let usage = &get("/services/licenser/usage?output_mode=json").await["entry"][0]["content"];
            json!([usage["slaves_usage_bytes"], usage["quota"]])
        }
    }
}

#[tokio::test]
async fn a_slave_that_reports_only_levels_needs_no_pool() {
    let site = Site::new().await;
    site.install(Format::Redis, claims(Format::Redis, 24, LATER)).await;
    assert_eq!(site.estate.get("license-use").await["items"][0]["text"], "unknown use of 24 shards");
    site.report_levels(json!({"ram_shards": 23})).await;
    assert_eq!(site.estate.get("license-use").await["items"][0]["text"], "23 of 24 shards");

    for (state, orphans) in [("active", 0), ("orphan", 1)] {
        assert_eq!(lines(&site.estate.get(&format!("slaves?state={state}")).await["items"], &["state"]), [state]);
        assert_eq!(site.attention("orphan_slave", "text").await.len(), orphans);
        assert!(site.estate.cluster.scrape().await.contains(&format!("slaves{{state=\"orphan\"}} {orphans}\n")));
        site.estate.report("db-1", 1).await;
    }
}

#[tokio::test]
async fn a_login_that_asks_for_workers_prefers_a_type_that_has_them() {
    let site = Site::new().await;
    site.install(Format::Native, json!({"seats": [{"type": "cad", "count": 2}]})).await;
    site.install(Format::Nuix, json!({"shortname": "review", "count": 1, "workers": 4})).await;

    assert_eq!(nuix_login(&site, Value::Null).await, "cad");
    assert_eq!(nuix_login(&site, json!(2)).await, "review");
    assert_eq!(nuix_login(&site, json!(2)).await, "cad", "no login is refused while a seat is free");
}
