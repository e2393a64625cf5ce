//! A renewal that is installed in advance takes over on its day. The cluster starts on 22 November at 10:00.

use quartermaster_core::domain::cluster::restore::RestoreCluster;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::license::Format::{self, Elastic, Immuta, Native, Nuix, Redis, Splunk};
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::state::{NEWEST_RULES, RULES_16, RULES_17};
use quartermaster_core::domain::time::Moment;
use quartermaster_testkit::world::{self, system};
use serde_json::{Value, json};

use super::{Installed, LATER, Site, claims, with};
use crate::api::estate::{DAY, lines};
use crate::api::fixture::BEGIN;

const EXPIRES: &str = "2026-12-21";
const STARTS: &str = "2026-12-22";
/// The time from the cluster's start to [`STARTS`].
const START_MS: u64 = 30 * DAY - 10 * 3_600_000;

pub(super) fn renewal(format: Format, amount: u64, starts: &str) -> Value {
    let claim = match format {
        Splunk => "creation_time",
        Elastic => "start_date",
        Redis => "activation_date",
        Immuta => "createdAt",
        _ => "issued",
    };
    with(claims(format, amount, LATER), claim, starts)
}

impl Site {
    /// Returns a site with a license for 20, and its renewal.
    async fn waiting(format: Format, amount: u64, starts: &str) -> (Site, [Installed; 2]) {
        Site::waiting_under(NEWEST_RULES, format, amount, starts).await
    }

    async fn waiting_under(rules: Rules, format: Format, amount: u64, starts: &str) -> (Site, [Installed; 2]) {
        let site = Site::under(rules).await;
        let old = site.install(format, claims(format, 20, EXPIRES)).await;
        let new = site.install(format, renewal(format, amount, starts)).await;
        (site, [old, new])
    }

    /// Returns the amount in the vendor's own API, or 0 if that says that the license has expired.
    pub(super) async fn served(&self, format: Format) -> u64 {
        let (path, field) = match format {
            Splunk => ("/services/licenser/stacks/enterprise?output_mode=json", "/entry/0/content/quota"),
            Elastic => ("/_license", "/license/max_nodes"),
            Redis => ("/v1/license", "/shards_limit"),
            Immuta => ("/admin/license/licenseStatus", "/licenseSeats"),
            _ => ("/svc/licenses", "/0/configuredCount"),
        };
        let (_, body) = self.send("admin", &format!("GET {path}"), "").await;
        let has_expired = body["expired"] == true || body["license"]["status"] == "expired";
        body.pointer(field).and_then(Value::as_u64).filter(|_| !has_expired).unwrap_or(0)
    }

    pub(super) async fn has(&self, license: &Installed) -> bool {
        lines(&self.estate.get("licenses").await["items"], &["id"]).contains(&license.id)
    }
}

#[tokio::test]
async fn all_five_apis_serve_a_renewal_without_a_gap() {
    for format in [Splunk, Elastic, Redis, Immuta, Nuix] {
        let (site, [_, new]) = Site::waiting(format, 30, STARTS).await;
        assert_eq!(new.warnings, [""; 0], "{format:?}");
        site.estate.run_until(START_MS - 2_000);
        assert_eq!(site.attention("license_expiring", "text").await, [""; 0], "{format:?}");

        for (ms, amount) in [(START_MS - 1_000, 20), (START_MS - 1, 20), (START_MS, 30), (START_MS + 1, 30)] {
            site.estate.at(ms);
            assert_eq!(site.served(format).await, amount, "{format:?} at {ms}");
        }
        assert_eq!(site.attention("license_expired", "text").await, [""; 0], "{format:?}");
    }
}

#[tokio::test]
async fn a_renewal_also_takes_over_if_nobody_leads_at_its_start() {
    for format in [Splunk, Elastic, Redis, Immuta, Nuix] {
        for is_restored in [false, true] {
            let (site, _) = Site::waiting(format, 30, STARTS).await;
            site.estate.run_until(START_MS - 2_000);
            let replica = &site.estate.cluster.in_memory;
            replica.checkpoint();
            if is_restored {
                let (from, now) = (replica.view().state.cluster_id.clone(), Moment(BEGIN + START_MS + 2_000));
                let restore = RestoreCluster { from, now, ..world::restore() };
                replica.submit(system(), None, Command::RestoreCluster(Box::new(restore)));
            }
            site.estate.at(START_MS + 2_000);
            assert_eq!(site.served(format).await, 30, "{format:?}");
        }
    }
}

