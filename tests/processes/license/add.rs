//! What `license add` says about its effects.

use std::fs;

use serde_json::{Value, json};

use crate::cli::config::apply;
use crate::harness::Cluster;

fn save(cluster: &Cluster, file: &str, format: &str, claims: &Value) {
    fs::write(cluster.path(file), cluster.signed_as(format, claims)).expect("cannot write the license");
}

#[test]
fn drops_are_judged_once_all_files_are_added() {
    let cluster = Cluster::start(1);
    for name in ["cad", "sim"] {
        cluster.install(&cluster.signed(&json!({"seats": [{"type": name, "count": 10}], "expires": "2090-06-30"})));
    }
    for (file, name, count) in [("a", "cad", 5), ("b", "cad", 5), ("c", "sim", 5), ("d", "sim", 3)] {
        save(&cluster, file, "native", &json!({"seats": [{"type": name, "count": count}], "starts": "2090-07-01"}));
    }

    cluster.run("license add a --dry-run").succeeds().does_not_print("alone");
    cluster.run("license add a b --dry-run").succeeds().prints("judges each license alone").prints("from 10 to 5");
    cluster.run("license add a b").succeeds().does_not_print("warning");
    cluster.run("license add c missing d a").fails().prints("sim drop from 10 to 8").does_not_print("from 10 to 5");
}

#[test]
fn the_result_names_the_replaced_license() {
    let cluster = Cluster::start(1);
    for (file, owner, shards) in [("a", "Acme", 24), ("b", "Acme", 40), ("c", "Labs", 50), ("d", "Acme", 60)] {
        save(
            &cluster,
            file,
            "redis",
            &json!({"owner": owner, "shards_limit": shards, "expiration_date": "2090-06-30"}),
        );
    }

    let first = cluster.run("license add a -o json").succeeds().does_not_print("replacing").json();
    let replacing = format!(", replacing Redis Enterprise for Acme ({})", &first["id"].as_str().unwrap()[..8]);
    for flags in ["--dry-run", ""] {
        cluster.run(&format!("license add b {flags}")).succeeds().prints(&replacing).does_not_print("warning");
    }

    // The license for Labs is in force neither before nor after this command.
    cluster
        .run("license add c d")
        .succeeds()
        .prints("warning: this change supersedes license Redis Enterprise for Labs");
}

#[test]
fn repeating_a_configuration_with_the_licenses_of_a_contract_changes_nothing() {
    let cluster = Cluster::start(1);
    for (file, issue, starts, expires) in [
        ("old", 1, "2020-01-01", "2089-12-31"),
        ("current", 2, "2021-01-01", "2090-12-31"),
        ("temporary", 3, "2091-01-01", "2091-01-31"),
        ("full", 4, "2091-01-01", "2091-12-31"),
    ] {
        let claims = json!({"owner": "Acme", "shards_limit": 10 * issue, "issue": issue, "activation_date": starts, "expiration_date": expires});
        save(&cluster, file, "redis", &claims);
    }
    let installed = || cluster.get(0, "/api/v1/licenses?search=Acme")["items"].clone();

    cluster.run("license add temporary").succeeds();
    apply(&cluster, "licenses = ['temporary', 'full', 'current', 'old']", "").succeeds();
    let first = installed();
    assert_eq!((first.as_array().unwrap().len(), &cluster.get(0, "/v1/license")["shards_limit"]), (3, &json!(20)));
    apply(&cluster, "licenses = ['temporary', 'full', 'current', 'old']", "")
        .succeeds()
        .prints("later revision of old");
    assert_eq!(installed(), first);
}

#[test]
fn the_old_license_in_a_configuration_does_not_undo_its_renewal() {
    let cluster = Cluster::start(1);
    for (file, shards) in [("old", 10), ("new", 20)] {
        save(
            &cluster,
            file,
            "redis",
            &json!({"owner": "Acme", "shards_limit": shards, "expiration_date": "2090-06-30"}),
        );
        cluster.run(&format!("license add {file}")).succeeds();
    }

    for listed in ["['old']", "['old', 'new']"] {
        apply(&cluster, format!("licenses = {listed}"), "").succeeds();
        assert_eq!(cluster.get(0, "/v1/license")["shards_limit"], 20);
    }
    cluster.run("license list").succeeds().prints("superseded by ");
}

#[test]
fn a_license_that_is_signed_again_replaces_its_distrusted_copy_without_a_warning() {
    let cluster = Cluster::start(1);
    let claims = json!({
        "label": "Logs", "quota": "1GB", "guid": "5F0C2F3E-8D0E-4A55-9D70-0D8B3C1F6A01",
        "creation_time": "2020-01-01", "expiration_time": "2090-06-30",
    });
    save(&cluster, "old", "splunk", &claims);
    let old = cluster.run("license add old -o json").succeeds().json();
    cluster.run(&format!("key distrust {} --yes", old["key"].as_str().unwrap())).succeeds();

    for file in ["issuer.pem", "issuer.pem.pub"] {
        fs::remove_file(cluster.path(file)).unwrap();
    }
    save(&cluster, "new", "splunk", &claims);
    for flags in ["--instead-of Logs --dry-run", ""] {
        let output = cluster.run(&format!("license add new {flags}"));
        output.succeeds().prints("replacing the distrusted copy of").does_not_print("warning").does_not_print("remove");
    }
}
