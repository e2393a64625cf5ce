//! How refusals are grouped for counting before rules version 10.
//!
//! An account's frequent refusals are counted by kind in `unlisted`, instead of being kept individually. The last part
//! of a counter's key is the *nested variant*, which tells the refusals inside `Refusal::Oidc` apart. Older rules
//! ignore it.

use super::repeats::RefusalKey;
use crate::domain::state::State;

/// Returns the key of an existing counter that differs from `key` at most in its nested variant, or else `key` itself.
pub(super) fn shared_key(state: &State, key: RefusalKey) -> RefusalKey {
    let (user, kind, variant, seat_type, _) = key.clone();
    let with_nested = |nested| (user.clone(), kind, variant, seat_type.clone(), nested);
    let first = state.fair_use.unlisted.range(with_nested(None)..=with_nested(Some(u32::MAX))).next();
    first.map_or(key, |(first, _)| first.clone())
}
