//! `seat run`: runs a program while holding one or more seats. The decisions are in [`job_seats`](super::job_seats), and
//! this module carries them out with processes and signals.
//!
//! The job must stop even if `quartermaster` is killed, so the command consists of several processes:
//!
//! ```text
//! wrapper         started by the user; forwards signals to the supervisor
//! └ supervisor    holds the seats; leaves the wrapper's process group while the program runs
//!   ├ program     stays in the wrapper's process group, where it would be without `seat run`
//!   └ witness     reveals which signals were sent to that whole group (see `relay`)
//! ```
//!
//! A job is *requeued* if its program exits with one of the codes in `--requeue-on`, because the vendor's own license
//! server has refused it. It then waits for its seats again, and the program starts anew. The `length` of a seat's
//! `Term` is that of its lease.

mod input;
mod job;
mod job_control;
mod members;
mod messages;
mod nested;
mod pause;
mod platform;
mod processes;
mod relay;
mod restart;
mod wrapper;

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::io;
use std::ops::ControlFlow;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, ExitCode};
use std::time::Duration;

use clap::Args;
use quartermaster_client::supervised::Term;
use quartermaster_client::{Client, SeatRequest};
use quartermaster_core::domain::name::MAX_NAME_CHARS;
use rustix::io::Errno;
use rustix::process::{self, Pid};
use signal_hook::consts::{SIGCHLD, SIGINT};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use self::input::Input;
use self::job::Job;
use super::job_seats::{Control, JobSeats, MAX_CLEANUP_TIME, MAX_NOTICE, OnLoss, Policy, RunError};
use super::signals::{self, FORWARDED, IGNORED, Signals, TERMINATING};
use super::take::SeatOptions;
use super::vendor::Vendor;
use crate::{Context, Failure, runtime, warnings};

const EXAMPLES: &str = "\
Examples:
  quartermaster seat run sim --wait 2h -- ./solve input
  quartermaster seat run base hpc=28 --wait 2h --requeue-on 3 -- ./optimize design
  quartermaster seat run sim --wait 2h --workers 4 --grace 1h -- make test
  quartermaster seat run sim --wait 2h --linger forever -- ./start-in-background.sh
  quartermaster seat run sim --issuer vendor.pem.pub --released 2027-03-01 -- ./solve input

The program gets QUARTERMASTER_SEAT, QUARTERMASTER_WORKERS, and QUARTERMASTER_CONTEXT if you chose one.
With --issuer, QUARTERMASTER_FEATURES lists the features that all of its seats have.
Other commands accept the job's client name without the program, as in 'node7 job 4711'.
Before the program starts, the signals TERM, INT, HUP, QUIT and ALRM cancel the wait.

Exit codes: the program's own, or 128 plus the number of the signal that killed it. Otherwise:
   75  no seat became free in time, or a seat was lost
  125  quartermaster failed for another reason, or stopped work that the program had only started
  126  the program could not be started
  127  the program was not found";

/// No seat became free in time, or a seat was lost. This is `EX_TEMPFAIL`. The small exit codes of the other commands
/// could be mistaken for the program's own.
pub(super) const NO_SEAT: u8 = 75;
/// Any other failure of quartermaster. This code and the next two match those of `env` and `timeout`.
pub(crate) const FAILED: u8 = 125;
const CANNOT_START: u8 = 126;
const NOT_FOUND: u8 = 127;
/// Contains the wrapper's process id. It is set only for the supervisor.
const WRAPPER_VARIABLE: &str = "QUARTERMASTER_SEAT_WRAPPER";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Run {
    /// Seat types; the program gets one seat of each, and NAME=COUNT sets --workers for one type [default: the first
    /// type that has a free seat for you]
    #[arg(value_name = "NAME")]
    name: Vec<String>,
    #[command(flatten)]
    options: SeatOptions,
    /// How long to keep running after a lease could not be renewed; another job may get the same seat in the meantime
    #[arg(long, value_name = "TIME", value_parser = warnings::parse_duration, conflicts_with = "issuer")]
    grace: Option<Duration>,
    /// What to do when a seat is lost [default: pause for --wait, or else stop; for a bound type, stop only if an operator releases the seat]
    #[arg(long, value_enum, conflicts_with = "issuer")]
    on_loss: Option<OnLoss>,
    /// How long child processes may keep running after the program exits, before they get SIGTERM; `forever` holds the
    /// seat until the last one ends [default: 5s, and exit with 125 if that stops the work of a start script]
    #[arg(long, value_name = "TIME", value_parser = Linger::parse)]
    linger: Option<Linger>,
    /// Exit codes with which the program says that it got no license; the job then returns to its place in the queue
    #[arg(long, value_name = "CODE", value_delimiter = ',', requires = "wait", value_parser = clap::value_parser!(u8).range(1..))]
    requeue_on: Vec<u8>,
    /// How often a job may return to the queue
    #[arg(long, value_name = "N", default_value_t = 10, requires = "requeue_on")]
    max_requeues: u16,
    #[command(flatten)]
    vendor: Vendor,
    /// The program and its arguments, which are not interpreted by a shell
    #[arg(last = true, required = true, value_name = "PROGRAM")]
    program: Vec<OsString>,
}

