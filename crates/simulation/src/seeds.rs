//! Selects the seeds that a simulation runs.

use std::panic::{RefUnwindSafe, catch_unwind};

/// Calls `simulate` with `quick_count` seeds from 0 on. `QM_SEEDS` overrides their number, and `QM_SEED` the first one.
///
/// # Panics
/// Panics if any call does, and names the command that replays it. `target` is the name of the test target.
pub fn for_each_seed(target: &str, quick_count: u64, simulate: impl Fn(u64) + RefUnwindSafe) {
    let variable = |name| std::env::var(name).ok().map(|text| text.parse::<u64>().expect("a number"));
    let first = variable("QM_SEED").unwrap_or(0);
    let count = variable("QM_SEEDS").unwrap_or(quick_count);

    let failed: Vec<u64> = (first..first + count).filter(|seed| catch_unwind(|| simulate(*seed)).is_err()).collect();
    if let Some(seed) = failed.first() {
        panic!("failed seeds: {failed:?}\nreplay: QM_SEED={seed} QM_SEEDS=1 scripts/cargo test --test {target} seed");
    }
}
