//! Scenarios in which a cluster adopts newer rules by itself.
//!
//! A node plays an earlier release by announcing that release's rules. Days pass by advancing all clocks at once.

use std::assert_matches;
use std::time::Duration;

use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::state::{NEWEST_RULES, OLDEST_SERVED_RULES};
use tokio::time::{advance, sleep};

use super::machine::{Ending, Release};
use super::operator;
use super::testbed::{Setup, Testbed};
use crate::Unavailable;
use crate::peers::messages::MembersCall;
use crate::tests::fixture::usage;

const DAY: Duration = Duration::from_secs(86_400);
/// Within this time, the nodes have elected a leader, exchanged reports, and noticed which of them are down.
const SETTLED: Duration = Duration::from_secs(8);

const NEW: Release = Release { newest_rules: NEWEST_RULES, holds_upgrade: false };
const PREVIOUS: Release = Release { newest_rules: OLDEST_SERVED_RULES, ..NEW };
const OLDER: Release = Release { newest_rules: Rules::new(OLDEST_SERVED_RULES.number() - 1), ..NEW };

fn cluster_of(release: Release) -> Setup {
    Setup { release, max_duration: 60 * DAY, ..Setup::voters(3) }
}

/// Restarts nodes on a release.
async fn install(testbed: &Testbed, ids: &[u64], release: Release) {
    for &id in ids {
        testbed.end(id, Ending::Kill);
        testbed.releases.borrow_mut().insert(id, release);
        testbed.start(id);
    }
    sleep(SETTLED).await;
}

async fn pass(time: Duration) {
    advance(time).await;
    sleep(SETTLED).await;
}

#[track_caller]
fn assert_rules(testbed: &Testbed, expected: Rules) {
    for node in testbed.running() {
        assert_eq!(node.cluster.parts().published.newest().state.rules, expected, "node {}", node.id);
    }
}

#[test]
fn a_new_node_refuses_only_its_own_writes_until_the_last_member_is_upgraded() {
    cluster_of(OLDER).check(async |testbed| {
        install(testbed, &[2], NEW).await;
        operator::make_leader(testbed, 2).await;

        let refusal = testbed.node(2).report("s1", 1, 5).await.expect_err("the rules are too old");
        let text = refusal.to_string();
        assert_matches!(refusal, Unavailable::OldRules(_));
        assert!(text.contains("upgrade n1, n3.") && text.contains("replicas=0") && text.contains("go back"), "{text}");
        assert_eq!(testbed.node(2).replica.status().problem, Some(text));

        testbed.node(1).insist(usage("s1", 1, 7)).await.expect("the new leader commits a forwarded write");
        assert_eq!(testbed.node(2).used("s1").await, 7);

        // The upgraded nodes are a majority, but must not stop the one that still runs.
        install(testbed, &[3], NEW).await;
        assert_rules(testbed, OLDER.newest_rules);

        install(testbed, &[1], Release { holds_upgrade: true, ..NEW }).await;
        assert_rules(testbed, OLDEST_SERVED_RULES);
        testbed.node(2).insist(usage("s1", 2, 1)).await.expect("the cluster serves");
        assert_eq!((testbed.node(2).used("s1").await, testbed.node(2).replica.status().problem), (8, None));
    });
}

#[test]
fn a_dead_member_does_not_keep_an_upgraded_majority_from_serving() {
    cluster_of(OLDER).check(async |testbed| {
        testbed.end(3, Ending::PowerCut);
        install(testbed, &[1, 2], NEW).await;
        assert_rules(testbed, OLDEST_SERVED_RULES);
    });
}

#[test]
fn an_upgrade_finalizes_on_the_seventh_day_despite_daily_restarts() {
    cluster_of(PREVIOUS).check(async |testbed| {
        install(testbed, &[1, 2, 3], NEW).await;
        for _ in 0..6 {
            pass(DAY).await;
            install(testbed, &[1, 2, 3], NEW).await;
        }

        pass(DAY - Duration::from_secs(600)).await;
        assert_rules(testbed, OLDEST_SERVED_RULES);
        pass(Duration::from_secs(600)).await;
        assert_rules(testbed, NEWEST_RULES);
    });
}

