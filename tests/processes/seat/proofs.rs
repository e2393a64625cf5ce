//! Seat proofs, tampered with as a customer could. The client crate and the Python example must follow
//! docs/reference/proofs.md.

use std::fs;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quartermaster::client::types::{SEAT_PROOF_TITLE, Timestamp};
use quartermaster::client::{Expected, Program};
use quartermaster_system::identity::{NodeIdentity, Signer};
use quartermaster_testkit::{Command, client_library, require};
use serde_json::{Value, json};

use crate::harness::Cluster;
use crate::harness::node::quartermaster;
use crate::seat::example_program::{customer, example, license, site};

const NONCE: &str = "000102030405060708090a0b0c0d0e0f";
const MINUTE: u64 = 60_000;
const DAY: u64 = 24 * 60 * MINUTE;

/// The proof as the node with this data directory would sign it.
pub(crate) fn signed_by(data: &Path, mut proof: Value) -> Value {
    let signer = Signer::new(&NodeIdentity::load(&data.join("identity")).expect("its identity")).expect("its key");
    let signature = signer.sign(proof["statement"].as_str().expect("a statement").as_bytes()).expect("signed");
    proof["signature"] = STANDARD.encode(signature).into();
    (proof["certificate"], proof["authority"]) = (signer.certificate().into(), signer.authority().into());
    proof
}

fn said(proof: &Value) -> Value {
    proof["statement"].as_str().and_then(|text| text.strip_prefix(SEAT_PROOF_TITLE)?.parse().ok()).expect("a statement")
}

fn with(value: &Value, changes: &Value) -> Value {
    let mut value = value.clone();
    changes.as_object().expect("fields").iter().for_each(|(name, field)| value[name] = field.clone());
    value
}

/// Both verifiers' verdict, with how long the proof is valid.
fn verdict(cluster: &Cluster, proof: &Value, expected: &Expected, released: &str, now_ms: u64) -> (String, u64) {
    let (key, file) = (example("example-issuer.pem.pub"), cluster.path("proof.json"));
    let program = Program::new(&fs::read_to_string(&key).expect("a key"), released).expect("a program");
    let ours = match program.verify_at(proof.to_string().as_bytes(), expected, Timestamp::from_millis(now_ms)) {
        Ok(verified) => ("valid".to_owned(), u64::try_from(verified.valid_for.as_millis()).expect("short")),
        Err(error) => (error.code().to_owned(), 0),
    };
    fs::write(&file, proof.to_string()).expect("written");
    let mut python = Command::new("python3")
        .env("PYTHONPATH", client_library("cryptography-51.0.1"))
        .arg(example("verify_proof.py"))
        .arg(file)
        .arg("--issuer")
        .arg(key)
        .args(format!("--released {released} --now-ms {now_ms}"))
        .args(format!("--type {} --client {}", expected.product, expected.client));
    if let Some(nonce) = &expected.nonce {
        python = python.arg("--nonce").arg(nonce);
    }
    if expected.is_renewal {
        python = python.arg("--renewal");
    }

    let theirs = python.run().json();
    assert_eq!((theirs["verdict"].as_str(), theirs["valid_for_ms"].as_u64().unwrap_or(0)), (Some(&*ours.0), ours.1));
    ours
}

/// A cluster with two licenses of `solver`, of which the longer one expires in 40 days, and a proof of its only seat,
/// which needs the workers of both.
fn proved() -> (Cluster, Value, u64) {
    let cluster = customer(1);
    let now: Timestamp = serde_json::from_value(cluster.view(0)["time"].clone()).expect("a time");
    let ends_ms = (now.millis() + 40 * DAY) / 1_000 * 1_000;
    let [first, last] = [ends_ms - 10 * DAY, ends_ms - 1_000].map(Timestamp::from_millis);
    license(&cluster, &json!({"expires": last, "features": ["gpu", "mesh"], "grace": "2h"}));
    license(&cluster, &json!({"expires": first, "releases_until": "2027-06-30"}));
    license(&cluster, &json!({"seats": [{"type": "mesher", "count": 1}]}));
    cluster.write("POST", "/api/v1/sessions", &json!({"type": "solver", "client": "me", "workers": 15}));
    let proof = cluster.get(0, &format!("/api/v1/sessions/1/proof?nonce={NONCE}"));
    (cluster, proof, ends_ms)
}

