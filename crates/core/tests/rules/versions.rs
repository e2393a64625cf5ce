//! Every edit of an editable field changes the version of its object, which the API returns as the ETag.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use quartermaster_core::domain::account::oidc::OidcCommand;
use quartermaster_core::domain::account::user::{Right, UserCommand};
use quartermaster_core::domain::cluster::backup::ChangeSchedule;
use quartermaster_core::domain::cluster::policy::Policy;
use quartermaster_core::domain::cluster::settings::ChangeSettings;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::gate::policy::PolicyChange;
use quartermaster_core::domain::name::{Map, Name, Set};
use quartermaster_core::domain::pool::{CreatePool, EditPool, Members, Quota};
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::seat::SeatCommand;
use quartermaster_core::domain::seat::binding::Binding;
use quartermaster_core::domain::seat::rules::{ChangeSeatRules, Principal};
use quartermaster_core::domain::seat::sharing::Order;
use quartermaster_core::domain::slave::EditSlave;
use quartermaster_core::domain::state::{NEWEST_RULES, RULES_9, RULES_10};
use quartermaster_core::domain::version::VersionedObject;
use quartermaster_testkit::world::{World, license, report};

use crate::oidc::{create_user, link, links, oidc, rule, trust};
use crate::seat_outages::{is_done, with_seats};

