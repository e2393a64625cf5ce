//! `login`, `logout` and `context`: manage saved logins and switch between clusters.
//!
//! `login` exchanges the user's credentials for a token, and saves it in a context. `Contexts` is the file that holds
//! all contexts. The type `Context` is unrelated: it holds the options of the running command.
//!
//! A token is *private* if a person has created it and it exists only in that file, so that the next login can revoke it
//! without breaking a script. Parallel jobs that each sign in may share a home directory.

use std::io::IsTerminal as _;

use clap::{Args, Subcommand};
use quartermaster_client::types::{Identity, Page, Timestamp, Token};
use quartermaster_client::{Client, ClientError, Discovery, Request};
use quartermaster_core::domain::account::token_use::LOGIN_LABEL;
use quartermaster_presentation::health::with_name;
use serde_json::{Value, json};

use super::context_name::{KeptContext, Naming, cluster_id};
use super::token;
use crate::contexts::{CONTEXT_VARIABLE, Contexts, SavedLogin, is_shell_pinned, missing, variable};
use crate::print::{Field, Kind, plain};
use crate::{Context, Failure, new_credential};

const EXAMPLES: &str = "\
Examples:
  quartermaster login --addr https://n1:8089,https://n2:8089,https://n3:8089 --ca ca.pem --user ann
  quartermaster login --context test --addr https://test:8089 --ca test-ca.pem
  quartermaster login --addr https://licenses:8089 --ca ca.pem --token-file console.token
  quartermaster context use test

List every node, or give one name for all of them, so that the login works while any node is down.

The addresses, CA and token are stored in ~/.config/quartermaster/contexts.toml. The token is never
printed. The previous token is revoked, unless a script created it or it was written to a file.
Without a password, create a token in the console. A restricted token is stored as it is, and
`logout` revokes it only if it belongs to a person.";

const CONTEXT_EXAMPLES: &str = "\
Examples:
  quartermaster context list
  quartermaster context use test
  quartermaster context delete test

QUARTERMASTER_CONTEXT and QUARTERMASTER_ADDR override the current context in the shell that sets them.";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Login {
    #[command(flatten)]
    token: token::Create,
}

#[derive(Debug, Subcommand)]
#[command(after_help = CONTEXT_EXAMPLES)]
pub(crate) enum ContextCommand {
    /// List the clusters that you have signed in to
    #[command(visible_alias = "ls")]
    List,
    /// Switch to a context
    Use {
        /// Context name
        name: String,
    },
    /// Delete a context without revoking its token; run `logout` first to revoke it
    #[command(visible_alias = "rm")]
    Delete {
        /// Context name
        name: String,
    },
}

const COLUMNS: [Field; 6] = [
    ("CURRENT", "/current", Kind::Plain),
    ("NAME", "/name", Kind::Plain),
    ("USER", "/user", Kind::Plain),
    ("SIGNED IN", "/signed_in", Kind::Plain),
    ("UNTIL", "/expires", Kind::Time),
    ("ADDRESSES", "/addr", Kind::Plain),
];

impl Login {
    pub(crate) async fn run(mut self, context: &Context) -> Result<(), Failure> {
        if !context.client.has_secret_file() {
            check_reachable(context).await.map_err(|failure| context.client.explain(failure))?;
        }
        let options = context.client.for_login()?;
        let client = options.connect()?;
        let identity = client.whoami().await.map_err(|error| options.explain(error.into()))?;
        let user = identity.username.clone();

        // A token for another user, or from a dry run, is not saved.
        if self.token.owner.as_ref().is_some_and(|owner| *owner != user) {
            if self.token.out.is_none() {
                return Err(
                    Failure::usage("login prints no token").hint("for another user, run `token create --of NAME`")
                );
            }
            return self.token.hand_over(context, &client, self.token.request(context, &client).await?).await;
        }
        self.token.unrestricted = !self.token.restricted;
        if context.client.is_dry_run() {
            return context.out.either(&json!(self.token.request(context, &client).await?.facts), String::new);
        }

        // A token in a file is for a program, whose lockout must cause a warning. This label would end that.
        if self.token.label.is_empty() && self.token.out.is_none() {
            LOGIN_LABEL.clone_into(&mut self.token.label);
        }

        // The cluster is read before the token is created, so that there is no request between creating and storing it
        // during which the user could interrupt. Errors are ignored, because a user who only takes seats lacks the
        // permission.
        let cluster = client.cluster().await.ok();
        if let Some(discovery) = options.members() {
            warn_of_untrusted(context, discovery);
        }

        let login = SavedLogin {
            addr: client.nodes(),
            user: user.clone(),
            ca: context.client.ca_text()?,
            tls_server_name: context.client.tls_server_name().map(str::to_owned),
            proxy: context.client.proxy_url().map(str::to_owned),
            discovery: context.client.discovery_setting(),
            members: options.members().and_then(Discovery::members),
            ..SavedLogin::default()
        };
        let login = SavedLogin { cluster_id: cluster_id(&client, &login, cluster.as_ref()).await, ..login };
        let naming = Box::pin(Naming::new(context, &login, cluster.as_ref())).await;

        // If the user has signed in with a restricted token, no new token can be created, so the given one is saved.
        if self.token.out.is_none()
            && let Ok(Some(given)) = own_restricted_token(&client, &identity).await
        {
            let token = client.bearer().map(|token| token.expose().to_owned());
            let login = SavedLogin { token, expires: fixed_expiry(&given), ..login };
            announce(context, &client, &user, store(context, login, &naming)?).await;
            return self.describe_given_token(context, &given);
        }

        self.create_and_store_token(context, &client, login, &naming).await
    }

