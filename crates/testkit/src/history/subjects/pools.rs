//! Pools, their members, their owners and the policies of their gates.

use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::gate::policy::PolicyChange;
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::pool::{CreatePool, EditPool, Members, MoveSlaves, Quota};

use super::{accounts, licenses, usage};
use crate::history::Who;
use crate::history::author::{Action, Author};
use crate::world;

const POOLS: &[&str] = &["web", "db", "logs"];
/// Patterns that overlap with slaves and with each other.
const PATTERNS: &[&str] = &["A*", "AA-*", "AA-9*", "B*", "red@*", "*"];

pub(super) const ACTIONS: &[(usize, Action)] = &[
    (4, create),
    (6, edit),
    (1, |a| a.administer(Command::DeletePool { pool: pool(a) })),
    (3, |a| a.administer(Command::MoveSlaves(MoveSlaves { pool: pool(a), slaves: a.several(1..3, || member(a)) }))),
    (6, usage::report),
];

pub(super) fn prepare(a: &mut Author) {
    accounts::prepare(a);
    a.send(Who::Admin, licenses::installation(world::license("main", 150)));
    a.send(Who::Admin, sized("web", &["AA-1", "red@h1", "red@h2"]));
}

/// Returns the command that creates a small pool for these slaves.
pub(super) fn sized(pool: &str, slaves: &[&str]) -> Command {
    Command::CreatePool(CreatePool {
        pool: pool.into(),
        stack: "enterprise".into(),
        quota: Quota::Bytes(20),
        members: Members { all: false, named: slaves.iter().copied().map(Name::from).collect() },
        description: "".into(),
        owner: None,
        policy: None,
    })
}

pub(super) fn pool(a: &Author) -> Name {
    a.existing(a.state().pools.by_name.keys()).cloned().unwrap_or_else(|| a.name(POOLS))
}

/// Returns a slave or a pattern.
pub(super) fn member(a: &Author) -> Name {
    if a.chance(30) { a.name(PATTERNS) } else { usage::slave(a) }
}

fn members(a: &Author) -> Members {
    Members { all: a.chance(15), named: a.several(0..3, || member(a)) }
}

fn quota(a: &Author) -> Quota {
    a.pick(&[Quota::Max, Quota::Bytes(0), Quota::Bytes(10), Quota::Bytes(25), Quota::Bytes(40), Quota::Bytes(500)])
}

fn policy(a: &Author) -> PolicyChange {
    PolicyChange {
        near_at: a.maybe(40, || a.pick(&[4_000, 9_900])),
        close_at: a.maybe(60, || a.pick(&[1, 5_000, 12_000])),
        warn_only: a.maybe(40, || a.chance(50)),
    }
}

fn create(a: &mut Author) {
    let create = CreatePool {
        pool: a.new_name(POOLS),
        stack: a.existing(a.state().licensing.stacks.keys()).cloned().unwrap_or_else(|| a.name(&["Enterprise", "x"])),
        quota: quota(a),
        members: members(a),
        description: a.name(&["", "ours"]),
        owner: a.maybe(20, || a.name(accounts::GROUPS)),
        policy: a.maybe(25, || policy(a)),
    };
    a.administer(Command::CreatePool(create));
}

fn edit(a: &mut Author) {
    let edit = EditPool {
        pool: pool(a),
        quota: a.maybe(40, || quota(a)),
        members: a.maybe(50, || members(a)),
        append: a.chance(60),
        description: a.maybe(20, || "edited".into()),
        owner: a.maybe(20, || a.maybe(70, || a.name(accounts::GROUPS))),
        policy: a.maybe(25, || policy(a)),
    };
    a.administer(Command::EditPool(edit));
}
