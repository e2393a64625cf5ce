//! `seat run` and `seat take` with real nodes and real jobs.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use quartermaster_testkit::{Command, Process, Signal, require, skip, wait_for, wait_for_text};
use serde_json::{Value, json};

use crate::harness::Cluster;
use crate::harness::node::BINARY;

pub(super) fn with_seats(nodes: usize, count: u64, lease_ms: u64) -> Cluster {
    let cluster = Cluster::start(nodes);
    let claims = json!({"label": "seats", "seats": [{"type": "sim", "count": count, "workers": 2 * count}]});
    cluster.install(&cluster.signed(&claims));
    cluster.write("PATCH", "/api/v1/seats/sim", &json!({"lease_ms": lease_ms}));
    fs::write(cluster.path("token"), &cluster.token).expect("written");
    cluster
}

/// Starts `seat ARGUMENTS`, with its standard error in the file `errors`. A non-empty `script` becomes the job.
pub(super) fn spawn_seat(cluster: &Cluster, arguments: &str, script: &str) -> Process {
    // Under `nohup` or in the background of a script, the command would otherwise inherit ignored signals.
    let mut command = Command::new("env").arg("--default-signal").arg(BINARY).arg("seat").args(arguments);
    if !script.is_empty() {
        command = command.args("-- sh -c").arg(script);
    }
    cluster.with_token("token", command).log_to(cluster.path("errors")).stdout(Stdio::null()).spawn()
}

pub(super) fn wait_for_line(cluster: &Cluster, file: &str) -> String {
    wait_for(file, || {
        let text = fs::read_to_string(cluster.path(file)).map_err(|error| error.to_string())?;
        text.strip_suffix('\n').map(str::to_owned).ok_or(text)
    })
}

pub(super) fn sessions(cluster: &Cluster, count: usize) -> Vec<Value> {
    wait_for("so many seats and places", || {
        let page = cluster.request_any("GET", "/api/v1/sessions", b"").json();
        page["items"].as_array().filter(|items| items.len() == count).cloned().ok_or_else(|| page.to_string())
    })
}

fn is_alive(pid: &str) -> bool {
    fs::read_to_string(Path::new("/proc").join(pid).join("stat")).is_ok_and(|stat| !stat.contains(") Z "))
}

#[test]
fn the_job_gets_signals_and_its_seat_id_and_determines_the_exit_code() {
    let cluster = with_seats(1, 1, 60_000);
    let script = "trap 'echo got >usr1' USR1; trap 'exit 9' TERM; \
                  echo $QUARTERMASTER_SEAT $QUARTERMASTER_WORKERS ${QUARTERMASTER_TOKEN_FILE-none} >env; \
                  while :; do sleep 0.1; done";
    let mut job = spawn_seat(&cluster, "run sim --workers 2", script);
    assert_eq!(wait_for_line(&cluster, "env"), "1 2 none");
    for (arguments, code) in [
        ("run sim", 75),
        ("run sim sim", 125),
        ("run other sim", 125),
        ("run sim --wait 1s", 75),
        ("run other", 125),
        ("run --wrong", 125),
    ] {
        spawn_seat(&cluster, arguments, "true").wait().exits(code);
    }
    job.signal(Signal::USR1);
    wait_for_line(&cluster, "usr1");
    job.signal(Signal::TERM);
    job.wait().exits(9);
    for (program, code) in [("./missing", 127), ("./token", 126)] {
        spawn_seat(&cluster, &format!("run sim -- {program}"), "").wait().exits(code);
    }
    spawn_seat(&cluster, "run sim --linger 10ms", "sleep 600 & echo $! >left; kill -9 $$").wait().exits(137);
    assert!(!is_alive(&wait_for_line(&cluster, "left")));
    sessions(&cluster, 0);
}

#[test]
fn stopping_the_work_of_a_start_script_is_a_failure() {
    let cluster = with_seats(1, 4, 60_000);
    let busy = "(while :; do :; done) &";
    let jobs = [("", busy, 125), ("", "sleep 600 &", 0), ("--linger 5s", busy, 0), ("", &format!("{busy} exit 3"), 3)]
        .map(|(flags, script, code)| (spawn_seat(&cluster, &format!("run sim {flags}"), script), code));
    for (mut job, code) in jobs {
        job.wait().exits(code);
    }
}

