//! Connects client commands to the cluster and signs them in. Secrets come from files, standard input or a prompt,
//! never from arguments, which other users of the machine can read.
//!
//! Each setting comes from a flag or its variable, or else from a context. The first of these credentials that is
//! available is used: a token file, a password file, an ID token file, the context's token, and a password from a
//! prompt.
//!
//! An ID token is exchanged for a login that ends with the command.

use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use clap::Args;
use parking_lot::Mutex;
use quartermaster_agent::AgentSettings;
use quartermaster_client::{
    AsOf, Client, ClientConfig, Credential, Discovery, IdToken, Members, Proxy, Request, Secret,
};
use quartermaster_presentation::health::option;
use quartermaster_types::text::MAX_FILE_BYTES;

use super::ambiguity::Rivals;
use super::contexts::{self, ADDR_VARIABLE, Contexts, SavedLogin, Switch};
use super::exit::Cause;
use super::{Failure, print, prompt};
use crate::warnings;

/// The default of `--addr`: a node on this machine.
const DEFAULT_ADDR: &str = "https://127.0.0.1:8089";

/// Timeout for signing out of an ID token's login. If that fails, the login expires by itself.
const MAX_SIGN_OUT_TIME: Duration = Duration::from_secs(2);
/// Interval at which a job checks whether it has learned new members. The check does no I/O.
const SAVE_MEMBERS_INTERVAL: Duration = Duration::from_secs(5);

/// What a command uses a context for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    /// Signs in, and may name a context that does not exist yet.
    Login,
    /// Reads seats, or deals with its own. A batch job follows the current context, because it must not fail for lack of a name.
    Seats,
    Other,
}

/// The cluster's addresses and the user's credentials.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "Client options")]
pub struct ClientOptions {
    /// Node addresses; if one does not respond, the next one is tried [default: https://127.0.0.1:8089]
    #[arg(long, global = true, env = "QUARTERMASTER_ADDR", value_name = "URL[,URL…]", value_delimiter = ',')]
    addr: Vec<String>,
    /// Whether saved logins and `seat run` fail over to the cluster's other members [default: on]
    #[arg(long, global = true, env = "QUARTERMASTER_DISCOVERY", value_name = "SWITCH")]
    pub(super) discovery: Option<Switch>,
    /// PEM file with the CA certificate used to verify the nodes [default: the system's trusted CAs]
    #[arg(long, global = true, env = "QUARTERMASTER_CA", value_name = "FILE")]
    pub(super) ca: Option<PathBuf>,
    /// Name that the nodes' certificates must be valid for [default: the host in each address]
    #[arg(long, global = true, env = "QUARTERMASTER_TLS_SERVER_NAME", value_name = "NAME")]
    tls_server_name: Option<String>,
    /// HTTP proxy to connect through, such as `http://proxy.example:3128`; HTTPS_PROXY is ignored
    #[arg(long, global = true, env = "QUARTERMASTER_PROXY", hide_env_values = true, value_name = "URL")]
    proxy: Option<String>,
    /// The user to sign in as
    #[arg(long, global = true, env = "QUARTERMASTER_USER", value_name = "NAME")]
    user: Option<String>,
    /// File with the user's password, or - for standard input [default: prompt]
    #[arg(long, global = true, env = "QUARTERMASTER_PASSWORD_FILE", value_name = "FILE")]
    password_file: Option<PathBuf>,
    /// File with a token to use instead of a user name and password, or - for standard input
    #[arg(long, global = true, env = "QUARTERMASTER_TOKEN_FILE", value_name = "FILE")]
    token_file: Option<PathBuf>,
    /// File with an OpenID Connect ID token, such as that of a CI job or a pod, or - for standard input
    #[arg(long, global = true, env = "QUARTERMASTER_ID_TOKEN_FILE", hide_env_values = true, value_name = "FILE")]
    id_token_file: Option<PathBuf>,
    /// The saved login to use [default: the current one]
    #[arg(long, global = true, env = "QUARTERMASTER_CONTEXT", value_name = "NAME")]
    context: Option<String>,
    /// How long to keep retrying in total, such as 500ms, 15s or 2m
    #[arg(long, global = true, env = "QUARTERMASTER_TIMEOUT", value_name = "TIME", value_parser = warnings::parse_duration, default_value = "15s")]
    timeout: Duration,
    /// Reason for the change, such as "order 4711"; it is recorded in the journal
    #[arg(long, global = true, value_name = "TEXT")]
    reason: Option<String>,
    /// Show what a change would do, without applying it
    #[arg(long, global = true)]
    dry_run: bool,
    /// Show the state as of a record (8419), a time in the cluster's zone (2026-11-30T23:59) or the end of a day (2026-11-30)
    #[arg(long, global = true, value_name = "WHEN")]
    at: Option<String>,
    /// The client for `--at`. It remembers which point in history the responses describe.
    #[arg(skip)]
    as_of_client: OnceLock<Client>,
    /// The ID token, and the first client that used it. All clients of a command share one login.
    #[arg(skip)]
    id_token: Arc<OnceLock<(IdToken, Client)>>,
    /// The name and content of the context that provides defaults for these options.
    #[arg(skip)]
    stored: Option<(String, SavedLogin)>,
    /// The other logins that the command could mean. They only matter once it connects.
    #[arg(skip)]
    rivals: Option<Rivals>,
    /// The members that all clients of the command know, if it may fail over to them.
    #[arg(skip)]
    members: Option<Discovery>,
    /// The members that the command started with, or last tried to save. The lock is held while they are saved, so that
    /// the command does not exit in the middle.
    #[arg(skip)]
    saved_members: Arc<Mutex<Option<Members>>>,
}

