//! Runs slow requests, such as those that build a long list or sign a certificate, on a separate runtime. They would
//! otherwise delay the reports and heartbeats on the threads that serve connections. On a node without request threads,
//! they would also block the replica.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::Either;
use futures_util::{StreamExt as _, stream};
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::task::JoinError;
use tokio::time::error::Elapsed;
use tokio::time::{Instant, timeout_at};
use tokio_util::task::AbortOnDropHandle;

use super::response::{BodyStream, Content, Response};

/// Number of chunks to buffer for a streamed body, so that the next chunk is produced while the current one is being
/// sent.
const CHUNKS_AHEAD: usize = 1;

/// Maximum number of concurrent medium-sized requests for each thread that serves connections. Together they take about
/// 20 ms.
const MAX_MEDIUM_REQUESTS: usize = 64;

/// The time after a deadline for which the result of offloaded work is still awaited.
const DEADLINE_GRACE: Duration = Duration::from_millis(500);

/// A handle to the runtime for slow requests.
#[derive(Debug, Clone)]
pub struct Offload {
    runtime: Option<Handle>,
    inline_permits: Arc<Semaphore>,
}

impl Offload {
    /// Creates a handle that spawns work on `runtime`, which keeps it off the `threads` that serve connections.
    #[must_use]
    pub fn new(runtime: Handle, threads: usize) -> Offload {
        Offload { runtime: Some(runtime), inline_permits: Arc::new(Semaphore::new(MAX_MEDIUM_REQUESTS * threads)) }
    }

    /// Creates a handle that runs work in the caller's task. It is for an in-memory replica, whose tests control the
    /// clock and the order of tasks.
    #[must_use]
    pub(crate) fn in_place() -> Offload {
        Offload { runtime: None, inline_permits: Arc::new(Semaphore::new(Semaphore::MAX_PERMITS)) }
    }

    /// Tries to acquire a permit to run a medium-sized request on the current thread.
    #[must_use]
    pub fn try_run_inline(&self) -> Option<OwnedSemaphorePermit> {
        Arc::clone(&self.inline_permits).try_acquire_owned().ok()
    }

    /// Runs `work`. Dropping the returned future cancels it. If it panics, the panic is propagated to the caller.
    pub fn run<T: Send + 'static, F: Future<Output = T> + Send + 'static>(
        &self,
        work: F,
    ) -> impl Future<Output = T> + Send + use<T, F> {
        let Some(runtime) = &self.runtime else { return Either::Left(work) };

        let task = AbortOnDropHandle::new(runtime.spawn(work));
        Either::Right(async move {
            match task.await.map_err(JoinError::try_into_panic) {
                Ok(value) => value,
                Err(Ok(panic)) => std::panic::resume_unwind(panic),
                // The runtime has stopped, so the process is about to exit.
                Err(Err(_cancelled)) => std::future::pending().await,
            }
        })
    }

    /// Like [`Offload::run`], but cancels `work` if it is still waiting at `deadline`.
    ///
    /// Work that gives up at the same deadline has a more precise error, such as that there is no leader. The timeout
    /// therefore runs in the same task, where it cannot overtake that error. A later one covers a busy runtime.
    ///
    /// # Errors
    /// Fails if `work` has not finished in time.
    pub async fn run_until<T: Send + 'static>(
        &self,
        deadline: Instant,
        work: impl Future<Output = T> + Send + 'static,
    ) -> Result<T, Elapsed> {
        timeout_at(deadline + DEADLINE_GRACE, self.run(async move { timeout_at(deadline, work).await })).await?
    }

    /// Moves the production of a streamed body to the offload runtime.
    #[must_use]
    pub fn offload_body(&self, response: Response) -> Response {
        let body = match (response.body, &self.runtime) {
            (Content::Stream(chunks), Some(runtime)) => Content::Stream(produce_on(runtime, chunks)),
            (body, _) => body,
        };
        Response { body, ..response }
    }
}

