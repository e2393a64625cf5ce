//! Examples of rollout steps, and checks of safety and progress from every state of up to five pods.

use std::assert_matches;

use super::*;

/// A pod's revision, `o` (old) or `n` (new), and its state: `R` (ready), `S` (started but not ready), `O` (running but
/// not started), `X` (not running) or `-` (missing). A state in lowercase means that the pod is stuck.
const STATES: [&str; 12] = ["oR", "oS", "os", "oO", "oo", "oX", "ox", "n-", "nR", "nS", "nO", "nX"];

fn cluster(words: &[&str]) -> (StatefulSet, Vec<Pod>) {
    let pod = |(ordinal, word): (usize, &&str)| {
        let (revision, state) = word.split_at(1);
        (state != "-").then(|| Pod {
            name: ordinal.to_string(),
            revision: revision.to_owned(),
            is_running: !matches!(state, "X" | "x"),
            is_started: matches!(state, "R" | "S" | "s"),
            is_ready: state == "R",
            is_stuck: matches!(state, "s" | "o" | "x"),
            ..Pod::default()
        })
    };
    let set = StatefulSet {
        is_observed: true,
        replicas: words.len() as u64,
        available: count_ready(words) as u64,
        update_revision: "n".to_owned(),
        ..StatefulSet::default()
    };
    (set, words.iter().enumerate().filter_map(pod).collect())
}

fn count_ready(words: &[&str]) -> usize {
    words.iter().filter(|word| word.ends_with('R')).count()
}

fn step(text: &str) -> String {
    let (set, pods) = cluster(&text.split(' ').collect::<Vec<_>>());
    match next(&set, &pods) {
        Step::Wait(_) => "wait".to_owned(),
        Step::Delete(pod) => format!("delete {}", pod.name),
        Step::Evict(pod) => format!("evict {}", pod.name),
    }
}

/// Returns the ordinal of the pod that the next step replaces.
fn replaced(words: &[&str]) -> Option<usize> {
    let (set, pods) = cluster(words);
    let (Step::Delete(pod) | Step::Evict(pod)) = next(&set, &pods) else { return None };
    Some(pod.name.parse().unwrap())
}

fn all_states(replicas: u32) -> impl Iterator<Item = Vec<&'static str>> {
    let base = STATES.len();
    (0..base.pow(replicas))
        .map(move |number| (0..replicas).map(|place| STATES[number / base.pow(place) % base]).collect())
}

/// Lets time pass. The new revision works, old pods never recover, and no pod is ready without a majority.
fn settle(words: &mut [&str], do_unready_pods_vote: bool) {
    let votes =
        |word: &str| word.starts_with('n') || word == "oR" || (do_unready_pods_vote && matches!(word, "oS" | "os"));
    let has_majority = words.iter().filter(|word| votes(word)).count() * 2 > words.len();
    for word in words {
        *word = match *word {
            "oR" if has_majority => "oR",
            "oR" | "oS" | "os" => "os",
            "oO" | "oo" => "oo",
            "oX" | "ox" => "ox",
            _ if has_majority => "nR",
            _ => "nS",
        };
    }
}

#[test]
fn healthy_pods_are_replaced_one_at_a_time() {
    assert_eq!(step("oR oR oR"), "evict 2");
    assert_eq!(step("oR oR n-"), "wait");
    assert_eq!(step("oR oR nR"), "evict 1");
    assert_eq!(step("oR nS nR"), "wait");
}

#[test]
fn a_pod_that_is_down_is_replaced_first() {
    assert_eq!(step("oS oR oR"), "evict 0");
    assert_eq!(step("oX oR oR"), "delete 0");
    assert_eq!(step("ox os oR"), "delete 0");
}

#[test]
fn a_broken_revision_does_not_spread_during_a_short_outage() {
    for pods in ["oR oR nX", "oR os nS", "ox ox nX", "oX oS nS", "oS oS nS"] {
        assert_eq!(step(pods), "wait", "{pods}");
    }
}

#[test]
fn a_correction_replaces_crashing_pods_without_delay() {
    assert_eq!(step("oX oX oX"), "delete 2");
    assert_eq!(step("oX oX nS"), "delete 1");
}

#[test]
fn nothing_is_evicted_on_a_stale_status_or_before_all_pods_are_available() {
    let (set, pods) = cluster(&["oR", "oR", "nR"]);
    for set in [StatefulSet { available: 2, ..set.clone() }, StatefulSet { is_observed: false, ..set }] {
        assert_matches!(next(&set, &pods), Step::Wait(_));
    }
}

#[test]
fn no_step_costs_a_ready_majority() {
    for words in [3, 5].into_iter().flat_map(all_states) {
        let Some(ordinal) = replaced(&words) else { continue };
        let mut others = words.clone();
        let pod = others.remove(ordinal);

        assert!(pod.starts_with('o'), "only outdated pods are replaced: {words:?}");
        if matches!(pod, "oR" | "oS" | "oO") {
            assert_eq!(count_ready(&others), others.len(), "the pod's vote may be needed: {words:?}");
        }
        if count_ready(&words) > 0 {
            let is_proven = others.iter().all(|other| other.starts_with('o') || *other == "nR");
            assert!(is_proven, "the new revision may be broken: {words:?}");
        }
    }
}

#[test]
fn every_state_reaches_a_working_revision() {
    // Each state either is finished or loses an outdated pod, which leads to another of these states.
    for start in [1, 3, 5].into_iter().flat_map(all_states) {
        for do_unready_pods_vote in [false, true] {
            let mut words = start.clone();
            settle(&mut words, do_unready_pods_vote);
            match replaced(&words) {
                Some(ordinal) => assert!(words[ordinal].starts_with('o'), "{start:?} loops at {words:?}"),
                None => assert!(words.iter().all(|word| *word == "nR"), "{start:?} stalls at {words:?}"),
            }
        }
    }
}
