//! Sources, and the seat types that are bound to their features.

use std::sync::Arc;

use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::fair_use::repeats::MAX_DESCRIPTIONS;
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::seat::SeatCommand;
use quartermaster_core::domain::seat::binding::{Binding, Holders, UNIT};
use quartermaster_core::domain::seat::evidence::Ending;
use quartermaster_core::domain::source::mirror::Mark;
use quartermaster_core::domain::source::survey::{Holder, Holding, Survey};
use quartermaster_core::domain::source::{Description, Meter, Reading, SourceCommand, SourceLicense};
use quartermaster_core::domain::time::{Day, Moment, NEVER};
use quartermaster_core::domain::version::{Condition, Conditional, VersionedObject};

use super::{AGENT, seats};
use crate::history::Who;
use crate::history::author::{Action, Author, MINUTE_MS};
use crate::world::{DAY_MS, source_verdict};

pub(super) const SOURCES: &[&str] = &["lm", "lm", "lm", "lm", "other"];
const FEATURES: &[&str] = &["solver", "solver", "solver", "mesher"];
const BOUND_TYPES: &[&str] = &["solver", "solver", "mesher", "review"];
const INTERVALS_MS: &[u64] = &[5_000, MINUTE_MS, 3 * MINUTE_MS];

pub(super) const ACTIONS: &[(usize, Action)] = &[
    (10, report),
    (12, |a| a.ask(AGENT, survey(a, a.name(SOURCES), a.several(0..4, || holding(a))))),
    (3, |a| {
        a.ask(AGENT, Command::Source(SourceCommand::Amend { source: a.name(SOURCES), description: description(a) }))
    }),
    (1, |a| a.administer(Command::Source(SourceCommand::Forget { source: a.name(SOURCES) }))),
    (4, |a| seats::administer(a, bind(a))),
    (1, |a| seats::administer(a, SeatCommand::Unbind { seat_type: a.name(BOUND_TYPES) })),
    (12, |a| a.ask(Who::User(a.pick(&[0, 1])), seats::checkout(a, Some(a.name(FEATURES))))),
    (4, seats::give_back),
    (2, run_listed_job),
    (1, edit_named_binding),
    (1, describe_often),
    (4, mark),
];

pub(super) fn prepare(a: &mut Author) {
    a.send(AGENT, describe(a));
    a.send(Who::Admin, solver_binding(None));
}

fn solver_binding(reservations: Option<Vec<Name>>) -> Command {
    let binding = Binding { source: "lm".into(), feature: "solver".into(), spare: 0 };
    Command::Seat(SeatCommand::Bind { seat_type: "solver".into(), binding, reservations })
}

fn bind(a: &Author) -> SeatCommand {
    let binding = Binding { source: a.name(SOURCES), feature: a.name(FEATURES), spare: a.number(0..2) };
    let reservations = a.maybe(35, || a.several(0..2, || Name::from("lab")));
    SeatCommand::Bind { seat_type: a.name(BOUND_TYPES), binding, reservations }
}

fn description(a: &Author) -> Arc<Description> {
    let feature =
        |name: &str| Meter { name: name.into(), unit: UNIT.into(), daily: false, limit: Some(a.number(2..6)) };
    let mut meters = vec![feature("solver")];
    meters.extend(a.maybe(60, || feature("mesher")));
    meters.extend(a.maybe(70, || Meter { name: "volume".into(), unit: "bytes".into(), daily: true, limit: None }));

    let license = SourceLicense {
        id: a.name(&["l1", "l2"]),
        label: "Solver".into(),
        kind: "floating".into(),
        starts: Moment(0),
        expires: a.pick(&[NEVER, a.now().plus_ms(DAY_MS)]),
        meter: "solver".into(),
        amount: meters[0].limit,
        unit: UNIT.into(),
    };
    Arc::new(Description { licenses: vec![license], meters })
}

fn reading(a: &Author, solvers: u64) -> Reading {
    let mut values = vec![("solver".into(), solvers), ("volume".into(), a.number(0..50))];
    values.extend(a.maybe(60, || ("mesher".into(), a.number(0..3))));
    let day = a.maybe(15, || Day(a.today().0 + a.pick(&[0, 1, 3])));
    Reading { kind: "flexnet".into(), day, values, problem: Name::default() }
}

