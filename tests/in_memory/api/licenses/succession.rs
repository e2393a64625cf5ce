//! Licenses of Elasticsearch and Redis Enterprise stay installed, and the one in force follows from their terms.

use chrono::{Days, NaiveDate};
use proptest::collection::vec;
use proptest::prelude::*;
use quartermaster_core::domain::license::Format::{self, Elastic, Redis};
use serde_json::{Value, json};

use super::takeover::renewal;
use super::{Site, warnings, with};
use crate::api::estate::{DAY, lines};

/// The amount of both built-in licenses.
const BUILT_IN: u64 = 1_000;
const TRIAL_DAYS: u64 = 30;

/// Returns the claims of a license from one day through another. The cluster starts on day 0, at 10:00.
fn term(format: Format, amount: u64, first: u64, last: u64) -> Value {
    let date = |day| (NaiveDate::from_ymd_opt(2026, 11, 22).expect("a date") + Days::new(day)).to_string();
    let expiry = if format == Elastic { "expiry_date" } else { "expiration_date" };
    with(renewal(format, amount, &date(first)), expiry, date(last))
}

impl Site {
    async fn put(&self, format: Format, document: &str) -> u16 {
        let (response, _) = match format {
            Elastic => self.send("admin", "PUT /_license?acknowledge=true", document).await,
            _ => self.send("admin", "PUT /v1/license", &json!({"license": document}).to_string()).await,
        };
        response.status.as_u16()
    }

    async fn expiry_messages(&self) -> String {
        [self.attention("license_expiring", "text").await, self.attention("license_expired", "text").await]
            .concat()
            .concat()
    }
}

#[tokio::test]
async fn the_years_of_a_contract_follow_each_other_without_a_message() {
    for format in [Elastic, Redis] {
        let site = Site::new().await;
        let mut ids = Vec::new();
        for year in [2, 0, 1] {
            let claims = term(format, 10 + year, 365 * year, 365 * year + 364);
            let claims = if format == Redis { with(claims, "issue", year + 1) } else { claims };
            ids.push(site.install(format, claims).await.id);
        }

        for day in [0, 364, 365, 729, 730, 1_000] {
            site.estate.at(day * DAY);
            assert_eq!((site.served(format).await, site.expiry_messages().await), (10 + day / 365, String::new()));
        }
        let first = site.estate.get(&format!("licenses/{}", ids[1])).await;
        assert_eq!((&first["state"], &first["superseded_by"]), (&json!("expired"), &json!(ids[0])));

        site.estate.at(1_100 * DAY);
        let messages = site.attention("license_expired", "text").await;
        assert!(messages.len() == 1 && messages[0].contains(&ids[0][..8]), "{messages:?}");
    }
}

#[tokio::test]
async fn a_superseded_license_warns_only_if_it_resumes() {
    for (last, resumes) in [(10, true), (100, false)] {
        let site = Site::new().await;
        let old = site.install(Redis, term(Redis, 20, 0, 20)).await;
        let new = site.install(Redis, term(Redis, 20, 0, last)).await;
        assert!(new.warnings.concat().contains("supersedes"), "{:?}", new.warnings);
        assert_eq!(site.expiry_messages().await.contains(&old.id[..8]), resumes);
        assert_eq!(lines(&site.estate.get("license-use").await["items"], &["limit"])[0], "20");

        let shown = site.estate.get(&format!("licenses/{}", old.id)).await;
        assert_eq!((&shown["state"], &shown["superseded_by"]), (&json!("superseded"), &json!(new.id)));
        let (response, _) = site.send("admin", &format!("DELETE /api/v1/licenses/{}", new.id), "").await;
        let said = warnings(&response).concat();
        assert!(said.contains(&format!("({}) applies instead", &old.id[..8])), "{said}");
    }
}

#[tokio::test]
async fn only_a_lower_revision_that_has_begun_is_removed() {
    let site = Site::new().await;
    let first = site.install(Redis, with(term(Redis, 10, 0, 50), "issue", 1)).await;
    let waiting = site.install(Redis, with(term(Redis, 20, 40, 400), "issue", 2)).await;
    assert!(site.has(&first).await);

    site.install(Redis, with(term(Redis, 15, 0, 50), "issue", 3)).await;
    assert_eq!((site.has(&first).await, site.has(&waiting).await), (false, true));
}

#[derive(Debug, Clone, Copy)]
enum Step {
    Add(usize),
    Put(usize),
    Remove(usize),
    Basic,
    Trial,
    /// Moves the clock to this day, forward or back.
    Go(u64),
}

/// An installed license. Times are half days, so that a start at midnight precedes what happens on that day.
#[derive(Debug, Clone, Copy)]
struct Held {
    amount: u64,
    starts: u64,
    ends: u64,
    installed: u64,
}

/// The manual's rules, with the licenses in the order of their installation.
struct Model {
    format: Format,
    now: u64,
    held: Vec<Held>,
    has_had_trial: bool,
}

impl Model {
    /// Returns the amount that the vendor's API shows, or 0 if it has no valid license.
    fn served(&self) -> u64 {
        let begun = || self.held.iter().filter(|one| one.starts <= self.now);
        let last = begun().filter(|one| self.now < one.ends).max_by_key(|one| one.starts.max(one.installed));
        let fallback = if self.format == Elastic && begun().next().is_none() { BUILT_IN } else { 0 };
        last.map_or(fallback, |one| one.amount)
    }

