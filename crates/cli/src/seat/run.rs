//! `seat run`: runs a program under a seat.
//!
//! It takes two processes, so that the job ends if either is killed. The *wrapper* is the one that was started: it passes
//! signals on, and waits. Its child, the *supervisor*, holds the seat and is the job's parent.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io::{self, Write as _};
use std::os::unix::process::CommandExt as _;
use std::process::{Command, ExitCode};
use std::time::{Duration, Instant};

use clap::{Args, ValueEnum};
use quartermaster_client::{Client, Seat, SeatRequest};
use quartermaster_core::domain::name::MAX_NAME_CHARS;
use quartermaster_types::duration;
use rustix::process::{self, Pid, Signal};
use signal_hook::consts::{SIGCHLD, SIGINT, SIGQUIT};
use signal_hook::iterator::SignalsInfo;
use signal_hook::iterator::exfiltrator::WithRawSiginfo;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::job::{self, Job, WRAPPER_DIED};
use super::platform;
use super::signals::{self, ENDING, PASSED_ON, Signals, cannot_receive};
use super::take::{Wanted, failure};
use super::vendor::Vendor;
use crate::{Context, Failure, print, runtime};

const EXAMPLES: &str = "\
Examples:
  quartermaster seat run sim --wait 2h -- ./solve input
  quartermaster seat run sim --wait 2h --workers 4 --grace 1h -- make test
  quartermaster seat run sim --issuer vendor.pem.pub --released 2027-03-01 -- ./solve input

Exit codes: that of the program, or 128 and the signal that ended it. Otherwise:
   75  no seat in time, or the seat was lost
  125  any other failure of quartermaster
  126  the program cannot be started
  127  the program was not found";

/// No seat in time, or the seat was lost: `EX_TEMPFAIL`. The usual codes would pass for the program's.
const NO_SEAT: u8 = 75;
/// Any other failure of ours. This code and the next two are those of `env` and `timeout`.
pub(crate) const FAILED: u8 = 125;
const CANNOT_START: u8 = 126;
const NOT_FOUND: u8 = 127;
/// The longest time between SIGTERM and SIGKILL.
const NOTICE: Duration = Duration::from_secs(30);
/// Has the wrapper's process id, in the supervisor alone.
const WRAPPER: &str = "QUARTERMASTER_SEAT_WRAPPER";
/// The variables that the job does not get.
const HIDDEN: [&str; 5] =
    [WRAPPER, "QUARTERMASTER_CONTEXT", "QUARTERMASTER_USER", "QUARTERMASTER_PASSWORD_FILE", "QUARTERMASTER_TOKEN_FILE"];
/// Where schedulers and CI systems put a job's id.
const JOB_IDS: [&str; 6] = ["SLURM_JOB_ID", "PBS_JOBID", "LSB_JOBID", "CI_JOB_ID", "GITHUB_RUN_ID", "BUILD_TAG"];
/// `si_code` of a signal from the kernel, such as a terminal's Ctrl-C.
const SI_KERNEL: i32 = 0x80;

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum OnLoss {
    /// Stop the program
    Stop,
    /// Warn, let it run, and queue again
    Continue,
}

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Run {
    #[command(flatten)]
    wanted: Wanted,
    /// How long to go on after a lease that no node renewed; a job that is cut off may then overlap another
    #[arg(long, value_name = "TIME", value_parser = duration::parse, conflicts_with = "issuer")]
    grace: Option<Duration>,
    /// What to do when the seat is lost
    #[arg(long, value_enum, default_value = "stop", conflicts_with = "issuer")]
    on_loss: OnLoss,
    #[command(flatten)]
    vendor: Vendor,
    /// The program and its arguments; no shell reads them
    #[arg(last = true, required = true, value_name = "PROGRAM")]
    program: Vec<OsString>,
}

