//! Handlers for statements, renewals, adjustments and corrections.

pub(crate) mod adjustment;
pub(crate) mod correction;
pub(super) mod missing_data;
pub(super) mod period;
pub(crate) mod renewal;
pub(super) mod sheet;
pub(crate) mod statement;