impl ClientOptions {
    /// Selects the stored context that provides defaults.
    pub(super) fn with_context(mut self, purpose: Purpose) -> Result<ClientOptions, Failure> {
        let given = self.given_nodes();
        let mut contexts = match Contexts::read() {
            // A command with its own addresses can do without the file.
            Err(failure) if !given.is_empty() && self.context_name().is_none() => {
                print::say(&format!("warning: {}", failure.message));
                return Ok(self);
            }
            contexts => contexts?,
        };
        if self.discovery == Some(Switch::Off) {
            contexts.by_name.values_mut().for_each(|stored| stored.members = None);
        }

        if purpose != Purpose::Seats && given.is_empty() && self.context_name().is_none() && prompt::is_unattended() {
            self.rivals = Rivals::of(&contexts);
        }

        let nodes = contexts::normalize(given.iter().map(String::as_str));
        let Some(name) = self.context_name().or(contexts.name_for(&nodes).map(String::as_str)) else {
            return Ok(self);
        };

        // A context applies only if it has all of the given addresses, so that its token goes to no other cluster.
        let stored = match contexts.by_name.get(name) {
            None if purpose != Purpose::Login => return Err(contexts::missing(name)),
            Some(stored) if !stored.has_all(&nodes) && self.has_nodes_from_environment() => {
                print::say(&format!("warning: {ADDR_VARIABLE}={} overrides context {name}", given.join(",")));
                None
            }
            stored => stored.filter(|stored| stored.has_all(&nodes)).cloned(),
        };
        self.stored = stored.map(|stored| (name.to_owned(), stored));

        // Discovery is only turned on if the addresses come from the context. A command with an explicit address may be
        // meant for that very node, and must not fail over.
        Ok(if given.is_empty() && self.stored.is_some() { self.with_discovery() } else { self })
    }

    /// Lets the command learn the cluster's members and fail over to them, unless discovery is off.
    pub(super) fn with_discovery(self) -> ClientOptions {
        if self.discovery_setting() == Some(Switch::Off) {
            return self;
        }

        // The saved members are not used if addresses were given and none of them is a member's. The user has then
        // probably named a load balancer, which the command should not bypass.
        let given = contexts::normalize(self.addr.iter().map(String::as_str));
        let saved = self.stored().and_then(|stored| stored.members.clone());
        let saved = saved.filter(|saved| given.is_empty() || given.iter().any(|node| saved.nodes.contains(node)));
        let saved_members = Arc::new(Mutex::new(saved.clone()));
        ClientOptions { members: Some(Discovery::new(saved)), saved_members, ..self }
    }

