//! Replaces estimates with the usage that arrives for their days (since rules version 17).
//!
//! A figure that is set for a day without usage is an *estimate*. The day is billed the greater of it and the reported
//! bytes, so each report takes its own size out of the estimate. For example, an estimate of 5 GB adds only 2 GB once
//! 3 GB have arrived, and nothing from 5 GB on.

use std::sync::Arc;

use super::{Correction, clamped, of_slave};
use crate::domain::pool::PoolUid;
use crate::domain::state::State;
use crate::domain::time::Day;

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