/// A field's name, and a command that sets only this field.
type Edit = (&'static str, Command);

/// Returns a value of a struct or variant for each of its optional fields, in which only that field is set. No field can
/// be left out, so this does not compile until a new one is listed.
macro_rules! each_field {
    ($($path:ident)::+ { $($fixed:ident: $always:expr),* ; $($field:ident: $value:expr),* $(,)? }) => {
        [$(stringify!($field)),*].map(|name| {
            (name, $($path)::+ { $($fixed: $always,)* $($field: (name == stringify!($field)).then_some($value)),* })
        })
    };
}

/// Returns one of the two names that exist as a user, a role and a user group.
fn name(choice: u32) -> Name {
    format!("name-{choice}").into()
}

fn pool_edits(choice: u32) -> Vec<Edit> {
    let number = u64::from(choice);
    let fields = each_field!(EditPool {
        pool: "web".into(), append: false, policy: None;
        quota: Quota::Bytes(10 + number),
        members: Members { all: false, named: Set::unit(name(choice)) },
        description: name(choice),
        owner: Some(name(choice)),
    });
    let policies =
        each_field!(PolicyChange { ; near_at: 5_000 + number, close_at: 9_500 + number, warn_only: choice == 1 });

    let unchanged = EditPool { quota: None, ..fields[0].1.clone() };
    let policies = policies.map(|(field, policy)| (field, EditPool { policy: Some(policy), ..unchanged.clone() }));
    let labels = each_field!(EditSlave { slave: "S1".into(); label: name(choice) });
    let pools = fields.into_iter().chain(policies).map(|(field, edit)| (field, Command::EditPool(edit)));
    pools.chain(labels.map(|(field, edit)| (field, Command::EditSlave(edit)))).collect()
}

fn account_edits(choice: u32) -> Vec<Edit> {
    let one = || Set::unit(name(choice));
    let users = each_field!(UserCommand::EditUser {
        name: "ann".into();
        roles: one(), disabled: choice == 1, slave: Some(name(choice)), source: Some(name(choice)),
    });
    let rights = Set::unit([Right::View, Right::TakeSeats][choice as usize]);
    let others = [
        ("rights", UserCommand::PutRole { name: "role".into(), rights }),
        ("group roles", UserCommand::PutUserGroup { name: "first".into(), roles: one(), members: Set::new() }),
        ("group members", UserCommand::PutUserGroup { name: "second".into(), roles: Set::new(), members: one() }),
    ];
    let mut edits: Vec<Edit> =
        users.into_iter().chain(others).map(|(field, edit)| (field, Command::User(edit))).collect();

    let chosen = vec![rule(&choice.to_string())];
    edits.push(("trust", trust("name-0", &chosen)));
    edits.push(("links", links("name-0", &[link(&name(choice))])));
    let rules = vec![rule("0"), rule("1")];
    edits.push(("intended", oidc(OidcCommand::SetTrust { user: name(1), rules, intended: Some(chosen) })));
    edits
}

fn seat_edits(choice: u32) -> Vec<Edit> {
    let number = u64::from(choice);
    let user = || Principal::User(name(choice));
    let rules = each_field!(ChangeSeatRules {
        ;
        allow: Some(Set::unit(user())), deny: Set::unit(user()), priorities: Map::unit(user(), 1),
        per_user: Some(1 + choice), per_address: Some(1 + choice),
        lease_ms: 90_000 + number, place_ms: 90_000 + number, borrow_seats: number, borrow_ms: 7_200_000 + number,
    });
    let rules = rules.map(|(field, changes)| {
        (field, SeatCommand::SetRules { seat_type: "review".into(), changes: Box::new(changes), order: None })
    });

    let bind = |seat_type: &str, source: &str, feature: &str, spare, reservations| SeatCommand::Bind {
        seat_type: seat_type.into(),
        binding: Binding { source: source.into(), feature: feature.into(), spare },
        reservations,
    };
    let order = if choice.is_multiple_of(2) { Order::Arrival } else { Order::Fair };
    let others = [
        (
            "seats",
            SeatCommand::Reserve { seat_type: "review".into(), principal: Principal::User(name(0)), seats: number },
        ),
        (
            "tokens",
            SeatCommand::Limit { seat_type: "review".into(), principal: Principal::User(name(0)), tokens: number },
        ),
        ("order", SeatCommand::SetRules { seat_type: "review".into(), changes: Box::default(), order: Some(order) }),
        ("bound source", bind("a", &name(choice), "a", 0, None)),
        ("feature", bind("b", "lm", &name(choice), 0, None)),
        ("spare", bind("c", "lm", "c", number, None)),
        ("reservations", bind("d", "lm", "d", 0, Some(vec![name(choice)]))),
    ];
    rules.into_iter().chain(others).map(|(field, edit)| (field, Command::Seat(edit))).collect()
}

fn settings_edits(choice: u32) -> Vec<Edit> {
    let number = u64::from(choice);
    let settings = each_field!(ChangeSettings {
        ;
        zone: ["UTC", "Etc/UTC"][choice as usize].into(),
        retention_days: 40 + choice, retention_bytes: (1 << 30) + number, squash_threshold: 100 + choice,
        report_interval_ms: 60_000 + number, silent_after_ms: 3_600_000 + number,
        lockout_failures: 5 + choice, lockout_ms: 60_000 + number, session_ms: 3_600_000 + number,
    });
    let mut edits =
        Vec::from(settings.map(|(field, settings)| (field, Command::ChangeSettings { settings, schedule: None })));

    for (field, schedule) in each_field!(ChangeSchedule { ; every_ms: 3_600_000 + number, keep: 3 + choice }) {
        edits.push((field, Command::ChangeSettings { settings: ChangeSettings::default(), schedule: Some(schedule) }));
    }
    for policy in Policy::ALL {
        edits.push((policy.name(), Command::SetPolicy { policy, choice: policy.choices()[choice as usize] }));
    }
    edits
}

/// Returns an edit of every field, which sets it to the first or the second of two values.
fn edits(choice: u32) -> Vec<Edit> {
    [pool_edits, account_edits, seat_edits, settings_edits].iter().flat_map(|edits| edits(choice)).collect()
}

fn accept(world: &mut World, command: Command) {
    let outcome = world.run(world.admin(), command.clone());
    assert!(is_done(&outcome), "{command:?}: {outcome:?}");
}

/// Returns a cluster in which every field has its first value.
fn site(rules: Rules) -> World {
    let mut world = with_seats(rules, 5);
    accept(&mut world, Command::InstallLicense { license: Box::new(license("main", 1_000)), replaced: None });
    world.run(world.admin(), Command::ReportUsage { reports: vec![report("S1", 1, 1)].into() });
    accept(&mut world, create_user("ann", "viewer"));
    accept(&mut world, Command::CreatePool(web_pool(1)));

    for name in [name(0), name(1)] {
        accept(&mut world, create_user(&name, "viewer"));
        accept(&mut world, Command::User(UserCommand::PutRole { name: name.clone(), rights: Set::unit(Right::View) }));
        accept(&mut world, Command::User(UserCommand::PutUserGroup { name, roles: Set::new(), members: Set::new() }));
    }
    for (_, command) in edits(0) {
        // Rules 9 also accept the newer edits that only a replica refuses, but not those of a shared queue.
        if command.spec().since.is_none_or(|since| since.rules <= rules.max(RULES_10)) {
            accept(&mut world, command);
        }
    }
    world
}

pub(crate) fn web_pool(bytes: u64) -> CreatePool {
    CreatePool {
        pool: "web".into(),
        stack: "enterprise".into(),
        quota: Quota::Bytes(bytes),
        members: Members::default(),
        description: "".into(),
        owner: None,
        policy: None,
    }
}

/// Gives each field in `order` its other value, and returns the fields whose object kept its version.
fn unversioned_fields(rules: Rules, order: impl IntoIterator<Item = usize>) -> BTreeSet<&'static str> {
    let mut world = site(rules);
    let edits = [edits(0), edits(1)];
    let mut choices = BTreeMap::new();
    let mut unversioned = BTreeSet::new();

    for index in order {
        let choice: &mut usize = choices.entry(index).or_default();
        *choice = 1 - *choice;
        let (field, command) = &edits[*choice][index];
        let object =
            VersionedObject::of(command).expect("add the command to `VersionedObject::of` in domain/version.rs");

        let before = object.version(&world.ledger.state);
        accept(&mut world, command.clone());
        if object.version(&world.ledger.state) == before {
            unversioned.insert(*field);
        }
    }
    unversioned
}

/// Returns random orders in which every field is edited twice.
fn orders() -> impl Strategy<Value = Vec<usize>> {
    Just(Vec::from_iter(0..edits(0).len()).repeat(2)).prop_shuffle()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    fn every_edit_changes_the_version(order in orders()) {
        let fields = unversioned_fields(NEWEST_RULES, order);
        prop_assert!(fields.is_empty(), "add {:?} to `VersionedObject::version` in domain/version.rs", fields);
    }
}

#[test]
fn rules_9_keep_the_versions_of_their_release() {
    let edits = edits(0);
    let released =
        (0..edits.len()).filter(|index| edits[*index].1.spec().since.is_none_or(|since| since.rules <= RULES_9));
    assert_eq!(unversioned_fields(RULES_9, released), BTreeSet::from(["intended", "reservations"]));
}