fn produce_on(runtime: &Handle, mut chunks: BodyStream) -> BodyStream {
    let (sender, receiver) = mpsc::channel::<std::io::Result<Bytes>>(CHUNKS_AHEAD);
    let task = AbortOnDropHandle::new(runtime.spawn(async move {
        while let Some(chunk) = chunks.next().await {
            if sender.send(chunk).await.is_err() {
                break;
            }
        }
    }));

    // The stream owns the task, so that dropping the stream cancels it.
    Box::pin(stream::unfold((receiver, task), |(mut receiver, task)| async move {
        let chunk = receiver.recv().await?;
        Some((chunk, (receiver, task)))
    }))
}

#[cfg(test)]
mod tests {
    use std::thread;

    use futures_util::FutureExt as _;
    use hyper::StatusCode;
    use tokio::runtime::{Builder, Runtime};

    use super::*;

    fn runtime() -> Runtime {
        Builder::new_multi_thread().worker_threads(1).thread_name("offload").build().expect("a runtime")
    }

    fn here() -> Option<String> {
        thread::current().name().map(str::to_owned)
    }

    fn alone<T>(work: impl Future<Output = T>) -> T {
        Builder::new_current_thread().build().expect("a runtime").block_on(work)
    }

    #[test]
    fn work_and_chunks_run_on_the_offload_runtime() {
        let runtime = runtime();
        let offload = Offload::new(runtime.handle().clone(), 1);
        assert_eq!(alone(offload.run(async { here() })).as_deref(), Some("offload"));
        let named = stream::iter(0..3).map(|at| Ok(Bytes::from(format!("{at} {}", here().unwrap_or_default()))));
        let response = offload.offload_body(Response::stream("text/plain", Box::pin(named)));
        assert_eq!(response.status, StatusCode::OK);
        let Content::Stream(chunks) = response.body else { panic!("the body is still a stream") };
        let all: Vec<_> = alone(chunks.map(Result::unwrap).collect());
        assert_eq!(all, ["0 offload", "1 offload", "2 offload"].map(Bytes::from));
    }

    #[test]
    fn the_number_of_medium_requests_is_limited_for_each_request_thread() {
        let runtime = runtime();
        let offload = Offload::new(runtime.handle().clone(), 3);
        let mut here: Vec<_> = std::iter::from_fn(|| offload.clone().try_run_inline()).take(1_000).collect();
        assert_eq!(here.len(), 3 * MAX_MEDIUM_REQUESTS);
        here.pop();
        assert!(offload.try_run_inline().is_some());
    }

    #[test]
    fn dropping_the_future_cancels_the_work() {
        let runtime = runtime();
        let offload = Offload::new(runtime.handle().clone(), 1);
        let (held, gone) = tokio::sync::oneshot::channel::<()>();
        alone(async {
            drop(offload.run(async move {
                let _held = held;
                std::future::pending::<()>().await;
            }));
            assert!(gone.await.is_err(), "the work was cancelled");
        });
    }

    /// Returns a runtime that runs its tasks only within `block_on`.
    fn stalled_runtime() -> Runtime {
        Builder::new_current_thread().enable_time().build().expect("a runtime")
    }

    #[tokio::test(start_paused = true)]
    async fn a_timeout_does_not_overtake_the_result_of_work_with_the_same_deadline() {
        let runtime = stalled_runtime();
        let offload = Offload::new(runtime.handle().clone(), 1);
        let mut result = Box::pin(offload.run_until(Instant::now(), async { "no leader" }));
        assert!((&mut result).now_or_never().is_none());
        tokio::time::advance(DEADLINE_GRACE / 2).await;
        assert!((&mut result).now_or_never().is_none());

        thread::scope(|scope| drop(scope.spawn(|| runtime.block_on(tokio::task::yield_now()))));
        assert_eq!(result.await, Ok("no leader"));

        assert!(offload.run_until(Instant::now(), async {}).await.is_err(), "the runtime is stalled again");
        runtime.shutdown_background();
    }

    #[test]
    fn work_that_outlives_the_runtime_causes_no_panic() {
        let runtime = stalled_runtime();
        let result = Offload::new(runtime.handle().clone(), 1).run(async {});
        drop(runtime);
        assert!(result.now_or_never().is_none());
    }

    #[test]
    #[should_panic(expected = "a rule of thumb")]
    fn panics_are_propagated() {
        let runtime = runtime();
        alone(Offload::new(runtime.handle().clone(), 1).run(async { panic!("a rule of thumb") }));
    }
}
