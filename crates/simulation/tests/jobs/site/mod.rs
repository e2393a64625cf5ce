//! Carries out a plan, second by second.

mod administration;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use fastrand::Rng;
use parking_lot::Mutex;
use quartermaster_client::{Credential, Discovery, NextReading, Secret};
use quartermaster_core::domain::account::user::UserCommand;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::engine::record::{Outcome, Record};
use quartermaster_core::domain::event::Event;
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::seat::SeatCommand;
use quartermaster_core::domain::seat::binding::DEFAULT_INTERVAL_MS;
use quartermaster_core::domain::seat::event::SeatEvent;
use quartermaster_core::domain::seat::evidence::Ending;
use quartermaster_replica::Page;
use quartermaster_simulation::{Cluster, Fault, Path};
use quartermaster_testkit::world::START;
use serde_json::Value;
use tokio::runtime::Runtime;

use self::administration::Task;
use crate::host::{Host, paused_runtime};
use crate::invariants::{Reading, check_count};
use crate::job::{Claim, Job};
use crate::plan::{BOUND, Entrance, Incident, LONG_WAIT, Plan};
use crate::policy::USERS;
use crate::referee::Referee;
use crate::server::{DEFAULT_SCHEDULE, Program, Server, reading_interval_ms, survey};

/// Desktops are numbered after the jobs.
const FIRST_DESKTOP: u64 = 100;

pub(crate) struct Site {
    plan: Plan,
    /// Seconds since the start.
    now: u64,
    cluster: Arc<Cluster>,
    /// Serves the requests that arrive late.
    runtime: Runtime,
    /// The id and the text of the token in each user's file.
    token_files: BTreeMap<&'static str, Arc<Mutex<(u64, String)>>>,
    referee: Referee,
    /// What the administrator will do as soon as the cluster is up.
    tasks: VecDeque<Task>,
    server: Server,
    last_wish: NextReading,
    jobs: Vec<Job>,
    /// The incidents that are going on.
    incidents: Vec<Incident>,
    readings: Vec<Reading>,
    next_reading: u64,
    /// True if the last session to end since the last reading has freed no seat at the server.
    is_in_doubt: bool,
    journal_position: u64,
    trace: Vec<String>,
}

impl Drop for Site {
    #[expect(clippy::print_stdout, reason = "the trace explains a failed test")]
    fn drop(&mut self) {
        if std::thread::panicking() {
            println!("{}\nfailed at {}", self.trace.join("\n"), self.now);
        }
    }
}

impl Site {
    /// Creates a site with the plan that `make_plan` derives from a seed.
    pub(crate) fn of_seed(seed: u64, rules: Rules, make_plan: fn(&mut Rng) -> Plan) -> Site {
        let mut random = Rng::with_seed(seed);
        Site::new(rules, make_plan(&mut random), &mut random)
    }

    pub(crate) fn new(rules: Rules, plan: Plan, random: &mut Rng) -> Site {
        let cluster = Cluster::new(rules);
        let mut referee = Referee::new(plan.capacity);
        let token_files = USERS.map(|user| {
            cluster.create_user(user, "seat_holder");
            (user, Arc::new(Mutex::new(cluster.create_token(user))))
        });
        for command in plan.capacity.commands().into_iter().chain(referee.policy.form_groups()) {
            cluster.run(command);
        }

        let mut jobs = Vec::new();
        for (number, job) in (0..).zip(&plan.jobs) {
            let path = Path::new(&cluster, random.u64(..));
            path.set_fault_percent(plan.fault_percent);
            if job.entrance != Entrance::LoadBalancer {
                path.announce_addresses();
            }

            let mut job = Job::new(number, job.clone(), path);
            job.facts.was_cut_off = plan.fault_percent > 0;
            jobs.push(job);
        }

        Site {
            now: 0,
            runtime: paused_runtime(),
            token_files: token_files.into(),
            referee,
            tasks: VecDeque::new(),
            last_wish: NextReading::Usual,
            server: Server::new(plan.capacity.issued, 0),
            jobs,
            incidents: Vec::new(),
            readings: Vec::new(),
            next_reading: 0,
            is_in_doubt: false,
            journal_position: 0,
            trace: vec![format!("{plan:?}")],
            cluster,
            plan,
        }
    }

