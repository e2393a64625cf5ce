//! Cache of recently verified passwords, so that Basic authentication on every request costs microseconds.
//!
//! The cache holds a keyed hash over user, stored password hash and password. Without this process' random key the hash
//! reveals nothing. A changed password has another stored hash, so the cache needs no invalidation. The hash does not
//! use the password's version: a user that is deleted and created again begins at the same version with another
//! password.

use std::collections::{HashMap, HashSet};
use std::future::Future;
use std::sync::{Arc, Mutex, PoisonError};

use aws_lc_rs::hmac;
use aws_lc_rs::rand::SystemRandom;
use tokio::sync::OnceCell;

use super::AuthError;

/// Entries of one generation; two generations are kept.
const GENERATION: usize = 8_192;

/// A keyed hash over a user, the stored hash of its password, and a given password.
pub(super) type CacheKey = [u8; 32];
/// Running checks by their cache key.
type Running = Mutex<HashMap<CacheKey, Arc<OnceCell<bool>>>>;

pub(super) struct PasswordCache {
    /// `None` when the machine had no randomness: then nothing is cached.
    key: Option<hmac::Key>,
    seen: Mutex<Generations>,
    running: Running,
}

#[derive(Default)]
struct Generations {
    young: HashSet<CacheKey>,
    old: HashSet<CacheKey>,
}

impl Default for PasswordCache {
    fn default() -> PasswordCache {
        let key = hmac::Key::generate(hmac::HMAC_SHA256, &SystemRandom::new()).ok();
        PasswordCache { key, seen: Mutex::default(), running: Mutex::default() }
    }
}

impl PasswordCache {
    /// The cache key of this user, stored hash and password; `None` without randomness.
    pub(super) fn cache_key(&self, user: &str, stored: &str, password: &str) -> Option<CacheKey> {
        let mut context = hmac::Context::with_key(self.key.as_ref()?);
        // Lengths go first, so that no two triples give the same bytes.
        for part in [user, stored] {
            context.update(&(part.len() as u64).to_be_bytes());
            context.update(part.as_bytes());
        }
        context.update(password.as_bytes());
        context.sign().as_ref().try_into().ok()
    }

    pub(super) fn contains(&self, key: &CacheKey) -> bool {
        let mut seen = self.seen.lock().unwrap_or_else(PoisonError::into_inner);
        if seen.young.contains(key) {
            return true;
        }
        let known = seen.old.remove(key);
        if known {
            seen.insert(*key);
        }
        known
    }

    pub(super) fn insert(&self, key: CacheKey) {
        self.seen.lock().unwrap_or_else(PoisonError::into_inner).insert(key);
    }

    /// Checks a password only once for all concurrent requests that send it: they all wait for the same result.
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
    running: &'a Running,
    key: CacheKey,
    result: Arc<OnceCell<bool>>,
}

impl SharedCheck<'_> {
    fn join(running: &Running, key: CacheKey) -> SharedCheck<'_> {
        let result = running.lock().unwrap_or_else(PoisonError::into_inner).entry(key).or_default().clone();
        SharedCheck { running, key, result }
    }
}

impl Drop for SharedCheck<'_> {
    /// The last request removes the check, whether or not there is a result.
    fn drop(&mut self) {
        let mut running = self.running.lock().unwrap_or_else(PoisonError::into_inner);
        // Released under the lock: two requests that end at once would otherwise each leave the removal to the other.
        let is_last = Arc::strong_count(&std::mem::take(&mut self.result)) == 2;
        if is_last {
            running.remove(&self.key);
        }
    }
}

impl Generations {
    fn insert(&mut self, key: CacheKey) {
        if self.young.len() >= GENERATION {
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
        for version in 0..3 * GENERATION {
            cache.insert(key_of(&cache, "ann", &version.to_string(), "correct horse"));
        }
        let seen = cache.seen.lock().expect("nobody panicked");
        assert!(seen.young.len() + seen.old.len() <= 2 * GENERATION);
    }

    #[tokio::test]
    async fn ten_thousand_who_bring_the_same_password_have_it_checked_once() {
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
        assert!(cache.running.lock().expect("nobody panicked").is_empty(), "nothing is left of them");
    }
}
