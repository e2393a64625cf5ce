//! A real agent reads mocks and other clusters.

use std::fmt::Write as _;
use std::fs;

use quartermaster_testkit::{Command, Output, noon_zone, require};
use serde_json::{Value, json};

use crate::harness::node::{BINARY, quartermaster};
use crate::harness::source_mocks::{SECRET, license_servers};
use crate::harness::{Cluster, PASSWORD};

fn source(name: &str, kind: &str, url: &str, more: &str) -> String {
    format!("[[source]]\nname = '{name}'\nkind = '{kind}'\nurl = '{url}'\nzone = '{}'\n{more}\n", noon_zone())
}

fn run_agent(cluster: &Cluster, sources: &str) -> Output {
    let [state, token, config] = ["agent", "token", "agent.toml"].map(|name| cluster.path(name).display().to_string());
    fs::write(&token, &cluster.token).expect("written");
    let head = format!("state_dir = '{state}'\naddr = ['{}']\ntoken_file = '{token}'", cluster.nodes[0].url());
    fs::write(&config, format!("\u{feff}{head}\n{sources}").replace('\n', "\r\n")).expect("written");
    quartermaster(&format!("agent --config {config} --once")).run()
}

/// Returns a line for each source, with its problem, its next expiry and its meters.
fn summary(cluster: &Cluster) -> Vec<String> {
    let word = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let line = |source: &Value| {
        let expiry: String = word(&source["next_expiry"]).chars().take(10).collect();
        let mut line = format!("{} {} {expiry}", word(&source["name"]), word(&source["problem"]));
        for meter in source["meters"].as_array().into_iter().flatten() {
            write!(line, ", {} {}/{}", word(&meter["name"]), meter["used"], meter["limit"]).expect("written");
        }
        line
    };
    cluster.get(0, "/api/v1/sources")["items"].as_array().expect("a list").iter().map(line).collect()
}

#[test]
fn many_server_versions_are_read_with_get_only_and_broken_ones_are_reported() {
    let (cluster, mocks) = (Cluster::start(1), license_servers());
    let expected = [
        "cut unreadable null",
        "denied unauthorized null",
        "elastic-6 null null, nodes 3/1000",
        "elastic-8 null 2033-05-18, nodes 3/null, resource units 3/4",
        "elastic-busy error null",
        "elastic-expired null 2020-09-13, nodes null/2",
        "empty unreadable null",
        "huge too_large null",
        "moved error null",
        "other unreadable null",
        "redis-5 null 2020-09-13, shards 3/4",
        "redis-7 null 2033-05-18, flash shards 2/16, ram shards 9/48, shards 11/64",
        "splunk-6 null 2033-05-18, pool a 10/100, pool b 20/200, pool rest 30/null, stack enterprise 60/1000",
        "splunk-9 null 2033-05-18, pool a 10/100, pool b 20/200, pool rest 30/700, stack enterprise 60/1000",
    ];
    let token = cluster.path("source.token");
    fs::write(&token, format!("{SECRET}\r\n")).unwrap();
    let names = expected.map(|line| line.split(' ').next().unwrap());
    let sources = names.map(|name| {
        let kind = name.split_once('-').map_or("redis", |(kind, _)| kind);
        source(name, kind, &format!("http://{}/{name}/", mocks.address), &format!("token_file = {token:?}"))
    });
    let attempts = || mocks.requests().iter().filter(|request| request.target.contains("/denied/")).count();
    let mut printed = String::new();
    for _ in 0..2 {
        let output = run_agent(&cluster, &sources.concat());
        printed += &output.stderr();
        assert!(!output.is_success() && printed.contains("7 of 14 sources"), "{printed}");
        assert_eq!((summary(&cluster), attempts()), (expected.map(str::to_owned).to_vec(), 1));
    }
    fs::write(&token, SECRET).unwrap();
    run_agent(&cluster, &sources.concat());
    assert_eq!(attempts(), 2, "a new credential is tried at once");
    for request in mocks.requests() {
        assert_eq!((request.method.as_str(), request.header("authorization")), ("GET", Some("Bearer s3cr3t")));
    }
    assert_eq!(cluster.get(0, "/api/v1/slaves")["total"], 0, "an agent without watches is no slave");

    let checked = quartermaster(&format!("source check --config {}", cluster.path("agent.toml").display())).run();
    checked.exits(5);
    checked.prints_to_stdout("denied (redis): unauthorized: GET /v1/license: 401");
    printed += &checked.text();

    for (line, expected) in [
        ("source list", "failing"),
        ("source list", "unlicensed"),
        ("source licenses", "11 shards of 64 shards"),
        ("source licenses", "3 resource units of 4 resource units (estimate)"),
        ("source show splunk-6", "4 of 5 warnings in 30 days"),
        ("source show splunk-9", "403 Forbidden; grant the user the capability license_read"),
        ("source history redis-7", "9 shards of 48 shards"),
    ] {
        printed += &cluster.run(line).prints_to_stdout(expected).text();
    }
    printed += &cluster.get(0, "/api/v1/journal?limit=0").to_string();
    assert!(
        !printed.contains(SECRET)
            && !cluster.get(0, "/api/v1/journal?limit=0").to_string().contains(&mocks.address.to_string())
    );
}