    /// Returns the value of `--discovery`, or else the context's.
    pub(super) fn discovery_setting(&self) -> Option<Switch> {
        self.discovery.or_else(|| self.stored()?.discovery)
    }

    /// Returns what the command has learned about the members, if it uses discovery.
    pub(super) const fn members(&self) -> Option<&Discovery> {
        self.members.as_ref()
    }

    /// Saves the members in the context if they have changed, so that the next command can reach the cluster even if
    /// none of the context's own addresses responds.
    pub(super) fn save_members(&self) {
        let (Some((name, old)), Some(discovery)) = (&self.stored, &self.members) else { return };
        let mut saved = self.saved_members.lock();
        let members = discovery.members();
        if members == *saved {
            return;
        }
        saved.clone_from(&members);

        // With another token or CA, the command may have reached another cluster.
        if self.dry_run || !self.uses_stored_token() {
            return;
        }

        // A discovered address may belong to a restored copy by now, so only the context's own can change its cluster.
        let given = contexts::normalize(self.addr.iter().map(String::as_str));
        let is_same_cluster =
            members.as_ref().zip(old.members.as_ref()).is_some_and(|(new, old)| new.cluster_id == old.cluster_id);
        if is_same_cluster || old.was_given_all(&given) {
            // The command works without this, so a read-only file is not worth a warning.
            drop(Contexts::save_members(name, old.token.as_deref(), members));
        }
    }

    /// Saves the members whenever they change, because the nodes may move while a long job is the login's only user.
    pub(super) async fn keep_members_saved(self) {
        let (Some(_), Some(discovery)) = (&self.stored, &self.members) else { return };
        loop {
            tokio::time::sleep(SAVE_MEMBERS_INTERVAL).await;
            if discovery.members() == *self.saved_members.lock() {
                continue;
            }

            // A slow home directory must not delay the renewal of a seat.
            let options = self.clone();
            if tokio::task::spawn_blocking(move || options.save_members()).await.is_err() {
                return;
            }
        }
    }

    /// Returns the context that a flag or variable selects.
    pub(super) fn context_name(&self) -> Option<&str> {
        self.context.as_deref().filter(|name| !name.is_empty())
    }

    /// Returns the options for a new login: without the stored token, and with the stored user or one from a prompt.
    pub(super) fn for_login(&self) -> Result<ClientOptions, Failure> {
        if self.id_token_file().is_some() {
            return Err(Failure::usage("a login from an ID token cannot be saved")
                .hint("pass --id-token-file to each command, or set QUARTERMASTER_ID_TOKEN_FILE"));
        }

        let mut options = self.clone().with_discovery();
        if options.user.is_none() && options.token_file.is_none() {
            options.user = match self.stored() {
                Some(stored) => Some(stored.user.clone()),
                None => prompt::line("user: ")?,
            };
        }
        if let Some((_, stored)) = &mut options.stored {
            stored.token = None;
        }
        Ok(options)
    }

    /// Returns the context's name and a client with its token, if it has one.
    pub(super) fn stored_login(&self) -> Result<Option<(String, Client)>, Failure> {
        let Some((name, _)) = &self.stored else { return Ok(None) };
        let Some(token) = self.stored_token()? else { return Ok(None) };
        Ok(Some((name.clone(), self.client(Credential::Bearer(token))?)))
    }

