//! Authentication: resolves passwords and tokens to callers with rights, and locks users out after failed logins.
//!
//! A token is looked up by its hash. Hashing a password is slow, so it is first looked up in a cache of verified
//! passwords, and otherwise queued for the hashing threads. Each node counts failed logins itself, and replicates only
//! the resulting lockout.
//!
//! These checks are not final, because this node's state may be stale. The state machine checks the credential again
//! when it applies a command.
//!
//! Credentials are checked when a request begins, so a download continues after its caller's access has ended.

pub(crate) mod failure_log;
pub mod login_failures;
pub mod oidc;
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
use quartermaster_core::codec::sha256::sha256;
use quartermaster_core::domain::account::user::{Actor, Credential, NO_PASSWORD, Right, TokenKind, User, UserCommand};
use quartermaster_core::domain::account::{derived, right, seat_token};
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::engine::origin::client_address;
use quartermaster_core::domain::name::{Name, Set, SlaveId, is_name};
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::Moment;
use quartermaster_core::domain::{account, job};
use quartermaster_replica::{Replica, Unavailable};
use quartermaster_types::text::escape_controls;
use tokio::time::Instant;

/// Timeout for replicating a lockout. Until it is replicated, only this node enforces it.
const LOCK_OUT_TIMEOUT: Duration = Duration::from_secs(2);

/// An authentication or authorization error.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AuthError {
    /// The request has no credential.
    Anonymous,
    /// The `Authorization` header is malformed or uses an unknown scheme.
    Unreadable,
    /// Wrong user, password or token. The response does not say which.
    Wrong,
    /// The token has expired. Only the holder of the token can learn this.
    Expired { at: Moment },
    /// This user has had too many failed logins from this address.
    LockedOut { retry_after_s: u64 },
    /// None of the user's roles has the required right.
    Forbidden { needs: Right },
    /// The queue of password checks is full.
    Busy,
    /// The license that covers this account has expired and does not allow further logins. `notice` is its issuer's
    /// text for that case, and may be empty.
    LicenseEnded { notice: Name },
}

impl AuthError {
    /// Returns the `reason` label for metrics.
    #[must_use]
    pub const fn reason(&self) -> &'static str {
        match self {
            AuthError::Anonymous => "anonymous",
            AuthError::Unreadable => "unreadable",
            AuthError::Wrong | AuthError::Expired { .. } => "bad_credentials",
            AuthError::LockedOut { .. } => "locked_out",
            AuthError::Forbidden { .. } => "forbidden",
            AuthError::Busy => "busy",
            AuthError::LicenseEnded { .. } => "license_ended",
        }
    }
}

/// An authenticated caller, as of one state snapshot.
#[derive(Debug, Clone)]
pub struct Caller {
    /// The identity under which the caller's commands are recorded.
    pub actor: Actor,
    /// The combined rights of the caller's roles.
    pub rights: Set<Right>,
    /// If set, the only slave that the caller may report for.
    pub slave: Option<SlaveId>,
    /// True if the token's session has logged out, but stays open for its jobs. Such a caller may only query their
    /// status.
    pub closing: bool,
    /// True if the token has [lapsed](quartermaster_core::domain::account). It is accepted only so that a running job
    /// does not lose its seats.
    pub is_lapsed: bool,
}

impl Caller {
    /// Checks that the caller has a right.
    ///
    /// # Errors
    /// Fails if the caller lacks the right.
    pub fn must(&self, needs: Right) -> Result<(), AuthError> {
        if self.may(needs) { Ok(()) } else { Err(AuthError::Forbidden { needs }) }
    }

    /// Returns true if the caller has this right.
    #[must_use]
    pub fn may(&self, right: Right) -> bool {
        right.is_granted(|right| self.rights.contains(&right))
    }
}

/// The credentials in a request's `Authorization` header.
#[derive(Clone)]
pub enum Credentials {
    /// A user name and password.
    Password {
        user: String,
        /// The password, in plain text.
        password: String,
    },
    /// A bearer token.
    Token(String),
    /// A password that this node has already verified, valid until the password changes. It never comes from a header.
    Verified(Actor),
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Credentials")
    }
}

