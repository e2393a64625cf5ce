//! Generators of seat licenses, commands and histories.

use proptest::collection::vec;
use proptest::prelude::*;
use quartermaster_core::codec::sha256::sha256;
use quartermaster_core::domain::account::user::UserCommand;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::license::License;
use quartermaster_core::domain::name::{Map, Name, Set};
use quartermaster_core::domain::seat::rules::{ChangeSeatRules, Principal};
use quartermaster_core::domain::seat::{Checkout, OverflowPolicy, SeatCommand};
use quartermaster_core::domain::time::Moment;

use crate::history::{Step, USERS, Who};
use crate::world::DAY_MS;

/// Seat types that histories know; no license names the last one.
const SEAT_TYPES: [&str; 3] = ["review", "studio", "nothing"];
const ADDRESSES: [&str; 2] = ["::1", "10.0.0.7"];

fn seat_type() -> impl Strategy<Value = Name> {
    prop::sample::select(&SEAT_TYPES).prop_map(Name::from)
}

fn principal() -> impl Strategy<Value = Principal> {
    prop::sample::select(vec!["user:ann", "user:bob", "user:admin"])
        .prop_map(|text| Principal::parse(text).expect("a principal"))
}

/// Returns a license of seats, for one of two types, with or without workers, with or without an end.
pub fn license() -> impl Strategy<Value = License> {
    (0_u8..4, prop::sample::select(vec!["review", "studio"]), 1_u64..4, 0_u64..5, any::<bool>(), 0_u64..5).prop_map(
        |(number, seat_type, count, workers, choose, days)| {
            let mut license = crate::world::seats(&format!("seats {number}"), seat_type, count, workers);
            if days < 4 {
                license.expires = Moment(crate::world::START + days * DAY_MS + 99);
            }
            for term in &mut license.terms {
                if let quartermaster_core::domain::license::Term::Seats(grant) = term {
                    grant.can_choose_workers = choose;
                }
            }
            license
        },
    )
}

fn checkout() -> impl Strategy<Value = SeatCommand> {
    let workers = prop_oneof![2 => Just(None), 3 => (0_u64..6).prop_map(Some)];
    let token = prop::option::weighted(0.7, any::<[u8; 2]>());
    let address = prop::sample::select(&ADDRESSES).prop_map(Name::from);
    (prop::option::weighted(0.9, seat_type()), workers, any::<bool>(), token, any::<bool>(), address).prop_map(
        |(seat_type, workers, clamp, token, queue, address)| SeatCommand::Checkout {
            request: Checkout {
                seat_type,
                workers,
                overflow_policy: if clamp { OverflowPolicy::Clamp } else { OverflowPolicy::Refuse },
                hash: token.map(hash),
                queue,
                address,
                client: "".into(),
            },
            short_lease: false,
        },
    )
}

fn hash(bytes: [u8; 2]) -> [u8; 32] {
    let mut hash = [7; 32];
    hash[..2].copy_from_slice(&bytes);
    hash
}

fn rules() -> impl Strategy<Value = ChangeSeatRules> {
    let people = || vec(principal(), 0..3).prop_map(|people| people.into_iter().collect::<Set<Principal>>());
    let limit = || prop::option::weighted(0.5, prop::option::of(prop_oneof![1 => Just(0_u32), 9 => 1_u32..3]));
    (
        prop::option::weighted(0.2, prop::option::of(people())),
        prop::option::weighted(0.2, people()),
        limit(),
        limit(),
        prop::option::weighted(0.5, (principal(), 1_u8..3)),
        prop::option::of(prop_oneof![1 => Just(1_u64), 9 => prop::sample::select(vec![5_000, 60_000, DAY_MS])]),
        prop::option::of(0_u64..3),
    )
        .prop_map(|(allow, deny, per_user, per_address, priority, lease_ms, borrow_seats)| ChangeSeatRules {
            allow,
            deny,
            per_user,
            per_address,
            priorities: priority.map(|(who, priority)| Map::unit(who, priority)),
            lease_ms,
            place_ms: lease_ms,
            borrow_seats,
            borrow_ms: None,
        })
}