    /// Replaces a generic hint with one that refers to the address, CA or credentials that were actually used.
    pub(super) fn explain(&self, failure: Failure) -> Failure {
        let name = self.stored.as_ref().map(|(name, _)| name);
        let hint = match failure.cause {
            Some(Cause::Unauthenticated) => return self.explain_credentials(failure),
            Some(Cause::Unreachable) if !self.given_nodes().is_empty() => {
                let source = if self.has_nodes_from_environment() { ADDR_VARIABLE } else { "--addr" };
                Some(format!("check that the node is running, and that the address in {source} is correct"))
            }
            Some(Cause::Unreachable) => name.map(|name| {
                format!("check that the nodes of context {name} are running; see quartermaster context list")
            }),
            Some(Cause::Untrusted) => match &self.ca {
                Some(file) => Some(format!(
                    "{} is not the CA of this node: use the ca.pem from its cluster's operator directory, and append \
                     the issuer's CA if the node has a certificate from elsewhere",
                    file.display()
                )),
                None => name.map(|name| {
                    format!(
                        "context {name} does not have this node's CA: sign in again with quartermaster login --ca FILE"
                    )
                }),
            },
            Some(Cause::OtherName) => self.tls_server_name().map(|name| {
                format!("the node's certificate is not valid for {name}: set --tls-server-name to a name that it lists")
            }),
            None => None,
        };
        match hint {
            Some(hint) => failure.hint(hint),
            None => failure,
        }
    }

    fn explain_credentials(&self, failure: Failure) -> Failure {
        if self.id_token_file().is_some() {
            return failure;
        }
        if let Some(file) = &self.token_file {
            let file = file.display();
            return failure.hint(format!("the token in {file} is invalid, expired or revoked: create a new one"));
        }

        match (&self.stored, &self.user) {
            (Some((name, stored)), _) if self.uses_stored_token() => {
                let message = match stored.expires.filter(|expires| expires.millis() <= super::now().0) {
                    // The node cannot report this itself, because it may already have deleted the token.
                    Some(expires) => format!("the login for context {name} expired at {expires}"),
                    None => format!("the login for context {name} is no longer valid: {}", failure.message),
                };
                let context = if self.context_name().is_some() { format!(" --context {name}") } else { String::new() };
                Failure::new(failure.exit, message).hint(format!(
                    "sign in again: quartermaster login{context} (with --token-file if you have no password)"
                ))
            }
            (_, Some(user)) => {
                failure.hint(format!("wrong user name or password for {user}, or the account is disabled"))
            }
            (_, None) => failure,
        }
    }

    /// Returns true if requests are signed with the context's token.
    pub(super) fn uses_stored_token(&self) -> bool {
        let is_same_user = |stored: &SavedLogin| self.user.as_ref().is_none_or(|user| *user == stored.user);
        !self.has_secret_file() && self.stored().is_some_and(is_same_user) && matches!(self.stored_token(), Ok(Some(_)))
    }

    /// Returns true if the password or token comes from a file, so that nothing is prompted for.
    pub(super) const fn has_secret_file(&self) -> bool {
        self.token_file.is_some() || self.password_file.is_some() || self.id_token_file.is_some()
    }

    /// Returns the ID token file, unless a token file or a password file takes precedence.
    fn id_token_file(&self) -> Option<&Path> {
        if self.token_file.is_some() || self.password_file.is_some() {
            return None;
        }
        self.id_token_file.as_deref()
    }

    /// Returns a client that signs in with the ID token in this file.
    fn connect_with_id_token(&self, path: &Path) -> Result<Client, Failure> {
        let id_token = match self.id_token.get() {
            Some((id_token, _)) => id_token.clone(),
            None => {
                // Reading it now reports a bad file early. A pipe can be read only once.
                let token = prompt::read_secret(path, "ID token")?;
                let can_reread = path != Path::new("-") && path.is_file();
                let id_token = if can_reread { IdToken::from_file(path) } else { IdToken::new(token) };
                id_token.with_user(self.user.clone())
            }
        };
        let client = self.client_with(Credential::None, Some(&id_token))?.with_id_token(id_token.clone())?;
        self.id_token.get_or_init(|| (id_token, client.clone()));
        Ok(client)
    }

    /// Ends the login that an ID token was exchanged for, if any.
    pub(super) async fn sign_out(&self) {
        if let Some((_, client)) = self.id_token.get() {
            drop(tokio::time::timeout(MAX_SIGN_OUT_TIME, client.end_id_token_login()).await);
        }
    }

