//! Restricted tokens, the last use of tokens, and tokens that have expired.

use quartermaster_core::codec::sha256::sha256;
use quartermaster_core::domain::account::expired::{ExpiredTokens, MAX_EXPIRED};
use quartermaster_core::domain::account::token_use::{MAX_USES, expiring, last_used};
use quartermaster_core::domain::account::user::{Actor, Credential, TokenKind, UserCommand};
use quartermaster_core::domain::cluster::node::{CreateTicket, TicketCommand};
use quartermaster_core::domain::cluster::time::SetTime;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::engine::record::Outcome;
use quartermaster_core::domain::name::Set;
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_core::domain::state::{NEWEST_RULES, RULES_7, RULES_8};
use quartermaster_core::domain::time::Moment;
use quartermaster_testkit::assert_durable;
use quartermaster_testkit::world::{DAY_MS, START, World, license, stamp, system};

use crate::seat_outages::{checkout, is_done, with_seats};
use crate::seat_tokens::token_of;

const HOUR_MS: u64 = 3_600_000;

fn create(kind: TokenKind, hash: u8, ttl_ms: u64) -> Command {
    Command::User(UserCommand::CreateToken { user: "admin".into(), hash: [hash; 32], kind, label: "".into(), ttl_ms })
}

/// Creates a token of the administrator, and returns its id.
fn add(world: &mut World, kind: TokenKind, hash: u8, ttl_ms: u64) -> u64 {
    assert!(is_done(&world.run(world.admin(), create(kind, hash, ttl_ms))));
    world.ledger.state.accounts.tokens.with_hash(&[hash; 32]).expect("it exists").id
}

fn actor(id: u64) -> Actor {
    Actor { user: "admin".into(), credential: Credential::Token { id, version: 1 } }
}

fn record_use(world: &mut World, ids: &[u64]) -> Outcome {
    world.run(system(), Command::User(UserCommand::RecordTokenUse { ids: ids.to_vec() }))
}

fn used(world: &World, id: u64) -> Option<u64> {
    let state = &world.ledger.state;
    last_used(state, state.accounts.tokens.get(id).expect("it exists")).map(|at| at.0 - START)
}

fn go_to(world: &mut World, ms: u64) {
    world.now = START + ms;
    world.run(system(), Command::Mark);
}

fn new_password() -> Command {
    Command::User(UserCommand::ChangePassword { name: "admin".into(), password: "$q".into(), ends_tokens: false })
}

fn credentials() -> [Command; 6] {
    let user = UserCommand::CreateUser {
        name: "ann".into(),
        password: "$p".into(),
        roles: Set::new(),
        slave: None,
        source: None,
    };
    [
        create(TokenKind::Api, 9, DAY_MS),
        create(TokenKind::Restricted, 9, DAY_MS),
        create(TokenKind::Session, 9, DAY_MS),
        new_password(),
        Command::User(user),
        Command::Ticket(TicketCommand::Create(CreateTicket { hash: [9; 32], ttl_ms: HOUR_MS })),
    ]
}

#[test]
fn only_an_unrestricted_token_creates_credentials() {
    for command in credentials() {
        let mut world = with_seats(NEWEST_RULES, 1);
        let restricted = add(&mut world, TokenKind::Restricted, 1, DAY_MS);
        let unrestricted = add(&mut world, TokenKind::Api, 2, DAY_MS);
        assert_eq!(world.run(actor(restricted), command.clone()), Outcome::Refused(Refusal::RestrictedToken));
        assert!(is_done(&world.run(actor(unrestricted), command.clone())), "{command:?}");
    }
}

#[test]
fn a_restricted_token_takes_seats_whose_tokens_create_no_credentials_either() {
    let mut world = with_seats(NEWEST_RULES, 1);
    let id = add(&mut world, TokenKind::Restricted, 1, DAY_MS);
    assert!(is_done(&world.run(actor(id), Command::Seat(checkout(7)))));
    for command in credentials() {
        assert!(!is_done(&world.run(token_of(&world, 1), command.clone())), "{command:?}");
    }
}

#[test]
fn a_restricted_token_keeps_its_other_rights_and_outlasts_a_new_password() {
    let mut world = with_seats(NEWEST_RULES, 1);
    let id = add(&mut world, TokenKind::Restricted, 1, DAY_MS);
    assert!(is_done(&world.run(world.admin(), new_password())));
    for command in [
        Command::InstallLicense { license: Box::new(license("more", 5)), replaced: None },
        Command::User(UserCommand::RevokeToken { id }),
    ] {
        assert!(is_done(&world.run(actor(id), command.clone())), "{command:?}");
    }
}

#[test]
fn a_use_is_recorded_once_an_hour_and_only_by_a_node() {
    let mut world = with_seats(NEWEST_RULES, 1);
    let (api, login) = (add(&mut world, TokenKind::Api, 1, DAY_MS), add(&mut world, TokenKind::Session, 2, DAY_MS));
    assert_eq!((used(&world, api), used(&world, login)), (None, Some(0)));
    assert!(!is_done(&world.run(world.admin(), Command::User(UserCommand::RecordTokenUse { ids: vec![api] }))));
    for (at, expected) in [(5, (5, 0)), (HOUR_MS + 4, (5, HOUR_MS + 4)), (HOUR_MS + 5, (HOUR_MS + 5, HOUR_MS + 4))] {
        go_to(&mut world, at);
        record_use(&mut world, &[api, login, 777]);
        assert_eq!((used(&world, api), used(&world, login)), (Some(expected.0), Some(expected.1)));
    }
    assert!(is_done(&record_use(&mut world, &[api; MAX_USES])));
    assert!(!is_done(&record_use(&mut world, &[api; MAX_USES + 1])));
    go_to(&mut world, DAY_MS);
    assert!(world.ledger.state.accounts.tokens.last_used().is_empty(), "a use ends with its token");
}

