//! Borrowing a seat of a site-bound license on the command line.

use std::fs;
use std::process::Stdio;

use quartermaster_testkit::{Command, client_library, require, wait_for};
use serde_json::{Value, json};

use crate::harness::Cluster;
use crate::harness::node::quartermaster;
use crate::seat::example_program::{customer, example, license, time_after};

const STAYS: &str = "the seat stays borrowed until";

/// Returns a cluster with two site-bound seats, of which the client `laptop` holds one.
fn with_laptop() -> Cluster {
    let cluster = customer(1);
    license(&cluster, &json!({"borrow_for": "7d", "seats": [{"type": "solver", "count": 2}]}));
    cluster.run("seat rules solver --borrow-seats 1").succeeds();
    cluster.run("seat take solver --client laptop").succeeds();
    cluster
}

fn saved_proof(cluster: &Cluster) -> Value {
    fs::read_to_string(cluster.path("laptop.proof")).expect("a file").parse().expect("JSON")
}

#[test]
fn waiting_jobs_survive_the_early_return_of_a_borrowed_seat() {
    let cluster = with_laptop();
    cluster.run("--dry-run seat borrow laptop --for 7d").succeeds().prints_to_stderr(STAYS);
    cluster.run("seat borrow laptop --for 7d").succeeds().prints_to_stderr(STAYS);

    let start_job = |_| {
        let command = quartermaster("seat run solver --issuer").arg(example("example-issuer.pem.pub"));
        let command = cluster.with_token("token", command).args("--released 2027-03-01 --wait 8h -- head -n 1");
        command.stdin(Stdio::piped()).spawn()
    };
    let mut jobs: Vec<_> = (0..6).map(start_job).collect();
    let seats = || cluster.get(0, "/api/v1/seats/solver");
    wait_for("five waiting jobs", || if seats()["waiting"] == 5 { Ok(()) } else { Err(seats().to_string()) });

    let output = cluster.run("seat return laptop");
    let output = output.succeeds().prints_to_stderr(STAYS);
    assert!(!output.stderr().contains("returned") && output.stdout().is_empty(), "{output:?}");
    cluster.run("seat release laptop --even-borrowed").exits(6).prints_to_stderr("user edit NAME --disable");
    assert_eq!(["available", "borrowed", "waiting"].map(|field| seats()[field].clone()), [0, 1, 5]);

    for job in &mut jobs {
        job.write_line("solved");
    }
    for job in &mut jobs {
        job.wait().succeeds().prints_to_stdout("solved");
    }
    assert_eq!(seats()["available"], 1);
}

#[test]
fn the_saved_file_is_verified_with_the_issuer_or_the_ca() {
    let cluster = with_laptop();
    cluster.run("seat borrow laptop --for 48h --out laptop.proof").succeeds();
    let program = format!("--issuer '{}' --released 2027-03-01", example("example-issuer.pem.pub"));
    cluster.run(&format!("seat verify laptop.proof {program} --type solver --client laptop")).succeeds();

    let verify = |proof: &Value| {
        fs::write(cluster.path("copy.proof"), proof.to_string()).expect("written");
        cluster.run("seat verify copy.proof --ca operator/ca.pem -o json")
    };
    let mut proof = saved_proof(&cluster);
    let whole = verify(&proof).succeeds().json();
    let mut attached = verify(&proof["borrow"]).succeeds().json();
    // The verdict includes the remaining time.
    attached["verdict"] = whole["verdict"].clone();
    assert_eq!(whole, attached);

    proof["borrow"]["signature"] = proof["signature"].clone();
    verify(&proof).exits(6).prints_to_stderr("invalid proof");
    for invalid in [Value::Null, json!(7), json!({})] {
        proof["borrow"] = invalid;
        verify(&proof).exits(6).prints_to_stderr("invalid proof");
    }
}

#[test]
fn the_example_and_its_released_copy_accept_the_saved_file() {
    require!(Library("cryptography-51.0.1"));

    let cluster = with_laptop();
    cluster.run("seat borrow laptop --for 48h --out laptop.proof").succeeds();
    for folder in ["examples", "tests/released/0.15"] {
        Command::new("python3")
            .arg(format!("{}/{folder}/verify_proof.py", env!("CARGO_MANIFEST_DIR")))
            .arg(cluster.path("laptop.proof"))
            .args("--released 2027-03-01 --type solver --client laptop --issuer")
            .arg(example("example-issuer.pem.pub"))
            .env("PYTHONPATH", client_library("cryptography-51.0.1"))
            .run()
            .succeeds()
            .prints_to_stdout("gpu");
    }
}

#[test]
fn a_sites_own_seat_keeps_its_format_and_is_free_at_once() {
    let cluster = customer(1);
    cluster.install(&cluster.signed(&json!({"label": "own", "seats": [{"type": "solver", "count": 1}]})));
    // The seat proof includes this license as a renewal.
    license(&cluster, &json!({"starts": time_after(&cluster, 86_400)}));
    cluster.run("seat rules solver --borrow-seats 1").succeeds();
    cluster.run("seat take solver --client laptop").succeeds();

    assert!(!cluster.run("seat borrow laptop --for 48h --out laptop.proof").succeeds().stderr().contains(STAYS));
    assert_eq!(saved_proof(&cluster)["format"], "quartermaster-borrow-1");

    cluster.run("seat return laptop").succeeds().prints_to_stderr("returned seat 1");
    cluster.run("seat take solver").succeeds();
}
