//! `backup save -`, with a token that may only save backups.

use std::fs::{self, File};
use std::io::{Read as _, pipe};

use quartermaster_testkit::{Command, require};

use crate::harness::Cluster;
use crate::harness::node::{BINARY, quartermaster};

fn cluster() -> Cluster {
    let cluster = Cluster::licensed(1);
    cluster.run("role put backup --right save_backups").succeeds();
    cluster.run("user create backup --role backup --no-password").succeeds();
    cluster.run("token create --of backup --out backup.token").succeeds();
    fs::create_dir(cluster.path("tmp")).expect("cannot create the directory");
    cluster
}

fn as_backup_host(cluster: &Cluster, command: Command) -> Command {
    cluster.with_token("backup.token", command).env("TMPDIR", cluster.path("tmp"))
}

fn is_recorded(cluster: &Cluster) -> bool {
    cluster.view(0)["backups"]["last"].is_object()
}

fn temporary_files(cluster: &Cluster) -> usize {
    fs::read_dir(cluster.path("tmp")).expect("cannot list the directory").count()
}

#[test]
fn a_printed_backup_is_recorded_after_its_last_byte_and_leaves_no_file() {
    let cluster = cluster();
    let save = || as_backup_host(&cluster, quartermaster("backup save -"));

    // A killed command has left its copy behind, and the next one has no reader.
    fs::create_dir_all(cluster.path("tmp/quartermaster-backup-7a2f7c7d-6e9b-404b-80b6-545194180c8e/state")).unwrap();
    let (reader, writer) = pipe().unwrap();
    drop(reader);
    save().stdout(writer).run().exits(1).prints_to_stderr("cannot write the backup to standard output");
    save().stdout(File::create("/dev/full").unwrap()).run().exits(1);
    assert!(!is_recorded(&cluster) && temporary_files(&cluster) == 0);

    let (mut reader, writer) = pipe().unwrap();
    let mut process = save().stdout(writer).spawn();
    let mut backup = vec![0];
    reader.read_exact(&mut backup).unwrap();
    assert_eq!(temporary_files(&cluster), 0);
    reader.read_to_end(&mut backup).unwrap();
    assert_eq!(process.wait().succeeds().stderr(), "");
    assert_eq!(cluster.view(0)["backups"]["last_good"]["bytes"], backup.len());

    fs::write(cluster.path("piped"), backup).unwrap();
    save().stdout(File::create(cluster.path("redirected")).unwrap()).run().succeeds();
    as_backup_host(&cluster, quartermaster("backup save named")).run().succeeds().does_not_print("warning");
    for file in ["piped", "redirected", "named"] {
        cluster.anonymous(&format!("backup verify {file} --ca operator/ca.pem")).run().succeeds();
    }
}

#[test]
fn nothing_is_printed_to_a_terminal_or_without_verification() {
    require!(Program("script"));
    let cluster = cluster();

    let on_terminal = Command::new("script").arg("-qec").arg(format!("'{BINARY}' backup save -")).arg("/dev/null");
    as_backup_host(&cluster, on_terminal).run().exits(2).prints("cannot write a backup to a terminal");

    // The API does not use TLS here, so only the backup's signature is checked against this CA.
    cluster.anonymous("cluster prepare --operator-dir other n1").run().succeeds();
    let unverified = as_backup_host(&cluster, quartermaster("backup save - --ca other/ca.pem")).run();
    assert_eq!(unverified.exits(6).stdout(), "");
    assert!(!is_recorded(&cluster) && temporary_files(&cluster) == 0);
}