/// How long the other processes of a job may outlive its program.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Linger {
    /// A few seconds. Stopping the work that a script has only started is a failure.
    Default,
    For(Duration),
    Forever,
}

impl Linger {
    fn parse(text: &str) -> Result<Linger, String> {
        if text == "forever" {
            return Ok(Linger::Forever);
        }
        warnings::parse_duration(text).map(Linger::For).map_err(|error| format!("{error}; `forever` is also valid"))
    }
}

/// The way a process ended, or is about to end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Outcome {
    Exited(u8),
    /// Killed by SIGINT. This differs from exiting with code 130, because a shell only aborts its script if the command
    /// has died of the signal.
    Interrupted,
}

impl Outcome {
    fn from_signal(signal: i32) -> Outcome {
        if signal == SIGINT {
            Outcome::Interrupted
        } else {
            Outcome::Exited(u8::try_from(128 + signal).unwrap_or(FAILED))
        }
    }

    /// Returns the exit code that a shell reports.
    const fn code(self) -> u8 {
        match self {
            Outcome::Exited(code) => code,
            Outcome::Interrupted => 130,
        }
    }
}

impl Run {
    pub(crate) fn run(&self, context: &Context) -> ExitCode {
        let result = self.run_role(context);
        messages::flush();
        let outcome = result.unwrap_or_else(|error| {
            context.client.explain(error.failure).print();
            Outcome::Exited(error.code)
        });
        if outcome == Outcome::Interrupted {
            signals::die_of(SIGINT);
        }
        ExitCode::from(outcome.code())
    }

    /// If this process is a step of a [`restart`], replaces it with the program, or returns the exit code for failing to.
    pub(crate) fn finish_restart(&self) -> Option<ExitCode> {
        let variables = restart::packed_environment()?;
        let exec = |command: &mut Command| Err::<(), _>(command.env_clear().envs(variables.clone()).exec());
        let error = self.cannot_start(&self.start_with(exec).err()?);
        error.failure.print();
        Some(ExitCode::from(error.code))
    }

    /// Runs as the wrapper or as the supervisor, which have the same command line.
    fn run_role(&self, context: &Context) -> Result<Outcome, RunError> {
        if context.client.is_dry_run() || context.client.is_as_of() {
            return Err(Failure::usage("this command does not support --dry-run or --at").into());
        }

        let wrapper = std::env::var(WRAPPER_VARIABLE).ok().and_then(|pid| Pid::from_raw(pid.parse().ok()?));
        let Some(wrapper) = wrapper else { return Ok(wrapper::run()?) };

        let runtime = runtime()?;
        runtime.spawn(context.client.clone().keep_members_saved());
        let result = runtime.block_on(self.supervise(context, wrapper));
        runtime.block_on(context.client.sign_out());
        context.client.save_members();
        runtime.shutdown_background();
        result
    }

    /// Returns one request for each seat type, in the order of the command line.
    fn requests(&self, wrapper: Pid) -> Result<Vec<SeatRequest>, Failure> {
        let types: Vec<(&str, Option<u64>)> = self.name.iter().map(|text| type_and_amount(text)).collect();
        let mut seen = BTreeSet::new();
        if let Some((name, _)) = types.iter().find(|(name, _)| !seen.insert(*name)) {
            // Two jobs that each hold one seat of a type, and wait for a second one, could deadlock.
            return Err(Failure::usage(format!("seat type {name} is specified more than once")));
        }

        let mut request = self.options.request(None);
        request.program = self.vendor.program()?;
        request.grace = self.grace.unwrap_or_default();
        if request.client.is_empty() {
            request.client = default_client_name(wrapper, Path::new(&self.program[0]));
        }
        if self.name.is_empty() {
            return Ok(vec![request]);
        }

        let for_type = |(name, amount): (&str, Option<u64>)| {
            let mut request = request.clone();
            request.product = Some(name.to_owned());
            request.workers = amount.or(request.workers);
            request
        };
        Ok(types.into_iter().map(for_type).collect())
    }

    fn job_seats(&self, client: &Client, requests: Vec<SeatRequest>) -> JobSeats {
        let policy =
            Policy { on_loss: self.on_loss, requeue_on: self.requeue_on.clone(), max_requeues: self.max_requeues };
        JobSeats::new(client.clone(), requests, policy, messages::say)
    }

