//! Trust rules, and how they match the ID tokens of jobs.
//!
//! A rule lists the claims that it requires, such as `project_path=chips/sim`. A rule with only `ref=main` is broad,
//! because a stranger's project could match it too.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{Fingerprint, OidcEvent, OidcRefusal, check_claim, check_count, check_not_personal};
use crate::domain::account::right::check_within_own;
use crate::domain::account::user::{Right, Token, TokenKind};
use crate::domain::account::{check_not_above, end_waiting, find_user};
use crate::domain::command::Intent;
use crate::domain::event::Event;
use crate::domain::name::{Name, Set, check_name, check_range, shortened};
use crate::domain::pool::owner;
use crate::domain::refusal::Refusal;
use crate::domain::state::State;
use crate::domain::stored::words::Word;

/// Maximum number of claims in a trust rule.
const MAX_CLAIMS: usize = 20;
/// Claims that say nothing about who holds a token.
const COMMON_CLAIMS: [&str; 5] = ["iss", "aud", "exp", "nbf", "iat"];
/// Claims whose values a platform assigns to only one customer. Claims that name the user who triggered a job, or a
/// shared workflow that it calls, are deliberately omitted, because a stranger's project can have the same values.
const IDENTIFYING_CLAIMS: &[&str] = &[
    "sub",
    // GitLab
    "project_id",
    "project_path",
    "namespace_id",
    "namespace_path",
    "job_project_id",
    "job_project_path",
    "job_namespace_id",
    "job_namespace_path",
    // GitHub and Forgejo
    "repository",
    "repository_id",
    "repository_owner",
    "repository_owner_id",
    "enterprise",
    "enterprise_id",
    "workflow_ref",
    // Kubernetes
    "/kubernetes.io/namespace",
    "/kubernetes.io/serviceaccount/uid",
    // Buildkite, CircleCI, Bitbucket and HCP Terraform
    "organization_id",
    "organization_slug",
    "oidc.circleci.com/project-id",
    "repositoryUuid",
    "terraform_organization_id",
    "terraform_workspace_id",
    // Service accounts of Entra ID, Google and Keycloak
    "oid",
    "email",
    "client_id",
];

/// Admits the ID tokens of a provider that have all of these claims, with exactly these values.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct TrustRule {
    pub provider: Name,
    pub claims: BTreeMap<Name, Name>,
}

impl TrustRule {
    /// Returns the label of the logins that this rule admits.
    #[must_use]
    pub fn label(&self) -> Name {
        let claims: String = self.claims.iter().map(|(name, value)| format!(" {name}={value}")).collect();
        shortened(&format!("{}{claims}", self.provider))
    }

    /// Returns true if no claim is known to identify the holder, so that strangers may be able to match the rule.
    #[must_use]
    pub fn is_broad(&self) -> bool {
        !self.claims.keys().any(|name| IDENTIFYING_CLAIMS.contains(&canonical(name).as_str()))
    }

    fn fingerprints(&self) -> Vec<Fingerprint> {
        self.claims.iter().map(|(name, value)| Fingerprint::of_claim(&self.provider, name, value)).collect()
    }

    /// Validates the rule.
    ///
    /// # Errors
    /// Fails if a name or value is invalid, or if the rule would admit every token of its provider.
    pub fn check(&self) -> Result<(), Refusal> {
        check_name(Word::PROVIDER, &self.provider)?;
        if self.claims.keys().all(|name| COMMON_CLAIMS.contains(&name.trim_start_matches('/'))) {
            return Err(OidcRefusal::NoClaims.into());
        }

        check_range(Word::CLAIMS, self.claims.len() as u64, 1, MAX_CLAIMS as u64)?;
        for (name, value) in &self.claims {
            check_claim(Word::CLAIM, Word::LENGTH_OF_CLAIM, name)?;
            check_claim(Word::CLAIM_VALUE, Word::LENGTH_OF_CLAIM_VALUE, value)?;
        }
        Ok(())
    }
}

/// Returns the plain name of a top-level claim that is written as a JSON pointer, and any other name unchanged.
pub(super) fn canonical(name: &str) -> String {
    // In a pointer, `~1` stands for `/` and `~0` for `~`, so `/a~1b` becomes `a/b`. A name that would then begin with
    // `/` is left unchanged, because it would look like another pointer.
    match name.strip_prefix('/') {
        Some(plain) if !plain.contains('/') && !plain.starts_with("~1") => plain.replace("~1", "/").replace("~0", "~"),
        Some(_) | None => name.to_owned(),
    }
}

/// Replaces a user's rules and, if given, the list of those that are broad on purpose.
pub(super) fn set(
    state: &State,
    intent: &Intent,
    user: &Name,
    rules: &[TrustRule],
    intended: Option<&[TrustRule]>,
) -> Result<Vec<Event>, Refusal> {
    let oidc = &state.accounts.oidc;
    check_not_above(state, intent, user, find_user(state, user)?)?;
    // The admitted jobs could view the pools that the user's groups own, so the actor must have that right too.
    if owner::owned_by(state, user).next().is_some() {
        check_within_own(state, &intent.actor, &[Right::View])?;
    }
    check_count(Word::TRUST_RULES, &oidc.trust, user, rules.len())?;
    rules.iter().try_for_each(TrustRule::check)?;

    let before = oidc.rules_of(user);
    let after: Set<TrustRule> = rules.iter().cloned().collect();
    let mut events = Vec::new();
    if before != after {
        check_not_personal(state, user)?;
        events.push(OidcEvent::TrustSet { user: user.clone(), rules: after.iter().cloned().collect() }.into());
        events.extend(end_logins(state, user, &before, &after));
    }

    let Some(intended) = intended else { return Ok(events) };
    let wanted: Set<TrustRule> = intended.iter().filter(|rule| after.contains(*rule)).cloned().collect();
    if wanted != oidc.intended_of(user) {
        events.push(OidcEvent::TrustMarked { user: user.clone(), rules: Vec::from_iter(wanted) }.into());
    }
    Ok(events)
}

/// Ends the logins that no remaining rule admits, and the queue entries that they have created.
fn end_logins(state: &State, user: &Name, before: &Set<TrustRule>, after: &Set<TrustRule>) -> Vec<Event> {
    let removed: Set<Name> = before.iter().filter(|rule| !after.contains(*rule)).map(TrustRule::label).collect();
    if removed.is_empty() {
        return Vec::new();
    }

    let derived = &state.accounts.derived;
    let remaining: Vec<_> = after.iter().map(TrustRule::fingerprints).collect();
    let must_end = |token: &&Token| match derived.claims_of(token.id) {
        Some(claims) => !remaining.iter().any(|rule| rule.iter().all(|claim| claims.binary_search(claim).is_ok())),
        // A login from before rules version 9 has no stored claims, but its label names the rule that admitted it.
        None => token.kind == TokenKind::Job && removed.contains(&token.label),
    };
    let ids: Vec<u64> = state.accounts.tokens.of_user(user).filter(must_end).map(|token| token.id).collect();
    if ids.is_empty() {
        return Vec::new();
    }

    let has_lost_login = |seat: u64| derived.asker_of(seat).is_some_and(|login| ids.binary_search(&login).is_ok());
    let waiting = end_waiting(state, user, has_lost_login);
    [Event::TokensEnded { ids }].into_iter().chain(waiting).collect()
}
