//! Compares the cluster's figures, and the agents' gates, with the books.

use std::collections::{BTreeMap, BTreeSet};

use quartermaster_core::domain::accounting::{figure, late_usage, volume};
use quartermaster_core::domain::pool::PoolUid;
use quartermaster_core::domain::slave::ReportRefusal;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::Day;
use quartermaster_testkit::world::START;
use serde_json::Value;

use crate::books::{Days, Duty, Usage, day, unmatched};
use crate::host::Host;
use crate::logs::INDEXERS;
use crate::site::{QUOTA, Site};

const FIRST_DAY: Day = Day(day(START));
/// The number of days before today that are not final yet.
const OPEN_DAYS: u32 = 3;

/// Bytes by pool and day.
pub(crate) type Bills = BTreeMap<String, Days>;

fn add(bills: &mut Bills, state: &State, pool: Option<PoolUid>, day: Day, bytes: u64) {
    if bytes > 0 {
        let name = &state.pools.names[&pool.expect("every slave has a pool")];
        *bills.entry(name.to_string()).or_default().entry(day.0).or_default() += bytes;
    }
}

fn total(bills: &Bills) -> u64 {
    bills.values().flat_map(Days::values).sum()
}

impl Site {
    fn seen(&self, pool: &str) -> Vec<Usage> {
        self.hosts.iter().flat_map(Host::seen).filter(|usage| usage.pool == pool).collect()
    }

    /// Returns the most that a pool can have written on a day.
    fn most(&self, pool: &str, day: u32) -> u64 {
        self.seen(pool).iter().filter(|usage| usage.fits(day)).map(|usage| usage.bytes).sum()
    }

    pub(crate) fn bills(&self) -> Bills {
        let state = self.cluster.state();
        let mut bills = Bills::new();
        for day in (volume::first_day(&state).0..=state.calendar.today.0).map(Day) {
            let volume = figure::billed(&state, day, figure::reported(&state, day).unwrap_or_default());
            for pool in state.pools.names.keys().copied().map(Some).chain([None]) {
                add(&mut bills, &state, pool, day, volume.bytes_of(pool));
            }
        }
        bills
    }

    pub(crate) fn check_gates(&self, host: usize) {
        for (name, day) in self.hosts[host].closed_gates() {
            let most = self.most(if name.starts_with("idx") { INDEXERS } else { &name }, day);
            assert!(most * 100 >= QUOTA * 98, "the gate of {name} closed on day {day}, which had at most {most} bytes");
        }
    }

    /// Checks that everything that is billed has been written, by that pool and on that day.
    pub(crate) fn check_bills(&self) -> Bills {
        let bills = self.bills();
        for (pool, days) in &bills {
            let seen = self.seen(pool);
            let written: u64 = seen.iter().map(|usage| usage.bytes).sum();
            let billed: u64 = days.values().sum();
            assert!(billed <= written, "{pool} wrote {written} bytes, but is billed for {billed}");

            let (_, surplus) = unmatched(seen.iter(), days.clone());
            assert!(surplus.is_empty(), "{pool} is billed for bytes of other days: {surplus:?}");
        }

        for pool in self.cluster.state().pools.histories.values() {
            for day in &pool.over_days {
                assert!(self.most(&pool.name, day.0) > QUOTA, "{} got a warning for day {}", pool.name, day.0);
            }
        }
        bills
    }

    pub(crate) fn check_at_the_end(&self) {
        let state = self.cluster.state();
        let today = state.calendar.today;
        let mut bills = self.check_bills();
        let statement = self.ask(&format!("GET statement?from={FIRST_DAY}&to={today}"), Value::Null);
        assert_eq!(statement["used_bytes"], total(&bills));

        let mut refused_days = Days::new();
        for refused in late_usage::refused(&state, FIRST_DAY, today) {
            let is_doubtful = self.had_faults && self.forgotten_slaves.contains(refused.slave.as_str());
            assert!(is_doubtful && refused.reason == ReportRefusal::Forgotten, "needlessly refused: {refused:?}");
            add(&mut bills, &state, refused.pool, refused.day, refused.bytes);
            *refused_days.entry(refused.day.0).or_default() += refused.bytes;
        }
        for (day, bytes) in refused_days {
            self.check_refusal_is_visible(Day(day), bytes);
        }

        self.check_nothing_is_missing(&bills);
        self.check_missing_data_is_listed(&bills);
        // After a restore, late usage also replaces what was billed in time.
        if !self.was_restored {
            self.check_final_days(&state);
        }
    }

    fn check_refusal_is_visible(&self, day: Day, bytes: u64) {
        let statement = self.ask(&format!("GET statement?from={day}&to={day}"), Value::Null);
        let listed = statement["excluded_adjustments"].as_array().expect("a list");
        assert_eq!(listed.iter().filter_map(|entry| entry["bytes"].as_u64()).sum::<u64>(), bytes);
        assert_eq!(statement["volume_coverage"]["final"], false);

        let renewals = self.ask(&format!("GET renewals?from={day}&to={day}"), Value::Null);
        assert_ne!(renewals["stacks"][0]["verdict"]["result"].as_str().expect("a verdict"), "enough");
    }

