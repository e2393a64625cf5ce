//! Slaves and their usage reports.

use quartermaster_core::domain::account::user::UserCommand;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::license::Term;
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::pool::MoveSlaves;
use quartermaster_core::domain::slave::{EditSlave, Level, MAX_MISSING_RANGES, MAX_OPEN_EPOCHS, Report, Row};
use quartermaster_core::domain::usage::backlog::BacklogReport;
use quartermaster_core::domain::usage::batch::ReportBatch;

use super::{AGENT, licenses, pools};
use crate::history::Who;
use crate::history::author::{Action, Author, HOUR_MS};
use crate::world::{self, DAY_MS};

/// The last two are spellings of the same GUID.
const SLAVES: &[&str] = &[
    "AA-1",
    "AA-1",
    "AA-9",
    "BB-2",
    "CC-3",
    "0A1B2C3D-0000-4000-8000-00000000000F",
    "0a1b2c3d-0000-4000-8000-00000000000f",
];

pub(super) const ACTIONS: &[(usize, Action)] = &[
    (24, report),
    (8, report_late),
    (2, |a| a.administer(Command::EditSlave(EditSlave { slave: known(a), label: a.maybe(80, || "mine".into()) }))),
    (4, |a| a.administer(Command::ForgetSlave { slave: known(a) })),
    (2, |a| bind_agent(a, a.maybe(40, || pools::member(a)))),
    (1, leave_gaps),
    (1, open_epochs),
    (1, |a| a.wait_days(a.pick(&[4, 8, 36, 410]))),
    (1, use_short_lived_stack),
];

pub(super) fn prepare(a: &mut Author) {
    send(a, vec![world::report("AA-1", 0, 30), world::report("BB-2", 0, 5)]);
}

pub(super) fn slave(a: &Author) -> Name {
    a.name(SLAVES)
}

/// Returns a slave that has reported.
pub(super) fn known(a: &Author) -> Name {
    a.existing(a.state().slaves.values()).map_or_else(|| slave(a), |slave| slave.id.clone())
}

/// Returns a report with the next number of this epoch.
pub(super) fn next_report(a: &Author, slave: &str, epoch: &str, bytes: u64) -> Report {
    let open = a.state().slaves.get(slave).and_then(|slave| slave.epochs.iter().find(|open| open.name == epoch));
    let sequence = open.map_or(0, |open| open.highest.saturating_add(1));
    Report { epoch: epoch.into(), ..world::report(slave, sequence, bytes) }
}

pub(super) fn send(a: &mut Author, reports: Vec<Report>) {
    a.send(Who::Admin, Command::ReportUsage { reports: reports.into() });
}

/// Limits the agents' account to a slave or a pattern, or lifts the limit.
pub(super) fn bind_agent(a: &mut Author, slave: Option<Name>) {
    let edit =
        UserCommand::EditUser { name: "dan".into(), roles: None, disabled: None, slave: Some(slave), source: None };
    a.send(Who::Admin, Command::User(edit));
}

fn row(a: &Author) -> Row {
    Row {
        bytes: if a.chance(97) { a.pick(&[0, 5, 5, 12, 30, 70]) } else { a.pick(&[u64::MAX, (1 << 53) + 1, 1 << 53]) },
        sourcetype: a.name(&["syslog", "sysmon", "nginx"]),
        host: a.name(&["", "h1", "h2"]),
        source: a.name(&["", "/log"]),
        index: a.name(&["", "main"]),
    }
}

fn any_report(a: &Author) -> Report {
    let slave = if a.chance(98) { slave(a) } else { "".into() };
    let next = next_report(a, &slave, a.pick(&["", "", "", "e1", "e2"]), 0);
    let number = next.sequence.unwrap_or_default();
    let sequence = match a.number(0..20) {
        0..11 => Some(number),
        11..14 => Some(number.saturating_sub(1)),
        14..17 => Some(a.number(0..12)),
        17..19 => None,
        _ => Some(a.number(0..u64::MAX)),
    };

    let time = a.maybe(40, || match a.number(0..10) {
        0..2 => a.now(),
        2..9 => a.now().minus_ms(a.number(0..5 * DAY_MS)),
        _ => a.now().plus_ms(a.pick(&[HOUR_MS, 3 * DAY_MS])),
    });
    Report {
        sequence,
        time,
        report_id: a.name(&["", "", "r1", "r2"]),
        pool: a.maybe(15, || pools::pool(a)).unwrap_or_default(),
        rows: (0..a.pick(&[0, 1, 1, 1, 3])).map(|_| row(a)).collect(),
        levels: Vec::from_iter(a.maybe(25, || Level { name: a.name(&["nodes", "ram_shards"]), value: a.number(0..8) })),
        ..next
    }
}

pub(super) fn report(a: &mut Author) {
    let mut reports = ReportBatch::from(a.several::<_, Vec<_>>(1..4, || any_report(a)));
    reports.is_from_agent = a.chance(15);
    a.ask(a.pick(&[Who::Admin, AGENT]), Command::ReportUsage { reports });
}

pub(super) fn report_late(a: &mut Author) {
    let reports = a.several(1..4, || {
        let stamp = a.world().stamp_at(a.now().0 - a.number(2..8) * DAY_MS);
        let report = Report { time: Some(stamp.at), ..any_report(a) };
        BacklogReport { report, day: stamp.calendar.today, unsent_at: a.maybe(40, || a.now().minus_ms(HOUR_MS)) }
    });
    a.ask(a.pick(&[Who::Admin, AGENT]), Command::ReportLateUsage { reports, is_from_agent: a.chance(15) });
}

/// Leaves more gaps than a slave can have, and then reports for the first one.
fn leave_gaps(a: &mut Author) {
    let slave = slave(a);
    let sequences = (1..MAX_MISSING_RANGES as u64 + 4).map(|step| 2 * step).chain([1]);
    send(a, sequences.map(|sequence| world::report(&slave, sequence, 1)).collect());
}

/// Opens more epochs than a slave can have under some rules, and then reports for the first one.
fn open_epochs(a: &mut Author) {
    let slave = slave(a);
    let epochs = (1..a.pick(&[7, MAX_OPEN_EPOCHS + 3])).chain([1]);
    send(a, epochs.map(|epoch| next_report(a, &slave, &format!("e{epoch}"), 1)).collect());
}

/// Reports for the days before and after a stack is added, and removes it while it has a warning.
fn use_short_lived_stack(a: &mut Author) {
    let mut license = world::license(&licenses::unique_name(a), 10);
    if let Term::Meter(meter) = &mut license.terms[0] {
        meter.stack = "brief".into();
    }
    let id = license.id;
    a.wait_days(1);
    a.send(Who::Admin, licenses::installation(license));

    let pool = Name::from("auto_generated_pool_brief");
    let slaves = vec![Name::from("DD-4")];
    send(a, vec![next_report(a, "DD-4", "", 0)]);
    a.send(Who::Admin, Command::MoveSlaves(MoveSlaves { pool: pool.clone(), slaves }));
    let late = Report { time: Some(a.now().minus_ms(DAY_MS)), pool: pool.clone(), ..next_report(a, "EE-5", "late", 5) };
    send(a, vec![late, Report { pool: pool.clone(), ..next_report(a, "DD-4", "now", 30) }]);
    a.wait_days(1);

    a.send(Who::Admin, Command::DeletePool { pool });
    a.send(Who::Admin, Command::RemoveLicense { license: id });
    a.wait_days(a.pick(&[1, 40]));
}
