//! Finds the entries of pools that are probably meant for a slave, but do not match its id.
//!
//! For example, a pool may list `web-1`, while the slave has a GUID as its id and `Web-1.example.com` as its label.
//!
//! Pools match only ids, so the slave's usage would not be counted in that pool.

use quartermaster_core::domain::accounting::notice::{self, NoticeKey, NoticeKind};
use quartermaster_core::domain::pool::Pool;
use quartermaster_core::domain::slave::{Slave, pattern};
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::usage::placement::{chosen_pool, pool_by_pattern};
use quartermaster_core::projection::slave::host_name::other_pool;
use quartermaster_presentation::health::{Advice, Fact, Finding, kinds, option, with_name};

use crate::native::schema::{Remedy, Topic};

/// Maximum time since a slave's last report. After that, it has probably been retired.
const MAX_IDLE_MS: u64 = 3 * 86_400_000;
/// Maximum number of slaves that are examined, because every page of the console asks for these items.
const MAX_EXAMINED: usize = 50_000;

/// Returns a warning for each slave that a pool lists only by its label or in another spelling.
pub(in crate::native) fn entry_findings(state: &State) -> impl Iterator<Item = Finding<'_>> {
    let listings = Listings::new(state);
    let limit = if state.pools.by_slave.is_empty() { 0 } else { MAX_EXAMINED };
    let active = state.slaves.values().filter(|slave| slave.last_report.plus_ms(MAX_IDLE_MS) > state.now);
    active.take(limit).filter_map(move |slave| {
        let (pool, name) = listings.intended_pool(slave)?;
        let warning = Fact::new(kinds::POOL_ENTRY_UNMATCHED, Topic::Pool).about(&pool.name).also_about(&slave.id);
        Some(warning.worded(move || {
            let entry = pool.members.named.iter().find(|entry| pattern::matches(entry, &name));
            let entry = pattern::written(entry.map_or(name.as_str(), |entry| entry.as_str()));
            let part = if name == slave.label.as_str() { "the label" } else { "another spelling" };
            let text = format!("pool {} lists {entry}, which matches only {part} of slave {}", pool.name, slave.id);

            let step = "move the slave into the pool; pools match a slave's exact id, and never its label";
            let command = with_name("slave move", &slave.id, &option("--to", &pool.name));
            (text, Advice::new(step, &command).offer(Remedy::MoveSlave, &slave.id))
        }))
    })
}

/// Returns a warning for each host that a pool names, but that reports under another id.
pub(in crate::native) fn host_findings(state: &State) -> impl Iterator<Item = Finding<'_>> {
    let listings = Listings::new(state);
    notice::all(state).filter(|stored| stored.notice.kind == NoticeKind::HostName).filter_map(move |stored| {
        let NoticeKey { slave, subject: host, .. } = &stored.notice.key;
        let pool = &other_pool(state, slave, host)?.name;

        // A slave that has the host name as its label is already listed.
        let labeled = state.slaves.get(slave).filter(|slave| slave.label == *host);
        if labeled.is_some_and(|slave| listings.intended_pool(slave).is_some()) {
            return None;
        }

        Some(Fact::new(kinds::HOST_NAME_MISMATCH, Topic::Slave).about(slave).worded(move || {
            let text =
                format!("pool {pool} matches the host {host}, but gets none of its usage: it reports as slave {slave}");
            let step = format!(
                "set `slave` to {host} in the agent's configuration on that host, check that its user may report for \
                 that name, and restart the agent"
            );
            (text, Advice::new(&step, ""))
        }))
    })
}

/// The pools' lists of slaves, prepared for looking up many names.
struct Listings<'a> {
    state: &'a State,
    /// The sorted prefixes of the active pools' patterns. None starts with another, so a name can match only the
    /// closest one before it.
    prefixes: Vec<&'a str>,
}

impl<'a> Listings<'a> {
    fn new(state: &'a State) -> Listings<'a> {
        let all = state.pools.patterns.within("").map(|prefix| prefix.as_str());
        let mut prefixes: Vec<&str> = all.filter(|prefix| pool_by_pattern(state, prefix).is_some()).collect();
        prefixes.dedup_by(|later, earlier| later.starts_with(*earlier));
        Listings { state, prefixes }
    }

    /// Returns true if an active pool lists the name or a pattern for it. That is much cheaper than finding the pool.
    fn has(&self, name: &str) -> bool {
        let before = &self.prefixes[..self.prefixes.partition_point(|prefix| *prefix <= name)];
        before.last().is_some_and(|prefix| name.starts_with(prefix))
            || (self.state.pools.by_slave.contains_key(name) && chosen_pool(self.state, name, "").is_some())
    }

    /// If no pool lists a slave, returns the pool that lists its label, or the label in lower case and without a domain.
    /// Also returns the name that matched.
    fn intended_pool(&self, slave: &Slave) -> Option<(&'a Pool, String)> {
        if self.has(&slave.id) {
            return None;
        }

        let short = slave.label.split('.').next().unwrap_or_default().to_ascii_lowercase();
        for name in [slave.label.as_str(), short.as_str()] {
            // If a slave has this name as its id, the entry is meant for that one.
            if name != slave.id
                && self.has(name)
                && let Some(pool) = chosen_pool(self.state, name, "")
                && slave.pool != Some(pool.uid)
                && !self.state.slaves.contains_key(name)
            {
                return Some((pool, name.to_owned()));
            }
        }
        None
    }
}
