//! Exporting the journal: whole ranges, cursor files and `--follow`. The step `audit` of `scripts/test` ships it to syslog.

use std::fs;

use quartermaster_testkit::{Output, wait_for_text};
use serde_json::{Value, json};

use crate::harness::Cluster;
use crate::harness::node::quartermaster;
use crate::storage::backups::{continue_with, restore};

fn records(text: &str) -> Vec<Value> {
    text.lines().map(|line| serde_json::from_str(line).expect("a line of JSON")).collect()
}

/// Returns what the printed records are about.
fn names(output: &Output) -> Vec<String> {
    let records = records(&output.succeeds().stdout());
    records.iter().map(|record| record["about"].as_str().unwrap_or_default().to_owned()).collect()
}

fn add_groups(cluster: &Cluster, numbers: impl IntoIterator<Item = u32>) -> Vec<String> {
    let names: Vec<String> = numbers.into_iter().map(|number| format!("g{number}")).collect();
    for name in &names {
        cluster.write("PUT", &format!("/api/v1/user-groups/{name}"), &json!({"roles": []}));
    }
    names
}

const GROUPS: &str = "journal tail --kind put_user_group -o json";

/// Creates an account that can only read the journal, with the token in the file `siem.token`.
fn add_reader(cluster: &Cluster) {
    cluster.write("PUT", "/api/v1/roles/siem", &json!({"rights": ["read_journal"]}));
    cluster.run("user create siem --role siem --no-password").succeeds();
    cluster.run("token create --of siem --label siem --out siem.token").succeeds();
}

#[test]
fn a_range_is_listed_whole_and_a_cut_list_says_so() {
    let cluster = Cluster::licensed(1);
    let mut groups = add_groups(&cluster, 0..20);
    assert_eq!(names(cluster.run(GROUPS).does_not_print("note:")), groups);

    groups.extend(add_groups(&cluster, 20..520));
    assert_eq!(names(cluster.run(GROUPS).prints_to_stderr("only the latest 20 records")), groups[500..]);
    let range = format!("{GROUPS} --from 2020-01-01");
    assert_eq!(names(cluster.run(&range).does_not_print("note:")), groups);
    assert_eq!(names(cluster.run(&format!("{range} -n 3")).does_not_print("note:")), groups[517..]);

    let fourth = records(&cluster.run(&range).stdout())[3]["seq"].clone();
    assert_eq!(names(&cluster.run(&format!("{range} --before {fourth}"))), groups[..3]);
    cluster.run(&format!("{GROUPS} --from 2020-01-01 --to 2020-01-31")).succeeds().prints("no matching records");
}

#[test]
fn a_list_of_the_largest_consumers_says_if_there_are_more() {
    let mut cluster = Cluster::licensed(1);
    for number in 1..=10 {
        cluster.report(&format!("web-{number}"), number);
    }
    cluster.run("usage history --top --by slave").prints("web-1 ").does_not_print("only the largest");

    cluster.report("web-11", 11);
    let cut = cluster.run("usage history --top --by slave -o json");
    assert_eq!(cut.prints_to_stderr("only the largest 10").json()["rows"].as_array().map(Vec::len), Some(10));
    cluster.run("usage history --top 0 --by slave").prints("web-1 ").does_not_print("only the largest");
}

#[test]
fn a_position_beyond_the_end_is_refused() {
    let cluster = Cluster::licensed(1);
    let last = cluster.view(0)["applied_seq"].clone();
    cluster.run(&format!("journal tail --after {last}")).succeeds();
    for follow in ["", "--follow"] {
        cluster.run(&format!("journal tail --after 100000 {follow}")).fails().prints("before position 100000");
    }
}

#[test]
fn a_cursor_file_resumes_through_a_restore_and_refuses_an_unrelated_cluster() {
    let mut cluster = Cluster::licensed(1);
    add_reader(&cluster);
    let line = format!("{GROUPS} --cursor-file cursor");
    let resume = |cluster: &Cluster| cluster.with_token("siem.token", quartermaster(&line)).run();

    let first = add_groups(&cluster, 0..30);
    assert_eq!(names(&cluster.run(&format!("{line} --dry-run"))), first);
    assert_eq!(names(&resume(&cluster)), first);
    assert!(resume(&cluster).succeeds().text().is_empty());

    // The restore loses g30, which has been printed. The new cluster's records get its number, and the following ones.
    cluster.run("backup save old.backup").succeeds();
    let lost = add_groups(&cluster, 30..40);
    assert_eq!(names(&resume(&cluster)), lost);
    let node = cluster.new_node("restored");
    restore(&cluster, &cluster.path("old.backup"), &node).run().succeeds();
    continue_with(&mut cluster, node);

    let later = add_groups(&cluster, 40..45);
    let output = resume(&cluster);
    assert_eq!(names(output.prints_to_stderr("after a restore or a rescue")), later);
    assert_eq!(records(&output.stdout())[0]["cluster_id"], cluster.view(0)["cluster_id"]);
    assert!(resume(&cluster).succeeds().text().is_empty());

    let other = Cluster::licensed(1);
    let saved = fs::read(cluster.path("cursor")).unwrap();
    fs::write(other.path("cursor"), &saved).unwrap();
    other.run(&line).fails().prints("is unrelated to cluster");
    assert_eq!(fs::read(other.path("cursor")).unwrap(), saved);
}

#[test]
fn a_cursor_file_that_cannot_be_used_prints_nothing() {
    let cluster = Cluster::licensed(1);
    fs::write(cluster.path("notes.txt"), "not a cursor").unwrap();
    for (file, error) in [("notes.txt", "is not a cursor file"), ("missing/cursor", "cannot write missing/cursor")] {
        assert!(cluster.run(&format!("journal tail --cursor-file {file}")).fails().prints(error).stdout().is_empty());
    }
    assert_eq!(fs::read_to_string(cluster.path("notes.txt")).unwrap(), "not a cursor");

    fs::write(cluster.path("touched"), "").unwrap();
    cluster.run("journal tail --cursor-file touched").succeeds().prints("init_cluster");
}

#[test]
fn following_outlasts_an_outage_but_not_its_token() {
    let mut cluster = Cluster::licensed(1);
    add_reader(&cluster);
    let log = cluster.path("tail.log");
    let printed = || fs::read_to_string(&log).unwrap_or_default();
    let command = quartermaster(&format!("{GROUPS} --follow --timeout 2s"));
    let mut follower = cluster.with_token("siem.token", command).log_to(&log).spawn();
    add_groups(&cluster, [1]);
    wait_for_text("\"g1\"", printed);

    cluster.nodes[0].kill();
    wait_for_text("trying again", printed);
    cluster.start_all();
    add_groups(&cluster, [2]);
    wait_for_text("\"g2\"", printed);
    assert_eq!(printed().matches("put_user_group").count(), 2);

    // The record of the revocation does not match, so the running request is ended by one that does.
    cluster.run("token revoke siem").succeeds();
    add_groups(&cluster, [3]);
    follower.wait().fails();
    assert!(printed().contains("error: "), "{}", printed());
}
