//! `oidc check`, and the commands that edit trust rules and group links.
//!
//! A trust rule, such as `project_id=42`, belongs to a user, and a group link to a user group.
//!
//! A broad rule causes a warning, unless the user's `intended_trust` lists it as broad on purpose.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use futures_util::future::join_all;
use quartermaster_client::types::{
    CheckedIdToken, GroupLink, GroupLinks, IdTokenRequest, NewIdentity, OidcProviderKind, OidcStatus, PeopleMove,
    TrustRule, TrustRules, User, UserGroup,
};
use quartermaster_client::{Client, ClientError, Request};
use quartermaster_presentation::convert::trust_rule;
use quartermaster_presentation::fields::pointer;
use serde_json::{Value, json};

use crate::print::{Field, Kind, plain};
use crate::{Context, Failure, print, prompt, warnings};

const EXAMPLES: &str = "\
Examples:
  quartermaster oidc check
  quartermaster oidc check job.jwt
  quartermaster oidc move --from-issuer https://old.example --provider corp

To let jobs and people in, see `quartermaster user trust` and `quartermaster user-group link`.";

#[derive(Debug, Subcommand)]
#[command(after_help = EXAMPLES)]
pub(crate) enum OidcCommand {
    /// Check that all nodes can use their providers, or show which user an ID token signs in as
    Check {
        /// File with a job's ID token, or - for standard input
        file: Option<PathBuf>,
    },
    /// Move all people of an issuer to a provider that knows them by the same subjects
    Move {
        /// The issuer that the people have now, as `user show` prints it
        #[arg(long, value_name = "URL")]
        from_issuer: String,
        /// The new provider's name in the nodes' configuration
        #[arg(long, value_name = "NAME")]
        provider: String,
    },
}

const PROVIDERS: [Field; 7] = [
    ("NODE", "/node", Kind::Plain),
    ("PROVIDER", pointer!(OidcProvider.name), Kind::Plain),
    ("FOR", pointer!(OidcProvider.kind), Kind::Plain),
    ("ISSUER", pointer!(OidcProvider.issuer), Kind::Plain),
    ("AUDIENCE", pointer!(OidcProvider.audience), Kind::Plain),
    ("KEYS", pointer!(OidcProvider.keys), Kind::Count),
    ("PROBLEM", pointer!(OidcProvider.problem), Kind::Plain),
];

const CLAIMS: [Field; 2] = [("CLAIM", "/claim", Kind::Plain), ("VALUE", "/value", Kind::Plain)];

impl OidcCommand {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        let client = context.client.connect()?;
        match self {
            OidcCommand::Check { file: None } => check_nodes(context, &client).await,
            OidcCommand::Check { file: Some(file) } => check_token(context, &client, &file).await,
            OidcCommand::Move { from_issuer, provider } => {
                let moved = client.move_people(&PeopleMove { from_issuer, provider }).await?;
                context
                    .out
                    .either(&json!(moved), || format!("people moved to {}: {}\n", plain(&moved.issuer), moved.people))
            }
        }
    }
}

/// Asks every node about its providers. Fails if a node is unreachable, has a problem or differs from the others.
async fn check_nodes(context: &Context, client: &Client) -> Result<(), Failure> {
    let first = client.check_oidc(None).await?;
    first.warnings.iter().for_each(|warning| warnings::warn(&plain(warning)));

    // Listing the members requires the `view` permission. Without it, only the client's own addresses are checked.
    let members = client.cluster().await.map_or_default(|cluster| cluster.members);
    let listed: Vec<String> = members.iter().map(|member| member.api.clone()).collect();
    let mut nodes = client.nodes();
    nodes.extend(client.with_other_nodes(&listed).iter().flat_map(Client::nodes));

    // Several addresses may lead to the same node, so the responses are indexed by node id.
    let mut statuses = BTreeMap::from([(first.node, first)]);
    let ask = |node: &String| {
        let only = client.only(node);
        async move { only?.check_oidc(None).await }
    };
    // If the cluster has only one member, the first response came from it.
    let answers: Vec<Result<OidcStatus, ClientError>> =
        if members.len() == 1 { Vec::new() } else { join_all(nodes.iter().map(ask)).await };
    statuses.extend(answers.into_iter().flatten().map(|status| (status.node, status)));

    let mut problems = Vec::new();
    for member in members.iter().filter(|member| !statuses.contains_key(&member.id)) {
        problems.push(format!("node {} was not checked: start it, or add it to --addr", member.id));
    }
    if statuses.values().map(|status| &status.settings_hash).collect::<BTreeSet<_>>().len() > 1 {
        let hashes: Vec<_> =
            statuses.values().map(|one| format!("node {} has {}", one.node, one.settings_hash)).collect();
        problems.push(format!("the nodes have different [[oidc]] settings: {}", hashes.join(", ")));
    }

    let mut rows = Vec::new();
    for OidcStatus { node, providers, problems: unusable, .. } in statuses.values() {
        problems.extend(unusable.iter().map(|problem| format!("node {node}: {problem}")));
        for provider in providers {
            if let Some(cause) = &provider.problem {
                problems.push(format!("node {node}: provider {}: {cause}", provider.name));
            }
            let mut row = json!(provider);
            row["node"] = json!(node);
            rows.push(row);
        }
    }

    let output = json!({"nodes": statuses.values().collect::<Vec<_>>(), "problems": problems});
    context.out.either(&output, || context.out.table(&rows, &PROVIDERS))?;

    if rows.is_empty() {
        problems.push("no provider is configured: add an [[oidc]] table to each node's configuration".to_owned());
    }
    problems.iter().for_each(|problem| print::say(&format!("problem: {}", plain(problem))));
    if problems.is_empty() { Ok(()) } else { Err(Failure::unhealthy("signing in with OpenID Connect may fail")) }
}

