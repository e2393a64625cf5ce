//! Runs the random scenarios, and checks that a seed repeats exactly.
//!
//! Each seed runs one of four scenarios, with up to five voters:
//!
//! - Faults under load: links, disks, clocks and nodes fail while clients use every node. The clients' observations
//!   must be linearizable, and the guaranteed times must hold without any margin.
//! - Operator: under the same load, an operator changes the membership, mistypes addresses and repeats commands. After
//!   each step, every running member must accept a write in time, and have the expected voters.
//! - Rollbacks: nodes return to earlier copies of their disks. If a majority agrees, the others must follow it or stop.
//! - Days: all clocks step past midnight while nodes are down. Every node must end with the same history.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::thread;

use parking_lot::Mutex;
use quartermaster_testkit::is_seed_count_chosen;

use super::plan::Fault::{EmptyDisk, PowerCut, Replace, SlowSyncs, Throttle};
use super::plan::Load::Busy;
use super::plan::Plan;
use super::testbed::test_command;
use super::{days, operations, rollbacks, run, step};
use crate::host::Outcome;

/// The scenarios take turns, and this many seeds cover all of them.
const CYCLE: u64 = 8;
/// These seeds have five random plans of faults, and at least two of every other scenario.
const DEFAULT_SEEDS: Range<u64> = 0..14;
/// One seed of each scenario is run twice in every range of this length.
const REPEAT_EVERY: u64 = 200;
/// The output says how many seeds have these texts in their traces, which shows that the faults have an effect.
const EVENTS: [&str; 12] = [
    "the power failed during a sync",
    "No space left on device",
    "installed a snapshot",
    "done: Remove",
    "done: Update",
    "refused: ",
    "setting peer_address",
    "gave up for",
    "the status tolerates",
    "a node was outvoted",
    "a node had lost entries",
    "no majority agrees",
];

fn simulate(seed: u64) -> Outcome {
    match seed % CYCLE {
        0 | 4 => rollbacks::simulate(seed),
        1 => days::simulate(seed),
        3 | 7 => operations::simulate(seed),
        _ => run::simulate(Plan::from_seed(seed)),
    }
}

fn seeds() -> Range<u64> {
    quartermaster_testkit::seeds(DEFAULT_SEEDS)
}

fn replay_command(seed: u64, test: &str) -> String {
    format!("QM_SEED={seed} QM_SEEDS=1 {test}")
}

#[derive(Default)]
struct Tally {
    count: u64,
    failed: BTreeSet<u64>,
    events: BTreeMap<&'static str, u64>,
}

#[test]
fn no_seed_breaks_a_guarantee() {
    let test = test_command();
    let waiting = Mutex::new(seeds());
    let tally = Mutex::new(Tally::default());
    let next = || waiting.lock().next();
    let work = || {
        while let Some(seed) = next() {
            let outcome = simulate(seed);
            let trace = outcome.trace.join("\n");

            let mut tally = tally.lock();
            if !outcome.has_passed {
                println!("{trace}\nseed {seed} has failed; replay: {}\n", replay_command(seed, &test));
                tally.failed.insert(seed);
            }
            for event in EVENTS {
                *tally.events.entry(event).or_default() += u64::from(trace.contains(event));
            }
            tally.count += 1;
            if tally.count.is_multiple_of(50) {
                println!("{} seeds have run", tally.count);
            }
        }
    };

    // By default, other tests run at the same time and need the remaining cores.
    let threads = if is_seed_count_chosen() { thread::available_parallelism().unwrap().get() } else { 1 };
    thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(work);
        }
    });

    let Tally { count, failed, events } = tally.into_inner();
    println!("of {count} seeds, so many had each event: {events:#?}");
    if let Some(&seed) = failed.first() {
        panic!("failed seeds: {failed:?}\nreplay: {}", replay_command(seed, &test));
    }
}

/// Runs a simulation twice. The second run is on another thread, while this one keeps a core busy.
fn assert_repeats(replay: &str, simulate: impl Fn() -> Outcome + Send) {
    let first = simulate().trace;
    let second = thread::scope(|scope| {
        let running = scope.spawn(move || simulate().trace);
        while !running.is_finished() {
            std::hint::spin_loop();
        }
        running.join().expect("a trace")
    });

    let common = first.iter().zip(&second).take_while(|(one, other)| one == other).count();
    let [one, other] = [first.get(common), second.get(common)];
    assert_eq!(one, other, "two runs differ after:\n{}\nreplay: {replay}", first[..common].join("\n"));
}

#[test]
fn a_seed_gives_the_same_trace_beside_a_busy_loop() {
    let first = seeds().start;
    for seed in seeds().filter(|seed| (seed - first) % REPEAT_EVERY < 4) {
        assert_repeats(&replay_command(seed, &test_command()), || simulate(seed));
    }
}

#[test]
fn torn_writes_and_both_kinds_of_snapshot_give_the_same_trace_beside_a_busy_loop() {
    let steps = vec![
        step(Busy, 1_000, [SlowSyncs(vec![0, 1, 2], 100)]),
        step(Busy, 1_000, [PowerCut(vec![0])]),
        step(Busy, 3_000, [Throttle(vec![0])]),
        step(Busy, 0, [EmptyDisk(1), Replace]),
    ];
    let plan = Plan { seed: 0, nodes: 3, purges: true, has_visitors: false, steps };
    assert_repeats(&test_command(), || {
        let outcome = run::simulate(plan.clone());
        super::testbed::assert_passed(&outcome);

        // Node 1 returns with its data, and node 4 is new.
        for node in ["node 1:", "node 4:"] {
            assert!(
                outcome.trace.iter().any(|line| line.contains(node) && line.contains("installed a snapshot")),
                "{node}"
            );
        }
        outcome
    });
}
