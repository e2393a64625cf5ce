//! The procedures for replacing certificates and the CA.

use std::fs;
use std::path::Path;

use chrono::Datelike as _;
use quartermaster_system::identity::{PreparedNode, Ticket};
use quartermaster_testkit::{Signal, require, wait_for, wait_for_text};

use crate::harness::Cluster;
use crate::harness::node::quartermaster;

fn copy_to_identity(cluster: &Cluster, index: usize, from: &Path) {
    let node = &cluster.nodes[index];
    let files: Vec<_> = if from.is_dir() {
        fs::read_dir(from).expect("a directory").map(|entry| entry.expect("an entry").path()).collect()
    } else {
        vec![from.to_owned()]
    };
    for file in files {
        fs::copy(&file, node.data.join("identity").join(file.file_name().expect("a name"))).expect("copied");
    }
}

/// Copies files into the identity of a node that runs, and has it read them again.
fn reload(cluster: &Cluster, index: usize, from: &Path) {
    copy_to_identity(cluster, index, from);
    let node = &cluster.nodes[index];
    let before = node.log_length();
    node.signal(Signal::HUP);
    wait_for_text("reloaded the peer certificate", || node.log_text()[before..].to_owned());
}

/// Gives a node that runs new certificates from the CA in `operator`.
pub(crate) fn renew(cluster: &Cluster, index: usize, operator: &str) {
    let id = cluster.nodes[index].id;
    let line = format!("cluster cert --operator-dir {operator} --node {id} --out-dir certs-{id} --host 127.0.0.1");
    cluster.anonymous(&line).run().succeeds();
    reload(cluster, index, &cluster.path(&format!("certs-{id}")));
}

/// Follows the procedure for a new CA in `operator-2`. Only the first `reached` nodes get more than its first step.
pub(crate) fn change_ca(cluster: &Cluster, reached: usize) {
    let ca = cluster.path("operator-2/ca.pem");
    cluster.anonymous("cluster cert --operator-dir operator --new-ca operator-2").run().succeeds();
    (0..cluster.nodes.len()).for_each(|index| reload(cluster, index, &ca));

    (0..reached).for_each(|index| renew(cluster, index, "operator-2"));
    cluster.anonymous("cluster cert --operator-dir operator-2 --forget-old-ca").run().succeeds();
    (0..reached).for_each(|index| reload(cluster, index, &ca));
}

/// Waits until `status` prints all of these texts, and exits with code 0.
pub(crate) fn wait_for_status(cluster: &Cluster, expected: &[&str]) {
    wait_for(&expected.join(", "), || {
        let text = cluster.run_at(&cluster.nodes[0], "status").into_result()?.text();
        if expected.iter().all(|part| text.contains(part)) { Ok(()) } else { Err(text) }
    });
}

#[test]
fn a_node_that_missed_a_change_of_the_ca_lowers_can_lose() {
    let mut cluster = Cluster::start(3);
    // Node 3 only stays up through the connections that are already open, and each node opens them at its next poll.
    wait_for("all nodes have reached each other", || {
        let members = (0..3).flat_map(|index| cluster.view(index)["members"].as_array().cloned().unwrap_or_default());
        let reached = members.filter(|member| member["applied_seq"].is_u64()).count();
        if reached == 9 { Ok(()) } else { Err(format!("{reached} of 9")) }
    });
    change_ca(&cluster, 2);
    wait_for_status(&cluster, &["3 of 3 up, can lose 0", "node n3 cannot reconnect: its CA is not trusted by n1, n2"]);

    reload(&cluster, 2, &cluster.path("operator-2/ca.pem"));
    wait_for_status(&cluster, &["3 of 3 up, can lose 0", "node.pem was not issued by any CA"]);

    renew(&cluster, 2, "operator-2");
    wait_for_status(&cluster, &["3 of 3 up, can lose 1"]);
    let leader = cluster.leader();
    cluster.nodes[leader].kill();
    cluster.report("AFTERWARDS", 1);
}

#[test]
fn an_expired_certificate_does_not_replace_a_valid_one() {
    require!(Faketime);

    let cluster = Cluster::start(3);
    wait_for_status(&cluster, &["3 of 3 up, can lose 1"]);
    let line = "cluster cert --operator-dir operator --node 3 --out-dir expired --host 127.0.0.1 --valid-for 825d";
    cluster.anonymous(line).clock_offset("-900d").run().succeeds();
    copy_to_identity(&cluster, 2, &cluster.path("expired"));
    cluster.nodes[2].signal(Signal::HUP);
    wait_for_text("the old one stays in use", || cluster.nodes[2].log_text());
    wait_for_status(&cluster, &["3 of 3 up, can lose 1", "unusable certificate files: the certificates have expired"]);
}

