//! A new API certificate keeps the host names of the one that it replaces, whichever command issues it.

use std::fs;
use std::path::Path;
use std::process::{Command, Output};

use super::harness::offline;
use super::node::wait_for;
use super::prepared::{lose_disk, prepare, prepared_with};
use super::trio::{HOSTS, Trio, logs};

const BALANCER: &str = "licenses.example";

fn path(trio: &Trio, name: &str) -> String {
    trio.setup(name).display().to_string()
}

/// Returns the DNS names that OpenSSL finds in the API certificate in `dir`, except `localhost`.
fn names_in(dir: &Path) -> Vec<String> {
    let mut openssl = Command::new("openssl");
    let output = openssl.args(["x509", "-noout", "-ext", "subjectAltName", "-in"]).arg(dir.join("api.pem")).output();
    let text = String::from_utf8(output.expect("openssl runs").stdout).expect("text");
    let names = text.split([',', ' ', '\n']).filter_map(|name| name.strip_prefix("DNS:"));
    names.filter(|name| *name != "localhost").map(str::to_owned).collect()
}

/// Returns the standard error of a command that must have succeeded.
fn succeeded(output: &Output) -> String {
    assert!(output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stderr).into_owned()
}

/// Runs `cluster cert` for a node id, with an output directory that has no earlier certificate.
fn cert(trio: &Trio, operator: &str, node: &str, flags: &[&str]) -> (Output, Vec<String>) {
    let out = tempfile::tempdir().expect("a directory");
    let (operator, dir) = (path(trio, operator), out.path().display().to_string());
    let words = ["cluster", "cert", "--operator-dir", &operator, "--node", node, "--out-dir", &dir];
    (offline(&[&words[..], flags].concat()), names_in(out.path()))
}

/// Deletes a node's prepared file, runs `cluster prepare`, and returns the names that the node then has.
fn prepare_again(trio: &Trio, index: usize, flags: &[&str]) -> (String, Vec<String>) {
    let identity = trio.nodes[index].data.join("identity");
    let certificate = || fs::read(identity.join("api.pem")).ok();
    let before = certificate();
    fs::remove_file(trio.setup(&format!("{}.node", HOSTS[index]))).expect("removed");
    let output = wait_for("cluster prepare", || {
        let output = prepare(trio, &[flags, &[HOSTS[index]]].concat());
        if output.status.success() { Ok(output) } else { Err(format!("{output:?}")) }
    });
    wait_for("the new certificate", || if certificate() == before { Err("unchanged".to_owned()) } else { Ok(()) });
    let names = names_in(&identity);
    assert!(names.iter().all(|name| String::from_utf8_lossy(&output.stdout).contains(name)), "{output:?}");
    (succeeded(&output), names)
}

#[test]
fn offline_renewals_keep_names_until_they_are_removed() {
    let trio = prepared_with(&[HOSTS[0], HOSTS[1], "--host", BALANCER]);
    assert_eq!(cert(&trio, "operator", "2", &["--host", "alias.example"]).1, ["alias.example", BALANCER]);
    assert_eq!(cert(&trio, "operator", "1", &[]).1, [BALANCER]);

    let (old, new) = (path(&trio, "operator"), path(&trio, "operator-2"));
    succeeded(&offline(&["cluster", "cert", "--operator-dir", &old, "--new-ca", &new]));
    assert_eq!(cert(&trio, "operator-2", "2", &[]).1, ["alias.example", BALANCER]);
    assert_eq!(cert(&trio, "operator-2", "2", &["--remove-host", "Alias.example"]).1, [BALANCER]);
    assert_eq!(cert(&trio, "operator-2", "2", &[]).1, [BALANCER]);

    for (node, flags) in [("2", &["--remove-host", "localhost"][..]), ("9", &[])] {
        assert_eq!(cert(&trio, "operator", node, flags).0.status.code(), Some(2), "{flags:?}");
    }
    fs::write(trio.setup("operator/hosts.toml"), "[[node").expect("written");
    assert_eq!(cert(&trio, "operator", "2", &["--host", "n2.example"]).0.status.code(), Some(2));
    fs::remove_file(trio.setup("operator/hosts.toml")).expect("removed");
    assert!(succeeded(&cert(&trio, "operator", "2", &["--host", "n2.example"]).0).contains("are unknown"));
}

#[test]
fn replaced_and_restored_nodes_keep_their_names() {
    let mut trio = prepared_with(&[&HOSTS[..], &["--host", BALANCER]].concat());
    trio.start();
    trio.formed();
    assert_eq!(prepare_again(&trio, 1, &["--host", "alias.example"]).1, ["alias.example", BALANCER]);
    lose_disk(&mut trio.nodes[1]);
    trio.start();
    logs(&trio.nodes[1], "cluster prepare --replace");
    assert_eq!(prepare_again(&trio, 1, &["--replace"]).1, ["alias.example", BALANCER]);
    trio.formed();

    let [backup, data, operator] = ["backup", "restored", "operator"].map(|name| path(&trio, name));
    succeeded(&trio.cli(&trio.nodes[0], &["backup", "save", &backup]));
    trio.kill();
    let (peer, api) = (trio.nodes[1].peer.to_string(), trio.nodes[1].url());
    let restore = ["cluster", "restore", &backup, "--data-dir", &data, "--operator-dir", &operator];
    succeeded(&offline(&[&restore[..], &["--node-name", HOSTS[1], "--peer", &peer, "--api", &api]].concat()));
    assert_eq!(names_in(&trio.setup("restored/identity")), ["alias.example", BALANCER]);
}

/// Versions before 0.4 write no `hosts.toml`.
#[test]
fn names_are_read_from_running_nodes_if_none_are_recorded() {
    let mut trio = prepared_with(&[&HOSTS[..], &["--host", BALANCER]].concat());
    trio.start();
    trio.formed();
    let record = trio.setup("operator/hosts.toml");
    fs::remove_file(&record).expect("removed");
    let (said, names) = prepare_again(&trio, 0, &[]);
    assert!(names == [BALANCER] && !said.contains("are unknown"), "{names:?} {said}");

    lose_disk(&mut trio.nodes[1]);
    trio.start();
    logs(&trio.nodes[1], "cluster prepare --replace");
    let (said, names) = prepare_again(&trio, 1, &["--replace"]);
    assert!(names == [BALANCER] && said.contains("are unknown"), "{names:?} {said}");
}
