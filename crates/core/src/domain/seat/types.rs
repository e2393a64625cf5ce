//! Seat types. A type's capacity is the sum of its seats across all installed licenses, regardless of their format. The
//! sums are recomputed whenever a license changes.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{MAX_SEAT_TYPES, MAX_SEATS_PER_TERM, apply, binding};
use crate::domain::license::validity::sum_now;
use crate::domain::license::{License, LicenseStatus, SeatGrant};
use crate::domain::name::{MAX_NAME_CHARS, Name, Set, check_name, check_range, check_text};
use crate::domain::refusal::Refusal;
use crate::domain::state::State;
use crate::domain::stored::words::Word;
use crate::domain::time::Moment;

/// A type of seat.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SeatType {
    pub name: Name,
    /// The description in its oldest license, preferring valid ones.
    pub description: Name,
    /// Seats of all valid licenses.
    pub count: u64,
    /// Workers (parallel tasks) of all valid licenses, which the seats share.
    pub workers: u64,
    /// True if a checkout chooses its number of workers; otherwise each gets the same number.
    pub can_choose_workers: bool,
    /// True if a valid license makes this type [audited](crate::domain::job).
    pub audited: bool,
    /// The number of bytes that audited jobs may read per day. The largest value among the valid licenses applies.
    pub audit_threshold_bytes: u64,
    /// The latest expiry among the type's valid licenses, or among all of them if none is valid.
    pub expires: Moment,
    /// True if an installed license grants this type. Otherwise, unless it is bound to another license server, the type
    /// is removed with its last session and queue entry.
    pub licensed: bool,
}

impl SeatType {
    /// Returns the fewest workers with which a seat is granted.
    #[must_use]
    pub fn min_workers(&self) -> u64 {
        if self.can_choose_workers { self.workers.min(1) } else { self.fixed_workers() }
    }

    /// Returns the workers of each seat if a checkout cannot choose: an even share, and at least one if the type has
    /// any.
    #[must_use]
    pub fn fixed_workers(&self) -> u64 {
        if self.workers == 0 { 0 } else { (self.workers / self.count.max(1)).max(1) }
    }
}

/// Checks a license's grant of seats.
pub(in crate::domain) fn check(state: &State, grant: &SeatGrant) -> Result<(), Refusal> {
    check_name(Word::SEAT_TYPE, &grant.seat_type)?;
    check_text(Word::DESCRIPTION, &grant.description, 2 * MAX_NAME_CHARS)?;
    check_range(Word::SEATS, grant.count, 1, MAX_SEATS_PER_TERM)?;
    check_range(Word::WORKERS, grant.workers, 0, MAX_SEATS_PER_TERM)?;
    binding::check_not_bound(state, &grant.seat_type)?;

    let types = &state.seats.types;
    if !types.contains_key(&grant.seat_type) && types.len() >= MAX_SEAT_TYPES {
        return Err(Refusal::TooMany { what: Word::SEAT_TYPES, limit: MAX_SEAT_TYPES as u64 });
    }
    Ok(())
}

/// Recomputes the types that a license names.
pub(in crate::domain) fn refresh_of(state: &mut State, license: &License) {
    refresh_all(state, license.seat_grants().map(|grant| grant.seat_type.clone()).collect());
}

/// Recomputes the types named by the licenses that were signed with this key.
pub(in crate::domain) fn refresh_of_key(state: &mut State, key: &Name) {
    let of_key = state.licensing.licenses.values().filter(|license| license.key.as_ref() == Some(key));
    let seat_types = of_key.flat_map(|license| license.seat_grants().map(|grant| grant.seat_type.clone())).collect();
    refresh_all(state, seat_types);
}

/// A grant of seats, and the license that contains it.
struct LicensedGrant<'a> {
    license: &'a License,
    grant: &'a SeatGrant,
    /// True if the license is valid now.
    is_valid: bool,
}

/// Recomputes these types. Each license is visited once, however many types there are.
fn refresh_all(state: &mut State, seat_types: Set<Name>) {
    if seat_types.is_empty() {
        return;
    }

    let mut by_type: BTreeMap<&Name, Vec<LicensedGrant<'_>>> =
        seat_types.iter().map(|seat_type| (seat_type, Vec::new())).collect();
    for license in state.licensing.licenses.values() {
        let is_valid = license.status(state, state.now) == LicenseStatus::Valid;
        for grant in license.seat_grants() {
            if let Some(grants) = by_type.get_mut(&grant.seat_type) {
                grants.push(LicensedGrant { license, grant, is_valid });
            }
        }
    }

    let definitions: Vec<_> =
        by_type.into_iter().map(|(seat_type, grants)| compute(state, seat_type, grants)).collect();
    for (seat_type, definition) in seat_types.iter().zip(definitions) {
        store(state, seat_type, definition);
    }
}

fn store(state: &mut State, seat_type: &Name, computed: Option<SeatType>) {
    let seats = Arc::make_mut(&mut state.seats);
    match computed {
        Some(definition) => {
            seats.types.insert(seat_type.clone(), definition);
            seats.bindings.former.remove(seat_type);
        }
        None => {
            if let Some(definition) = seats.types.get_mut(seat_type) {
                *definition = SeatType { count: 0, workers: 0, licensed: false, ..definition.clone() };
            }
            apply::forget_unlicensed(seats, seat_type);
        }
    }
    apply::update_ready(seats, seat_type);
}

/// Sums the licenses of a type at the current time; `None` if no license names it.
fn compute(state: &State, seat_type: &Name, mut grants: Vec<LicensedGrant<'_>>) -> Option<SeatType> {
    // The oldest valid license provides the description.
    grants.sort_by_key(|one| (!one.is_valid, one.license.installed, one.license.id));
    let first = grants.first()?;

    let valid = || grants.iter().filter(|one| one.is_valid);
    let expiry = |one: &LicensedGrant<'_>| one.license.expires;
    Some(SeatType {
        name: seat_type.clone(),
        description: first.grant.description.clone(),
        count: sum_now(state, valid().map(|one| one.license.grant(one.grant.count))),
        workers: sum_now(state, valid().map(|one| one.license.grant(one.grant.workers))),
        can_choose_workers: grants.iter().all(|one| one.grant.can_choose_workers),
        audited: valid().any(|one| one.grant.audited),
        audit_threshold_bytes: valid().map(|one| one.grant.audit_threshold_bytes).max().unwrap_or(0),
        expires: valid().map(expiry).max().or_else(|| grants.iter().map(expiry).max())?,
        licensed: true,
    })
}
