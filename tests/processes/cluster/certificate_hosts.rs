//! A new API certificate keeps the host names of the one that it replaces, whichever command issues it.

use std::fs;
use std::path::Path;

use quartermaster_testkit::{Command, Output, require, temp_dir, wait_for};

use crate::cluster::prepared::{lose_disk, prepare, prepared_with};
use crate::harness::Cluster;
use crate::harness::node::quartermaster;
use crate::harness::self_formed_cluster::HOSTS;

const BALANCER: &str = "licenses.example";

fn path(cluster: &Cluster, name: &str) -> String {
    cluster.setup(name).display().to_string()
}

/// Returns the DNS names that OpenSSL finds in the API certificate in `dir`, except `localhost`.
fn names_in(dir: &Path) -> Vec<String> {
    let text =
        Command::new("openssl").args("x509 -noout -ext subjectAltName -in").arg(dir.join("api.pem")).run().stdout();
    let names = text.split([',', ' ', '\n']).filter_map(|name| name.strip_prefix("DNS:"));
    names.filter(|name| *name != "localhost").map(str::to_owned).collect()
}

/// Runs `cluster cert` for a node id, with an output directory that has no earlier certificate.
fn cert(cluster: &Cluster, operator: &str, node: &str, flags: &str) -> (Output, Vec<String>) {
    let out = temp_dir();
    let (operator, dir) = (path(cluster, operator), out.path().display().to_string());
    let line = format!("cluster cert --operator-dir {operator} --node {node} --out-dir {dir} {flags}");
    (quartermaster(&line).run(), names_in(out.path()))
}

/// Deletes a node's prepared file, runs `cluster prepare`, and returns the names that the node then has.
fn prepare_again(cluster: &Cluster, index: usize, flags: &str) -> (String, Vec<String>) {
    let identity = cluster.nodes[index].data.join("identity");
    let certificate = || fs::read(identity.join("api.pem")).ok();
    let before = certificate();
    fs::remove_file(cluster.setup(&format!("{}.node", HOSTS[index]))).expect("removed");
    let output = wait_for("cluster prepare", || prepare(cluster, &format!("{flags} {}", HOSTS[index])).into_result());
    wait_for("the new certificate", || if certificate() == before { Err("unchanged".to_owned()) } else { Ok(()) });
    let names = names_in(&identity);
    for name in &names {
        output.prints_to_stdout(name);
    }
    (output.stderr(), names)
}

#[test]
fn offline_renewals_keep_names_until_they_are_removed() {
    require!(Program("openssl"));

    let cluster = prepared_with(&format!("{} {} --host {BALANCER}", HOSTS[0], HOSTS[1]));
    assert_eq!(cert(&cluster, "operator", "2", "--host alias.example").1, ["alias.example", BALANCER]);
    assert_eq!(cert(&cluster, "operator", "1", "").1, [BALANCER]);

    let (old, new) = (path(&cluster, "operator"), path(&cluster, "operator-2"));
    quartermaster(&format!("cluster cert --operator-dir {old} --new-ca {new}")).run().succeeds();
    assert_eq!(cert(&cluster, "operator-2", "2", "").1, ["alias.example", BALANCER]);
    assert_eq!(cert(&cluster, "operator-2", "2", "--remove-host Alias.example").1, [BALANCER]);
    assert_eq!(cert(&cluster, "operator-2", "2", "").1, [BALANCER]);

    for (node, flags) in [("2", "--remove-host localhost"), ("9", "")] {
        cert(&cluster, "operator", node, flags).0.exits(2);
    }
    fs::write(cluster.setup("operator/hosts.toml"), "[[node").expect("written");
    cert(&cluster, "operator", "2", "--host n2.example").0.exits(2);
    fs::remove_file(cluster.setup("operator/hosts.toml")).expect("removed");
    cert(&cluster, "operator", "2", "--host n2.example").0.succeeds().prints_to_stderr("are unknown");
}

#[test]
fn replaced_and_restored_nodes_keep_their_names() {
    require!(Program("openssl"));

    let mut cluster = prepared_with(&format!("{} --host {BALANCER}", HOSTS.join(" ")));
    cluster.start_all();
    cluster.wait_until_formed();
    assert_eq!(prepare_again(&cluster, 1, "--host alias.example").1, ["alias.example", BALANCER]);
    lose_disk(&mut cluster.nodes[1]);
    cluster.start_all();
    cluster.nodes[1].wait_for_log("cluster prepare --replace");
    assert_eq!(prepare_again(&cluster, 1, "--replace").1, ["alias.example", BALANCER]);
    cluster.wait_until_formed();

    let [backup, data, operator] = ["backup", "restored", "operator"].map(|name| path(&cluster, name));
    cluster.run_at(&cluster.nodes[0], &format!("backup save {backup}")).succeeds();
    cluster.kill_all();
    let node = &cluster.nodes[1];
    quartermaster(&format!("cluster restore {backup} --data-dir {data} --operator-dir {operator}"))
        .args(format!("--node-name {} --peer {} --api {}", node.name, node.peer, node.url()))
        .run()
        .succeeds();
    assert_eq!(names_in(&cluster.setup("restored/identity")), ["alias.example", BALANCER]);
}

/// Versions before 0.4 write no `hosts.toml`.
#[test]
fn names_are_read_from_running_nodes_if_none_are_recorded() {
    require!(Program("openssl"));

    let mut cluster = prepared_with(&format!("{} --host {BALANCER}", HOSTS.join(" ")));
    cluster.start_all();
    cluster.wait_until_formed();
    let record = cluster.setup("operator/hosts.toml");
    fs::remove_file(&record).expect("removed");
    let (printed, names) = prepare_again(&cluster, 0, "");
    assert!(names == [BALANCER] && !printed.contains("are unknown"), "{names:?} {printed}");

    lose_disk(&mut cluster.nodes[1]);
    cluster.start_all();
    cluster.nodes[1].wait_for_log("cluster prepare --replace");
    let (printed, names) = prepare_again(&cluster, 1, "--replace");
    assert!(names == [BALANCER] && printed.contains("are unknown"), "{names:?} {printed}");
}