fn describe(a: &Author) -> Command {
    let description = Some(description(a));
    let reading = Reading { day: None, ..reading(a, 0) };
    Command::Source(SourceCommand::Report { source: "lm".into(), description, reading, verdict: None, holders: None })
}

fn report(a: &mut Author) {
    let hosts = || a.several(0..3, || (a.name(&["h1", "h2", "h9"]), a.number(1..3)));
    let holders = || Holders { interval_ms: a.pick(INTERVALS_MS), hosts: vec![("solver".into(), hosts())] };
    let report = SourceCommand::Report {
        source: a.new_name(SOURCES),
        description: a.maybe(30, || description(a)),
        reading: Reading { problem: a.name(&["", "", "", "", "timeout"]), ..reading(a, a.number(0..4)) },
        verdict: a.maybe(20, || source_verdict(a.number(0..6))),
        holders: a.maybe(60, || Box::new(holders())),
    };
    a.ask(AGENT, Command::Source(report));
}

fn mark(a: &mut Author) {
    let mark =
        a.maybe(80, || Mark { key: a.name(&["k1", "k1", "k2"]), problem: a.maybe(70, || a.name(&["", "refused"])) });
    a.ask(AGENT, Command::Source(SourceCommand::Mark { source: a.name(SOURCES), mark }));
}

fn holding(a: &Author) -> (Holder, u64) {
    let holding = a.pick(&[Holding::CheckedOut, Holding::CheckedOut, Holding::Reserved, Holding::Queued]);
    let name = a.name(if holding == Holding::Reserved { &["lab", "others"] } else { &["h1", "h2", "h9"] });
    (Holder { holding, name, user: a.name(&["ann", "bob"]), since: "".into() }, a.number(1..3))
}

fn survey(a: &Author, source: Name, holders: Vec<(Holder, u64)>) -> Command {
    let checked_out = holders.iter().filter(|(holder, _)| holder.holding == Holding::CheckedOut);
    let reading = reading(a, checked_out.map(|(_, seats)| seats).sum());
    let survey = Survey {
        interval_ms: a.pick(INTERVALS_MS),
        age_ms: a.pick(&[0, 0, 0, 500, 20_000]),
        issued: [("solver".into(), a.pick(&[2, 4, 4])), ("mesher".into(), 2)].into(),
        holders: holders.into_iter().map(|(holder, seats)| (("solver".into(), holder), seats)).collect(),
    };
    let verdict = a.maybe(10, || source_verdict(1));
    Command::Source(SourceCommand::Survey { source, reading, verdict, survey: Box::new(survey) })
}

/// Runs a job on a bound seat, which the server may list before the job ends.
fn run_listed_job(a: &mut Author) {
    a.send(AGENT, survey(a, "lm".into(), Vec::new()));
    let id = seats::take(a, Who::User(0), "solver", "::1");
    a.wait(1_000);

    if a.chance(60) {
        let holder = Holder { name: "h1".into(), user: "ann".into(), ..Holder::default() };
        a.send(AGENT, survey(a, "lm".into(), vec![(holder, 1)]));
    }
    let returned = SeatCommand::Return { id, ending: a.maybe(70, || a.pick(&[Ending::Succeeded, Ending::Refused])) };
    if a.chance(70) {
        a.send(Who::User(0), Command::Seat(returned));
    } else {
        a.send(Who::Admin, Command::Seat(SeatCommand::Release { id, even_borrowed: false }));
    }
}

/// Edits a binding that names a reservation, on the condition that it has not changed.
fn edit_named_binding(a: &mut Author) {
    a.send(Who::Admin, solver_binding(Some(vec!["lab".into()])));
    a.settle();

    let condition = Condition::OneOf(Vec::from_iter(VersionedObject::SeatType("solver").version(a.state())));
    let command = solver_binding(Some(Vec::new()));
    a.send(Who::Admin, Command::Conditional(Box::new(Conditional { condition, command })));
}

/// Describes a source so often that the records are no longer kept forever.
fn describe_often(a: &mut Author) {
    for _ in 0..=MAX_DESCRIPTIONS {
        a.send(AGENT, describe(a));
    }
}
