//! Usage for final days is counted once, or is refused visibly.

use quartermaster_core::domain::accounting::late_usage::{self, MAX_STORED_BYTES, OTHER_INDEX};
use quartermaster_core::domain::cluster::restore::RestoreCluster;
use quartermaster_core::domain::command::{Class, Command};
use quartermaster_core::domain::event::{Event, ReportCounted};
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::slave::{
    MAX_CLOSED_EPOCHS, MAX_OPEN_EPOCHS, MAX_ROW_BYTES, MAX_ROW_NAME_BYTES, Report, ReportRefusal, ReportStatus,
};
use quartermaster_core::domain::state::{NEWEST_RULES, RULES_9, RULES_17};
use quartermaster_core::domain::time::{Day, Moment};
use quartermaster_core::domain::usage::backlog::{BacklogReport, LateUsageReported, result_of};
use quartermaster_core::domain::usage::report::CountedReport;
use quartermaster_testkit::assert_durable;
use quartermaster_testkit::world::{DAY_MS, START, World, report, restore, system};

const FIRST: Day = Day((START / DAY_MS) as u32);
const LATE: ReportStatus = ReportStatus::Late(FIRST);
const FORGOTTEN: ReportStatus = ReportStatus::Refused(ReportRefusal::Forgotten);

pub(crate) fn sample_event() -> Event {
    let report =
        ReportCounted { slave: "S1".into(), status: FORGOTTEN, ..ReportCounted::from(&CountedReport::default()) };
    let late =
        LateUsageReported { report, day: Day(7), pool: Some(2), bytes: 5, fingerprint: 9, account: "ann".into() };
    Event::LateUsageReported(Box::new(late))
}

/// Slave `s` has sent report 1 on the first day, which is now ten days ago.
fn after_holiday(rules: Rules) -> World {
    let mut world = World::licensed_under(rules, 100);
    send(&mut world, "", 1);
    pass_days(&mut world, 10);
    world
}

fn pass_days(world: &mut World, days: u32) {
    for _ in 0..days {
        world.now += DAY_MS;
        world.pass();
    }
}

/// Sends an ordinary report.
fn send(world: &mut World, epoch: &str, sequence: u64) -> ReportStatus {
    let reports = [Report { epoch: epoch.into(), ..report("s", sequence, 1) }].into();
    let outcome = world.run(world.admin(), Command::ReportUsage { reports });
    outcome.reports()[0].status.clone()
}

/// Returns a report for the first day.
fn old(sequence: u64, bytes: u64) -> BacklogReport {
    let report = Report { time: Some(Moment(START)), ..report("s", sequence, bytes) };
    BacklogReport { report, day: FIRST, unsent_at: None }
}

fn submit(world: &mut World, reports: Vec<BacklogReport>) -> Vec<ReportStatus> {
    let outcome = world.run(world.admin(), Command::ReportLateUsage { reports, is_from_agent: false });
    outcome.events().iter().filter_map(result_of).map(|result| result.status.clone()).collect()
}

fn forget(world: &mut World) {
    world.run(world.admin(), Command::ForgetSlave { slave: "s".into() });
    assert!(world.ledger.state.slaves.is_empty());
}

/// Returns the counted and the refused bytes of the first day. Also checks that a replay and a checkpoint keep them.
fn totals(world: &World) -> (i64, u64) {
    let state = &world.ledger.state;
    assert_durable(state, &world.journal);

    let counted = late_usage::counted(state, FIRST, FIRST).map(|late| late.bytes).sum();
    (counted, late_usage::refused(state, FIRST, FIRST).map(|late| late.bytes).sum())
}

#[test]
fn late_usage_shares_the_sequence_of_ordinary_reports() {
    let mut world = after_holiday(NEWEST_RULES);
    let days = world.ledger.state.usage.days.clone();
    let current = BacklogReport { report: report("s", 3, 7), ..old(3, 7) };

    let statuses = submit(&mut world, vec![old(1, 1), old(2, 500), old(2, 500), current, old(4, 30)]);
    assert_eq!(statuses, [ReportStatus::Duplicate, LATE, ReportStatus::Duplicate, ReportStatus::Accepted, LATE]);
    assert_eq!(send(&mut world, "", 2), ReportStatus::Duplicate);
    assert_eq!(totals(&world), (530, 0));
    assert_eq!(world.ledger.state.usage.today.bytes, 7);
    assert_eq!(world.ledger.state.usage.days, days);
}

