//! How older rules count an account's requests.

use super::repeats::RefusalKey;
use crate::domain::state::State;

/// Before rules version 10, refusals that differ only in their nested variant are counted under the key of the first.
pub(super) fn shared_key(state: &State, key: RefusalKey) -> RefusalKey {
    let (user, kind, variant, seat_type, _) = key.clone();
    let with_nested = |nested| (user.clone(), kind, variant, seat_type.clone(), nested);
    let first = state.fair_use.unlisted.range(with_nested(None)..=with_nested(Some(u32::MAX))).next();
    first.map_or(key, |(first, _)| first.clone())
}
