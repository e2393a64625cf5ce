//! Divides the whole journal into runs of records whose times are in order, so that each can be bisected.

use std::ops::Range;
use std::sync::Arc;

use super::Timeline;
use crate::replica::apply::journal::Unreadable;
use crate::replica::past::{Archive, Past, Question, Scope, When};
use crate::replica::{Replica, Unavailable};

impl Replica {
    /// The runs up to record `last`, at which time had been set so often. A record that sets it ends a run.
    ///
    /// # Errors
    /// When the journal cannot be read.
    pub async fn runs(&self, last: u64, times_set: u32) -> Result<Vec<Range<u64>>, Unavailable> {
        let question = Question { when: When::Record(last), scope: Scope::WithoutUsage, last, times_set };
        let set_at = match self {
            _ if times_set == 0 => Vec::new(),
            Replica::InMemory(solo) => set_at(&solo.past, Arc::clone(solo), question).await?,
            Replica::Cluster(cluster) => {
                let shared = cluster.readable()?;
                set_at(&shared.past, Arc::clone(&shared.journal), question).await?
            }
        };
        let ends = set_at.into_iter().filter(|seq| *seq < last).chain([last]).map(|seq| seq + 1);
        Ok(ends.scan(1, |start, end| Some(std::mem::replace(start, end)..end)).collect())
    }
}

/// The positions of the records that set time, in order; also of those before the earliest state that is kept.
async fn set_at(past: &Past, archive: Arc<impl Archive>, question: Question) -> Result<Vec<u64>, Unavailable> {
    let mut cache = Arc::clone(&past.0).lock_owned().await;
    let search = move || -> Result<Vec<u64>, Unreadable> {
        let timeline = &mut cache.timeline;
        if timeline.set_at.len() < timeline.times_set.max(question.times_set) as usize {
            *timeline = Timeline::search(&*archive, question, 1)?;
        }
        Ok(timeline.set_at.iter().rev().map(|set| set.seq).collect())
    };
    let found =
        tokio::task::spawn_blocking(search).await.map_err(|error| Unavailable::NotServing(error.to_string()))?;
    found.map_err(|error| Unavailable::NotServing(error.to_string()))
}
