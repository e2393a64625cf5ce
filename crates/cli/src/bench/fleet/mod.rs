//! `bench fleet`: simulates the jobs and agents of a site.
//!
//! Each of them runs the real client with its own connections and TLS sessions, at the intervals that the cluster sets.

mod agent;

use std::cell::RefCell;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

use clap::Args;
use quartermaster_bench::{cpu_of, own_cpu};
use quartermaster_client::{Client, ClientConfig, Credential, PLACE_EXPIRED, SeatError, SeatRequest, Simulation};
use serde::Serialize;
use tokio::task::LocalSet;
use tokio::time::{Instant, sleep_until};

use self::agent::{Agent, Host};
use crate::{Context, Failure, warnings};

/// Maximum number of jobs, and of agents, in one process.
const MAX_CLIENTS: i64 = 1_000_000;
/// The first of the loopback addresses that clients connect from.
const FIRST_ADDRESS: Ipv4Addr = Ipv4Addr::new(127, 1, 0, 1);

const EXAMPLES: &str = "\
Examples:
  quartermaster bench fleet --jobs 22000 --type sim --measure 10m
  quartermaster bench fleet --agents 100000 --addresses 200
  quartermaster bench fleet --agents 6000 --hosts hosts.txt --gates

This command takes real seats and records real usage. Never run it against a production cluster.";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Fleet {
    /// Number of jobs; those that get no seat wait in the queue
    #[arg(long, value_name = "N", default_value_t = 0, value_parser = clap::value_parser!(u32).range(..=MAX_CLIENTS))]
    jobs: u32,
    /// Seat type of the jobs
    #[arg(long = "type", value_name = "NAME", default_value = "bench")]
    seat_type: String,
    /// Average time for which a job holds its seat, before a new job takes its place [default: until the end]
    #[arg(long, value_name = "TIME", value_parser = warnings::parse_duration)]
    job_time: Option<Duration>,
    /// Number of agents, each on its own host
    #[arg(long, value_name = "N", default_value_t = 0, value_parser = clap::value_parser!(u32).range(..=MAX_CLIENTS))]
    agents: u32,
    /// Give each agent a gate, and let it report for the teams web@HOST and shop@HOST instead of for its host
    #[arg(long)]
    gates: bool,
    /// File with one line for each agent: its host name, a space, and the token of its account
    #[arg(long, value_name = "FILE", conflicts_with_all = ["accounts", "jobs"])]
    hosts: Option<PathBuf>,
    /// Spread the clients over the users USER-0, USER-1 and so on, which all have the given password
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    accounts: Option<u32>,
    /// Spread the clients over this many loopback addresses; the nodes must run on this machine
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=MAX_CLIENTS))]
    addresses: Option<u32>,
    /// Time over which the clients start, before the measurement
    #[arg(long, value_name = "TIME", value_parser = warnings::parse_duration, default_value = "1m")]
    warm_up: Duration,
    /// Duration of the measurement
    #[arg(long, value_name = "TIME", value_parser = warnings::parse_duration, default_value = "1m")]
    measure: Duration,
    /// Run number, which distinguishes this run's slaves from those of other runs
    #[arg(long, value_name = "N", default_value_t = 1)]
    run: u32,
    /// Measure the CPU time of this process (repeatable)
    #[arg(long, value_name = "PID")]
    watch: Vec<u32>,
}

#[derive(Debug, Default, Serialize)]
struct Outcome {
    granted_seats: u64,
    lost_seats: u64,
    lost_places: u64,
    /// The number of reports that were counted in the whole run.
    reports: u64,
    reported_bytes: u64,
    /// The reports that were counted during the measurement.
    measured_reports: u64,
    resent_reports: u64,
    /// The requests for quotas and the check-ins that succeeded, and those that failed.
    checks: u64,
    failed_checks: u64,
    /// The CPU time of each watched process during the measurement.
    cpu_ms: Vec<u64>,
    own_cpu_ms: u64,
    failed_clients: u64,
    first_error: Option<String>,
}

/// The state that all clients of a run share.
struct Run {
    options: Fleet,
    config: ClientConfig,
    /// The contents of `--hosts`, or empty.
    hosts: Vec<Host>,
    start: Instant,
    end: Instant,
    outcome: RefCell<Outcome>,
}