    /// Makes every job keep the seats that it has while it waits for another type.
    pub(crate) fn with_hoarding_jobs(self) -> Site {
        for job in &self.jobs {
            job.path.always_say_next();
        }
        self
    }

    /// Runs until all jobs have ended, and returns the trace.
    pub(crate) fn run(mut self) -> Vec<String> {
        while self.jobs.iter().any(|job| self.is_unfinished(job)) {
            assert!(self.now < LONG_WAIT, "the jobs never end");
            self.cluster.advance_to(START + self.now * 1_000);
            self.change_incidents();
            self.deliver_late_requests();
            self.read_journal();
            self.administer();
            self.read_server();

            for index in 0..self.jobs.len() {
                self.step_job(index);
            }
            self.check_queues();
            self.now += 1;
        }

        self.read_journal();
        self.referee.check_history(&self.cluster.state());
        std::mem::take(&mut self.trace)
    }

    pub(crate) fn cluster(&self) -> Arc<Cluster> {
        self.cluster.clone()
    }

    fn is_unfinished(&self, job: &Job) -> bool {
        self.now <= job.plan.submitted || job.host.is_some() || (job.facts.was_killed && job.granted(BOUND).is_some())
    }

    fn check_queues(&mut self) {
        if !self.cluster.is_up() {
            return;
        }

        let state = self.cluster.state();
        self.referee.check_status(|| self.runtime.block_on(self.cluster.ask("GET attention", Value::Null)));
        self.referee.check_waiting(&state);

        for job in &mut self.jobs {
            job.check_holding(&state);
        }
    }

    fn deliver_late_requests(&self) {
        let _context = self.runtime.enter();
        for job in &self.jobs {
            job.path.deliver_late_requests();
        }
    }

    fn change_incidents(&mut self) {
        let now = self.now;
        if !self.plan.episodes.iter().any(|episode| episode.from == now || episode.until == now) {
            return;
        }

        let current = self.plan.episodes.iter().filter(|episode| (episode.from..episode.until).contains(&now));
        self.incidents = current.map(|episode| episode.incident).collect();
        self.trace.push(format!("{now} {:?}", self.incidents));

        if self.incidents.iter().any(|incident| matches!(incident, Incident::Outage)) {
            self.cluster.stop();
        } else {
            self.cluster.start();
        }
        for (index, job) in self.jobs.iter_mut().enumerate() {
            let faults = self.incidents.iter().find_map(|incident| match *incident {
                Incident::Path { job, fault, is_total } if job.is_none_or(|job| job == index) => {
                    Some(if is_total { [Some(fault); 3] } else { [Some(fault), None, None] })
                }
                _ => None,
            });
            let faults = faults.unwrap_or_default();
            job.path.set_lasting_faults(faults);

            let within_reach = if job.plan.entrance == Entrance::LoadBalancer { &faults[..1] } else { &faults[..] };
            job.facts.was_cut_off |= !self.cluster.is_up() || within_reach.iter().all(Option::is_some);
        }

        self.read_journal();
        for episode in self.plan.episodes.clone() {
            if episode.from == now {
                self.begin(episode.incident);
            } else if episode.until == now {
                self.tasks.push_back(Task { incident: episode.incident, begins: false });
            }
        }
    }

