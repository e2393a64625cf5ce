//! Deterministic simulations of clusters whose links, disks, clocks and nodes fail. They run the real replica, openraft
//! and RocksDB on `host::simulated`. `docs/reference/guarantees.md` says what they show.
//!
//! Each test in this file is a [`Plan`], and `run` checks the same things in all of them. `seeds` runs random plans and
//! the other random scenarios. Scenarios must use `host` instead of `tokio::select!` or `tokio::spawn`.

mod catch_up;
mod clients;
mod clocks;
mod conditions;
mod conflicts;
mod days;
mod failover;
mod health;
mod history;
mod interruptions;
mod invariants;
mod limits;
mod machine;
mod operations;
mod operator;
mod plan;
mod procedures;
mod rescue_notice;
mod rollbacks;
mod run;
mod seeds;
mod testbed;
mod tolerance;
mod upgrades;

use plan::Fault::{
    self, Crash, Cut, DropConnections, EmptyDisk, Firewall, FullDisk, HangingSyncs, LowSpace, OneWay, PowerCut,
    Replace, RoundTrip, SlowSyncs, WrongClock,
};
use plan::Load::{self, Brief, Busy, Lasting, Quiet};
use plan::{MAX_ROUND_TRIP_MS, MAX_SYNC_MS, Plan, Step};

fn step<const FAULTS: usize>(load: Load, ms: u64, faults: [Fault; FAULTS]) -> Step {
    Step { load, ms, faults: faults.into() }
}

fn check<const STEPS: usize>(nodes: usize, steps: [Step; STEPS]) {
    check_plan(Plan { seed: 0, nodes, purges: false, has_visitors: false, steps: steps.into() });
}

fn check_plan(plan: Plan) {
    testbed::assert_passed(&run::simulate(plan));
}

#[test]
fn a_leader_that_is_cut_off_answers_no_read_from_the_past() {
    check(3, [step(Busy, 3_000, [Cut(vec![0], vec![1, 2])]), step(Busy, 3_000, [OneWay(vec![0], vec![1, 2])])]);
}

#[test]
fn distant_nodes_take_writes_after_a_quiet_spell_and_replace_their_leader() {
    let distant = || RoundTrip(vec![0, 1, 2], MAX_ROUND_TRIP_MS);
    check(3, [step(Quiet, 3_000, [distant()]), step(Busy, 0, [distant(), Crash(vec![0])])]);
}

#[test]
fn nodes_with_slow_disks_replace_their_leader() {
    let slow = || SlowSyncs(vec![0, 1, 2], MAX_SYNC_MS);
    check(3, [step(Busy, 0, [slow()]), step(Busy, 0, [slow(), Crash(vec![0])])]);
}

#[test]
fn no_node_is_ready_while_the_disks_of_a_majority_hang() {
    check(3, [step(Quiet, 1_000, [HangingSyncs(vec![1, 2])])]);
}

#[test]
fn a_leader_whose_disk_hangs_gives_way_to_a_majority() {
    check(3, [step(Busy, 0, [HangingSyncs(vec![0]), Cut(vec![0], vec![1])])]);
}

#[test]
fn nodes_whose_disks_hang_are_not_ready_once_their_leader_has_given_way() {
    check(5, [step(Busy, 0, [RoundTrip(vec![0, 1, 2, 3, 4], 139), HangingSyncs(vec![0, 3])])]);
}

#[test]
fn a_leader_that_needs_a_hanging_disk_for_its_majority_gives_way() {
    check(5, [step(Busy, 0, [HangingSyncs(vec![1]), Cut(vec![0], vec![3, 4])])]);
}

#[test]
fn a_majority_serves_while_the_old_leader_still_reaches_one_node() {
    check(5, [step(Busy, 0, [Cut(vec![0], vec![2, 3, 4])])]);
}

#[test]
fn two_nodes_behind_a_firewall_do_not_keep_the_lead_between_them() {
    check(5, [step(Busy, 0, [Firewall(vec![2, 3, 4], vec![0, 1])])]);
}

