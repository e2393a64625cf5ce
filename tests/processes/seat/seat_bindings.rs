//! A real agent runs a status program, and jobs queue for the seats that it reports.

use std::assert_matches;
use std::fs;

use quartermaster_testkit::{Command, Signal, wait_for, wait_for_text};
use serde_json::json;

use crate::harness::Cluster;
use crate::harness::node::{BINARY, quartermaster};

/// Runs an agent once. Its status program prints that a desktop holds this many of 3 seats.
fn read(cluster: &Cluster, used: u64) {
    let [state, token, config] = ["agent", "token", "agent.toml"].map(|name| cluster.path(name).display().to_string());
    fs::write(&token, &cluster.token).expect("written");
    let status = json!({"features": [{"name": "simulator", "issued": 3, "used": used, "hosts": {"desk": used}}]});
    let head = format!("state_dir = '{state}'\naddr = ['{}']\ntoken_file = '{token}'", cluster.nodes[0].url());
    let source = format!("name = 'eda'\nkind = 'command'\nprogram = '/bin/echo'\nargs = ['{status}']");
    fs::write(&config, format!("{head}\n[[source]]\n{source}\ninterval_ms = 180000")).expect("written");
    quartermaster(&format!("agent --config {config} --once")).run().succeeds();
}

#[test]
fn a_job_runs_only_when_the_server_has_room() {
    let cluster = Cluster::start(1);
    cluster
        .run("seat bind sim --source eda --feature simulator --spare 1")
        .succeeds()
        .prints("no agent has read source eda");
    let job = || cluster.with_token("token", quartermaster("seat run sim --workers 2 -- echo started")).run();
    fs::write(cluster.path("token"), &cluster.token).unwrap();
    job().exits(75).prints("has not been read yet");
    read(&cluster, 1);
    job().exits(75).prints("2 requested, 1 of 2 free");
    cluster.run("seat list").succeeds().prints("OUTSIDE");
    cluster.run("source features").succeeds().prints("simulator");
    cluster.run("source holders sim").succeeds().prints("desk");
    read(&cluster, 0);
    job().succeeds().prints("started");
    cluster.run("seat unbind sim").succeeds().prints("unbound");
    cluster.run("seat list").succeeds().prints("no seat types");
}

#[test]
fn a_job_without_a_license_is_requeued_a_bounded_number_of_times() {
    let cluster = Cluster::start(1);
    cluster.run("seat bind sim --source eda --feature simulator").succeeds();
    for (script, runs, code) in [("exit 9", 3, 9), ("exit 8", 1, 8), ("[ $(wc -l <runs) = 2 ] || exit 7", 2, 0)] {
        read(&cluster, 0);
        fs::write(cluster.path("runs"), "").unwrap();
        fs::write(cluster.path("job-token"), &cluster.token).unwrap();
        let job = quartermaster("seat run sim --wait 1h --requeue-on 7,9 --max-requeues 2 -- sh -c");
        let job = cluster.with_token("job-token", job.arg(format!("echo >>runs; {script}")));
        std::thread::scope(|scope| {
            let running = scope.spawn(|| job.run());
            wait_for("the job's end", || {
                read(&cluster, 0);
                if running.is_finished() { Ok(()) } else { Err("it is running".to_owned()) }
            });
            running.join().unwrap().exits(code);
        });
        assert_eq!(fs::read(cluster.path("runs")).unwrap().len(), runs, "{script}");
    }
    assert_eq!(cluster.get(0, "/api/v1/sessions")["items"], json!([]));
}

