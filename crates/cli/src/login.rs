//! `login`, `logout` and `context`: sign in once, and switch between clusters.

use std::io::IsTerminal as _;

use clap::{Args, Subcommand};
use quartermaster_api::health::with_name;
use quartermaster_client::{Client, ClientConfig, ClientError, Credential, Secret};
use serde_json::{Value, json};

use super::contexts::{Contexts, Stored, missing};
use super::print::{Field, Kind};
use super::{Context, Failure, new_credential, now, token};

/// The label of a login's token, unless `--label` gives another.
const LABEL: &str = "login";

const EXAMPLES: &str = "\
Examples:
  quartermaster login --addr https://n1:8089,https://n2:8089 --ca ca.pem --user admin
  quartermaster login --context test --addr https://test:8089 --ca test-ca.pem
  quartermaster context use test

Addresses, CA and token go to ~/.config/quartermaster/contexts.toml. A pipe also gets the token.
The token that is replaced is revoked, unless it was printed or written to a file.";

#[derive(Debug, Args)]
#[command(before_help = EXAMPLES)]
pub(super) struct Login {
    #[command(flatten)]
    token: token::Create,
}

#[derive(Debug, Subcommand)]
pub(super) enum ContextCommand {
    /// List the clusters that you have signed in to
    #[command(visible_alias = "ls")]
    List,
    /// Use this one from now on
    Use {
        /// Its name
        name: String,
    },
    /// Forget one; its token stays valid unless you log out first
    #[command(visible_alias = "rm")]
    Delete {
        /// Its name
        name: String,
    },
}

const COLUMNS: [Field; 6] = [
    ("CURRENT", "/current", Kind::Plain),
    ("NAME", "/name", Kind::Plain),
    ("USER", "/user", Kind::Plain),
    ("SIGNED IN", "/signed_in", Kind::Plain),
    ("UNTIL", "/expires", Kind::Plain),
    ("ADDRESSES", "/addr", Kind::Plain),
];

impl Login {
    pub(super) async fn run(mut self, context: &Context) -> Result<(), Failure> {
        let client = context.client.for_login()?.connect()?;
        let user = client.whoami().await?.username;
        if self.token.owner.as_ref().is_some_and(|owner| *owner != user) || context.client.is_dry_run() {
            return self.token.hand_over(context, &client, self.token.request(context, &client).await?).await;
        }
        if self.token.label.is_empty() {
            LABEL.clone_into(&mut self.token.label);
        }
        // Asked first, so that an interrupt cannot come between the new token and its file. A user who only takes seats
        // may not ask.
        let cluster = client.cluster().await.ok().map(|cluster| cluster.name);
        let ca = context.client.ca_text()?;
        let made = self.token.request(context, &client).await?;
        let is_private = std::io::stdout().is_terminal() && context.out.is_table() && self.token.out.is_none();
        let (id, token, expires) = (made.facts.id, Some(made.token.clone()), made.facts.expires);
        let login = Stored { addr: client.nodes(), user: user.clone(), token, expires, ca, is_private };
        // It is shown before it is stored, so that a failure leaves the previous login as it was.
        let (shown, unshown) = if is_private { (Ok(()), Some(made)) } else { (self.token.show(context, made), None) };
        let is_unread = shown == Err(Failure::broken_pipe());
        if !is_unread && let Err(failure) = shown {
            return Err(new_credential::revoke_token(&client, id, failure).await);
        }
        match store(context, login, cluster) {
            Ok((name, replaced)) => {
                context.out.say(&format!("signed in as {user}; now using context {name}"));
                revoke_replaced(context, replaced).await;
                Ok(())
            }
            Err(failure) if is_unread => Err(new_credential::revoke_token(&client, id, failure).await),
            Err(failure) => {
                context.out.say(&format!("warning: the login is not stored: {}", failure.message));
                let Some(made) = unshown else { return Ok(()) };
                self.token.hand_over(context, &client, made).await
            }
        }
    }
}

