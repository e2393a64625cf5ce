//! Cache of recently verified passwords, so that Basic authentication on every request costs microseconds.
//!
//! Each entry is an HMAC of the user name, the stored password hash and the password, under a random key that never
//! leaves this process. Changing a password changes the stored hash, so the cache needs no invalidation. Using the
//! password's version number instead would not be safe: a user that is deleted and recreated starts at the same version
//! again.

use std::collections::{HashMap, HashSet};
use std::future::Future;
use std::sync::Arc;

use aws_lc_rs::hmac;
use aws_lc_rs::rand::SystemRandom;
use parking_lot::Mutex;
use tokio::sync::OnceCell;

use super::AuthError;

/// Maximum number of entries in each of the two generations. One generation has room for every user.
const MAX_GENERATION_SIZE: usize = 16_384;

/// An HMAC of the user name, the stored password hash and the submitted password.
pub(super) type CacheKey = [u8; 32];
/// The checks in progress, by cache key.
type RunningChecks = Mutex<HashMap<CacheKey, Arc<OnceCell<bool>>>>;

pub(super) struct PasswordCache {
    /// `None` if no random key could be generated, which disables the cache.
    key: Option<hmac::Key>,
    verified: Mutex<Generations>,
    running: RunningChecks,
}

/// An approximation of an LRU set. When `young` is full, it replaces `old`. Using an old key makes it young again.
#[derive(Default)]
struct Generations {
    young: HashSet<CacheKey>,
    old: HashSet<CacheKey>,
}

impl Default for PasswordCache {
    fn default() -> PasswordCache {
        let key = hmac::Key::generate(hmac::HMAC_SHA256, &SystemRandom::new()).ok();
        PasswordCache { key, verified: Mutex::default(), running: Mutex::default() }
    }
}

impl PasswordCache {
    /// Returns the cache key, or `None` if the cache is disabled.
    pub(super) fn cache_key(&self, user: &str, stored: &str, password: &str) -> Option<CacheKey> {
        let mut context = hmac::Context::with_key(self.key.as_ref()?);
        // Length prefixes keep different inputs from producing the same bytes.
        for part in [user, stored] {
            context.update(&(part.len() as u64).to_be_bytes());
            context.update(part.as_bytes());
        }
        context.update(password.as_bytes());
        context.sign().as_ref().try_into().ok()
    }

    pub(super) fn contains(&self, key: &CacheKey) -> bool {
        let mut verified = self.verified.lock();
        if verified.young.contains(key) {
            return true;
        }
        let is_cached = verified.old.remove(key);
        if is_cached {
            verified.insert(*key);
        }
        is_cached
    }

    pub(super) fn insert(&self, key: CacheKey) {
        self.verified.lock().insert(key);
    }

    /// Runs `check` once for all concurrent requests with the same key, and gives each of them the result.
    pub(super) async fn check_once<F>(&self, key: CacheKey, check: impl FnOnce() -> F) -> Result<bool, AuthError>
    where
        F: Future<Output = Result<bool, AuthError>>,
    {
        let shared = SharedCheck::join(&self.running, key);
        shared.result.get_or_try_init(check).await.copied()
    }
}

/// A running check, shared by all requests that wait for it.
struct SharedCheck<'a> {
    running: &'a RunningChecks,
    key: CacheKey,
    result: Arc<OnceCell<bool>>,
}

impl SharedCheck<'_> {
    fn join(running: &RunningChecks, key: CacheKey) -> SharedCheck<'_> {
        let result = running.lock().entry(key).or_default().clone();
        SharedCheck { running, key, result }
    }
}

impl Drop for SharedCheck<'_> {
    /// Removes the check when its last waiter is dropped, even if it has not finished.
    fn drop(&mut self) {
        let mut running = self.running.lock();
        // Drop the reference under the lock. Otherwise two requests that end together could each see the other's
        // reference, and neither would remove the check. The last two references are ours and the map's.
        let is_last = Arc::strong_count(&std::mem::take(&mut self.result)) == 2;
        if is_last {
            running.remove(&self.key);
        }
    }
}

impl Generations {
    fn insert(&mut self, key: CacheKey) {
        if self.young.len() >= MAX_GENERATION_SIZE {
            self.old = std::mem::take(&mut self.young);
        }
        self.young.insert(key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key_of(cache: &PasswordCache, user: &str, stored: &str, password: &str) -> CacheKey {
        cache.cache_key(user, stored, password).expect("the machine has randomness")
    }

    #[test]
    fn a_verified_password_is_known_until_another_is_stored() {
        let cache = PasswordCache::default();
        cache.insert(key_of(&cache, "ann", "$1", "correct horse"));
        assert!(cache.contains(&key_of(&cache, "ann", "$1", "correct horse")));
        assert!(!cache.contains(&key_of(&cache, "ann", "$2", "correct horse")));
        assert!(!cache.contains(&key_of(&cache, "bob", "$1", "correct horse")));
        assert!(!cache.contains(&key_of(&cache, "ann", "$1", "correct mule")));
    }

    #[test]
    fn the_memory_is_bounded() {
        let cache = PasswordCache::default();
        for version in 0..3 * MAX_GENERATION_SIZE {
            cache.insert(key_of(&cache, "ann", &version.to_string(), "correct horse"));
        }
        let verified = cache.verified.lock();
        assert!(verified.young.len() + verified.old.len() <= 2 * MAX_GENERATION_SIZE);
    }

    #[tokio::test]
    async fn concurrent_checks_of_one_password_are_coalesced() {
        let cache = PasswordCache::default();
        let key = key_of(&cache, "ann", "$1", "correct horse");
        let (open, gate) = tokio::sync::watch::channel(false);
        let checks = std::sync::atomic::AtomicUsize::new(0);
        let one = || {
            let mut gate = gate.clone();
            let checks = &checks;
            cache.check_once(key, move || async move {
                checks.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
                gate.wait_for(|open| *open).await.map(|_| true).map_err(|_closed| AuthError::Busy)
            })
        };
        let all = futures_util::future::join_all((0..10_000).map(|_| one()));
        let (answers, _) = tokio::join!(all, async { open.send_replace(true) });
        assert!(answers.iter().all(|answer| *answer == Ok(true)));
        assert_eq!(checks.into_inner(), 1);
        assert!(cache.running.lock().is_empty(), "nothing is left of them");
    }
}
