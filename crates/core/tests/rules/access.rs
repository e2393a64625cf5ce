//! Lapsed logins, and the life cycle of identities.

use std::assert_matches;

use quartermaster_core::domain::account::oidc::sign_in::Holder;
use quartermaster_core::domain::account::oidc::{Fingerprint, Identity, OidcCommand, OidcRefusal, TrustRule};
use quartermaster_core::domain::account::user::{Actor, Right, TokenKind, UserCommand};
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::engine::record::Outcome;
use quartermaster_core::domain::name::{Name, Set};
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::seat::rules::ChangeSeatRules;
use quartermaster_core::domain::seat::{Checkout, SeatCommand};
use quartermaster_core::domain::state::{NEWEST_RULES, RULES_8, RULES_9};
use quartermaster_testkit::world::{DAY_MS, World, seats, system};

use crate::oidc::{
    as_admin, create_user, disable, identity, link, links, login, oidc, person, refused, rule, sign_in, trust,
};
use crate::seat_outages::{checkout, is_done, with_seats};

const STALE: Outcome = Outcome::Refused(Refusal::CredentialStale);

pub(crate) fn put_group(name: &str, role: &str) -> Command {
    Command::User(UserCommand::PutUserGroup { name: name.into(), roles: Set::unit(role.into()), members: Set::new() })
}

/// Signs in as `ci` by the rule for `matching`, with a token whose claim lists all of `values`.
pub(crate) fn job_with(world: &mut World, matching: &str, values: &[&str], seat_types: &[&str]) -> Outcome {
    let claims = values.iter().map(|value| Fingerprint::of_claim("ci", "project_id", value)).collect();
    let seat_types = seat_types.iter().copied().map(Name::from).collect();
    sign_in(world, "ci", identity("ci", "job"), Holder::DescribedJob { rule: rule(matching), claims, seat_types })
}

fn site(rules: Rules) -> World {
    let mut world = with_seats(rules, 1);
    let year = Some(365 * DAY_MS);
    let changes = Box::new(ChangeSeatRules { lease_ms: year, place_ms: year, ..ChangeSeatRules::default() });
    for command in [
        Command::Seat(SeatCommand::SetRules { seat_type: "review".into(), changes, order: None }),
        Command::InstallLicense { license: Box::new(seats("second", "mesh", 5, 0)), replaced: None },
        Command::InstallLicense { license: Box::new(seats("third", "other", 5, 0)), replaced: None },
        create_user("ci", "seat_holder"),
        trust("ci", &[rule("42")]),
        put_group("eng", "seat_holder"),
        links("eng", &[link("a"), link("b"), link("c")]),
    ] {
        as_admin(&mut world, command);
    }
    world
}

fn take(world: &mut World, actor: &Actor, seat_type: &str) -> Outcome {
    let SeatCommand::Checkout { request, .. } = checkout(world.journal.len() as u64) else { unreachable!() };
    let request = Checkout { seat_type: Some(seat_type.into()), queue: true, ..request };
    world.run(actor.clone(), Command::Seat(SeatCommand::Checkout { request, short_lease: false }))
}

fn pass_days(world: &mut World, days: u64) {
    for _ in 0..days {
        world.now += DAY_MS;
        world.pass();
    }
}

fn attach(user: &str, subject: &str) -> Command {
    oidc(OidcCommand::Attach { user: user.into(), identity: Box::new(identity("corp", subject)) })
}