/// Stores a login as the current context. Returns its name, and the login that it replaces.
fn store(context: &Context, mut login: Stored, cluster: Option<String>) -> Result<(String, Option<Stored>), Failure> {
    let host = login.addr[0].rsplit('/').next().unwrap_or_default().to_owned();
    let cluster = cluster.unwrap_or_else(|| host.clone());
    Contexts::change(|contexts| {
        let (asked, known) = (context.client.context_name(), contexts.name_for(&login.addr).map(String::as_str));
        let is_same_cluster = |other: &Stored| login.ca.is_some() && other.ca == login.ca;
        let name = match asked.or(known) {
            Some(name) => name.to_owned(),
            None if contexts.by_name.get(&cluster).is_none_or(is_same_cluster) => cluster,
            None => format!("{cluster}@{host}"),
        };
        // a login at one of its nodes forgets no other
        let before = contexts.by_name.get(&name).filter(|before| before.has_all(&login.addr) && before.ca == login.ca);
        if let Some(before) = before {
            login.addr.clone_from(&before.addr);
        }
        let replaced = contexts.by_name.insert(name.clone(), login);
        contexts.current = Some(name.clone());
        Ok((name, replaced))
    })
}

/// Revokes the token of a replaced login, unless a script may have a copy. It goes only to the addresses that it was
/// stored with, which may be those of another cluster.
async fn revoke_replaced(context: &Context, replaced: Option<Stored>) {
    const SEE: &str = "see quartermaster token list";
    let Some(Stored { addr, token: Some(token), expires, ca, is_private, .. }) = replaced else { return };
    if expires.is_some_and(|end| end.millis() <= now().0) {
        return;
    }
    if !is_private {
        return context.out.say(&format!("the previous token stays valid, because it may be in use elsewhere; {SEE}"));
    }
    let config = ClientConfig {
        nodes: addr,
        ca_pem: ca.map(String::into_bytes),
        credential: Credential::Bearer(Secret::new(&token)),
        timeout: Some(context.client.timeout()),
        ..ClientConfig::default()
    };
    match async { revoke_own(&Client::new(config)?).await }.await {
        Ok(()) => context.out.say("the previous token is revoked"),
        Err(error) => context.out.say(&format!("warning: the previous token could not be revoked: {error}; {SEE}")),
    }
}

/// Revokes the token that a client signs in with. One that is refused counts as revoked.
async fn revoke_own(client: &Client) -> Result<(), ClientError> {
    match client.logout().await {
        Ok(()) | Err(ClientError::Refused { status: 401, .. }) => Ok(()),
        Err(error) => Err(error),
    }
}

/// Revokes the stored token, and removes it. Addresses and CA stay for the next login.
pub(super) async fn logout(context: &Context) -> Result<(), Failure> {
    let Some((name, client)) = context.client.stored_login()? else {
        context.out.say("you are not signed in");
        return Ok(());
    };
    revoke_own(&client).await.map_err(|error| {
        let forget = with_name("context delete", &name, "");
        Failure::from(error)
            .hint(format!("the token is still valid: try again, or only forget it: quartermaster {forget}"))
    })?;
    Contexts::change(|contexts| {
        contexts.by_name.entry(name.clone()).and_modify(|stored| (stored.token, stored.expires) = (None, None));
        Ok(())
    })?;
    context.out.say(&format!("signed out of {name}"));
    Ok(())
}

impl ContextCommand {
    pub(super) fn run(self, context: &Context) -> Result<(), Failure> {
        let done = match self {
            ContextCommand::List => return list(context),
            ContextCommand::Use { name } => Contexts::change(|contexts| {
                contexts.by_name.get(&name).ok_or_else(|| missing(&name))?;
                Ok(format!("now using context {}", contexts.current.insert(name)))
            }),
            ContextCommand::Delete { name } => Contexts::change(|contexts| {
                contexts.by_name.remove(&name).ok_or_else(|| missing(&name))?;
                contexts.current.take_if(|current| *current == name);
                Ok(format!("deleted context {name}"))
            }),
        };
        done.map(|message| context.out.say(&message))
    }
}

fn list(context: &Context) -> Result<(), Failure> {
    let Contexts { current, by_name } = Contexts::read()?;
    if by_name.is_empty() {
        context.out.say("no context yet: quartermaster login --addr URL --ca FILE");
    }
    let row = |(name, Stored { addr, user, token, expires, .. }): (String, Stored)| {
        let signed_in = token.is_some() && expires.is_none_or(|end| end.millis() > now().0);
        let current = current.as_ref() == Some(&name);
        json!({ "current": current, "name": name, "user": user, "signed_in": signed_in, "expires": expires, "addr": addr })
    };
    context.out.list(&json!({ "items": by_name.into_iter().map(row).collect::<Vec<Value>>() }), &COLUMNS)
}
