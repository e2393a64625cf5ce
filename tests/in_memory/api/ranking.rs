//! The order of the items that need attention, and which of them an overview shows.

use std::collections::BTreeMap;

use quartermaster_core::domain::license::License;
use quartermaster_core::domain::time::Moment;
use quartermaster_presentation::health::{Digest, Row, is_urgent};
use quartermaster_testkit::seeds;
use quartermaster_testkit::world::{license, seats};
use quartermaster_types::api::{Attention, AttentionItem, Timestamp};
use serde_json::json;

use super::estate::{DAY, Estate, REST, lines};
use super::fixture::{BEGIN, PASSWORD};
use crate::model::history::Dice;

/// More than the forecast lists of one kind.
const POOLS: usize = 24;
const OTHER_OBJECTS: usize = 7;
const NAMED_PER_KIND: usize = 3;
/// The day on which the list is read. Pools can have a warning for each earlier one.
const TODAY: u64 = 3;

/// A cluster with random problems under random names, and what the test knows about their urgency.
struct Site {
    estate: Estate,
    dice: Dice,
    /// For each kind of item, the urgency of each object. A larger number is more urgent.
    urgency: BTreeMap<&'static str, BTreeMap<String, u64>>,
}

impl Site {
    async fn new(seed: u64) -> Site {
        let mut site = Site { estate: Estate::new(), dice: Dice(seed), urgency: BTreeMap::new() };
        site.estate.install(license("large", 1 << 40));
        site.estate.ask(204, &format!("DELETE pools/{REST}"), json!({})).await;

        site.add_pools_over_quota().await;
        site.add_pools_that_run_out().await;
        site.add_orphans().await;
        site.add_queues().await;
        site.add_expiring_licenses();
        site
    }

    fn name(&mut self) -> String {
        format!("{:x}", self.dice.below(1 << 48))
    }

    fn expect(&mut self, kind: &'static str, name: &str, urgency: u64) {
        self.urgency.entry(kind).or_default().insert(name.to_owned(), urgency);
    }

    /// Each pool is over its quota today, and on some days before without a break.
    async fn add_pools_over_quota(&mut self) {
        let streaks: BTreeMap<String, u64> = (0..POOLS).map(|_| (self.name(), 1 + self.dice.below(TODAY))).collect();
        let quotas: Vec<u64> = (0..POOLS).map(|_| 100 * (1 + self.dice.below(9))).collect();
        for (name, quota) in streaks.keys().zip(&quotas) {
            self.estate.pool(name, *quota, name).await;
        }

        for day in 0..TODAY {
            for (name, _) in streaks.iter().filter(|(_, streak)| day + **streak >= TODAY) {
                self.estate.report(name, 1_000).await;
            }
            self.estate.at((day + 1) * DAY);
        }

        for ((name, streak), quota) in streaks.iter().zip(quotas) {
            let percent = 101 + self.dice.below(300);
            self.estate.report(name, quota / 100 * percent).await;
            self.expect("pool_over_quota", name, percent);
            self.expect("violation_ahead", name, *streak);
        }
    }

    async fn add_pools_that_run_out(&mut self) {
        for _ in 0..POOLS {
            let name = self.name();
            let used = 300 + self.dice.below(700);
            self.estate.pool(&name, 1_000, &name).await;
            self.estate.report(&name, used).await;
            self.expect("pool_runs_out", &name, used);
        }
    }

    async fn add_orphans(&mut self) {
        for _ in 0..OTHER_OBJECTS {
            let name = self.name();
            let used = 1 + self.dice.below(1_000);
            self.estate.report(&name, used).await;
            self.expect("orphan_slave", &name, used);
        }
    }

    async fn add_queues(&mut self) {
        for _ in 0..OTHER_OBJECTS {
            let name = self.name();
            let waiting = self.dice.below(5);
            self.estate.install(seats(&name, &name, 1, 0));
            self.estate.ask(201, "POST sessions", json!({"type": name})).await;
            for _ in 0..waiting {
                self.estate.ask(202, "POST sessions", json!({"type": name, "queue": true})).await;
            }
            self.expect("no_seat_free", &name, waiting);
        }
    }

    fn add_expiring_licenses(&mut self) {
        for _ in 0..OTHER_OBJECTS {
            let days_left = 1 + self.dice.below(29);
            let license = License { expires: Moment(BEGIN + (TODAY + days_left) * DAY), ..license(&self.name(), 10) };
            self.expect("license_expiring", &hex::encode(license.id), 30 - days_left);
            self.estate.install(license);
        }
    }

    /// Checks that no problem is more urgent than one of its kind that is shown, or shown before it.
    fn check_shown(&self, shown: &[&AttentionItem], seed: u64) {
        for (kind, urgency) in &self.urgency {
            let names = shown.iter().filter(|item| item.kind == *kind).filter_map(|item| item.name.as_ref());
            let found: Vec<u64> = names.map(|name| urgency[name]).collect();

            let mut expected: Vec<u64> = urgency.values().copied().collect();
            expected.sort_unstable_by(|one, other| other.cmp(one));
            assert_eq!(found, expected[..found.len()], "seed {seed}: {kind}");
        }
    }
}

async fn attention(estate: &Estate) -> Vec<AttentionItem> {
    serde_json::from_value::<Attention>(estate.get("attention").await).expect("the list").items
}

