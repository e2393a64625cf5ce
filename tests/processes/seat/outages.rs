//! Jobs with `--wait` whose lease runs out because no node answers.

use std::fs;
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;

use parking_lot::Mutex;
use quartermaster_testkit::{Process, Signal, require, wait_for, wait_for_text};
use serde_json::json;

use super::seat_run::{sessions, spawn_seat, wait_for_line, with_seats};
use crate::harness::Cluster;

const LEASE_MS: u64 = 10_000;
/// Works until the file `finish` exists, and saves a checkpoint at SIGTERM.
const SOLVER: &str = "trap 'echo saved >checkpoint; exit 9' TERM; echo $$ >job; \
                      until [ -e finish ]; do sleep 0.1; done; echo $QUARTERMASTER_SEAT >result";

/// Forwards connections to a node, unless it is cut.
struct Tunnel {
    address: SocketAddr,
    /// The open connections, or `None` while it is cut.
    streams: Arc<Mutex<Option<Vec<TcpStream>>>>,
}

impl Tunnel {
    fn to(node: SocketAddr) -> Tunnel {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let tunnel = Tunnel { address: listener.local_addr().expect("an address"), streams: Arc::default() };
        tunnel.repair();

        let shared = Arc::clone(&tunnel.streams);
        std::thread::spawn(move || {
            let copy = |stream: &TcpStream| stream.try_clone().expect("a socket");
            for client in listener.incoming().flatten() {
                let mut streams = shared.lock();
                let (Some(streams), Ok(server)) = (streams.as_mut(), TcpStream::connect(node)) else { continue };
                for (mut from, mut to) in [(copy(&client), copy(&server)), (copy(&server), copy(&client))] {
                    std::thread::spawn(move || (std::io::copy(&mut from, &mut to), to.shutdown(Shutdown::Both)));
                }
                streams.push(client);
            }
        });
        tunnel
    }

    fn cut(&self) {
        self.streams.lock().take().into_iter().flatten().for_each(|stream| drop(stream.shutdown(Shutdown::Both)));
    }

    fn repair(&self) {
        *self.streams.lock() = Some(Vec::new());
    }
}

fn start_solver(cluster: &Cluster, flags: &str) -> Process {
    let job = spawn_seat(cluster, &format!("run sim {flags}"), SOLVER);
    wait_for_line(cluster, "job");
    job
}

fn status(cluster: &Cluster) -> String {
    fs::read_to_string(format!("/proc/{}/status", wait_for_line(cluster, "job"))).expect("the program is alive")
}

#[test]
fn a_job_keeps_its_result_through_an_outage_of_two_leases() {
    let mut cluster = with_seats(1, 1, LEASE_MS);
    let mut job = start_solver(&cluster, "--wait 1h");

    cluster.kill_all();
    wait_for_text("(stopped)", || status(&cluster));
    fs::write(cluster.path("finish"), "").unwrap();
    std::thread::sleep(std::time::Duration::from_millis(LEASE_MS + 2_000));
    assert!(!cluster.path("result").exists());

    cluster.start_all();
    job.wait().succeeds();
    assert_eq!(wait_for_line(&cluster, "result"), "1");
}

#[test]
fn a_job_that_is_cut_off_stands_still_beside_the_next_holder() {
    let cluster = with_seats(1, 1, LEASE_MS);
    let tunnel = Tunnel::to(cluster.nodes[0].api);
    let mut job = start_solver(&cluster, &format!("--wait 1h --addr http://{}", tunnel.address));

    tunnel.cut();
    let mut rival = spawn_seat(&cluster, "run sim --wait 1h", "echo >rival; until [ -e finish ]; do sleep 0.1; done");
    wait_for_line(&cluster, "rival");
    assert!(status(&cluster).contains("(stopped)"));

    tunnel.repair();
    assert_eq!(sessions(&cluster, 2)[1]["state"], "waiting");
    assert!(status(&cluster).contains("(stopped)"));

    fs::write(cluster.path("finish"), "").unwrap();
    rival.wait().succeeds();
    job.wait().succeeds();
    assert!(cluster.path("result").exists() && !cluster.path("checkpoint").exists());
}

#[test]
fn a_paused_job_can_save_its_work_if_no_node_has_answered() {
    for (flags, is_cancelled, code) in [("--wait 1h", true, 9), ("--wait 1s", false, 75)] {
        let mut cluster = with_seats(1, 1, LEASE_MS);
        let mut job = start_solver(&cluster, flags);

        cluster.kill_all();
        wait_for_text("(stopped)", || status(&cluster));
        if is_cancelled {
            job.signal(Signal::TERM);
        }
        job.wait().exits(code);
        assert!(cluster.path("checkpoint").exists(), "{flags}");
    }
}

