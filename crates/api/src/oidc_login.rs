//! Signs in with OpenID Connect: finds the account for a verified ID token, and creates its login.
//!
//! A public provider signs tokens for everybody, so strangers could fill the journal with refusals. A sign-in is
//! therefore tried on a copy of the state before it is submitted, and failures go to the node's log.

use quartermaster_core::domain::account::oidc::sign_in::{Holder, SignIn};
use quartermaster_core::domain::account::oidc::{Fingerprint, Identity, OidcCommand, OidcRefusal, TrustRule};
use quartermaster_core::domain::account::right::live_user;
use quartermaster_core::domain::account::user::{Actor, Credential, Token, UserCommand};
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::engine::record::Outcome;
use quartermaster_core::domain::fair_use;
use quartermaster_core::domain::name::{Name, Set};
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_core::domain::state::State;
use quartermaster_presentation::refusal_messages;
use quartermaster_replica::{Consistency, View};
use quartermaster_types::api::IdTokenRequest;

use super::error::ApiError;
use super::login::created_token;
use super::pipeline::count_error;
use super::request::Head;
use super::{Context, submit};
use crate::auth::oidc::{Claims, OidcError, Person, Provider, quoted};
use crate::auth::{AuthError, token};

/// Maximum number of a person's groups that a log line lists.
const MAX_LOGGED_GROUPS: usize = 20;
/// Maximum number of a person's groups that are remembered in case they are linked later.
const MAX_UNLINKED_GROUPS: usize = 500;

/// The reason why a sign-in failed.
#[derive(Debug)]
pub enum SignInError {
    /// The caller may not sign in. `detail` describes the cluster's rules, and is only for operators.
    Rejected {
        message: String,
        detail: String,
    },
    /// The provider is down, or the node's settings for it are wrong. `cause` is only for operators.
    Unavailable {
        provider: String,
        cause: String,
    },
    Api(ApiError),
}

impl SignInError {
    /// Returns the full reason, for the log and for administrators. Returns `None` for an API error other than a
    /// refusal, because the request pipeline reports those.
    #[must_use]
    pub fn for_operators(&self) -> Option<String> {
        match self {
            SignInError::Rejected { message, detail } if detail.is_empty() => Some(message.clone()),
            SignInError::Rejected { message, detail } => Some(format!("{message}; {detail}")),
            SignInError::Unavailable { provider, cause } => {
                Some(format!("provider {provider} is unavailable: {cause}"))
            }
            SignInError::Api(ApiError::Refused(refusal)) => Some(refusal_messages::refusal(refusal).message),
            SignInError::Api(_) => None,
        }
    }

    /// Logs and counts the failure.
    pub fn record(&self, cx: &Context, head: &Head) {
        if let Some(reason) = self.for_operators() {
            cx.access.log_failed_sign_in(&reason, head.peer);
        }
        if matches!(self, SignInError::Rejected { .. }) {
            count_error("native", &AuthError::Wrong.into());
        }
    }
}

impl From<OidcError> for SignInError {
    fn from(error: OidcError) -> SignInError {
        match error {
            OidcError::Rejected(message) => rejected(message, ""),
            OidcError::Unavailable { provider, cause } => SignInError::Unavailable { provider, cause },
        }
    }
}

impl<E: Into<ApiError>> From<E> for SignInError {
    fn from(error: E) -> SignInError {
        SignInError::Api(error.into())
    }
}

fn rejected(message: impl Into<String>, detail: impl Into<String>) -> SignInError {
    SignInError::Rejected { message: message.into(), detail: detail.into() }
}

pub(super) fn identity(provider: &Provider, subject: &str) -> Identity {
    let settings = &provider.settings;
    Identity {
        provider: settings.name.as_str().into(),
        issuer: settings.issuer.as_str().into(),
        subject: subject.into(),
    }
}

