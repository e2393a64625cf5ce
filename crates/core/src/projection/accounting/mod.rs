//! Who used how much in a period, and whether the licenses were enough.
//!
//! A day is *observed* if the cluster has all of its data, and *unknown* if some or all of it is missing. An observed
//! day is *provisional* while its figures can still grow.
//!
//! For renewals, a *verdict* says whether an amount would have been enough for the demand of a past period. It is
//! unrelated to the verdict of a source.

pub mod day_state;
pub mod demand;
pub mod entries;
pub mod features;
pub mod missed_days;
pub mod missing_data;
pub mod remedies;
pub mod statement;
mod unreported;
pub mod verdict;
