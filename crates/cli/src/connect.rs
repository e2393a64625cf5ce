//! How client commands connect to the cluster and sign in. Secrets come from files, standard input or a prompt, never
//! from arguments, which other users of the machine can read.

use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::time::Duration;

use clap::Args;
use quartermaster_agent::AgentSettings;
use quartermaster_client::{AsOf, Client, ClientConfig, Credential, Secret, url_of};
use quartermaster_types::duration;
use quartermaster_types::text::MAX_FILE_BYTES;

use super::contexts::{self, Contexts, Stored};
use super::{Failure, ask, print};

/// The default of `--addr`: a node on this machine.
const DEFAULT_ADDR: &str = "https://127.0.0.1:8089";

/// The cluster's addresses and the user's credentials.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "Client options")]
pub(super) struct ClientOptions {
    /// Nodes of the cluster; if one does not respond, the next one is tried [default: https://127.0.0.1:8089]
    #[arg(long, global = true, env = "QUARTERMASTER_ADDR", value_name = "URL[,URL…]", value_delimiter = ',')]
    addr: Vec<String>,
    /// CA certificates in PEM to verify the nodes' certificates with [default: the system's]
    #[arg(long, global = true, env = "QUARTERMASTER_CA", value_name = "FILE")]
    pub(super) ca: Option<PathBuf>,
    /// The user to sign in as
    #[arg(long, global = true, env = "QUARTERMASTER_USER", value_name = "NAME")]
    user: Option<String>,
    /// File with the user's password, - for standard input; without it you are prompted
    #[arg(long, global = true, env = "QUARTERMASTER_PASSWORD_FILE", value_name = "FILE")]
    password_file: Option<PathBuf>,
    /// File with a token, - for standard input; instead of user and password
    #[arg(long, global = true, env = "QUARTERMASTER_TOKEN_FILE", value_name = "FILE")]
    token_file: Option<PathBuf>,
    /// The stored login to use [default: the current one]
    #[arg(long, global = true, env = "QUARTERMASTER_CONTEXT", value_name = "NAME")]
    context: Option<String>,
    /// How long to try in total, such as 500ms, 15s or 2m
    #[arg(long, global = true, env = "QUARTERMASTER_TIMEOUT", value_name = "TIME", value_parser = duration::parse, default_value = "15s")]
    timeout: Duration,
    /// Why you make the change, such as "order 4711"; the journal records it
    #[arg(long, global = true, value_name = "TEXT")]
    reason: Option<String>,
    /// Only show what a change would do; nothing is changed
    #[arg(long, global = true)]
    dry_run: bool,
    /// Show the state as of a record (8419), a time in the cluster's zone (2026-11-30T23:59) or the end of a day (2026-11-30)
    #[arg(long, global = true, value_name = "WHEN")]
    at: Option<String>,
    /// The client that asks about the past. It knows which moment the answers were of.
    #[arg(skip)]
    past: OnceLock<Client>,
    /// The context that fills in what the options leave open, and its name.
    #[arg(skip)]
    stored: Option<(String, Stored)>,
}

impl ClientOptions {
    /// Lets a stored context fill in what flags and variables leave open. Only `login` may name one that does not exist.
    pub(super) fn with_context(mut self, may_be_new: bool) -> Result<ClientOptions, Failure> {
        let given = self.given_nodes();
        let contexts = match Contexts::read() {
            Err(failure) if !given.is_empty() && self.context_name().is_none() => {
                print::say(&format!("warning: {}", failure.message));
                return Ok(self);
            }
            contexts => contexts?,
        };
        // in the client's spelling; it reports a wrong address later
        let spelled = given.iter().map(|node| url_of(node).unwrap_or_else(|_| node.clone())).collect::<Vec<_>>();
        let Some(name) = self.context_name().or(contexts.name_for(&spelled).map(String::as_str)) else {
            return Ok(self);
        };
        let stored = match contexts.by_name.get(name) {
            None if !may_be_new => return Err(contexts::missing(name)),
            stored => stored.filter(|stored| stored.has_all(&spelled)).cloned(),
        };
        self.stored = stored.map(|stored| (name.to_owned(), stored));
        Ok(self)
    }

    /// The context that a flag or variable names.
    pub(super) fn context_name(&self) -> Option<&str> {
        self.context.as_deref().filter(|name| !name.is_empty())
    }

