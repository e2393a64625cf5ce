//! What is known about the seats of a bound type between two readings (since rules version 9).
//!
//! A reading says how many seats are free, as [`assessment`](super::assessment) explains. Desktops can take those seats
//! at any time, and the only sign of that before the next reading is a job that the server refuses. Clients cannot be
//! relied on to report a refusal, so the cluster uses only the readings and the way that sessions end:
//!
//! 1. A session is *confirmed* once a reading lists its program.
//! 2. If a confirmed session is returned, its program has just freed its seats, and the next job gets them at once.
//! 3. If a session ends in any other way, the server may have refused its job, or the job may still be running. The
//!    last reading is then *in doubt*, and all seats that it calls free are withheld until a reading that began later.
//!
//! For example, a reading shows 10 issued seats, of which desktops hold 3 and job A holds 2. That confirms A, and leaves
//! 5 free. Job B takes 1, and ends before the next reading, so all 5 are withheld. When A returns its seats, a waiting job
//! can have those 2, but not the other 5.
//!
//! This module also keeps the *places* of jobs that have returned a seat in order to ask for it again. A place is the id
//! of the old session, which orders the new request in the queue.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::rules::Principal;
use super::state::Seats;
use super::weight::Weight;
use super::{Session, apply, legacy};
use crate::domain::name::{Map, Name, Set};
use crate::domain::state::State;
use crate::domain::time::Moment;

/// How long a peak and a place are remembered.
const MEMORY_MS: u64 = 24 * 3_600_000;
/// Maximum number of remembered places. A job normally takes its place again at once.
const MAX_PLACES: usize = 100_000;
/// Maximum number of times that a refused job gets its place back. The cluster cannot verify a refusal, so without a
/// limit a client could stay first forever.
const MAX_REQUEUES_IN_PLACE: u8 = 20;
/// How long agents are asked to read more often after seats were withheld. An agent only learns of this when it sends
/// its next reading, so the request must outlast the pauses between short jobs.
const EARLY_READINGS_MS: u64 = 5 * 60_000;

/// How a job has ended, if its client knows. New variants go at the end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Ending {
    /// It has exited with code 0. Under rules version 9, this confirms the session. Later versions ignore it, because a
    /// script may exit with 0 even though its program was refused.
    Succeeded,
    /// The server had no seat for it, and it will ask again.
    Refused,
    /// It has not started, for example because it must wait for another type, and will ask again. Since rules version 11.
    Unused,
}

impl Ending {
    /// Returns true if this ending must be recorded for the session or queue entry `id`. Otherwise it simply ends.
    pub(super) fn has_effect(self, state: &State, id: u64) -> bool {
        match self {
            Ending::Succeeded => legacy::trusts_exit_codes(state.rules),
            Ending::Refused => true,
            Ending::Unused if state.seats.queue_entries.contains_key(&id) => state.rules.counts_jobs_in_seat_history(),
            // Keeping the place would reuse the session's id. That is not allowed if the id may appear in a signed
            // proof, as it does for a borrowed seat or one that a vendor's program verifies.
            Ending::Unused => {
                let session = state.seats.sessions.get(&id);
                session.is_some_and(|session| !session.borrowed) && !state.seats.covers.has_session(id)
            }
        }
    }
}

/// The highest recent value of a number that may dip for a while.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Peak {
    pub value: u64,
    at: Moment,
}

impl Peak {
    fn update(&mut self, value: u64, now: Moment) {
        if value >= self.value || self.at.plus_ms(MEMORY_MS) <= now {
            *self = Peak { value, at: now };
        }
    }
}

/// The additional state of a bound type.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TypeEvidence {
    /// The server's reservations that the type's jobs can use.
    pub usable: Vec<Name>,
    /// The idle seats in the server's other reservations. They are included in
    /// [`Count::outside`](super::binding::Count::outside).
    pub reserved: u64,
    /// The requests of others in the server's queue, which are also included in `Count::outside`.
    pub queued: u64,
    /// The recent maximum of `reserved`. The server does not list a reservation while its owners use it, but jobs still
    /// cannot get its seats.
    pub peak_reserved: Peak,
    /// The recent maximum of the server's total seats. The current total drops while one of several servers is down.
    pub peak_issued: Peak,
    /// The seats that are not granted until a reading that began at or after `doubted`.
    pub withheld: u64,
    /// The last time that a session has put a reading in doubt.
    doubted: Moment,
}

