//! Handlers for OpenID Connect: a job's login, trust rules, group links, and the state of this node's providers.

use std::collections::BTreeSet;

use hyper::StatusCode;
use quartermaster_core::domain::account::oidc::{OidcCommand, TrustRule};
use quartermaster_core::domain::account::user::{Right, UserCommand};
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::event::Event;
use quartermaster_core::domain::name::{Name, Set};
use quartermaster_core::domain::state::State;
use quartermaster_presentation::convert::{group_link, trust_rule};
use quartermaster_presentation::health::{Advice, Fact, Finding, kinds, quoted};
use quartermaster_replica::Reply;

use super::user_group;
use crate::Context;
use crate::auth::Caller;
use crate::auth::oidc::{Claims, Provider};
use crate::native::handlers::{Call, Result, account, bad_body, missing};
use crate::native::schema::{OidcProviderKind, Remedy, Topic};
use crate::native::{errors, schema};
use crate::oidc_login;
use crate::oidc_login::SignInError;
use crate::response::Response;

/// Maximum size of a request with an ID token. Tokens that list a person's groups can reach 16 KiB.
const MAX_BODY_BYTES: usize = 64 << 10;
/// Maximum number of unusable rules and links in a response.
const MAX_PROBLEMS: usize = 100;

pub(in crate::native) async fn login(call: &mut Call) -> Result {
    let request: schema::IdTokenRequest = schema::read(&call.body.read(&call.head, MAX_BODY_BYTES).await?)?;
    let error = match oidc_login::job(&call.cx, &call.head, &request).await {
        Ok((token, created)) => return account::logged_in(call, token, &created).await,
        Err(error) => error,
    };
    error.record(&call.cx, &call.head);
    match error {
        SignInError::Rejected { message, .. } => Ok(errors::id_token_rejected(message)),
        SignInError::Unavailable { provider, .. } => Ok(errors::provider_unavailable(&provider)),
        SignInError::Api(error) => Err(error),
    }
}

async fn submit(call: &mut Call, command: OidcCommand, body: &[u8]) -> Result<Reply> {
    call.submit(Command::User(UserCommand::Oidc(command)), body).await
}

pub(in crate::native) async fn set_trust(call: &mut Call) -> Result {
    let user = Name::from(call.path_param(0));
    let (request, body) = call.json::<schema::TrustRules>().await?;
    let rules: Vec<TrustRule> = request.rules.iter().map(trust_rule).collect();
    let intended: Option<Vec<TrustRule>> = request.intended.map(|rules| rules.iter().map(trust_rule).collect());
    check_breadth(call, &user, &rules.iter().cloned().collect(), &intended.iter().flatten().cloned().collect())?;

    let command = OidcCommand::SetTrust { user: user.clone(), rules, intended };
    account::one_user(&submit(call, command, &body).await?.view.state, &user, StatusCode::OK)
}

/// Rejects a new broad rule that is not marked as intended, if anybody can get tokens from its issuer. The state
/// machine cannot decide this, because only the nodes' configuration says which issuer a provider has.
fn check_breadth(call: &Call, user: &str, rules: &Set<TrustRule>, intended: &Set<TrustRule>) -> Result<()> {
    if let Some(rule) = intended.iter().find(|rule| !rules.contains(*rule)) {
        return Err(bad_body(format!("`{}` is marked as intended, but is not one of the rules", rule.label())));
    }

    let existing = call.view().state.accounts.oidc.rules_of(user);
    for rule in rules.iter().filter(|rule| !existing.contains(*rule) && !intended.contains(*rule)) {
        let is_public = call.cx.oidc.named(&rule.provider).is_some_and(|provider| provider.settings.is_public());
        if is_public && rule.is_broad() && rule.check().is_ok() {
            return Err(bad_body(format!(
                "the rule `{}` would admit any customer of this platform: add a claim that identifies yours, such as \
                 project_id or repository_id, to the same rule, or mark the rule as intended",
                rule.label()
            )));
        }
    }
    Ok(())
}

/// Returns the named provider, which must be one that signs in people rather than jobs.
fn target_provider<'a>(call: &'a Call, name: &str) -> Result<&'a Provider> {
    let provider = call.cx.oidc.named(name).filter(|provider| provider.settings.is_for_people());
    provider.ok_or_else(|| missing("provider for people", name))
}

