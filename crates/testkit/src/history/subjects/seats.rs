//! Seats, their queues, rules and licenses.

use quartermaster_core::domain::account::user::{TokenKind, UserCommand};
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::license::program::ProgramTerms;
use quartermaster_core::domain::license::{License, Term};
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::seat::evidence::Ending;
use quartermaster_core::domain::seat::rules::{ChangeSeatRules, Principal};
use quartermaster_core::domain::seat::sharing::Order;
use quartermaster_core::domain::seat::{Checkout, OverflowPolicy, SeatCommand};
use quartermaster_core::domain::time::NEVER;

use super::{accounts, licenses, tokens};
use crate::history::author::{Action, Author, HOUR_MS, MINUTE_MS};
use crate::history::{USERS, Who};
use crate::world::{self, DAY_MS};

/// The last two are forms of the same address.
const ADDRESSES: &[&str] = &["::1", "10.0.0.7", "::ffff:10.0.0.7"];
const PRINCIPALS: &[&str] = &["user:ann", "user:bob", "user:cid", "group:team", "group:crew"];
const ENDINGS: &[Ending] = &[Ending::Succeeded, Ending::Refused, Ending::Unused];

pub(super) const ACTIONS: &[(usize, Action)] = &[
    (32, |a| a.ask(accounts::sender(a, &holder(a)), checkout(a, a.maybe(85, || seat_type(a))))),
    (8, |a| as_holder(a, |_, id| SeatCommand::Heartbeat { id })),
    (4, |a| as_holder(a, |a, id| SeatCommand::Claim { id, hash: a.secret() })),
    (14, give_back),
    (6, |a| as_holder(a, |a, id| SeatCommand::Borrow { id, for_ms: a.pick(&[MINUTE_MS, HOUR_MS, 2 * DAY_MS]) })),
    (3, |a| administer(a, SeatCommand::Release { id: seat(a).0, even_borrowed: a.chance(50) })),
    (4, |a| {
        administer(a, SeatCommand::Reserve { seat_type: seat_type(a), principal: principal(a), seats: a.number(0..3) })
    }),
    (7, set_rules),
    (3, |a| {
        administer(a, SeatCommand::Limit { seat_type: seat_type(a), principal: principal(a), tokens: a.number(0..4) })
    }),
    (2, |a| administer(a, SeatCommand::CancelWaiting { seat_type: a.maybe(50, || seat_type(a)), user: holder(a) })),
    (4, |a| licenses::install(a, license(a))),
    (1, licenses::remove),
    (2, accounts::change_password),
    (1, replace_account),
    (2, use_seat_token),
    (1, borrow_across_expiries),
    (1, wait_for_workers),
    (1, fill_address),
];

pub(super) fn prepare(a: &mut Author) {
    accounts::prepare(a);
    let mut review = world::seats("review", "review", 3, 4);
    review.terms.extend(a.maybe(35, || site_bound(a)));
    a.send(Who::Admin, licenses::installation(review));
    a.send(Who::Admin, licenses::installation(world::seats("basic", "basic", 1, 0)));
    change_rules(a, "review", ChangeSeatRules { borrow_seats: Some(1), ..ChangeSeatRules::default() });
}

pub(super) fn seat_type(a: &Author) -> Name {
    if a.chance(40) {
        return "review".into();
    }
    a.existing(a.state().seats.types.keys()).cloned().unwrap_or_else(|| "nothing".into())
}

/// Returns a session or a queue entry, and a sender who may use it.
pub(super) fn seat(a: &Author) -> (u64, Who) {
    let seats = &a.state().seats;
    let held = seats.sessions.values().map(|session| (session.id, &session.user));
    let waiting = seats.queue_entries.values().map(|entry| (entry.id, &entry.user));
    match a.existing(held.chain(waiting)) {
        Some((id, user)) => (id, accounts::sender(a, user)),
        None => (a.number(0..seats.last + 3), Who::User(0)),
    }
}

