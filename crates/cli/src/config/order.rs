//! Orders the steps that `config apply` has planned, so that the caller is allowed to perform each one.
//!
//! Whether a change to an account is accepted depends on the caller's rights at that moment, which earlier steps may
//! have reduced. The steps are therefore simulated on a copy of the accounts, using the cluster's own rules.
//!
//! For example, a file moves the caller from the role `old` to a weaker new role `ops`, and prunes `old`. Creating
//! `ops` leaves the caller's rights unchanged, so it runs first, followed by the steps for pools and seats. Deleting
//! `old` is refused while the caller has it. So the edit of the caller runs next, and the deletion is then tried again.

use std::collections::BTreeSet;

use quartermaster_core::domain::account::right::{has_right, rights_of};
use quartermaster_core::domain::account::user::{Actor, Credential, Right, User, UserCommand};
use quartermaster_core::domain::command::{Command, Intent, IntentId};
use quartermaster_core::domain::engine::record::Outcome;
use quartermaster_core::domain::event::Event;
use quartermaster_core::domain::name::{Name, Set};
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::Stamp;
use quartermaster_core::domain::{decide, evolve};
use quartermaster_presentation::refusal_messages;

use super::current::ClusterState;
use super::file::all;
use super::step::{Action, Kind, Step};
use super::values::Names;
use crate::{Exit, Failure};

/// A step that changes a role, user or user group.
pub(super) struct AccountStep {
    pub(super) step: Step,
    /// The command that a node makes of the step's request.
    pub(super) command: UserCommand,
    pub(super) effect: Effect,
}

/// What a step does to rights. Steps run in this order where the rules allow it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Effect {
    Grants,
    GrantsAndRevokes,
    Revokes,
    Deletes,
}

impl Effect {
    pub(super) const fn new(grants: bool, revokes: bool) -> Effect {
        match (grants, revokes) {
            (_, false) => Effect::Grants,
            (true, true) => Effect::GrantsAndRevokes,
            (false, true) => Effect::Revokes,
        }
    }
}

/// The steps of a plan in their order.
pub(super) struct OrderedSteps {
    pub(super) steps: Vec<Step>,
    /// The reason why the steps must not be started, if there is one.
    pub(super) obstacle: Option<Failure>,
    /// The rights that the caller no longer has afterwards.
    pub(super) lost: Vec<Right>,
}

/// Orders the steps: grants, then `others` (pools and seats), then revocations and deletions. Steps that reduce the
/// caller's own rights come as late as possible.
pub(super) fn order(current: &ClusterState, mut accounts: Vec<AccountStep>, others: Vec<Step>) -> OrderedSteps {
    accounts.sort_by_key(|account| account.effect);
    let revokes_from_own_account = accounts.iter().any(|account| {
        matches!(&account.command, UserCommand::EditUser { name, .. } if **name == *current.caller)
            && account.effect != Effect::Grants
    });

    let mut simulation = Simulation { current, state: accounts_state(current), pending: accounts, done: Vec::new() };
    let rights_before = simulation.caller_rights(&simulation.state);
    // A step is harmless if it leaves the caller's rights unchanged. The harmless grants run first, and after `others`,
    // the harmless steps of every effect up to `Deletes`. Once none is left, one harmful step runs, which may make
    // further steps possible.
    simulation.run_harmless(Effect::Grants);
    simulation.done.extend(others);
    simulation.run_harmless(Effect::Deletes);
    while simulation.run_least_harmful() {
        simulation.run_harmless(Effect::Deletes);
    }

    let lost: Vec<Right> = rights_before.difference(&simulation.caller_rights(&simulation.state)).copied().collect();
    // Giving up `manage_users` counts as deliberate only if the file edits the caller's own account.
    let locks_out = lost.contains(&Right::ManageUsers) && !revokes_from_own_account;
    let obstacle = if locks_out { Some(lockout(&current.caller)) } else { simulation.obstacle() };
    let steps = simulation.done.into_iter().chain(simulation.pending.into_iter().map(|account| account.step)).collect();
    OrderedSteps { steps, obstacle, lost }
}

