//! The digests of what a history gives under one rules version, and the files that hold them.
//!
//! Each line is `HISTORY RULES JOURNAL STATE STEPS`. The lines of released rules are in `histories-released/HISTORY`.
//! All others are in `histories-unreleased`, so that a diff shows at once whether a released line has changed.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs;

use quartermaster_core::codec::sha256::{Hash, sha256};
use quartermaster_core::domain::engine::ledger::Ledger;
use quartermaster_core::domain::rules::Rules;

use super::history::History;
use super::{golden, is_released, names_in};

const RELEASED: &str = "histories-released";
const UNRELEASED: &str = "histories-unreleased";

/// The number of hexadecimal digits in the hash of a step. It only has to locate a difference, which the longer final
/// digests detect.
const STEP_DIGITS: usize = 4;
const FINAL_DIGITS: usize = 16;
/// The hash of a step covers the state only this often, because a state digest takes longer than a step.
const STEPS_PER_STATE: usize = 16;

/// The digests by history and rules.
pub(super) type Table = BTreeMap<(String, Rules), Digests>;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Digests {
    journal: String,
    state: String,
    /// The hashes of all steps. Each also covers the steps before it.
    steps: String,
}

impl Digests {
    /// Runs a history under these rules.
    pub(super) fn of(history: &History, rules: Rules) -> Digests {
        let mut ledger = Ledger::new();
        let mut hash = Hash::default();
        let mut steps = String::new();
        for (step, number) in history.steps.iter().zip(1..) {
            history.apply(step, rules, &mut ledger);
            let state = if number % STEPS_PER_STATE == 0 { ledger.state_digest() } else { Hash::default() };
            hash = sha256(&[&hash, &ledger.state.journal_digest(), &state]);
            steps += &digits(&hash, STEP_DIGITS);
        }

        let journal = digits(&ledger.state.journal_digest(), FINAL_DIGITS);
        Digests { journal, state: digits(&ledger.state_digest(), FINAL_DIGITS), steps }
    }

    /// Describes where a run that has given these digests first departs from the stored ones.
    pub(super) fn difference(&self, stored: &Digests, history: &History, rules: Rules) -> String {
        let hashes = |digests: &Digests| digests.steps.as_bytes().as_chunks::<STEP_DIGITS>().0.to_vec();
        let Some(first) = hashes(self).into_iter().zip(hashes(stored)).position(|(today, before)| today != before)
        else {
            return "the final state or journal differs".to_owned();
        };

        let step = first + 1;
        if self.journal == stored.journal {
            return format!("the records are the same, but the state differs after step {step}");
        }

        let mut ledger = Ledger::new();
        let mut applied = Vec::new();
        for step in &history.steps[..step] {
            applied = history.apply(step, rules, &mut ledger);
        }
        let records: Vec<_> = applied.iter().map(|applied| &applied.record).collect();
        format!("step {step} is the first that differs, and now gives {records:?}")
    }
}

fn digits(hash: &Hash, count: usize) -> String {
    hex::encode(&hash[..count / 2])
}

/// Reads all files.
pub(super) fn read() -> Table {
    let released = names_in(RELEASED).into_iter().map(|name| golden(RELEASED).join(name));

    let mut table = Table::new();
    for path in std::iter::once(golden(UNRELEASED)).chain(released) {
        let text = fs::read_to_string(&path).expect("the file is readable");
        for line in text.lines().filter(|line| !line.is_empty()) {
            let [name, rules, journal, state, steps] = line.split(' ').collect::<Vec<_>>()[..] else {
                panic!("invalid line in {}: {line}", path.display());
            };
            let rules = Rules::new(rules.parse().expect("the rules are a number"));
            let digests = Digests { journal: journal.into(), state: state.into(), steps: steps.into() };
            table.insert((name.into(), rules), digests);
        }
    }
    table
}

/// Writes all files. The lines of rules that have been released in the meantime move to the released files.
pub(super) fn write(table: &Table) {
    let mut files = BTreeMap::from([(golden(UNRELEASED), String::new())]);
    for ((name, rules), Digests { journal, state, steps }) in table {
        // Git cannot merge changes to adjacent lines, so those that may change are kept apart by empty ones.
        let (path, gap) =
            if is_released(*rules) { (golden(RELEASED).join(name), "") } else { (golden(UNRELEASED), "\n") };
        writeln!(files.entry(path).or_default(), "{gap}{name} {rules} {journal} {state} {steps}")
            .expect("writing to a string cannot fail");
    }

    for (path, text) in files {
        fs::write(path, text).expect("the file is writable");
    }
}