    /// Checks that every readable byte is on a statement, unless it predates its watch and `agent status` shows it.
    fn check_nothing_is_missing(&self, listed: &Bills) {
        let mut required: BTreeMap<String, Vec<Usage>> = BTreeMap::new();
        let mut expected = 0;
        let mut all_left_out = 0;
        for host in &self.hosts {
            let first_open_day = host.first_delivery.expect("the agent has delivered") - OPEN_DAYS;
            let mut may_be_left_out = 0;
            for usage in host.seen() {
                let is_owed = usage.duty == Duty::Billed;
                if is_owed {
                    expected += usage.bytes;
                }
                if usage.predates_watch && (usage.first_day < first_open_day || !is_owed) {
                    may_be_left_out += usage.bytes;
                } else if is_owed {
                    required.entry(usage.pool.clone()).or_default().push(usage);
                }
            }

            let left_out = host.status("left_out_bytes");
            assert!(left_out <= may_be_left_out, "{left_out} bytes were left out, but only {may_be_left_out} were old");
            all_left_out += left_out;
        }

        for (pool, usage) in required {
            let (missing, _) = unmatched(usage.iter(), listed.get(&pool).cloned().unwrap_or_default());
            assert!(missing.is_empty(), "bytes are missing from their days: {missing:?}");
        }
        let accounted = total(listed) + all_left_out;
        assert!(accounted >= expected, "only {accounted} of {expected} bytes are accounted for");
    }

    /// Returns the statement's entries about a slave's missing data, apart from its silence. That has another reason once
    /// the slave has been forgotten.
    pub(crate) fn missing_entries(&self, slave: &str) -> Vec<Value> {
        let statement = self.ask(&format!("GET statement?from={FIRST_DAY}"), Value::Null);
        let entries = statement["missing_data"].as_array().into_iter().flatten();
        let is_silence = |entry: &Value| {
            entry["reason"] == "silent" || (entry["reason"] == "forgotten" && self.forgotten_slaves.contains(slave))
        };
        entries.filter(|entry| entry["slave"] == slave && !is_silence(entry)).cloned().collect()
    }

    /// Returns the reasons for which the statement lists a slave's data as missing, apart from its silence.
    pub(crate) fn missing_data(&self, slave: &str) -> Vec<String> {
        self.missing_entries(slave).iter().map(|entry| entry["reason"].as_str().expect("a reason").to_owned()).collect()
    }

    /// Returns the days on which the statement lists a slave's data as missing, apart from its silence.
    pub(crate) fn gap_days(&self, slave: &str) -> BTreeSet<u32> {
        let entries = self.missing_entries(slave);
        let is_listed = |day: &u32| {
            // Dates in ISO format sort as text.
            let date = Day(*day).to_string();
            entries.iter().any(|entry| (entry["from"].as_str()..=entry["to"].as_str()).contains(&Some(date.as_str())))
        };
        (FIRST_DAY.0..=self.cluster.state().calendar.today.0).filter(is_listed).collect()
    }

    /// Checks that the statement says so if the agent can tell that bytes are missing, and not if it has missed nothing.
    fn check_missing_data_is_listed(&self, listed: &Bills) {
        for host in &self.hosts {
            let name = &host.setup.name;
            let reasons = self.missing_data(name);
            let may_have_gap = host.logs.iter().any(|log| log.may_have_gap);
            assert!(reasons.iter().all(|reason| reason == "gap" && may_have_gap), "{name} is healthy, but {reasons:?}");

            // A gap excuses only the bytes of its own days. One in another month would leave the affected bill unmarked.
            let gap_days = self.gap_days(name);
            let is_in_gap = |usage: &Usage| (usage.first_day..=usage.last_day).all(|day| gap_days.contains(&day));
            let seen = self.seen(name);
            let noticeable = seen.iter().filter(|usage| usage.duty != Duty::None && !usage.predates_watch);
            let outside_gaps = noticeable.filter(|usage| !is_in_gap(usage));
            let (missing, _) = unmatched(outside_gaps, listed.get(name).cloned().unwrap_or_default());
            assert!(missing.is_empty(), "the statement has gaps on {gap_days:?}, and hides missing bytes: {missing:?}");
        }
    }

    fn check_final_days(&self, state: &State) {
        let mut late = Bills::new();
        for counted in late_usage::counted(state, FIRST_DAY, state.calendar.today) {
            add(&mut late, state, counted.target.pool, counted.target.day, counted.bytes.cast_unsigned());
        }
        for (pool, days) in late {
            let (_, surplus) = unmatched(self.seen(&pool).iter().filter(|usage| !usage.predates_watch), days);
            assert!(surplus.is_empty(), "content that predates a watch has changed final days of {pool}: {surplus:?}");
        }
    }
}
