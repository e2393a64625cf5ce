//! One OpenID Connect provider, and the node's copy of the metadata and signing keys that it publishes.
//!
//! A background task reads them regularly. A token that no known key has signed causes an extra read, because the
//! provider may have rotated its keys. If a read fails, the previous copy stays in use for a limited time.
//!
//! The node is also the provider's OAuth *client*. It remembers whether and how the provider last accepted its secret.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quartermaster_core::codec::sha256::Hash;
use tokio::time::{Instant, sleep, timeout};

use super::fetch::{ProviderInfo, fetch};
use super::id_token::IdToken;
use super::redeem::ClientAuth;
use super::{Claims, OidcError, ProviderSettings};

/// Interval at which the keys are read. A key that the provider has withdrawn is accepted for at most this long.
const REFRESH_INTERVAL: Duration = Duration::from_secs(300);
/// Interval at which the keys are read after a failure.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);
/// Minimum time between two reads that requests cause. Anybody can send a token with an unknown key.
const MIN_DEMAND_INTERVAL: Duration = Duration::from_secs(60);
/// Maximum age of the keys that are used while the provider is down.
const MAX_KEY_AGE: Duration = Duration::from_hours(24);
/// Maximum time that a request waits for a read, which leaves it time to respond.
const MAX_WAIT: Duration = Duration::from_secs(3);

/// An OpenID Connect provider.
pub struct Provider {
    pub settings: ProviderSettings,
    state: Mutex<ProviderState>,
    /// Locked during a read. Holds the time of the last read that a request caused.
    reading: Arc<tokio::sync::Mutex<Option<Instant>>>,
}

/// The results of the node's latest requests to a provider.
#[derive(Default)]
struct ProviderState {
    /// The result of the last successful read, and its time.
    published: Option<(Arc<ProviderInfo>, Instant)>,
    /// The reason why the last read failed.
    problem: Option<String>,
    /// The reason why the provider last rejected this client, and the hash of the secret that it was sent.
    rejection: Option<(String, Hash)>,
    /// The way in which the provider last accepted the secret.
    client_auth: Option<ClientAuth>,
}

/// The occasion for reading a provider's keys.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Occasion {
    /// The schedule, or an administrator's check.
    Routine,
    /// A request that the known keys cannot serve.
    Demand,
}

impl Provider {
    pub(super) fn new(settings: ProviderSettings) -> Arc<Provider> {
        Arc::new(Provider { settings, state: Mutex::default(), reading: Arc::default() })
    }

    /// Returns the result of the last successful read, unless it is too old.
    fn usable(&self) -> Option<Arc<ProviderInfo>> {
        let (published, read_at) = self.state.lock().published.clone()?;
        (read_at.elapsed() < MAX_KEY_AGE).then_some(published)
    }

    /// Returns the number of keys that the node accepts.
    #[must_use]
    pub fn key_count(&self) -> usize {
        self.usable().map_or(0, |published| published.keys.len())
    }

    /// Returns the reason why the provider does not work, if there is one.
    #[must_use]
    pub fn problem(&self) -> Option<String> {
        self.key_problem().or_else(|| self.state.lock().rejection.clone().map(|(cause, _)| cause))
    }

    pub(super) fn client_auth(&self) -> Option<ClientAuth> {
        self.state.lock().client_auth
    }

    pub(super) fn client_accepted(&self, method: ClientAuth) {
        let mut state = self.state.lock();
        state.client_auth = Some(method);
        state.rejection = None;
    }

    /// Reports the provider as unusable until it accepts the client, or until the secret is replaced.
    pub(super) fn client_rejected(&self, cause: String, secret_hash: Hash) -> OidcError {
        self.state.lock().rejection = Some((cause.clone(), secret_hash));
        self.unavailable(cause)
    }

    fn key_problem(&self) -> Option<String> {
        let failure = self.state.lock().problem.clone();
        failure.or_else(|| match self.usable() {
            None => Some("it has not responded yet".to_owned()),
            Some(published) => published.keys.is_empty().then(|| "it has no RS256 or ES256 signing key".to_owned()),
        })
    }

