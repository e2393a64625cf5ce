//! Refusals that have no audit records of their own are still counted exactly.

use quartermaster_core::domain::cluster::time::SetTime;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::time::Moment;
use quartermaster_presentation::audit::report::{Scope, verify};
use quartermaster_testkit::world::{DAY_MS, World, seats, stamp};

use super::{Audited as _, Keys, files};
use crate::model::true_up::rows;

/// The refusals by code, the true denials by day, and the number of listed refusals.
fn counts(world: &World, scope: Scope) -> (Vec<String>, Vec<String>, usize) {
    let keys = Keys::new();
    let report = world.true_up(scope, &keys).expect("a report");
    verify(&report, &keys.ca).expect("it verifies");
    let files = files(&report);
    let denials = rows(&files["seat-days.csv"], "true_denials");
    (rows(&files["refusal-counts.csv"], "code refusals"), denials, rows(&files["refusals.csv"], "user").len())
}

/// Has a client request the only seat repeatedly, while another one holds it.
fn retry(world: &mut World, times: usize) {
    world.takes("holder", None);
    (0..times).for_each(|_| world.takes("impatient", None));
}

fn world() -> World {
    let mut world = World::licensed(100);
    world.must(Command::InstallLicense { license: Box::new(seats("seats", "review", 1, 0)), replaced: None });
    ["holder", "impatient"].into_iter().for_each(|user| world.hires(user));
    world
}

#[test]
fn repeated_refusals_are_counted_on_their_day_whether_it_is_open_or_closed() {
    let mut world = world();
    retry(&mut world, 1_000);
    let first = world.everything();
    let expected = (vec!["no_seat_left 1000".to_owned()], vec!["1000".to_owned()], 100);
    assert_eq!(counts(&world, first.clone()), expected);
    world.days_pass(1);
    retry(&mut world, 101);
    assert_eq!(counts(&world, first), expected);
    for days in [0, 1] {
        let scope = world.everything();
        world.days_pass(days);
        let (by_code, by_day, listed) = counts(&world, scope);
        assert_eq!((by_code.concat(), by_day.join(" "), listed), ("no_seat_left 1101".into(), "1000 101".into(), 200));
    }
    let live: Vec<u64> = world.ledger.state.seats.days.values().map(|day| day.no_seats).collect();
    assert_eq!(live[..2], [1_000, 101]);
    assert!(world.audit_records().count() < 230);
}

#[test]
fn setting_the_time_back_loses_no_refusal_and_doubles_none() {
    let mut world = world();
    world.days_pass(5);
    retry(&mut world, 300);
    world.now -= 2 * DAY_MS;
    world.must(Command::SetTime(SetTime { to: Moment(world.now), calendar: stamp(world.now).calendar }));
    assert_eq!(world.ledger.state.fair_use.unlisted().count(), 0);
    let (_, by_day, _) = counts(&world, world.everything());
    assert_eq!(by_day.iter().map(|denials| denials.parse::<u64>().expect("a number")).sum::<u64>(), 300);
}