pub(super) fn checkout(a: &Author, seat_type: Option<Name>) -> Command {
    let request = Checkout {
        seat_type,
        workers: a.maybe(50, || a.pick(&[0, 1, 1, 2, 2, 3, 6])),
        overflow_policy: a.pick(&[OverflowPolicy::Clamp, OverflowPolicy::Refuse]),
        hash: a.maybe(70, || a.secret()),
        queue: a.chance(65),
        address: a.name(ADDRESSES),
        client: a.name(&["", "h1", "H1.example.com job", "h2"]),
    };
    Command::Seat(SeatCommand::Checkout { request, short_lease: a.chance(15) })
}

/// Asks for a seat or a place in the queue, and returns the id that it gets unless it is refused.
pub(super) fn take(a: &mut Author, who: Who, seat_type: &str, address: &str) -> u64 {
    let request = Checkout {
        seat_type: Some(seat_type.into()),
        workers: None,
        overflow_policy: OverflowPolicy::Clamp,
        hash: Some(a.secret()),
        queue: true,
        address: address.into(),
        client: "h1".into(),
    };
    a.send(who, Command::Seat(SeatCommand::Checkout { request, short_lease: false }));
    a.settle();
    a.state().seats.last
}

/// Adds a seat type without workers, so that a scene has free seats and the default rules.
pub(super) fn new_type(a: &mut Author, count: u64) -> String {
    let name = licenses::unique_name(a);
    a.send(Who::Admin, licenses::installation(world::seats(&name, &name, count, 0)));
    name
}

pub(super) fn give_back(a: &mut Author) {
    as_holder(a, |a, id| SeatCommand::Return { id, ending: a.maybe(35, || a.pick(ENDINGS)) });
}

pub(super) fn administer(a: &mut Author, command: SeatCommand) {
    a.administer(Command::Seat(command));
}

fn as_holder(a: &mut Author, command: fn(&Author, u64) -> SeatCommand) {
    let (id, who) = seat(a);
    a.ask(who, Command::Seat(command(a, id)));
}

fn holder(a: &Author) -> Name {
    a.name(&["ann", "ann", "bob", "bob", "cid", "admin"])
}

fn principal(a: &Author) -> Principal {
    Principal::parse(a.pick(PRINCIPALS)).expect("a principal")
}

fn site_bound(a: &Author) -> Term {
    let grace_ms = a.pick(&[0, HOUR_MS]);
    let borrow_ms = a.pick(&[HOUR_MS, 7 * DAY_MS, 7 * DAY_MS]);
    Term::Program(ProgramTerms { sites: vec![[5; 32]], releases_until: NEVER, grace_ms, borrow_ms })
}

fn license(a: &Author) -> License {
    let seat_type = a.pick(&["review", "studio", "studio", "basic"]);
    let mut license = world::seats(&licenses::unique_name(a), seat_type, a.number(1..3), a.number(0..5));
    if let Term::Seats(grant) = &mut license.terms[0] {
        grant.can_choose_workers = a.chance(70);
        grant.audited = a.chance(25);
        grant.audit_threshold_bytes = 100;
    }
    license.terms.extend(a.maybe(30, || site_bound(a)));
    licenses::dated(a, license)
}

fn change_rules(a: &mut Author, seat_type: &str, changes: ChangeSeatRules) {
    let command = SeatCommand::SetRules { seat_type: seat_type.into(), changes: Box::new(changes), order: None };
    a.send(Who::Admin, Command::Seat(command));
}

