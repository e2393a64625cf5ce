//! The seats that end with a new password or a disabled user.

use std::assert_matches;

use quartermaster_core::domain::account::user::{Actor, Credential, TokenKind, UserCommand};
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::engine::record::Outcome;
use quartermaster_core::domain::event::Event;
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::seat::SeatCommand;
use quartermaster_core::domain::seat::event::SeatEvent;
use quartermaster_core::domain::state::{NEWEST_RULES, RULES_10, RULES_11};
use quartermaster_testkit::world::{DAY_MS, World, system};
use quartermaster_testkit::{assert_durable, invariants};

use crate::oidc::{disable, login};
use crate::seat_outages::{checkout, is_done, with_seats};
use crate::seat_tokens::{holder, token_of};

/// A cluster in which `ann` takes seats.
struct Site {
    world: World,
}

impl Site {
    fn new(rules: Rules, seats: u64) -> Site {
        let mut world = with_seats(rules, seats);
        holder(&mut world, "ann");
        Site { world }
    }

    /// Runs a command that must succeed, and checks that the state is consistent and survives a checkpoint.
    fn run(&mut self, actor: &Actor, command: Command) -> Outcome {
        let outcome = self.world.run(actor.clone(), command);
        assert!(is_done(&outcome), "{outcome:?}");

        let state = &self.world.ledger.state;
        invariants::check(state);
        assert_durable(state, &self.world.journal);
        outcome
    }

    fn password(&self) -> Actor {
        self.world.user("ann")
    }

    fn unique_hash(&self) -> [u8; 32] {
        [u8::try_from(self.world.journal.len()).expect("the history is short"); 32]
    }

    fn create_token(&mut self, kind: TokenKind, ttl_ms: u64) -> Actor {
        let hash = self.unique_hash();
        let create = UserCommand::CreateToken { user: "ann".into(), hash, kind, label: "".into(), ttl_ms };
        login(&self.run(&self.password(), Command::User(create)))
    }

    fn revoke(&mut self, token: &Actor) {
        let Credential::Token { id, .. } = token.credential else { panic!("{token:?} has no token") };
        self.run(&self.password(), Command::User(UserCommand::RevokeToken { id }));
    }

    /// Takes a seat with a seat token, or joins the queue, and returns the id.
    fn take(&mut self, actor: &Actor) -> u64 {
        self.run(actor, Command::Seat(checkout(self.world.journal.len() as u64)));
        self.world.ledger.state.seats.last
    }

    fn claim(&mut self, actor: &Actor, id: u64) {
        self.run(actor, Command::Seat(SeatCommand::Claim { id, hash: self.unique_hash() }));
    }

    fn change_own_password(&mut self) {
        self.run(&self.password(), change_password());
    }

    fn held(&self) -> Vec<u64> {
        self.world.ledger.state.seats.sessions.keys().copied().collect()
    }
}

fn change_password() -> Command {
    Command::User(UserCommand::ChangePassword { name: "ann".into(), password: "$q".into(), ends_tokens: false })
}

/// Returns a site with seats that were taken with an API token (1), a restricted one (2), the password (3), a login (4),
/// an API token that is now revoked (5), and one that has now expired (6).
fn with_every_origin(rules: Rules) -> Site {
    let mut site = Site::new(rules, 6);
    let api = site.create_token(TokenKind::Api, DAY_MS);
    let restricted = site.create_token(TokenKind::Restricted, DAY_MS);
    let session = site.create_token(TokenKind::Session, DAY_MS);
    let revoked = site.create_token(TokenKind::Api, DAY_MS);
    let expiring = site.create_token(TokenKind::Restricted, 1_000);
    for actor in [&api, &restricted, &site.password(), &session, &revoked, &expiring] {
        site.take(actor);
    }

    site.revoke(&revoked);
    site.world.now += 1_000;
    site.world.pass();
    assert_eq!(site.held(), [1, 2, 3, 4, 5, 6], "the end of an API token ends no seat");
    site
}

#[test]
fn users_keep_only_the_seats_of_valid_api_tokens_when_they_change_their_password() {
    let mut site = with_every_origin(NEWEST_RULES);
    let kept = token_of(&site.world, 1);
    let ended = token_of(&site.world, 3);
    site.change_own_password();

    assert_eq!(site.held(), [1, 2]);
    site.run(&kept, Command::Seat(SeatCommand::Heartbeat { id: 1 }));
    let outcome = site.world.run(ended, Command::Seat(SeatCommand::Heartbeat { id: 3 }));
    assert_eq!(outcome, Outcome::Refused(Refusal::CredentialStale));
}

#[test]
fn rules_10_end_every_seat_and_remember_no_unrestricted_token() {
    let mut site = with_every_origin(RULES_10);
    let outcome = site.run(&site.password(), change_password());
    assert!(site.held().is_empty());
    assert_matches!(outcome.events().as_ref(), [Event::UserPut { .. }, Event::TokensEnded { .. }], "{outcome:?}");

    let mut upgraded = with_every_origin(RULES_10);
    upgraded.run(&system(), Command::UpgradeRules { rules: RULES_11 });
    upgraded.change_own_password();
    assert_eq!(upgraded.held(), [2], "a thief may have taken any seat of unknown origin");
}

#[test]
fn a_reset_and_disabling_end_every_seat_and_record_them() {
    for command in [change_password(), disable("ann")] {
        let mut site = with_every_origin(NEWEST_RULES);
        let outcome = site.run(&site.world.admin(), command);

        assert!(site.held().is_empty());
        let Event::Seat(SeatEvent::Ended { ids, .. }) = outcome.events()[1].clone() else { panic!("{outcome:?}") };
        assert_eq!(ids, [1, 2, 3, 4, 5, 6]);
        assert_eq!(site.world.ledger.state.accounts.derived, Default::default());
    }
}

#[test]
fn the_credential_that_obtained_the_current_seat_token_decides() {
    let mut site = Site::new(NEWEST_RULES, 4);
    let api = site.create_token(TokenKind::Api, DAY_MS);
    let password = site.password();

    let stolen = site.take(&api);
    site.claim(&password, stolen);
    let adopted = site.take(&password);
    site.claim(&api, adopted);
    let rotated = site.take(&api);
    site.claim(&token_of(&site.world, rotated), rotated);
    let laundered = site.take(&password);
    site.claim(&token_of(&site.world, laundered), laundered);

    site.change_own_password();
    assert_eq!(site.held(), [adopted, rotated]);
}

#[test]
fn borrowed_seats_and_waiting_jobs_outlast_a_change_of_password() {
    let mut site = Site::new(NEWEST_RULES, 1);
    let api = site.create_token(TokenKind::Api, DAY_MS);
    let borrowed = site.take(&api);
    site.run(&api, Command::Seat(SeatCommand::Borrow { id: borrowed, for_ms: DAY_MS }));
    let waiting = site.take(&api);

    site.change_own_password();
    assert_eq!(site.held(), [borrowed]);

    site.run(&api, Command::Seat(SeatCommand::Return { id: borrowed, ending: None }));
    site.claim(&api, waiting);
    site.change_own_password();
    assert_eq!(site.held(), [waiting]);

    // This is how a user gets rid of a thief who has created a token.
    site.revoke(&api);
    site.change_own_password();
    assert!(site.held().is_empty());
}
