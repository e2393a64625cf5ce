//! A repeated report is a duplicate, and a different one with the same number is refused.

use quartermaster_core::domain::accounting::late_usage;
use quartermaster_core::domain::command::{Command, Intent};
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::slave::ReportStatus::{Accepted, Duplicate};
use quartermaster_core::domain::slave::{Report, ReportRefusal, ReportStatus};
use quartermaster_core::domain::state::{RULES_16, RULES_17};
use quartermaster_core::domain::time::{Day, Moment};
use quartermaster_core::domain::usage::backlog::{BacklogReport, result_of};
use quartermaster_core::domain::usage::batch::ReportBatch;
use quartermaster_testkit::assert_durable;
use quartermaster_testkit::world::{DAY_MS, START, World, report};

const HOUR_MS: u64 = 3_600_000;
const CONFLICT: ReportStatus = ReportStatus::Refused(ReportRefusal::Conflict);
const TOO_NEW: ReportStatus = ReportStatus::Refused(ReportRefusal::TooNew);
const SLAVE: &str = "0a1b2c3d-0000-4000-8000-00000000000e";

/// A slave that has just sent the reports 1, 2 and 3, with 10, 20 and 30 bytes.
struct Reporter {
    world: World,
    is_late: bool,
    is_agent: bool,
}

impl Reporter {
    /// Returns a reporter for each of the two routes.
    fn both(rules: Rules, is_agent: bool) -> [Reporter; 2] {
        [false, true].map(|is_late| {
            let mut reporter = Reporter { world: World::licensed_under(rules, 1_000), is_late, is_agent };
            assert_eq!(reporter.send(&[(1, 10), (2, 20), (3, 30)]), [Accepted, Accepted, Accepted]);
            reporter
        })
    }

    fn scripts() -> [Reporter; 2] {
        Reporter::both(RULES_17, false)
    }

    fn wait(&mut self, ms: u64) {
        self.world.now += ms;
        self.world.pass();
    }

    /// Sends one request. Each report is given as its number and its bytes.
    fn send(&mut self, reports: &[(u64, u64)]) -> Vec<ReportStatus> {
        self.submit(reports.iter().map(|(sequence, bytes)| report(SLAVE, *sequence, *bytes)).collect())
    }

    fn send_dated(&mut self, sequence: u64, bytes: u64, time: u64) -> ReportStatus {
        self.submit(vec![Report { time: Some(Moment(time)), ..report(SLAVE, sequence, bytes) }]).remove(0)
    }

    fn command(&self, reports: Vec<Report>) -> Command {
        if self.is_late {
            let day = Day((START / DAY_MS) as u32);
            let reports = reports.into_iter().map(|report| BacklogReport { report, day, unsent_at: None }).collect();
            return Command::ReportLateUsage { reports, is_from_agent: self.is_agent };
        }

        let mut reports = ReportBatch::from(reports);
        reports.is_from_agent = self.is_agent;
        Command::ReportUsage { reports }
    }

    fn submit(&mut self, reports: Vec<Report>) -> Vec<ReportStatus> {
        let outcome = self.world.run(self.world.admin(), self.command(reports));
        outcome.events().iter().filter_map(result_of).map(|result| result.status.clone()).collect()
    }
}

#[test]
fn a_retry_in_the_next_night_is_a_duplicate() {
    for mut script in Reporter::scripts() {
        script.wait(26 * HOUR_MS);
        for retry in [(1, 10), (2, 20), (3, 30)] {
            assert_eq!(script.send(&[retry]), [Duplicate]);
        }
    }
}

#[test]
fn reports_that_are_resent_much_later_are_duplicates_with_their_time_or_the_last_report() {
    for mut script in Reporter::scripts() {
        script.wait(10 * DAY_MS);
        assert_eq!(script.send_dated(1, 10, START), Duplicate);
        assert_eq!(script.send(&[(3, 30)]), [Duplicate]);
        assert_eq!(script.send(&[(1, 10), (2, 20), (3, 30), (4, 40)]), [Duplicate, Duplicate, Duplicate, Accepted]);
    }
}

#[test]
fn a_report_without_bytes_is_never_a_conflict() {
    for mut script in Reporter::scripts() {
        script.wait(10 * DAY_MS);
        assert_eq!(script.send(&[(1, 0), (3, 0)]), [Duplicate, Duplicate]);
    }
}

#[test]
fn a_report_that_is_dated_ahead_can_be_retried() {
    for mut script in Reporter::scripts() {
        let time = script.world.now + 2 * DAY_MS;
        assert_eq!(script.send_dated(4, 40, time), Accepted);
        assert_eq!(script.send_dated(4, 40, time), Duplicate);

        assert_eq!(script.send_dated(5, 50, time + 60_000), TOO_NEW);
        assert_eq!(script.send(&[(5, 50)]), [Accepted]);
    }
}