    /// Creates a token, and stores `login` with it. The token is revoked if it ends up neither there nor in `--out`.
    async fn create_and_store_token(
        &self,
        context: &Context,
        client: &Client,
        login: SavedLogin,
        naming: &Naming,
    ) -> Result<(), Failure> {
        let user = login.user.clone();
        let created = self.token.request(context, client).await?;
        let facts = created.facts.clone();
        let is_private = std::io::stdout().is_terminal() && self.token.out.is_none();
        let login = SavedLogin {
            token: Some(created.token.clone()),
            expires: fixed_expiry(&facts),
            is_private,
            is_created: true,
            ..login
        };

        // The output comes first, so that its failure leaves the previous login as it was. A closed pipe is no failure.
        let shown = match self.token.out {
            Some(_) => self.token.show(context, created),
            None => context.out.either(&json!(facts), String::new),
        };
        let stored = match shown {
            Err(failure) if failure != Failure::broken_pipe() => {
                return Err(new_credential::revoke_token(client, facts.id, failure).await);
            }
            _ => store(context, login, naming),
        };

        match stored {
            Ok(outcome) => announce(context, client, &user, outcome).await,
            Err(failure) if self.token.out.is_none() => {
                return Err(new_credential::revoke_token(client, facts.id, failure).await);
            }
            Err(failure) => context.out.say(&format!("warning: the login was not saved: {}", failure.message)),
        }
        Ok(())
    }

    /// Explains that no token was created.
    fn describe_given_token(&self, context: &Context, given: &Token) -> Result<(), Failure> {
        let id = given.id;
        context.out.say(&format!("token {id} is restricted, so it was saved as it is, and no new token was created"));
        for (flag, is_given) in [("--ttl", self.token.ttl.is_some()), ("--label", self.token.label != LOGIN_LABEL)] {
            if is_given {
                context.out.say(&format!("warning: {flag} has no effect, because no token was created"));
            }
        }
        context.out.either(&json!(given), String::new)
    }
}

/// Returns a token's expiry, unless its use postpones that.
fn fixed_expiry(token: &Token) -> Option<Timestamp> {
    token.expires.filter(|_| token.renews_for_ms.is_none())
}

/// Warns of discovered members that cannot be used.
fn warn_of_untrusted(context: &Context, discovery: &Discovery) {
    let untrusted = discovery.untrusted();
    if !untrusted.is_empty() {
        context.out.say(&format!(
            "warning: there is no failover to {}, because a discovered node only gets your token if the CA in --ca has \
             signed its certificate; sign in with --ca FILE, or list the nodes in --addr",
            plain(&untrusted.join(", "))
        ));
    }
}

/// Returns the token that the client uses, if it is a restricted one.
async fn own_restricted_token(client: &Client, identity: &Identity) -> Result<Option<Token>, ClientError> {
    let Some(id) = identity.token_id else { return Ok(None) };
    let list = Request::tokens().query("user", &identity.username).query("all", true);
    let tokens: Page<Token> = client.send(list).await?.read()?;
    Ok(tokens.items.into_iter().find(|token| token.id == id && token.restricted))
}

