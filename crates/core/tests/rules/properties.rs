//! Properties of arbitrary histories: replicas, replays and checkpoints agree, the invariants hold, nothing panics, and
//! each report counts once.

use std::collections::{BTreeMap, BTreeSet};

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::Index;
use quartermaster_core::domain::cluster::time::SetTime;
use quartermaster_core::domain::command::{Class, Command};
use quartermaster_core::domain::engine::ledger::Ledger;
use quartermaster_core::domain::engine::record::{Outcome, Record};
use quartermaster_core::domain::event::Event;
use quartermaster_core::domain::gate::GateEvent;
use quartermaster_core::domain::license::{Format, License, LicenseStatus};
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::slave::ReportStatus;
use quartermaster_core::domain::state::{FIRST_RULES, Heads, NEWEST_RULES, RULES_17};
use quartermaster_core::domain::stored::checkpoint::Loader;
use quartermaster_core::domain::time::{Day, Moment};
use quartermaster_core::projection;
use quartermaster_core::projection::usage::UsageHistory;
use quartermaster_testkit::history::{Step, Who, any_history, run};
use quartermaster_testkit::invariants;
use quartermaster_testkit::world::{DAY_MS, START, World, decode_batch, rules_since, seats, signed, stamp};

fn load(mut bytes: &[u8]) -> Ledger {
    let mut loader = Loader::default();
    while let Some((length, rest)) = bytes.split_first_chunk::<4>() {
        let (chunk, rest) = rest.split_at(usize::try_from(u32::from_le_bytes(*length)).expect("small"));
        loader.take(chunk).expect("a chunk that was encoded is taken");
        bytes = rest;
    }
    Ledger { state: loader.finish().expect("all chunks are there") }
}

/// The rules under which a history begins, and the upgrades within it.
#[derive(Debug, Clone)]
pub(crate) struct Versions {
    first: Rules,
    /// Where each upgrade is among the intents of the history, and the rules that it adopts.
    upgrades: Vec<(Index, Rules)>,
}

/// Generates any versions, but most often the newest, which users run, and the first, which differ most from them.
pub(crate) fn versions() -> impl Strategy<Value = Versions> {
    let older = || (FIRST_RULES.number()..NEWEST_RULES.number()).prop_map(Rules::new);
    let first = prop_oneof![Just(NEWEST_RULES), Just(FIRST_RULES), older()];
    let target = prop_oneof![Just(NEWEST_RULES), older()];
    (first, vec((any::<Index>(), target), 0..4)).prop_map(|(first, upgrades)| Versions { first, upgrades })
}

/// Adds the upgrades to a history, and checks the result.
pub(crate) fn check_history_with(versions: &Versions, mut steps: Vec<Step>) {
    for (position, rules) in &versions.upgrades {
        // An upgrade shares its batch with other intents, so the rules can change in the middle of a log entry.
        let gaps = |(number, step): (usize, &Step)| (0..=step.intents.len()).map(move |gap| (number, gap));
        let gaps: Vec<_> = steps.iter().enumerate().flat_map(gaps).collect();
        let (number, gap) = *position.get(&gaps);
        steps[number].intents.insert(gap, (Who::System, None, Command::UpgradeRules { rules: *rules }));
    }
    check_history(versions.first, &steps);
}

pub(crate) fn check_history(rules: Rules, steps: &[Step]) {
    let (world, halfway) = run(rules, steps);
    same_everywhere(&world, &halfway);
    chain(&world);
    counted_once(&world);
    crate::seat_properties::check(&world);
    views(&world);
}

