//! A replay matches a cluster that had the change from the start.

use proptest::collection::vec;
use proptest::prelude::*;
use quartermaster_core::domain::account::user::UserCommand;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::engine::ledger::Ledger;
use quartermaster_core::domain::engine::record::{Outcome, Record};
use quartermaster_core::domain::name::Set;
use quartermaster_core::domain::pool::{CreatePool, Members, Quota};
use quartermaster_core::domain::seat::SeatCommand;
use quartermaster_core::projection::usage::slave_usage::SlaveDays;
use quartermaster_core::projection::usage::{UsageHistory, totals_on};
use quartermaster_core::projection::what_if::seats::SeatReplay;
use quartermaster_core::projection::what_if::volume::{Meter, replay};
use quartermaster_testkit::world::{World, seats};

use super::Audited as _;

fn web(bytes: u64) -> Command {
    let (quota, members) = (Quota::Bytes(bytes), Members { all: false, named: Set::unit("S1".into()) });
    Command::CreatePool(CreatePool {
        pool: "web".into(),
        stack: "enterprise".into(),
        quota,
        members,
        description: "".into(),
        owner: None,
        policy: None,
    })
}

fn records(world: &World) -> impl Iterator<Item = Record> {
    world.audit_records().map(|stored| Record::decode(&stored.bytes).expect("a record"))
}

fn check_volume(quota: u64, days: &[[u64; 3]]) {
    let [mut real, mut other] = [(); 2].map(|()| World::licensed(100));
    other.must(web(quota));
    for world in [&mut real, &mut other] {
        for [one, two, late] in days {
            world.uses("S1", *one, 0);
            world.uses("S2", *two, 0);
            world.days_pass(1);
            world.uses("S1", *late, 1);
        }
    }
    let (mut ledger, mut history) = (Ledger::new(), UsageHistory::default());
    for stored in &real.journal {
        let record = ledger.replay(stored.bytes.clone()).expect("a record").record;
        history.fold([&record]);
        history.read_counters(&record, &ledger.state);
    }
    real.must(web(quota));
    let replayed = replay(&ledger.state, &real.ledger.state, &history.slaves, real.everything().from);
    let state = &other.ledger.state;
    assert_eq!((replayed.meters.len(), replayed.days_without_slaves), (2, 0));
    for pool in state.pools.by_name.values() {
        let over = replayed.meters[&Meter::Pool(pool.name.clone())].iter().filter(|over| over.used.is_over());
        let warned = state.pools.histories[&pool.uid].over_days.iter();
        let expected = warned.map(|day| (*day, totals_on(state, *day).expect("a day").pools[&pool.uid]));
        assert_eq!(over.map(|over| (over.day, over.used)).collect::<Vec<_>>(), expected.collect::<Vec<_>>());
    }
}

/// In each step, a new user takes a seat, and an earlier one may return theirs or lose their account.
fn check_seats(steps: &[(u64, usize, bool)]) {
    let (small, extra) = (seats("small", "review", 3, 6), seats("extra", "review", 50, 200));
    let [mut real, mut other] = [(); 2].map(|()| World::new());
    real.must(Command::InstallLicense { license: Box::new(extra.clone()), replaced: None });
    for world in [&mut real, &mut other] {
        world.must(Command::InstallLicense { license: Box::new(small.clone()), replaced: None });
        for (nth, (workers, back, is_deleted)) in steps.iter().enumerate() {
            world.hires(&format!("u{nth}"));
            world.takes(&format!("u{nth}"), Some(*workers));
            let name = format!("u{}", nth.wrapping_sub(*back)).into();
            let Some(id) = world.ledger.state.seats.ids_of_user(&name).next() else { continue };
            world.must(match is_deleted {
                true => Command::User(UserCommand::DeleteUser { name }),
                false => Command::Seat(SeatCommand::Release { id, even_borrowed: false }),
            });
        }
    }
    let mut replay = SeatReplay::new(&real.ledger.state, &other.ledger.state, real.everything().from);
    records(&real).for_each(|record| replay.add(&record));
    let refused = records(&other).filter(|record| matches!(record.outcome, Outcome::Refused(_)));
    assert_eq!(
        replay.refused.into_iter().map(|refused| refused.session.user).collect::<Vec<_>>(),
        refused.map(|record| record.actor.user).collect::<Vec<_>>()
    );
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 60, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn replayed_overages_match_a_cluster_with_that_pool(quota in 1_u64..100, days in vec([1_u64..70, 1..70, 0..9], 1..9)) {
        check_volume(quota, &days);
    }

    #[test]
    fn replayed_refusals_match_a_cluster_with_fewer_seats(steps in vec((1_u64..4, 0_usize..5, any::<bool>()), 1..25)) {
        check_seats(&steps);
    }
}

#[test]
fn without_bytes_by_slave_a_day_stays_in_its_pool() {
    let mut world = World::licensed(100);
    world.uses("S1", 80, 0);
    world.days_pass(1);
    let before = world.ledger.state.clone();
    world.must(web(30));
    let replayed = replay(&before, &world.ledger.state, &SlaveDays::default(), world.everything().from);
    let rest = replayed.meters[&Meter::Pool("auto_generated_pool_enterprise".into())][0];
    assert_eq!((replayed.days_without_slaves, rest.used.used_bytes, rest.used.quota_bytes), (1, 80, 70));
}

#[test]
fn without_bytes_by_slave_a_day_follows_its_pool_when_that_is_created_again() {
    let mut world = World::licensed(100);
    world.must(web(10));
    world.uses("S1", 20, 0);
    world.days_pass(1);
    world.must(Command::DeletePool { pool: "web".into() });
    let before = world.ledger.state.clone();
    world.must(web(15));
    let replayed = replay(&before, &world.ledger.state, &SlaveDays::default(), world.everything().from);
    let day = replayed.meters[&Meter::Pool("web".into())][0];
    assert_eq!((day.used.used_bytes, day.used.quota_bytes, day.was_over), (20, 15, true));
}
