//! Request metrics. Looking up a series by its labels costs more than updating it, so each series is cached.

use std::collections::BTreeMap;
use std::hash::Hash;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use ::metrics::{Counter, Histogram, counter, histogram};
use foldhash::HashMap;
use parking_lot::RwLock;
use quartermaster_core::domain::pool::{PoolUid, Pools};
use quartermaster_replica::metrics;

/// The labels of a request. Their combinations are bounded by the routes, methods and status codes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Kind {
    pub dialect: &'static str,
    /// The path's template.
    pub route: &'static str,
    /// The method, from a bounded set.
    pub method: &'static str,
    /// The status.
    pub code: u16,
}

/// A cache of the series that have been used.
#[derive(Default)]
pub struct RequestMetrics {
    requests: SeriesCache<Kind, (Counter, Histogram)>,
    reports: SeriesCache<&'static str, Counter>,
    /// Bytes per pool. The registry is not used, since it cannot drop deleted pools.
    bytes: SeriesCache<Option<PoolUid>, PoolSeries>,
}

struct PoolSeries {
    stack: String,
    pool: String,
    bytes: AtomicU64,
}

/// Clients do not choose the keys, so the hash only needs to be quick.
struct SeriesCache<K, V>(RwLock<HashMap<K, V>>);

impl<K, V> Default for SeriesCache<K, V> {
    fn default() -> SeriesCache<K, V> {
        SeriesCache(RwLock::default())
    }
}

impl<K: Hash + Eq, V> SeriesCache<K, V> {
    /// Updates the series for `key`, creating it on first use.
    fn with(&self, key: K, make: impl FnOnce() -> V, update: impl FnOnce(&V)) {
        if let Some(series) = self.0.read().get(&key) {
            return update(series);
        }
        update(self.0.write().entry(key).or_insert_with(make));
    }
}

impl RequestMetrics {
    /// Counts a request and records how long it took.
    pub fn record_request(&self, kind: Kind, took: Duration) {
        let make = || {
            let Kind { dialect, route, method, code } = kind;
            let code = code.to_string();
            (
                counter!(
                    metrics::HTTP_REQUESTS,
                    "dialect" => dialect, "route" => route, "method" => method, "code" => code
                ),
                histogram!(metrics::HTTP_REQUEST_DURATION, "dialect" => dialect, "route" => route),
            )
        };
        self.requests.with(kind, make, |(requests, duration)| {
            requests.increment(1);
            duration.record(took.as_secs_f64());
        });
    }

    /// Counts usage reports with the same result.
    pub fn record_reports(&self, result: &'static str, count: usize) {
        let make = || counter!(metrics::USAGE_REPORTS, "result" => result);
        self.reports.with(result, make, |reports| reports.increment(count as u64));
    }

    /// Counts bytes in a pool, or in none. `names` returns the names of stack and pool, which never change for a pool.
    pub fn record_bytes(&self, pool: Option<PoolUid>, bytes: u64, names: impl FnOnce() -> (String, String)) {
        let make = || {
            let (stack, pool) = names();
            PoolSeries { stack, pool, bytes: AtomicU64::new(0) }
        };
        self.bytes.with(pool, make, |series| {
            series.bytes.fetch_add(bytes, Ordering::Relaxed);
        });
    }

    /// Returns the counted bytes by stack and pool, and drops the series of deleted pools.
    pub fn bytes_by_pool(&self, pools: &Pools) -> BTreeMap<Vec<String>, f64> {
        // A pool that was created after this state was read must keep its series too.
        let exists = |uid| uid >= pools.next || pools.names.contains_key(&uid);
        self.bytes.0.write().retain(|pool, _| pool.is_none_or(exists));

        let mut sums = BTreeMap::new();
        for PoolSeries { stack, pool, bytes } in self.bytes.0.read().values() {
            *sums.entry(vec![stack.clone(), pool.clone()]).or_default() +=
                metrics::value(bytes.load(Ordering::Relaxed));
        }
        sums
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deleting_a_pool_drops_its_series() {
        let metrics = RequestMetrics::default();
        for (uid, name) in [(None, ""), (Some(1), "deleted"), (Some(2), "kept"), (Some(2), "kept"), (Some(3), "new")] {
            metrics.record_bytes(uid, 5, || (String::new(), name.to_owned()));
        }
        let mut pools = Pools { next: 3, ..Pools::default() };
        pools.names.insert(2, "kept".into());
        let series = metrics.bytes_by_pool(&pools).into_iter().map(|(labels, bytes)| format!("{} {bytes}", labels[1]));
        assert_eq!(series.collect::<Vec<_>>(), [" 5", "kept 10", "new 5"]);
    }
}
