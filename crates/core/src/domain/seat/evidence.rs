//! What is known about the seats of a bound type between two readings (since rules version 9).
//!
//! A session's seats are known to be free at its end if the server has listed it, and its holder has returned it. Otherwise
//! the server may have refused the job, or the job may still be running, so the last reading is in doubt: the session's
//! seats, and all others that only this reading calls free, are *withheld* until a reading that began later.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::binding::{Count, VALID_INTERVALS, host_key};
use super::event::SeatEvent;
use super::rules::Principal;
use super::state::Seats;
use super::weight::Weight;
use super::{MAX_SEATS_PER_TERM, Session, apply};
use crate::domain::event::Event;
use crate::domain::name::{Map, Name, Set};
use crate::domain::source::survey::{Holding, Survey, holders_of};
use crate::domain::state::State;
use crate::domain::time::Moment;

/// How long a peak, and the place of a refused job, are remembered.
const MEMORY_MS: u64 = 24 * 3_600_000;
/// Maximum number of remembered places. A job normally takes its place again at once.
const MAX_PLACES: usize = 100_000;
/// How often a job gets its place back. Only its client says that it was refused, so it must not stay first forever.
const MAX_REQUEUES_IN_PLACE: u8 = 20;

/// How a job has ended, if its client knows. New variants go at the end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Ending {
    /// It has exited with code 0. Only rules version 9 take this as evidence, because scripts hide failures.
    Succeeded,
    /// The server had no seat for it, and it will ask again.
    Refused,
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
    /// The other idle reservations, which are part of [`Count::outside`].
    pub reserved: u64,
    /// The requests of others in the server's queue, which are also part of it.
    pub queued: u64,
    /// A reservation is not listed while its owners use it, but jobs still cannot get its seats.
    pub peak_reserved: Peak,
    /// The issued seats fall while one of several servers is down.
    pub peak_issued: Peak,
    pub withheld: u64,
    /// The last time that seats were withheld.
    doubted: Moment,
}

/// The additional state of a session of a bound type.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionEvidence {
    pub weight: Weight,
    /// The reserved seats that it uses beyond its first, which is in [`Session::reservation`].
    pub reserved: Vec<(Principal, u64)>,
    /// True if its job is known to have had its seats.
    pub is_confirmed: bool,
}

/// What a reading says about a bound feature, beyond its [`Count`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Assessment {
    pub began: Moment,
    pub checked_out: u64,
    pub reserved: u64,
    pub queued: u64,
    /// The sessions that the server has listed for the first time.
    pub confirmed: Vec<u64>,
}

/// The seat type, user, client and session id of a refused job.
type Place = (Name, Name, Name, u64);

