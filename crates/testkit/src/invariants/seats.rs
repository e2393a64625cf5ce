//! Invariants of seats: types match their licenses, tokens live as long as their sessions, counts and indexes match the
//! sessions and queue entries, and nobody waits for a seat that is available to them.

use std::collections::BTreeMap;

use quartermaster_core::domain::account::user::TokenKind;
use quartermaster_core::domain::license::LicenseStatus;
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::seat::queue;
use quartermaster_core::domain::seat::state::{Seats, Tally};
use quartermaster_core::domain::state::State;

pub(crate) fn check(state: &State) {
    let seats = &*state.seats;
    types(state);
    tallies(seats);
    reservations(seats);
    indexes(seats);
    tokens(state);
    assert!(seats.ready.is_empty(), "whoever can be served is served in the same batch: {:?}", seats.ready);
    assert!(state.seats.sessions.values().all(|session| state.accounts.users.contains_key(&session.user)));
    assert!(state.seats.queue_entries.values().all(|entry| state.accounts.users.contains_key(&entry.user)));
}

/// A type has the seats and workers that its valid licenses add up to, or that its server has issued.
fn types(state: &State) {
    let mut sums: BTreeMap<&Name, (u64, u64)> = BTreeMap::new();
    for license in state.licensing.licenses.values() {
        let counts = u64::from(license.status(state, state.now) == LicenseStatus::Valid);
        for grant in license.seat_grants() {
            let sum = sums.entry(&grant.seat_type).or_default();
            *sum = (sum.0 + counts * grant.count, sum.1 + counts * grant.workers);
        }
    }
    for (name, bound) in &state.seats.bindings.types {
        let issued = bound.count.map_or(0, |count| count.issued);
        assert!(sums.insert(name, (issued, issued)).is_none(), "{name} is both bound and licensed");
    }
    for seat_type in state.seats.types.values() {
        assert_eq!(
            (seat_type.count, seat_type.workers),
            sums.remove(&seat_type.name).unwrap_or_default(),
            "seats of {}",
            seat_type.name
        );
    }
    assert!(sums.is_empty(), "every license has its type: {sums:?}");
}

fn tallies(seats: &Seats) {
    let mut counted: BTreeMap<&Name, Tally> = BTreeMap::new();
    for session in seats.sessions.values() {
        let tally = counted.entry(&session.seat_type).or_default();
        tally.held += 1;
        tally.workers += session.workers;
        tally.borrowed += u64::from(session.borrowed);
    }
    for entry in seats.queue_entries.values() {
        counted.entry(&entry.seat_type).or_default().waiting += 1;
    }
    for (seat_type, tally) in &seats.tallies {
        let counted = counted.remove(seat_type).unwrap_or_default();
        let kept: u64 = seats.reservations_of(seat_type).map(|(_, reservation)| reservation.left()).sum();
        assert_eq!((tally.held, tally.workers, tally.borrowed), (counted.held, counted.workers, counted.borrowed));
        assert_eq!((tally.waiting, tally.held_back), (counted.waiting, kept), "{seat_type}");
        assert!(tally.held == 0 || seats.types.contains_key(seat_type), "what is held has its type");
    }
    assert!(counted.is_empty());
}

fn reservations(seats: &Seats) {
    for ((seat_type, principal), reservation) in &seats.reservations {
        let on_it = |session: &&std::sync::Arc<quartermaster_core::domain::seat::Session>| {
            session.seat_type == *seat_type && session.reservation.as_ref() == Some(principal)
        };
        let of_type = seats.evidence.sessions.iter().filter(|(id, _)| seats.sessions[*id].seat_type == *seat_type);
        let further = of_type.flat_map(|(_, evidence)| &evidence.reserved).filter(|(owner, _)| owner == principal);
        let further: u64 = further.map(|(_, count)| count).sum();
        assert_eq!(reservation.used, seats.sessions.values().filter(on_it).count() as u64 + further);
        assert!(reservation.seats > 0 || reservation.used > 0, "no leftovers");
    }
}

fn indexes(seats: &Seats) {
    let both = seats.sessions.len() + seats.queue_entries.len();
    assert!(seats.sessions.keys().all(|id| !seats.queue_entries.contains_key(id)), "a seat is held or waited for");
    assert_eq!((seats.by_user.len(), seats.deadlines.len()), (both, both));
    let listed: usize = seats.types.keys().map(|seat_type| queue::in_order(seats, seat_type).len()).sum();
    assert_eq!([listed, seats.queue_by_size.len()], [seats.queue_entries.len(); 2]);
    assert!(seats.evidence.short_leases.iter().all(|id| seats.holder_of(*id).is_some()));
    assert!(seats.evidence.sessions.keys().all(|id| seats.sessions.contains_key(id)));
    assert!(seats.outages.silent.iter().all(|id| seats.holder_of(*id).is_some()));
    assert_eq!(seats.per_user.values().map(|count| *count as usize).sum::<usize>(), both);
    assert_eq!(seats.per_address.values().map(|count| *count as usize).sum::<usize>(), both);
    assert!(seats.sessions.keys().chain(seats.queue_entries.keys()).all(|id| *id <= seats.last));
}

/// A session's token lives exactly as long as the session, and both end at the same moment. Only a restore can end the
/// token alone, and its holder then claims a new one.
fn tokens(state: &State) {
    let sessions = &state.seats.sessions;
    let expected = sessions.values().filter_map(|session| Some((session.token?, session.id)));
    let indexed = state.seats.tokens.iter().map(|(token, id)| (*token, *id));
    assert_eq!(BTreeMap::from_iter(indexed), BTreeMap::from_iter(expected), "sessions are found by their tokens");

    for token in state.accounts.tokens.by_id().values().filter(|token| token.kind == TokenKind::Seat) {
        assert!(state.seats.tokens.contains_key(&token.id), "token {} has a session", token.id);
    }
    for (token, id) in &state.seats.tokens {
        let session = &sessions[id];
        match state.accounts.tokens.get(*token) {
            Some(token) => {
                assert_eq!((token.kind, token.expires, &token.user), (TokenKind::Seat, session.ends, &session.user))
            }
            None => assert!(!state.ancestors.is_empty(), "session {id} has lost its token"),
        }
    }
}
