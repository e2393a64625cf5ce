//! A real agent runs a status program, and jobs queue for the seats that it reports.

use std::fs;
use std::process::Output;

use serde_json::json;

use super::harness::{Cluster, offline};

/// Runs an agent once. Its status program prints that a desktop holds this many of 3 seats.
fn read(cluster: &Cluster, used: u64) {
    let [state, token, config] = ["agent", "token", "agent.toml"].map(|name| cluster.path(name).display().to_string());
    fs::write(&token, &cluster.token).expect("written");
    let status = json!({"features": [{"name": "simulator", "issued": 3, "used": used, "hosts": {"desk": used}}]});
    let head = format!("state_dir = '{state}'\naddr = ['{}']\ntoken_file = '{token}'", cluster.nodes[0].url());
    let source = format!("name = 'eda'\nkind = 'command'\nprogram = '/bin/echo'\nargs = ['{status}']");
    fs::write(&config, format!("{head}\n[[source]]\n{source}\ninterval_ms = 180000")).expect("written");
    assert_says(&offline(&["agent", "--config", &config, "--once"]), 0, "");
}

#[track_caller]
fn assert_says(output: &Output, code: i32, text: &str) {
    let said = String::from_utf8_lossy(&[&output.stdout[..], &output.stderr[..]].concat()).into_owned();
    assert!(output.status.code() == Some(code) && said.contains(text), "{}: {said}", output.status);
}

#[test]
fn a_job_runs_only_when_the_server_has_room() {
    let cluster = Cluster::start(1);
    let bind = ["seat", "bind", "sim", "--source", "eda", "--feature", "simulator", "--spare", "1"];
    assert_says(&cluster.cli(&bind), 0, "no agent has read source eda");
    let (url, token) = (cluster.nodes[0].url(), cluster.path("token").display().to_string());
    fs::write(&token, &cluster.token).unwrap();
    let run = ["seat", "run", "sim", "--addr", &url, "--token-file", &token, "--workers", "2", "--", "echo", "started"];
    assert_says(&offline(&run), 75, "has not been read yet");
    read(&cluster, 1);
    assert_says(&offline(&run), 75, "2 requested, 1 of 2 free");
    assert_says(&cluster.cli(&["seat", "list"]), 0, "OUTSIDE");
    read(&cluster, 0);
    assert_says(&offline(&run), 0, "started");
    assert_says(&cluster.cli(&["seat", "unbind", "sim"]), 0, "unbound");
    assert_says(&cluster.cli(&["seat", "list"]), 0, "no seat types");
}

#[test]
fn config_apply_creates_changes_and_prunes_bindings() {
    let cluster = Cluster::start(1);
    let file = cluster.path("cluster.toml").display().to_string();
    let apply = |text: &str, flags: &[&str]| {
        fs::write(&file, text).expect("written");
        cluster.cli(&[&["config", "apply", &file], flags].concat())
    };
    let sim =
        "[seats.sim]\nsource = 'eda'\nfeature = 'simulator'\nspare = 1\nper_user = 4\nreserve = { 'user:admin' = 1 }\n";
    assert_says(&apply(sim, &[]), 0, "no agent has read source eda");
    let exported = String::from_utf8(cluster.cli(&["config", "export"]).stdout).unwrap();
    assert!(exported.contains("feature = \"simulator\""), "{exported}");
    for text in [sim, &exported] {
        assert_says(&apply(text, &["--check"]), 0, "");
    }
    assert_says(&apply("[seats.sim]\nspare = 2", &[]), 0, "spare 1 → 2");
    let shown = cluster.get(0, "/api/v1/seats/sim");
    assert_eq!([&shown["binding"]["spare"], &shown["rules"]["per_user"], &shown["kept"]], [2, 4, 1]);

    let renamed = sim.replace("seats.sim", "seats.hdl");
    for (text, why) in [
        (&*renamed, "already bound to feature simulator"),
        ("[seats.cad]\nsource = 'eda'", "both source and feature"),
        ("[seats.sim]\nborrow_seats = 1", "is bound to source eda"),
    ] {
        assert_says(&apply(text, &[]), 2, why);
    }
    assert_says(&apply(&renamed, &["--prune", "seats", "--yes"]), 0, "");
    let types = cluster.get(0, "/api/v1/seats");
    assert_eq!((&types["total"], &types["items"][0]["type"]), (&json!(1), &json!("hdl")));
}