/// Deciding the log again, replaying the journal and resuming from a checkpoint all give the same state.
fn same_everywhere(world: &World, halfway: &[u8]) {
    let digest = world.ledger.state_digest();

    let mut second = Ledger::new();
    let mut journal = Vec::new();
    for batch in &world.batches {
        let (stamp, intents) = decode_batch(batch).expect("it was decoded before");
        second.apply(&stamp, intents, |_, applied, _| journal.push(applied.stored));
    }
    assert_eq!(journal, world.journal, "two machines write the same journal");
    assert_eq!(second.state_digest(), digest, "two machines have the same state");

    let mut replayed = Ledger::new();
    for stored in &world.journal {
        let again = replayed.replay(stored.bytes.clone()).expect("a record that was applied is replayed");
        assert_eq!(again.stored, *stored);
    }
    assert!(replayed.state == world.ledger.state, "a replay gives the same state");
    assert_eq!(replayed.state_digest(), digest);

    if !halfway.is_empty() {
        let mut resumed = load(halfway);
        for stored in world.journal.iter().skip(usize::try_from(resumed.state.heads.seq).expect("small")) {
            resumed.replay(stored.bytes.clone()).expect("the journal goes on where the checkpoint ends");
        }
        assert!(resumed.state == world.ledger.state, "a checkpoint and what came after it give the same state");
    }
}

/// Lists agree with the views of their items.
fn views(world: &World) {
    for message in projection::status::messages::messages(&world.ledger.state) {
        assert_eq!(projection::status::messages::message(&world.ledger.state, &message.id), Some(message));
    }
    assert!(projection::slave::slaves(&world.ledger.state, None).count() == world.ledger.state.slaves.len());
}

/// Records are numbered from 1 without gaps, each continues the hash chain, and no rule panicked.
fn chain(world: &World) {
    let (mut heads, mut rules) = (Heads::default(), Rules::default());
    let mut at = Moment(0);
    for (stored, seq) in world.journal.iter().zip(1..) {
        let record = Record::decode(&stored.bytes).expect("the journal holds records");
        assert_eq!((stored.seq, record.seq), (seq, seq));
        assert!(record.at >= at, "time only goes back when it is set");
        at = record.at;
        assert!(!matches!(record.outcome, Outcome::Refused(Refusal::RuleBroken { .. })), "{record:?}");
        for event in record.outcome.events().iter() {
            if let Event::ClusterInitialized { rules: adopted, .. } | Event::RulesAdopted { rules: adopted } = event {
                rules = *adopted;
            } else if let Event::TimeSet { to, .. } = event {
                at = *to;
            }
        }
        heads = heads.after(rules, stored.class, &stored.bytes);
        if let Outcome::Done(events) = &record.outcome
            && events.iter().any(|event| matches!(event, Event::DayClosed(_)))
        {
            assert_eq!(stored.class, Class::Audit);
            heads.bulk = [0; 32];
        }
        assert_eq!(heads.digest(), stored.digest, "record {seq}");
    }
}