#[test]
fn a_requeued_job_gets_the_same_input_or_is_not_requeued() {
    let cluster = Cluster::start(1);
    cluster.run("seat bind sim --source eda --feature simulator").succeeds();
    fs::write(cluster.path("deck"), "one\ntwo\n").unwrap();
    fs::write(cluster.path("job-token"), &cluster.token).unwrap();

    for (line, expected) in [
        ("{ read skipped; job; } <deck", "two\nend\ntwo\nend\n"),
        ("true | { cat; job; }", "end\nend\n"),
        ("cat deck | job", "one\ntwo\nend\n"),
        // The pipe stays open. Nothing passes through it, or something does after the program has started.
        ("mkfifo idle; job /dev/null <>idle", "end\nend\n"),
        ("mkfifo late; job 'deck >late; head -n 2' <>late", "one\ntwo\nend\n"),
        ("job <(cat deck)", "one\ntwo\nend\n"),
        ("job '<&7' 7< <(cat deck)", "one\ntwo\nend\n"),
        ("job '<&7' 7<deck", "one\ntwo\nend\n"),
    ] {
        fs::write(cluster.path("seen"), "").unwrap();
        let run = format!("{BINARY} seat run sim --wait 1h --requeue-on 3 --max-requeues 1");
        let script = format!(r#"job() {{ {run} -- sh -c '(eval cat $1; echo end) >>seen; exit 3' sh "$@"; }}; {line}"#);
        let mut job = cluster.with_token("job-token", Command::new("bash").arg("-c").arg(script)).spawn();
        wait_for("the job's end", || {
            read(&cluster, 0);
            if job.is_running() { Err("it is running".to_owned()) } else { Ok(()) }
        });
        job.wait().exits(3);
        assert_eq!(fs::read_to_string(cluster.path("seen")).unwrap(), expected, "{line}");
    }
}

#[test]
fn every_run_of_a_requeued_job_is_protected_by_nohup() {
    let cluster = Cluster::start(1);
    cluster.run("seat bind sim --source eda --feature simulator").succeeds();
    fs::write(cluster.path("job-token"), &cluster.token).unwrap();

    let command =
        Command::new("nohup").arg(BINARY).args("seat run sim --wait 1h --requeue-on 3 --max-requeues 1 -- sh -c");
    let mut job = cluster.with_token("job-token", command.arg("kill -HUP $$; echo alive >>runs; exit 3")).spawn();
    wait_for("the job's end", || {
        read(&cluster, 0);
        if job.is_running() { Err("it is running".to_owned()) } else { Ok(()) }
    });
    job.wait().exits(3);
    assert_eq!(fs::read_to_string(cluster.path("runs")).unwrap(), "alive\nalive\n");
}

#[test]
fn every_run_under_nohup_has_the_same_environment() {
    let cluster = Cluster::start(1);
    cluster.run("seat bind sim --source eda --feature simulator").succeeds();
    fs::write(cluster.path("job-token"), &cluster.token).unwrap();

    let variables = [("SHELLOPTS", "errexit"), ("BASH_FUNC_module%%", "() { :; }"), ("IFS", ":"), ("EMPTY", "")];
    let command = Command::new("nohup").envs(&variables).arg(BINARY);
    let command = command.args("seat run sim --wait 1h --requeue-on 3 --max-requeues 1 -- sh -c");
    let script = "grep -zv ^QUARTERMASTER_SEAT= /proc/$$/environ | sort -z | cksum >>runs; exit 3";
    let mut job = cluster.with_token("job-token", command.arg(script)).spawn();
    wait_for("the job's end", || {
        read(&cluster, 0);
        if job.is_running() { Err("it is running".to_owned()) } else { Ok(()) }
    });
    job.wait().exits(3);

    let runs = fs::read_to_string(cluster.path("runs")).unwrap();
    assert_matches!(runs.lines().collect::<Vec<_>>()[..], [first, second] if first == second, "{runs}");
}

#[test]
fn an_ignored_signal_reaches_the_handler_of_every_run_and_cancels_no_wait() {
    let cluster = Cluster::start(1);
    cluster.run("seat bind sim --source eda --feature simulator").succeeds();
    read(&cluster, 0);
    fs::write(cluster.path("job-token"), &cluster.token).unwrap();

    // A shell cannot trap a signal that it has inherited as ignored, so `env` resets it, as a solver would. The
    // supervisor forwards such a signal by the time that it has its own process group.
    let solver = "trap 'echo handled >>runs; exit 3' INT; \
                  until [ $(cut -d ' ' -f 5 /proc/$PPID/stat) = $PPID ]; do sleep 0.1; done; \
                  echo ready >>runs; while :; do sleep 0.1; done";
    let command = Command::new("env").arg("--ignore-signal=INT").arg(BINARY);
    let command =
        command.args("seat run sim --wait 1h --requeue-on 3 --max-requeues 1 -- env --default-signal bash -c");
    let mut job = cluster.with_token("job-token", command.arg(solver)).log_to(cluster.path("errors")).spawn();
    let text_of = |file: &str| fs::read_to_string(cluster.path(file)).unwrap_or_default();

    wait_for_text("ready", || text_of("runs"));
    job.signal(Signal::INT);
    wait_for_text("waiting in the queue", || text_of("errors"));
    job.signal(Signal::INT);

    read(&cluster, 0);
    wait_for_text("handled\nready", || text_of("runs"));
    job.signal(Signal::INT);
    job.wait().exits(3);
    assert_eq!(text_of("runs"), "ready\nhandled\nready\nhandled\n");
}

#[test]
fn each_type_has_its_own_amount_also_when_nested() {
    let cluster = Cluster::start(1);
    cluster.install(&cluster.signed(&json!({"label": "base", "seats": [{"type": "base", "count": 1, "workers": 1}]})));
    cluster.run("seat bind sim --source eda --feature simulator").succeeds();
    read(&cluster, 0);

    let script = format!(
        "echo token=${{QUARTERMASTER_TOKEN_FILE-none}}; {BINARY} seat show sim --token-file token -o json | tr -d ' '"
    );
    for (types, used) in [("base sim=3".to_owned(), 3), (format!("base -- {BINARY} seat run sim=2"), 2)] {
        let job = quartermaster(&format!("seat run {types} -- sh -c")).arg(&script);
        cluster.with_token("token", job).run().succeeds().prints("token=none").prints(&format!("\"used\":{used}"));
    }
}

#[test]
fn a_type_whose_name_looks_like_an_amount_can_be_used() {
    let cluster = Cluster::start(1);
    cluster.run("seat bind tier=1 --source eda --feature simulator").succeeds();
    read(&cluster, 0);

    let run = |line: &str| cluster.with_token("token", quartermaster(line)).run();
    run("seat run tier=1 -- echo started").succeeds().prints("started");
    run("seat run tier=2 -- echo started").exits(125).prints("seat type tier ");
}

#[test]
fn config_apply_creates_changes_and_prunes_bindings() {
    let cluster = Cluster::start(1);
    let file = cluster.path("cluster.toml").display().to_string();
    let apply = |text: &str, flags: &str| {
        fs::write(&file, text).expect("written");
        cluster.run(&format!("config apply {file} {flags}"))
    };
    let sim =
        "[seats.sim]\nsource = 'eda'\nfeature = 'simulator'\nspare = 1\nper_user = 4\nreserve = { 'user:admin' = 1 }\n";
    apply(sim, "").succeeds().prints("no agent has read source eda");
    let exported = cluster.run("config export").stdout();
    assert!(exported.contains("feature = \"simulator\""), "{exported}");
    for text in [sim, &exported] {
        apply(text, "--check").succeeds();
    }
    apply("[seats.sim]\nspare = 2", "").succeeds().prints("spare 1 → 2");
    for reservations in ["['GROUP ci']", "[]"] {
        let text = format!("[seats.sim]\nserver_reservations = {reservations}");
        apply(&text, "").succeeds().prints("GROUP ci");
        apply(&text, "--check").succeeds();
    }
    let shown = cluster.get(0, "/api/v1/seats/sim");
    assert_eq!([&shown["binding"]["spare"], &shown["rules"]["per_user"], &shown["kept"]], [2, 4, 1]);

    let renamed = sim.replace("seats.sim", "seats.hdl");
    for (text, why) in [
        (&*renamed, "already bound to feature simulator"),
        ("[seats.cad]\nsource = 'eda'", "both source and feature"),
        ("[seats.sim]\nborrow_seats = 1", "is bound to source eda"),
    ] {
        apply(text, "").exits(2).prints(why);
    }
    apply(&renamed, "--prune seats --yes").succeeds();
    let types = cluster.get(0, "/api/v1/seats");
    assert_eq!((&types["total"], &types["items"][0]["type"]), (&json!(1), &json!("hdl")));
}

#[test]
fn a_binding_keeps_what_is_not_named_and_asks_for_the_daemon_only_when_it_is_new() {
    let cluster = Cluster::start(1);
    cluster.run("seat bind old --spare 1").exits(2).prints("give --source and --feature");
    cluster.run("seat bind old --source eda --feature a --spare 1").succeeds();

    let names = ["a", "a@acme", "a@zenith", "b", "b@acme", "b@zenith"];
    let meters = names.map(|name| json!({"name": name, "unit": "seats", "daily": false, "limit": 4, "used": 0}));
    cluster.write(
        "POST",
        "/api/v1/sources/eda/readings",
        &json!({"kind": "flexnet", "licenses": [], "meters": meters}),
    );

    for (options, feature, spare) in
        [("--source eda --feature a", "a", 1), ("--feature a@acme", "a@acme", 1), ("--spare 0", "a@acme", 0)]
    {
        let bound =
            cluster.run(&format!("seat bind old {options} -o json")).succeeds().does_not_print("warning").json();
        assert_eq!((&bound["binding"]["feature"], &bound["binding"]["spare"]), (&json!(feature), &json!(spare)));
    }

    cluster.run("seat bind new --source eda --feature b").exits(2).prints("--feature b@acme or --feature b@zenith");
    cluster.run("seat bind new --source eda --feature b --all-daemons").succeeds();
}
