//! Leases across outages, the expiry of dead holders, and the lifetime of borrow proofs.

use quartermaster_core::domain::cluster::time::SetTime;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::engine::deadline::next_deadline;
use quartermaster_core::domain::engine::record::Outcome;
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::seat::rules::ChangeSeatRules;
use quartermaster_core::domain::seat::{Checkout, OverflowPolicy, SeatCommand};
use quartermaster_core::domain::state::{NEWEST_RULES, RULES_6};
use quartermaster_core::domain::time::Moment;
use quartermaster_testkit::world::{DAY_MS, World, seats, stamp};
use quartermaster_testkit::{assert_durable, invariants};

use crate::seat_tokens::{holder, token_of};

const LEASE: u64 = 600_000;
const PLACE: u64 = 60_000;
const HOUR: u64 = 3_600_000;

/// Returns a world with the given number of `review` seats, of which one may be borrowed.
pub(crate) fn with_seats(rules: Rules, count: u64) -> World {
    let mut world = World::under(rules);
    world.run(
        world.admin(),
        Command::InstallLicense { license: Box::new(seats("seats", "review", count, 0)), replaced: None },
    );
    let (lease_ms, place_ms, borrow_seats) = (Some(LEASE), Some(PLACE), Some(1));
    let changes = Box::new(ChangeSeatRules { lease_ms, place_ms, borrow_seats, ..Default::default() });
    assert!(is_done(&run(&mut world, SeatCommand::SetRules { seat_type: "review".into(), changes, order: None })));
    world
}

pub(crate) fn is_done(outcome: &Outcome) -> bool {
    matches!(outcome, Outcome::Done(_))
}

/// A checkout with a token whose hash is made of this number.
pub(crate) fn checkout(number: u64) -> SeatCommand {
    let (mut hash, address, client) = ([0; 32], "::1".into(), "".into());
    hash[..8].copy_from_slice(&number.to_le_bytes());
    let hash = Some(hash);
    SeatCommand::Checkout {
        request: Checkout {
            seat_type: None,
            workers: None,
            overflow_policy: OverflowPolicy::Clamp,
            hash,
            queue: true,
            address,
            client,
        },
        short_lease: false,
    }
}

fn run(world: &mut World, command: SeatCommand) -> Outcome {
    world.run(world.admin(), Command::Seat(command))
}

fn outage(world: &mut World, ms: u64) {
    (world.now, world.after_outage) = (world.now + ms, true);
    world.batch(&[]);
    invariants::check(&world.ledger.state);
    assert_durable(&world.ledger.state, &world.journal);
}

/// Serves without requests, as a leader does.
fn serve(world: &mut World, ms: u64) {
    let until = world.now + ms;
    while next_deadline(&world.ledger.state).0 <= until {
        world.now = next_deadline(&world.ledger.state).0.max(world.now);
        world.batch(&[]);
    }
    world.now = until;
}

/// The ids of seats and queue entries, and the time that each has left.
fn left(world: &World) -> Vec<(u64, u64)> {
    let mut left: Vec<_> =
        world.ledger.state.seats.deadlines.iter().map(|(ends, id)| (*id, ends.0 - world.now)).collect();
    left.sort_unstable();
    left
}

#[test]
fn an_outage_extends_leases_and_queue_entries_but_not_borrows() {
    for ms in [PLACE - 1, LEASE - 1, 5 * HOUR, 3 * DAY_MS] {
        let mut world = with_seats(NEWEST_RULES, 2);
        (1..=3).for_each(|number| assert!(is_done(&run(&mut world, checkout(number)))));
        run(&mut world, SeatCommand::Borrow { id: 2, for_ms: 4 * DAY_MS });
        outage(&mut world, ms);
        assert_eq!(left(&world), [(1, LEASE), (2, 4 * DAY_MS - ms), (3, PLACE)]);
        assert!(is_done(&world.run(token_of(&world, 1), Command::Seat(SeatCommand::Heartbeat { id: 1 }))));
    }
}

