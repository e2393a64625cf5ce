//! Referring to objects by label instead of by ID.

use serde_json::{Value, json};

use crate::harness::Cluster;

const GUID: &str = "6A4D2A0C-1111-4222-8333-444455556666";

fn json(cluster: &Cluster, arguments: &[&str]) -> Value {
    let output = cluster.cli(&[arguments, &["-o", "json"]].concat());
    assert!(output.status.success(), "{arguments:?}: {output:?}");
    serde_json::from_slice(&output.stdout).unwrap_or_default()
}

#[test]
fn a_source_name_is_never_resolved_as_a_label() {
    let mut cluster = Cluster::licensed(1);
    cluster.report(GUID, 1);
    json(&cluster, &["slave", "edit", GUID, "--label", "lm1"]);
    let created = json(&cluster, &["user", "create", "w", "--role", "reporter", "--source", "lm1", "--no-password"]);
    assert_eq!((&created["source"], &created["slave"]), (&json!("lm1"), &Value::Null));
    assert_eq!(json(&cluster, &["user", "edit", "w", "--no-source"])["source"], Value::Null);
    assert_eq!(json(&cluster, &["user", "edit", "w", "--source", "lm2"])["source"], "lm2");
    let file = cluster.path("users.toml");
    std::fs::write(cluster.path("secret"), "correct horse battery").unwrap();
    for (user, source, stored) in [("w", "", Value::Null), ("w", "lm1", json!("lm1")), ("new", "lm1", json!("lm1"))] {
        std::fs::write(&file, format!("[users.{user}]\nsource = \"{source}\"\npassword_file = \"secret\"\n")).unwrap();
        json(&cluster, &["config", "apply", file.to_str().unwrap()]);
        assert_eq!(json(&cluster, &["user", "show", user])["source"], stored);
    }
    let exported = String::from_utf8(cluster.cli(&["config", "export"]).stdout).unwrap();
    assert_eq!(exported.matches("source = \"lm1\"").count(), 2, "{exported}");
}

#[test]
fn commands_accept_a_label_unless_it_is_ambiguous_or_matches_an_id() {
    let mut cluster = Cluster::licensed(1);
    for (slave, label) in [(GUID, "web-1"), ("b", "twin"), ("c", "twin"), ("d", "b")] {
        cluster.report(slave, 5 << 20);
        json(&cluster, &["slave", "edit", slave, "--label", label]);
    }
    assert_eq!(json(&cluster, &["slave", "show", "web-1"])["slave"], GUID);
    assert_eq!(json(&cluster, &["slave", "show", "b"])["slave"], "b");
    assert_eq!(["twin", "nobody"].map(|name| cluster.cli(&["slave", "show", name]).status.code()), [Some(2), Some(7)]);
    assert_eq!(
        json(&cluster, &["pool", "create", "one", "--quota", "1GB", "--slave", "web-1,new"])["slaves"],
        json!([GUID, "new"])
    );
    json(&cluster, &["pool", "create", "two", "--quota", "1GB"]);
    assert_eq!(json(&cluster, &["slave", "move", "web-1", "d", "--to", "two"])["slaves"], json!([GUID, "d"]));
    cluster.report(GUID, 3 << 20);
    for line in [&["pool", "show", "two"][..], &["usage", "history", "--top", "--pool", "two"]] {
        let text = String::from_utf8(cluster.cli(line).stdout).unwrap();
        assert!(text.lines().any(|line| line.starts_with("web-1") && line.contains("3 MB")), "{text}");
    }
    assert_eq!(json(&cluster, &["license", "show", "10TB"])["label"], "10TB");
    assert_eq!(json(&cluster, &["key", "show", "test issuer"])["label"], "test issuer");
    json(&cluster, &["token", "create", "--label", "ci"]);
    assert_eq!([(); 2].map(|()| cluster.cli(&["token", "revoke", "ci"]).status.code()), [Some(0), Some(7)]);
}
