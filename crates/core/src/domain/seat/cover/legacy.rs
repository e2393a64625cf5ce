//! How seats that were granted under older rules get their covers.
//!
//! A saved proof stays valid until a fixed time, even if its session has ended.

use std::sync::Arc;

use super::plan::{Offers, Planner};
use super::{Hold, covers_mut, program_types, replan_types};
use crate::domain::state::State;

/// Covers the sessions and the saved proofs that exist when rules version 8 is adopted.
pub(in crate::domain) fn cover_existing(state: &mut State) {
    let now = state.now;
    let seats = Arc::clone(&state.seats);
    let seat_types = program_types(state);

    // Saved proofs get their holds before any session does, because they cannot be revoked.
    for seat_type in &seat_types {
        let offers = Offers::new(state, seat_type);
        let holds = &mut covers_mut(state).holds;
        let proofs = seats.proofs.range((seat_type.clone(), 0)..=(seat_type.clone(), u64::MAX));
        for (&(_, id), &ends) in proofs.filter(|(_, ends)| **ends > now) {
            // Older rules did not remember the workers of a seat that has ended.
            let workers = seats.sessions.get(&id).map_or(0, |session| session.workers);
            let stages = Planner { offers: &offers, holds, id, workers, ends, borrowed: true }.plan(&[]);
            for (license, amount) in stages.into_iter().flatten() {
                let series = offers.by_id[&license].series.clone();
                holds.add(
                    (seat_type.clone(), id, license),
                    Hold { amount, series, saved_until: ends, ..Hold::default() },
                );
            }
        }
    }

    replan_types(state, &seat_types);
}
