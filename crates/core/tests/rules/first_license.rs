//! Late reports for the days before a stack's first license, and for the days of a lapse.

use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::license::License;
use quartermaster_core::domain::name::{Name, Set};
use quartermaster_core::domain::pool::{CreatePool, Members, Quota};
use quartermaster_core::domain::slave::Report;
use quartermaster_core::domain::state::{NEWEST_RULES, RULES_18};
use quartermaster_core::domain::time::Moment;
use quartermaster_testkit::invariants;
use quartermaster_testkit::world::{DAY_MS, START, World, license, report};

use crate::seat_outages::is_done;

fn run(world: &mut World, command: Command) {
    let outcome = world.run(world.admin(), command);
    assert!(is_done(&outcome), "{outcome:?}");
}

fn install(world: &mut World, license: License) {
    run(world, Command::InstallLicense { license: Box::new(license), replaced: None });
}

fn pass_days(world: &mut World, days: u64) {
    for _ in 0..days {
        world.now += DAY_MS;
        world.pass();
    }
}

/// Reports these amounts for the previous days, oldest first, and returns the number of days on which a pool has warned.
fn warnings_after(world: &mut World, amounts: [u64; 3]) -> usize {
    for (bytes, sequence) in amounts.into_iter().zip(1..) {
        let time = Some(Moment(world.now - (4 - sequence) * DAY_MS));
        let reports = [Report { time, ..report("s", sequence, bytes) }].into();
        world.run(world.admin(), Command::ReportUsage { reports });
    }

    let state = &world.ledger.state;
    invariants::check(state);
    assert_eq!(state.usage.days.values().map(|day| day.bytes).sum::<u64>(), amounts.iter().sum::<u64>());
    state.pools.histories.values().map(|history| history.over_days.len()).sum()
}

#[test]
fn the_days_before_the_first_license_have_its_quota() {
    for (rules, amounts, warnings) in
        [(NEWEST_RULES, [70, 100, 70], 0), (NEWEST_RULES, [70, 101, 70], 1), (RULES_18, [70, 100, 70], 3)]
    {
        let mut world = World::under(rules);
        pass_days(&mut world, 4);
        install(&mut world, license("first", 200));
        run(&mut world, create_pool(100));

        assert_eq!(warnings_after(&mut world, amounts), warnings, "{rules:?} {amounts:?}");
    }
}

#[test]
fn a_late_renewal_excuses_no_lapse() {
    let mut world = World::new();
    install(&mut world, License { expires: Moment(START + 1_000), ..license("short", 100) });
    pass_days(&mut world, 4);
    install(&mut world, license("renewal", 100));

    assert_eq!(warnings_after(&mut world, [1, 1, 1]), 3);
}

#[test]
fn a_pool_that_had_no_quota_still_warns() {
    let mut world = World::licensed(100);
    run(&mut world, create_pool(0));
    pass_days(&mut world, 4);

    assert_eq!(warnings_after(&mut world, [1, 1, 1]), 3);
}

/// Returns the command that creates a pool for the slave `s`.
fn create_pool(bytes: u64) -> Command {
    Command::CreatePool(CreatePool {
        pool: "web".into(),
        stack: "enterprise".into(),
        quota: Quota::Bytes(bytes),
        members: Members { all: false, named: Set::from_iter([Name::from("s")]) },
        description: "".into(),
        owner: None,
        policy: None,
    })
}
