//! How the measurements that older rules did not take begin.

use std::sync::Arc;

use super::seats::{OpenDay, Unit};
use crate::domain::state::State;

/// Starts measuring seat time or worker time in the middle of a day.
pub(in crate::domain) fn start_measuring_time(state: &mut State, unit: Unit) {
    let mut open = OpenDay::new(state, unit, state.now);
    // Nothing is missing from the day if the cluster has never had a session.
    open.is_partial = state.seats.last > 0;
    state.accounting.open[unit as usize] = Some(Arc::new(open));
}

/// Starts measuring demand in the middle of a day.
pub(in crate::domain) fn start_measuring_demand(state: &mut State) {
    state.accounting.open_demand = Some(Arc::default());
}
