//! Dictionary-encoded report batches must give the same records and counts as unencoded reports.

use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::engine::record::{Outcome, Record};
use quartermaster_core::domain::slave::{Report, ReportStatus, Row};
use quartermaster_core::domain::state::{FIRST_RULES, NEWEST_RULES};
use quartermaster_core::domain::time::{Day, Moment};
use quartermaster_core::domain::usage::batch::{BATCH_FORMAT, CountedBatch, ReportBatch, UNIFORM_FORMAT};
use quartermaster_core::projection::usage::{Dimension, Sums, UsageHistory};
use quartermaster_testkit::world::{World, report, stamp};

/// Reports of one row each, by host and bytes, and each of its own slave.
fn of_hosts(rows: &[(u64, u64)], sequence: u64) -> Command {
    let reports = rows.iter().zip(0..).map(|((host, bytes), slave)| {
        let rows = [Row { bytes: *bytes, host: format!("host-{host}").into(), ..Row::default() }].into_iter().collect();
        Report { rows, ..report(&format!("s{slave}"), sequence, 0) }
    });
    Command::ReportUsage { reports: reports.collect::<Vec<_>>().into() }
}

/// Each batch numbers its names anew: the same number means another name in the next record.
#[test]
fn names_of_records_that_are_applied_together_are_kept_apart() {
    let mut world = World::licensed(1 << 40);
    let mut alone = UsageHistory::default();
    for stored in &world.journal {
        alone.fold([&Record::decode(&stored.bytes).expect("the journal holds records")]);
    }
    let (mut together, mut sums) = (alone.clone(), Sums::default());
    let batches: [Vec<(u64, u64)>; 3] =
        [(0..20).map(|host| (host, 1)).collect(), (0..20).rev().map(|host| (host, 100)).collect(), vec![(7, 10_000)]];
    let intents: Vec<_> = (1..)
        .zip(&batches)
        .map(|(sequence, rows)| world.intent(world.admin(), None, of_hosts(rows, sequence)))
        .collect();
    world.ledger.apply(&stamp(world.now), intents, |_, applied, counted| {
        together.fold_record(&applied.record, counted, &mut sums);
        alone.fold([&applied.record]);
    });
    together.add(&mut sums);
    assert_eq!(together, alone);
    let by_host = together.on(world.ledger.state.calendar.today, Dimension::Host);
    assert_eq!(by_host.len(), 20);
    for (host, bytes) in by_host {
        assert_eq!(bytes, if host == "host-7" { 10_101 } else { 101 }, "{host}");
    }
}

/// A report that closes a gap is recorded together with that event, outside of any batch. Its bytes are in the history
/// at once, and not only after a restart.
#[test]
fn a_report_that_closes_a_gap_is_in_the_history_at_once() {
    for rules in FIRST_RULES..=NEWEST_RULES {
        let mut world = World::licensed(1 << 40);
        world.ledger.state.rules = rules;
        let reports: Vec<_> = (0..40).map(|step| report("s1", 2 * step, 1)).collect();
        let intent = world.intent(world.admin(), None, Command::ReportUsage { reports: reports.into() });
        let (mut live, mut sums, mut alone) = (UsageHistory::default(), Sums::default(), UsageHistory::default());
        world.ledger.apply(&stamp(world.now), [intent], |_, applied, counted| {
            assert!(matches!(applied.record.outcome, Outcome::Done(_)), "gaps close");
            live.fold_record(&applied.record, counted, &mut sums);
            alone.fold([&applied.record]);
        });
        live.add(&mut sums);
        assert_eq!(live.on(Day(0), Dimension::Sourcetype).get("syslog"), Some(&40), "rules {rules}");
        assert_eq!(live, alone, "rules {rules}");
    }
}

/// One node may write a record from coded names, and another one from plain names. The bytes must be the same, because
/// the journal's hash chain covers them.
#[test]
fn a_record_has_the_same_bytes_whether_its_names_were_coded_or_not() {
    let mut world = World::licensed(1 << 40);
    for (sequence, hosts) in [(1, 1), (2, 2), (3, 50), (4, 2_500)] {
        // up to so many names that some share a slot of the lookup cache
        let rows: Vec<_> = (0..2_500).map(|number| (number % hosts, number)).collect();
        let Command::ReportUsage { reports } = of_hosts(&rows, sequence) else { unreachable!("it reports") };
        let mut reports: Vec<Report> = reports.reports().iter().map(|counted| (&counted.report).into()).collect();
        // a duplicate: the reports have different statuses then, and each is written with its own
        reports[2_499] = reports[0].clone();
        let Outcome::Counted(batch) = world.run(world.admin(), Command::ReportUsage { reports: reports.into() }) else {
            panic!("nothing but usage");
        };
        for (counted, (host, bytes)) in batch.reports().iter().zip(&rows[..2_499]) {
            assert_eq!((&*counted.report.rows[0].host, counted.bytes), (format!("host-{host}").as_str(), *bytes));
        }
        let facts = Outcome::Done(Outcome::Counted(batch.clone()).events().into_owned());
        for counted in [facts.reports(), batch.reports()] {
            assert_eq!(CountedBatch::new(&ReportBatch::default(), &counted), batch, "{hosts} hosts");
        }
    }
}

/// Reports that all counted in the same way are recorded as they came; otherwise each is recorded with its own status.
/// Both read the same.
#[test]
fn a_record_that_repeats_its_batch_holds_the_status_of_each_report() {
    let mut world = World::licensed(1 << 40);
    let full = Report { time: Some(Moment(world.now)), epoch: "e".into(), report_id: "r".into(), ..report("s1", 1, 7) };
    let several = Report {
        rows: [1, 2].map(|bytes| Row { bytes, ..Row::default() }).into_iter().collect(),
        ..report("s1", 9, 0)
    };
    let cases = [
        (vec![full.clone(), report("s2", 1, 0)], UNIFORM_FORMAT),
        (vec![full, report("s2", 2, 3)], BATCH_FORMAT),
        (vec![several], BATCH_FORMAT),
        (vec![report("s3", 1, 5)], UNIFORM_FORMAT),
    ];
    let mut counted = std::collections::BTreeSet::new();
    for (reports, format) in cases {
        let outcome = world.run(world.admin(), Command::ReportUsage { reports: reports.clone().into() });
        let stored = world.journal.last().expect("a record").bytes.clone();
        assert_eq!(stored[0], format, "{reports:?}");
        let read = Record::decode(&stored).expect("it reads");
        assert_eq!((&read.outcome, read.encode()), (&outcome, stored));
        for (result, asked) in read.outcome.reports().iter().zip(&reports) {
            let new = counted.insert((asked.slave.clone(), asked.sequence));
            let bytes = asked.rows.iter().map(|row| row.bytes).sum::<u64>();
            let expected = if new { (ReportStatus::Accepted, bytes) } else { (ReportStatus::Duplicate, 0) };
            assert_eq!(
                (result.status.clone(), result.bytes, result.report.slave),
                (expected.0, expected.1, &*asked.slave)
            );
        }
    }
}
