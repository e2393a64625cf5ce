//! The commands of the golden scripts for jobs on seats and for account licenses, and generators for such commands.

use std::assert_matches;
use std::error::Error;
use std::fmt::Write as _;

use goldenscript::ArgumentConsumer;
use quartermaster_core::domain::account::license::{installed, notices, seats};
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::engine::record::Outcome;
use quartermaster_core::domain::event::Event;
use quartermaster_core::domain::job::limits::SeatLimits;
use quartermaster_core::domain::job::{Job, JobCommand, JobEvent, Kind, NewJob, Stage};
use quartermaster_core::domain::license::{License, Term};
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::Moment;
use quartermaster_testkit::history::jobs::people;
use quartermaster_testkit::world::{DAY_MS, World};

use crate::script::span;

type Failure = Box<dyn Error>;

/// A command about jobs or accounts; `None` when `word` is none of theirs.
pub(crate) fn command(now: u64, word: &str, args: &mut ArgumentConsumer<'_>) -> Result<Option<Command>, Failure> {
    let mut next = || args.next_pos().map(Name::from).ok_or("which?");
    let command = match word {
        "work" => {
            let (session, run) = (next()?, next()?);
            let key = args.next_pos().ok_or("which key?")?.into();
            let kind = if args.take_key("kind") == Some("hold") { Kind::LegalHold } else { Kind::Processing };
            let bytes = args.take_key("bytes").map_or(Ok(0), str::parse)?;
            let (session, run_ms) = (session.parse()?, span(&run)?);
            JobCommand::Submit(Box::new(NewJob { session, key, kind, label: "".into(), bytes, run_ms }))
        }
        "stop" => JobCommand::Cancel { key: next()? },
        "close" => {
            let session = next()?.parse()?;
            JobCommand::Close { session, ignore_done: args.take_key("done") != Some("holds") }
        }
        "accounts" => return accounts(now, args).map(Some),
        "limits" => {
            let (name, seat_type) = (next()?, next()?);
            let users = args.take_key("users").map(str::parse).transpose()?;
            let holds = args.take_key("holds").map(str::parse).transpose()?;
            let mut license = quartermaster_testkit::world::license(&name, 0);
            license.terms = vec![Term::SeatLimits(SeatLimits { seat_type, users, holds })];
            return Ok(Some(Command::InstallLicense { license: Box::new(license), replaced: None }));
        }
        _other => return Ok(None),
    };
    Ok(Some(Command::Job(command)))
}

/// `accounts LICENSE SEATS`: a license for accounts.
fn accounts(now: u64, args: &mut ArgumentConsumer<'_>) -> Result<Command, Failure> {
    let name = args.next_pos().ok_or("which?")?;
    let mut license = people(name, args.next_pos().ok_or("how many?")?.parse()?);
    if let Some(expires) = args.take_key("expires") {
        license.expires = Moment(now + span(expires)?);
    }
    for term in &mut license.terms {
        if let Term::Accounts(grant) = term {
            grant.soft_seats = args.take_key("soft").map_or(Ok(0), str::parse)?;
            grant.hard_expiration = args.take_key("hard") == Some("true");
            grant.hard_delete = args.take_key("gone") == Some("true");
        }
    }
    Ok(Command::InstallLicense { license: Box::new(license), replaced: None })
}

/// An event as the scripts show it.
pub(crate) fn fact(event: &JobEvent) -> String {
    match event {
        JobEvent::Asked { job } => format!("Asked {} on {}: {:?}", job.key, job.session, job.stage),
        JobEvent::Begun { id, .. } => format!("Begun {id}"),
        JobEvent::Ended { id, cancelled } => format!("Ended {id}{}", if *cancelled { ", cancelled" } else { "" }),
        JobEvent::Forgotten { ids } => format!("Forgotten {ids:?}"),
        JobEvent::Closing { session, .. } => format!("Closing {session}"),
    }
}

/// The output of `show`; `None` when `what` is about something else.
pub(crate) fn show(state: &State, what: &str) -> Result<Option<String>, Failure> {
    let mut out = String::new();
    match what {
        "work" => {
            for work in state.jobs.jobs.values() {
                writeln!(out, "{} {} on {}: {:?}", work.id, work.key, work.session, work.stage)?;
            }
            for session in state.jobs.closing.keys() {
                writeln!(out, "{session} is closing")?;
            }
        }
        "accounts" => {
            for (remembered, license, _) in installed(state) {
                writeln!(out, "{} {}: {:?}", remembered.number, license.label, license.status(state, state.now))?;
            }
            let seats = match seats(state) {
                Some(seats) => format!("Some(Seats {{ hard: {}, total: {} }})", seats.hard, seats.total),
                None => "None".to_owned(),
            };
            writeln!(out, "{} taken of {seats}, told {:?}", state.accounts.seats_taken, notices(state))?;
        }
        _other => return Ok(None),
    }
    Ok(Some(out))
}

/// Every event about jobs, and licenses for accounts and of limits.
pub(crate) fn events() -> Vec<Event> {
    let work = Job {
        id: 3,
        key: "k".into(),
        session: 7,
        user: "ann".into(),
        seat_type: "review".into(),
        kind: Kind::LegalHold,
        label: "hold".into(),
        bytes: 5,
        run_ms: 60,
        asked: Moment(1),
        begun: Some(Moment(2)),
        ends: Some(Moment(62)),
        stage: Stage::Running,
    };
    let limits = SeatLimits { seat_type: "review".into(), users: Some(4), holds: None };
    let limited =
        License { terms: vec![Term::SeatLimits(limits)], ..quartermaster_testkit::world::license("limits", 0) };
    let installed = [people("people", 20), limited];
    let installed = installed.map(|license| Event::LicenseInstalled { license: Box::new(license) });
    let events = [
        JobEvent::Asked { job: Box::new(work) },
        JobEvent::Begun { id: 3, ends: Moment(62) },
        JobEvent::Ended { id: 3, cancelled: true },
        JobEvent::Forgotten { ids: vec![3, 4] },
        JobEvent::Closing { session: 7, ignore_done: true },
    ];
    installed.into_iter().chain(events.map(Event::Job)).collect()
}

/// Adds jobs that run, wait and have ended on a seat, and a license for accounts.
pub(crate) fn add_jobs(world: &mut World) {
    world.run(world.admin(), Command::InstallLicense { license: Box::new(people("people", 20)), replaced: None });
    let ask = |key: &str, run_ms| {
        let (key, label) = (Name::from(key), Name::default());
        JobCommand::Submit(Box::new(NewJob { session: 2, key, kind: Kind::Processing, label, bytes: 1, run_ms }))
    };
    let close = JobCommand::Close { session: 2, ignore_done: true };
    for command in [ask("a", 5), ask("b", DAY_MS), ask("c", DAY_MS), close] {
        let outcome = world.run(world.admin(), Command::Job(command));
        assert_matches!(outcome, Outcome::Done(_));
    }
    world.now += 5;
    world.pass();
}