#[tokio::test]
async fn a_license_and_its_renewal_never_add_up() {
    for (format, rules) in [Elastic, Redis].into_iter().flat_map(|one| [(one, RULES_17), (one, NEWEST_RULES)]) {
        let (site, [old, new]) = Site::waiting_under(rules, format, 20, "2026-12-01").await;
        site.report_levels(json!({"nodes": 1, "shards": 1})).await;
        assert_eq!(new.warnings, [""; 0]);

        for (day, has_old) in [(0, true), (9, rules != RULES_17)] {
            site.estate.at(day * DAY);
            let uses = site.estate.get("license-use").await;
            let limits = lines(&uses["items"], &["limit"]);
            assert_eq!(limits.iter().filter(|limit| *limit != "1000").collect::<Vec<_>>(), ["20"], "{uses}");
            assert_eq!((site.served(format).await, site.has(&old).await), (20, has_old));
            assert_eq!(site.attention("license_expiring", "text").await, [""; 0]);
        }
    }
}

#[tokio::test]
async fn a_smaller_or_late_renewal_warns() {
    for (amount, starts, drop) in [(8, STARTS, "20 to 8"), (8, "2026-12-01", "20 to 8"), (20, "2026-12-29", "20 to 0")]
    {
        let (site, [_, new]) = Site::waiting(Redis, amount, starts).await;
        assert!(new.warnings.iter().any(|text| text.contains(drop)), "{:?}", new.warnings);
        site.estate.at(DAY);
        assert!(site.attention("license_expiring", "text").await.concat().contains(drop), "{starts}");
    }

    // Since rules 18, the longer license resumes.
    for rules in [RULES_17, NEWEST_RULES] {
        let site = Site::under(rules).await;
        site.install(Redis, claims(Redis, 20, "2031-12-31")).await;
        let warnings = site.install(Redis, renewal(Redis, 20, STARTS)).await.warnings.concat();
        assert_eq!(warnings.contains("earlier than the one that it replaces"), rules == RULES_17, "{warnings}");
    }
}

#[tokio::test]
async fn losing_the_renewal_leaves_the_license_in_force_alone() {
    for format in [Elastic, Redis] {
        for request in ["DELETE /api/v1/licenses/ID", "POST /api/v1/licenses/ID/revoke"] {
            let (site, [old, new]) = Site::waiting(format, 30, STARTS).await;
            let (response, body) = site.send("admin", &request.replace("ID", &new.id), "").await;
            assert!(response.status.is_success(), "{body}");
            site.estate.at(DAY);
            assert_eq!((site.served(format).await, site.has(&old).await, site.has(&new).await), (20, true, false));
            assert_eq!(site.attention("license_expiring", "text").await.len(), 1);
        }
    }
}

#[tokio::test]
async fn one_renewal_waits_until_a_license_outlasts_it() {
    for format in [Elastic, Redis] {
        let (site, [old, first]) = Site::waiting(format, 30, STARTS).await;
        let second = site.install(format, renewal(format, 40, STARTS)).await;
        assert_eq!([site.has(&old).await, site.has(&first).await, site.has(&second).await], [true, false, true]);

        site.install(format, claims(format, 25, EXPIRES)).await;
        assert_eq!((site.served(format).await, site.has(&second).await), (25, true));
        site.install(format, claims(format, 26, LATER)).await;
        assert_eq!((site.served(format).await, site.has(&second).await), (26, false));
    }
}

