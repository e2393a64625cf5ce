//! Host name resolution that tolerates a slow or failing name server.
//!
//! The system resolver waits 5 seconds for a dead name server before it tries the next one. That is longer than our
//! connect timeout. Each lookup therefore runs on its own thread and continues after its caller gives up, and a name's
//! last known addresses are used until a lookup succeeds.
//!
//! An answer can also be wrong. The last address at which a host proved its identity therefore remains a candidate
//! until another one does.
//!
//! Callers report such an address with [`Resolver::confirm`], and one that has failed with [`Resolver::demote`]. If a
//! lookup returns A and B, and C was confirmed earlier, they are tried in the order A, B, C. After A is demoted, the
//! order is B, C, A. Each name's entry is held in a `watch` channel, so that callers can wait for its lookup to end.

use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs as _};
use std::sync::{Arc, LazyLock};
use std::time::Duration;
use std::{fmt, io};

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, timeout, timeout_at};

mod connect;
#[cfg(test)]
mod tests;

pub use connect::{Failures, first_success};

/// Time to wait for a lookup if earlier addresses are known. A working name server responds faster than this, so a
/// changed address is used immediately.
const FRESH_ANSWER_TIMEOUT: Duration = Duration::from_millis(250);
/// Minimum time between two lookups of the same name.
const LOOKUP_PAUSE: Duration = Duration::from_secs(1);
/// How long a failed address is tried last. A host's new address may fail at first, while its old one still responds.
const DEMOTION_TIME: Duration = Duration::from_secs(300);
/// A lookup that takes this long has probably timed out on a name server.
const SLOW_LOOKUP: Duration = Duration::from_secs(2);
/// Maximum number of cached names. This is several times the number of sources that an agent can have.
const MAX_NAMES: usize = 4_096;

type Lookup = dyn Fn(&str) -> io::Result<Vec<SocketAddr>> + Send + Sync;

/// Returns the resolver of this process, which asks the operating system.
#[must_use]
pub fn resolver() -> &'static Resolver {
    static SYSTEM: LazyLock<Resolver> =
        LazyLock::new(|| Resolver::new(|host| Ok((host, 0).to_socket_addrs()?.collect())));
    &SYSTEM
}

/// Returns the host name in `HOST:PORT`, or `None` for an IP address.
#[must_use]
pub fn host_name(address: &str) -> Option<&str> {
    let (host, _port) = address.rsplit_once(':')?;
    is_name(host).then_some(host)
}

/// Returns true if `host` is a name rather than an IP address.
#[must_use]
pub fn is_name(host: &str) -> bool {
    !host.starts_with('[') && host.parse::<IpAddr>().is_err()
}

/// A caching resolver that runs at most one lookup per name at a time.
pub struct Resolver {
    lookup: Arc<Lookup>,
    names: Mutex<HashMap<String, watch::Sender<HostEntry>>>,
}

/// The cached state of one name.
#[derive(Debug, Default)]
struct HostEntry {
    /// The addresses from the last successful lookup, with port 0.
    addresses: Vec<SocketAddr>,
    /// The last address that worked, with port 0.
    confirmed: Option<SocketAddr>,
    /// The addresses to try last, with the most recent failure at the end.
    demoted: Vec<(IpAddr, Instant)>,
    /// Start time of the lookup in progress.
    running_since: Option<Instant>,
    /// End time of the last lookup.
    ended: Option<Instant>,
    /// The problem with the last lookup, if any.
    problem: Option<Problem>,
}

/// A problem with the lookups of a name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Problem {
    /// Lookups take several seconds.
    Slow,
    /// The last lookup failed for the given reason.
    Failed(String),
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Problem::Slow => write!(f, "the lookup takes more than {} s", SLOW_LOOKUP.as_secs()),
            Problem::Failed(reason) => f.write_str(reason),
        }
    }
}

impl Resolver {
    /// Creates a resolver that calls `lookup`, which may block.
    pub fn new(lookup: impl Fn(&str) -> io::Result<Vec<SocketAddr>> + Send + Sync + 'static) -> Resolver {
        Resolver { lookup: Arc::new(lookup), names: Mutex::default() }
    }