    /// Returns true if the addresses come from the environment.
    fn has_nodes_from_environment(&self) -> bool {
        !self.given_nodes().is_empty()
            && contexts::normalize(self.addr.iter().map(String::as_str)) == contexts::pinned_nodes()
    }

    /// Returns a client with credentials, prompting for the password if necessary.
    pub fn connect(&self) -> Result<Client, Failure> {
        let client = match self.id_token_file() {
            Some(path) => self.connect_with_id_token(path)?,
            None => {
                // The client gets a copy of the options, so that it can read a replaced password or token later.
                let options = ClientOptions { as_of_client: OnceLock::new(), ..self.clone() };
                self.client(self.credential()?)?.with_credential_source(move || options.read_credential_again())
            }
        };
        Ok(match &self.at {
            Some(when) => self.as_of_client.get_or_init(|| client.at(when)).clone(),
            None => client,
        })
    }

    /// Returns true if `--at` is given.
    pub(super) const fn is_as_of(&self) -> bool {
        self.at.is_some()
    }

    /// Returns the point in history that the last response described.
    pub(super) fn answered_as_of(&self) -> Option<AsOf> {
        self.as_of_client.get()?.answered_as_of()
    }

    /// Returns a client without credentials.
    pub(super) fn connect_anonymously(&self) -> Result<Client, Failure> {
        self.client(Credential::None)
    }

    /// Returns the certificate of the cluster's CA in PEM.
    pub(super) fn authority(&self) -> Result<String, Failure> {
        self.ca_text()?.ok_or_else(|| Failure::usage("no CA certificate given").hint("add --ca FILE"))
    }

    /// Returns the CA certificates in PEM, if any are given.
    pub fn ca_text(&self) -> Result<Option<String>, Failure> {
        match &self.ca {
            Some(path) => super::files::read_pem(path, MAX_FILE_BYTES).map(Some),
            None => Ok(self.stored().and_then(|stored| stored.ca.clone())),
        }
    }

    /// Returns true if `--token-file` is given.
    pub(super) const fn has_token(&self) -> bool {
        self.token_file.is_some()
    }

    /// Returns true if `--dry-run` is given.
    pub(super) const fn is_dry_run(&self) -> bool {
        self.dry_run
    }

    /// Asks for confirmation, unless `yes` is set or this is a dry run.
    pub fn confirm(&self, question: &str, yes: bool) -> Result<(), Failure> {
        prompt::confirm(question, yes || self.dry_run)
    }

    /// Asks for confirmation only under a stored login. Existing scripts pass credentials, and must not start to be
    /// prompted when they run on a terminal.
    pub(super) fn confirm_if_signed_in(&self, question: &str, yes: bool) -> Result<(), Failure> {
        self.confirm(question, yes || !self.is_interactive())
    }

    /// Like [`ClientOptions::confirm_if_signed_in`], but shows a write's warnings before the question, and then sends it.
    pub(super) async fn send_confirmed(
        &self,
        client: &Client,
        request: Request,
        question: &str,
        yes: bool,
    ) -> Result<(), Failure> {
        let mut client = client.clone();
        if !yes && !self.dry_run && self.is_interactive() {
            client.clone().with_dry_run().send(request.clone()).await?;
            self.confirm(question, yes)?;
            client = client.with_warnings(|_| {});
        }
        client.send(request).await?;
        Ok(())
    }

    fn is_interactive(&self) -> bool {
        self.stored.is_some() && self.user.is_none() && !self.has_secret_file() && prompt::is_terminal()
    }

    /// Returns the options on the command line that select the cluster and the user, quoted for a shell. The proxy is
    /// omitted, because its URL may contain a password.
    pub(super) fn given_options(&self) -> Vec<String> {
        let path = |path: &Option<PathBuf>| path.as_ref().map(|path| path.display().to_string());
        let values = [
            ("context", self.context.clone()),
            ("addr", Some(self.addr.join(","))),
            ("ca", path(&self.ca)),
            ("tls-server-name", self.tls_server_name.clone()),
            ("user", self.user.clone()),
            ("password-file", path(&self.password_file)),
            ("token-file", path(&self.token_file)),
            ("id-token-file", path(&self.id_token_file)),
        ];

        let mut options = Vec::new();
        for (name, value) in values {
            let variable = format!("QUARTERMASTER_{}", name.replace('-', "_").to_uppercase());
            if let Some(value) = value
                && !value.is_empty()
                && std::env::var(variable).ok().as_ref() != Some(&value)
            {
                options.push(option(&format!("--{name}"), &value));
            }
        }
        options
    }

