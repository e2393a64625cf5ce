//! Which reported levels count, and which sourcetypes a license allows.

use proptest::collection::vec;
use proptest::prelude::*;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::license::Term;
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::slave::{Level, Report};
use quartermaster_core::domain::state::{NEWEST_RULES, RULES_12, RULES_13, RULES_14};
use quartermaster_core::domain::time::Moment;
use quartermaster_core::domain::usage;
use quartermaster_core::projection::accounting::missing_data;
use quartermaster_testkit::assert_durable;
use quartermaster_testkit::world::{DAY_MS, World, license, report, rules_since, system};

const HOUR_MS: u64 = 3_600_000;

fn world(rules: Rules) -> World {
    World::licensed_under(rules, 100)
}

fn with_levels(slave: &str, sequence: u64, levels: &[(&str, u64)]) -> Report {
    let levels = levels.iter().map(|&(name, value)| Level { name: name.into(), value }).collect();
    Report { levels, ..report(slave, sequence, 0) }
}

/// Sends a report, and returns the number of shards afterwards.
fn send(world: &mut World, report: Report) -> Option<u64> {
    world.run(world.admin(), Command::ReportUsage { reports: [report].into() });
    usage::levels(&world.ledger.state).get("shards").copied()
}

#[test]
fn each_slave_counts_once_with_its_total_or_its_parts() {
    let world = &mut world(NEWEST_RULES);
    assert_eq!(send(world, with_levels("a", 1, &[("nodes", 9)])), None);
    assert_eq!(send(world, with_levels("b", 1, &[("shards", 200), ("ram_shards", 150)])), Some(200));
    assert_eq!(send(world, with_levels("c", 1, &[("ram_shards", 255), ("flash_shards", 5)])), Some(460));
}

#[test]
fn outdated_levels_are_ignored_only_since_rules_13() {
    for (rules, reordered, returned) in [(RULES_12, 2, Some(2)), (RULES_13, 22, None)] {
        let world = &mut world(rules);
        send(world, report("db", 3, 1));
        assert_eq!(send(world, with_levels("db", 2, &[("shards", 22)])), Some(22), "report 3 had no levels");
        assert_eq!(send(world, with_levels("db", 1, &[("shards", 2)])), Some(reordered));

        world.now += HOUR_MS;
        assert_eq!(send(world, report("db", 4, 1)), returned);
        assert_eq!(world.ledger.state.usage.level_reporters.is_empty(), rules == RULES_12);
    }
}

#[test]
fn a_level_from_before_the_upgrade_stays_until_it_lapses() {
    for (pause_ms, expected) in [(1, Some(7)), (HOUR_MS, None)] {
        let world = &mut world(RULES_12);
        send(world, with_levels("db", 1, &[("shards", 7)]));
        world.run(system(), Command::UpgradeRules { rules: RULES_13 });
        world.now += pause_ms;
        assert_eq!(send(world, report("db", 2, 1)), expected);
    }
}

#[test]
fn a_silent_slave_lacks_volume_unless_it_has_only_sent_levels() {
    let world = &mut world(NEWEST_RULES);
    send(world, report("bytes-first", 1, 5));
    send(world, with_levels("bytes-later", 1, &[("nodes", 1)]));
    send(world, report("bytes-later", 2, 5));

    world.now += DAY_MS;
    for slave in ["bytes-first", "bytes-later", "levels"] {
        send(world, with_levels(slave, 3, &[("nodes", 1)]));
    }
    world.now += 2 * DAY_MS;
    world.pass();

    let state = &world.ledger.state;
    let missing: Vec<&str> = missing_data::recent(state).iter().map(|shortfall| shortfall.slave).collect();
    assert_eq!(missing, ["bytes-first", "bytes-later"]);
    assert_eq!(missing_data::silent_slaves(state).len(), 3);
}

#[test]
fn a_repeated_report_keeps_its_levels_from_lapsing() {
    let world = &mut world(NEWEST_RULES);
    for _ in 0..24 {
        assert_eq!(send(world, with_levels("db", 1, &[("shards", 7)])), Some(7));
        world.now += HOUR_MS / 12;
    }
}

#[test]
fn duplicates_without_current_levels_are_no_sign_of_life_since_rules_14() {
    for (rules, expected) in [(RULES_13, vec![]), (RULES_14, vec!["lapsed", "restarted"])] {
        let world = &mut world(rules);
        for night in 1..=4 {
            world.now += DAY_MS;
            send(world, report("restarted", 1, 5));
            send(world, Report { rows: report("lapsed", 1, 5).rows, ..with_levels("lapsed", 1, &[("nodes", 1)]) });
            send(world, report("retrying", night, 5));
            send(world, report("retrying", 1, 5));
        }

        let mut missing: Vec<&str> = missing_data::recent(&world.ledger.state).iter().map(|it| it.slave).collect();
        missing.sort_unstable();
        assert_eq!(missing, expected, "rules {rules}");
    }
}

#[test]
fn only_a_final_star_in_a_sourcetype_is_a_wildcard() {
    const SENT: [&str; 9] = ["log", "a*z", "itsi_*", "itsi_", "itsi_notable", "itsi", "my_itsi_x", "logs", "abz"];
    for (rules, allowed_count) in [(RULES_12, 3), (RULES_13, 5)] {
        let mut world = world(rules);
        let mut license = license("restricted", 100);
        let Term::Meter(meter) = &mut license.terms[0] else { panic!("not a volume") };
        // Unlisted slaves use the first stack by name.
        meter.stack = "a".into();
        meter.sourcetypes = ["log", "a*z", "itsi_*"].into_iter().map(Name::from).collect();
        world.run(world.admin(), Command::InstallLicense { license: Box::new(license), replaced: None });

        for (sequence, sourcetype) in (1..).zip(SENT) {
            let mut report = report("s", sequence, 1);
            report.rows[0].sourcetype = sourcetype.into();
            let outcome = world.run(world.admin(), Command::ReportUsage { reports: [report].into() });
            assert_eq!(
                outcome.reports()[0].disallowed,
                u64::from(sequence > allowed_count),
                "{sourcetype}, rules {rules}"
            );
        }
    }
}

proptest! {
    #[test]
    fn levels_agree_with_the_list_of_all_reports(
        rules in proptest::sample::select(rules_since(RULES_13)),
        steps in vec((0..3_u8, prop::option::weighted(0.9, 1..8_u64), any::<bool>(), prop::bool::weighted(0.2)), 1..25),
    ) {
        let world = &mut world(rules);
        let mut counted: Vec<(u8, Option<u64>, bool)> = Vec::new();
        let mut expected = None;
        for (number, (epoch, sequence, has_levels, follows_silence)) in (0..).zip(steps) {
            if follows_silence {
                world.now += HOUR_MS;
                expected = None;
            }

            let earlier = || counted.iter().filter(|(other, ..)| *other == epoch && sequence.is_some());
            if !earlier().any(|(_, other, _)| *other == sequence) {
                if has_levels && !earlier().any(|(_, other, had_levels)| *had_levels && *other > sequence) {
                    expected = Some(number);
                }
                counted.push((epoch, sequence, has_levels));
            }

            let report = Report {
                epoch: format!("e{epoch}").into(),
                sequence,
                report_id: format!("r{number}").into(),
                time: Some(Moment(world.now)),
                ..with_levels("db", 0, has_levels.then_some(("shards", number)).as_slice())
            };
            prop_assert_eq!(send(world, report), expected);
        }

        assert_durable(&world.ledger.state, &world.journal);
    }
}