/// The additional state of a session of a bound type.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionEvidence {
    /// The number of the server's seats that the session counts as.
    pub weight: Weight,
    /// The reserved seats that it uses beyond its first, which is in [`Session::reservation`].
    pub reserved: Vec<(Principal, u64)>,
    /// True if its seats can go to the next job as soon as it returns them.
    pub is_confirmed: bool,
}

/// What a reading says about a bound feature, beyond its [`Count`](super::binding::Count).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Assessment {
    /// The time at which the status program was started.
    pub began: Moment,
    /// All seats that are checked out, by jobs and by others.
    pub checked_out: u64,
    /// [`TypeEvidence::reserved`]
    pub reserved: u64,
    /// [`TypeEvidence::queued`]
    pub queued: u64,
    /// The sessions that the server has listed for the first time.
    pub confirmed: Vec<u64>,
}

/// The place in a queue that a job has kept. The fields are stored and sorted in this order.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Place {
    seat_type: Name,
    user: Name,
    client: Name,
    id: u64,
}

impl Place {
    fn new(seat_type: &Name, user: &Name, client: &Name, id: u64) -> Place {
        Place { seat_type: seat_type.clone(), user: user.clone(), client: client.clone(), id }
    }
}

/// The evidence about all bound types and their sessions. It omits sessions that began before rules version 9.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Evidence {
    pub types: Map<Name, TypeEvidence>,
    pub sessions: Map<u64, SessionEvidence>,
    /// The places, with the times at which their jobs returned their seats. Since rules version 11, licensed types have
    /// them too.
    places: Map<Place, Moment>,
    /// How often the place of each session id has been kept after a refusal.
    requeues: Map<u64, u8>,
    /// The sessions and queue entries whose clients have asked for a shorter lease than the default (since rules
    /// version 10).
    pub short_leases: Set<u64>,
}

/// A part of [`Evidence`] in a checkpoint. New variants go at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Entry {
    Type(Name, TypeEvidence),
    Session(u64, SessionEvidence),
    Place(Place, Moment),
    Requeues(u64, u8),
    ShortLease(u64),
}

impl Evidence {
    pub(in crate::domain) fn entries(&self) -> impl Iterator<Item = Entry> {
        let Evidence { types, sessions, places, requeues, short_leases } = self;

        let types = types.iter().map(|(name, evidence)| Entry::Type(name.clone(), evidence.clone()));
        let sessions = sessions.iter().map(|(id, evidence)| Entry::Session(*id, evidence.clone()));
        let places = places.iter().map(|(place, at)| Entry::Place(place.clone(), *at));
        let requeues = requeues.iter().map(|(id, count)| Entry::Requeues(*id, *count));
        let short_leases = short_leases.iter().map(|id| Entry::ShortLease(*id));
        types.chain(sessions).chain(places).chain(requeues).chain(short_leases)
    }

    pub(in crate::domain) fn load(&mut self, entry: Entry) {
        match entry {
            Entry::Type(name, evidence) => _ = self.types.insert(name, evidence),
            Entry::Session(id, evidence) => _ = self.sessions.insert(id, evidence),
            Entry::Place(place, at) => _ = self.places.insert(place, at),
            Entry::Requeues(id, count) => _ = self.requeues.insert(id, count),
            Entry::ShortLease(id) => _ = self.short_leases.insert(id),
        }
    }

    /// Returns the number of seats that a new session counts as. It stays the same even if the type is unbound later.
    pub(in crate::domain) fn weight_of_new(&self, session: &Session) -> Weight {
        if self.types.contains_key(&session.seat_type) { Weight::of_workers(session.workers) } else { Weight::ONE }
    }

    #[must_use]
    pub fn weight_of(&self, id: u64) -> Weight {
        self.sessions.get(&id).map_or(Weight::ONE, |session| session.weight)
    }