#[test]
fn a_restarted_node_names_expired_certificates() {
    require!(Faketime);

    let mut cluster = Cluster::start(2);
    let issue = |cluster: &Cluster, index: usize, lifetime: &str| {
        let line = format!("cluster cert --operator-dir operator --data-dir n{} --valid-for {lifetime}", index + 1);
        cluster.anonymous(&line).run().succeeds();
    };
    let status = |cluster: &Cluster, expected: &str, unexpected: &str| {
        let text = wait_for(expected, || {
            let text = cluster.run_at(&cluster.nodes[0], "status --timeout 2s").text();
            if text.contains(expected) { Ok(text) } else { Err(text) }
        });
        assert!(!text.contains(unexpected), "{text}");
    };
    let restart = |cluster: &mut Cluster, count: usize| {
        cluster.kill_all();
        for node in &mut cluster.nodes[..count] {
            node.days_ahead = 20;
            node.start();
        }
    };

    // Cluster time has never reached the expiry. The node has also forgotten all that its peer has reported.
    issue(&cluster, 0, "10d");
    restart(&mut cluster, 2);
    status(&cluster, ", and the certificates of n1 have expired", "network");

    issue(&cluster, 0, "max");
    issue(&cluster, 1, "10d");
    restart(&mut cluster, 2);
    status(&cluster, ", and the certificates of n2 have expired", "network");

    issue(&cluster, 1, "max");
    restart(&mut cluster, 1);
    status(&cluster, "repair its network", "certificates");
    restart(&mut cluster, 2);
    status(&cluster, "2 of 2 up", "certificates");
}

/// Returns the days from the first second of a certificate until after its last one, and that last second.
fn lifetime(pem: &str) -> (i64, i64) {
    let (_, pem) = x509_parser::pem::parse_x509_pem(pem.as_bytes()).expect("PEM");
    let dates = pem.parse_x509().expect("a certificate").validity().clone();
    ((dates.not_after.timestamp() + 1 - dates.not_before.timestamp()) / 86_400, dates.not_after.timestamp())
}

#[test]
fn every_command_keeps_the_lifetime_that_the_site_has_chosen() {
    let cluster = Cluster::start(1);
    let of_file = |name: &str| lifetime(&fs::read_to_string(cluster.path(name)).expect("a certificate"));
    let of_ticket = |ticket: Ticket| lifetime(&ticket.identity.node.certificate);
    let renew = |flags: &str| {
        cluster.anonymous(&format!("cluster cert --node 1 --out-dir certs {flags}")).run().succeeds();
        assert_eq!(of_file("certs/node.pem"), of_file("certs/api.pem"));
        of_file("certs/node.pem")
    };
    let (_, ca_end) = of_file("operator/ca.pem");
    assert_eq!(of_file("n1/identity/node.pem").1, ca_end);
    assert_eq!(renew("--operator-dir operator").1, ca_end);

    assert_eq!(renew("--operator-dir operator --valid-for 825d").0, 825);
    assert_eq!(renew("--operator-dir operator").0, 825);
    cluster.ticket(&cluster.path("ticket"));
    assert_eq!(of_ticket(Ticket::read(&cluster.path("ticket")).expect("a ticket")).0, 825);
    cluster.run("cluster prepare n9.example").succeeds();
    assert_eq!(of_ticket(PreparedNode::read(&cluster.path("nodes/n9.node")).expect("a file").ticket).0, 825);

    cluster.run("backup save saved").succeeds();
    let restored = cluster.new_node("restored");
    cluster
        .anonymous(&format!("cluster restore saved --operator-dir operator {}", restored.setup_flags()))
        .run()
        .succeeds();
    assert_eq!(of_file("restored/identity/api.pem").0, 825);

    cluster.anonymous("cluster cert --operator-dir operator --new-ca operator-2").run().succeeds();
    assert_eq!(renew("--operator-dir operator-2").0, 825);
    renew("--operator-dir operator --valid-for max");
    assert_eq!(renew("--operator-dir operator").1, ca_end);

    for lifetime in ["1d", "825", "2y"] {
        let line = format!("cluster prepare n1.example --operator-dir other --valid-for {lifetime}");
        cluster.anonymous(&line).run().exits(2).prints_to_stderr("at least 3d, such as 825d, or max");
    }
    cluster.anonymous("cluster prepare n1.example --operator-dir other --valid-for 90d").run().succeeds();
    assert_eq!(renew("--operator-dir other").0, 90);
}

