//! The assignment of licenses to the sessions of a vendor's program, since rules version 8.
//!
//! The program (the *verifier*) checks that its seat is licensed with a *seat proof*, a signed message from the cluster
//! that lists the seat's licenses. A *live* proof is renewed with the lease, and a *saved* proof belongs to a seat that
//! is borrowed for offline use.
//!
//! A proof cannot be revoked, and a verifier sees only one proof at a time. For each session, the cluster therefore
//! sets aside a seat and workers from specific licenses (*holds*) for as long as any of the session's proofs may be
//! valid. A proof lists only those licenses. The holds on a license never exceed what it grants, so the valid proofs
//! never add up to more seats, workers, features or releases than the vendor has licensed.
//!
//! A session's assignment is its *cover*. It consists of *stages*: the licenses that it uses now, and those that take
//! over when these expire. `plan` chooses them from the `Offers`, which are the usable licenses of the seat type.
//! Covers are derived from seat and license events, and have no events of their own.

mod basis;
mod holds;
pub(in crate::domain) mod legacy;
mod plan;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub use basis::{Basis, basis};
pub use holds::{Amount, Hold, HoldKey, Holds, MAX_ENDED_HOLDS};
use plan::{Offers, Planner, Stage};
use serde::{Deserialize, Serialize};

use super::Session;
use super::event::SeatEvent;
use crate::domain::license::program::of_type;
use crate::domain::license::{License, LicenseId, LicenseStatus};
use crate::domain::name::{Map, Name};
use crate::domain::refusal::Refusal;
use crate::domain::state::State;
use crate::domain::time::{Moment, NEVER};

/// The longest lease that verifiers accept in a live proof.
const MAX_PROOF_LEASE_MS: u64 = 15 * 60_000;

/// The covers of all sessions whose type has a *site-bound* license, which a vendor has issued for its program and for
/// specific clusters. `License::program` returns the terms of such a license.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Covers {
    /// The stages of each session, in order. There are none while no license has room for it.
    stages: Map<u64, Vec<Stage>>,
    holds: Holds,
}

/// A part of [`Covers`] in a checkpoint. New variants go at the end.
#[derive(Debug, Serialize, Deserialize)]
pub enum Entry {
    Stages(u64, Vec<Stage>),
    Active(HoldKey, Hold),
    Ended(HoldKey, Hold),
}

impl Covers {
    /// Returns true if a session is of a type whose licenses are assigned to sessions.
    pub(super) fn has_session(&self, id: u64) -> bool {
        self.stages.contains_key(&id)
    }

    pub(in crate::domain) fn entries(&self) -> impl Iterator<Item = Entry> + '_ {
        let Covers { stages, holds } = self;
        stages.iter().map(|(id, stages)| Entry::Stages(*id, stages.clone())).chain(holds.entries())
    }

    pub(in crate::domain) fn load(&mut self, entries: Vec<Entry>) {
        for entry in entries {
            match entry {
                Entry::Stages(id, stages) => drop(self.stages.insert(id, stages)),
                Entry::Active(key, hold) => self.holds.add(key, hold),
                Entry::Ended(key, hold) => drop(self.holds.ended.insert((hold.saved_until, key), hold)),
            }
        }
    }

    fn stages_of(&self, id: u64) -> &[Stage] {
        self.stages.get(&id).map_or(&[], Vec::as_slice)
    }

    fn replan(&mut self, offers: &Offers, session: &Session) {
        let stages = Planner::new(offers, &self.holds, session).plan(self.stages_of(session.id));
        self.assign(offers, session, stages);
    }

    /// Assigns these stages to a session. Its previous licenses stay held until the proofs that list them have expired.
    fn assign(&mut self, offers: &Offers, session: &Session, stages: Vec<Stage>) {
        for (key, hold) in self.holds.of_session(&session.seat_type, session.id) {
            let (_, _, held_license) = key;
            if stages.iter().flatten().any(|(license, _)| *license == held_license) {
                continue;
            }

            // The hold normally lasts until the last live proof has expired. But if more of the license is held than it
            // grants, the hold ends now. Otherwise the license would still look exceeded, and more sessions would lose
            // their covers than necessary.
            let is_exceeded = offers.is_exceeded(&self.holds, held_license);
            let rest_ms = if is_exceeded { 0 } else { MAX_PROOF_LEASE_MS + hold.grace_ms };
            self.holds.end_live(key, hold.live_until.min(offers.now.plus_ms(rest_ms)));
        }

        let grace_ms = stages.first().and_then(|stage| offers.terms(stage)).map_or(0, |terms| terms.grace_ms);
        let saved_until = if session.borrowed { session.ends } else { Moment(0) };
        for &(license, amount) in stages.iter().flatten() {
            let series = offers.by_id[&license].series.clone();
            let hold = Hold { amount, series, grace_ms, live_until: NEVER, saved_until };
            self.holds.add((session.seat_type.clone(), session.id, license), hold);
        }

        self.holds.expire(offers.now);
        if self.stages.get(&session.id) != Some(&stages) {
            self.stages.insert(session.id, stages);
        }
    }
}

