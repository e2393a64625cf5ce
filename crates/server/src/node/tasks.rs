//! Supervises the server's background tasks. A node that has lost one of them would look healthy while it no longer
//! made backups or reloaded certificates, so it stops instead.

use std::collections::HashMap;

use tokio::task::{Id, JoinSet};

use super::NodeError;

/// A set of named tasks, which are aborted when it is dropped.
#[derive(Default)]
pub(super) struct Tasks {
    running: JoinSet<()>,
    by_id: HashMap<Id, Task>,
}

struct Task {
    name: &'static str,
    may_finish: bool,
}

impl Tasks {
    /// Spawns a task that must run for as long as the node does.
    pub(super) fn spawn(&mut self, name: &'static str, work: impl Future<Output = ()> + Send + 'static) {
        self.by_id.insert(self.running.spawn(work).id(), Task { name, may_finish: false });
    }

    /// Spawns a task that may finish, but must not panic.
    pub(super) fn spawn_finite(&mut self, name: &'static str, work: impl Future<Output = ()> + Send + 'static) {
        self.by_id.insert(self.running.spawn(work).id(), Task { name, may_finish: true });
    }

    /// Waits until a task ends unexpectedly. This method is cancel safe.
    pub(super) async fn failed(&mut self) -> NodeError {
        while let Some(ended) = self.running.join_next_with_id().await {
            let (id, cause) = match ended {
                Ok((id, ())) if self.by_id[&id].may_finish => continue,
                Ok((id, ())) => (id, "it ended unexpectedly".to_owned()),
                Err(error) => (error.id(), error.to_string()),
            };
            return NodeError::TaskFailed { task: self.by_id[&id].name.to_owned(), cause };
        }
        std::future::pending().await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_a_finite_task_may_return() {
        let mut tasks = Tasks::default();
        tasks.spawn_finite("promotion", async {});
        tasks.spawn("backups", tokio::task::yield_now());

        let message = tasks.failed().await.to_string();
        assert_eq!(message, "the node cannot continue: the task for backups failed: it ended unexpectedly");
    }

    #[tokio::test]
    async fn a_panic_is_reported_with_its_message() {
        let mut tasks = Tasks::default();
        tasks.spawn("backups", std::future::pending());
        tasks.spawn_finite("promotion", async { panic!("no such member") });

        let message = tasks.failed().await.to_string();
        assert!(message.contains("promotion") && message.contains("no such member"), "{message}");
    }
}
