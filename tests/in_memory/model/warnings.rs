//! A fact warns until it ends or a person accepts it, and a forecast alone wakes nobody.
//!
//! The model knows from its own history what is licensed and what was used. The items of `GET /attention` decide the
//! state of `status --check`, which warns unless all of them are notes.

use quartermaster_core::domain::state::NEWEST_RULES;
use quartermaster_testkit::seeds;
use serde_json::Value;

use super::history::Dice;
use super::pair::{Pair, license_id};
use super::reference::{DAY, HOUR, License};
use super::views::lines;
use crate::api::fixture::BEGIN;

const STACK: &str = "enterprise";
/// The hour at which the slave `script` reports the previous day. The slave `live` reports its usage at once.
const NIGHT: u64 = 3;

const DROPS: &str = "every drop is listed, and warns unless it was accepted";
const REMOVALS: &str = "removing an expired license changes no coming expiry";
const OVERAGES: &str = "today's and yesterday's overages warn";
const QUIET: &str = "a site below 90 % is OK";

struct Site {
    pair: Pair,
    dice: Dice,
}

#[tokio::test]
async fn no_fact_is_hidden() {
    let mut failures = Vec::new();
    for seed in seeds(1..13) {
        let mut site = Site::new(seed);
        for _ in 0..90 {
            for hour in [0, NIGHT, 13, 23] {
                site.wait_until(hour).await;
                site.change_licenses().await;
                site.use_volume(hour);
                site.check_drops().await;
                site.check_overages().await;
            }
        }
        failures.extend(site.failures(seed));
    }
    assert!(failures.is_empty(), "{failures:#?}");
}

#[tokio::test]
async fn a_site_below_90_percent_is_ok_at_every_hour() {
    let mut failures = Vec::new();
    for seed in seeds(1..13) {
        let mut site = Site::new(seed);
        for _ in 0..12 {
            // The pools have 60 and 30 bytes of the stack's 100. A whole day's usage can arrive in one burst.
            let mut left = 53;
            for hour in 0..24 {
                site.wait_until(hour).await;
                let now = site.pair.model.now;
                if hour == NIGHT {
                    site.pair.report("script", now - DAY, 1 + site.dice.below(26));
                }
                let bytes = if site.dice.one_in(6) { site.dice.below(left + 1) } else { 0 };
                left -= bytes;
                site.pair.report("live", now, bytes);

                let mut warnings = site.warnings().await;
                warnings.retain(|item| item["topic"] != "cluster");
                site.pair.check(QUIET, "warnings", lines(&warnings.into(), "text"), Vec::new());
            }
        }
        failures.extend(site.failures(seed));
    }
    assert!(failures.is_empty(), "{failures:#?}");
}

impl Site {
    /// Returns a site whose first license outlasts the history.
    fn new(seed: u64) -> Site {
        let mut pair = Pair::new(NEWEST_RULES);
        pair.add(License {
            stack: STACK,
            amount: 100,
            starts: BEGIN,
            expires: BEGIN + 3_000 * DAY,
            ..License::default()
        });
        pair.put_pool(STACK, "live", 60);
        pair.put_pool(STACK, "script", 30);
        Site { pair, dice: Dice(seed) }
    }

    fn failures(&self, seed: u64) -> impl Iterator<Item = String> {
        self.pair.differences.iter().map(move |(property, how)| format!("seed {seed}: {property}: {how}"))
    }

    /// Goes on to the next time that is half past this hour.
    async fn wait_until(&mut self, hour: u64) {
        let model = &self.pair.model;
        let time = model.midnight(0) + hour * HOUR + HOUR / 2;
        self.pair.pass(if time > model.now { time } else { time + DAY }, false, None).await;
    }

    fn use_volume(&mut self, hour: u64) {
        let now = self.pair.model.now;
        let bytes = if self.dice.one_in(12) { self.dice.pick(&[45, 70, 900]) } else { 5 };
        match hour {
            NIGHT => self.pair.report("script", now - DAY, bytes),
            _ => self.pair.report("live", now, bytes),
        }
    }

    /// Returns the installed licenses with their indexes, except for the first.
    fn staggered(&self) -> Vec<(usize, License)> {
        let all = self.pair.model.licenses.iter().cloned().enumerate().skip(1);
        all.filter(|(_, license)| license.removed.is_none()).collect()
    }

