//! Authentication: turns passwords and tokens into actors with rights, and locks out after failed logins.
//!
//! Nothing about licenses is decided here. `decide` checks every credential again when the command is applied.

mod failure_log;
pub mod login_failures;
pub mod password;
mod password_cache;
pub mod token;
mod token_use;

use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};
use hyper::HeaderMap;
use hyper::header::AUTHORIZATION;
use quartermaster_core::domain::account;
use quartermaster_core::domain::account::user::{Actor, Credential, Right, TokenKind, User, UserCommand};
use quartermaster_core::domain::account::{right, seat_token};
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::job;
use quartermaster_core::domain::name::{Name, Set, SlaveId, is_name, sha256};
use quartermaster_core::domain::origin::client_address;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::Moment;
use quartermaster_replica::{Replica, Unavailable};
use tokio::time::Instant;

/// How long the replication of a lock-out may take. Until then this node enforces it alone.
const LOCK_OUT_DEADLINE: Duration = Duration::from_secs(2);

/// Why a credential was rejected, or does not suffice.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AuthError {
    /// The request has no credential.
    Anonymous,
    /// The header has an unknown or invalid form.
    Unreadable,
    /// Wrong user, password or token. The response does not say which.
    Wrong,
    /// The token has expired. Only somebody who has the token learns this.
    Expired {
        /// When it expired.
        at: Moment,
    },
    /// Too many failures of this user from this address.
    LockedOut {
        /// After how many seconds to try again.
        retry_after_s: u64,
    },
    /// The roles do not allow it.
    Forbidden {
        /// The missing right.
        needs: Right,
    },
    /// Too many passwords wait to be checked.
    Busy,
    /// The license that this account needs has ended, and its accounts are shut out.
    LicenseEnded,
}

impl AuthError {
    /// The reason as metrics name it.
    #[must_use]
    pub const fn reason(self) -> &'static str {
        match self {
            AuthError::Anonymous => "anonymous",
            AuthError::Unreadable => "unreadable",
            AuthError::Wrong | AuthError::Expired { .. } => "bad_credentials",
            AuthError::LockedOut { .. } => "locked_out",
            AuthError::Forbidden { .. } => "forbidden",
            AuthError::Busy => "busy",
            AuthError::LicenseEnded => "license_ended",
        }
    }
}

/// The authenticated caller, according to one frozen state.
#[derive(Debug, Clone)]
pub struct Caller {
    /// The actor of its commands.
    pub actor: Actor,
    /// What its roles allow.
    pub rights: Set<Right>,
    /// The one slave that it may report for.
    pub slave: Option<SlaveId>,
    /// Whether it uses the token of a session that is closing. Such a caller may only query the state of its jobs.
    pub closing: bool,
}

impl Caller {
    /// Checks one right.
    ///
    /// # Errors
    /// When the caller does not have it.
    pub fn must(&self, needs: Right) -> Result<(), AuthError> {
        if self.rights.contains(&needs) { Ok(()) } else { Err(AuthError::Forbidden { needs }) }
    }

    /// Whether the caller has this right.
    #[must_use]
    pub fn may(&self, right: Right) -> bool {
        self.rights.contains(&right)
    }
}

/// The credentials in a request's `Authorization` header.
#[derive(Clone)]
pub enum Credentials {
    /// A name and a password.
    Password {
        user: String,
        /// The password, in plain text.
        password: String,
    },
    /// A token.
    Token(String),
    /// A password that this node has checked before; good until it is changed. No header can hold this.
    Verified(Actor),
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Credentials")
    }
}

impl Credentials {
    /// Reads the header.
    ///
    /// # Errors
    /// When there is none, or it is neither Basic nor Bearer.
    pub fn from_headers(headers: &HeaderMap) -> Result<Credentials, AuthError> {
        let mut values = headers.get_all(AUTHORIZATION).iter();
        let value = values.next().ok_or(AuthError::Anonymous)?;
        if values.next().is_some() {
            return Err(AuthError::Unreadable);
        }
        let value = value.to_str().map_err(|_not_ascii| AuthError::Unreadable)?;
        let (scheme, rest) = value.trim().split_once(' ').ok_or(AuthError::Unreadable)?;
        let rest = rest.trim();
        if scheme.eq_ignore_ascii_case("bearer") && !rest.is_empty() {
            return Ok(Credentials::Token(rest.to_owned()));
        }
        if scheme.eq_ignore_ascii_case("basic") {
            let bytes = STANDARD.decode(rest).or_else(|_padding| STANDARD_NO_PAD.decode(rest));
            let text = String::from_utf8(bytes.map_err(|_not_base64| AuthError::Unreadable)?);
            let text = text.map_err(|_not_utf8| AuthError::Unreadable)?;
            let (user, password) = text.split_once(':').ok_or(AuthError::Unreadable)?;
            return Ok(Credentials::Password { user: user.to_owned(), password: password.to_owned() });
        }
        Err(AuthError::Unreadable)
    }
}

