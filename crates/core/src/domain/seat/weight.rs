//! The number of seats that a session counts as.

use serde::{Deserialize, Serialize};

/// The number of seats that a session counts as in reservations, peaks and statements.
///
/// If its type is bound to another license server, a session's workers are the seats that it takes from that server, so
/// 4 workers count as 4 seats. Any other session counts as one seat, however many workers it has.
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