/// Returns a mutable reference to the covers, after freeing the holds that have ended.
fn covers_mut(state: &mut State) -> &mut Covers {
    let covers = &mut Arc::make_mut(&mut state.seats).covers;
    covers.holds.expire(state.now);
    covers
}

fn program_licenses(state: &State) -> impl Iterator<Item = &License> {
    state.licensing.licenses.values().map(AsRef::as_ref).filter(|license: &&License| license.program().is_some())
}

/// Frees the holds of sessions that end, except for their saved proofs. Call it before the sessions are removed.
pub(super) fn sessions_ending(state: &mut State, ids: &[u64]) {
    for id in ids {
        if !state.seats.covers.stages.contains_key(id) {
            continue;
        }
        let Some(session) = state.seats.sessions.get(id) else { continue };
        let seat_type = session.seat_type.clone();

        let covers = covers_mut(state);
        covers.stages.remove(id);
        for (key, _) in covers.holds.of_session(&seat_type, *id) {
            covers.holds.end_live(key, Moment(0));
        }
    }
}

/// Covers a session that an event has begun, renewed or borrowed. Call it after the event is applied.
#[expect(clippy::wildcard_enum_match_arm, reason = "other events change no lease")]
pub(super) fn session_changed(state: &mut State, event: &SeatEvent) {
    let has_type =
        |license: &License, seat_type: &Name| license.seat_grants().any(|grant| grant.seat_type == *seat_type);
    let id = match event {
        SeatEvent::Taken { session, .. }
            if state.rules.has_covers()
                && program_licenses(state).any(|license| has_type(license, &session.seat_type)) =>
        {
            session.id
        }
        SeatEvent::Kept { id, .. } | SeatEvent::Claimed { id, .. } | SeatEvent::Borrowed { id, .. }
            if state.seats.covers.stages.contains_key(id) =>
        {
            *id
        }
        _other => return,
    };

    let Some(session) = state.seats.sessions.get(&id).cloned() else { return };
    let offers = Offers::new(state, &session.seat_type);
    covers_mut(state).replan(&offers, &session);
}

/// Recomputes the sessions' covers after a license was installed, became valid or expired.
pub(in crate::domain) fn license_changed(state: &mut State, license: &License) {
    if state.rules.has_covers() && license.program().is_some() {
        replan_types(state, &license.seat_grants().map(|grant| grant.seat_type.clone()).collect());
    }
}

/// Reactivates saved proofs that only appeared expired because of a wrong clock. Their dates are not adjusted, because
/// verifiers use the original ones. Call this after the times of sessions and licenses have been corrected.
pub(in crate::domain) fn time_back(state: &mut State) {
    if !state.rules.has_covers() {
        return;
    }

    let now = state.now;
    let holds = &mut covers_mut(state).holds;
    holds.revive(now);
    for (key, hold) in holds.active.clone().into_iter().filter(|(_, hold)| hold.live_until != NEVER) {
        holds.end_live(key, hold.live_until.min(now.plus_ms(MAX_PROOF_LEASE_MS + hold.grace_ms)));
    }

    let seat_types = program_types(state);
    replan_types(state, &seat_types);
}

fn program_types(state: &State) -> BTreeSet<Name> {
    program_licenses(state).flat_map(License::seat_grants).map(|grant| grant.seat_type.clone()).collect()
}

/// Covers all sessions of these types. Borrowed seats come first, and then the oldest.
fn replan_types(state: &mut State, seat_types: &BTreeSet<Name>) {
    move_holds_to_new_revisions(state);
    let offers: BTreeMap<&Name, Offers> = seat_types.iter().map(|name| (name, Offers::new(state, name))).collect();
    let mut sessions: Vec<Arc<Session>> =
        state.seats.sessions.values().filter(|session| seat_types.contains(&session.seat_type)).cloned().collect();
    sessions.sort_by_key(|session| !session.borrowed);

    let covers = covers_mut(state);
    let is_exceeded = |offers: &Offers| offers.by_id.keys().any(|id| offers.is_exceeded(&covers.holds, *id));
    if offers.values().any(is_exceeded) {
        // The sessions with the lowest priority lose their cover until the others fit.
        for session in sessions.iter().rev() {
            let offers = &offers[&session.seat_type];
            let kept = Planner::new(offers, &covers.holds, session).keep(covers.stages_of(session.id));
            covers.assign(offers, session, kept);
        }
    }

    for session in &sessions {
        covers.replan(&offers[&session.seat_type], session);
    }
}