impl Run {
    pub(crate) fn run(&self, context: &Context) -> ExitCode {
        let ended = match std::env::var(WRAPPER).ok().and_then(|pid| Pid::from_raw(pid.parse().ok()?)) {
            _ if context.client.is_dry_run() || context.client.looks_back() => {
                Err(Failure::usage("this command has neither --dry-run nor --at"))
            }
            None => wrap(),
            Some(wrapper) => runtime().and_then(|runtime| {
                let ended = runtime.block_on(self.supervise(context, wrapper));
                runtime.shutdown_background();
                ended
            }),
        };
        ExitCode::from(ended.unwrap_or_else(|failure| fail(FAILED, &failure)))
    }

    fn request(&self, wrapper: Pid) -> Result<SeatRequest, Failure> {
        let mut request = self.wanted.request();
        request.program = self.vendor.program()?;
        (request.grace, request.notice) = (self.grace.unwrap_or_default(), NOTICE);
        if request.client.is_empty() {
            let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
            let job = JOB_IDS.iter().find_map(|name| std::env::var(name).ok()).map(|id| format!("job {id}"));
            let name = format!("{host} {}", job.unwrap_or_else(|| format!("pid {}", wrapper.as_raw_pid())));
            request.client = name.chars().filter(|letter| !letter.is_control()).take(MAX_NAME_CHARS).collect();
        }
        Ok(request)
    }

    async fn supervise(&self, context: &Context, wrapper: Pid) -> Result<u8, Failure> {
        platform::signal_when_orphaned(wrapper, Signal::from_named_raw(WRAPPER_DIED)).map_err(cannot_watch)?;
        if process::getppid() != Some(wrapper) {
            return Err(Failure::interrupted());
        }
        let (client, request) = (context.client.connect()?, self.request(wrapper)?);
        show_warnings();
        let (mut signals, mut ending) = (Signals::new(&[&PASSED_ON[..], &[SIGCHLD, WRAPPER_DIED]].concat())?, None);
        let cancel = async {
            while ending.is_none() {
                ending = Some(signals.next().await).filter(|signal| ENDING.contains(signal) || *signal == WRAPPER_DIED);
            }
        };
        let taken = client.take_seat_until(request.clone(), cancel, say_changes()).await;
        let seat = match (taken, ending) {
            (Ok(seat), _) => seat,
            (Err(_), Some(signal)) => return Ok(u8::try_from(128 + signal).unwrap_or(FAILED)),
            (Err(error), None) => {
                return Ok(fail(if error.is_temporary() { NO_SEAT } else { FAILED }, &failure(error)));
            }
        };
        let details = seat.details();
        let mut command = Command::new(&self.program[0]);
        command.args(&self.program[1..]).env("QUARTERMASTER_SEAT", details.seat.to_string());
        HIDDEN.iter().fold(command.env("QUARTERMASTER_WORKERS", details.workers.to_string()), Command::env_remove);
        if let Some(verified) = seat.verified() {
            command.env("QUARTERMASTER_FEATURES", Vec::from_iter(verified.features).join("\n"));
        }
        let job = match Job::start(&mut command) {
            Ok(job) => job,
            Err(error) => {
                give_back(seat).await;
                let code = if error.kind() == io::ErrorKind::NotFound { NOT_FOUND } else { CANNOT_START };
                return Ok(fail(
                    code,
                    &Failure::failed(format!("cannot start {}: {error}", self.program[0].display())),
                ));
            }
        };
        let lease_ms =
            details.ends.zip(details.last_beat).map(|(ends, beat)| ends.millis().saturating_sub(beat.millis()));
        let notice = lease_ms.map_or(NOTICE, |ms| NOTICE.min(Duration::from_millis(ms / 2)));
        let ((stop, stop_by), ended) = (watch::channel(None), CancellationToken::new());
        let run = async {
            let _guard = ended.drop_guard_ref();
            job.wait(&mut signals, stop_by, notice).await
        };
        let (code, ()) = tokio::join!(run, self.hold(&client, request, seat, &stop, &ended));
        Ok(if stop.borrow().is_some() { NO_SEAT } else { code })
    }

