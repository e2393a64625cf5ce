//! Password hashing with argon2id: a limited number at a time, with the same cost whether or not the user exists.

use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use argon2::password_hash::{PasswordHasher as _, PasswordVerifier as _, phc::PasswordHash};
use argon2::{Algorithm, Argon2, Params, Version};
use quartermaster_core::domain::name::Name;
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::AuthError;

/// How a password begins that the console made up. The console takes it only together with a new one.
pub const ONE_TIME: &str = "one-time-";
/// Shortest password, in bytes.
pub const MIN_PASSWORD_BYTES: usize = 8;
/// Longest password, in bytes: a longer one would only cost time.
pub const MAX_PASSWORD_BYTES: usize = 1024;
/// How many hashes run at once: each takes a core and 19 MiB.
const RUNNING: usize = 2;
/// How many requests may wait for a hash; further ones are refused because the node is busy. This is a quarter of the
/// connections that one address may have. At 25 ms each on two threads the last one waits for 3 s, well within a
/// request's deadline.
const WAITING: usize = 256;
/// Longest wait for a hash on an overloaded machine: as long as a request may take.
const MOST_WAIT: Duration = Duration::from_secs(30);
/// The nice value of the hashing threads. First logins must not slow down requests with a token or a recently verified
/// password.
const NICE: i32 = 10;

/// OWASP's second recommendation: 19 MiB, two passes, one lane.
fn argon2() -> Argon2<'static> {
    let params = Params::new(19_456, 2, 1, None).expect("these parameters are within argon2's bounds");
    Argon2::new(Algorithm::Argon2id, Version::V0x13, params)
}

/// Why a password cannot be set.
#[derive(Debug, thiserror::Error)]
pub enum PasswordError {
    /// It has so many bytes, which are too few or too many.
    #[error("a password has {MIN_PASSWORD_BYTES} to {MAX_PASSWORD_BYTES} bytes, this one has {0}")]
    Length(usize),
    /// The machine has no randomness or memory for its hash.
    #[error("the password could not be hashed: {0}")]
    Hash(argon2::password_hash::Error),
}

/// Checks that a password may be set.
///
/// # Errors
/// When it is too short or too long.
pub const fn check(password: &str) -> Result<(), PasswordError> {
    match password.len() {
        MIN_PASSWORD_BYTES..=MAX_PASSWORD_BYTES => Ok(()),
        bytes => Err(PasswordError::Length(bytes)),
    }
}

/// The PHC string of a password. Takes tens of milliseconds of a core.
///
/// # Errors
/// When the machine has no randomness or memory for it.
pub fn hash(password: &str) -> Result<String, PasswordError> {
    argon2().hash_password(password.as_bytes()).map(|hash| hash.to_string()).map_err(PasswordError::Hash)
}

/// Whether a password belongs to a PHC string.
#[must_use]
pub fn verify(password: &str, hash: &str) -> bool {
    PasswordHash::new(hash).is_ok_and(|hash| argon2().verify_password(password.as_bytes(), &hash).is_ok())
}

type Job = Box<dyn FnOnce() + Send>;

/// Runs argon2 on its own threads, in the order of the requests.
pub(super) struct Hasher {
    queue: SyncSender<Job>,
    dummy_hash: Arc<OnceLock<Name>>,
}

impl Default for Hasher {
    fn default() -> Hasher {
        let (queue, jobs) = sync_channel(WAITING);
        let jobs = Arc::new(Mutex::new(jobs));
        for number in 1..=RUNNING {
            let jobs = jobs.clone();
            let thread = std::thread::Builder::new().name(format!("passwords-{number}"));
            if let Err(error) = thread.spawn(move || run_jobs(&jobs)) {
                tracing::error!(%error, "could not start a thread for password hashing");
            }
        }
        Hasher { queue, dummy_hash: Arc::default() }
    }
}

/// Runs one job after the other until no sender is left.
fn run_jobs(jobs: &Mutex<Receiver<Job>>) {
    // elsewhere it would hold for all threads
    if cfg!(target_os = "linux")
        && let Err(error) = rustix::process::setpriority_process(None, NICE)
    {
        tracing::debug!(%error, "could not lower the priority of password hashing");
    }
    loop {
        let job = jobs.lock().unwrap_or_else(PoisonError::into_inner).recv();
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
            // The request may have ended while the job waited: then the job is skipped.
            if !done.is_closed() && done.send(work()).is_err() {
                tracing::debug!("a password was hashed or checked, but its request had ended");
            }
        });
        self.queue.try_send(job).map_err(|_full| AuthError::Busy)?;
        let done = timeout(MOST_WAIT, result).await.map_err(|_elapsed| AuthError::Busy)?;
        done.map_err(|_stopping| AuthError::Busy)
    }

    /// Hashes a new password.
    pub(super) async fn hash(&self, password: String) -> Result<Name, AuthError> {
        self.run(move || hash(&password)).await?.map(Name::from).map_err(|error| {
            tracing::error!(%error, "a password could not be hashed");
            AuthError::Busy
        })
    }

    /// Checks a password against a hash. An unknown user has none: a dummy hash is checked, which takes the same time.
    /// `before` runs when the job's turn has come, and may refuse it. `wrong` runs after a wrong password, before the
    /// next job. So thousands of guesses that arrive at once are not all checked.
    pub(super) async fn verify<T: Send + 'static>(
        &self,
        password: &str,
        hash: Option<Name>,
        before: impl FnOnce() -> Result<(), AuthError> + Send + 'static,
        wrong: impl FnOnce() -> T + Send + 'static,
    ) -> Result<Option<T>, AuthError> {
        let (password, dummy_hash) = (password.to_owned(), self.dummy_hash.clone());
        self.run(move || {
            before()?;
            let known = hash.is_some();
            let fallback = || self::hash("nobody has this password").unwrap_or_default().into();
            let hash = hash.unwrap_or_else(|| dummy_hash.get_or_init(fallback).clone());
            let right = verify(&password, &hash) && known;
            Ok(if right { None } else { Some(wrong()) })
        })
        .await?
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn so_many_wait_and_no_more() {
        let hasher = Hasher::default();
        let (go, gate) = sync_channel::<()>(0);
        let gate = Arc::new(Mutex::new(gate));
        let blocked = || {
            let gate = gate.clone();
            Box::pin(hasher.run(move || gate.lock().expect("nobody panics").recv().is_err()))
        };
        let jobs = RUNNING + WAITING;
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
    fn a_password_belongs_to_its_own_hash_only() {
        let phc = hash("correct horse").expect("hashes");
        assert!(phc.starts_with("$argon2id$v=19$m=19456,t=2,p=1$"), "{phc}");
        assert!(verify("correct horse", &phc));
        assert!(!verify("correct mule", &phc));
        assert!(!verify("correct horse", "not a hash"));
    }

    #[test]
    fn a_password_has_8_to_1024_bytes() {
        assert!(check("1234567").is_err());
        assert!(check("12345678").is_ok());
        assert!(check(&"x".repeat(1024)).is_ok());
        assert!(check(&"x".repeat(1025)).is_err());
    }
}
