//! Creation of a cluster: its settings, built-in roles, first node and first administrator.

pub mod backup;
pub(super) mod legacy;
pub mod node;
pub mod policy;
pub mod restore;
pub mod settings;
pub mod time;

use node::NodeAddress;
use serde::{Deserialize, Serialize};
use settings::Settings;

use super::account::check_password;
use super::account::user::{Right, User};
use super::command::Command;
use super::event::Event;
use super::license::BuiltinGrant;
use super::name::{Name, Set, check_name};
use super::refusal::Refusal;
use super::state::{FIRST_RULES, State};
use super::time::{Calendar, Stamp};
use crate::domain::rules::Rules;
use crate::domain::stored::words::Word;

/// The first command of every log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct InitCluster {
    /// A fresh UUID.
    pub cluster_id: Name,
    /// The cluster's display name.
    pub name: Name,
    /// The time zone that defines the license day.
    pub zone: Name,
    /// The first node; its id is 1.
    pub node: NodeAddress,
    /// The first administrator's name.
    pub admin: Name,
    /// The argon2id hash of the administrator's password, in PHC format.
    pub password: Name,
}

/// The built-in role that has all rights.
pub const ADMIN_ROLE: &str = "admin";

/// Names and rights of the built-in roles under these rules.
#[must_use]
pub fn builtin_roles(rules: Rules) -> [(&'static str, Vec<Right>); 6] {
    [
        (ADMIN_ROLE, Right::known(rules).collect()),
        (
            "operator",
            vec![
                Right::View,
                Right::EditPools,
                Right::InstallLicenses,
                Right::ReadLicenseText,
                Right::ReadJournal,
                Right::ReadMetrics,
                Right::TakeSeats,
                Right::ManageSeats,
            ],
        ),
        ("auditor", vec![Right::View, Right::ReadJournal, Right::ReadMetrics]),
        ("viewer", vec![Right::View]),
        ("reporter", vec![Right::ReportUsage]),
        ("seat_holder", vec![Right::TakeSeats]),
    ]
}

/// The license group that is active in a new cluster, so that the first purchased license counts at once.
const FIRST_GROUP: &str = "Enterprise";

/// Creates a cluster: its first node, the built-in roles, its first administrator.
pub(super) fn init(state: &State, stamp: &Stamp, init: &InitCluster) -> Result<Vec<Event>, Refusal> {
    check_name(Word::CLUSTER_ID, &init.cluster_id)?;
    check_name(Word::CLUSTER, &init.name)?;
    check_name(Word::USER, &init.admin)?;
    check_password(&init.password)?;

    let mut events = vec![Event::ClusterInitialized {
        cluster_id: init.cluster_id.clone(),
        name: init.name.clone(),
        settings: Settings::new(init.zone.clone()),
        calendar: stamp.calendar,
        rules: FIRST_RULES,
    }];
    events.push(Event::NodeJoined { node: 1, address: init.node.clone() });
    for (name, rights) in builtin_roles(FIRST_RULES) {
        events.push(Event::RolePut { name: name.into(), rights: rights.into_iter().collect(), builtin: true });
    }

    let user = User {
        password: init.password.clone(),
        password_version: 1,
        roles: Set::unit(ADMIN_ROLE.into()),
        disabled: false,
        slave: None,
        created: state.now,
    };
    events.push(Event::UserPut { name: init.admin.clone(), user });
    events.push(Event::GroupActivated { group: FIRST_GROUP.into() });
    Ok(events)
}

/// Returns the commands that a new cluster submits after [`InitCluster`]: adopting `rules`, and installing the
/// default built-in licenses. They are separate so that the outcome of [`InitCluster`] never changes.
#[must_use]
pub fn initial_commands(rules: Rules) -> Vec<Command> {
    vec![Command::UpgradeRules { rules }, Command::GrantBuiltin { grant: BuiltinGrant::ElasticBasic }]
}

pub(super) fn initialized(
    state: &mut State,
    cluster_id: &Name,
    name: &Name,
    settings: &Settings,
    calendar: &Calendar,
    rules: Rules,
) {
    state.cluster_id = cluster_id.clone();
    state.cluster_name = name.clone();
    state.settings = settings.clone();
    state.calendar = *calendar;
    state.rules = rules;
    state.pools.next = 1;
    state.accounts.next_token = 1;
    state.nodes.next = 1;
}

/// Adopts newer rules. The accepting node has checked that all members support them. Repeating the command changes
/// nothing.
pub(super) fn upgrade(state: &State, rules: Rules) -> Vec<Event> {
    if rules <= state.rules {
        return vec![];
    }
    let mut events = vec![Event::RulesAdopted { rules }];
    events.extend(legacy::backfill(state, rules));
    events
}

pub(super) fn upgraded(state: &mut State, rules: Rules) {
    let before = std::mem::replace(&mut state.rules, rules);
    legacy::migrate(state, before);
}
