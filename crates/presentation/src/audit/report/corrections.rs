//! Finds the days whose recorded quota or seat count differs from what the licenses granted, for a true-up report.
//!
//! Before version 7 of the cluster's rules, a license did not count on the day on which it expired. A 100 GB license
//! that ended at noon could thus leave that day with a recorded quota of 0. Since version 19, usage that is reported
//! for a day before its stack's first license gets a later day's quota, although nothing was licensed then.
//!
//! While the report replays the journal, this module computes each day's amounts again. The recorded values are left
//! unchanged, and the report lists the differences.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quartermaster_core::domain::event::Event;
use quartermaster_core::domain::license::License;
use quartermaster_core::domain::license::entitlement::{Entitlement, kept_after_removal};
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::{Day, Moment};

use super::days::Period;
use super::table::Table;
use super::{Scope, columns};

/// The amounts that licenses granted on one day.
struct LicensedAmounts {
    quotas: BTreeMap<Name, u64>,
    seats: BTreeMap<Name, u64>,
    accounts: u64,
}

/// Collects what licenses granted on each closed day, regardless of the rules version.
#[derive(Default)]
pub(super) struct Corrections {
    /// Licenses that were removed on the current day, but still count for it.
    removed_today: Vec<Arc<License>>,
    days: BTreeMap<Day, LicensedAmounts>,
}

impl Corrections {
    /// Processes an event, given the state before it.
    pub(super) fn before(&mut self, scope: &Scope, state: &State, event: &Event) {
        match event {
            Event::LicenseRemoved { license } => {
                let license = state.licensing.licenses.get(license);
                let kept = license.and_then(|license| kept_after_removal(state, license, &self.removed_today));
                self.removed_today.extend(kept);
            }
            Event::DayClosed(closed) => {
                // Find when the day really ended. Before rules version 7, a change of time zone could move the end
                // without a record that this replay sees. The event has the start and end of the last few days
                // (`late_days`).
                let mut ends = state.calendar.ends;
                for (day, _, recorded_end) in closed.calendar.late_days() {
                    if day == closed.day {
                        ends = ends.max(recorded_end);
                    }
                }
                if scope.has(closed.day) {
                    self.add(state, closed.day, state.calendar.starts[0], ends);
                }

                // If the cluster was down for whole days, those get no `DayClosed` event of their own.
                for (day, starts, ends) in closed.calendar.late_days() {
                    if day > closed.day && scope.has(day) {
                        self.add(state, day, starts, ends);
                    }
                }
                self.removed_today.clear();
            }
            // The time was set back. Forget the days that the wrong clock affected, which the report mentions
            // elsewhere.
            Event::TimeSet { wrong: Some(wrong), .. } => self.days.retain(|day, _| *day < wrong.right_date(wrong.from)),
            _other => {}
        }
    }

    fn add(&mut self, state: &State, day: Day, starts: Moment, ends: Moment) {
        let licenses = Entitlement::new(state, &self.removed_today, starts, ends);
        let accounts = licenses.accounts().map_or(0, |seats| seats.hard);
        self.days.insert(day, LicensedAmounts { quotas: licenses.quotas(), seats: licenses.seats(), accounts });
    }

    /// Returns a row for each recorded amount that differs from what licenses granted, and a note if there are any.
    pub(super) fn table(&self, period: &Period) -> (Table, Option<String>) {
        let mut table = Table::new(&columns::CORRECTIONS);
        let mut days = BTreeSet::new();
        for (day, facts) in &period.days {
            let Some(licensed) = self.days.get(day) else { continue };
            let mut compare = |subject: &str, unit: &str, used: u64, recorded: u64, licensed: Option<&u64>| {
                let licensed = licensed.copied().unwrap_or(0);
                if recorded != licensed {
                    let numbers = [used, recorded, licensed, used.saturating_sub(licensed)].map(|n| n.to_string());
                    table.push([day.to_string(), subject.into(), unit.into()].into_iter().chain(numbers).collect());
                    days.insert(day);
                }
            };

            for (stack, used) in facts.stacks() {
                compare(stack, "bytes", used.used_bytes, used.quota_bytes, licensed.quotas.get(stack));
            }
            for (seat_type, used) in &facts.seats {
                compare(seat_type, "seats", used.peak_held, used.seats, licensed.seats.get(seat_type));
            }
            if let Some(seats) = facts.account_seats {
                compare("accounts", "seats", facts.peak_accounts, seats.hard, Some(&licensed.accounts));
            }
        }

        let note = days.first().map(|first| {
            format!(
                "The recorded quota or seat count differs from what the licenses granted on {} of the days in this \
                 period, starting on {first}. The licensed values are in corrections.csv; the other tables show the \
                 values as recorded.",
                days.len()
            )
        });
        (table, note)
    }
}
