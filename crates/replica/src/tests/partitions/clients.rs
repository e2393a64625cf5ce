//! Clients that read, edit, report and take seats at every node, and record the responses.
//!
//! A write that definitely failed is left out of the history, so it must never become visible. A write with an unknown
//! outcome is retried at any node until it gets a response, and must count exactly once.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use fastrand::Rng;
use futures_util::future::try_join_all;
use quartermaster_core::domain::command::{Command, IdempotencyKey};
use quartermaster_core::domain::engine::record::Outcome;
use quartermaster_core::domain::event::Event;
use quartermaster_core::domain::license::issuer_key::{Algorithm, TrustedKey, key_id};
use quartermaster_core::domain::license::{Format, License, SeatGrant, Term};
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_core::domain::seat::event::SeatEvent;
use quartermaster_core::domain::seat::{Checkout, OverflowPolicy, SeatCommand};
use quartermaster_core::domain::slave::{EditSlave, ReportStatus};
use quartermaster_core::domain::time::{Moment, NEVER};
use tokio::time::{Instant, sleep, timeout};

use super::history::{Call, Operation, SEATS, Seen};
use super::testbed::Testbed;
use crate::tests::fixture::{admin, usage, used};
use crate::{Consistency, View};

/// The slave whose label is edited.
const EDITED: &str = "edited";
const SEAT_TYPE: &str = "editor";
/// A client's pause between two requests, in milliseconds.
const PAUSE_MS: std::ops::Range<u64> = 10..300;
/// How long a client waits for an answer, in milliseconds. Short waits leave requests under way.
const TIMEOUT_MS: std::ops::Range<u64> = 100..4_000;
/// After how many milliseconds an impatient client hangs up.
const HANG_UP_MS: std::ops::Range<u64> = 0..50;

/// Whether clients begin new requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    Work,
    Pause,
    Stop,
}

/// One reader and one writer for each node.
pub(super) struct Clients<'a> {
    testbed: &'a Testbed,
    /// The ids of the first nodes. The clients of a node that is replaced move on to its successor.
    homes: Vec<u64>,
    pub mode: Cell<Mode>,
    pub calls: RefCell<Vec<Call>>,
}

