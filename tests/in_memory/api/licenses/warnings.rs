//! The warnings of writes that change licenses.

use std::assert_matches;

use quartermaster_core::domain::license::Format::{Elastic, Immuta, Native, Redis, Splunk};
use quartermaster_core::domain::state::{NEWEST_RULES, RULES_17};
use serde_json::json;

use super::{LATER, Site, TOMORROW, claims, warnings, with};
use crate::api::estate::{DAY, REST, lines};
use crate::api::fixture::PASSWORD;

#[tokio::test]
async fn a_second_license_of_a_product_names_the_one_that_it_supersedes() {
    let site = Site::new().await;
    let first = site.install(Redis, claims(Redis, 24, LATER)).await;
    site.report_levels(json!({"ram_shards": 23})).await;
    let found = site.install(Redis, claims(Redis, 4, LATER)).await.warnings;
    assert!(
        found[0].contains(&format!("supersedes license Redis Enterprise for Acme ({})", &first.id[..8])),
        "{found:?}"
    );
    assert_eq!(found[1..], ["shards drop from 24 to 4, below the 23 in use"]);

    let platinum = site.install(Elastic, claims(Elastic, 12, LATER)).await;
    let gold = site.replace(&platinum, Elastic, with(claims(Elastic, 12, LATER), "type", "gold")).await;
    assert_eq!(gold.warnings, ["the edition drops from Elasticsearch platinum to gold, which has fewer features"]);
    assert_eq!(site.replace(&gold, Elastic, claims(Elastic, 12, LATER)).await.warnings, [""; 0]);
}

#[tokio::test]
async fn a_replaced_license_is_always_named_and_only_a_loss_or_another_owner_is_a_warning() {
    let expires = "2028-02-10";
    let formats = [(Redis, "owner"), (Elastic, "issued_to")];
    for ((format, licensee), rules) in formats.into_iter().flat_map(|one| [(one, RULES_17), (one, NEWEST_RULES)]) {
        let replaces = if rules == RULES_17 { "removes license" } else { "supersedes license" };
        for (second, expected) in [
            (claims(format, 24, LATER), None),
            (claims(format, 30, expires), None),
            (claims(format, 4, LATER), Some("drop from 24 to 4")),
            (claims(format, 24, "2027-01-01"), Some("earlier than the one that it replaces")),
            (with(claims(format, 24, LATER), licensee, "Acme Labs"), Some(replaces)),
        ] {
            let site = Site::under(rules).await;
            let first = site.install(format, claims(format, 24, expires)).await;
            let document = site.sign(format, &second);

            let (plain, _) = site.send("admin", "POST /api/v1/dry-run/licenses", &document).await;
            assert!(warnings(&plain)[0].contains(replaces), "an older client only shows warnings");

            for path in ["dry-run/licenses", "licenses"] {
                let (response, body) =
                    site.send("admin", &format!("POST /api/v1/{path}?shows_replaced=true"), &document).await;
                assert_eq!(lines(&body["replaced"], &["id"]), [&*first.id]);
                let found = warnings(&response);
                assert_eq!(found.len(), expected.iter().len(), "{second}: {found:?}");
                assert!(found.concat().contains(expected.unwrap_or_default()), "{second}: {found:?}");
            }
        }
    }
}

#[tokio::test]
async fn a_warning_can_name_an_owner_in_any_script() {
    let site = Site::new().await;
    site.install(Redis, with(claims(Redis, 24, LATER), "owner", "Müller 商事")).await;
    let found = site.install(Redis, claims(Redis, 24, LATER)).await.warnings;
    assert!(found.concat().contains("Müller 商事"), "{found:?}");
}

#[tokio::test]
async fn a_smaller_volume_names_its_pools() {
    let site = Site::new().await;
    let first = site.install(Native, json!({"quota": "100GB"})).await;
    site.estate.pool("web", 60 << 30, "web-1").await;
    assert_eq!(
        site.replace(&first, Native, json!({"quota": "50GB"})).await.warnings,
        [
            "the quota of stack enterprise drops from 100 GB to 50 GB",
            "stack enterprise has 50 GB, but 60 GB is allocated to its pools",
            &format!("the effective quota of pool {REST} drops from 40 GB to 0 B"),
            "the effective quota of pool web drops from 60 GB to 50 GB",
        ]
    );
}

