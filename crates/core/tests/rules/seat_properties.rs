//! Properties of seats after any history. The expected values are computed from the journal, independently of the
//! state.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use proptest::strategy::ValueTree as _;
use quartermaster_core::domain::command::{Command, CommandKind};
use quartermaster_core::domain::engine::record::{Outcome, Record};
use quartermaster_core::domain::event::Event;
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::seat::Session;
use quartermaster_core::domain::seat::event::{EndCause, SeatEvent};
use quartermaster_core::domain::state::{NEWEST_RULES, State};
use quartermaster_core::domain::time::Moment;
use quartermaster_core::projection;
use quartermaster_testkit::history::run;
use quartermaster_testkit::history::seats::history;
use quartermaster_testkit::world::World;

use crate::borrowed_seats::site_bound;
use crate::properties::{check_history, check_history_with, versions};

/// The names of an event for the test that histories reach every event.
pub(crate) fn event_names(event: &SeatEvent, kind: CommandKind) -> Vec<String> {
    let word = format!("{event:?}").split(' ').next().unwrap_or_default().to_owned();
    let cause = if let SeatEvent::Ended { cause, .. } = event { Some(format!("{cause:?}")) } else { None };
    let served = (kind == CommandKind::GrantSeats).then(|| "served".to_owned());
    [Some(word), cause, served].into_iter().flatten().collect()
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, max_shrink_iters: 2_000, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn any_history_of_seats_keeps_the_invariants_property(versions in versions(), steps in history()) {
        check_history_with(&versions, steps);
    }

    #[test]
    fn any_history_of_seats_with_outages_keeps_the_invariants_property(steps in history()) {
        check_history(NEWEST_RULES, &steps);
    }

    #[test]
    fn any_history_of_site_bound_seats_keeps_the_invariants_property(mut steps in history()) {
        for (_, _, command) in steps.iter_mut().flat_map(|step| &mut step.intents) {
            if let Command::InstallLicense { license, .. } = command {
                license.terms.push(site_bound());
            }
        }
        check_history(NEWEST_RULES, &steps);
    }
}

const EVENTS: &[&str] = &[
    "Taken",
    "Queued",
    "Kept",
    "Claimed",
    "Ended",
    "Borrowed",
    "Reserved",
    "RulesSet",
    "Returned",
    "LeaseEnded",
    "Released",
    "served",
];
const REFUSALS: &[&str] = &[
    "NoSuchSeatType",
    "SeatTypeExpired",
    "NoSeatLeft",
    "NoWorkersLeft",
    "SeatNotAllowed",
    "SeatsPerUser",
    "SeatsPerAddress",
    "NoSuchSeat",
    "SeatEnded",
    "NotYourSeat",
    "SeatNotGranted",
    "BorrowBeyondLimit",
    "SeatIsBorrowed",
    "ReservedBeyondCount",
];

/// The property above proves something only if the histories reach every event.
#[test]
fn histories_of_seats_reach_every_event() {
    let mut runner = proptest::test_runner::TestRunner::deterministic();
    let mut missing_events: BTreeSet<&str> = EVENTS.iter().copied().collect();
    let mut missing_refusals: BTreeSet<&str> = REFUSALS.iter().copied().collect();
    for _ in 0..1_500 {
        if missing_events.is_empty() && missing_refusals.is_empty() {
            break;
        }

        let steps = history().new_tree(&mut runner).expect("a history is made").current();
        let (world, _) = run(NEWEST_RULES, &steps);
        for stored in &world.journal {
            let Record { outcome, kind, .. } = Record::decode(&stored.bytes).expect("the journal holds records");
            match outcome {
                Outcome::Done(events) => {
                    for event in &events {
                        if let Event::Seat(event) = event {
                            for name in event_names(event, kind) {
                                missing_events.remove(name.as_str());
                            }
                        }
                    }
                }
                Outcome::Refused(refusal) => {
                    missing_refusals.remove(format!("{refusal:?}").split(' ').next().unwrap_or_default());
                }
                Outcome::Repeated { .. } | Outcome::Counted(_) => {}
            }
        }
    }
    assert!(missing_events.is_empty(), "no history reaches {missing_events:?}");
    assert!(missing_refusals.is_empty(), "no history is refused by {missing_refusals:?}");
}

