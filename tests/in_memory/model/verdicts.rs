//! Confirms the verdicts "enough" and "short" by replaying a history's requests without the license.

use std::collections::BTreeMap;

use quartermaster_core::domain::account::user::UserCommand;
use quartermaster_core::domain::accounting::settlement::Days;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::engine::record::Outcome;
use quartermaster_core::domain::event::Event;
use quartermaster_core::domain::license::License;
use quartermaster_core::domain::name::Set;
use quartermaster_core::domain::pool::{CreatePool, Members, Quota};
use quartermaster_core::domain::seat::event::SeatEvent;
use quartermaster_core::domain::seat::rules::{ChangeSeatRules, Principal};
use quartermaster_core::domain::seat::{Checkout, OverflowPolicy, SeatCommand};
use quartermaster_core::domain::time::Moment;
use quartermaster_core::projection::accounting::demand::PastDemand;
use quartermaster_core::projection::accounting::verdict::of_loss;
use quartermaster_core::projection::license::expiry::Coverage;
use quartermaster_core::projection::usage::UsageHistory;
use quartermaster_testkit::seeds;
use quartermaster_testkit::world::{DAY_MS, START, World, license, report, seats};
use quartermaster_types::api::{Sufficiency, Verdict};

use super::history::Dice;
use super::pair::USERS;
use crate::api::fixture::HASH;

/// Fewer histories may miss a verdict by chance.
const MIN_SEEDS_FOR_COVERAGE: usize = 150;
const DAYS: u32 = 3;
const STEPS_PER_DAY: u64 = 8;
const WEB_QUOTA: u64 = 30;
const AUTOMATIC_POOL: &str = "auto_generated_pool_enterprise";

#[derive(Clone, Copy, PartialEq)]
enum Variant {
    Original,
    WithoutLicenses,
    /// Every refused checkout is repeated several times.
    Retrying,
}

/// One history. The requests depend only on the seed, and not on their results.
struct Run {
    world: World,
    dice: Dice,
    variant: Variant,
    /// The expiring licenses for seats and for volume.
    expiring: [License; 2],
    /// For seats and for volume, true if all demand was served at once.
    served: [bool; 2],
    /// For each checkout, its user and its session if it got one.
    checkouts: Vec<(&'static str, Option<u64>)>,
    reports: u64,
}

impl Run {
    /// In an idle history, the permanent licenses exceed anything that the requests can add up to.
    fn play(seed: u64, is_idle: bool, variant: Variant) -> Run {
        let mut dice = Dice(seed);
        let extra = if is_idle { 1_000 } else { 0 };
        let world = World::licensed(extra + 30 + dice.below(100));

        let permanent = seats("base", "sim", extra + 1 + dice.below(10), extra + 2 + dice.below(20));
        let expiring = [seats("more", "sim", 1 + dice.below(6), dice.below(12)), license("volume", 60)];
        let expiring = expiring.map(|it| License { expires: Moment(START + 30 * DAY_MS), ..it });
        let mut run = Run { world, dice, variant, expiring, served: [true; 2], checkouts: Vec::new(), reports: 0 };
        run.set_up(permanent);

        // The licenses may also be bought during the period, or after it.
        let bought = run.dice.pick(&[0, 0, 1, DAYS]);
        for day in 0..=DAYS {
            run.world.now = START + DAY_MS / 2 + u64::from(day) * DAY_MS;
            run.world.pass();
            if day == bought && variant != Variant::WithoutLicenses {
                for license in run.expiring.clone() {
                    assert!(run.accepts(Command::InstallLicense { license: Box::new(license), replaced: None }));
                }
            }
            if day < DAYS {
                (0..STEPS_PER_DAY).for_each(|_| run.step());
            }
        }

        // A silent slave would make every verdict on volume unknown.
        let signs_of_life: Vec<_> = USERS.iter().map(|user| report(user, run.reports + 1, 0)).collect();
        run.accepts(Command::ReportUsage { reports: signs_of_life.into() });

        run.check_volume();
        run
    }

    fn accepts(&mut self, command: Command) -> bool {
        matches!(self.world.run(self.world.admin(), command), Outcome::Done(_))
    }

    fn set_up(&mut self, permanent: License) {
        assert!(self.accepts(Command::InstallLicense { license: Box::new(permanent), replaced: None }));
        for user in USERS {
            let roles = Set::unit("seat_holder".into());
            assert!(self.accepts(Command::User(UserCommand::CreateUser {
                name: user.into(),
                password: HASH.into(),
                roles,
                slave: None,
                source: None
            })));
        }

        let lease_ms = Some(self.dice.pick(&[DAY_MS / 8, DAY_MS, 3 * DAY_MS]));
        let changes = Box::new(ChangeSeatRules { lease_ms, ..ChangeSeatRules::default() });
        assert!(self.accepts(Command::Seat(SeatCommand::SetRules { seat_type: "sim".into(), changes, order: None })));
    }