/// Links an existing account to a person's identity at a provider.
pub(in crate::native) async fn attach(call: &mut Call) -> Result {
    let user = Name::from(call.path_param(0));
    let (request, body) = call.json::<schema::NewIdentity>().await?;
    let identity = Box::new(oidc_login::identity(target_provider(call, &request.provider)?, &request.subject));
    let reply = submit(call, OidcCommand::Attach { user: user.clone(), identity }, &body).await?;
    account::one_user(&reply.view.state, &user, StatusCode::OK)
}

/// Moves the identities of all people from one issuer to the given provider and its issuer.
pub(in crate::native) async fn move_people(call: &mut Call) -> Result {
    let (request, body) = call.json::<schema::PeopleMove>().await?;
    let issuer = target_provider(call, &request.provider)?.settings.issuer.clone();
    let from = Name::from(request.from_issuer);
    let people = call.view().state.accounts.oidc.identities().filter(|person| person.issuer == from).count();
    if people == 0 {
        return Err(missing("issuer", &from));
    }

    submit(
        call,
        OidcCommand::MovePeople { from, provider: request.provider.into(), issuer: Name::from(&issuer) },
        &body,
    )
    .await?;
    Ok(Response::ok(&schema::MovedPeople { issuer, people }))
}

pub(in crate::native) async fn set_links(call: &mut Call) -> Result {
    let group = Name::from(call.path_param(0));
    let (request, body) = call.json::<schema::GroupLinks>().await?;
    let command = OidcCommand::SetLinks { group: group.clone(), links: request.links.iter().map(group_link).collect() };
    let reply = submit(call, command, &body).await?;

    let state = &reply.view.state;
    let stored = state.accounts.user_groups.get(&group).ok_or_else(|| missing("user group", &group))?;
    let with_members = true;
    let mut response = user_group::group(state, &group, stored, with_members);
    // List the users who have left the group as a result of the change.
    for event in reply.outcome.events().iter() {
        if let Event::UserGroupMembers { left, .. } = event {
            response.left.extend(left.iter().map(ToString::to_string));
        }
    }
    Ok(Response::ok(&response).with_etag(response.etag.as_ref()))
}

pub(in crate::native) fn get(call: &Call) -> Result {
    Ok(Response::ok(&status(call, call.cx.oidc.iter().map(|provider| provider.problem()).collect())))
}

/// Without a body, checks that the keys of all providers can be read. Given a job's ID token, reports which user it
/// would sign in as, or why it would be rejected.
pub(in crate::native) async fn check(call: &mut Call) -> Result {
    let (request, _) = call.json_or_none::<schema::IdTokenRequest>().await?;
    let Some(request) = request else {
        let problems = futures_util::future::join_all(call.cx.oidc.iter().map(|provider| provider.check())).await;
        return Ok(Response::ok(&status(call, problems)));
    };

    let token = request.id_token.0.trim();
    let trusted = call.cx.oidc.verify_job(token).await.map_err(SignInError::from).and_then(|(provider, claims)| {
        oidc_login::trusting_user(&call.view().state, provider, &claims, request.username.as_deref())
    });
    let token = schema::CheckedIdToken {
        claims: Claims::unverified(token).unwrap_or_default().flatten(),
        problem: trusted.as_ref().err().and_then(SignInError::for_operators),
        user: trusted.ok().map(|(user, _)| user.into()),
    };
    let status = status(call, call.cx.oidc.iter().map(|provider| provider.problem()).collect());
    Ok(Response::ok(&schema::OidcStatus { token: Some(token), ..status }))
}

/// Describes this node's providers, given each one's error, if any, in the order of `call.cx.oidc`.
fn status(call: &Call, problems: Vec<Option<String>>) -> schema::OidcStatus {
    let providers = call.cx.oidc.iter().zip(problems).map(|(provider, problem)| schema::OidcProvider {
        name: provider.settings.name.clone(),
        kind: if provider.settings.is_for_people() { OidcProviderKind::People } else { OidcProviderKind::Jobs },
        issuer: provider.settings.issuer.clone(),
        audience: provider.settings.audience().to_owned(),
        keys: provider.key_count(),
        problem,
    });
    let providers: Vec<_> = providers.collect();
    let problems = unknown_providers(&call.cx, &call.view().state);

    let node = call.cx.replica.status().node;
    let settings_hash = call.cx.oidc.settings_hash();
    let describe = |(user, rule): (&Name, &TrustRule)| {
        format!("user {user} has a trust rule that does not identify its holder: {}", rule.label())
    };
    let warnings = broad_rules(&call.view().state).take(MAX_PROBLEMS).map(describe).collect();
    schema::OidcStatus { node, settings_hash, providers, problems, warnings, token: None }
}