impl Fleet {
    pub(super) async fn run(self, context: &Context) -> Result<(), Failure> {
        if self.jobs == 0 && self.agents == 0 {
            return Err(Failure::usage("specify --jobs, --agents or both"));
        }
        let config = context.client.config()?;
        if self.accounts.is_some() && !matches!(config.credential, Credential::Basic { .. }) {
            return Err(Failure::usage("--accounts requires --user and a password"));
        }

        let hosts = match &self.hosts {
            Some(path) => agent::read_hosts(path, self.agents)?,
            None => Vec::new(),
        };
        quartermaster_system::open_files::raise_limit();

        let start = Instant::now();
        let end = start + self.warm_up + self.measure;
        let run = Rc::new(Run { options: self, config, hosts, start, end, outcome: RefCell::default() });
        // The clients would retry forever if the address were wrong.
        run.client(0)?.whoami().await?;

        let tasks = LocalSet::new();
        for number in 0..run.options.jobs {
            let run = Rc::clone(&run);
            tasks.spawn_local(async move { run.record(run.job(number).await) });
        }
        for number in 0..run.options.agents {
            let run = Rc::clone(&run);
            tasks.spawn_local(async move { run.record(Agent::simulate(&run, number).await) });
        }
        tokio::join!(tasks, run.measure());

        let outcome = run.outcome.take();
        context.out.stream(&serde_json::json!(outcome), || outcome.summary())?;
        if let Some(error) = &outcome.first_error {
            return Err(Failure::failed(format!("{} clients failed; first error: {error}", outcome.failed_clients)));
        }
        if outcome.lost_seats + outcome.lost_places > 0 {
            return Err(Failure::failed("some jobs lost their seats or their places in the queue"));
        }
        Ok(())
    }
}

impl Run {
    fn client(&self, number: u32) -> Result<Client, Failure> {
        let mut config = self.config.clone();
        if let (Some(accounts), Credential::Basic { user, .. }) = (self.options.accounts, &mut config.credential) {
            *user = format!("{user}-{}", number % accounts);
        }
        if let Some(host) = self.hosts.get(number as usize) {
            config.credential = Credential::Bearer(host.token.clone());
        }
        let address =
            self.options.addresses.map(|count| Ipv4Addr::from(FIRST_ADDRESS.to_bits() + number % count).into());
        Ok(Client::simulated(config, None, Simulation { address })?)
    }

    fn record(&self, result: Result<(), Failure>) {
        if let Err(failure) = result {
            let mut outcome = self.outcome.borrow_mut();
            outcome.failed_clients += 1;
            outcome.first_error.get_or_insert(failure.message);
        }
    }

    async fn measure(&self) {
        sleep_until(self.start + self.options.warm_up).await;
        let cpu_before = cpu_of(&self.options.watch);
        let own_cpu_before = own_cpu();
        let reports_before = self.outcome.borrow().reports;

        sleep_until(self.end).await;
        let ms = |after: u64, before: u64| after.saturating_sub(before) / 1_000_000;
        let mut outcome = self.outcome.borrow_mut();
        outcome.measured_reports = outcome.reports - reports_before;
        outcome.own_cpu_ms = ms(own_cpu(), own_cpu_before);
        outcome.cpu_ms =
            cpu_of(&self.options.watch).into_iter().zip(cpu_before).map(|(after, before)| ms(after, before)).collect();
    }

    /// Runs one job after the other, as `seat run --wait` would.
    async fn job(&self, number: u32) -> Result<(), Failure> {
        let delay = self.options.warm_up * number / self.options.jobs;
        sleep_until(self.start + delay).await;
        // The jobs end in the reverse order of their start. Those in the queue thus leave before the holders return
        // their seats, which avoids a wave of grants.
        let end = self.end + (self.options.warm_up - delay) / 2;
        let mut request = SeatRequest::new(&self.options.seat_type);
        request.wait = Some(Duration::MAX);
        request.client = format!("bench job {number}");

        while Instant::now() < self.end {
            let client = self.client(number)?.with_random_start();
            let count_lost_places =
                |text: &str| self.outcome.borrow_mut().lost_places += u64::from(text == PLACE_EXPIRED);
            let mut seat =
                match Box::pin(client.take_seat_until(request.clone(), sleep_until(end), count_lost_places)).await {
                    Ok(seat) => seat,
                    Err(SeatError::Cancelled) => break,
                    Err(error) => return Err(Failure::failed(error.to_string())),
                };
            self.outcome.borrow_mut().granted_seats += 1;

            let id = seat.details().seat;
            // A random byte divided by 128 spreads the durations evenly between zero and twice the average.
            let random = u32::from(uuid::Uuid::new_v4().as_bytes()[0]);
            let job_end = self.options.job_time.map_or(end, |average| end.min(Instant::now() + average * random / 128));
            let was_stopped = tokio::time::timeout_at(job_end, seat.lost()).await.is_ok();
            // A new id means that the client has lost the seat and has taken another by itself.
            self.outcome.borrow_mut().lost_seats += u64::from(was_stopped || seat.details().seat != id);
            seat.release().await?;
        }
        Ok(())
    }
}

impl Outcome {
    fn summary(&self) -> String {
        let Outcome { granted_seats, lost_seats, lost_places, reports, reported_bytes, resent_reports, .. } = self;
        let watched: String = self.cpu_ms.iter().map(|ms| format!(", {ms} ms in a watched process")).collect();
        format!(
            "jobs: {granted_seats} seats granted, {lost_seats} seats lost, {lost_places} places lost\n\
             agents: {reports} reports of {reported_bytes} bytes in total, {resent_reports} sent again\n\
             quota checks and check-ins: {} succeeded, {} failed\n\
             during the measurement: {} reports, {} ms of CPU time in the generator{watched}\n",
            self.checks, self.failed_checks, self.measured_reports, self.own_cpu_ms
        )
    }
}