/// Prints the result of [`store`], and revokes the login that it replaced.
async fn announce(context: &Context, client: &Client, user: &str, outcome: StoreOutcome) {
    let StoreOutcome { mut lines, replaced } = outcome;
    lines[0].insert_str(0, &format!("signed in as {user}; "));
    lines.iter().for_each(|line| context.out.say(line));
    match replaced {
        Some(replaced) if replaced.is_signed_in() => revoke_replaced(context, &replaced).await,
        // An expired token that is still listed only causes a warning, which also ends by itself.
        Some(replaced) if replaced.user == user => drop(revoke_expired(client, &replaced).await),
        _ => {}
    }
}

/// Revokes the expired token of a replaced login. It authenticates nothing any more, so its expiry has to identify it.
async fn revoke_expired(client: &Client, replaced: &SavedLogin) -> Result<(), ClientError> {
    let Some(expires) = replaced.expires else { return Ok(()) };
    let list = Request::tokens().query("user", &replaced.user).query("all", true);
    let tokens: Page<Token> = client.send(list).await?.read()?;
    if let Some(token) = tokens.items.iter().find(|token| token.expires == Some(expires)) {
        client.revoke_token(token.id).await?;
    }
    Ok(())
}

/// Checks that a node responds, so that nobody types a password only to learn that the address is wrong.
async fn check_reachable(context: &Context) -> Result<(), Failure> {
    match context.client.connect_anonymously()?.whoami().await {
        Err(error) if !error.is_denied() => Err(error.into()),
        _ => Ok(()),
    }
}

/// The result of [`store`].
struct StoreOutcome {
    /// A summary for the user, followed by any warnings.
    lines: Vec<String>,
    /// The context's previous login, if it had another token.
    replaced: Option<SavedLogin>,
}

/// Stores a login in the context that the user has named, or else in the one that `naming` chooses.
fn store(context: &Context, mut login: SavedLogin, naming: &Naming) -> Result<StoreOutcome, Failure> {
    Contexts::change(|contexts| {
        let name = context.client.context_name().map_or_else(|| naming.choose(contexts, &login), str::to_owned);

        // Signing in at one of a context's nodes keeps the addresses of the others.
        let previous = contexts
            .by_name
            .get(&name)
            .filter(|previous| previous.was_given_all(&login.addr) && previous.ca == login.ca);
        if let Some(previous) = previous {
            login.addr.clone_from(&previous.addr);
        }

        let token = login.token.clone();
        let replaced = contexts.by_name.insert(name.clone(), login).filter(|replaced| replaced.token != token);

        // All shells share the current context. It stays unchanged if this shell selects its cluster with an
        // environment variable.
        let summary = match contexts.current.as_ref().filter(|current| is_shell_pinned() && **current != name) {
            Some(current) => format!("saved as context {name}; other shells still use context {current}"),
            None => switch(contexts, &name),
        };

        let mut lines = vec![summary];
        for KeptContext { name, node } in &naming.kept {
            lines.push(format!(
                "context {name} was kept unchanged, because {node} belongs to a different cluster that is still \
                 running; to use that cluster: quartermaster {}",
                with_name("context use", name, "")
            ));
        }
        lines.extend(contexts.override_warnings(&name));
        Ok(StoreOutcome { lines, replaced })
    })
}

/// Makes `name` the current context, and returns a message that says so.
fn switch(contexts: &mut Contexts, name: &str) -> String {
    contexts.current = Some(name.to_owned());
    if contexts.in_effect().is_some_and(|used| used == name) {
        format!("now using context {name}")
    } else {
        format!("other shells now use context {name}, but this shell does not")
    }
}

/// Revokes the token of a replaced login, unless a script may have a copy. The request goes only to the token's
/// own addresses, which may be those of another cluster.
async fn revoke_replaced(context: &Context, replaced: &SavedLogin) {
    const SEE: &str = "see quartermaster token list";
    if !replaced.is_private {
        return context.out.say(&format!("the previous token stays valid, because it may be in use elsewhere; {SEE}"));
    }

    let revoke = async { revoke_own(&replaced.client(context.client.timeout())?).await };
    match revoke.await {
        Ok(()) => context.out.say("the previous token was revoked"),
        Err(error) => context.out.say(&format!("warning: cannot revoke the previous token: {error}; {SEE}")),
    }
}

