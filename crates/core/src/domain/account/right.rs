//! Authorization: checks an actor's credential and rights against what a command [needs](crate::domain::command::spec).
//!
//! The node that accepted the request has verified the password or token. These checks run later, on every node, when
//! the intent is applied.

use super::user::{Actor, Credential, Right, Role, User};
use super::{derived, license, restricted, seat_token};
use crate::domain::command::{Command, CommandKind, Intent};
use crate::domain::job;
use crate::domain::name::{Name, Set};
use crate::domain::refusal::Refusal;
use crate::domain::state::State;

/// The authorization that a command requires.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Needs<'a> {
    Right(Right),
    /// A node that acts on the cluster's own behalf.
    System,
    /// Such a node, or a user with this right.
    SystemOr(Right),
    /// Such a node, or a user with either right. A refusal names the first.
    SystemOrEither(Right, Right),
    /// The node that creates a cluster from the files of `cluster prepare`, or a user with this right.
    FounderOr(Right),
    /// The owner of the command's object, or a user with this right.
    OwnerOr(Owner<'a>, Right),
    /// An ID token that a node has verified.
    IdToken,
}

/// The user whom the object of a command belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Owner<'a> {
    User(&'a Name),
    OfToken(u64),
    OfSeat(u64),
    OfJob(&'a Name),
}

impl<'a> Owner<'a> {
    /// Returns `None` if the object does not exist.
    fn find(self, state: &'a State) -> Option<&'a Name> {
        match self {
            Owner::User(name) => Some(name),
            Owner::OfToken(id) => state.accounts.tokens.get(id).map(|token| &token.user),
            Owner::OfSeat(id) => state.seats.holder_of(id),
            Owner::OfJob(key) => state.jobs.by_key(key).map(|job| &job.user),
        }
    }
}

/// Checks that the credential that the accepting node verified is still valid at this position in the log.
pub(in crate::domain) fn check_credential(state: &State, intent: &Intent) -> Result<(), Refusal> {
    // A new cluster accepts only `InitCluster`, and an initialized one accepts everything else.
    let is_init = matches!(intent.command, Command::InitCluster(_));
    let initialized = !state.cluster_id.is_empty();
    if is_init == initialized {
        return Err(Refusal::ClusterState { initialized });
    }

    let good = match intent.actor.credential {
        Credential::System => true,
        Credential::IdToken => state.rules.has_oidc() && intent.command.kind() == CommandKind::SignIn,
        Credential::Password { version } => {
            live_user(state, &intent.actor.user).is_some_and(|user| user.password_version == version)
        }
        Credential::Token { id, version } => {
            live_user(state, &intent.actor.user).is_some()
                && state.accounts.tokens.get(id).is_some_and(|token| {
                    token.version == version
                        && token.user == intent.actor.user
                        && token.is_alive(state)
                        // A token that is only kept for its seats may send no other commands.
                        && derived::allows(state, token, intent)
                })
                // The token of a seat whose session is closing may only read.
                && !job::is_closing(state, intent.actor.credential)
        }
    };
    if good { Ok(()) } else { Err(Refusal::CredentialStale) }
}

/// Checks that the actor may send this command.
pub(in crate::domain) fn check(state: &State, intent: &Intent) -> Result<(), Refusal> {
    let actor = &intent.actor;
    let is_system = actor.credential == Credential::System;
    seat_token::check(state, intent)?;
    restricted::check(state, intent)?;

    let is_denied_to_seat_token =
        |right| !seat_token::has_right(state, right) && seat_token::seat_of(state, actor.credential).is_some();
    let is_allowed = |right| !is_system && !is_denied_to_seat_token(right) && has_right(state, &actor.user, right);
    match intent.command.spec().needs {
        Needs::System if is_system => Ok(()),
        Needs::IdToken if actor.credential == Credential::IdToken => Ok(()),
        Needs::System | Needs::IdToken => Err(Refusal::NotAllowed { needs: Right::ManageCluster }),
        Needs::SystemOr(_) if is_system => Ok(()),
        Needs::SystemOrEither(_, other) if is_system || is_allowed(other) => Ok(()),
        Needs::FounderOr(_) if is_system && state.rules.founder_creates_tickets() => Ok(()),
        Needs::OwnerOr(owner, _) if !is_system && owner.find(state) == Some(&actor.user) => Ok(()),
        Needs::Right(right)
        | Needs::SystemOr(right)
        | Needs::SystemOrEither(right, _)
        | Needs::FounderOr(right)
        | Needs::OwnerOr(_, right) => {
            if is_allowed(right) {
                Ok(())
            } else {
                Err(Refusal::NotAllowed { needs: right })
            }
        }
    }
}

/// Returns the account, unless it is disabled or denied access because of an expired license.
#[must_use]
pub fn live_user<'a>(state: &'a State, name: &str) -> Option<&'a User> {
    state.accounts.users.get(name).filter(|user| !user.disabled && !license::is_shut_out(state, name, user))
}

/// Returns the roles of an account: its own, and those of its groups.
pub(in crate::domain) fn roles_of<'a>(
    state: &'a State,
    name: &'a str,
    user: &'a User,
) -> impl Iterator<Item = &'a Role> {
    let groups = state.accounts.user_groups.of_user(name);
    let shared = groups.filter_map(|group| state.accounts.user_groups.get(group)).flat_map(|group| group.roles.iter());
    user.roles.iter().chain(shared).filter_map(|role| state.accounts.roles.get(role))
}

/// Returns the union of the rights of an account's roles.
#[must_use]
pub fn rights_of(state: &State, name: &str, user: &User) -> Set<Right> {
    roles_of(state, name, user).map(|role| role.rights.clone()).reduce(Set::union).unwrap_or_default()
}

/// Returns true if a user has a right now.
#[must_use]
pub fn has_right(state: &State, name: &str, right: Right) -> bool {
    let Some(user) = live_user(state, name) else { return false };
    right.is_granted(|right| roles_of(state, name, user).any(|role| role.rights.contains(&right)))
}

/// Refuses rights that the actor does not have: nobody can grant more rights than they have.
pub(in crate::domain) fn check_within_own<'a>(
    state: &State,
    actor: &Actor,
    rights: impl IntoIterator<Item = &'a Right>,
) -> Result<(), Refusal> {
    match rights.into_iter().find(|right| !has_right(state, &actor.user, **right)) {
        Some(&right) => Err(Refusal::RightBeyondOwn { right }),
        None => Ok(()),
    }
}