#[test]
fn a_paused_job_can_save_its_work_if_its_seat_was_given_away() {
    for (flags, is_cancelled, code) in [("--wait 1h", true, 9), ("--wait 15s", false, 75)] {
        let cluster = with_seats(1, 1, LEASE_MS);
        let tunnel = Tunnel::to(cluster.nodes[0].api);
        let mut job = start_solver(&cluster, &format!("{flags} --addr http://{}", tunnel.address));

        tunnel.cut();
        let _rival = spawn_seat(&cluster, "run sim --wait 1h", "echo >rival; exec sleep 600");
        wait_for_line(&cluster, "rival");
        tunnel.repair();
        assert_eq!(sessions(&cluster, 2)[1]["state"], "waiting");
        if is_cancelled {
            job.signal(Signal::TERM);
        }
        job.wait().exits(code);
        assert!(cluster.path("checkpoint").exists(), "{flags}");
    }
}

#[test]
fn parents_do_not_notice_twenty_pauses() {
    require!(Program("script"), Program("su"), Program("bash"));
    let cluster = with_seats(1, 3, 5_000);
    let tunnel = Tunnel::to(cluster.nodes[0].api);
    let solver = "echo $$ >$1; until [ -e finish ]; do sleep 0.1; done";
    fs::write(cluster.path("solve"), solver).unwrap();

    let mut parents = vec![
        ("script", "exec script -qec 'exec sh solve script' /dev/null"),
        ("shell", "exec bash -c 'set -m; sh solve shell; exit $?'"),
    ];
    // Only root needs no password.
    if rustix::process::geteuid().is_root() {
        parents.push(("su", "exec su root -c 'sh solve su'"));
    }
    let run = format!("run sim --wait 1h --addr http://{}", tunnel.address);
    let mut jobs: Vec<Process> = parents.iter().map(|(_, script)| spawn_seat(&cluster, &run, script)).collect();
    let wait_for_state = |state| {
        for (name, _) in &parents {
            let status = format!("/proc/{}/status", wait_for_line(&cluster, name));
            wait_for_text(state, || fs::read_to_string(&status).expect("the solver is alive"));
        }
    };

    for _ in 0..20 {
        wait_for_state("(sleeping)");
        tunnel.cut();
        wait_for_state("(stopped)");
        tunnel.repair();
    }

    // Signals do not queue, so `script` would miss the end of a child while the SIGCHLD of its pause is still pending.
    wait_for_state("(sleeping)");
    let status = |pid: &str| fs::read_to_string(format!("/proc/{pid}/status")).expect("the process is alive");
    let solver = status(&wait_for_line(&cluster, "script"));
    let parent = solver.lines().find_map(|line| line.strip_prefix("PPid:\t")).expect("a parent");
    wait_for("script has taken its SIGCHLD", || {
        let status = status(parent);
        let pending = status.lines().find_map(|line| line.strip_prefix("ShdPnd:\t")).expect("a mask");
        let sigchld = 1 << (Signal::CHILD.as_raw() - 1);
        if u64::from_str_radix(pending, 16).expect("a number") & sigchld == 0 { Ok(()) } else { Err(status) }
    });

    assert!(jobs.iter_mut().all(Process::is_running));
    fs::write(cluster.path("finish"), "").unwrap();
    for job in &mut jobs {
        job.wait().succeeds();
    }
}

#[test]
fn four_paused_jobs_finish_before_eight_that_were_waiting() {
    let cluster = with_seats(1, 4, LEASE_MS);
    // As by default, a place lasts less than a lease.
    cluster.write("PATCH", "/api/v1/seats/sim", &json!({"place_ms": LEASE_MS / 2}));
    let tunnel = Tunnel::to(cluster.nodes[0].api);
    let run = format!("run sim --wait 1h --addr http://{}", tunnel.address);

    let solver = "echo $$ >job$QUARTERMASTER_SEAT; until [ -e finish ]; do sleep 0.1; done; echo paused >>results";
    let mut jobs: Vec<Process> = (0..4).map(|_| spawn_seat(&cluster, &run, solver)).collect();
    let solvers = [1, 2, 3, 4].map(|seat| wait_for_line(&cluster, &format!("job{seat}")));
    jobs.extend((0..8).map(|_| spawn_seat(&cluster, &run, "echo waiting >>results")));
    sessions(&cluster, 12);

    tunnel.cut();
    std::thread::sleep(std::time::Duration::from_millis(2 * LEASE_MS));
    sessions(&cluster, 0);
    for pid in solvers {
        wait_for_text("(stopped)", || fs::read_to_string(format!("/proc/{pid}/status")).unwrap());
    }
    tunnel.repair();
    sessions(&cluster, 12);

    assert!(!cluster.path("results").exists(), "a job that was waiting has started");
    fs::write(cluster.path("finish"), "").unwrap();
    for job in &mut jobs {
        job.wait().succeeds();
    }
    assert_eq!(fs::read_to_string(cluster.path("results")).unwrap().matches("paused").count(), 4);
}
