//! Commands that run without a node.

use std::fs;

use quartermaster_core::codec;
use quartermaster_core::domain::cluster::InitCluster;
use quartermaster_server::config::NodeFile;
use quartermaster_system::identity::{NodeIdentity, hosts};
use quartermaster_testkit::free_address;
use serde_json::{Value, json};

use crate::harness::Cluster;
use crate::harness::files::contains_text;
use crate::harness::node::quartermaster;

const INIT: &str = "cluster init --name eu-1 --data-dir n1 --operator-dir operator --admin-password-file password";

#[test]
fn an_unreachable_node_exits_with_3_and_a_missing_password_with_2() {
    let list = format!("pool list --addr http://{}", free_address());
    quartermaster(&list).run().exits(3);
    quartermaster(&list).args("--user u --password-file /nonexistent").run().exits(2);
    quartermaster("pool list --addr ftp://a").run().exits(2);
}

#[test]
fn sign_reads_the_claims_in_a_request_body_or_says_why_it_cannot() {
    let cluster = Cluster::empty();
    cluster.anonymous("license keygen --algorithm rsa --out r").run().succeeds();
    let sign = |format: &str, body: Value| {
        fs::write(cluster.path("body"), body.to_string()).unwrap();
        cluster.anonymous("license sign --key r --claims body --format").arg(format).run()
    };

    let license = json!({"type": "basic", "max_nodes": 3, "issued_to": "a", "issuer": "b", "signature": "none"});
    let list = json!({"licenses": [license]});
    for body in [license.clone(), json!({"license": license}), list.clone(), json!(list.to_string())] {
        assert_eq!(sign("elastic", body).succeeds().json()["license"]["max_nodes"], 3);
    }

    sign("native", list).exits(2).prints_to_stderr("--format elastic");
    sign("elastic", json!({"licenses": [license, license]})).exits(2).prints_to_stderr("exactly one license");
    sign("immuta", json!({"licensekey": "text"})).exits(2).prints_to_stderr("claims file");
}

#[test]
fn keygen_sign_and_inspect_work_offline() {
    let cluster = Cluster::empty();
    cluster.anonymous("license keygen --out k").run().succeeds();
    // A key is never overwritten.
    cluster.anonymous("license keygen --out k").run().exits(2);
    cluster.anonymous("license keygen --algorithm rsa --out r").run().succeeds();

    fs::write(cluster.path("claims"), "label = 'Acme'\nquota = '10TB'\n").unwrap();
    let sign = |flags| cluster.anonymous("license sign --claims claims --out l").args(flags).run();
    sign("--format native --key k").succeeds();
    // RSA cannot sign the native format, and Elasticsearch's format needs other claims.
    sign("--format native --key r").exits(2);
    sign("--format elastic --key r").exits(2);
    cluster.anonymous("license inspect l --key k.pub").run().succeeds();
    cluster.anonymous("license keygen --out other").run().succeeds();
    assert_eq!(cluster.anonymous("license inspect l --key other.pub").run().code(), Some(6));
    cluster.anonymous("license inspect l --key other.pub --key k.pub").run().succeeds();

    let license = fs::read_to_string(cluster.path("l")).unwrap();
    fs::write(cluster.path("bad"), license.replacen("eyJ", "eyK", 1).replacen("ewog", "ewoh", 1)).unwrap();
    cluster.anonymous("license inspect bad --key k.pub").run().exits(6);

    fs::write(cluster.path("misspelled"), "qouta = 5\nquota = 1\n").unwrap();
    cluster.anonymous("license sign --key k --claims misspelled").run().exits(2);
}

#[test]
fn cluster_init_creates_a_data_and_an_operator_directory() {
    let cluster = Cluster::empty();
    cluster.anonymous(INIT).args("--zone Mars/Base").run().exits(2);
    cluster.anonymous(INIT).args("--zone Europe/Berlin").run().succeeds();
    // The directories exist now.
    cluster.anonymous(INIT).args("--zone Europe/Berlin").run().exits(2);

    let file = NodeFile::read(&cluster.path("n1")).expect("a data directory");
    assert_eq!((file.node, file.name.as_str()), (1, "n1"));
    let first = fs::read(cluster.path("n1/init.bin")).expect("the first command");
    let init: InitCluster = codec::decode(1, &first).expect("a command");
    assert_eq!((init.cluster_id.as_ref(), init.zone.as_ref()), (file.cluster.as_str(), "Europe/Berlin"));
    assert!(init.password.starts_with("$argon2id$") && !contains_text(&first, "horse"));
    assert!(!cluster.path("n1/identity/ca-key.pem").exists() && cluster.path("operator/ca-key.pem").exists());

    cluster.anonymous("cluster cert --operator-dir operator --data-dir n1").run().succeeds();
    cluster.anonymous("journal verify --data-dir n1").run().succeeds();
    // `serve` never creates a data directory.
    cluster.anonymous("serve --data-dir operator").run().exits(2);
}

#[test]
fn every_certificate_is_valid_for_localhost() {
    let cluster = Cluster::empty();
    cluster.anonymous(INIT).args("--api https://n1.example:8089").run().succeeds();
    cluster.anonymous("cluster cert --operator-dir operator --node 2 --host n2.example --out-dir n2").run().succeeds();

    for (name, directory) in [("n1.example", "n1/identity"), ("n2.example", "n2")] {
        let identity = NodeIdentity::load(&cluster.path(directory)).expect("certificates");
        let mut found = hosts(&identity.api.certificate).expect("hosts");
        found.retain(|host| !host.ends_with(".quartermaster"));
        found.sort();
        assert_eq!(found, ["127.0.0.1", "::1", "localhost", name]);
    }
}