#[tokio::test]
async fn warnings_are_bounded_and_reveal_no_pool_to_a_mere_installer() {
    let site = Site::new().await;
    let license = site.install(Native, json!({"quota": "100GB"})).await;
    for number in 0..40 {
        site.estate.pool(&format!("pool-{number}"), 1 << 30, &format!("slave-{number}")).await;
    }
    site.estate.ask(200, "PUT roles/installer", json!({"rights": ["install_licenses"]})).await;
    site.estate.ask(201, "POST users", json!({"name": "buyer", "password": PASSWORD, "roles": ["installer"]})).await;

    let request = format!("POST /api/v1/dry-run/licenses/{}/replace", license.id);
    let document = site.sign(Native, &json!({"quota": 1}));
    let found = warnings(&site.send("admin", &request, &document).await.0);
    assert_eq!(found[6..], ["this change has 37 more such effects"]);

    let (response, _) = site.send("buyer", &request, &document).await;
    assert_eq!(warnings(&response), ["this change affects limits or pools; the details need the `view` permission"]);
}

#[tokio::test]
async fn a_stack_that_takes_the_unlisted_slaves_is_named_then_and_after_its_expiry() {
    let site = Site::under(quartermaster_core::domain::state::RULES_16).await;
    site.install(Native, json!({"quota": "100GB"})).await;
    assert_eq!(site.install(Native, json!({"quota": "1GB", "stack": "metrics"})).await.warnings, [""; 0]);
    assert_eq!(
        site.install(Native, json!({"quota": "1GB", "stack": "audit", "expires": TOMORROW})).await.warnings,
        ["the slaves that no pool lists move to stack audit, into pool auto_generated_pool_audit with 1 GB"]
    );

    let items = async || site.attention("unlisted_without_quota", "text").await;
    site.estate.run_until(3 * DAY);
    site.estate.pool("web", 1_000, "listed").await;
    site.estate.report("listed", 1).await;
    assert_eq!(items().await, [""; 0], "no slave is unlisted");

    site.estate.report("unlisted", 1).await;
    assert_eq!(
        items().await,
        ["the slaves that no pool lists use stack audit, which has no quota, while stack enterprise has 100 GB"]
    );
    site.estate.ask(200, "PATCH pools/auto_generated_pool_audit", json!({"slaves": []})).await;
    assert_eq!(items().await, [""; 0]);
}

#[tokio::test]
async fn a_new_restriction_to_sourcetypes_is_explained_once() {
    let site = Site::new().await;
    site.install(Native, json!({"quota": "1GB"})).await;
    let firewall = json!({"quota": "500GB", "sourcetypes": ["firewall"]});

    for (claims, expected) in [
        (with(firewall.clone(), "type", "fixed-sourcetype"), "usage is charged by slave and not by sourcetype"),
        (firewall, "can use the quota of all"),
    ] {
        let found = site.install(Splunk, claims.clone()).await.warnings;
        assert_matches!(&found[..], [text] if text.contains(expected), "{found:?}");
        assert_eq!(site.install(Splunk, claims).await.warnings, [""; 0]);
    }
}

#[tokio::test]
async fn a_future_renewal_is_compared_with_what_it_renews_and_nothing_else() {
    let site = Site::new().await;
    site.install(Native, claims(Native, 100, TOMORROW)).await;
    site.install(Immuta, claims(Immuta, 50, TOMORROW)).await;

    let renewal = with(claims(Immuta, 40, LATER), "createdAt", "2026-11-24");
    let (_, body) = site.send("admin", "POST /api/v1/dry-run/licenses?changes", &site.sign(Immuta, &renewal)).await;
    assert_eq!(
        lines(&body["changes"], &["name", "display_name", "before", "after"]),
        [
            "40 seats Immuta 40 seats null not_yet_valid",
            "40 seats Immuta 40 seats not_yet_valid valid",
            "50 seats Immuta 50 seats valid expired",
            "accounts null 50 40",
        ]
    );
    let [drop, offer] = &site.install(Immuta, renewal).await.warnings[..] else { panic!("expected two warnings") };
    assert_eq!(drop, "from 2026-11-24 00:00, accounts of this cluster drop from 50 to 40");
    assert!(offer.starts_with("license Immuta 50 seats") && offer.contains("accept-expiry"), "{offer}");
    assert_eq!(site.install(Native, with(claims(Native, 100, LATER), "starts", "2026-11-24")).await.warnings, [""; 0]);
}

