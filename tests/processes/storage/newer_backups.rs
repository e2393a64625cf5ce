//! `backup save` against a cluster that is newer than the command.

use std::fs;
use std::path::Path;

use quartermaster_api::backup;
use quartermaster_api::backup::Head;
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::state::{NEWEST_RULES, RULES_9, State};
use quartermaster_system::identity::{ClusterCa, NodeIdentity, Signer};
use quartermaster_testkit::world::NEXT_RULES;
use quartermaster_testkit::{MockServer, Output, Reaction, temp_dir};

use crate::harness::node::quartermaster;

const VERSION: &str = env!("CARGO_PKG_VERSION");
const DATABASE: &[u8] = b"a format of the future";

/// Returns a correctly signed backup of a database that this build cannot load.
fn unloadable_backup(version: &str, rules: Rules) -> Vec<u8> {
    let ca = ClusterCa::create("c-1").expect("a CA");
    let identity = NodeIdentity {
        ca: ca.certificate().to_owned(),
        node: ca.issue_node(1).expect("a certificate"),
        api: ca.issue_api(1, &["localhost".to_owned()]).expect("a certificate"),
    };
    let state = temp_dir();
    fs::write(state.path().join("CURRENT"), DATABASE).expect("cannot write the database");

    let head = Head { version: version.to_owned(), rules, ..Head::new(&State::default(), 1) };
    let mut file = Vec::new();
    backup::write(&head, state.path(), &Signer::new(&identity).expect("a signer"), &mut file).expect("a backup");
    file
}

fn save(folder: &Path, backup: &[u8]) -> Output {
    let node = MockServer::scripted([Reaction::respond(200, backup), Reaction::respond(204, "")]);
    fs::write(folder.join("token"), "secret").expect("cannot write the token");
    quartermaster("backup save saved -o json --token-file token --addr").arg(&node.url).current_dir(folder).run()
}

#[test]
fn a_backup_from_a_newer_cluster_is_kept_with_a_warning() {
    for (version, rules) in [(VERSION, NEXT_RULES), ("0.100.0-rc.1", NEWEST_RULES)] {
        let folder = temp_dir();
        let backup = unloadable_backup(version, rules);

        let output = save(folder.path(), &backup);
        output.succeeds().prints_to_stderr("the state and the journal were not verified");
        assert_eq!(output.json()["verified"], false);
        assert_eq!(fs::read(folder.path().join("saved")).unwrap(), backup);

        let verified = quartermaster("backup verify saved").current_dir(&folder).run();
        verified.exits(6).prints(&format!("cannot load a backup of version {version} with rules {rules}"));
    }
}

#[test]
fn a_damaged_backup_is_not_kept() {
    let mut modified = unloadable_backup("9.0.0", NEXT_RULES);
    let position = memchr::memmem::find(&modified, DATABASE).unwrap();
    modified[position] ^= 1;

    for backup in [modified, unloadable_backup(VERSION, NEWEST_RULES), unloadable_backup("0.5.0", RULES_9)] {
        let folder = temp_dir();
        save(folder.path(), &backup).exits(6);
        assert!(!folder.path().join("saved").exists());
    }
}