/// Each sequence counts at most once, and what was counted is what the days hold.
fn counted_once(world: &World) {
    let mut keys = BTreeSet::new();
    let mut days: BTreeMap<Day, u64> = BTreeMap::new();
    let mut today = Day(0);
    let mut history = UsageHistory::default();
    for stored in &world.journal {
        let record = Record::decode(&stored.bytes).expect("the journal holds records");
        history.fold([&record]);
        for event in record.outcome.events().iter() {
            match event {
                Event::ClusterInitialized { calendar, .. } => today = calendar.today,
                Event::DayClosed(closed) => {
                    assert_eq!(closed.totals.bytes, days.get(&closed.day).copied().unwrap_or(0), "a closed day");
                    today = closed.calendar.today;
                }
                Event::SlaveForgotten { slave } => keys.retain(|(owner, ..): &(Name, Name, u64)| owner != slave),
                Event::Gate(event) => {
                    if let GateEvent::Swept { expired, .. } = &**event {
                        keys.retain(|(owner, ..): &(Name, Name, u64)| !expired.contains(owner));
                    }
                }
                Event::TimeSet { wrong: Some(wrong), .. } => {
                    for (day, bytes) in days.split_off(&wrong.from) {
                        *days.entry(wrong.right_date(day)).or_default() += bytes;
                    }
                }
                Event::LateUsageReported(late) => {
                    let report = &late.report;
                    if let (ReportStatus::Late(_), Some(sequence)) = (&report.status, report.sequence) {
                        let fresh = keys.insert((report.slave.clone(), report.epoch.clone(), sequence));
                        assert!(fresh, "{report:?} counted twice");
                    }
                }
                Event::ReportCounted(report) => {
                    let day = match report.status {
                        ReportStatus::Accepted => today,
                        ReportStatus::Late(day) => day,
                        ReportStatus::Duplicate | ReportStatus::Refused(_) => continue,
                    };
                    assert_eq!(report.rows.iter().map(|row| row.bytes).sum::<u64>(), report.bytes);
                    *days.entry(day).or_default() += report.bytes;
                    if let Some(sequence) = report.sequence {
                        let fresh = keys.insert((report.slave.clone(), report.epoch.clone(), sequence));
                        assert!(fresh, "{report:?} counted twice");
                    }
                }
                _other => {}
            }
        }
    }
    let state = &world.ledger.state;
    assert_eq!(state.usage.today.bytes, days.get(&state.calendar.today).copied().unwrap_or(0));
    for (day, totals) in &state.usage.days {
        assert_eq!(totals.bytes, days.get(day).copied().unwrap_or(0), "the sum of {day}");
        let named: u64 = history.on(*day, projection::usage::Dimension::Sourcetype).values().sum();
        assert_eq!(totals.bytes, named, "the history by sourcetype adds up on {day}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 72, max_shrink_iters: 500, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn any_history_is_the_same_on_every_node_and_after_every_restart(
        versions in versions(),
        steps in any_history(),
    ) {
        check_history_with(&versions, steps);
    }

    #[test]
    fn bytes_that_are_no_batch_are_an_error_and_never_a_panic(bytes in vec(any::<u8>(), 0..300), cut in 0_usize..200) {
        prop_assert!(bytes.first() == Some(&1) || decode_batch(&bytes).is_err());
        drop(decode_batch(&bytes));
        let world = World::new();
        let batch = world.batches.last().expect("there is a batch");
        let cut = cut.min(batch.len() - 1);
        drop(decode_batch(&batch[..cut]));
        prop_assert!(Ledger::new().replay(bytes::Bytes::from(bytes)).is_err());
    }
}

#[test]
fn a_renewal_still_takes_over_after_time_is_set_back_before_the_license_in_force() {
    let first = signed(Format::Elastic, "first", "gold", START);
    let renewal = signed(Format::Elastic, "renewal", "gold", START + 5 * DAY_MS);

    for rules in rules_since(RULES_17) {
        let mut world = World::under(rules);
        for license in [&first, &renewal] {
            world.run(world.admin(), Command::InstallLicense { license: Box::new(license.clone()), replaced: None });
        }

        world.now = START - 1_000;
        let set = SetTime { to: Moment(world.now), calendar: stamp(world.now).calendar };
        world.run(world.admin(), Command::SetTime(set));
        invariants::check(&world.ledger.state);

        // Under rules 17, the first license removes its renewal when it starts again.
        let later = if rules == RULES_17 { first.id } else { renewal.id };
        for (days, expected) in [(1, first.id), (6, later)] {
            world.now = START + days * DAY_MS;
            world.pass();
            let state = &world.ledger.state;
            let licenses = state.licensing.licenses.values();
            let valid = licenses.filter(|license| license.status(state, state.now) == LicenseStatus::Valid);
            assert_eq!(Vec::from_iter(valid.map(|license| license.id)), [expected], "day {days} under rules {rules}");
        }
    }
}

#[test]
fn a_license_starts_in_the_batch_after_time_is_set_beyond_its_start() {
    let license = License { starts: Moment(START + DAY_MS), ..seats("later", "review", 2, 0) };
    let to = stamp(START + 2 * DAY_MS);
    let commands = [
        Command::InstallLicense { license: Box::new(license), replaced: None },
        Command::SetTime(SetTime { to: to.at, calendar: to.calendar }),
    ];
    let intents = commands.map(|command| (Who::Admin, None, command)).into();
    let (mut world, _) = run(NEWEST_RULES, &[Step { intents, ..Step::default() }]);

    world.now = to.at.0;
    world.batch(&[]);
    assert_eq!(world.ledger.state.seats.types["review"].count, 2);
}
