//! License limits other than seats and workers: concurrent users, legal holds and audited data.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{Kind, NewJob};
use crate::domain::license::{License, LicenseStatus};
use crate::domain::name::{Name, Set, check_name, check_range};
use crate::domain::refusal::Refusal;
use crate::domain::seat::{MAX_SEATS_PER_TERM, Session};
use crate::domain::state::State;
use crate::domain::stored::words::Word;

/// Limits that a license sets for a seat type. If several licenses do, the smallest limit applies.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SeatLimits {
    /// The seat type.
    pub seat_type: Name,
    /// Maximum number of concurrent users who hold or wait for a seat, regardless of how many seats each one holds.
    pub users: Option<u64>,
    /// Maximum number of running or queued legal holds.
    pub holds: Option<u64>,
}

/// Validates the seat limits in a license.
pub(in crate::domain) fn check_term(limits: &SeatLimits) -> Result<(), Refusal> {
    check_name(Word::SEAT_TYPE, &limits.seat_type)?;
    check_range(Word::CONCURRENT_USERS, limits.users.unwrap_or(1), 1, MAX_SEATS_PER_TERM)?;
    check_range(Word::LEGAL_HOLDS, limits.holds.unwrap_or(0), 0, MAX_SEATS_PER_TERM)
}

/// Recomputes the limits of the seat types that a license restricts.
pub(in crate::domain) fn refresh(state: &mut State, license: &License) {
    let seat_types: Set<Name> = license.seat_limits().map(|limits| limits.seat_type.clone()).collect();
    for seat_type in seat_types {
        let valid = state
            .licensing
            .licenses
            .values()
            .filter(|license| license.status(state, state.now) == LicenseStatus::Valid);
        let of_type = valid.flat_map(|license| license.seat_limits()).filter(|limits| limits.seat_type == seat_type);
        let all: Vec<&SeatLimits> = of_type.collect();
        let smallest = |limit: fn(&SeatLimits) -> Option<u64>| all.iter().filter_map(|limits| limit(limits)).min();
        let users = smallest(|limits| limits.users);
        let holds = smallest(|limits| limits.holds);

        let jobs = Arc::make_mut(&mut state.jobs);
        if users.is_none() && holds.is_none() {
            jobs.limits.remove(&seat_type);
        } else {
            jobs.limits.insert(seat_type.clone(), SeatLimits { seat_type, users, holds });
        }
    }
}

/// Recomputes the limits that depend on licenses signed with this key.
pub(in crate::domain) fn refresh_of_key(state: &mut State, key: &Name) {
    let of_key = state.licensing.licenses.values().filter(|license| license.key.as_ref() == Some(key));
    let limiting: Vec<Arc<License>> =
        of_key.filter(|license| license.seat_limits().next().is_some()).cloned().collect();
    limiting.iter().for_each(|license| refresh(state, license));
}

/// Refuses a seat or queue entry that would exceed the licensed number of concurrent users. A user who already has one
/// is not counted again.
pub(in crate::domain) fn check_user(state: &State, seat_type: &Name, user: &Name) -> Result<(), Refusal> {
    let Some(limit) = state.jobs.limits.get(seat_type).and_then(|limits| limits.users) else { return Ok(()) };
    let is_counted = state.seats.per_user.contains_key(&(user.clone(), seat_type.clone()));
    let users = state.seats.user_counts.get(seat_type).copied().unwrap_or(0);
    if is_counted || users < limit {
        return Ok(());
    }
    Err(Refusal::ConcurrentUsers { seat_type: seat_type.clone(), users, limit })
}

/// Refuses a legal hold that would exceed the limit. For an audited seat type, also refuses jobs that do not state how
/// much data they read, and jobs that would exceed today's audit threshold.
pub(super) fn check(state: &State, session: &Session, new_job: &NewJob) -> Result<(), Refusal> {
    let jobs = &*state.jobs;
    let seat_type = &session.seat_type;
    if new_job.kind == Kind::LegalHold {
        let Some(limit) = jobs.limits.get(seat_type).and_then(|limits| limits.holds) else { return Ok(()) };
        let holds = jobs.holds.get(seat_type).copied().unwrap_or(0);
        let has_room = holds < limit;
        return if has_room { Ok(()) } else { Err(Refusal::LegalHolds { seat_type: seat_type.clone(), holds, limit }) };
    }

    let Some(definition) = state.seats.types.get(seat_type).filter(|seat_type| seat_type.audited) else {
        return Ok(());
    };
    check_range(Word::BYTES_OF_AUDITED_WORK, new_job.bytes, 1, u64::MAX / 2)?;
    let read = audited(state, seat_type);
    let threshold = definition.audit_threshold_bytes;
    if threshold > 0 && read.saturating_add(new_job.bytes) > threshold {
        return Err(Refusal::AuditThreshold { seat_type: seat_type.clone(), read, asked: new_job.bytes, threshold });
    }
    Ok(())
}

/// Returns the number of bytes that audited jobs of a seat type have read today.
#[must_use]
pub fn audited(state: &State, seat_type: &str) -> u64 {
    let (day, bytes) = state.jobs.audited.get(seat_type).copied().unwrap_or_default();
    if day == state.calendar.today { bytes } else { 0 }
}
