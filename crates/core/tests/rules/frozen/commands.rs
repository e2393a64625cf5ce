//! Every command succeeds in a stored history, so that the next release freezes it too.

use std::collections::BTreeSet;

use quartermaster_core::domain::engine::ledger::Ledger;
use quartermaster_core::domain::engine::record::Outcome;
use quartermaster_core::domain::state::{FIRST_RULES, NEWEST_RULES};
use quartermaster_testkit::history::{apply, generate};
use quartermaster_testkit::world::World;

use super::history::History;
use super::{HISTORIES, is_updating, load, names_in, store};
use crate::command_enums::samples;
use crate::stored_variants::variant_name;

const MAX_SEEDS: u64 = 300;
const ACTIONS: usize = 100;

/// Removes the commands that succeed in a history from `missing`, and returns them.
fn take_successes(history: &History, missing: &mut BTreeSet<String>) -> Vec<String> {
    let mut successes = Vec::new();

    // `AdoptRules` succeeds only under the first rules.
    for rules in [NEWEST_RULES, FIRST_RULES] {
        let intents = || history.steps.iter().flat_map(|step| step.intents());
        if !intents().any(|intent| missing.contains(&variant_name(&intent.command))) {
            break;
        }

        let mut ledger = Ledger::new();
        for step in &history.steps {
            let records = history.apply(step, rules, &mut ledger);
            for applied in records.iter().filter(|applied| matches!(applied.record.outcome, Outcome::Done(_))) {
                let intent = step.intents().find(|intent| intent.id == applied.record.intent);
                successes.extend(intent.and_then(|intent| missing.take(&variant_name(&intent.command))));
            }
        }
    }
    successes
}

/// Stores generated histories in which the missing commands succeed.
fn add_histories(missing: &mut BTreeSet<String>) {
    for seed in 0..MAX_SEEDS {
        if missing.is_empty() {
            return;
        }

        let mut world = World::new();
        for step in generate(seed, NEWEST_RULES, ACTIONS) {
            apply(&mut world, &step);
        }

        let history = History::decode(&History::encode(&world.batches)).expect("the history was just encoded");
        if let Some(command) = take_successes(&history, missing).first() {
            store(&format!("command-{command}"), &world);
        }
    }
}

#[test]
fn every_command_succeeds_in_a_stored_history() {
    let mut missing: BTreeSet<String> = samples().iter().map(|sample| variant_name(&sample.command)).collect();
    for name in names_in(HISTORIES) {
        take_successes(&load(&name), &mut missing);
    }

    if is_updating() {
        add_histories(&mut missing);
    }
    assert!(
        missing.is_empty(),
        "no stored history has {missing:?}: add them to testkit::history, and run this test with UPDATE=1"
    );
}