    /// Returns the socket addresses for `HOST:PORT`. See [`Resolver::resolve`].
    ///
    /// # Errors
    /// Fails if the address is invalid, and in the same cases as [`Resolver::resolve`].
    pub async fn resolve_address(&self, address: &str, max_wait: Duration) -> io::Result<Vec<SocketAddr>> {
        if let Ok(literal) = address.parse() {
            return Ok(vec![literal]);
        }

        let parts = address.rsplit_once(':').and_then(|(host, port)| Some((host, port.parse().ok()?)));
        let (host, port) = parts.ok_or_else(|| io::Error::new(io::ErrorKind::InvalidInput, "expected HOST:PORT"))?;
        let mut addresses = self.resolve(host, max_wait).await?;
        addresses.iter_mut().for_each(|address| address.set_port(port));
        Ok(addresses)
    }

    /// Returns the addresses of a host, with port 0: those of a new lookup if that is quick, or else the last ones.
    /// The last address that worked is always included. The addresses are in the order in which to try them.
    ///
    /// # Errors
    /// Fails if no earlier addresses are known and the lookup fails or takes longer than `max_wait`. A timeout has the
    /// kind [`io::ErrorKind::TimedOut`], and a later call can still get the result.
    pub async fn resolve(&self, host: &str, max_wait: Duration) -> io::Result<Vec<SocketAddr>> {
        let mut entry = self.start_lookup(host).subscribe();
        let (running_since, is_known) = {
            let entry = entry.borrow();
            (entry.running_since, !entry.addresses.is_empty())
        };

        if let Some(began) = running_since {
            let ended = async { drop(entry.wait_for(|entry| entry.running_since != running_since).await) };
            // With earlier addresses to fall back on, wait only briefly, counted from the start of the lookup. A
            // timeout is not an error here, because the code below uses whatever is known by then.
            let _in_time = if is_known {
                timeout_at(began + FRESH_ANSWER_TIMEOUT.min(max_wait), ended).await
            } else {
                timeout(max_wait, ended).await
            };
        }

        let entry = entry.borrow();
        match &entry.problem {
            _ if !entry.addresses.is_empty() => Ok(entry.candidates()),
            Some(Problem::Failed(reason)) => Err(io::Error::other(format!("cannot resolve {host}: {reason}"))),
            Some(Problem::Slow) | None => {
                Err(io::Error::new(io::ErrorKind::TimedOut, format!("cannot resolve {host}: the lookup timed out")))
            }
        }
    }

    /// Starts a background lookup, unless one is in progress or has just finished.
    pub fn refresh(&self, host: &str) {
        self.start_lookup(host);
    }

    /// Sets the addresses that an earlier process has found, unless there are newer ones. The first one is taken to be
    /// the last that worked.
    pub fn remember(&self, host: &str, addresses: &[IpAddr]) {
        self.entry(host).send_modify(|entry| {
            if entry.addresses.is_empty() {
                entry.addresses = addresses.iter().map(|&ip| SocketAddr::new(ip, 0)).collect();
                entry.confirmed = entry.addresses.first().copied();
            }
        });
    }

    /// Records that the host has proved its identity at this address.
    pub fn confirm(&self, host: &str, mut address: SocketAddr) {
        address.set_port(0);
        self.entry(host).send_modify(|entry| {
            entry.confirmed = Some(address);
            entry.demoted.retain(|(ip, _)| *ip != address.ip());
        });
    }

    /// Returns the last address of a host that worked.
    #[must_use]
    pub fn confirmed(&self, host: &str) -> Option<IpAddr> {
        self.entry(host).borrow().confirmed.map(|address| address.ip())
    }

