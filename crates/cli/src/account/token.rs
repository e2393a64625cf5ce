//! `token`: manages API tokens.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use quartermaster_client::types::{NewToken, TokenAnswer};
use quartermaster_client::{Client, Request};
use quartermaster_presentation::columns;
use quartermaster_presentation::fields::{name, pointer};
use quartermaster_types::duration;

use crate::print::{Field, Kind};
use crate::warnings::{self, Object};
use crate::{Context, Failure, Response, files, labels, new_credential};

const EXAMPLES: &str = "\
Examples:
  quartermaster token create --of agent --out agent.token
  quartermaster token create --label laptop --ttl 90d --out laptop.token
  quartermaster token list
  quartermaster token revoke 12";

#[derive(Debug, Subcommand)]
#[command(after_help = EXAMPLES)]
pub(crate) enum TokenCommand {
    /// List your tokens, or all tokens if you have the `manage_users` permission
    #[command(visible_alias = "ls")]
    List {
        /// Only list this user's tokens
        #[arg(long = "of", value_name = "NAME")]
        owner: Option<String>,
    },
    /// Create a token, which is shown only once
    #[command(visible_alias = "add")]
    Create(Create),
    /// Revoke a token
    #[command(visible_alias = "rm", aliases = ["delete", "remove"])]
    Revoke {
        /// Token ID or label
        id: String,
    },
}

#[derive(Debug, Args)]
pub(crate) struct Create {
    /// Label that describes the token's purpose
    #[arg(long, default_value = "")]
    pub(crate) label: String,
    /// Lifetime of the token, such as 12h or 90d; without --renewing, it is fixed
    #[arg(long, value_name = "TIME", value_parser = warnings::parse_duration)]
    pub(crate) ttl: Option<Duration>,
    /// Do not allow the token to set passwords or create tokens, users or tickets [default, except for `login`]
    #[arg(long, conflicts_with = "unrestricted")]
    pub(crate) restricted: bool,
    /// Allow the token to create other credentials, which outlast it
    #[arg(long)]
    pub(crate) unrestricted: bool,
    /// Count the lifetime from each use, so that the token lasts for as long as it is used; it is then restricted
    /// [default for an account that was created with --no-password, unless you pass --ttl]
    #[arg(long, conflicts_with = "unrestricted")]
    renewing: bool,
    /// Account that owns the token [default: yours]
    #[arg(long = "of", value_name = "NAME")]
    pub(crate) owner: Option<String>,
    /// Write the token to this file, readable only by you; otherwise, only `token create` prints it
    #[arg(long, value_name = "FILE")]
    pub(crate) out: Option<PathBuf>,
}

const COLUMNS: [Field; 9] = [
    ("ID", pointer!(Token.id), Kind::Plain),
    ("USER", pointer!(Token.user), Kind::Plain),
    ("KIND", pointer!(Token.kind), Kind::Plain),
    ("LABEL", pointer!(Token.label), Kind::Plain),
    ("CREATED", pointer!(Token.created), Kind::Time),
    ("EXPIRES", pointer!(Token.expires), Kind::Time),
    ("LAST USED", pointer!(Token.last_used), Kind::Time),
    ("RESTRICTED", pointer!(Token.restricted), Kind::Plain),
    ("RENEWS FOR", pointer!(Token.renews_for_ms), Kind::Span),
];

impl TokenCommand {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        let client = context.client.connect()?;
        match self {
            TokenCommand::List { owner } => {
                warnings::unknown(&client, Object::User, owner.as_deref()).await;
                let request = Request::tokens().query("all", true).maybe("user", owner);
                let tokens = client.send(request).await?.json()?;
                context.out.of(columns::TOKENS).if_empty("no tokens found").list(&tokens, &COLUMNS)
            }
            TokenCommand::Create(create) => {
                create.hand_over(context, &client, create.request(context, &client).await?).await
            }
            TokenCommand::Revoke { id } => {
                let id = labels::token(&client, id).await?;
                client.revoke_token(id).await?;
                context.out.say(&format!("revoked token {id}"));
                Ok(())
            }
        }
    }
}

impl Create {
    /// Asks the cluster for a token.
    pub(crate) async fn request(&self, context: &Context, client: &Client) -> Result<Response<TokenAnswer>, Failure> {
        // The token is shown only once, so its file is checked before it is created.
        if let Some(path) = &self.out
            && !context.client.is_dry_run()
        {
            new_credential::check_writable(path)?;
        }

        let token = NewToken {
            user: self.owner.clone(),
            label: self.label.clone(),
            ttl_ms: self.ttl.map(duration::millis),
            restricted: !self.unrestricted || self.renewing,
            renewing: self.renewing,
        };
        Ok(Response::to(Request::create_token(&token), client).await?)
    }

    /// Outputs the token, and revokes it if that fails.
    pub(crate) async fn hand_over(
        &self,
        context: &Context,
        client: &Client,
        created: Response<TokenAnswer>,
    ) -> Result<(), Failure> {
        let id = created.facts.id;
        match self.show(context, created) {
            Err(failure) if !context.client.is_dry_run() => {
                let is_stdout_closed = failure == Failure::broken_pipe();
                let failure = if is_stdout_closed { Failure::failed("standard output is closed") } else { failure };
                Err(new_credential::revoke_token(client, id, failure).await)
            }
            shown => shown,
        }
    }

    /// Prints the token, or writes it to its file and prints its details. If printing the details fails, the file is
    /// removed again.
    pub(crate) fn show(&self, context: &Context, created: Response<TokenAnswer>) -> Result<(), Failure> {
        let line = format!("{}\n", created.token);
        context.out.say(&format!("created token {}; it is shown only once", created.facts.id));
        let Some(path) = &self.out else { return context.out.either(&created.json, || line) };

        let metadata = created.without(name!(TokenAnswer.token));
        if context.client.is_dry_run() {
            return context.out.one(&metadata, &COLUMNS);
        }
        let is_private = true;
        files::write_new(path, line.as_bytes(), is_private)?;
        new_credential::keep_if_shown(path, context.out.one(&metadata, &COLUMNS))
    }
}