/// Authenticates the requests of a node.
pub struct Access {
    replica: Replica,
    hasher: password::Hasher,
    password_cache: password_cache::PasswordCache,
    failures: Arc<login_failures::Failures>,
    failure_log: failure_log::FailureLog,
    uses: token_use::PendingUses,
}

impl Access {
    /// Starts without cached passwords and without failed logins.
    #[must_use]
    pub fn new(replica: Replica) -> Access {
        Access {
            replica,
            hasher: password::Hasher::default(),
            password_cache: password_cache::PasswordCache::default(),
            failures: Arc::default(),
            failure_log: failure_log::FailureLog::default(),
            uses: token_use::PendingUses::default(),
        }
    }

    /// Records the uses of tokens that this node has seen since the last call.
    ///
    /// # Errors
    /// When the cluster takes no writes. The next call tries again.
    pub async fn record_token_use(&self, deadline: Instant) -> Result<(), Unavailable> {
        self.uses.record(&self.replica, deadline).await
    }

    /// Hashes a new password, in the same queue as all password checks.
    ///
    /// # Errors
    /// When too many wait.
    pub async fn hash(&self, password: String) -> Result<Name, AuthError> {
        self.hasher.hash(password).await
    }

    /// Authenticates credentials against a state. If the response must be linearizable, read the state after the
    /// barrier.
    ///
    /// # Errors
    /// When the credential is not valid.
    pub async fn authenticate(
        &self,
        credentials: &Credentials,
        state: &State,
        peer: IpAddr,
    ) -> Result<Caller, AuthError> {
        match credentials {
            Credentials::Token(token) => by_token(token, state, &self.replica, &self.uses),
            Credentials::Verified(actor) => {
                Some(with_password(state, &actor.user)?).filter(|caller| caller.actor == *actor).ok_or(AuthError::Wrong)
            }
            // Boxed: this future has about 1500 bytes. Otherwise every request would contain them, and move them along.
            Credentials::Password { user, password } => {
                let address = client_address(state.rules, peer);
                let known = Box::pin(self.by_password(user, password, state, &address)).await;
                if matches!(known, Err(AuthError::Wrong)) {
                    self.failure_log.record(user, peer.to_canonical());
                }
                known
            }
        }
    }

    async fn by_password(&self, user: &str, password: &str, state: &State, address: &str) -> Result<Caller, AuthError> {
        if let Some(retry_after_s) = self.locked(user, address, state) {
            return Err(AuthError::LockedOut { retry_after_s });
        }
        let account = state.accounts.users.get(user);
        if !self.is_right(user, password, account, &Origin { address, state }).await? {
            return Err(AuthError::Wrong);
        }
        let caller = with_password(state, user)?;
        self.failures.forget(user, address);
        Ok(caller)
    }

    /// Whether this is the account's password. If it was verified recently, the check costs microseconds. An account
    /// that does not exist costs as much as one that does.
    async fn is_right(
        &self,
        user: &str,
        password: &str,
        account: Option<&User>,
        origin: &Origin<'_>,
    ) -> Result<bool, AuthError> {
        if password.len() > password::MAX_PASSWORD_BYTES {
            return Ok(false);
        }
        let hash = account.map(|account| account.password.clone());
        let Some(key) = self.password_cache.cache_key(user, hash.as_deref().unwrap_or_default(), password) else {
            return self.check(user, password, hash, origin).await;
        };
        if account.is_some() && self.password_cache.contains(&key) {
            return Ok(true);
        }
        let right = self.password_cache.check_once(key, || self.check(user, password, hash, origin)).await?;
        if right {
            self.password_cache.insert(key);
        }
        Ok(right)
    }

