//! Jobs on seats, and the licenses that limit them.

use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::job::limits::SeatLimits;
use quartermaster_core::domain::job::{JobCommand, Kind, NewJob};
use quartermaster_core::domain::license::{License, Term};
use quartermaster_core::domain::seat::SeatCommand;

use super::{accounts, licenses, seats};
use crate::history::Who;
use crate::history::author::{Action, Author, HOUR_MS, MINUTE_MS};
use crate::world;

pub(super) const ACTIONS: &[(usize, Action)] =
    &[(12, submit), (3, cancel), (3, close), (1, install_limits), (2, queue_jobs)];

pub(super) fn prepare(a: &mut Author) {
    seats::take(a, Who::User(0), "review", "::1");
}

fn submission(a: &Author, session: u64, run_ms: u64) -> Command {
    Command::Job(JobCommand::Submit(Box::new(NewJob {
        session,
        key: format!("k{}", a.number(0..30)).into(),
        kind: a.pick(&[Kind::Processing, Kind::Processing, Kind::LegalHold]),
        label: "".into(),
        bytes: a.number(0..100),
        run_ms,
    })))
}

fn submit(a: &mut Author) {
    let (session, who) = seats::seat(a);
    a.ask(who, submission(a, session, a.pick(&[1_000, MINUTE_MS, HOUR_MS])));
}

fn cancel(a: &mut Author) {
    let (who, key) = match a.existing(a.state().jobs.jobs.values()) {
        Some(job) => (accounts::sender(a, &job.user), job.key.clone()),
        None => (Who::User(0), "k0".into()),
    };
    a.ask(who, Command::Job(JobCommand::Cancel { key }));
}

fn close(a: &mut Author) {
    let (session, who) = seats::seat(a);
    a.ask(who, Command::Job(JobCommand::Close { session, ignore_done: a.chance(50) }));
}

fn install_limits(a: &mut Author) {
    let limits = SeatLimits {
        seat_type: seats::seat_type(a),
        users: a.maybe(60, || a.number(1..4)),
        holds: a.maybe(60, || a.number(0..2)),
    };
    let license = License { terms: vec![Term::SeatLimits(limits)], ..world::license(&licenses::unique_name(a), 0) };
    licenses::install(a, licenses::dated(a, license));
}

/// Submits more jobs than a seat can run, and sends a heartbeat while the first one has extended the lease.
fn queue_jobs(a: &mut Author) {
    let seat_type = seats::new_type(a, 1);
    let id = seats::take(a, Who::User(0), &seat_type, "::1");
    a.send(Who::User(0), submission(a, id, a.pick(&[MINUTE_MS, HOUR_MS])));
    a.send(Who::User(0), submission(a, id, 1_000));
    a.send(Who::User(0), Command::Seat(SeatCommand::Heartbeat { id }));
}
