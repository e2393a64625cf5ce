//! Every drop at an expiry warns until somebody accepts it. The cluster starts on 22 November, which is day 0.

use quartermaster_core::domain::license::Format::{self, Immuta, Native, Nuix, Splunk};
use quartermaster_core::domain::license::issuer_key::Algorithm;
use quartermaster_core::domain::state::{NEWEST_RULES, RULES_17};
use quartermaster_core::domain::time::Moment;
use quartermaster_signing::{self as signing, claims::ClaimsFile, keys::SigningKey};
use serde_json::{Value, json};

use super::{Installed, LATER, Site, claims, warnings, with};
use crate::api::estate::DAY;
use crate::api::fixture::{BEGIN, PASSWORD};

/// The old license's last day, which is day 20.
const EXPIRES: &str = "2026-12-12";
const EARLY: &str = "2026-11-21";

fn term(format: Format, amount: u64, starts: &str, expires: &str) -> Value {
    let claim = match format {
        Splunk => "creation_time",
        Immuta => "createdAt",
        Nuix => "issued",
        _ => "starts",
    };
    with(claims(format, amount, expires), claim, starts)
}

impl Site {
    /// Returns a site with last year's license for an amount of 2, and these amounts from these dates. The old license comes
    /// first.
    async fn renewed(format: Format, renewals: &[(u64, &str)]) -> (Site, Vec<Installed>) {
        let site = Site::new().await;
        let mut licenses = vec![site.install(format, term(format, 2, "2025-12-13", EXPIRES)).await];
        for &(amount, starts) in renewals {
            licenses.push(site.install(format, term(format, amount, starts, LATER)).await);
        }
        (site, licenses)
    }

    async fn accept(&self, license: &Installed) -> (Value, Vec<String>) {
        let (response, body) =
            self.send("admin", &format!("POST /api/v1/licenses/{}/accept-expiry", license.id), "").await;
        assert_eq!(response.status, 200, "{body}");
        (body["items"][0].clone(), warnings(&response))
    }

    async fn remove(&self, license: &Installed) {
        self.estate.ask(204, &format!("DELETE licenses/{}", license.id), json!({})).await;
    }

