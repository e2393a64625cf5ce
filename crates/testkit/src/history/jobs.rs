//! Generators of jobs, and of licenses for accounts.

use proptest::prelude::*;
use quartermaster_core::domain::account::license::AccountGrant;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::job::limits::SeatLimits;
use quartermaster_core::domain::job::{JobCommand, Kind, NewJob};
use quartermaster_core::domain::license::{License, Term};
use quartermaster_core::domain::name::{Map, Name};
use quartermaster_core::domain::time::Moment;

use crate::world::{DAY_MS, START};

/// Returns a perpetual license for this many accounts.
pub fn people(name: &str, seats: u64) -> License {
    let grant = AccountGrant {
        seats,
        soft_seats: 0,
        features: Map::unit("FPE".into(), true),
        handlers: Map::new(),
        hard_expiration: false,
        hard_delete: false,
        notice: format!("notice of {name}").into(),
        notice_on_expire: format!("{name} has ended").into(),
    };
    License { terms: vec![Term::Accounts(grant)], ..crate::world::license(name, 0) }
}

/// Any command about jobs.
pub fn any_command() -> impl Strategy<Value = Command> {
    let key = || prop::sample::select(vec!["k1", "k2", "k3", "k4"]).prop_map(Name::from);
    let kind = prop_oneof![3 => Just(Kind::Processing), 1 => Just(Kind::LegalHold)];
    prop_oneof![
        6 => (1_u64..12, key(), kind, 0_u64..100, 1_u64..DAY_MS).prop_map(|(session, key, kind, bytes, run_ms)| {
            JobCommand::Submit(Box::new(NewJob { session, key, kind, label: "".into(), bytes, run_ms }))
        }),
        2 => key().prop_map(|key| JobCommand::Cancel { key }),
        2 => (1_u64..12, any::<bool>()).prop_map(|(session, ignore_done)| JobCommand::Close { session, ignore_done }),
    ]
    .prop_map(Command::Job)
}

/// Any account license, or of limits.
pub fn any_license() -> impl Strategy<Value = License> {
    let accounts =
        (0_u8..3, 0_u64..4, any::<bool>(), any::<bool>(), 0_u64..4).prop_map(|(number, seats, hard, gone, days)| {
            let mut license = people(&format!("people {number}"), seats);
            for term in &mut license.terms {
                if let Term::Accounts(grant) = term {
                    (grant.hard_expiration, grant.hard_delete) = (hard, gone);
                }
            }
            if days < 3 {
                license.expires = Moment(START + days * DAY_MS + 77);
            }
            license
        });
    let limits = (1_u64..3, 0_u64..2).prop_map(|(users, holds)| {
        let limits = SeatLimits { seat_type: "review".into(), users: Some(users), holds: Some(holds) };
        License { terms: vec![Term::SeatLimits(limits)], ..crate::world::license("limits", 0) }
    });
    prop_oneof![accounts, limits]
}