/// Empty before rules version 9. From then on, it has every bound type, and their sessions that started since.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Evidence {
    pub types: Map<Name, TypeEvidence>,
    pub sessions: Map<u64, SessionEvidence>,
    places: Map<Place, Moment>,
    /// How often the place of each session id has been kept.
    requeues: Map<u64, u8>,
    /// The sessions and queue entries whose clients have asked for short leases (since rules version 10).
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
        let types = self.types.iter().map(|(name, its)| Entry::Type(name.clone(), its.clone()));
        let sessions = self.sessions.iter().map(|(id, its)| Entry::Session(*id, its.clone()));
        let places = self.places.iter().map(|(place, at)| Entry::Place(place.clone(), *at));
        let requeues = self.requeues.iter().map(|(id, count)| Entry::Requeues(*id, *count));
        let short_leases = self.short_leases.iter().map(|id| Entry::ShortLease(*id));
        types.chain(sessions).chain(places).chain(requeues).chain(short_leases)
    }

    pub(in crate::domain) fn load(&mut self, entry: Entry) {
        match entry {
            Entry::Type(name, its) => _ = self.types.insert(name, its),
            Entry::Session(id, its) => _ = self.sessions.insert(id, its),
            Entry::Place(place, at) => _ = self.places.insert(place, at),
            Entry::Requeues(id, count) => _ = self.requeues.insert(id, count),
            Entry::ShortLease(id) => _ = self.short_leases.insert(id),
        }
    }

    /// Returns the weight that a new session gets. It keeps that weight, even if its type is unbound.
    pub(in crate::domain) fn weight_of_new(&self, session: &Session) -> Weight {
        if self.types.contains_key(&session.seat_type) { Weight::of_workers(session.workers) } else { Weight::ONE }
    }

    #[must_use]
    pub fn weight_of(&self, id: u64) -> Weight {
        self.sessions.get(&id).map_or(Weight::ONE, |session| session.weight)
    }

    /// Returns the id, and thereby the place in the queue, that this client had when its job was refused.
    pub(super) fn place_of(&self, seat_type: &Name, user: &Name, client: &Name) -> Option<u64> {
        if !self.types.contains_key(seat_type) {
            return None;
        }
        let key = |id| (seat_type.clone(), user.clone(), client.clone(), id);
        self.places.range(key(0)..=key(u64::MAX)).next().map(|((.., id), _)| *id)
    }

    pub(super) fn use_place(&mut self, seat_type: &Name, user: &Name, client: &Name) {
        if let Some(id) = self.place_of(seat_type, user, client) {
            self.places.remove(&(seat_type.clone(), user.clone(), client.clone(), id));
        }
    }

    pub(super) fn finished(&mut self, session: &Session, ending: Ending, now: Moment) {
        let Some(evidence) = self.sessions.get_mut(&session.id) else { return };
        evidence.is_confirmed = ending == Ending::Succeeded;
        // Every place has a counter, so this limits both.
        if ending != Ending::Refused || self.requeues.len() >= MAX_PLACES {
            return;
        }

        let requeues = self.requeues.entry(session.id).or_default();
        if *requeues < MAX_REQUEUES_IN_PLACE {
            *requeues += 1;
            let place = (session.seat_type.clone(), session.user.clone(), session.client.clone(), session.id);
            self.places.insert(place, now);
        }
    }

    pub(super) fn set_confirmed(&mut self, ids: &[u64], is_confirmed: bool) {
        for id in ids {
            if let Some(session) = self.sessions.get_mut(id) {
                session.is_confirmed = is_confirmed;
            }
        }
    }

    pub(super) fn assessed(&mut self, seat_type: &Name, issued: u64, assessment: &Assessment) {
        self.set_confirmed(&assessment.confirmed, true);

        let Some(evidence) = self.types.get_mut(seat_type) else { return };
        evidence.reserved = assessment.reserved;
        evidence.queued = assessment.queued;
        evidence.peak_issued.update(issued, assessment.began);
        // No more reservations can be in use than there are seats checked out.
        evidence.peak_reserved.value = evidence.peak_reserved.value.min(assessment.reserved + assessment.checked_out);
        evidence.peak_reserved.update(assessment.reserved, assessment.began);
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

pub(super) fn forget_old_places(state: &mut State) {
    for (place, at) in state.seats.evidence.places.clone() {
        if at.0.abs_diff(state.now.0) >= MEMORY_MS {
            Arc::make_mut(&mut state.seats).evidence.places.remove(&place);
        }
    }

    let kept: BTreeSet<u64> = state.seats.evidence.places.keys().map(|(.., id)| *id).collect();
    for id in state.seats.evidence.requeues.clone().keys() {
        if !kept.contains(id) && !state.seats.sessions.contains_key(id) && !state.seats.queue_entries.contains_key(id) {
            Arc::make_mut(&mut state.seats).evidence.requeues.remove(id);
        }
    }
}

/// Gives a new session of a bound type its weight, and charges all but its first seat to the reservations of `who`.
pub(super) fn session_starting(seats: &mut Seats, session: &Session, who: &[Principal]) {
    if !seats.evidence.types.contains_key(&session.seat_type) {
        return;
    }

    let weight = seats.evidence.weight_of_new(session);
    let mut rest = weight.seats() - 1;
    let mut reserved = Vec::new();
    for principal in who {
        let Some(reservation) = seats.reservations.get_mut(&(session.seat_type.clone(), principal.clone())) else {
            continue;
        };
        let first = u64::from(session.reservation.as_ref() == Some(principal));
        let count = rest.min(reservation.left().saturating_sub(first));
        if count > 0 {
            reservation.used += count;
            seats.tallies.entry(session.seat_type.clone()).or_default().held_back -= count;
            reserved.push((principal.clone(), count));
            rest -= count;
        }
    }
    seats.evidence.sessions.insert(session.id, SessionEvidence { weight, reserved, is_confirmed: false });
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

    // The count matters even if it is stale, because a slow reading that began before now may still renew it.
    let free = seats.free_bound_workers(&session.seat_type, Moment(0));
    if let Some(evidence) = seats.evidence.types.get_mut(&session.seat_type) {
        evidence.withheld += free;
        evidence.doubted = evidence.doubted.max(now);
    }
}

/// Returns a copy in which no seats of this type are withheld, or `None` if none are.
pub(super) fn without_withheld(seats: &Seats, seat_type: &Name) -> Option<Seats> {
    if seats.evidence.types.get(seat_type)?.withheld == 0 {
        return None;
    }
    let mut copy = seats.clone();
    copy.evidence.types.get_mut(seat_type)?.withheld = 0;
    Some(copy)
}

/// Returns an event for each bound type that a survey has counted. Any other type keeps its last count.
pub(in crate::domain) fn assess(
    state: &State,
    source: &Name,
    values: &BTreeMap<Name, u64>,
    survey: &Survey,
) -> Vec<Event> {
    let mut events = Vec::new();
    for (seat_type, bound) in state.seats.bindings.of_source(source) {
        let feature = &bound.binding.feature;
        if let Some(issued) = survey.issued.get(feature)
            && let Some(used) = values.get(feature)
        {
            let [issued, used] = [issued, used].map(|seats| MAX_SEATS_PER_TERM.min(*seats));
            events.push(Event::Seat(assess_type(state, seat_type, feature, (issued, used), survey)));
        }
    }
    events
}

fn assess_type(
    state: &State,
    seat_type: &Name,
    feature: &Name,
    (issued, used): (u64, u64),
    survey: &Survey,
) -> SeatEvent {
    let seats = &*state.seats;
    let began = state.now.minus_ms(survey.age_ms);
    let usable = seats.evidence.types.get(seat_type).map_or(&[][..], |evidence| &evidence.usable);
    let mut assessment = Assessment { began, checked_out: used, reserved: 0, queued: 0, confirmed: Vec::new() };

    let mut for_jobs = 0;
    let mut by_host: BTreeMap<Name, (u64, u64)> = BTreeMap::new();
    for (holder, count) in holders_of(&survey.holders, feature) {
        let count = count.min(MAX_SEATS_PER_TERM);
        match holder.holding {
            Holding::CheckedOut => by_host.entry(host_key(&holder.name)).or_default().0 += count,
            // A request that can never be served must not stop the queue.
            Holding::Queued if count > issued => {}
            Holding::Queued => by_host.entry(host_key(&holder.name)).or_default().1 += count,
            Holding::Reserved if usable.iter().any(|name| name.eq_ignore_ascii_case(&holder.name)) => for_jobs += count,
            Holding::Reserved => assessment.reserved += count,
        }
    }

    let mut matched = 0;
    let mut of_others = 0;
    for (host, (listed, queued)) in by_host {
        let mut ours = 0;
        for session in seats.sessions_on(seat_type, &host) {
            // A session that started during the reading may be matched with the line of its predecessor.
            let is_listed = ours < listed && session.since <= began;
            if is_listed && seats.evidence.sessions.get(&session.id).is_some_and(|evidence| !evidence.is_confirmed) {
                assessment.confirmed.push(session.id);
            }
            ours += session.workers;
        }
        matched += listed.min(ours);
        of_others += listed.saturating_sub(ours);
        assessment.queued += queued.saturating_sub(ours.saturating_sub(listed));
    }

    // Where processes share a seat, the lines add up to more than is in use. Ours must then not hide those of others.
    let checked_out = used.saturating_sub(matched).max(of_others.min(used.saturating_sub(matched.min(1))));
    // Those who wait at the server cannot get the seats that it keeps for our jobs.
    if for_jobs > 0 {
        assessment.queued = assessment.queued.min(issued.saturating_sub(checked_out + assessment.reserved + for_jobs));
    }

    let count = Count {
        issued,
        outside: checked_out + assessment.reserved + assessment.queued,
        unmatched: seats.tally(seat_type).workers.saturating_sub(matched),
        at: state.now,
        until: state.now.plus_ms(VALID_INTERVALS * survey.interval_ms),
    };
    SeatEvent::Assessed { seat_type: seat_type.clone(), count, assessment: Box::new(assessment) }
}
