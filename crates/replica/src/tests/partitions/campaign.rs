//! Runs many seeds concurrently, since they mostly wait. `scripts/soak partitions` also enforces their time limits.

use std::collections::BTreeMap;
use std::panic::catch_unwind;
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::Duration;

use super::plan::Plan;
use super::rollbacks;
use super::run::{Passed, run};

/// How many seeds the gate runs.
const GATE_SEEDS: u64 = 4;
/// How many seeds run at once on each core.
const JOBS_PER_CORE: u64 = 6;
/// How many seeds run at once when they are tried again.
const JOBS_AGAIN: u64 = 4;

type Scenario = fn(u64) -> Result<Passed, String>;

fn setting(name: &str) -> Option<u64> {
    std::env::var(name).ok().map(|value| value.parse().unwrap_or_else(|_| panic!("{name} is no number")))
}

/// Runs the seeds. Prints those that fail or are late at once, and returns the results by seed.
fn run_all(seeds: Vec<u64>, jobs: u64, scenario: Scenario) -> BTreeMap<u64, Option<Passed>> {
    let seeds = Mutex::new(seeds.into_iter());
    let results = Mutex::new(BTreeMap::new());
    let next = || seeds.lock().expect("whole").next();
    let work = || {
        while let Some(seed) = next() {
            let result = catch_unwind(|| scenario(seed)).unwrap_or_else(|_| Err(format!("seed {seed} panicked")));
            let passed = result.inspect_err(|error| println!("FAILED: {error}\n")).ok();
            if let Some(passed) = passed.as_ref().filter(|passed| passed.is_late()) {
                println!("LATE: seed {seed}: {}\n", passed.timeline);
            }
            let mut results = results.lock().expect("whole");
            results.insert(seed, passed);
            if results.len().is_multiple_of(50) {
                println!("{} seeds have run", results.len());
            }
        }
    };
    thread::scope(|scope| {
        for _ in 0..jobs {
            scope.spawn(work);
            // Forming a cluster costs the most CPU.
            thread::sleep(Duration::from_millis(500));
        }
    });
    results.into_inner().expect("whole")
}

fn failed(results: &BTreeMap<u64, Option<Passed>>) -> Vec<u64> {
    results.iter().filter(|(_, passed)| passed.is_none()).map(|(&seed, _)| seed).collect()
}

/// Prints the times, and returns the seeds that missed a limit.
fn late(results: &BTreeMap<u64, Option<Passed>>) -> Vec<u64> {
    let mut seeds = Vec::new();
    let mut times = BTreeMap::<_, Vec<_>>::new();
    let mut operations = 0;
    for (&seed, passed) in results {
        let Some(passed) = passed else { continue };
        operations += passed.operations;
        passed.waits.iter().for_each(|wait| times.entry(wait.goal).or_default().push(wait.took));
        if passed.is_late() {
            seeds.push(seed);
        }
    }
    println!("{} seeds, {} late; {operations} operations are linearizable", results.len(), seeds.len());
    for (goal, mut times) in times {
        times.sort_unstable();
        let [median, p99, max] = [50, 99, 100].map(|percent| times[(times.len() - 1) * percent / 100]);
        println!("  {goal:?}: {} times, median {median:.1?}, p99 {p99:.1?}, longest {max:.1?}", times.len());
    }
    seeds
}

#[test]
fn seeded_faults_lose_nothing_and_heal() {
    campaign(|seed| run(&Plan::from_seed(seed)));
}

#[test]
fn seeded_rollbacks_never_leave_nodes_disagreeing_in_silence() {
    let results = campaign(rollbacks::run);
    for outcome in ["a node was outvoted", "a node had lost entries", "no majority agrees"] {
        let seeds = results.values().flatten().filter(|passed| passed.timeline.contains(outcome));
        println!("  {outcome}: {} seeds", seeds.count());
    }
}

fn campaign(scenario: Scenario) -> BTreeMap<u64, Option<Passed>> {
    // Two campaigns at once would make each other late.
    static TURN: Mutex<()> = Mutex::new(());
    let _turn = TURN.lock().unwrap_or_else(PoisonError::into_inner);

    let first = setting("QM_FIRST_SEED").unwrap_or(1);
    let count = setting("QM_PARTITION_SEEDS");
    let seeds: Vec<u64> = (first..first + count.unwrap_or(GATE_SEEDS)).collect();
    let cores = thread::available_parallelism().map_or(1, |cores| cores.get() as u64);
    let jobs = setting("QM_JOBS").unwrap_or(JOBS_PER_CORE * cores).min(seeds.len() as u64);
    let results = run_all(seeds, jobs, scenario);
    let late_once = if count.is_some() { late(&results) } else { Vec::new() };
    assert_eq!(failed(&results), [0_u64; 0], "these seeds failed");
    if !late_once.is_empty() {
        println!("The late seeds run again, few at a time, in case the machine was too busy.");
        let results = run_all(late_once, JOBS_AGAIN, scenario);
        assert_eq!(late(&results), [0_u64; 0], "these seeds were late twice");
        assert_eq!(failed(&results), [0_u64; 0], "these seeds failed");
    }
    results
}
