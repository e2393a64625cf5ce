//! A command that cannot write its output takes nothing, and leaves no file behind.

use std::fs::{self, File};

use serde_json::json;

use crate::harness::Cluster;

fn full_disk() -> File {
    File::options().write(true).open("/dev/full").expect("cannot open /dev/full")
}

fn with_one_seat() -> Cluster {
    let cluster = Cluster::start(1);
    cluster.install(&cluster.signed(&json!({"label": "seats", "seats": [{"type": "cad", "count": 1, "workers": 2}]})));
    cluster
}

#[test]
fn a_seat_is_borrowed_only_if_its_proof_can_be_saved() {
    let cluster = with_one_seat();
    cluster.run("seat take cad --workers 3").succeeds().prints_to_stderr("the seat has 2 workers instead of 3");
    let state = || cluster.get(0, "/api/v1/sessions/1")["state"].clone();

    // Borrowing is not allowed yet.
    fs::write(cluster.path("old.proof"), "old").expect("cannot write the proof");
    cluster.run("seat borrow 1 --for 5d --out new.proof").exits(6);
    cluster.run("seat borrow 1 --for 5d --out old.proof").exits(6);
    assert!(!cluster.path("new.proof").exists());
    assert_eq!(fs::read_to_string(cluster.path("old.proof")).expect("cannot read the proof"), "old");

    cluster.run("seat rules cad --borrow-seats 1").succeeds();
    for file in ["missing/proof", "operator", "old.proof/proof"] {
        cluster.run(&format!("seat borrow 1 --for 5d --out {file}")).exits(2).prints_to_stderr("cannot write");
        assert_eq!(state(), "held", "{file}");
    }

    // A device cannot be tried in advance.
    cluster.run("seat borrow 1 --for 5d --out /dev/full").exits(2).prints_to_stderr("seat 1 is borrowed nevertheless");
    cluster.run("seat borrow 1 --for 5d --out old.proof").succeeds();
    cluster.run("seat verify old.proof --ca operator/ca.pem").succeeds();
}

#[test]
fn no_credential_is_left_if_its_file_or_standard_output_cannot_be_written() {
    let cluster = with_one_seat();
    let credentials = || {
        let tokens = cluster.get(0, "/api/v1/tokens")["total"].clone();
        json!([tokens, cluster.get(0, "/api/v1/seats/cad")["used"], cluster.view(0)["tickets"]])
    };
    let before = credentials();

    for line in [
        "seat take cad --token-out",
        "token create --out",
        "login --out",
        "cluster ticket --operator-dir operator --out",
        "license keygen --public public --out",
    ] {
        cluster.run(&format!("{line} missing/file")).exits(2).prints_to_stderr("cannot write");
        cluster.command(&format!("{line} file")).stdout(full_disk()).run().fails();

        assert_eq!(credentials(), before, "{line}");
        assert!(!cluster.path("file").exists() && !cluster.path("public").exists(), "{line}");
    }
}
