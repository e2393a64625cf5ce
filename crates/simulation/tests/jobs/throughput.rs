//! Measures how well the rules share a busy FlexNet server between jobs and desktops. It covers days, so its jobs submit
//! their commands directly.
//!
//! `scripts/soak properties site` runs it for longer.

use std::collections::BTreeMap;
use std::ops::Range;

use quartermaster_client::NextReading;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::engine::record::Outcome;
use quartermaster_core::domain::event::Event;
use quartermaster_core::domain::seat::binding::Binding;
use quartermaster_core::domain::seat::event::SeatEvent;
use quartermaster_core::domain::seat::evidence::Ending;
use quartermaster_core::domain::seat::rules::ChangeSeatRules;
use quartermaster_core::domain::seat::sharing::Order;
use quartermaster_core::domain::seat::{Checkout, OverflowPolicy, SeatCommand};
use quartermaster_testkit::world::{DAY_MS, START, World};

use crate::policy::{USERS, create_user};
use crate::server::{DEFAULT_SCHEDULE, Program, Server, reading_interval_ms, survey};

const ISSUED: u64 = 30;
/// The server reserves this many seats for the desktops, and as many for the jobs.
const RESERVED: u64 = 3;
/// The number of jobs that run or wait at any time. It exceeds the seats, so that some always wait.
const JOBS: u64 = 40;
/// The default of `--max-requeues`.
const MAX_REQUEUES: u64 = 10;

enum Step {
    Read { is_slow: bool },
    Report { is_slow: bool, began: u64, output: String },
    DesktopArrives,
    DesktopLeaves(Program),
    JobChecksOut(u64),
    JobExits(u64, Option<Ending>),
}

struct Site {
    world: World,
    random: fastrand::Rng,
    server: Server,
    last_wishes: [NextReading; 2],
    steps: BTreeMap<(u64, u64), Step>,
    /// The running and waiting jobs, by their session.
    jobs: BTreeMap<u64, Program>,
    last_number: u64,
    starts: u64,
    refusals: u64,
}

fn user_of(job: Program) -> &'static str {
    USERS[job.number as usize % USERS.len()]
}

impl Site {
    fn new(order: Order) -> Site {
        let mut world = World::new();
        for user in USERS {
            world.run(world.admin(), create_user(user));
        }

        let mut site = Site {
            world,
            random: fastrand::Rng::with_seed(1),
            last_wishes: [NextReading::Usual; 2],
            server: Server::new(ISSUED, RESERVED),
            steps: BTreeMap::new(),
            jobs: BTreeMap::new(),
            last_number: 0,
            starts: 0,
            refusals: 0,
        };

        let binding = Binding { source: "eda".into(), feature: "sim".into(), spare: 1 };
        let reservations = vec!["HOST_GROUP cluster".into()];
        site.submit(
            "admin",
            Command::Seat(SeatCommand::Bind { seat_type: "sim".into(), binding, reservations: Some(reservations) }),
            None,
        );
        // There are no heartbeats, so a job that starves for a day loses its place, which fails the test.
        let changes = ChangeSeatRules { lease_ms: Some(DAY_MS), place_ms: Some(DAY_MS), ..ChangeSeatRules::default() };
        let rules = SeatCommand::SetRules { seat_type: "sim".into(), changes: changes.into(), order: Some(order) };
        site.submit("admin", Command::Seat(rules), None);

        for step in [Step::Read { is_slow: false }, Step::Read { is_slow: true }, Step::DesktopArrives] {
            site.within(0..30, step);
        }
        (0..JOBS).for_each(|_| site.new_job());
        site
    }

    fn after(&mut self, ms: u64, step: Step) {
        self.last_number += 1;
        self.steps.insert((self.world.now + ms, self.last_number), step);
    }

    fn within(&mut self, seconds: Range<u64>, step: Step) {
        let ms = self.random.u64(seconds.start * 1_000..seconds.end * 1_000);
        self.after(ms, step);
    }

    fn one_in(&mut self, count: u64) -> bool {
        self.random.u64(..count) == 0
    }

    fn program(&mut self, is_job: bool, max_seats: u64) -> Program {
        self.last_number += 1;
        let seats = if self.one_in(5) { self.random.u64(2..=max_seats) } else { 1 };
        Program { number: self.last_number, is_job, seats, requeues: 0 }
    }

    /// Applies a command, and starts the jobs that get their seats.
    fn submit(&mut self, user: &str, command: Command, mut asking: Option<Program>) {
        let intent = self.world.intent(self.world.user(user), None, command);
        for applied in self.world.batch(&[intent]) {
            let Outcome::Done(events) = &applied.record.outcome else { panic!("{:?}", applied.record) };
            for event in events {
                if let Event::Seat(SeatEvent::Queued { entry }) = event {
                    self.jobs.extend(asking.take().map(|job| (entry.id, job)));
                } else if let Event::Seat(SeatEvent::Taken { session, .. }) = event {
                    self.jobs.entry(session.id).or_insert_with(|| asking.expect("a job has asked"));
                    self.start(session.id);
                }
            }
        }
        self.world.journal.clear();
        self.world.batches.clear();
    }