async fn check_token(context: &Context, client: &Client, file: &Path) -> Result<(), Failure> {
    let token = prompt::read_secret(file, "ID token")?;
    let status = client.check_oidc(Some(&IdTokenRequest::new(token.expose()))).await?;
    let checked = status.token.ok_or_else(|| Failure::failed("the node did not check the ID token"))?;

    let rows: Vec<Value> =
        checked.claims.iter().map(|(claim, value)| json!({"claim": claim, "value": value})).collect();
    context.out.either(&json!(checked), || context.out.table(&rows, &CLAIMS))?;

    let CheckedIdToken { user, problem, .. } = checked;
    let user = user.ok_or_else(|| Failure::refused(plain(&problem.unwrap_or_default())))?;
    context.out.say(&format!("the ID token signs in as user {}", plain(&user)));
    Ok(())
}

/// The arguments of `user trust` and `user untrust`.
#[derive(Debug, Args)]
#[group(skip)]
pub(crate) struct Trust {
    /// User name
    name: String,
    /// The provider's name in the nodes' configuration
    #[arg(long, value_name = "NAME")]
    provider: String,
    /// Claim that the ID token must have, with exactly this value (repeatable); write nested claims as /outer/inner
    #[arg(long = "claim", value_name = "NAME=VALUE", value_parser = claim)]
    claims: Vec<(String, String)>,
}

