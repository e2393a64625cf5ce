//! The subjects of histories. Each file has a `prepare`, which creates what its commands need, and a weighted list of
//! `ACTIONS`.
//!
//! Preparations use only the commands of the first rules where they can, so that a history also works under other rules
//! than those it was generated for.

mod accounting;
mod accounts;
mod agents;
mod cluster;
mod jobs;
mod licenses;
mod oidc;
mod pools;
mod products;
mod seats;
mod sources;
mod tokens;
mod usage;

use quartermaster_core::domain::account::user::UserCommand;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::state::{FIRST_RULES, NEWEST_RULES};

use super::author::{Action, Author, HOUR_MS, MINUTE_MS};
use super::{USERS, Who};
use crate::world::DAY_MS;

/// The account with which agents report.
const AGENT: Who = Who::User(3);

pub(super) struct Subject {
    prepare: Action,
    actions: &'static [(usize, Action)],
}

const ACCOUNTING: Subject = Subject { prepare: accounting::prepare, actions: accounting::ACTIONS };
const ACCOUNTS: Subject = Subject { prepare: accounts::prepare, actions: accounts::ACTIONS };
const AGENTS: Subject = Subject { prepare: agents::prepare, actions: agents::ACTIONS };
const CLUSTER: Subject = Subject { prepare: cluster::prepare, actions: cluster::ACTIONS };
const JOBS: Subject = Subject { prepare: jobs::prepare, actions: jobs::ACTIONS };
const LICENSES: Subject = Subject { prepare: licenses::prepare, actions: licenses::ACTIONS };
const OIDC: Subject = Subject { prepare: oidc::prepare, actions: oidc::ACTIONS };
const POOLS: Subject = Subject { prepare: pools::prepare, actions: pools::ACTIONS };
const PRODUCTS: Subject = Subject { prepare: products::prepare, actions: products::ACTIONS };
const SEATS: Subject = Subject { prepare: seats::prepare, actions: seats::ACTIONS };
const SOURCES: Subject = Subject { prepare: sources::prepare, actions: sources::ACTIONS };
const TOKENS: Subject = Subject { prepare: tokens::prepare, actions: tokens::ACTIONS };
const USAGE: Subject = Subject { prepare: usage::prepare, actions: usage::ACTIONS };

const ALL: &[Subject] =
    &[POOLS, LICENSES, USAGE, ACCOUNTING, AGENTS, PRODUCTS, ACCOUNTS, TOKENS, OIDC, SEATS, JOBS, SOURCES, CLUSTER];

/// The subjects that most actions of a history are about, and how fast its time passes.
pub(super) struct Focus {
    subjects: &'static [Subject],
    /// The longest of the usual pauses between two steps.
    pause_ms: u64,
}

pub(super) const FOCUSES: &[Focus] = &[
    Focus { subjects: &[POOLS, USAGE, LICENSES], pause_ms: 8 * HOUR_MS },
    Focus { subjects: &[SEATS], pause_ms: 20_000 },
    Focus { subjects: &[POOLS, USAGE, ACCOUNTING], pause_ms: 8 * HOUR_MS },
    Focus { subjects: &[SEATS, SOURCES], pause_ms: 10_000 },
    Focus { subjects: &[POOLS, AGENTS, ACCOUNTING], pause_ms: 4 * HOUR_MS },
    Focus { subjects: &[ACCOUNTS, TOKENS, CLUSTER], pause_ms: HOUR_MS },
    Focus { subjects: &[LICENSES, PRODUCTS], pause_ms: 12 * HOUR_MS },
    Focus { subjects: &[SEATS, JOBS, TOKENS], pause_ms: MINUTE_MS },
    Focus { subjects: &[POOLS, USAGE, AGENTS, CLUSTER], pause_ms: 2 * HOUR_MS },
    Focus { subjects: &[OIDC, ACCOUNTS, SEATS], pause_ms: MINUTE_MS },
    Focus { subjects: &[SEATS, SOURCES, JOBS, CLUSTER], pause_ms: 20_000 },
    Focus { subjects: ALL, pause_ms: HOUR_MS },
];

/// Writes a history of this many actions.
pub(super) fn write(author: &mut Author, focus: &Focus, actions: usize) {
    for (name, role) in USERS.into_iter().zip(["seat_holder", "seat_holder", "operator", "reporter"]) {
        let roles = [Name::from(role)].into_iter().collect();
        let user =
            UserCommand::CreateUser { name: name.into(), password: "$p".into(), roles, slave: None, source: None };
        author.send(Who::Admin, Command::User(user));
    }
    for subject in focus.subjects {
        (subject.prepare)(author);
        author.settle();
    }

    // The upgrade comes late, so that the first rules decide enough. It shares its batch with other intents.
    let upgrade_at = author.maybe(30, || author.number(actions as u64 / 2..actions as u64 + 1) as usize);
    for number in 0..actions {
        if upgrade_at == Some(number) {
            let any = author.number(u64::from(FIRST_RULES.number())..u64::from(NEWEST_RULES.number()) + 1);
            let rules = author.pick(&[Rules::new(any as u32), NEWEST_RULES]);
            author.send(Who::System, Command::UpgradeRules { rules });
        }

        let subjects = if author.chance(94) { focus.subjects } else { ALL };
        let subject = author.pick(&Vec::from_iter(subjects));
        author.act(subject.actions);

        if author.chance(3) {
            author.retry();
        }
        if author.chance(60) {
            pause(author, focus);
        }
    }
}

/// Ends a step. Half of the long pauses are outages, and sometimes the leader's clock goes back.
fn pause(author: &mut Author, focus: &Focus) {
    let clock = match author.number(0..100) {
        0..45 => author.number(0..5_000).cast_signed(),
        45..90 => (author.number(0..focus.pause_ms) | 1).cast_signed(),
        90..97 => author.number(0..20 * focus.pause_ms).cast_signed(),
        97..99 => author.number(0..DAY_MS).cast_signed(),
        _ => -author.number(0..2 * focus.pause_ms).cast_signed(),
    };
    author.move_clock(clock);
}