/// Returns the trust rules of enabled users, and the group links, whose provider this node lacks: the owner, the provider and its kind.
fn unserved<'a>(cx: &'a Context, state: &'a State) -> impl Iterator<Item = (&'a Name, &'a Name, OidcProviderKind)> {
    let oidc = &state.accounts.oidc;
    let rules = oidc
        .trust
        .iter()
        .filter(|(user, _)| state.accounts.users.get(*user).is_some_and(|user| !user.disabled))
        .flat_map(|(user, rules)| rules.iter().map(move |rule| (user, &rule.provider, OidcProviderKind::Jobs)));
    let links = oidc
        .links
        .iter()
        .flat_map(|(group, links)| links.iter().map(move |link| (group, &link.provider, OidcProviderKind::People)));
    rules.chain(links).filter(|(_, provider, kind)| {
        cx.oidc
            .named(provider)
            .is_none_or(|known| known.settings.is_for_people() != (*kind == OidcProviderKind::People))
    })
}

/// Returns the providers that accounts refer to, but that this node lacks, such as after a restore without its settings.
#[must_use]
pub fn missing_providers<'a>(cx: &'a Context, state: &'a State) -> BTreeSet<&'a str> {
    unserved(cx, state).map(|(_, provider, _)| provider.as_str()).collect()
}

fn unknown_providers(cx: &Context, state: &State) -> Vec<String> {
    let problems = unserved(cx, state).map(|(name, provider, kind)| {
        let noun = if kind == OidcProviderKind::Jobs { "user" } else { "user group" };
        format!("{noun} {name} refers to {provider}, which is not a provider for {kind} on this node")
    });
    problems.collect::<BTreeSet<_>>().into_iter().take(MAX_PROBLEMS).collect()
}

/// Returns the trust rules that do not identify their holder and are not marked as intended, each with its user.
fn broad_rules(state: &State) -> impl Iterator<Item = (&Name, &TrustRule)> {
    let oidc = &state.accounts.oidc;
    oidc.trust.keys().flat_map(|user| oidc.unintended_of(user).map(move |rule| (user, rule)))
}

/// Returns a warning for each broad rule. Only callers who manage users get them, because they reveal how to sign in.
pub(in crate::native) fn broad_rule_findings<'a>(
    state: &'a State,
    caller: Option<&Caller>,
) -> impl Iterator<Item = Finding<'a>> + use<'a> {
    let is_visible = caller.is_some_and(|caller| caller.may(Right::ManageUsers));
    broad_rules(state).take_while(move |_| is_visible).map(|(user, rule)| {
        Fact::new(kinds::BROAD_TRUST_RULE, Topic::Cluster).also_about(user).worded(move || {
            let label = rule.label();
            let text = format!("the jobs of strangers may be able to sign in as {user}, by the trust rule `{label}`");
            let step = "replace it with a rule that identifies your project, or repeat `user trust` with --broad";
            (text, Advice::new(step, &format!("user show -- {}", quoted(user))).offer(Remedy::EditTrust, user))
        })
    })
}

/// Returns a warning for each provider that this node cannot use.
pub(in crate::native) fn provider_findings<'a>(cx: &'a Context, state: &'a State) -> impl Iterator<Item = Finding<'a>> {
    let mut names = missing_providers(cx, state);
    names.extend(
        cx.oidc.iter().filter(|provider| provider.problem().is_some()).map(|provider| &*provider.settings.name),
    );
    names.into_iter().map(|name| {
        Fact::new(kinds::PROVIDER_UNAVAILABLE, Topic::Cluster).worded(move || {
            let text = format!("this node cannot use OpenID Connect provider {name}");
            (text, Advice::new("find the cause", "oidc check"))
        })
    })
}