/// Any command about seats.
pub fn command() -> impl Strategy<Value = Command> {
    let id = || 0_u64..12;
    let seat = prop_oneof![
        10 => checkout(),
        3 => id().prop_map(|id| SeatCommand::Heartbeat { id }),
        2 => (id(), any::<[u8; 2]>()).prop_map(|(id, bytes)| SeatCommand::Claim { id, hash: hash(bytes) }),
        4 => id().prop_map(|id| SeatCommand::Return { id, ending: None }),
        1 => (id(), any::<bool>()).prop_map(|(id, even_borrowed)| SeatCommand::Release { id, even_borrowed }),
        2 => (id(), 1_000_u64..2 * DAY_MS).prop_map(|(id, for_ms)| SeatCommand::Borrow { id, for_ms }),
        2 => (seat_type(), principal(), 0_u64..4)
            .prop_map(|(seat_type, principal, seats)| SeatCommand::Reserve { seat_type, principal, seats }),
        3 => (seat_type(), rules())
            .prop_map(|(seat_type, changes)| SeatCommand::SetRules { seat_type, changes: Box::new(changes), order: None }),
    ];
    seat.prop_map(Command::Seat)
}

/// Returns a history in which users take seats, licenses are added and removed, and time advances by minutes.
pub fn history() -> impl Strategy<Value = Vec<Step>> {
    let begin = || {
        let users = USERS.map(|name| {
            let (name, roles) = (name.into(), Set::unit("seat_holder".into()));
            Command::User(UserCommand::CreateUser { name, password: "$p".into(), roles, slave: None, source: None })
        });
        let license =
            Command::InstallLicense { license: Box::new(crate::world::seats("begin", "review", 2, 3)), replaced: None };
        let changes = ChangeSeatRules { borrow_seats: Some(1), ..ChangeSeatRules::default() };
        let borrowable = SeatCommand::SetRules { seat_type: "review".into(), changes: Box::new(changes), order: None };
        let first = users.into_iter().chain([license, Command::Seat(borrowable)]);
        let first = first.map(|command| (Who::Admin, None, command));
        Step { clock: 0, intents: first.collect(), again: false }
    };
    let ending = prop_oneof![
        license().prop_map(|license| Command::InstallLicense { license: Box::new(license), replaced: None }),
        (0_u8..4)
            .prop_map(|number| Command::RemoveLicense { license: sha256(&[format!("seats {number}").as_bytes()]) }),
        (0_u64..9).prop_map(|id| Command::User(UserCommand::RevokeToken { id })),
        prop::sample::select(USERS.to_vec()).prop_map(|name| Command::User(UserCommand::ChangePassword {
            name: name.into(),
            password: "$q".into(),
            ends_tokens: false
        })),
        Just(Command::User(UserCommand::DeleteUser { name: "cid".into() })),
        (0_u64..6, any::<bool>())
            .prop_map(|(id, even_borrowed)| Command::Seat(SeatCommand::Release { id, even_borrowed })),
    ];
    let who = prop_oneof![1 => Just(Who::Admin), 4 => (0_usize..3).prop_map(Who::User)];
    let asked = (who, prop::option::weighted(0.3, 0_u8..4), command());
    let done = ending.prop_map(|command| (Who::Admin, None, command));
    let intents = vec(prop_oneof![9 => asked, 1 => done], 0..5);
    let clock = prop_oneof![8 => 0_i64..9_000, 2 => 0..1_000_000_i64, 1 => 0..90_000_000_i64];
    let step = (clock, intents, prop::bool::weighted(0.1));
    let steps = vec(step.prop_map(|(clock, intents, again)| Step { clock, intents, again }), 1..50);
    steps.prop_map(move |steps| std::iter::once(begin()).chain(steps).collect())
}