    fn new_job(&mut self) {
        let job = self.program(true, 8);
        self.enqueue(job);
    }

    fn enqueue(&mut self, job: Program) {
        let checkout = Checkout {
            seat_type: Some("sim".into()),
            workers: Some(job.seats),
            overflow_policy: OverflowPolicy::Refuse,
            hash: None,
            queue: true,
            address: "10.0.0.1".into(),
            client: format!("{} job {}", job.host(), job.number).into(),
        };
        self.submit(
            user_of(job),
            Command::Seat(SeatCommand::Checkout { request: checkout, short_lease: false }),
            Some(job),
        );
    }

    /// One job in ten fails at once for its own reasons, and one in five compiles something before it checks out.
    fn start(&mut self, session: u64) {
        self.starts += 1;
        match self.random.u64(..10) {
            0 => self.after(1_000, Step::JobExits(session, None)),
            1 | 2 => self.within(30..90, Step::JobChecksOut(session)),
            _ => self.within(1..10, Step::JobChecksOut(session)),
        }
    }

    fn read(&mut self, is_slow: bool) {
        let mut output = "Users of other:  (Total of 1 license issued;  Total of 0 licenses in use)\n".to_owned();
        output += &if self.one_in(50) { "lmgrd is not running\n".to_owned() } else { self.server.lmstat() };
        self.within(if is_slow { 5..25 } else { 0..2 }, Step::Report { is_slow, began: self.world.now, output });
    }

    fn report(&mut self, is_slow: bool, began: u64, output: &str) {
        let took_ms = self.world.now - began;
        self.submit("admin", survey(output, took_ms, DEFAULT_SCHEDULE), None);

        // The second agent runs for a quarter of each day, so that one agent must mostly be enough.
        let pause_ms = if is_slow && self.world.now % DAY_MS > DAY_MS / 4 {
            DAY_MS - self.world.now % DAY_MS
        } else {
            reading_interval_ms(
                &self.world.ledger.state,
                DEFAULT_SCHEDULE,
                took_ms,
                &mut self.last_wishes[usize::from(is_slow)],
            ) - took_ms
        };
        self.after(pause_ms, Step::Read { is_slow });
    }

    fn take(&mut self, step: Step) {
        match step {
            Step::Read { is_slow } => self.read(is_slow),
            Step::Report { is_slow, began, output } => self.report(is_slow, began, &output),
            Step::DesktopArrives => {
                // A desktop that needs several seats waits in the server's queue. The others give up.
                let desktop = self.program(false, 3);
                if !self.server.check_out(desktop) && desktop.seats > 1 {
                    self.server.queue.push_back(desktop);
                }
                self.within(300..6_900, Step::DesktopLeaves(desktop));
                self.within(0..1_200, Step::DesktopArrives);
            }
            Step::DesktopLeaves(desktop) => {
                self.server.queue.retain(|other| other.number != desktop.number);
                self.server.check_in(desktop);
            }
            Step::JobChecksOut(id) => {
                if self.server.check_out(self.jobs[&id]) {
                    self.within(10..3_600, Step::JobExits(id, None));
                } else {
                    self.refusals += 1;
                    self.after(1_000, Step::JobExits(id, Some(Ending::Refused)));
                }
            }
            Step::JobExits(id, ending) => {
                let job = self.jobs.remove(&id).expect("the job is running");
                self.server.check_in(job);
                self.submit(user_of(job), Command::Seat(SeatCommand::Return { id, ending }), None);
                if ending == Some(Ending::Refused) {
                    assert!(job.requeues < MAX_REQUEUES, "job {} has failed", job.number);
                    self.enqueue(Program { requeues: job.requeues + 1, ..job });
                } else {
                    self.new_job();
                }
            }
        }
    }
}

#[test]
fn few_starts_are_refused_and_no_job_fails() {
    check_throughput(Order::Arrival);
}

#[test]
fn few_starts_are_refused_in_the_fair_order() {
    check_throughput(Order::Fair);
}

#[expect(clippy::print_stdout, reason = "a soak test shows the figures")]
fn check_throughput(order: Order) {
    let days: u64 = std::env::var("QM_DAYS").map_or(2, |days| days.parse().expect("QM_DAYS is a number"));
    let mut site = Site::new(order);
    let mut seat_ms = 0;
    while site.world.now < START + days * DAY_MS {
        let ((at, _), step) = site.steps.pop_first().expect("there is always another reading");
        seat_ms += (at - site.world.now) * site.server.used.iter().sum::<u64>();
        site.world.now = at;
        site.take(step);
    }

    let busy_permille = 1_000 * seat_ms / (ISSUED * days * DAY_MS);
    println!("{} of {} starts refused, {busy_permille} ‰ of seats busy", site.refusals, site.starts);
    let tally = site.world.ledger.state.seats.tally("sim");
    assert_eq!(tally.held + tally.waiting, JOBS, "no job has lost its place");
    assert!(site.refusals > 0 && site.refusals * 200 < site.starts && busy_permille > 850);
}