fn now(estate: &Estate) -> Timestamp {
    estate.cluster.in_memory.view().state.now.into()
}

#[tokio::test]
async fn no_omitted_item_is_more_urgent_than_a_shown_one_of_its_kind() {
    for seed in seeds(1..6) {
        let site = Site::new(seed).await;
        let items = attention(&site.estate).await;
        site.check_shown(&items.iter().collect::<Vec<_>>(), seed);

        for (kind, problems) in &site.urgency {
            let counts: Vec<_> = items.iter().filter(|item| item.kind == *kind).map(|item| item.summarizes).collect();
            let rest = (problems.len() - NAMED_PER_KIND) as u64;
            assert_eq!(counts, [None, None, None, Some(rest)], "seed {seed}: {kind}");
        }

        // An overview groups the items by object, so they are checked in the order of the list.
        let digest = Digest::new(&items, now(&site.estate));
        let in_rows: Vec<&AttentionItem> = digest.rows.iter().flat_map(Row::items).collect();
        site.check_shown(&items.iter().filter(|item| in_rows.contains(item)).collect::<Vec<_>>(), seed);

        let total: u64 = items.iter().map(|item| item.summarizes.unwrap_or(1)).sum();
        let shown: u64 = in_rows.iter().map(|item| item.summarizes.unwrap_or(1)).sum();
        assert_eq!(shown + digest.omitted, total, "seed {seed}");
        for item in items.iter().filter(|item| is_urgent(item, now(&site.estate))) {
            assert!(in_rows.contains(&item), "seed {seed}: {item:?}");
        }
    }
}

#[tokio::test]
async fn near_deadlines_come_first_and_each_object_has_one_row() {
    let estate = Estate::new();
    estate.install(license("large", 100_000));
    estate.install(seats("desks", "review", 1, 0));
    for (label, days) in [("later", 22), ("soon", 5)] {
        estate.install(License { expires: Moment(BEGIN + days * DAY), ..license(label, 10) });
    }
    for name in ["a-bit", "flood", "runaway"] {
        estate.pool(name, 100, name).await;
    }
    for day in 1..=3 {
        estate.report("runaway", 101).await;
        estate.at(day * DAY);
    }
    for (name, bytes) in [("a-bit", 125), ("flood", 962), ("runaway", 136)] {
        estate.report(name, bytes).await;
    }
    for status in [201, 202] {
        estate.ask(status, "POST sessions", json!({"type": "review", "queue": true})).await;
    }

    let items = attention(&estate).await;
    let digest = Digest::new(&items, now(&estate));
    let kinds = |row: &Row<'_>| row.items().map(|item| item.kind.as_str()).collect::<Vec<_>>().join(" ");
    let expected = [
        "pool_over_quota",
        "violation_ahead pool_over_quota",
        "license_expiring",
        "no_seat_free",
        "pool_over_quota",
        "license_expiring",
    ];
    assert_eq!(digest.rows.iter().map(kinds).collect::<Vec<_>>(), expected);
    assert_eq!(digest.rows[0].worst.name.as_deref(), Some("flood"));
    assert!(digest.rows[2].worst.text.starts_with("license soon"));
    assert_eq!(digest.omitted, 1, "the missing backup");

    let worst = estate.get("messages?category=pool_over_quota&sort=severity").await;
    assert_eq!(lines(&worst["items"], &["pool"]), ["flood", "runaway", "a-bit"]);
}

#[tokio::test]
async fn the_reason_for_a_queue_leads_the_row_of_its_seat_type() {
    let estate = Estate::new();
    estate.install(seats("desks", "review", 2, 0));
    for (user, held, waiting) in [("ann", 2, 30), ("bob", 0, 1)] {
        estate.ask(201, "POST users", json!({"name": user, "password": PASSWORD, "roles": ["seat_holder"]})).await;
        for job in 0..held + waiting {
            let status = if job < held { 201 } else { 202 };
            estate.ask_as(user, status, "POST sessions", json!({"type": "review", "queue": true})).await;
        }
    }

    let items = attention(&estate).await;
    let digest = Digest::new(&items, now(&estate));
    let kinds: Vec<&str> = digest.rows[0].items().map(|item| item.kind.as_str()).collect();
    assert_eq!(kinds, ["seat_backlog", "no_seat_free"]);
}

#[tokio::test]
async fn every_item_can_be_listed_and_found_by_its_name() {
    let site = Site::new(1).await;
    let listed = async |query: &str| {
        serde_json::from_value::<Attention>(site.estate.get(&format!("attention?{query}")).await).unwrap().items
    };
    let all = listed("per_kind=1000").await;
    assert!(all.iter().all(|item| item.summarizes.is_none()), "{all:?}");

    for (kind, problems) in &site.urgency {
        assert_eq!(all.iter().filter(|item| item.kind == *kind).count(), problems.len(), "{kind}");
        for name in problems.keys() {
            let own: Vec<_> = all.iter().filter(|item| item.name.as_ref() == Some(name)).cloned().collect();
            assert_eq!(listed(&format!("name={name}")).await, own, "{kind}");
        }
    }

    assert!(listed("name=unknown").await.is_empty());
    for number in ["0", "1001", "-1", "all"] {
        site.estate.refuses(&format!("attention?per_kind={number}")).await;
    }
}
