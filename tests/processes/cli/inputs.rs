//! Invalid and huge files and responses: memory is bounded, errors reveal no secrets, and names cannot control the
//! terminal.

use std::assert_matches;
use std::fs;

use quartermaster_testkit::Output;
use serde_json::{Value, json};

use crate::harness::Cluster;
use crate::harness::node::quartermaster_after;
use crate::harness::source_mocks::license_servers;

/// Commands that read `FILE`.
const READERS: [&str; 19] = [
    "pool list --ca FILE",
    "pool list --token-file FILE",
    "user create ann --new-password-file FILE",
    "config apply FILE",
    "usage report --file FILE",
    "license add FILE",
    "license inspect FILE",
    "license sign --key FILE --claims FILE",
    "key trust FILE",
    "seat verify FILE --ca operator/ca.pem",
    "report verify FILE --ca operator/ca.pem",
    "journal verify --checkpoint FILE --ca operator/ca.pem",
    "backup inspect FILE",
    "agent --config FILE",
    "source check --config FILE",
    "serve --data-dir new --config FILE",
    "serve --data-dir new --prepared FILE --metrics-listen 127.0.0.1:0",
    "cluster join --ticket FILE --data-dir new --node-name n9 --peer 127.0.0.1:1 --api http://127.0.0.1:2",
    "cluster site FILE",
];

/// Runs a command as the administrator, with at most 1 GB of address space.
fn limited(cluster: &Cluster, line: &str) -> Output {
    cluster.as_admin(quartermaster_after("ulimit -v 1000000", line)).run()
}

#[test]
fn no_command_reads_an_endless_file_to_its_end() {
    let cluster = Cluster::start(1);
    for line in READERS {
        let output = limited(&cluster, &line.replace("FILE", "/dev/zero"));
        let text = output.text();
        assert_matches!(output.code(), Some(1 | 2 | 6), "{line}: {output:?}");
        assert!(!text.contains("memory") && !text.contains("Usage:"), "{line}: {text}");
    }
}

#[test]
fn no_error_repeats_a_secret() {
    const SECRET: &str = "73519024";
    let cluster = Cluster::start(1);
    let in_bytes = format!("{:?}", SECRET.as_bytes()).replace(['[', ']'], "");
    for content in [
        SECRET.to_owned(),
        format!("\"{SECRET}\""),
        format!("password = \"{SECRET}\""),
        format!("password = x{SECRET}"),
        format!("watch = \"{SECRET}\"\nusers = \"{SECRET}\""),
        format!("connections = \"{SECRET}\""),
        format!("-----BEGIN PRIVATE KEY----- {SECRET} -----END PRIVATE KEY-----\n"),
    ] {
        fs::write(cluster.path("secret"), &content).unwrap();
        for line in READERS {
            limited(&cluster, &line.replace("FILE", "secret")).does_not_print(SECRET).does_not_print(&in_bytes);
        }
    }
    limited(&cluster, &format!("pool list --token-file {}", cluster.token))
        .prints("looks like a token")
        .does_not_print(&cluster.token);
}

#[test]
fn oversized_input_is_rejected_before_any_change() {
    let cluster = Cluster::start(1);
    let many =
        |count: usize, table: &str| (0..count).map(|n| table.replace('N', &n.to_string())).collect::<Vec<_>>().concat();
    for (content, refusal) in [
        (many(1_001, "[roles.rN]\nrights = ['view']\n"), "more than 1000 roles"),
        (many(10_000, "[users.uN]\n"), "more than 10000 users"),
        (many(1_001, "[user_groups.gN]\n"), "more than 1000 user groups"),
        (format!("licenses = [{}]", "'a',".repeat(5_000_000)), "keys, values and separators"),
        (format!("keys = [{}]", "{a=0},".repeat(1_000_000)), "tables and lists"),
    ] {
        fs::write(cluster.path("big.toml"), content).unwrap();
        limited(&cluster, "config apply big.toml").exits(2).prints(refusal);
    }
    fs::write(cluster.path("big.json"), format!("[{}0]", "{\"a\":0},".repeat(2_000_000))).unwrap();
    limited(&cluster, "usage report --file big.json").prints("more than 500000 reports");
    let report = |rows: usize| format!("{{\"slave\":\"a\",\"rows\":[{}]}}", vec!["{\"bytes\":1}"; rows].join(","));
    for (content, refusal) in
        [(report(5_000_000), "report 1: larger than"), (report(10_000).repeat(201), "2000000 rows")]
    {
        fs::write(cluster.path("big.json"), content).unwrap();
        limited(&cluster, "usage report --file big.json").prints(refusal);
    }
}

#[test]
fn a_response_of_many_small_objects_takes_little_memory() {
    let (cluster, mocks) = (Cluster::start(1), license_servers());
    for kind in ["splunk", "elastic", "redis"] {
        let source =
            format!("[[source]]\nname = 'a'\nkind = '{kind}'\nurl = 'http://{}/dense/'\nzone = 'UTC'", mocks.address);
        fs::write(cluster.path("agent.toml"), source).unwrap();
        limited(&cluster, "source check --config agent.toml").exits(5).prints("the response has no");
    }
}

#[test]
fn control_characters_in_a_record_are_escaped() {
    let cluster = Cluster::licensed(1);
    let epoch = "a\u{9b}2J\u{202e}b";
    cluster.write(
        "POST",
        "/api/v1/usage",
        &json!({"slave": "s", "sequence": 1, "epoch": epoch, "rows": [{"bytes": 1}]}),
    );
    let page = cluster.get(0, "/api/v1/journal?kind=report_usage");
    for format in ["table", "json"] {
        let text = limited(&cluster, &format!("journal show {} -o {format}", page["records"][0]["seq"])).text();
        assert!(text.contains("a\\u009b2J\\u202eb") && !text.contains(['\u{9b}', '\u{202e}']), "{text}");
        assert_eq!(serde_json::from_str::<Value>(&text).unwrap()["events"][0]["epoch"], epoch);
    }
}
