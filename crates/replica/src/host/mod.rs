//! Everything that a replica gets from its machine and that can differ between two runs: the wall clock, random
//! numbers, the scheduling of tasks and threads, connections, syncs and free disk space.
//!
//! The rest of the crate uses these only through this module, so that tests can simulate them. `crates/tidy` rejects
//! direct calls. The monotonic clock is always Tokio's, which tests can pause.

mod real;
#[cfg(test)]
pub(crate) mod simulated;

use std::io;
#[cfg(not(test))]
pub(crate) use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::mpsc::{SendError, TrySendError};
use std::time::Duration;

#[cfg(not(test))]
pub(crate) use futures_util::stream::FuturesUnordered;
#[cfg(not(test))]
pub(crate) use openraft::impls::TokioRuntime as RaftRuntime;
#[cfg(not(test))]
pub(crate) use real::*;
#[cfg(test)]
pub(crate) use simulated::*;
#[cfg(not(test))]
pub(crate) use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Handle;
#[cfg(not(test))]
pub(crate) use tokio::select;
use tokio::task::{JoinError, JoinHandle, JoinSet};

/// Pause between two attempts to add to a thread's full queue.
const FULL_QUEUE_PAUSE: Duration = Duration::from_millis(5);

/// Starts a task.
pub(crate) fn spawn<T: Send + 'static>(future: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    tokio::spawn(task(future))
}

/// Starts a task on `runtime`, whichever runtime the caller is on.
pub(crate) fn spawn_on(runtime: &Handle, future: impl Future<Output = ()> + Send + 'static) {
    runtime.spawn(task(future));
}

/// Starts a task that ends when `tasks` is dropped.
pub(crate) fn spawn_in(tasks: &mut JoinSet<()>, future: impl Future<Output = ()> + Send + 'static) {
    tasks.spawn(task(future));
}

/// Continues the panic of a joined task in the task that has waited for it, where a supervisor sees it. Returns the
/// error only if the task was cancelled.
#[must_use]
pub fn resume_panic(error: JoinError) -> JoinError {
    match error.try_into_panic() {
        Ok(panic) => std::panic::resume_unwind(panic),
        Err(cancelled) => cancelled,
    }
}

/// Runs a file operation on a blocking thread.
pub(crate) async fn file_io<T: Send + 'static>(work: impl FnOnce() -> io::Result<T> + Send + 'static) -> io::Result<T> {
    spawn_blocking(work).await.map_err(resume_panic)?
}

/// Sends a value from a task to a thread. If the queue is full because a disk hangs, only this task waits.
pub(crate) async fn send<T>(queue: &SyncSender<T>, mut value: T) -> Result<(), SendError<T>> {
    loop {
        value = match queue.try_send(value) {
            Ok(()) => return Ok(()),
            Err(TrySendError::Disconnected(value)) => return Err(SendError(value)),
            Err(TrySendError::Full(value)) => value,
        };
        Box::pin(tokio::time::sleep(FULL_QUEUE_PAUSE)).await;
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::{send, sync_channel};

    #[tokio::test(start_paused = true)]
    async fn a_full_queue_suspends_the_task_instead_of_its_thread() {
        let (queue, receiver) = sync_channel::<u8>(1);
        send(&queue, 1).await.unwrap();
        let mut second = Box::pin(send(&queue, 2));
        assert_eq!(second.as_mut().now_or_never(), None);

        assert_eq!(receiver.try_recv(), Ok(1));
        second.await.unwrap();
        assert_eq!(receiver.try_recv(), Ok(2));
    }
}