/// Revokes the token that a client signs in with. If the cluster no longer accepts the token, that is a success.
async fn revoke_own(client: &Client) -> Result<(), ClientError> {
    match client.logout().await {
        Ok(()) => Ok(()),
        Err(error) if error.node_status() == Some(401) => Ok(()),
        Err(error) => Err(error),
    }
}

/// Revokes a stored token, unless programs may share it. Returns the token if it stays valid.
///
/// A token counts as shared if the user gave it to `login`, and it does not come from an OpenID Connect provider.
/// `is_created` is true if `login` is known to have created it. Older versions do not record that, so the cluster is
/// asked whether the token is restricted, which is true of every given token that `login` stores.
async fn revoke_unless_shared(client: &Client, is_created: bool) -> Result<Option<Token>, ClientError> {
    if !is_created {
        let identity = match client.whoami().await {
            Err(error) if error.node_status() == Some(401) => return Ok(None),
            result => result?,
        };
        if identity.provider.is_none()
            && let Some(token) = own_restricted_token(client, &identity).await?
        {
            return Ok(Some(token));
        }
    }
    revoke_own(client).await.map(|()| None)
}

/// Removes the stored token, and revokes it unless it may be shared. Addresses and CA stay for the next login.
pub(crate) async fn logout(context: &Context) -> Result<(), Failure> {
    let Some((name, client)) = context.client.stored_login()? else {
        // With --addr, a contexts file that cannot be read has only caused a warning. It may hold a valid token, so
        // read it again to fail, instead of claiming that the user is not signed in.
        Contexts::read()?;
        context.out.say("you are not signed in");
        return Ok(());
    };

    let is_created = Contexts::read()?.by_name.get(&name).is_some_and(|stored| {
        // Another command may have replaced the login since the client was created.
        let is_same = stored.token == client.bearer().map(|token| token.expose().to_owned());
        is_same && (stored.is_created || stored.is_private)
    });
    let shared_token = revoke_unless_shared(&client, is_created).await.map_err(|error| {
        let forget = with_name("context delete", &name, "");
        Failure::from(error).hint(format!(
            "the token is still valid: try again, or delete the context without revoking it: quartermaster {forget}"
        ))
    })?;

    Contexts::change(|contexts| {
        contexts.by_name.entry(name.clone()).and_modify(|stored| (stored.token, stored.expires) = (None, None));
        Ok(())
    })?;

    context.out.say(&format!("signed out of {name}"));
    if let Some(Token { id, .. }) = shared_token {
        context.out.say(&format!(
            "token {id} stays valid, because it may be in use elsewhere; to revoke it: quartermaster token revoke {id}"
        ));
    }
    Ok(())
}

impl ContextCommand {
    pub(crate) fn run(self, context: &Context) -> Result<(), Failure> {
        let lines = match self {
            ContextCommand::List => return list(context),
            ContextCommand::Use { name } => Contexts::change(|contexts| {
                contexts.by_name.get(&name).ok_or_else(|| missing(&name))?;
                Ok([vec![switch(contexts, &name)], contexts.override_warnings(&name)].concat())
            }),
            ContextCommand::Delete { name } => Contexts::change(|contexts| {
                let deleted = contexts.by_name.remove(&name).ok_or_else(|| missing(&name))?;
                contexts.current.take_if(|current| *current == name);
                let note =
                    if deleted.is_signed_in() { "; its token stays valid until it expires or is revoked" } else { "" };
                Ok(vec![format!("deleted context {name}{note}")])
            }),
        };
        for line in lines? {
            context.out.say(&line);
        }
        Ok(())
    }
}

fn list(context: &Context) -> Result<(), Failure> {
    let contexts = Contexts::read()?;
    let out = context.out.if_empty("no contexts yet; sign in with: quartermaster login --addr URL --ca FILE");
    let row = |(name, stored): (&String, &SavedLogin)| {
        let SavedLogin { addr, user, expires, .. } = stored;
        let members = stored.members.as_ref().map(|members| &members.nodes);
        let current = contexts.in_effect() == Some(name);
        json!({ "current": current, "name": name, "user": user, "signed_in": stored.is_signed_in(), "expires": expires, "addr": addr, "members": members })
    };
    out.list(&json!({ "items": contexts.by_name.iter().map(row).collect::<Vec<Value>>() }), &COLUMNS)?;
    if let Some(name) = contexts.current.clone().or_else(|| variable(CONTEXT_VARIABLE)) {
        contexts.override_warnings(&name).iter().for_each(|warning| crate::print::say(warning));
    }
    Ok(())
}
