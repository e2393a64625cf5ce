//! Tests for the numbers in a true-up report.

use std::collections::BTreeMap;

use proptest::collection::vec;
use proptest::prelude::*;
use quartermaster_core::domain::cluster::restore::RestoreCluster;
use quartermaster_core::domain::cluster::time::SetTime;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::engine::ledger::Ledger;
use quartermaster_core::domain::license::License;
use quartermaster_core::domain::seat::SeatCommand;
use quartermaster_core::domain::seat::binding::{Binding, Holders};
use quartermaster_core::domain::source::{Description, Meter, Reading, SourceCommand};
use quartermaster_core::domain::state::{FIRST_RULES, NEWEST_RULES, RULES_6};
use quartermaster_core::domain::time::{Day, Moment};
use quartermaster_core::domain::usage::day;
use quartermaster_presentation::audit::report::{Scope, verify};
use quartermaster_testkit::history::seats::history;
use quartermaster_testkit::history::{Step, run, step};
use quartermaster_testkit::world::{DAY_MS, START, World, license, seats, source_reading, stamp, system};

use super::{Audited as _, Keys, dispute, files};
use crate::model::true_up::rows;

/// The files of a report that verifies.
fn verified(world: &World, scope: Scope) -> BTreeMap<String, String> {
    let keys = Keys::new();
    let report = world.true_up(scope, &keys).expect("a report");
    verify(&report, &keys.ca).expect("it verifies");
    files(&report)
}

#[test]
fn bound_seats_are_neither_owned_nor_overused() {
    let mut world = World::licensed(100);
    let binding = Binding { source: "eda".into(), feature: "simulator".into(), spare: 0 };
    world.must(Command::Seat(SeatCommand::Bind { seat_type: "review".into(), binding, reservations: None }));
    world.must(Command::InstallLicense { license: Box::new(seats("own", "licensed-type", 1, 0)), replaced: None });
    world.hires("ci");
    for _ in 0..2 {
        world.days_pass(1);
        let meter = Meter { name: "simulator".into(), unit: "seats".into(), daily: false, limit: Some(20) };
        world.must(Command::Source(SourceCommand::Report {
            source: "eda".into(),
            description: Some(Description { licenses: vec![], meters: vec![meter] }.into()),
            reading: Reading { values: vec![("simulator".into(), 0)], ..source_reading(0) },
            verdict: None,
            holders: Some(Box::new(Holders { interval_ms: 30_000, hosts: vec![] })),
        }));
        world.takes("ci", None);
        assert_eq!(world.ledger.state.seats.tally("review").held, 1);
    }
    world.must(Command::Seat(SeatCommand::Unbind { seat_type: "review".into() }));
    world.days_pass(2);
    let seats = &verified(&world, world.everything())["seats.csv"];
    assert!(seats.contains("licensed-type") && !seats.contains("review"), "{seats}");
}

#[test]
fn a_late_report_still_amends_its_day_a_year_later() {
    for (is_upgraded, later) in [(true, "2026-11-22 120 30 final"), (false, "2026-11-22 90 0 as_closed")] {
        let mut world = World::licensed_under(FIRST_RULES, 100);
        if is_upgraded {
            world.upgrade();
        }
        let scope = world.everything();
        let first =
            |world: &World| rows(&verified(world, scope.clone())["days.csv"], "day used_bytes late_bytes status");
        world.uses("S1", 90, 0);
        assert_eq!(first(&world), ["2026-11-22 90 0 open"]);
        world.days_pass(3);
        world.uses("S1", 30, 3);
        assert_eq!(first(&world), ["2026-11-22 120 30 provisional"]);
        world.days_pass(1);
        assert_eq!(first(&world), ["2026-11-22 120 30 final"]);
        world.days_pass(361);
        assert_eq!(first(&world), [later]);
        let year = verified(&world, world.everything());
        assert_eq!(rows(&year["stack-days.csv"], "quota_bytes"), ["100"; 366]);
        for warning in ["Days marked as_closed", "predate rules version 6"] {
            assert_eq!(year["signature.txt"].contains(warning), !is_upgraded, "{warning}");
        }
    }
}