#[test]
fn under_rules_6_an_outage_ends_leases() {
    let mut world = with_seats(RULES_6, 1);
    run(&mut world, checkout(1));
    outage(&mut world, HOUR);
    assert_eq!(left(&world), []);
}

#[test]
fn a_dead_holder_expires_within_two_leases_despite_outages() {
    for between in [2_000, 30_000, LEASE / 2, LEASE - 1] {
        let mut world = with_seats(NEWEST_RULES, 2);
        (1..=2).for_each(|number| drop(run(&mut world, checkout(number))));
        let mut served = 0;
        while left(&world).len() == 2 && served < 2 * LEASE {
            serve(&mut world, between);
            served += between;
            assert!(is_done(&run(&mut world, SeatCommand::Heartbeat { id: 2 })));
            outage(&mut world, HOUR);
        }
        assert!(served > LEASE);
        assert_eq!(left(&world), [(2, LEASE)], "{between}");
    }
}

#[test]
fn a_quiet_cluster_counts_the_time_between_outages_too() {
    let mut world = with_seats(NEWEST_RULES, 1);
    run(&mut world, checkout(1));
    for _ in 0..11 {
        assert_eq!(left(&world).len(), 1);
        outage(&mut world, HOUR);
        serve(&mut world, LEASE / 10);
    }
    assert_eq!(left(&world), []);
}

#[test]
fn a_second_time_jump_does_not_shorten_the_lease() {
    let mut world = with_seats(NEWEST_RULES, 1);
    run(&mut world, checkout(1));
    outage(&mut world, 10_000);
    outage(&mut world, DAY_MS);
    assert_eq!(left(&world), [(1, LEASE)]);
    let right = world.now;
    for to in [right + 50 * DAY_MS, right] {
        let set = SetTime { to: Moment(to), calendar: stamp(to).calendar };
        assert!(is_done(&world.run(world.admin(), Command::SetTime(set))));
        world.now = to;
        world.pass();
        assert_eq!(left(&world), [(1, LEASE)]);
    }
}

#[test]
fn leases_are_extended_over_several_batches() {
    let mut world = with_seats(NEWEST_RULES, 2_400);
    for (user, first) in [("ann", 1), ("bob", 901), ("cid", 1_801)] {
        holder(&mut world, user);
        (first..first + 900).for_each(|number| drop(world.run(world.user(user), Command::Seat(checkout(number)))));
    }
    outage(&mut world, HOUR);
    assert!(is_done(&world.run(token_of(&world, 2_400), Command::Seat(SeatCommand::Heartbeat { id: 2_400 }))));
    outage(&mut world, HOUR);
    world.pass();
    let expected: Vec<_> = (1..=2_700).map(|id| (id, if id <= 2_400 { LEASE } else { PLACE })).collect();
    assert_eq!(left(&world), expected);
}

#[test]
fn a_proof_counts_until_it_ends_whatever_becomes_of_its_seat() {
    let ends = [
        SeatCommand::Return { id: 1, ending: None },
        SeatCommand::Release { id: 1, even_borrowed: true },
        SeatCommand::Borrow { id: 1, for_ms: 1_000 },
    ];
    for end in ends {
        let mut world = with_seats(NEWEST_RULES, 1);
        run(&mut world, checkout(1));
        run(&mut world, SeatCommand::Borrow { id: 1, for_ms: 2 * DAY_MS });
        assert!(is_done(&run(&mut world, end)));
        outage(&mut world, 2 * DAY_MS - 1);
        run(&mut world, checkout(2));
        let borrow = SeatCommand::Borrow { id: 2, for_ms: HOUR };
        let refusal = Refusal::BorrowBeyondLimit { seat_type: "review".into(), borrowed: 1, limit: 1 };
        assert_eq!(run(&mut world, borrow.clone()), Outcome::Refused(refusal));
        world.now += 1;
        assert!(is_done(&run(&mut world, borrow)));
        serve(&mut world, DAY_MS);
        assert!(world.ledger.state.seats.proofs.is_empty());
    }
}
