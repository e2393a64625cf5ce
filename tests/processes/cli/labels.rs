//! Referring to objects by label instead of by ID.

use serde_json::{Value, json};

use crate::harness::Cluster;
use crate::harness::node::quartermaster;

const GUID: &str = "6A4D2A0C-1111-4222-8333-444455556666";

#[test]
fn a_source_name_is_never_resolved_as_a_label() {
    let mut cluster = Cluster::licensed(1);
    cluster.report(GUID, 1);
    cluster.run(&format!("slave edit {GUID} --label lm1")).succeeds();
    let created = cluster.run("user create w --role reporter --source lm1 --no-password -o json").succeeds().json();
    assert_eq!((&created["source"], &created["slave"]), (&json!("lm1"), &Value::Null));
    assert_eq!(cluster.run("user edit w --no-source -o json").succeeds().json()["source"], Value::Null);
    assert_eq!(cluster.run("user edit w --source lm2 -o json").succeeds().json()["source"], "lm2");
    let file = cluster.path("users.toml");
    std::fs::write(cluster.path("secret"), "correct horse battery").unwrap();
    for (user, source, stored) in [("w", "", Value::Null), ("w", "lm1", json!("lm1")), ("new", "lm1", json!("lm1"))] {
        std::fs::write(&file, format!("[users.{user}]\nsource = \"{source}\"\npassword_file = \"secret\"\n")).unwrap();
        cluster.run(&format!("config apply {}", file.display())).succeeds();
        assert_eq!(cluster.run(&format!("user show {user} -o json")).succeeds().json()["source"], stored);
    }
    let exported = cluster.run("config export").stdout();
    assert_eq!(exported.matches("source = \"lm1\"").count(), 2, "{exported}");
}

#[test]
fn commands_accept_a_label_unless_it_is_ambiguous_or_matches_an_id() {
    let mut cluster = Cluster::licensed(1);
    for (slave, label) in [(GUID, "web-1"), ("b", "twin"), ("c", "twin"), ("d", "b")] {
        cluster.report(slave, 5 << 20);
        cluster.run(&format!("slave edit {slave} --label {label}")).succeeds();
    }
    assert_eq!(cluster.run("slave show web-1 -o json").succeeds().json()["slave"], GUID);
    assert_eq!(cluster.run("slave show b -o json").succeeds().json()["slave"], "b");
    assert_eq!(["twin", "nobody"].map(|name| cluster.run(&format!("slave show {name}")).code()), [Some(2), Some(7)]);
    assert_eq!(
        cluster.run("pool create one --quota 1GB --slave web-1,new -o json").succeeds().json()["slaves"],
        json!([GUID, "new"])
    );
    cluster.run("pool create two --quota 1GB").succeeds();
    assert_eq!(cluster.run("slave move web-1 d --to two -o json").succeeds().json()["slaves"], json!([GUID, "d"]));
    cluster.report(GUID, 3 << 20);
    for line in ["pool show two", "usage history --top --pool two"] {
        let text = cluster.run(line).stdout();
        assert!(text.lines().any(|line| line.starts_with("web-1") && line.contains("3 MB")), "{text}");
    }
    assert_eq!(cluster.run("license show 10TB -o json").succeeds().json()["label"], "10TB");
    assert_eq!(cluster.run("key show 'test issuer' -o json").succeeds().json()["label"], "test issuer");
    cluster.run("token create --label ci").succeeds();
    assert_eq!([(); 2].map(|()| cluster.run("token revoke ci").code()), [Some(0), Some(7)]);
}

#[test]
fn a_label_of_two_licenses_is_ambiguous_even_if_their_display_names_differ() {
    let cluster = Cluster::start(1);
    cluster.install(&cluster.signed(&json!({"label": "Acme", "quota": "30GB"})));

    let [key, claims, license] = ["own.pem", "claims", "own.lic"].map(|name| cluster.path(name).display().to_string());
    std::fs::write(&claims, r#"{"owner": "Acme", "shards_limit": 8, "expiration_date": "2099-01-01"}"#).unwrap();
    quartermaster(&format!("license keygen --out {key}")).run().succeeds();
    quartermaster(&format!("license sign --format redis --key {key} --claims {claims} --out {license}"))
        .run()
        .succeeds();
    cluster.run(&format!("key trust {key}.pub")).succeeds();
    cluster.run(&format!("license add {license}")).succeeds();

    cluster.run("license remove Acme --yes").exits(2).prints("ambiguous");
    cluster.run("license show 'Redis Enterprise for Acme'").succeeds();
}