#[test]
fn an_upgrade_waits_for_a_member_that_is_old_down_holding_or_new() {
    cluster_of(PREVIOUS).check(async |testbed| {
        install(testbed, &[1, 2], NEW).await;
        pass(8 * DAY).await;
        assert_rules(testbed, OLDEST_SERVED_RULES);

        install(testbed, &[3], Release { holds_upgrade: true, ..NEW }).await;
        pass(8 * DAY).await;
        assert_rules(testbed, OLDEST_SERVED_RULES);

        // From here on, the learner is the only obstacle: at first it is new, and then it is down.
        let learner = operator::join(testbed).await;
        install(testbed, &[learner], NEW).await;
        install(testbed, &[3], NEW).await;
        pass(6 * DAY).await;
        assert_rules(testbed, OLDEST_SERVED_RULES);

        install(testbed, &[3], Release { holds_upgrade: true, ..NEW }).await;
        pass(2 * DAY).await;
        testbed.end(learner, Ending::Kill);
        install(testbed, &[3], NEW).await;
        assert_rules(testbed, OLDEST_SERVED_RULES);

        install(testbed, &[learner], NEW).await;
        assert_rules(testbed, NEWEST_RULES);
    });
}

#[test]
fn a_second_attempt_after_a_rollback_gets_another_week() {
    cluster_of(PREVIOUS).check(async |testbed| {
        install(testbed, &[1, 2, 3], Release { holds_upgrade: true, ..NEW }).await;
        pass(10 * DAY).await;
        install(testbed, &[1, 2, 3], PREVIOUS).await;
        pass(DAY).await;

        install(testbed, &[1, 2, 3], NEW).await;
        pass(6 * DAY).await;
        assert_rules(testbed, OLDEST_SERVED_RULES);
        pass(DAY).await;
        assert_rules(testbed, NEWEST_RULES);
    });
}

#[test]
fn finalizing_by_hand_does_not_rely_on_a_report_from_before_a_rollback() {
    cluster_of(PREVIOUS).check(async |testbed| {
        install(testbed, &[1, 2, 3], Release { holds_upgrade: true, ..NEW }).await;
        let asked = testbed.machine(1);
        let common = || asked.process.run(Box::pin(asked.node.replica.newest_common_rules(OLDEST_SERVED_RULES)));
        assert_eq!(common().await, Ok(NEWEST_RULES));

        testbed.end(2, Ending::Kill);
        assert_matches!(common().await, Err(Unavailable::Membership(text)) if text.contains("n2 is not responding"));

        install(testbed, &[2], PREVIOUS).await;
        assert_matches!(common().await, Err(Unavailable::NeedsUpgrade(text)) if text.contains("node n2 runs"));
    });
}

#[test]
fn removing_the_member_that_holds_an_upgrade_leaves_a_week_for_a_rollback() {
    for rolls_back in [true, false] {
        cluster_of(PREVIOUS).check(async move |testbed| {
            install(testbed, &[1, 2], NEW).await;
            install(testbed, &[3], Release { holds_upgrade: true, ..NEW }).await;
            pass(20 * DAY).await;

            testbed.end(3, Ending::PowerCut);
            operator::change(testbed, MembersCall::Remove(3)).await;
            pass(7 * DAY - Duration::from_secs(600)).await;
            assert_rules(testbed, OLDEST_SERVED_RULES);

            if rolls_back {
                install(testbed, &[1, 2], PREVIOUS).await;
            }
            pass(Duration::from_secs(600)).await;
            assert_rules(testbed, if rolls_back { OLDEST_SERVED_RULES } else { NEWEST_RULES });
            testbed.node(1).insist(usage("s1", 1, 7)).await.expect("the cluster serves");
        });
    }
}