    fn has(&self, amount: u64) -> bool {
        self.held.iter().any(|one| one.amount == amount)
    }

    fn add(&mut self, new: Held) {
        if !self.has(new.amount) && self.now < new.ends {
            self.held.retain(|old| old.starts <= self.now || old.starts < new.starts || old.ends > new.ends);
            self.held.push(new);
        }
    }

    fn remove_begun(&mut self) {
        self.held.retain(|old| old.starts > self.now);
    }

    fn go(&mut self, now: u64) {
        for one in self.held.iter_mut().filter(|one| one.installed > now) {
            // A trial's term runs from its installation, so it moves with the clock.
            if one.amount == BUILT_IN {
                let back = self.now - now;
                (one.starts, one.ends) = (one.starts.saturating_sub(back), one.ends.saturating_sub(back));
            }
            one.installed = now;
        }
        self.now = now;
    }
}

async fn check(format: Format, terms: &[(u64, u64)], steps: &[Step]) {
    let site = Site::new().await;
    let mut model = Model { format, now: 1, held: Vec::new(), has_had_trial: false };
    let claims = |(index, (first, days)): (u64, &(u64, u64))| term(format, index, *first, first + days);
    let documents: Vec<String> = (1..).zip(terms).map(|one| site.sign(format, &claims(one))).collect();
    let mut ids = vec![String::from("0"); terms.len()];

    for (number, step) in steps.iter().enumerate() {
        let now = model.now;
        let held = |index: usize| {
            let (first, days) = terms[index];
            Held { amount: index as u64 + 1, starts: 2 * first, ends: 2 * (first + days + 1), installed: now }
        };

        match *step {
            Step::Add(index) => {
                let (response, body) = site.send("admin", "POST /api/v1/licenses", &documents[index]).await;
                let is_new = !model.has(held(index).amount) && now < held(index).ends;
                assert_eq!(response.status == 201, is_new, "{body}");
                model.add(held(index));
            }
            Step::Put(index) => {
                site.put(format, &documents[index]).await;
                let new = held(index);
                if (new.starts..new.ends).contains(&now) && model.served() != new.amount {
                    model.remove_begun();
                    model.add(new);
                }
            }
            Step::Remove(index) => {
                site.send("admin", &format!("DELETE /api/v1/licenses/{}", ids[index]), "").await;
                model.held.retain(|one| one.amount != held(index).amount);
            }
            Step::Basic if format == Elastic => {
                let request = ["DELETE /_license", "POST /_license/start_basic?acknowledge=true"][number % 2];
                site.send("admin", request, "").await;
                model.remove_begun();
            }
            Step::Trial if format == Elastic => {
                site.send("admin", "POST /_license/start_trial?acknowledge=true", "").await;
                if !std::mem::replace(&mut model.has_had_trial, true) {
                    model.held.push(Held { amount: BUILT_IN, starts: now, ends: now + 2 * TRIAL_DAYS, installed: now });
                }
            }
            Step::Basic | Step::Trial => {}
            Step::Go(day) => {
                if 2 * day < now - 1 {
                    site.estate.set_back(day * DAY)
                } else {
                    site.estate.at(day * DAY)
                }
                model.go(2 * day + 1);
            }
        }

        let listed = site.estate.get("licenses").await;
        let signed = listed["items"].as_array().expect("a list").iter().filter(|one| one["key"].is_string());
        let mut amounts = Vec::new();
        for license in signed {
            let amount = license["terms"][0]["limit"].as_u64().expect("a limit");
            license["id"].as_str().expect("an id").clone_into(&mut ids[usize::try_from(amount).expect("small") - 1]);
            amounts.push(amount);
        }
        assert!((1..=4).all(|amount| amounts.contains(&amount) == model.has(amount)), "step {number}: {amounts:?}");
        assert_eq!(site.served(format).await, model.served(), "step {number}: {:?}", model.held);
    }
    check_warnings(&site, format, model).await;
}

/// Lets the days pass while nobody acts. No fall of the limit may come without a message on the day before.
async fn check_warnings(site: &Site, format: Format, mut model: Model) {
    let mut warned = true;
    for day in model.now / 2..=45 {
        let before = model.served();
        site.estate.at(day * DAY);
        model.go(2 * day + 1);
        assert_eq!(site.served(format).await, model.served(), "day {day}: {:?}", model.held);
        assert!(model.served() >= before || before == BUILT_IN || warned, "day {day}: {:?}", model.held);
        warned = !site.attention("license_expiring", "text").await.is_empty();
    }
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        6 => (0..4_usize).prop_map(Step::Add),
        1 => (0..4_usize).prop_map(Step::Put),
        1 => (0..4_usize).prop_map(Step::Remove),
        1 => prop_oneof![Just(Step::Basic), Just(Step::Trial)],
        4 => (0..25_u64).prop_map(Step::Go),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, max_shrink_iters: 50, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn property_the_vendors_api_shows_the_license_that_took_effect_last(
        is_elastic in any::<bool>(),
        terms in vec((0..20_u64, 0..25_u64), 4),
        steps in vec(step(), 1..20),
    ) {
        let checked = check(if is_elastic { Elastic } else { Redis }, &terms, &steps);
        tokio::runtime::Builder::new_current_thread().enable_all().build().expect("starts").block_on(checked);
    }
}