#[tokio::test]
async fn an_early_drop_is_dated_by_the_renewals_start_before_and_after_finalizing() {
    for format in [Elastic, Redis] {
        let site = Site::under(RULES_17).await;
        let old = site.install(format, claims(format, 12, "2027-05-31")).await;
        site.report_levels(json!({"nodes": 7, "shards": 7})).await;
        let new = site.install(format, renewal(format, 8, "2026-12-02")).await;

        let text = site.attention("license_expiring", "text").await.concat();
        assert!(text.contains("gives way to") && text.contains("2026-12-02") && text.contains("12 to 8"), "{text}");
        let listed = &site.estate.get("renewals").await["licenses"];
        assert_eq!(lines(listed, &["id", "expires"]), [format!("{} 2026-12-02T00:00:00.000Z", old.id)]);
        assert_eq!(listed[0]["next"]["id"], new.id);
        let uses = site.estate.get(&format!("license-use?license={}", old.id)).await;
        assert_eq!(uses["items"][0]["next_expiry"], "2026-12-02T00:00:00.000Z");
        assert_eq!(site.estate.get(&format!("license-use?license={}", new.id)).await["items"], json!([]));

        site.estate.ask(200, &format!("POST licenses/{}/accept-expiry", old.id), json!({})).await;
        let responses = || async {
            let mut all =
                vec![json!(site.served(format).await), json!(site.attention("license_expiring", "text").await)];
            for path in ["licenses", "license-use", "renewals", "forecast"] {
                all.push(site.estate.get(path).await);
            }
            all
        };
        let before = responses().await;
        site.estate.cluster.in_memory.submit(system(), None, Command::UpgradeRules { rules: NEWEST_RULES });
        assert_eq!(site.estate.cluster.in_memory.view().state.rules, NEWEST_RULES);
        assert_eq!(responses().await, before);
        let shown = site.estate.get(&format!("licenses/{}", old.id)).await;
        assert_eq!(shown["acceptance"]["expires"], "2026-12-02T00:00:00.000Z");
    }
}

#[tokio::test]
async fn an_accepted_expiry_does_not_hide_an_earlier_drop() {
    let site = Site::new().await;
    let old = site.install(Redis, claims(Redis, 12, "2027-05-31")).await;
    site.estate.ask(200, &format!("POST licenses/{}/accept-expiry", old.id), json!({})).await;
    site.estate.at(DAY);
    site.install(Redis, renewal(Redis, 8, "2026-12-02")).await;
    assert!(site.attention("license_expiring", "text").await.concat().contains("12 to 8"));

    site.estate.ask(200, &format!("POST licenses/{}/accept-expiry", old.id), json!({})).await;
    assert_eq!(site.attention("license_expiring", "text").await, [""; 0]);
}

#[tokio::test]
async fn a_vendors_put_and_rules_16_refuse_a_license_that_has_not_begun() {
    let site = Site::new().await;
    let body = json!({"license": site.sign(Redis, &renewal(Redis, 30, STARTS))});
    assert_eq!(site.send("admin", "PUT /v1/license", &body.to_string()).await.0.status, 406);

    let site = Site::under(RULES_16).await;
    let (_, body) = site.send("admin", "POST /api/v1/licenses", &site.sign(Redis, &renewal(Redis, 30, STARTS))).await;
    assert_eq!(body["error"]["code"], "license_not_yet_valid");
}

#[tokio::test]
async fn a_new_stack_takes_no_slaves_from_one_that_is_licensed_for_them() {
    for (rules, sourcetypes, day, stack) in [
        (RULES_17, json!([]), 0, "enterprise"),
        (RULES_17, json!(["itsi"]), 0, "addon"),
        (RULES_17, json!([]), 40, "addon"),
        (RULES_16, json!([]), 0, "addon"),
    ] {
        let site = Site::under(rules).await;
        site.install(Native, with(claims(Native, 100, EXPIRES), "sourcetypes", sourcetypes)).await;
        site.estate.run_until(day * DAY);
        let addon = site.install(Native, with(claims(Native, 1, LATER), "stack", "addon")).await;

        site.estate.report("web-1", 30).await;
        assert_eq!(site.estate.get(&format!("stacks/{stack}")).await["used_bytes"], 30);
        site.estate.ask(204, &format!("DELETE licenses/{}", addon.id), json!({})).await;
        assert_eq!(site.estate.get("pools").await["total"], 1);
    }
}

#[tokio::test]
async fn a_waiting_license_that_is_removed_is_named_with_its_start() {
    let (site, _) = Site::waiting(Redis, 30, "2027-01-15").await;
    let larger = site.sign(Redis, &renewal(Redis, 40, "2027-01-15"));
    let (_, body) = site.send("admin", "POST /api/v1/licenses?shows_replaced=true", &larger).await;
    assert!(body["replaced"][0]["text"].as_str().unwrap().ends_with("was to start on 2027-01-15"), "{body}");
}
