//! The limits of the archives that statements are made from, and the splitting of costs.

use std::collections::BTreeSet;

use proptest::prelude::*;
use quartermaster_core::domain::accounting::acceptance::{Cause, Loss, LossesAccepted};
use quartermaster_core::domain::accounting::adjustment::{AdjustUsage, Adjustment, Target};
use quartermaster_core::domain::accounting::correction::{Author, CorrectUsage, SlaveDay, UsageCorrected};
use quartermaster_core::domain::accounting::notice::NoticeKey;
use quartermaster_core::domain::accounting::seats::Unit;
use quartermaster_core::domain::accounting::settlement::Days;
use quartermaster_core::domain::accounting::shares::split;
use quartermaster_core::domain::accounting::withdrawal::{Meter, Withdrawal};
use quartermaster_core::domain::accounting::{MAX_DAYS, MAX_ROWS};
use quartermaster_core::domain::cluster::settings::ChangeSettings;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::event::{DayUse, Event};
use quartermaster_core::domain::license::License;
use quartermaster_core::domain::name::{Map, Name};
use quartermaster_core::domain::seat::{Checkout, OverflowPolicy, SeatCommand};
use quartermaster_core::domain::time::{Day, Moment};
use quartermaster_core::projection::accounting::statement::SeatDays;
use quartermaster_testkit::world::{DAY_MS, World, seats};

const ALWAYS: Days = Days { from: Day(0), to: Day(u32::MAX) };

pub(crate) fn sample_command() -> Command {
    let adjust = AdjustUsage { day: Day(7), pool: Some("web".into()), index: None, bytes: -5, reason: "typo".into() };
    Command::AdjustUsage(Box::new(adjust))
}

pub(crate) fn sample_event() -> Event {
    let target = Target { day: Day(7), pool: Some(2), index: Some("main".into()) };
    Event::UsageAdjusted(Adjustment { target, pool_name: "web".into(), bytes: -5, reason: "typo".into() }.into())
}

pub(crate) fn sample_correction() -> (Command, Event) {
    let usage = vec![(SlaveDay { day: Day(7), slave: "web-1".into(), pool: Some(2) }, 50)];
    let (set, index, reason) = (Some(5), Some("main".into()), Name::from("typo"));
    let request = CorrectUsage {
        usage: usage.clone(),
        set,
        index: index.clone(),
        move_to: Some("shop".into()),
        reason: reason.clone(),
    };

    let withdrawal = |meter| Withdrawal {
        day: Day(7),
        meter,
        usage: DayUse { used_bytes: 50, quota_bytes: 10 },
        by: "ann".into(),
        at: Moment(9),
        is_in_force: true,
    };
    let withdrawals = [Meter::Pool(2), Meter::Stack("enterprise".into())].map(withdrawal).into();
    let author = Author { user: "ann".into(), at: Moment(9), reason };
    let event = UsageCorrected { usage, set, index, move_to: Some(3), earlier_receivers: vec![4], author, withdrawals };
    (Command::CorrectUsage(Box::new(request)), Event::UsageCorrected(Box::new(event)))
}

/// Returns a loss of each cause.
pub(crate) fn sample_losses(day: Day) -> Vec<Loss> {
    let key = NoticeKey { slave: "db-1".into(), since: Moment(9), subject: "a.log".into() };
    let causes = [Cause::Silence, Cause::MissedDays, Cause::Notice(key), Cause::Refusals(Moment(9)), Cause::Estimate];
    causes.map(|cause| Loss { days: Days::only(day), pool: Some(2), cause }).into()
}

pub(crate) fn sample_acceptance() -> Event {
    let (days, losses) = (Days::only(Day(7)), sample_losses(Day(7)));
    let author = Author { user: "ann".into(), at: Moment(9), reason: "lost".into() };
    Event::LossesAccepted(Box::new(LossesAccepted { slave: "db-1".into(), days, losses, author }))
}

fn world() -> World {
    let mut world = World::licensed(100);
    let settings = ChangeSettings { retention_days: Some(4), ..ChangeSettings::default() };
    world.run(world.admin(), Command::ChangeSettings { settings, schedule: None });
    world
}