#[test]
fn a_session_names_its_host_and_program_but_no_arguments() {
    let cluster = with_seats(1, 1, 60_000);
    let job = spawn_seat(&cluster, "run sim -- /bin/sleep 601.5", "");
    let client = sessions(&cluster, 1)[0]["client"].as_str().expect("a name").to_owned();
    let host = fs::read_to_string("/proc/sys/kernel/hostname").expect("a host name");
    assert_eq!(client.split(' ').next(), Some(host.trim()));
    assert!(!client.contains("601.5"), "{client}");
    let without_program = client.strip_suffix(" (sleep)").expect("names the program");
    let list = |format| cluster.run(&format!("seat sessions -o {format}")).stdout();
    assert!(list("table").contains("WORKERS  HELD FOR  SINCE") && list("table").contains(&client), "{}", list("table"));
    assert!(list("csv").contains("workers,since,ends,held_ms,"), "{}", list("csv"));
    cluster.command("seat release").arg(without_program).run().succeeds();
    sessions(&cluster, 0);
    job.signal(Signal::TERM);
}

#[test]
fn the_holder_of_one_seat_can_return_it_by_its_type() {
    let cluster = with_seats(1, 3, 60_000);
    let user = json!({"name": "other", "password": "another password", "roles": ["seat_holder", "viewer"]});
    cluster.write("POST", "/api/v1/users", &user);
    let token = cluster.write("POST", "/api/v1/tokens", &json!({"user": "other"}));
    fs::write(cluster.path("token"), token["token"].as_str().expect("a token")).expect("written");
    let as_other = |arguments| spawn_seat(&cluster, arguments, "").wait().code();
    let errors = || fs::read_to_string(cluster.path("errors")).expect("a file");
    for _ in 0..2 {
        cluster.write("POST", "/api/v1/sessions", &json!({"type": "sim"}));
    }
    assert_ne!(as_other("return sim"), Some(0));
    assert!(errors().contains("you have no seat of type sim"), "{}", errors());
    assert_eq!((as_other("take sim"), as_other("return sim")), (Some(0), Some(0)));
    cluster.run("seat return sim").prints_to_stderr("use one of these IDs: 1, 2");
    assert!(sessions(&cluster, 2).iter().all(|seat| seat["user"] == "admin"));
}

#[test]
fn a_job_can_continue_without_its_seat_or_wait_for_a_limit() {
    let cluster = with_seats(1, 2, 10_000);
    cluster.write("PATCH", "/api/v1/seats/sim", &json!({"per_user": 1}));
    let mut first = spawn_seat(&cluster, "run sim --on-loss continue", "until [ -e end ]; do sleep 0.1; done");
    sessions(&cluster, 1);
    cluster.write("POST", "/api/v1/sessions/1/release", &json!({}));
    assert_eq!(sessions(&cluster, 1)[0]["seat"], 2);
    let mut second = spawn_seat(&cluster, "run sim --wait 1h", "test -e end");
    wait_for("the limit refuses it", || {
        let refused = cluster.get(0, "/api/v1/journal?command=take_seat&outcome=refused");
        refused.to_string().contains("seats_per_user").then_some(()).ok_or_else(String::new)
    });
    fs::write(cluster.path("end"), "").unwrap();
    assert_eq!((first.wait().code(), second.wait().code()), (Some(0), Some(0)));
}

#[test]
fn failed_commands_hold_no_seat_and_queued_seats_get_a_full_lease() {
    let cluster = with_seats(1, 1, 3_600_000);
    spawn_seat(&cluster, "take sim --token-out token", "").wait().exits(2);
    sessions(&cluster, 0);
    spawn_seat(&cluster, "take sim", "").wait().succeeds();
    let waiting = [("take sim --wait 1h", ""), ("run sim --wait 1h", "true")];
    for ((arguments, script), signal) in
        waiting.into_iter().flat_map(|it| [Signal::INT, Signal::TERM, Signal::HUP].map(|signal| (it, signal)))
    {
        let mut command = spawn_seat(&cluster, arguments, script);
        sessions(&cluster, 2);
        command.signal(signal);

        command.wait().fails();
        assert_eq!(cluster.get(0, "/api/v1/seats/sim")["waiting"], 0, "{arguments}, {signal:?}");
    }
    assert_eq!(cluster.get(0, "/api/v1/seats/sim/history")["items"][0]["true_denials"], 0);

    let mut next = spawn_seat(&cluster, "take sim --wait 1h", "");
    sessions(&cluster, 2);
    cluster.write("POST", "/api/v1/sessions/1/release", &json!({}));
    next.wait().succeeds();
    let seat = &sessions(&cluster, 1)[0];
    let [ends, beat] = ["ends", "last_beat"].map(|field| crate::cluster::outages::time(&seat[field]).as_millisecond());
    assert_eq!(ends - beat, 3_600_000);
}