    fn step(&mut self) {
        self.world.now += self.dice.below(DAY_MS / STEPS_PER_DAY);
        let user = self.dice.pick(&USERS);
        match self.dice.below(40) {
            0..15 => self.check_out(user),
            15..20 => {
                let nth = self.dice.below(self.checkouts.len() as u64) as usize;
                if let Some(&(user, Some(id))) = self.checkouts.get(nth) {
                    self.world.run(self.world.user(user), Command::Seat(SeatCommand::Return { id, ending: None }));
                }
            }
            20..23 => {
                let seats = self.dice.below(4);
                let principal = Principal::User(user.into());
                self.accepts(Command::Seat(SeatCommand::Reserve { seat_type: "sim".into(), principal, seats }));
            }
            23..26 => {
                let members = Members { all: false, named: Set::unit(USERS[0].into()) };
                let create = CreatePool {
                    pool: "web".into(),
                    stack: "enterprise".into(),
                    quota: Quota::Bytes(WEB_QUOTA),
                    members,
                    description: "".into(),
                    owner: None,
                    policy: None,
                };
                self.accepts(Command::CreatePool(create));
            }
            26..28 => {
                let pool = self.dice.pick(&["web", "web", AUTOMATIC_POOL]).into();
                self.accepts(Command::DeletePool { pool });
            }
            _ => {
                self.reports += 1;
                let reports = vec![report(user, self.reports, self.dice.below(30))].into();
                self.accepts(Command::ReportUsage { reports });
            }
        }
    }

    fn check_out(&mut self, user: &'static str) {
        let workers = 1 + self.dice.below(3);
        let checkout = Command::Seat(SeatCommand::Checkout {
            request: Checkout {
                seat_type: (!self.dice.one_in(4)).then(|| "sim".into()),
                workers: Some(workers),
                overflow_policy: self.dice.pick(&[OverflowPolicy::Clamp, OverflowPolicy::Refuse]),
                hash: None,
                queue: self.dice.one_in(3),
                address: "::1".into(),
                client: "".into(),
            },
            short_lease: false,
        });

        let outcome = self.world.run(self.world.user(user), checkout.clone());
        let session = match outcome.events().first() {
            Some(Event::Seat(SeatEvent::Taken { session, .. })) => Some((session.id, session.workers)),
            _ => None,
        };
        self.served[0] &= session.is_some_and(|(_, granted)| granted == workers);
        self.checkouts.push((user, session.map(|(id, _)| id)));

        if self.variant == Variant::Retrying && matches!(outcome, Outcome::Refused(_)) {
            for _ in 0..5 {
                self.world.run(self.world.user(user), checkout.clone());
            }
        }
    }

    /// A pool of a fixed size may exceed it, because no license would change that. The automatic pool must fit beside the
    /// pools that exist at the end, because a renewal has to serve those.
    fn check_volume(&mut self) {
        let state = &self.world.ledger.state;
        let quota = state.licensing.stacks["enterprise"].quota_bytes;
        let left = if state.pools.by_name.contains_key("web") { quota - WEB_QUOTA } else { quota };
        let automatic = state.pools.by_name.get(AUTOMATIC_POOL);
        for totals in state.usage.days.values() {
            let used = automatic.and_then(|pool| totals.pools.get(&pool.uid)).map_or(0, |used| used.used_bytes);
            self.served[1] &= totals.bytes <= quota && used <= left;
        }
    }

    fn verdicts(&self) -> [Verdict; 2] {
        let state = &self.world.ledger.state;
        let past = PastDemand::new(
            state,
            &UsageHistory::default(),
            Days { from: state.calendar.today.back(DAYS), to: state.calendar.today.back(1) },
        );
        let coverage = Coverage::new(state);
        self.expiring.each_ref().map(|license| of_loss(&past, &coverage, license, coverage.losses(license)[0], None))
    }
}

#[test]
fn every_enough_is_confirmed_by_a_replay() {
    let seeds = seeds(1..201);
    let mut counts: BTreeMap<(&str, &str), u64> = BTreeMap::new();
    for seed in seeds.clone() {
        let is_idle = seed.is_multiple_of(10);
        let verdicts = Run::play(seed, is_idle, Variant::Original).verdicts();
        assert_eq!(Run::play(seed, is_idle, Variant::Retrying).verdicts(), verdicts, "seed {seed}");

        let served = Run::play(seed, is_idle, Variant::WithoutLicenses).served;
        for ((what, verdict), was_served) in ["seats", "volume"].into_iter().zip(verdicts).zip(served) {
            let is_enough = verdict.result == Sufficiency::Enough;
            assert!(was_served || !is_enough, "seed {seed}: the replay lacked {what}: {verdict:?}");
            assert!(is_enough || !is_idle, "seed {seed}: the license for {what} was idle: {verdict:?}");
            *counts.entry((what, verdict.result.as_str())).or_default() += 1;
        }
    }

    println!("{counts:?}");
    assert!(seeds.count() < MIN_SEEDS_FOR_COVERAGE || counts.len() == 6, "a verdict never occurred: {counts:?}");
}

#[test]
fn every_short_volume_is_confirmed_by_a_replay() {
    let seeds = seeds(1..201);
    let mut short = 0;
    for seed in seeds.clone() {
        let [_, verdict] = Run::play(seed, false, Variant::Original).verdicts();
        let is_short = verdict.result == Sufficiency::Short;
        short += u64::from(is_short);

        // Installing a license can recreate the automatic pool, so the replay may have more usage outside pools.
        let state = Run::play(seed, false, Variant::WithoutLicenses).world.ledger.state;
        let quota = state.licensing.stacks["enterprise"].quota_bytes;
        let was_over = state.usage.days.values().any(|day| day.bytes > quota);
        let pools_were_over = state.usage.days.values().any(|day| day.bytes - day.unpooled_bytes > quota);
        assert!(was_over || !is_short, "seed {seed}: the replay stayed within the quota: {verdict:?}");
        assert!(is_short || !pools_were_over, "seed {seed}: the replay exceeded the quota: {verdict:?}");
    }
    assert!(seeds.count() < MIN_SEEDS_FOR_COVERAGE || short > 0, "no history was short");
}
