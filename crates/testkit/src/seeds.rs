//! Selects the seeds that a model or a simulation runs. No other code reads these variables:
//!
//! | variable | meaning |
//! |---|---|
//! | `QM_SEED`, or `QM_FIRST_SEED` | the first seed |
//! | `QM_SEEDS`, or `QM_HISTORIES` | the number of seeds |
//! | `QM_SEED_PART` | `first` for the first few default seeds, or `rest` for the others. `scripts/test` sets this |

use std::ops::Range;
use std::panic::{RefUnwindSafe, catch_unwind};
use std::{env, thread};

/// The first part has one in this many of the default seeds, but at least `MIN_FIRST_PART`.
const FIRST_PART_DIVISOR: u64 = 10;
/// This many seeds include each scenario of the replica's simulator.
const MIN_FIRST_PART: u64 = 4;

/// Returns the seeds that a test runs, which are `default` unless the environment selects others.
pub fn seeds(default: Range<u64>) -> Range<u64> {
    select(default, |name| env::var(name).ok())
}

/// Returns true if the user has chosen the number of seeds, as a soak test does.
pub fn is_seed_count_chosen() -> bool {
    chosen_count(|name| env::var(name).ok()).is_some()
}

/// Returns the command that runs the current test with one seed. `target` selects the test target, such as `--lib`.
pub fn replay_command(target: &str, seed: u64) -> String {
    let thread = thread::current();
    format!("QM_SEED={seed} QM_SEEDS=1 scripts/cargo test {target} {}", thread.name().unwrap_or_default())
}

/// Calls `simulate` with each of the [`seeds`].
///
/// # Panics
/// Panics if any call does, and prints the [`replay_command`].
pub fn for_each_seed(target: &str, default: Range<u64>, simulate: impl Fn(u64) + RefUnwindSafe) {
    let failed: Vec<u64> = seeds(default).filter(|seed| catch_unwind(|| simulate(*seed)).is_err()).collect();
    if let Some(&seed) = failed.first() {
        panic!("failed seeds: {failed:?}\nreplay: {}", replay_command(target, seed));
    }
}

fn select(default: Range<u64>, variable: impl Fn(&str) -> Option<String>) -> Range<u64> {
    let first = number(["QM_SEED", "QM_FIRST_SEED"], &variable).unwrap_or(default.start);
    let count = chosen_count(&variable).unwrap_or(default.end - default.start);
    let split = first + count.div_ceil(FIRST_PART_DIVISOR).max(MIN_FIRST_PART).min(count);

    match variable("QM_SEED_PART").as_deref() {
        None => first..first + count,
        Some("first") => first..split,
        Some("rest") => split..first + count,
        Some(part) => panic!("invalid QM_SEED_PART {part}: use first or rest"),
    }
}

fn chosen_count(variable: impl Fn(&str) -> Option<String>) -> Option<u64> {
    number(["QM_SEEDS", "QM_HISTORIES"], variable)
}

/// Returns the value of the first of `names` that is set.
fn number(names: [&str; 2], variable: impl Fn(&str) -> Option<String>) -> Option<u64> {
    let (name, text) = names.into_iter().find_map(|name| Some((name, variable(name)?)))?;
    Some(text.parse().unwrap_or_else(|_| panic!("{name} is not a number: {text}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn selected(default: Range<u64>, variables: &[(&str, &str)]) -> Range<u64> {
        select(default, |name| variables.iter().find(|(key, _)| *key == name).map(|(_, value)| (*value).to_owned()))
    }

    #[test]
    fn both_names_of_each_variable_select_seeds() {
        assert_eq!(selected(1..21, &[]), 1..21);
        assert_eq!(selected(1..21, &[("QM_SEED", "17"), ("QM_SEEDS", "1")]), 17..18);
        assert_eq!(selected(1..21, &[("QM_FIRST_SEED", "17")]), 17..37);
        assert_eq!(selected(0..50, &[("QM_HISTORIES", "2000")]), 0..2000);
    }

    #[test]
    fn the_two_parts_have_each_seed_once() {
        for end in 1..300 {
            let first = selected(1..end, &[("QM_SEED_PART", "first")]);
            let rest = selected(1..end, &[("QM_SEED_PART", "rest")]);
            assert!(first.chain(rest).eq(1..end), "1..{end}");
        }
        assert_eq!(selected(0..60, &[("QM_SEED_PART", "first")]), 0..6);
        assert_eq!(selected(0..8, &[("QM_SEED_PART", "first")]), 0..4);
    }
}
