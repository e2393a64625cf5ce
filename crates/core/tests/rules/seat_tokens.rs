//! Restrictions on seat tokens, and the end of a disabled user's logins.

use quartermaster_core::domain::account::user::{Actor, Credential, Right, TokenKind, UserCommand};
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::engine::record::Outcome;
use quartermaster_core::domain::name::Set;
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::seat::SeatCommand;
use quartermaster_core::domain::state::{NEWEST_RULES, RULES_6, RULES_16};
use quartermaster_testkit::world::{World, issuer, license};

use crate::seat_outages::{checkout, is_done, with_seats};

pub(crate) fn holder(world: &mut World, name: &str) {
    let (name, roles) = (name.into(), Set::unit("seat_holder".into()));
    let create = UserCommand::CreateUser { name, password: "$p".into(), roles, slave: None, source: None };
    assert!(is_done(&world.run(world.admin(), Command::User(create))));
}

pub(crate) fn token_of(world: &World, seat: u64) -> Actor {
    let session = &world.ledger.state.seats.sessions[&seat];
    Actor {
        user: session.user.clone(),
        credential: Credential::Token { id: session.token.expect("a token"), version: 1 },
    }
}

fn create_token(user: &str, kind: TokenKind, hash: u8) -> Command {
    let (user, label) = (user.into(), "".into());
    Command::User(UserCommand::CreateToken { user, hash: [hash; 32], kind, label, ttl_ms: 60_000 })
}

/// Returns the outcome of a command that is sent with the token of the first of the administrator's two seats.
fn with_token(rules: Rules, command: &Command) -> Outcome {
    let mut world = with_seats(rules, 3);
    (1..=2).for_each(|number| drop(world.run(world.admin(), Command::Seat(checkout(number)))));
    world.run(token_of(&world, 1), command.clone())
}

fn about(id: u64) -> [Command; 5] {
    [
        Command::Seat(SeatCommand::Heartbeat { id }),
        Command::Seat(SeatCommand::Claim { id, hash: [9; 32] }),
        Command::Seat(SeatCommand::Borrow { id, for_ms: 60_000 }),
        Command::Seat(SeatCommand::Return { id, ending: None }),
        Command::User(UserCommand::RevokeToken { id }),
    ]
}

#[test]
fn a_seat_token_cannot_create_credentials_or_affect_other_seats() {
    let password =
        Command::User(UserCommand::ChangePassword { name: "admin".into(), password: "$q".into(), ends_tokens: false });
    let tokens = [TokenKind::Api, TokenKind::Session].map(|kind| create_token("admin", kind, 9));
    for command in about(2).into_iter().chain(tokens).chain([password, Command::Seat(checkout(3))]) {
        assert!(is_done(&with_token(RULES_6, &command)), "{command:?}");
        assert_eq!(with_token(NEWEST_RULES, &command), Outcome::Refused(Refusal::SeatTokenOnly { id: 1 }));
    }
}

#[test]
fn a_seat_token_has_no_rights_beyond_its_seat() {
    for (command, needs) in [
        (Command::User(UserCommand::UnlockUser { name: "admin".into() }), Right::ManageUsers),
        (Command::TrustKey(issuer()), Right::ManageTrust),
        (Command::Mark, Right::ManageCluster),
        (Command::Seat(SeatCommand::Release { id: 2, even_borrowed: false }), Right::ManageSeats),
    ] {
        assert_eq!(with_token(NEWEST_RULES, &command), Outcome::Refused(Refusal::NotAllowed { needs }));
    }
    for command in about(1) {
        assert!(is_done(&with_token(NEWEST_RULES, &command)), "{command:?}");
    }

    let install = Command::InstallLicense { license: Box::new(license("more", 5)), replaced: None };
    assert!(is_done(&with_token(RULES_16, &install)));
    assert_eq!(
        with_token(NEWEST_RULES, &install),
        Outcome::Refused(Refusal::NotAllowed { needs: Right::InstallLicenses })
    );
}

#[test]
fn disabling_a_user_ends_logins_even_if_done_before_the_upgrade() {
    for rules in [RULES_6, NEWEST_RULES] {
        let mut world = with_seats(rules, 1);
        holder(&mut world, "ann");
        let logins = [create_token("ann", TokenKind::Session, 8), Command::Seat(checkout(1))];
        for command in logins.into_iter().chain([create_token("ann", TokenKind::Api, 9)]) {
            assert!(is_done(&world.run(world.user("ann"), command)));
        }
        for disabled in [true, false] {
            let edit = UserCommand::EditUser {
                name: "ann".into(),
                roles: None,
                disabled: Some(disabled),
                slave: None,
                source: None,
            };
            assert!(is_done(&world.run(world.admin(), Command::User(edit))));
            world.run(world.admin(), Command::UpgradeRules { rules: NEWEST_RULES });
        }
        let kinds: Vec<_> = world.ledger.state.accounts.tokens.by_id().values().map(|token| token.kind).collect();
        assert_eq!(kinds, [TokenKind::Api]);
    }
}
