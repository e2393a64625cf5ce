//! Replaces estimates with the usage that arrives for their days (since rules version 17).
//!
//! A figure is an *estimate* if it is set for a day without usage or, since rules version 18, if it raises a day that has
//! ended. The day is billed the greater of it and the reported bytes, so each report takes its own size out of the
//! estimate. For example, an estimate of 5 GB adds only 2 GB once 3 GB have arrived, and nothing from 5 GB on.
//!
//! Those 2 GB may be real, because a few stray bytes are no backlog. They therefore stay on the bill, which waits until an
//! operator drops or accepts them.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{Amendment, Correction, SlaveDay, clamped, of_slave};
use crate::domain::accounting::silence;
use crate::domain::name::SlaveId;
use crate::domain::pool::PoolUid;
use crate::domain::state::State;
use crate::domain::time::{Day, Moment};

/// What has become known about an estimate that was set under rules version 18 or later. New variants go at the end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Evidence {
    /// Only a report for its day can contradict it.
    Nothing,
    /// Its day is part of a silence that began with the report at this time. Any further report ends that.
    SilentSince(Moment),
    /// The slave has reported for its day, or has ended that silence.
    Reported,
}

impl Evidence {
    /// Returns the evidence for a new figure, or `None` if that is no estimate.
    pub(super) fn of_figure(state: &State, usage: &SlaveDay, figure: u64, reported: u64) -> Option<Evidence> {
        let is_estimate = figure > reported && (reported == 0 || usage.day < state.calendar.today);
        if !is_estimate || !state.rules.reviews_estimates() {
            return None;
        }

        // The end of a silence says nothing about an earlier day, such as one with a lost log.
        let since = silence::of_slave(state, &usage.slave);
        let is_in_silence = since.is_some_and(|since| state.calendar.estimated_day_of(since) <= usage.day);
        let silent = state.slaves.get(&usage.slave).filter(|_| is_in_silence);
        Some(silent.map_or(Evidence::Nothing, |slave| Evidence::SilentSince(slave.last_report)))
    }
}

/// Returns true if a slave has reported since its day was estimated, so that the rest of the estimate may be wrong.
#[must_use]
pub fn is_outdated(state: &State, correction: &Correction) -> bool {
    match correction.evidence() {
        Some(Evidence::Reported) => true,
        Some(Evidence::SilentSince(last_report)) => {
            state.slaves.get(&correction.usage.slave).is_some_and(|slave| slave.last_report != last_report)
        }
        Some(Evidence::Nothing) | None => false,
    }
}

/// Stores whether a slave that is about to be removed has ended its silence. A later slave of that name is another host.
pub(in crate::domain) fn slave_removed(state: &mut State, slave: &SlaveId) {
    let Some(days) = state.accounting.corrections.silent_days.get(slave).cloned() else { return };
    for usage in days {
        let Some(mut correction) = state.accounting.corrections.remove(&usage).map(Arc::unwrap_or_clone) else {
            continue;
        };
        let evidence = if is_outdated(state, &correction) { Evidence::Reported } else { Evidence::Nothing };
        correction.set = correction.set.map(|set| Amendment { evidence: Some(evidence), ..set });
        state.accounting.corrections.insert(Arc::new(correction));
    }
}

/// Returns true if estimates still add to a day. Every batch of reports asks this.
#[inline]
pub(in crate::domain) fn exist_on(state: &State, day: Day) -> bool {
    let sums = &state.accounting.corrections.sums;
    sums.get_max().is_some_and(|((last, _), _)| *last >= day)
        && sums.range((day, None)..).take_while(|((other, _), _)| *other == day).any(|(_, sums)| sums.estimated > 0)
}

/// Takes a counted report out of its slave's estimates for that day, whichever pool they are in.
#[cold]
pub(in crate::domain) fn reported(state: &mut State, day: Day, slave: &str, pool: Option<PoolUid>, mut bytes: u64) {
    let corrections: Vec<Correction> = of_slave(state, day, &slave.into()).cloned().collect();
    for mut correction in corrections {
        let Some(estimate) = correction.set.as_mut().filter(|set| set.is_estimate()) else { continue };
        let covered = bytes.min(estimate.bytes.unsigned_abs());
        estimate.bytes -= clamped(covered.into());
        estimate.evidence = estimate.evidence.and(Some(Evidence::Reported));
        bytes -= covered;

        // A move can only carry along the reports of its own pool.
        if correction.usage.pool == pool {
            correction.reported = correction.reported.saturating_add(covered);
        } else if let Some(moved) = &mut correction.moved {
            moved.bytes -= clamped(covered.into());
        }

        state.accounting.corrections.remove(&correction.usage);
        state.accounting.corrections.insert(Arc::new(correction));
    }
}