#[test]
fn an_expired_login_is_good_only_for_the_seats_that_it_asked_for() {
    let mut world = site(NEWEST_RULES);
    let other = login(&job_with(&mut world, "42", &["42"], &[]));
    let job = login(&job_with(&mut world, "42", &["42"], &["mesh"]));
    take(&mut world, &other, "review");
    take(&mut world, &job, "review");
    pass_days(&mut world, 20);

    let run = |world: &mut World, command| world.run(job.clone(), Command::Seat(command));
    assert!(is_done(&run(&mut world, SeatCommand::Heartbeat { id: 2 })));
    assert_eq!(run(&mut world, SeatCommand::Return { id: 1, ending: None }), STALE, "another job's seat");
    assert_eq!(take(&mut world, &job, "review"), STALE, "a second seat");
    assert_eq!(take(&mut world, &job, "other"), STALE);
    assert!(is_done(&take(&mut world, &job, "mesh")), "an announced type");

    assert!(is_done(&world.run(other, Command::Seat(SeatCommand::Return { id: 1, ending: None }))));
    assert!(is_done(&run(&mut world, SeatCommand::Claim { id: 2, hash: [77; 32] })));
    assert_eq!(run(&mut world, SeatCommand::Borrow { id: 2, for_ms: DAY_MS }), STALE);
    assert!(is_done(&run(&mut world, SeatCommand::Return { id: 2, ending: None })));

    pass_days(&mut world, 6);
    assert!(is_done(&take(&mut world, &job, "mesh")), "a replacement after a long suspension");
    pass_days(&mut world, 15);
    assert_eq!(take(&mut world, &job, "mesh"), STALE);
    assert_eq!(world.ledger.state.accounts.derived, Default::default());
}

#[test]
fn untrusting_and_disabling_end_the_waiting() {
    for (command, sessions) in [(trust("ci", &[]), 1), (disable("ci"), 0)] {
        let mut world = site(NEWEST_RULES);
        let job = login(&job_with(&mut world, "42", &["42"], &[]));
        take(&mut world, &job, "review");
        take(&mut world, &job, "review");
        pass_days(&mut world, 1);

        as_admin(&mut world, command);
        let seats = &world.ledger.state.seats;
        assert_eq!((seats.sessions.len(), seats.queue_entries.len()), (sessions, 0));
        assert_eq!(take(&mut world, &job, "review"), STALE);
    }
}

#[test]
fn logins_and_memberships_from_rules_8_behave_as_released_until_the_next_sign_in() {
    let mut world = site(RULES_8);
    let job = login(&job_with(&mut world, "42", &["42"], &[]));
    let ann = login(&person(&mut world, "ann", "1", &["a"]));
    world.run(system(), Command::UpgradeRules { rules: RULES_9 });
    as_admin(&mut world, put_group("eng", "seat_holder"));
    assert!(is_done(&take(&mut world, &job, "mesh")) && is_done(&take(&mut world, &ann, "mesh")));

    as_admin(&mut world, links("eng", &[link("a"), link("b")]));
    assert_matches!(take(&mut world, &ann, "mesh"), Outcome::Refused(Refusal::NotAllowed { .. }));
    person(&mut world, "ann", "1", &["a"]);
    as_admin(&mut world, links("eng", &[link("a")]));
    assert!(is_done(&take(&mut world, &ann, "mesh")));

    as_admin(&mut world, trust("ci", &[]));
    assert_eq!(take(&mut world, &job, "mesh"), STALE);
}