#[test]
fn the_period_is_summed_up() {
    let mut world = dispute(130);
    world.uses("S1", 100, 0);
    let report = verified(&world, world.everything());
    let volume = rows(&report["stacks.csv"], "total_bytes peak_day peak_bytes days_over over_bytes");
    assert_eq!(volume, ["230 2026-11-22 130 1 30"]);
    assert_eq!(rows(&report["seats.csv"], "type seats peak_held granted true_denials"), ["review 1 1 1 2"]);
    assert_eq!(rows(&report["refusals.csv"], "user"), ["the-claimant", "a-bystander"]);
}

#[test]
fn licenses_are_listed_for_their_validity_period() {
    let mut world = World::licensed(100);
    let (starts, expires) = (Moment(START + DAY_MS / 4), Moment(START + 9 * DAY_MS / 4));
    for license in [License { starts, expires, ..license("term", 5) }, license("gone", 7)] {
        world.now += 1_000;
        world.must(Command::InstallLicense { license: Box::new(license), replaced: None });
    }
    world.days_pass(1);
    world.must(Command::RevokeLicense { license: license("gone", 7).id, series: false });
    world.days_pass(3);
    let owned = |scope| rows(&verified(&world, scope)["licenses.csv"], "label amount from until ended");
    let expected = [
        "main 100 2026-11-22T12:00:00.000Z  ",
        "gone 7 2026-11-22T12:00:02.000Z 2026-11-23T12:00:02.000Z revoked",
        "term 5 2026-11-22T18:00:00.000Z 2026-11-24T18:00:00.000Z expired",
    ];
    assert_eq!(owned(world.everything()), expected);
    assert_eq!(owned(Scope { from: world.everything().to, ..world.everything() }), expected[..1]);
}

#[test]
fn usage_with_a_wrong_date_is_reported_on_the_correct_day() {
    let mut world = dispute(10);
    world.uses("S1", 5, 0);
    world.now += 300 * DAY_MS;
    world.uses("S1", 7, 0);
    world.now -= 299 * DAY_MS;
    world.must(Command::SetTime(SetTime { to: Moment(world.now), calendar: stamp(world.now).calendar }));
    world.days_pass(310);
    let report = verified(&world, world.everything());
    assert_eq!(rows(&report["stacks.csv"], "total_bytes peak_day peak_bytes"), ["22 2026-11-26 12"]);
    assert!(report["report.html"].contains("cluster time was set back"));
}

#[test]
fn after_time_was_set_back_no_license_is_owned_twice() {
    let mut world = World::new();
    let renewal = Moment(START + 18 * DAY_MS);
    world.must(Command::InstallLicense {
        license: Box::new(License { expires: renewal, ..license("old", 100) }),
        replaced: None,
    });
    world.must(Command::InstallLicense {
        license: Box::new(License { starts: renewal, ..license("new", 100) }),
        replaced: None,
    });
    world.now += 31 * DAY_MS;
    world.pass();
    world.now = START + 1_000;
    world.must(Command::SetTime(SetTime { to: Moment(world.now), calendar: stamp(world.now).calendar }));
    let owned = |world: &World| rows(&verified(world, world.everything())["licenses.csv"], "label from until ended");
    let old = "old 2026-11-22T12:00:00.000Z 2026-12-10T12:00:00.000Z ";
    world.days_pass(7);
    assert_eq!(owned(&world), [old]);
    world.days_pass(20);
    assert_eq!(owned(&world), [&format!("{old}expired"), "new 2026-12-10T12:00:00.000Z  "]);
}

#[test]
fn a_license_within_an_outage_is_listed_for_its_own_days() {
    let mut world = World::new();
    let (starts, expires) = (Moment(START + DAY_MS), Moment(START + 5 * DAY_MS / 2));
    world.must(Command::InstallLicense {
        license: Box::new(License { starts, expires, ..license("short", 5) }),
        replaced: None,
    });
    world.now += 9 * DAY_MS;
    world.pass();
    let listed = [0, 1, 2, 3].map(|nth| {
        let day = Day(world.everything().from.0 + nth);
        rows(&verified(&world, Scope { from: day, to: day, ..world.everything() })["licenses.csv"], "label").len()
    });
    assert_eq!(listed, [0, 1, 1, 0]);
}