    /// Returns the id, and thereby the place in the queue, that this client has kept.
    pub(super) fn place_of(&self, seat_type: &Name, user: &Name, client: &Name) -> Option<u64> {
        if self.places.is_empty() {
            return None;
        }

        let place = |id| Place::new(seat_type, user, client, id);
        let mut ids = self.places.range(place(0)..=place(u64::MAX)).map(|(place, _)| place.id);
        // A place that was kept after a refusal only counts while the type is bound.
        ids.find(|id| self.types.contains_key(seat_type) || !self.requeues.contains_key(id))
    }

    /// Forgets the place that this client has kept, because it has asked again.
    pub(super) fn use_place(&mut self, seat_type: &Name, user: &Name, client: &Name) {
        if let Some(id) = self.place_of(seat_type, user, client) {
            self.places.remove(&Place::new(seat_type, user, client, id));
        }
    }

    fn keep_place(&mut self, session: &Session, now: Moment) {
        if self.places.len() < MAX_PLACES {
            self.places.insert(Place::new(&session.seat_type, &session.user, &session.client, session.id), now);
        }
    }

    /// Keeps the place of a refused job, unless it has used up its requeues.
    fn requeue(&mut self, session: &Session, now: Moment) {
        if !self.sessions.contains_key(&session.id) || self.requeues.len() >= MAX_PLACES {
            return;
        }

        let requeues = self.requeues.entry(session.id).or_default();
        if *requeues < MAX_REQUEUES_IN_PLACE {
            *requeues += 1;
            self.keep_place(session, now);
        }
    }

    pub(super) fn set_confirmed(&mut self, ids: &[u64], is_confirmed: bool) {
        for id in ids {
            if let Some(session) = self.sessions.get_mut(id) {
                session.is_confirmed = is_confirmed;
            }
        }
    }

    /// Applies a reading.
    pub(super) fn assessed(&mut self, seat_type: &Name, issued: u64, assessment: &Assessment) {
        self.set_confirmed(&assessment.confirmed, true);

        let Some(evidence) = self.types.get_mut(seat_type) else { return };
        evidence.reserved = assessment.reserved;
        evidence.queued = assessment.queued;
        evidence.peak_issued.update(issued, assessment.began);

        // A reserved seat is either idle or checked out. If the peak exceeds the sum of both, reservations were
        // removed.
        evidence.peak_reserved.value = evidence.peak_reserved.value.min(assessment.reserved + assessment.checked_out);
        evidence.peak_reserved.update(assessment.reserved, assessment.began);

        // A reading that began earlier may have missed whatever caused the doubt.
        if assessment.began >= evidence.doubted {
            evidence.withheld = 0;
        }
    }

    pub(super) fn reservations_named(&mut self, seat_type: &Name, reservations: &[Name]) {
        if let Some(evidence) = self.types.get_mut(seat_type) {
            evidence.usable = reservations.to_vec();
            evidence.peak_reserved = Peak::default();
        }
    }

    /// Forgets what the readings of a type have shown, because its feature or cluster time has changed.
    pub(super) fn reset(&mut self, seat_type: &Name) {
        if let Some(evidence) = self.types.get_mut(seat_type) {
            *evidence = TypeEvidence { usable: evidence.usable.clone(), ..TypeEvidence::default() };
        }
    }
}

/// Forgets the places that nobody has come back for, and the requeues of jobs that are gone.
pub(super) fn forget_old_places(state: &mut State) {
    for (place, left_at) in state.seats.evidence.places.clone() {
        if left_at.0.abs_diff(state.now.0) >= MEMORY_MS {
            Arc::make_mut(&mut state.seats).evidence.places.remove(&place);
        }
    }

    let with_place: BTreeSet<u64> = state.seats.evidence.places.keys().map(|place| place.id).collect();
    for id in state.seats.evidence.requeues.clone().keys() {
        if !with_place.contains(id) && state.seats.holder_of(*id).is_none() {
            Arc::make_mut(&mut state.seats).evidence.requeues.remove(id);
        }
    }
}

