//! A borrowed seat of a site-bound license stays borrowed until its proof ends.

use quartermaster_core::domain::account::user::UserCommand;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::engine::record::Outcome;
use quartermaster_core::domain::job::{JobCommand, Kind, NewJob};
use quartermaster_core::domain::license::Term;
use quartermaster_core::domain::license::program::ProgramTerms;
use quartermaster_core::domain::name::Set;
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::seat::SeatCommand;
use quartermaster_core::domain::state::{NEWEST_RULES, RULES_13, RULES_14};
use quartermaster_core::domain::time::{Moment, NEVER};
use quartermaster_testkit::invariants;
use quartermaster_testkit::world::{DAY_MS, World, seats, system};

use crate::seat_outages::{checkout, is_done, with_seats};

const WEEK_MS: u64 = 7 * DAY_MS;
const RETURN: Command = Command::Seat(SeatCommand::Return { id: 1, ending: None });
const LOG_OUT: Command = Command::Job(JobCommand::Close { session: 1, ignore_done: true });
const RELEASE: Command = Command::Seat(SeatCommand::Release { id: 1, even_borrowed: true });

pub(crate) fn site_bound() -> Term {
    Term::Program(ProgramTerms { sites: vec![[7; 32]], releases_until: NEVER, grace_ms: 0, borrow_ms: WEEK_MS })
}

fn borrow(for_ms: u64) -> Command {
    Command::Seat(SeatCommand::Borrow { id: 1, for_ms })
}

fn remove_license(name: &str) -> Command {
    Command::RemoveLicense { license: seats(name, "review", 1, 0).id }
}

#[track_caller]
fn accept(world: &mut World, user: &str, command: Command) {
    let outcome = world.run(world.user(user), command);
    assert!(is_done(&outcome), "{outcome:?}");
    invariants::check(&world.ledger.state);
}

/// Returns a world in which Ann holds the only seat of a license with this additional term.
fn held(rules: Rules, term: Option<Term>) -> World {
    let mut world = with_seats(rules, 1);
    let mut license = seats("bought", "review", 1, 0);
    license.terms.extend(term);
    accept(&mut world, "admin", Command::InstallLicense { license: Box::new(license), replaced: None });
    accept(&mut world, "admin", remove_license("seats"));

    let roles = Set::unit("seat_holder".into());
    let ann = UserCommand::CreateUser { name: "ann".into(), password: "$p".into(), roles, slave: None, source: None };
    accept(&mut world, "admin", Command::User(ann));
    accept(&mut world, "ann", Command::Seat(checkout(1)));
    world
}

fn borrowed(rules: Rules, term: Option<Term>) -> World {
    let mut world = held(rules, term);
    accept(&mut world, "ann", borrow(WEEK_MS));
    world
}

fn end(world: &World) -> Option<Moment> {
    world.ledger.state.seats.sessions.get(&1).map(|session| session.ends)
}

fn pass(world: &mut World, ms: u64) {
    world.now += ms;
    world.pass();
    invariants::check(&world.ledger.state);
}

#[test]
fn a_job_waits_until_the_proof_ends_whatever_the_borrower_does() {
    for command in [RETURN, LOG_OUT, borrow(1_000)] {
        let world = &mut borrowed(NEWEST_RULES, Some(site_bound()));
        let until = end(world);
        accept(world, "ann", command);

        pass(world, WEEK_MS - 10_000);
        accept(world, "admin", Command::Seat(checkout(2)));
        assert_eq!((end(world), world.ledger.state.seats.queue_entries.len()), (until, 1));

        pass(world, 10_000);
        assert_eq!(Vec::from_iter(world.ledger.state.seats.sessions.keys().copied()), [2]);
    }
}

#[test]
fn a_release_is_refused_even_for_a_seat_from_before_the_upgrade() {
    let world = &mut borrowed(RULES_13, Some(site_bound()));
    world.run(system(), Command::UpgradeRules { rules: RULES_14 });
    for even_borrowed in [false, true] {
        let refusal = Refusal::SeatStaysBorrowed { id: 1, user: "ann".into(), until: end(world).expect("a seat") };
        let release = Command::Seat(SeatCommand::Release { id: 1, even_borrowed });
        assert_eq!(world.run(world.admin(), release), Outcome::Refused(refusal));
    }
}

#[test]
fn a_borrow_can_be_extended() {
    let world = &mut borrowed(NEWEST_RULES, Some(site_bound()));
    pass(world, DAY_MS);
    accept(world, "ann", borrow(WEEK_MS));
    assert_eq!(end(world), Some(Moment(world.now + WEEK_MS)));
}

#[test]
fn the_last_job_after_a_logout_does_not_free_the_seat() {
    for (rules, ignore_done) in [(RULES_13, true), (RULES_13, false), (RULES_14, true), (RULES_14, false)] {
        let world = &mut borrowed(rules, Some(site_bound()));
        let job =
            NewJob { session: 1, key: "k".into(), kind: Kind::Processing, label: "".into(), bytes: 0, run_ms: 5_000 };
        accept(world, "ann", Command::Job(JobCommand::Submit(Box::new(job))));
        accept(world, "ann", Command::Job(JobCommand::Close { session: 1, ignore_done }));

        pass(world, 5_000);
        pass(world, DAY_MS);
        assert_eq!(end(world).is_some(), rules == RULES_14);
    }
}

#[test]
fn own_seats_held_seats_and_those_under_rules_13_end_early() {
    for (user, command, after_ms) in
        [("ann", RETURN, 0), ("ann", LOG_OUT, 0), ("admin", RELEASE, 0), ("ann", borrow(1_000), 1_000)]
    {
        for mut world in
            [borrowed(RULES_14, None), held(RULES_14, Some(site_bound())), borrowed(RULES_13, Some(site_bound()))]
        {
            accept(&mut world, user, command.clone());
            pass(&mut world, after_ms);
            assert_eq!(end(&world), None, "{command:?}");
        }
    }
}

#[test]
fn accounts_tokens_and_licenses_change_as_under_rules_13() {
    for rules in [RULES_13, RULES_14] {
        let token = borrowed(rules, Some(site_bound())).ledger.state.seats.sessions[&1].token.expect("a token");
        for (command, ends_seat) in [
            (Command::User(UserCommand::RevokeToken { id: token }), true),
            (
                Command::User(UserCommand::ChangePassword {
                    name: "ann".into(),
                    password: "$q".into(),
                    ends_tokens: false,
                }),
                true,
            ),
            (Command::User(UserCommand::DeleteUser { name: "ann".into() }), true),
            (remove_license("bought"), false),
        ] {
            let world = &mut borrowed(rules, Some(site_bound()));
            accept(world, "admin", command.clone());
            assert_eq!(end(world).is_none(), ends_seat, "{command:?}");
        }
    }
}
