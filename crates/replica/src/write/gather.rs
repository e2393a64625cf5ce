//! Lets a batch fill up by yielding to the runtime, so that runnable tasks can add their requests first.

use tokio::sync::mpsc::UnboundedReceiver;

/// Maximum number of yields per batch. Yielding stops as soon as the queue stops growing, so a single caller only pays
/// for one yield.
const MAX_YIELDS: usize = 8;

/// Yields to the runtime while the queue grows, so that requests from runnable tasks join this batch instead of the
/// next.
pub(crate) async fn wait_to_fill<T>(queue: &UnboundedReceiver<T>) {
    for _ in 0..MAX_YIELDS {
        let waiting = queue.len();
        tokio::task::yield_now().await;
        if queue.len() == waiting {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::mpsc;

    use super::*;

    #[tokio::test]
    #[expect(clippy::disallowed_methods, reason = "the function under test takes an unbounded queue")]
    async fn ready_tasks_join_the_batch_and_an_endless_stream_does_not_delay_it() {
        let (queue, mut queued) = mpsc::unbounded_channel();
        for number in 0..5 {
            let queue = queue.clone();
            tokio::spawn(async move { queue.send(number) });
        }
        wait_to_fill(&queued).await;
        assert_eq!(queued.len(), 5);
        while queued.try_recv().is_ok() {}

        let endless = tokio::spawn(async move {
            while queue.send(0).is_ok() {
                tokio::task::yield_now().await;
            }
        });
        wait_to_fill(&queued).await;
        assert!((MAX_YIELDS - 1..=MAX_YIELDS + 1).contains(&queued.len()), "{}", queued.len());
        drop(queued);
        endless.await.expect("it ends with its queue");
    }
}