#[test]
fn a_restarted_counter_is_refused_from_its_second_night() {
    for mut script in Reporter::scripts() {
        script.wait(26 * HOUR_MS + 60_000);
        assert_eq!(script.send(&[(1, 10)]), [CONFLICT]);
        assert_eq!(script.send(&[(2, 20), (3, 31)]), [CONFLICT, CONFLICT]);
        assert_eq!(script.send_dated(3, 30, script.world.now), CONFLICT, "only the time is new");

        // The last report of another epoch excuses nothing.
        let renumbered = Report { epoch: "new".into(), ..report(SLAVE, 1, 10) };
        assert_eq!(script.submit(vec![renumbered.clone()]), [Accepted]);
        assert_eq!(script.submit(vec![renumbered, report(SLAVE, 1, 10)]), [Duplicate, CONFLICT]);
        assert_eq!(script.world.ledger.state.usage.today.bytes, 10);
    }
}

#[test]
fn another_figure_for_the_highest_number_is_refused() {
    for mut script in Reporter::scripts() {
        assert_eq!(script.send(&[(3, 31)]), [CONFLICT]);
        assert_eq!(script.submit(vec![report(&SLAVE.to_uppercase(), 3, 31)]), [CONFLICT]);
        assert_eq!(script.send(&[(5, 0), (5, 50), (6, 60), (6, 60)]), [Accepted, CONFLICT, Accepted, Duplicate]);

        // A report that fills a gap does not replace the bytes of the highest number.
        assert_eq!(script.send(&[(4, 40), (6, 40)]), [Accepted, CONFLICT]);
        assert_eq!(script.send(&[(6, 40)]), [CONFLICT]);
        assert_eq!(script.send(&[(6, 60)]), [Duplicate]);
        assert_eq!(script.world.ledger.state.usage.today.bytes, 160);
    }
}

#[test]
fn a_conflict_does_not_mark_a_final_day_as_incomplete() {
    for mut script in Reporter::scripts() {
        script.wait(10 * DAY_MS);
        assert_eq!(script.send_dated(3, 31, START), CONFLICT);
        assert_eq!(late_usage::refused(&script.world.ledger.state, Day(0), Day(u32::MAX)).count(), 0);
    }
}

#[test]
fn agents_and_older_rules_refuse_neither_conflicts_nor_future_times() {
    for mut reporter in [Reporter::both(RULES_17, true), Reporter::both(RULES_16, false)].into_iter().flatten() {
        reporter.wait(10 * DAY_MS);
        assert_eq!(reporter.send(&[(1, 11), (3, 31)]), [Duplicate, Duplicate]);
        assert_eq!(reporter.submit(vec![report(&SLAVE.to_uppercase(), 3, 31)]), [Duplicate]);
        assert_eq!(reporter.send_dated(4, 40, START + 100 * DAY_MS), Accepted);
    }
}

#[test]
fn the_mark_of_an_agent_is_only_sent_under_the_new_rules() {
    for mut agent in Reporter::both(RULES_17, true) {
        let command = agent.command(vec![report(SLAVE, 4, 40)]);
        let intent = agent.world.intent(agent.world.admin(), None, command);
        assert_eq!(Intent::decode(&intent.encode(RULES_17)).expect("an intent").command, intent.command);
        assert_eq!(intent.command.spec().since.map(|feature| feature.rules), Some(RULES_17));
    }
}

#[test]
fn any_bytes_match_a_report_that_was_counted_before_the_upgrade() {
    for mut script in Reporter::both(RULES_16, false) {
        script.world.run(script.world.admin(), Command::UpgradeRules { rules: RULES_17 });
        assert_eq!(script.send(&[(3, 31)]), [Duplicate]);

        script.wait(2 * DAY_MS);
        assert_eq!(script.send(&[(2, 20), (3, 30)]), [Duplicate, Duplicate]);
        assert_eq!(script.send(&[(2, 20)]), [CONFLICT]);
    }
}

#[test]
fn checkpoints_and_replays_keep_the_bytes() {
    for mut script in Reporter::scripts() {
        script.submit(vec![Report { epoch: "other".into(), ..report(SLAVE, 1, 5) }, report("removed", 1, 5)]);
        script.wait(DAY_MS);
        script.world.run(script.world.admin(), Command::ForgetSlave { slave: "removed".into() });
        let state = &script.world.ledger.state;

        let epochs = &state.slaves.get(SLAVE).expect("a slave").epochs;
        assert_eq!(Vec::from_iter(epochs.iter().map(|epoch| epoch.highest_bytes)), [Some(30), Some(5)]);
        assert_durable(state, &script.world.journal);
    }
}