#[test]
fn a_node_that_hears_a_new_leader_but_cannot_reach_it_is_not_ready() {
    // The old leader still reaches a visitor, which leads for a moment and then gives way to a node behind the firewall.
    let steps = vec![
        step(Brief, 1_835, [DropConnections(vec![0], 5)]),
        step(Busy, 1_203, [Firewall(vec![0], vec![1, 2, 3, 4]), FullDisk(vec![3])]),
    ];
    check_plan(Plan { seed: 357, nodes: 5, purges: false, has_visitors: true, steps });
}

#[test]
fn a_node_that_was_away_catches_up_by_snapshot() {
    let steps = vec![step(Busy, 1_000, [Crash(vec![1])]), step(Busy, 1_000, [Cut(vec![0], vec![1, 2])])];
    check_plan(Plan { seed: 0, nodes: 3, purges: true, has_visitors: false, steps });
}

#[test]
fn a_snapshot_that_has_often_failed_is_sent_at_once_when_the_majority_needs_it() {
    let steps = vec![
        step(Brief, 1_000, [Crash(vec![1])]),
        step(Quiet, 16_000, [LowSpace(vec![1])]),
        step(Busy, 0, [Crash(vec![2])]),
    ];
    check_plan(Plan { seed: 0, nodes: 3, purges: true, has_visitors: false, steps });
}

#[test]
fn a_leader_whose_disk_hangs_gives_way_while_a_follower_needs_a_snapshot() {
    let slow = || SlowSyncs(vec![0, 1, 2], 38);
    let throttled = || Fault::Throttle(vec![0, 2]);
    let steps = vec![
        step(Brief, 219, [slow(), throttled(), Crash(vec![2])]),
        step(Busy, 341, [slow(), throttled(), HangingSyncs(vec![0]), DropConnections(vec![0, 1, 2], 7)]),
    ];
    check_plan(Plan { seed: 0, nodes: 3, purges: true, has_visitors: false, steps });
}

#[test]
fn calls_that_are_cancelled_by_dropped_connections_leak_nothing() {
    check(3, [step(Busy, 0, [SlowSyncs(vec![0, 1, 2], 200), DropConnections(vec![1, 2], 10)])]);
}

#[test]
fn a_leader_with_an_emptied_disk_comes_back_only_under_a_new_id() {
    check(3, [step(Busy, 1_000, [EmptyDisk(0)]), step(Busy, 0, [Replace]), step(Busy, 0, [Crash(vec![0])])]);
}

#[test]
fn an_emptied_disk_makes_no_majority_with_a_node_that_missed_writes() {
    let behind = step(Brief, 1_500, [Cut(vec![2], vec![0, 1])]);
    check(3, [behind, step(Busy, 2_000, [EmptyDisk(1), Crash(vec![0])])]);
}

#[test]
fn a_power_cut_of_all_nodes_during_their_syncs_loses_no_acknowledged_write() {
    check(3, [step(Brief, 2_000, [SlowSyncs(vec![0, 1, 2], 100)]), step(Brief, 200, [PowerCut(vec![0, 1, 2])])]);
}

#[test]
fn a_leader_whose_disk_is_full_is_replaced_and_returns_once_there_is_room() {
    check(3, [step(Busy, 1_000, [FullDisk(vec![0])])]);
}

#[test]
fn one_clock_that_steps_by_a_day_neither_closes_the_day_nor_ends_a_seat() {
    check(3, [86_400_000, -86_400_000].map(|ms| step(Busy, 2_000, [WrongClock(0, ms)])));
}

#[test]
fn voters_join_and_leave_while_leaders_lose_power() {
    let steps = vec![step(Busy, 1_500, [PowerCut(vec![0])]); 4];
    check_plan(Plan { seed: 0, nodes: 3, purges: true, has_visitors: true, steps });
}

#[test]
fn a_cluster_survives_the_failures_that_its_status_tolerates() {
    check(3, [step(Lasting, 2_000, [Cut(vec![1], vec![2])])]);
    check(5, [step(Lasting, 2_000, [Cut(vec![1], vec![2, 3, 4])])]);
}
