//! Chooses the next step of a rollout from the state of the StatefulSet and its pods.
//!
//! A rollout replaces each *outdated* pod, whose revision is not that of the latest pod template, by removing it so
//! that Kubernetes creates it anew. Each pod runs one node, and a majority of them must stay up.

use std::net::IpAddr;
use std::time::Duration;

/// A pod that has not been ready for this long is no longer expected to recover by itself.
pub(super) const STUCK_AFTER: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, Default)]
pub(super) struct StatefulSet {
    pub(super) name: String,
    /// The chart's checksum of the pod template and the number of replicas.
    pub(super) checksum: Option<String>,
    /// True if the status describes the latest spec.
    pub(super) is_observed: bool,
    pub(super) replicas: u64,
    /// Number of pods, including those that are terminating.
    pub(super) existing: u64,
    pub(super) updated: u64,
    /// Number of pods that have been ready for `minReadySeconds`.
    pub(super) available: u64,
    /// The revision of the latest pod template.
    pub(super) update_revision: String,
}

impl StatefulSet {
    pub(super) const fn is_complete(&self) -> bool {
        self.is_observed
            && self.existing == self.replicas
            && self.updated == self.replicas
            && self.available == self.replicas
    }
}

/// A pod that exists and is not terminating.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Pod {
    pub(super) name: String,
    pub(super) uid: String,
    pub(super) resource_version: String,
    pub(super) revision: String,
    pub(super) address: Option<IpAddr>,
    /// True if the node's process exists.
    pub(super) is_running: bool,
    /// True if the process has passed its startup probe.
    pub(super) is_started: bool,
    pub(super) is_ready: bool,
    /// True if the pod has not been ready for [`STUCK_AFTER`].
    pub(super) is_stuck: bool,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Step<'a> {
    Wait(String),
    /// Delete a pod that is not ready. While several are down, the disruption budget would forbid an eviction.
    Delete(&'a Pod),
    /// Evict a pod. The disruption budget makes this safe even if `pods` is stale or a machine is being drained.
    Evict(&'a Pod),
}

/// Returns the next step. `pods` is in ordinal order.
///
/// Outdated pods are replaced one at a time, and only while all updated pods work. The least healthy pod goes first,
/// because the majority depends on it least, and among equals the one with the highest ordinal. For example, if pods 0,
/// 1 and 2 are outdated and pod 1 has crashed, the order is 1, 2, 0.
pub(super) fn next<'a>(set: &'a StatefulSet, pods: &'a [Pod]) -> Step<'a> {
    if !set.is_observed {
        return Step::Wait("the StatefulSet has just changed".to_owned());
    }
    if pods.len() as u64 != set.replicas {
        return Step::Wait("a pod is terminating or has not been created yet".to_owned());
    }

    let (updated, outdated): (Vec<&Pod>, Vec<&Pod>) =
        pods.iter().rev().partition(|pod| pod.revision == set.update_revision);
    let ready = pods.iter().filter(|pod| pod.is_ready).count() as u64;

    // A broken revision must not spread, so every updated pod has to be ready before the next is replaced. But no pod
    // can become ready while the cluster has no majority. If none is ready, having started is therefore enough.
    let works = |pod: &Pod| if ready == 0 { pod.is_started } else { pod.is_ready };
    if let Some(pod) = updated.iter().find(|pod| !works(pod)) {
        return Step::Wait(format!("{} has the new revision and is not ready", pod.name));
    }

    let Some(&pod) = outdated.iter().min_by_key(|pod| (pod.is_ready, pod.is_running, pod.is_started)) else {
        return Step::Wait("all pods have the new revision, but not all are available".to_owned());
    };
    if set.available < ready {
        return Step::Wait("a pod has only just become ready".to_owned());
    }

    let are_others_ready = pods.iter().all(|other| other.is_ready || other.name == pod.name);
    if are_others_ready {
        return if pod.is_running { Step::Evict(pod) } else { Step::Delete(pod) };
    }

    // Several pods are down. They get time to recover, so that a short outage does not spread an unproven revision.
    if pod.is_stuck || outdated.iter().all(|pod| !pod.is_running) {
        return Step::Delete(pod);
    }
    Step::Wait(format!("several pods are not ready, and {} may still recover", pod.name))
}

#[cfg(test)]
mod tests;
