//! Password hashing with argon2id, on a bounded pool of threads. A check costs the same whether or not the user exists.

use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use argon2::password_hash::phc::PasswordHash;
use argon2::password_hash::{PasswordHasher as _, PasswordVerifier as _};
use argon2::{Algorithm, Argon2, Params, Version};
use parking_lot::Mutex;
use quartermaster_core::domain::name::Name;
use quartermaster_presentation::credentials::InvalidLength;
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::AuthError;

/// The prefix of passwords that the console generates. The console requires such a password to be changed at login.
pub const ONE_TIME: &str = "one-time-";
/// Number of hashing threads. Each hash uses one core and 19 MiB.
const HASH_THREADS: usize = 2;
/// Maximum number of queued hashes; further requests fail as busy. At 25 ms per hash on two threads, the last one
/// waits 3 s, well within the request deadline.
const MAX_QUEUED: usize = 256;
/// Maximum time to wait for a hash on an overloaded machine. This equals the request timeout.
const MAX_WAIT: Duration = Duration::from_secs(30);
/// The nice value of the hashing threads. Hashing must not slow down requests that use a token or a recently verified
/// password.
const NICE: i32 = 10;

/// Uses the second configuration that OWASP recommends: 19 MiB, two passes, one lane.
fn argon2() -> Argon2<'static> {
    let params = Params::new(19_456, 2, 1, None).expect("these parameters are within argon2's bounds");
    Argon2::new(Algorithm::Argon2id, Version::V0x13, params)
}

/// An error that prevents a password from being set.
#[derive(Debug, thiserror::Error)]
pub enum PasswordError {
    #[error(transparent)]
    Length(#[from] InvalidLength),
    /// The system could not provide random bytes or memory.
    #[error("cannot hash the password: {0}")]
    Hash(argon2::password_hash::Error),
}

/// Hashes a password to a PHC string. This takes tens of milliseconds of CPU time.
///
/// # Errors
/// Fails if the system cannot provide random bytes or memory.
pub fn hash(password: &str) -> Result<String, PasswordError> {
    argon2().hash_password(password.as_bytes()).map(|hash| hash.to_string()).map_err(PasswordError::Hash)
}

/// Returns true if the password matches a PHC string.
#[must_use]
pub fn verify(password: &str, hash: &str) -> bool {
    PasswordHash::new(hash).is_ok_and(|hash| argon2().verify_password(password.as_bytes(), &hash).is_ok())
}

type Job = Box<dyn FnOnce() + Send>;

/// Runs argon2 on dedicated threads, in FIFO order.
pub(super) struct Hasher {
    queue: SyncSender<Job>,
    dummy_hash: Arc<OnceLock<Name>>,
}

impl Default for Hasher {
    fn default() -> Hasher {
        let (queue, jobs) = sync_channel(MAX_QUEUED);
        let jobs = Arc::new(Mutex::new(jobs));
        for number in 1..=HASH_THREADS {
            let jobs = jobs.clone();
            let thread = std::thread::Builder::new().name(format!("passwords-{number}"));
            if let Err(error) = thread.spawn(move || run_jobs(&jobs)) {
                tracing::error!(%error, "cannot start a thread for password hashing");
            }
        }
        Hasher { queue, dummy_hash: Arc::default() }
    }
}

/// Runs jobs until the queue is closed.
fn run_jobs(jobs: &Mutex<Receiver<Job>>) {
    // Only Linux sets the priority per thread. Elsewhere this would slow down the whole process.
    if cfg!(target_os = "linux")
        && let Err(error) = rustix::process::setpriority_process(None, NICE)
    {
        tracing::debug!(%error, "cannot lower the priority of password hashing");
    }

    loop {
        let job = jobs.lock().recv();
        match job {
            Ok(job) => job(),
            Err(_nobody_sends) => return,
        }
    }
}

impl Hasher {
    async fn run<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> Result<T, AuthError> {
        let (done, result) = oneshot::channel();
        let job = Box::new(move || {
            // Skip the job if its request was cancelled while it was queued.
            if !done.is_closed() && done.send(work()).is_err() {
                tracing::debug!("request was cancelled while its password was being hashed");
            }
        });

        self.queue.try_send(job).map_err(|_full| AuthError::Busy)?;
        let received = timeout(MAX_WAIT, result).await.map_err(|_elapsed| AuthError::Busy)?;
        received.map_err(|_stopping| AuthError::Busy)
    }

    /// Hashes a new password.
    pub(super) async fn hash(&self, password: String) -> Result<Name, AuthError> {
        self.run(move || hash(&password)).await?.map(Name::from).map_err(|error| {
            tracing::error!(%error, "cannot hash a password");
            AuthError::Busy
        })
    }

    /// Verifies a password. For an unknown user `hash` is `None`, and a dummy hash is checked so that the check takes
    /// equally long.
    ///
    /// `before` runs when the job is dequeued, and may reject the job. `after` gets the result before the next
    /// job starts. Together they let a lockout stop a burst of guesses that is already queued.
    pub(super) async fn verify<T: Send + 'static>(
        &self,
        password: &str,
        hash: Option<Name>,
        before: impl FnOnce() -> Result<(), AuthError> + Send + 'static,
        after: impl FnOnce(bool) -> T + Send + 'static,
    ) -> Result<T, AuthError> {
        let password = password.to_owned();
        let dummy_hash = self.dummy_hash.clone();
        self.run(move || {
            before()?;
            let user_exists = hash.is_some();
            let fallback = || self::hash("nobody has this password").unwrap_or_default().into();
            let hash = hash.unwrap_or_else(|| dummy_hash.get_or_init(fallback).clone());
            let is_correct = verify(&password, &hash) && user_exists;
            Ok(after(is_correct))
        })
        .await?
    }
}

#[cfg(test)]
mod tests {
    use quartermaster_presentation::credentials::check_password;

    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn a_full_queue_rejects_further_jobs() {
        let hasher = Hasher::default();
        let (go, gate) = sync_channel::<()>(0);
        let gate = Arc::new(Mutex::new(gate));
        let blocked = || {
            let gate = gate.clone();
            Box::pin(hasher.run(move || gate.lock().recv().is_err()))
        };
        let jobs = HASH_THREADS + MAX_QUEUED;
        let mut waiting: Vec<_> = (0..jobs).map(|_| blocked()).collect();
        // Poll each one once, so that it enters the queue. None can end before the gate opens.
        let mut queued = 0;
        while queued < jobs {
            match futures_util::poll!(&mut waiting[queued]) {
                std::task::Poll::Pending => queued += 1,
                // The queue was full for a moment, before a thread took the first jobs out of it.
                std::task::Poll::Ready(_) => waiting[queued] = blocked(),
            }
        }
        assert_eq!(hasher.run(|| ()).await, Err(AuthError::Busy));
        drop(go);
        for one in waiting {
            assert_eq!(one.await, Ok(true));
        }
        assert_eq!(hasher.run(|| 7).await, Ok(7));
    }

    #[test]
    fn only_the_right_password_matches_a_hash() {
        let phc = hash("correct horse").expect("hashes");
        assert!(phc.starts_with("$argon2id$v=19$m=19456,t=2,p=1$"), "{phc}");
        assert!(verify("correct horse", &phc));
        assert!(!verify("correct mule", &phc));
        assert!(!verify("correct horse", "not a hash"));
    }

    #[test]
    fn a_password_has_8_to_1024_bytes() {
        assert!(check_password("1234567").is_err());
        assert!(check_password("12345678").is_ok());
        assert!(check_password(&"x".repeat(1024)).is_ok());
        assert!(check_password(&"x".repeat(1025)).is_err());
    }
}
