//! Resetting an administrator with the operator's signed request.

use std::assert_matches;

use quartermaster_core::domain::account::user::{Actor, Right, TokenKind, UserCommand};
use quartermaster_core::domain::account::{locked_until, right};
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::engine::record::Outcome;
use quartermaster_core::domain::name::{Name, Set};
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_testkit::world::{World, system};
use quartermaster_testkit::{assert_durable, invariants};

const HASH: &str = "$argon2id$new";

fn user(command: UserCommand) -> Command {
    Command::User(command)
}

fn reset(request: u8) -> Command {
    user(UserCommand::ResetAdmin { request: [request; 32], name: "ann".into(), password: HASH.into() })
}

fn is_done(outcome: &Outcome) -> bool {
    matches!(outcome, Outcome::Done(events) if !events.is_empty())
}

/// A second administrator with a token.
fn create(world: &mut World) {
    let roles = Set::unit(Name::from("admin"));
    let create =
        UserCommand::CreateUser { name: "ann".into(), password: "$old".into(), roles, slave: None, source: None };
    assert!(is_done(&world.run(world.admin(), user(create))));
    let (label, kind) = ("".into(), TokenKind::Api);
    let token = UserCommand::CreateToken { user: "ann".into(), hash: [5; 32], kind, label, ttl_ms: 60_000 };
    assert!(is_done(&world.run(world.admin(), user(token))));
}

#[test]
fn a_disabled_deleted_or_powerless_administrator_comes_back_without_old_tokens() {
    let edit =
        |disabled, roles| UserCommand::EditUser { name: "ann".into(), roles, disabled, slave: None, source: None };
    let lost = [
        edit(Some(true), None),
        edit(None, Some(Set::new())),
        edit(None, None),
        UserCommand::DeleteUser { name: "ann".into() },
    ];
    for command in lost {
        let mut world = World::new();
        create(&mut world);
        world.run(world.admin(), user(command.clone()));
        let lock = UserCommand::LockOut { user: "ann".into(), address: "::1".into(), for_ms: 60_000 };
        world.run(system(), user(lock));
        assert!(locked_until(&world.ledger.state, &"ann".into(), &"::1".into()).is_some());

        assert!(is_done(&world.run(system(), reset(1))), "{command:?}");
        let state = &world.ledger.state;
        assert!(Right::ALL.iter().all(|right| right::has_right(state, "ann", *right)), "{command:?}");
        assert_eq!(state.accounts.users.get("ann").map(|ann| ann.password.as_str()), Some(HASH));
        assert_eq!(state.accounts.tokens.len(), 0, "nobody gets in with a token from before");
        assert_eq!(locked_until(state, &"ann".into(), &"::1".into()), None);
        invariants::check(state);
    }
}

#[test]
fn a_request_counts_once_and_is_remembered_by_checkpoints() {
    let mut world = World::new();
    assert!(is_done(&world.run(system(), reset(1))));
    assert_eq!(world.run(system(), reset(1)), Outcome::Refused(Refusal::AdminResetUsed));
    let lock = UserCommand::LockOut { user: "bob".into(), address: "::1".into(), for_ms: 60_000 };
    world.run(system(), user(lock));

    assert_durable(&world.ledger.state, &world.journal);
    assert_eq!(world.run(system(), reset(1)), Outcome::Refused(Refusal::AdminResetUsed));
    assert!(is_done(&world.run(system(), reset(2))));
}

#[test]
fn users_cannot_reset_an_administrator() {
    let mut world = World::new();
    let refused = |actor: Actor, world: &mut World| {
        let outcome = world.run(actor, reset(1));
        assert_matches!(outcome, Outcome::Refused(Refusal::NotAllowed { .. }));
    };
    refused(world.admin(), &mut world);
    create(&mut world);
    refused(world.user("ann"), &mut world);
}