impl Credentials {
    /// Parses the `Authorization` header.
    ///
    /// # Errors
    /// Fails if the header is missing, repeated, or neither Basic nor Bearer.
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

/// The queue in which a password waits to be checked. After a restart, the passwords of all agents arrive at once, and
/// must not delay waiting jobs or administrators. The route selects the queue, so timing reveals nothing about an account.
#[derive(Debug, Clone, Copy)]
pub(crate) enum PasswordQueue {
    General,
    Agents,
}

/// Authenticates the requests that a node receives.
pub struct Access {
    replica: Replica,
    hasher: password::Hasher,
    agent_hasher: password::Hasher,
    password_cache: Arc<password_cache::PasswordCache>,
    failures: Arc<login_failures::Failures>,
    failure_log: failure_log::FailureLog,
    uses: token_use::PendingUses,
}

impl Access {
    /// Creates an authenticator with an empty password cache.
    #[must_use]
    pub fn new(replica: Replica) -> Access {
        Access {
            replica,
            hasher: password::Hasher::default(),
            agent_hasher: password::Hasher::default(),
            password_cache: Arc::default(),
            failures: Arc::default(),
            failure_log: failure_log::FailureLog::new("failed logins"),
            uses: token_use::PendingUses::default(),
        }
    }

    /// Records in the replicated log which tokens were used on this node since the last call.
    ///
    /// # Errors
    /// Fails if the cluster does not accept writes. The next call tries again.
    pub async fn record_token_use(&self, deadline: Instant) -> Result<(), Unavailable> {
        self.uses.record(&self.replica, deadline).await
    }

    /// Logs a failed sign-in with OpenID Connect, within the same limit as failed logins.
    pub fn log_failed_sign_in(&self, reason: &str, peer: IpAddr) {
        if self.failure_log.admits() {
            tracing::warn!(address = %peer.to_canonical(), "OpenID Connect sign-in failed: {}", escape_controls(reason));
        }
    }

    /// Hashes a new password, in the general queue of password checks.
    ///
    /// # Errors
    /// Fails if the queue is full.
    pub async fn hash(&self, password: String) -> Result<Name, AuthError> {
        self.hasher.hash(password).await
    }

    /// Authenticates credentials against `state`. For a linearizable result, pass the state of a linearizable read.
    ///
    /// # Errors
    /// Fails if the credential is not valid.
    pub async fn authenticate(
        &self,
        credentials: &Credentials,
        state: &State,
        peer: IpAddr,
    ) -> Result<Caller, AuthError> {
        self.authenticate_in(PasswordQueue::General, credentials, state, peer).await
    }

    /// Like [`Access::authenticate`], with a choice of the queue.
    pub(crate) async fn authenticate_in(
        &self,
        queue: PasswordQueue,
        credentials: &Credentials,
        state: &State,
        peer: IpAddr,
    ) -> Result<Caller, AuthError> {
        match credentials {
            Credentials::Token(token) => by_token(token, state, &self.replica, &self.uses),
            Credentials::Verified(actor) => {
                // The actor includes the version of the password, so it differs once the password has changed.
                let caller = with_password(state, &actor.user)?;
                if caller.actor == *actor { Ok(caller) } else { Err(AuthError::Wrong) }
            }
            // This future is about 1,500 bytes. Box it so that it does not enlarge the future of every request,
            // including those that use a token.
            Credentials::Password { user, password } => {
                let address = client_address(state.rules, peer);
                let result =
                    Box::pin(self.by_password(user, password, LoginAttempt { address: &address, state, queue })).await;
                if matches!(result, Err(AuthError::Wrong)) {
                    self.failure_log.record(user, peer.to_canonical());
                }
                result
            }
        }
    }