#[test]
fn a_use_is_dated_back_with_the_clock() {
    let mut world = with_seats(NEWEST_RULES, 1);
    let id = add(&mut world, TokenKind::Api, 1, 100 * DAY_MS);
    go_to(&mut world, 9 * DAY_MS);
    record_use(&mut world, &[id]);
    let right = stamp(START + HOUR_MS);
    assert!(is_done(&world.run(world.admin(), Command::SetTime(SetTime { to: right.at, calendar: right.calendar }))));
    assert_eq!(used(&world, id), Some(HOUR_MS));
}

#[test]
fn a_renewing_token_lasts_for_as_long_as_it_is_used() {
    let mut world = with_seats(NEWEST_RULES, 1);
    let renewing = TokenKind::Renewing { ttl_ms: 40 * DAY_MS };
    let [monthly, revoked, unused] = [1, 2, 3].map(|hash| add(&mut world, renewing, hash, 40 * DAY_MS));
    assert_eq!(world.run(actor(monthly), create(renewing, 4, 40 * DAY_MS)), Outcome::Refused(Refusal::RestrictedToken));

    for month in 1..=37 {
        go_to(&mut world, month * 30 * DAY_MS);
        assert_eq!(expiring(&world.ledger.state).count(), 0);
        let works = [monthly, revoked, unused].map(|id| world.ledger.state.accounts.tokens.get(id).is_some());
        assert_eq!(works, [true, month <= 12, month == 1], "month {month}");

        record_use(&mut world, &[monthly, revoked]);
        if month == 12 {
            assert!(is_done(&world.run(world.admin(), Command::User(UserCommand::RevokeToken { id: revoked }))));
        }
    }

    // A use under a wrong clock does not extend it beyond its lifetime.
    let right = stamp(world.now - 20 * DAY_MS);
    assert!(is_done(&world.run(world.admin(), Command::SetTime(SetTime { to: right.at, calendar: right.calendar }))));
    assert_eq!(world.ledger.state.accounts.tokens.get(monthly).unwrap().expires, right.at.plus_ms(40 * DAY_MS));
}

#[test]
fn only_long_lived_api_tokens_in_use_are_announced() {
    let mut world = with_seats(NEWEST_RULES, 1);
    let long = add(&mut world, TokenKind::Restricted, 1, 90 * DAY_MS);
    let retired = add(&mut world, TokenKind::Api, 2, 90 * DAY_MS);
    let login = add(&mut world, TokenKind::Session, 3, 90 * DAY_MS);
    add(&mut world, TokenKind::Api, 4, 90 * DAY_MS);
    record_use(&mut world, &[retired]);
    go_to(&mut world, 59 * DAY_MS);
    let short = add(&mut world, TokenKind::Api, 5, 30 * DAY_MS);
    record_use(&mut world, &[long, login, short]);
    for (at, expected) in [(60 * DAY_MS - 1, vec![]), (60 * DAY_MS, vec![long]), (90 * DAY_MS, vec![])] {
        go_to(&mut world, at);
        assert_eq!(expiring(&world.ledger.state).map(|token| token.id).collect::<Vec<_>>(), expected);
    }
}

#[test]
fn expiry_is_remembered_since_rules_8_and_a_checkpoint_keeps_it() {
    for (rules, expected) in [(RULES_7, None), (RULES_8, Some(Moment(START + HOUR_MS)))] {
        let mut world = with_seats(rules, 1);
        add(&mut world, TokenKind::Api, 1, HOUR_MS);
        add(&mut world, TokenKind::Session, 2, HOUR_MS);
        let id = add(&mut world, TokenKind::Api, 3, HOUR_MS);
        world.run(world.admin(), Command::User(UserCommand::RevokeToken { id }));
        let alive = add(&mut world, TokenKind::Api, 4, 90 * DAY_MS);
        record_use(&mut world, &[alive]);
        go_to(&mut world, DAY_MS);
        assert_durable(&world.ledger.state, &world.journal);

        let accounts = &world.ledger.state.accounts;
        assert_eq!([1, 2, 3, 4].map(|hash| accounts.expired_at(&[hash; 32])), [expected, expected, None, None]);
        assert_eq!(accounts.tokens.last_used().len(), usize::from(rules == RULES_8));
    }
}

#[test]
fn the_token_that_expired_first_is_forgotten_first() {
    let (mut expired, hash) = (ExpiredTokens::default(), |number: u64| sha256(&[&number.to_le_bytes()]));
    (0..=MAX_EXPIRED as u64).for_each(|number| expired.insert(Moment(number), hash(number)));
    assert_eq!((expired.get(&hash(0)), expired.get(&hash(1))), (None, Some(Moment(1))));
    assert_eq!(expired.by_time().len(), MAX_EXPIRED);
}