#[test]
fn a_ca_that_ends_is_replaced_and_not_renewed() {
    require!(Faketime);

    // The nodes get certificates from a CA that was created almost twenty years ago.
    let mut cluster = Cluster::start(1);
    cluster.anonymous("cluster cert --operator-dir operator --new-ca old").clock_offset("-7290d").run().succeeds();
    cluster.anonymous("cluster cert --operator-dir old --data-dir n1").run().succeeds();
    cluster.restart(0);
    wait_for_status(&cluster, &["the cluster's CA expires in", "--new-ca"]);
    cluster.run("status").succeeds().does_not_print("the certificates of n1");
    cluster.nodes[0].wait_for_log("the cluster's CA expires soon");
    assert!(!cluster.nodes[0].log_text().contains("renew it"));

    let later = |line: &str| cluster.anonymous(line).clock_offset("+11d").run();
    later("cluster cert --operator-dir old --node 1 --out-dir late")
        .fails()
        .prints_to_stderr("the cluster's CA expired on");
    later("cluster cert --operator-dir old --new-ca new").succeeds();
    later("cluster cert --operator-dir new --node 1 --out-dir late").succeeds();
}

#[test]
fn prepare_suggests_another_operator_directory_only_if_there_is_no_cluster_to_ask() {
    require!(Faketime);

    let cluster = Cluster::encrypted();
    let prepare = "cluster prepare n1.example --ca operator/ca.pem";
    let expired = cluster.command(prepare).clock_offset("+7400d").run();
    expired.exits(3).prints_to_stderr("quartermaster cluster cert").does_not_print("another --operator-dir");

    let anonymous = cluster.anonymous(prepare).env("QUARTERMASTER_ADDR", cluster.nodes[0].url()).run();
    anonymous.exits(4).prints_to_stderr("another --operator-dir");
}

#[test]
fn a_cluster_changes_its_ca_without_downtime() {
    let mut cluster = Cluster::start(3);
    let path = |name: &str| cluster.path(name).to_string_lossy().into_owned();
    let (old, new, outdated) = (path("operator"), path("operator-2"), path("certs-old"));
    let outs = [0, 1, 2].map(|index| path(&format!("certs-{index}")));
    // Only new connections show whether the nodes trust each other.
    let restart = |cluster: &mut Cluster, index: usize| {
        cluster.restart(index);
        cluster.report("DURING", 1);
    };
    let cert = |flags: &str| quartermaster("cluster cert").args(flags).run().succeeds().text();
    cert(&format!("--operator-dir {old} --new-ca {new}"));
    let ca = cluster.path("operator-2/ca.pem");
    (0..3).for_each(|index| reload(&cluster, index, &ca));
    for (index, out) in outs.iter().enumerate() {
        let node = cluster.nodes[index].id.to_string();
        let printed = cert(&format!("--operator-dir {new} --node {node} --out-dir {out} --host 127.0.0.1"));
        assert!(printed.contains("no restart is needed"), "{printed}");
        reload(&cluster, index, Path::new(out));
        restart(&mut cluster, index);
    }
    cert(&format!("--operator-dir {new} --forget-old-ca"));
    (0..3).for_each(|index| reload(&cluster, index, &ca));
    (0..3).for_each(|index| restart(&mut cluster, index));
    wait_for("a healthy status", || cluster.run("status").into_result());

    // The operator uses the old CA by mistake. A certificate from it would cut the node off.
    cert(&format!("--operator-dir {old} --node 1 --out-dir {outdated} --host 127.0.0.1"));
    let (node, before) = (&cluster.nodes[0], cluster.nodes[0].log_length());
    for file in fs::read_dir(&outdated).expect("a directory").map(|entry| entry.expect("an entry").path()) {
        fs::copy(&file, node.data.join("identity").join(file.file_name().expect("a name"))).expect("copied");
    }
    node.signal(Signal::HUP);
    wait_for_text("from an older CA than the one in use", || node.log_text()[before..].to_owned());
}

