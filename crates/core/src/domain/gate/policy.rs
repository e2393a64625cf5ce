//! The settings of a pool's gate.
//!
//! By default, the gate is near at 90% of the daily budget, and closes at 98%.

use serde::{Deserialize, Serialize};

use super::GateEvent;
use crate::domain::event::Event;
use crate::domain::name::{Name, check_range, shortened};
use crate::domain::refusal::Refusal;
use crate::domain::state::State;
use crate::domain::stored::words::Word;
use crate::domain::time::Moment;

/// The whole budget, in basis points (hundredths of a percent).
pub const WHOLE: u64 = 10_000;
/// The lowest threshold at which a gate can close.
pub const MIN_CLOSE_AT: u64 = WHOLE / 100;
/// The highest threshold.
const MAX_CLOSE_AT: u64 = 10 * WHOLE;
/// Maximum length of an opening. The warn-only mode keeps a gate open indefinitely.
pub const MAX_OPENING_MS: u64 = 31 * 86_400_000;

/// When a pool's gate changes its state. The thresholds are shares of the budget, in basis points.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct GatePolicy {
    pub near_at: u64,
    pub close_at: u64,
    pub warn_only: bool,
}

/// A change to a policy. Absent fields are left unchanged.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PolicyChange {
    pub near_at: Option<u64>,
    pub close_at: Option<u64>,
    pub warn_only: Option<bool>,
}

impl Default for GatePolicy {
    /// The gate closes below 100%, because a pool that ends the day over its quota gets a warning.
    fn default() -> GatePolicy {
        GatePolicy { near_at: 9_000, close_at: 9_800, warn_only: false }
    }
}

impl GatePolicy {
    /// Returns a pool's policy.
    #[must_use]
    pub fn of(state: &State, pool: &str) -> GatePolicy {
        state.gates.policies.get(pool).copied().unwrap_or_default()
    }

    /// Applies a change. If it lowers only `close_at`, to `near_at` or below, `near_at` becomes nine tenths of it.
    #[must_use]
    pub fn with(self, change: PolicyChange) -> GatePolicy {
        let close_at = change.close_at.unwrap_or(self.close_at);
        let near_at = if self.near_at < close_at { self.near_at } else { close_at.saturating_mul(9) / 10 };
        GatePolicy {
            near_at: change.near_at.unwrap_or(near_at),
            close_at,
            warn_only: change.warn_only.unwrap_or(self.warn_only),
        }
    }

    /// Validates the thresholds.
    ///
    /// # Errors
    /// Fails if `close_at` is out of range, or `near_at` is not below it.
    pub fn check(self) -> Result<(), Refusal> {
        check_range(Word::CLOSE_AT, self.close_at, MIN_CLOSE_AT, MAX_CLOSE_AT)?;
        check_range(Word::NEAR_AT, self.near_at, 1, self.close_at - 1)
    }
}

/// Returns the end of a pool's current opening.
#[must_use]
pub fn open_until(state: &State, pool: &str) -> Option<Moment> {
    state.gates.openings.get(pool).copied().filter(|until| *until > state.now)
}

/// Returns the event that changes a pool's policy, or `None` if it is unchanged.
pub(in crate::domain) fn configure(state: &State, pool: &Name, change: PolicyChange) -> Result<Option<Event>, Refusal> {
    let before = GatePolicy::of(state, pool);
    let policy = before.with(change);
    policy.check()?;

    if policy == before {
        return Ok(None);
    }
    Ok(Some(GateEvent::Configured { pool: pool.clone(), policy }.into()))
}

pub(super) fn open(state: &State, pool: &Name, until: Option<Moment>) -> Result<Vec<Event>, Refusal> {
    if !state.pools.by_name.contains_key(pool) {
        return Err(Refusal::NoSuchPool { pool: shortened(pool) });
    }
    if let Some(until) = until {
        let hours = until.0.saturating_sub(state.now.0).div_ceil(3_600_000);
        check_range(Word::OPENING_HOURS, hours, 1, MAX_OPENING_MS / 3_600_000)?;
    }

    if until == open_until(state, pool) {
        return Ok(Vec::new());
    }
    Ok(vec![GateEvent::Opened { pool: pool.clone(), until }.into()])
}