#[test]
fn a_long_backlog_adds_one_entry_and_no_audit_record() {
    let mut world = after_holiday(NEWEST_RULES);
    let before = world.journal.len();
    for first in (2..45_002).step_by(500) {
        submit(&mut world, (first..first + 500).map(|sequence| old(sequence, 2)).collect());
    }

    assert_eq!(totals(&world), (90_000, 0));
    assert_eq!(late_usage::counted(&world.ledger.state, FIRST, FIRST).count(), 1);
    assert!(world.journal[before..].iter().all(|stored| stored.class == Class::Bulk));
}

#[test]
fn a_forgotten_slave_gets_only_its_unsent_reports_counted() {
    for rules in [RULES_9, NEWEST_RULES] {
        let mut world = after_holiday(rules);
        forget(&mut world);
        world.run(system(), Command::UpgradeRules { rules: NEWEST_RULES });
        world.now += 1;

        let unsent = BacklogReport { unsent_at: Some(Moment(world.now)), ..old(2, 50) };
        assert_eq!(submit(&mut world, vec![old(1, 1), unsent.clone()]), [FORGOTTEN, LATE]);
        assert_eq!(submit(&mut world, vec![old(1, 1), unsent.clone()]), [FORGOTTEN, ReportStatus::Duplicate]);
        assert_eq!(totals(&world), (50, 1));

        // A retry still has its `unsent_at`, although the first attempt was counted.
        forget(&mut world);
        assert_eq!(submit(&mut world, vec![unsent]), [FORGOTTEN]);
        assert_eq!(totals(&world), (50, 51));
    }
}

#[test]
fn removed_slaves_cast_no_doubt_on_others() {
    for (rules, has_collisions) in [(RULES_17, true), (NEWEST_RULES, false)] {
        let mut world = after_holiday(rules);
        let pods = || (0..2_000).map(|number| format!("pod-{number}"));
        let reports = pods().map(|pod| report(&pod, 1, 1)).collect::<Vec<_>>().into();
        world.run(world.admin(), Command::ReportUsage { reports });
        pass_days(&mut world, 1);
        for pod in pods() {
            world.run(world.admin(), Command::ForgetSlave { slave: pod.into() });
        }

        let late =
            |slave: String| BacklogReport { report: Report { slave: slave.into(), ..old(1, 1).report }, ..old(1, 1) };
        let others = submit(&mut world, (0..500).map(|number| late(format!("host-{number}"))).collect());
        assert_eq!(others.contains(&FORGOTTEN), has_collisions);
        assert_eq!(submit(&mut world, pods().map(late).collect()), [FORGOTTEN; 2_000]);
        assert_eq!(totals(&world).0 == 500, !has_collisions);
    }
}

#[test]
fn a_removal_is_remembered_for_as_long_as_its_days_can_be_reported() {
    let mut world = after_holiday(NEWEST_RULES);
    forget(&mut world);
    for _ in 0..400 {
        pass_days(&mut world, 1);
        assert_ne!(submit(&mut world, vec![old(1, 1)]), [LATE]);
    }

    // A report for a recent day may still claim to have been sent before the removal.
    let day = world.ledger.state.calendar.today.back(10);
    let report = Report { time: Some(Moment(world.now - 10 * DAY_MS)), ..report("s", 1, 1) };
    let sent = |unsent_at| vec![BacklogReport { report: report.clone(), day, unsent_at }];
    assert_eq!(submit(&mut world, sent(Some(Moment(START)))), [FORGOTTEN]);
    assert_eq!(submit(&mut world, sent(None)), [ReportStatus::Late(day)]);
}

#[test]
fn removing_a_slave_does_not_count_its_recent_reports_again() {
    for (rules, expected) in [(RULES_9, LATE), (NEWEST_RULES, ReportStatus::Duplicate)] {
        let mut world = World::licensed_under(rules, 100);
        send(&mut world, "", 1);
        pass_days(&mut world, 1);
        forget(&mut world);
        pass_days(&mut world, 2);
        assert_eq!(totals(&world), (0, 0));

        for (sequence, expected) in [(1, expected), (2, LATE)] {
            let outcome = world.run(world.admin(), Command::ReportUsage { reports: [old(sequence, 1).report].into() });
            assert_eq!(outcome.reports()[0].status, expected);
        }
        forget(&mut world);
        assert_eq!(send(&mut world, "", 1), ReportStatus::Accepted, "new usage can reuse the numbers");
    }
}