/// The holders and waiters of seats, computed from the journal alone.
#[derive(Default)]
struct Holdings {
    /// The type and the workers of each session, by its id.
    held: BTreeMap<u64, (Name, u64)>,
    waiting: BTreeMap<u64, (Name, u8)>,
    /// Valid tokens, and the seats that they belong to.
    hashes: BTreeMap<[u8; 32], u64>,
    seen: BTreeSet<u64>,
    /// The seats that were borrowed under site-bound licenses, and when their proofs end.
    staying: BTreeMap<u64, Moment>,
}

/// There are never more seats than were bought, each token is issued once, each seat is returned once, queues are
/// served in order, and the journal agrees with the state.
pub(crate) fn check(world: &World) {
    let mut holdings = Holdings::default();
    let mut ledger = quartermaster_core::domain::engine::ledger::Ledger::new();
    for stored in &world.journal {
        let before = ledger.state.clone();
        let record = Record::decode(&stored.bytes).expect("the journal holds records");
        ledger.replay(stored.bytes.clone()).expect("a record that was applied is replayed");
        let Outcome::Done(events) = &record.outcome else { continue };
        for event in events {
            if let Event::Seat(event) = event {
                holdings.apply(event, &ledger.state);
            }
        }
        // These events end seats without naming them.
        if events.iter().any(|event| matches!(event, Event::TokensEnded { .. } | Event::UserDeleted { .. })) {
            holdings.held.retain(|id, _| ledger.state.seats.sessions.contains_key(id));
            holdings.waiting.retain(|id, _| ledger.state.seats.queue_entries.contains_key(id));
            holdings.hashes.retain(|_, id| ledger.state.seats.sessions.contains_key(id));
        }

        let (now, held) = (&ledger.state.seats, &before.seats);
        for (seat_type, tally) in &now.tallies {
            let (kind, was) = (now.types.get(seat_type), held.tally(seat_type));
            let (count, workers) = kind.map_or((0, 0), |kind| (kind.count, kind.workers));
            assert!(tally.held <= was.held.max(count), "seats of {seat_type} in record {}", record.seq);
            assert!(tally.workers <= was.workers.max(workers), "workers of {seat_type} in record {}", record.seq);
        }
        holdings.check_counts(&ledger.state);
    }
    let seats = &world.ledger.state.seats;
    assert!(holdings.held.keys().eq(seats.sessions.keys()), "the journal tells who holds a seat");
    assert!(holdings.waiting.keys().eq(seats.queue_entries.keys()), "the journal tells who waits");
}

impl Holdings {
    /// Free and held seats add up to all seats, and so do workers. None is free if licenses allow fewer than are held.
    fn check_counts(&self, state: &quartermaster_core::domain::state::State) {
        for view in projection::seat::types(state) {
            let of_type = self.held.values().filter(|(seat_type, _)| *seat_type == view.seat_type.name);
            let (held, workers) = of_type.fold((0, 0), |sum, (_, workers)| (sum.0 + 1, sum.1 + workers));
            // A bound type also has seats that are held outside the cluster.
            if view.bound.is_some() {
                assert_eq!(view.used, workers, "workers of {}", view.seat_type.name);
                assert!(view.free + workers <= view.seat_type.count.max(workers), "seats of {}", view.seat_type.name);
                continue;
            }

            assert_eq!(view.free + held, view.seat_type.count.max(held), "seats of {}", view.seat_type.name);
            assert_eq!(
                view.free_workers + workers,
                view.seat_type.workers.max(workers),
                "workers of {}",
                view.seat_type.name
            );
        }
    }