    /// These options for a new login: with the stored user, or one that is asked for, and without the stored token.
    pub(super) fn for_login(&self) -> Result<ClientOptions, Failure> {
        let mut options = self.clone();
        if options.user.is_none() && options.token_file.is_none() {
            options.user = match self.stored() {
                Some(stored) => Some(stored.user.clone()),
                None => ask::line("user: ")?,
            };
        }
        options.stored.iter_mut().for_each(|(_, stored)| stored.token = None);
        Ok(options)
    }

    /// The context's name and a client with its token, if it has one.
    pub(super) fn stored_login(&self) -> Result<Option<(String, Client)>, Failure> {
        let Some(((name, _), token)) = self.stored.as_ref().zip(self.stored_token()?) else { return Ok(None) };
        Ok(Some((name.clone(), self.client(Credential::Bearer(token))?)))
    }

    /// Says that the stored login has expired, if that is why it was refused. A node may no longer know the token.
    pub(super) fn explain(&self, failure: Failure) -> Failure {
        let Some((name, Stored { user, expires: Some(expires), .. })) = &self.stored else { return failure };
        let is_used = self.credential_is_stored(user) && failure.hint.as_deref() == Some(super::hint::LOGIN);
        if !is_used || expires.millis() > super::now().0 {
            return failure;
        }
        Failure::new(failure.exit, format!("the login of context {name} expired at {expires}"))
            .hint("sign in again: quartermaster login")
    }

    fn credential_is_stored(&self, user: &str) -> bool {
        self.token_file.is_none()
            && self.password_file.is_none()
            && self.user.as_ref().is_none_or(|given| given == user)
    }

    /// A client that signs in.
    pub(super) fn connect(&self) -> Result<Client, Failure> {
        let client = self.client(self.credential()?)?;
        Ok(match &self.at {
            Some(when) => self.past.get_or_init(|| client.at(when)).clone(),
            None => client,
        })
    }

    /// Whether the command asks about the past.
    pub(super) const fn looks_back(&self) -> bool {
        self.at.is_some()
    }

    /// The moment of the past that the last answer was of.
    pub(super) fn answered_as_of(&self) -> Option<AsOf> {
        self.past.get()?.answered_as_of()
    }

    /// A client without credentials, for health checks.
    pub(super) fn connect_anonymously(&self) -> Result<Client, Failure> {
        self.client(Credential::None)
    }

    /// The certificate of the cluster's authority, as PEM.
    pub(super) fn authority(&self) -> Result<String, Failure> {
        self.ca_text()?.ok_or_else(|| Failure::usage("no CA certificate is given").hint("add --ca FILE"))
    }

    /// The CA certificates as PEM, if any are given.
    pub(super) fn ca_text(&self) -> Result<Option<String>, Failure> {
        match &self.ca {
            Some(path) => super::files::read_text(path, MAX_FILE_BYTES).map(Some),
            None => Ok(self.stored().and_then(|stored| stored.ca.clone())),
        }
    }

    /// Whether the credential is a token.
    pub(super) const fn has_token(&self) -> bool {
        self.token_file.is_some()
    }

    /// Whether nothing is to be changed.
    pub(super) const fn is_dry_run(&self) -> bool {
        self.dry_run
    }

    /// Asks for confirmation, unless `yes` is set or nothing is to be changed.
    pub(super) fn confirm(&self, question: &str, yes: bool) -> Result<(), Failure> {
        ask::confirm(question, yes || self.dry_run)
    }

    /// Asks only a person who works under a stored login: scripts never were asked, even on a terminal.
    pub(super) fn confirm_if_signed_in(&self, question: &str, yes: bool) -> Result<(), Failure> {
        let is_stored = self.stored.is_some() && self.user.is_none() && self.token_file.is_none();
        self.confirm(question, yes || !is_stored || !ask::is_terminal())
    }

    /// How long to try in total.
    pub(super) const fn timeout(&self) -> Duration {
        self.timeout
    }

