//! `cluster rollout`: replaces the outdated pods of a StatefulSet without taking away the cluster's majority.
//!
//! With the `Parallel` pod management policy, the StatefulSet controller deletes the highest outdated pod even while a
//! lower one is down, and it ignores disruption budgets. The chart therefore sets a partition that covers every pod,
//! which leaves all replacements to this command. The `OnDelete` strategy would be more direct, but server-side apply
//! cannot switch an existing StatefulSet to it.
//!
//! The controller creates the pods below the partition from `status.currentRevision`. This command sets that field and
//! never writes to the spec, so it does not conflict with Helm or a GitOps tool.

mod kubernetes;
mod plan;

use std::time::Duration;

use clap::Args;
use kubernetes::Kubernetes;
use plan::Step;
use tokio::signal::unix::{SignalKind, signal};

use crate::{Context, Failure};

const EXAMPLES: &str = "\
Examples:
  quartermaster cluster rollout quartermaster

The Helm chart runs this command in a pod, where it uses the pod's service account and namespace.";

/// Interval between steps.
const INTERVAL: Duration = Duration::from_secs(2);

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Rollout {
    /// Name of the StatefulSet
    stateful_set: String,
    /// Exit once the StatefulSet has this checksum/template annotation, and all of its pods are up to date and ready
    #[arg(long, value_name = "CHECKSUM")]
    until: Option<String>,
}

impl Rollout {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        let api = Kubernetes::from_pod()?;
        // The first process of a container ignores SIGTERM unless it has a handler.
        let mut terminate = signal(SignalKind::terminate())
            .map_err(|error| Failure::failed(format!("cannot install a signal handler: {error}")))?;
        tokio::select! {
            () = self.watch(&api, context) => Ok(()),
            _ = terminate.recv() => if self.until.is_some() { Err(Failure::interrupted()) } else { Ok(()) },
        }
    }

    async fn watch(&self, api: &Kubernetes, context: &Context) {
        let mut last_said = String::new();
        loop {
            let (is_finished, message) = self.step(api).await.unwrap_or_else(|error| (false, error));
            if message != last_said {
                context.out.say(&message);
                last_said = message;
            }
            if is_finished {
                return;
            }
            tokio::time::sleep(INTERVAL).await;
        }
    }

    /// Takes one step. Returns whether the command has finished, and a description of the step.
    async fn step(&self, api: &Kubernetes) -> Result<(bool, String), String> {
        let set = api.stateful_set(&self.stateful_set).await?;
        if set.is_complete() {
            let is_finished = self.until.is_some() && self.until == set.checksum;
            return Ok((is_finished, format!("all pods are ready and have revision {}", set.update_revision)));
        }
        let pods = api.pods(&set).await?;
        let message = match plan::next(&set, &pods) {
            Step::Wait(reason) => format!("waiting: {reason}"),
            Step::UseRevision(revision) => {
                api.use_revision(&set, revision).await?;
                format!("new pods now get revision {revision}")
            }
            Step::Delete(pod) => {
                api.delete(pod).await?;
                format!("deleted {}, which was outdated and not running", pod.name)
            }
            Step::Evict(pod) => {
                // Readiness does not show a pod that is still a learner, or a voter that no longer has a pod.
                let voters = if pod.is_ready { api.voters(pod).await } else { None };
                if let Some(voters) = voters.filter(|voters| *voters != set.replicas) {
                    return Ok((false, format!("waiting: the cluster has {voters} voters and {} pods", set.replicas)));
                }
                api.evict(pod).await?;
                format!("evicted {}, which was outdated", pod.name)
            }
        };
        Ok((false, message))
    }
}