#[test]
fn a_report_of_a_discarded_epoch_is_not_counted_again() {
    let mut world = after_holiday(NEWEST_RULES);
    for epoch in 0..MAX_OPEN_EPOCHS + MAX_CLOSED_EPOCHS {
        send(&mut world, &epoch.to_string(), 1);
    }

    // An ordinary report reopens the epoch, but without its earlier sequence numbers.
    assert_eq!(send(&mut world, "", 2), ReportStatus::Accepted);
    assert_eq!(submit(&mut world, vec![old(1, 1)]), [FORGOTTEN]);
    assert_eq!(totals(&world), (0, 1));
}

#[test]
fn a_refusal_ends_when_the_report_is_counted_in_a_new_epoch() {
    let mut world = after_holiday(NEWEST_RULES);
    for epoch in 0..MAX_OPEN_EPOCHS {
        send(&mut world, &epoch.to_string(), 1);
    }
    assert_eq!(submit(&mut world, vec![old(2, 50)]), [ReportStatus::Refused(ReportRefusal::EpochClosed)]);
    assert_eq!(totals(&world), (0, 50));

    let mut renumbered = old(1, 50);
    renumbered.report.epoch = "new".into();
    assert_eq!(submit(&mut world, vec![renumbered]), [LATE]);
    assert_eq!(totals(&world), (50, 0));
}

#[test]
fn a_restored_cluster_counts_only_what_its_backup_lacks() {
    let mut world = after_holiday(NEWEST_RULES);
    submit(&mut world, vec![old(2, 20)]);
    let backup = world.ledger.clone();
    let records = world.journal.len();
    submit(&mut world, vec![old(3, 300)]);

    let restore = RestoreCluster { from: backup.state.cluster_id.clone(), now: Moment(world.now), ..restore() };
    world.ledger = backup;
    world.journal.truncate(records);
    world.run(system(), Command::RestoreCluster(Box::new(restore)));
    assert_eq!(submit(&mut world, vec![old(2, 20), old(3, 300)]), [ReportStatus::Duplicate, LATE]);
    assert_eq!(totals(&world), (320, 0));
}

#[test]
fn late_usage_counts_toward_the_daily_limit_of_its_account() {
    let mut world = after_holiday(NEWEST_RULES);
    // 128 reports of 8 PiB make 1 EiB.
    for sequence in 2..130 {
        assert_eq!(submit(&mut world, vec![old(sequence, MAX_ROW_BYTES)]), [LATE]);
    }
    assert_eq!(submit(&mut world, vec![old(130, 5)]), [ReportStatus::Refused(ReportRefusal::TooManyBytes)]);
    assert_eq!(totals(&world), (1 << 60, 5));

    pass_days(&mut world, 1);
    assert_eq!(submit(&mut world, vec![old(130, 5)]), [LATE]);
    assert_eq!(totals(&world), ((1 << 60) + 5, 0));
}

#[test]
fn an_account_that_has_filled_its_storage_loses_details_but_no_bytes() {
    let mut world = after_holiday(NEWEST_RULES);
    let with_long_index = |sequence: u64| {
        let mut sent = old(sequence, 1);
        sent.report.rows[0].index = format!("{sequence:04}{}", "x".repeat(MAX_ROW_NAME_BYTES - 4)).into();
        sent
    };
    for first in (2..5_002).step_by(200) {
        submit(&mut world, (first..first + 200).map(with_long_index).collect());
    }
    forget(&mut world);
    assert_eq!(submit(&mut world, vec![old(1, 1), old(2, 2)]), [FORGOTTEN, FORGOTTEN]);
    assert_eq!(totals(&world), (5_000, 0));

    let state = &world.ledger.state;
    assert!(late_usage::counted(state, FIRST, FIRST).count() <= MAX_STORED_BYTES / MAX_ROW_NAME_BYTES);
    assert!(late_usage::counted(state, FIRST, FIRST).any(|late| late.target.index.as_deref() == Some(OTHER_INDEX)));
    assert_eq!(late_usage::refused(state, FIRST, FIRST).count(), 1);

    pass_days(&mut world, 450);
    assert_eq!(submit(&mut world, vec![old(6_000, 1)]), [ReportStatus::Refused(ReportRefusal::TooOld)]);
    assert_eq!(totals(&world), (0, 0));
    assert_eq!(late_usage::refused(&world.ledger.state, FIRST, FIRST).count(), 0);
}

#[test]
fn six_agents_can_share_a_slave_id_since_rules_10() {
    for (rules, expected) in [(RULES_9, 10), (NEWEST_RULES, 12)] {
        let mut world = after_holiday(rules);
        for sequence in 1..=2 {
            for epoch in ["a", "b", "c", "d", "e", "f"] {
                send(&mut world, epoch, sequence);
            }
        }
        assert_eq!(world.ledger.state.usage.today.bytes, expected);
    }
}
