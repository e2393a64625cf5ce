//! The generator of histories reaches every command and every event. Otherwise, the properties of histories would
//! prove nothing about them.

use std::collections::{BTreeMap, BTreeSet};

use quartermaster_core::codec;
use quartermaster_core::domain::command::{Command, CommandKind};
use quartermaster_core::domain::engine::record::{Outcome, Record};
use quartermaster_core::domain::event::Event;
use quartermaster_core::domain::state::{FIRST_RULES, NEWEST_RULES};
use quartermaster_testkit::history::{apply, generate};
use quartermaster_testkit::world::{World, decode_batch};

use crate::stored_variants::{FORMAT, tags, variant_name, variant_names};

const MAX_SEEDS: u64 = 500;
const ACTIONS: usize = 100;

/// The outcomes of single usage reports that histories must reach. The others need huge states.
const REPORT_STATUSES: &[&str] = &[
    "Accepted",
    "Duplicate",
    "Late.Day",
    "Refused.Conflict",
    "Refused.EpochClosed",
    "Refused.GapClosed",
    "Refused.NotYourSlave",
    "Refused.Overflow",
    "Refused.TimeRequired",
    "Refused.TooNew",
    "Refused.TooOld",
    "Refused.Unidentified",
];
const MIN_REFUSALS: usize = 75;

/// Returns a sample of every command. Zeros decode as empty fields, so a new one is found without being listed.
fn commands() -> Vec<Command> {
    let decode = |tag: Vec<u8>| {
        codec::decode_front::<Command>(FORMAT, &[&tag[..], &[0; 1_000]].concat()).map(|(command, _)| command)
    };
    tags::<Command>(&[FORMAT]).into_iter().filter_map(|tag| decode(tag).ok()).collect()
}

/// Returns everything that histories must reach.
fn goals() -> BTreeSet<String> {
    // Zeros are no valid fields of these two commands.
    let mut goals = BTreeSet::from(["command ReportUsage", "command Conditional.Conditional"].map(String::from));
    goals.extend(commands().iter().map(|command| format!("command {}", variant_name(command))));
    goals.extend(CommandKind::ALL.iter().map(|kind| format!("kind {kind:?}")));
    goals.extend(variant_names::<Event>().iter().map(|name| format!("event {name}")));
    goals.extend(REPORT_STATUSES.iter().map(|name| format!("report {name}")));
    goals.insert("repetition".into());
    goals
}

/// Returns the commands and kinds that have succeeded in a world, and the events and refusals that have occurred.
fn reached(world: &World) -> Vec<String> {
    let intents = world.batches.iter().flat_map(|batch| decode_batch(batch).expect("the entry is valid").1);
    let commands: BTreeMap<_, _> = intents.map(|intent| (intent.id, intent.command)).collect();

    let mut reached = Vec::new();
    for stored in &world.journal {
        let record = Record::decode(&stored.bytes).expect("the record is valid");
        match &record.outcome {
            Outcome::Refused(refusal) => reached.push(format!("refusal {}", variant_name(refusal))),
            Outcome::Repeated { .. } => reached.push("repetition".into()),
            Outcome::Done(_) | Outcome::Counted(_) => {
                reached.push(format!("kind {:?}", record.kind));
                reached
                    .extend(commands.get(&record.intent).map(|command| format!("command {}", variant_name(command))));
            }
        }

        for event in record.outcome.events().iter() {
            reached.push(format!("event {}", variant_name(event)));
            if let Event::ReportCounted(report) = event {
                reached.push(format!("report {}", variant_name(&report.status)));
            }
        }
    }
    reached
}

#[test]
fn every_command_succeeds_and_every_event_occurs() {
    let goals = goals();
    let count_refusals = |seen: &BTreeSet<String>| seen.iter().filter(|name| name.starts_with("refusal ")).count();

    let mut seen = BTreeSet::new();
    for seed in 0..MAX_SEEDS {
        // Some commands and events only exist under the first rules.
        let rules = if seed % 5 == 0 { FIRST_RULES } else { NEWEST_RULES };
        let mut world = World::under(rules);
        for step in generate(seed, rules, ACTIONS) {
            apply(&mut world, &step);
        }

        seen.extend(reached(&world));
        if seen.is_superset(&goals) && count_refusals(&seen) >= MIN_REFUSALS {
            return;
        }
    }

    let missing: Vec<_> = goals.difference(&seen).collect();
    assert!(missing.is_empty(), "no history reaches {missing:?}: see crates/testkit/src/history/subjects");
    panic!("histories reach only {} refusals", count_refusals(&seen));
}