fn set_rules(a: &mut Author) {
    let limit = || a.maybe(25, || a.maybe(60, || a.pick(&[0, 1, 2, 2, 3, 3])));
    let duration = || a.maybe(30, || a.pick(&[1, 5_000, MINUTE_MS, HOUR_MS, HOUR_MS, DAY_MS, DAY_MS]));
    let changes = ChangeSeatRules {
        allow: a.maybe(15, || a.maybe(50, || a.several(1..4, || principal(a)))),
        deny: a.maybe(25, || a.several(0..2, || principal(a))),
        per_user: limit(),
        per_address: limit(),
        priorities: a.maybe(35, || a.several(0..3, || (principal(a), a.pick(&[1_u8, 2])))),
        lease_ms: duration(),
        place_ms: duration(),
        borrow_seats: a.maybe(40, || a.number(0..3)),
        borrow_ms: a.maybe(15, || a.pick(&[HOUR_MS, 3 * DAY_MS])),
    };
    let order = a.maybe(25, || a.pick(&[Order::Arrival, Order::Fair, Order::Fair]));
    administer(a, SeatCommand::SetRules { seat_type: seat_type(a), changes: Box::new(changes), order });
}

/// Deletes a user who may hold seats, and creates a namesake.
fn replace_account(a: &mut Author) {
    let name = a.name(&USERS[..2]);
    a.send(Who::Admin, Command::User(UserCommand::DeleteUser { name: name.clone() }));

    let roles = [Name::from("seat_holder")].into_iter().collect();
    let user = UserCommand::CreateUser { name, password: "$p".into(), roles, slave: None, source: None };
    a.send(Who::Admin, Command::User(user));
}

/// Takes a seat with an API token, uses the seat's token for something else, and changes the password.
fn use_seat_token(a: &mut Author) {
    let newest_token = |a: &Author| Who::Token(a.state().accounts.next_token.saturating_sub(1));
    let seat_type = new_type(a, 1);
    a.send(Who::Admin, tokens::creation(a, "cid".into(), TokenKind::Api, DAY_MS));
    a.settle();

    take(a, newest_token(a), &seat_type, "::1");
    a.send(newest_token(a), Command::ActivateGroup { group: "Enterprise".into() });
    a.send(newest_token(a), checkout(a, None));

    let change = UserCommand::ChangePassword { name: "cid".into(), password: "$q".into(), ends_tokens: false };
    a.send(a.pick(&[Who::User(2), Who::Admin]), Command::User(change));
}

/// Borrows the seats of a type whose licenses end and begin during the borrows, and tries to return one.
fn borrow_across_expiries(a: &mut Author) {
    let seat_type = licenses::unique_name(a);
    let term = a.maybe(50, || site_bound(a));
    for (from, to) in [(0, 1), (0, 2), (a.pick(&[1, 2]), 5)] {
        let mut license = world::seats(&licenses::unique_name(a), &seat_type, 1, 0);
        license.starts = a.now().plus_ms(from * DAY_MS);
        license.expires = a.now().plus_ms(to * DAY_MS);
        license.terms.extend(term.clone());
        a.send(Who::Admin, licenses::installation(license));
    }
    change_rules(a, &seat_type, ChangeSeatRules { borrow_seats: Some(2), ..ChangeSeatRules::default() });

    for user in 0..3 {
        let id = take(a, Who::User(user), &seat_type, "::1");
        a.send(Who::User(user), Command::Seat(SeatCommand::Borrow { id, for_ms: 4 * DAY_MS }));
        if user == 1 {
            a.send(Who::User(user), Command::Seat(SeatCommand::Return { id, ending: None }));
        }
    }
}

/// Lets a client wait for a type without workers, until a license adds some.
fn wait_for_workers(a: &mut Author) {
    let seat_type = new_type(a, 1);
    take(a, Who::User(0), &seat_type, "::1");
    take(a, Who::User(1), &seat_type, "::1");
    a.send(Who::Admin, licenses::installation(world::seats(&licenses::unique_name(a), &seat_type, 1, 2)));
}

/// Asks for seats from both forms of an address that may have only one.
fn fill_address(a: &mut Author) {
    let seat_type = new_type(a, 2);
    change_rules(a, &seat_type, ChangeSeatRules { per_address: Some(Some(1)), ..ChangeSeatRules::default() });
    take(a, Who::User(0), &seat_type, ADDRESSES[2]);
    take(a, Who::User(1), &seat_type, ADDRESSES[1]);
}
