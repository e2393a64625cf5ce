//! `cluster rollout`: replaces the outdated pods of a StatefulSet without taking away the cluster's majority.
//!
//! With the `Parallel` pod management policy, Kubernetes deletes the outdated pod with the highest number even while
//! another is down, and ignores disruption budgets. The chart therefore uses the `OnDelete` strategy, which leaves all
//! replacements to this command. A *partition*, which updates only the pods from a given number up, would not do: it
//! cannot update a low number first, and changing it would conflict with Helm and GitOps tools.
//!
//! Those tools do not wait for a StatefulSet with that strategy, so they wait for this command's readiness probe.

mod kubernetes;
mod plan;
mod probe;

use std::time::Duration;

use clap::Args;
use kubernetes::Kubernetes;
use plan::{Pod, StatefulSet, Step};
use probe::Probe;

use crate::{Context, Failure, until_terminated};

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
    /// Only act while the StatefulSet has this checksum/template annotation
    #[arg(long, value_name = "CHECKSUM", conflicts_with = "until")]
    checksum: Option<String>,
    /// Port for an HTTP readiness probe, which succeeds while all pods are up to date and ready
    #[arg(long, value_name = "PORT")]
    probe_port: Option<u16>,
}

/// The state of the rollout after one step.
struct Progress {
    is_complete: bool,
    /// A description of the step, for the log.
    message: String,
}

impl Progress {
    fn incomplete(message: String) -> Progress {
        Progress { is_complete: false, message }
    }
}

impl Rollout {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        let api = Kubernetes::from_pod()?;
        let probe = Probe::default();
        if let Some(port) = self.probe_port {
            probe
                .listen(port)
                .await
                .map_err(|error| Failure::failed(format!("cannot listen on port {port}: {error}")))?;
        }

        // The first process of a container ignores SIGTERM unless it has a handler.
        let was_terminated = until_terminated(self.watch(&api, &probe, context)).await?.is_none();
        if was_terminated && self.until.is_some() { Err(Failure::interrupted()) } else { Ok(()) }
    }

    async fn watch(&self, api: &Kubernetes, probe: &Probe, context: &Context) {
        let mut last_message = String::new();
        loop {
            let Progress { is_complete, message } = self.step(api).await.unwrap_or_else(Progress::incomplete);
            probe.set_ready(is_complete);
            if message != last_message {
                context.out.say(&message);
                last_message = message;
            }
            if is_complete && self.until.is_some() {
                return;
            }
            tokio::time::sleep(INTERVAL).await;
        }
    }

    /// Takes one step, which replaces at most one pod.
    async fn step(&self, api: &Kubernetes) -> Result<Progress, String> {
        let set = api.stateful_set(&self.stateful_set).await?;
        // The checksum identifies the release that this rollout pod belongs to. During an upgrade, the previous
        // release's pod keeps running until its successor is ready, and must not act. It waits instead of exiting,
        // because a rollback may make it current again.
        if let Some(checksum) = self.checksum.as_ref().or(self.until.as_ref())
            && set.checksum.as_ref() != Some(checksum)
        {
            return Ok(Progress::incomplete(format!("waiting: the StatefulSet does not have the checksum {checksum}")));
        }
        if set.is_complete() {
            let message = format!("all pods are ready and have revision {}", set.update_revision);
            return Ok(Progress { is_complete: true, message });
        }

        let pods = api.pods(&set).await?;
        let message = match plan::next(&set, &pods) {
            Step::Wait(reason) => format!("waiting: {reason}"),
            Step::Delete(pod) => {
                check_voters(api, &set, &pods, pod).await?;
                api.delete(pod).await?;
                format!("deleted {}, which was outdated and not ready", pod.name)
            }
            Step::Evict(pod) => {
                check_voters(api, &set, &pods, pod).await?;
                api.evict(pod).await?;
                format!("evicted {}, which was outdated", pod.name)
            }
        };
        Ok(Progress::incomplete(message))
    }
}

/// Fails if the Raft majority may depend on `pod`, although the other pods are ready. With more voters than pods, a
/// voter is already missing. With fewer, some pod is still a learner, which is ready but has no vote. The check is
/// skipped if no pod can be asked for the number of voters.
async fn check_voters(api: &Kubernetes, set: &StatefulSet, pods: &[Pod], pod: &Pod) -> Result<(), String> {
    let Some(ready) = pods.iter().find(|other| other.is_ready) else { return Ok(()) };
    let Some(voters) = api.voters(ready).await else { return Ok(()) };

    let is_voter_missing = voters > set.replicas;
    let has_learner = voters < set.replicas;
    if (pod.is_running && is_voter_missing) || (pod.is_ready && has_learner) {
        return Err(format!("waiting: the cluster has {voters} voters and {} pods", set.replicas));
    }
    Ok(())
}