    async fn change_licenses(&mut self) {
        let now = self.pair.model.now;
        let mut all = self.staggered();
        if all.is_empty() {
            return self.buy(now, None);
        }

        let (index, license) = all.swap_remove(self.dice.below(all.len() as u64) as usize);
        let until = license.until();
        match self.dice.below(40) {
            // A purchase, which may be imported long after its start.
            0 => {
                let starts = now - self.dice.pick(&[0, 20 * DAY, 200 * DAY]);
                self.buy(starts, Some(until));
            }
            // A renewal that is on time, early or late.
            1..4 => {
                let starts =
                    self.dice.pick(&[until, until, until - DAY, until - DAY - HOUR, until - 40 * DAY, until + DAY]);
                self.buy(starts, None);
            }
            4..16 if until <= now => self.remove_expired(index).await,
            4 => self.pair.remove(index),
            16..19 => self.pair.accept_expiry(index, false),
            19 => self.pair.accept_expiry(index, true),
            _ => {}
        }
    }

    /// Adds a license, which may end a day after `neighbor`. That one's renewal then looks like its own.
    fn buy(&mut self, starts: u64, neighbor: Option<u64>) {
        let model = &self.pair.model;
        let own_end = model.midnight(starts.saturating_sub(model.now) / DAY + 3 + self.dice.below(45));
        let ends = neighbor.filter(|until| *until > model.now).map_or(own_end, |until| until + DAY);
        let amount = self.dice.pick(&[50, 50, 100]);
        self.pair.add(License { stack: STACK, amount, starts, expires: ends - 1_000, ..License::default() });
    }

    async fn warnings(&self) -> Vec<Value> {
        let attention = self.pair.get("attention?per_kind=1000").await;
        attention["items"]
            .as_array()
            .expect("a list")
            .iter()
            .filter(|item| item["severity"] != "INFO")
            .cloned()
            .collect()
    }

    /// Returns the kind and the name of each warning whose kind contains this text.
    async fn warnings_of(&self, kind: &str) -> Vec<String> {
        let mut warnings = lines(&self.warnings().await.into(), "kind name");
        warnings.retain(|line| line.contains(kind));
        warnings
    }

    async fn remove_expired(&mut self, index: usize) {
        let before = self.warnings_of("license_expiring").await;
        self.pair.remove(index);
        let after = self.warnings_of("license_expiring").await;
        self.pair.check(REMOVALS, "warnings", after, before);
    }

    async fn check_drops(&mut self) {
        let model = &self.pair.model;
        let mut drops = Vec::new();
        let mut warnings = Vec::new();
        for (index, license) in self.staggered() {
            let Some((before, after)) = model.drop_of(&license) else { continue };
            let id = hex::encode(license_id(index));
            if model.acceptance_of(&license).is_none() || model.now <= license.expires + 30 * DAY {
                drops.push(format!("{id} {before} {after}"));
            }
            if license.expires <= model.now + 30 * DAY && model.warned_drop_of(&license).is_some() {
                let kind = if license.until() <= model.now { "license_expired" } else { "license_expiring" };
                warnings.push(format!("{kind} {id}"));
            }
        }

        let today = model.days[model.today()].date;
        let mut listed =
            self.pair.get(&format!("renewals?within=400&from={today}&to={today}")).await["licenses"].take();
        listed.as_array_mut().expect("a list").retain(|license| license["losses"][0].is_object());
        self.pair.check(DROPS, "renewals", lines(&listed, "id losses/0/before losses/0/after"), drops);
        let found = self.warnings_of("license_expir").await;
        self.pair.check(DROPS, "warnings", found, warnings);
    }

    async fn check_overages(&mut self) {
        let model = &self.pair.model;
        let days = [model.today().saturating_sub(1), model.today()];
        let pools = model.existing().filter(|(pool, _)| days.iter().any(|day| model.is_over(*day, *pool)));
        let mut expected: Vec<String> = pools.map(|(_, pool)| format!("pool_over_quota {}", pool.name)).collect();
        if days.iter().any(|day| model.stack_used(*day, STACK) > model.quota(*day, STACK)) {
            expected.push(format!("stack_over_quota {STACK}"));
        }

        // An older overage may still warn too.
        let mut found = self.warnings_of("_over_quota").await;
        found.retain(|line| expected.contains(line));
        self.pair.check(OVERAGES, "warnings", found, expected);
    }
}