/// Returns the failure for the first step that requires a right that the caller lacks from the start.
pub(super) fn missing_right<'a>(current: &ClusterState, steps: impl IntoIterator<Item = &'a Step>) -> Option<Failure> {
    steps.into_iter().find_map(|step| {
        let needs = match step.kind {
            Kind::Settings => Right::ManageCluster,
            Kind::Keys => Right::ManageTrust,
            Kind::Licenses => Right::InstallLicenses,
            Kind::Roles | Kind::Users | Kind::UserGroups => Right::ManageUsers,
            Kind::Pools | Kind::Slaves => Right::EditPools,
            Kind::Seats => Right::ManageSeats,
        };
        if !current.rights.contains(needs.name()) {
            return Some(would_be_refused(step, &Refusal::NotAllowed { needs }));
        }
        let creates_user = step.kind == Kind::Users && step.action == Action::Create;
        (creates_user && current.is_restricted).then(|| would_be_refused(step, &Refusal::RestrictedToken))
    })
}

fn would_be_refused(step: &Step, refusal: &Refusal) -> Failure {
    let described = refusal_messages::refusal(refusal);
    let exit = if described.status.as_u16() == 403 { Exit::NotAllowed } else { Exit::Refused };
    Failure::new(exit, format!("\"{}\" would be refused: {}", step.title(), described.message))
        .hint("nothing was changed; use --check to compare the file with the cluster without applying it")
}

fn lockout(caller: &str) -> Failure {
    Failure::refused(format!("this plan would lock you out: {caller} would lose the `manage_users` permission"))
        .hint("nothing was changed; keep a role or group that grants it, or apply the file as another administrator")
}

/// A run of the account steps on a copy of the accounts. Each step moves from `pending` to `done` when it is accepted.
struct Simulation<'a> {
    current: &'a ClusterState,
    state: State,
    pending: Vec<AccountStep>,
    done: Vec<Step>,
}

impl Simulation<'_> {
    /// Runs every step whose effect is at most `last`, if it is accepted and leaves the caller's rights as they are.
    fn run_harmless(&mut self, last: Effect) {
        let rights = self.caller_rights(&self.state);
        // A step can make an earlier one possible: deleting a user frees a licensed account, for example.
        loop {
            let count = self.pending.len();
            let mut waiting = PendingObjects::default();
            for account in std::mem::take(&mut self.pending) {
                let is_due = account.effect <= last && !waiting.blocks(&account, &self.state);
                if is_due
                    && let Ok(after) = self.try_command(&account.command)
                    && self.caller_rights(&after) == rights
                {
                    self.state = after;
                    self.done.push(account.step);
                } else {
                    waiting.add(&account);
                    self.pending.push(account);
                }
            }
            if self.pending.len() == count {
                return;
            }
        }
    }

    /// Runs the accepted step after which the caller can still do the most. Returns false if there is none.
    fn run_least_harmful(&mut self) -> bool {
        let accepted =
            self.ready().filter_map(|(index, account)| Some((index, self.try_command(&account.command).ok()?)));
        let best = accepted.max_by_key(|(_, after)| {
            let rights = self.caller_rights(after);
            (rights.contains(&Right::ManageUsers), rights.len())
        });
        let Some((index, after)) = best else { return false };
        self.state = after;
        self.done.push(self.pending.remove(index).step);
        true
    }

    /// Returns the pending steps that wait for no other step, with their indexes.
    fn ready(&self) -> impl Iterator<Item = (usize, &AccountStep)> {
        let mut waiting = PendingObjects::default();
        self.pending.iter().enumerate().filter(move |(_, account)| {
            let is_blocked = waiting.blocks(account, &self.state);
            waiting.add(account);
            !is_blocked
        })
    }

    /// Returns the failure for the first remaining step that the cluster would refuse.
    fn obstacle(&self) -> Option<Failure> {
        self.ready()
            .find_map(|(_, account)| Some(would_be_refused(&account.step, &self.try_command(&account.command).err()?)))
    }

    /// Returns the state after the caller has sent `command`.
    fn try_command(&self, command: &UserCommand) -> Result<State, Refusal> {
        if !has_right(&self.state, &self.current.caller, Right::ManageUsers) {
            return Err(Refusal::NotAllowed { needs: Right::ManageUsers });
        }
        if self.current.is_restricted
            && matches!(command, UserCommand::Oidc(command) if command.grants_access(&self.state))
        {
            return Err(Refusal::RestrictedToken);
        }

        // An intent is a command together with its sender. As on a node, `decide` turns it into events or refuses it,
        // and `evolve` applies the events. The id is a placeholder, and the password version matches `accounts_state`.
        let intent = Intent {
            id: IntentId { node: 0, run: 0, number: 0 },
            actor: Actor { user: self.current.caller.as_str().into(), credential: Credential::Password { version: 1 } },
            key: None,
            command: Command::User(command.clone()),
            origin: None,
        };
        let mut after = self.state.clone();
        if let Outcome::Done(events) = decide(&self.state, &Stamp::default(), &intent)?.outcome {
            events.iter().for_each(|event| evolve(&mut after, event));
        }

        // A license may limit the number of accounts, each of which then takes a "seat". The copy has no licenses, so
        // that limit is checked here. A cluster that already exceeds it may stay there, but not grow.
        let taken = self.state.accounts.seats_taken;
        match self.current.licensed_accounts {
            Some(seats) if after.accounts.seats_taken > taken.max(seats) => {
                Err(Refusal::NoAccountSeat { taken, seats })
            }
            _ => Ok(after),
        }
    }

    fn caller_rights(&self, state: &State) -> BTreeSet<Right> {
        let caller = state.accounts.users.get(self.current.caller.as_str()).filter(|user| !user.disabled);
        caller.into_iter().flat_map(|user| rights_of(state, &self.current.caller, user)).collect()
    }
}