    /// Goes on to each day, and returns whether the old license warns then. All views must agree on that.
    async fn warns_on<const N: usize>(&self, days: [u64; N]) -> [bool; N] {
        let mut results = [false; N];
        for (day, warns) in days.into_iter().zip(&mut results) {
            self.estate.run_until(day * DAY);
            self.estate.cluster.in_memory.checkpoint();
            let (kind, level) = if day <= 20 { ("license_expiring", "WARN") } else { ("license_expired", "ERROR") };
            *warns = self.attention(kind, "severity").await.contains(&level.to_owned());

            // Splunk's API only has the licenses for volume.
            let text = self.attention(kind, "text").await.concat();
            let (_, splunk) = self.send("admin", "GET /services/licenser/messages?output_mode=json", "").await;
            assert_eq!(
                splunk.to_string().contains(&format!(" at {EXPIRES}T")),
                *warns && text.contains("quota"),
                "{splunk}"
            );
            assert!(!*warns || text.contains(&format!("({EXPIRES}T")), "{text}");
            let forecast = self.estate.get("forecast").await;
            assert_eq!(forecast.to_string().contains(&format!(r#""runs_out_at":"{EXPIRES}"#)), *warns && day <= 20);

            // Nothing covers the renewals themselves.
            let metrics = self.estate.cluster.scrape().await;
            let mut covered = metrics.lines().filter(|line| line.starts_with("quartermaster_license_covered{"));
            assert_eq!(covered.all(|line| line.ends_with(" 0")), *warns, "day {day}");
        }
        results
    }

    /// Returns the first loss in the renewal view, and who has accepted it.
    async fn listed(&self) -> String {
        let license = &self.estate.get("renewals").await["licenses"][0];
        format!(
            "{} {} {}",
            license["losses"][0]["before"], license["losses"][0]["after"], license["acceptance"]["user"]
        )
    }
}

#[tokio::test]
async fn an_early_renewal_warns_until_it_is_accepted() {
    for format in [Native, Splunk, Immuta, Nuix] {
        let (site, licenses) = Site::renewed(format, &[(2, EARLY)]).await;
        let command = format!("`quartermaster license accept-expiry {:.12}`", licenses[0].id);
        assert!(licenses[1].warnings.concat().ends_with(&command), "{:?}", licenses[1].warnings);
        assert!(site.attention("license_expiring", "next_step").await[0].ends_with(&command));
        assert_eq!((site.warns_on([0, 18]).await, site.listed().await), ([true; 2], "4 2 null".into()), "{format:?}");

        site.accept(&licenses[0]).await;
        assert_eq!((site.warns_on([19, 21, 50]).await, site.listed().await), ([false; 3], r#"4 2 "admin""#.into()));
        assert_eq!((site.warns_on([51]).await, site.listed().await), ([false], "null null null".into()));
        assert_eq!(site.attention("license_expired", "severity").await, [""; 0]);
    }
}

#[tokio::test]
async fn only_a_full_renewal_that_is_at_most_a_day_early_is_no_drop() {
    let cases: [(&[_], _); 8] = [
        (&[(2, "2026-12-13")], [false; 2]),
        (&[(2, "2026-12-12")], [false; 2]),
        (&[(1, "2026-12-12"), (1, "2026-12-13")], [false; 2]),
        (&[(2, "2026-12-11T23:59:58Z")], [true; 2]),
        (&[(1, "2026-12-12")], [true; 2]),
        (&[(3, EARLY)], [true; 2]),
        (&[(2, "2026-12-13T00:00:01Z")], [true, false]),
        (&[(2, "2026-12-20")], [true; 2]),
    ];
    for (renewals, expected) in cases {
        assert_eq!(Site::renewed(Splunk, renewals).await.0.warns_on([0, 21]).await, expected, "{renewals:?}");
    }
}

#[tokio::test]
async fn an_import_names_only_the_listed_expiries_of_its_amount() {
    let site = Site::new().await;
    let offers = |license: Installed| {
        let hints = license.warnings.into_iter().filter(|text| text.contains("accept-expiry"));
        Vec::from_iter(hints.map(|text| text.split_once("), ").expect("an amount").1.to_owned()))
    };
    site.install(Splunk, term(Splunk, 50, "2025-12-13", EXPIRES)).await;
    let later = site.install(Splunk, term(Splunk, 30, "2026-01-30", "2027-01-29")).await;
    assert_eq!(offers(site.install(Nuix, term(Nuix, 50, EARLY, LATER)).await), [""; 0]);
    assert_eq!(offers(site.install(Splunk, term(Splunk, 50, "2026-12-13", LATER)).await), [""; 0]);

    site.estate.run_until(45 * DAY);
    let expected = format!(
        "which grants 30 B a day to stack enterprise, still expires at 2027-01-29 23:59; if the drop is intended, run \
         `quartermaster license accept-expiry {:.12}`",
        later.id
    );
    let purchase = site.install(Splunk, term(Splunk, 20, "2027-01-01", LATER)).await;
    let reissue = site.replace(&purchase, Splunk, term(Splunk, 20, "2027-01-02", LATER)).await;
    assert_eq!([offers(purchase), offers(reissue)], [vec![expected], vec![]]);
}

#[tokio::test]
async fn the_warning_returns_if_less_would_remain_before_the_expiry() {
    let (site, licenses) = Site::renewed(Native, &[(2, EARLY), (1, EARLY)]).await;
    site.accept(&licenses[0]).await;
    site.remove(&licenses[2]).await;
    assert_eq!((site.warns_on([0]).await, site.listed().await), ([true], "4 2 null".into()));

    let again = site.install(Native, term(Native, 1, EARLY, LATER)).await;
    assert_eq!(site.warns_on([1]).await, [false]);
    site.remove(&again).await;
    assert_eq!(site.warns_on([20, 21]).await, [true; 2]);

    // Once the license has expired, its acceptance is final.
    let (site, licenses) = Site::renewed(Native, &[(2, EARLY), (1, EARLY)]).await;
    site.accept(&licenses[0]).await;
    site.estate.run_until(21 * DAY);
    site.remove(&licenses[2]).await;
    assert_eq!(site.warns_on([22]).await, [false]);

    site.estate.ask(204, &format!("DELETE licenses/{}/accept-expiry", licenses[0].id), json!({})).await;
    assert_eq!(site.warns_on([23]).await, [true]);
}

#[tokio::test]
async fn use_that_would_not_fit_warns_until_the_expiry_or_another_acceptance() {
    for accepts_again in [false, true] {
        let (site, licenses) = Site::renewed(Splunk, &[(2, EARLY)]).await;
        site.accept(&licenses[0]).await;
        site.estate.run_until(DAY);
        site.estate.report("web-1", 2).await;
        assert_eq!(site.warns_on([2]).await, [false]);

        site.estate.report("web-1", 3).await;
        assert_eq!((site.warns_on([2, 3]).await, site.listed().await), ([true; 2], "4 2 null".into()));
        let text = site.attention("license_expiring", "text").await.concat();
        let cause =
            "admin accepted that on 2026-11-22, but the use since then would not fit: 3 B a day in stack enterprise";
        assert!(text.ends_with(cause), "{text}");

        if accepts_again {
            site.accept(&licenses[0]).await;
        }
        site.estate.run_until(4 * DAY);
        site.estate.report("web-1", 4).await;
        assert_eq!(site.warns_on([20, 21]).await, [!accepts_again, false]);
    }
}

#[tokio::test]
async fn an_acceptance_covers_only_a_shortage_that_existed_at_that_moment() {
    for (rules, before, warns) in [(RULES_17, 1, true), (RULES_17, 3, false), (NEWEST_RULES, 1, true)] {
        let site = Site::under(rules).await;
        let old = site.install(Splunk, term(Splunk, 2, "2025-12-13", EXPIRES)).await;
        site.install(Splunk, term(Splunk, 2, EARLY, LATER)).await;
        site.estate.report("web-1", before).await;
        site.accept(&old).await;
        assert_eq!(site.warns_on([0]).await, [false]);

        site.estate.report("web-1", 4).await;
        assert_eq!(site.warns_on([0, 2]).await, [warns; 2], "{rules:?} {before}");
        site.accept(&old).await;
        assert_eq!(site.warns_on([2, 3]).await, [false; 2]);
    }
}

#[tokio::test]
async fn a_long_list_of_lost_features_is_counted_in_texts_and_whole_in_data() {
    let site = Site::new().await;
    let features = Vec::from_iter((1..=11).map(|number| format!("f{number:02}")));
    site.install(Splunk, with(term(Splunk, 2, "2025-12-13", EXPIRES), "features", features)).await;
    site.install(Splunk, with(term(Splunk, 2, "2026-12-13", LATER), "features", json!(["other"]))).await;

    let text = site.attention("license_expiring", "text").await.concat();
    assert!(text.ends_with("f05 ends; and 6 more features"), "{text}");
    assert_eq!(site.estate.get("renewals").await["licenses"][0]["losses"].as_array().unwrap().len(), 11);
    let (_, csv) = site.send("admin", "GET /api/v1/renewals?format=csv", "").await;
    assert!(csv.to_string().contains("f11") && csv.to_string().contains("Splunk Logs"), "{csv}");
}

#[tokio::test]
async fn seats_accounts_and_levels_outgrow_an_early_acceptance_too() {
    for (format, expected) in
        [(Nuix, "1 seat of review"), (Immuta, "1 account of this cluster"), (Format::Redis, "1 shard")]
    {
        let site = Site::new().await;
        let license = site.install(format, claims(format, 2, "2026-12-31")).await;
        site.accept(&license).await;
        site.estate.run_until(10 * DAY);
        assert_eq!(site.attention("license_expiring", "text").await, [""; 0], "{format:?}");

        match format {
            Nuix => _ = site.estate.ask(201, "POST sessions", json!({"type": "review"})).await,
            Immuta => {
                _ = site
                    .estate
                    .ask(201, "POST users", json!({"name": "u", "password": PASSWORD, "roles": ["viewer"]}))
                    .await
            }
            _ => site.report_levels(json!({"shards": 1})).await,
        }
        let text = site.attention("license_expiring", "text").await.concat();
        assert!(text.ends_with(&format!("would not fit: {expected}")), "{text}");

        site.accept(&license).await;
        site.estate.run_until(11 * DAY);
        site.report_levels(json!({"shards": 1})).await;
        assert_eq!(site.attention("license_expiring", "text").await, [""; 0], "{format:?}");
    }
}

#[tokio::test]
async fn a_replacement_keeps_the_acceptance_only_with_the_same_expiry_and_no_more() {
    for (amount, expires, is_kept) in
        [(2, EXPIRES, true), (1, EXPIRES, true), (3, EXPIRES, false), (2, "2026-12-11", false)]
    {
        let (site, licenses) = Site::renewed(Splunk, &[(2, EARLY)]).await;
        site.accept(&licenses[0]).await;
        let copy = with(term(Splunk, amount, "2025-12-13", expires), "label", "Copy");
        let told = site.replace(&licenses[0], Splunk, copy).await.warnings.concat();
        assert_eq!(site.attention("license_expiring", "kind").await.is_empty(), is_kept, "{amount} {expires}");
        assert_eq!(
            [told.contains("keeps the acceptance"), told.contains("does not keep the acceptance")],
            [is_kept, !is_kept],
            "{told}"
        );
    }
}

#[tokio::test]
async fn a_merger_keeps_the_acceptance_only_if_all_of_it_was_accepted() {
    let seats = json!([{"type": "cad", "count": 10}]);
    for (accepted, is_kept) in [(0..2, true), (0..1, false), (1..2, false)] {
        let site = Site::new().await;
        let parts = [
            site.install(Native, json!({"quota": 5, "expires": EXPIRES})).await,
            site.install(Native, json!({"seats": seats, "expires": EXPIRES})).await,
        ];
        for part in &parts[accepted.clone()] {
            site.accept(part).await;
        }

        let path = format!("licenses/{},{}/replace", parts[0].id, parts[1].id);
        site.post(&path, Native, json!({"quota": 5, "seats": seats, "expires": EXPIRES})).await;
        assert_eq!(site.attention("license_expiring", "kind").await.is_empty(), is_kept, "{accepted:?}");
    }
}

#[tokio::test]
async fn a_distrusted_license_still_passes_on_its_acceptance() {
    let (site, licenses) = Site::renewed(Native, &[]).await;
    site.accept(&licenses[0]).await;
    let key = super::key(Native).public().expect("a key").id();
    site.estate.ask(204, &format!("DELETE keys/{key}"), json!({})).await;

    let other = SigningKey::generate(Algorithm::Ed25519).expect("a key");
    let public_key = other.public().expect("a key").to_pem();
    site.estate.ask(201, "POST keys", json!({"public_key": public_key, "label": "other"})).await;
    let claims = ClaimsFile(term(Native, 1, EARLY, EXPIRES).as_object().expect("an object").clone());
    let document = signing::sign(Native, &other, claims, Moment(BEGIN)).expect("valid claims");
    let (response, body) =
        site.send("admin", &format!("POST /api/v1/licenses/{}/replace", licenses[0].id), &document).await;
    assert_eq!(response.status, 201, "{body}");
    assert_eq!(site.listed().await, r#"1 0 "admin""#);
}

#[tokio::test]
async fn accepting_one_license_names_those_that_share_its_drop() {
    let (site, licenses) = Site::renewed(Splunk, &[]).await;
    let twin = site.install(Splunk, term(Splunk, 3, EARLY, EXPIRES)).await;
    site.install(Splunk, term(Splunk, 4, EARLY, "2026-12-15")).await;
    site.install(Nuix, term(Nuix, 3, EARLY, EXPIRES)).await;

    let [warning] = &site.accept(&licenses[0]).await.1[..] else { panic!("expected one warning") };
    assert!(warning.ends_with(&format!("accept-expiry {:.12}`", twin.id)), "{warning}");
    assert_eq!(site.accept(&twin).await.1, [""; 0]);
}

#[tokio::test]
async fn an_acceptance_mutes_neither_a_lockout_nor_use_over_a_limit() {
    let site = Site::new().await;
    let hard = site.install(Immuta, with(term(Immuta, 2, "2025-12-13", EXPIRES), "hardExpiration", true)).await;
    assert_eq!(site.attention("license_expiring", "can_accept").await, ["null"]);
    assert!(site.accept(&hard).await.1[0].ends_with("its expiry locks accounts out"));
    assert_eq!(site.warns_on([0, 21, 60]).await, [true; 3]);

    let (site, licenses) = Site::renewed(Splunk, &[(2, EARLY)]).await;
    assert_eq!(site.accept(&licenses[0]).await.0["losses"][0]["peak"], Value::Null);
    site.estate.report("web-1", 3).await;
    let (accepted, warnings) = site.accept(&licenses[0]).await;
    assert_eq!(accepted["losses"][0]["peak"], 3);
    assert_eq!(warnings, ["the quota of stack enterprise: only 2 B will remain, but 3 B was in use recently"]);

    site.estate.run_until(21 * DAY);
    site.estate.report("web-1", 3).await;
    assert_eq!(site.attention("stack_over_quota", "severity").await, ["WARN"]);
}

#[tokio::test]
async fn after_30_days_an_expiry_is_a_note_unless_nothing_is_licensed() {
    let (site, _) = Site::renewed(Splunk, &[(1, EARLY)]).await;
    assert_eq!((site.warns_on([50, 51]).await, site.listed().await), ([true, false], "3 1 null".into()));
    assert_eq!(site.attention("license_expired", "severity").await, ["INFO"]);

    assert_eq!(Site::renewed(Splunk, &[]).await.0.warns_on([50, 51, 400]).await, [true; 3]);
}

#[tokio::test]
async fn an_old_overlap_stays_a_note_when_its_renewal_lapses() {
    for (accepts, expected) in [(true, &["INFO"][..]), (false, &["ERROR", "INFO"])] {
        let (site, _) = Site::renewed(Splunk, &[]).await;
        let renewal = site.install(Splunk, term(Splunk, 2, EARLY, "2027-02-01")).await;
        if accepts {
            site.accept(&renewal).await;
        }
        site.estate.run_until(90 * DAY);
        assert_eq!(site.attention("license_expired", "severity").await, expected);
    }
}

#[tokio::test]
async fn the_renewal_of_a_removed_license_does_not_pass_for_that_of_its_neighbor() {
    let (site, _) = Site::renewed(Native, &[(2, EXPIRES)]).await;
    let neighbor = site.install(Native, term(Native, 2, "2025-12-12", "2026-12-11")).await;
    site.estate.run_until(20 * DAY);
    site.remove(&neighbor).await;
    assert_eq!(site.warns_on([20, 21]).await, [true; 2]);
}

#[tokio::test]
async fn bad_requests_are_refused_and_a_mere_installer_sees_no_amounts() {
    let (site, licenses) = Site::renewed(Native, &[]).await;
    let perpetual = site.install(Native, json!({"quota": 1})).await;
    let path = |ids: &str| format!("POST licenses/{ids}/accept-expiry");
    site.estate.ask(400, &path(&perpetual.id), json!({})).await;
    site.estate.ask(404, &path(&format!("{},{}", licenses[0].id, "0".repeat(64))), json!({})).await;
    site.estate.ask(400, &path(&[licenses[0].id.as_str(); 51].join(",")), json!({})).await;
    assert_eq!(site.listed().await, "3 1 null");

    site.estate.ask(200, "PUT roles/buyer", json!({"rights": ["install_licenses"]})).await;
    site.estate.ask(201, "POST users", json!({"name": "buyer", "password": PASSWORD, "roles": ["buyer"]})).await;
    assert_eq!(site.estate.ask_as("buyer", 200, &path(&licenses[0].id), json!({})).await["items"], json!([]));
    assert_eq!(site.listed().await, r#"3 1 "buyer""#);
}