    async fn by_password(&self, user: &str, password: &str, attempt: LoginAttempt<'_>) -> Result<Caller, AuthError> {
        let LoginAttempt { address, state, .. } = attempt;
        if let Some(retry_after_s) = self.locked(user, address, state) {
            return Err(AuthError::LockedOut { retry_after_s });
        }
        let account = state.accounts.users.get(user);
        if !self.is_correct(user, password, account, &attempt).await? {
            return Err(AuthError::Wrong);
        }

        let caller = with_password(state, user)?;
        self.failures.forget(user, address);
        Ok(caller)
    }

    /// Returns true if the password is correct. Checking a recently verified password takes microseconds. Rejecting an
    /// unknown user takes as long as rejecting a wrong password, so timing does not reveal which accounts exist.
    async fn is_correct(
        &self,
        user: &str,
        password: &str,
        account: Option<&User>,
        attempt: &LoginAttempt<'_>,
    ) -> Result<bool, AuthError> {
        if password.len() > quartermaster_presentation::credentials::MAX_PASSWORD_BYTES {
            return Ok(false);
        }

        let hash =
            account.map(|account| account.password.clone()).filter(|hash| !hash.is_empty() && hash != NO_PASSWORD);
        let Some(key) = self.password_cache.cache_key(user, hash.as_deref().unwrap_or_default(), password) else {
            return self.check(user, password, hash, None, attempt).await;
        };
        if account.is_some() && self.password_cache.contains(&key) {
            return Ok(true);
        }
        self.password_cache.check_once(key, || self.check(user, password, hash, Some(key), attempt)).await
    }

    /// Verifies a password on the hashing threads. Failures are counted locally and only the lockout is replicated,
    /// because unauthenticated clients could otherwise write to the log at will.
    async fn check(
        &self,
        user: &str,
        password: &str,
        hash: Option<Name>,
        cache_key: Option<password_cache::CacheKey>,
        attempt: &LoginAttempt<'_>,
    ) -> Result<bool, AuthError> {
        let settings = &attempt.state.settings;
        let max_failures = settings.lockout_failures;
        let lockout_ms = settings.lockout_ms;
        let unlock_version = unlock_version(attempt.state, user);

        // Earlier guesses may lock the user out while this job is queued, so it checks again when its turn comes.
        let check_lockout = {
            let failures = self.failures.clone();
            let user = user.to_owned();
            let address = attempt.address.to_owned();
            move || match failures.locked(&user, &address, max_failures, unlock_version) {
                Some(retry_after_s) => Err(AuthError::LockedOut { retry_after_s }),
                None => Ok(()),
            }
        };

        // The job itself fills the cache, so that its work is not wasted if the client has given up meanwhile.
        // It returns the number of failures so far, or `None` if the password is correct.
        let record_result = {
            let failures = self.failures.clone();
            let cache = Arc::clone(&self.password_cache);
            let user = user.to_owned();
            let address = attempt.address.to_owned();
            move |is_correct: bool| {
                if !is_correct {
                    return Some(failures.count(&user, &address, Duration::from_millis(lockout_ms), unlock_version));
                }
                if let Some(key) = cache_key {
                    cache.insert(key);
                }
                None
            }
        };

        let hasher = match attempt.queue {
            PasswordQueue::General => &self.hasher,
            PasswordQueue::Agents => &self.agent_hasher,
        };
        match hasher.verify(password, hash, check_lockout, record_result).await? {
            None => Ok(true),
            Some(failures) => {
                if failures == max_failures && is_name(user) {
                    self.lock_out(user, attempt.address, lockout_ms).await;
                }
                Ok(false)
            }
        }
    }

    /// Returns the remaining lockout time in seconds for this user and address, whether or not the lockout has been
    /// replicated yet.
    fn locked(&self, user: &str, address: &str, state: &State) -> Option<u64> {
        let replicated = account::locked_until(state, &user.into(), &address.into());
        match replicated {
            Some(until) => Some((until.0 - state.now.0).div_ceil(1000)),
            None => self.failures.locked(user, address, state.settings.lockout_failures, unlock_version(state, user)),
        }
    }

