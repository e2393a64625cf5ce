//! Stops the node when one of its tasks or threads ends unexpectedly. Otherwise the process would look alive, and no
//! supervisor would restart it.

use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use futures_util::FutureExt as _;
use openraft::async_runtime::WatchReceiver as _;

use super::shared::Shared;
use crate::types::Phase;

/// Runs a task that must last as long as the node does.
pub(crate) async fn supervise(shared: Arc<Shared>, name: &'static str, task: impl Future<Output = ()>) {
    if let Err(panic) = AssertUnwindSafe(task).catch_unwind().await {
        return report_panic(&shared, name, &*panic);
    }
    if matches!(*shared.phase.borrow(), Phase::Stopping | Phase::Failed(_)) {
        return;
    }

    // Most tasks end because openraft has ended, and its error is the better explanation.
    match shared.raft().map(|raft| raft.metrics().borrow_watched().running_state.clone()) {
        Some(Err(fatal)) => shared.fail(&format!("the replica has stopped: {fatal}")),
        Some(Ok(())) | None => shared.fail(&format!("the {name} task ended unexpectedly; see the log for a panic")),
    }
}

/// Runs the body of a thread, and stops the node if it panics.
pub(crate) fn stop_on_panic(shared: &Shared, name: &str, body: impl FnOnce()) {
    if let Err(panic) = catch_unwind(AssertUnwindSafe(body)) {
        report_panic(shared, name, &*panic);
    }
}

/// Stops the node because of a panic.
pub(crate) fn report_panic(shared: &Shared, name: &str, panic: &(dyn Any + Send)) {
    shared.fail(&format!("the {name} task panicked: {}", panic_message(panic)));
}

/// Returns the message that a panic was raised with.
pub(super) fn panic_message(panic: &(dyn Any + Send)) -> &str {
    if let Some(message) = panic.downcast_ref::<String>() {
        return message;
    }
    panic.downcast_ref::<&str>().copied().unwrap_or("no message")
}
