//! The end of a job must not hang up its process group. That is a risk if the group has a stopped process and no shell
//! with job control, as under CI, cron or `sbatch`.

use std::fs;
use std::path::Path;

use quartermaster_testkit::{Command, Signal, skip, wait_for};
use rustix::process::{Pid, getpgid, kill_process_group};

use super::seat_run::{sessions, wait_for_line, with_seats};
use crate::harness::Cluster;
use crate::harness::node::BINARY;

/// Runs its arguments beside a stopped process, and then prints the state of that process.
const BESIDE_STOPPED_PROCESS: &str = r#"
    sleep 600 &
    kill -STOP $!
    until grep -q stopped /proc/$!/status; do sleep 0.1; done
    "$@" && grep State /proc/$!/status
    kill -KILL $!
"#;

/// Kills the `seat run` of one job, whose program then ends while that of another job is stopped. The two longer sleeps
/// give the second supervisor time to react wrongly.
const BESIDE_KILLED_JOB: &str = r#"
    "$QM" seat run sim -- sh -c 'trap "" TERM; touch started; until [ -e end ]; do sleep 0.1; done' &
    until [ -e started ]; do sleep 0.1; done
    kill -KILL $!

    "$QM" seat run sim -- sh -c 'echo $$ >solver; kill -STOP $$' &
    until [ -s solver ] && grep -q stopped "/proc/$(cat solver)/status"; do sleep 0.1; done
    sleep 1
    touch end
    sleep 3

    grep State "/proc/$(cat solver)/status"
    kill -CONT "$(cat solver)"
    wait
"#;

fn in_new_session(cluster: &Cluster) -> Command {
    cluster.with_token("token", Command::new("setsid").args("--wait env --default-signal")).env("QM", BINARY)
}

fn beside_stopped_process(cluster: &Cluster) -> Command {
    in_new_session(cluster).args("sh -c").arg(BESIDE_STOPPED_PROCESS).arg("sh")
}

#[test]
fn a_job_returns_its_seat_even_if_its_group_is_killed_meanwhile() {
    let cluster = with_seats(1, 1, 3_600_000);
    let script = "echo $PPID >supervisor; echo $$ >program; until [ -e end ]; do sleep 0.1; done";
    let job = in_new_session(&cluster).arg(BINARY).args("seat run sim -- sh -c").arg(script).spawn();
    let program = Path::new("/proc").join(wait_for_line(&cluster, "program"));
    let supervisor = Pid::from_raw(wait_for_line(&cluster, "supervisor").parse().unwrap());

    // While the node is stopped, the supervisor cannot finish returning the seat.
    cluster.nodes[0].signal(Signal::STOP);
    fs::write(cluster.path("end"), "").unwrap();
    wait_for("the program is reaped", || if program.exists() { Err(String::new()) } else { Ok(()) });

    let group = Pid::from_raw(job.id().cast_signed()).unwrap();
    assert_ne!(getpgid(supervisor).unwrap(), group);
    kill_process_group(group, Signal::KILL).unwrap();
    cluster.nodes[0].signal(Signal::CONT);
    sessions(&cluster, 0);
}

#[test]
fn the_end_of_a_job_spares_a_stopped_process() {
    let cluster = with_seats(1, 1, 60_000);
    beside_stopped_process(&cluster).arg(BINARY).args("seat run sim -- sleep 0.5").run().prints("stopped");
}

#[test]
fn a_requeue_spares_a_stopped_process() {
    let cluster = with_seats(1, 1, 60_000);
    let job = beside_stopped_process(&cluster).arg(BINARY).args("seat run sim --wait 1h --requeue-on 3 -- sh -c");
    job.arg("[ -e refused ] || { touch refused; exit 3; }").run().prints("queueing again").prints("stopped");
}

#[test]
fn the_end_of_a_job_spares_a_stopped_process_outside_its_pid_namespace() {
    let options = "--map-root-user --pid --fork --mount-proc";
    if !Command::new("unshare").args(options).arg("true").run().is_success() {
        skip("unshare", "a test of `seat run` needs a PID namespace");
        return;
    }

    let cluster = with_seats(1, 1, 60_000);
    let unshare = beside_stopped_process(&cluster).arg("unshare").args(options);
    unshare.arg(BINARY).args("seat run sim -- true").run().prints("stopped");
}

#[test]
fn the_supervisor_of_a_killed_job_is_not_mistaken_for_a_shell() {
    // The script either leads its session, or is a background job whose shell has exited.
    for launcher in [r#"exec sh -c "$0""#, r#"set -m; sh -c "$0" &"#] {
        let cluster = with_seats(1, 2, 60_000);
        in_new_session(&cluster).args("bash -c").arg(launcher).arg(BESIDE_KILLED_JOB).run().prints("stopped");
        sessions(&cluster, 0);
    }
}