#[test]
fn both_verifiers_follow_the_manual() {
    require!(Library("cryptography-51.0.1"));

    let ((cluster, proof, ends_ms), other) = (proved(), Cluster::start(1));
    let (said, fresh, saved) =
        (said(&proof), Expected::fresh("solver", "me", NONCE), Expected::borrowed("solver", "me"));
    let (time, ids) = (said["time_ms"].as_u64().expect("a time"), &said["licenses"]);
    let saying = |changes: Value| {
        let statement = format!("{SEAT_PROOF_TITLE}{}", with(&said, &changes));
        signed_by(&cluster.nodes[0].data, with(&proof, &json!({"statement": statement})))
    };
    let foreign = signed_by(&other.nodes[0].data, proof.clone());
    let mut renewal = fresh.clone();
    renewal.is_renewal = true;
    let borrowed = saying(json!({"borrowed": true, "ends_ms": time + 9 * DAY}));
    let swapped = with(&proof["licenses"][0], &json!({"signature": proof["licenses"][1]["signature"]}));
    let cases = [
        (saying(json!({"ends_ms": time + MINUTE})), &fresh, time, ("valid", 61 * MINUTE)),
        (saying(json!({"ends_ms": time + 9 * DAY})), &fresh, time - DAY, ("valid", 75 * MINUTE)),
        (proof.clone(), &fresh, time - DAY - 1, ("wrong_clock", 0)),
        (saying(json!({"until_ms": time + MINUTE})), &fresh, time, ("valid", MINUTE)),
        (saying(json!({"until_ms": 0})), &fresh, time, ("expired", 0)),
        (saying(json!({"held": 11, "ends_ms": time})), &renewal, time, ("overused", 0)),
        (json!([]), &fresh, time, ("malformed", 0)),
        (with(&proof, &json!({"certificate": "none"})), &fresh, time, ("malformed", 0)),
        (with(&proof, &json!({"signature": foreign["signature"]})), &fresh, time, ("bad_signature", 0)),
        (with(&foreign, &json!({"authority": proof["authority"]})), &fresh, time, ("bad_signature", 0)),
        (saying(json!({"time_ms": time + 21 * 365 * DAY})), &fresh, time, ("bad_signature", 0)),
        (saying(json!({"nonce": "ff"})), &fresh, time, ("replayed", 0)),
        (saying(json!({"client": "you"})), &fresh, time, ("other_holder", 0)),
        (saying(json!({"type": "mesher"})), &fresh, time, ("other_holder", 0)),
        (saying(json!({"licenses": []})), &fresh, time, ("no_license", 0)),
        (saying(json!({"licenses": [ids[0], ids[0]]})), &fresh, time, ("foreign_license", 0)),
        (with(&proof, &json!({"licenses": [swapped, proof["licenses"][1]]})), &fresh, time, ("foreign_license", 0)),
        (foreign.clone(), &fresh, time, ("other_site", 0)),
        (saying(json!({"time_ms": ends_ms - 9 * DAY, "ends_ms": ends_ms})), &fresh, time, ("expired", 0)),
        (saying(json!({"count": 11})), &fresh, time, ("malformed", 0)),
        (saying(json!({"held": 11})), &fresh, time, ("overused", 0)),
        (saying(json!({"held_workers": 21})), &fresh, time, ("overused", 0)),
        (saying(json!({"held": 11, "ends_ms": time + 1})), &renewal, time, ("valid", 60 * MINUTE + 1)),
        (proof.clone(), &fresh, ends_ms, ("expired", 0)),
        (proof.clone(), &fresh, time + DAY + 1, ("wrong_clock", 0)),
        (saying(json!({"ends_ms": time})), &fresh, time, ("seat_ended", 0)),
        (proof.clone(), &saved, time, ("not_borrowed", 0)),
        (borrowed.clone(), &saved, time + DAY, ("valid", DAY)),
        (borrowed.clone(), &saved, time + 2 * DAY, ("seat_ended", 0)),
        (borrowed, &saved, time - DAY - 1, ("wrong_clock", 0)),
    ];
    for (number, (proof, expected, now_ms, (code, valid_for_ms))) in cases.into_iter().enumerate() {
        let verdict = verdict(&cluster, &proof, expected, "2027-06-30", now_ms);
        assert_eq!(verdict, (code.to_owned(), valid_for_ms), "case {number}");
    }
    assert_eq!(verdict(&cluster, &proof, &fresh, "2027-07-01", time).0, "newer_release");
}