    /// These options, with the settings of an agent's file as defaults. The file's credentials are used only when these
    /// options have none.
    pub(super) fn with_defaults_from(&self, file: &AgentSettings) -> ClientOptions {
        let given = self.clone();
        let own_credential = given.user.is_some() || given.password_file.is_some() || given.token_file.is_some();
        let from_file = |path: &Option<PathBuf>| path.clone().filter(|_| !own_credential);
        ClientOptions {
            addr: if given.addr.is_empty() { file.addr.clone() } else { given.addr },
            ca: given.ca.or_else(|| file.ca.clone()),
            user: given.user.or_else(|| file.user.clone().filter(|_| !own_credential)),
            password_file: given.password_file.or_else(|| from_file(&file.password_file)),
            token_file: given.token_file.or_else(|| from_file(&file.token_file)),
            ..given
        }
    }

    /// The files that the credential is read from; none if it is typed.
    pub(super) fn credential_files(&self) -> Vec<PathBuf> {
        let files = self.token_file.iter().chain(&self.password_file).filter(|path| path.as_os_str() != "-");
        files.take(1).cloned().collect()
    }

    fn given_nodes(&self) -> Vec<String> {
        self.addr.iter().filter(|node| !node.trim().is_empty()).cloned().collect()
    }

    fn stored(&self) -> Option<&Stored> {
        self.stored.as_ref().map(|(_, stored)| stored)
    }

    /// With another CA, another cluster may be at the same address.
    fn stored_token(&self) -> Result<Option<Secret>, Failure> {
        let Some(Stored { token: Some(token), ca, .. }) = self.stored() else { return Ok(None) };
        let lines = |pem: &String| pem.split_whitespace().collect::<String>();
        Ok((self.ca_text()?.as_ref().map(lines) == ca.as_ref().map(lines)).then(|| Secret::new(token)))
    }

    fn client(&self, credential: Credential) -> Result<Client, Failure> {
        let ca_pem = self.ca_pem()?;
        let mut nodes = self.given_nodes();
        if nodes.is_empty() {
            nodes = self.stored().map_or_else(|| vec![DEFAULT_ADDR.to_owned()], |stored| stored.addr.clone());
        }
        let config = ClientConfig { nodes, ca_pem, credential, timeout: Some(self.timeout), ..ClientConfig::default() };
        let client = Client::new(config)?;
        let client = if self.dry_run { client.with_changes(super::changes::show) } else { client };
        Ok(match &self.reason {
            Some(reason) => client.with_reason(reason)?,
            None => client,
        })
    }

    /// The CA certificates to verify the nodes' certificates with, in PEM.
    pub(super) fn ca_pem(&self) -> Result<Option<Vec<u8>>, Failure> {
        let read = |path: &PathBuf| super::files::read(path, MAX_FILE_BYTES);
        let stored = self.stored().and_then(|stored| stored.ca.clone()).map(String::into_bytes);
        Ok(self.ca.as_ref().map(read).transpose()?.or(stored))
    }

    /// The token of `--token-file`, for callers that send it themselves.
    pub(super) fn bearer(&self) -> Result<Option<String>, Failure> {
        let token = self.token_file.as_deref().map(read_token).transpose()?;
        Ok(token.map(|token| token.expose().to_owned()))
    }

    fn credential(&self) -> Result<Credential, Failure> {
        if let Some(path) = &self.token_file {
            return Ok(Credential::Bearer(read_token(path)?));
        }
        match (&self.user, &self.password_file) {
            (Some(user), Some(path)) => {
                Ok(Credential::Basic { user: user.clone(), password: ask::read_secret(path, "password")? })
            }
            (Some(user), None) => {
                if let Some(token) = self.stored_token()?.filter(|_| self.stored().is_some_and(|one| one.user == *user))
                {
                    return Ok(Credential::Bearer(token));
                }
                let password = ask::prompt_secret(&format!("password of {user}: "), "--password-file FILE")?;
                Ok(Credential::Basic { user: user.clone(), password })
            }
            (None, Some(_)) => {
                Err(Failure::usage("a password without a user").hint("add --user NAME or QUARTERMASTER_USER"))
            }
            (None, None) => Ok(self.stored_token()?.map_or(Credential::None, Credential::Bearer)),
        }
    }
}

/// The token in a file. No token has blanks, so those around it are an editor's.
fn read_token(path: &Path) -> Result<Secret, Failure> {
    Ok(Secret::new(ask::read_secret(path, "token")?.expose().trim()))
}
