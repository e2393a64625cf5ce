//! Updates the parts of the state that depend on a whole journal record, such as per-account counters and the tables
//! that detect retries. It runs for each record after `evolve` has applied its events, which say neither who sent the
//! request nor whether it was refused.

use super::deduplication;
use super::record::{Outcome, Record};
use crate::domain::command::CommandKind;
use crate::domain::state::State;
use crate::domain::usage::report::CountedReport;
use crate::domain::{account, accounting, fair_use, seat};

/// Takes note of who sent a record, whether it was refused, and its encoded `size`. Its events and reports have been
/// applied, and `slaves_before` is the number of slaves before that.
///
/// The results are part of the state digest, so the order of these calls must not change.
pub(super) fn observe(
    state: &mut State,
    record: &Record,
    reports: &[CountedReport<'_>],
    slaves_before: usize,
    size: u64,
) {
    // A refusal has no events, but a refused checkout is evidence of demand.
    if let Outcome::Refused(refusal) = &record.outcome {
        seat::history::count_refusals(state, record.kind, refusal, 1);
        if record.kind == CommandKind::TakeSeat {
            accounting::demand::refused(state, &record.actor.user, refusal);
        }
    }

    // Charge the record to its sender's daily limits, and remember which credential was used to take a seat.
    let reported = fair_use::reports::count(state, record, reports, slaves_before);
    account::derived::track(state, record);
    fair_use::count(state, record, size, reported);

    // A repeated request must find this record instead of being decided again.
    deduplication::remember(state, record);
    deduplication::trim(state);
}