#[test]
fn only_the_holder_gets_a_current_proof_without_unrelated_licenses() {
    require!(Program("openssl"));

    let (cluster, proof, _) = proved();
    assert_eq!(proof["licenses"].as_array().map(Vec::len), Some(2), "none of another type");
    let ca = cluster.path("operator/ca.pem").display().to_string();
    let by_openssl = format!("openssl x509 -in {ca} -noout -pubkey | openssl pkey -pubin -outform der | sha256sum");
    assert!(Command::shell(by_openssl).run().succeeds().stdout().trim().starts_with(&site(&cluster)));
    assert_eq!(quartermaster(&format!("cluster site {ca}")).run().succeeds().stdout().trim(), site(&cluster));

    let file = cluster.path("proof.json").display().to_string();
    let verify = || {
        cluster.run(&format!("seat proof me --nonce {NONCE} --out {file}")).succeeds();
        let flags = format!("--released 2027-01-01 --type solver --client me --nonce {NONCE} -o json");
        let key = example("example-issuer.pem.pub");
        let output = quartermaster(&format!("seat verify {file} {flags} --issuer")).arg(key).run();
        (output.code(), output.json())
    };
    assert_eq!(verify().1["features"], json!(["gpu"]));
    cluster.install(&cluster.signed(&json!({"seats": [{"type": "solver", "count": 1_000}]})));
    let (code, refusal) = verify();
    assert_eq!((code, &refusal["verdict"]), (Some(6), &json!("foreign_license")));
    let proof = cluster.get(0, "/api/v1/sessions/1/proof");
    let counts = [&said(&proof)["licenses"], &proof["licenses"]].map(|list| list.as_array().map(Vec::len));
    assert_eq!(counts, [Some(3), Some(2)], "a license without sites is named, and not shown");

    let second = cluster.write("POST", "/api/v1/sessions", &json!({"type": "solver", "token": true}));
    cluster.write(
        "POST",
        "/api/v1/users",
        &json!({"name": "eve", "password": "a horse that is correct", "roles": ["admin"]}),
    );
    let eve = cluster.write("POST", "/api/v1/tokens", &json!({"user": "eve"}));
    let own = json!({"token": cluster.token});
    for (who, path, status) in [
        (&second, "2/proof", 200),
        (&second, "1/proof", 403),
        (&eve, "1/proof", 403),
        (&own, "9/proof", 404),
        (&own, "1/proof?consistency=stale", 400),
        (&own, "1/proof?at=5", 400),
        (&own, "1/proof?nonce=%22", 400),
    ] {
        let token = who["token"].as_str().expect("a token");
        let response =
            cluster.nodes[0].request("GET", &format!("/api/v1/sessions/{path}"), token, b"").expect("a response");
        assert_eq!(response.status, status, "{path}: {response:?}");
    }
}
