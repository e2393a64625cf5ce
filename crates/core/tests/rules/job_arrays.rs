//! Long queues of one account, and changes of the licenses while its jobs wait.

use std::assert_matches;

use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::engine::record::Outcome;
use quartermaster_core::domain::license::Term;
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_core::domain::seat::{Checkout, OverflowPolicy, SeatCommand, queue};
use quartermaster_core::domain::state::{NEWEST_RULES, RULES_8, RULES_9};
use quartermaster_testkit::invariants;
use quartermaster_testkit::world::{World, seats};

use crate::seat_outages::{is_done, with_seats};
use crate::seat_tokens::holder;

fn join_queue(world: &mut World, user: &str) -> Outcome {
    let checkout = Checkout {
        seat_type: None,
        workers: None,
        overflow_policy: OverflowPolicy::Clamp,
        hash: None,
        queue: true,
        address: "10.0.0.1".into(),
        client: "".into(),
    };
    world.run(world.user(user), Command::Seat(SeatCommand::Checkout { request: checkout, short_lease: false }))
}

#[test]
fn an_account_can_queue_an_array_but_cannot_fill_the_queue() {
    for (rules, limit) in [(RULES_8, 1_000), (RULES_9, 30_000)] {
        let mut world = with_seats(rules, 1);
        holder(&mut world, "batch");
        for _ in 0..limit {
            assert!(is_done(&join_queue(&mut world, "batch")));
        }
        assert_matches!(join_queue(&mut world, "batch"), Outcome::Refused(Refusal::TooMany { .. }));
        assert!(is_done(&join_queue(&mut world, "admin")));
    }
}

#[test]
fn waiting_jobs_get_the_workers_that_a_new_license_adds() {
    // One job holds the only seat, and three are waiting. The new license adds three seats.
    for (rules, can_choose_workers, added_workers, expected) in [
        (RULES_8, true, 2, vec![0, 0, 0, 0]),
        (RULES_9, true, 0, vec![0, 0, 0, 0]),
        // The last job keeps waiting, because no worker is left for it.
        (RULES_9, true, 2, vec![0, 1, 1]),
        (RULES_9, false, 8, vec![0, 2, 2, 2]),
    ] {
        let mut world = with_seats(rules, 1);
        for _ in 0..4 {
            assert!(is_done(&join_queue(&mut world, "admin")));
        }

        let mut license = seats("more", "review", 3, added_workers);
        let [Term::Seats(grant)] = license.terms.as_mut_slice() else { panic!("the license grants seats") };
        grant.can_choose_workers = can_choose_workers;
        assert!(is_done(
            &world.run(world.admin(), Command::InstallLicense { license: Box::new(license), replaced: None })
        ));

        let state = &world.ledger.state;
        let workers: Vec<u64> = state.seats.sessions.values().map(|session| session.workers).collect();
        assert_eq!(workers, expected, "rules {rules}, {added_workers} workers");
        assert_eq!(state.seats.queue_entries.len(), 4 - expected.len());
        invariants::check(state);
    }
}

#[test]
fn waiting_jobs_are_still_served_after_the_added_workers_are_gone() {
    let mut world = with_seats(NEWEST_RULES, 1);
    for _ in 0..4 {
        assert!(is_done(&join_queue(&mut world, "admin")));
    }

    let license = seats("more", "review", 1, 1);
    let remove = Command::RemoveLicense { license: license.id };
    assert!(is_done(&world.run(world.admin(), Command::InstallLicense { license: Box::new(license), replaced: None })));
    assert!(is_done(&world.run(world.admin(), remove)));
    assert_eq!(world.ledger.state.seats.queue_entries.len(), 2);

    for id in [1, 2] {
        assert!(is_done(&world.run(world.admin(), Command::Seat(SeatCommand::Return { id, ending: None }))));
    }
    assert_eq!(world.ledger.state.seats.sessions.keys().collect::<Vec<_>>(), [&3]);
}

#[test]
fn positions_count_the_entries_ahead() {
    let mut world = with_seats(NEWEST_RULES, 1);
    for _ in 0..1_000 {
        join_queue(&mut world, "admin");
    }
    for id in (1..=1_000).filter(|id| id % 7 == 1 || (200..600).contains(id)) {
        assert!(is_done(&world.run(world.admin(), Command::Seat(SeatCommand::Return { id, ending: None }))));
    }

    let seats = &world.ledger.state.seats;
    assert!(seats.queue_entries.len() > 400);
    for (entry, expected) in seats.queue_entries.values().zip(1..) {
        assert_eq!(queue::position(seats, entry), expected);
    }
}
