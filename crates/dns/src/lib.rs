//! Name lookups that outlast a slow or failing name server.
//!
//! The system's resolver waits 5 seconds for a dead name server before it asks the next one, which is longer than a
//! connection may take. So a lookup runs in a thread of its own and goes on when its caller gives up, and the last
//! addresses of a name are used until there are newer ones. An outdated address is harmless, because TLS verifies who
//! answers there.

use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs as _};
use std::sync::{Arc, LazyLock, Mutex, PoisonError};
use std::time::Duration;
use std::{fmt, io};

use tokio::sync::watch;
use tokio::time::{Instant, timeout, timeout_at};

#[cfg(test)]
mod tests;

/// How long a lookup is waited for if there are addresses from an earlier one. A working name server answers sooner, so
/// a changed address is used at once.
const FRESH_ANSWER_TIMEOUT: Duration = Duration::from_millis(250);
/// The shortest time between two lookups of a name.
const LOOKUP_PAUSE: Duration = Duration::from_secs(1);
/// A lookup that takes this long has probably waited for a name server in vain.
const SLOW_LOOKUP: Duration = Duration::from_secs(2);
/// The most names that are remembered: several times the sources that an agent can have.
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

/// Returns whether a host is a name, and not an IP address.
#[must_use]
pub fn is_name(host: &str) -> bool {
    !host.starts_with('[') && host.parse::<IpAddr>().is_err()
}

/// Looks names up, one lookup for each name at a time, and remembers the answers.
pub struct Resolver {
    lookup: Arc<Lookup>,
    names: Mutex<HashMap<String, watch::Sender<Name>>>,
}

/// What is known about a name.
#[derive(Debug, Default)]
struct Name {
    /// From the last lookup that succeeded, with port 0.
    addresses: Vec<SocketAddr>,
    /// When the lookup that is under way began.
    running: Option<Instant>,
    /// When the last lookup ended.
    ended: Option<Instant>,
    /// What was wrong with it.
    problem: Option<Problem>,
}

/// What is wrong with the lookups of a name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Problem {
    /// They take seconds.
    Slow,
    /// The last one failed for this reason.
    Failed(String),
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Problem::Slow => write!(f, "it takes more than {} s", SLOW_LOOKUP.as_secs()),
            Problem::Failed(why) => f.write_str(why),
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
    /// If the address is invalid, or as [`Resolver::resolve`].
    pub async fn resolve_address(&self, address: &str, patience: Duration) -> io::Result<Vec<SocketAddr>> {
        if let Ok(literal) = address.parse() {
            return Ok(vec![literal]);
        }
        let parts = address.rsplit_once(':').and_then(|(host, port)| Some((host, port.parse().ok()?)));
        let (host, port) = parts.ok_or_else(|| io::Error::new(io::ErrorKind::InvalidInput, "expected HOST:PORT"))?;
        let mut addresses = self.resolve(host, patience).await?;
        addresses.iter_mut().for_each(|address| address.set_port(port));
        Ok(addresses)
    }

    /// Returns the addresses of a host, with port 0: those of a new lookup if that is quick, or else the last ones.
    ///
    /// # Errors
    /// If there are none from earlier, and the lookup fails or takes longer than `patience`. The latter has the kind
    /// [`io::ErrorKind::TimedOut`], and a later call can still get the answer.
    pub async fn resolve(&self, host: &str, patience: Duration) -> io::Result<Vec<SocketAddr>> {
        let mut name = self.start_lookup(host).subscribe();
        let (running, is_known) = {
            let name = name.borrow();
            (name.running, !name.addresses.is_empty())
        };
        if let Some(began) = running {
            let ended = async { drop(name.wait_for(|name| name.running != running).await) };
            // Either way, the result is whatever is known by then.
            let _in_time = if is_known {
                timeout_at(began + FRESH_ANSWER_TIMEOUT.min(patience), ended).await
            } else {
                timeout(patience, ended).await
            };
        }
        let name = name.borrow();
        match &name.problem {
            _ if !name.addresses.is_empty() => Ok(name.addresses.clone()),
            Some(Problem::Failed(why)) => Err(io::Error::other(format!("cannot resolve {host}: {why}"))),
            Some(Problem::Slow) | None => {
                Err(io::Error::new(io::ErrorKind::TimedOut, format!("cannot resolve {host}: no answer in time")))
            }
        }
    }

    /// Looks a host up in the background, unless that is under way or was just done.
    pub fn refresh(&self, host: &str) {
        self.start_lookup(host);
    }

    /// Sets the addresses that an earlier process has found, unless there are newer ones.
    pub fn remember(&self, host: &str, addresses: &[IpAddr]) {
        self.name(host).send_modify(|name| {
            if name.addresses.is_empty() {
                name.addresses = addresses.iter().map(|&ip| SocketAddr::new(ip, 0)).collect();
            }
        });
    }

    /// Returns the last addresses of a host, without a lookup.
    #[must_use]
    pub fn known(&self, host: &str) -> Vec<IpAddr> {
        self.name(host).borrow().addresses.iter().map(SocketAddr::ip).collect()
    }

    /// Returns what is wrong with the lookups of a host, if anything.
    #[must_use]
    pub fn problem(&self, host: &str) -> Option<Problem> {
        let name = self.name(host);
        let name = name.borrow();
        let is_overdue = name.running.is_some_and(|began| began.elapsed() >= SLOW_LOOKUP);
        name.problem.clone().or(is_overdue.then_some(Problem::Slow))
    }

    fn name(&self, host: &str) -> watch::Sender<Name> {
        let mut names = self.names.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(name) = names.get(host) {
            return name.clone();
        }
        if names.len() >= MAX_NAMES {
            let last_use = |name: &Name| name.running.or(name.ended);
            let oldest = names.iter().min_by_key(|(_, name)| last_use(&name.borrow())).map(|(host, _)| host.clone());
            names.remove(&oldest.unwrap_or_default());
        }
        names.entry(host.to_owned()).or_default().clone()
    }

    fn start_lookup(&self, host: &str) -> watch::Sender<Name> {
        let name = self.name(host);
        let is_due = name.send_if_modified(|name| {
            let is_due = name.running.is_none() && name.ended.is_none_or(|ended| ended.elapsed() >= LOOKUP_PAUSE);
            if is_due {
                name.running = Some(Instant::now());
            }
            is_due
        });
        if is_due {
            let (lookup, host, result) = (Arc::clone(&self.lookup), host.to_owned(), name.clone());
            // Not in tokio's blocking pool: a runtime waits for that when it ends, and so would every command.
            let thread = std::thread::Builder::new().name("lookup".to_owned()).spawn(move || {
                let found = lookup(&host);
                result.send_modify(|name| name.finish(found));
            });
            if let Err(error) = thread {
                name.send_modify(|name| name.finish(Err(error)));
            }
        }
        name
    }
}

impl Name {
    fn finish(&mut self, found: io::Result<Vec<SocketAddr>>) {
        let was_slow = self.running.take().is_some_and(|began| began.elapsed() >= SLOW_LOOKUP);
        self.ended = Some(Instant::now());
        self.problem = match found {
            Ok(addresses) if addresses.is_empty() => Some(Problem::Failed("it has no address".to_owned())),
            Ok(addresses) => {
                self.addresses = addresses;
                was_slow.then_some(Problem::Slow)
            }
            Err(error) => {
                let why = error.to_string();
                Some(Problem::Failed(why.trim_start_matches("failed to lookup address information: ").to_owned()))
            }
        };
    }
}