fn pass_days(world: &mut World, days: u32) {
    for _ in 0..days {
        world.now += DAY_MS;
        world.pass();
    }
}

#[test]
fn archives_keep_400_days_even_if_the_clock_jumps_ahead() {
    let mut world = world();
    world.run(world.admin(), Command::DeletePool { pool: "auto_generated_pool_enterprise".into() });
    pass_days(&mut world, 400);
    assert_eq!(world.ledger.state.pools.histories.len(), 1, "a deleted pool keeps its name while its days are kept");
    pass_days(&mut world, 100);
    assert!(world.ledger.state.pools.histories.is_empty());
    let today = world.ledger.state.calendar.today;
    let first =
        |world: &World| [world.ledger.state.accounting.seats.first(), world.ledger.state.accounting.volume.first()];
    assert_eq!(first(&world), [Some(today.back(MAX_DAYS)), Some(today.back(MAX_DAYS + 4))]);
    world.now += 2_000 * DAY_MS;
    pass_days(&mut world, 2);
    assert_eq!(first(&world), [Some(today.back(MAX_DAYS - 2)), Some(today.back(MAX_DAYS + 2))]);
}

#[test]
fn the_oldest_days_are_dropped_at_the_row_limit() {
    let mut world = world();
    let today = world.ledger.state.calendar.today;
    let rows = u32::try_from(MAX_ROWS / 50).expect("a small number");
    let pools: Map<u32, DayUse> = (0..rows).map(|pool| (pool, DayUse { used_bytes: 1, quota_bytes: 1 })).collect();
    for back in 4..54 {
        world.ledger.state.usage.days.entry(today.back(back)).or_default().pools = pools.clone();
    }
    for back in 1..4 {
        world.ledger.state.usage.days.entry(today.back(back)).or_default();
    }
    pass_days(&mut world, 1);
    // A day is a row too, so the 50 days are just over the limit.
    assert_eq!(ALWAYS.volume_days(&world.ledger.state).next(), Some(today.back(52)));
}

#[test]
fn more_expiries_than_fit_into_a_batch_are_each_counted_once() {
    let mut world = world();
    world.run(
        world.admin(),
        Command::InstallLicense { license: Box::new(seats("seats", "review", 2_000, 0)), replaced: None },
    );
    let checkout = Command::Seat(SeatCommand::Checkout {
        request: Checkout {
            seat_type: None,
            workers: None,
            overflow_policy: OverflowPolicy::Clamp,
            hash: None,
            queue: false,
            address: "::1".into(),
            client: "".into(),
        },
        short_lease: false,
    });
    let intents: Vec<_> = (0..1_000).map(|_| world.intent(world.admin(), None, checkout.clone())).collect();
    world.batch(&intents);
    // The day is closed first, and a license that expires uses up part of the batch, so some sessions remain.
    let short = seats("short", "other", 1, 0);
    let short = License { expires: world.ledger.state.now.plus_ms(1), ..short };
    world.run(world.admin(), Command::InstallLicense { license: Box::new(short), replaced: None });
    world.now += DAY_MS;
    world.batch(&[]);
    assert!(!world.ledger.state.seats.sessions.is_empty());
    let lease_ms = 15 * 60_000;
    for _ in 0..2 {
        let measured = SeatDays::new(&world.ledger.state, ALWAYS, Unit::Seats);
        assert_eq!(measured.levels("review"), [(0, DAY_MS - lease_ms), (1_000, lease_ms)]);
        assert_eq!(measured.holders("review", &BTreeSet::new()).users, [(Some("admin".into()), 1_000 * lease_ms)]);
        world.pass();
    }
}

proptest! {
    #[test]
    fn parts_add_up_and_are_less_than_one_unit_off(total: u64, weights in prop::collection::vec(1..=u64::MAX, 1..20)) {
        let parts = split(total, &weights);
        prop_assert_eq!(parts.iter().sum::<u64>(), total);
        let whole: u128 = weights.iter().copied().map(u128::from).sum();
        for (part, weight) in parts.into_iter().zip(weights) {
            let exact = u128::from(total) * u128::from(weight);
            prop_assert!((exact / whole..=exact.div_ceil(whole)).contains(&part.into()));
        }
    }
}
