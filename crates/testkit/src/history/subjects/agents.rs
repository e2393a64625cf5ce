//! Agents: their check-ins, gates and notices, and the teams that they report for.

use quartermaster_core::domain::account::user::UserCommand;
use quartermaster_core::domain::accounting::notice::{self, Notice, NoticeKey, NoticeKind, ReportNotices};
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::gate::GateCommand;
use quartermaster_core::domain::gate::agent::{CheckIn, Problems, ReportedGate};
use quartermaster_core::domain::gate::enforcement::GateState;
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::slave::transient::EPOCH_PREFIX;

use super::{AGENT, pools, usage};
use crate::history::Who;
use crate::history::author::{Action, Author, HOUR_MS};
use crate::world::DAY_MS;

const HOSTS: &[&str] = &["h1", "h1", "h2", "h3"];
/// Names of epochs with watch hashes. The second has the paths of the first, the third only shares a watch with it, and
/// the last has nothing in common with the others.
const EPOCHS: &[&str] = &["aaaaa.ddddd.one-wwwww", "aaaaa.eeeee.two", "bbbbb.fffff.six-wwwww", "ccccc.ggggg.ten-xxxxx"];

pub(super) const ACTIONS: &[(usize, Action)] = &[
    (12, |a| a.ask(AGENT, Command::Gate(GateCommand::CheckIn(check_in(a))))),
    (8, |a| report_teams(a, a.pick(HOSTS))),
    (3, open_gate),
    (2, |a| a.administer(Command::Gate(GateCommand::ForgetAgents { host: a.name(HOSTS) }))),
    (2, |a| a.administer(Command::ForgetSlave { slave: usage::known(a) })),
    (7, report_notices),
    (3, count_existing_content),
    (1, withdraw_denial),
    (1, disable_account),
    (2, go_silent),
    (1, abandon_pool),
];

pub(super) fn prepare(a: &mut Author) {
    announce(a, "h1");
    report_teams(a, "h1");
}

fn team_epoch(name: &str) -> String {
    format!("{EPOCH_PREFIX}{name}")
}

fn check_in(a: &Author) -> CheckIn {
    let gate = || ReportedGate {
        pool: if a.chance(80) { "web".into() } else { pools::pool(a) },
        slave: a.name(&["AA-1", "red@h1", "BB-2"]),
        state: a.pick(&[GateState::Open, GateState::Near, GateState::Closed, GateState::Closed]),
        until: a.now().plus_ms(a.pick(&[0, HOUR_MS, DAY_MS, DAY_MS])),
    };
    CheckIn {
        host: a.name(HOSTS),
        id: a.name(&["a1", "a1", "a2"]),
        is_ephemeral: a.chance(15),
        is_leaving: a.chance(8),
        problems: Problems { counter: a.maybe(15, || "timeout".into()), gate: a.maybe(15, || "read-only".into()) },
        gates: a.several(0..3, gate),
    }
}

/// Checks in a lasting agent that has closed a gate.
fn announce(a: &mut Author, host: &str) {
    let until = a.now().plus_ms(DAY_MS);
    let gates = vec![ReportedGate { pool: "web".into(), slave: "AA-1".into(), state: GateState::Closed, until }];
    let check_in = CheckIn { host: host.into(), id: "a1".into(), gates, ..CheckIn::default() };
    a.send(AGENT, Command::Gate(GateCommand::CheckIn(check_in)));
}

fn report_teams(a: &mut Author, host: &str) {
    let teams = ["red", "blue"].into_iter().take(a.pick(&[1, 2]));
    let report = |team| usage::next_report(a, &format!("{team}@{host}"), &team_epoch(EPOCHS[0]), a.number(1..30));
    let reports: Vec<_> = teams.map(report).collect();
    a.send(AGENT, Command::ReportUsage { reports: reports.into() });
}

