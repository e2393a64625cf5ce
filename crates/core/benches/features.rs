//! Measures 400 days of a license server with 300 features, whose users each hold three of them on working days.
//!
//! Run it with `scripts/cargo bench -p quartermaster-core --bench features`. `QM_USERS` sets the number of users.

#![expect(clippy::print_stdout, reason = "the results are the output")]

use std::collections::BTreeMap;
use std::hint::black_box;
use std::sync::Arc;
use std::time::{Duration, Instant};

use quartermaster_core::domain::accounting::settlement::Days;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::engine::record::Outcome;
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::source::survey::{Holder, Holders, Survey};
use quartermaster_core::domain::source::{Description, Meter, Reading, SourceCommand};
use quartermaster_core::domain::stored::checkpoint::encode_chunks;
use quartermaster_core::projection::accounting::features::FeatureDays;
use quartermaster_testkit::world::{DAY_MS, START, World};

const FEATURES: u64 = 300;
const DAYS: u64 = 400;
/// Each reading of a day has other levels, and a third of the day's checkouts.
const READINGS_PER_DAY: u64 = 20;
const GROUPS: u64 = 5;

fn feature(number: u64) -> Name {
    format!("feature-{:03}", number % FEATURES).into()
}

fn user(number: u64) -> Name {
    format!("user{number}").into()
}

fn survey(users: u64, step: u64, is_working_day: bool) -> Command {
    let mut values: BTreeMap<Name, u64> = (0..FEATURES).map(|number| (feature(number), 0)).collect();
    let mut holders = Holders::new();
    if is_working_day {
        for number in 0..users {
            let feature = feature(number / GROUPS + 100 * ((number + step) % 3));
            *values.entry(feature.clone()).or_default() += 1;
            holders.insert((feature, Holder { name: user(number), user: user(number), ..Holder::default() }), 1);
        }
        values.values_mut().for_each(|used| *used += 2 * step);
    }

    let reading =
        Reading { kind: "flexnet".into(), day: None, values: values.into_iter().collect(), problem: "".into() };
    let survey = Box::new(Survey { interval_ms: 30_000, age_ms: 0, issued: BTreeMap::new(), holders });
    Command::Source(SourceCommand::Survey { source: "eda".into(), reading, verdict: None, survey })
}

fn resident_megabytes() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").expect("Linux has this file");
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).expect("the file has this line");
    line.trim().trim_suffix(" kB").parse::<u64>().expect("it is a number") >> 10
}

/// Returns a cluster that keeps names for 70 days, and knows the source and the users' groups.
fn world(users: u64) -> World {
    let mut world = World::new();
    world.ledger.state.settings.retention_days = 70;
    for number in 0..users {
        world.ledger.state.accounts.user_groups.join(&format!("group{}", number % GROUPS).into(), &user(number));
    }

    let meter = |number| Meter { name: feature(number), unit: "seats".into(), daily: false, limit: Some(100) };
    let description = Arc::new(Description { licenses: Vec::new(), meters: (0..FEATURES).map(meter).collect() });
    world.run(world.admin(), Command::Source(SourceCommand::Amend { source: "eda".into(), description }));
    world
}

fn main() {
    let users = std::env::var("QM_USERS").map_or(2_000, |users| users.parse().expect("QM_USERS is a number"));
    let mut world = world(users);
    let before = resident_megabytes();

    let mut readings = Vec::new();
    let mut slowest_close = Duration::ZERO;
    for (day, step) in (0..DAYS).flat_map(|day| (0..READINGS_PER_DAY).map(move |step| (day, step))) {
        world.now = START + day * DAY_MS + step * DAY_MS / READINGS_PER_DAY;
        let started = Instant::now();
        world.pass();
        slowest_close = slowest_close.max(started.elapsed());

        // A node's readers share the state, which makes the next reading copy what it changes.
        let is_working_day = day % 7 < 5;
        let command = survey(users, step, is_working_day);
        let shared = world.ledger.state.clone();
        let started = Instant::now();
        assert!(matches!(world.run(world.admin(), command), Outcome::Done(_)));
        readings.extend(is_working_day.then(|| started.elapsed()));

        // A node keeps the log and the journal on its disk.
        drop(shared);
        world.batches.clear();
        world.journal.clear();
    }

    readings.sort_unstable();
    println!("memory: {} MB", resident_megabytes() - before);
    println!("median reading of a working day: {:.1?}", readings[readings.len() / 2]);
    println!("slowest end of a day: {slowest_close:.1?}");

    let state = &world.ledger.state;
    let started = Instant::now();
    let days = FeatureDays::new(state, Days { from: state.calendar.today.back(365), to: state.calendar.today }, None);
    for number in 0..FEATURES {
        assert!(black_box(days.summary(state, ("eda", &state.sources["eda"]), &feature(number))).held_ms > Some(0));
    }
    println!("renewal sheet of a year: {:.1?}", started.elapsed());
    println!("checkpoint: {} MB", encode_chunks(state).map(|chunk| chunk.len()).sum::<usize>() >> 20);
}
