//! Long queues of one account.

use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::record::Outcome;
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_core::domain::seat::{Checkout, OverflowPolicy, SeatCommand, queue};
use quartermaster_core::domain::state::{RULES_8, RULES_9};
use quartermaster_testkit::world::World;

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
    world.run(world.user(user), Command::Seat(SeatCommand::Checkout(checkout)))
}

#[test]
fn an_account_can_queue_an_array_but_cannot_fill_the_queue() {
    for (rules, limit) in [(RULES_8, 1_000), (RULES_9, 30_000)] {
        let mut world = with_seats(rules, 1);
        holder(&mut world, "batch");
        for _ in 0..limit {
            assert!(is_done(&join_queue(&mut world, "batch")));
        }
        assert!(matches!(join_queue(&mut world, "batch"), Outcome::Refused(Refusal::TooMany { .. })));
        assert!(is_done(&join_queue(&mut world, "admin")));
    }
}

#[test]
fn positions_count_the_entries_ahead() {
    let mut world = with_seats(RULES_9, 1);
    for _ in 0..1_000 {
        join_queue(&mut world, "admin");
    }
    for id in (1..=1_000).filter(|id| id % 7 == 1 || (200..600).contains(id)) {
        assert!(is_done(&world.run(world.admin(), Command::Seat(SeatCommand::Return { id }))));
    }

    let seats = &world.ledger.state.seats;
    assert!(seats.queue_entries.len() > 400);
    for (entry, expected) in seats.queue_entries.values().zip(1..) {
        assert_eq!(queue::position(seats, entry), expected);
    }
}
