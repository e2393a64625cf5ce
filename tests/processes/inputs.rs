//! Invalid and huge files and responses: memory is bounded, errors reveal no secrets, and names cannot control the
//! terminal.

use std::fs;
use std::process::{Command, Output, Stdio};

use serde_json::{Value, json};

use crate::harness::{ADMIN, Cluster};
use crate::node::binary;
use crate::source_mocks::Mocks;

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
pub(super) fn limited(cluster: &Cluster, line: &str) -> Output {
    let mut command = Command::new("sh");
    command.args(["-c", "ulimit -v 1000000; exec \"$0\" \"$@\"", binary()]).args(line.split(' '));
    command.env_clear().current_dir(cluster.path("")).stdin(Stdio::null());
    command.env("QUARTERMASTER_ADDR", cluster.nodes[0].url()).env("QUARTERMASTER_USER", ADMIN);
    command.env("QUARTERMASTER_PASSWORD_FILE", "password").output().expect("it runs")
}

fn said(output: &Output) -> String {
    String::from_utf8_lossy(&[&output.stdout[..], &output.stderr].concat()).into_owned()
}

#[test]
fn no_command_reads_an_endless_file_to_its_end() {
    let cluster = Cluster::start(1);
    for line in READERS {
        let output = limited(&cluster, &line.replace("FILE", "/dev/zero"));
        let text = said(&output);
        assert!(matches!(output.status.code(), Some(1 | 2 | 6)), "{line}: {output:?}");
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
            let text = said(&limited(&cluster, &line.replace("FILE", "secret")));
            assert!(!text.contains(SECRET) && !text.contains(&in_bytes), "{line} with {content}: {text}");
        }
    }
    let text = said(&limited(&cluster, &format!("pool list --token-file {}", cluster.token)));
    assert!(text.contains("looks like a token") && !text.contains(&cluster.token), "{text}");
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
        let output = limited(&cluster, "config apply big.toml");
        assert!(output.status.code() == Some(2) && said(&output).contains(refusal), "{refusal}: {output:?}");
    }
    fs::write(cluster.path("big.json"), format!("[{}0]", "{\"a\":0},".repeat(2_000_000))).unwrap();
    assert!(said(&limited(&cluster, "usage report --file big.json")).contains("more than 500000 reports"));
    let report = |rows: usize| format!("{{\"slave\":\"a\",\"rows\":[{}]}}", vec!["{\"bytes\":1}"; rows].join(","));
    for (content, refusal) in
        [(report(5_000_000), "report 1: larger than"), (report(10_000).repeat(201), "2000000 rows")]
    {
        fs::write(cluster.path("big.json"), content).unwrap();
        assert!(said(&limited(&cluster, "usage report --file big.json")).contains(refusal), "{refusal}");
    }
}

#[test]
fn a_response_of_many_small_objects_takes_little_memory() {
    let (cluster, mocks) = (Cluster::start(1), Mocks::start());
    for kind in ["splunk", "elastic", "redis"] {
        let source =
            format!("[[source]]\nname = 'a'\nkind = '{kind}'\nurl = 'http://{}/dense/'\nzone = 'UTC'", mocks.address);
        fs::write(cluster.path("agent.toml"), source).unwrap();
        let output = limited(&cluster, "source check --config agent.toml");
        assert!(output.status.code() == Some(5) && said(&output).contains("the response has no"), "{output:?}");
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
        let text = said(&limited(&cluster, &format!("journal show {} -o {format}", page["records"][0]["seq"])));
        assert!(text.contains("a\\u009b2J\\u202eb") && !text.contains(['\u{9b}', '\u{202e}']), "{text}");
        assert_eq!(serde_json::from_str::<Value>(&text).unwrap()["events"][0]["epoch"], epoch);
    }
}