/// Gives a new session of a bound type its weight, and charges all but its first seat to its principals' reservations.
pub(super) fn session_starting(seats: &mut Seats, session: &Session, principals: &[Principal]) {
    if !seats.evidence.types.contains_key(&session.seat_type) {
        return;
    }

    let weight = seats.evidence.weight_of_new(session);
    let mut uncharged = weight.seats() - 1;
    let mut reserved = Vec::new();
    for principal in principals {
        let Some(reservation) = seats.reservations.get_mut(&(session.seat_type.clone(), principal.clone())) else {
            continue;
        };

        // The first seat has not been charged to its reservation yet.
        let first_seat = u64::from(session.reservation.as_ref() == Some(principal));
        let count = uncharged.min(reservation.left().saturating_sub(first_seat));
        if count > 0 {
            reservation.used += count;
            seats.tallies.entry(session.seat_type.clone()).or_default().held_back -= count;
            reserved.push((principal.clone(), count));
            uncharged -= count;
        }
    }
    seats.evidence.sessions.insert(session.id, SessionEvidence { weight, reserved, is_confirmed: false });
}

/// Notes what a client says about its job, just before its session ends.
pub(super) fn job_finished(seats: &mut Seats, id: u64, ending: Ending, now: Moment) {
    let Some(session) = seats.sessions.get(&id).cloned() else { return };

    let is_confirmed = match ending {
        Ending::Succeeded => true,
        Ending::Refused => {
            seats.evidence.requeue(&session, now);
            false
        }
        // The job never ran, so it gives no reason to doubt the reading. It has not shown that its seats exist either,
        // so they go to the next job at once only if the reading is still trusted.
        Ending::Unused => {
            seats.evidence.keep_place(&session, now);
            !is_in_doubt(seats, &session.seat_type)
        }
    };
    seats.evidence.set_confirmed(&[id], is_confirmed);
}

/// Returns true if the last reading of a bound type is in doubt, even if it had no free seats to withhold.
fn is_in_doubt(seats: &Seats, seat_type: &Name) -> bool {
    let Some(evidence) = seats.evidence.types.get(seat_type) else { return false };
    let count = seats.bindings.types.get(seat_type).and_then(|bound| bound.count);
    evidence.withheld > 0 || count.is_some_and(|count| count.at <= evidence.doubted)
}

/// Withholds the free seats if a session has ended without confirmation. Its tally must already be updated.
pub(super) fn session_ended(seats: &mut Seats, session: &Session, now: Moment) {
    let Some(ended) = seats.evidence.sessions.remove(&session.id) else { return };
    for (principal, count) in &ended.reserved {
        apply::give_up_reservation(seats, &session.seat_type, principal, *count);
    }
    if ended.is_confirmed {
        return;
    }

    // Passing `Moment(0)` ignores the age of the last reading. Its free seats must be withheld even if it is too old,
    // because a slow reading that began before now may still arrive and report them as free.
    let free = seats.free_bound_workers(&session.seat_type, Moment(0));
    if let Some(evidence) = seats.evidence.types.get_mut(&session.seat_type) {
        evidence.withheld += free;
        evidence.doubted = evidence.doubted.max(now);
    }
}

/// Returns a copy in which no seats of this type are withheld, or `None` if that is already the case.
pub(super) fn without_withheld(seats: &Seats, seat_type: &Name) -> Option<Seats> {
    if seats.evidence.types.get(seat_type)?.withheld == 0 {
        return None;
    }
    let mut copy = seats.clone();
    copy.evidence.types.get_mut(seat_type)?.withheld = 0;
    Some(copy)
}

/// Returns true if seats of a type that is bound to this source were withheld recently, so that its agents should read
/// it more often.
#[must_use]
pub fn wants_early_reading(state: &State, source: &str) -> bool {
    let seats = &state.seats;
    let mut types = seats.bindings.of_source(source).filter_map(|(seat_type, _)| seats.evidence.types.get(seat_type));
    types.any(|evidence| state.now < evidence.doubted.plus_ms(EARLY_READINGS_MS))
}

/// Returns true if the reading of a source that was applied at `read_at` has given a waiting job its seat.
#[must_use]
pub fn has_started_job(seats: &Seats, source: &str, read_at: Moment) -> bool {
    let mut sessions = seats.bindings.of_source(source).flat_map(|(seat_type, _)| seats.bound_sessions(seat_type));
    sessions.any(|session| session.since == read_at && session.waited_ms > 0)
}