    fn begin(&mut self, incident: Incident) {
        match incident {
            Incident::Kill(index) => self.jobs[index].kill(&mut self.server),
            Incident::Cancel(index) => self.jobs[index].supervisor.cancel.cancel(),
            Incident::OperatorRelease(index) if self.cluster.is_up() => {
                let facts = &mut self.jobs[index].facts;
                if let Some(&id) = facts.claims.keys().next() {
                    facts.was_released = true;
                    self.cluster.run(Command::Seat(SeatCommand::Release { id, even_borrowed: false }));
                    self.read_journal();
                }
            }
            Incident::ReplaceToken if self.cluster.is_up() => {
                for (user, file) in &self.token_files {
                    let mut file = file.lock();
                    let (id, _) = std::mem::replace(&mut *file, self.cluster.create_token(user));
                    self.cluster.run(Command::User(UserCommand::RevokeToken { id }));
                }
                for job in &mut self.jobs {
                    job.facts.has_old_token |= job.host.is_some();
                    job.facts.lost_polls += u64::from(job.queue_entry().is_some());
                }
            }
            Incident::Edit(_) | Incident::Account(..) | Incident::CancelWaiting(_) => {
                self.tasks.push_back(Task { incident, begins: true })
            }
            _ => {}
        }
    }

    fn move_desktops(&mut self) {
        let desktop = |index| Program { number: FIRST_DESKTOP + index, is_job: false, seats: 1, requeues: 0 };
        if self.incidents.iter().any(|incident| matches!(incident, Incident::Rush)) {
            while self.server.check_out(desktop(self.server.used[0])) {}
        } else {
            for index in 0..self.server.used[0] {
                self.server.check_in(desktop(index));
            }
        }
    }

    fn read_server(&mut self) {
        if self.now < self.next_reading {
            return;
        }
        if !self.cluster.is_up() {
            self.next_reading += DEFAULT_INTERVAL_MS / 1_000;
            return;
        }

        self.trace.push(format!("{} reading {:?}", self.now, self.server.used));
        self.readings.push(Reading { at: self.now, desktops_hold_all: self.server.used[0] == self.server.issued });
        self.is_in_doubt = false;
        self.cluster.run(survey(&self.server.lmstat(), 0, DEFAULT_SCHEDULE));
        self.read_journal();

        let state = self.cluster.state();
        check_count(&state, &self.server, &self.jobs);
        self.next_reading += reading_interval_ms(&state, DEFAULT_SCHEDULE, 0, &mut self.last_wish) / 1_000;
    }

    fn submit(&mut self, index: usize) {
        let file = self.token_files[self.jobs[index].plan.user].clone();
        let read = move || file.lock().1.clone();

        let job = &mut self.jobs[index];
        let client = job.path.client(job.plan.entrance.addresses(), &read()).with_discovery(Discovery::default());
        let client = client.with_credential_source(move || Some(Credential::Bearer(Secret::new(&read()))));
        job.host = Some(Host::new(client, &job.program.host(), &job.plan, job.supervisor.clone()));
    }

    fn step_job(&mut self, index: usize) {
        let now = self.now;
        if self.jobs[index].plan.submitted == now {
            self.submit(index);
        }

        let job = &mut self.jobs[index];
        if job.facts.was_killed && self.cluster.is_up() {
            job.check_orphans();
        }
        for incident in &self.incidents {
            if let Incident::Freeze(frozen, freeze) = *incident
                && frozen == index
            {
                return job.freeze(freeze, now);
            }
        }

        job.resume();
        let Some(host) = &mut job.host else { return };
        let result = host.step();
        self.read_journal();
        self.read_requests(index);
        self.move_desktops();

        let Some(result) = result else { return self.step_program(index) };
        self.trace.push(format!("{now} node{index} exits"));
        self.jobs[index].host = None;
        if let Err(error) = result {
            self.jobs[index].check_failure(&error, now);
        }
    }

    fn step_program(&mut self, index: usize) {
        let job = &mut self.jobs[index];
        if job.start() {
            self.trace.push(format!("{} node{index} starts its program", self.now));
            job.check_start(&self.readings, self.now);
        }

        let Some(process) = &job.process else { return };
        if process.terminated.is_none() && job.supervisor.control.borrow().stop_by.is_some() {
            job.check_stop(self.now);
        }

        if job.work(&mut self.server, self.now) {
            job.check_working(self.now);
        } else if job.facts.was_refused {
            self.trace.push(format!("{} node{index} is refused by the server", self.now));
            job.check_refusal(self.now);
        } else if job.facts.has_finished {
            self.trace.push(format!("{} node{index} has done its work", self.now));
        }
    }

