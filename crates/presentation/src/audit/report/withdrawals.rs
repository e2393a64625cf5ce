//! Collects the warnings of a report's period that corrections have ever withdrawn.
//!
//! The state keeps only the latest withdrawal of each warning, and only for 400 days. So the report also reads the
//! replayed state after each record that can change one.

use std::collections::BTreeMap;

use quartermaster_core::domain::accounting::withdrawal::{self, Meter, Withdrawal};
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::Day;

use super::Scope;
use super::days::Period;

/// The withdrawals of each warning, oldest first.
#[derive(Default)]
pub(super) struct Withdrawals(BTreeMap<(Day, Meter), Vec<Withdrawal>>);

impl Withdrawals {
    /// Adds the withdrawals in a state, which must be later than the previous one.
    pub(super) fn read(&mut self, scope: &Scope, state: &State) {
        for latest in withdrawal::between(state, scope.from, scope.to) {
            self.add(latest);
        }
    }

    pub(super) fn add(&mut self, latest: &Withdrawal) {
        let all = self.0.entry((latest.day, latest.meter.clone())).or_default();
        all.pop_if(|last| last.at == latest.at && last.by == latest.by);
        if let Some(earlier) = all.last_mut() {
            earlier.is_in_force = false;
        }
        all.push(latest.clone());
    }

    /// Returns a note for each withdrawal. It names the user only if the report may.
    pub(super) fn notes(&self, scope: &Scope, period: &Period) -> impl Iterator<Item = String> {
        self.0.values().flatten().map(|Withdrawal { day, meter, usage, by, at, is_in_force }| {
            let subject = match meter {
                Meter::Pool(pool) => format!("pool {}", period.pool_name(*pool)),
                Meter::Stack(stack) => format!("stack {stack}"),
            };
            let by =
                if scope.people.as_ref().is_none_or(|people| people.contains(by)) { by } else { "an administrator" };
            format!(
                "The warning of {subject} for {day} was withdrawn by a correction that {by} made at {at}. {} bytes \
                 were reported for a quota of {}.{}",
                usage.used_bytes,
                usage.quota_bytes,
                if *is_in_force { "" } else { " The warning has returned since." }
            )
        })
    }
}
