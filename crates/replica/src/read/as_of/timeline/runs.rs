//! Divides the journal into runs of records with ordered timestamps, so that each run can be binary searched.

use std::ops::Range;
use std::sync::Arc;

use super::Timeline;
use crate::apply::journal::JournalError;
use crate::read::as_of::{Archive, AsOf, Query, Scope, When};
use crate::{Replica, Unavailable, host};

impl Replica {
    /// Returns the runs up to record `last`. `times_set` is the number of times that cluster time had been set by then.
    /// Each such change ends a run. For example, if record 4 of 9 set the time, the runs are `1..5` and `5..10`.
    ///
    /// # Errors
    /// Fails if the journal cannot be read.
    pub async fn runs(&self, last: u64, times_set: u32) -> Result<Vec<Range<u64>>, Unavailable> {
        let query = Query { when: When::Record(last), scope: Scope::WithoutUsage, last, times_set };
        let time_changes = match self {
            _ if times_set == 0 => Vec::new(),
            Replica::InMemory(in_memory) => time_changes(&in_memory.as_of, Arc::clone(in_memory), query).await?,
            Replica::Cluster(cluster) => {
                let shared = cluster.readable()?;
                time_changes(&shared.as_of, Arc::clone(&shared.storage.journal), query).await?
            }
        };

        let mut runs = Vec::new();
        let mut start = 1;
        for seq in time_changes.into_iter().filter(|seq| *seq < last) {
            runs.push(start..seq + 1);
            start = seq + 1;
        }
        runs.push(start..last + 1);
        Ok(runs)
    }
}

/// Returns the positions of all records that set cluster time, in order, including any that precede the oldest retained
/// state.
async fn time_changes(as_of: &AsOf, archive: Arc<impl Archive>, query: Query) -> Result<Vec<u64>, Unavailable> {
    let mut cache = Arc::clone(&as_of.0).lock_owned().await;
    let search = move || -> Result<Vec<u64>, JournalError> {
        let timeline = &mut cache.timeline;

        // The cache may be incomplete, because an as-of query stops searching at the oldest retained state.
        if timeline.set_at.len() < timeline.times_set.max(query.times_set) as usize {
            *timeline = Timeline::search(&*archive, query, 1)?;
        }
        Ok(timeline.set_at.iter().rev().map(|set| set.seq).collect())
    };

    let positions = host::spawn_blocking(search).await.map_err(|error| Unavailable::Internal(error.to_string()))?;
    positions.map_err(|error| Unavailable::Internal(error.to_string()))
}