    /// Returns the total timeout of a request.
    pub const fn timeout(&self) -> Duration {
        self.timeout
    }

    /// Returns these options with the settings of an agent's file as defaults. The file's credentials are used only when these
    /// options have none.
    pub(super) fn with_defaults_from(&self, file: &AgentSettings) -> ClientOptions {
        let mut options = self.clone();
        if options.addr.is_empty() {
            options.addr.clone_from(&file.addr);
        }
        options.ca = options.ca.or_else(|| file.ca.clone());
        options.proxy = options.proxy.or_else(|| file.proxy.clone());

        if self.user.is_none() && !self.has_secret_file() {
            options.user.clone_from(&file.user);
            options.password_file.clone_from(&file.password_file);
            options.token_file.clone_from(&file.token_file);
            options.id_token_file.clone_from(&file.id_token_file);
        }

        // The agent has its own list of members.
        options.members = None;
        options
    }

    /// Returns the file that the credential is read from, if any.
    pub(super) fn credential_files(&self) -> Vec<PathBuf> {
        let files = self.token_file.iter().chain(&self.password_file).chain(&self.id_token_file);
        files.filter(|path| path.as_os_str() != "-").take(1).cloned().collect()
    }

    /// Returns the URL of the HTTP proxy. An empty `--proxy` overrides the one in the context.
    pub(super) fn proxy_url(&self) -> Option<&str> {
        self.proxy.as_deref().or_else(|| self.stored()?.proxy.as_deref()).filter(|url| !url.is_empty())
    }

    /// Returns the name to verify certificates for. An empty `--tls-server-name` overrides the one in the context.
    pub(super) fn tls_server_name(&self) -> Option<&str> {
        let name = self.tls_server_name.as_deref().or_else(|| self.stored()?.tls_server_name.as_deref());
        name.filter(|name| !name.is_empty())
    }

    /// Returns the addresses from `--addr` or its variable.
    fn given_nodes(&self) -> Vec<String> {
        self.addr.iter().filter(|node| !node.trim().is_empty()).cloned().collect()
    }

    fn stored(&self) -> Option<&SavedLogin> {
        self.stored.as_ref().map(|(_, stored)| stored)
    }

    /// Returns the context's token, unless `--ca` or `--tls-server-name` differs from the context's: another cluster may
    /// then be at the same address.
    fn stored_token(&self) -> Result<Option<Secret>, Failure> {
        let Some(SavedLogin { token: Some(token), ca, tls_server_name, .. }) = self.stored() else { return Ok(None) };
        if self.tls_server_name() != tls_server_name.as_deref() {
            return Ok(None);
        }

        let without_whitespace = |pem: &String| pem.split_whitespace().collect::<String>();
        let is_same_ca = self.ca_text()?.as_ref().map(without_whitespace) == ca.as_ref().map(without_whitespace);
        Ok(is_same_ca.then(|| Secret::new(token)))
    }

    fn client(&self, credential: Credential) -> Result<Client, Failure> {
        self.client_with(credential, None)
    }

    /// Returns the settings for callers that create many clients.
    pub(super) fn config(&self) -> Result<ClientConfig, Failure> {
        self.config_with(self.credential()?)
    }

    fn config_with(&self, credential: Credential) -> Result<ClientConfig, Failure> {
        if let Some(rivals) = self.rivals.as_ref().filter(|_| self.given_nodes().is_empty()) {
            rivals.check()?;
        }

        let ca_pem = self.ca_pem()?;
        let mut nodes = self.given_nodes();
        if nodes.is_empty() {
            nodes = self.stored().map_or_else(|| vec![DEFAULT_ADDR.to_owned()], |stored| stored.addr.clone());
        }
        Ok(ClientConfig { nodes, ca_pem, credential, timeout: Some(self.timeout), ..ClientConfig::default() })
    }

