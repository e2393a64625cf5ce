//! How licenses that were installed under older rules are carried over.

use std::sync::Arc;

use super::{License, refresh, stack};
use crate::domain::state::State;

/// Extends the installed licenses when rules version 7 is adopted. From then on, a license that expires at 23:59:59 is
/// valid through that second, and counts for the whole of its last day.
pub(in crate::domain) fn cover_last_days(state: &mut State) {
    for (id, license) in state.licensing.licenses.clone() {
        let ends = license.ends(state);
        if state.licensing.deadlines.remove(&(license.expires, id)).is_some() {
            state.licensing.deadlines.insert((ends, id));
        } else if license.expired && ends > state.now {
            // The expiry has been recorded, but the license's last second is not over yet.
            state.licensing.deadlines.insert((ends, id));
            state.licensing.licenses.insert(id, Arc::new(License { expired: false, ..License::clone(&license) }));
            refresh(state, &license);
        }
    }
    stack::refresh_quotas(state);
}