#[test]
fn only_a_full_administrator_attaches_an_identity_and_never_to_the_last_one() {
    let mut world = site(NEWEST_RULES);
    as_admin(&mut world, create_user("ann", "seat_holder"));
    let token = |user: &str, kind, byte| {
        Command::User(UserCommand::CreateToken {
            user: user.into(),
            hash: [byte; 32],
            kind,
            label: "".into(),
            ttl_ms: 365 * DAY_MS,
        })
    };
    let api = login(&world.run(world.admin(), token("ann", TokenKind::Api, 1)));
    let restricted = login(&world.run(world.admin(), token("admin", TokenKind::Restricted, 2)));
    let rights = [Right::ManageUsers, Right::TakeSeats].into_iter().collect();
    as_admin(&mut world, Command::User(UserCommand::PutRole { name: "desk".into(), rights }));
    as_admin(&mut world, create_user("desk", "desk"));

    assert_eq!(world.run(restricted, attach("ann", "1")), Outcome::Refused(Refusal::RestrictedToken));
    assert_matches!(
        world.run(world.user("desk"), attach("ann", "1")),
        Outcome::Refused(Refusal::RightBeyondOwn { .. })
    );
    let last = refused(OidcRefusal::LastFullAdministrator { user: "admin".into() });
    assert_eq!(world.run(world.admin(), attach("admin", "1")), last);

    let password = world.user("ann");
    as_admin(&mut world, token("ann", TokenKind::Renewing { ttl_ms: 365 * DAY_MS }, 3));
    as_admin(&mut world, attach("ann", "1"));
    assert_eq!(world.ledger.state.accounts.tokens.with_hash(&[3; 32]).unwrap().kind, TokenKind::Restricted);
    assert_eq!(
        world.run(world.admin(), attach("desk", "1")),
        refused(OidcRefusal::IdentityInUse { user: "ann".into() })
    );
    assert!(is_done(&person(&mut world, "ann", "1", &["a"])) && is_done(&take(&mut world, &api, "mesh")));
    assert_eq!(take(&mut world, &password, "mesh"), STALE);
    pass_days(&mut world, 30);
    assert_eq!(take(&mut world, &api, "mesh"), STALE);

    // An account for jobs does not count as a replacement.
    as_admin(&mut world, create_user("deploy", "admin"));
    as_admin(&mut world, trust("deploy", &[rule("7")]));
    assert_eq!(world.run(world.user("desk"), disable("admin")), last);
}

#[test]
fn accounts_and_bans_move_to_a_new_issuer() {
    let mut world = site(NEWEST_RULES);
    for name in ["ann", "bob", "eve"] {
        person(&mut world, name, name, &["a"]);
    }
    for command in [disable("bob"), disable("eve"), Command::User(UserCommand::DeleteUser { name: "eve".into() })] {
        as_admin(&mut world, command);
    }
    let issuer = Name::from("https://new.example");
    let at_new = |world: &mut World, user, subject| {
        sign_in(
            world,
            user,
            Identity { issuer: issuer.clone(), ..identity("corp", subject) },
            Holder::Person(vec!["a".into()]),
        )
    };
    assert_eq!(at_new(&mut world, "ann", "ann"), refused(OidcRefusal::NameInUse { user: "ann".into() }));
    assert_eq!(at_new(&mut world, "bob@corp", "bob"), refused(OidcRefusal::Banned));

    let from = "https://corp.example".into();
    as_admin(&mut world, oidc(OidcCommand::MovePeople { from, provider: "corp".into(), issuer: issuer.clone() }));
    assert!(is_done(&at_new(&mut world, "ann", "ann")));
    assert_eq!(at_new(&mut world, "eve", "eve"), refused(OidcRefusal::Banned));
}

#[test]
fn new_user_names_have_no_invisible_characters() {
    for (rules, name, is_accepted) in [
        (RULES_8, "admin\u{200b}", true),
        (RULES_9, "admin\u{200b}", false),
        (RULES_9, "ad\u{200d}min", false),
        (RULES_9, "zoë", true),
    ] {
        let mut world = site(rules);
        assert_eq!(is_done(&person(&mut world, name, "1", &["a"])), is_accepted, "{name:?}");
    }
}

#[test]
fn a_rule_is_broad_however_its_claims_are_written() {
    let is_broad =
        |name: &str| TrustRule { provider: "ci".into(), claims: [(name.into(), "1".into())].into() }.is_broad();
    assert!(
        ["ref_protected", "/ref_protected", "job_workflow_ref", "actor_id", "/custom/sub"].into_iter().all(is_broad)
    );
    assert!(
        !["sub", "/project_id", "/kubernetes.io/namespace", "/oidc.circleci.com~1project-id"].into_iter().any(is_broad)
    );
}
