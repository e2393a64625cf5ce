//! Saved logins and `seat run` with a single address, on three nodes with TLS.

use std::fs;
use std::os::unix::fs::{MetadataExt as _, symlink};
use std::process::Stdio;

use quartermaster_testkit::{Command, assert_contains, wait_for, wait_for_text};

use crate::harness::node::quartermaster;
use crate::harness::{ADMIN, Cluster};

const CONTEXTS: &str = "home/.config/quartermaster/contexts.toml";

/// Forms a cluster with seats of type `sim`. The file `token` is that of an account that may only take seats.
fn site() -> Cluster {
    let mut cluster = Cluster::unformed();
    cluster.start_all();
    cluster.wait_until_formed();
    for line in [
        "license issue --seats sim=2",
        "seat rules sim --lease 10s",
        "user create batch --role seat_holder --no-password",
        "token create --restricted --of batch --out token",
    ] {
        cluster.run(line).succeeds();
    }
    cluster
}

/// Returns a command that is given the first node and the CA.
fn at_first_node(cluster: &Cluster, line: &str) -> Command {
    let command = cluster.in_folder(quartermaster(line)).env("QUARTERMASTER_ADDR", cluster.nodes[0].url());
    command.env("QUARTERMASTER_CA", cluster.setup("operator/ca.pem"))
}

#[test]
fn a_job_with_one_address_outlives_its_lease_after_that_node_is_killed() {
    let mut cluster = site();
    let [mut job, mut pinned] = ["on", "off"].map(|discovery| {
        at_first_node(&cluster, &format!("seat run sim --token-file token --discovery {discovery} -- sh -c"))
            .arg(format!("touch started-{discovery}; until [ -e end ]; do sleep 0.1; done"))
            .log_to(cluster.path(discovery))
            .stdout(Stdio::null())
            .spawn()
    });
    for file in ["started-on", "started-off"] {
        wait_for(file, || fs::metadata(cluster.path(file)).map_err(|error| error.to_string()));
    }

    cluster.nodes[0].kill();
    pinned.wait().exits(75);
    let log = fs::read_to_string(cluster.path("off")).unwrap();
    assert_contains(&log, &format!("cannot renew a seat, retrying: tried {} (", cluster.nodes[0].url()));
    assert_eq!(log.matches("because discovery is off").count(), 1, "{log}");

    // The job has renewed its seat until the other one has expired, and for a whole lease after that.
    let seat = wait_for("a seat that is two leases old", || {
        let seats = cluster.run("seat sessions -o json").into_result()?.json();
        match seats["items"].as_array().map(Vec::as_slice) {
            Some([seat]) if seat["held_ms"].as_u64() > Some(20_000) => Ok(seat["seat"].clone()),
            _ => Err(seats.to_string()),
        }
    });
    assert!(seat.as_u64() <= Some(2), "it is the job's first seat: {seat}");

    fs::write(cluster.path("end"), "").unwrap();
    job.wait().succeeds();
    assert_eq!(cluster.run("seat sessions -o json").json()["items"], serde_json::json!([]));
}