#[test]
fn seat_tokens_are_restricted_and_holders_are_told_when_the_license_ends() {
    let cluster = with_seats(1, 1, 3_600_000);
    let seat = cluster.write("POST", "/api/v1/sessions", &json!({"token": true}));
    let request = |method, path, body: &str| {
        cluster.nodes[0].request(method, path, seat["token"].as_str().unwrap(), body.as_bytes())
    };
    let statuses =
        [("POST", "/api/v1/tokens", r#"{"label":"x"}"#), ("GET", "/api/v1/backup", ""), ("GET", "/api/v1/pools", "")]
            .map(|(method, path, body)| request(method, path, body).unwrap().status);
    assert_eq!(statuses, [403; 3]);
    let licenses = cluster.get(0, "/api/v1/licenses");
    let license = licenses["items"].as_array().unwrap().iter().find(|license| license["label"] == "seats").unwrap();
    let path = format!("/api/v1/licenses/{}", license["id"].as_str().unwrap());
    assert_eq!(cluster.request_any("DELETE", &path, b"").status, 204);
    assert_eq!(request("POST", "/api/v1/sessions/1/beat", "").unwrap().json()["unlicensed_seats"], 1);
    cluster.run("status").prints_to_stdout("1 in use, but licenses allow 0");
}

#[test]
fn twenty_jobs_never_exceed_three_seats_despite_kills_and_pauses() {
    const LEASE: Duration = Duration::from_secs(6);
    let mut cluster = with_seats(3, 3, 6_000);
    // Each job logs its number until the test lets it exit.
    let mut jobs: Vec<Process> = (0..20)
        .map(|number| {
            let script = format!(
                "until [ -e end{number} ] || [ -e end ]; do echo {number} >>log; sleep 0.1; done; echo {number} >>log"
            );
            spawn_seat(&cluster, &format!("run sim --wait 1h --grace 1h --client {number}"), &script)
        })
        .collect();
    let holders = |cluster: &Cluster, count| -> Vec<usize> {
        let all = sessions(cluster, count);
        let held = all.iter().filter(|seat| seat["state"] == "held");
        let numbers: Vec<usize> = held.map(|seat| seat["client"].as_str().unwrap().parse().unwrap()).collect();
        wait_for("they run", || {
            let log = fs::read_to_string(cluster.path("log")).unwrap_or_default();
            numbers.iter().all(|number| log.lines().any(|line| line == number.to_string())).then_some(()).ok_or(log)
        });
        numbers
    };
    let first = holders(&cluster, 20);
    let leader = cluster.leader();
    cluster.nodes[leader].kill();
    jobs[first[0]].signal(Signal::TERM);
    jobs[first[1]].signal(Signal::KILL);
    fs::write(cluster.path(&format!("end{}", first[2])), "").unwrap();
    let before = holders(&cluster, 17);
    cluster.restart(leader);

    let ids = |cluster: &Cluster| sessions(cluster, 17).iter().map(|seat| seat["seat"].clone()).collect::<Vec<_>>();
    let kept = ids(&cluster);
    cluster.nodes[..2].iter().for_each(|node| node.signal(Signal::STOP));
    std::thread::sleep(2 * LEASE);
    cluster.nodes[..2].iter().for_each(|node| node.signal(Signal::CONT));
    cluster.write("PATCH", "/api/v1/seats/sim", &json!({"borrow_seats": 1}));
    assert_eq!((ids(&cluster), holders(&cluster, 17)), (kept, before));

    for count in [17, 14] {
        holders(&cluster, count)
            .iter()
            .for_each(|number| fs::write(cluster.path(&format!("end{number}")), "").unwrap());
    }
    holders(&cluster, 11);
    fs::write(cluster.path("end"), "").unwrap();
    for (number, job) in jobs.iter_mut().enumerate().filter(|(number, _)| !first[..2].contains(number)) {
        assert_eq!(job.wait().code(), Some(0), "job {number}: {}", wait_for_line(&cluster, "errors"));
    }
    sessions(&cluster, 0);
    let log = fs::read_to_string(cluster.path("log")).unwrap();
    let (lines, mut running): (Vec<&str>, _) = (log.lines().collect(), BTreeSet::new());
    for (at, job) in lines.iter().enumerate() {
        running.insert(job);
        assert!(running.len() <= 3, "{running:?} ran at once");
        running.retain(|job| lines[at + 1..].contains(job));
    }
}

#[test]
fn common_mistakes_get_helpful_messages() {
    let cluster = with_seats(1, 1, 3_600_000);
    let stderr = |line: &str| cluster.run(line).stderr();
    cluster.run("user create ann --new-password-file none").prints_to_stderr("create the file first");
    assert_eq!(stderr("user create ann --role seat_holder --no-password"), "");
    cluster.run("seat reserve sim ann 1").prints_to_stderr("use user:ann or group:ann");
    cluster.run("seat reserve sim user:anne 1").prints_to_stderr("user anne does not exist");
    assert_eq!([stderr("seat reserve sim user:anne 0"), stderr("seat reserve sim user:ann 1")], ["", ""]);

    let _waiting = spawn_seat(&cluster, "take sim --wait 1h", "");
    sessions(&cluster, 1);
    assert_eq!(stderr("seat queue sim"), "");
    let token = cluster.write("POST", "/api/v1/tokens", &json!({"user": "ann"}));
    fs::write(cluster.path("token"), token["token"].as_str().expect("a token")).expect("written");
    spawn_seat(&cluster, "queue sim", "").wait().succeeds();
    assert!(wait_for_line(&cluster, "errors").contains("total waiting: 1"));
}

#[test]
fn a_job_runs_when_its_process_group_and_session_have_no_id() {
    // Both were created outside the new PID namespace, so they appear as 0 inside it.
    let unshare = || Command::new("unshare").args("--map-root-user --pid --fork --mount-proc");
    if !unshare().arg("true").run().is_success() {
        skip("unshare", "a test of `seat run` needs a PID namespace");
        return;
    }
    let cluster = with_seats(1, 1, 60_000);
    let job = unshare().arg(BINARY).args("seat run sim -- sh -c").arg("cut -d ' ' -f 5,6 /proc/self/stat; exit 7");
    assert_eq!(cluster.with_token("token", job).run().exits(7).stdout(), "0 0\n");
    sessions(&cluster, 0);
}

#[test]
fn an_unknown_ca_is_not_a_temporary_failure() {
    let cluster = Cluster::encrypted();
    fs::write(cluster.path("token"), "never sent").expect("written");
    spawn_seat(&cluster, "run sim", "true").wait().exits(125);
    let errors = wait_for_line(&cluster, "errors");
    assert!(errors.contains("--ca ca.pem"), "{errors}");
}

#[test]
fn a_job_with_several_seat_types_holds_all_or_none() {
    let cluster = with_seats(1, 1, 5_000);
    cluster.install(&cluster.signed(&json!({"label": "more", "seats": [{"type": "cad", "count": 1}]})));
    let mut job = spawn_seat(&cluster, "run sim cad", "echo $QUARTERMASTER_SEAT >seats; exec sleep 600");
    assert_eq!(wait_for_line(&cluster, "seats"), "2 1", "cad is taken first, but listed last");
    cluster.write("POST", "/api/v1/sessions/2/release", &json!({}));
    job.wait().exits(75);
    sessions(&cluster, 0);

    spawn_seat(&cluster, "run sim unknown", "true").wait().exits(125);
    assert_eq!(cluster.get(0, "/api/v1/seats/sim")["used"], 0);
}

#[test]
fn a_waiting_job_outlives_its_token_and_is_told_about_missing_workers() {
    let cluster = with_seats(1, 1, 900_000);
    let replace_token = || {
        let token = cluster.write("POST", "/api/v1/tokens", &json!({"label": "jobs", "restricted": true}));
        fs::write(cluster.path("token"), token["token"].as_str().unwrap()).unwrap();
        token["id"].clone()
    };
    let old = replace_token();
    cluster.write("POST", "/api/v1/sessions", &json!({}));
    let mut job = spawn_seat(&cluster, "run sim=4 --wait 1h", "true");
    sessions(&cluster, 2);

    replace_token();
    cluster.write("DELETE", &format!("/api/v1/tokens/{old}"), &json!({}));
    cluster.write("DELETE", "/api/v1/sessions/1", &json!({}));
    job.wait().succeeds();
    wait_for_text("2 workers instead of 4", || fs::read_to_string(cluster.path("errors")).unwrap());
}

#[test]
fn a_resumed_job_waits_while_paused_and_can_be_cancelled() {
    let cluster = with_seats(1, 1, 10_000);
    // The suspension comes as early as it can, when the supervisor is not watching the lease yet.
    let script = "kill -STOP $PPID; echo $$ >job; echo $PPID >supervisor; exec sleep 600";
    let mut job = spawn_seat(&cluster, "run sim --wait 1h", script);
    let supervisor = rustix::process::Pid::from_raw(wait_for_line(&cluster, "supervisor").parse().unwrap()).unwrap();
    let program = wait_for_line(&cluster, "job");
    let status = || fs::read_to_string(format!("/proc/{program}/status")).unwrap();

    sessions(&cluster, 0);
    let _rival = spawn_seat(&cluster, "run sim", "exec sleep 600");
    sessions(&cluster, 1);
    rustix::process::kill_process(supervisor, Signal::CONT).unwrap();
    assert_eq!(sessions(&cluster, 2)[1]["state"], "waiting");
    wait_for_text("(stopped)", status);

    job.signal(Signal::TERM);
    job.wait().exits(143);
    assert_eq!(cluster.get(0, "/api/v1/seats/sim")["waiting"], 0);
}

#[test]
fn an_inner_command_explains_that_it_has_neither_the_outer_credentials_nor_the_outer_seat() {
    let cluster = with_seats(1, 1, 60_000);
    let nested = |inner: &str| {
        let script = format!("{inner} -- true");
        cluster.with_token("token", Command::new(BINARY).args("seat run sim -- sh -c").arg(script)).run()
    };
    let removed = "an outer `seat run` has removed its credentials";

    nested(&format!("{BINARY} seat run sim --wait 1h")).exits(125).prints(removed);
    nested(&format!("{BINARY} seat run sim --token-file token")).exits(75).prints("already holds a seat of sim");

    let with_login = format!("{BINARY} login --token-file token && {BINARY} seat run sim --wait 3s");
    nested(&with_login).exits(75).prints("using the saved login").prints("waiting for another seat of sim");
}

#[test]
fn the_slurm_epilog_releases_only_the_seats_of_its_job() {
    require!(Program("jq"));
    let cluster = with_seats(1, 3, 900_000);
    let start = |id| {
        let command = Command::new(BINARY).args("seat run sim -- sleep 600").env("SLURM_JOB_ID", id);
        cluster.with_token("token", command).spawn()
    };
    let jobs = ["17", "17", "170"].map(start);
    sessions(&cluster, 3);

    cluster.run("role put seat_manager --right view --right manage_seats").succeeds();
    cluster.run("user create epilog --role seat_manager --no-password").succeeds();
    cluster.run("token create --of epilog --out epilog.token").succeeds();
    // The test supplies the settings.
    let lines = include_str!("../../../examples/jobs/slurm/epilog.sh").lines();
    let script = Vec::from_iter(lines.filter(|line| !line.starts_with("export "))).join("\n");
    let path = format!("{}:/usr/bin:/bin", Path::new(BINARY).parent().unwrap().display());
    let epilog = Command::shell(&script).env("SLURM_JOB_ID", "17").env("PATH", path);
    cluster.with_token("epilog.token", epilog).run().succeeds();

    assert!(sessions(&cluster, 1)[0]["client"].as_str().unwrap().contains(" job 170 "));
    jobs.iter().for_each(|job| job.signal(Signal::TERM));
}