    /// Moves an address that has failed to the end of the order, for callers that try one address at a time.
    pub fn demote(&self, host: &str, failed: IpAddr) {
        self.entry(host).send_modify(|entry| {
            let candidates = entry.candidates();
            entry.demoted.retain(|(ip, _)| *ip != failed && candidates.iter().any(|address| address.ip() == *ip));
            entry.demoted.push((failed, Instant::now()));
        });
    }

    /// Returns the same addresses as [`Resolver::resolve`], without a lookup.
    #[must_use]
    pub fn known(&self, host: &str) -> Vec<IpAddr> {
        self.entry(host).borrow().candidates().iter().map(SocketAddr::ip).collect()
    }

    /// Returns the current problem with a host's lookups, if any.
    #[must_use]
    pub fn problem(&self, host: &str) -> Option<Problem> {
        let entry = self.entry(host);
        let entry = entry.borrow();
        let is_overdue = entry.running_since.is_some_and(|began| began.elapsed() >= SLOW_LOOKUP);
        entry.problem.clone().or(is_overdue.then_some(Problem::Slow))
    }

    /// Returns a host's entry. If it is new and the cache is full, the entry with the oldest lookup is evicted.
    fn entry(&self, host: &str) -> watch::Sender<HostEntry> {
        let mut names = self.names.lock();
        if let Some(entry) = names.get(host) {
            return entry.clone();
        }

        if names.len() >= MAX_NAMES {
            let last_use = |entry: &HostEntry| entry.running_since.or(entry.ended);
            let oldest = names.iter().min_by_key(|(_, entry)| last_use(&entry.borrow())).map(|(host, _)| host.clone());
            names.remove(&oldest.unwrap_or_default());
        }
        names.entry(host.to_owned()).or_default().clone()
    }

    fn start_lookup(&self, host: &str) -> watch::Sender<HostEntry> {
        let entry = self.entry(host);
        let is_due = entry.send_if_modified(|entry| {
            let is_due =
                entry.running_since.is_none() && entry.ended.is_none_or(|ended| ended.elapsed() >= LOOKUP_PAUSE);
            if is_due {
                entry.running_since = Some(Instant::now());
            }
            is_due
        });

        if is_due {
            let lookup = Arc::clone(&self.lookup);
            let host = host.to_owned();
            let shared_entry = entry.clone();
            // Avoid tokio's blocking pool: a runtime waits for it at shutdown, which would delay the exit of every
            // command.
            let thread = std::thread::Builder::new().name("lookup".to_owned()).spawn(move || {
                let result = lookup(&host);
                shared_entry.send_modify(|entry| entry.finish(result));
            });
            if let Err(error) = thread {
                entry.send_modify(|entry| entry.finish(Err(error)));
            }
        }
        entry
    }
}

impl HostEntry {
    /// Returns the addresses in the order in which to try them: the confirmed one first, and demoted ones last.
    fn candidates(&self) -> Vec<SocketAddr> {
        let mut candidates = self.addresses.clone();
        candidates.sort_by_key(|address| Some(*address) != self.confirmed);
        // An address that the name no longer has is only a fallback, so that a host can move while it still responds.
        candidates.extend(self.confirmed.filter(|confirmed| !self.addresses.contains(confirmed)));

        // `None` sorts first and the sort is stable, so only demoted addresses move.
        candidates.sort_by_key(|address| {
            self.demoted.iter().position(|(ip, at)| *ip == address.ip() && at.elapsed() < DEMOTION_TIME)
        });
        candidates
    }

    fn finish(&mut self, result: io::Result<Vec<SocketAddr>>) {
        let was_slow = self.running_since.take().is_some_and(|began| began.elapsed() >= SLOW_LOOKUP);
        self.ended = Some(Instant::now());
        self.problem = match result {
            Ok(addresses) if addresses.is_empty() => Some(Problem::Failed("no addresses found".to_owned())),
            Ok(addresses) => {
                self.addresses = addresses;
                was_slow.then_some(Problem::Slow)
            }
            Err(error) => {
                let reason = error.to_string();
                Some(Problem::Failed(reason.trim_start_matches("failed to lookup address information: ").to_owned()))
            }
        };
    }
}