    /// Checks a password in the queue. Failures are counted on this node, and only the lock-out is replicated:
    /// otherwise anybody could write to the log.
    async fn check(
        &self,
        user: &str,
        password: &str,
        hash: Option<Name>,
        origin: &Origin<'_>,
    ) -> Result<bool, AuthError> {
        let settings = &origin.state.settings;
        let (most, lockout_ms) = (settings.lockout_failures, settings.lockout_ms);
        let unlocked = unlocked(origin.state, user);
        let pair = (user.to_owned(), origin.address.to_owned());
        let (failures, tried) = (self.failures.clone(), pair.clone());
        let before = move || match failures.locked(&tried.0, &tried.1, most, unlocked) {
            Some(retry_after_s) => Err(AuthError::LockedOut { retry_after_s }),
            None => Ok(()),
        };
        let failures = self.failures.clone();
        let wrong = move || failures.count(&pair.0, &pair.1, Duration::from_millis(lockout_ms), unlocked);
        match self.hasher.verify(password, hash, before, wrong).await? {
            None => Ok(true),
            Some(failures) => {
                if failures == most && is_name(user) {
                    self.lock_out(user, origin.address, lockout_ms).await;
                }
                Ok(false)
            }
        }
    }

    /// For how many more seconds this user is locked out from this address: by the cluster or, until the lock-out is
    /// replicated, by this node.
    fn locked(&self, user: &str, address: &str, state: &State) -> Option<u64> {
        let replicated = account::locked_until(state, &user.into(), &address.into());
        match replicated {
            Some(until) => Some((until.0 - state.now.0).div_ceil(1000)),
            None => self.failures.locked(user, address, state.settings.lockout_failures, unlocked(state, user)),
        }
    }

    /// Replicates a lock-out. Until then this node enforces it alone.
    async fn lock_out(&self, user: &str, address: &str, for_ms: u64) {
        tracing::warn!(user, address, for_ms, "too many failed logins: this user is locked out from this address");
        let command = UserCommand::LockOut { user: user.into(), address: address.into(), for_ms };
        let actor = Actor { user: "system".into(), credential: Credential::System };
        let deadline = Instant::now() + LOCK_OUT_DEADLINE;
        if let Err(error) = self.replica.submit(&actor, None, &Command::User(command), deadline).await {
            tracing::warn!(%error, "a lock-out could not be replicated: only this node enforces it");
        }
    }
}

/// The address that a password came from, and the state to check it against.
struct Origin<'a> {
    address: &'a str,
    state: &'a State,
}

/// A number that grows whenever the user is unlocked. Each node sees it, and forgets what it has counted before.
fn unlocked(state: &State, user: &str) -> Option<u64> {
    state.accounts.locks.unlocked().get(user).copied()
}

/// A user who has given the right password.
fn with_password(state: &State, user: &str) -> Result<Caller, AuthError> {
    let account = live_user(state, user)?;
    let actor = Actor { user: user.into(), credential: Credential::Password { version: account.password_version } };
    Ok(Caller { actor, rights: rights_of(state, user), slave: account.slave.clone(), closing: false })
}

fn by_token(text: &str, state: &State, replica: &Replica, uses: &token_use::PendingUses) -> Result<Caller, AuthError> {
    let hash = sha256(&[text.as_bytes()]);
    let Some(token) = state.accounts.tokens.with_hash(&hash) else {
        return Err(state.accounts.expired_at(&hash).map_or(AuthError::Wrong, |at| AuthError::Expired { at }));
    };
    let credential = Credential::Token { id: token.id, version: token.version };
    let seat = seat_token::seat_of(state, credential);
    // Only the log ends a lease, because an outage extends it.
    let has_lease = seat.is_some_and(|seat| !seat.borrowed);
    if !token.is_alive(state) || (!has_lease && replica.has_passed(token.expires.plus_ms(token::step_ms(text)))) {
        return Err(if token.kind == TokenKind::Seat {
            AuthError::Wrong
        } else {
            AuthError::Expired { at: token.expires }
        });
    }
    let account = live_user(state, &token.user)?;
    uses.note(state, token);
    let actor = Actor { user: token.user.clone(), credential };
    let closing = job::is_closing(state, credential);
    let mut rights = if closing { Set::new() } else { rights_of(state, &token.user) };
    if seat.is_some() {
        rights = seat_token::WITHHELD.iter().fold(rights, |rights, withheld| rights.without(withheld));
    }
    Ok(Caller { actor, rights, slave: account.slave.clone(), closing })
}

/// The account, if it may log in. A disabled account is treated like a missing one.
fn live_user<'a>(state: &'a State, name: &str) -> Result<&'a User, AuthError> {
    right::live_user(state, name).ok_or_else(|| match state.accounts.users.get(name) {
        Some(account) if !account.disabled => AuthError::LicenseEnded,
        Some(_) | None => AuthError::Wrong,
    })
}

/// The rights of all roles of a user.
#[must_use]
pub fn rights_of(state: &State, user: &str) -> Set<Right> {
    state.accounts.users.get(user).map(|account| right::rights_of(state, user, account)).unwrap_or_default()
}
