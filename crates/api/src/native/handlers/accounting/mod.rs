//! Handlers for statements, renewals and adjustments.

pub(crate) mod adjustment;
pub(super) mod missing_data;
pub(super) mod period;
pub(crate) mod renewal;
pub(super) mod sheet;
pub(crate) mod statement;