#[test]
fn two_other_clusters_are_read_in_three_dialects_and_only_with_a_trusted_certificate() {
    require!(Program("openssl"));

    let (cluster, mut plain, encrypted) = (Cluster::start(1), Cluster::licensed(1), Cluster::encrypted());
    plain.report("a", 1_234);
    let [key, claims, license, password] =
        ["own.pem", "claims", "own.lic", "source.password"].map(|name| cluster.path(name).display().to_string());
    fs::write(&password, PASSWORD).unwrap();
    fs::write(&claims, json!({"shards_limit": 8, "expiration_date": "2099-01-01"}).to_string()).unwrap();
    quartermaster(&format!("license keygen --out {key}")).run().succeeds();
    quartermaster(&format!("license sign --format redis --key {key} --claims {claims} --out {license}"))
        .run()
        .succeeds();
    for other in [&plain, &encrypted] {
        let ca = other.nodes[0].data.join("identity/ca.pem").display().to_string();
        other.run(&format!("key trust {key}.pub --ca {ca}")).succeeds();
        other.run(&format!("license add {license} --ca {ca}")).succeeds();
    }
    let identity = encrypted.nodes[0].data.join("identity");
    let printed =
        Command::new("openssl").args("x509 -noout -fingerprint -sha256 -in").arg(identity.join("api.pem")).run();
    let hash = printed.stdout().trim().to_owned();
    let mut sources = String::new();
    for (name, kinds, other, trust) in [
        ("plain", &["splunk", "elastic", "redis"][..], &plain, String::new()),
        ("ca", &["splunk", "elastic"], &encrypted, format!("ca = {:?}", identity.join("ca.pem"))),
        ("pinned", &["redis"], &encrypted, format!("certificate_sha256 = '{hash}'")),
        ("wrong-pin", &["redis"], &encrypted, format!("certificate_sha256 = '{}'", "0".repeat(64))),
        ("wrong-ca", &["redis"], &encrypted, format!("ca = {:?}", plain.nodes[0].data.join("identity/ca.pem"))),
    ] {
        let more = format!("user = 'admin'\npassword_file = '{password}'\n{trust}");
        sources.extend(kinds.iter().map(|kind| source(&format!("{name}-{kind}"), kind, &other.nodes[0].url(), &more)));
    }
    let (output, found) = (run_agent(&cluster, &sources), summary(&cluster));
    let begins = [
        "ca-elastic null",
        "ca-splunk null",
        "pinned-redis null 2099",
        "plain-elastic null",
        "plain-redis null 2099",
        "plain-splunk null",
        "wrong-ca-redis unreachable",
        "wrong-pin-redis unreachable",
    ];
    assert!(
        found.len() == begins.len() && found.iter().zip(begins).all(|(line, begin)| line.starts_with(begin)),
        "{found:?} {output:?}"
    );
    assert!(
        found[5].ends_with(&format!("stack enterprise 1234/{}", 10_u64 << 40)) && found[3].contains("nodes 1/"),
        "{found:?}"
    );
    for wrong in [
        source("a", "redis", "http://lm.example", ""),
        source("a", "redis", "https://u:p@lm.example", ""),
        source("a", "flexnet", "https://a", ""),
    ] {
        assert_eq!(run_agent(&cluster, &wrong).code(), Some(2), "{wrong}");
    }
}

#[test]
fn the_error_names_the_source_that_a_user_may_not_report_on() {
    let mut cluster = Cluster::start(1);
    cluster.run("user create one --role reporter --slave search --no-password").succeeds();
    let token = cluster.write("POST", "/api/v1/tokens", &json!({"user": "one"}));
    cluster.token = token["token"].as_str().expect("a token").to_owned();
    run_agent(&cluster, &source("cache", "redis", &cluster.nodes[0].url(), ""))
        .prints_to_stderr("may not report on the source cache");
}

#[test]
fn certificates_are_verified_before_a_credential_is_sent() {
    require!(Program("openssl"), Program("python3"));

    Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/scripts/tool"))
        .arg("sources.connections")
        .env("QUARTERMASTER_BIN", BINARY)
        .run()
        .succeeds();
}