#[test]
fn a_saved_login_survives_the_node_that_it_was_given() {
    let mut cluster = site();
    let [first, second] = [0, 1].map(|index| cluster.nodes[index].url());
    let admin = format!("--user {ADMIN} --password-file {}", cluster.password_file.display());

    // Version 0.6 saves no members. The next command learns them.
    at_first_node(&cluster, &format!("login --context admin {admin}")).run().succeeds();
    let saved = fs::read_to_string(cluster.path(CONTEXTS)).unwrap();
    fs::write(cluster.path(CONTEXTS), saved.split_once("[contexts.admin.members]").unwrap().0).unwrap();
    cluster.anonymous("pool list").run().succeeds();

    at_first_node(&cluster, "login --context batch --token-file token").run().succeeds();
    at_first_node(&cluster, "login --context pinned --token-file token --discovery off").run().succeeds();

    // The system's CAs prove nothing about a discovered node.
    let public = format!("login --context public --addr {first} --token-file token");
    let public = cluster.anonymous(&public).env("SSL_CERT_FILE", cluster.setup("operator/ca.pem"));
    public.run().succeeds().prints_to_stderr(&format!("there is no failover to {second}"));

    cluster.nodes[0].kill();
    let run = |line: &str| cluster.anonymous(line).run();
    run("seat run sim --context batch -- true").succeeds();
    run("role put spare --right view --context admin").succeeds();
    run(&format!("whoami --context batch --addr {second}")).succeeds().prints("batch");
    assert_ne!(run("status --context admin -o json").json()["cluster"]["node"], 1);

    for line in [
        "whoami --context pinned",
        "whoami --context batch --discovery off",
        &format!("whoami --context batch --addr {first}"),
        "backup save --stale stale.backup --context admin",
    ] {
        run(line).exits(3);
    }
    cluster.anonymous("whoami --context public").env("SSL_CERT_FILE", cluster.setup("operator/ca.pem")).run().exits(3);
    run("logout --context admin").succeeds();
}

#[test]
fn jobs_save_changed_members_and_never_depend_on_it() {
    let cluster = site();
    at_first_node(&cluster, "login --context batch --token-file token").run().succeeds();
    let file = cluster.path(CONTEXTS);
    let read = || fs::read_to_string(&file).unwrap();
    let complete = read();
    let outdated = complete.split_once("[contexts.batch.members]").unwrap().0;
    let job = || cluster.anonymous("seat run sim --wait 2m -- true");

    let inode = fs::metadata(&file).unwrap().ino();
    job().run().succeeds();
    assert_eq!(fs::metadata(&file).unwrap().ino(), inode, "unchanged members are not written");

    // A suspended command holds the lock.
    fs::write(&file, outdated).unwrap();
    let lock = fs::File::open(file.parent().unwrap()).unwrap();
    lock.lock().unwrap();
    job().run().succeeds();
    assert_eq!(read(), outdated);
    lock.unlock().unwrap();

    let count_files = || fs::read_dir(file.parent().unwrap()).unwrap().count();
    let files_before = count_files();
    for mut job in [(); 10].map(|()| job().spawn()) {
        job.wait().succeeds();
    }
    assert_eq!(read(), complete);
    assert_eq!(count_files(), files_before);

    // Permissions do not stop root, but no user can replace a file whose name leaves no room for a suffix.
    let unwritable = cluster.path(&"x".repeat(255));
    fs::write(&unwritable, outdated).unwrap();
    fs::remove_file(&file).unwrap();
    symlink(&unwritable, &file).unwrap();
    assert_eq!(job().run().succeeds().stderr(), "");
    assert_eq!(read(), outdated);
}

#[test]
fn a_failed_renewal_says_why_the_other_nodes_are_not_used() {
    let mut cluster = site();
    let first = cluster.nodes[0].url();
    let tunnel = first.replace("127.0.0.1", "localhost");
    let cases = [
        (&first, "SSL_CERT_FILE", format!("there is no failover to {}", cluster.nodes[1].url())),
        (&tunnel, "QUARTERMASTER_CA", "that of a load balancer or a tunnel".to_owned()),
    ];
    let folder = cluster.path("");
    let log = |name: &str| fs::read_to_string(folder.join(name)).unwrap();

    let _jobs = cases.each_ref().map(|(address, variable, _)| {
        let job = cluster
            .anonymous(&format!("seat run sim --addr {address} --token-file token --grace 5m"))
            .args("-- sh -c 'echo started; read line'")
            .env(variable, cluster.setup("operator/ca.pem"))
            .stdin(Stdio::piped())
            .log_to(folder.join(variable))
            .spawn();
        wait_for_text("started", || log(variable));
        job
    });

    cluster.nodes[0].kill();
    for (address, variable, reason) in &cases {
        wait_for_text(reason, || log(variable));
        assert_contains(&log(variable), &format!("tried {address} ("));
    }
}
