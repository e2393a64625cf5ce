//! What users are told before and after an account license expires.

use quartermaster_core::domain::license::Format::{Elastic, Immuta, Native, Nuix, Redis};
use quartermaster_presentation::health::Digest;
use quartermaster_presentation::refusal_messages::describe;
use quartermaster_types::api::{Attention, Refusal, Timestamp};
use serde_json::{Value, json};

use super::{LATER, Site, TOMORROW, claims, warnings, with};
use crate::api::estate::DAY;
use crate::api::fixture::{BEGIN, PASSWORD};

fn hard_expiry(day: &str) -> Value {
    json!({"seats": 9, "expires": day, "hardExpiration": true, "noticeOnExpire": "Call purchasing."})
}

#[tokio::test]
async fn a_lockout_is_announced_only_if_it_will_happen() {
    let smaller_renewal = with(claims(Immuta, 5, LATER), "createdAt", "2026-11-24");
    for (licenses, locks_out) in [
        (vec![claims(Immuta, 9, TOMORROW)], false),
        (vec![hard_expiry(TOMORROW), smaller_renewal], false),
        (vec![hard_expiry(TOMORROW)], true),
        (vec![hard_expiry(TOMORROW), claims(Immuta, 5, "2026-11-24")], true),
    ] {
        let site = Site::new().await;
        for claims in licenses {
            site.install(Immuta, claims).await;
        }
        site.estate.reporter("fleet", None).await;
        assert_eq!(site.attention("license_expiring", "text").await.concat().contains("locked out"), locks_out);

        site.estate.run_until(4 * DAY);
        assert_eq!(site.attention("license_expired", "text").await.concat().contains("locked out"), locks_out);
        site.estate.ask_as("fleet", if locks_out { 403 } else { 200 }, "GET whoami", json!({})).await;
    }
}

#[tokio::test]
async fn nobody_is_advised_to_remove_a_valid_license() {
    for format in [Redis, Elastic, Native] {
        let site = Site::new().await;
        site.install(format, claims(format, 5, TOMORROW)).await;
        let step = site.attention("license_expiring", "next_step").await.concat();
        assert!(step.starts_with("install a renewal"), "{step}");
        assert!(!step.contains("remove"), "{step}");
    }
}

#[tokio::test]
async fn three_earlier_expiries_hide_neither_a_lockout_nor_each_other() {
    let site = Site::new().await;
    for format in [Native, Elastic, Nuix] {
        site.install(format, claims(format, 5, TOMORROW)).await;
    }
    site.install(Immuta, hard_expiry("2026-11-25")).await;

    let attention: Attention = serde_json::from_value(site.estate.get("attention").await).unwrap();
    let digest = Digest::new(&attention.items, Timestamp::from_millis(BEGIN));
    let texts: Vec<&str> = digest.rows.iter().map(|row| &*row.worst.text).collect();
    assert!(texts.contains(&"more licenses that expire soon: 1"), "{texts:?}");
    assert!(texts.iter().any(|text| text.contains("locked out")), "{texts:?}");
}

#[tokio::test]
async fn the_notice_reaches_those_who_are_locked_out_and_ends_with_the_renewal() {
    let site = Site::new().await;
    let old = site.install(Immuta, hard_expiry(TOMORROW)).await;
    site.estate.reporter("fleet", None).await;
    site.estate.run_until(3 * DAY);

    let login = json!({"username": "fleet", "password": PASSWORD}).to_string();
    let reads =
        ["GET /api/v1/pools", "GET /services/licenser/pools", "GET /_license", "GET /v1/license", "GET /admin/license"];
    for (request, body) in reads.map(|read| (read, "")).into_iter().chain([("PUT /authenticatedUsers/login", &*login)])
    {
        let (response, body) = site.send("fleet", request, body).await;
        assert!(response.status == 403 && body.to_string().contains("Call purchasing."), "{request}: {body}");
    }

    let refusal =
        site.estate.ask(409, "POST users", json!({"name": "new", "password": PASSWORD, "roles": ["viewer"]})).await;
    let cause = format!("license Immuta 9 seats ({}) has expired", &old.id[..8]);
    assert!(refusal["error"]["message"].as_str().unwrap().ends_with(&cause), "{refusal}");

    let renewal = site.install(Immuta, claims(Immuta, 9, LATER)).await;
    assert!(!site.estate.ask_as("fleet", 200, "GET whoami", json!({})).await.to_string().contains("purchasing"));
    let (response, _) = site.send("admin", &format!("DELETE /api/v1/licenses/{}", renewal.id), "").await;
    assert!(warnings(&response)[0].contains("locked out"), "{response:?}");
}

#[tokio::test]
async fn only_licenses_for_accounts_that_have_all_expired_are_offered_for_removal() {
    let user = |name: &str| json!({"name": name, "password": PASSWORD, "roles": ["viewer"]});
    for has_smaller_one in [false, true] {
        let site = Site::new().await;
        let old = site.install(Immuta, claims(Immuta, 2, TOMORROW)).await;
        if has_smaller_one {
            site.install(Immuta, claims(Immuta, 1, LATER)).await;
        }
        for name in ["u1", "u2"] {
            site.estate.ask(201, "POST users", user(name)).await;
        }
        site.estate.run_until(2 * DAY);

        let error = site.estate.ask(409, "POST users", user("u3")).await["error"].take();
        let refusal = Refusal::from_parts("no_account_seat", &error["numbers"]).unwrap();
        let offers = [
            error["hint"].as_str().unwrap().contains("removing"),
            describe(&refusal).cli_hint().contains("license remove"),
            site.attention("limit_exceeded", "command").await[0].ends_with(&format!("license remove {:.12}", old.id)),
        ];
        assert_eq!(offers, [!has_smaller_one; 3], "{error}");

        site.estate.ask(204, &format!("DELETE licenses/{}", old.id), json!({})).await;
        site.estate.ask(if has_smaller_one { 409 } else { 201 }, "POST users", user("u3")).await;
    }
}

#[tokio::test]
async fn an_expiry_names_only_the_limits_that_a_license_states() {
    for (claims, loss) in [
        (claims(Redis, 24, TOMORROW), ": shards drop from 24 to 0"),
        (json!({"expiration_date": TOMORROW}), ": shards drop from unlimited to 0"),
    ] {
        let site = Site::new().await;
        site.install(Redis, claims).await;
        let text = site.attention("license_expiring", "text").await.concat();
        assert!(text.starts_with("license Redis Enterprise") && text.ends_with(loss), "{text}");
    }
}
