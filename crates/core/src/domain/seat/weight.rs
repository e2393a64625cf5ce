//! The number of seats that a session counts as.

use serde::{Deserialize, Serialize};

/// The number of seats that a session counts as in reservations, peaks and statements. For a bound type, this is its
/// number of workers. Any other session counts as one seat, however many workers it has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Weight(u64);

impl Weight {
    pub const ONE: Weight = Weight(1);

    pub(super) fn of_workers(workers: u64) -> Weight {
        Weight(workers.max(1))
    }

    #[must_use]
    pub const fn seats(self) -> u64 {
        self.0
    }
}