/// Exchanges a job's ID token for a login.
///
/// # Errors
/// Fails if the token is invalid, or if not exactly one user trusts it.
pub async fn job(cx: &Context, head: &Head, request: &IdTokenRequest) -> Result<(String, Token), SignInError> {
    let (provider, claims) = cx.oidc.verify_job(request.id_token.0.trim()).await?;
    let view = cx.replica.view(Consistency::Linearizable, head.deadline).await?;
    let (user, rule) = trusting_user(&view.state, provider, &claims, request.username.as_deref())?;
    let identity = identity(provider, &claims.text("sub").unwrap_or_default());

    let claims = fingerprints(&rule.provider, &claims, &view.state.accounts.oidc.rules_of(&user));
    let holder = Holder::DescribedJob { rule, claims, seat_types: request.seat_types.iter().map(Name::from).collect() };
    sign_in(cx, head, view, user, identity, holder).await
}

/// Returns hashes of a job's claims, with which the cluster can match later trust rules without storing the claims.
/// `Claims::pairs` may cut the list short, so the claims that `rules` name are added explicitly.
fn fingerprints(provider: &str, claims: &Claims, rules: &Set<TrustRule>) -> Vec<Fingerprint> {
    let named = rules.iter().flat_map(|rule| &rule.claims).filter(|(name, value)| claims.has(name, value));
    let all = claims.pairs().into_iter().chain(named.map(|(name, value)| (name.to_string(), value.to_string())));
    let unique: Set<Fingerprint> = all.map(|(name, value)| Fingerprint::of_claim(provider, &name, &value)).collect();
    unique.into_iter().collect()
}

/// Returns the user that a job with these claims signs in as, and the rule that admits it.
///
/// # Errors
/// Fails unless exactly one enabled user trusts the job.
pub fn trusting_user(
    state: &State,
    provider: &Provider,
    claims: &Claims,
    wanted: Option<&str>,
) -> Result<(Name, TrustRule), SignInError> {
    let provider = &provider.settings.name;
    let rules = || {
        let users =
            state.accounts.oidc.trust.iter().filter(|(user, _)| wanted.is_none_or(|wanted| user.as_str() == wanted));
        let rules = users.flat_map(|(user, rules)| rules.iter().map(move |rule| (user, rule)));
        rules.filter(|(_, rule)| rule.provider == *provider)
    };
    let is_met = |(name, value): &(&Name, &Name)| claims.has(name, value);

    // A rule matches if the token has all of its claims. Several rules may match, provided that they are of one user.
    let mut matching = rules()
        .filter(|(user, rule)| rule.claims.iter().all(|claim| is_met(&claim)) && live_user(state, user).is_some());
    let subject = quoted(&claims.text("sub").unwrap_or_default());
    if let Some((user, rule)) = matching.next() {
        let Some((other, _)) = matching.find(|(other, _)| *other != user) else {
            return Ok((user.clone(), rule.clone()));
        };
        let message = format!("several users trust the ID token of {subject}: specify the user");
        return Err(rejected(message, format!("they include {user} and {other}")));
    }

    // No rule matches. To help the operator, describe the one with the fewest unmet claims, preferring longer rules.
    let unmet_claims = |rule: &TrustRule| rule.claims.iter().filter(|claim| !is_met(claim)).count();
    let nearest = rules().min_by_key(|(_, rule)| (unmet_claims(rule), std::cmp::Reverse(rule.claims.len())));
    let detail = match nearest.map(|(user, rule)| (user, rule.claims.iter().find(|claim| !is_met(claim)))) {
        None => format!("no rule names provider {provider}"),
        Some((user, None)) => format!("user {user} does, but is disabled or not covered by a license"),
        Some((user, Some((name, value)))) => {
            let actual = claims.list(name);
            let actual = if actual.is_empty() { "no such value".to_owned() } else { quoted(&actual.join(", ")) };
            format!("the nearest rule, of user {user}, requires {name}={value:?}, but the token has {actual}")
        }
    };

    let opening =
        wanted.map_or_else(|| "no user trusts".to_owned(), |user| format!("user {} does not trust", quoted(user)));
    Err(rejected(format!("{opening} the ID token of {subject} from provider {provider}"), detail))
}

