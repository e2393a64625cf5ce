//! A simulated process: one run of a node, or the test that drives the nodes.

use std::cell::RefCell;
use std::fmt;
use std::future::{pending, poll_fn};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicI64};
use std::task::Poll;
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::sync::oneshot;

use super::disk::Disk;
use super::scheduler::World;
use crate::ignore;

/// The wall clock when a simulation begins: noon UTC on 2027-01-15.
const START_MS: u64 = 1_800_014_400_000;

thread_local! {
    static CURRENT: RefCell<Option<Arc<Process>>> = const { RefCell::new(None) };
}

pub(crate) struct Process {
    /// The node's id, which is also its address in the network. The test itself has 0.
    pub node: u64,
    pub disk: Disk,
    pub(super) world: Arc<World>,
    clock_error_ms: AtomicI64,
    has_ended: AtomicBool,
}

/// Restores the previous process when it is dropped.
pub(super) struct ProcessGuard(Option<Arc<Process>>);

impl Drop for ProcessGuard {
    fn drop(&mut self) {
        CURRENT.set(self.0.take());
    }
}

impl Process {
    pub(super) fn new(world: Arc<World>, node: u64) -> Arc<Process> {
        Arc::new(Process {
            node,
            disk: Disk::default(),
            world,
            clock_error_ms: AtomicI64::new(0),
            has_ended: AtomicBool::new(false),
        })
    }

    /// Returns the process that is running on this thread, or `None` outside of a simulation.
    pub(crate) fn current() -> Option<Arc<Process>> {
        CURRENT.with_borrow(Option::clone)
    }

    pub(super) fn enter(self: &Arc<Self>) -> ProcessGuard {
        ProcessGuard(CURRENT.replace(Some(Arc::clone(self))))
    }

    /// Runs a future as part of this process, which then owns the tasks and connections that the future starts.
    pub(crate) async fn run<F: Future>(self: &Arc<Self>, future: F) -> F::Output {
        let mut future = pin!(future);
        poll_fn(|context| {
            let _entered = self.enter();
            future.as_mut().poll(context)
        })
        .await
    }

    pub(crate) fn has_ended(&self) -> bool {
        self.has_ended.load(Relaxed)
    }

    pub(super) fn mark_ended(&self) {
        self.has_ended.store(true, Relaxed);
    }

    /// Sets how far this machine's wall clock is ahead of the true time.
    pub(crate) fn set_clock_error(&self, ms: i64) {
        self.clock_error_ms.store(ms, Relaxed);
    }

    pub(super) fn wall_time(&self) -> Duration {
        let start = START_MS + self.world.skipped_ms.load(Relaxed);
        Duration::from_millis(start.saturating_add_signed(self.clock_error_ms.load(Relaxed)))
            + self.world.started.elapsed()
    }

    /// Hands a task to the simulation's scheduler, and returns a stand-in for Tokio's, so that its handles keep
    /// working. The stand-in resolves to the task's output, and cancels the task when it is dropped.
    pub(super) fn adopt<T: Send + 'static>(
        self: &Arc<Self>,
        mut future: BoxFuture<'static, T>,
    ) -> BoxFuture<'static, T> {
        let (mut sender, receiver) = oneshot::channel::<T>();
        let task = async move {
            let output = poll_fn(|context| match sender.poll_closed(context) {
                Poll::Ready(()) => Poll::Ready(None),
                Poll::Pending => future.as_mut().poll(context).map(Some),
            });
            if let Some(output) = output.await {
                ignore(sender.send(output));
            }
        };
        self.world.spawn(Arc::clone(self), Box::pin(task));

        Box::pin(async move {
            let Ok(output) = receiver.await else { return pending().await };
            output
        })
    }
}

/// Formats the prefix of the process's log lines.
impl fmt::Display for Process {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let state = if self.has_ended() { " (already killed)" } else { "" };
        write!(f, "{:8.3} s node {}{state}", self.world.started.elapsed().as_secs_f64(), self.node)
    }
}
