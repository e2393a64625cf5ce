//! Merges commit notices into the next append request.
//!
//! A commit notice is an append request without entries, which openraft sends whenever the commit index advances. It
//! costs a round of messages and wakeups, although the next entries would carry the same information. Delaying it is
//! safe, because a follower serves linearizable reads only after it has applied the leader's read index.

use std::sync::Arc;
use std::time::Duration;

use futures_util::{Stream, StreamExt as _, stream};
use openraft::EntryPayload;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use super::messages::AppendRequest;
use crate::host;

/// Maximum time that a commit notice waits for entries. This is added to the lag of stale reads on a follower.
const MAX_DELAY: Duration = Duration::from_millis(2);
/// Notices that follow a larger append (about 20 reports) are not delayed. Otherwise the follower would still be
/// applying those entries when it should acknowledge the next ones.
const MAX_APPEND_BYTES: usize = 4 << 10;

/// Holds back each commit notice until a newer request replaces it, `awaited` is notified, or [`MAX_DELAY`] passes.
///
/// A replaced notice needs no response: openraft lets a transport merge requests, and the newer request continues from
/// the same entry.
pub(super) fn coalesce(
    requests: impl Stream<Item = AppendRequest> + Unpin,
    awaited: Arc<Notify>,
) -> impl Stream<Item = AppendRequest> {
    // The timer is reused, because extending a running timer is much cheaper than starting one.
    let state = (requests.fuse(), awaited, Box::pin(sleep(MAX_DELAY)), 0);
    stream::unfold(state, |(mut requests, awaited, mut delay, mut last_append_bytes)| async move {
        let mut request = requests.next().await?;

        delay.as_mut().reset(Instant::now() + MAX_DELAY);
        while request.entries.is_empty() && last_append_bytes <= MAX_APPEND_BYTES {
            host::select! {
                biased;
                newer = requests.next() => match newer {
                    Some(newer) => request = newer,
                    None => break,
                },
                () = awaited.notified() => break,
                () = &mut delay => break,
            }
        }

        if !request.entries.is_empty() {
            last_append_bytes = payload_bytes(&request);
        }
        Some((request, (requests, awaited, delay, last_append_bytes)))
    })
}

fn payload_bytes(request: &AppendRequest) -> usize {
    let sizes = request.entries.iter().map(|entry| match &entry.payload {
        EntryPayload::Normal(batch) => batch.0.len(),
        EntryPayload::Blank | EntryPayload::Membership(_) => 0,
    });
    sizes.sum()
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use openraft::Entry;

    use super::*;
    use crate::peers::messages::{LeaderId, LogId, Vote};
    use crate::types::Batch;

    fn log_id(index: u64) -> LogId {
        LogId::new(LeaderId { term: 1, node_id: 1 }, index)
    }

    fn notice(committed: u64) -> AppendRequest {
        let prev_log_id = Some(log_id(9));
        let leader_commit = Some(log_id(committed));
        AppendRequest { vote: Vote::new_committed(1, 1), prev_log_id, entries: Vec::new(), leader_commit }
    }

    fn append(committed: u64, bytes: usize) -> AppendRequest {
        let payload = EntryPayload::Normal(Batch(vec![0; bytes].into()));
        AppendRequest { entries: vec![Entry { log_id: log_id(10), payload }], ..notice(committed) }
    }

    /// Returns the commit index and the number of entries of each request that is sent.
    fn sent(
        requests: impl Stream<Item = AppendRequest> + Send + Unpin + 'static,
        awaited: &Arc<Notify>,
    ) -> stream::BoxStream<'static, (u64, usize)> {
        let summary = |request: AppendRequest| (request.leader_commit.unwrap().index, request.entries.len());
        coalesce(requests, Arc::clone(awaited)).map(summary).boxed()
    }

    #[tokio::test(start_paused = true)]
    async fn entries_replace_notices_and_the_end_of_the_stream_loses_none() {
        let requests = stream::iter([notice(7), notice(8), append(8, 1), append(8, 1), notice(9)]);
        let all = sent(requests, &Arc::default()).collect::<Vec<_>>();
        assert_eq!(all.now_or_never(), Some(vec![(8, 1), (8, 1), (9, 0)]));
    }

    #[tokio::test(start_paused = true)]
    async fn a_notice_after_a_large_append_is_sent_at_once() {
        let requests = [append(6, MAX_APPEND_BYTES + 1), notice(7), append(7, MAX_APPEND_BYTES), notice(8), notice(9)];
        let all = sent(stream::iter(requests), &Arc::default()).collect::<Vec<_>>();
        assert_eq!(all.now_or_never(), Some(vec![(6, 1), (7, 0), (7, 1), (9, 0)]));
    }

    #[tokio::test(start_paused = true)]
    async fn newer_notices_do_not_extend_the_delay() {
        let later = stream::once(sleep(MAX_DELAY / 2)).map(|()| notice(9));
        let mut sent = sent(stream::iter([notice(8)]).chain(later).chain(stream::pending()).boxed(), &Arc::default());
        let start = Instant::now();
        assert_eq!((sent.next().await, start.elapsed()), (Some((9, 0)), MAX_DELAY));
    }

    #[tokio::test(start_paused = true)]
    async fn an_awaited_notice_is_sent_at_once() {
        let awaited = Arc::new(Notify::new());
        let mut held = sent(stream::iter([notice(9)]).chain(stream::pending()), &awaited);
        assert_eq!(held.next().now_or_never(), None);
        awaited.notify_one();
        assert_eq!(held.next().now_or_never(), Some(Some((9, 0))));

        // The peer may start to wait before openraft has produced the notice.
        awaited.notify_one();
        let mut late = sent(stream::iter([notice(9)]).chain(stream::pending()), &awaited);
        assert_eq!(late.next().now_or_never(), Some(Some((9, 0))));
    }
}