#[tokio::test]
async fn a_smaller_renewal_after_a_weekend_is_a_drop() {
    let site = Site::new().await;
    site.install(Native, json!({"quota": "30GB", "expires": "2026-11-27"})).await;
    // The warnings about these pools during the gap would fill the headers.
    for number in 0..4 {
        site.estate.pool(&format!("{}-{number}", "long".repeat(15)), 6 << 30, &format!("slave-{number}")).await;
    }
    let late = site.install(Native, json!({"quota": "5GB", "starts": "2026-11-30"})).await;
    assert_eq!(
        Vec::from_iter(late.warnings.iter().filter(|text| text.contains("the quota of stack"))),
        [
            "from 2026-11-28 00:00 until 2026-11-30 00:00, the quota of stack enterprise drops from 30 GB to 0 bytes",
            "from 2026-11-30 00:00, the quota of stack enterprise drops from 30 GB to 5 GB",
        ]
    );
}

#[tokio::test]
async fn the_second_part_of_a_renewal_and_a_later_addition_take_nothing_away() {
    let site = Site::new().await;
    let seats = json!([{"type": "review", "count": 5}]);
    site.install(Native, json!({"quota": "100GB", "seats": seats, "expires": TOMORROW})).await;

    let volume = site.install(Native, json!({"quota": "100GB", "starts": "2026-11-24", "expires": LATER})).await;
    assert_eq!(volume.warnings, ["from 2026-11-24 00:00, seats of review drop from 5 to 0"]);
    assert_eq!(site.install(Native, json!({"seats": seats, "starts": "2026-11-24"})).await.warnings, [""; 0]);

    let later = site.install(Native, json!({"quota": "10GB", "starts": "2027-06-01"})).await;
    assert_eq!(later.warnings, [""; 0]);
    let (response, _) = site.send("admin", &format!("DELETE /api/v1/licenses/{}", later.id), "").await;
    assert_eq!(
        warnings(&response)[0],
        "from 2027-06-01 00:00, the quota of stack enterprise drops from 110 GB to 100 GB"
    );
}

#[tokio::test]
async fn a_renewal_that_is_too_small_and_the_special_terms_of_accounts_are_named() {
    let site = Site::new().await;
    site.install(Redis, claims(Redis, 48, TOMORROW)).await;
    site.estate.run_until(3 * DAY);
    site.report_levels(json!({"shards": 23})).await;
    let found = site.install(Redis, claims(Redis, 4, LATER)).await.warnings;
    assert_eq!(found, ["the use still exceeds the limit: 23 of 4 shards"]);

    let old = site.install(Immuta, json!({"seats": 10, "softSeats": 5, "hardDelete": true})).await;
    let found = site.replace(&old, Immuta, json!({"seats": 10})).await.warnings;
    assert!(found[0].contains("can never be added again"), "{found:?}");
    assert_eq!(found[1..], ["softSeats drop from 5 to 0"]);
}

#[tokio::test]
async fn a_license_after_a_fallback_to_free_says_how_to_use_it() {
    let site = Site::new().await;
    let old = site.install(Splunk, claims(Splunk, 1 << 40, LATER)).await;
    site.estate.pool("web", 1_000, "web-1").await;
    site.estate.ask(200, "POST groups/Free/activate", json!({})).await;
    site.estate.ask(204, &format!("DELETE licenses/{}", old.id), json!({})).await;
    site.estate.report("unlisted", 1 << 30).await;
    assert_eq!(site.attention("stack_over_quota", "remedy").await, ["install_license"]);

    let found = site.install(Splunk, claims(Splunk, 1 << 40, LATER)).await.warnings;
    assert_matches!(&found[..], [text] if text.ends_with("quartermaster group activate Enterprise"), "{found:?}");
    assert_eq!(site.attention("stack_over_quota", "command").await, ["quartermaster group activate Enterprise"]);

    let found = warnings(&site.send("admin", "POST /api/v1/groups/Enterprise/activate", "").await.0);
    assert_matches!(&found[..], [text] if text.ends_with("give a pool the slave `*`"), "{found:?}");
}

#[tokio::test]
async fn elasticsearch_says_why_a_future_license_is_invalid() {
    let site = Site::new().await;
    let document = site.sign(Elastic, &with(claims(Elastic, 12, LATER), "start_date", "2027-01-01"));
    let (response, body) = site.send("admin", "PUT /_license", &document).await;
    assert_eq!(body["license_status"], "invalid");
    assert!(warnings(&response).concat().contains("2027-01-01"), "{response:?}");
}

#[tokio::test]
async fn the_old_path_starts_a_trial_and_a_basic_license() {
    let site = Site::new().await;
    for kind in ["trial", "basic"] {
        let (_, body) = site.send("admin", &format!("POST /_xpack/license/start_{kind}?acknowledge=true"), "").await;
        assert_eq!(body[format!("{kind}_was_started")], true);
        assert_eq!(site.send("admin", "GET /_license", "").await.1["license"]["type"], kind);
    }
}