    fn client_with(&self, credential: Credential, id_token: Option<&IdToken>) -> Result<Client, Failure> {
        let config = self.config_with(credential)?;
        let proxy = self.proxy_url().map(Proxy::new).transpose()?;
        // Times are printed in the cluster's time zone, which `times` requests with the same settings.
        super::times::set_cluster(&config, proxy.as_ref(), self.tls_server_name(), id_token, self.members());

        let mut client = Client::with_server_name(config, proxy, self.tls_server_name())?;
        if let Some(discovery) = &self.members {
            client = client.with_discovery(discovery.clone());
        }
        client = client.with_warnings(super::warnings::warn);
        if self.dry_run {
            client = client.with_changes(super::dry_run::changes::show);
        }
        if let Some(reason) = &self.reason {
            client = client.with_reason(reason)?;
        }
        Ok(client)
    }

    /// Returns the content of the CA file, or else the context's CA.
    pub(super) fn ca_pem(&self) -> Result<Option<Vec<u8>>, Failure> {
        let read = |path: &PathBuf| super::files::read(path, MAX_FILE_BYTES);
        let stored = self.stored().and_then(|stored| stored.ca.clone()).map(String::into_bytes);
        Ok(self.ca.as_ref().map(read).transpose()?.or(stored))
    }

    /// Returns the token from `--token-file`, for callers that send it themselves.
    pub(super) fn bearer(&self) -> Result<Option<String>, Failure> {
        let token = self.token_file.as_deref().map(read_token).transpose()?;
        Ok(token.map(|token| token.expose().to_owned()))
    }

    /// Reads the credential again from its file or context, where it may have been replaced. Returns `None` if it came
    /// from a pipe or a prompt.
    fn read_credential_again(&self) -> Option<Credential> {
        if self.has_secret_file() {
            let path = self.token_file.as_ref().or(self.password_file.as_ref())?;
            return if path != Path::new("-") && path.is_file() { self.credential().ok() } else { None };
        }
        if !self.uses_stored_token() {
            return None;
        }

        // A new login may be for another user or cluster, whose token must not be sent.
        let (name, old) = self.stored.as_ref()?;
        let new = Contexts::read().ok()?.by_name.remove(name)?;
        if (&new.addr, &new.user, &new.ca, &new.tls_server_name)
            != (&old.addr, &old.user, &old.ca, &old.tls_server_name)
        {
            return None;
        }
        Some(Credential::Bearer(Secret::new(&new.token?)))
    }

    fn credential(&self) -> Result<Credential, Failure> {
        if let Some(path) = &self.token_file {
            return Ok(Credential::Bearer(read_token(path)?));
        }
        match (&self.user, &self.password_file) {
            (Some(user), Some(path)) => {
                Ok(Credential::Basic { user: user.clone(), password: prompt::read_secret(path, "password")? })
            }
            (Some(user), None) => {
                if let Some(token) = self.stored_token()?
                    && self.stored().is_some_and(|stored| stored.user == *user)
                {
                    return Ok(Credential::Bearer(token));
                }
                let password = prompt::prompt_secret(&format!("password of {user}: "), "--password-file FILE")?;
                Ok(Credential::Basic { user: user.clone(), password })
            }
            (None, Some(_)) => {
                Err(Failure::usage("--password-file requires a user").hint("add --user NAME or QUARTERMASTER_USER"))
            }
            (None, None) => Ok(self.stored_token()?.map_or(Credential::None, Credential::Bearer)),
        }
    }
}

/// Reads a token from a file. Tokens contain no whitespace, so any around it was added by an editor.
fn read_token(path: &Path) -> Result<Secret, Failure> {
    Ok(Secret::new(prompt::read_secret(path, "token")?.expose().trim()))
}
