//! Remembers expired licenses after their removal, for as long as they explain another expiry (since rules version 15).
//!
//! For example, A ends on 30 June and B on 1 July, and only A is renewed. Without A, that renewal would pass for one of B
//! that starts a day early, and removing A would end the warning about B.

use std::sync::Arc;

use quartermaster_types::duration::DAY_MS;

use super::validity::end_of;
use super::{License, MAX_LICENSES};
use crate::domain::state::State;

/// A renewal may start this long before an expiry. Vendors often give both licenses the same date.
pub const MAX_OVERLAP_MS: u64 = DAY_MS;

/// Remembers a license that has just been removed, and forgets those that no longer matter.
pub(super) fn removed(state: &mut State, license: &License) {
    if !state.rules.remembers_removed_licenses() {
        return;
    }

    let mut ends: Vec<_> = state.licensing.licenses.values().map(|license| end_of(license.expires)).collect();
    ends.sort_unstable();
    let matters = |license: &License| {
        let ended = end_of(license.expires);
        let next_end = ends.get(ends.partition_point(|end| *end < ended));
        // A license that is installed from now on cannot end before now.
        let earliest_end = next_end.map_or(state.now, |end| state.now.min(*end));
        ended <= state.now && earliest_end <= ended.plus_ms(MAX_OVERLAP_MS)
    };

    let mut kept: Vec<_> = state.licensing.predecessors.iter().filter(|old| matters(old)).cloned().collect();
    if matters(license) && kept.len() < MAX_LICENSES {
        kept.push(Arc::new(License { text: "".into(), ..license.clone() }));
    }
    state.licensing.predecessors = Arc::new(kept);
}
