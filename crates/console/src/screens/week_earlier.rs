//! Usage one week earlier, up to the same time of day. Compared with a whole day, today would always appear to shrink.
//!
//! The usage of each name (a slave or a sourcetype, for example) is stored only as a daily total. The figures therefore
//! come from an *as-of query*, for which the node rebuilds its state of exactly a week ago, when that day was
//! incomplete too.

use std::collections::BTreeMap;
use std::time::Duration;

use chrono::Days;
use quartermaster_types::api::{Page, Slave, UsageHistory};
use tokio::time::timeout;

use super::usage::OTHER;
use crate::api::Api;
use crate::url::Url;
use crate::visit::Visit;

const WEEK: u16 = 7;
/// Maximum number of names that are fetched.
const MAX_NAMES: usize = 1_000;
/// A cluster with more slaves than this gets no comparison. The rebuilt state would be large, and a page that refreshes
/// itself would keep it in memory.
const MAX_SLAVES: usize = 100_000;
/// Maximum time that a page waits. The node keeps its progress, so a later refresh of the page gets the result.
const MAX_WAIT: Duration = Duration::from_secs(2);

pub(super) struct WeekEarlier {
    bytes: BTreeMap<String, u64>,
    /// True if a name that is not listed had no usage.
    is_complete: bool,
}

impl WeekEarlier {
    /// Returns `None` if that time is not retained or cannot be read quickly. An empty `pool` means all pools.
    pub(super) async fn read(visit: &Visit, by: &str, pool: &str) -> Option<WeekEarlier> {
        let slaves: Page<Slave> = visit.api.get(Url::api("slaves").with("limit", 1)).await.ok()?;
        if slaves.total > Some(MAX_SLAVES) {
            return None;
        }

        // Local time keeps the time of day the same across a change to or from daylight saving time.
        let then = visit.clock.zone.local(visit.clock.now).checked_sub_days(Days::new(WEEK.into()))?;
        let past = Api { at: then.format("%FT%T").to_string(), ..visit.api.clone() };
        let day = visit.clock.days_ago(WEEK);
        let url = Url::api("usage/days").with("by", by).with("pool", pool).with("from", day).with("to", day);
        let history: UsageHistory = timeout(MAX_WAIT, past.get(url.with("limit", MAX_NAMES))).await.ok()?.ok()?;

        let rows: Vec<_> = history.days.into_iter().flat_map(|day| day.rows).collect();
        // Names may be missing if the list was cut off, or if the API has merged some into its `OTHER` row.
        let is_complete = rows.len() < MAX_NAMES && rows.iter().all(|row| row.name != OTHER);

        let mut bytes = BTreeMap::<String, u64>::new();
        // A pool that was deleted and created again on that day has two rows.
        for row in rows {
            let sum = bytes.entry(row.name).or_default();
            *sum = sum.saturating_add(row.used_bytes);
        }
        Some(WeekEarlier { bytes, is_complete })
    }

    /// Returns a name's usage, or `None` if it is unknown.
    pub(super) fn bytes(&self, name: &str) -> Option<u64> {
        self.bytes.get(name).copied().or(self.is_complete.then_some(0))
    }
}