fn open_gate(a: &mut Author) {
    let until = a.maybe(75, || a.now().plus_ms(a.pick(&[HOUR_MS, DAY_MS, 31 * DAY_MS, 40 * DAY_MS])));
    a.administer(Command::Gate(GateCommand::Open { pool: pools::pool(a), until }));
}

fn notice(a: &Author, kind: NoticeKind, slave: Name, subject: Name) -> Notice {
    let key = NoticeKey { slave, since: a.now().minus_ms(2 * DAY_MS), subject };
    let bytes = if kind == NoticeKind::ExistingContent { 20 } else { 0 };
    Notice { key, kind, from: a.recent_day(4), to: a.recent_day(2), bytes, detail: "".into() }
}

fn send_notices(a: &mut Author, current: Vec<Notice>, withdrawn: Vec<NoticeKey>) {
    a.ask(AGENT, Command::ReportNotices(ReportNotices { current, withdrawn }));
}

fn report_notices(a: &mut Author) {
    let stored = || a.existing(notice::all(a.state())).map(|stored| stored.notice.clone());
    let kinds = [NoticeKind::Unreadable, NoticeKind::Unreadable, NoticeKind::Gap, NoticeKind::HostName];
    let draw = || match stored().filter(|_| a.chance(25)) {
        Some(repeated) => Notice { to: a.today(), ..repeated },
        None => notice(a, a.pick(&kinds), usage::known(a), a.name(&["app.log", "h9"])),
    };

    let current = a.several(0..3, draw);
    let withdrawn = stored().filter(|_| a.chance(50)).map(|notice| notice.key);
    send_notices(a, current, Vec::from_iter(withdrawn));
}

/// Lets an agent with a new epoch count content that an earlier one may have counted.
fn count_existing_content(a: &mut Author) {
    let slave = a.name(&["FF-6", "GG-7", "HH-8"]);
    usage::send(a, vec![usage::next_report(a, &slave, EPOCHS[0], 20)]);
    send_notices(a, vec![notice(a, NoticeKind::ExistingContent, slave, a.name(&EPOCHS[1..]))], Vec::new());
}

/// Reports that a slave's usage is denied, and withdraws that once the account may report for it instead.
fn withdraw_denial(a: &mut Author) {
    let denial = notice(a, NoticeKind::Unreadable, "AA-1".into(), "the usage of BB-2".into());
    let key = denial.key.clone();
    usage::bind_agent(a, Some("AA-1".into()));
    send_notices(a, vec![denial], Vec::new());

    usage::bind_agent(a, Some("BB-2".into()));
    send_notices(a, Vec::new(), vec![key]);
    usage::bind_agent(a, None);
}

/// Disables the account of an agent that enforces a gate, and enables it again.
fn disable_account(a: &mut Author) {
    announce(a, "h1");
    for disabled in [Some(true), Some(false)] {
        let edit = UserCommand::EditUser { name: "dan".into(), roles: None, disabled, slave: None, source: None };
        a.send(Who::Admin, Command::User(edit));
    }
}

/// Stops an agent with teams, until it is forgotten in one of several ways.
fn go_silent(a: &mut Author) {
    let host = a.pick(&["h1", "h4", "h5"]);
    announce(a, host);
    report_teams(a, host);
    a.wait_days(a.pick(&[1, 2, 3, 9]));

    match a.number(0..4) {
        0 => a.wait_days(31),
        1 => a.send(Who::Admin, Command::ForgetSlave { slave: format!("red@{host}").into() }),
        _ => a.send(Who::Admin, Command::Gate(GateCommand::ForgetAgents { host: host.into() })),
    }
}

/// Uses a pool daily for more than a week, and then stops until its transient slave would expire.
fn abandon_pool(a: &mut Author) {
    a.send(Who::Admin, pools::sized("nightly", &["batch"]));
    for _ in 0..8 {
        usage::send(a, vec![usage::next_report(a, "batch", &team_epoch("n"), 5)]);
        a.wait(DAY_MS);
    }
    a.wait_days(8);
}
