//! Dictionary-encoded report batches must give the same records and counts as unencoded reports.

use std::assert_matches;
use std::collections::BTreeSet;

use quartermaster_core::codec;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::engine::record::{Outcome, Record};
use quartermaster_core::domain::slave::{Report, ReportStatus, Row};
use quartermaster_core::domain::state::FIRST_RULES;
use quartermaster_core::domain::time::{Day, Moment};
use quartermaster_core::domain::usage::batch::{BATCH_FORMAT, CountedBatch, ReportBatch, UNIFORM_FORMAT};
use quartermaster_core::projection::usage::{Dimension, Sums, UsageHistory};
use quartermaster_testkit::world::{World, report, rules_since, stamp};

/// Returns a report with one row for each pair of a host's number and its bytes. Each report is from a different slave.
fn reports_by_host(usage: &[(u64, u64)], sequence: u64) -> Vec<Report> {
    let mut reports = Vec::new();
    for (slave, &(host, bytes)) in usage.iter().enumerate() {
        let row = Row { bytes, host: format!("host-{host}").into(), ..Row::default() };
        reports.push(Report { rows: [row].into_iter().collect(), ..report(&format!("s{slave}"), sequence, 0) });
    }
    reports
}

fn report_usage(reports: Vec<Report>) -> Command {
    Command::ReportUsage { reports: reports.into() }
}

/// Each batch has its own dictionary, so the same code can stand for a different name in the next record.
#[test]
fn names_of_records_that_are_applied_together_are_kept_apart() {
    let mut world = World::licensed(1 << 40);
    let mut replayed = UsageHistory::default();
    for stored in &world.journal {
        replayed.fold([&Record::decode(&stored.bytes).expect("cannot decode the record")]);
    }

    // The first host is host-0 in the first batch, host-19 in the second, and host-7 in the third.
    let ascending: Vec<_> = (0..20).map(|host| (host, 1)).collect();
    let descending: Vec<_> = (0..20).rev().map(|host| (host, 100)).collect();
    let batches = [reports_by_host(&ascending, 1), reports_by_host(&descending, 2), reports_by_host(&[(7, 10_000)], 3)];
    let intents = batches.map(|reports| world.intent(world.admin(), None, report_usage(reports)));

    // A running node sums up several records before it updates the history, whereas a replay only has each record.
    let mut live = replayed.clone();
    let mut sums = Sums::default();
    world.ledger.apply(&stamp(world.now), intents, |_, applied, counted| {
        live.fold_record(&applied.record, counted, &mut sums);
        replayed.fold([&applied.record]);
    });
    live.add(&mut sums);
    assert_eq!(live, replayed);

    let by_host = live.on(world.ledger.state.calendar.today, Dimension::Host);
    assert_eq!(by_host.len(), 20);
    for (host, bytes) in by_host {
        assert_eq!(bytes, if host == "host-7" { 10_101 } else { 101 }, "{host}");
    }
}

#[test]
fn hosts_without_room_are_summed_up_also_beside_one_that_is_named_like_the_sum() {
    for position in [None, Some(0), Some(2_050)] {
        let mut reports = reports_by_host(&Vec::from_iter((0..2_100).map(|host| (host, 1))), 1);
        if let Some(position) = position {
            reports[position].rows[0].host = "(other)".into();
        }
        let mut world = World::licensed(1 << 40);
        world.run(world.admin(), report_usage(reports));

        let mut history = UsageHistory::default();
        history.fold(&Vec::from_iter(world.journal.iter().map(|stored| Record::decode(&stored.bytes).unwrap())));
        let by_host = history.on(world.ledger.state.calendar.today, Dimension::Host);
        let expected = if position == Some(0) { (2_000, 101) } else { (2_001, 100) };
        assert_eq!((by_host.len(), by_host["(other)"]), expected, "{position:?}");
    }
}

#[test]
fn a_full_day_still_adds_to_the_hosts_that_it_has_also_after_a_restart() {
    let mut world = World::licensed(1 << 40);
    world.run(world.admin(), report_usage(reports_by_host(&Vec::from_iter((0..2_000).map(|host| (host, 1))), 1)));
    world.run(world.admin(), report_usage(reports_by_host(&[(0, 10), (1_999, 20), (2_000, 40)], 2)));
    world.run(world.admin(), report_usage(reports_by_host(&[(0, 100), (2_000, 200), (2_001, 400)], 3)));

    let (mut running, mut restarted) = (UsageHistory::default(), UsageHistory::default());
    for stored in &world.journal {
        let record = Record::decode(&stored.bytes).unwrap();
        running.fold([&record]);
        restarted = codec::decode(1, &codec::encode(1, &restarted)).unwrap();
        restarted.fold([&record]);
    }

    assert_eq!(running, restarted);
    let by_host = running.on(world.ledger.state.calendar.today, Dimension::Host);
    assert_eq!([by_host["host-0"], by_host["host-1999"], by_host["(other)"]], [111, 21, 640]);
    assert_eq!(by_host.len(), 2_001);
}

