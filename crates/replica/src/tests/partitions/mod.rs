//! Tests of clusters whose links, disks and nodes fail. `docs/guarantees.md` says what they show.
//!
//! Each test is a [`Plan`], and [`run::run`] checks the same things in all of them.

mod campaign;
mod catch_up;
mod clients;
mod conflicts;
mod history;
mod invariants;
mod lost_disk;
pub(crate) mod network;
mod plan;
mod rollbacks;
mod run;
mod testbed;

use plan::Fault::{
    self, Crash, Cut, DropConnections, EmptyDisk, Firewall, HangingSyncs, OneWay, Replace, RoundTrip, SlowSyncs,
};
use plan::Load::{self, Brief, Busy, Quiet};
use plan::{MAX_ROUND_TRIP_MS, MAX_SYNC_MS, Plan, Step};

fn step<const FAULTS: usize>(load: Load, ms: u64, faults: [Fault; FAULTS]) -> Step {
    Step { load, ms, faults: faults.into() }
}

fn check<const STEPS: usize>(nodes: usize, steps: [Step; STEPS]) {
    check_plan(&Plan { seed: 0, nodes, purges: false, steps: steps.into() });
}

fn check_plan(plan: &Plan) {
    let passed = run::run(plan).unwrap_or_else(|error| panic!("{error}"));
    println!("{}", passed.timeline);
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
fn a_node_that_was_away_catches_up_by_snapshot() {
    let steps = vec![step(Busy, 1_000, [Crash(vec![1])]), step(Busy, 1_000, [Cut(vec![0], vec![1, 2])])];
    check_plan(&Plan { seed: 0, nodes: 3, purges: true, steps });
}

#[test]
fn a_leader_whose_disk_hangs_gives_way_while_a_follower_needs_a_snapshot() {
    let slow = || SlowSyncs(vec![0, 1, 2], 38);
    let throttled = || Fault::Throttle(vec![0, 2]);
    let steps = vec![
        step(Brief, 219, [slow(), throttled(), Crash(vec![2])]),
        step(Busy, 341, [slow(), throttled(), HangingSyncs(vec![0]), DropConnections(vec![0, 1, 2], 7)]),
    ];
    check_plan(&Plan { seed: 0, nodes: 3, purges: true, steps });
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
