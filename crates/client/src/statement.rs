//! The parameters of two reports: the statement and the renewals.

use super::types::{Date, PeriodPreset};

/// A period of license days.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Period {
    /// A period relative to the cluster's current license day.
    Preset(PeriodPreset),
    /// The days from the first date up to and including the second.
    Between(Date, Date),
    /// The days from this date up to and including today.
    Since(Date),
}

/// The subject of a statement, which also determines how a cost is split.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum StatementScope {
    /// All pools and seat types. A cost is split among the pools.
    All,
    /// The pools of one stack, among which a cost is split.
    Stack(String),
    /// One seat type. A cost is split among its users, and also among their groups.
    SeatType(String),
}