/// A report that closes a gap is recorded as a list of events instead of a batch. Its bytes must still be in the history
/// at once, and not only after a restart.
#[test]
fn a_report_that_closes_a_gap_is_in_the_history_at_once() {
    for rules in rules_since(FIRST_RULES) {
        let mut world = World::licensed_under(rules, 1 << 40);

        // Skipping every other sequence number leaves more gaps than a slave may have, so the oldest ones are closed.
        let reports = (0..40).map(|step| report("s1", 2 * step, 1)).collect();
        let intent = world.intent(world.admin(), None, report_usage(reports));

        let mut live = UsageHistory::default();
        let mut sums = Sums::default();
        let mut replayed = UsageHistory::default();
        world.ledger.apply(&stamp(world.now), [intent], |_, applied, counted| {
            assert_matches!(applied.record.outcome, Outcome::Done(_), "no gap was closed");
            live.fold_record(&applied.record, counted, &mut sums);
            replayed.fold([&applied.record]);
        });
        live.add(&mut sums);

        assert_eq!(live.on(Day(0), Dimension::Sourcetype).get("syslog"), Some(&40), "rules {rules}");
        assert_eq!(live, replayed, "rules {rules}");
    }
}

/// One node may write a record from coded names, and another one from plain names. The bytes must be the same, because
/// the journal's hash chain covers them.
#[test]
fn a_record_has_the_same_bytes_whether_its_names_were_coded_or_not() {
    let mut world = World::licensed(1 << 40);

    // The last case has so many names that some of them share a slot of the lookup cache.
    for (sequence, hosts) in [(1, 1), (2, 2), (3, 50), (4, 2_500)] {
        let usage: Vec<_> = (0..2_500).map(|number| (number % hosts, number)).collect();
        let mut reports = reports_by_host(&usage, sequence);
        // With a duplicate, the statuses differ, so the record cannot simply repeat the command's batch.
        reports[2_499] = reports[0].clone();

        let Outcome::Counted(batch) = world.run(world.admin(), report_usage(reports)) else {
            panic!("expected a counted batch");
        };
        for (counted, (host, bytes)) in batch.reports().iter().zip(&usage[..2_499]) {
            assert_eq!((&*counted.report.rows[0].host, counted.bytes), (format!("host-{host}").as_str(), *bytes));
        }

        // Encode the reports again, both from the plain names of their events and from the batch's coded names.
        let as_events = Outcome::Done(Outcome::Counted(batch.clone()).events().into_owned());
        for counted in [as_events.reports(), batch.reports()] {
            assert_eq!(CountedBatch::new(&ReportBatch::default(), &counted), batch, "{hosts} hosts");
        }
    }
}

/// If all reports have one row and were accepted for the same pool, the record repeats the command's batch
/// (`UNIFORM_FORMAT`). Otherwise, it stores a status for each report (`BATCH_FORMAT`). Both must decode correctly.
#[test]
fn a_record_that_repeats_its_batch_holds_the_status_of_each_report() {
    let mut world = World::licensed(1 << 40);
    let detailed =
        Report { time: Some(Moment(world.now)), epoch: "e".into(), report_id: "r".into(), ..report("s1", 1, 7) };
    let two_rows = Report {
        rows: [1, 2].map(|bytes| Row { bytes, ..Row::default() }).into_iter().collect(),
        ..report("s1", 9, 0)
    };
    let cases = [
        (vec![detailed.clone(), report("s2", 1, 0)], UNIFORM_FORMAT),
        // The first report is now a duplicate.
        (vec![detailed, report("s2", 2, 3)], BATCH_FORMAT),
        (vec![two_rows], BATCH_FORMAT),
        (vec![report("s3", 1, 5)], UNIFORM_FORMAT),
    ];

    let mut already_sent = BTreeSet::new();
    for (reports, format) in cases {
        let outcome = world.run(world.admin(), report_usage(reports.clone()));
        let stored = world.journal.last().expect("the journal is empty").bytes.clone();
        assert_eq!(stored[0], format, "{reports:?}");

        let decoded = Record::decode(&stored).expect("cannot decode the record");
        assert_eq!(decoded.outcome, outcome);
        assert_eq!(decoded.encode(), stored);

        for (result, sent) in decoded.outcome.reports().iter().zip(&reports) {
            let is_new = already_sent.insert((sent.slave.clone(), sent.sequence));
            let bytes = sent.rows.iter().map(|row| row.bytes).sum::<u64>();
            let expected = if is_new { (ReportStatus::Accepted, bytes) } else { (ReportStatus::Duplicate, 0) };
            assert_eq!((result.status.clone(), result.bytes), expected);
            assert_eq!(result.report.slave, &*sent.slave);
        }
    }
}