fn claim(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text.split_once('=').ok_or("expected NAME=VALUE, such as project_id=42")?;
    Ok((name.to_owned(), value.to_owned()))
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum TrustChange {
    Add,
    /// Adds the rule, and marks it as broad on purpose.
    AddBroad,
    Remove,
}

impl Trust {
    /// Adds the rule or removes it. Without claims, removes all of the provider's rules.
    pub(crate) async fn run(self, context: &Context, client: &Client, change: TrustChange) -> Result<(), Failure> {
        let add = change != TrustChange::Remove;
        let name = self.name;
        let claim_count = self.claims.len();
        let rule = TrustRule { provider: self.provider, claims: BTreeMap::from_iter(self.claims) };
        if rule.claims.len() < claim_count {
            return Err(Failure::usage("a claim is specified more than once").hint("add one rule for each value"));
        }

        let User { trust: mut rules, intended_trust, etag, .. } = client.user(&name).await?;
        let count_before = rules.len();
        if !add && claim_count == 0 {
            rules.retain(|other| other.provider != rule.provider);
        } else {
            rules.retain(|other| *other != rule);
        }
        // The list of intended rules is only sent if this rule is added to it.
        let intended = (change == TrustChange::AddBroad).then(|| [intended_trust, vec![rule.clone()]].concat());
        if add {
            warn_about(client, [&rule], []).await;
            rules.push(rule);
        } else if rules.len() == count_before {
            return Err(Failure::not_found(format!("user {} has no such trust rule", plain(&name))));
        }

        let reply =
            client.send(Request::set_trust(&name, &TrustRules { rules, intended }).if_match(etag.as_deref())).await?;
        let user: User = reply.read()?;

        if count_before > 0 && user.trust.len() > count_before {
            warnings::warn(
                "this rule widens access, because a token has to match only one rule; to require several claims, \
                 give them all in one command, and remove the other rules with `user untrust`",
            );
        }
        warn_if_broad(&user.trust, &user.intended_trust, "repeat `user trust` with --broad");
        context.out.either(&reply.json()?, || lines("trusts", &user.trust))
    }
}

/// The arguments of `user-group link` and `user-group unlink`.
#[derive(Debug, Args)]
pub(crate) struct Link {
    /// User group name
    name: String,
    /// The provider's name in the nodes' configuration
    #[arg(long, value_name = "NAME")]
    provider: String,
    /// The provider's group, as it appears in the groups claim
    #[arg(long, value_name = "GROUP")]
    group: String,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum LinkChange {
    Add,
    Remove,
}

impl Link {
    pub(crate) async fn add(self, context: &Context, client: &Client) -> Result<(), Failure> {
        self.run(context, client, LinkChange::Add).await
    }

    pub(crate) async fn remove(self, context: &Context, client: &Client) -> Result<(), Failure> {
        self.run(context, client, LinkChange::Remove).await
    }

    async fn run(self, context: &Context, client: &Client, change: LinkChange) -> Result<(), Failure> {
        let name = self.name;
        let link = GroupLink { provider: self.provider, group: self.group };

        let UserGroup { mut links, etag, .. } = client.user_group(&name).await?;
        let count_before = links.len();
        links.retain(|other| *other != link);
        if change == LinkChange::Add {
            warn_about(client, [], [&link]).await;
            links.push(link);
        } else if links.len() == count_before {
            return Err(Failure::not_found(format!("user group {} has no such link", plain(&name))));
        }

        let reply = client.send(Request::set_links(&name, &GroupLinks { links }).if_match(etag.as_deref())).await?;
        let group: UserGroup = reply.read()?;
        if !group.left.is_empty() {
            let people = plain(&group.left.join(", "));
            warnings::warn(&format!(
                "these people leave the group, and lose their tokens and seats unless another link admits them: {people}"
            ));
        }
        context.out.either(&reply.json()?, || lines("linked to", &group.links))
    }
}

/// The arguments of `user attach`.
#[derive(Debug, Args)]
pub(crate) struct Attach {
    /// User name
    name: String,
    /// The provider's name in the nodes' configuration
    #[arg(long, value_name = "NAME")]
    provider: String,
    /// The person's `sub` claim, which a refused sign-in shows
    #[arg(long, value_name = "SUB", allow_hyphen_values = true)]
    subject: String,
}

impl Attach {
    pub(crate) async fn run(self, context: &Context, client: &Client) -> Result<(), Failure> {
        let user =
            client.attach_identity(&self.name, &NewIdentity { provider: self.provider, subject: self.subject }).await?;
        context.out.either(&json!(user), || sign_in_lines(&user))
    }
}

/// Describes who can sign in as a user through a provider.
pub(crate) fn sign_in_lines(user: &User) -> String {
    let person = user
        .person
        .iter()
        .map(|person| format!("{} as {} (issuer {})", person.provider, person.subject, person.issuer));
    lines("signs in through", &Vec::from_iter(person)) + &lines("trusts", &user.trust)
}

/// Warns about each broad rule that is not `intended`. `how_to_mark` says how to silence the warning.
pub(crate) fn warn_if_broad<'a>(
    rules: impl IntoIterator<Item = &'a TrustRule>,
    intended: &[TrustRule],
    how_to_mark: &str,
) {
    // Invalid rules are skipped. They are rejected with an error, so the advice in this warning would not help.
    let valid = rules.into_iter().filter(|rule| trust_rule(rule).check().is_ok());
    for rule in valid.filter(|rule| trust_rule(rule).is_broad() && !intended.contains(rule)) {
        warnings::warn(&format!(
            "the rule `{}` has no claim that identifies its holder, such as project_id or sub, so it may admit \
             strangers; if that is intended, {how_to_mark}",
            plain(&rule.to_string())
        ));
    }
}

/// Formats trust rules or group links, one per line.
pub(crate) fn lines(verb: &str, items: &[impl ToString]) -> String {
    items.iter().map(|item| format!("{verb} {}\n", plain(&item.to_string()))).collect()
}

/// Warns about a `*` in a claim, and about providers that the node does not have. A missing provider is not an error,
/// because it may be added later.
pub(crate) async fn warn_about<'a>(
    client: &Client,
    rules: impl IntoIterator<Item = &'a TrustRule>,
    links: impl IntoIterator<Item = &'a GroupLink>,
) {
    let mut required_providers = BTreeSet::new();
    for rule in rules {
        required_providers.insert((&rule.provider, OidcProviderKind::Jobs.as_str()));
        if rule.claims.values().any(|value| value.contains('*')) {
            warnings::warn(&format!("claims match exactly, so * is not a wildcard in {}", plain(&rule.to_string())));
        }
    }
    required_providers.extend(links.into_iter().map(|link| (&link.provider, OidcProviderKind::People.as_str())));

    if required_providers.is_empty() {
        return;
    }
    let Ok(status) = client.oidc().await else {
        return;
    };
    for (name, kind) in required_providers {
        if !status.providers.iter().any(|provider| provider.name == *name && provider.kind.as_str() == kind) {
            warnings::warn(&format!("node {} has no provider for {kind} named {}", status.node, plain(name)));
        }
    }
}