    fn taken(&mut self, session: &Session, hash: Option<&[u8; 32]>, after: &State) {
        let queued = self.waiting.remove(&session.id);
        let has_waited = queued.is_some();
        assert_eq!(has_waited, !self.seen.insert(session.id), "an id is given once");
        // `queue_model.rs` checks the order under the newer rules.
        if let Some((seat_type, rank)) = queued
            && session.reservation.is_none()
            && !after.rules.has_shared_queues()
        {
            let passed = self
                .waiting
                .iter()
                .any(|(id, (queued_for, other))| *queued_for == seat_type && (*other, *id) < (rank, session.id));
            assert!(!passed, "somebody in the queue was passed over for {}", session.id);
        }
        // Older rules give no workers to a client that began to wait while its type had none.
        if let Some(kind) = after.seats.types.get(&session.seat_type)
            && (!has_waited || after.rules.gives_workers_to_waiting_clients())
        {
            assert!(session.workers > 0 || kind.workers == 0, "a seat with workers has at least one");
        }
        if let Some(hash) = hash {
            assert!(self.hashes.insert(*hash, session.id).is_none(), "a token is issued once");
        }
        self.held.insert(session.id, (session.seat_type.clone(), session.workers));
    }

    fn apply(&mut self, event: &SeatEvent, after: &State) {
        match event {
            SeatEvent::Taken { session, hash } => self.taken(session, hash.as_ref(), after),
            SeatEvent::Queued { entry } => {
                // A job of a bound type gets its id back if it asks again, and keeps its place that way.
                let may_return = after.seats.bindings.is_external(&entry.seat_type)
                    && !self.held.contains_key(&entry.id)
                    && !self.waiting.contains_key(&entry.id);
                assert!(self.seen.insert(entry.id) || may_return, "an id is given once");
                self.waiting.insert(entry.id, (entry.seat_type.clone(), entry.rank));
            }
            SeatEvent::Ended { ids, cause } => {
                for id in ids {
                    let is_requested = matches!(cause, EndCause::Returned | EndCause::Released);
                    assert!(!(is_requested && self.staying.contains_key(id)), "{id} stays borrowed");
                    let once = self.held.remove(id).is_some() | self.waiting.remove(id).is_some();
                    assert!(once, "{id} ends once");
                    self.hashes.retain(|_, holder| holder != id);
                }
            }
            SeatEvent::Claimed { id, hash, .. } => {
                self.hashes.retain(|_, holder| holder != id);
                assert!(self.hashes.insert(*hash, *id).is_none(), "a token is issued once");
                assert!(self.held.contains_key(id));
            }
            SeatEvent::Kept { id, .. } => assert!(self.held.contains_key(id) || self.waiting.contains_key(id)),
            SeatEvent::Borrowed { id, until } => {
                assert!(self.held.contains_key(id));
                let is_site_bound =
                    after.licensing.licenses.values().any(|license| license.terms.contains(&site_bound()));
                if is_site_bound && after.rules.keeps_borrowed_seats() {
                    assert!(self.staying.insert(*id, *until) <= Some(*until), "{id} keeps its later end");
                }
            }
            SeatEvent::Extended { leases, .. } => {
                assert!(leases.iter().all(|(id, _)| self.held.contains_key(id) || self.waiting.contains_key(id)));
            }
            SeatEvent::Reserved { .. }
            | SeatEvent::RulesSet { .. }
            | SeatEvent::OutageEnded { .. }
            | SeatEvent::Bound { .. }
            | SeatEvent::Unbound { .. }
            | SeatEvent::Counted { .. }
            | SeatEvent::Assessed { .. }
            | SeatEvent::Finished { .. }
            | SeatEvent::LeaseShortened { .. }
            | SeatEvent::OrderSet { .. }
            | SeatEvent::LimitSet { .. }
            | SeatEvent::Chosen { .. }
            | SeatEvent::Dismissed { .. }
            | SeatEvent::ReservationsNamed { .. }
            | SeatEvent::CountExpired { .. } => {}
        }
    }
}
