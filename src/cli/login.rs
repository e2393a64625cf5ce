//! `login`, `logout` and `context`: sign in once, and switch between clusters.

use std::io::IsTerminal as _;

use clap::{Args, Subcommand};
use serde_json::{Value, json};

use super::contexts::{Contexts, Stored, missing};
use super::print::{Field, Kind};
use super::{Context, Failure, now, token};
use crate::client::types::TokenAnswer;
use crate::client::{Client, ClientError, Request};

const EXAMPLES: &str = "\
Examples:
  quartermaster login --addr https://n1:8089,https://n2:8089 --ca ca.pem --user admin
  quartermaster login --context test --addr https://test:8089 --ca test-ca.pem
  quartermaster context use test

Addresses, CA and token go to ~/.config/quartermaster/contexts.toml. A pipe also gets the token.";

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
    pub(super) async fn run(self, context: &Context) -> Result<(), Failure> {
        let client = context.client.for_login()?.connect()?;
        let made = self.token.request(&client).await?;
        let is_own = self.token.owner.is_none() || client.whoami().await?.username == made.facts.user;
        if !is_own || context.client.is_dry_run() {
            return self.token.show(context, made);
        }
        match store(context, &client, &made).await {
            Ok(name) => {
                context.out.say(&format!("signed in as {}; now using context {name}", made.facts.user));
                if std::io::stdout().is_terminal() && context.out.is_table() && self.token.out.is_none() {
                    return Ok(());
                }
            }
            Err(failure) => context.out.say(&format!("warning: the login is not stored: {}", failure.message)),
        }
        self.token.show(context, made)
    }
}

/// Stores a login as the current context, and returns its name.
async fn store(context: &Context, client: &Client, made: &TokenAnswer) -> Result<String, Failure> {
    let (addr, ca) = (client.nodes(), context.client.ca_text()?);
    let host = addr[0].rsplit('/').next().unwrap_or_default().to_owned();
    // a user who only takes seats may not ask for the name
    let cluster = client.cluster().await.map_or_else(|_| host.clone(), |cluster| cluster.name);
    Contexts::change(|contexts| {
        let (asked, known) = (context.client.context_name(), contexts.name_for(&addr).map(String::as_str));
        let name = match asked.or(known) {
            Some(name) => name.to_owned(),
            None if contexts.by_name.get(&cluster).is_none_or(|other| ca.is_some() && other.ca == ca) => cluster,
            None => format!("{cluster}@{host}"),
        };
        // a login at one of its nodes forgets no other
        let before = contexts.by_name.get(&name).filter(|before| before.has_all(&addr) && before.ca == ca);
        let addr = before.map_or(addr, |before| before.addr.clone());
        let (user, token, expires) = (made.facts.user.clone(), Some(made.token.clone()), made.facts.expires);
        contexts.by_name.insert(name.clone(), Stored { addr, user, token, expires, ca });
        contexts.current = Some(name.clone());
        Ok(name)
    })
}

/// Revokes the stored token, and removes it. Addresses and CA stay for the next login.
pub(super) async fn logout(context: &Context) -> Result<(), Failure> {
    let Some((name, client)) = context.client.stored_login()? else {
        context.out.say("you are not signed in");
        return Ok(());
    };
    match client.send(Request::post(["logout"])).await {
        Ok(_) | Err(ClientError::Refused { status: 401, .. }) => {}
        Err(error) => {
            let hint =
                format!("the token is still valid: try again, or only forget it: quartermaster context delete {name}");
            return Err(Failure::from(error).hint(hint));
        }
    }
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
