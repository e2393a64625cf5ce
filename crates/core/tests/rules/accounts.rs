//! Changes that need an account seat.

use std::assert_matches;

use quartermaster_core::domain::account::user::{Right, UserCommand};
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::engine::record::Outcome;
use quartermaster_core::domain::name::{Name, Set};
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_testkit::invariants;
use quartermaster_testkit::world::World;

fn user(name: &str, role: &str) -> Command {
    let roles = Set::unit(role.into());
    Command::User(UserCommand::CreateUser {
        name: name.into(),
        password: "$p".into(),
        roles,
        slave: None,
        source: None,
    })
}

fn role(rights: &[Right]) -> Command {
    Command::User(UserCommand::PutRole { name: "lead".into(), rights: rights.iter().copied().collect() })
}

/// A world whose only account seat is taken, with two users who administer the cluster by a role and by a group.
fn full(mut world: World) -> World {
    let license = Box::new(quartermaster_testkit::history::jobs::people("people", 1));
    let group = UserCommand::PutUserGroup {
        name: "team".into(),
        roles: Set::unit("operator".into()),
        members: Set::unit("cid".into()),
    };
    for command in [
        Command::InstallLicense { license, replaced: None },
        role(&[Right::InstallLicenses]),
        user("ann", "viewer"),
        user("bob", "lead"),
    ] {
        world.run(world.admin(), command);
    }
    let outcome = world.run(world.admin(), user("cid", "admin"));
    assert_matches!(outcome, Outcome::Done(_));
    for command in [
        Command::User(group),
        Command::User(UserCommand::EditUser {
            name: "cid".into(),
            roles: Some(Set::unit("viewer".into())),
            disabled: None,
            slave: None,
            source: None,
        }),
    ] {
        let outcome = world.run(world.admin(), command);
        assert_matches!(outcome, Outcome::Done(_), "an administrator by a group: {outcome:?}");
    }
    assert_eq!(world.ledger.state.accounts.seats_taken, 1);
    world
}

/// Commands that would turn an administrator into an ordinary account, which needs a seat: they change the user, its
/// role or its group.
fn demotions() -> Vec<Command> {
    let team = || Name::from("team");
    let viewer = || Set::unit(Name::from("viewer"));
    let users = vec![
        UserCommand::EditUser { name: "bob".into(), roles: Some(viewer()), disabled: None, slave: None, source: None },
        UserCommand::PutRole { name: "lead".into(), rights: Set::unit(Right::View) },
        UserCommand::EditUserGroup { name: team(), add: Set::new(), remove: Set::unit("cid".into()) },
        UserCommand::PutUserGroup { name: team(), roles: viewer(), members: Set::unit("cid".into()) },
        UserCommand::PutUserGroup { name: team(), roles: Set::unit("operator".into()), members: Set::new() },
        UserCommand::DeleteUserGroup { name: team() },
    ];
    users.into_iter().map(Command::User).collect()
}

#[test]
fn no_change_makes_more_ordinary_accounts_than_there_are_seats() {
    for command in demotions() {
        let mut world = full(World::new());
        let before = world.ledger.state.accounts.seats_taken;
        let outcome = world.run(world.admin(), command.clone());
        let refused = Outcome::Refused(Refusal::NoAccountSeat { taken: 1, seats: 1 });
        assert_eq!(outcome, refused, "{command:?}");
        assert_eq!(world.ledger.state.accounts.seats_taken, before);
        world.run(world.admin(), Command::User(UserCommand::DeleteUser { name: "ann".into() }));
        let outcome = world.run(world.admin(), command.clone());
        assert_matches!(outcome, Outcome::Done(_), "{command:?} with a free seat: {outcome:?}");
        assert_eq!(world.ledger.state.accounts.seats_taken, 1);
        invariants::check(&world.ledger.state);
    }
}