    /// Replicates a lockout, so that the other nodes enforce it too.
    async fn lock_out(&self, user: &str, address: &str, for_ms: u64) {
        tracing::warn!(user, address, for_ms, "too many failed logins; locking the user out from this address");
        let command = UserCommand::LockOut { user: user.into(), address: address.into(), for_ms };
        let actor = Actor { user: "system".into(), credential: Credential::System };
        let deadline = Instant::now() + LOCK_OUT_TIMEOUT;
        if let Err(error) = self.replica.submit(&actor, None, &Command::User(command), deadline).await {
            tracing::warn!(%error, "cannot replicate a lockout; only this node enforces it");
        }
    }
}

/// The client's address, and the state against which its password is checked.
struct LoginAttempt<'a> {
    address: &'a str,
    state: &'a State,
    queue: PasswordQueue,
}

/// Returns a counter that increases each time the user is unlocked. When it changes, every node resets its local
/// failure count.
fn unlock_version(state: &State, user: &str) -> Option<u64> {
    state.accounts.locks.unlocked().get(user).copied()
}

/// Returns the caller for a user whose password has been verified.
fn with_password(state: &State, user: &str) -> Result<Caller, AuthError> {
    let account = live_user(state, user)?;
    let actor = Actor { user: user.into(), credential: Credential::Password { version: account.password_version } };
    Ok(Caller { actor, rights: rights_of(state, user), slave: account.slave.clone(), closing: false, is_lapsed: false })
}

/// Returns the caller for a bearer token. It has its user's rights, or fewer if the token belongs to a seat or has
/// lapsed.
fn by_token(text: &str, state: &State, replica: &Replica, uses: &token_use::PendingUses) -> Result<Caller, AuthError> {
    let hash = sha256(&[text.as_bytes()]);
    let Some(token) = state.accounts.tokens.with_hash(&hash) else {
        return Err(state.accounts.expired_at(&hash).map_or(AuthError::Wrong, |at| AuthError::Expired { at }));
    };
    let credential = Credential::Token { id: token.id, version: token.version };

    let seat = seat_token::seat_of(state, credential);
    // Do not expire a leased seat's token based on the local clock. An outage extends the lease, so only a log entry
    // can end it.
    let has_lease = seat.is_some_and(|seat| !seat.borrowed);
    // If cluster time was behind the nodes' clocks when the token was created, its expiry is too early by the same
    // amount. The token's text carries that lag (`step_ms`), which is normally 0.
    let has_expired = !has_lease && replica.has_passed(token.expires.plus_ms(token::step_ms(text)));
    if !token.is_alive(state) || (has_expired && !state.accounts.derived.survives_expiry(token.id)) {
        return Err(if token.kind == TokenKind::Seat {
            AuthError::Wrong
        } else {
            AuthError::Expired { at: token.end() }
        });
    }

    let account = live_user(state, &token.user)?;
    uses.note(state, token);
    let actor = Actor { user: token.user.clone(), credential };

    let closing = job::is_closing(state, credential);
    let mut rights = if closing { Set::new() } else { rights_of(state, &token.user) };
    if seat.is_some() {
        rights = rights.into_iter().filter(|right| seat_token::has_right(state, *right)).collect();
    }

    let is_lapsed = has_expired || derived::is_lapsed(state, token);
    if is_lapsed {
        rights = rights.intersection(Set::unit(Right::TakeSeats));
    }

    Ok(Caller { actor, rights, slave: account.slave.clone(), closing, is_lapsed })
}

/// Returns the account if it may log in. A disabled account is treated like a missing one.
fn live_user<'a>(state: &'a State, name: &str) -> Result<&'a User, AuthError> {
    right::live_user(state, name).ok_or_else(|| match state.accounts.users.get(name) {
        Some(account) if !account.disabled => {
            AuthError::LicenseEnded { notice: account::license::notices(state).pop().unwrap_or_default() }
        }
        Some(_) | None => AuthError::Wrong,
    })
}

/// Returns the combined rights of a user's roles.
#[must_use]
pub fn rights_of(state: &State, user: &str) -> Set<Right> {
    state.accounts.users.get(user).map_or_default(|account| right::rights_of(state, user, account))
}