#[test]
fn status_warns_of_certificates_that_would_fail_after_a_restart() {
    let cluster = Cluster::start(2);
    let cert = |flags: &str| cluster.anonymous("cluster cert").args(flags).run().succeeds().text();
    let distribute_ca = || (0..2).for_each(|index| reload(&cluster, index, &cluster.path("operator-2/ca.pem")));
    // The problems are on the second node, so the first one has to learn of them from its peer.
    let status = || cluster.run_at(&cluster.nodes[0], "status").text();
    let unusable = format!("node {} has unusable certificate files", cluster.nodes[1].name);
    let wait_for_no_warning = || {
        wait_for("no warning about certificates", || {
            let text = cluster.get(0, "/api/v1/attention").to_string();
            if text.contains("certificate") { Err(text) } else { Ok(()) }
        });
    };

    let key_file = cluster.nodes[1].data.join("identity/node-key.pem");
    let key = fs::read(&key_file).unwrap();
    fs::write(&key_file, "").unwrap();
    wait_for_text(&format!("{unusable}: cannot read"), status);
    fs::write(&key_file, key).unwrap();
    wait_for_no_warning();

    cert("--operator-dir operator --new-ca operator-2");
    distribute_ca();
    renew(&cluster, 0, "operator-2");
    wait_for_text("certificates from different CAs", status);

    // The operator ignores the warning. The nodes may now lose contact, so the second one is asked directly.
    cert("--operator-dir operator-2 --forget-old-ca");
    distribute_ca();
    let own_status = || cluster.run_at(&cluster.nodes[1], "status").text();
    wait_for_text(&format!("{unusable}: node.pem was not issued by any CA in ca.pem"), own_status);

    renew(&cluster, 1, "operator-2");
    wait_for_no_warning();
}

#[test]
fn an_api_certificate_with_the_wrong_key_is_reported_and_the_old_one_stays_in_use() {
    let mut cluster = Cluster::encrypted();
    let identity = cluster.nodes[0].data.join("identity");
    let [certificate, key] = ["own.pem", "own-key.pem"].map(|name| cluster.path(name).display().to_string());
    fs::copy(identity.join("api.pem"), &certificate).unwrap();
    fs::copy(identity.join("api-key.pem"), &key).unwrap();

    cluster.kill_all();
    cluster.nodes[0].arguments.extend(["--tls-cert", &certificate, "--tls-key", &key].map(str::to_owned));
    cluster.start_all();
    let status = || cluster.run("status --ca operator/ca.pem");
    wait_for("a healthy node", || status().into_result());

    // Each command opens a new connection, so an answer proves that the old key is still in use.
    fs::copy(identity.join("node-key.pem"), &key).unwrap();
    wait_for_text("has unusable certificate files: API certificate", || status().text());

    fs::copy(identity.join("api-key.pem"), &key).unwrap();
    wait_for("no warning about certificates", || {
        let text = status().succeeds().text();
        if text.contains("certificate files") { Err(text) } else { Ok(()) }
    });

    // The CA's certificate expires much later, but does not match the key.
    let expiry = || {
        let series = r#"quartermaster_tls_certificate_expiry_timestamp_seconds{use="server"}"#;
        cluster.nodes[0].scrape().lines().find(|line| line.starts_with(series)).expect("the metric").to_owned()
    };
    let before = expiry();
    fs::copy(identity.join("ca.pem"), &certificate).unwrap();
    wait_for_text("has unusable certificate files: API certificate", || status().text());
    assert_eq!(expiry(), before);
}

#[test]
fn a_tls_cert_is_watched_and_not_replaced_by_an_expired_one() {
    let mut cluster = Cluster::encrypted();
    let [certificate, key] = ["own.pem", "own-key.pem"].map(|name| cluster.path(name).display().to_string());
    let pair = rcgen::KeyPair::generate().unwrap();
    fs::write(&key, pair.serialize_pem()).unwrap();
    let issue = |days_left: i64| {
        let mut parameters = rcgen::CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
        let end = quartermaster_system::identity::wall_clock() + chrono::TimeDelta::days(days_left);
        parameters.not_after = rcgen::date_time_ymd(end.year(), end.month() as u8, end.day() as u8);
        fs::write(&certificate, parameters.self_signed(&pair).unwrap().pem()).unwrap();
    };
    issue(5);
    fs::copy(&certificate, cluster.path("trusted.pem")).unwrap();

    cluster.kill_all();
    cluster.nodes[0].arguments.extend(["--tls-cert", &certificate, "--tls-key", &key].map(str::to_owned));
    cluster.start_all();
    let status = || cluster.run("status --ca trusted.pem").text();
    wait_for_text("the tls_cert of n1 expires in", status);

    issue(-2);
    wait_for_text("API certificate: the certificate has expired", status);

    let mut early = rcgen::CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
    early.not_before = rcgen::date_time_ymd(2200, 1, 1);
    fs::write(&certificate, early.self_signed(&pair).unwrap().pem()).unwrap();
    wait_for_text("API certificate: the certificate is not valid yet", status);
}