    /// Takes the seats. `a=2` normally means two workers of type `a`, but a type may also be named `a=2`. If a type is
    /// unknown, the request is therefore repeated with each whole argument as the name.
    async fn take_seats(
        &self,
        seats: &mut JobSeats,
        client: &Client,
        requests: &[SeatRequest],
        cancel: &CancellationToken,
    ) -> Result<(), RunError> {
        let has_amounts = self.name.iter().any(|text| type_and_amount(text).1.is_some());
        let unknown = match seats.take(cancel).await {
            Err(error) if error.is_unknown_type && has_amounts => error,
            result => return result,
        };

        let mut requests = requests.to_vec();
        for (request, name) in requests.iter_mut().zip(&self.name) {
            request.product = Some(name.clone());
            request.workers = self.options.request(None).workers;
        }
        *seats = self.job_seats(client, requests);
        seats.take(cancel).await.map_err(|error| if error.is_unknown_type { unknown } else { error })
    }

    /// Takes the seats and runs the program, and repeats both for as long as the job is requeued.
    async fn supervise(&self, context: &Context, wrapper: Pid) -> Result<Outcome, RunError> {
        let client = context.client.connect()?.with_random_start();
        let requests = self.requests(wrapper)?;
        let client = client.expecting_seats(&requests);
        messages::show_client_warnings();
        nested::warn_of_saved_login(&context.client);

        let mut signals = handled_signals()?;
        platform::notify_when_orphaned(wrapper).map_err(cannot_supervise)?;

        let mut seats = self.job_seats(&client, requests.clone());
        let mut signals_to_ignore: &[i32] = &[];
        loop {
            // Only `take_seats` ends the `select!`. A signal cancels it instead of dropping it, so that it can leave
            // the queue.
            let cancel = CancellationToken::new();
            let mut cancelled_by = None;
            let watch_signals = async {
                cancelled_by = Some(terminating_signal(&mut signals, wrapper).await);
                cancel.cancel();
                std::future::pending().await
            };
            let warn_of_own_seats = async {
                nested::warn_of_own_seats(&requests).await;
                std::future::pending().await
            };
            let taken = tokio::select! {
                biased;
                never = watch_signals => never,
                taken = self.take_seats(&mut seats, &client, &requests, &cancel) => taken,
                never = warn_of_own_seats => never,
            };
            if let Some(signal) = cancelled_by {
                let _timed_out = timeout(MAX_CLEANUP_TIME, seats.release()).await;
                return Ok(Outcome::from_signal(signal));
            }
            taken.map_err(|error| nested::explain(error, &context.client, &requests))?;

            let input = self.record_input_state();
            let spawn = || self.spawn(context, &seats.promised(), signals_to_ignore);
            let job = match Job::start(spawn, signals, wrapper, self.linger.unwrap_or(Linger::Default)) {
                Ok(job) => job,
                Err(error) => {
                    seats.release().await;
                    return Err(self.cannot_start(&error));
                }
            };
            signals = match self.run_job(job, &mut seats, input).await {
                ControlFlow::Break(outcome) => return Ok(outcome),
                ControlFlow::Continue(signals) => signals,
            };

            // This process now handles the ignored signals in order to forward them, so later runs do not inherit them.
            signals_to_ignore = IGNORED.as_slice();
        }
    }

    /// Remembers the state of the program's input, if the job may be requeued.
    fn record_input_state(&self) -> Option<Input> {
        if self.requeue_on.is_empty() {
            return None;
        }

        let input = Input::mark(&self.program[1..]);
        if let Err(obstacle) = input.check() {
            messages::say(&format!("warning: the program cannot be requeued: {obstacle}"));
        }
        Some(input)
    }

    /// Starts the program as a child process.
    fn spawn(&self, context: &Context, seats: &[&Term], signals_to_ignore: &[i32]) -> io::Result<Pid> {
        self.start_with(|command| {
            command.env_remove(WRAPPER_VARIABLE);
            nested::prepare_environment(command, &self.program, seats);
            command.envs(context.client.context_name().map(|name| ("QUARTERMASTER_CONTEXT", name)));
            command.envs(variables(seats));

            if signals_to_ignore.is_empty() {
                return platform::spawn_program(command);
            }
            platform::spawn_program(&mut restart::ignoring(signals_to_ignore, command)?)
        })
    }