impl<'a> Clients<'a> {
    pub(super) fn new(testbed: &'a Testbed) -> Clients<'a> {
        Clients { testbed, homes: testbed.ids(), mode: Cell::new(Mode::Work), calls: RefCell::default() }
    }

    /// Installs the seats, and makes the slave that is edited.
    pub(super) async fn prepare(&self) -> Result<(), String> {
        let public = vec![7; 32];
        let id = key_id(Algorithm::Ed25519, &public);
        let license = Command::InstallLicense { license: Box::new(license(&id)), replaced: None };
        let algorithm = Algorithm::Ed25519;
        let label = "issuer".into();
        let key = TrustedKey { id, algorithm, public, label, since: Moment(0), distrusted: None };
        for command in [Command::TrustKey(key), license, usage(EDITED, 1, 0), edit(0)] {
            match self.testbed.node(1).insist(command).await.map(|answer| answer.outcome) {
                Ok(Outcome::Done(_) | Outcome::Counted(_)) => {}
                other => return Err(format!("the cluster could not be prepared: {other:?}")),
            }
        }
        Ok(())
    }

    /// Runs all clients until they are stopped and have their answers.
    pub(super) async fn run(&self, seed: u64) -> Result<(), String> {
        let mut rng = Rng::with_seed(seed);
        let at_node = |node| {
            let reader = self.reader(node, rng.fork());
            let writer = self.writer(node, rng.fork());
            async { tokio::try_join!(reader, writer) }
        };
        try_join_all(self.homes.iter().copied().map(at_node)).await.map(drop)
    }

    /// Waits for a client's next turn; `false` if there is none.
    async fn next_turn(&self, rng: &mut Rng) -> bool {
        loop {
            sleep(Duration::from_millis(rng.u64(PAUSE_MS))).await;
            if self.mode.get() != Mode::Pause {
                return self.mode.get() == Mode::Work;
            }
        }
    }

    fn note(&self, begun: Duration, node: u64, operation: Operation) {
        self.calls.borrow_mut().push(Call { begun, ended: self.testbed.elapsed(), node, operation });
    }

    async fn reader(&self, node: u64, mut rng: Rng) -> Result<(), String> {
        while self.next_turn(&mut rng).await {
            self.read(node, deadline(&mut rng)).await;
        }
        Ok(())
    }

    /// One linearizable read; `false` if it is not answered.
    pub(super) async fn read(&self, node: u64, deadline: Instant) -> bool {
        let begun = self.testbed.elapsed();
        let view = self.testbed.node(node).replica.view(Consistency::Linearizable, deadline).await;
        view.map(|view| self.note(begun, node, Operation::Read(self.seen(&view)))).is_ok()
    }

    fn seen(&self, view: &View) -> Seen {
        let label = view.state.slaves.get(EDITED).and_then(|slave| slave.label.parse().ok());
        Seen {
            label: label.unwrap_or(u64::MAX),
            bytes: self.homes.iter().map(|&node| used(view, &slave_of(node))).sum(),
            held: view.state.seats.sessions.keys().copied().collect(),
        }
    }

    async fn writer(&self, home: u64, mut rng: Rng) -> Result<(), String> {
        let mut sequence = 0;
        let mut seat = None;
        while self.next_turn(&mut rng).await {
            sequence += 1;
            let begun = self.testbed.elapsed();
            let unique = home * 1_000_000 + sequence;
            let key = IdempotencyKey { key: unique.to_string().into(), body: [0; 32] };
            // Reports have no key: their sequence must do.
            let (command, key, expected) = match (rng.u8(..3), seat) {
                (0, _) => (usage(&slave_of(home), sequence, unique), None, Some(Operation::Report { bytes: unique })),
                (1, _) => (edit(unique), Some(&key), Some(Operation::Edit { label: unique })),
                (_, Some(id)) => (
                    Command::Seat(SeatCommand::Return { id, ending: None }),
                    Some(&key),
                    Some(Operation::SeatReturned { id }),
                ),
                (_, None) => (checkout(), Some(&key), None),
            };
            let Some((node, outcome)) = self.write(home, key, &command, &mut rng).await else { continue };
            let operation = match expected {
                Some(expected) => is_done(&outcome).then_some(expected),
                None => checked_out(&outcome),
            };
            let operation = operation.ok_or_else(|| format!("node {node} answered {command:?} with {outcome:?}"))?;
            match operation {
                Operation::SeatGranted { id } => seat = Some(id),
                Operation::SeatReturned { .. } => seat = None,
                _ => {}
            }
            self.note(begun, node, operation);
        }
        Ok(())
    }

    /// The node that answered and its answer; `None` if the write was not done.
    async fn write(
        &self,
        mut node: u64,
        key: Option<&IdempotencyKey>,
        command: &Command,
        rng: &mut Rng,
    ) -> Option<(u64, Outcome)> {
        let mut may_be_done = false;
        loop {
            // Some clients hang up before their deadline, which drops the request's future.
            let asked = self.testbed.node(node);
            let until = deadline(rng);
            let hangs_up = if rng.u8(..8) == 0 { Duration::from_millis(rng.u64(HANG_UP_MS)) } else { Duration::MAX };
            match timeout(hangs_up, asked.replica.submit(&admin(), key, command, until)).await {
                Ok(Ok(answer)) => return Some((node, answer.outcome)),
                Ok(Err(error)) if error.surely_not_done() && !may_be_done => return None,
                Ok(Err(_)) | Err(_) => may_be_done = true,
            }
            node = rng.choice(self.testbed.ids()).expect("there are nodes");
            sleep(Duration::from_millis(rng.u64(PAUSE_MS))).await;
        }
    }
}

fn deadline(rng: &mut Rng) -> Instant {
    Instant::now() + Duration::from_millis(rng.u64(TIMEOUT_MS))
}

fn slave_of(node: u64) -> String {
    format!("s{node}")
}

fn is_done(outcome: &Outcome) -> bool {
    let counts = |status: &ReportStatus| matches!(status, ReportStatus::Accepted | ReportStatus::Duplicate);
    !matches!(outcome, Outcome::Refused(_)) && outcome.reports().iter().all(|report| counts(&report.status))
}

fn checked_out(outcome: &Outcome) -> Option<Operation> {
    match (outcome, &*outcome.events()) {
        (Outcome::Refused(Refusal::NoSeatLeft { .. }), _) => Some(Operation::NoSeatLeft),
        (_, [Event::Seat(SeatEvent::Taken { session, .. })]) => Some(Operation::SeatGranted { id: session.id }),
        // An earlier attempt got it.
        (_, [Event::Seat(SeatEvent::Kept { id, .. })]) => Some(Operation::SeatGranted { id: *id }),
        _ => None,
    }
}

fn edit(label: u64) -> Command {
    Command::EditSlave(EditSlave { slave: EDITED.into(), label: Some(label.to_string().into()) })
}

fn checkout() -> Command {
    Command::Seat(SeatCommand::Checkout {
        request: Checkout {
            seat_type: Some(SEAT_TYPE.into()),
            workers: None,
            overflow_policy: OverflowPolicy::Refuse,
            hash: None,
            queue: false,
            address: "127.0.0.1".into(),
            client: "test".into(),
        },
        short_lease: false,
    })
}

fn license(key: &str) -> License {
    let seats = SeatGrant {
        seat_type: SEAT_TYPE.into(),
        description: "seats".into(),
        count: SEATS as u64,
        workers: 100,
        can_choose_workers: true,
        audited: false,
        audit_threshold_bytes: 0,
    };
    License {
        id: [1; 32],
        format: Format::Native,
        key: Some(key.into()),
        text: "seats".into(),
        label: "seats".into(),
        owner: "Example Corp".into(),
        kind: "enterprise".into(),
        issue: "1".into(),
        created: Moment(0),
        starts: Moment(0),
        expires: NEVER,
        terms: vec![Term::Seats(seats)],
        installed: Moment(0),
        expired: false,
    }
}