#[test]
fn an_upgrade_preserves_late_reports_from_the_first_rules() {
    for between in [FIRST_RULES, RULES_6] {
        let mut world = World::licensed_under(FIRST_RULES, 100);
        let scope = world.everything();
        world.uses("S1", 90, 0);
        world.days_pass(1);
        world.uses("S1", 30, 1);
        world.days_pass(9);
        world.run(system(), Command::UpgradeRules { rules: between });
        world.days_pass(9);
        world.upgrade();
        world.days_pass(40);
        assert_eq!(rows(&verified(&world, scope)["days.csv"], "used_bytes status"), ["120 final"]);
        assert!(!verified(&world, world.everything())["days.csv"].contains("as_closed"));
    }
}

#[test]
fn days_lost_in_a_restore_are_not_reported_as_an_outage() {
    let mut world = dispute(10);
    let (state, now) = (&world.ledger.state, Moment(world.now + 7 * DAY_MS));
    let (from, seq, address) = (state.cluster_id.clone(), state.heads.seq, state.nodes.by_id[&1].address.clone());
    let restore = RestoreCluster { from, seq, cluster_id: "new".into(), node: 2, address, end_tokens: false, now };
    world.run(system(), Command::RestoreCluster(restore.into()));
    world.now = now.0;
    (0..4).for_each(|days_ago| world.uses("S1", 5, days_ago));
    world.now += 2 * DAY_MS;
    world.pass();
    let notes = &verified(&world, world.everything())["signature.txt"];
    assert!(notes.contains("Usage for 3 of") && notes.contains("was not running on 1 of"), "{notes}");
}

#[test]
fn user_text_is_escaped_in_reports() {
    let mut world = World::new();
    world.must(Command::InstallLicense { license: Box::new(license("=1+1<script>", 5)), replaced: None });
    let report = verified(&world, world.everything());
    assert!(report["licenses.csv"].contains(",\"'=1+1<script>\","));
    assert!(report["report.html"].contains("=1+1") && !report["report.html"].contains("<script>"));
}

/// Compares a report, made from audit records long after, with what all records gave at the time.
fn check(steps: &[Step]) {
    let (mut world, _) = run(NEWEST_RULES, steps);
    world.days_pass(40);
    let (mut ledger, mut volume, mut peaks) = (Ledger::new(), BTreeMap::new(), BTreeMap::new());
    for stored in &world.journal {
        ledger.replay(stored.bytes.clone()).expect("a record");
        let (state, today) = (&ledger.state, ledger.state.calendar.today);
        volume.extend(state.usage.days.update(today, day::totals(state)));
        let held = || state.seats.sessions.values().filter(|session| session.ends > state.calendar.starts[0]);
        for seat_type in held().map(|session| &session.seat_type) {
            let peak = peaks.entry((today, seat_type.clone())).or_insert(0);
            *peak = held().filter(|session| session.seat_type == *seat_type).count().max(*peak);
        }
    }
    let report = verified(&world, Scope { from: Day(20_700), ..world.everything() });
    let pools = volume.iter().flat_map(|(day, totals)| {
        totals.pools.iter().map(move |(pool, used)| format!("{day} {pool} {} {}", used.used_bytes, used.quota_bytes))
    });
    assert_eq!(rows(&report["pool-days.csv"], "day pool_number used_bytes quota_bytes"), pools.collect::<Vec<_>>());
    assert!(!report["days.csv"].contains("as_closed"));
    let above_zero = |columns| -> Vec<String> {
        rows(&report["seat-days.csv"], columns).into_iter().filter(|row| !row.ends_with(" 0")).collect()
    };
    let peaks = peaks.iter().map(|((day, seat_type), peak)| format!("{day} {seat_type} {peak}"));
    assert_eq!(above_zero("day type peak_held"), peaks.collect::<Vec<_>>());
    let denials = ledger.state.seats.days.iter().filter_map(|((day, seat_type), seats)| {
        let denials = seats.no_seats + seats.no_workers + seats.expired + seats.unserved;
        (denials > 0).then(|| format!("{day} {seat_type} {denials}"))
    });
    assert_eq!(above_zero("day type true_denials"), denials.collect::<Vec<_>>());
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 60, max_shrink_iters: 200, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn the_report_matches_any_history(steps in prop_oneof![vec(step(), 1..60), history()]) {
        check(&steps);
    }
}