    /// Holds a seat until the job has `ended`. If the seat is lost, it sets the moment by which the job has to `stop`.
    async fn hold(
        &self,
        client: &Client,
        mut request: SeatRequest,
        mut seat: Seat,
        stop: &watch::Sender<Option<Instant>>,
        ended: &CancellationToken,
    ) {
        (request.product, request.wait) = (Some(seat.details().product), Some(Duration::MAX));
        let warn = say_changes();
        while let Some(renewed) = ended.run_until_cancelled(seat.renewed()).await {
            match renewed {
                Ok(details) if details.unlicensed_seats.is_some() => {
                    warn(&format!("warning: more seats of {} are held than licenses give", details.product));
                }
                Ok(_) => {}
                Err(loss) if self.on_loss == OnLoss::Stop => {
                    stop.send_replace(Some(loss.stop_by));
                    say(&format!("error: {loss}; the program is stopped"));
                    ended.cancelled().await;
                }
                Err(loss) => {
                    say(&format!("warning: {loss}; the program goes on"));
                    give_back(seat).await;
                    seat = match client.take_seat_until(request.clone(), ended.cancelled(), say_changes()).await {
                        Ok(seat) => seat,
                        Err(_) if ended.is_cancelled() => return,
                        Err(error) => return say(&format!("warning: the program has no seat: {error}")),
                    };
                    say(&format!("the program has seat {} now", seat.details().seat));
                }
            }
        }
        give_back(seat).await;
    }
}

/// Starts the supervisor, and passes signals on to it. Returns its exit code.
fn wrap() -> Result<u8, Failure> {
    let wanted = signals::wanted(&[&PASSED_ON[..], &[SIGCHLD]].concat());
    let mut signals = SignalsInfo::<WithRawSiginfo>::new(wanted).map_err(cannot_receive)?;
    platform::adopt_orphans().map_err(cannot_watch)?;
    // After a shell's `exec`, its children are ours, such as the `tee` of a log.
    let inherited = job::descendants(&BTreeMap::new());
    let mut command = Command::new(platform::own_program().map_err(cannot_watch)?);
    // With another name, it outlives `pkill -9 quartermaster`, and can stop the job.
    command.arg0("seat-supervisor").args(std::env::args_os().skip(1)).env(WRAPPER, std::process::id().to_string());
    let supervisor = Pid::from_child(&command.spawn().map_err(cannot_watch)?);
    for info in &mut signals {
        if let Some(code) = job::reap(supervisor) {
            job::kill_descendants(&inherited);
            return Ok(code);
        }
        // The terminal has sent these to the whole process group.
        let is_delivered = matches!(info.si_signo, SIGINT | SIGQUIT) && info.si_code == SI_KERNEL;
        if let Some(signal) = Signal::from_named_raw(info.si_signo).filter(|it| !is_delivered && *it != Signal::CHILD) {
            job::send([&supervisor.as_raw_pid()], signal);
        }
    }
    Ok(FAILED)
}

async fn give_back(seat: Seat) {
    let id = seat.details().seat;
    if let Err(error) = seat.give_back().await {
        say(&format!("warning: seat {id} was not returned, and expires with its lease: {error}"));
    }
}

/// Prints what the seat logs while it renews itself: that a proof was refused.
fn show_warnings() {
    let lines = tracing_subscriber::fmt().with_env_filter("quartermaster_client::seat=warn").with_writer(io::stderr);
    drop(lines.with_ansi(false).without_time().log_internal_errors(false).try_init());
}

fn cannot_watch(error: impl Into<io::Error>) -> Failure {
    Failure::failed(format!("the program cannot be supervised: {}", error.into()))
}

fn fail(code: u8, failure: &Failure) -> u8 {
    failure.print();
    code
}

/// Unlike `eprintln`, it does not panic when the terminal has gone.
fn say(text: &str) {
    drop(writeln!(io::stderr(), "quartermaster: {}", print::plain(text)));
}

/// Says each text that differs from the one before.
fn say_changes() -> impl Fn(&str) {
    let last = std::cell::RefCell::new(String::new());
    move |text| {
        if last.replace(text.to_owned()) != text {
            say(text);
        }
    }
}