    pub(super) fn unavailable(&self, cause: String) -> OidcError {
        OidcError::Unavailable { provider: self.settings.name.clone(), cause }
    }

    /// Reads the keys every [`REFRESH_INTERVAL`], or every [`RETRY_INTERVAL`] while there is a problem.
    pub(super) async fn keep_current(self: &Arc<Self>) {
        loop {
            self.read(Occasion::Routine).await;
            // Sleep in short steps, to notice a problem that a request runs into before the next read is due.
            let due = Instant::now() + REFRESH_INTERVAL;
            sleep(RETRY_INTERVAL).await;
            while self.problem().is_none() && Instant::now() < due {
                sleep(RETRY_INTERVAL).await;
            }
        }
    }

    /// Reads the keys now, and returns the reason why the provider does not work, if there is one.
    pub async fn check(self: &Arc<Self>) -> Option<String> {
        match timeout(MAX_WAIT, self.read(Occasion::Routine)).await {
            Ok(()) => self.problem(),
            Err(_elapsed) => Some(format!("it did not respond within {} s", MAX_WAIT.as_secs())),
        }
    }

    /// Reads the keys in a task, so that a caller that stops waiting does not waste the attempt.
    async fn read(self: &Arc<Self>, occasion: Occasion) {
        let mut last_demand = Arc::clone(&self.reading).lock_owned().await;
        if occasion == Occasion::Demand {
            if last_demand.is_some_and(|at| at.elapsed() < MIN_DEMAND_INTERVAL) {
                return;
            }
            *last_demand = Some(Instant::now());
        }

        let provider = Arc::clone(self);
        let task = tokio::spawn(async move {
            provider.store(fetch(&provider.settings).await);
            // The task owns the lock's guard, so that no other read starts until this one has been stored.
            drop(last_demand);
        });
        drop(task.await.map_err(quartermaster_replica::resume_panic));
    }

    fn store(&self, read: Result<ProviderInfo, String>) {
        let mut state = self.state.lock();
        let provider = &self.settings.name;
        match read {
            Ok(published) => {
                if state.problem.take().is_some() || state.published.is_none() {
                    tracing::info!(
                        provider,
                        keys = published.keys.len(),
                        "read the keys of an OpenID Connect provider"
                    );
                }

                // A rejection no longer applies once the secret has been replaced.
                state.rejection.take_if(|(_, secret_hash)| *secret_hash != published.secret_hash);
                state.published = Some((Arc::new(published), Instant::now()));
            }
            Err(cause) => {
                if state.problem.as_ref() != Some(&cause) {
                    tracing::warn!(provider, cause, "cannot read the keys of an OpenID Connect provider");
                }
                state.problem = Some(cause);
            }
        }
    }

    /// Returns the metadata and the keys, reading them first if the node has none.
    pub(super) async fn published(self: &Arc<Self>) -> Result<Arc<ProviderInfo>, OidcError> {
        if self.usable().is_none() {
            drop(timeout(MAX_WAIT, self.read(Occasion::Demand)).await);
        }
        self.usable().ok_or_else(|| self.unavailable(self.problem().unwrap_or_default()))
    }

    /// Verifies an ID token of this provider, and returns its claims.
    pub(super) async fn verify(self: &Arc<Self>, text: &str) -> Result<Claims, OidcError> {
        let token = IdToken::parse(text)?;
        let verify = || self.usable().map_or(Ok(None), |published| token.verify(&published.keys, &self.settings));
        if let Some(claims) = verify()? {
            return Ok(claims);
        }

        // The provider may have a new key.
        let is_read = timeout(MAX_WAIT, self.read(Occasion::Demand)).await.is_ok();
        match (verify()?, self.key_problem()) {
            (Some(claims), _) => Ok(claims),
            (None, Some(cause)) => Err(self.unavailable(cause)),
            (None, None) if is_read => Err(token.not_signed_by(&self.settings.name)),
            (None, None) => Err(self.unavailable("timed out reading its keys".to_owned())),
        }
    }
}
