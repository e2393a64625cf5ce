//! `token`: API tokens, for machines.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use serde_json::json;

use super::print::{Field, Kind};
use super::{Answer, Context, Failure, files, labels};
use crate::client::types::TokenAnswer;
use crate::client::{Client, Request};
use crate::duration;
use crate::fields::name;
use crate::fields::pointer;

const EXAMPLES: &str = "\
Examples:
  quartermaster token create --label ci --ttl 90d --out ci.token
  quartermaster token list
  quartermaster token revoke 12";

#[derive(Debug, Subcommand)]
#[command(before_help = EXAMPLES)]
pub(super) enum TokenCommand {
    /// List your tokens; with the right manage_users, everybody's
    #[command(visible_alias = "ls")]
    List {
        /// Only this user's
        #[arg(long = "of", value_name = "NAME")]
        owner: Option<String>,
    },
    /// Create a token; it is shown once
    #[command(visible_alias = "add")]
    Create(Create),
    /// Revoke a token
    #[command(visible_alias = "rm", aliases = ["delete", "remove"])]
    Revoke {
        /// Its id or label
        id: String,
    },
}

#[derive(Debug, Args)]
pub(super) struct Create {
    /// What it is for
    #[arg(long, default_value = "")]
    label: String,
    /// How long it is valid, such as 12h or 90d
    #[arg(long, value_name = "TIME", value_parser = duration::parse)]
    ttl: Option<Duration>,
    /// Whose it is [default: yours]
    #[arg(long = "of", value_name = "NAME")]
    pub(super) owner: Option<String>,
    /// File for the token, which only you can read [default: standard output]
    #[arg(long, value_name = "FILE")]
    pub(super) out: Option<PathBuf>,
}

const COLUMNS: [Field; 6] = [
    ("ID", pointer!(Token.id), Kind::Plain),
    ("USER", pointer!(Token.user), Kind::Plain),
    ("KIND", pointer!(Token.kind), Kind::Plain),
    ("LABEL", pointer!(Token.label), Kind::Plain),
    ("CREATED", pointer!(Token.created), Kind::Plain),
    ("EXPIRES", pointer!(Token.expires), Kind::Plain),
];

impl TokenCommand {
    pub(super) async fn run(self, context: &Context) -> Result<(), Failure> {
        let client = context.client.connect()?;
        match self {
            TokenCommand::List { owner } => {
                let request = Request::get(["tokens"]).query("all", true).maybe("user", owner);
                context.out.list(&client.send(request).await?.json()?, &COLUMNS)
            }
            TokenCommand::Create(create) => create.show(context, create.request(&client).await?),
            TokenCommand::Revoke { id } => {
                let id = labels::token(&client, id).await?;
                client.send(Request::delete(["tokens", &id])).await?;
                context.out.say(&format!("token {id} is revoked"));
                Ok(())
            }
        }
    }
}

impl Create {
    pub(super) async fn request(&self, client: &Client) -> Result<Answer<TokenAnswer>, Failure> {
        let body = json!({ "label": self.label, "ttl_ms": self.ttl.map(duration::millis), "user": self.owner });
        Ok(Answer::to(Request::post(["tokens"]).json(&body), client).await?)
    }

    /// Prints the token, or writes it to its file.
    pub(super) fn show(&self, context: &Context, made: Answer<TokenAnswer>) -> Result<(), Failure> {
        let line = format!("{}\n", made.token);
        context.out.say(&format!("token {}; it is shown only once", made.facts.id));
        let Some(path) = &self.out else { return context.out.either(&made.json, || line) };
        if !context.client.is_dry_run() {
            files::write_new(path, line.as_bytes(), true)?;
        }
        context.out.one(&made.without(name!(TokenAnswer.token)), &COLUMNS)
    }
}
