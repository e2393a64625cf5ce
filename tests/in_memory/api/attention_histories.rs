//! Properties of the items that need attention, over random histories in which pools exceed their quotas, licenses
//! come and go, and the cluster falls back to the free license.

use std::collections::{BTreeMap, BTreeSet};

use quartermaster_core::domain::license::License;
use quartermaster_core::domain::time::Moment;
use quartermaster_testkit::world::license;
use quartermaster_testkit::{is_seed_count_chosen, seeds};
use quartermaster_types::api::{Attention, AttentionItem, Remedy};
use serde_json::json;

use super::estate::{DAY, Estate, HOUR, REST};
use super::fixture::BEGIN;
use crate::model::history::Dice;

const POOLS: u64 = 8;
/// The quota of each pool, which is also that of the free license.
const QUOTA: u64 = 500 << 20;
const FIXED_POOL: &str = "auto_generated_pool_free";
const HALF_DAYS: u64 = 24;

struct Site {
    estate: Estate,
    dice: Dice,
    /// The ids of the installed licenses of the group Enterprise.
    licenses: Vec<String>,
    is_free: bool,
}

impl Site {
    async fn new(seed: u64) -> Site {
        let licenses = vec![hex::encode(license("main", 0).id)];
        let mut site = Site { estate: Estate::new(), dice: Dice(seed), licenses, is_free: false };
        site.install(license("large", POOLS * QUOTA));

        // Without this pool, the slaves that no other one lists are orphans.
        site.estate.ask(204, &format!("DELETE pools/{REST}"), json!({})).await;
        for number in 0..POOLS {
            site.estate.pool(&format!("pool-{number}"), QUOTA, &format!("slave-{number}")).await;
        }
        site
    }

    fn install(&mut self, license: License) {
        self.licenses.push(hex::encode(license.id));
        self.estate.install(license);
    }

    /// Lets half a day pass, in which the slaves report. `fall_back_odds` is the rarity of activating the group Free.
    async fn play(&mut self, half_day: u64, fall_back_odds: u64) {
        let now = half_day * 12 * HOUR;
        self.estate.at(now);

        if self.dice.one_in(3) {
            let expires = Moment(BEGIN + now + (1 + self.dice.below(9)) * DAY);
            let bytes = self.dice.pick(&[1, 1, QUOTA]);
            self.install(License { expires, ..license(&format!("extra-{half_day}"), bytes) });
        }
        if !self.is_free && self.dice.one_in(fall_back_odds) {
            self.is_free = true;
            self.estate.ask(200, "POST groups/Free/activate", json!({})).await;
        }
        if self.is_free && self.dice.one_in(2) {
            for id in std::mem::take(&mut self.licenses) {
                self.estate.ask(204, &format!("DELETE licenses/{id}"), json!({})).await;
            }
        }

        // The free license has one quota for all slaves.
        let slaves = if self.is_free { 1 } else { POOLS + 4 };
        for number in 0..slaves {
            let percent = self.dice.pick(&[0, 10, 45, 95, 120, 250]);
            self.estate.report(&format!("slave-{number}"), QUOTA / 100 * percent).await;
        }
    }

    async fn items(&self, query: &str) -> Vec<AttentionItem> {
        serde_json::from_value::<Attention>(self.estate.get(&format!("attention{query}")).await).expect("a list").items
    }
}

fn totals(items: &[AttentionItem]) -> BTreeMap<String, u64> {
    let mut totals = BTreeMap::new();
    for item in items {
        *totals.entry(item.kind.clone()).or_default() += item.summarizes.unwrap_or(1);
    }
    totals
}

#[tokio::test]
async fn the_total_of_each_kind_is_independent_of_per_kind() {
    let mut summarized = BTreeSet::new();
    for seed in seeds(1..9) {
        let mut site = Site::new(seed).await;
        for half_day in 1..=HALF_DAYS {
            site.play(half_day, 30).await;
            let mut expected = totals(&site.items("?per_kind=1000").await);
            for per_kind in [1, 2, 5] {
                let items = site.items(&format!("?per_kind={per_kind}")).await;
                assert_eq!(totals(&items), expected, "seed {seed}, half day {half_day}, per_kind={per_kind}");

                // A summary that refers to the messages must name their category.
                for item in items.iter().filter(|item| item.remedy == Some(Remedy::ListMessages)) {
                    let category = item.target.as_deref().expect("a category");
                    let messages = site.estate.get(&format!("messages?category={category}")).await;
                    assert!(messages["items"].as_array().map(|all| all.len() as u64) >= item.summarizes, "{item:?}");
                }
                summarized.extend(items.into_iter().filter(|item| item.summarizes.is_some()).map(|item| item.kind));
            }

            // An overview has one ordinary item for all silent slaves.
            expected.entry("slave_silent".to_owned()).and_modify(|total| *total = 1);
            assert_eq!(totals(&site.items("").await), expected, "seed {seed}, half day {half_day}, overview");
        }
    }

    for kind in ["pool_warning_count", "violation_ahead", "pool_over_quota", "orphan_slave", "license_expiring"] {
        assert!(summarized.contains(kind) || is_seed_count_chosen(), "no history has a summary of {kind}");
    }
}

#[tokio::test]
async fn no_item_advises_a_change_of_a_fixed_pool() {
    let mut seen = BTreeSet::new();
    for seed in seeds(1..9) {
        let mut site = Site::new(seed).await;
        for half_day in 1..=HALF_DAYS {
            site.play(half_day, 3).await;
            for item in site.items(&format!("?name={FIXED_POOL}")).await {
                let advice = format!("{} {}", item.next_step, item.command.as_deref().unwrap_or_default());
                let is_edit = ["rais", "larger quota", "pool edit"].iter().any(|words| advice.contains(words));
                assert!(!is_edit && item.remedy != Some(Remedy::RaiseQuota), "seed {seed}: {item:?}");

                seen.insert(item.kind);
                seen.extend(item.command.filter(|command| command.contains("group activate")));
                seen.extend(item.remedy.map(|remedy| remedy.to_string()));
            }
        }
    }

    let kinds =
        ["pool_runs_out", "pool_over_quota", "pool_warning_count", "violation_ahead", "pool_violated_slave_count"];
    for expected in kinds.into_iter().chain(["install_license", "quartermaster group activate Enterprise"]) {
        assert!(seen.contains(expected) || is_seed_count_chosen(), "no history has {expected} for the fixed pool");
    }
}

#[tokio::test]
async fn following_the_advice_for_a_free_license_leads_to_an_end() {
    let mut site = Site::new(1).await;
    site.estate.ask(200, "POST groups/Free/activate", json!({})).await;
    for id in std::mem::take(&mut site.licenses) {
        site.estate.ask(204, &format!("DELETE licenses/{id}"), json!({})).await;
    }
    site.estate.report("slave-0", 2 * QUOTA).await;

    // The pool and its stack are both over their quota.
    let steps = async |site: &Site| {
        let overages = site.items("").await.into_iter().filter(|item| item.kind.ends_with("_over_quota"));
        overages.map(|item| item.next_step).collect::<Vec<_>>()
    };
    assert_eq!(steps(&site).await, ["check the top consumers, or add a license"; 2]);

    site.install(license("bought", 1 << 30));
    assert_eq!(steps(&site).await, ["activate license group Enterprise, whose 1 GB a day are not in use"; 2]);

    site.estate.ask(200, "POST groups/Enterprise/activate", json!({})).await;
    let wait = "wait; new usage counts against license group Enterprise, but earlier usage stays here";
    assert_eq!(steps(&site).await, [wait; 2]);
}
