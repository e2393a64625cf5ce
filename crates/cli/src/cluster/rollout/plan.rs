//! Chooses the next step of a rollout from the state of the StatefulSet and its pods.

use std::net::IpAddr;

#[derive(Debug, Clone, Default)]
pub(super) struct StatefulSet {
    pub(super) name: String,
    pub(super) resource_version: String,
    /// The chart's checksum of the pod template.
    pub(super) checksum: Option<String>,
    /// True if the status describes the latest spec.
    pub(super) is_observed: bool,
    pub(super) replicas: u64,
    pub(super) updated: u64,
    /// Number of pods that have been ready for `minReadySeconds`.
    pub(super) available: u64,
    /// The revision from which pods are created.
    pub(super) current_revision: String,
    /// The revision of the latest pod template.
    pub(super) update_revision: String,
}

impl StatefulSet {
    pub(super) const fn is_complete(&self) -> bool {
        self.is_observed && self.updated == self.replicas && self.available == self.replicas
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
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Step<'a> {
    Wait(String),
    /// Create pods from this revision from now on.
    UseRevision(&'a str),
    /// Delete a pod that is not running. It has no vote to lose, but a disruption budget might still protect it.
    Delete(&'a Pod),
    /// Evict a pod. The disruption budget makes this safe even if `pods` is stale or a machine is being drained.
    Evict(&'a Pod),
}

/// Returns the next step. `pods` is in ordinal order.
pub(super) fn next<'a>(set: &'a StatefulSet, pods: &'a [Pod]) -> Step<'a> {
    if !set.is_observed {
        return Step::Wait("the StatefulSet has just changed".to_owned());
    }
    let (updated, outdated): (Vec<&Pod>, Vec<&Pod>) =
        pods.iter().rev().partition(|pod| pod.revision == set.update_revision);
    let has_all_pods = pods.len() as u64 == set.replicas;

    // While the new revision may be broken, a pod that is lost for another reason comes back with one that has worked.
    if let Some(first) = updated.first().filter(|_| updated.iter().all(|pod| !pod.is_ready)) {
        let fallback = outdated.iter().copied().find(|pod| pod.is_started);
        if let Some(pod) = fallback.filter(|pod| pod.revision != set.current_revision) {
            return Step::UseRevision(&pod.revision);
        }
        if fallback.is_some() || updated.iter().all(|pod| !pod.is_started) {
            return Step::Wait(format!("{} has the new revision and is not ready", first.name));
        }
    }
    if set.current_revision != set.update_revision {
        return Step::UseRevision(&set.update_revision);
    }
    // A missing pod is about to try the new revision, and one such trial is enough.
    if let Some(pod) = outdated.iter().copied().find(|pod| !pod.is_running)
        && (has_all_pods || !updated.is_empty())
    {
        return Step::Delete(pod);
    }
    if !has_all_pods {
        return Step::Wait("a pod is terminating or has not been created yet".to_owned());
    }
    let unready: Vec<&Pod> = pods.iter().filter(|pod| !pod.is_ready).collect();
    let next = match unready[..] {
        [] => outdated.first().copied(),
        [pod] if pod.revision != set.update_revision => Some(pod),
        _ => {
            let names: Vec<&str> = unready.iter().map(|pod| pod.name.as_str()).collect();
            return Step::Wait(format!("not ready: {}", names.join(", ")));
        }
    };
    match next {
        Some(pod) if set.available + unready.len() as u64 >= set.replicas => Step::Evict(pod),
        _ => Step::Wait("a pod has only just become ready".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each pod is its revision, `o` (old) or `n` (new), and its state: `R` (ready), `S` (started but not ready), `O`
    /// (running but not started), `X` (not running) or `-` (missing).
    fn cluster(current: &str, text: &str) -> (StatefulSet, Vec<Pod>) {
        let pod = |(ordinal, word): (usize, &str)| {
            let (revision, state) = word.split_at(1);
            (state != "-").then(|| Pod {
                name: ordinal.to_string(),
                revision: revision.to_owned(),
                is_running: state != "X",
                is_started: matches!(state, "R" | "S"),
                is_ready: state == "R",
                ..Pod::default()
            })
        };
        let set = StatefulSet {
            is_observed: true,
            replicas: text.split(' ').count() as u64,
            available: text.matches('R').count() as u64,
            current_revision: current.to_owned(),
            update_revision: "n".to_owned(),
            ..StatefulSet::default()
        };
        (set, text.split(' ').enumerate().filter_map(pod).collect())
    }

    fn step(current: &str, text: &str) -> String {
        let (set, pods) = cluster(current, text);
        match next(&set, &pods) {
            Step::Wait(_) => "wait".to_owned(),
            Step::UseRevision(revision) => format!("use {revision}"),
            Step::Delete(pod) => format!("delete {}", pod.name),
            Step::Evict(pod) => format!("evict {}", pod.name),
        }
    }

    #[test]
    fn healthy_pods_are_replaced_one_at_a_time() {
        assert_eq!(step("o", "oR oR oR"), "use n");
        assert_eq!(step("n", "oR oR oR"), "evict 2");
        assert_eq!(step("n", "oR oR o-"), "wait");
        assert_eq!(step("n", "oR oR nR"), "evict 1");
        assert_eq!(step("n", "oR nS nR"), "wait");
    }

    #[test]
    fn a_pod_that_is_down_is_replaced_first() {
        assert_eq!(step("n", "oS oR oR"), "evict 0");
        assert_eq!(step("n", "oX oR oR"), "delete 0");
        assert_eq!(step("n", "o- oR oR"), "wait");
    }

    #[test]
    fn a_broken_revision_reaches_only_one_pod() {
        assert_eq!(step("n", "oR oR nX"), "use o");
        assert_eq!(step("n", "oR oR nS"), "use o");
        for pods in ["oR oR nX", "oX oS nX", "oX oX nX", "oX oS nS"] {
            assert_eq!(step("o", pods), "wait", "{pods}");
        }
        assert_eq!(step("n", "oX oX o-"), "wait");
    }

    #[test]
    fn a_correction_replaces_broken_pods_without_a_majority() {
        assert_eq!(step("n", "n- nS oX"), "delete 2");
        assert_eq!(step("n", "oX oX oX"), "delete 2");
        assert_eq!(step("n", "oX oX nS"), "delete 1");
    }

    #[test]
    fn nothing_is_evicted_on_a_stale_status_or_before_all_pods_are_available() {
        let (set, pods) = cluster("n", "oR oR nR");
        for set in [StatefulSet { available: 2, ..set.clone() }, StatefulSet { is_observed: false, ..set }] {
            assert!(matches!(next(&set, &pods), Step::Wait(_)));
        }
    }

    #[test]
    fn a_running_pod_is_only_replaced_while_all_others_are_ready() {
        const STATES: [&str; 9] = ["oR", "oS", "oO", "oX", "o-", "nR", "nS", "nO", "nX"];
        for number in 0..9_usize.pow(5) {
            let text = [0, 1, 2, 3, 4].map(|place| STATES[number / 9_usize.pow(place) % 9]).join(" ");
            let (set, pods) = cluster("n", &text);
            let (Step::Delete(pod) | Step::Evict(pod)) = next(&set, &pods) else { continue };
            let others = pods.iter().filter(|other| other.is_ready && other.name != pod.name).count();
            assert!(pod.revision == "o" && (!pod.is_running || others == 4), "{text}");
        }
    }
}