/// Moves holds from superseded revisions to the revisions that replaced them.
fn move_holds_to_new_revisions(state: &mut State) {
    let numbered = program_licenses(state).filter(|license| license.is_numbered());
    let newest: BTreeMap<Name, LicenseId> =
        numbered.filter_map(|license| Some((license.series()?, license.id))).collect();

    let covers = covers_mut(state);
    for (key, hold) in &covers.holds.active.clone() {
        let (seat_type, id, old) = key.clone();
        let Some(&new) = newest.get(&hold.series).filter(|new| **new != old) else { continue };
        covers.holds.remove(key);
        covers.holds.add((seat_type, id, new), hold.clone());

        let Some(stages) = covers.stages.get_mut(&id) else { continue };
        // One revision may replace several licenses of a stage. In that case, the session's cover is recomputed.
        if stages.iter().flatten().any(|(license, _)| *license == new) {
            stages.clear();
        }
        for (license, _) in stages.iter_mut().flatten() {
            if *license == old {
                *license = new;
            }
        }
    }
}

/// Returns the end of a session that *stays borrowed*: a return, a release or a shorter borrow cannot end it sooner.
///
/// This applies while a license is held for the session's saved proof. If the seat were freed, the queue would grant it
/// to one job after another, and each would fail because the license has no room for its proof.
pub fn stays_borrowed_until(state: &State, id: u64) -> Option<Moment> {
    let session = state.seats.sessions.get(&id)?;
    if !session.borrowed || !state.rules.keeps_borrowed_seats() {
        return None;
    }

    let holds = state.seats.covers.holds.of_session(&session.seat_type, id);
    holds.iter().any(|(_, hold)| hold.saved_until > state.now).then_some(session.ends)
}

/// Returns whether covers decide how long a seat of this type can be borrowed: all its valid licenses are site-bound.
pub(super) fn decides_borrows(state: &State, seat_type: &Name) -> bool {
    let mut valid = of_type(state, seat_type, LicenseStatus::Valid).peekable();
    state.rules.has_covers() && valid.peek().is_some() && valid.all(|license| license.program().is_some())
}

/// Returns the time until which licenses can cover a borrow, capped at `wanted`.
pub(super) fn borrow_until(state: &State, session: &Session, wanted: Moment) -> Result<Moment, Refusal> {
    let covers = &state.seats.covers;
    let seat_type = &session.seat_type;
    let offers = Offers::new(state, seat_type);
    let mut holds = covers.holds.clone();
    let mut ends = wanted;
    holds.expire(state.now);

    // If the licenses end too early, shorten the borrow and plan again. The event stores only the end, and applying it
    // plans the cover anew, so the plan for exactly that end must be checked here.
    loop {
        let planner = Planner { ends, borrowed: true, ..Planner::new(&offers, &holds, session) };
        let stages = planner.plan(covers.stages_of(session.id));
        let first = stages.first().and_then(|stage| offers.terms(stage));
        let last = stages.last().and_then(|stage| offers.terms(stage));
        let (Some(first), Some(last)) = (first, last) else { return Err(no_room(state, &holds, session)) };

        if state.now.plus_ms(first.borrow_ms) < ends {
            return Err(Refusal::BorrowBeyondLicense { seat_type: seat_type.clone(), longest_ms: first.borrow_ms });
        }
        if last.ends >= ends {
            return Ok(ends);
        }
        ends = last.ends;
    }
}

/// Returns how much of a type's valid licenses is held for the proofs of other sessions.
fn held_by_others(state: &State, holds: &Holds, session: &Session) -> Amount {
    let of_license = |license: &License| {
        let own = holds.active.get(&(session.seat_type.clone(), session.id, license.id));
        holds.used(&session.seat_type, license.id).minus(own.map_or_default(|hold| hold.amount))
    };
    of_type(state, &session.seat_type, LicenseStatus::Valid).map(of_license).fold(Amount::default(), Amount::plus)
}

fn no_room(state: &State, holds: &Holds, session: &Session) -> Refusal {
    let seat_type = session.seat_type.clone();
    let held = held_by_others(state, holds, session);
    let (count, workers) =
        state.seats.types.get(&seat_type).map_or((0, 0), |seat_type| (seat_type.count, seat_type.workers));
    let free = workers.saturating_sub(held.workers);

    if held.seats < count && free < session.workers {
        return Refusal::NoWorkersLeft { seat_type, asked: session.workers, free, workers };
    }

    let waiting = state.seats.tally(&seat_type).waiting;
    Refusal::NoSeatLeft { seat_type, count, held: held.seats, kept: 0, waiting }
}
