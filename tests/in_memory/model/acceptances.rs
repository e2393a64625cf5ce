//! An acceptance covers only what the person saw, while licenses are replaced and the use changes.

use std::collections::{BTreeMap, BTreeSet};

use quartermaster_core::domain::state::NEWEST_RULES;
use quartermaster_testkit::seeds;

use super::history::Dice;
use super::pair::{Pair, license_id};
use super::reference::{DAY, HOUR, License};
use super::views::lines;
use crate::api::fixture::BEGIN;

/// The stack whose first license outlasts the history.
const MAIN: &str = "enterprise";
/// The stack of a project, which is only used in its first week.
const PROJECT: &str = "project";

const OUTGROWN: &str = "use that would not fit warns in the last 30 days, unless that shortage was accepted then";
const SEEN: &str = "no acceptance covers more than its licenses stated";
const FITS: &str = "an accepted expiry whose use fits never warns again";

struct Site {
    pair: Pair,
    dice: Dice,
    /// The bytes that the main stack uses in a day.
    rate: u64,
    /// For each license, the amount that was stated when it or those that it descends from were accepted.
    seen: BTreeMap<usize, u64>,
    /// The properties whose condition has occurred.
    exercised: BTreeSet<&'static str>,
}

#[tokio::test]
async fn an_acceptance_covers_only_what_was_seen() {
    let mut failures = Vec::new();
    let mut exercised = BTreeSet::new();
    for seed in seeds(1..13) {
        let mut site = Site::new(seed);
        for _ in 0..150 {
            site.pair.pass(site.pair.model.midnight(1) + 13 * HOUR, false, None).await;
            site.use_volume();
            site.change_licenses();
            site.check().await;
        }
        failures.extend(site.pair.differences.iter().map(|(property, how)| format!("seed {seed}: {property}: {how}")));
        exercised.extend(site.exercised);
    }
    assert!(failures.is_empty(), "{failures:#?}");
    assert_eq!(exercised, BTreeSet::from([OUTGROWN, SEEN, FITS]));
}

impl Site {
    fn new(seed: u64) -> Site {
        let mut pair = Pair::new(NEWEST_RULES);
        for (stack, days, slave) in [(MAIN, 3_000, "live"), (PROJECT, 70, "team")] {
            pair.add(License { stack, amount: 100, starts: BEGIN, expires: BEGIN + days * DAY, ..License::default() });
            pair.put_pool(stack, slave, 10);
        }
        Site { pair, dice: Dice(seed), rate: 60, seen: BTreeMap::new(), exercised: BTreeSet::new() }
    }

    fn use_volume(&mut self) {
        if self.dice.one_in(15) {
            self.rate = self.dice.pick(&[1, 60, 100, 115, 160, 250]);
        }

        let now = self.pair.model.now;
        self.pair.report("live", now, self.rate);
        if self.pair.model.today() < 7 {
            self.pair.report("team", now, 5);
        }
    }

    /// Returns the installed licenses with their indexes, except for the first.
    fn expiring(&self) -> Vec<(usize, License)> {
        let all = self.pair.model.licenses.iter().cloned().enumerate().skip(1);
        all.filter(|(_, license)| license.removed.is_none()).collect()
    }

    fn change_licenses(&mut self) {
        let now = self.pair.model.now;
        let mut valid = self.expiring();
        valid.retain(|(_, license)| license.covers(now));
        if valid.len() < 3 {
            let own_end = self.pair.model.midnight(20 + self.dice.below(60)) - 1_000;
            let shared_end = valid.last().filter(|_| self.dice.one_in(3)).map(|(_, license)| license.expires);
            let amount = self.dice.pick(&[20, 50]);
            let expires = shared_end.unwrap_or(own_end);
            return self.pair.add(License { stack: MAIN, amount, starts: now, expires, ..License::default() });
        }

        let (index, license) = valid[self.dice.below(valid.len() as u64) as usize].clone();
        match self.dice.below(16) {
            0..3 => {
                self.pair.accept_expiry(index, false);
                self.seen.insert(index, license.amount);
            }
            3 => self.replace(&[index]),
            4 => {
                valid.retain(|(_, other)| (other.stack, other.expires) == (license.stack, license.expires));
                self.replace(&Vec::from_iter(valid.iter().map(|(index, _)| *index)));
            }
            _ => {}
        }
    }

    /// Replaces licenses that end together with one that is smaller, equal or larger.
    fn replace(&mut self, old: &[usize]) {
        let licenses = &self.pair.model.licenses;
        let sum: u64 = old.iter().map(|index| licenses[*index].amount).sum();
        let amount = self.dice.pick(&[sum.div_ceil(2), sum, sum, sum + 1, 2 * sum]);
        let new = License { amount, ..licenses[old[0]].clone() };

        let seen = old.iter().filter_map(|index| self.seen.get(index)).sum();
        self.seen.insert(licenses.len(), seen);
        self.pair.replace(old, new);
    }

    async fn check(&mut self) {
        let mut items = self.pair.get("attention?per_kind=1000").await["items"].take();
        items.as_array_mut().expect("a list").retain(|item| item["topic"] == "license" && item["severity"] != "INFO");
        let items = lines(&items, "kind name");

        for (index, license) in self.expiring() {
            let id = hex::encode(license_id(index));
            let warns = items.iter().any(|item| item.ends_with(&id));
            let model = &self.pair.model;
            let mut results = Vec::new();
            if model.is_outgrown(&license) {
                results.push((OUTGROWN, warns));
            }
            if let Some((accepted, (_, after))) = model.acceptance_of(&license).zip(model.drop_of(&license))
                && model.peak(license.stack, accepted.day + usize::from(!accepted.did_fit), model.today()) <= after
            {
                results.push((FITS, !warns));
            }
            if self.pair.get(&format!("licenses/{id}")).await["acceptance"].is_object() {
                results.push((SEEN, self.seen.get(&index).is_some_and(|seen| license.amount <= *seen)));
            }

            for (property, holds) in results {
                self.exercised.insert(property);
                if !holds {
                    self.pair.differs(property, &format!("{license:?}"));
                }
            }
        }
    }
}