    /// Passes the program to `start`. Like `execvp`, it lets the shell run a script that has no `#!` line.
    fn start_with<T>(&self, start: impl Fn(&mut Command) -> io::Result<T>) -> io::Result<T> {
        match start(Command::new(&self.program[0]).args(&self.program[1..])) {
            Err(error) if Errno::from_io_error(&error) == Some(Errno::NOEXEC) => {
                start(Command::new("/bin/sh").args(["-c", r#"exec "$0" "$@""#]).args(&self.program))
            }
            result => result,
        }
    }

    fn cannot_start(&self, error: &io::Error) -> RunError {
        let code = if error.kind() == io::ErrorKind::NotFound { NOT_FOUND } else { CANNOT_START };
        let failure = Failure::failed(format!("cannot start {}: {error}", self.program[0].display()));
        RunError { code, ..failure.into() }
    }

    /// Holds the seats until the last process of the job has exited. If the job is requeued, returns `Continue` with
    /// the signal stream to watch while it waits. Otherwise, gives the seats back and returns `Break`.
    async fn run_job(&self, mut job: Job, seats: &mut JobSeats, input: Option<Input>) -> ControlFlow<Outcome, Signals> {
        // This is the time between SIGTERM and SIGKILL: half of the shortest lease, up to a maximum.
        let notice = seats.promised().iter().map(|term| term.length / 2).fold(MAX_NOTICE, Duration::min);
        let control = watch::Sender::new(Control::default());
        seats.hold(&control, job.wait(control.subscribe(), notice)).await;

        // `input` is only set if the job may be requeued. The signal stream for the next wait is opened before the
        // job's pending signals are handled, so that no signal is lost in between.
        if let Some(input) = input
            && let Ok(signals) = handled_signals()
        {
            job.handle_pending_signals();
            if seats.requeue(job.own_exit_code(), || input.rewind()) {
                // The program must start in the wrapper's process group again.
                if let Err(error) = job.rejoin_group() {
                    messages::say(&format!("warning: cannot rejoin the job's process group: {error}"));
                }
                return ControlFlow::Continue(signals);
            }
        }

        let give_up = async {
            job.wait_for_late_signal().await;
            sleep(MAX_CLEANUP_TIME).await;
            messages::say("warning: cannot return the seat in time; it will be freed when its lease expires");
        };
        tokio::select! {
            () = seats.release() => {}
            () = give_up => {}
        }

        let is_lost = control.borrow().stop_by.is_some();
        job.handle_pending_signals();
        ControlFlow::Break(job.finish(is_lost.then_some(Outcome::Exited(NO_SEAT))))
    }
}

/// Returns the environment variables that describe the seats to the program.
fn variables(seats: &[&Term]) -> Vec<(&'static str, String)> {
    let list = |value: fn(&Term) -> u64| seats.iter().map(|term| value(term).to_string()).collect::<Vec<_>>().join(" ");
    let mut variables = vec![
        ("QUARTERMASTER_SEAT", list(|term| term.seat.seat)),
        ("QUARTERMASTER_WORKERS", list(|term| term.seat.workers)),
    ];

    // The variable does not say which seat a feature belongs to, so it only lists those that all verified seats have.
    let features = seats.iter().filter_map(|term| Some(term.verified.as_ref()?.features.clone()));
    if let Some(common) = features.reduce(|common, next| &common & &next) {
        variables.push(("QUARTERMASTER_FEATURES", Vec::from_iter(common).join("\n")));
    }
    variables
}

/// Splits `NAME=COUNT`. Any other text is the name of a type.
fn type_and_amount(text: &str) -> (&str, Option<u64>) {
    match text.rsplit_once('=').map(|(name, amount)| (name, amount.parse())) {
        Some((name, Ok(amount))) => (name, Some(amount)),
        Some((_, Err(_))) | None => (text, None),
    }
}

fn handled_signals() -> Result<Signals, Failure> {
    let mut signals = Signals::new(&FORWARDED)?;
    signals.add(&[SIGCHLD]).map_err(signals::cannot_handle)?;
    Ok(signals)
}

/// Waits for a signal that cancels the wait for a seat. The wrapper's death counts as one.
async fn terminating_signal(signals: &mut Signals, wrapper: Pid) -> i32 {
    while process::getppid() == Some(wrapper) {
        let signal = signals.next().await;
        if TERMINATING.contains(&signal) {
            return signal;
        }
    }
    signal_hook::consts::SIGKILL
}

/// Returns the host name, the scheduler's job id or the wrapper's process id, and the program's file name. Other users
/// can see this name, so it omits the program's arguments, which may contain secrets.
fn default_client_name(wrapper: Pid, program: &Path) -> String {
    let program = program.file_name().unwrap_or(program.as_os_str()).to_string_lossy();
    let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
    let name = quartermaster_client::job_name(&host, &program)
        .unwrap_or_else(|| format!("{host} pid {} ({program})", wrapper.as_raw_pid()));
    name.chars().filter(|letter| !letter.is_control()).take(MAX_NAME_CHARS).collect()
}

fn cannot_supervise(error: io::Error) -> Failure {
    Failure::failed(format!("cannot supervise the program: {error}"))
}
