//! Simulates a team with long queues: regressions, single jobs, and loops that submit a new job whenever one ends.
//!
//! A seed can cover a day, so its jobs submit their commands directly, in the order in which `seat run` 0.6 would. The
//! administrator edits the rules for a while, and then lifts all that could keep a job from ever starting. The loops go on
//! until every other job has started, so a job that starves keeps the simulation from ending.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use fastrand::Rng;
use quartermaster_agent::Schedule;
use quartermaster_client::NextReading;
use quartermaster_core::domain::account::user::Actor;
use quartermaster_core::domain::command::{Command, Intent};
use quartermaster_core::domain::engine::record::Outcome;
use quartermaster_core::domain::event::Event;
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::seat::binding::MAX_INTERVAL_MS;
use quartermaster_core::domain::seat::event::{EndCause, SeatEvent};
use quartermaster_core::domain::seat::rules::ChangeSeatRules;
use quartermaster_core::domain::seat::{Checkout, OverflowPolicy, SeatCommand};
use quartermaster_core::domain::state::State;
use quartermaster_simulation::Cluster;
use quartermaster_testkit::world::{DAY_MS, START, World};
use serde_json::Value;
use tokio::runtime::Runtime;

use crate::host::paused_runtime;
use crate::plan::{BOUND, Capacity, TYPES, pick};
use crate::policy::{Edit, Rule, USERS, create_user};
use crate::referee::Referee;
use crate::server::{DEFAULT_SCHEDULE, Program, Server, reading_interval_ms, survey};

/// The most seats that a job needs of the bound type.
const MAX_TOKENS: u64 = 4;
/// No plan needs this many steps, unless a job starves or jobs deadlock.
const MAX_STEPS: u64 = 30_000;
/// The time that a quick status program takes.
pub(crate) const READING_MS: u64 = 200;
/// All desktops together hold their seats under this number, which no job has.
const DESKTOPS: u64 = u64::MAX;

/// What a user submits.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Submission {
    pub(crate) user: &'static str,
    pub(crate) types: &'static [&'static str],
    /// The number of seats of the bound type.
    pub(crate) tokens: u64,
    pub(crate) waits: bool,
    /// The job runs for a third of this time, five thirds of it, or anything between.
    pub(crate) mean_ms: u64,
    /// True if it is submitted again when it has ended.
    pub(crate) is_loop: bool,
}

#[derive(Debug)]
struct Job {
    submission: Submission,
    program: Program,
    /// The ids of its sessions, in the order of the types, followed by that of its queue entry.
    ids: Vec<u64>,
    has_started: bool,
}

#[derive(Debug)]
pub(crate) enum Step {
    Submit(Submission),
    /// A job asks for its next type.
    Ask(u64),
    Exit(u64),
    Read,
    Edit {
        edit: Edit,
        is_on: bool,
    },
    /// The desktops return their seats, and take up to this many.
    Desktops(u64),
}

pub(crate) struct Team {
    world: World,
    /// An otherwise idle cluster, whose API is given the seats of `world` to describe.
    api: Arc<Cluster>,
    runtime: Runtime,
    random: Rng,
    referee: Referee,
    server: Server,
    last_wish: NextReading,
    schedule: Schedule,
    /// The time that the status program takes.
    pub(crate) reading_ms: u64,
    /// The steps by their time, and the order in which they were added.
    steps: BTreeMap<(u64, u64), Step>,
    last_number: u64,
    jobs: BTreeMap<u64, Job>,
    /// The jobs that poll outside the queue because of `--per-user` or `--per-address`, by user and type.
    polling: BTreeMap<(&'static str, &'static str), VecDeque<u64>>,
    starts: u64,
    trace: Vec<String>,
}

impl Drop for Team {
    #[expect(clippy::print_stdout, reason = "the trace explains a failed test")]
    fn drop(&mut self) {
        if std::thread::panicking() {
            println!("{}\n{:?}", self.trace.join("\n"), self.referee.policy);
        }
    }
}