/// Creates a login for a person whom `provider` has vouched for.
///
/// # Errors
/// Fails if the person is in no linked group, or if their account is disabled or cannot be created.
pub async fn person(
    cx: &Context,
    head: &Head,
    provider: &Provider,
    person: &Person,
) -> Result<(String, Token), SignInError> {
    let view = cx.replica.view(Consistency::Linearizable, head.deadline).await?;
    let oidc = &view.state.accounts.oidc;
    let identity = identity(provider, &person.subject);
    let Some(user) = oidc.account_of(&identity).cloned().or_else(|| person.name.as_deref().map(Name::from)) else {
        return Err(rejected("the provider sent no user name", "set name_claim, or request a scope that includes it"));
    };

    // All linked groups are submitted, but only a limited number of the others.
    let links = oidc.links.values().flatten().filter(|link| link.provider == identity.provider);
    let linked: Set<Name> = links.map(|link| link.group.clone()).collect();
    let (mut groups, unlinked): (Vec<Name>, Vec<Name>) =
        person.groups.iter().flatten().map(Name::from).partition(|group| linked.contains(group));
    groups.extend(unlinked.into_iter().take(MAX_UNLINKED_GROUPS));

    match sign_in(cx, head, view, user.clone(), identity, Holder::Person(groups)).await {
        Err(SignInError::Api(ApiError::Refused(refusal @ Refusal::Oidc(OidcRefusal::NoLinkedGroup)))) => {
            let user = quoted(&user);
            let claim = provider.settings.groups_claim();
            let detail = match &person.groups {
                None => format!("the provider sent no claim {claim} for {user}: check groups_claim and scopes"),
                Some(groups) => {
                    let listed: Vec<String> =
                        groups.iter().take(MAX_LOGGED_GROUPS).map(|group| quoted(group)).collect();
                    format!("claim {claim} of {user} has {} groups: {}", groups.len(), listed.join(", "))
                }
            };
            Err(rejected(refusal_messages::refusal(&refusal).message, detail))
        }
        Err(SignInError::Api(ApiError::Refused(
            refusal @ Refusal::Oidc(OidcRefusal::NameInUse { .. } | OidcRefusal::Banned),
        ))) => {
            let cause = refusal_messages::refusal(&refusal).message;
            let subject = quoted(&person.subject);
            let message = format!("{cause}; an administrator can attach your subject {subject} to an account");
            Err(rejected(message, "see `user attach`, or `oidc move` if the provider's issuer has changed"))
        }
        other => other,
    }
}

/// Previews a sign-in, and proposes it unless it would be refused. Returns the login's secret and its token.
async fn sign_in(
    cx: &Context,
    head: &Head,
    view: View,
    user: Name,
    identity: Identity,
    holder: Holder,
) -> Result<(String, Token), SignInError> {
    // If cluster time is about to be corrected, the token includes the size of that step.
    let (secret, hash) = token::fresh_before_step(cx.replica.pending_step_ms())?;
    let command = Command::User(UserCommand::Oidc(OidcCommand::SignIn(Box::new(SignIn { identity, holder, hash }))));
    let actor = Actor { user, credential: Credential::IdToken };

    match view.preview(&actor, command.clone()).outcome {
        // Submit despite this refusal, because `status` can only name the account once the cluster has recorded it.
        Outcome::Refused(Refusal::AccountLimit { .. }) => {}
        Outcome::Refused(refusal) => return Err(refusal.into()),
        Outcome::Done(_) | Outcome::Counted(_) | Outcome::Repeated { .. } => {}
    }
    fair_use::check_journal(&view.state, &actor.user)?;
    drop(view);

    let reply = submit(cx, head, &actor, None, &command).await?;
    // If a person has left all linked groups, the command succeeds in order to remove their memberships, but creates no
    // token.
    let token = created_token(&reply).ok_or(Refusal::Oidc(OidcRefusal::NoLinkedGroup))?;
    Ok((if head.dry_run { String::new() } else { secret }, token))
}