    fn read_requests(&mut self, index: usize) {
        let Job { path, facts, supervisor, .. } = &mut self.jobs[index];
        for sent in path.take_trace() {
            self.trace.push(format!("{} node{index} {} {:?}", self.now, sent.line, sent.fault));
            if !facts.has_met_node && matches!(sent.fault, Some(Fault::Proxy { status: 300..500, .. })) {
                facts.early_rejections += 1;
            }
            if sent.fault.is_some() {
                facts.has_met_fault = true;
                continue;
            }

            facts.has_met_node = true;
            for (id, claim) in &facts.claims {
                if claim.granted.is_some() && sent.line.starts_with(&format!("POST /api/v1/sessions/{id}/")) {
                    facts.renewed.insert(claim.seat_type.clone(), self.now);
                }
            }
        }
        for message in supervisor.messages.take() {
            self.trace.push(format!("{} node{index} says: {message}", self.now));
        }
    }

    fn read_journal(&mut self) {
        for stored in self.cluster.replica.journal(Page { after: self.journal_position, limit: usize::MAX }) {
            self.journal_position = stored.seq;
            let record = Record::decode(&stored.bytes).expect("a record");
            if let Outcome::Done(events) = &record.outcome {
                events.iter().for_each(|event| self.follow(event));
            }
            self.referee.observe(&record);
        }
    }

    fn follow(&mut self, event: &Event) {
        match event {
            Event::Seat(SeatEvent::Queued { entry }) => self.claimed(entry.id, &entry.client, &entry.seat_type, None),
            Event::Seat(SeatEvent::Taken { session, .. }) => {
                self.claimed(session.id, &session.client, &session.seat_type, Some(self.now));
            }
            Event::Seat(SeatEvent::Finished { id, ending: Ending::Unused }) => self.unused(*id),
            Event::Seat(SeatEvent::Ended { ids, cause }) => {
                self.trace.push(format!("{} {ids:?} ended: {cause:?}", self.now));
                ids.iter().for_each(|id| self.ended(*id));
            }
            _ => {}
        }
    }

    fn claimed(&mut self, id: u64, client: &str, seat_type: &Name, granted: Option<u64>) {
        let verb = if granted.is_some() { "holds" } else { "waits for" };
        self.trace.push(format!("{} {client} {verb} {seat_type} as {id}", self.now));

        let job = self.jobs.iter_mut().find(|job| job.program.host() == client).expect("only jobs take seats");
        job.facts.claims.insert(id, Claim { seat_type: seat_type.clone(), granted, orphaned_for: 0, is_unused: false });
        job.check_claim(seat_type);
        if granted.is_some() {
            job.facts.renewed.insert(seat_type.clone(), self.now);
            if seat_type == BOUND {
                job.facts.was_granted_in_doubt = self.is_in_doubt;
            }
        }
    }

    fn unused(&mut self, id: u64) {
        let job = self.jobs.iter_mut().find(|job| job.facts.claims.contains_key(&id)).expect("a job has the seat");
        assert!(job.process.is_none(), "a running job has returned its seat as unused");

        let awaited = job.queue_entry().map(|(_, seat_type)| seat_type);
        let claim = job.facts.claims.get_mut(&id).expect("it was just found");
        claim.is_unused = true;
        job.facts.stepped_aside_for.extend(awaited.filter(|awaited| *awaited > claim.seat_type));
    }

    fn ended(&mut self, id: u64) {
        for job in &mut self.jobs {
            let Some(claim) = job.facts.claims.remove(&id) else { continue };
            // An unused seat says nothing about the server.
            if claim.seat_type == BOUND && claim.granted.is_some() && !claim.is_unused {
                self.is_in_doubt = job.facts.was_refused || self.server.holders.contains_key(&job.program.number);
            }
        }
    }
}