impl Team {
    /// Creates a team that has no jobs yet.
    pub(crate) fn new(rules: Rules, capacity: Capacity, schedule: Schedule, random: Rng) -> Team {
        let world = World::under(rules);
        let mut team = Team {
            world,
            api: Cluster::new(rules),
            runtime: paused_runtime(),
            random,
            referee: Referee::new(capacity),
            last_wish: NextReading::Usual,
            server: Server::new(capacity.issued, 0),
            schedule,
            reading_ms: READING_MS,
            steps: BTreeMap::new(),
            last_number: 0,
            jobs: BTreeMap::new(),
            polling: BTreeMap::new(),
            starts: 0,
            trace: vec![format!("{capacity:?} {schedule:?}")],
        };

        USERS.into_iter().for_each(|user| team.administer(create_user(user)));
        for command in capacity.commands().into_iter().chain(team.referee.policy.form_groups()) {
            team.administer(command);
        }

        // The jobs send no heartbeats.
        let lease_ms = Some(365 * DAY_MS);
        for seat_type in TYPES {
            let changes = Box::new(ChangeSeatRules { lease_ms, place_ms: lease_ms, ..ChangeSeatRules::default() });
            team.administer(Command::Seat(SeatCommand::SetRules { seat_type: seat_type.into(), changes, order: None }));
        }
        team.after(0, Step::Read);
        team
    }

    /// Creates the team of a seed, with its jobs and edits.
    pub(crate) fn of_seed(seed: u64, rules: Rules) -> Team {
        let mut random = Rng::with_seed(seed);
        let mean_ms = pick(&mut random, &[3_000, 6_000, 60_000, 3_600_000]);
        let spare = random.u64(0..=1);
        let issued = spare + pick(&mut random, &[MAX_TOKENS, 6, 100]);
        let capacity = Capacity { issued, spare, mesh: random.u64(1..=4), solver: random.u64(1..=2) };

        // A day with the default interval would consist mostly of readings.
        let slowest = Schedule { interval: Duration::from_millis(MAX_INTERVAL_MS), is_fixed: true };
        let schedule = if mean_ms > 60_000 { slowest } else { DEFAULT_SCHEDULE };

        let mut team = Team::new(rules, capacity, schedule, random);
        let kinds: &[&[&str]] = match team.random.u8(..4) {
            0..2 => &[&[BOUND]],
            2 => &[&["mesh"]],
            _ => &[&[BOUND], &["solver"], &[BOUND, "solver"], &[BOUND, "mesh", "solver"]],
        };
        team.plan_jobs(kinds, mean_ms);
        team.plan_edits(&kinds.concat(), mean_ms);
        team
    }

