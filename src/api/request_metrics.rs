//! Metrics of handled requests. Looking up a series by its labels costs more than counting, so each series is looked up
//! once and cached.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::{PoisonError, RwLock};
use std::time::Duration;

use ::metrics::{Counter, Histogram, counter, histogram};

use crate::domain::pool::PoolUid;
use crate::metrics;

/// The labels of a handled request. There are as many kinds as routes, methods and status codes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Kind {
    /// The dialect.
    pub dialect: &'static str,
    /// The path's template.
    pub route: &'static str,
    /// The method, from a bounded set.
    pub method: &'static str,
    /// The status.
    pub code: u16,
}

/// The series that were used before. There are never more of them than in the metrics registry.
#[derive(Default)]
pub struct RequestMetrics {
    requests: SeriesCache<Kind, (Counter, Histogram)>,
    reports: SeriesCache<&'static str, Counter>,
    bytes: SeriesCache<Option<PoolUid>, Counter>,
}

struct SeriesCache<K, V>(RwLock<HashMap<K, V>>);

impl<K, V> Default for SeriesCache<K, V> {
    fn default() -> SeriesCache<K, V> {
        SeriesCache(RwLock::default())
    }
}

impl<K: Hash + Eq, V> SeriesCache<K, V> {
    /// Counts with the series for `key`, which is created at its first use.
    fn with(&self, key: K, make: impl FnOnce() -> V, count: impl FnOnce(&V)) {
        if let Some(series) = self.0.read().unwrap_or_else(PoisonError::into_inner).get(&key) {
            return count(series);
        }
        count(self.0.write().unwrap_or_else(PoisonError::into_inner).entry(key).or_insert_with(make));
    }
}

impl RequestMetrics {
    /// Counts a request and records how long it took.
    pub(crate) fn record_request(&self, kind: Kind, took: Duration) {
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
            counter!(metrics::USAGE_BYTES, "stack" => stack, "pool" => pool)
        };
        self.bytes.with(pool, make, |counter| counter.increment(bytes));
    }
}