/// The objects that have a step that has not run yet.
#[derive(Default)]
struct PendingObjects(BTreeSet<(Kind, String)>);

impl PendingObjects {
    fn add(&mut self, account: &AccountStep) {
        self.0.insert((account.step.kind, account.step.name.clone()));
    }

    /// Returns true if the step must wait for an earlier one on the same object. Deleting a user also waits for the
    /// steps on their groups, because it changes the versions on which those writes are conditional.
    fn blocks(&self, account: &AccountStep, state: &State) -> bool {
        if let UserCommand::DeleteUser { name } = &account.command {
            let mut groups = state.accounts.user_groups.of_user(name);
            if groups.any(|group| self.0.contains(&(Kind::UserGroups, group.to_string()))) {
                return true;
            }
        }
        self.0.contains(&(account.step.kind, account.step.name.clone()))
    }
}

/// Returns a state that has the cluster's roles, users and user groups, and nothing else.
fn accounts_state(current: &ClusterState) -> State {
    let mut state = State { rules: current.rules, ..State::default() };
    for (name, names) in &current.builtin_roles {
        evolve(&mut state, &Event::RolePut { name: name.as_str().into(), rights: rights(names), builtin: true });
    }
    for (name, role) in all(&current.config.roles) {
        evolve(
            &mut state,
            &Event::RolePut { name: name.as_str().into(), rights: rights(&role.rights), builtin: false },
        );
    }

    for (name, user) in all(&current.config.users) {
        let user = User {
            password: Name::default(),
            password_version: 1,
            roles: user.roles.as_ref().map_or_default(names),
            disabled: user.disabled == Some(true),
            slave: user.slave.as_deref().filter(|slave| !slave.is_empty()).map(Into::into),
            created: state.now,
        };
        evolve(&mut state, &Event::UserPut { name: name.as_str().into(), user });
    }

    for (name, group) in all(&current.config.user_groups) {
        let name = Name::from(name.as_str());
        let roles = group.roles.as_ref().map_or_default(names);
        evolve(&mut state, &Event::UserGroupPut { name: name.clone(), roles });
        let joined = group.members.iter().flatten().map(|member| member.as_str().into()).collect();
        evolve(&mut state, &Event::UserGroupMembers { name, joined, left: Vec::new() });
    }
    super::oidc::events(current).for_each(|event| evolve(&mut state, &event.into()));
    state
}

pub(super) fn names(names: &Names) -> Set<Name> {
    names.iter().map(|name| Name::from(name.as_str())).collect()
}

pub(super) fn rights(names: &Names) -> Set<Right> {
    Right::ALL.into_iter().filter(|right| names.contains(right.name())).collect()
}
