//! What a change would have meant in the past.

use serde::Serialize;
use utoipa::ToSchema;

/// What `replay` adds to the answer to a dry run.
#[derive(Debug, Serialize, ToSchema)]
pub struct DryRunReplay {
    /// The replay.
    pub replay: Replay,
}

/// The use of past days, held against the pools and licenses after a change.
#[derive(Debug, Serialize, ToSchema)]
pub struct Replay {
    /// The first license day.
    pub from: String,
    /// The last one: today, so far.
    pub to: String,
    /// The days that were over or would have been, of each pool and stack that the change touches.
    pub days: Vec<ReplayedDay>,
    /// Seats that were granted and would have been refused. Empty without the right read_journal.
    pub seats: Vec<ReplayedSeat>,
    /// The result in sentences, and what it leaves out.
    pub notes: Vec<String>,
}

/// A day of a pool or a stack.
#[derive(Debug, Serialize, ToSchema)]
pub struct ReplayedDay {
    /// The license day.
    pub day: String,
    /// `pool` or `stack`.
    pub kind: &'static str,
    /// Its name.
    pub name: String,
    /// What it would have used.
    pub used_bytes: u64,
    /// Its quota after the change.
    pub quota_bytes: u64,
    /// Whether it really was over.
    pub was_over: bool,
    /// Whether it would have been.
    pub over: bool,
}

/// A seat that would have been refused.
#[derive(Debug, Serialize, ToSchema)]
pub struct ReplayedSeat {
    /// The license day.
    pub day: String,
    /// When it was granted.
    pub time: String,
    /// Its type.
    #[serde(rename = "type")]
    pub product: String,
    /// Who got it.
    pub user: String,
    /// What would have been lacking: `seats` or `workers`.
    pub lacking: &'static str,
    /// The journal record that granted it.
    pub record: u64,
}
