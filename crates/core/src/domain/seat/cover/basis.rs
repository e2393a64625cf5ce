//! Selects the license data for a seat proof.
//!
//! If the licenses are restricted to sites, in which case `License::program` is set, each session has a cover. A proof
//! lists the cover's first stage as its licenses, and the later stages as their renewals. Any other session counts
//! against all licenses of its type together.

use super::held_by_others;
use super::holds::Amount;
use super::plan::{Offers, Planner, Stage};
use crate::domain::license::program::of_type;
use crate::domain::license::{License, LicenseStatus};
use crate::domain::seat::{Session, proofs};
use crate::domain::state::State;
use crate::domain::time::{Moment, NEVER};

/// The licenses and seat counts that a proof contains.
#[derive(Debug)]
pub struct Basis<'a> {
    /// The licenses that the seat counts against now.
    pub licenses: Vec<&'a License>,
    /// The licenses that take over from them.
    pub renewals: Vec<&'a License>,
    /// The seats that `licenses` grant.
    pub count: u64,
    /// The seats and workers that are held of those licenses.
    pub held: Amount,
    /// When the seat ends.
    pub ends: Moment,
    /// When the cover ends, if that is before the last of these licenses does.
    pub until: Option<Moment>,
}

/// Returns the current contents of a proof for this session.
#[must_use]
pub fn basis<'a>(state: &'a State, session: &'a Session) -> Basis<'a> {
    let covers = &state.seats.covers;
    let seat_type = &session.seat_type;
    let whole_type = of_whole_type(state, session);
    if !state.rules.has_covers() || whole_type.licenses.iter().all(|license| license.program().is_none()) {
        return whole_type;
    }

    let offers = Offers::new(state, seat_type);
    let stages = Planner::new(&offers, &covers.holds, session).keep(covers.stages_of(session.id));
    let Some((first, later)) = stages.split_first() else {
        // No license has room for this session. A running program would not stop merely because a renewed proof shows
        // too many seats in use, so the proof says that the seat ends now.
        let held = held_by_others(state, &covers.holds, session).plus(Amount { seats: 1, workers: session.workers });
        return Basis { renewals: Vec::new(), held, ends: state.now, ..whole_type };
    };

    let licenses_of = |stage: &Stage| -> Vec<&'a License> {
        stage.iter().filter_map(|(id, _)| state.licensing.licenses.get(id).map(AsRef::as_ref)).collect()
    };
    let mut licenses = licenses_of(first);
    let mut renewals: Vec<&License> = later.iter().flat_map(licenses_of).collect();
    renewals.sort_by_key(|license| license.id);
    renewals.dedup_by_key(|license| license.id);
    renewals.retain(|license| !first.iter().any(|(id, _)| *id == license.id));

    // A stage ends with the first of its licenses. The proof must state that time if a listed license lasts longer.
    let cover_ends = licenses_of(later.last().unwrap_or(first)).into_iter().map(verified_until).min();
    let until = cover_ends.filter(|at| licenses.iter().chain(&renewals).any(|license| verified_until(license) > *at));

    // A license without sites is always listed, so that the program can tell its user to remove it.
    licenses.extend(whole_type.licenses.into_iter().filter(|license| license.program().is_none()));

    Basis {
        licenses,
        renewals,
        count: first.iter().map(|(id, _)| offers.by_id[id].amount.seats).sum(),
        held: first.iter().map(|(id, _)| covers.holds.used(seat_type, *id)).fold(Amount::default(), Amount::plus),
        ends: session.ends.min(until.unwrap_or(NEVER)),
        until,
    }
}

/// Returns the basis of a seat that counts against all valid licenses of its type together, as before rules version 8.
fn of_whole_type<'a>(state: &'a State, session: &'a Session) -> Basis<'a> {
    let seat_type = &session.seat_type;
    let tally = state.seats.tally(&session.seat_type);
    let licenses: Vec<&License> = of_type(state, seat_type, LicenseStatus::Valid).collect();
    let grace_ms = licenses.iter().filter_map(|license| Some(license.program()?.grace_ms)).min().unwrap_or(0);
    let renewals = of_type(state, seat_type, LicenseStatus::NotYetValid)
        .filter(|license| license.is_trusted(state) && license.starts <= session.ends.plus_ms(grace_ms));

    Basis {
        licenses,
        renewals: renewals.collect(),
        count: state.seats.types.get(seat_type).map_or(0, |seat_type| seat_type.count),
        held: Amount { seats: tally.held + proofs::without_seat(state, seat_type), workers: tally.workers },
        ends: session.ends,
        until: None,
    }
}

/// Returns when verifiers consider a license expired, which is at the end of the second in which it expires.
const fn verified_until(license: &License) -> Moment {
    license.expires.minus_ms(license.expires.0 % 1_000).plus_ms(1_000)
}