    fn plan_jobs(&mut self, kinds: &[&'static [&'static str]], mean_ms: u64) {
        for index in 0..self.random.u64(4..=10) {
            let random = &mut self.random;
            let mut submission = Submission {
                user: pick(random, &USERS),
                types: pick(random, kinds),
                tokens: if random.u8(..3) == 0 { random.u64(2..=MAX_TOKENS) } else { 1 },
                waits: true,
                mean_ms,
                is_loop: false,
            };

            // The first submission is a regression, and the second a few loops. The others are single jobs.
            let mut copies = 1;
            match index {
                0 => copies = random.u64(5..=20),
                1 => {
                    copies = random.u64(2..=5);
                    submission = Submission { tokens: 1, is_loop: true, ..submission };
                }
                _ => {
                    submission.waits = random.u8(..3) > 0;
                    submission.mean_ms = pick(random, &[1_500, mean_ms, 3 * mean_ms]);
                }
            }

            let at_ms = random.u64(..=index * mean_ms);
            (0..copies).for_each(|_| self.after(at_ms, Step::Submit(submission)));
        }
    }

    fn plan_edits(&mut self, types: &[&'static str], mean_ms: u64) {
        let end_ms = 8 * mean_ms;
        if self.random.bool() {
            for seat_type in TYPES {
                self.after(0, Step::Edit { edit: Edit::Rule { seat_type, rule: Rule::Fair }, is_on: true });
            }
        }

        for _ in 0..self.random.u8(..=5) {
            let edit = Edit::random(&mut self.random, types);
            let from_ms = self.random.u64(..end_ms);
            self.after(from_ms, Step::Edit { edit, is_on: true });

            // An edit may stay if every job can still start, and none has a higher priority than another.
            let may_stay = match edit {
                Edit::Rule { seat_type, rule: Rule::Limit(_, tokens) } => seat_type != BOUND || tokens >= MAX_TOKENS,
                Edit::Rule { rule, .. } => matches!(rule, Rule::PerUser(_) | Rule::Fair),
                Edit::Membership { .. } => true,
            };
            if !may_stay {
                let until_ms = self.random.u64(from_ms..=end_ms);
                self.after(until_ms, Step::Edit { edit, is_on: false });
            }
        }

        if self.random.bool() {
            let from_ms = self.random.u64(..end_ms);
            let seats = self.random.u64(1..=self.server.issued);
            self.after(from_ms, Step::Desktops(seats));
            self.after(end_ms, Step::Desktops(0));
        }
    }

    pub(crate) fn after(&mut self, ms: u64, step: Step) {
        self.last_number += 1;
        self.steps.insert((self.world.now + ms, self.last_number), step);
    }

    /// Runs until every job has started, apart from those of the loops.
    pub(crate) fn run(mut self) {
        for _ in 0..MAX_STEPS {
            let is_to_come = |step: &Step| matches!(step, Step::Submit(submission) if !submission.is_loop);
            let is_waiting = |job: &Job| !job.has_started && !job.submission.is_loop;
            if !self.jobs.values().any(is_waiting) && !self.steps.values().any(is_to_come) {
                return self.referee.check_history(&self.world.ledger.state);
            }
            self.step();
        }
        panic!("a job never starts: {:?}", self.jobs);
    }

    /// Runs for some time, and returns the number of jobs that have started.
    pub(crate) fn count_starts(mut self, ms: u64) -> u64 {
        while self.world.now < START + ms {
            self.step();
        }
        self.starts
    }

    fn step(&mut self) {
        let ((at, _), step) = self.steps.pop_first().expect("there is always another reading");
        self.world.now = at;
        self.trace.push(format!("{} {step:?}", at - START));

        match step {
            Step::Submit(submission) => self.submit_job(submission),
            Step::Ask(number) => _ = self.ask(number),
            Step::Exit(number) => self.exit(number),
            Step::Read => {
                self.read();
                let state = &self.world.ledger.state;
                let interval_ms = reading_interval_ms(state, self.schedule, self.reading_ms, &mut self.last_wish);
                self.after(interval_ms, Step::Read);
            }
            Step::Edit { edit, is_on } => self.edit(edit, is_on),
            Step::Desktops(seats) => self.move_desktops(seats),
        }
        self.referee.check_status(|| self.attention());
        self.referee.check_waiting(&self.world.ledger.state);
    }

    fn attention(&self) -> Value {
        let State { seats, now, .. } = &self.world.ledger.state;
        self.api.replica.change_state(|state| {
            state.seats = seats.clone();
            state.now = *now;
        });
        self.runtime.block_on(self.api.ask("GET attention", Value::Null))
    }

    fn read(&mut self) {
        self.administer(survey(&self.server.lmstat(), self.reading_ms, self.schedule));
    }

    /// The cluster hears of this at once, because races at the server are the subject of the other simulations.
    fn move_desktops(&mut self, seats: u64) {
        if let Some(before) = self.server.holders.get(&DESKTOPS).copied() {
            self.server.check_in(before);
        }

        let seats = seats.min(self.server.issued - self.world.ledger.state.seats.tally(BOUND).workers);
        if seats > 0 {
            assert!(self.server.check_out(Program { number: DESKTOPS, is_job: false, seats, requeues: 0 }));
        }
        self.read();
    }

    fn edit(&mut self, edit: Edit, is_on: bool) {
        if edit.needs_shared_queues() && !self.world.ledger.state.rules.has_shared_queues() {
            return;
        }

        let command = self.referee.edit_policy().change(edit, is_on);
        self.administer(command);
        for (user, seat_type) in Vec::from_iter(self.polling.keys().copied()) {
            self.poll(user, seat_type);
        }
    }

    fn submit_job(&mut self, submission: Submission) {
        self.last_number += 1;
        let program = Program { number: self.last_number, is_job: true, seats: submission.tokens, requeues: 0 };
        self.jobs.insert(program.number, Job { submission, program, ids: Vec::new(), has_started: false });
        self.ask(program.number);
    }

    /// Asks for a job's next type. Returns false if the job has to poll for it.
    fn ask(&mut self, number: u64) -> bool {
        let Job { submission, program, ids, .. } = &self.jobs[&number];
        let Submission { user, waits, .. } = *submission;
        let seat_type = submission.types[ids.len()];
        let request = Checkout {
            seat_type: Some(seat_type.into()),
            workers: (seat_type == BOUND).then_some(program.seats),
            overflow_policy: OverflowPolicy::Clamp,
            hash: None,
            queue: waits,
            address: format!("10.0.0.{}", number % 2).into(),
            client: format!("{} {number}", program.host()).into(),
        };

        let checkout = Command::Seat(SeatCommand::Checkout { request, short_lease: false });
        match self.apply(self.world.user(user), checkout) {
            None => {}
            Some(Refusal::SeatsPerUser { .. } | Refusal::SeatsPerAddress { .. }) if waits => {
                self.polling.entry((user, seat_type)).or_default().push_back(number);
                return false;
            }
            Some(refusal) => {
                let is_excluded = !self.referee.policy.admits(seat_type, user);
                let is_too_large = matches!(refusal, Refusal::TokenLimit { limit, asked, .. } if asked > limit);
                assert!(!waits || is_excluded || is_too_large, "a job may not wait: {refusal:?}");
                self.after(0, Step::Exit(number));
            }
        }
        true
    }

    /// Lets the jobs that poll for a type ask again, until one finds no room.
    fn poll(&mut self, user: &'static str, seat_type: &'static str) {
        while let Some(number) = self.polling.get_mut(&(user, seat_type)).and_then(VecDeque::pop_front) {
            if !self.ask(number) {
                // It has just gone to the back, where the jobs of a loop could keep passing it.
                self.polling.entry((user, seat_type)).or_default().rotate_right(1);
                return;
            }
        }
    }

    fn exit(&mut self, number: u64) {
        let Job { submission, program, ids, has_started } = self.jobs.remove(&number).expect("a job exits once");
        self.server.check_in(program);
        for id in ids {
            let refusal =
                self.apply(self.world.user(submission.user), Command::Seat(SeatCommand::Return { id, ending: None }));
            assert_eq!(refusal, None, "a job has lost its seat");
        }

        for seat_type in submission.types {
            self.poll(submission.user, seat_type);
        }
        if submission.is_loop {
            self.after(if has_started { 0 } else { submission.mean_ms }, Step::Submit(submission));
        }
    }

    fn administer(&mut self, command: Command) {
        assert_eq!(self.apply(self.world.admin(), command), None);
    }

    /// Applies a command, and lets the jobs react to what follows. Returns its refusal, if any.
    fn apply(&mut self, actor: Actor, command: Command) -> Option<Refusal> {
        // The record of a refusal has the request's numbers only if the request has an origin.
        let intent = Intent { origin: Some(Box::default()), ..self.world.intent(actor, None, command) };
        let mut refusal = None;
        for applied in self.world.batch(&[intent]) {
            match &applied.record.outcome {
                Outcome::Done(events) => events.iter().for_each(|event| self.react(event)),
                Outcome::Refused(cause) => {
                    self.trace.push(format!("  {cause:?}"));
                    refusal = Some(cause.clone());
                }
                _ => {}
            }
            self.referee.observe(&applied.record);
        }
        refusal
    }

    fn react(&mut self, event: &Event) {
        let number_in = |client: &str| client.rsplit(' ').next().and_then(|word| word.parse::<u64>().ok());
        match event {
            Event::Seat(SeatEvent::Queued { entry }) => {
                self.trace.push(format!(
                    "  {} of {} waits for {} as {}",
                    entry.client, entry.user, entry.seat_type, entry.id
                ));
                let number = number_in(&entry.client).expect("only jobs wait");
                self.jobs.get_mut(&number).expect("the job is alive").ids.push(entry.id);
            }
            Event::Seat(SeatEvent::Taken { session, .. }) => {
                self.trace.push(format!(
                    "  {} of {} holds {} as {}",
                    session.client, session.user, session.seat_type, session.id
                ));
                self.granted(number_in(&session.client).expect("only jobs take seats"), session.id);
            }
            Event::Seat(SeatEvent::Ended { ids, cause: EndCause::Denied }) => {
                let mut denied = Vec::new();
                for (number, job) in &mut self.jobs {
                    if job.ids.pop_if(|id| ids.contains(id)).is_some() {
                        denied.push(*number);
                    }
                }
                denied.into_iter().for_each(|number| self.after(0, Step::Exit(number)));
            }
            _ => {}
        }
    }

    fn granted(&mut self, number: u64, id: u64) {
        let job = self.jobs.get_mut(&number).expect("the job is alive");
        if !job.ids.contains(&id) {
            job.ids.push(id);
        }
        if job.ids.len() < job.submission.types.len() {
            return self.after(0, Step::Ask(number));
        }

        job.has_started = true;
        if job.submission.types.contains(&BOUND) {
            assert!(self.server.check_out(job.program), "the server has refused a job");
        }

        let mean_ms = job.submission.mean_ms;
        let duration_ms = self.random.u64(mean_ms / 3..=5 * mean_ms / 3);
        self.starts += 1;
        self.after(duration_ms, Step::Exit(number));
    }
}
