//! The commands for statements, renewals and adjustments.

pub(super) mod adjustment;
mod changes;
mod correction;
mod missing_data;
pub(super) mod period;
pub(super) mod renewal;
pub(super) mod statement;
